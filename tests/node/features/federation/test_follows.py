"""Other servers learn of suspensions and refused follows, and both sides repair their lists of followers."""

import json
import re
import time
from hashlib import sha256

import pytest

from cluster.members import meta_rows
from node.features.federation import signatures
from tests.node.features.federation.peers import actor_of, base_of, federating, note_of
from tests.node.features.federation.test_delivery import OWN, assert_all_signed, followed
from tests.node.node_fixture import PASSWORD

pytestmark = pytest.mark.slow


async def suspend(node, user_id):
    decision = {"kind": "user", "id": user_id, "actions": ["suspend"], "reason": "Rule 1"}
    return (await node.admin.post("/v1/admin/decisions", json=decision)).json()["id"]


async def test_the_suspension_of_a_member_and_its_end_are_sent(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo()
    await ada.call("PATCH", "/v1/users/me", json={"bio": "Buy now"})
    await peer.received("Update")
    decision = await suspend(node, ada.id)
    for actor in (
        (await peer.received("Update", 2))["object"],
        (await sam.get(node, actor_of(node, ada))).json(),
    ):
        assert actor["suspended"] and "Buy now" not in json.dumps(actor)
    assert (await sam.get(node, note_of(node, post))).status_code == 404
    await assert_all_signed(node, peer)
    await node.admin.post(f"/v1/admin/decisions/{decision}/undo", json={})
    actor = (await peer.received("Update", 3))["object"]
    assert "suspended" not in actor and "Buy now" in actor["summary"]


async def test_a_remote_account_that_moderators_suspend_stops_following(site):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    await suspend(node, (await sam.local(ada))["id"])
    assert (await peer.received("Reject"))["object"] == peer.activities("Accept")[0]["object"]
    follow = await sam.send(node, "Follow", actor_of(node, ada))
    assert (await peer.received("Reject", 2))["object"]["id"] == follow["id"]


@pytest.mark.parametrize("cause", ["move", "block", "opt out", "suspension"])
async def test_a_refused_follow_is_rejected(site, cause):
    node, peer, other = site
    ada, bob, sam = await node.sign_up("ada"), await node.sign_up("bob"), peer.actor("sam")
    await bob.call("PATCH", OWN, json={"federates": False})
    await sam.send(node, "Follow", actor_of(node, bob))  # nothing may reveal this account
    await sam.get(node, actor_of(node, ada))
    if cause == "move":
        heir = other.actor("ada", alsoKnownAs=[actor_of(node, ada)])
        await ada.call("POST", f"{OWN}/move", json={"target": heir.handle, "password": PASSWORD})
    elif cause == "block":
        await ada.call("POST", f"/v1/users/{(await sam.local(ada))['id']}/block")
    elif cause == "opt out":
        await ada.call("PATCH", OWN, json={"federates": False})
    else:
        await suspend(node, ada.id)
    follow = await sam.send(node, "Follow", actor_of(node, ada))
    assert (await peer.received("Reject"))["object"] == follow


def digest(*actors):
    total = bytes(32)
    for actor in actors:
        total = bytes(a ^ b for a, b in zip(total, sha256(actor.encode()).digest(), strict=True))
    return total.hex()


async def test_a_post_for_followers_names_those_on_the_receiving_server(site):
    node, peer, other = site
    (ada, sam), kim, lou = await followed(node, peer), peer.actor("kim"), other.actor("lou")
    for actor in (kim, lou):
        await actor.send(node, "Follow", actor_of(node, ada))
    await ada.post_photo(audience="followers")
    for server, actors in ((peer, (sam, kim)), (other, (lou,))):
        await server.received("Create")
        headers, ids = server.requests[-1][2], {actor.id for actor in actors}
        given = dict(re.findall(r'(\w+)="([^"]*)"', headers["collection-synchronization"]))
        assert (given["collectionId"], given["digest"]) == (f"{actor_of(node, ada)}/followers", digest(*ids))
        assert "collection-synchronization" in headers["signature"]
        assert set((await actors[0].get(node, given["url"])).json()["orderedItems"]) == ids
        assert (await node.http.get(given["url"])).status_code == 401


async def send_with_digest(node, sam, url, *actors):
    note = sam.photo_note(to=[sam.followers], cc=[])
    body = json.dumps(sam.activity("Create", note)).encode()
    value = f'collectionId="{sam.followers}", url="{url}", digest="{digest(*actors)}"'
    signed = {"Collection-Synchronization": value, "Content-Type": "application/activity+json"}
    headers = signatures.sign(sam.key_id, sam.key, f"{base_of(node)}/ap/inbox", body, time.time(), signed)
    assert (await node.http.post("/ap/inbox", content=body, headers=headers)).status_code == 202
    await node.settled()


async def test_follows_are_repaired_by_the_list_of_the_authors_server(site):
    node, peer, other = site
    sam, url = peer.actor("sam"), f"{peer.url}/listed"
    removed, waiting, gone = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    account = await sam.followed_by(removed)
    await waiting.call("POST", "/v1/follows", json={"followed_id": account})
    listed = [actor_of(node, user) for user in (waiting, gone)]
    await sam.get(node, listed[1])
    peer.publish({"id": url, "orderedItems": []})
    await send_with_digest(node, sam, url, actor_of(node, removed))
    await send_with_digest(node, sam, f"{other.url}/listed")
    assert "/listed" not in peer.fetched() + other.fetched()
    await send_with_digest(node, sam, url, *listed)  # the list does not match its digest
    assert (await sam.local(removed))["followed_by_me"]

    peer.publish({"id": url, "first": {"orderedItems": listed[:1], "next": f"{url}/2"}})
    peer.publish({"id": f"{url}/2", "orderedItems": listed[1]})
    await send_with_digest(node, sam, url, *listed)
    assert [bool(await user.feed()) for user in (removed, waiting, gone)] == [False, True, False]
    undone = (await peer.received("Undo"))["object"]
    assert (undone["type"], undone["actor"], undone["object"]) == ("Follow", listed[1], sam.id)


@pytest.mark.parametrize("kind", ["Block", "Reject"])
@pytest.mark.parametrize("is_member", [True, False])
async def test_what_ends_during_a_suspension_does_not_return(site, kind, is_member):
    node, peer, _ = site
    ada, bob, sam = await node.sign_up("ada"), await node.sign_up("bob"), peer.actor("sam")
    account, post = await sam.followed_by(ada), await ada.post_photo()
    like = await sam.send(node, "Like", note_of(node, post))
    decision = await suspend(node, ada.id if is_member else account)
    await node.settled()
    follow = {"type": "Follow", "actor": actor_of(node, ada), "object": sam.id}
    await sam.send(node, kind, follow if kind == "Reject" else follow["actor"])
    await sam.send(node, "Undo", like)
    await node.admin.post(f"/v1/admin/decisions/{decision}/undo", json={})
    await node.settled()
    assert (await bob.call("GET", f"/v1/users/{ada.id}"))["following_count"] == 0
    assert (await bob.call("GET", f"/v1/posts/{post['id']}"))["like_count"] == 0


async def test_a_move_to_a_suspended_account_ends_no_follow(site):
    node, peer, other = site
    ada, bob, sam = await node.sign_up("ada"), await node.sign_up("bob"), peer.actor("sam")
    await sam.followed_by(ada)
    await bob.call("PATCH", OWN, json={"aliases": [sam.handle]})
    await sam.get(node, actor_of(node, bob))
    await suspend(node, bob.id)
    for target in (actor_of(node, bob), other.actor("sam", alsoKnownAs=[sam.id], suspended=True).id):
        await sam.send(node, "Move", sam.id, target=target)
        assert (await sam.local(ada))["followed_by_me"]


async def test_below_level_11_follows_are_repaired_but_not_rejected_and_no_post_is_resent(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)
    async with federating(tmp_path) as (node, peer):
        (ada, sam), kim, url = await followed(node, peer), peer.actor("kim"), f"{peer.url}/listed"
        await sam.followed_by(ada)
        peer.publish({"id": url, "orderedItems": []})
        await send_with_digest(node, sam, url)
        assert not (await sam.local(ada))["followed_by_me"]
        await kim.send(node, "Block", actor_of(node, ada))
        await kim.send(node, "Follow", actor_of(node, ada))
        post = await ada.post_photo()
        await peer.received("Create")
        assert peer.activities("Reject") == []
        assert not (await ada.ask("POST", f"/v1/posts/{post['id']}/resend")).is_success
        assert "delete the post and post it again" in (await ada.ask("GET", f"/p/{post['id']}/edit")).text
