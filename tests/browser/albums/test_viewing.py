"""The viewer of albums, its slideshow, and the page of a photo."""

import pytest
from playwright.sync_api import expect

from cli.drawings import landscape
from node.features.albums.album_html import FIRST_PHOTOS
from tests.browser.api_users import speck
from tests.browser.conftest import DESK, PHONE
from tests.browser.test_photographs import MADE_MS, swipe
from tests.browser.test_quality import BEFORE_PHOTO_BYTES_MAX, loaded_before_photos, serious_findings

pytestmark = pytest.mark.no_service_worker


def album_with(owner, pictures, **choices):
    """Return the path of a new album, and its photos."""
    path = f"/albums/{owner.call('POST', '/v1/albums', json={'title': 'Walk', **choices})['id']}"
    files = [{"photo": (f"{number}.jpg", data, "image/jpeg")} for number, data in enumerate(pictures)]
    return path, [owner.call("POST", f"/v1{path}/uploads", files=file) for file in files]


def at_photo(page, position):
    expect(page.locator(".viewer [role=status]")).to_contain_text(f"{position} of ")


def test_keys_lead_through_the_photos_in_their_full_size(visit, people):
    ada, ben = people("ada"), people("ben")
    ben.follow(ada)
    path, photos = album_with(ada, [speck(1), landscape(0, (2400, 900)), speck(2)], audience="followers")
    with visit(DESK) as browser:
        page = browser.sign_in(ben, path)
        page.locator(".album-wall a").first.click()
        at_photo(page, 1)
        page.keyboard.press("ArrowRight")
        at_photo(page, 2)
        page.keyboard.press("Enter")
        expect(page.locator(".stage img:not(.coming)")).to_have_js_property(
            "naturalWidth", 2400, timeout=MADE_MS
        )
        with page.expect_response("**/like"):
            page.keyboard.press("l")
        assert not serious_findings(page)
        page.get_by_role("link", name="Details and actions").click()
        page.wait_for_url(f"**/{photos[1]['id']}")
        page.wait_for_selector("post-comments:defined")
        expect(page.locator("photo-post .like")).to_have_attribute("aria-pressed", "true")
        page.fill("#say", "Fine light")
        with page.expect_response("**/comments") as sent:
            page.get_by_role("button", name="Send").click()
        assert path.endswith(sent.value.json()["album_id"])
        expect(page.locator(".comment:not(.sending)")).to_contain_text("Fine light")
        assert not serious_findings(page)
        page.locator(".expand").click()
        page.locator(".viewer").get_by_role("button", name="1 comment").click()
        page.fill("#album-say", "And colours")
        page.keyboard.press("Control+Enter")
        expect(page.locator(".viewer .comment:not(.sending)")).to_have_count(2)
        with page.expect_event("load"):
            page.get_by_role("button", name="Close").click()
        expect(page.locator("post-comments .comment")).to_have_count(2)
        page.locator(".expand").click()
        at_photo(page, 2)
        page.keyboard.press("ArrowRight")
        at_photo(page, 3)
        page.keyboard.press("Escape")
        page.wait_for_url(f"**/{photos[2]['id']}")


@pytest.mark.release
def test_a_slideshow_fills_the_screen_follows_the_album_and_begins_again(visit, people, url):
    ada = people("ada")
    path, photos = album_with(ada, [speck(1), speck(2)])
    with visit(DESK) as browser:
        page = browser.page()
        page.clock.install(time=0)
        page.goto(url + path)
        page.clock.pause_at(3600)
        page.get_by_role("button", name="Slideshow").click()
        expect(page.get_by_role("button", name="Full screen", exact=True)).to_have_attribute(
            "aria-pressed", "true"
        )
        photos.append(ada.call("POST", f"/v1{path}/uploads", files={"photo": ("late.jpg", speck(3))}))
        for photo in (*photos[1:], photos[0]):
            page.clock.run_for(5000)
            expect(page.locator(".viewer.idle")).to_have_attribute("data-shown", photo["id"])
        ada.call("POST", f"/v1{path}/remove", json={"photo_ids": [photo["id"] for photo in photos[:2]]})
        browser.expected.append("404")
        page.clock.fast_forward(61_000)  # the slide that was requested ahead is too old by then
        expect(page.locator(".viewer")).to_have_attribute("data-shown", photos[2]["id"])
        page.keyboard.press(" ")
        expect(page.locator(".viewer").get_by_label("Slideshow")).to_have_attribute("aria-pressed", "false")
        page.get_by_role("button", name="Close").click()
        expect(page.locator(":fullscreen, .viewer")).to_have_count(0)


@pytest.mark.release
def test_a_guest_swipes(visit, people, url):
    ada = people("ada")
    path, photos = album_with(ada, [speck(1), speck(2)], audience="me")
    ada.call("PATCH", f"/v1/posts/{photos[1]['post_id']}", json={"caption": "<b>Bridge</b>"})
    link = ada.call("POST", "/v1/guest-links", json={"album_id": path.split("/")[-1]})["url"]
    with visit(PHONE) as browser:
        page = browser.page()
        page.goto(link if link.startswith("http") else url + link)
        page.locator(".album-wall a").first.tap()
        at_photo(page, 1)
        swipe(page, 300, 100)
        at_photo(page, 2)
        expect(page.locator(".viewer footer")).to_contain_text("<b>Bridge</b>")
        expect(page.locator(".viewer .like")).to_have_count(0)
        assert not serious_findings(page)
        page.go_back()
        expect(page.locator(".viewer")).to_have_count(0)
        expect(page.locator(".album-wall a").last).to_be_focused()


@pytest.mark.release
def test_a_caption_is_written_within_the_album(visit, people):
    ada = people("ada")
    path, [photo] = album_with(ada, [speck(1)])
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, f"{path}/{photo['id']}")
        page.get_by_role("link", name="Add a caption").click()
        page.get_by_role("textbox", name="Add a caption").fill("The #bridge")
        page.get_by_role("dialog").get_by_role("button", name="Save").click()
        expect(page.locator(".album-bar + .single .caption")).to_have_text("The #bridge")
        page.goto(f"{browser.url}/p/{photo['post_id']}")
        expect(page.get_by_role("link", name="Walk")).to_have_attribute("href", path)
        assert not serious_findings(page)


def test_few_bytes_are_loaded_before_the_first_photo(visit, people):
    ada = people("ada")
    path, photos = album_with(ada, [landscape(seed, (700, 400)) for seed in range(FIRST_PHOTOS + 1)])
    for page in (path, f"{path}/{photos[0]['id']}"):
        assert sum(loaded_before_photos(visit, ada, page).values()) <= BEFORE_PHOTO_BYTES_MAX
