"""Notifications as clients receive them."""

import pytest

from tests.node.features.answers import problem
from tests.node.web.visitors import Visitor

FIELDS = {
    "id",
    "type",
    "user",
    "post_id",
    "page",
    "thumbnail_url",
    "text",
    "created_at",
    "removed",
    "subject_id",
    "others",
    "unread",
    "impersonal",
}


@pytest.mark.slow
async def test_a_notification_contains_the_user_and_a_thumbnail(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo()
    await bob.call("POST", f"/v1/users/{ada.id}/follow")
    await bob.call("POST", f"/v1/posts/{post['id']}/like")
    said = await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Oh!"})
    found = await ada.call("GET", "/v1/notifications")
    comment, like, follow = found["notifications"]
    assert found["next_cursor"] is None and all(set(one) == FIELDS for one in (comment, like, follow))
    assert [one["type"] for one in (comment, like, follow)] == ["comment", "like", "follow"]
    assert (comment["id"], comment["text"], comment["created_at"]) == (said["id"], "Oh!", said["created_at"])
    assert comment["user"] == said["user"] and follow["user"]["username"] == "bob"
    assert like["post_id"] == post["id"] and (follow["post_id"], follow["thumbnail_url"]) == (None, None)
    assert like["thumbnail_url"] == post["media"][0]["urls"]["thumbnail"]["jpeg"]
    assert (await node.http.get(like["thumbnail_url"])).status_code == 200


@pytest.mark.slow
async def test_only_the_notified_user_can_read_the_pages(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo()
    for number in range(3):
        await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": str(number)})
    texts, cursor = [], ""
    while cursor is not None:
        page = await ada.call("GET", f"/v1/notifications?limit=1{cursor and f'&cursor={cursor}'}")
        texts += [one["text"] for one in page["notifications"]]
        cursor = page["next_cursor"]
        if cursor:
            problem(await bob.ask("GET", f"/v1/notifications?cursor={cursor}"), 400, "invalid_cursor")
    assert texts == ["2", "1", "0"]
    problem(await node.http.get("/v1/notifications"), 401, "unauthenticated")


@pytest.mark.slow
async def test_thumbnails_of_private_accounts_have_signed_urls(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.call("POST", f"/v1/users/{ada.id}/follow")
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    post = await ada.post_photo()
    await bob.call("POST", f"/v1/posts/{post['id']}/like")
    like = (await ada.call("GET", "/v1/notifications"))["notifications"][0]
    bare, _, signature = like["thumbnail_url"].partition("?")
    assert signature and (await node.http.get(bare)).status_code == 404
    assert (await node.http.get(like["thumbnail_url"])).status_code == 200
    await ada.post_photo(caption="With @bob")
    (mention,) = (await bob.call("GET", "/v1/notifications"))["notifications"]
    assert mention["type"] == "mention"
    assert (await node.http.get(mention["thumbnail_url"])).status_code == 200


@pytest.mark.slow
async def test_settings_do_not_reveal_who_blocks_the_user(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    for blocks, shown in ((False, ["ada"]), (True, [])):
        if blocks:
            await ada.call("POST", f"/v1/users/{bob.id}/block")
        found = await bob.call("PATCH", "/v1/notifications/settings", json={"people_off": [ada.id]})
        assert [one["username"] for one in found["people_off"]] == shown


@pytest.mark.slow
async def test_what_was_read_is_read_on_all_devices(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    post = await ada.post_photo()
    for fan in (bob, eve):
        await fan.call("POST", f"/v1/posts/{post['id']}/like")
    assert await ada.call("GET", "/v1/notifications/unread") == {"unread_count": 1}
    (entry,) = (await ada.call("GET", "/v1/notifications?grouped=true"))["notifications"]
    assert (entry["user"]["username"], entry["others"], entry["unread"]) == ("eve", 1, True)
    read = await ada.call("PUT", "/v1/notifications/read", json={"up_to": entry["id"]})
    assert read == {"unread_count": 0}
    (entry,) = (await ada.call("GET", "/v1/notifications?grouped=true"))["notifications"]
    assert not entry["unread"]
    problem(await ada.ask("PUT", "/v1/notifications/read", json={"user_id": "x"}), 422, "invalid_field")


async def test_notifications_are_read_without_scripts(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    (entry,) = (await ada.call("GET", "/v1/notifications?grouped=true"))["notifications"]
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        answer = await visitor.send("/notifications", "/notifications", up_to=entry["id"])
        assert answer.status_code == 303
        assert "<noscript>" not in (await visitor.get("/notifications")).text
    assert await ada.call("GET", "/v1/notifications/unread") == {"unread_count": 0}
