"""An album's owner removes comments, and an author edits an upload and finds what takes their space."""

import re

import pytest
from playwright.sync_api import expect

from node.http.pagination import PAGE_LIMIT
from tests.browser.test_quality import serious_findings
from tests.node.node_fixture import picture

pytestmark = [pytest.mark.no_service_worker, pytest.mark.release]


def contributed(owner, author):
    album = owner.call("POST", "/v1/albums", json={"title": "Outing", "audience": "everyone", "open": True})
    return album["id"], author.call("POST", f"/v1/albums/{album['id']}/uploads", files={"photo": picture()})


def remove(page, comment):
    row = page.locator(f"#comment-{comment['id']}")
    row.get_by_role("button", name="Delete").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete").click()
    expect(row).to_have_count(0)


def test_the_owner_removes_replies_and_comments_that_were_loaded_later(visit, people):
    ada, ben = people("ada"), people("ben")
    album, photo = contributed(ada, ben)
    path = f"/v1/posts/{photo['post_id']}/comments"
    first, *_ = [ben.call("POST", path, json={"text": str(number)}) for number in range(PAGE_LIMIT + 1)]
    reply = ben.call("POST", path, json={"text": "Reply", "reply_to": first["id"]})
    with visit() as desk:
        page = desk.sign_in(ada, f"/albums/{album}/{photo['id']}")
        page.wait_for_selector("post-comments:defined")
        page.click("post-comments .more")
        remove(page, first)
        page.goto(f"{desk.url}/p/{photo['post_id']}/comments/{first['id']}")
        page.wait_for_selector("post-comments:defined")
        remove(page, reply)


def test_saving_keeps_the_audience_and_a_full_quota_leads_to_its_page(visit, people):
    ada, ben = people("ada"), people("ben")
    post = contributed(ada, ben)[1]["post_id"]
    with visit() as desk:
        page = desk.sign_in(ben, f"/p/{post}/edit")
        expect(page.locator("#albums")).to_contain_text("Everyone sees it there.")
        expect(page.locator(".chosen > li")).to_have_count(1)
        assert not serious_findings(page)
        page.fill("#caption", "River")
        page.get_by_role("button", name="Save").click()
        page.wait_for_url(f"**/p/{post}")
        assert ben.call("GET", f"/v1/posts/{post}")["audience"] == "me"
        desk.expected += ["Failed to load resource"]
        page.goto(f"{desk.url}/new")
        refusal = {"code": "quota_reached", "detail": "full"}
        page.route(re.compile("/v1/.*upload"), lambda route: route.fulfill(status=403, json=refusal))
        page.set_input_files("#files", {"name": "a.jpg", "mimeType": "image/jpeg", "buffer": picture()})
        page.goto(desk.url + page.get_by_role("link", name="Your storage is full").get_attribute("href"))
        expect(page.get_by_role("link", name="Album uploads")).to_be_visible()
        assert not serious_findings(page)


def test_the_entries_of_the_menu_take_effect(visit, people):
    ada, ben = people("ada"), people("ben")
    album, photo = contributed(ada, ben)

    def choose(browser, person, entry):
        page = browser.sign_in(person, f"/albums/{album}/{photo['id']}")
        page.wait_for_selector("post-comments:defined")
        page.click(".post-menu summary")
        page.locator(".post-menu").get_by_text(entry).click()
        return page

    with visit() as desk:
        expect(choose(desk, ben, "Turn off comments").locator(".say")).to_have_count(0)
    with visit() as desk:
        page = choose(desk, ben, "Move to trash")
        expect(page.locator(".trash-notice")).to_contain_text("moved to the trash")
    assert ben.call("GET", "/v1/album-uploads")["posts"] == []
