"""Hand-overs on a node: the checks that need the new owner's rows, the photos of guests, and the pages."""

import json

import pytest

from storage.ids import partition_of
from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.archives.test_api import made, opened
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.member_groups.groups import code_of, new_event, new_group
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


async def elsewhere(node, other, name):
    """Return a new account in another partition."""
    for number in range(20):
        user = await node.sign_up(f"{name}{number or ''}")
        if partition_of(int(user.id)) != partition_of(int(other.id)):
            return user
    raise AssertionError("all accounts are in one partition")


async def hand_over(owner, heir, path):
    await owner.call("PUT", f"{path}/hand-over", json={"user_id": heir.id})
    await heir.call("POST", f"{path}/hand-over/accept")
    await owner.node.settled()


async def test_the_new_owners_followers_and_blocks_decide_after_a_choice(node):
    ada, fan, foe = [await node.sign_up(name) for name in ("ada", "fan", "foe")]
    heir = await elsewhere(node, ada, "heir")
    for follower, followed in ((heir, ada), (fan, heir), (foe, heir)):
        await follower.follow(followed)
    album, event = (
        await new_album(ada, audience="followers", open=True),
        await new_event(ada, audience="followers"),
    )
    await send(ada, album, 1)
    assert await code_of(ada, "PUT", f"{album}/hand-over", user_id=fan.id) == "invalid_field"
    for path in (album, event):
        await ada.call("PUT", f"{path}/hand-over", json={"user_id": heir.id})
        assert (await heir.call("GET", f"{path}/hand-over"))["narrows"]
        await heir.call("POST", f"{path}/hand-over/accept")
        assert (await heir.call("PATCH", path, json={"title": "Ours"}))["audience"] == "me"
        assert await code_of(fan, "GET", path) == "not_found"
        await heir.call("PATCH", path, json={"audience": "followers"})
    await heir.call("POST", f"/v1/users/{foe.id}/block")
    stranger = await node.sign_up("stranger")
    for user in (foe, stranger):
        await send(user, album, 2, status=404)
        posts = {"post_ids": [(await user.post_photo())["id"]]}
        assert await code_of(user, "POST", f"{album}/photos", **posts) == "not_found"
        assert await code_of(user, "DELETE", album) == "not_found"
        assert await code_of(user, "POST", f"{event}/reservations", count=1) == "not_found"
    fans = await send(fan, album, 3)
    await fan.call("POST", f"{event}/reservations", json={"count": 1})
    assert await ids(fan, album) == [fans["id"]]
    await ada.call("PUT", f"{album}/consent", json={})
    assert len(await ids(fan, album)) == 2
    await node.settled()
    kinds = {entry["type"] for entry in (await heir.call("GET", "/v1/notifications"))["notifications"]}
    assert {"album_photos", "seats_booked"} <= kinds


async def test_a_new_owner_gives_it_to_a_group_and_moderators_can_end_it(node):
    ada, pupil = await node.sign_up("ada"), await node.sign_up("pupil")
    heir = await elsewhere(node, ada, "heir")
    group, album, event = await new_group(node, heir, pupil), await new_album(ada), await new_event(ada)
    for path in (album, event):
        await hand_over(ada, heir, path)
        await heir.call("PATCH", path, json={"group_id": group.id})
    photo = await send(pupil, album, 1)
    await pupil.call("POST", f"{event}/reservations", json={"count": 1})
    comment = await pupil.call("POST", f"/v1/posts/{photo['post_id']}/comments", json={"text": "Hi"})
    await heir.call("DELETE", f"/v1/comments/{comment['id']}")
    for kind, path in (("album", album), ("event", event)):
        report = {"kind": kind, "id": path.rpartition("/")[2], "category": "spam"}
        await pupil.call("POST", "/v1/reports", json=report)
    await node.settled()
    for case in (await node.admin.get("/v1/admin/cases")).json()["cases"]:
        decision = {"actions": ["remove"], "reason": "Spam"}
        answer = await node.admin.post(f"/v1/admin/cases/{case['id']}/decide", json=decision)
        assert answer.is_success, answer.text
    await node.settled()
    assert [await code_of(heir, "GET", path) for path in (album, event)] == ["not_found"] * 2


