"""A text that names a member becomes a message, and also a post once an edit adds its photo."""

import pytest

from cluster.members import meta_rows
from tests.node.features.federation.peers import actor_of, federating, now
from tests.node.features.federation.test_inbox import conversations

pytestmark = pytest.mark.slow


async def mentioned(node, peer):
    """Return a member, an author whom she follows, and his public text that names her."""
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    await sam.followed_by(ada)
    note = sam.note("Look", tag=[{"type": "Mention", "href": actor_of(node, ada)}], updated=now(-9))
    await sam.send(node, "Create", note)
    return ada, sam, note


async def message_of(user):
    [conversation] = await conversations(user) + await conversations(user, "?requests=true")
    [message] = (await user.call("GET", f"/v1/conversations/{conversation['id']}/messages"))["messages"]
    return message


@pytest.mark.parametrize("level", [11, 12])
async def test_the_post_and_its_message_are_edited_and_deleted_together(tmp_path, monkeypatch, level):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with federating(tmp_path) as (node, peer):
        ada, sam, note = await mentioned(node, peer)
        for seconds, text in ((1, "One"), (2, "Two")):
            edited = {**note, "content": text, "attachment": [peer.photo()], "updated": now(seconds)}
            await sam.send(node, "Update", edited)
            await sam.send(node, "Create", note)
            assert [post["caption"] for post in await ada.feed()] == [text] * (level == 12)
            assert (await message_of(ada))["text"] == text
        await sam.send(node, "Delete", note["id"])
        assert await ada.feed() == [] and not (await message_of(ada))["text"]


async def test_a_message_that_the_edit_does_not_reach_is_still_deleted_with_the_post(site):
    node, peer, _ = site
    ada, sam, note = await mentioned(node, peer)
    await sam.send(node, "Update", {**note, "tag": [], "attachment": [peer.photo()], "updated": now(1)})
    assert len(await ada.feed()) == 1 and (await message_of(ada))["text"] == "Look"
    await sam.send(node, "Delete", note["id"])
    assert await ada.feed() == [] and not (await message_of(ada))["text"]


async def test_an_earlier_version_and_a_direct_one_become_no_post(site):
    node, peer, _ = site
    ada, sam, note = await mentioned(node, peer)
    with_photo = {**note, "attachment": [peer.photo()]}
    await sam.send(node, "Create", {**with_photo, "updated": now(-20)})
    await sam.send(node, "Update", {**with_photo, "to": [actor_of(node, ada)], "cc": [], "updated": now(1)})
    assert await ada.feed() == []
