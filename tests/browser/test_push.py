"""Notifications on two devices of a user: turned on, shown, opened, and closed once they were read."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import Newcomers, speck
from tests.browser.conftest import PHONE
from tests.browser.push_delivery import deliver, shown, use_push_service
from tests.browser.test_quality import serious_findings
from tests.cli.live import running
from tests.push_service import PushService
from tests.upgrade.other_servers import eventually


@pytest.fixture
def service():
    with PushService() as service:
        yield service
        assert not service.problems


@pytest.fixture
def site(tmp_path, service):
    with running(tmp_path / "node", service.allowed) as url:
        member = Newcomers(url)("first")
        eventually(lambda: member.call("GET", "/v1/push")["public_key"])  # it is stored after the start
        yield url


def look_for_news(page, first):
    """Run a script, and have the page check the number of unread notifications, as on a return to its tab."""
    page.evaluate(f"{first}; document.dispatchEvent(new Event('visibilitychange'))")
    page.wait_for_load_state("networkidle")


@pytest.mark.whole_browser
def test_notifications_appear_on_a_phone_until_they_are_read_on_the_desk(visit, site, service):
    people = Newcomers(site)
    ada, bob = people("ada"), people("bob", "Bob B.")
    post = ada.post(speck(1))
    with visit(PHONE, site) as phone, visit(at=site) as desk:
        phone.expected = ["422"]  # of the form with an unknown name
        device = use_push_service(phone.context, service)
        page = phone.sign_in(ada, "/settings")
        page.get_by_role("link", name="Notifications on your devices").tap()
        page.get_by_role("button", name="Turn on").tap()
        expect(page.get_by_text("This device gets notifications, even")).to_be_visible()
        assert not serious_findings(page)
        page.get_by_role("button", name="Send a test").tap()
        deliver(page, device.wait_for())
        look_for_news(page, "localStorage.clear()")
        assert shown(page) == ["It works"]

        page.get_by_label("Comments and replies").select_option("from people you follow")
        page.get_by_label("Person", exact=True).fill("@nobody")
        page.get_by_role("button", name="Save").tap()
        expect(page.get_by_role("alert")).to_contain_text("Not found: @nobody.")
        page.get_by_label("Person", exact=True).fill("")
        page.get_by_role("button", name="Save").tap()
        expect(page.get_by_text("Saved.", exact=True)).to_be_visible()
        expect(page.get_by_label("Comments and replies")).to_have_value("following")

        bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Not sent"})
        bob.call("POST", f"/v1/posts/{post['id']}/like")
        message = device.wait_for(lambda one: one["tag"] == f"like-{post['id']}")
        deliver(page, message)
        stale = "JSON.stringify({ count: 0, at: Date.now() })"
        look_for_news(page, f"localStorage['heliograph-unread-{ada.id}'] = {stale}")
        assert "Bob B. liked your post" in shown(page)
        other = desk.sign_in(ada)
        expect(other.locator(".news")).to_contain_text("2")
        other.get_by_role("link", name="Notifications").click()
        expect(other.locator(".happened.unread")).to_have_count(2)
        expect(other.locator(".news")).to_be_hidden()
        eventually(lambda: not shown(page))
        assert len(device.messages) == 2

        page.get_by_role("button", name="Turn off").tap()
        expect(page.get_by_text("This device gets no notifications.")).to_be_visible()


@pytest.mark.release
@pytest.mark.whole_browser
def test_a_subscription_that_the_browser_lost_is_renewed(visit, site, service):
    ada = Newcomers(site)("ada")
    with visit(PHONE, site) as phone:
        use_push_service(phone.context, service)
        page = phone.sign_in(ada, "/settings/notifications")
        page.get_by_role("button", name="Turn on").tap()
        expect(page.get_by_text("This device gets notifications, even")).to_be_visible()
        renewed = use_push_service(phone.context, service)  # the browser has none, and would get this one
        with page.expect_response(lambda answer: answer.url.endswith("/v1/push/subscription")):
            page.reload()
        page.get_by_role("button", name="Send a test").tap()
        assert renewed.wait_for()["title"] == "It works"
