"""Videos in albums: the upload page, the viewer, the slideshow and their own pages."""

import pytest
from playwright.sync_api import expect

from tests.browser.albums.test_adding import FILES, PATIENCE_MS, UPLOADS, file, new_album
from tests.browser.conftest import PHONE
from tests.browser.test_quality import serious_findings
from tests.node.features.video.sample_videos import video

pytestmark = pytest.mark.no_service_worker


def expect_playing(page, within):
    expect(page.locator(f"{within} video-player")).to_have_attribute(
        "data-state", "playing", timeout=PATIENCE_MS
    )


@pytest.mark.parametrize("reader", ["member", pytest.param("guest", marks=pytest.mark.release)])
def test_a_video_plays_in_the_viewer_the_slideshow_and_on_its_page(visit, people, tmp_path, reader):
    ada = people("ada")
    album = new_album(ada)
    clip = file("clip.mp4", video(tmp_path / "clip.mp4", seconds=6).read_bytes())
    link = ada.call("POST", "/v1/guest-links", json={"album_id": album.rpartition("/")[2], "may_add": True})
    with visit(PHONE) as phone:
        page = phone.sign_in(ada, f"{album}/add")
        page.set_input_files("#photo", [clip, FILES[0]])
        page.wait_for_url(f"**{album}", timeout=PATIENCE_MS)
        if reader == "guest":
            phone.forget_session()
            page.goto(f"{link['url']}/add")
            page.set_input_files("#photo", [clip])
            expect(page.locator(".upload-errors")).to_contain_text("Guests can send only photos")
            page.goto(link["url"])
        tile, position = page.locator(".album-wall a:has(.album-length)"), page.locator("dialog header p")
        tile.click()
        expect(position).to_have_text("1 of 2")
        page.keyboard.press("Enter")
        expect_playing(page, "dialog")
        assert not serious_findings(page)
        page.keyboard.press("ArrowRight")
        expect(page.locator("video-player")).to_have_count(0)
        page.keyboard.press("Escape")
        expect(page.locator(".album-wall a").last).to_be_focused()

        page.evaluate("addEventListener('ended', () => (window.hasEnded = true), true)")
        page.get_by_role("button", name="Slideshow").click()
        expect(position).to_have_text("2 of 2", timeout=PATIENCE_MS)
        assert page.evaluate("window.hasEnded")

        page.goto(tile.evaluate("tile => tile.href"))
        page.locator("video-player .start").click()
        expect_playing(page, "main")


@pytest.mark.release
def test_a_video_that_is_still_processed_is_not_sent_again(visit, people, tmp_path):
    ada = people("ada")
    album, clip = new_album(ada), video(tmp_path / "clip.mp4")
    sent = ada.call("POST", f"/v1{album}/uploads", files={"photo": ("clip.mp4", clip.read_bytes())})
    with visit() as desk:
        page = desk.sign_in(ada, f"{album}/add")
        page.route(UPLOADS, lambda route: route.fulfill(status=201, json=sent | {"state": "processing"}))
        page.set_input_files("#photo", clip)
        page.wait_for_url(f"**{album}", timeout=PATIENCE_MS)
