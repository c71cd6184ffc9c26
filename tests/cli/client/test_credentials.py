"""Stored sessions: permissions of the file, one session per node, and the location of the file."""

import stat

import pytest

from cli.client.credentials import DEFAULT_URL, CredentialStore, StoredSession, find_store, find_url
from cli.client.output import Failure

ADA = StoredSession("ada", "1", "access", "refresh", 100.0)
BOB = StoredSession("bob", "2", "access 2", "refresh 2", 200.0)


@pytest.fixture
def store(tmp_path):
    return CredentialStore(tmp_path / "deep" / "store")


def keep(store, *arguments, **options):
    with store.locked():
        store.keep(*arguments, **options)


def test_a_new_store_is_empty(store):
    assert store.load().by_url == {}


def test_only_the_owner_can_read_the_file(store, tmp_path):
    keep(store, "http://a", ADA)
    folder = tmp_path / "deep" / "store"
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700
    assert stat.S_IMODE((folder / "sign-ins.json").stat().st_mode) == 0o600


def test_there_is_one_session_per_node(store):
    keep(store, "http://a", ADA, current=True)
    keep(store, "http://b", BOB)
    kept = store.load()
    assert kept.by_url == {"http://a": ADA, "http://b": BOB}
    assert kept.url == "http://a"


def test_one_session_can_be_deleted(store):
    keep(store, "http://a", ADA, current=True)
    keep(store, "http://b", BOB)
    with store.locked():
        store.forget("http://a")
    assert store.load().by_url == {"http://b": BOB}


def test_a_damaged_file_is_reported(store, tmp_path):
    keep(store, "http://a", ADA)
    path = tmp_path / "deep" / "store" / "sign-ins.json"
    path.write_text("{")
    with pytest.raises(Failure, match=str(path)):
        store.load()


def test_a_directory_that_cannot_be_created_is_an_error(tmp_path):
    (tmp_path / "file").write_text("")
    with (
        pytest.raises(Failure, match="the session cannot be stored"),
        CredentialStore(tmp_path / "file" / "store").locked(),
    ):
        pass


def test_the_location_follows_from_the_environment(monkeypatch, tmp_path):
    def kept_below(folder):
        keep(find_store(), "http://a", ADA)
        return (folder / "sign-ins.json").exists()

    monkeypatch.setenv("HOME", str(tmp_path / "user"))
    monkeypatch.delenv("HELIOGRAPH_HOME", raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", "relative")
    assert kept_below(tmp_path / "user" / ".config" / "heliograph")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "xdg"))
    assert kept_below(tmp_path / "xdg" / "heliograph")
    monkeypatch.setenv("HELIOGRAPH_HOME", str(tmp_path / "own"))
    assert kept_below(tmp_path / "own")


def test_the_node_is_selected_by_option_environment_or_last_session(monkeypatch, store):
    monkeypatch.delenv("HELIOGRAPH_URL", raising=False)
    assert find_url(None, store) == DEFAULT_URL
    keep(store, "http://a", ADA, current=True)
    assert find_url(None, store) == "http://a"
    monkeypatch.setenv("HELIOGRAPH_URL", "http://b/")
    assert find_url(None, store) == "http://b"
    assert find_url("c.example:8000", store) == "http://c.example:8000"


def test_the_device_is_remembered_after_signing_out(store):
    keep(store, "http://a", ADA)
    with store.locked():
        store.keep_device("http://a", "a mark")
        store.keep_device("http://a", "")  # nodes of earlier versions return no device token
        store.forget("http://a")
    keep(store, "http://b", BOB)
    assert store.load().devices == {"http://a": "a mark"}
