"""Tagging people, liking and editing comments, pinning, reposting and changing one's name, as users do."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import photographs
from tests.browser.conftest import DESK, PHONE
from tests.browser.test_quality import serious_findings

pytestmark = pytest.mark.no_service_worker


def check(page):
    assert not serious_findings(page)
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")


def choose(page, name):
    page.get_by_label("More actions").click()
    page.locator(".menu-items").get_by_text(name, exact=True).click()


def test_a_friend_is_tagged_and_approves(visit, people, url):
    ada, ben = people("ada", "Ada Lovelace"), people("ben", "Ben Okri")
    post = ada.post(photographs()[0], caption="On the way up", alt="Hills")["id"]
    with visit(PHONE) as phone, visit(DESK) as desk:
        friend = desk.sign_in(ben, "/settings/privacy")
        friend.get_by_text("Approve tags first").click()
        friend.get_by_role("button", name="Turn on").click()
        expect(friend.locator("#tags summary .hint")).to_have_text("On")

        page = phone.sign_in(ada, f"/p/{post}")
        choose(page, "Tag people")
        page.wait_for_selector("html[data-ready]", state="attached")
        image = page.get_by_alt_text("Hills")
        image.tap(position={"x": image.bounding_box()["width"] / 4, "y": 60})
        page.get_by_label("Who is this?").fill(ben.name)
        page.get_by_role("option", name=f"@{ben.name}").click()
        page.keyboard.press("ArrowRight")
        check(page)
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("not shown yet")).to_be_visible()
        check(page)
        assert ada.call("GET", f"/v1/posts/{post}/people")["people"][0]["x"] == 30

        friend.goto(f"{url}/settings/tags")
        check(friend)
        friend.goto(f"{url}/p/{post}")
        friend.get_by_role("button", name="Approve tag").click()
        friend.get_by_role("button", name="Show in the photo").click()
        expect(friend.locator(".shot .name-tag")).to_have_text(ben.name)
        check(friend)
        page.goto(f"{url}/@{ben.name}")
        page.get_by_role("link", name="Tagged").click()
        expect(page.locator(".tile")).to_have_count(1)
        check(page)


def test_comments_are_liked_and_edited_and_a_post_is_reposted_and_pinned(visit, people, url):
    ada, ben = people("ada", "Ada Lovelace"), people("ben", "Ben Okri")
    post = ada.post(photographs()[1], caption="Morning light", alt="Hills")["id"]
    ada.post(photographs()[2], alt="Sea")
    ada.call("POST", f"/v1/posts/{post}/comments", json={"text": "Taken at six, " * 9})
    ben.call("POST", f"/v1/posts/{post}/comments", json={"text": "Lovley"})
    with visit(PHONE) as phone, visit(DESK) as desk:
        page = phone.sign_in(ben, f"/p/{post}")
        own, other = page.locator(".comment").all()
        other.get_by_role("button", name="Like this comment").click()
        expect(other).to_contain_text("1 like")
        own.get_by_role("button", name="Edit").click()
        page.get_by_role("textbox", name="Edit comment").fill("Lovely")
        page.get_by_role("button", name="Save").click()
        expect(own).to_contain_text("Lovely")
        expect(own).to_contain_text("edited")
        check(page)
        page.get_by_role("button", name="Repost").click()
        expect(page.get_by_role("button", name="Undo repost")).to_be_visible()

        page.goto(url)
        expect(page.get_by_role("link", name="Reposted by Ben Okri")).to_be_visible()
        expect(page.locator(".first-comment").last).to_have_text("Ben Okri Lovely")
        check(page)
        drawn = """async () => {
          const near = document.querySelector("[href$='/dom.js']").href;
          const { postView } = await import(new URL("post_view.js", near));
          const { posts } = await (await fetch("/v1/feed?comments=true")).json();
          const lines = (post) => [...post.querySelectorAll(".location")].map((line) => line.outerHTML);
          return [lines(postView(posts[0])), lines(document.querySelector("photo-post"))];
        }"""
        by_script, by_server = page.evaluate(drawn)
        assert by_script == by_server

        author = desk.sign_in(ada, f"/p/{post}")
        choose(author, "Pin to profile")
        expect(author.get_by_text("Unpin")).to_be_attached()
        choose(author, "Turn off comments")
        expect(author.get_by_text("Comments are turned off.")).to_be_visible()
        author.get_by_label("More actions").click()
        check(author)
        author.goto(f"{url}/settings/username")
        check(author)
        author.get_by_label("Username").fill(f"{ada.name}_l")
        with author.expect_navigation():
            author.get_by_role("button", name="Change username").click()
        page.goto(f"{url}/@{ada.name}")
        expect(page).to_have_url(f"{url}/@{ada.name}_l")
        expect(page.locator(".tile").first).to_have_attribute("data-post", post)
        check(page)
