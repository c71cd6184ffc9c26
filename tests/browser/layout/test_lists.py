"""Photos in rows, and the way from a post to its neighbours in a list."""

import re

import pytest
from playwright.sync_api import expect

from cli.drawings import landscape
from node.http.pagination import PAGE_LIMIT
from tests.browser.api_users import speck
from tests.browser.conftest import DESK, PHONE

SIZES = [(300, 200), (200, 300), (320, 180), (180, 320), (800, 200), (200, 200), (250, 200)]


def step(page, name, post):
    page.get_by_role("link", name=f"{name} post").click()
    expect(page.locator(f".single #post-{post}")).to_be_visible()


@pytest.mark.release
def test_a_profile_shows_whole_photos_in_rows(visit, people):
    ada = people("ada")
    for size in reversed(SIZES):
        ada.post(landscape(1, size))
    for device in (PHONE, DESK):
        with visit(device, java_script_enabled=False) as browser:
            page = browser.sign_in(ada, f"/@{ada.name}")
            boxes = [image.bounding_box() for image in page.locator(".tile img").all()]
        ratios = [box["width"] / box["height"] for box in boxes]
        assert ratios == pytest.approx([width / height for width, height in SIZES], rel=0.01)
        heights = {box["y"]: box["height"] for box in boxes}
        assert 1 < len(heights) < len(SIZES)
        assert all(abs(box["height"] - heights[box["y"]]) < 1 for box in boxes)


def test_a_post_leads_to_its_neighbours_in_the_list_from_which_it_was_opened(visit, people, url):
    ada = people("ada")
    first, second, third, fourth = [ada.post(speck(number))["id"] for number in range(4)]
    for post in (second, fourth, first):
        ada.call("PUT", f"/v1/posts/{post}/save", json={})
    with visit() as browser:
        page = browser.sign_in(ada, "/saved")
        page.locator(".tile").first.click()
        step(page, "Next", fourth)
        page.reload()
        page.locator("#say").press("ArrowLeft")  # moves only the caret
        page.locator("main").press("ArrowRight")
        page.wait_for_url(f"{url}/p/{second}")
        expect(page.get_by_role("link", name="Previous post")).to_be_visible()
        expect(page.get_by_role("link", name="Next post")).to_have_count(0)

        profile = browser.page()
        profile.goto(f"{url}/@{ada.name}")
        with browser.context.expect_page() as opened:
            profile.locator(".tile").first.click(button="middle")
        step(opened.value, "Next", third)
        step(page, "Previous", fourth)  # each tab keeps its list

        browser.expected = ["404"]
        ada.call("DELETE", f"/v1/posts/{second}")
        opened.value.get_by_role("link", name="Next post").click()
        expect(opened.value.locator(".problem-page")).to_be_visible()
        step(opened.value, "Next", first)

        page.goto(f"{url}/p/{first}")
        expect(page.locator(".post-steps a")).to_have_text([f"All posts by {ada.name}"])


@pytest.mark.release
def test_the_next_post_may_be_on_a_page_that_the_list_has_not_loaded(visit, people, url):
    ada = people("ada")
    posts = [ada.post(speck(number))["id"] for number in range(PAGE_LIMIT + 1)]
    with visit(service_workers="block") as browser:
        browser.expected = ["ERR_FAILED"]
        browser.context.route(re.compile("/v1/.*cursor="), lambda route: route.abort())
        page = browser.sign_in(ada)
        for path, selector in ((f"/@{ada.name}", ".tile"), ("/", ".when")):
            page.goto(url + path)
            shown = page.locator(selector).count()
            page.locator(selector).last.click()
            step(page, "Next", posts[-shown - 1])
