"""Data and backups of every format open in this version, complete. See `make_data.py` for their content."""

import json
import re
import tarfile
from functools import partial

import pytest
from blake3 import blake3

from tests.chaos.processes import heliograph
from tests.crash.node_process import ROOT, NodeProcess
from tests.node.features.sign_in.test_second_factors_api import PATH, App
from tests.upgrade.make_data import FLAGS, PASSPHRASE, PASSWORDS, Person, seen

FORMATS = sorted((ROOT / "tests" / "fixtures").glob("format-*"))


@pytest.fixture(params=FORMATS, ids=lambda folder: folder.name)
def stored(request, tmp_path):
    """A folder with `data`, `backup` and `seen.json` of one format."""
    for name in ("data", "backup"):
        with tarfile.open(request.param / f"{name}.tar.xz") as archive:
            archive.extractall(tmp_path, filter="data")
    (tmp_path / "passphrase").write_text(PASSPHRASE)
    (tmp_path / "seen.json").write_bytes((request.param / "seen.json").read_bytes())
    return tmp_path


def is_still_there(before, now):
    """Whether `now` has everything of `before`. New fields and other titles of problems are allowed."""
    if isinstance(before, dict) and isinstance(now, dict):
        if "code" in before:
            before = {name: value for name, value in before.items() if name != "title"}
        return all(name in now and is_still_there(value, now[name]) for name, value in before.items())
    if isinstance(before, list) and isinstance(now, list):
        return len(before) == len(now) and all(map(is_still_there, before, now))
    return before == now


def test_everybody_sees_what_they_saw(stored):
    before = json.loads((stored / "seen.json").read_text())
    with NodeProcess(stored / "data", *FLAGS) as node:
        people = {name: Person(node.url, name) for name in PASSWORDS}
        for name, answers in before.items():
            for path, answer in answers.items():
                now = seen(people[name], path)
                assert is_still_there(answer, now), f"{name} {path}:\n{answer}\n{now}"
        feed = people["ada"].client.get("/v1/feed").text
        addresses = set(re.findall(r'"(/media/[0-9a-f]{64}[^"]+)"', feed))  # without files made on request
        assert len(addresses) > 20
        for address in addresses:
            picture = people["ada"].client.get(address)
            assert blake3(picture.content).hexdigest() in address
        people["bruno"].post(1, "Life goes on")
        assert node.stop() == 0
    heliograph("node", "check", "--data", stored / "data")


def test_a_backup_is_restored(stored):
    restore = partial(heliograph, "backup", "restore", stored / "backup")
    restore("--data", stored / "restored", "--passphrase-file", stored / "passphrase")
    with NodeProcess(stored / "restored", *FLAGS) as node:
        ada = Person(node.url, "ada")
        assert [post["caption"] for post in ada.do("GET", "/v1/feed")["posts"]] == [
            *("Three #album", "Only for friends #dusk", "Blue hour #dusk with @bruno")
        ]
        (post,) = ada.do("GET", f"/v1/users/{ada.id}/photos")["photos"]
        assert post["comment_count"] == 2  # the third came after the backup


def test_secrets_of_the_second_release_keep_working(tmp_path):
    folder = ROOT / "tests" / "fixtures" / "format-1-level-8"
    issued = json.loads((folder / "issued.json").read_text())
    with tarfile.open(folder / "data.tar.xz") as archive:
        archive.extractall(tmp_path, filter="data")
    with NodeProcess(tmp_path / "data", *FLAGS) as node:
        ada = Person(node.url, "ada")
        heliograph("keys", "rotate", "--data", tmp_path / "data")
        app = App(issued["app"])
        ada.do("PUT", f"{PATH}/authenticator-app", json={"setup": app.setup, "code": app.code()})
        assert ada.client.get(issued["guest_link"]).status_code == 200
        ada.client.headers["Authorization"] = f"Bearer {issued['api_key']}"
        assert ada.do("GET", "/v1/topics/tides")["name"] == "tides"
        messages = ada.do("GET", f"/v1/conversations/{issued['conversation']}/messages")["messages"]
        assert [message["text"] for message in messages] == ["Shall we meet at the pier?"]
