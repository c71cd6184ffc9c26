"""Links to albums: all sizes, downloads, and uploads that wait for the owner."""

from hashlib import md5
from io import BytesIO

import pytest
from PIL import Image

from cluster.members import meta_rows
from node.features.albums import upload_actions, upload_commands
from tests.node.features.albums.test_uploads import CUT_SHORT, held_workers, ids, new_album, send
from tests.node.features.archives.test_album_downloads import contents
from tests.node.features.archives.test_api import made, opened
from tests.node.features.checks.test_site_checks import import_list, queue
from tests.node.features.guests.test_pages import add, shared
from tests.node.node_fixture import large_picture, picture, running
from tests.node.web.visitors import Visitor, csrf_of

__all__ = ["held_workers"]
pytestmark = pytest.mark.slow


async def link_to(user, album, **rights):
    return await shared(user, album_id=album.rpartition("/")[2], **rights)


async def revoke_newest(user):
    newest = (await user.call("GET", "/v1/guest-links"))["links"][0]
    await user.call("DELETE", f"/v1/guest-links/{newest['id']}")


async def offer(guest, link, file, status=201, headers=None, **fields):
    content = picture(size=(20 + file, 20)) if isinstance(file, int) else file
    files = {"photo": (f"{fields.get('index', 'a')}.jpg", content)}
    answer = await guest.http.post(f"{link}/uploads", files=files, data=fields, headers=headers)
    assert answer.status_code == status, answer.text
    return answer.json()


async def waiting(user, album):
    return (await user.call("GET", f"{album}/waiting"))["photos"]


async def decide(user, album, do, photos):
    answer = await user.ask("POST", f"{album}/{do}", json={"photo_ids": [photo["id"] for photo in photos]})
    return answer.status_code


async def test_only_new_links_show_all_sizes_also_on_a_site_for_members(tmp_path, monkeypatch):
    with monkeypatch.context() as older:
        older.setattr(meta_rows, "supported_level", lambda _: 10)
        async with running(tmp_path / "node") as node:
            ada = await node.sign_up("ada")
            album = await new_album(ada, audience="me")
            old = await link_to(ada, album)
            assert (await node.http.get(old)).status_code == 200
            body = {"album_id": album.rpartition("/")[2], "may_add": True}
            assert (await ada.ask("POST", "/v1/guest-links", json=body)).status_code == 409
    async with running(tmp_path / "node") as node, Visitor(node) as guest:
        ada = await node.sign_in("ada")
        new = await link_to(ada, album, may_add=True, may_download=True)
        photo = await send(ada, album, picture(size=(2000, 200)))
        assert (await node.admin.post("/v1/admin/site", json={"readers": "members"})).status_code == 200
        for link, width in ((old, 1080), (new, 2000)):
            url = (await guest.http.get(f"{link}/photos/{photo['id']}")).json()["photo"]["files"][-1]["jpeg"]
            file = await guest.http.get(url, follow_redirects=True)
            assert Image.open(BytesIO(file.content)).width == width
        assert contents(await guest.http.get(f"{new}/download")) == {"0001-ada.jpg": ("JPEG", 2000)}
        await offer(guest, new, 1)
        await offer(guest, old, 1, 410)
        await guest.get(f"{old}/download", 404)
        await guest.get(f"{old}/add", 404)
        await revoke_newest(ada)
        await guest.get(url, 404)


