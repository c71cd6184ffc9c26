"""Admins retire and reinstate accounts, and find them in the list of members."""

import pytest
import trio

from node.features.accounts import retirement_actions
from node.features.site import roster
from tests.node.features.answers import problem
from tests.node.features.sign_up.test_pages import admin_visitor
from tests.node.node_fixture import PASSWORD
from tests.node.operations.admin.test_cluster_page import make_admin
from tests.node.web.visitors import Visitor

ACCOUNTS = "/v1/admin/accounts"
MEMBERS = "/admin/members"


async def listed(node, **query):
    return [one["username"] for one in (await node.admin.get(ACCOUNTS, params=query)).json()["accounts"]]


async def new_group(node, name, *user_ids):
    group = (await node.admin.post("/v1/groups", json={"name": name, "joining": "managed"})).json()["id"]
    assert (await node.admin.post(f"/v1/groups/{group}/members", json={"user_ids": user_ids})).is_success
    return group


@pytest.mark.slow
async def test_retiring_stops_the_access_and_keeps_the_posts(node, monkeypatch):
    monkeypatch.setattr(retirement_actions, "READ_AT_ONCE", 2)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post, key = await ada.post_photo(), await ada.call("POST", "/v1/api-keys", json={"name": "bot"})
    for _ in range(3):
        await ada.call("POST", "/v1/guest-links", json={})
    body = {"user_ids": [ada.id], "preview": True}
    assert (await bob.ask("POST", f"{ACCOUNTS}/retire", json=body)).status_code == 403
    assert (await node.admin.post(f"{ACCOUNTS}/retire", json=body)).json()["accounts"][0]["guest_links"] == 3
    problem(await node.admin.post(f"{ACCOUNTS}/retire", json={"user_ids": [ada.id, "77"]}), 404, "not_found")
    await ada.feed()

    assert (await node.admin.post(f"{ACCOUNTS}/{ada.id}/retire")).json()["retired"]
    for answer in (
        await ada.ask("GET", "/v1/feed"),
        await node.http.get("/v1/topics", headers={"Authorization": f"Bearer {key['key']}"}),
    ):
        assert answer.status_code == 401 and "retired" in answer.json()["detail"]
    refresh = {"refresh_token": ada.refresh_token}
    problem(await node.http.post("/v1/sessions/refresh", json=refresh), 401, "unauthenticated")
    sign_in = {"username": "ada", "password": PASSWORD}
    problem(await node.http.post("/v1/sessions", json=sign_in), 403, "retired")
    async with Visitor(node) as visitor:
        assert "This account is retired" in (await visitor.sign_in("ada")).text
    await bob.call("GET", f"/v1/posts/{post['id']}")
    assert (await node.admin.post(f"{ACCOUNTS}/{ada.id}/archives", json={})).is_success

    assert not (await node.admin.post(f"{ACCOUNTS}/{ada.id}/reinstate")).json()["retired"]
    await ada.feed()
    log = (await node.admin.get("/v1/admin/log", params={"stream": "admin"})).json()["entries"]
    assert [entry["event"] for entry in log] == ["reinstate", "request_for_person", "retire"]
    await node.admin.post(f"{ACCOUNTS}/{ada.id}/retire")
    assert (await node.admin.post(f"{ACCOUNTS}/{ada.id}/delete")).status_code == 202
    problem(await node.admin.post(f"{ACCOUNTS}/{ada.id}/reinstate"), 404, "not_found")


@pytest.mark.slow
async def test_a_retired_person_is_offered_nowhere_and_gets_no_messages(node):
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    post, text = await ada.post_photo(), {"text": "Hello"}
    await bob.follow(ada), await ada.follow(bob), await cem.follow(bob)
    pair = (await bob.call("POST", f"/v1/users/{ada.id}/messages", json=text))["conversation_id"]
    group = (await bob.call("POST", "/v1/conversations", json={"user_ids": [ada.id, cem.id]}))["id"]
    await node.settled()

    async def offers():
        paths = ("/v1/users?name=ada", "/v1/users", "/v1/search/suggestions?q=ada", "/v1/explore/people")
        answers = [await cem.ask("GET", path) for path in (*paths, "/api/v1/accounts/search?q=ada")]
        pages = [await visitor.get(path) for path in ("/messages/to?name=ad", f"/p/{post['id']}/send")]
        return [ada.id in answer.text for answer in answers] + ["@ada" in page.text for page in pages]

    async with Visitor(node) as visitor:
        await visitor.sign_in("bob")
        assert await offers() == [True] * 7
        await node.admin.post(f"{ACCOUNTS}/{ada.id}/retire")
        assert await offers() == [False] * 7
        assert "has left" in (await visitor.send(f"/messages/{pair}", f"/messages/{pair}", **text)).text
    assert ada.id in (await cem.ask("GET", "/v1/search?q=ada")).text
    for sender, path, body in (
        (bob, f"/v1/conversations/{pair}/messages", text),
        (cem, f"/v1/users/{ada.id}/messages", text),
        (cem, "/v1/conversations", {"user_ids": [ada.id, bob.id]}),
    ):
        problem(await sender.ask("POST", path, json=body), 409, "recipient_retired")
    await bob.call("POST", f"/v1/conversations/{group}/messages", json=text)
    assert (await bob.call("GET", f"/v1/conversations/{pair}/messages"))["messages"]


