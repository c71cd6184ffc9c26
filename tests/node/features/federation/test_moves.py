"""An account that moves keeps its restrictions."""

import pytest

from tests.node.features.federation.peers import actor_of, note_of
from tests.node.features.federation.test_groups import decide
from tests.node.features.federation.test_inbox import comments
from tests.node.features.federation.test_order import deliver

pytestmark = pytest.mark.slow

OWN = "/v1/users/me/federation"


async def introduced(user, actor):
    await actor.send(user.node, "Update", actor.document)
    return (await actor.local(user))["id"]


async def block(user, account):
    await user.call("POST", f"/v1/users/{account}/block")
    await user.node.settled()


async def can_comment(user, actor, post):
    before = await comments(user, post["id"])
    await actor.send(user.node, "Create", actor.note(inReplyTo=note_of(user.node, post)))
    return len(await comments(user, post["id"])) > len(before)


async def test_blocks_and_mutes_move_along_once(site):
    node, peer, other = site
    ada, bob, sam = await node.sign_up("ada"), await node.sign_up("bob"), peer.actor("sam")
    post, account = await ada.post_photo(), await sam.followed_by(bob)
    await block(ada, account)
    await bob.call("POST", f"/v1/users/{account}/mute")
    heir, stranger = other.actor("sam", alsoKnownAs=[sam.id]), other.actor("kim")
    await sam.send(node, "Move", sam.id, target=stranger.id)
    assert await can_comment(ada, stranger, post)
    move = await sam.send(node, "Move", sam.id, target=heir.id)
    assert not await can_comment(ada, heir, post)
    seen = await heir.local(bob)
    assert seen["muted_by_me"] and seen["requested_by_me"]

    third = peer.actor("sam3", alsoKnownAs=[heir.id])
    await heir.send(node, "Move", heir.id, target=third.id)
    assert not await can_comment(ada, third, post)

    await ada.call("DELETE", f"/v1/users/{seen['id']}/block")
    await deliver(node, sam, move)
    assert await can_comment(ada, heir, post)


async def test_moves_may_overtake_each_other(site):
    node, peer, other = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await block(ada, await introduced(ada, sam))
    third = peer.actor("sam3", alsoKnownAs=[f"{other.url}/users/sam"])
    heir = other.actor("sam", alsoKnownAs=[sam.id], movedTo=third.id)
    await heir.send(node, "Move", heir.id, target=third.id)
    assert await third.local(ada)
    await sam.send(node, "Move", sam.id, target=heir.id)
    assert await third.local(ada) is None


async def test_without_a_move_the_old_account_is_asked(site):
    node, peer, other = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    post = await ada.post_photo()
    await block(ada, await introduced(ada, sam))
    heir, pretender = (other.actor(name, alsoKnownAs=[sam.id]) for name in ("sam", "kim"))
    peer.publish({**sam.document, "movedTo": heir.id})
    assert not await can_comment(ada, heir, post)
    assert await can_comment(ada, pretender, post)


@pytest.mark.parametrize("action", ["limit", "suspend"])
async def test_a_decision_of_moderators_moves_along_and_can_be_undone(site, action):
    node, peer, other = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    post, heir = await ada.post_photo(), other.actor("sam", alsoKnownAs=[sam.id])
    ruling = {"kind": "user", "id": await introduced(ada, sam), "actions": [action], "reason": "Spam"}
    assert (await node.admin.post("/v1/admin/decisions", json=ruling)).is_success
    move = await sam.send(node, "Move", sam.id, target=heir.id)
    assert not await can_comment(ada, heir, post)
    carried, _ = (await node.admin.get("/v1/admin/decisions")).json()["decisions"]
    assert carried["actions"] == [action] and carried["reason"].endswith(": Spam")
    assert (await node.admin.post(f"/v1/admin/decisions/{carried['id']}/undo")).is_success
    await deliver(node, sam, move)
    assert await can_comment(ada, heir, post)


