"""A form that creates something takes effect once, and a probe finds out whether a request has arrived."""

import re
from urllib.parse import parse_qsl

import pytest

from tests.node.features.answers import problem
from tests.node.features.contests.clubs import enter
from tests.node.features.sign_up.test_pages import admin_visitor
from tests.node.web.visitors import Elements, Visitor

SCRIPT = {"Heliograph-Form": "true"}
PROBE = {"Heliograph-Probe": "true"}
TIME = "2099-05-06T10:00"
EVENT = {"title": "Walk", "starts_at": TIME, "kind": "count", "seats": "5", "seats_each": "1"}
CREATING = {
    "/albums/new": {"title": "Walk", "audience": "me"},
    "/events/new": EVENT,
    "/contests/new": {"theme": "Walk", "deadline": TIME},
    "/contests/seasons/new": {"title": "Walk"},
    "/groups/new": {"name": "Walk", "joining": "open"},
    "/messages/new": {"name": "Walk", "people": "bob"},
    "/messages/to/bob": {"text": "Walk"},
}
# Forms whose results cannot be edited: where they go, their page, their entries, and where they are listed.
WITHDRAWN = [
    *((path, path, CREATING[path], "/contests") for path in ("/contests/new", "/contests/seasons/new")),
    ("/settings/links", "/settings/links", {}, "/settings/links"),
    ("/settings/security/keys", "/settings/security", {"name": "Walk"}, "/settings/security"),
    ("/settings/webhooks", "/settings/webhooks", {"url": "https://example.org/"}, "/settings/webhooks"),
    ("/admin/invitations", "/admin/invitations", {"days": "7", "uses": "1"}, "/admin/invitations"),
    (
        "/admin/announcements",
        "/admin/announcements",
        {"title": "Walk", "text": "Now"},
        "/admin/announcements",
    ),
]


def hidden_fields(page):
    return {
        field["name"]: field["value"]
        for field in Elements(page.text).named("input")
        if field.get("type") == "hidden"
    }


@pytest.mark.parametrize("path", CREATING)
async def test_a_form_that_is_sent_again_creates_nothing(node, path):
    bob = await node.sign_up("bob")
    await node.admin.put("/v1/admin/group-settings", json={"makers": "members"})
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        await bob.call(
            "POST",
            "/v1/follows",
            json={"followed_id": (await bob.call("GET", "/v1/users/by-name/ada"))["id"]},
        )
        fields = hidden_fields(await ada.get(path)) | CREATING[path]
        first, again = [await ada.http.post(path, data=fields) for _ in range(2)]
        assert (first.status_code, again.status_code) == (303, 303), first.text
        assert first.headers["Location"] == again.headers["Location"]
        probed = await ada.http.post(path, data=fields, headers=PROBE)
        assert probed.headers["Location"] == first.headers["Location"]
        changed = {name: text.replace("Walk", "Talk") for name, text in fields.items()}
        question = await ada.http.post(path, data=changed)
        assert question.status_code == 422 and "You have sent this form before" in question.text
        assert "Talk" not in (await ada.get(first.headers["Location"])).text
        kept = hidden_fields(question)
        assert kept == changed | {"attempt": kept["attempt"], "shown_again": "true"}
        second = await ada.http.post(path, data=kept)
        assert "Talk" in (await ada.get(second.headers["Location"])).text


def withdrawal_of(response, fields):
    path, _, query = response.headers["Heliograph-Withdrawal"].partition("?")
    return {"url": path, "data": {"csrf": fields["csrf"], **dict(parse_qsl(query))}, "headers": SCRIPT}


@pytest.mark.parametrize(("path", "page", "entries", "listed"), WITHDRAWN)
async def test_a_response_says_how_to_withdraw_what_its_form_has_created(node, path, page, entries, listed):
    async with Visitor(node) as ada:
        await admin_visitor(node, ada)
        fields = hidden_fields(await ada.get(page)) | entries
        created = await ada.http.post(path, data=fields, headers=SCRIPT)
        withdrawal = withdrawal_of(created, fields)
        [created_id] = re.findall(r"\d+", withdrawal["url"])
        assert f"/{created_id}" in (await ada.get(listed)).text
        assert (await ada.http.post(**withdrawal)).status_code == 204
        assert (await ada.http.post(**withdrawal)).status_code in (204, 404)
        assert f"/{created_id}" not in (await ada.get(listed)).text


