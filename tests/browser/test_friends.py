"""Two people with phones, each at another node of a cluster, become friends, while a third node is killed."""

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import PHONE
from tests.browser.push_delivery import deliver, shown, use_push_service
from tests.browser.test_cluster import invited, plain, wait_until_well
from tests.browser.test_journeys import jpeg
from tests.chaos.processes import Node, free_port
from tests.push_service import PushService

LATER_MS = 30_000  # for what waits for another node, or for a new leader
__all__ = ["plain"]


@pytest.fixture
def service():
    with PushService() as service:
        yield service
        assert not service.problems


@pytest.fixture
def nodes(tmp_path, plain, service):
    running = []
    try:
        for number in (1, 2, 3):
            port = free_port()
            node = Node(number, tmp_path / f"node{number}", port, port)
            node.settings = (service.allowed,)
            node.start(*(("--join", invited(running[0])) if running else ()))
            if not running:
                node.command("cluster", "init")
            running.append(node)
        wait_until_well(running)
        yield running
    finally:
        for node in running:
            node.kill()


def sign_up(browser, name):
    page = browser.page()
    page.goto(f"{browser.url}/sign-up")
    page.fill("#username", name)
    page.fill("#password", "correct horse battery")
    page.get_by_role("button", name="Sign up").click()
    page.wait_for_url(lambda url: "/sign-up" not in url, timeout=LATER_MS)
    page.goto(f"{browser.url}/settings")
    page.get_by_role("link", name="Notifications on your devices").tap()
    page.get_by_role("button", name="Turn on").tap()
    expect(page.get_by_text("This device gets notifications, even")).to_be_visible()
    return page


def post_story(page, url, number):
    page.goto(f"{url}/stories/new")
    page.set_input_files("#files", [jpeg(number)])
    page.get_by_label("Alt text").fill(f"Story {number}")
    page.get_by_role("button", name="Post", exact=True).tap()
    page.wait_for_url(f"{url}/", timeout=LATER_MS)


def see_story(page, url, name, number):
    page.goto(url)
    page.get_by_role("link", name=f"{name} new").tap()
    expect(page.get_by_alt_text(f"Story {number}")).to_be_visible(timeout=LATER_MS)


@pytest.mark.release
@pytest.mark.whole_browser
def test_two_people_become_friends_at_two_nodes(visit, nodes, service):
    one, two, third = nodes
    with visit(PHONE, one.url) as first, visit(PHONE, two.url) as second:
        first.expected = second.expected = ["503", "Failed to load resource"]  # while a leader is elected
        devices = [use_push_service(browser.context, service) for browser in (first, second)]
        ada, bob = sign_up(first, "ada"), sign_up(second, "bob")
        ada.goto(f"{one.url}/new")
        ada.set_input_files("#files", [jpeg(0)])
        ada.get_by_label("Alt text").fill("A lighthouse")
        ada.fill("#caption", "Evening at the #lighthouse")
        ada.get_by_role("button", name="Post", exact=True).tap()
        ada.wait_for_url(f"{one.url}/", timeout=LATER_MS)

        # Bob finds the photo through its hashtag, at another node.
        bob.goto(f"{two.url}/explore")
        bob.get_by_role("searchbox").press_sequentially("#lighthouse")
        bob.locator(".found .tags a").first.tap(timeout=LATER_MS)
        bob.locator("photo-grid a.tile").first.tap()
        expect(bob.get_by_role("img", name="A lighthouse")).to_be_visible()
        bob.locator("photo-post a.who").first.tap()
        bob.get_by_role("button", name="Follow @ada").tap()
        expect(bob.get_by_role("button", name="Following")).to_be_visible()
        expect(ada.locator("[data-place=notifications] .news")).to_contain_text("1", timeout=LATER_MS)
        deliver(ada, devices[0].wait_for(lambda message: message["tag"] == "follow"))
        assert shown(ada) == ["bob started following you"]

        third.kill()
        ada.goto(f"{one.url}/@bob")
        ada.get_by_role("button", name="Follow @bob").tap()
        expect(ada.get_by_role("button", name="Following")).to_be_visible(timeout=LATER_MS)
        ada.get_by_role("link", name="Message", exact=True).tap()
        ada.fill("#say", "Hello Bob!")
        ada.click(".say button.button")
        expect(ada.locator(".message.own")).to_contain_text("Hello Bob!", timeout=LATER_MS)
        expect(bob.locator("[data-place=messages] .asking")).to_contain_text("1", timeout=LATER_MS)
        devices[1].wait_for(lambda message: "Hello Bob!" in str(message))  # a read message is not pushed
        bob.goto(f"{two.url}/messages")
        bob.locator(".talk-entry a").first.tap()
        expect(bob.locator(".message").first).to_contain_text("Hello Bob!")
        bob.fill("#say", "Hello Ada!")
        bob.click(".say button.button")
        expect(ada.locator(".message").last).to_contain_text("Hello Ada!", timeout=LATER_MS)

        post_story(ada, one.url, 1)
        post_story(bob, two.url, 2)
        see_story(bob, two.url, "ada", 1)
        see_story(ada, one.url, "bob", 2)
        assert all(device.messages for device in devices)
