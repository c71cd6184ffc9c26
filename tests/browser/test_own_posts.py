"""Drafts, scheduled posts, crops and other tools of the composer, and the page on which authors change a
post."""

import os
import re
from pathlib import Path

import pytest
from playwright.sync_api import expect

from node.images import probe
from tests.browser.api_users import Newcomers, photographs
from tests.browser.conftest import DESK, PHONE, on_both_devices
from tests.browser.menus import unfold
from tests.browser.test_journeys import jpeg
from tests.browser.test_quality import serious_findings
from tests.cli.live import Person, running
from tests.node.features.federation.peers import reserved_port
from tests.node.features.media.test_edits import has_red
from tests.node.features.media.test_facts import SCAN
from tests.node.images.test_more_formats import XMP, animation, halves, raw_file, saved

pytestmark = pytest.mark.no_service_worker
PICTURES = os.environ.get("HELIOGRAPH_SCREENSHOTS")  # a folder, to look at the pages


def take(page, name):
    if PICTURES:
        page.screenshot(path=Path(PICTURES) / f"{name}.png", full_page=True)


@on_both_devices
def test_a_draft_is_changed_and_published(visit, people, url, device):
    ada, bob = people("ada"), people("bob")
    name = "phone" if device is PHONE else "desk"
    with visit(device) as browser:
        page = browser.sign_in(ada, "/new")
        page.set_input_files("#files", [jpeg(0), jpeg(1)])
        page.fill("#caption", "Not yet")
        page.get_by_text("Date, photo details and license").click()
        page.fill("#date", "1954-07")
        page.select_option("#license", "CC-BY-4.0")
        take(page, f"new-{name}")
        page.get_by_role("button", name="Save as draft").click()
        page.wait_for_url(f"{url}/drafts")
        take(page, f"drafts-{name}")
        page.get_by_role("link", name="Not yet").click()
        rows = page.locator(".piece")
        expect(rows).to_have_count(2)
        rows.nth(1).get_by_label("Alt text").fill("The second")
        rows.nth(1).get_by_role("button", name="Move up").click()
        expect(rows.nth(0).get_by_label("Alt text")).to_have_value("The second")
        page.set_input_files("#files", [jpeg(2, "third.jpg")])
        rows.filter(has_text="third.jpg").get_by_label("Alt text").fill("The third")
        rows.nth(1).get_by_role("button", name="Remove").click()
        take(page, f"edit-{name}")
        page.get_by_role("button", name="Post now").click()
        page.wait_for_url(f"{url}/p/*", timeout=60_000)  # a busy machine needs long for large photos
        expect(page.locator("photo-post img")).to_have_count(2, timeout=60_000)
        take(page, f"post-{name}")
        expect(page.get_by_role("link", name="CC BY 4.0")).to_have_attribute("rel", "license")
        expect(page.get_by_text("Jul 1954")).to_be_visible()
    post = bob.call("GET", f"/v1/users/{ada.id}/photos")["photos"][0]
    assert [medium["alt"] for medium in post["media"]] == ["The second", "The third"]
    assert post["date"] == "1954-07"


@pytest.mark.release
def test_a_draft_can_be_published_before_its_time_or_deleted(visit, people, url):
    ada = people("ada")
    medium = ada.post(photographs()[0])["media"][0]["id"]
    for caption in ("One", "Two"):
        ada.call("POST", "/v1/posts", json={"media_ids": [medium], "caption": caption, "draft": True})
    with visit() as browser:
        page = browser.sign_in(ada, "/drafts")
        page.get_by_role("link", name="One").click()
        expect(page.locator(".piece")).to_have_count(1)
        page.fill("#publish_at", "2199-01-01T00:00")
        page.get_by_role("button", name="Post now").click()
        page.wait_for_url(re.compile("/p/[0-9]+$"))
        page.goto(f"{url}/drafts")
        page.get_by_role("link", name="Two").click()
        page.get_by_role("button", name="Move to trash").click()
        expect(page).to_have_url(f"{url}/drafts")
        expect(page.get_by_text("No drafts")).to_be_visible()


def save_post(page):
    page.get_by_role("button", name="Save", exact=True).click()
    page.wait_for_url(lambda address: not address.endswith("/edit"))


