"""An author publishes the keywords of a file, and replaces the file from the post's edit page."""

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import PHONE
from tests.browser.test_explore import PICTURES
from tests.browser.test_quality import serious_findings
from tests.browser.test_trash import press
from tests.node.features.posts.test_file_texts import described

pytestmark = pytest.mark.no_service_worker


def check(page, name):
    assert not serious_findings(page)
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    if PICTURES:
        page.screenshot(path=f"{PICTURES}/replacing-{name}.png", full_page=True)


def test_a_new_edit_and_its_keywords(visit, people):
    ada = people("ada", "Ada")
    post = ada.post(caption="Dusk")["id"]
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, f"/p/{post}/edit")
        press(page, "Replace the file", "link")
        file = {"name": "dusk-2.jpg", "mimeType": "image/jpeg", "buffer": described()}
        page.get_by_label("New edit").set_input_files(file)
        press(page, "Replace the file")
        expect(page.get_by_text("The photo has its new file.")).to_be_visible()
        check(page, "form")
        page.goto(page.url.partition("/library")[0] + f"/p/{post}/edit")
        expect(page.locator(".chosen li")).to_have_count(1)
        page.get_by_label("Publish captions and keywords from the files").check()
        check(page, "edit")
        press(page, "Save")
        expect(page.get_by_role("link", name="viaduct")).to_be_visible()
        check(page, "post")


def test_a_file_with_another_frame_is_cropped_before_it_is_shown(visit, people):
    ada = people("ada", "Ada")
    path = f"/v1/media/{ada.post()['media'][0]['id']}"
    ada.call("PUT", f"{path}/edit", json={"crop": {"x": 0, "y": 0, "width": 0.5, "height": 1}})
    file = {"name": "dusk-2.jpg", "mimeType": "image/jpeg", "buffer": described()}
    with visit(PHONE) as browser:
        page = browser.sign_in(ada, f"/library/{path.rpartition('/')[2]}/replace")
        browser.expected.append("422")
        page.get_by_label("New edit").set_input_files(file)
        press(page, "Replace the file")
        expect(page.get_by_role("alert")).to_contain_text("has another frame")
        check(page, "other-frame")
        page.get_by_label("New edit").set_input_files(file)
        page.get_by_role("button", name="Crop, then replace").click()
        page.get_by_label("Shape").select_option("1:1")
        check(page, "crop")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("The photo has its new file.")).to_be_visible()
    assert ada.call("GET", path)["edit"]["crop"]["width"] == pytest.approx(2 / 3, abs=0.01)
