"""A new password ends the other ways into an account: API keys, apps and printed cards."""

import pytest

from tests.node.features.answers import problem
from tests.node.features.oauth.apps import token_of
from tests.node.features.sign_in.test_api_keys import PATH, ask
from tests.node.node_fixture import PASSWORD

pytestmark = pytest.mark.slow

NEW = "quite another phrase 47"
CHANGE = "/v1/users/me/password"


async def password_link(node, user_id):
    return (await node.admin.post(f"/v1/admin/accounts/{user_id}/recovery", json={})).json()["url"]


async def use_link(node, link, password):
    return await node.http.post("/v1/sessions/new-password", json={"link": link, "password": password})


async def set_by_admin(node, user_id, password):
    return await node.admin.post(f"/v1/admin/accounts/{user_id}/password", json={"password": password})


async def sign_in(node, password):
    return await node.http.post("/v1/sessions", json={"username": "ben.baer", "password": password})


async def print_card(node):
    """Return the id of an imported account, with the link and the password of its card."""
    answer = await node.admin.post(
        "/v1/admin/accounts/import?create=true", content=b"First name,Last name\nBen,Baer\n",
        headers={"Content-Type": "text/csv"},
    )  # fmt: skip
    [person] = answer.json()["people"]
    account = (await node.admin.get("/v1/admin/accounts/by-name/ben.baer")).json()
    return account["id"], person["url"], person["password"]


async def claim(node, link, password):
    body = {"username": "ben.baer", "password": password, "invitation": link}
    return await node.http.post("/v1/users", json=body)


@pytest.mark.parametrize("way", ["change", "keep", "link", "admin"])
async def test_keys_and_apps_end_unless_the_member_keeps_them(node, way):
    ada = await node.sign_up("ada")
    key = (await ada.call("POST", PATH, json={"name": "bot", "scope": "all"}))["key"]
    token = await token_of(node, "ada")

    async def statuses():
        return {(await ask(node, secret, "GET", "/v1/users/me")).status_code for secret in (key, token)}

    assert await statuses() == {200}
    if way == "link":
        answer = await use_link(node, await password_link(node, ada.id), NEW)
    elif way == "admin":
        answer = await set_by_admin(node, ada.id, NEW)
    else:
        choice = {"keep_keys": True} if way == "keep" else {}
        answer = await ada.ask("POST", CHANGE, json={"current": PASSWORD, "new": NEW, **choice})
    assert answer.is_success, answer.text
    await node.settled()
    assert await statuses() == {200 if way == "keep" else 401}


async def test_the_password_of_a_card_never_becomes_that_of_the_account(node):
    user_id, link, printed = await print_card(node)
    for typed in (printed, printed.upper().replace("-", " ")):
        problem(await claim(node, link, typed), 422, "invalid_password")
    assert (await claim(node, link, PASSWORD)).status_code == 201
    ben = await node.sign_in("ben.baer")
    for answer in (
        await ben.ask("POST", CHANGE, json={"current": PASSWORD, "new": printed}),
        await use_link(node, await password_link(node, user_id), printed),
        await set_by_admin(node, user_id, printed),
    ):
        problem(answer, 422, "invalid_password")
    assert (await sign_in(node, printed)).json()["code"] == "wrong_credentials"


@pytest.mark.parametrize("way", ["link", "admin"])
async def test_another_way_in_ends_an_unused_card(node, way):
    user_id, link, printed = await print_card(node)
    assert await print_card(node) == (user_id, link, printed), "importing again only reprints it"
    await (password_link(node, user_id) if way == "link" else set_by_admin(node, user_id, NEW))
    assert (await sign_in(node, printed)).json()["code"] == "wrong_credentials"
    assert (await claim(node, link, PASSWORD)).is_client_error
    _, new_link, new_printed = await print_card(node)
    assert (await sign_in(node, new_printed)).json()["code"] == "password_needed"
    problem(await claim(node, new_link, printed), 422, "invalid_password")
    assert (await claim(node, new_link, PASSWORD)).status_code == 201