@pytest.mark.release
def test_the_focal_point_is_chosen_with_the_keyboard_or_a_finger(visit, people, url):
    ada = people("ada")
    post = ada.post(photographs()[0])
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, f"/p/{post['id']}/edit")
        page.get_by_role("button", name="Focal point").click()
        area = page.get_by_role("slider", name="Focal point")
        area.click(position={"x": 5, "y": 5})
        take(page, "focus-phone")
        area.press("ArrowRight")
        page.get_by_role("dialog").get_by_role("button", name="Save").click()
        expect(page.get_by_role("dialog")).to_have_count(0)
        save_post(page)
        focus = ada.call("GET", f"/v1/posts/{post['id']}")["media"][0]["focus"]
        assert focus["x"] >= 5 > focus["y"]
        page.goto(url)
        expect(page.locator(".shot")).to_have_attribute("data-y", "0")


@pytest.mark.release
def test_the_focal_point_of_a_new_photo_is_saved_with_its_post(visit, people, url):
    ada = people("ada")
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, "/new")
        page.set_input_files("#files", [jpeg(0)])
        page.get_by_role("button", name="Focal point").click()
        area = page.get_by_role("slider", name="Focal point")
        area.click(position={"x": 5, "y": 5})
        take(page, "new-focus-phone")
        page.get_by_role("dialog").get_by_role("button", name="Save").click()
        page.get_by_role("button", name="Post", exact=True).click()
        page.wait_for_url(f"{url}/")
    focus = ada.feed()[0]["media"][0]["focus"]
    assert focus["x"] < 5 and focus["y"] < 5


def test_preferences_apply_to_new_posts(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        page = browser.sign_in(ada, "/settings")
        unfold(page, "New posts")
        form = page.locator("post-preferences")
        form.get_by_label("Camera").check()
        form.get_by_label("License").select_option("CC0-1.0")
        take(page, "settings-desk")
        form.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        page.goto(f"{url}/new")
        page.get_by_text("Date, photo details and license").click()
        expect(page.locator("#license")).to_have_value("CC0-1.0")
        expect(page.get_by_label("Camera")).to_be_checked()


def file(name, data):
    return {"name": name, "mimeType": "application/octet-stream", "buffer": data}


def save(page):
    page.get_by_role("dialog").get_by_role("button", name="Save").click()
    expect(page.locator("dialog")).to_have_count(0)  # a frame after it has closed, when the focus is back


def test_an_album_with_a_cropped_photo_and_a_tagged_friend(visit, people, url):
    ada, bob = people("ada"), people("bobbin", "Bob B.")
    with visit({**DESK, "viewport": {"width": 1440, "height": 900}}) as browser:
        page = browser.sign_in(ada, "/new")
        with page.expect_request("**/v1/uploads/*"):
            page.set_input_files("#files", [jpeg(0), file("a.jpg", saved(halves(600, 400), "JPEG", xmp=XMP))])
        for text in ("title", "keywords", "alt text"):
            page.get_by_role("button", name=f"Use {text}").click()
        page.get_by_role("button", name="Crop and rotate: a.jpg").click()
        page.get_by_role("button", name="Rotate", exact=True).click()  # red is below
        page.get_by_label("Straighten").fill("2")
        corner = page.get_by_role("button", name="Lower right corner")
        corner.drag_to(page.locator(".cropper canvas"), force=True)
        corner.press("Shift+ArrowUp")
        assert serious_findings(page) == []
        save(page)
        page.get_by_role("button", name="Tag people: a.jpg").click()
        page.fill("#tag-name", bob.name)
        page.get_by_role("option", name=f"@{bob.name}").click()
        save(page)
        page.locator("#caption").press("Control+End")
        page.locator("#caption").press_sequentially(" @bobb")
        expect(page.get_by_role("option", name=bob.name)).to_be_visible()
        assert serious_findings(page) == []
        take(page, "composer-desk")
        page.keyboard.press("Enter")
        page.get_by_role("button", name="Post", exact=True).click()
        page.wait_for_url(f"{url}/")
        (post,) = ada.feed()
        cropped = post["media"][1]
        assert (post["caption"], post["edited_at"]) == (f"Field\n#green #earlyspring @{bob.name}", None)
        assert cropped["alt"] == "A green field"
        assert not has_red(bob.http.get(cropped["urls"]["large"]["jpeg"]).content)
        assert len(ada.call("GET", f"/v1/posts/{post['id']}/people")["people"]) == 1

        page.goto(f"{url}/p/{post['id']}/edit")
        page.get_by_role("button", name="Crop and rotate").nth(1).click()
        expect(page.get_by_label("Straighten")).to_have_value("2")
        page.get_by_role("button", name="Reset").click()
        save(page)
        expect(page.get_by_text("Not saved yet.")).to_be_visible()
        assert ada.feed()[0]["media"][1]["width"] == cropped["width"]
        save_post(page)
        assert ada.feed()[0]["media"][1]["width"] == 600


@pytest.mark.release
def test_a_small_preview_stops_an_author_who_posts_before_it_is_known(visit, people, url):
    ada = people("ada")
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, "/new")
        held = []
        page.route("**/v1/uploads/**", lambda route: held.append(route))
        with page.expect_request("**/v1/uploads/**"):
            page.set_input_files("#files", [file("a.dng", raw_file(probe.TIFF))])
        page.get_by_role("button", name="Post", exact=True).click()
        expect(page.get_by_text("Uploading 1 of 1")).to_be_visible()
        held[0].continue_()
        expect(page.locator(".posting")).to_contain_text("only a small preview of a.dng")
        expect(page.get_by_text("Others get only 400 × 800 pixels")).to_be_visible()
        assert not ada.feed()
        page.get_by_role("button", name="Post", exact=True).click()
        page.wait_for_url(f"{url}/")


