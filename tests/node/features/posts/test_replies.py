"""Replies and mentions through the API and on pages without scripts."""

import pytest
import trio

from tests.node.node_fixture import picture
from tests.node.web.visitors import Visitor


async def notifications(user):
    return (await user.call("GET", "/v1/notifications"))["notifications"]


@pytest.mark.slow
async def test_replies_and_mentions(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    post = await ada.post_photo(picture(), caption="with @bob and @nobody")
    path = f"/v1/posts/{post['id']}"
    first = await bob.call("POST", f"{path}/comments", json={"text": "Nice"})
    answer = {"text": "Yes, @bob and @eve", "reply_to": first["id"]}
    reply = await ada.call("POST", f"{path}/comments", json=answer)
    assert reply["reply_to"] == first["id"] and "reply_to" not in first
    last = await eve.call("POST", f"{path}/comments", json={"text": "Oh"})
    flat = (await eve.call("GET", f"{path}/comments"))["comments"]
    assert [one["id"] for one in flat] == [last["id"], reply["id"], first["id"]]
    threads = (await eve.call("GET", f"{path}/threads"))["threads"]
    assert [(one["comment"]["id"], [below["id"] for below in one["replies"]]) for one in threads] == [
        (last["id"], []),
        (first["id"], [reply["id"]]),
    ]

    async def told(user, *wanted):
        """Wait until the user has these notifications. They are messages between partitions."""
        with trio.fail_after(20):
            while [(one["type"], one["text"]) for one in await notifications(user)] != [*wanted]:
                await trio.sleep(0.05)

    await told(bob, ("reply", answer["text"]), ("mention", None))
    await told(eve, ("mention", answer["text"]))
    await ada.call("PATCH", path, json={"caption": "for @bob and @eve"})
    await told(eve, ("mention", None), ("mention", answer["text"]))
    assert len(await notifications(bob)) == 2, "nobody is notified twice"
    answer = await bob.ask("POST", f"{path}/comments", json={"text": "x", "reply_to": "123"})
    assert answer.status_code == 404
    async with Visitor(node) as visitor:
        page = (await visitor.get(f"/p/{post['id']}")).text
        assert page.index(f"comment-{first['id']}") < page.index(f"comment-{reply['id']}")
        replies = f"/p/{post['id']}/comments/{first['id']}"
        assert "Yes, " in (await visitor.get(replies)).text
        await bob.call("DELETE", f"/v1/comments/{first['id']}")
        assert "Yes, " in (await visitor.get(f"/p/{post['id']}")).text, "replies stay"
        assert "Nice" not in (await visitor.get(replies)).text
        await ada.call("PATCH", path, json={"audience": "me"})
        await visitor.get(replies, 404)
        assert await notifications(bob) == await notifications(eve) == []
