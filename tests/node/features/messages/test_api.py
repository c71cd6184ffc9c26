"""Messages over HTTP: photos for the members alone, attachments, read receipts, retries, reports."""

import pytest

from tests.node.features.answers import problem
from tests.node.node_fixture import picture

KEY = {"Idempotency-Key": "k-1"}


async def befriend(one, other):
    await one.follow(other)
    await other.follow(one)


@pytest.mark.slow
async def test_two_people_exchange_messages_photos_and_posts(node):
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    await befriend(ada, bob)
    photo = await ada.upload(picture())
    body = {"text": "Look: https://example.org", "media_ids": [photo]}
    first = await ada.ask("POST", f"/v1/users/{bob.id}/messages", json=body, headers=KEY)
    again = await ada.ask("POST", f"/v1/users/{bob.id}/messages", json=body, headers=KEY)
    assert first.status_code == again.status_code == 201 and first.json()["id"] == again.json()["id"]
    conversation = first.json()["conversation_id"]
    path = f"/v1/conversations/{conversation}"
    (listed,) = (await bob.call("GET", "/v1/conversations"))["conversations"]
    assert (listed["id"], listed["unread"], listed["request"]) == (conversation, 1, False)
    assert listed["last_message"]["text"] == body["text"]
    assert [one["user"]["username"] for one in listed["members"]] == ["ada"]
    (message,) = (await bob.call("GET", f"{path}/messages"))["messages"]
    (shown,) = message["photos"]
    assert (await node.http.get(shown["large_url"])).status_code == 200
    assert "passing=1" in shown["small_url"], "devices keep no copy"
    assert (await node.http.get(shown["large_url"].partition("?")[0])).status_code == 404
    for method, address in (("GET", path), ("GET", f"{path}/messages"), ("POST", f"{path}/read")):
        problem(
            await cem.ask(method, address, **({"json": {}} if method == "POST" else {})), 404, "not_found"
        )
    problem(await cem.ask("POST", f"{path}/messages", json={"text": "x"}), 404, "not_found")

    post = await ada.post_photo(picture((1, 2, 3)), caption="Dusk")
    sent = await bob.call("POST", f"{path}/messages", json={"post_id": post["id"]})
    assert sent["attachment"]["user"]["username"] == "ada" and sent["attachment"]["text"] == "Dusk"
    await ada.call("DELETE", f"/v1/posts/{post['id']}")
    (newest, _) = (await bob.call("GET", f"{path}/messages"))["messages"]
    assert newest["attachment"]["user"] is None

    assert (await ada.ask("DELETE", f"{path}/messages/{message['id']}")).status_code == 204
    await node.settled()
    assert (await node.http.get(shown["large_url"])).status_code == 404
    (_, gone) = (await bob.call("GET", f"{path}/messages"))["messages"]
    assert (gone["deleted"], gone["text"], gone["photos"]) == (True, "", [])


