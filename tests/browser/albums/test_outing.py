"""A club shares the photos of an outing, on a node with the default limits."""

from zipfile import ZipFile

from playwright.sync_api import expect

from tests.browser.albums.test_adding import file, new_album
from tests.browser.albums.test_viewing import at_photo
from tests.browser.api_users import Newcomers, speck
from tests.browser.conftest import DESK, PHONE
from tests.browser.test_photographs import swipe
from tests.cli.live import running

PHOTOS = 120
ADDED_WITHIN_MS = 240_000


def photos_of(person, album):
    first = person.call("GET", f"/v1{album}/photos?limit=100")
    return first["photos"] + person.call("GET", f"/v1{album}/photos?cursor={first['next_cursor']}")["photos"]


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
            page.get_by_role("link", name="Arrange").click()
            page.select_option("#by", "name")
            page.get_by_role("button", name="Sort").click()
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