async def test_blocks_follow_moves_from_and_to_this_site(site):
    node, peer, _ = site
    ada, bob, eve, kim = [await node.sign_up(name) for name in ("ada", "bob", "eve", "kim")]
    sam, heir = peer.actor("sam"), peer.actor("bob", alsoKnownAs=[actor_of(node, bob)])
    for account in (await introduced(ada, sam), bob.id):
        await block(ada, account)
    await eve.call("PATCH", OWN, json={"aliases": [sam.handle]})
    await sam.send(node, "Move", sam.id, target=actor_of(node, eve))
    assert (await eve.ask("GET", f"/v1/users/{ada.id}")).status_code == 404
    await bob.call("POST", f"{OWN}/move", json={"target": heir.handle})
    assert await heir.local(kim) and await heir.local(ada) is None


@pytest.mark.parametrize("seen_in", ["Move", "Update", "fetch"])
@pytest.mark.parametrize("is_later", [True, False])
async def test_a_member_inherits_only_a_suspension_from_before_the_move(site, seen_in, is_later):
    node, peer, _ = site
    eve, sam = await node.sign_up("eve"), peer.actor("sam")
    account, target = await introduced(eve, sam), actor_of(node, eve)
    await eve.call("PATCH", OWN, json={"aliases": [sam.handle]})
    if not is_later:
        await decide(node, "user", account, "suspend")
    elif seen_in == "fetch":
        peer.publish({**sam.document, "movedTo": target})
        await peer.actor("kim").send(node, "Move", f"{peer.url}/users/kim", target=sam.id)  # fetches sam
    if seen_in == "Update":
        await sam.send(node, "Update", {**sam.document, "movedTo": target})
    elif seen_in == "Move":
        await sam.send(node, "Move", sam.id, target=target)
    if is_later:
        await decide(node, "user", account, "suspend")
    await sam.send(node, "Move", sam.id, target=target)
    assert (await eve.ask("GET", "/v1/users/me")).is_success == is_later


@pytest.mark.parametrize("has_move", [True, False])
async def test_a_later_block_moves_along_and_a_later_suspension_does_not(site, has_move):
    node, peer, other = site
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    sam = peer.actor("sam", movedTo=f"{other.url}/users/sam")
    account = await introduced(ada, sam)  # the new account does not exist yet
    post, heir = await ada.post_photo(), other.actor("sam", alsoKnownAs=[sam.id])
    if has_move:
        await sam.send(node, "Move", sam.id, target=heir.id)
    else:
        await introduced(ada, heir)
    await block(bob, account)
    await decide(node, "user", account, "suspend")
    assert await can_comment(ada, heir, post)
    await sam.send(node, "Move", sam.id, target=heir.id)
    assert await can_comment(ada, heir, post) and await heir.local(bob) is None


async def test_a_suspension_passes_through_a_move_that_has_overtaken(site):
    node, peer, other = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await decide(node, "user", await introduced(ada, sam), "suspend")
    third = peer.actor("sam3", alsoKnownAs=[f"{other.url}/users/sam"])
    heir = other.actor("sam", alsoKnownAs=[sam.id], movedTo=third.id)
    await heir.send(node, "Move", heir.id, target=third.id)
    assert await third.local(ada)
    await sam.send(node, "Move", sam.id, target=heir.id)
    assert await third.local(ada) is None


async def test_a_move_in_a_profile_counts_once_the_new_account_confirms_it(site):
    node, peer, other = site
    ada, sam, heir = await node.sign_up("ada"), peer.actor("sam"), other.actor("sam")
    post, moved = await ada.post_photo(), {**sam.document, "movedTo": heir.id}
    await block(ada, await introduced(ada, sam))
    await sam.send(node, "Update", moved)
    assert await can_comment(ada, heir, post)
    other.pages[heir.id.removeprefix(other.url)] = 503, {}, b""
    await deliver(node, sam, sam.activity("Update", moved))
    other.publish({**heir.document, "alsoKnownAs": [sam.id]})
    await sam.send(node, "Update", moved)
    assert not await can_comment(ada, heir, post)


async def test_the_movers_own_block_moves_along_once(site):
    node, peer, other = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    heir = other.actor("sam", alsoKnownAs=[sam.id])
    await sam.send(node, "Block", actor_of(node, ada))
    move = await sam.send(node, "Move", sam.id, target=heir.id)
    assert await heir.local(ada) is None
    await heir.send(node, "Undo", await heir.send(node, "Block", actor_of(node, ada)))
    await deliver(node, sam, move)
    assert await heir.local(ada)
