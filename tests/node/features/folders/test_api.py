"""Imports of folders through the API: repetitions, sidecars, limits, and who may do what."""

import pytest
from blake3 import blake3

from node.features.albums import upload_actions
from node.features.albums.upload_rows import FOLDER_FILES, FOLDERS
from node.features.folders import commands
from tests.node.features.albums.test_uploads import held_workers, ids, new_album
from tests.node.features.posts.test_file_texts import described
from tests.node.node_fixture import PASSWORD, picture, running

__all__ = ["held_workers"]

SIDECAR = {"caption": "Harvest @ben", "keywords": "barley\n\nfield", "taken": "1998-07-12T18:30:05"}


async def folder(user, *path, status=200, **fields):
    answer = await user.ask("POST", "/v1/folders", json={"path": path, **fields})
    assert answer.status_code == status, answer.text
    return f"/v1/albums/{answer.json().get('album_id')}"


async def add(user, album, file, status=200, **fields):
    """`file` is the content, the number of a photo, or None."""
    content = picture(size=(20 + file, 20)) if isinstance(file, int) else file
    files = {"photo": ("a.jpg", content)} if content else {"stamp": (None, "")}
    answer = await user.ask("POST", f"{album}/imports", files=files, data=fields)
    assert answer.status_code == status, answer.text
    return answer.json()