@pytest.mark.release
def test_raw_files_and_animations_on_a_phone(visit, people, url):
    ada = people("ada")
    with visit(PHONE, color_scheme="dark") as browser:
        page = browser.sign_in(ada, "/new")
        files = [file("a.gif", animation("GIF")), jpeg(2, "b.jpg"), file("c.cr3", raw_file(probe.CR3))]
        page.set_input_files("#files", [*files, file("d.orf", raw_file(probe.ORF, 160))])
        expect(page.get_by_text("a.gif plays as a silent loop")).to_be_visible()
        expect(page.get_by_text("d.orf: This raw file has no large preview")).to_be_visible()
        expect(page.get_by_role("button", name="Crop and rotate: c.cr3")).to_be_visible()
        take(page, "composer-phone")
        page.get_by_role("button", name="Remove: d.orf").click()
        page.get_by_role("button", name="Crop and rotate: b.jpg").click()
        page.get_by_label("Shape").select_option("1:1")
        box = page.locator(".crop-box").bounding_box()
        x, y = box["x"] + box["width"] / 2, box["y"] + box["height"] / 2
        finger = page.context.new_cdp_session(page)
        for kind, points in (("Start", [{"x": x, "y": y}]), ("Move", [{"x": 0, "y": y}]), ("End", [])):
            finger.send("Input.dispatchTouchEvent", {"type": f"touch{kind}", "touchPoints": points})
        take(page, "crop-phone")
        save(page)
        page.get_by_role("button", name="Post", exact=True).click()
        page.wait_for_url(f"{url}/")
        page.get_by_role("button", name="Play").first.click()
        expect(page.locator("video-player")).to_have_attribute("data-state", "playing")
    square = ada.call("GET", f"/v1/media/{ada.feed()[0]['media'][1]['id']}")
    assert abs(square["width"] - square["height"]) <= 1 and square["edit"]["crop"]["x"] == 0


@pytest.fixture
def open_site(tmp_path):
    with reserved_port() as holder:
        data, port = tmp_path / "data", holder.getsockname()[1]
        with running(data, f"http.public_url=http://127.0.0.1:{port}", port=port) as url:
            Person(url, tmp_path / "operator").type("site", "set", "--federation", "open", "--data", data)
            yield url


