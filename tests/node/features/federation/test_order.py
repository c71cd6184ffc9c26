"""The sender's latest action wins, in whatever order its activities arrive."""

import pytest
import trio

from cluster.members import meta_rows
from tests.node.features.federation.peers import PUBLIC, actor_of, federating, note_of, now
from tests.node.features.federation.test_delivery import eventually


async def deliver(node, actor, *activities):
    for activity in activities:
        assert (await actor.post(node, activity)).status_code == 202
    await node.settled()


async def reaction(node, sam, kind):
    """Return the object of an activity, and a function that says whether it is in force."""
    ada = await node.sign_up("ada")
    post = await ada.post_photo()

    async def is_in_force():
        if kind == "Block":
            return await sam.local(ada) is None
        if kind == "Follow":
            return bool((await ada.call("GET", f"/v1/users/{ada.id}"))["follower_count"])
        shown = await ada.call("GET", f"/api/v1/statuses/{post['id']}")
        return bool(shown["favourites_count" if kind == "Like" else "reblogs_count"])

    return actor_of(node, ada) if kind in ("Follow", "Block") else note_of(node, post), is_in_force


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["Follow", "Like", "Announce", "Block"])
async def test_an_undo_ends_its_own_activity_and_no_later_one(site, kind):
    node, peer, _ = site
    sam = peer.actor("sam")
    subject, is_in_force = await reaction(node, sam, kind)
    for name in (lambda done: done, lambda done: done["id"]):
        first, second, third = (sam.activity(kind, subject, to=[PUBLIC]) for _ in range(3))
        undo_first, undo_second, undo_third = (sam.activity("Undo", name(a)) for a in (first, second, third))
        await deliver(node, sam, undo_first, first)
        assert not await is_in_force()
        await deliver(node, sam, second, third, undo_second, undo_first)
        assert await is_in_force()
        await deliver(node, sam, undo_third, *[second] * (kind != "Block"))
        assert not await is_in_force()


@pytest.mark.slow
@pytest.mark.parametrize("level", [11, 12])
async def test_a_block_with_a_reused_id_counts_and_its_repeated_undo_does_not(tmp_path, monkeypatch, level):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with federating(tmp_path) as (node, peer):
        sam = peer.actor("sam")
        subject, is_in_force = await reaction(node, sam, "Block")
        block, later = sam.activity("Block", subject), sam.activity("Block", subject)
        for undone in (block, block["id"]):
            undo = sam.activity("Undo", undone)
            await deliver(node, sam, block, undo)
            assert not await is_in_force()
            await deliver(node, sam, block)
            assert await is_in_force()
            await deliver(node, sam, undo)
            assert await is_in_force()
        await deliver(node, sam, later, sam.activity("Undo", later))
        assert not await is_in_force()
        await deliver(node, sam, block)
        assert await is_in_force()


@pytest.mark.slow
async def test_a_repeated_block_counts_although_its_undo_has_a_later_date(site):
    node, peer, _ = site
    sam = peer.actor("sam")
    subject, is_in_force = await reaction(node, sam, "Block")
    block = sam.activity("Block", subject, published=now(-50))
    for undone_s in (-20, -10):
        undo = sam.activity("Undo", block, published=now(undone_s))
        await deliver(node, sam, block, undo)
        assert not await is_in_force()
        await deliver(node, sam, block, undo)
        assert await is_in_force()


