"""Changing a post of which other servers may have a copy."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import Newcomers
from tests.browser.conftest import PHONE
from tests.browser.test_own_posts import save, take
from tests.browser.test_quality import serious_findings
from tests.cli.live import Person, running
from tests.node.features.federation.peers import reserved_port

OFFER = "Delete it on other servers and post it again"


@pytest.fixture
def open_site(tmp_path):
    with reserved_port() as holder:
        data, port = tmp_path / "data", holder.getsockname()[1]
        with running(data, f"http.public_url=http://127.0.0.1:{port}", port=port) as url:
            Person(url, tmp_path / "operator").type("site", "set", "--federation", "open", "--data", data)
            yield url


def test_an_author_is_warned_before_a_crop_and_can_post_again(visit, open_site):
    url = open_site
    with visit(PHONE, at=url, service_workers="block") as browser:
        ada = Newcomers(url)("ada")
        ada.call("GET", f"/ap/users/{ada.id}")
        local, post = ada.post(local_only="true"), ada.post()
        page = browser.sign_in(ada, f"/p/{local['id']}/edit")
        page.get_by_role("button", name="Crop and rotate").click()
        expect(page.get_by_text("Others never get what you crop away")).to_be_visible()
        expect(page.get_by_label(OFFER)).to_have_count(0)

        page.goto(f"{url}/p/{post['id']}/edit")
        expect(page.get_by_label(OFFER)).not_to_be_checked()
        page.get_by_role("button", name="Crop and rotate").click()
        expect(page.get_by_role("dialog").get_by_text("Other servers may have a copy")).to_be_visible()
        expect(page.get_by_text("Others never get what you crop away")).to_have_count(0)
        page.get_by_role("button", name="Lower right corner").press("Shift+ArrowUp")
        assert serious_findings(page) == []
        take(page, "crop-warning")
        with page.expect_response("**/resend") as resent:
            save(page)
        assert resent.value.status == 204
        page.get_by_label(OFFER).check()
        with page.expect_request("**/resend"):
            page.get_by_role("button", name="Save").click()
        page.wait_for_url(f"{url}/p/{post['id']}")
