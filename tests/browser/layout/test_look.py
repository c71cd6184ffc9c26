"""A site with its own logos and accent, in both themes."""

import json

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import PHONE, on_both_devices
from tests.browser.test_admin import fill_account
from tests.browser.test_own_posts import take
from tests.browser.test_quality import serious_findings
from tests.cli.live import Person, running
from tests.node.features.site.test_look import lettering

pytestmark = pytest.mark.no_service_worker
NAME = "Riverside Rowing Club"
ACCENTS = {"light": "rgb(107, 107, 0)", "dark": "rgb(255, 255, 0)"}


def choose(page, field, data):
    page.set_input_files(field, {"name": "logo.png", "mimeType": "image/png", "buffer": data})


@on_both_devices
def test_the_logo_and_the_accent_follow_the_theme(visit, tmp_path, device):
    data, width = tmp_path / "data", device["viewport"]["width"]
    with running(data) as url, visit(device, at=url) as browser:
        operator, page = Person(url, tmp_path / "operator"), browser.page()
        page.goto(json.loads(operator.type("site", "show", "--json", "--data", data).stdout)["setup_url"])
        page.fill("#site_name", NAME)
        fill_account(page, "root")
        page.get_by_role("button", name="Set up this site").click()
        page.wait_for_url(f"{url}/")
        page.goto(f"{url}/admin/look")
        choose(page, "#picture", lettering("black"))
        page.get_by_label("Your own colour").check()
        page.fill("#accent", "#ffff00")
        page.get_by_role("button", name="Preview").click()
        expect(page.locator(".preview-bar")).to_have_css("background-color", ACCENTS["light"])
        page.wait_for_load_state()
        name = page.locator(".wordmark span")
        if device is PHONE:
            expect(name).not_to_be_in_viewport()
        else:
            expect(name).to_be_in_viewport(ratio=0.99)
            assert name.evaluate("name => name.scrollWidth <= name.clientWidth")
        assert not serious_findings(page)
        take(page, f"look-preview-{width}")

        page.get_by_role("button", name="Keep editing").click()
        choose(page, "#dark_picture", lettering("white"))
        page.get_by_label("without the site’s name").check()
        page.get_by_role("button", name="Preview").click()
        page.locator(".preview-bar").get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        assert not serious_findings(page)
        expect(name).to_have_class("unseen")
        for chosen, system in ((None, "light"), (None, "dark"), ("light", "dark"), ("dark", "light")):
            page.emulate_media(color_scheme=system)
            if chosen:
                browser.context.add_cookies([{"name": "heliograph-theme", "value": chosen, "url": url}])
                page.reload()
            theme = chosen or system
            logo = page.get_by_role("link", name=NAME).locator("img:visible")
            expect(logo).to_have_attribute("data-for", theme)
            expect(logo).not_to_have_js_property("naturalWidth", 0)
            expect(page.get_by_role("button", name="Preview")).to_have_css("background-color", ACCENTS[theme])
            take(page, f"look-{theme}-{width}")
