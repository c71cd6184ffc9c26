"""Dates are written as the reader's browser writes them."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import speck


@pytest.mark.parametrize(
    ("locale", "zone", "texts"),
    [
        ("en-GB", "America/Los_Angeles", ["1954", "Jul 1954", "1 Jul 1954", "1 Jul 1954, 00:30"]),
        pytest.param(
            "de-DE",
            "Pacific/Auckland",
            ["1954", "Juli 1954", "01.07.1954", "01.07.1954, 00:30"],
            marks=pytest.mark.release,
        ),
    ],
)
def test_dates_follow_the_browser_and_those_of_photos_ignore_its_zone(
    visit, people, url, locale, zone, texts
):
    ada = people("ada")
    post = ada.post(speck(1))["id"]
    with visit(locale=locale, timezone_id=zone) as browser:
        page = browser.sign_in(ada, "/settings/security")
        session = page.locator("time").first
        day = session.evaluate("(time) => new Date(time.dateTime).toLocaleString([], {dateStyle: 'medium'})")
        expect(session).to_have_text(day)
        for date, text in zip(("1954", "1954-07", "1954-07-01", "1954-07-01T00:30"), texts, strict=True):
            ada.call("PATCH", f"/v1/posts/{post}", json={"date": date})
            page.goto(f"{url}/p/{post}")
            expect(page.locator(".details time")).to_have_text(text)
