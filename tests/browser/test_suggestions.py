"""A new user finds people to follow, and chooses the order of the feed."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import speck
from tests.browser.conftest import PHONE
from tests.browser.menus import open_menu
from tests.browser.test_quality import serious_findings

pytestmark = pytest.mark.no_service_worker
FOLLOWED = 5


def test_a_new_user_follows_five_people_and_ranks_the_feed(visit, people, url):
    authors = [people(name) for name in ("ann", "ben", "cem", "dua", "eli")]
    for number in range(2 * FOLLOWED + 1):
        authors[number % FOLLOWED].post(speck(number), caption=f"No. {number}")
    name = people("host").name + "_new"
    with visit(PHONE) as browser:
        page = browser.page()
        page.goto(f"{url}/sign-up")
        page.fill("#username", name)
        page.fill("#password", "correct horse battery")
        page.get_by_role("button", name="Sign up").click()
        expect(page.get_by_role("heading", name="Whose photos do you like?")).to_be_visible()
        assert not serious_findings(page)
        cards = page.locator(".suggestions > li")
        for author in authors:
            card = cards.filter(has=page.locator(f'a[href="/@{author.name}"]'))
            expect(card.locator(".tile").first).to_be_visible()
            card.get_by_role("button", name="Follow").click()
            expect(card.get_by_role("button", name="Following")).to_be_enabled()
        page.get_by_role("link", name="Show my feed").click()
        expect(page.locator("photo-post")).to_have_count(10)
        page.get_by_role("button", name="Like", exact=True).last.click()
        open_menu(page, "Order of the feed")
        page.get_by_role("button", name="Most relevant first").click()
        page.wait_for_selector("[value=ranked][aria-current]", state="attached")
        open_menu(page, "Order of the feed")
        expect(page.get_by_role("button", name="Most relevant first")).to_have_attribute(
            "aria-current", "true"
        )
        page.get_by_role("link", name="Why is this here?").first.click()
        expect(page.get_by_text("photos: 6 hours newer.")).to_be_visible()
        assert not serious_findings(page)
        page.goto(f"{url}/explore")
        expect(page.get_by_role("heading", name="Explore")).to_be_visible()
        assert not serious_findings(page)
        page.get_by_role("link", name="Popular photos").click()
        expect(page.locator(".tile").first).to_be_visible()
        assert not serious_findings(page)
