"""A club shares the photos of an outing."""

from zipfile import ZipFile

import pytest
from PIL import Image
from playwright.sync_api import expect

from tests.browser.albums.test_adding import PATIENCE_MS, drop, file, folder_with, new_album
from tests.browser.albums.test_viewing import at_photo
from tests.browser.api_users import Newcomers, speck
from tests.browser.conftest import DESK, PHONE
from tests.browser.menus import confirm
from tests.browser.test_photographs import swipe
from tests.cli.live import running

PHOTOS = 120
ADDED_WITHIN_MS = 240_000


def photos_of(person, album):
    first = person.call("GET", f"/v1{album}/photos?limit=100")
    return first["photos"] + person.call("GET", f"/v1{album}/photos?cursor={first['next_cursor']}")["photos"]


def test_an_outing_from_a_dropped_folder_to_a_guests_download(visit, people, tmp_path):
    ada, ben, cem = people("ada"), people("ben"), people("cem")
    cem.follow(ada)
    album_id = ada.call("POST", "/v1/albums", json={"title": "Outing", "audience": "followers"})["id"]
    album = f"/albums/{album_id}"
    ada.call("PUT", f"/v1{album}/contributors/{ben.id}")
    files = {"1.jpg": speck(1), "1.nef": speck(4), "1.xmp": b"text", "2.jpg": speck(2), "3.jpg": speck(3)}
    with visit(DESK) as bens, visit(DESK) as cems, visit(PHONE) as phone:
        author = bens.sign_in(ben, f"{album}/add")
        drop(author, folder_with(tmp_path / "card", files))
        expect(author.locator("photo-uploader [role=status]")).to_contain_text(
            "3 photos", timeout=PATIENCE_MS
        )
        expect(author.locator(".upload-skipped")).to_contain_text("1 raw file was skipped")

        follower = cems.sign_in(cem, "/")
        follower.locator(".day-card").get_by_role("link", name="Outing").first.click()
        follower.wait_for_url(f"**{album}")
        follower.locator(".album-wall a").first.click()
        follower.get_by_role("button", name="0 comments").click()
        follower.get_by_label("Add a comment").fill("Fine light")
        follower.get_by_role("button", name="Send").click()
        expect(follower.locator(".viewer .comment:not(.sending)")).to_contain_text("Fine light")

        guest = phone.page()
        link = ada.call("POST", "/v1/guest-links", json={"album_id": album_id, "may_download": True})
        guest.goto(link["url"])
        expect(guest.get_by_text("This link shows no photos")).to_be_visible()
        expect(guest.locator(".album-wall a, [download]")).to_have_count(0)
        author.goto(bens.url + album)
        expect(author.get_by_role("img", name="1 comment")).to_be_visible()
        with author.expect_response("**/consent"):
            author.get_by_role("button", name="Show my photos to all of them").click()

        guest.reload()
        guest.locator(".album-wall a").nth(1).tap()
        with guest.expect_download() as download:
            guest.locator(".viewer").get_by_role("link", name="Download").tap()
        with Image.open(download.value.path()) as image:
            assert (image.format, download.value.suggested_filename) == ("JPEG", f"0002-{ben.name}.jpg")
        guest.go_back()
        guest.get_by_role("link", name="Select").tap()
        for index in (0, 2):
            guest.locator(".album-wall label").nth(index).tap()
        with guest.expect_download() as download:
            guest.get_by_role("button", name="Download").tap()
        with ZipFile(download.value.path()) as archive:
            assert archive.namelist() == [f"0001-{ben.name}.jpg", f"0003-{ben.name}.jpg"]


@pytest.mark.release
def test_120_photos_are_added_sorted_viewed_and_downloaded(visit, certificate, tmp_path):
    with running(tmp_path / "data", *certificate.settings, is_small=False, has_limits=True) as url:
        ada, ben, cem = map(Newcomers(url, certificate.trusted), ("ada", "ben", "cem"))
        album, names = new_album(ada), [f"IMG_{number}.jpg" for number in range(PHOTOS, 0, -1)]
        with visit(DESK, at=url) as desk:
            page = desk.sign_in(ada, f"{album}/add")
            with page.expect_response("**/uploads"):
                page.set_input_files("#photo", [file(name, speck(at)) for at, name in enumerate(names)])
            ben.post()
            page.wait_for_url(url + album, timeout=ADDED_WITHIN_MS)
            assert [photo["name"] for photo in photos_of(ada, album)] == names
            page.locator(".page-head .menu summary").click()
            page.get_by_role("link", name="Arrange").click()
            page.select_option("#by", "name")
            confirm(page, "Sort")
            expect(page.locator(".album-picks label").first).to_contain_text("IMG_1.jpg")
        photos = photos_of(ada, album)
        assert [photo["name"] for photo in photos] == names[::-1]
        ada.post()
        assert ada.call("GET", "/v1/users/me")["post_count"] == 1
        with visit(PHONE, at=url) as phone:
            page = phone.sign_in(cem, album)
            page.locator(".album-wall a").first.tap()
            at_photo(page, 1)
            for photo in photos[1:]:
                swipe(page, 300, 100)
                expect(page.locator(".viewer")).to_have_attribute("data-shown", photo["id"])
            with page.expect_response("**/like"):
                page.get_by_role("button", name="Like").tap()
            page.get_by_role("button", name="Close").tap()
            with page.expect_download() as download:
                page.get_by_role("link", name="Download all").tap()
            with ZipFile(download.value.path()) as archive:
                assert len(archive.namelist()) == PHOTOS and archive.testzip() is None
            while page.locator(".album-wall a").count() < PHOTOS:
                count = page.locator(".album-wall a").count()
                page.locator(".album-wall a").last.scroll_into_view_if_needed()
                expect(page.locator(".album-wall a").nth(min(count, PHOTOS - 1))).to_be_attached()
        assert ada.call("GET", f"/v1/posts/{photos[-1]['post_id']}")["like_count"] == 1