@pytest.mark.slow
async def test_a_reject_and_a_suspension_with_a_reused_id_count(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    reject = sam.activity("Reject", {"type": "Follow", "actor": actor_of(node, ada), "object": sam.id})
    for _ in range(2):
        await sam.followed_by(ada)
        await deliver(node, sam, reject)
        assert not (await sam.local(ada))["followed_by_me"]
    suspension = sam.activity("Update", {**sam.document, "suspended": True})
    await deliver(node, sam, suspension, sam.activity("Update", sam.document), suspension)
    assert await sam.local(ada)
    peer.publish(suspension["object"])
    await deliver(node, sam, suspension)
    assert await sam.local(ada) is None


@pytest.mark.slow
async def test_dates_decide_where_ids_cannot(site):
    node, peer, _ = site
    sam = peer.actor("sam")
    subject, is_in_force = await reaction(node, sam, "Like")
    old, new = (sam.activity("Like", subject, published=now(at)) for at in (-9, -5))
    await deliver(node, sam, new, sam.activity("Undo", old), old)
    assert await is_in_force()
    await deliver(node, sam, sam.activity("Undo", new), new)
    assert not await is_in_force()
    await deliver(node, sam, {**new, "published": now()})
    assert await is_in_force()


@pytest.mark.slow
async def test_an_undo_at_the_same_moment_wins_but_not_that_of_another_actor(site):
    node, peer, _ = site
    sam, kim = peer.actor("sam"), peer.actor("kim")
    subject, is_in_force = await reaction(node, sam, "Follow")
    for is_embedded in (True, False) * 2:
        follow = sam.activity("Follow", subject)
        async with trio.open_nursery() as nursery:
            for activity in (follow, sam.activity("Undo", follow if is_embedded else follow["id"])):
                nursery.start_soon(deliver, node, sam, activity)
        assert not await is_in_force()
    follow = sam.activity("Follow", subject)
    await kim.send(node, "Undo", follow["id"])
    await deliver(node, sam, follow)
    assert await is_in_force()


@pytest.mark.slow
@pytest.mark.parametrize("level", [10, 11])
async def test_pixelfed_undoes_an_id_that_it_never_sent_and_uses_ids_again(tmp_path, monkeypatch, level):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with federating(tmp_path) as (node, peer):
        sam = peer.actor("sam")
        subject, is_in_force = await reaction(node, sam, "Follow")
        follow = sam.activity("Follow", subject, id=f"{sam.id}#follow/1")
        undo = sam.activity("Undo", {**follow, "id": f"{sam.id}#follows/1"})
        for ending in (undo, undo, sam.activity("Undo", follow["id"])):
            await deliver(node, sam, follow)
            assert await is_in_force()
            await deliver(node, sam, ending)
            assert not await is_in_force()


@pytest.mark.slow
async def test_an_update_without_a_date_brings_no_text_back(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.followed_by(ada)
    note = sam.photo_note("Call 555", published=now(-600))
    await sam.send(node, "Create", note)

    async def caption_after(text, *, is_served=False, **fields):
        version = {**note, "content": text, **fields}
        await sam.send(node, "Update", peer.publish(version) if is_served else version)
        return (await ada.feed())[0]["caption"]

    assert [await caption_after(text) for text in ("One", "Two", "One")] == ["One", "Two", "Two"]
    assert await caption_after("One", is_served=True) == "One"
    assert await caption_after("Overtaken") == await caption_after("Call 555") == "One"
    assert await caption_after("No number", updated=now(-300)) == "No number"
    assert await caption_after("Call 555") == "No number"
    assert await caption_after("Call 555", published=now()) == "No number"
    assert await caption_after("Confirmed", is_served=True) == "Confirmed"
    second = now(-200)[:19] + "Z"
    assert [await caption_after(text, updated=second) for text in ("A", "B", "A")] == ["A", "B", "B"]
    await sam.send(node, "Update", {**note, "content": "Dated by its activity"}, published=now())
    assert await caption_after("Call 555") == "Dated by its activity"


@pytest.mark.slow
async def test_the_answer_to_an_undone_follow_does_not_decide_the_next(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.send(node, "Update", sam.document)
    account = (await sam.local(ada))["id"]
    await ada.call("POST", "/v1/follows", json={"followed_id": account})
    first = await peer.received("Follow")
    await ada.call("DELETE", f"/v1/follows/{account}")
    await ada.call("POST", "/v1/follows", json={"followed_id": account})
    second = await peer.received("Follow", 2)
    await sam.send(node, "Accept", first)
    assert not (await sam.local(ada))["followed_by_me"]
    await sam.send(node, "Accept", second)
    await sam.send(node, "Reject", first)
    assert (await sam.local(ada))["followed_by_me"]


@pytest.mark.slow
async def test_the_order_of_old_actions_is_forgotten(tmp_path):
    async with federating(tmp_path, "federation.keep_days=0.00001") as (node, peer):
        sam = peer.actor("sam")
        subject, is_in_force = await reaction(node, sam, "Like")
        await sam.send(node, "Follow", actor_of(node, await node.sign_up("bob")))  # keeps the account
        like = sam.activity("Like", subject, published=now(-9))
        await sam.send(node, "Undo", like, published=now())

        async def counts_again():
            await deliver(node, sam, {**like, "id": sam.activity("Like", subject)["id"]})
            return await is_in_force()

        await eventually(counts_again)


@pytest.mark.slow
async def test_a_late_update_of_a_profile_is_ignored(site):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    old, new = (sam.activity("Update", {**sam.document, "summary": bio}) for bio in ("Call 555", "No number"))
    for updates in (
        (old, new, old),
        ({**new, "id": f"{sam.id}#updates/1700000009"}, {**old, "id": f"{sam.id}#updates/1700000001"}),
        (
            {**new, "id": f"{sam.id}#2", "published": now()},
            {**old, "id": f"{sam.id}#1", "published": now(-9)},
        ),
    ):
        await deliver(node, sam, *updates)
        assert (await sam.local(ada))["bio"] == "No number"


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["Follow", "Like", "Announce"])
async def test_an_undone_activity_without_a_date_counts_when_it_comes_again(site, kind):
    node, peer, _ = site
    sam = peer.actor("sam")
    subject, is_in_force = await reaction(node, sam, kind)
    done = sam.activity(kind, subject, id=f"{sam.id}#{kind}/1", to=[PUBLIC])
    done.pop("published", None)
    undo = sam.activity("Undo", done)
    for number, ending in enumerate((undo, undo, sam.activity("Undo", done["id"]), undo), 1):
        await deliver(node, sam, done)
        assert await is_in_force()
        if kind == "Follow":
            assert await peer.received("Accept", number)
        await deliver(node, sam, ending)
        assert not await is_in_force()


@pytest.mark.slow
async def test_a_follow_that_is_older_than_the_memory_of_ids_can_be_made_again(tmp_path):
    async with federating(tmp_path, "federation.keep_days=0.00002") as (node, peer):
        sam = peer.actor("sam")
        subject, is_in_force = await reaction(node, sam, "Follow")
        follow = sam.activity("Follow", subject)
        await deliver(node, sam, follow)
        bob = await node.sign_up("bob")
        late = sam.activity("Follow", actor_of(node, bob), published=now(-9))
        await sam.send(node, "Undo", late, published=now())

        async def is_forgotten():
            await deliver(node, sam, {**late, "id": sam.activity("Follow", subject)["id"]})
            return (await bob.call("GET", "/v1/users/me"))["follower_count"]

        await eventually(is_forgotten)
        await deliver(node, sam, sam.activity("Undo", follow))
        assert not await is_in_force()
        await deliver(node, sam, follow)
        assert await is_in_force()
