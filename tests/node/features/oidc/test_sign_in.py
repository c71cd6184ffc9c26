"""Signing in and up through the provider."""

import re
from urllib.parse import quote

import pytest
import trio
from structlog.testing import capture_logs

from tests.node.cluster_fixture import distributed_cluster
from tests.node.features.oidc.sites import (
    JOIN,
    START,
    Browser,
    fields_of,
    newcomer,
    provider_flags,
    returning,
    site_of,
)
from tests.node.features.sign_in.authenticator import Authenticator
from tests.node.features.sign_in.test_security_pages import set_up_app
from tests.node.node_fixture import PASSWORD


@pytest.mark.slow
async def test_a_newcomer_confirms_a_name_and_the_terms_and_returns(site):
    await site.sign_up("juergen.gross")
    await site.admin.post("/v1/admin/site/texts/terms", json={"text": "Be kind.", "important": True})
    await site.admin.post("/v1/admin/site", json={"new_accounts": "members-only"})
    browser = await returning(site, "1", "/sign-in?next=/people", name="Jürgen <Groß>")
    assert await browser.me() is None
    fields = fields_of(await browser.get(JOIN), JOIN)
    assert (fields["username"], fields["display_name"]) == ("juergen.gross2", "Jürgen <Groß>")
    assert (await browser.submit(JOIN, JOIN, texts_version="0")).status_code == 403
    assert (await browser.submit(JOIN, JOIN, username="juergen.gross")).status_code == 409
    assert (await browser.submit(JOIN, JOIN, username="jg")).headers["location"] == "/people"
    assert not [name for name in browser.http.cookies if "oidc" in name]
    assert (await (await returning(site, "1", name="Renamed")).me())["username"] == "jg"
    assert (await site.http.get("/@jg")).status_code != 200
    assert (await site.http.post("/v1/sessions", json={"username": "jg", "password": ""})).status_code == 401


@pytest.mark.slow
async def test_a_callback_works_once_and_only_in_its_browser(site):
    await newcomer(site, "ada")
    site.provider.reuses_codes = True
    own, other, thief = Browser(site), Browser(site), Browser(site)
    url, other_url = await own.callback_url("ada"), await other.callback_url("eve")
    await own.callback_url("ada")  # in a second tab
    thief.http.cookies.update(own.http.cookies)
    assert "another browser" in (await other.get(url, 400)).text
    await other.get(url.partition("&")[0] + "&" + other_url.partition("&")[2], 400)
    await own.get(url + "x", 400)
    await own.get(url, 303)
    assert "already used" in (await thief.get(url, 400)).text
    assert await own.me() and not await other.me() and not await thief.me()


@pytest.mark.slow
async def test_failures_advise_the_person_and_log_the_cause_without_secrets(site):
    browser = Browser(site)
    with capture_logs() as logs:
        url = await browser.callback_url("ada", aud="another")
        assert "Try again" in (await browser.get(url, 400)).text
        denied = await browser.callback_url("ada") + "&error=access_denied&error_description=<script>"
        assert "cancelled" in (await browser.get(denied, 403)).text
        site.provider.is_down = True
        assert "does not respond" in (await browser.through_provider("ada")).text
    assert "audience" in str(logs) and "access_denied" in str(logs)
    assert re.search("code=([^&]+)", url)[1] not in str(logs) and "eyJ" not in str(logs)
    await browser.get(JOIN, 400)
    assert (await browser.http.post(START, data={"csrf": "forged"})).status_code == 403


@pytest.mark.slow
async def test_a_hanging_provider_delays_neither_the_start_nor_others(provider, tmp_path):
    with provider.hanging():
        async with site_of(provider, tmp_path, "http.graceful_s=0.1") as site, trio.open_nursery() as nursery:
            assert not provider.requests
            nursery.start_soon(Browser(site).callback_url, "ada")
            with trio.fail_after(20):
                while not provider.requests:
                    await trio.sleep(0.01)
            assert await (await Browser(site).sign_up("bob")).me()
            nursery.cancel_scope.cancel()


