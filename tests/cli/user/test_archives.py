"""`heliograph export`, `import` and `account export`, with a node in a process of its own."""

import zipfile

import pytest

from tests.cli.live import Person, running
from tests.node.node_fixture import small_landscape


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    return tmp_path_factory.mktemp("node") / "data"


@pytest.fixture(scope="module")
def node(data):
    with running(data) as url:
        yield url


@pytest.mark.slow
def test_an_account_is_exported_by_its_owner_and_by_an_admin(node, data, tmp_path):
    ada = Person(node, tmp_path / "ada").sign_up("ada")
    photo = small_landscape(1)
    (tmp_path / "a.jpg").write_bytes(photo)
    ada.json("post", tmp_path / "a.jpg", "--caption", "First")
    made = ada.json("export", "--output", tmp_path / "own.zip")
    assert (made["posts"], made["files"], made["size"]) == (1, 1, (tmp_path / "own.zip").stat().st_size)
    (tmp_path / "all.zip.part").write_bytes(b"of an older archive")
    ada.json("account", "export", "ada", "--output", tmp_path / "all.zip", "--data", data)
    with zipfile.ZipFile(tmp_path / "own.zip") as own, zipfile.ZipFile(tmp_path / "all.zip") as everything:
        assert own.testzip() is everything.testzip() is None
        assert {"data/sessions.json", "data/log.json"} <= set(everything.namelist()) - set(own.namelist())
        [name] = [name for name in own.namelist() if name.endswith(".jpg")]
        assert own.read(name) == photo
    assert sorted(path.name for path in tmp_path.glob("*.zip*")) == ["all.zip", "own.zip"]
    ada.type("account", "export", "nobody", "--data", data, code=3)
