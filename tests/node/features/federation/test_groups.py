"""Groups announce what their members and moderators do."""

import pytest

from tests.node.features.federation.peers import PUBLIC, now
from tests.node.features.federation.test_inbox import comments

pytestmark = pytest.mark.slow


async def announced(node, home, server):
    """Return a member, a group on `home` that she follows, an author on `server`, and his announced post."""
    ada, club, sam = await node.sign_up("ada"), home.actor("club", type="Group"), server.actor("sam")
    await club.followed_by(ada)
    note = sam.photo_note("First", audience=club.id)
    await announce(node, club, note["id"])
    return ada, club, sam, note


async def announce(node, club, subject):
    await club.send(node, "Announce", subject, to=[PUBLIC])


async def captions(user):
    return [post["caption"] for post in await user.feed()]


async def test_a_group_announces_an_edit_a_deletion_and_its_undo(site):
    node, peer, other = site
    ada, club, sam, note = await announced(node, peer, other)
    edited = other.publish({**note, "content": "Second", "updated": now(1)})
    await announce(node, club, sam.activity("Update", {**edited, "content": "Forged"}))
    [post] = await ada.feed()
    assert post["caption"] == "Second"
    for _ in range(2):
        other.pages[note["id"].removeprefix(other.url)] = 410, {}, b""
        deletion = sam.activity("Delete", note["id"])
        for activity in (deletion, sam.activity("Undo", deletion)):
            await announce(node, club, activity)
            assert await ada.feed() == []
        assert (await ada.ask("GET", f"/v1/posts/{post['id']}")).status_code == 404
        other.publish(edited)
        await announce(node, club, sam.activity("Undo", deletion))
        [post] = await ada.feed()


@pytest.mark.parametrize("is_at_home", [True, False])
async def test_a_removal_ends_the_repost_and_deletes_only_on_the_groups_server(site, is_at_home):
    node, peer, other = site
    ada, club, _, note = await announced(node, peer, peer if is_at_home else other)
    [post], moderator = await ada.feed(), peer.actor("moderator")
    await announce(node, club, moderator.activity("Remove", note["id"], target=f"{club.id}/featured"))
    await announce(node, moderator, moderator.activity("Delete", note["id"]))
    assert await captions(ada) == ["First"]
    removal = moderator.activity("Delete", note["id"], summary="Off topic")
    await announce(node, club, removal)
    assert await captions(ada) == []
    assert (await ada.ask("GET", f"/v1/posts/{post['id']}")).is_success != is_at_home
    await announce(node, club, moderator.activity("Undo", removal))
    assert await captions(ada) == ["First"]


async def test_a_group_removes_and_restores_a_comment_and_no_other_group_does(site):
    node, peer, other = site
    ada, club, sam, note = await announced(node, peer, peer)
    [post], rival = await ada.feed(), other.actor("rival", type="Group")
    await rival.followed_by(ada)
    reply = sam.note(inReplyTo=note["id"], audience=club.id)
    await sam.send(node, "Create", reply)
    removal = sam.activity("Delete", {"id": reply["id"], "type": "Tombstone"})
    for activity, before, after in ((removal, 1, 0), (sam.activity("Undo", removal), 0, 1)):
        for group, count in ((rival, before), (club, after)):
            await announce(node, group, activity)
            assert len(await comments(ada, post["id"])) == count


async def decide(node, kind, item, action):
    ruling = {"kind": kind, "id": item, "actions": [action], "reason": "Spam"}
    assert (await node.admin.post("/v1/admin/decisions", json=ruling)).is_success
    await node.settled()


@pytest.mark.parametrize("action", ["hide", "remove", "delete", "sensitive"])
@pytest.mark.parametrize("kind", ["post", "comment"])
async def test_no_activity_undoes_a_decision_of_our_moderators(site, kind, action):
    node, peer, _ = site
    ada, club, sam, note = await announced(node, peer, peer)
    [post] = await ada.feed()
    if kind == "comment":
        note = sam.photo_note(inReplyTo=note["id"], audience=club.id)
        await sam.send(node, "Create", note)

    async def shown():
        return await (ada.feed() if kind == "post" else comments(ada, post["id"]))

    [item] = await shown()
    await decide(node, kind, item["id"], action)
    for seconds, attachment in ((1, []), (2, [peer.photo(name="New")])):
        await sam.send(node, "Update", {**note, "attachment": attachment, "updated": now(seconds)})
    await announce(node, club, note["id"])
    assert [entry["id"] for entry in await shown()] == [item["id"]] * (action == "sensitive")
    if (kind, action) == ("post", "sensitive"):
        assert (await ada.call("GET", f"/api/v1/statuses/{item['id']}"))["sensitive"]

    deletion = sam.activity("Delete", note["id"])
    await announce(node, club, deletion)
    await announce(node, club, sam.activity("Undo", deletion))
    assert await shown() == []
    await sam.send(node, "Delete", note["id"])
    await sam.send(node, "Create", {**note, "updated": now(3)})
    await announce(node, club, note["id"])
    assert await shown() == []

    if action != "delete":
        [decision] = (await node.admin.get("/v1/admin/decisions")).json()["decisions"]
        assert (await node.admin.post(f"/v1/admin/decisions/{decision['id']}/undo")).is_success
        await announce(node, club, sam.activity("Undo", deletion))
        assert len(await shown()) == 1


async def test_an_addressee_does_not_restore_what_its_author_has_deleted(site):
    node, peer, other = site
    ada, sam, kim = await node.sign_up("ada"), peer.actor("sam"), other.actor("kim")
    for actor in (sam, kim):
        await actor.followed_by(ada)
    note = sam.photo_note(cc=[sam.followers, kim.id])
    await sam.send(node, "Create", note)
    await announce(node, kim, kim.activity("Undo", await sam.send(node, "Delete", note["id"])))
    assert await ada.feed() == []
