"""Live events: pages change while they are open, and all tabs of a browser share one connection."""

import pytest
from playwright.sync_api import expect

from tests.browser.faulty_network import reload_without

WITHOUT_LOCKS = "delete Navigator.prototype.locks"  # as in pages without TLS


@pytest.mark.parametrize(
    "script", ["", pytest.param(WITHOUT_LOCKS, marks=pytest.mark.release)], ids=["tabs", "worker"]
)
def test_open_pages_show_what_happens(visit, people, url, script):
    ada, bob = people("ada"), people("bob")
    ada.call("POST", "/v1/follows", json={"followed_id": bob.id})
    post = ada.post(caption="By Ada")["id"]
    with visit() as browser:
        browser.context.add_init_script(script)
        first = browser.sign_in(ada)
        second = browser.page()
        second.goto(url)
        for page in (first, second):
            page.wait_for_selector("html[data-live]", state="attached")
        bob.call("POST", f"/v1/posts/{post}/like")
        bob.call("POST", f"/v1/posts/{post}/comments", json={"text": "Lovely"})
        for page in (first, second):
            shown = page.locator(f"#post-{post}")
            expect(shown.locator(".likers .count")).to_have_text("1")
            expect(shown.locator(".talk .count")).to_have_text("1")
            expect(page.locator(".pill")).to_be_hidden()
        expect(second.locator(".news")).to_be_visible()
        bob.post(caption="By Bob")
        for page in (first, second):
            expect(page.locator(".pill")).to_be_visible()
        first.close()
        # A comment arrives also if it falls between two connections. A lower count needs the new one.
        bob.call("POST", f"/v1/posts/{post}/comments", json={"text": "Still lovely"})
        expect(second.locator(f"#post-{post} .talk .count")).to_have_text("2")
        bob.call("DELETE", f"/v1/posts/{post}/like")
        expect(second.locator(f"#post-{post} .likers .count")).to_have_text("0")
        second.goto(f"{url}/notifications")
        second.wait_for_selector("html[data-live]", state="attached")
        expect(second.locator(".news")).to_be_hidden()


@pytest.mark.release
def test_events_and_keys_wait_for_the_scripts_of_the_feed(visit, people):
    ada, bob = people("ada"), people("bob")
    ada.follow(bob)
    post = ada.post()["id"]
    with visit(service_workers="block") as browser:
        page = browser.sign_in(ada)
        script = reload_without(page, "photo_post.js")
        page.evaluate("(near) => import(new URL('live_posts.js', near)).then(() => null)", script.request.url)
        page.wait_for_selector("html[data-live]", state="attached")
        bob.post()
        bob.call("POST", f"/v1/posts/{post}/like")
        expect(page.locator(".news")).to_be_visible()  # the events have arrived
        page.keyboard.press("l")
        with page.expect_response("**/like"):
            script.continue_()
        expect(page.locator(".pill")).to_be_visible()
        expect(page.get_by_role("button", name="Like", exact=True)).to_have_attribute("aria-pressed", "true")
        expect(page.locator(".likers .count")).to_have_text("2")


@pytest.mark.release
def test_an_empty_feed_announces_its_first_post(visit, people):
    ada, bob = people("ada"), people("bob")
    ada.follow(bob)
    with visit() as browser:
        page = browser.sign_in(ada)
        page.wait_for_selector("html[data-live]", state="attached")
        bob.post(caption="By Bob")
        page.get_by_role("button", name="New posts").click()
        expect(page.get_by_text("By Bob")).to_be_visible()
        expect(page.locator(".empty, .empty-feed")).to_have_count(0)
