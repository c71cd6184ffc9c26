"""The menus, the feed of the whole site, places, and the pages on which admins manage members."""

import shutil

import pytest
from playwright.sync_api import expect

from cli.drawings import landscape
from tests.browser.api_users import Newcomers
from tests.browser.conftest import PHONE
from tests.browser.firefox import firefox
from tests.browser.menus import open_menu
from tests.browser.test_quality import serious_findings
from tests.cli.live import Person, running


@pytest.fixture
def club(tmp_path):
    """A site with the admin Ada and the member Bob, who has posted from a lake: (url, ada, bob)."""
    with running(tmp_path / "data") as url:
        people = Newcomers(url)
        ada, bob = people("ada"), people("bob", "Bob Birch")
        operator = Person(url, tmp_path / "operator")
        operator.type("account", "role", ada.name, "--role", "admin", "--data", tmp_path / "data")
        for number in range(12):
            bob.post(landscape(number), location="Lake / Shore")
        yield url, ada, bob


def test_an_admin_sees_the_whole_site_and_suspends_a_member(visit, club):
    url, ada, _ = club
    with visit(PHONE, at=url) as browser:
        page = browser.sign_in(ada)
        assert page.locator(".places a span").all_inner_texts() == [
            "Home",
            "Explore",
            "New post",
            "Messages",
            "Profile",
        ]
        page.get_by_role("link", name="Everyone").tap()
        page.locator(".rest").scroll_into_view_if_needed()
        expect(page.locator("photo-post")).to_have_count(12)
        assert not serious_findings(page)
        page.get_by_role("link", name="Lake / Shore").last.tap()
        expect(page.locator(".tile")).to_have_count(12)
        page.wait_for_selector("html[data-ready]", state="attached")
        open_menu(page, "More")
        page.keyboard.press("Escape")
        expect(page.get_by_role("link", name="Administration")).to_be_hidden()
        open_menu(page, "More")
        page.get_by_role("link", name="Administration").tap()
        expect(page.get_by_role("link", name="12 Posts")).to_be_visible()
        assert not serious_findings(page)
        page.get_by_role("link", name="2 Members").tap()
        page.get_by_role("searchbox").fill("birch")
        page.get_by_role("button", name="Search").tap()
        expect(page.locator(".person")).to_have_count(1)
        assert not serious_findings(page)
        page.get_by_role("link", name="Bob Birch").tap()
        page.get_by_role("button", name="Suspend").tap()
        expect(page.get_by_role("button", name="End the suspension")).to_be_visible()
        assert not serious_findings(page)
        page.goto(f"{url}/community")
        expect(page.locator("photo-post")).to_have_count(0)


@pytest.mark.skipif(not shutil.which("firefox-esr"), reason="Firefox is not installed")
def test_firefox_shows_the_site_and_opens_its_menus(club, tmp_path):
    url, ada, _ = club
    (tmp_path / "profile").mkdir()
    wait = """async () => {
        for (let tries = 0; tries < 200; tries++) {
            if (%s) return true;
            await new Promise((done) => setTimeout(done, 50));
        }
        return false;
    }"""
    with firefox("firefox-esr", tmp_path / "profile") as browser:
        browser.goto(f"{url}/sign-in")
        browser.evaluate(f"""async () => {{
            const form = document.querySelector("#password").form;
            form.username.value = "{ada.name}";
            form.password.value = "{ada.password}";
            await fetch(form.action, {{ method: "POST", body: new URLSearchParams(new FormData(form)) }});
        }}""")
        browser.goto(f"{url}/community")
        assert browser.evaluate(wait % "'ready' in document.documentElement.dataset")
        browser.evaluate("() => { document.querySelector('.like').click(); scrollTo(0, 1e6); }")
        assert browser.evaluate(wait % "document.querySelectorAll('photo-post').length === 12")
        assert browser.evaluate(wait % "document.querySelector('.likers .count').textContent === '1'")
        browser.evaluate("() => document.querySelector('.corner summary').click()")
        assert browser.evaluate(wait % "document.querySelector('[data-place=settings]').checkVisibility()")
        browser.evaluate("() => document.querySelector('main').click()")
        assert browser.evaluate(wait % "!document.querySelector('.menu[open]')")