@pytest.mark.slow
async def test_parallel_forms_create_one_account(site):
    browsers = [await returning(site, "ada") for _ in range(4)]
    answers = []

    async def send(browser, page, username):
        answers.append((await browser.submit(page, JOIN, username=username)).status_code)

    pages = [await browser.get(JOIN) for browser in browsers]
    async with trio.open_nursery() as nursery:
        for number in [*range(4)] * 2:  # each with a double click
            nursery.start_soon(send, browsers[number], pages[number], f"ada{number}")
    assert answers.count(303) == 2
    assert len((await site.admin.get("/v1/admin/accounts")).json()["accounts"]) == 1


@pytest.mark.slow
async def test_many_newcomers_from_one_address_are_no_flood(provider, tmp_path):
    limits = [f"limits.{name}_count=1" for name in ("sign_up", "sign_in", "writes")]
    async with site_of(provider, tmp_path, *limits, "moderation.flood_accounts=2") as site:
        await site.sign_up("local")
        for number in range(12):
            pupil = await newcomer(site, f"pupil{number}")
        assert not (await site.http.get(f"/v1/users/{pupil.id}")).json()["private"]


@pytest.mark.slow
async def test_the_rules_for_signing_up_apply(provider, tmp_path):
    async with site_of(provider, tmp_path, "oidc.allowed_groups=") as site:
        browser = await returning(site, "ada", name="ada")
        form = await browser.get(JOIN)
        for mode in ("closed", "invitation"):
            await site.admin.post("/v1/admin/site", json={"sign_up": mode})
            assert (await browser.submit(form, JOIN)).status_code == 403
        invitation = (await site.admin.post("/v1/admin/invitations", json={})).json()
        await newcomer(site, "bob", invitation["url"])
        await site.admin.post("/v1/admin/site", json={"sign_up": "approval"})
        assert "decides about your account" in (await browser.submit(JOIN, JOIN, answer="Hello")).text
        assert (await browser.through_provider("ada")).status_code == 403 and not await browser.me()
        user_id = (await site.admin.get("/v1/admin/accounts/by-name/ada")).json()["id"]
        (
            await site.admin.post("/v1/admin/applications/approve", json={"user_ids": [user_id]})
        ).raise_for_status()
        assert await (await returning(site, "ada")).me()


@pytest.mark.slow
async def test_a_list_of_groups_counts_as_an_invitation(site):
    await site.admin.post("/v1/admin/site", json={"sign_up": "invitation"})
    assert await (await newcomer(site, "ada", "/sign-up")).me()


@pytest.mark.slow
async def test_the_long_return_path_of_an_app_survives(site):
    path, browser = "/oauth/authorize?state=" + "x" * 4950, Browser(site)
    for _ in range(3):
        url = await browser.callback_url("ada", f"/sign-in?next={quote(path)}", name="ada")
        sizes = list(map(len, browser.http.cookies.values()))
        assert max(sizes) < 4000 and sum(sizes) < 7500
    await browser.get(url, 303)
    assert "cross-origin-opener-policy" not in (await browser.get(JOIN)).headers
    assert (await browser.submit(JOIN, JOIN)).headers["location"] == path


@pytest.mark.slow
@pytest.mark.parametrize("auth_time", [1_000_000, None])
async def test_a_silent_redirect_is_no_recent_sign_in(site, auth_time):
    await (await newcomer(site, "ada", groups=["office"])).get("/admin")
    browser = await returning(site, "ada", "/sign-in?next=/admin", groups=["office"], auth_time=auth_time)
    assert "max_age=300&prompt=login" in browser.authorization_url
    assert "did not check again" in (await browser.get(browser.answer.headers["location"])).text
    await browser.get("/admin", 403)
    refused = await browser.api("POST", "/v1/users/me/password", new=PASSWORD)
    assert refused.json()["code"] == "session_too_old"


@pytest.mark.slow
async def test_after_signing_out_the_provider_must_check_the_next_person(site):
    browser = await newcomer(site, "ada")
    assert "prompt" not in browser.authorization_url
    await browser.submit("/settings", "/sign-out")
    await browser.callback_url("bob")
    assert "prompt=login" in browser.authorization_url


@pytest.mark.slow
async def test_admins_can_work_with_a_provider_that_names_no_time(site):
    await (await newcomer(site, "ada", groups=["office"], auth_time=None)).get("/admin")


