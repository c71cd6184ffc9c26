"""Comments next to the viewer, counts on tiles, the filter by photographer, and selecting photos."""

from zipfile import ZipFile

import pytest
from playwright.sync_api import expect

from tests.browser.albums.test_viewing import album_with, at_photo
from tests.browser.api_users import speck
from tests.browser.conftest import DESK, PHONE
from tests.browser.test_quality import serious_findings

pytestmark = pytest.mark.no_service_worker


def upload(person, path, number):
    return person.call("POST", f"/v1{path}/uploads", files={"photo": ("a.jpg", speck(number))})


def comment(person, photo, text, **fields):
    return person.call("POST", f"/v1/posts/{photo['post_id']}/comments", json={"text": text, **fields})


@pytest.mark.release
def test_a_draft_and_its_refusal_stay_with_their_photo(visit, people):
    ada, ben = people("ada"), people("ben")
    path, photos = album_with(ada, [speck(1), speck(2)])
    first = comment(ada, photos[0], "First")
    with visit(DESK) as browser:
        browser.expected.append("Failed to load resource")
        page, held = browser.sign_in(ben, path), []
        field, viewer = page.get_by_label("Add a comment"), page.locator(".viewer")
        page.get_by_role("button", name="Slideshow").click()
        page.get_by_role("button", name="1 comment").click()
        page.get_by_role("button", name="Reply").click()
        page.keyboard.type("fls +-0")
        page.keyboard.press("ArrowRight")
        for name in ("Slideshow", "Like"):
            expect(viewer.get_by_label(name, exact=True)).to_have_attribute("aria-pressed", "false")
        assert not serious_findings(page)
        page.route("**/comments", lambda route: held.append(route), times=1)
        page.get_by_role("button", name="Send").click()
        viewer.get_by_label("Next photo").click()
        at_photo(page, 2)
        field.fill("Second")
        held[0].fulfill(status=503, json={"code": "unavailable"})
        expect(viewer.locator(".notice")).to_contain_text("photo 1 was not sent")
        viewer.get_by_label("Previous photo").click()
        expect(field).to_have_value("fls +-0")
        with page.expect_response("**/comments") as sent:
            page.get_by_role("button", name="Send").click()
        assert sent.value.json()["reply_to"] == first["id"]
        viewer.get_by_label("Next photo").click()
        expect(field).to_have_value("Second")
        with page.expect_response("**/comments") as sent:
            page.get_by_role("button", name="Send").click()
        assert path.endswith(sent.value.request.post_data_json["album_id"])
        for key in ("Escape", "l", "Escape"):
            page.keyboard.press(key)
        tiles = page.locator(".album-wall a")
        for index, name in ((0, "2 comments"), (1, "1 comment"), (1, "1 like")):
            expect(tiles.nth(index).get_by_role("img", name=name)).to_be_visible()
        assert not serious_findings(page)


def test_the_owner_pages_likes_reports_and_removes_comments(visit, people):
    ada, ben = people("ada"), people("ben")
    path, _ = album_with(ada, [], open=True)
    photo = upload(ben, path, 1)
    last = [comment(ben, photo, f"Number {number}") for number in range(31)][-1]
    for number in range(12):
        comment(ben, photo, f"Answer {number}", reply_to=last["id"])
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, path)
        page.locator(".album-wall a").tap()
        page.get_by_role("button", name="43 comments").tap()
        page.locator(".viewer .reply > .link").tap()
        expect(page.locator(".comment.reply")).to_have_count(12)
        page.locator(".viewer .more").tap()
        expect(page.locator(".comment")).to_have_count(43)
        row, question = page.locator(".comment").last, page.locator("dialog:not(.viewer)")
        row.locator("[data-act=like]").tap()
        expect(row).to_contain_text("1 like")
        row.get_by_role("link", name="Report").tap()
        question.get_by_label("Spam").check()
        question.get_by_role("button", name="Send report").tap()
        expect(page.locator(".viewer .notice")).to_contain_text("Your report was sent")
        for text, count in (("Number 0", 42), ("Number 29", 41)):
            page.locator(".comment", has_text=text).get_by_role("button", name="Delete").tap()
            question.get_by_role("button", name="Delete").tap()
            expect(page.get_by_role("button", name=f"{count} comments")).to_be_visible()


@pytest.mark.release
@pytest.mark.parametrize("has_scripts", [True, False])
def test_viewing_and_selecting_stay_within_the_filter(visit, people, has_scripts):
    ada, ben = people("ada"), people("ben")
    path, _ = album_with(ada, [], open=True)
    for number, person in enumerate((ada, ben, ada, ben, ada)):
        upload(person, path, number)
    link = ada.call("POST", "/v1/guest-links", json={"album_id": path.split("/")[-1], "may_download": True})
    with visit(DESK, java_script_enabled=has_scripts) as browser:
        page = browser.context.new_page()
        if has_scripts:
            page.clock.install()
        page.goto(link["url"])
        page.get_by_text("Filter by photographer").click()
        page.locator(f".album-by [href$='{ben.id}']").click()
        page.wait_for_url("**by=*")
        if has_scripts:
            page.get_by_role("button", name="Slideshow").click()
            for position in (2, 4, 2):
                at_photo(page, position)
                page.clock.run_for(5000)
            page.go_back()
        page.get_by_role("link", name="Select").click()
        page.wait_for_url("**select=1")
        page.get_by_role("checkbox").first.press(" ")
        if has_scripts:
            expect(page.locator("output")).to_have_text("1 selected")
            assert not serious_findings(page)
        (page.locator("[name=all]") if has_scripts else page.locator(".album-wall label").last).click()
        with page.expect_download() as download:
            page.get_by_role("button", name="Download").click()
        with ZipFile(download.value.path()) as archive:
            assert [name[:4] for name in archive.namelist()] == ["0002", "0004"]