async def test_a_contest_is_not_withdrawn_once_somebody_has_entered(node):
    bob = await node.sign_up("bob")
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        fields = hidden_fields(await ada.get("/contests/new")) | CREATING["/contests/new"]
        created = await ada.http.post("/contests/new", data=fields, headers=SCRIPT)
        await enter(bob, f"/v1{created.headers['Location']}", "Swan")
        problem(await ada.http.post(**withdrawal_of(created, fields)), 409, "conflict")
        assert len((await bob.call("GET", "/v1/contests"))["contests"]) == 1


async def test_a_collection_is_not_withdrawn_once_it_has_another_post(node):
    bob = await node.sign_up("bob")
    first, second = [f"/p/{(await bob.post_photo())['id']}/save" for _ in range(2)]
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        fields = hidden_fields(await ada.get(first))
        created = await ada.http.post(first, data=fields | {"name": "Brids"}, headers=SCRIPT)
        await ada.http.post(second, data=fields | {"into": created.headers["Location"].rpartition("/")[2]})
        problem(await ada.http.post(**withdrawal_of(created, fields)), 409, "conflict")
        await ada.http.post(second, data=fields | {"remove": "on", "attempt": "another"})
        assert (await ada.http.post(**withdrawal_of(created, fields))).status_code == 204
        assert "Brids" not in (await ada.get(first)).text


async def test_a_script_gets_redirects_and_problems_as_data(node):
    async with Visitor(node) as ada:
        await ada.sign_up("ada")
        fields = hidden_fields(await ada.get("/albums/new")) | {"title": "Walk"}
        made = await ada.http.post("/albums/new", data=fields, headers=SCRIPT)
        probed = await ada.http.post("/albums/new", data=fields, headers=SCRIPT | PROBE)
        assert (made.status_code, probed.status_code) == (204, 204)
        assert made.headers["Location"] == probed.headers["Location"]
        problem(
            await ada.http.post("/albums/new", data=fields | {"csrf": "x"}, headers=SCRIPT), 403, "forbidden"
        )
        ada.http.cookies.clear()
        problem(await ada.http.post("/albums/new", data=fields, headers=SCRIPT), 401, "unauthenticated")


async def test_a_probe_gets_the_first_response_or_keeps_a_late_request_from_taking_effect(node):
    ada = await node.sign_up("ada")
    path, body = f"/v1/posts/{(await ada.post_photo())['id']}/comments", {"text": "Lovely"}
    sent, late = ({"Idempotency-Key": key} for key in ("sent", "late"))
    comment = await ada.ask("POST", path, json=body, headers=sent)
    assert (await ada.ask("POST", path, json=body, headers=sent | PROBE)).json() == comment.json()
    for _ in range(2):
        problem(await ada.ask("POST", path, json=body, headers=late | PROBE), 409, "conflict")
    problem(await ada.ask("POST", path, json=body, headers=late), 422, "idempotency_key_reused")
    assert len((await ada.call("GET", path))["comments"]) == 1


async def test_only_its_sender_edits_a_message(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    sent = await ada.call("POST", f"/v1/users/{bob.id}/messages", json={"text": "Helo"})
    path = f"/v1/conversations/{sent['conversation_id']}/messages/{sent['id']}"
    problem(await bob.ask("PATCH", path, json={"text": "Bye"}), 403, "forbidden")
    problem(await ada.ask("PATCH", path, json={"text": " "}), 422, "invalid_field")
    edited = await ada.call("PATCH", path, json={"text": "Hello"})
    assert edited["text"] == (await bob.call("GET", path))["text"] == "Hello" and edited["edited_at"]
