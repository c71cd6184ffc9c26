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
