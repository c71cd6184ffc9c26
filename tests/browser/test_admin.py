"""An admin in a browser: sets up a new site, invites a user and removes a post."""

import json

import pytest
from playwright.sync_api import expect

from cli.drawings import landscape
from tests.browser.conftest import DESK, PHONE
from tests.browser.menus import open_menu
from tests.browser.test_quality import serious_findings
from tests.cli.live import Person, running

pytestmark = pytest.mark.no_service_worker
PASSWORD = "correct horse battery"


def fill_account(page, name):
    page.fill("#username", name)
    page.fill("#password", PASSWORD)


@pytest.mark.parametrize(
    ("device", "scripts"),
    [pytest.param(PHONE, False, marks=pytest.mark.release), (DESK, True)],
    ids=["phone", "desk"],
)
def test_an_admin_can_set_up_and_moderate_a_site(visit, tmp_path, device, scripts):
    data = tmp_path / "data"
    with running(data) as url:
        operator = Person(url, tmp_path / "operator")
        setup = json.loads(operator.type("site", "show", "--json", "--data", data).stdout)["setup_url"]
        options = {"at": url, "java_script_enabled": scripts}
        with visit(device, **options) as browser, visit(device, **options) as other:
            browser.expected = other.expected = ["status of 4"]
            admin, guest = browser.page(), other.page()
            guest.goto(url)
            expect(guest.get_by_text("This site is new.")).to_be_visible()
            admin.goto(setup)
            if scripts:
                assert not serious_findings(admin)
            admin.fill("#site_name", "Sun Club")
            admin.fill("#site_rules", "Be kind.")
            admin.get_by_label("People with an invitation").check()
            fill_account(admin, "root")
            admin.get_by_role("button", name="Set up this site").click()
            expect(admin.get_by_text("No posts yet")).to_be_visible()
            guest.goto(setup)
            expect(guest.get_by_text("This site has already been set up")).to_be_visible()
            guest.goto(f"{url}/sign-up")
            expect(guest.get_by_text("Invitation required")).to_be_visible()
            admin.goto(f"{url}/admin/invitations")
            if scripts:
                assert not serious_findings(admin)
            admin.get_by_role("button", name="Create link").click()
            guest.goto(admin.locator(".entries input[readonly]").input_value())
            expect(admin.get_by_role("button", name="Copy")).to_be_visible(visible=scripts)
            expect(guest.get_by_text("Be kind.")).to_be_visible()
            fill_account(guest, "ada")
            guest.get_by_role("button", name="Sign up").click()
            expect(guest.get_by_text("No posts yet")).to_be_visible()
            ada = Person(url, tmp_path / "ada")
            ada.type("login", "ada", "--password-stdin", stdin=PASSWORD + "\n")
            (tmp_path / "cat.jpg").write_bytes(landscape(2))
            post = ada.json("post", tmp_path / "cat.jpg", "--caption", "My cat")
            admin.goto(f"{url}/p/{post['id']}")
            open_menu(admin)
            admin.locator("main").get_by_role("link", name="Remove", exact=True).click()
            admin.get_by_label("Reason").fill("No <b>cats</b>.")
            admin.get_by_role("button", name="Remove").click()
            expect(admin.get_by_role("heading", name="Removed")).to_be_visible()
            guest.goto(f"{url}/p/{post['id']}")
            expect(guest.get_by_text("No <b>cats</b>.")).to_be_visible()
            guest.goto(f"{url}/notifications")
            expect(guest.get_by_text("An admin removed this:")).to_be_visible()
            admin.goto(f"{url}/admin/log")
            expect(admin.get_by_text("Post removed:")).to_be_visible()
            if scripts:
                assert not serious_findings(admin)
            admin.goto(f"{url}/admin/legal")
            expect(admin.get_by_text("Nothing is kept as evidence.")).to_be_visible()
            if scripts:
                assert not serious_findings(admin)
            assert guest.goto(f"{url}/admin/log").status == 404
