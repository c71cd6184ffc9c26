"""Boosts and notes of other servers are shown no more widely than they were meant."""

import pytest

from cluster.members import meta_rows
from tests.node.features.comments.test_audiences import STATUSES, say, set_audience
from tests.node.features.federation.peers import PUBLIC, actor_of, federating, note_of, now
from tests.node.features.federation.test_delivery import followed

pytestmark = pytest.mark.slow


def unlisted(actor):
    return {"to": [actor.followers], "cc": [PUBLIC]}


async def visited(node, path):
    response = await node.http.get(path)
    assert response.status_code == 200, response.text
    return response.json()


async def visibilities(node, user_id):
    return [status["visibility"] for status in await visited(node, f"/api/v1/accounts/{user_id}/statuses")]


async def requested(user):
    """Return the messages of the user's only request, the newest first."""
    [request] = (await user.call("GET", "/v1/conversations?requests=true"))["conversations"]
    return (await user.call("GET", f"/v1/conversations/{request['id']}/messages"))["messages"]


async def test_a_boost_is_shown_to_its_audience(site):
    node, peer, _ = site
    ada, ben, sam = await node.sign_up("ada"), await node.sign_up("ben"), peer.actor("sam")
    sam_id, post = await sam.followed_by(ben), await ada.post_photo()
    boosters = f"{STATUSES}/{post['id']}/reblogged_by"
    for audience, in_feed, for_visitors in [
        ({"to": [sam.followers], "cc": [actor_of(node, ada)]}, ["private"], []),
        ({"to": [PUBLIC]}, ["public"], ["public"]),
        ({"to": [actor_of(node, ada)]}, [], []),
        (unlisted(sam), ["unlisted"], ["unlisted"]),
        ({}, ["private"], []),
    ]:
        await sam.send(node, "Announce", note_of(node, post), **audience)
        home = await ben.call("GET", "/api/v1/timelines/home")
        assert [status["visibility"] for status in home] == in_feed
        assert len(await ben.feed()) == len(await ben.call("GET", boosters)) == len(in_feed)
        assert await visibilities(node, sam_id) == for_visitors
        assert len(await visited(node, boosters)) == len(for_visitors)
        assert [event["type"] for event in await ada.call("GET", "/api/v1/notifications")] == ["reblog"]
    assert (await node.http.get(f"{STATUSES}/{home[0]['id']}")).status_code == 404
    await sam.send(node, "Announce", note_of(node, await ada.post_photo()), to=PUBLIC)
    await sam.send(node, "Announce", note_of(node, await ada.post_photo(audience="followers")), to=PUBLIC)
    assert await visibilities(node, sam_id) == ["public"]


async def test_an_unlisted_post_keeps_replies_and_reposts_unlisted(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    sam_id, note = await sam.followed_by(ada), sam.photo_note("A #numbat", **unlisted(sam))
    await sam.send(node, "Create", note)
    [post] = await ada.feed()
    await say(ada, post, "What a numbat")
    await ada.call("POST", f"{STATUSES}/{post['id']}/reblog")
    reply = await peer.received("Create")
    assert PUBLIC not in reply["to"] and {PUBLIC, sam.id} <= {*reply["cc"]}
    await node.settled()
    assert await visibilities(node, sam_id) + await visibilities(node, ada.id) == ["unlisted"] * 3
    for timeline in ("public", "tag/numbat"):
        assert await visited(node, f"/api/v1/timelines/{timeline}") == []
    matches = await (await node.sign_up("ben")).call("GET", "/v1/search?q=numbat")
    assert not matches["posts"] and not matches["comments"]
    await sam.send(node, "Update", {**note, "to": [PUBLIC], "updated": now(5)})
    assert await visibilities(node, sam_id) == ["public"]


async def test_replies_can_be_unlisted_below_a_public_post(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo()
    await peer.received("Create")
    await sam.send(node, "Create", sam.note(inReplyTo=note_of(node, post), **unlisted(sam)))
    [reply] = (await visited(node, f"{STATUSES}/{post['id']}/context"))["descendants"]
    assert reply["visibility"] == "unlisted"
    for number, (parent, visibility) in enumerate([(reply, "public"), (post, "unlisted")], 2):
        new = {"status": "Yes", "in_reply_to_id": parent["id"], "visibility": visibility}
        assert (await ada.call("POST", STATUSES, json=new))["visibility"] == "unlisted"
        assert PUBLIC not in (await peer.received("Create", number))["to"]


@pytest.mark.parametrize("level", [10, 11])
async def test_an_update_narrows_a_post_even_if_its_content_is_not_stored(tmp_path, monkeypatch, level):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with federating(tmp_path) as (node, peer):
        ada, sam = await node.sign_up("ada"), peer.actor("sam")
        sam_id = await sam.followed_by(ada)
        await node.admin.post(
            "/v1/admin/forbidden-words", json={"words": [{"entry": "numbat", "action": "reject"}]}
        )
        for change in (
            {"to": [sam.followers], "content": "Edited"},
            {"to": [sam.followers], "content": "numbat"},
            {"to": [actor_of(node, ada)]},
        ):
            note = sam.photo_note()
            await sam.send(node, "Create", note)
            url = (await ada.feed())[0]["photo_url"]
            await sam.send(node, "Update", {**note, **change, "cc": [], "updated": now(60)})
            await sam.send(node, "Update", {**note, "updated": now(30)})
            assert await visibilities(node, sam_id) == []
            assert (await node.http.get(url)).status_code == 404
        assert [post["caption"] for post in await ada.feed()] == ["A bridge", "Edited"]


async def test_nothing_is_widened_during_an_upgrade(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)
    async with federating(tmp_path) as (node, peer):
        ada, sam = await followed(node, peer)
        sam_id, post = await sam.followed_by(ada), await ada.post_photo(audience="followers")
        url, photo = note_of(node, post), peer.photo()
        await sam.send(node, "Create", sam.note(inReplyTo=url, to=f"{actor_of(node, ada)}/followers", cc=[]))
        await set_audience(ada, post, "everyone")
        await sam.send(node, "Create", sam.note(inReplyTo=url, attachment=photo, **unlisted(sam)))
        await sam.send(node, "Create", sam.photo_note(**unlisted(sam)))
        public = sam.note(inReplyTo=url)
        await sam.send(node, "Create", public)
        await sam.send(node, "Announce", url, to=PUBLIC)
        assert await visibilities(node, sam_id) == ["public"] * 2
        await sam.send(node, "Update", {**public, "to": [sam.followers], "updated": now(5)})
        await sam.send(node, "Announce", url, to=sam.followers)
        assert await visibilities(node, sam_id) == []
        assert sam_id in [shown["user"]["id"] for shown in await ada.feed()]
        [talk] = (await ada.call("GET", "/v1/conversations"))["conversations"]
        text = talk["last_message"]["text"]
        assert talk["unread"] == 2 and photo["url"] in text and text.endswith(f"/p/{post['id']}")
        reply = {"status": "Yes", "in_reply_to_id": post["id"], "visibility": "unlisted"}
        assert (await ada.ask("POST", STATUSES, json=reply)).status_code == 422


async def test_an_unlisted_repost_of_a_member_is_sent_as_unlisted(site):
    node, peer, _ = site
    (ada, _), post = await followed(node, peer), await (await node.sign_up("ben")).post_photo()
    await ada.call("POST", f"{STATUSES}/{post['id']}/reblog", json={"visibility": "unlisted"})
    boost = await peer.received("Announce")
    assert boost["to"] == [f"{actor_of(node, ada)}/followers"] and PUBLIC in boost["cc"]
