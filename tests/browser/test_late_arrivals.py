"""A post, story, message or comment that has arrived, although its response was lost, stays intact."""

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import Newcomers, speck
from tests.browser.test_own_posts import save
from tests.browser.test_trouble import POSTS, UNKNOWN, composing, grid, lose, publish, small
from tests.cli.live import running

pytestmark = [pytest.mark.no_service_worker, pytest.mark.release]
TROUBLES = ["ERR_FAILED"]


def send_and_lose(page, pattern, send):
    """The page learns nothing until the test calls `unroute`."""
    page.route(pattern, lose)
    send(page)
    expect(page.get_by_text(UNKNOWN)).to_be_visible()


def send_as_new(page, pattern, send, answer="Send as a new one"):
    page.unroute(pattern)
    expect(page.get_by_text("without your latest changes")).to_be_visible()
    send(page)
    page.get_by_label(answer).check()
    page.get_by_role("dialog").get_by_role("button", name="Send").click()


def press_send(page):
    page.get_by_role("button", name="Send").click()


@pytest.mark.parametrize("limit", ["new_account", "quota"])
def test_a_post_is_not_withdrawn_unless_another_can_follow(visit, tmp_path, limit):
    settings, refusal = {
        "new_account": (["moderation.new_account_days=1", "moderation.new_account_posts=1"], "the limit"),
        "quota": ([f"media.account_bytes_max={len(speck(1) + speck(2))}"], "storage is full"),
    }[limit]
    with running(tmp_path / "data", *settings) as url, visit(at=url) as browser:
        browser.expected = TROUBLES
        ada = Newcomers(url)("ada")
        page = composing(browser, ada, small(1), small(2))
        send_and_lose(page, POSTS, publish)
        page.set_input_files("#files", [small(3)])
        expect(page.locator(".piece .wrong", has_text=refusal)).to_be_visible()
        page.unroute(POSTS)
        publish(page)
        expect(page.locator(".posting > .wrong")).to_contain_text(refusal)
        assert [len(post["media"]) for post in grid(ada)] == [2]


@pytest.mark.parametrize(("answer", "counts"), [("Replace", [2]), ("Send as a new one", [1, 1])])
def test_a_photo_that_was_added_after_a_lost_answer_takes_its_room_once(visit, tmp_path, answer, counts):
    quota = f"media.account_bytes_max={len(speck(1) + speck(2))}"
    with running(tmp_path / "data", quota) as url, visit(at=url) as browser:
        browser.expected = TROUBLES
        ada = Newcomers(url)("ada")
        page = composing(browser, ada, small(1))
        send_and_lose(page, POSTS, publish)
        with page.expect_response("**/temporary"):
            page.set_input_files("#files", [small(2)])
        if answer != "Replace":
            page.get_by_role("button", name="Remove: photo1.jpg").click()
        send_as_new(page, POSTS, publish, answer)
        page.wait_for_url(f"{url}/")
        assert [len(post["media"]) for post in grid(ada)] == counts


def test_details_for_a_new_post_leave_the_one_that_has_arrived(visit, people, url):
    def name_camera(name):
        page.get_by_role("button", name="Details").click()
        page.fill("#fact-camera", name)
        page.locator("#fact-camera + label input").check()
        save(page)

    ada = people("ada")
    with visit() as browser:
        browser.expected = TROUBLES
        page = composing(browser, ada, small(1), caption="First")
        name_camera("Leica")
        send_and_lose(page, POSTS, publish)
        page.fill("#caption", "Second")
        name_camera("Nikon")
        send_as_new(page, POSTS, publish)
        page.wait_for_url(f"{url}/")
        posts = [ada.call("GET", f"/v1/posts/{post['id']}") for post in grid(ada)]
        cameras = {post["caption"]: post["media"][0]["facts"]["camera"] for post in posts}
        assert cameras == {"First": "Leica", "Second": "Nikon"}


def test_a_crop_for_a_new_post_leaves_the_one_that_has_arrived(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        browser.expected = TROUBLES
        page = composing(browser, ada, small(1), caption="First")
        send_and_lose(page, POSTS, publish)
        page.fill("#caption", "Second")
        page.get_by_role("button", name="Crop and rotate").click()
        page.get_by_role("button", name="Lower right corner").press("Shift+ArrowLeft")
        save(page)
        send_as_new(page, POSTS, publish)
        page.wait_for_url(f"{url}/")
        media = {
            post["caption"]: ada.call("GET", f"/v1/media/{post['media'][0]['id']}") for post in grid(ada)
        }
        assert media["Second"]["edit"]["crop"] and not media["First"]["edit"]["crop"]


def test_a_new_story_gets_an_upload_of_its_own(visit, people, url):
    def share(page):
        page.click(".publishing .button")

    ada = people("ada")
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, "/stories/new")
        page.set_input_files("#files", [small(1)])
        page.fill("#caption", "First")
        send_and_lose(page, "**/v1/stories", share)
        page.fill("#caption", "Second")
        send_as_new(page, "**/v1/stories", share)
        page.wait_for_url(f"{url}/")
        stories = ada.call("GET", f"/v1/users/{ada.id}/stories")["stories"]
        assert sorted(story["caption"] for story in stories) == ["First", "Second"]
        assert len({story["media"]["id"] for story in stories}) == 2


def test_a_new_message_gets_uploads_of_its_own(visit, people):
    ada, bob = people("ada"), people("bob")
    ada.follow(bob)
    bob.follow(ada)
    talk = ada.call("POST", f"/v1/users/{bob.id}/messages", json={"text": "Hello"})["conversation_id"]
    path = f"/v1/conversations/{talk}/messages"
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, f"/messages/{talk}")
        page.set_input_files('.say [type="file"]', [small(1)])
        page.fill("#say", "First")
        send_and_lose(page, f"**{path}", press_send)
        page.fill("#say", "Second")
        send_as_new(page, f"**{path}", press_send)
        expect(page.locator("#say")).to_have_value("")
        second, first, _ = ada.call("GET", path)["messages"]
        assert (first["text"], second["text"]) == ("First", "Second")
        assert first["photos"][0]["id"] != second["photos"][0]["id"]


@pytest.mark.parametrize("is_corrected", [False, True], ids=["found", "corrected"])
def test_a_comment_that_a_live_event_has_counted_is_counted_once(visit, people, is_corrected):
    ada, bob = people("ada"), people("bob")
    post = ada.post(speck(1))["id"]
    path = f"/v1/posts/{post}/comments"
    with visit() as browser:
        browser.expected = TROUBLES
        page = browser.sign_in(ada, f"/p/{post}")
        page.wait_for_selector("html[data-live]", state="attached")
        page.fill("#say", "Mine")
        send_and_lose(page, f"**{path}", press_send)
        if is_corrected:
            page.fill("#say", "Mine, corrected")
        bob.call("POST", path, json={"text": "Lovely"})
        count = page.locator(f"#post-{post} .talk .count")
        expect(count).to_have_text("2")
        page.unroute(f"**{path}")
        if is_corrected:
            expect(page.get_by_text("without your latest changes")).to_be_visible()
            press_send(page)
            page.get_by_label("Replace").check()
            page.get_by_role("dialog").get_by_role("button", name="Send").click()
        expect(page.locator(".comment:not(.sending)", has_text="Mine")).to_be_visible()
        expect(count).to_have_text("2")
