"""Archives and backups have the trash, downloads leave it out, and no import brings it back."""

import json
import zipfile
from io import BytesIO

import pytest

from node.features.archives import documents
from node.features.imports.formats.documents import DOCUMENTS
from node.operations.backups.backup_format import backups_in
from node.operations.backups.restore import restore
from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.archives.test_albums_and_entries import archive_of
from tests.node.features.archives.test_api import made, opened
from tests.node.features.guests.test_albums import link_to
from tests.node.features.imports.test_moves import at_terminal, soon, typed
from tests.node.features.trash.test_api import act, in_trash, status
from tests.node.node_fixture import picture, running
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent

__all__ = ["soon"]

pytestmark = pytest.mark.slow

PHOTO = picture((7, 7, 7))


async def fill(ada):
    """Return a post, an album, three uploads in it, and another album with the last of them."""
    post = (await ada.post_photo(PHOTO, caption="Wombat"))["id"]
    for text in ("One", "Two"):
        await ada.call("POST", f"/v1/posts/{post}/comments", json={"text": text})
    album, other = await new_album(ada, title="Trip"), await new_album(ada, title="Wombats")
    uploads = [(await send(ada, album, number, f"{number}.jpg"))["post_id"] for number in range(3)]
    await ada.call("POST", f"{other}/photos", json={"post_ids": [uploads[2], uploads[0]]})
    return post, album, uploads, other


async def test_an_archive_has_the_trash_where_no_import_publishes_it(node, tmp_path, monkeypatch):
    monkeypatch.setattr(documents, "COMMENTS_MAX", 1)
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    post, _, uploads, other = await fill(ada)
    await link_to(ada, other)
    in_other = [f"/p/{photo['post_id']}" for photo in (await ada.call("GET", f"{other}/photos"))["photos"]]
    await act(ada, post_ids=[post, uploads[1]], album_ids=[other.rpartition("/")[2]])
    files = await archive_of(ada, tmp_path / "ada")

    items = {item["kind"]: item for item in json.loads(files["data/trash.json"])}
    archived = items["post"]["post"]
    assert files[archived["media"][0]["file"]] == PHOTO and archived["comments"][0]["text"] == "Two"
    assert len(json.loads(files[archived["all_comments"]])) == 2
    assert items["upload"]["post"]["media"][0]["file"] in files
    assert items["upload"]["places"] == [
        {"album": "Trip", "number": 0, "position": 2, "cover": False, "name": "1.jpg"}
    ]
    assert [photo["post"] for photo in items["album"]["album"]["photos"]] == in_other
    assert [(link["post"], link["album"]) for link in json.loads(files["data/guest_links.json"])] == [
        (None, other[3:])
    ]
    # Released versions know the same documents, except for that of the trash.
    revealing = [path for path, content in files.items() if b"Wombat" in content or content == PHOTO]
    assert {path for path in revealing if not path.startswith("trash/")} == {"data/trash.json"}
    assert len([known for known in DOCUMENTS for path in files if "trash" in path and known.fits(path)]) == 1

    request = await made(node.admin.request, f"/v1/admin/accounts/{ada.id}/archives")
    for_request = await opened(node.admin.request, request)
    assert for_request.read("data/trash.json") == files["data/trash.json"]
    assert for_request.read(archived["media"][0]["file"]) == PHOTO

    report = await typed(await at_terminal(ben, tmp_path / "ben"), "import", tmp_path / "ada" / "archive.zip")
    skipped = [item for item in report["items"] if item["state"] == "skipped"]
    assert report["imported"] == 4 and all("trash" in item["reason"] for item in skipped)
    assert sorted(item["name"] for item in skipped) == ["", "Wombat", "Wombats"]
    assert [album["name"] for album in report["collections"]] == ["album Trip"]


async def test_an_older_archive_revives_nothing(node, tmp_path):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await fill(ada)
    await archive_of(ada, tmp_path / "ada")
    for user in (ada, ben):  # Ada has the originals, and Ben what he has imported.
        person = await at_terminal(user, tmp_path / user.name)
        await typed(person, "import", tmp_path / "ada" / "archive.zip")
        before = await archive_of(user, tmp_path / f"{user.name}-before")
        posts = [post["id"] for post in json.loads(before["posts/0001.json"])["posts"]]
        albums = (await user.call("GET", f"/v1/users/{user.id}/albums"))["albums"]
        for chosen in (
            {"album_ids": [album["id"] for album in albums]},
            {"post_ids": posts},
            {"post_ids": posts[::2], "album_ids": [albums[0]["id"]]},
        ):
            await act(user, **chosen)
            trashed = await in_trash(user)
            report = await typed(person, "import", tmp_path / "ada" / "archive.zip")
            assert (report["imported"], report["exists"], await in_trash(user)) == (0, 6, trashed)
            assert {album["state"] for album in report["collections"]} == {"exists"}
            await act(user, "/restore", all=True)
        after = await archive_of(user, tmp_path / f"{user.name}-after")
        assert after["data/albums.json"] == before["data/albums.json"]


async def test_a_download_is_not_resumed_or_reused_with_a_trashed_photo(node):
    ada = await node.sign_up("ada")
    post, album, uploads, _ = await fill(ada)
    await ada.post_photo()
    paths = {f"{album}/download": 2, f"/v1/users/{ada.id}/download": 1}
    tags = {path: (await ada.ask("GET", path)).headers["ETag"] for path in paths}
    await act(ada, post_ids=[post, uploads[1]])
    for path, count in paths.items():
        for headers in ({"Range": "bytes=100-", "If-Range": tags[path]}, {"If-None-Match": tags[path]}):
            answer = await ada.ask("GET", path, headers=headers)
            assert answer.status_code == 200
            assert len(zipfile.ZipFile(BytesIO(answer.content)).namelist()) == count


async def test_a_backup_has_the_trash(tmp_path):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post, album, uploads, _ = await fill(ada)
        order = await ids(ada, album)
        await act(ada, post_ids=[post, uploads[1]], album_ids=[album.rpartition("/")[2]])
        trashed = await in_trash(ada)
        await node.settled()
        await back_up(node, tmp_path / "backups")
        await act(ada, "/empty", all=True)
    (backup,) = backups_in(tmp_path / "backups")
    assert restore(backup, tmp_path / "new", PASSPHRASE, now=NOW, on_progress=silent).missing_count == 0
    async with running(tmp_path / "new") as node:
        ada = await node.sign_in("ada")
        assert await in_trash(ada) == trashed and await status(ada, album) == 404
        assert await act(ada, "/restore", all=True) == ["restored"] * 3
        shown = await ada.call("GET", f"/v1/posts/{post}")
        assert (shown["comment_count"], await ids(ada, album)) == (2, order)
        assert (await node.http.get(shown["photo_url"])).status_code == 200