async def test_a_folder_has_one_album_that_only_its_owner_sees(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    trip = await folder(ada, "Fotos", "Zu\u0308rich", date="2004-05-06")
    assert (
        await folder(ada, "Fotos", "Zürich", audience="everyone")
        == trip
        != await folder(ben, "Fotos", "Zürich")
    )
    album = await ada.call("GET", trip)
    assert (album["title"], album["audience"], album["date"]) == ("Zürich", "me", "2004-05-06")
    assert await folder(ada, "Fotos") == f"/v1/albums/{album['parent_id']}"
    assert (await ben.ask("GET", trip)).status_code == 404
    shared = await new_album(ada, open=True)
    inner = await ada.call("GET", await folder(ada, "Fotos", " ", parent_id=shared.rpartition("/")[2]))
    assert (inner["title"], inner["audience"]) == ("–", "everyone")
    for other, status in ((trip, 404), (shared, 403)):
        await folder(ben, "a", parent_id=other.rpartition("/")[2], status=status)
        await add(ben, other, 1, status=status)
        assert (await ben.ask("GET", f"{other}/imports")).status_code == status


@pytest.mark.slow
async def test_what_has_left_an_album_does_not_return(started_nodes, node):
    ada = await node.sign_up("ada")
    album, other = await folder(ada, "a"), await folder(ada, "b")
    added = [await add(ada, album, number, stamp=str(number), index=9 - number) for number in range(4)]
    assert await ids(ada, album) == [each["media_id"] for each in reversed(added)]
    posts = [photo["post_id"] for photo in (await ada.call("GET", f"{album}/photos"))["photos"]][::-1]
    await ada.call("DELETE", f"{album}/photos/{added[1]['media_id']}")
    await ada.call("POST", "/v1/trash", json={"post_ids": [posts[2]]})
    await ada.call("DELETE", f"/v1/posts/{posts[3]}")
    await node.settled()
    expected = ["present", "removed", "in_trash", "removed"]
    assert [(await add(ada, album, number))["status"] for number in range(4)] == expected
    assert (await add(ada, other, 2))["status"] == "in_trash"
    first = await ada.call("GET", f"{album}/imports?limit=3")
    files = (
        first["files"] + (await ada.call("GET", f"{album}/imports?cursor={first['next_cursor']}"))["files"]
    )
    assert sorted((file["stamp"], file["status"]) for file in files) == list(
        zip("0123", expected, strict=True)
    )
    again = [(await add(ada, album, number, again="true"))["status"] for number in range(4)]
    assert again == ["present", *["added"] * 3] and len(await ids(ada, album)) == 4

    await ada.call("DELETE", album)
    await folder(ada, "a", "new", status=409)
    preview = await ada.call(
        "POST", "/v1/folders/preview", json={"paths": [["a"], ["a", "new"], ["b"], ["c"]]}
    )
    assert [state["is_gone"] for state in preview["folders"]] == [True, True, False, False]
    assert await folder(ada, "a", again=True) == await folder(ada, "a") != album

    await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
    await node.settled()
    with started_nodes[0].database.read() as rows:
        albums = [int(path.rpartition("/")[2]) for path in (album, other)]
        assert not any(FOLDERS.scan(rows, int(ada.id))) and not any(
            any(FOLDER_FILES.scan(rows, album_id)) for album_id in albums
        )


@pytest.mark.slow
async def test_sidecars_replace_the_texts_of_files_and_nobody_is_notified(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await ben.follow(ada)
    album = await folder(ada, "a", audience="everyone")
    private = await add(ada, album, described(0), **SIDECAR)
    await add(ada, album, described(1), file_texts="true", **SIDECAR)
    await add(ada, album, described(2), file_texts="true", taken="1954")
    await add(ada, await folder(ada, "b"), None, blob=private["blob"], caption="Other")
    await add(ada, album, described(3), status=422, taken="soon")
    await node.settled()
    own = await ada.call("GET", f"/v1/library/{private['media_id']}")
    assert (own["file_caption"], own["keywords"]) == ("Harvest @ben", ["barley", "field"])
    assert own["taken"] == SIDECAR["taken"]
    assert len((await ada.call("GET", "/v1/library?q=harvest"))["photos"]) == 2
    captions = [photo["caption"] for photo in (await ben.call("GET", f"{album}/photos"))["photos"]]
    assert captions[:2] == ["", "Harvest @ben"] and captions[2].startswith("Mayor")
    assert not (await ben.call("GET", "/v1/notifications"))["notifications"]
    assert (await ada.call("GET", album))["reach"]["unlisted"] == 3


@pytest.mark.slow
async def test_a_file_is_added_once_it_is_processed(node, held_workers, monkeypatch):
    monkeypatch.setattr(upload_actions, "WAIT_S_MAX", 0.01)
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await folder(ada, "a")
    waiting = await add(ada, album, 1)
    assert waiting["status"] == "processing" and not await ids(ada, album)
    assert waiting["blob"] == blake3(picture(size=(21, 20))).hexdigest()
    await add(ben, await folder(ben, "a"), None, status=422, blob=waiting["blob"])
    await add(ada, album, None, status=422, blob="a")
    held_workers.set()
    while (result := await add(ada, album, None, blob=waiting["blob"], name="b.jpg"))["status"] != "added":
        assert result["status"] == "processing"
    assert [photo["name"] for photo in (await ada.call("GET", f"{album}/photos"))["photos"]] == ["b.jpg"]


@pytest.mark.slow
async def test_only_the_limits_of_imports_count(tmp_path, monkeypatch):
    monkeypatch.setattr(commands, "FOLDERS_MAX", 2)
    limits = ("limits.album_uploads_count=1", "limits.writes_count=1", "limits.imports_count=6")
    async with running(tmp_path / "node", *limits) as node:
        ada = await node.sign_up("ada")
        album = await folder(ada, "a", "b")
        await folder(ada, "c", status=409)
        for number in range(4):
            await add(ada, album, number)
        await add(ada, album, 5, status=429)


async def test_a_new_album_is_no_wider_than_that_of_the_folder_above(node):
    ada = await node.sign_up("ada")
    await ada.call("PATCH", await folder(ada, "Club", "Board", audience="everyone"), json={"audience": "me"})
    for path, audience in ((("Board", "2027"), "me"), (("Trips",), "everyone")):
        album = await folder(ada, "Club", *path, audience="everyone")
        assert (await ada.call("GET", album))["audience"] == audience
    deepest = (await folder(ada, *"12345678")).rpartition("/")[2]
    answer = await ada.ask("POST", "/v1/folders/preview", json={"paths": [], "parent_id": deepest})
    assert answer.status_code == 409