async def test_the_photos_of_guests_are_the_new_owners_in_every_way(node, monkeypatch):
    # The albums share an upload, as those of version 1.3 can.
    monkeypatch.setattr("node.features.library.plans._shareable", lambda _uses, photo, _circle: photo.posts)
    ada, heir = await node.sign_up("ada"), await node.sign_up("heir")
    album, other = await new_album(ada), await new_album(ada)
    link = await link_to(ada, album, may_add=True)
    for number in range(3):
        await offer(node, link, number, guest_name="Eve")
    sent = await waiting(ada, album)
    await decide(ada, album, "accept", sent)
    await ada.call("POST", f"{other}/photos", json={"post_ids": [sent[0]["post_id"]]})
    await ada.call("PATCH", "/v1/users/me/preferences", json={"downloads": "offered"})
    used = (await ada.call("GET", "/v1/users/me/storage"))["used_bytes"]
    await hand_over(ada, heir, album)

    copy = (await heir.call("GET", f"{album}/photos"))["photos"][0]
    reader, download = await node.sign_up("reader"), f"{album}/photos/{copy['id']}/download"
    assert [(await user.ask("GET", download)).status_code for user in (reader, heir)] == [403, 200]
    await heir.call("PATCH", album, json={"audience": "everyone"})
    assert (await reader.ask("GET", download)).status_code == 200
    post = f"/v1/posts/{copy['post_id']}"
    assert (await heir.call("PATCH", post, json={"caption": "By Eve"}))["caption"] == "By Eve"
    assert await code_of(heir, "PATCH", post, audience="everyone") == "forbidden"
    spaces = [await user.call("GET", "/v1/users/me/storage") for user in (ada, heir)]
    kept, passed = (space["bytes_by_use"]["album_uploads"] for space in spaces)
    assert 0 < kept < passed == used and await ids(ada, other) == [sent[0]["id"]]
    assert (await ada.call("GET", f"/v1/posts/{sent[0]['post_id']}"))["caption"] == ""
    assert await code_of(heir, "GET", f"/v1/users/{album.rpartition('/')[2]}") == "not_found"
    uploads = (await heir.call("GET", "/v1/album-uploads"))["posts"]
    assert [post["user"]["id"] for post in uploads] == [heir.id] * 3
    archive = await opened(heir.ask, await made(heir.ask, "/v1/archives"))
    assert sum(name.startswith("media/") for name in archive.namelist()) >= 3
    assert len(json.loads(archive.read("data/guest_uploads.json"))) == 3

    assert await code_of(ada, "DELETE", f"/v1/posts/{sent[1]['post_id']}") == "not_found"
    await heir.call("DELETE", f"/v1/posts/{sent[1]['post_id']}")
    await heir.call("POST", "/v1/album-uploads/delete", json={"post_ids": [sent[2]["post_id"]]})
    await node.settled()
    assert await ids(heir, album) == [copy["id"]]
    assert (await node.admin.post(f"/v1/admin/accounts/{heir.id}/quota", json={"bytes": 1})).is_success
    (stopped,) = (await heir.call("GET", "/v1/guest-links"))["links"]
    await heir.call("POST", f"/v1/guest-links/{stopped['id']}/renew")
    await offer(node, link, 9, 409)
    await heir.call("DELETE", f"/v1/guest-links/{stopped['id']}")
    assert (await node.http.get(link)).status_code == 410


async def test_the_pages_offer_decline_accept_and_renew(node):
    ada, heir = await node.sign_up("ada"), await node.sign_up("heir")
    await node.sign_up("other")
    await heir.follow(ada)
    path = await new_album(ada, audience="followers")
    link, album = await link_to(ada, path), path.removeprefix("/v1")
    page = f"{album}/hand-over"
    async with Visitor(node) as giver, Visitor(node) as taker:
        await giver.sign_in("ada")
        await taker.sign_in("heir")
        assert page in (await giver.get(album)).text and "Only its owner" in (await taker.get(page)).text
        assert "cannot take it over" in (await giver.send(page, page, person="@other")).text
        for choice in ("end", "accept"):
            await giver.send(page, page, person="heir")
            assert (
                "yet to accept" in (await giver.get(page)).text
                and page in (await taker.get("/notifications")).text
            )
            assert "Its guest link stops" in (await taker.get(page)).text
            await taker.send(page, page, do=choice)
        shown = (await taker.get(album)).text
        assert "Choose who sees it" in shown and "A guest link has stopped" in shown
        (stopped,) = (await heir.call("GET", "/v1/guest-links"))["links"]
        links = f"/settings/links?album={stopped['album_id']}"
        await taker.send(links, f"/settings/links/{stopped['id']}/renew")
        assert (await node.http.get(link)).status_code == 200
    await node.settled()
    log = (await node.admin.get("/v1/admin/log")).text
    assert "hand_over_album" in log and "ada → heir" in json.dumps(json.loads(log), ensure_ascii=False)


async def test_a_leader_finds_and_takes_over_what_a_deleted_owner_left(node):
    ada, leader = await node.sign_up("ada"), await node.sign_up("leader")
    group = await new_group(node, leader, ada)
    album, event = await new_album(ada, group_id=group.id), await new_event(ada, group_id=group.id)
    await send(leader, album, 1)
    await leader.call("POST", f"{event}/reservations", json={"count": 1})
    await node.admin.post(f"/v1/admin/accounts/{ada.id}/delete")
    await node.settled()
    listing = f"/groups/{group.id}/without-owner"
    async with Visitor(node) as browser:
        await browser.sign_in("leader")
        assert listing in (await browser.get(f"/groups/{group.id}")).text
        for shown in (album.removeprefix("/v1"), event.removeprefix("/v1/booking")):
            page = f"{shown}/hand-over"
            assert (
                "Former member" in (await browser.get(shown)).text
                and page in (await browser.get(listing)).text
            )
            await browser.send(page, page, do="take_over")
            assert "Former member" not in (await browser.get(shown)).text
        assert "has an owner" in (await browser.get(listing)).text
