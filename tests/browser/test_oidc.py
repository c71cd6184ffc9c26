"""People sign in at a real identity provider, npm's `oidc-provider`."""

import subprocess
from pathlib import Path

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import Newcomers
from tests.browser.test_groups import press
from tests.chaos.processes import free_port
from tests.cli.live import killed_if_late, running

SCRIPT = Path(__file__).with_name("oidc_provider.js")
SECRET = "a secret: +/%&"

pytestmark = pytest.mark.skipif(
    not (SCRIPT.parents[2] / "node_modules/oidc-provider").exists(), reason="needs `make npm-programs`"
)


@pytest.fixture(scope="module")
def port():
    return free_port()


@pytest.fixture(scope="module")
def issuer(port):
    command = ["node", SCRIPT, f"http://127.0.0.1:{port}", SECRET]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            with killed_if_late(process):
                issuer = next(line for line in process.stdout if line.startswith("http"))
            yield issuer.strip()
        finally:
            process.kill()


@pytest.fixture(scope="module")
def url(tmp_path_factory, port, issuer):
    folder = tmp_path_factory.mktemp("oidc")
    (folder / "secret").write_text(SECRET)
    settings = (
        f"http.public_url=http://127.0.0.1:{port}",
        f"oidc.issuer={issuer}",
        "oidc.client_id=heliograph",
        f"oidc.client_secret_file={folder / 'secret'}",
        "oidc.label=School",
        "oidc.admin_groups=it",
    )
    with running(folder / "data", *settings, port=port) as url:
        yield url


@pytest.fixture
def browser(visit, issuer):
    with visit() as browser:
        browser.expected.append(f"another host: {issuer}/")
        yield browser


def approve(page, name):
    page.fill("[name=login]", name)
    page.fill("[name=password]", "any")
    press(page, "Sign-in")
    press(page, "Continue")


def sign_in(page, url, name):
    page.goto(f"{url}/sign-in")
    press(page, "Sign in with School")
    approve(page, name)


def sign_up(page, url, name):
    sign_in(page, url, name)
    expect(page.locator("[name=username]")).to_have_value(name)
    expect(page.locator("[type=password]")).to_have_count(0)
    with page.expect_navigation():
        page.press("[name=username]", "Enter")


def status(page, address):
    return page.request.get(address, max_redirects=0).status


def test_an_admin_signs_up_is_signed_out_by_the_provider_and_returns(browser, url, issuer):
    page = browser.page()
    sign_up(page, url, "ada")
    assert status(page, f"{url}/admin") == 200
    page.evaluate("navigator.serviceWorker.ready")
    page.close()

    at_provider = browser.context.new_page()
    at_provider.goto(f"{issuer}/session/end")
    press(at_provider, "Yes, sign me out")
    page = browser.page()
    assert status(page, f"{url}/settings") == 303

    sign_in(page, url, "ada")
    assert page.evaluate("navigator.serviceWorker.controller !== null")
    assert status(page, f"{url}/admin") == 200


@pytest.mark.release
@pytest.mark.no_service_worker
def test_an_account_is_deleted_without_a_password(browser, url):
    page = browser.page()
    sign_up(page, url, "bob")
    assert status(page, f"{url}/admin") in (403, 404)
    assert status(page, f"{url}/@bob") == 200
    page.goto(f"{url}/settings")
    page.click("delete-account button")
    with page.expect_navigation():
        page.get_by_role("dialog").get_by_role("button", name="Delete").click()
    assert status(page, f"{url}/@bob") == 404


@pytest.mark.release
@pytest.mark.no_service_worker
def test_an_existing_account_is_linked(browser, url):
    cleo = Newcomers(url)("cleo")
    page = browser.sign_in(cleo, "/settings/provider")
    press(page, "School")
    approve(page, "pupil17")
    page.close()
    browser.context.clear_cookies()
    page = browser.page()
    sign_in(page, url, "pupil17")
    expect(page.locator(f"nav a[href='/@{cleo.name}']").first).to_be_visible()
