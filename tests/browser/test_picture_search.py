"""Pictures arrive below the matches of words, and similar photos below a post."""

import time

import pytest
from playwright.sync_api import expect

from bench.content.tiny_model import write_tiny_model
from node.features.picture_search.model.installer import install
from tests.browser.api_users import COMPLETE_S, Newcomers, speck
from tests.browser.test_quality import serious_findings
from tests.cli.live import running
from tests.node.features.picture_search.test_search_pages import ALL_MATCH
from tests.node.node_fixture import POLL_S

pytestmark = pytest.mark.no_service_worker


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """Yields the URL of a node with the tiny model, and its post of three indexed photos."""
    data, source = (tmp_path_factory.mktemp("pictures") / name for name in ("data", "model"))
    with running(data, *ALL_MATCH) as url:
        install(data, write_tiny_model(source), source, lambda *_: lambda _: None, reserve_bytes=0)
        ada = Newcomers(url)("ada")
        post, deadline = ada.album_of(map(speck, range(3)), caption="Heron"), time.monotonic() + COMPLETE_S
        while len(ada.call("GET", f"/v1/posts/{post['id']}/similar")["pictures"]) < 2:
            assert time.monotonic() < deadline, "the photos were not indexed"
            time.sleep(10 * POLL_S)
        yield url, post


@pytest.mark.release
def test_words_do_not_wait_for_pictures(visit, site):
    url, _ = site
    with visit(at=url) as browser:
        page = browser.page()
        page.route(lambda address: "q=heron&kind=pictures" in address, lambda _: None)  # never answered
        page.route(lambda address: "q=busy&kind=pictures" in address, lambda route: route.fulfill(status=429))
        with page.expect_request(lambda request: "kind=pictures" in request.url):
            page.goto(f"{url}/explore?q=heron")
        field, section = page.get_by_role("searchbox"), page.get_by_role("region", name="Picture search")
        expect(page.locator(".found .tile")).to_be_visible()
        expect(section).to_contain_text("Searching pictures")
        with page.expect_event("requestfailed"):
            field.fill("bird")
        expect(section.locator(".tile")).to_have_count(3)
        expect(page.locator(".found")).to_have_text("No matches in names or texts")
        expect(section.get_by_text("Show all")).to_have_attribute("href", f"{url}/explore/pictures?q=bird")
        field.press("ArrowDown")
        expect(section.locator(".tile").first).to_be_focused()
        assert not serious_findings(page)
        browser.expected.append("429")
        field.fill("busy")
        expect(section).to_contain_text("Pictures were not searched")
        expect(section.locator(".tile")).to_have_count(0)
        field.fill("")
        expect(section).to_be_hidden()


def test_a_tile_opens_its_photo_whose_similar_ones_load_in_view(visit, site):
    url, post = site
    with visit({"viewport": {"width": 390, "height": 400}}, at=url) as browser:
        page = browser.page()
        page.goto(f"{url}/explore/pictures?q=bird&user_id={post['user']['id']}")
        assert not serious_findings(page)
        page.get_by_role("link", name="Photo 3").click()
        expect(page.get_by_role("group", name="Photo 3 of 3")).to_be_in_viewport()
        assert not any(post["id"] in stored for stored in page.evaluate("Object.values(localStorage)"))
        section = page.get_by_role("region", name="Similar photos")
        expect(section.locator("[aria-current=true]")).to_have_text("Photo 3 of 3")
        expect(section.get_by_role("status")).to_be_empty()
        section.scroll_into_view_if_needed()
        expect(section.get_by_label("Photo 1")).to_be_visible()
        assert not serious_findings(page)
        section.get_by_label("Photo 2").click()
        expect(section.locator("[aria-current=true]")).to_have_text("Photo 2 of 3")
        section.scroll_into_view_if_needed()
        expect(section.get_by_label("Photo 3")).to_be_visible()