@pytest.mark.slow
async def test_a_second_factor_follows_the_provider_also_for_an_appeal(site):
    step = "/sign-in/second-step"
    ada = await newcomer(site, "ada")
    _, codes = await set_up_app(ada)
    await site.admin.post("/v1/admin/sign-in", json={"admin_second_factor": True})
    browser = await returning(site, "ada", groups=["office"])
    assert (await browser.submit(browser.answer, step, code="000000")).status_code == 401
    assert not await browser.me()
    await browser.submit(browser.answer, step, code=codes[0])
    await browser.get("/admin")
    await site.admin.post(f"/v1/admin/accounts/{ada.id}/suspend", json={})
    browser = await returning(site, "ada")
    assert (
        "decisions?access=" in (await browser.submit(browser.answer, step, code=codes[1])).headers["location"]
    )
    await site.admin.post(f"/v1/admin/accounts/{ada.id}/unsuspend", json={})
    await site.admin.delete(f"/v1/admin/accounts/{ada.id}/oidc")
    await browser.submit(browser.answer, step, code=codes[2])
    assert not await browser.me()


@pytest.mark.slow
async def test_the_second_step_of_a_suspended_leaver_leads_only_to_the_appeal(site):
    step, ada = "/sign-in/second-step", await newcomer(site, "ada")
    _, codes = await set_up_app(ada)
    await site.admin.post(f"/v1/admin/accounts/{ada.id}/suspend", json={})
    browser = await returning(site, "ada", groups=[])
    assert "decisions" in (await browser.submit(browser.answer, step, code=codes[0])).headers["location"]
    (await site.admin.post(f"/v1/admin/accounts/{ada.id}/unsuspend", json={})).raise_for_status()
    await browser.submit(browser.answer, step, code=codes[1])
    assert "heliograph-session" not in browser.http.cookies


@pytest.mark.slow
async def test_a_suspended_member_can_appeal_and_a_deleted_one_is_a_newcomer(site):
    ada = await newcomer(site, "ada")
    await site.admin.post(f"/v1/admin/accounts/{ada.id}/suspend", json={})
    for groups in (["pupils"], []):
        browser = await returning(site, "ada", groups=groups)
        assert "appeal" in (await browser.get(browser.answer.headers["location"])).text
        assert not await browser.me()
    await site.admin.post(f"/v1/admin/accounts/{ada.id}/delete", json={})
    await site.settled()
    assert (await returning(site, "ada")).answer.headers["location"] == JOIN


@pytest.mark.slow
async def test_each_step_can_be_at_another_node(provider, tmp_path):
    flags = provider_flags(provider, tmp_path)
    async with distributed_cluster(tmp_path, "abc", *flags, replication_factor=1) as members:
        for number in range(6):
            first, second, third = (members[(number + step) % 3].node for step in range(3))
            first.provider = provider
            browser, name = Browser(first), f"pupil{number}"
            url = await browser.callback_url(name, name=name, sid=name)
            await browser.get(url.replace(first.url, second.url), 303)
            browser.http.base_url = third.url
            await browser.submit(JOIN, JOIN)
            assert (await browser.me())["username"] == name
            assert (await (await returning(first, name)).me())["username"] == name
            logout = {"logout_token": provider.logout_token(sid=name)}
            response = await second.http.post(f"{START}/logout", data=logout)
            assert response.status_code == 200, response.text
            assert (await first.http.post(f"{START}/logout", data=logout)).status_code == 400
            with trio.fail_after(20):
                while await browser.me():
                    await trio.sleep(0.02)


@pytest.mark.slow
async def test_a_passkey_stands_in_for_a_missing_time_but_not_for_the_provider(provider, tmp_path):
    async def assertion():
        return phone.get((await site.http.get("/v1/sessions/passkey")).json())

    origin, path = "http://localhost", "/v1/users/me/security/passkeys"
    async with site_of(provider, tmp_path, f"http.public_url={origin}", "oidc.provider_only=true") as site:
        ada, phone = await newcomer(site, "ada", auth_time=None), Authenticator(origin)
        options = (await ada.get(path)).json()
        (await ada.api("PUT", path, **phone.create(options))).raise_for_status()
        alone = await site.http.post("/v1/sessions/passkey", json={"passkey": await assertion()})
        assert alone.json()["code"] == "provider_needed"
        await (await returning(site, "ada", groups=["office"], auth_time=None)).get("/admin", 403)
        browser = await returning(site, "ada", "/sign-in?next=/admin", groups=["office"], auth_time=None)
        await browser.submit(browser.answer, "/sign-in/second-step", **await assertion())
        await browser.get("/admin")
