"""A step that destroys an original for good says so where it is taken."""

import pytest

from tests.node.features.albums.test_uploads import new_album
from tests.node.features.guests.test_albums import link_to, offer
from tests.node.features.guests.test_pages import add, shared
from tests.node.node_fixture import picture
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow

FINAL_ROUTES = (
    "delete_post", "edit_post", "delete_album_uploads", "remove_guest_photo", "reject_waiting_photos",
    "remove_photo", "delete_album", "take_down_album", "delete_story", "change_highlight", "delete_highlight",
    "withdraw_contest_entry",
)  # fmt: skip


async def test_the_api_names_its_final_steps(node):
    paths = (await node.http.get("/openapi.json")).json()["paths"]
    summaries = {route["operationId"]: route["summary"] for path in paths.values() for route in path.values()}
    assert [name for name in FINAL_ROUTES if "for good" not in summaries.get(name, "")] == []


async def test_the_buttons_for_photos_of_guests_say_that_they_delete(node):
    ada = await node.sign_up("ada")
    post, album = await ada.post_photo(), await new_album(ada)
    async with Visitor(node) as guest, Visitor(node) as author:
        await add(guest, await shared(ada, post_id=post["id"], may_add=True), picture((1, 2, 3)))
        await offer(guest, await link_to(ada, album, may_add=True), 1)
        await node.settled()
        await author.sign_in("ada")
        for page in (f"/p/{post['id']}", f"{album.removeprefix('/v1')}/waiting"):
            assert "Delete for good</button>" in (await author.get(page)).text


async def test_without_a_trash_the_forms_say_that_a_removed_photo_is_deleted(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo()
    await ada.call("PATCH", "/v1/users/me", json={"avatar_media_id": post["media"][0]["id"]})
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        for days in (30, 0):
            (await node.admin.post("/v1/admin/site", json={"trash_days": days})).raise_for_status()
            await node.settled()
            for page in (f"/p/{post['id']}/edit", "/settings"):
                html = (await browser.get(page)).text
                assert ("remove or replace is deleted for good" in html) == (not days)
