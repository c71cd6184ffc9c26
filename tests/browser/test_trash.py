"""Photos and an album go into the trash, and come back or are deleted for good."""

import pytest
from playwright.sync_api import expect

from tests.browser.albums.test_finding import album_of
from tests.browser.api_users import speck
from tests.browser.conftest import PHONE, on_both_devices
from tests.browser.menus import open_menu
from tests.browser.test_explore import PICTURES
from tests.browser.test_quality import serious_findings

pytestmark = pytest.mark.no_service_worker


def press(page, name, role="button"):
    with page.expect_navigation():
        page.get_by_role(role, name=name, exact=True).click()
    page.wait_for_selector("html[data-ready]", state="attached")


def check(page, name):
    assert not serious_findings(page)
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    for scheme in ("dark", "light") if PICTURES else ():
        page.emulate_media(color_scheme=scheme)
        page.screenshot(path=f"{PICTURES}/trash-{page.viewport_size['width']}-{name}-{scheme}.png")


@on_both_devices
def test_deleted_things_wait_in_the_trash(visit, people, url, device):
    ada = people("ada", "Ada")
    album, post = album_of(ada, "A walk along the river in May"), ada.post(caption="Dusk")["id"]
    with visit(device) as browser:
        page = browser.sign_in(ada, f"/p/{post}")
        notice, tiles = page.locator(".trash-notice"), page.locator(".album-picks label")
        open_menu(page)
        press(page, "Move post to trash")
        expect(notice.get_by_role("status")).to_be_focused()
        expect(page).to_have_url(f"{url}/@{ada.name}")
        check(page, "notice")
        press(page, "Undo")
        expect(page.get_by_text("Dusk")).to_be_visible()
        page.goto(f"{url}/p/{post}/edit")
        page.get_by_label("Caption", exact=True).fill("Not saved")
        press(page, "Move to trash")

        page.goto(f"{url}/albums/{album}")
        page.goto(url + page.locator("[data-photo]").first.get_attribute("href"))
        open_menu(page)
        check(page, "menu")
        press(page, "Move to trash")
        page.goto(f"{url}/albums/{album}/arrange")
        check(page, "arrange")
        page.goto(f"{url}/library")
        page.locator("[data-photo] input").first.click()
        page.locator(".library-actions summary").click()
        page.get_by_role("button", name="Move to trash").click()
        expect(page.locator(".library-report")).to_contain_text("1 photo is in the trash.")
        page.goto(f"{url}/albums/{album}/edit")
        press(page, "Move album to trash")
        press(page, "Show trash", "link")

        expect(tiles).to_have_count(4)
        expect(page.get_by_role("button", name="Restore")).to_be_disabled()
        page.get_by_label("Restore their guest links too").check()
        tiles.nth(0).click()
        tiles.nth(1).click()
        expect(page.locator("output")).to_have_text("2 selected")
        check(page, "page")
        press(page, "Restore")
        expect(notice).to_contain_text("2 items were restored.")
        tiles.first.click()
        press(page, "Delete for good")
        check(page, "question")
        press(page, "Delete for good")
        expect(tiles).to_have_count(1)
        press(page, "Empty trash")
        press(page, "Delete for good")
        expect(page.get_by_text("The trash is empty")).to_be_visible()
        check(page, "empty")


def test_one_photo_of_a_post_is_trashed_and_comes_back_to_its_place(visit, people, url):
    ada = people("ada", "Ada")
    post = ada.album_of([speck(number) for number in range(3)])
    with visit(PHONE) as phone:
        page = phone.sign_in(ada, "/library")
        page.locator("[data-photo] input").nth(1).click()
        page.locator(".library-actions summary").click()
        page.get_by_role("button", name="Move to trash").click()
        expect(page.get_by_role("dialog")).to_contain_text("brings the selected ones back into them")
        page.get_by_role("dialog").get_by_role("button", name="Move to trash").click()
        page.get_by_role("button", name="Undo").click()
        expect(page.locator(".library-report")).to_contain_text("1 photo was restored.")
    restored = ada.call("GET", f"/v1/posts/{post['id']}")
    assert [medium["id"] for medium in restored["media"]] == [medium["id"] for medium in post["media"]]
