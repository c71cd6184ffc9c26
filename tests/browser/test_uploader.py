"""The uploader, and the library as its picker, for posts, stories, albums and entries."""

import pytest
from playwright.sync_api import expect

from tests.browser.albums.test_adding import FILES, UPLOADS, new_album, order
from tests.browser.api_users import speck
from tests.browser.conftest import PHONE, on_both_devices
from tests.browser.test_quality import serious_findings

pytestmark = pytest.mark.no_service_worker


def open_picker(page):
    page.get_by_role("link", name="Choose from your photos").press("Enter")
    return page.get_by_role("dialog")


def new_contest(person):
    terms = {"theme": "Water", "deadline": "2099-01-01T12:00:00Z"}
    return f"/contests/{person.call('POST', '/v1/contests', json=terms)['id']}"


@on_both_devices
def test_the_picker_keeps_its_ticks_and_a_post_brings_nothing_along(visit, people, device):
    ada = people("ada")
    names = ("Heron", "Stork", "Crane")
    posts = [ada.post(speck(at), caption=name, audience="me") for at, name in enumerate(names)]
    with visit(device) as browser:
        page = browser.sign_in(ada, "/new")
        page.route(
            "**/v1/library?*", lambda route: route.continue_(url=route.request.url.replace("=48", "=2"))
        )
        picker = open_picker(page)
        picker.get_by_role("checkbox", name="Crane").press("Space")
        picker.get_by_role("button", name="Show more").press("Enter")
        expect(picker.get_by_role("checkbox", name="Heron")).to_be_focused()
        page.keyboard.press("Space")
        picker.get_by_role("searchbox").fill("crane")
        expect(picker.get_by_role("checkbox")).to_have_count(1)
        expect(picker.get_by_role("checkbox")).to_be_checked()
        assert not serious_findings(page)
        picker.get_by_role("checkbox").press("Enter")
        expect(page.get_by_role("link", name="Choose from your photos")).to_be_focused()
        page.set_input_files("#files", FILES[0])
        expect(page.locator(".piece")).to_have_count(3)
        page.get_by_label("Alt text").first.fill("A crane")
        with page.expect_navigation():
            page.get_by_role("button", name="Post", exact=True).click()
    post = ada.call("GET", f"/v1/users/{ada.id}/photos")["photos"][0]
    assert [medium["id"] for medium in post["media"][:2]] == [posts[at]["media"][0]["id"] for at in (2, 0)]
    assert (post["caption"], post["show_facts"], post["media"][0]["alt"]) == ("", [], "A crane")


def test_a_photo_gets_into_an_album_a_story_and_a_contest(visit, people, url):
    ada = people("ada")
    post, album, contest = ada.post(caption="Heron", audience="me"), new_album(ada), new_contest(ada)
    with visit(PHONE) as phone:
        page = phone.sign_in(ada, f"{album}/add")
        picker = open_picker(page)
        picker.get_by_role("checkbox", name="Heron").check()
        picker.get_by_role("button", name="Add", exact=True).click()
        expect(picker.get_by_role("alert")).to_contain_text("more people will see 1")
        picker.get_by_role("button", name="Add anyway").click()
        page.wait_for_url(f"**{album}")
        assert ada.call("GET", f"/v1{album}")["photo_count"] == 1

        page.goto(f"{url}/stories/new")
        open_picker(page).get_by_role("radio").press("Enter")
        page.get_by_role("button", name="Crop and rotate").click()
        page.get_by_role("dialog").get_by_role("button", name="Cancel").click()
        with page.expect_navigation():
            page.get_by_role("button", name="Post", exact=True).click()
        [story] = ada.call("GET", f"/v1/users/{ada.id}/stories")["stories"]
        assert story["media"]["id"] != post["media"][0]["id"]

        page.goto(f"{url}/p/{post['id']}")
        page.locator(".post-menu summary").click()
        page.get_by_role("link", name="Enter in a contest").click()
        page.locator(f"[formaction='{contest}/enter']").click()
        expect(page.locator(".upload-previews button")).to_be_visible()
        page.fill("#title", "Waiting")
        assert not serious_findings(page)
        page.get_by_role("button", name="Enter this photo").click()
        page.wait_for_url(f"**{contest}")
    assert len(ada.call("GET", "/v1/library")["photos"]) == 1


def test_failed_uploads_are_sent_again_without_choosing_them_again(visit, people, url):
    ada = people("ada")
    album, contest = new_album(ada), new_contest(ada)
    with visit(PHONE) as phone:
        phone.expected += ["Failed to load resource"]
        page = phone.sign_in(ada, f"{contest}/enter")
        errors, retry = page.locator(".upload-errors"), page.get_by_role("button", name="Try again")
        page.fill("#title", "Rain")
        page.set_input_files("#photo", {**FILES[0], "buffer": b"a text"})
        page.press("#title", "Enter")
        expect(errors).to_contain_text("This file isn’t")
        page.set_input_files("#photo", FILES[0])
        expect(page.locator(".upload-previews img")).to_have_count(1)
        page.route("**/enter", lambda route: route.abort(), times=1)
        page.press("#title", "Enter")
        retry.click()
        page.wait_for_url(f"**{contest}")
        assert [entry["title"] for entry in ada.call("GET", f"/v1{contest}/entries")["entries"]] == ["Rain"]

        page.goto(f"{url}{album}/add")
        page.route(UPLOADS, lambda route: route.fulfill(status=507, json={"code": "storage_full"}), times=1)
        page.set_input_files("#photo", FILES[:2])
        expect(page.locator("photo-uploader [role=status]")).to_have_text("1 photo was added.")
        retry.click()
        page.wait_for_url(f"**{album}")
    assert order(ada, album) == "12"
