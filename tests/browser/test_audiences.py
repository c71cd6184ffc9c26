"""An author chooses who sees a post, answers a comment, and chooses close friends and muted people."""

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import PHONE
from tests.browser.menus import open_menu
from tests.browser.test_journeys import jpeg
from tests.browser.test_own_posts import take

pytestmark = pytest.mark.no_service_worker


def test_a_post_for_followers_with_a_mention_and_a_reply(visit, people, url):
    ada, bob, eve = people("ada"), people("bob", "Bob"), people("eve")
    bob.follow(ada)
    with visit(PHONE) as phone:
        page = phone.sign_in(ada, "/new")
        page.set_input_files("#files", [jpeg(0)])
        page.fill("#caption", f"With @{bob.name}")
        page.get_by_label("Who can see it").select_option("Followers")
        take(page, "audience-new")
        page.get_by_role("button", name="Post", exact=True).click()
        page.wait_for_url(f"{url}/", timeout=60_000)
        expect(page.locator("photo-post img")).to_have_count(1, timeout=60_000)
        expect(page.locator("photo-post")).to_contain_text("Followers")
        post = page.locator("photo-post").get_attribute("data-post")
        assert eve.http.get(f"/v1/posts/{post}").status_code == 404
        assert bob.call("GET", "/v1/notifications")["notifications"][0]["type"] == "mention"
        for text in ("First!", "Second!"):
            bob.call("POST", f"/v1/posts/{post}/comments", json={"text": text})
        page.goto(f"{url}/p/{post}")
        rows = page.locator(".comment")
        rows.filter(has_text="Second!").get_by_role("button", name="Reply").click()
        expect(page.get_by_text("Reply to Bob:")).to_be_visible()
        page.keyboard.type("Thank you")
        page.get_by_role("button", name="Send").click()
        expect(page.locator(".comment.reply[id]:not(.sending)")).to_contain_text("Thank you")
        order = ["Second!", "Thank you", "First!"]
        expect(rows.locator(".text")).to_have_text(order)
        sent = rows.nth(1).inner_text()
        take(page, "audience-post")
        page.goto(f"{url}/p/{post}")
        expect(rows.locator(".text")).to_have_text(order)
        expect(rows.nth(1)).to_have_text(sent, use_inner_text=True)
        page.goto(f"{url}/@{bob.name}")
        take(page, "audience-profile")
        open_menu(page)
        page.get_by_role("button", name="Add to close friends").click()
        page.wait_for_selector(".menu:not([open]) [value=remove_friend]", state="attached")
        open_menu(page)
        page.get_by_role("button", name="Mute", exact=True).click()
        page.wait_for_selector(".menu:not([open]) [value=unmute]", state="attached")
        open_menu(page)
        expect(page.get_by_role("button", name="Unmute")).to_be_visible()
        expect(page.get_by_role("button", name="Remove from close friends")).to_be_visible()
        page.goto(f"{url}/settings/close-friends")
        take(page, "audience-friends")
        page.get_by_role("button", name=f"Remove @{bob.name}").click()
        expect(page.locator(".person")).to_have_count(0)