@pytest.mark.slow
async def test_an_admin_remains(node):
    admins = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    for admin in admins:
        await make_admin(node, admin)
    everybody = {"user_ids": [admin.id for admin in admins]}
    problem(await node.admin.post(f"{ACCOUNTS}/retire", json=everybody), 409, "conflict")
    assert await listed(node, state="retired") == []
    await node.admin.post(f"{ACCOUNTS}/{admins[0].id}/retire")
    async with trio.open_nursery() as nursery:
        for admin in admins[1:]:
            nursery.start_soon(node.admin.post, f"{ACCOUNTS}/{admin.id}/retire")
    assert await listed(node, state="active")
    answers = [await node.admin.post(f"{ACCOUNTS}/{admin.id}/retire") for admin in admins[1:]]
    assert sorted(answer.status_code for answer in answers) == [200, 409]


@pytest.mark.slow
@pytest.mark.parametrize("step", [1, 200])
async def test_the_list_filters_by_group_state_and_last_sign_in(node, monkeypatch, step):
    monkeypatch.setattr(roster, "NAMES_READ_MAX", step)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    cem = (await node.admin.post(ACCOUNTS, json={"username": "cem", "password": PASSWORD})).json()
    group = await new_group(node, "7a", bob.id, cem["id"])
    await node.admin.post(f"{ACCOUNTS}/{bob.id}/retire")
    await node.admin.post(f"{ACCOUNTS}/{ada.id}/password", json={"password": "ends all her sessions"})
    assert await listed(node, group_id=group) == ["bob", "cem"]
    assert await listed(node, group_id=group, state="active") == ["cem"]
    assert await listed(node, state="retired") == ["bob"]
    assert await listed(node, absent_since="2001-01-01") == ["cem"]
    assert await listed(node, absent_since="2999-01-01") == ["ada", "bob", "cem"]
    problem(await node.admin.get(ACCOUNTS, params={"absent_since": "June"}), 422, "invalid_field")


@pytest.mark.slow
async def test_the_page_acts_on_a_selection(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.call("POST", "/v1/guest-links", json={})
    group, both = await new_group(node, "7a", ada.id), {f"user-{ada.id}": "on", f"user-{bob.id}": "on"}
    async with Visitor(node) as root:
        await admin_visitor(node, root)

        async def press(button, **fields):
            return await root.send(f"/admin/members/{bob.id}", f"{MEMBERS}?name=bob", do=button, **fields)

        page = (await root.get(f"{MEMBERS}?group={group}&all")).text
        assert page.count(" checked") == 1 and "@bob" not in page and "Last sign-in" in page
        assert "Select between" in (await press("preview")).text
        assert "Choose the group" in (await press("add", **both)).text
        own = (await node.admin.get(f"{ACCOUNTS}/by-name/root")).json()["id"]
        assert "retire yourself" in (await press("retire", **{f"user-{own}": "on"})).text
        await press("add", group=group, **both)
        assert await listed(node, group_id=group) == ["ada", "bob"]
        await press("remove", group=group, **both)
        assert await listed(node, group_id=group) == []
        assert "1 guest link stops" in (await press("preview", **both)).text
        assert await listed(node, state="retired") == []
        assert (await press("retire", **both)).headers["location"].endswith("?name=bob&done")
        assert await listed(node, state="retired") == ["ada", "bob"]
        await root.send(f"{MEMBERS}/{bob.id}", f"{MEMBERS}/{bob.id}", do="reinstate")
        await press("reinstate", **both)
        assert await listed(node, state="retired") == []
