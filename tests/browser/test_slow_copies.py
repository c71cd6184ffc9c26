"""Uploads whose response is late, as when the node copies the file to another one over a slow link."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import Newcomers
from tests.browser.test_cluster import plain as plain
from tests.browser.test_cluster import started
from tests.browser.test_trouble import composing, grid, publish, small

pytestmark = [pytest.mark.no_service_worker, pytest.mark.release]

WATCH_LAST_BYTE = """() => {
  const send = XMLHttpRequest.prototype.send;
  XMLHttpRequest.prototype.send = function (body) {
    this.upload.addEventListener("load", () => document.body.toggleAttribute("data-sent", true));
    send.call(this, body);
  };
}"""


@pytest.fixture
def node(tmp_path, plain):
    node = started(tmp_path, 1)
    yield node
    node.kill()


@pytest.mark.parametrize(("minutes", "is_posted"), [(4, True), (6, False)])
def test_the_page_waits_five_minutes_after_the_last_byte(visit, node, minutes, is_posted):
    ada, uploads = Newcomers(node.url)("ada"), []

    def send_to_frozen_node(route):
        node.freeze()  # Its kernel still accepts a small file.
        uploads.append(route.request)
        route.continue_()

    with visit(at=node.url) as browser:
        browser.context.clock.install()
        page = composing(browser, ada)
        page.evaluate(WATCH_LAST_BYTE)
        page.route("**/v1/uploads/*", send_to_frozen_node, times=1)
        page.set_input_files("#files", [small(1)])
        page.wait_for_selector("body[data-sent]")
        publish(page)
        page.clock.fast_forward(minutes * 60_000)
        node.resume()
        if is_posted:
            assert uploads[0].response().ok
            page.wait_for_url(f"{node.url}/")
        else:
            expect(page.locator(".posting > [role=alert]")).to_contain_text("No internet connection.")
        assert len(grid(ada)) == is_posted
