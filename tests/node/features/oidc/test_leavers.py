"""Deadlines, reminders, and logouts by the provider."""

import pytest
import trio

from cluster.clock import now_s
from tests.node.features.oidc.sites import (
    JOIN,
    OWN,
    START,
    Browser,
    link,
    newcomer,
    returning,
    site_of,
)
from tests.node.mail_server import PUBLIC_URL, mail_server
from tests.node.node_fixture import PASSWORD


@pytest.mark.slow
async def test_a_leaver_is_paused_until_the_provider_confirms_them(provider, tmp_path):
    async with site_of(provider, tmp_path) as site:
        ada, _ = await site.sign_up("ada"), await site.sign_up("bob")
        await link(site, ada.id, "1")
    async with site_of(provider, tmp_path, "oidc.access_days=0.00000001") as site:
        with trio.fail_after(20):
            while not (await site.admin.get(f"/v1/admin/accounts/{ada.id}/oidc")).json()["paused"]:
                await trio.sleep(0.02)
    async with site_of(provider, tmp_path) as site:
        ada.node, refresh = site, {"refresh_token": ada.refresh_token}
        assert (await ada.ask("GET", "/v1/feed")).status_code == 401
        assert (await site.http.post("/v1/sessions/refresh", json=refresh)).status_code == 403
        assert "organisation" in (await Browser(site).sign_in("ada")).text
        await (await site.sign_in("bob")).call("GET", f"/v1/users/{ada.id}")
        await returning(site, "1")
        await ada.feed()
        assert (await site.http.post("/v1/sessions/refresh", json=refresh)).status_code == 200


@pytest.mark.slow
async def test_members_are_reminded_and_renew_in_their_session(provider, tmp_path, monkeypatch):
    with mail_server() as mails:
        async with site_of(provider, tmp_path, *mails.settings) as site:
            ada = Browser(site)
            with monkeypatch.context() as patch:
                patch.setattr(
                    "node.features.oidc.sign_in_actions.now_ms", lambda: (now_s() - 24 * 86400) * 1000
                )
                await ada.through_provider("1", email="ada@school.example")
            await ada.submit(JOIN, JOIN)
            assert (
                PUBLIC_URL + OWN in (await mails.next("ada@school.example", about="ends soon")).get_content()
            )
            await site.settled()
            assert OWN in (await ada.get("/notifications")).text
            session = ada.http.cookies["heliograph-session"]
            await ada.through_provider("1", OWN)
            await site.settled()
            assert OWN not in (await ada.get("/notifications")).text
            assert ada.http.cookies["heliograph-session"] == session and len(mails.mails) == 1


@pytest.mark.slow
async def test_the_provider_ends_sessions_by_sid_or_sub_and_replays_do_not(site):
    async def log_out(token):
        status = (await site.http.post(f"{START}/logout", data={"logout_token": token})).status_code
        return status, "".join([name for name, browser in browsers.items() if await browser.me()])

    browsers = {"a": await newcomer(site, "ada", sid="a")}
    await browsers["a"].api("POST", "/v1/users/me/password", new=PASSWORD)  # it moves to a new session
    browsers |= {sid: await returning(site, "ada", sid=sid) for sid in "bc"}
    browsers["x"] = await newcomer(site, "bob", sid="x")
    token_for = site.provider.logout_token
    assert await log_out(token_for(sub="ada", aud="another")) == (400, "abcx")
    assert await log_out(token_for(sub="nobody")) == (200, "abcx")
    assert await log_out(token_for(sid="a")) == (200, "bcx")
    assert await log_out(token_for(sub="ada", sid="b")) == (200, "cx")
    assert await log_out(token := token_for(sub="ada")) == (200, "x")
    browsers["a"] = await returning(site, "ada")
    assert await log_out(token) == (400, "ax")


@pytest.mark.slow
async def test_the_provider_does_not_reinstate_a_retired_account(site):
    ada = await site.sign_up("ada")
    account = f"/v1/admin/accounts/{ada.id}"
    await link(site, ada.id, "1")
    await site.admin.post(f"{account}/retire")
    browser = Browser(site)
    assert "is retired" in (await browser.through_provider("1")).text and not await browser.me()
    assert (await site.admin.delete(f"{account}/oidc")).is_success
    assert (await site.admin.get(account)).json()["retired"]
