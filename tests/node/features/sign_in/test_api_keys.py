"""API keys: what programs can do with them, and when they end."""

import re

import pytest

from node.features.sign_in.api_keys_api import PATH
from tests.node.cluster_fixture import running_cluster
from tests.node.features.answers import problem


async def ask(node, key, method, path, **request):
    return await node.http.request(method, path, headers={"Authorization": f"Bearer {key}"}, **request)


@pytest.mark.slow
async def test_a_key_works_until_it_is_deleted(node):
    ada = await node.sign_up("ada")
    made = await ada.call("POST", PATH, json={"name": "bot", "scope": "all"})
    assert re.fullmatch(r"hgk_[\w-]{56}", made["key"]), made
    shown = (await ada.call("GET", PATH))["api_keys"]
    assert shown == [{name: made[name] for name in ("id", "name", "scope", "created_at")}]
    for _ in range(2):  # the second time from memory
        assert (await ask(node, made["key"], "GET", "/v1/users/me")).json()["id"] == ada.id
    changed = await ask(node, made["key"], "PATCH", "/v1/users/me", json={"bio": "by a bot"})
    assert changed.status_code == 200, changed.text
    await ada.call("DELETE", f"{PATH}/{made['id']}")
    problem(await ask(node, made["key"], "GET", "/v1/users/me"), 401, "unauthenticated")
    problem(await ada.ask("DELETE", f"{PATH}/{made['id']}"), 404, "not_found")


@pytest.mark.slow
async def test_keys_cannot_change_how_the_account_signs_in(node):
    ada = await node.sign_up("ada")
    key = (await ada.call("POST", PATH, json={"name": "bot", "scope": "all"}))["key"]
    for method, path in (
        *(("GET", PATH), ("POST", PATH), ("GET", "/v1/sessions"), ("DELETE", "/v1/sessions")),
        *(("POST", "/v1/users/me/password"), ("POST", "/v1/users/me/delete"), ("GET", "/settings/security")),
        ("PUT", "/v1/push/subscription"),
    ):
        answer = await ask(node, key, method, path, json={} if method == "POST" else None)
        assert answer.status_code == 403, (path, answer.text)
    only_topics = (await ada.call("POST", PATH, json={"name": "bot"}))["key"]
    for method, path in (
        *(("GET", "/v1/feed"), ("POST", "/v1/booking/events/1/token")),
        ("POST", "/v1/webhooks"),  # would go on after the key was deleted
    ):
        problem(await ask(node, only_topics, method, path), 403, "forbidden")
    for wrong in ("hgk_", "hgk_x", key[:-3] + "AAA", key + "A", only_topics[:30] + key[30:]):
        problem(await ask(node, wrong, "GET", "/v1/users/me"), 401, "unauthenticated")
    problem(await ada.ask("POST", PATH, json={"name": ""}), 422, "invalid_field")
    for _ in range(18):
        await ada.call("POST", PATH, json={"name": "bot"})
    problem(await ada.ask("POST", PATH, json={"name": "bot"}), 409, "conflict")


async def test_keys_end_with_the_account(node):
    ada = await node.sign_up("ada")
    key = (await ada.call("POST", PATH, json={"name": "bot", "scope": "all"}))["key"]
    answer = await node.admin.post(f"/v1/admin/accounts/{ada.id}/suspend", json={})
    assert answer.status_code < 300, answer.text
    assert (await ask(node, key, "GET", "/v1/users/me")).status_code in (401, 403)


@pytest.mark.slow
async def test_a_key_works_on_all_nodes_at_once(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b):
        ada = await a.node.sign_up("ada")
        key = (await ada.call("POST", PATH, json={"name": "bot", "scope": "all"}))["key"]
        assert (await ask(b.node, key, "GET", "/v1/users/me")).status_code == 200
