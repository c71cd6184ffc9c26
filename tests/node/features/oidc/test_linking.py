"""Linking and unlinking accounts, also on a site that accepts only the provider."""

import re

import pytest

from tests.node.features.oidc.fake_provider import FakeProvider
from tests.node.features.oidc.sites import (
    JOIN,
    OWN,
    START,
    Browser,
    admin_link,
    fields_of,
    link,
    newcomer,
    returning,
    site_of,
)
from tests.node.features.sign_in.test_security_pages import set_up_app
from tests.node.node_fixture import PASSWORD

ONLY = "oidc.provider_only=true"


@pytest.mark.slow
async def test_only_a_local_sign_in_links_an_account(site):
    ada, bob = await Browser(site).sign_up("ada"), await Browser(site).sign_up("bob")
    assert (await returning(site, "1", preferred_username="ada")).answer.headers["location"] == JOIN
    await ada.through_provider("1", OWN, email="ada@school.example")
    assert "prompt=login" in ada.authorization_url and "ada@school.example" in (await ada.get(OWN)).text
    assert (await (await returning(site, "1")).me())["username"] == "ada"
    assert not await (await returning(site, "2", email="ada@school.example", email_verified=True)).me()
    assert (await bob.through_provider("1", OWN)).status_code == 409
    assert (await ada.through_provider("2", OWN, groups=["office"])).status_code == 403
    assert (await bob.through_provider("teacher", OWN, auth_time=1_000_000)).status_code == 403
    url = await bob.callback_url("2", OWN)
    await bob.submit("/settings", "/sign-out")
    await bob.get(url, 410)
    await site.sign_in("ada")


@pytest.mark.slow
async def test_an_old_session_cannot_link(provider, tmp_path):
    async with site_of(provider, tmp_path, "accounts.admin_session_s=0.0001") as site:
        ada = await Browser(site).sign_up("ada")
        assert (await ada.submit(OWN, OWN)).status_code == 403


@pytest.mark.slow
async def test_a_personal_invitation_links_an_imported_account(provider, tmp_path):
    async with site_of(provider, tmp_path, ONLY) as site:
        bob = await newcomer(site, "bob")
        await site.admin.post("/v1/admin/site", json={"sign_up": "closed"})
        imported = await site.admin.post(
            "/v1/admin/accounts/import?create=true",
            content="name\nAda Lovelace\n",
            headers={"Content-Type": "text/csv"},
        )
        invitation = re.search(r"/join/[\w-]+", imported.text)[0]
        assert (await bob.through_provider("bob", invitation)).status_code == 409
        assert (await (await newcomer(site, "1", invitation)).me())["username"] == "ada.lovelace"
        assert (await (await returning(site, "1")).me())["username"] == "ada.lovelace"
        await bob.get(invitation, 403)


@pytest.mark.slow
async def test_members_unlink_with_a_password(site):
    ada = await newcomer(site, "ada", groups=["office"])
    assert "first choose a password" in (await ada.get(OWN)).text
    assert (await ada.api("POST", "/v1/users/me/password", new=PASSWORD)).status_code == 204
    page = await ada.get(OWN)
    assert (await ada.submit(page, f"{OWN}/unlink", password="")).status_code == 401
    for mode, status in (("invitation", 403), ("open", 303)):
        await site.admin.post("/v1/admin/site", json={"sign_up": mode})
        assert (await ada.submit(page, f"{OWN}/unlink", password=PASSWORD)).status_code == status
    assert (await ada.me())["role"] == "user" and not await (await returning(site, "ada")).me()


@pytest.mark.slow
async def test_admins_relink_and_unlink(site):
    admin, ada = await newcomer(site, "root", groups=["office"]), await newcomer(site, "ada")
    await set_up_app(ada)
    (await ada.api("POST", "/v1/users/me/password", new=PASSWORD)).raise_for_status()
    older_url = await admin_link(site, ada.id)
    page, action = "/admin/sign-in/provider?username=ada", f"/admin/sign-in/provider/{ada.id}"
    await ada.get(page, 404)
    url = re.search(r"/sign-in/oidc/link/[\w-]+", (await admin.submit(page, action, factors="on")).text)[0]
    assert (await returning(site, "new", older_url)).answer.status_code == 410
    relinked = await returning(site, "new", url)
    assert (await ada.sign_in("ada")).status_code == 401
    assert (await relinked.me())["id"] == ada.id and not await ada.me()
    assert (await returning(site, "third", url)).answer.status_code == 410
    await ada.get(url[:-2], 410)
    await site.settled()
    assert (await returning(site, "ada")).answer.headers["location"] == JOIN
    await admin.submit(page, action, unlink="")
    assert not await relinked.me() and not await (await returning(site, "new")).me()


@pytest.mark.slow
@pytest.mark.parametrize("change", ["follow", "replace"])
async def test_an_admin_decides_what_a_changed_issuer_means(provider, tmp_path, change):
    async with site_of(provider, tmp_path) as site:
        await (await Browser(site).sign_up("ada")).through_provider("1", OWN)
    with FakeProvider() as other:
        async with site_of(other, tmp_path, ONLY) as site:
            assert "tell an admin" in (await returning(site, "1")).answer.text
            assert "oidc follow" in (await site.admin.get("/v1/admin/oidc")).text
            await site.admin.post("/v1/admin/oidc/issuer", json={"change": change})
            browser = await returning(site, "1")
            if change == "replace":
                assert not await browser.me()
                await browser.through_provider("2", await browser.sign_in("ada"))
            assert (await browser.me())["username"] == "ada"


@pytest.mark.slow
async def test_with_provider_only_a_password_leads_only_to_linking(provider, tmp_path):
    async def code_of(path, **body):
        return (await site.http.post(path, json={"password": PASSWORD} | body)).json()["code"]

    async with site_of(provider, tmp_path) as site:
        root, bob = await site.sign_up("root"), await site.sign_up("bob")
        await site.admin.post(f"/v1/admin/accounts/{root.id}/role", json={"role": "admin"})
        recovery = (await site.admin.post(f"/v1/admin/accounts/{bob.id}/recovery", json={})).json()["url"]
        _, codes = await set_up_app(await Browser(site).sign_up("ada"))
    async with site_of(provider, tmp_path, ONLY) as site:
        assert await code_of("/v1/sessions", username="bob", password="wrong") == "wrong_credentials"
        assert await code_of("/v1/sessions", username="bob") == "provider_needed"
        assert await code_of("/v1/users", username="eve") == "provider_needed"
        assert await code_of("/v1/sessions/new-password", link=recovery) == "provider_needed"
        ada, step = Browser(site), "/sign-in/second-step"
        first = await ada.sign_in("ada")
        assert "permit" not in first.text + (await ada.submit(first, step, code="000000")).text
        page = await ada.submit(first, step, code=codes[0])
        assert not await ada.me()
        await Browser(site).get(f"{START}/link/{fields_of(page, START)['permit']}", 410)
        await ada.through_provider("1", page, groups=["office"])
        assert (await ada.me())["role"] == "admin"
        assert await code_of("/v1/sessions", username="ada") == "provider_needed"
        await link(site, root.id, "2")
        provider.is_down = True
        await (await site.sign_in("root")).call("GET", "/v1/admin/accounts")
