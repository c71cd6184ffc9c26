"""Guests and contributors add photos to the posts and albums of others, on a phone."""

import zipfile

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import photographs
from tests.browser.conftest import PHONE
from tests.browser.menus import open_menu
from tests.browser.test_quality import serious_findings

pytestmark = pytest.mark.no_service_worker

SECRET = "kites and cake"


def added(author, post):
    return author.call("GET", f"/v1/posts/{post['id']}/guest-photos")["photos"]


@pytest.mark.release
def test_a_guest_adds_photos_to_an_album_and_its_author_downloads_all(visit, people, url, tmp_path):
    ada = people("ada", "Ada L.")
    post = ada.album(2, caption="Summer party")
    with visit(PHONE) as phone, visit(PHONE) as other:
        author, guest = phone.sign_in(ada), other.page()
        other.expected = ["status of 403"]
        author.goto(f"{url}/p/{post['id']}")
        open_menu(author)
        author.get_by_role("link", name="Links for guests").click()
        author.fill("#password", SECRET)
        author.get_by_label("Guests can add photos").check()
        assert not serious_findings(author)
        author.get_by_role("button", name="Make link").click()
        link = author.get_by_label("Copy link").input_value()
        assert not serious_findings(author)

        guest.goto(link)
        guest.fill("#password", "a guess")
        guest.get_by_role("button", name="Show photos").click()
        expect(guest.get_by_text("This password is wrong.")).to_be_visible()
        assert not serious_findings(guest)
        guest.fill("#password", SECRET)
        guest.get_by_role("button", name="Show photos").click()
        expect(guest.get_by_text("Summer party")).to_be_visible()
        guest.get_by_label("Your name").fill("Aunt Eve")
        files = [
            {"name": f"{number}.jpg", "mimeType": "image/jpeg", "buffer": photographs()[number]}
            for number in (2, 3)
        ]
        guest.set_input_files("#photo", files)
        guest.get_by_role("button", name="Add photos").click()
        expect(guest.get_by_text("2 photos were added")).to_be_visible()
        expect(guest.get_by_text("Aunt Eve", exact=True)).to_have_count(2)
        while any(one["state"] != "shown" for one in added(ada, post)):
            guest.wait_for_timeout(100)
        guest.reload()
        expect(guest.get_by_alt_text("Photo by Aunt Eve")).to_have_count(2)
        assert not serious_findings(guest)

        author.goto(f"{url}/p/{post['id']}")
        expect(author.get_by_text("Aunt Eve", exact=True)).to_have_count(2)
        assert not serious_findings(author)
        open_menu(author)
        with author.expect_download() as started:
            author.get_by_role("link", name="Download all").click()
        started.value.save_as(tmp_path / "all.zip")
        with zipfile.ZipFile(tmp_path / "all.zip") as found:
            assert sorted(map(found.read, found.namelist())) == sorted(photographs()[:4])


def test_a_contributor_uploads_photos_and_the_owner_arranges_them(visit, people, url):
    ada, ben = people("ada", "Ada L."), people("ben", "Ben Okri")
    ben.post(caption="From before")
    with visit({"viewport": {"width": 1440, "height": 900}}) as desk, visit(PHONE) as phone:
        phone.expected = ["status of 415"]
        owner = desk.sign_in(ada, "/albums/new")
        owner.get_by_label("Title").fill("Harbour walk")
        owner.get_by_label("Description").fill("Everything from Saturday morning.")
        owner.get_by_role("button", name="Make album").click()
        owner.get_by_role("link", name="Invite contributors").click()
        owner.get_by_label("Add people").fill(ben.name)
        with owner.expect_navigation():
            owner.get_by_role("button", name="Invite").click()
        expect(owner.get_by_text("Ben Okri", exact=True)).to_be_visible()
        assert not serious_findings(owner)

        page = phone.sign_in(ben, "/notifications")
        page.get_by_role("link", name="invited you to an album").click()
        page.get_by_role("link", name="Add photos").click()
        files = [
            {"name": f"{number}.jpg", "mimeType": "image/jpeg", "buffer": photographs()[number]}
            for number in range(4)
        ]
        page.set_input_files(
            "#photo", [*files, {"name": "notes.jpg", "mimeType": "image/jpeg", "buffer": b"a"}]
        )
        expect(page.get_by_text("4 photos were added")).to_be_visible(timeout=60_000)
        expect(page.locator(".upload-errors")).to_contain_text("notes.jpg: ")
        assert not serious_findings(page)
        page.get_by_role("link", name="Choose from your photos").click()
        page.get_by_role("checkbox", name="From before").check()
        page.get_by_role("button", name="Add", exact=True).click()
        expect(page.get_by_text("5 photos were added")).to_be_visible()
        page.get_by_role("link", name="Show album").click()
        expect(page.locator(".album-wall a")).to_have_count(5)
        path = f"/v1{page.url.removeprefix(url)}/photos"
        while any(photo["state"] != "shown" for photo in ada.call("GET", path)["photos"]):
            page.wait_for_timeout(100)
        assert not serious_findings(page)

        owner.goto(page.url)
        owner.locator(".album-wall a").first.click()
        expect(owner.get_by_text("1 of 5")).to_be_visible()
        owner.keyboard.press("ArrowRight")
        expect(owner.get_by_text("2 of 5")).to_be_visible()
        second = f"photo_{owner.locator('.viewer').get_attribute('data-shown')}"
        owner.goto(f"{page.url}/arrange")
        owner.check(f"[name={second}]")
        owner.get_by_label("Position in the album").fill("5")
        owner.get_by_role("button", name="Move", exact=True).click()
        expect(owner.locator(".album-picks input").last).to_have_attribute("name", second)
        assert not serious_findings(owner)
        page.goto(f"{url}/albums")
        assert not serious_findings(page)


def test_a_guest_link_leaves_no_trace_in_local_storage(visit, people, url):
    ada = people("ada", "Ada L.")
    ada.album(1, caption="Summer party")
    link = ada.call("POST", "/v1/guest-links", json={})["url"]
    with visit(PHONE) as phone:
        guest = phone.page()
        guest.goto(link)
        guest.evaluate(
            "localStorage.setItem('heliograph-list-null', JSON.stringify({address: location.href}))"
        )
        guest.reload()  # deletes what an earlier version has stored
        guest.locator("a.tile").click()
        expect(guest.get_by_text("Summer party")).to_be_visible()
        assert "shared" not in guest.evaluate("JSON.stringify(localStorage)")
