"""Somebody new finds a person through search and a hashtag."""

import os

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import photographs
from tests.browser.conftest import PHONE, on_both_devices

pytestmark = pytest.mark.no_service_worker
PICTURES = os.environ.get("HELIOGRAPH_PICTURES", "")  # a folder for pictures of the pages


def look(page, name):
    if PICTURES:
        page.screenshot(path=f"{PICTURES}/{name}.png")


@pytest.mark.release
def test_a_search_keeps_its_year_while_typing(visit, people):
    ada = people("ada")
    for image, date in zip(photographs(), ("2019-07-12", "2024-07-12"), strict=False):
        ada.post(image, caption=f"Schleuse {ada.name}", date=date)
    with visit(PHONE) as browser:
        page = browser.sign_in(ada)
        page.get_by_role("navigation").get_by_role("link", name="Explore").click()
        field, tiles = page.get_by_role("searchbox"), page.locator(".found a.tile")
        field.fill(f"schleuse {ada.name}")
        expect(tiles).to_have_count(2)
        page.get_by_role("spinbutton").fill("2020")
        page.get_by_role("spinbutton").press("Enter")
        expect(tiles).to_have_count(1)
        page.wait_for_load_state()
        field.fill(f"{ada.name} schleuse")
        expect(page.get_by_role("status")).to_have_text("1 result")
        look(page, "search-year")


@on_both_devices
def test_results_appear_while_typing(visit, people, device):
    size = "phone" if device is PHONE else "desk"
    ada, bob = people("ada", "Ada Lovelace"), people("bob")
    for number, image in enumerate(photographs()[:3]):
        ada.post(image, caption=f"Leuchtturm {number} in München #leuchtturm #meer")
    with visit(device) as browser:
        page = browser.sign_in(bob)
        page.get_by_role("navigation").get_by_role("link", name="Explore").click()
        field = page.get_by_role("searchbox")
        expect(page.get_by_role("heading", name="Explore")).to_be_visible()
        look(page, f"explore-{size}")
        field.press_sequentially(ada.name)
        result = page.locator(".people a.who").first
        expect(result).to_contain_text("Ada Lovelace")
        field.press("ArrowDown")
        expect(result).to_be_focused()
        page.keyboard.press("Escape")
        expect(field).to_be_focused()
        field.fill("leuchttrum")  # with a typing error
        expect(page.locator(".found a.tile").nth(2)).to_be_visible()
        look(page, f"search-{size}")
        page.locator(".found .tags a").first.click()
        expect(page.get_by_role("heading", name="#leuchtturm")).to_be_visible()
        look(page, f"tag-{size}")
        page.get_by_role("button", name="Follow #leuchtturm").click()
        expect(page.get_by_role("button", name="Unfollow #leuchtturm")).to_be_visible()
