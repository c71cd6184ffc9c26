"""A guest sends photos to an album, and its owner decides about them."""

import pytest
from playwright.sync_api import expect

from tests.browser.albums.test_adding import FILES, PATIENCE_MS, file, new_album, order
from tests.browser.conftest import PHONE
from tests.browser.test_quality import serious_findings
from tests.node.features.albums.test_uploads import CUT_SHORT

pytestmark = pytest.mark.no_service_worker


def test_a_guest_sends_photos_and_the_owner_accepts_most(visit, people):
    ada = people("ada")
    album = new_album(ada)
    with visit() as desk, visit(PHONE) as phone:
        phone.expected += ["Failed to load resource"]
        owner = desk.sign_in(ada, f"/settings/links?album={album.rpartition('/')[2]}")
        owner.get_by_label("Guests can send photos").check()
        owner.fill("#password", "sesame")
        assert not serious_findings(owner)
        owner.get_by_role("button", name="Make link").click()

        guest = phone.context.new_page()
        guest.goto(owner.input_value("#link"))
        guest.fill("[name=password]", "sesame")
        guest.get_by_role("button", name="Show photos").click()
        guest.get_by_role("link", name="Add photos").click()
        guest.wait_for_url("**/add")
        guest.get_by_label("Your name").fill("Eve")
        status = guest.locator("photo-uploader [role=status]")
        phone.context.set_offline(True)
        guest.set_input_files("#photo", [*FILES, file("cut.png", CUT_SHORT)])
        expect(status).to_contain_text("Waiting for the connection")
        phone.context.set_offline(False)
        expect(status).to_contain_text("8 photos were sent", timeout=PATIENCE_MS)
        expect(guest.locator(".upload-errors")).to_contain_text("cut.png: The file is damaged")
        assert not serious_findings(guest)
        guest.reload()
        guest.set_input_files("#photo", FILES[:1])
        expect(guest.get_by_text("Thank you!")).to_be_visible(timeout=PATIENCE_MS)
        assert not serious_findings(guest)

        owner.get_by_role("link", name="Show album").click()
        owner.wait_for_url(f"**{album}")
        assert not serious_findings(owner)
        owner.get_by_role("link", name="photos of guests are waiting").click()
        owner.wait_for_url("**/waiting")
        owner.get_by_label("Eve 3.jpg").check()
        assert not serious_findings(owner)
        owner.get_by_role("button", name="Delete").click()
        owner.locator("dialog[open]").get_by_role("button", name="Delete").click()
        owner.wait_for_url("**done=reject")
        owner.get_by_role("button", name="Select all").click()
        owner.get_by_role("button", name="Accept").click()
        owner.wait_for_url("**done=accept")
        assert order(ada, album) == "1245678"

        upload = ada.call("GET", f"/v1{album}/photos")["photos"][0]["post_id"]
        owner.goto(f"{desk.url}/p/{upload}/edit")
        expect(owner.locator(".chosen li")).to_have_count(1)
        expect(owner.locator(".chosen").get_by_role("button", name="Remove")).to_have_count(0)
        expect(owner.get_by_label("Publish captions and keywords")).to_be_hidden()
        owner.fill("#caption", "By the lake")
        owner.get_by_role("button", name="Save").click()
        owner.wait_for_url(f"**/p/{upload}")
        expect(owner.get_by_text("By the lake").first).to_be_visible()


def test_photos_for_an_album_that_is_shared_with_guests_are_in_a_later_link(visit, people):
    ada, ben = people("ada"), people("ben")
    album_id = ada.call("POST", "/v1/albums", json={"title": "Trip", "audience": "me"})["id"]
    album = f"/albums/{album_id}"
    ada.call("PUT", f"/v1{album}/contributors/{ben.id}")
    ben.call("POST", f"/v1{album}/uploads", files={"photo": ("1.jpg", FILES[0]["buffer"])})
    own = ben.call("POST", "/v1/library", files={"photo": ("2.jpg", FILES[1]["buffer"])})
    with visit() as desk, visit(PHONE) as phone:
        owner = desk.sign_in(ada, f"{album}/edit")
        owner.get_by_label("Shared with guests").check()
        assert not serious_findings(owner)
        owner.get_by_role("button", name="Save").click()
        owner.wait_for_url(f"**{album}")

        author = phone.sign_in(ben, f"{album}/add")
        expect(author.get_by_text("It is shared with guests")).to_be_in_viewport()
        expect(author.get_by_text("Of a raw file")).to_be_hidden()
        assert not serious_findings(author)
        author.set_input_files("#photo", FILES[2:4])
        author.wait_for_url(f"**{album}", timeout=PATIENCE_MS)
        author.goto(f"{phone.url}/library")
        author.locator(f"[name=photo_{own['id']}]").check()
        author.get_by_role("button", name="Add to album").click()
        author.locator("dialog[open]").get_by_role("button", name="Continue").click()
        expect(author.locator("dialog[open]")).to_contain_text("This album is shared with guests")
        with author.expect_response("**/v1/library/change"):
            author.locator("dialog[open]").get_by_role("button", name="Add to album").click()

        def expect_in_new_link(count):
            author.goto(ada.call("POST", "/v1/guest-links", json={"album_id": album_id})["url"])
            expect(author.locator(".album-about")).to_contain_text(f"{count} photos")
            expect(author.locator(".album-wall a")).to_have_count(count)

        expect_in_new_link(3)
        owner.reload()
        assert not serious_findings(owner)
        owner.get_by_role("link", name="waiting for their authors").click()
        expect(owner.locator(".person")).to_contain_text("1 photo")
        assert not serious_findings(owner)
        author.goto(phone.url + album)
        assert not serious_findings(author)
        with author.expect_navigation():
            author.get_by_role("button", name="Agree, also for later links").click()
        expect_in_new_link(4)


@pytest.mark.parametrize("when", ["during", pytest.param("after", marks=pytest.mark.release)])
def test_a_name_that_is_typed_after_choosing_files_reaches_them(visit, people, when):
    ada = people("ada")
    album = new_album(ada)
    link = ada.call("POST", "/v1/guest-links", json={"album_id": album.rpartition("/")[2], "may_add": True})
    held = []
    with visit(PHONE) as phone:
        page = phone.page()
        page.goto(f"{link['url']}/add")
        status = page.locator("photo-uploader [role=status]")
        if when == "during":
            page.route("**/uploads", lambda route: held.append(route), times=1)
        page.set_input_files("#photo", FILES[:4])
        expect(status).to_contain_text("4 photos were sent" if when == "after" else "4 of 4")
        page.get_by_label("Your name").fill("Eve")
        expect(page.get_by_text("Your photos are sent as “Eve”.")).to_be_visible()
        for route in held:
            with page.expect_response("**/name"):
                route.continue_()
        expect(status).to_contain_text("4 photos were sent")
        assert [photo["guest"] for photo in ada.call("GET", f"/v1{album}/waiting")["photos"]] == ["Eve"] * 4


def test_files_that_fail_alike_share_a_line(visit, people):
    ada = people("ada")
    with visit(PHONE) as phone:
        page = phone.sign_in(ada, f"{new_album(ada)}/add")
        page.set_input_files("#photo", [file(f"{number}.jpg", b"") for number in range(10)])
        expect(page.locator(".upload-errors p")).to_contain_text("9.jpg")
        expect(page.locator(".upload-errors p")).to_contain_text("0.jpg")