async def test_downloads_need_the_password_and_each_author(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    album = await new_album(ada, audience="followers", open=True)
    await link_to(ada, album)
    await cem.call("PATCH", "/v1/users/me/preferences", json={"downloads": "offered"})
    await send(ada, album, 0)
    for number, user in enumerate((ben, cem), 1):
        await user.follow(ada)
        await node.settled()
        await send(user, album, number)
    assert not (await ben.call("GET", album))["reach"]["guest_downloads"]
    link = await link_to(ada, album, may_download=True, may_add=True, password="sesame")
    async with Visitor(node) as guest:
        await guest.get(f"{link}/download", 303)
        await offer(guest, link, 5, 410)
        await guest.http.post(f"{link}/open", data={"password": "sesame"})
        await offer(guest, link, 5)
        assert [*contents(await guest.http.get(f"{link}/download"))] == ["0001-ada.jpg"]
        for user in (ben, cem):
            reach = (await user.call("GET", album))["reach"]
            assert reach["guest_downloads"] and reach["held_back"] == 1
            await user.call("PUT", f"{album}/consent", json={"version": reach["version"]})
        assert [*contents(await guest.http.get(f"{link}/download"))] == ["0001-ada.jpg", "0002-ben.jpg"]
        await revoke_newest(ada)
        await guest.get(f"{link}/download", 410)
        await offer(guest, link, 6, 410)


async def test_uploads_wait_unseen_and_keep_their_order(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    usual = {"original_download": True, "license": "CC0-1.0", "keep_credits": True}
    await ada.call("PATCH", "/v1/users/me/preferences", json=usual)
    album = await new_album(ada, open=True)
    link = await link_to(ada, album, may_add=True)
    for index in (2, 0, 1, 0):
        await offer(node, link, index, batch="a", index=index, guest_name="Eve <3")
    assert "cut short" in (await offer(node, link, CUT_SHORT, 422))["detail"]
    await offer(node, link, 7, 422, caption="@ben")
    await offer(node, link, 7, 403, headers={"Sec-Fetch-Site": "cross-site"})
    assert (await add(node, link, picture())).status_code == 410
    await node.settled()
    [news] = (await ada.call("GET", "/v1/notifications"))["notifications"]
    photos = await waiting(ada, album)
    assert news["type"] == "album_guest_photos" and [photo["name"][0] for photo in photos] == [*"012"]
    cursor = (await ada.call("GET", f"{album}/waiting?limit=2"))["next_cursor"]
    assert (await ada.call("GET", f"{album}/waiting?cursor={cursor}"))["photos"][0]["id"] == photos[2]["id"]
    seen, post, media = await ben.call("GET", album), f"/v1/posts/{photos[0]['post_id']}", photos[0]["id"]
    assert (seen["photo_count"], seen["waiting_count"], seen["cover"]) == (0, 0, None)
    for path in (post, f"{post}/comments", f"{album}/photos/{media}", f"{link}/photos/{media}"):
        assert (await ben.ask("GET", path)).status_code == 404
    assert (await ben.ask("POST", f"{post}/comments", json={"text": "Hi"})).status_code == 404
    assert (await ben.ask("GET", f"{album}/waiting")).status_code == 403
    assert await decide(ben, album, "accept", photos) == await decide(ben, album, "reject", photos) == 403
    for do, chosen in (("accept", photos[1:2]), ("accept", photos[::-1]), ("reject", photos)):
        assert await decide(ada, album, do, chosen) == 204
    await offer(node, link, 0, guest_name="Mallory")
    await node.settled()
    assert await ids(ben, album) == [photo["id"] for photo in photos] and not await waiting(ada, album)
    assert "Eve &lt;3 (guest)" in (await node.http.get(f"{link}/{media}")).text
    shown = await ben.call("GET", post)
    assert "CC0" not in str(shown) and not shown["original_download"]
    assert not (await ada.call("GET", f"/v1/media/{media}"))["edit"]["keep_credits"]
    assert not (await ada.call("GET", "/v1/notifications"))["notifications"]


async def test_guests_use_only_the_space_of_the_owner(tmp_path):
    settings = "media.account_bytes_max=25000", "limits.album_uploads_count=10"
    async with running(tmp_path / "node", *settings) as node:
        ada = await node.sign_up("ada")
        album, (first, second) = await new_album(ada), [large_picture(10_000, seed=seed) for seed in (1, 2)]
        link, own = await link_to(ada, album, may_add=True), await send(ada, album, first)
        assert await offer(node, link, first) == await offer(node, link, first)
        assert "bytes" not in (await offer(node, link, second, 409))["detail"]
        [copy] = await waiting(ada, album)
        assert (copy["guest"], own["guest"]) == ("", None)
        await decide(ada, album, "reject", [copy, own])
        await node.settled()
        assert await ids(ada, album) == [own["id"]]
        assert (await node.http.get(own["files"][0]["jpeg"])).status_code == 200
        await offer(node, link, second)
        await offer(node, link, CUT_SHORT, 422)
        await offer(node, link, 1, 429)
        await ada.call("DELETE", album)
        await node.settled()
        await send(ada, await new_album(ada), second)


async def test_the_backlog_of_guests_does_not_hold_back_the_owner(tmp_path, held_workers, monkeypatch):
    monkeypatch.setattr(upload_actions, "WAIT_S_MAX", 0.01)
    monkeypatch.setattr(upload_actions, "BACKLOG_MAX", 0)
    async with running(tmp_path / "node", "media.workers=1") as node:
        ada = await node.sign_up("ada")
        album = await new_album(ada)
        link = await link_to(ada, album, may_add=True)
        for number in range(2):
            assert (await offer(node, link, number))["state"] == "processing"
        await offer(node, link, 2, 429)
        await send(ada, album, 3)
        held_workers.set()


async def test_a_forbidden_picture_cannot_be_accepted(tmp_path):
    async with running(tmp_path / "node") as node:
        ada, listed = await node.sign_up("ada"), picture((1, 2, 3))
        album = await new_album(ada)
        await import_list(node, f"type,value\nmd5,{md5(listed).hexdigest()}\n", category="child_safety")
        assert (await offer(node, await link_to(ada, album, may_add=True), listed))["state"] == "waiting"
        [photo], [case] = await waiting(ada, album), await queue(node)
        assert case["items"][0]["guest"] is not None
        await decide(ada, album, "accept", [photo])
        assert (photo["state"], photo["files"], await ids(ada, album)) == ("hidden", [], [])
        await decide(ada, album, "reject", [photo])
        await node.settled()
        [item] = (await queue(node))[0]["items"]
        assert item["guest"] is not None and item["post"]["media"]
        assert await waiting(ada, album) == (await ada.call("GET", "/v1/album-uploads"))["posts"] == []


async def test_the_owner_can_neither_open_nor_delete_a_held_picture(tmp_path, monkeypatch):
    monkeypatch.setattr("node.features.archives.builder.CHECK_INTERVAL_S", 0.02)
    async with running(tmp_path / "node") as node:
        ada, listed = await node.sign_up("ada"), picture((1, 2, 3))
        album = await new_album(ada)
        await import_list(node, f"type,value\nmd5,{md5(listed).hexdigest()}\n", category="child_safety")
        await offer(node, await link_to(ada, album, may_add=True), listed)
        await node.settled()
        [case] = await queue(node)
        held = case["items"][0]["post"]
        post_id, media_id = held["id"], held["media"][0]["id"]
        post, medium = f"/v1/posts/{post_id}", f"/v1/media/{media_id}"
        for method, path in (
            *(("GET", path) for path in (post, medium, f"{medium}/unedited", f"{medium}/file-facts")),
            *(("GET", f"/api/v1/{path}") for path in (f"statuses/{post_id}", f"media/{media_id}")),
            *(("DELETE", path) for path in (post, medium, f"/api/v1/statuses/{post_id}")),
        ):
            assert (await ada.ask(method, path)).status_code == 404, (method, path)
        assert (await ada.ask("POST", "/v1/posts", json={"media_ids": [media_id]})).status_code == 422
        await ada.call("POST", "/v1/album-uploads/delete", json={"post_ids": [post_id]})
        await ada.ask("PATCH", medium, json={"focus": {"x": 10, "y": 10}})
        assert (await queue(node))[0]["items"][0]["post"]["media"][0]["focus"] == held["media"][0]["focus"]
        archive = await opened(ada.ask, await made(ada.ask, "/v1/archives"))
        assert listed not in map(archive.read, archive.namelist())
        dismissed = await node.admin.post(
            f"/v1/admin/cases/{case['case']['id']}/decide", json={"actions": ["dismiss"]}
        )
        assert dismissed.is_success, dismissed.text
        await node.settled()
        assert (await ada.call("GET", post))["hidden"] is None
        await ada.call("DELETE", post)


async def test_the_author_of_a_post_cannot_remove_a_held_picture(node):
    ada, listed = await node.sign_up("ada"), picture((1, 2, 3))
    post = await ada.post_photo()
    await import_list(node, f"type,value\nmd5,{md5(listed).hexdigest()}\n", category="child_safety")
    await add(node, await shared(ada, post, may_add=True), listed)
    await node.settled()
    path = f"/v1/posts/{post['id']}/guest-photos"
    [photo] = (await ada.call("GET", path))["photos"]
    assert (await ada.ask("DELETE", f"{path}/{photo['id']}")).json()["code"] == "in_review"
    assert (await ada.ask("GET", f"/api/v1/media/{photo['id']}")).status_code == 404


async def test_a_removed_photo_keeps_its_guest_and_can_be_sent_again(node, monkeypatch):
    monkeypatch.setattr("node.features.archives.builder.CHECK_INTERVAL_S", 0.02)
    ada = await node.sign_up("ada")
    album, other = await new_album(ada), await new_album(ada)
    link = await link_to(ada, album, may_add=True)
    await offer(node, link, 1, guest_name="Eve\u202e")
    await offer(node, link, CUT_SHORT, 422)
    [photo] = await waiting(ada, album)
    archive = await opened(ada.ask, await made(ada.ask, "/v1/archives"))
    assert b'"Eve"' in archive.read("data/guest_uploads.json")
    await decide(ada, album, "accept", [photo])
    await ada.call("DELETE", f"{album}/photos/{photo['id']}")
    await node.settled()
    await ada.call("POST", f"{other}/photos", json={"post_ids": [photo["post_id"]]})
    assert [moved["guest"] for moved in (await ada.call("GET", f"{other}/photos"))["photos"]] == ["Eve"]
    await offer(node, link, 1, guest_name="Eve")
    assert [again["guest"] for again in await waiting(ada, album)] == ["Eve"]


async def test_the_forms_work_without_scripts(node, monkeypatch):
    monkeypatch.setattr(upload_commands, "WAITING_MAX", 2)
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    link, page = await link_to(ada, album, may_add=True), f"{album.removeprefix('/v1')}/waiting"
    sent = [b"notes", *(picture(size=(width, 20)) for width in (21, 22, 23))]
    files = [("photo", (f"{number}.jpg", content)) for number, content in enumerate(sent)]
    html = (await node.http.post(f"{link}/upload", data={"guest_name": "Eve"}, files=files)).text
    assert "0.jpg: This file" in html and "3.jpg: There is no room" in html and "2 photos were sent" in html
    first, _ = await waiting(ada, album)
    async with Visitor(node) as owner:
        await owner.sign_in("ada")
        fields = {"csrf": csrf_of((await owner.get(page)).text, page), "do": "accept"}
        assert (await owner.http.post(page, data=fields)).status_code == 422
        await owner.http.post(page, data={**fields, f"photo_{first['id']}": "on"})
    assert await ids(ada, album) == [first["id"]] and first["guest"] == "Eve"


async def test_the_form_tells_a_guest_that_the_owner_can_publish_the_photos(node):
    ada = await node.sign_up("ada")
    link = await link_to(ada, await new_album(ada, audience="me"), may_add=True)
    async with Visitor(node) as guest:
        before, sentence, _ = (await guest.get(f"{link}/add")).text.partition("can publish them for everyone")
    assert sentence and before.count("<details") == before.count("</details>")  # It is not in the fine print.
