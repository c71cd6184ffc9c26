"""`heliograph trash`, with a node in a process of its own."""

import json

import pytest

from cli.user.trash import IDS_MAX
from node.features.trash import api
from tests.cli.live import Person, running
from tests.node.node_fixture import small_landscape


def test_requests_are_as_long_as_the_api_allows():
    assert IDS_MAX == api.IDS_MAX


@pytest.mark.slow
def test_posts_are_trashed_restored_and_deleted(tmp_path):
    with running(tmp_path / "data") as url:
        ada = Person(url, tmp_path / "ada").sign_up("ada")
        (tmp_path / "a.jpg").write_bytes(small_landscape(1))
        first, second = (ada.json("post", tmp_path / "a.jpg", "--caption", text)["id"] for text in "AB")

        def listed():
            return [item["id"] for item in ada.json("trash")["items"]]

        assert "2 moved to the trash" in ada.type("trash", "add", first, f"{url}/p/{second}").stderr
        assert listed() == [second, first] and first in ada.type("trash", "list").stdout
        for wrong in (["add"], ["empty", "--yes"], ["empty", "--all"], ["restore", "--all", first]):
            ada.type("trash", *wrong, code=2)
        ada.type("trash", "add", f"{url}/albums/1", code=2)

        failed = ada.type("trash", "restore", first, "--album", f"{url}/albums/1", code=1).stderr
        assert "album 1: " in failed and "1 restored, 1 failed" in failed and listed() == [second]
        answers = json.loads(ada.type("trash", "add", *range(1, IDS_MAX + 2), first, "--json", code=1).stdout)
        assert answers["failed"] == IDS_MAX + 1 and answers["posts"][-1]["status"] == "trashed"

        assert "1 deleted for good" in ada.type("trash", "empty", second, "--yes").stderr
        assert "1 restored" in ada.type("trash", "restore", "--all", "--guest-links").stderr
        assert "is empty" in ada.type("trash", "empty", "--all", "--yes").stderr
        ada.type("delete", first, "--yes")
        assert listed() == []


@pytest.mark.slow
def test_a_site_without_a_trash_asks_first(tmp_path):
    with running(tmp_path / "data") as url:
        ada = Person(url, tmp_path / "ada").sign_up("ada")
        (tmp_path / "a.jpg").write_bytes(small_landscape(1))
        post = ada.json("post", tmp_path / "a.jpg")["id"]
        ada.type("site", "set", "--trash-days", 366, "--data", tmp_path / "data", code=2)
        assert ada.json("site", "set", "--trash-days", 0, "--data", tmp_path / "data")["trash_days"] == 0
        ada.type("trash", "add", post, code=2)
        assert "1 deleted for good" in ada.type("trash", "add", post, "--yes").stderr
