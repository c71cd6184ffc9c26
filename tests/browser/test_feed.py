"""Updates of the open feed: new posts, and going back to the previous position in a long feed."""

import re
from contextlib import contextmanager

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import speck
from tests.browser.conftest import PHONE
from tests.browser.test_offline import COMES_BACK, PER_PAGE

pytestmark = pytest.mark.no_service_worker

POSTS = 35


@pytest.fixture
def visit(visit):
    """Browsers without live events, in which pages check for new posts themselves."""

    @contextmanager
    def without_events(*device, **options):
        with visit(*device, **options) as browser:
            browser.context.add_init_script("delete window.EventSource")
            yield browser

    return without_events


@pytest.fixture
def author(people):
    ada = people("ada")
    ada.posts = [ada.post(speck(number), caption=f"No. {number}")["id"] for number in range(POSTS)]
    return ada


def captions(page):
    return page.locator("photo-post .caption").all_inner_texts()


def look(page):
    """Let the page check for new posts, and wait for the response."""
    with page.expect_response("**/v1/feed?limit=1"):
        page.evaluate(COMES_BACK)
    page.evaluate("new Promise((resolve) => setTimeout(resolve))")


@pytest.mark.release
def test_a_deleted_post_is_not_announced_as_new(visit, people):
    ada = people("ada")
    posts = [ada.post(speck(number), caption=f"No. {number}") for number in range(3)]
    with visit() as browser:
        page = browser.sign_in(ada)
        pill = page.get_by_role("button", name="New posts")
        for post in reversed(posts):
            ada.call("DELETE", f"/v1/posts/{post['id']}")
            look(page)
            expect(pill).to_be_hidden()
        ada.post(speck(3), caption="New")
        look(page)
        expect(pill).to_be_visible()


def test_new_posts_are_announced_and_get_the_focus(visit, people):
    ada = people("ada")
    ada.post(speck(0), caption="Old")
    with visit() as browser:
        page = browser.sign_in(ada)
        ada.post(speck(1), caption="New")
        look(page)
        expect(page.locator("photo-feed").get_by_role("status").first).to_have_text("New posts")
        page.get_by_role("button", name="New posts").press("Enter")
        expect(page.locator("photo-post").first).to_contain_text("New")
        expect(page.locator("photo-post").first).to_be_focused()
        expect(page.locator("photo-feed").get_by_role("status").first).to_have_text("")


@pytest.mark.release
def test_an_older_page_that_arrives_late_is_not_inserted_below_new_posts(visit, author):
    with visit(service_workers="block") as browser:
        page = browser.page()
        held = []
        page.route(
            "**/v1/feed?*cursor=*", lambda route: held.append(route) if not held else route.continue_()
        )
        page.goto(f"{browser.url}/sign-in")
        page.fill("#username", author.name)
        page.fill("#password", author.password)
        page.click("main form button")
        page.locator(".rest").scroll_into_view_if_needed()
        expect(page.locator(".spinner")).to_be_visible()
        author.post(speck(POSTS), caption=f"No. {POSTS}")
        look(page)
        page.get_by_role("button", name="New posts").click()
        expect(page.get_by_text(f"No. {POSTS}", exact=True)).to_be_visible()
        held[0].continue_()
        for shown in range(PER_PAGE, POSTS, PER_PAGE):
            page.locator(".rest").scroll_into_view_if_needed()
            expect(page.locator("photo-post").nth(shown)).to_be_attached()
        page.locator(".rest").scroll_into_view_if_needed()
        expect(page.get_by_text("You’re all caught up.")).to_be_visible()
        assert captions(page) == [f"No. {number}" for number in reversed(range(POSTS + 1))]


@pytest.mark.release
def test_the_old_posts_stay_if_new_ones_cannot_be_loaded(visit, people):
    ada = people("ada")
    ada.post(speck(0), caption="Old")
    with visit(service_workers="block") as browser:
        browser.expected = ["ERR_FAILED"]
        page = browser.sign_in(ada)
        ada.post(speck(1), caption="New")
        look(page)
        page.route("**/v1/feed?comments=true*", lambda route: route.abort())
        pill = page.get_by_role("button", name="New posts")
        pill.click()
        expect(page.get_by_text("Couldn’t load more.")).to_be_visible()
        expect(page.get_by_text("Old", exact=True)).to_be_visible()
        page.unroute_all()
        pill.click()
        expect(page.get_by_text("New", exact=True)).to_be_visible()


# Limits how many posts the page stores for going back, so that a short feed is enough, or lets the storage be
# full.
FEW = {"KEPT_POSTS_MAX = 300": "KEPT_POSTS_MAX = 12"}
FULL = """
    const setItem = Storage.prototype.setItem;
    Storage.prototype.setItem = function (name, value) {
        if (value.length > 2000) throw new DOMException("no room", "QuotaExceededError");
        setItem.call(this, name, value);
    };
"""


@pytest.mark.release
@pytest.mark.parametrize("room", ["few", "full"])
def test_going_back_shows_posts_that_could_not_be_stored(visit, author, url, room):
    with visit(PHONE, service_workers="block") as browser:
        page = browser.page()
        if room == "full":
            page.add_init_script(FULL)
        else:
            page.route("**/photo_feed.js", lambda route: changed(route, FEW))
        page.goto(f"{url}/sign-in")
        page.fill("#username", author.name)
        page.fill("#password", author.password)
        page.click("main form button")
        page.wait_for_url(f"{url}/")
        network = page.context.new_cdp_session(page)
        network.send("Network.enable")
        network.send("Network.setCacheDisabled", {"cacheDisabled": True})
        posts = page.locator("photo-post")
        for number in range(1, 4):
            posts.nth(number * PER_PAGE - 1).scroll_into_view_if_needed()
            expect(posts.nth(number * PER_PAGE)).to_be_attached()
        there = posts.nth(31)
        there.scroll_into_view_if_needed()
        caption = there.locator(".caption").inner_text()
        there.locator(".when").click()
        page.wait_for_url(re.compile("/p/"))
        page.go_back()
        expect(page.locator("photo-post", has_text=re.compile(f"{caption}$"))).to_be_in_viewport()
        page.locator(".rest").scroll_into_view_if_needed()
        expect(page.get_by_text("You’re all caught up.")).to_be_visible()
        assert captions(page) == [f"No. {number}" for number in reversed(range(POSTS))]


def changed(route, words):
    answer = route.fetch()
    text = answer.text()
    for old, new in words.items():
        assert old in text
        text = text.replace(old, new)
    route.fulfill(response=answer, body=text)


@pytest.mark.release
def test_a_double_tap_on_a_photo_does_not_zoom(visit, people):
    ada = people("ada")
    ada.post(speck(0))
    with visit(PHONE) as browser:
        page = browser.sign_in(ada)
        action = page.evaluate("getComputedStyle(document.querySelector('.frame')).touchAction")
        assert action == "manipulation"


@pytest.mark.release
def test_a_reloaded_feed_begins_at_the_top(visit, author):
    with visit() as browser:
        page = browser.sign_in(author)
        for _ in range(2):
            page.locator("photo-post").last.scroll_into_view_if_needed()
            page.wait_for_load_state("networkidle")
        page.reload()
        page.wait_for_load_state("networkidle")
        assert page.evaluate("scrollY") == 0
        expect(page.locator("photo-post").first).to_contain_text(f"No. {POSTS - 1}")
