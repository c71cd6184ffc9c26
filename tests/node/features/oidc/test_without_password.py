"""A recent sign-in replaces the password of an account that has none."""

import pytest
import trio

from node.features.accounts import export
from node.features.accounts.session_commands import RenewHash
from node.social.people import credential
from storage.ids import partition_of
from tests.cli.user.test_sign_in import operate
from tests.node.features.answers import problem
from tests.node.features.federation.peers import federating
from tests.node.features.oidc import sites
from tests.node.features.oidc.sites import provider_site
from tests.node.features.wall_clock import LATER_S, advance_clock
from tests.node.node_fixture import PASSWORD, running
from tests.node.web.visitors import csrf_of

DELETE = "/v1/users/me/delete"
SHORT = f"accounts.admin_session_s={LATER_S - 1}"


async def remove_password(services, user):
    database, user_id = services.database, int(user.id)
    with database.read() as rows:
        changed_ms = credential(rows, user_id).changed_ms
    await database.do(partition_of(user_id), RenewHash(user_id, changed_ms, ""))
    await database.require_visible(partition_of(user_id))


async def link(_services, user):
    await sites.link(user.node, user.id, user.name)


@pytest.mark.slow
@pytest.mark.parametrize("change", [remove_password, link])
async def test_a_recent_sign_in_deletes_the_account(tmp_path, started_nodes, monkeypatch, change):
    async with provider_site(tmp_path, SHORT) as node:
        ada = await node.sign_up("ada")
        problem(await ada.ask("POST", DELETE, json={}), 422, "invalid_field")
        assert "data-no-password" not in (await ada.ask("GET", "/settings")).text
        advance_clock(monkeypatch, LATER_S)
        recent = await node.sign_in("ada")
        await change(started_nodes[0], ada)
        page = (await ada.ask("GET", "/settings")).text
        assert "data-no-password" in page and ("Current password" in page) == (change is link)
        problem(await ada.ask("POST", DELETE, json={}), 403, "session_too_old")
        problem(await ada.ask("POST", DELETE, json={"password": ""}), 401, "wrong_credentials")
        assert (await recent.ask("POST", DELETE, json={})).status_code == 202


@pytest.mark.slow
async def test_only_a_site_with_a_provider_does_without_passwords(tmp_path, started_nodes):
    async with running(tmp_path / "node") as node:
        bob = await node.sign_up("bob")
        problem(await node.admin.post("/v1/admin/accounts", json={"username": "ada"}), 422, "invalid_field")
    async with provider_site(tmp_path, "oidc.provider_only=true") as node:
        created = await trio.to_thread.run_sync(
            operate, node.data, "account", "create", "ada", "--no-password"
        )
        assert "oidc link ada" in created.stderr
        for password in ("", PASSWORD):
            answer = await node.http.post("/v1/sessions", json={"username": "ada", "password": password})
            problem(answer, 401, "wrong_credentials")
        with started_nodes[1].database.read() as rows:
            (account,) = export.account(rows, started_nodes[1].find_user(rows, "ada"))
        assert account["password_changed_at"] is None
        bob.node = node
        page = (await bob.ask("GET", "/settings")).text
        assert "<delete-account" in page and "<password-form" not in page


@pytest.mark.slow
async def test_moving_asks_for_a_sign_in(tmp_path, started_nodes, monkeypatch):
    async with federating(tmp_path / "node", SHORT) as (node, _):
        ada, path = await node.sign_up("ada"), "/settings/federation"
        assert "Current password" in (await ada.ask("GET", path)).text
        await remove_password(started_nodes[0], ada)
        advance_clock(monkeypatch, LATER_S)
        form = {"csrf": csrf_of((await ada.ask("GET", path)).text, path), "do": "move", "account": "ada"}
        page = (await ada.ask("POST", path, data=form)).text
        assert f"/sign-in?next={path}" in page and "Current password" not in page