@pytest.mark.release
def test_an_author_is_warned_before_a_crop_and_can_post_again(visit, open_site):
    url, offer = open_site, "Delete it on other servers and post it again"
    with visit(PHONE, at=url) as browser:
        ada = Newcomers(url)("ada")
        ada.call("GET", f"/ap/users/{ada.id}")
        local, post = ada.post(local_only="true"), ada.post()
        page = browser.sign_in(ada, f"/p/{local['id']}/edit")
        page.get_by_role("button", name="Crop and rotate").click()
        expect(page.get_by_text("Others never get what you crop away")).to_be_visible()
        expect(page.get_by_label(offer)).to_have_count(0)

        page.goto(f"{url}/p/{post['id']}/edit")
        expect(page.get_by_label(offer)).not_to_be_checked()
        page.get_by_role("button", name="Crop and rotate").click()
        expect(page.get_by_role("dialog").get_by_text("Other servers may have a copy")).to_be_visible()
        expect(page.get_by_text("Others never get what you crop away")).to_have_count(0)
        page.get_by_role("button", name="Lower right corner").press("Shift+ArrowUp")
        assert serious_findings(page) == []
        take(page, "crop-warning")
        save(page)
        expect(page.get_by_label(offer)).to_be_checked()
        with page.expect_response("**/resend") as resent:
            save_post(page)
        assert resent.value.status == 204


@pytest.mark.release
@pytest.mark.parametrize("device", [PHONE, DESK], ids=["phone", "desk"])
def test_the_details_of_each_photo_are_edited(visit, people, url, device):
    name = "phone" if device is PHONE else "desk"
    with visit(device) as browser:
        page = browser.sign_in(people("ada"), "/new")
        page.set_input_files(
            "#files", [{"name": "scan.jpg", "mimeType": "image/jpeg", "buffer": SCAN}, jpeg(1)]
        )
        page.get_by_role("button", name="Details: scan.jpg").click()
        dialog = page.get_by_role("dialog")
        save = dialog.get_by_role("button", name="Save")
        expect(page.locator("#fact-camera")).to_have_value("Scanner")
        page.fill("#fact-camera", "")
        dialog.get_by_role("button", name="Fill in from the file").click()
        expect(page.locator("#fact-camera")).to_have_value("Scanner")
        for label, text in {"Camera": "Nikon F3", "Aperture": "wide", "Film stock": "Portra 400"}.items():
            dialog.get_by_label(label, exact=True).fill(text)
            dialog.get_by_label(f"Show: {label}").check()
        dialog.get_by_label("Show: Focal length").check()
        browser.expected = ["422"]
        save.click()
        expect(dialog.get_by_role("alert")).to_contain_text("Aperture: enter a value such as f/2.8")
        take(page, f"facts-dialog-{name}")
        assert not serious_findings(page)
        page.fill("#fact-aperture", "f/2,8")
        save.click()
        page.get_by_role("button", name="Save as draft").click()
        page.wait_for_url(f"{url}/drafts")
        page.locator('a[href$="/edit"]').first.click()
        page.get_by_role("button", name="Details: Photo 2 of 2").click()
        page.fill("#fact-camera", "Nikon F3")
        page.fill("#fact-focal_length", "50mm")
        save.click()
        expect(dialog).to_have_count(0)
        take(page, f"facts-edit-{name}")
        page.locator('[data-act="release"]').click()
        expect(page.locator(".details p:has(b)")).to_have_text(
            ["All photos: Nikon F3", "Photo 1: 135 mm · f/2.8 · Portra 400", "Photo 2: 50 mm"]
        )
        take(page, f"facts-post-{name}")


@pytest.mark.release
def test_a_day_that_no_calendar_has_is_refused_in_the_dialog_of_details(visit, people):
    ada = people("ada")
    post = ada.post()
    with visit() as browser:
        page = browser.sign_in(ada, f"/p/{post['id']}/edit")
        page.get_by_role("button", name="Details: Photo").click()
        dialog = page.get_by_role("dialog")
        for day in ("2023-02-29", " 2024-13-01 18:30"):
            page.fill("#fact-taken", day)
            dialog.get_by_role("button", name="Save").click()
            expect(page.locator("#fact-taken")).to_be_focused()
            expect(dialog.get_by_role("alert")).to_contain_text("enter a value such as 1998-07-12 18:30")
        page.fill("#fact-taken", "2024-02-29 18:30")
        save(page)
        save_post(page)
        facts = ada.call("GET", f"/v1/media/{post['media'][0]['id']}")["facts"]
        assert facts["taken"].startswith("2024-02-29T18:30")
