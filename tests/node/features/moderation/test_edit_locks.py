"""What was reported cannot be edited before a moderator has seen it."""

import pytest

from tests.node.features.answers import problem

pytestmark = pytest.mark.slow


async def test_reported_comments_and_photos_cannot_be_edited_until_the_decision(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    post = await ada.post_photo()
    comments = f"/v1/posts/{post['id']}/comments"
    rude, other = [(await ada.call("POST", comments, json={"text": text}))["id"] for text in ("Rude", "Hi")]
    for kind, subject in (("comment", rude), ("post", post["id"])):
        await ben.call("POST", "/v1/reports", json={"kind": kind, "id": subject, "category": "spam"})
    await node.settled()  # reports reach the case by messages
    edits = (
        ("PATCH", f"/v1/comments/{rude}", {"text": "Kind"}),
        ("PUT", f"/v1/media/{post['media'][0]['id']}/edit", {"rotate": 90}),
    )
    for method, path, body in edits:
        problem(await ada.ask(method, path, json=body), 409, "edit_locked")
    await ada.call("PATCH", f"/v1/comments/{other}", json={"text": "Hello"})

    [case] = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    decided = await node.admin.post(f"/v1/admin/cases/{case['id']}/decide", json={"actions": ["dismiss"]})
    decided.raise_for_status()
    await node.settled()
    for method, path, body in edits:
        await ada.call(method, path, json=body)


async def test_an_approval_covers_no_photo_or_checked_text_that_came_later(node):
    ada = await node.sign_up("ada")
    words = {"words": [{"entry": "casino"}]}
    (await node.admin.post("/v1/admin/forbidden-words", json=words)).raise_for_status()
    post, other = await ada.post_photo(), await ada.post_photo()
    path = f"/v1/posts/{post['id']}"
    await ada.call("PATCH", path, json={"caption": "The old casino"})
    await ada.call("PATCH", "/v1/users/me", json={"bio": "The old casino"})
    await node.settled()
    edits = (
        (path, {"media_ids": [other["media"][0]["id"]]}),
        (path, {"caption": "Play at my casino"}),
        ("/v1/users/me", {"bio": "Play at my casino"}),
    )
    for target, body in edits:
        problem(await ada.ask("PATCH", target, json=body), 409, "edit_locked")
    await ada.call("PATCH", path, json={"caption": "The old casino", "audience": "followers"})
    await ada.call("PATCH", "/v1/users/me", json={"bio": "The old casino", "private": True})
    await node.settled()

    [case] = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    decided = await node.admin.post(f"/v1/admin/cases/{case['id']}/decide", json={"actions": ["dismiss"]})
    decided.raise_for_status()
    await node.settled()
    for target, body in edits:
        await ada.call("PATCH", target, json=body)


async def test_a_report_alone_locks_no_new_photo_or_text(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    words = {"words": [{"entry": "casino"}]}
    (await node.admin.post("/v1/admin/forbidden-words", json=words)).raise_for_status()
    post, other = await ada.post_photo(), await ada.post_photo()
    for kind, subject in (("post", post["id"]), ("user", post["user"]["id"])):
        await ben.call("POST", "/v1/reports", json={"kind": kind, "id": subject, "category": "spam"})
    await node.settled()
    path, media = f"/v1/posts/{post['id']}", [post["media"][0]["id"], other["media"][0]["id"]]
    assert len((await ada.call("PATCH", path, json={"media_ids": media}))["media"]) == 2
    await ada.call("PATCH", path, json={"caption": "The old casino"})
    await ada.call("PATCH", "/v1/users/me", json={"bio": "The old casino"})
