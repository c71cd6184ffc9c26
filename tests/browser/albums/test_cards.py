"""The cards of albums in feeds."""

import pytest
from playwright.sync_api import expect

from tests.browser.albums.test_adding import new_album
from tests.browser.api_users import speck
from tests.browser.conftest import PHONE
from tests.browser.test_quality import serious_findings

pytestmark = pytest.mark.no_service_worker

DESCRIBE = """(card) => [card.clientHeight, ...[...card.querySelectorAll(":not(time)")].map(
    (part) => [
        part.tagName, part.className, part.href, part.alt, part.src?.split("?")[0],
        part.childElementCount || part.textContent,
    ],
)]"""


def test_a_card_is_the_same_on_the_first_page_and_on_later_ones(visit, people):
    ada, ben = people("ada"), people("ben")
    ben.call("POST", "/v1/follows", json={"followed_id": ada.id})
    album = new_album(ada)
    for number in range(3):
        photo = ada.call("POST", f"/v1{album}/uploads", files={"photo": speck(number)})
    with visit(PHONE) as phone:
        page = phone.sign_in(ben)
        card = page.locator(".day-card")
        expect(card.locator(".frame img")).to_have_count(3)
        from_server = card.evaluate(DESCRIBE)
        assert not serious_findings(page)
        page.keyboard.press("j")
        expect(card).to_be_focused()
        for _ in range(11):
            ada.post()
        page.reload()
        page.locator(".rest").scroll_into_view_if_needed()
        expect(page.locator(".posts > :nth-child(12)")).to_have_class("post day-card")
        assert card.evaluate(DESCRIBE) == from_server
        card.locator(".frame a").last.tap()
        page.wait_for_url(f"**{album}/{photo['id']}")
        page.go_back()
        expect(card).to_be_in_viewport()
