"""A reply that must be stored as a message reaches its recipient as surely as a comment."""

import pytest

from tests.node.features.comments.test_audiences import STATUSES, say
from tests.node.features.federation.peers import actor_of, base_of, federating, note_of
from tests.node.features.federation.test_admin import set_rule
from tests.node.features.federation.test_delivery import followed
from tests.node.features.federation.test_reaches import requested
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


async def reply(actor, user, parent, text="Lovely"):
    note = actor.note(text, inReplyTo=parent, to=actor.followers, cc=actor_of(user.node, user))
    await actor.send(user.node, "Create", note)
    return note


async def mentions(user):
    return [event["status"] for event in await user.call("GET", "/api/v1/notifications?types[]=mention")]


async def notified(user):
    events = (await user.call("GET", "/v1/notifications"))["notifications"]
    return [event for event in events if event["type"] == "private_reply"]


async def test_every_reply_of_a_new_follower_notifies_and_names_the_post(tmp_path):
    async with federating(tmp_path, "moderation.new_account_days=3") as (node, peer):
        ada, sam = await followed(node, peer)
        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        post = await ada.post_photo()
        notes = [await reply(sam, ada, note_of(node, post)) for _ in range(12)]
        await reply(sam, ada, notes[0]["id"], "And sharp")
        await sam.send(node, "Delete", notes[1]["id"])
        status_id = (await ada.call("GET", f"{STATUSES}/{post['id']}"))["id"]
        statuses, events = await mentions(ada), await notified(ada)
        assert [status["in_reply_to_id"] for status in statuses] == [status_id] * 12
        assert [event["post_id"] for event in events] == [post["id"]] * 12
        context = await ada.call("GET", f"{STATUSES}/{statuses[0]['id']}/context")
        assert [status["id"] for status in context["ancestors"]] == [status_id]
        async with Visitor(node) as browser:
            await browser.sign_in("ada")
            for page in ("/notifications", events[0]["page"]):
                assert "And sharp" in (await browser.get(page)).text


@pytest.mark.parametrize("accepted", [None, False, True])
async def test_a_reply_notifies_once_unless_its_writers_request_was_declined(site, accepted):
    node, peer, _ = site
    (ada, sam), ben = await followed(node, peer), await node.sign_up("ben")
    await reply(sam, ada, None, "First")
    path = f"/v1/conversations/{(await requested(ada))[0]['conversation_id']}"
    await ada.call("PATCH", path, json={"accepted": accepted})
    await reply(sam, ada, None, "Second")
    comment = await say(ada, await ben.post_photo(), "Question")
    await reply(sam, ada, f"{base_of(node)}/ap/comments/{comment['id']}")
    answered = [status["in_reply_to_id"] for status in await mentions(ada)]
    arrives = accepted is not False
    assert answered.count(comment["id"]) == len(await notified(ada)) == arrives and not await notified(ben)
    requests = (await ada.call("GET", "/v1/conversations?requests=true"))["conversations"]
    assert len(requests) == (accepted is None)
    if accepted:
        assert len(answered) == 3 and "Second" in (await ada.ask("GET", f"{path}/messages")).text


@pytest.mark.parametrize("obstacle", ["closed", "stranger", "blocked", "limited", "words"])
async def test_a_reply_that_could_not_be_a_comment_is_no_more_than_a_message(site, obstacle):
    node, peer, _ = site
    ada, sam = await followed(node, peer)
    post = await ada.post_photo(audience="followers")
    match obstacle:
        case "closed":
            await ada.call("PATCH", f"/v1/posts/{post['id']}/switches", json={"comments_off": True})
        case "stranger":
            sam = peer.actor("tom")
        case "blocked":
            await ada.call("POST", f"/api/v1/accounts/{(await sam.local(ada))['id']}/block")
        case "limited":
            await set_rule(node, peer.host, "limit")
            await sam.send(node, "Update", sam.document)
        case "words":
            words = {"words": [{"entry": "lovely", "action": "hold"}]}
            (await node.admin.post("/v1/admin/forbidden-words", json=words)).raise_for_status()
    await reply(sam, ada, note_of(node, post))
    requests = [] if obstacle in ("blocked", "limited") else ["direct"]
    assert [status["visibility"] for status in await mentions(ada)] == requests and not await notified(ada)
