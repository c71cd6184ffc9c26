"""Somebody without an account adds photos to an album, on a phone, and its author downloads all."""

import zipfile

from playwright.sync_api import expect

from tests.browser.api_users import photographs
from tests.browser.conftest import PHONE
from tests.browser.menus import open_menu
from tests.browser.test_quality import serious_findings

SECRET = "kites and cake"


def added(author, post):
    return author.call("GET", f"/v1/posts/{post['id']}/guest-photos")["photos"]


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
