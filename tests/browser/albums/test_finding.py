"""Albums in the search, and the form that reports one."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import photographs
from tests.browser.test_quality import serious_findings

pytestmark = pytest.mark.no_service_worker


def album_of(person, title):
    album = person.call("POST", "/v1/albums", json={"title": title, "text": "With the club"})["id"]
    for data in photographs()[:3]:
        photo = person.call("POST", f"/v1/albums/{album}/uploads", files={"photo": ("a.jpg", data)})
        person.published(photo["post_id"])
    return album


def test_an_album_is_found_while_typing(visit, people, url):
    album = album_of(people("ada", "Ada"), "Quarry outing")
    with visit() as browser:
        page = browser.sign_in(people("bob", "Bob"), "/explore")
        page.get_by_role("searchbox").fill("quarr")
        expect(page.locator(".album-cards a")).to_contain_text("Ada · 3 photos")
        expect(page.locator(".album-cover")).to_have_css("position", "relative")
        assert not serious_findings(page)
        page.goto(f"{url}/albums/{album}/report")
        expect(page.get_by_role("heading", name="Report an album")).to_be_visible()
        assert not serious_findings(page)
