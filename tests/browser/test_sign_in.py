"""Signing in with a passkey, an authenticator app and a recovery code, in one journey."""

from base64 import b32decode
from urllib.parse import urlencode, urlsplit

from playwright.sync_api import expect

from node.features.sign_in.totp import STEP_S, code_at
from tests.browser.conftest import PHONE
from tests.browser.menus import confirm
from tests.browser.test_quality import serious_findings
from tests.node.node_fixture import PASSWORD

AUTHENTICATOR = {
    "protocol": "ctap2", "transport": "internal", "hasResidentKey": True, "hasUserVerification": True,
    "isUserVerified": True, "automaticPresenceSimulation": True,
}  # fmt: skip


def sign_out(page, url):
    page.goto(f"{url}/settings")
    page.get_by_role("button", name="Sign out").click()
    page.wait_for_url(f"{url}/")


def test_somebody_signs_in_in_every_way_and_loses_the_phone(visit, people, url):
    site = f"https://localhost:{urlsplit(url).port}"  # passkeys need a name
    name = people("host").name + "_safe"
    with visit(PHONE, site) as browser:
        browser.expected = ["401"]  # the second step, and a wrong code
        page = browser.page()
        tools = browser.context.new_cdp_session(page)
        tools.send("WebAuthn.enable")
        tools.send("WebAuthn.addVirtualAuthenticator", {"options": AUTHENTICATOR})
        page.goto(f"{site}/sign-up")
        page.fill("#username", name)
        page.fill("#password", PASSWORD)
        page.get_by_role("button", name="Sign up").click()
        page.wait_for_url(f"{site}/")

        page.goto(f"{site}/settings/security")
        page.get_by_label("Name, such as").fill("Phone")
        page.get_by_role("button", name="Add passkey").click()
        expect(page.locator("summary", has_text="Remove: Phone")).to_be_visible()
        assert not serious_findings(page)
        page.get_by_role("link", name="Set up app").click()
        expect(page.get_by_role("img", name="QR code")).to_be_visible()
        secret = b32decode(page.locator("code").inner_text().replace(" ", ""))
        step = int(page.evaluate("Date.now() / 1000")) // STEP_S
        page.fill("#code", code_at(secret, step))
        page.get_by_role("button", name="Set up app").click()
        expect(page.locator(".codes code")).to_have_count(10)
        codes = page.locator(".codes code").all_inner_texts()
        page.get_by_role("link", name="I’ve saved them").click()
        expect(page.get_by_text("10 codes are left")).to_be_visible()

        sign_out(page, site)
        page.goto(f"{site}/sign-in?next=/people")
        page.get_by_role("button", name="Sign in with a passkey").click()
        page.wait_for_url(f"{site}/people")

        sign_out(page, site)
        for code, is_right in ((code_at(secret, step + 1), True), ("000000", False), (codes[0], True)):
            page.goto(f"{site}/sign-in")
            page.fill("#username", name)
            page.fill("#password", PASSWORD)
            page.get_by_role("button", name="Sign in", exact=True).click()
            expect(page.get_by_role("heading", name="One more step")).to_be_visible()
            page.fill("#code", code)
            page.get_by_role("button", name="Sign in", exact=True).click()
            if is_right:
                page.wait_for_url(f"{site}/")
                sign_out(page, site)
            else:
                expect(page.get_by_role("alert").first).to_have_text("This code is wrong or was used before.")
                assert not serious_findings(page)
        page.goto(f"{site}/sign-in")
        page.fill("#username", name)
        page.fill("#password", PASSWORD)
        page.get_by_role("button", name="Sign in", exact=True).click()
        page.get_by_role("button", name="Use a passkey").click()  # as the second factor
        page.wait_for_url(f"{site}/")
        page.goto(f"{site}/settings/security")
        expect(page.get_by_text("9 codes are left")).to_be_visible()


def test_an_app_on_another_origin_gets_its_code_in_a_popup(visit, url, people):
    ada = people("ada")
    callback = url.replace("127.0.0.1", "localhost") + "/healthz"
    asked = {"client_name": "Darkroom", "redirect_uris": callback, "scopes": "read write push"}
    app = ada.call("POST", "/api/v1/apps", json=asked)
    query = {"client_id": app["client_id"], "response_type": "code", "scope": asked["scopes"]}
    with visit(PHONE) as phone:
        phone.expected.append("//localhost:")
        opener = phone.page()
        opener.evaluate("url => { location = url }", callback)  # it has no scripts to wait for
        opener.wait_for_url(callback)
        with opener.expect_popup() as popup:
            opener.evaluate(
                "url => { window.popup = open(url) }", f"{url}/oauth/authorize?{urlencode(query)}"
            )
        page = popup.value
        page.fill("#username", ada.name)
        page.fill("#password", ada.password)
        page.click("main form button")
        page.wait_for_selector(".scopes")
        page.get_by_role("button", name="Allow").click()
        page.wait_for_url(f"{callback}?code=*")
        assert page.evaluate("opener !== null") and not opener.evaluate("popup.closed")
        fields = {**app, "grant_type": "authorization_code", "code": page.url.partition("=")[2]}
        assert ada.call("POST", "/oauth/token", json=fields)["scope"] == asked["scopes"]
        page.goto(f"{url}/settings/apps")
        confirm(page, "Revoke access")
        page.get_by_text("No app uses your account").wait_for()


def test_signing_out_asks_before_it_discards_unsent_marks(visit, people, url):
    with visit() as browser:
        page = browser.sign_in(people("ada"), "/settings")
        page.evaluate("localStorage.setItem('heliograph-marks-1-2', '[{}]')")
        question = page.get_by_role("dialog")
        page.get_by_role("button", name="Sign out").click()
        expect(question).to_contain_text("Signing out discards them")
        question.get_by_role("button", name="Cancel").click()
        expect(question).to_have_count(0)
        assert page.evaluate("localStorage.getItem('heliograph-marks-1-2')")
        page.get_by_role("button", name="Sign out").click()
        question.get_by_role("button", name="Sign out").click()
        page.wait_for_url(f"{url}/")
