"""An import of folders during which command and node are killed ends with each photo once."""

import subprocess
import time
from urllib.parse import urlsplit

import pytest
from blake3 import blake3

from bench.cases.folder_import import write_tree
from bench.content.pictures import CAMERA, photograph_of
from node.operations.maintenance.check import check
from tests.cli.live import HELIOGRAPH, Person, environment
from tests.cli.user.test_albums import call
from tests.crash.node_process import NodeProcess
from tests.proof_scale import IS_SMALL

pytestmark = pytest.mark.proof

PHOTOS = 70 if IS_SMALL else 2000
KILLS = ("command", "node", "both") * (1 if IS_SMALL else 4)
STEP_TIMEOUT_S = 600


def hashes_in(folder):
    return {path.relative_to(folder): blake3(path.read_bytes()).digest() for path in folder.rglob("*.*")}


def test_each_photo_arrives_once_and_comes_back(tmp_path):
    photo = photograph_of(20_000, (160, 120)) if IS_SMALL else photograph_of(5_000_000, CAMERA)
    tree, data = write_tree(tmp_path / "Club", photo, range(PHOTOS)), tmp_path / "data"
    node, importing = NodeProcess(data), None
    ada = Person(node.url, tmp_path / "ada").sign_up("ada")
    variables = environment(HELIOGRAPH_URL=ada.url, HELIOGRAPH_HOME=str(ada.home))
    same_port = ("--http", urlsplit(node.url).netloc)

    def imported():
        ada.type("feed")  # It renews the session.
        return call(ada, "GET", "/v1/users/me/storage")["used_bytes"] // len(photo)

    try:
        for number, victim in enumerate(KILLS, 1):
            if importing is None or importing.poll() is not None:
                importing = subprocess.Popen([*HELIOGRAPH, "album", "import", tree], env=variables)
            deadline = time.monotonic() + STEP_TIMEOUT_S
            while imported() < number * PHOTOS // (len(KILLS) + 2):
                assert time.monotonic() < deadline and importing.poll() in (None, 0)
                time.sleep(0.01 if IS_SMALL else 1)
            if victim != "node":
                importing.kill()
                importing.wait()
            if victim != "command":
                node.kill()
                node = NodeProcess(data, words=same_port)
        result = ada.json("album", "import", tree)
        assert (result["added"] + result["present"], result["left_out"]) == (PHOTOS, [])
        albums = ada.json("album", "list")["albums"]
        assert sum(album["photo_count"] for album in albums) == imported() == PHOTOS
        assert len(albums) == 1 + len(list((tmp_path / "Club").iterdir()))
        assert ada.json("album", "import", tree)["present"] == PHOTOS
        assert ada.json("album", "download", result["album_id"], tmp_path / "out")["saved"] == PHOTOS
        assert hashes_in(tmp_path / "out") == hashes_in(tmp_path / "Club")
        node.settle()
        assert node.stop() == 0
    finally:
        node.kill()
        if importing:
            importing.kill()
            importing.wait()
    assert check(data, lambda *_: None).damage == ()