@pytest.mark.slow
async def test_a_reply_to_a_story_shows_it_to_those_who_may_see_it(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await befriend(ada, bob)
    body = {"media_id": await ada.upload(picture((7, 7, 7))), "caption": "Tonight"}
    story = await ada.call("POST", "/v1/stories", json=body)
    await node.settled()
    reply = {"text": "Lovely!", "story_id": story["id"]}
    sent = await bob.call("POST", f"/v1/users/{ada.id}/messages", json=reply)
    shown = sent["attachment"]
    assert (shown["kind"], shown["text"], shown["user"]["username"]) == ("story", "Tonight", "ada")
    assert (await node.http.get(shown["thumbnail_url"])).status_code == 200
    await ada.call("DELETE", f"/v1/stories/{story['id']}")
    (message,) = (await ada.call("GET", f"/v1/conversations/{sent['conversation_id']}/messages"))["messages"]
    assert message["text"] == "Lovely!" and message["attachment"]["user"] is None


async def test_read_receipts_are_mutual_and_can_be_hidden(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await befriend(ada, bob)
    conversation = (await ada.call("POST", f"/v1/users/{bob.id}/messages", json={"text": "Hi"}))[
        "conversation_id"
    ]
    path = f"/v1/conversations/{conversation}"

    async def seen_by(user):
        return (await user.call("GET", path))["members"][0]["read"]

    await node.settled()
    assert await seen_by(ada) == 0
    assert (await bob.call("GET", "/v1/conversations"))["unread"] == 1
    await bob.call("POST", f"{path}/read", json={})
    assert await seen_by(ada) == 1 and (await bob.call("GET", "/v1/conversations"))["unread"] == 0
    assert await bob.call("PATCH", "/v1/settings/messages", json={"read_receipts": False})
    assert await seen_by(ada) is None and await seen_by(bob) is None


@pytest.mark.slow
async def test_moderators_read_reported_messages_and_the_log_says_so(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    sent = await ada.call("POST", f"/v1/users/{bob.id}/messages", json={"text": "Rubbish"})
    await node.settled()
    (request,) = (await bob.call("GET", "/v1/conversations?requests=true"))["conversations"]
    assert request["request"] and (await bob.call("GET", "/v1/conversations"))["requests"] == 1
    body = {"kind": "message", "id": sent["id"], "conversation_id": request["id"], "category": "spam"}
    problem(await ada.ask("POST", "/v1/reports", json=body), 404, "not_found")
    for _ in range(2):
        assert (await bob.call("POST", "/v1/reports", json=body))["kind"] == "message"
    await node.settled()
    (case,) = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    (item,) = (await node.admin.get(f"/v1/admin/cases/{case['id']}")).json()["items"]
    assert [(one["username"], one["text"], one["reported"]) for one in item["messages"]] == [
        ("ada", "Rubbish", True)
    ]
    log = (await node.admin.get("/v1/admin/log")).json()["entries"]
    assert "show_case" in {entry["event"] for entry in log}
    decision = {"actions": ["remove"], "reason": "spam"}
    assert (await node.admin.post(f"/v1/admin/cases/{case['id']}/decide", json=decision)).status_code == 200
    await node.settled()
    (message,) = (await bob.call("GET", f"/v1/conversations/{request['id']}/messages"))["messages"]
    assert message["deleted"]


@pytest.mark.slow
async def test_invalid_messages_are_refused(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    path = f"/v1/users/{bob.id}/messages"
    posted = (await ada.post_photo())["media"][0]["id"]
    for body, status, code in (
        ({}, 422, "invalid_field"),
        ({"text": " \n"}, 422, "invalid_field"),
        ({"text": "\u200b\u3164\ufe0f"}, 422, "invalid_field"),
        ({"text": "x" * 4001}, 422, "invalid_field"),
        ({"media_ids": ["7"]}, 422, "invalid_field"),
        ({"media_ids": [posted]}, 409, "conflict"),
        ({"post_id": "1", "story_id": "2"}, 422, "invalid_field"),
    ):
        problem(await ada.ask("POST", path, json=body), status, code)
    problem(await ada.ask("POST", f"/v1/users/{ada.id}/messages", json={"text": "x"}), 422, "invalid_field")
    problem(await ada.ask("POST", "/v1/users/7/messages", json={"text": "x"}), 404, "not_found")
    problem(await ada.ask("POST", path, json={"text": "Look", "post_id": "7"}), 404, "not_found")
    problem(await ada.ask("GET", "/v1/conversations/7"), 404, "not_found")
    comments = f"/v1/posts/{(await bob.post_photo())['id']}/comments"
    for text in (" ", "\u200b"):
        problem(await ada.ask("POST", comments, json={"text": text}), 422, "invalid_field")
    sent = await ada.call("POST", path, json={"text": "👍🏽"})
    message = f"/v1/conversations/{sent['conversation_id']}/messages/{sent['id']}"
    await ada.call("DELETE", f"{message}?for=me")
    problem(await ada.ask("GET", message), 404, "not_found")
