"""Failures while a user writes: lost responses, cancelled posts, ended sessions, and invalid files.

Nothing is created twice, no typed text is lost, and messages are in the user's language.
"""

import re
from io import BytesIO

import pytest
from PIL import ExifTags, Image
from playwright.sync_api import expect

from tests.browser.api_users import speck
from tests.browser.conftest import PHONE
from tests.browser.menus import open_menu, unfold

pytestmark = pytest.mark.no_service_worker
POSTS = "**/v1/posts"
UNKNOWN = "It isn’t known yet whether this has arrived."
NO_PICTURE = {"name": "no.jpg", "mimeType": "image/jpeg", "buffer": b"no picture at all"}


def small(number, name=None, kind="image/jpeg"):
    return {"name": name or f"photo{number}.jpg", "mimeType": kind, "buffer": speck(number)}


def lose(route):
    """Let the node handle the request, but lose its response."""
    route.fetch()
    route.abort()


def composing(browser, person, *photos, caption="Kept"):
    page = browser.sign_in(person, "/new")
    page.set_input_files("#files", list(photos))
    page.fill("#caption", caption)
    return page


def composing_slowly(browser, person, photo):
    """Return the page, and the upload of the photo, which is held."""
    page, held = composing(browser, person), []
    page.route("**/v1/uploads/*", lambda route: held.append(route))
    with page.expect_request("**/v1/uploads/*"):
        page.set_input_files("#files", [photo])
    return page, held


def publish(page):
    page.get_by_role("button", name="Post", exact=True).click()


def grid(person):
    return person.call("GET", f"/v1/users/{person.id}/photos")["photos"]


@pytest.mark.release
@pytest.mark.parametrize("change", ["nothing", "words", "photos"])
def test_a_lost_response_creates_no_second_post(visit, people, url, change):
    ada = people("ada")
    with visit() as browser:
        browser.expected = ["ERR_FAILED", "422"]
        page = composing(browser, ada, small(1), small(2))
        page.route(POSTS, lose)
        publish(page)
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        assert len(grid(ada)) == 1
        if change == "words":
            page.fill("#caption", "Better")
        elif change == "photos":
            page.get_by_role("button", name="Remove: photo1.jpg").click()
        page.unroute(POSTS)
        if change != "nothing":  # Otherwise the page finds out, and goes on.
            publish(page)
        page.wait_for_url(f"{url}/")
        [post] = grid(ada)
        assert post["caption"] == ("Better" if change == "words" else "Kept")
        assert len(post["media"]) == (1 if change == "photos" else 2)


def save_draft(page):
    page.get_by_role("button", name="Save as draft").click()


@pytest.mark.release
def test_a_draft_whose_response_was_lost_is_published_once(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        browser.expected = ["ERR_FAILED", "422"]
        page = composing(browser, ada, small(31))
        page.get_by_text("Date, photo details and license").click()
        page.fill("#date", "1954")
        page.route(POSTS, lose)
        save_draft(page)
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        page.fill("#caption", "Better")
        page.fill("#date", "")
        page.unroute(POSTS)
        publish(page)
        page.wait_for_url(f"{url}/")
        [post] = grid(ada)
        assert (post["caption"], post["date"]) == ("Better", None)
        assert ada.call("GET", "/v1/drafts")["posts"] == []


@pytest.mark.release
def test_a_post_whose_response_was_lost_can_become_a_draft(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        browser.expected = ["ERR_FAILED", "422"]
        page = composing(browser, ada, small(32))
        page.route(POSTS, lose)
        publish(page)
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        page.fill("#caption", "Not yet")
        page.unroute(POSTS)
        save_draft(page)
        page.wait_for_url(f"{url}/drafts")
        assert grid(ada) == []
        assert len(ada.call("GET", "/v1/drafts")["posts"]) == 1


def test_a_draft_stays_private_if_post_is_pressed_during_the_upload(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        page, held = composing_slowly(browser, ada, small(33))
        save_draft(page)
        page.locator("#location").press("Enter")
        page.get_by_role("button", name="Post", exact=True).click(force=True)
        held[0].continue_()
        page.wait_for_url(f"{url}/drafts")
        assert grid(ada) == []


@pytest.mark.release
def test_a_post_that_is_cancelled_while_it_is_created_is_deleted(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        page = composing(browser, ada, small(3))
        held = []
        page.route(POSTS, lambda route: held.append(route))
        with page.expect_request(POSTS):
            publish(page)
        page.get_by_role("button", name="Cancel").click()
        held[0].continue_()
        expect(page.get_by_text("Canceled.")).to_be_visible()
        assert grid(ada) == []
        page.unroute(POSTS)
        publish(page)
        page.wait_for_url(f"{url}/")
        assert len(grid(ada)) == 1


@pytest.mark.release
def test_a_post_that_is_cancelled_while_the_node_is_offline_is_deleted_later(visit, people, url):
    ada = people("ada")

    def unfinished(route):
        answer = route.fetch()
        route.fulfill(response=answer, json={**answer.json(), "upload_status": "processing"})

    with visit() as browser:
        browser.expected = ["ERR_FAILED"]
        page = composing(browser, ada, small(3))
        page.route(POSTS, unfinished)
        page.route(re.compile("/v1/posts/[0-9]+$"), lambda route: route.abort())
        publish(page)
        away = page.get_by_text("The server isn’t responding")
        expect(away).to_be_visible()
        assert len(grid(ada)) == 1
        page.get_by_role("button", name="Cancel").click()
        expect(away).to_be_visible()
        page.unroute_all()
        expect(page.get_by_text("Canceled.")).to_be_visible()
        assert grid(ada) == []


@pytest.mark.release
def test_a_failed_change_of_a_description_creates_no_second_post(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        browser.expected = ["ERR_FAILED"]
        page, held = composing_slowly(browser, ada, small(4))
        posts = []
        page.on("request", lambda request: posts.append(request) if request.method == "POST" else None)
        changes = re.compile("/v1/(posts|media)/[0-9]+$")
        page.route(changes, lambda route: route.abort())
        publish(page)
        page.get_by_label("Alt text").fill("Written meanwhile")
        held[0].continue_()
        expect(page.get_by_text(UNKNOWN)).to_be_visible()
        page.unroute_all()
        publish(page)
        page.wait_for_url(f"{url}/")
        [post] = grid(ada)
        assert post["media"][0]["alt"] == "Written meanwhile"
        assert len([one for one in posts if one.url.endswith("/v1/posts")]) == 1


@pytest.mark.release
def test_the_page_asks_before_unsent_texts_are_lost(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        page = composing(browser, ada, small(5), caption="Long thought about")
        page.get_by_label("Alt text").fill("A speck")
        asked = []
        page.on("dialog", lambda dialog: (asked.append(dialog.type), dialog.dismiss()))
        page.get_by_role("heading", name="New post").click()  # moves the focus out of the field
        page.keyboard.press("n")
        expect(page.locator("#files")).to_be_focused()
        assert asked == []
        page.get_by_role("navigation").get_by_role("link", name="Explore").click(no_wait_after=True)
        expect(page.locator("#caption")).to_have_value("Long thought about")
        assert asked == ["beforeunload"]
        expect(page.locator(".piece")).to_have_count(1)


@pytest.mark.release
def test_the_texts_of_a_draft_are_kept_after_leaving_the_page(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        page = composing(browser, ada, small(6), caption="Long thought about")
        page.fill("#location", "Gasteiz")
        page.get_by_label("Alt text").fill("A speck")
        page.goto(f"{url}/people")
        page.goto(f"{url}/new")
        expect(page.locator("#caption")).to_have_value("Long thought about")
        expect(page.locator("#location")).to_have_value("Gasteiz")
        page.set_input_files("#files", [small(6)])
        expect(page.get_by_label("Alt text")).to_have_value("A speck")
        publish(page)
        page.wait_for_url(f"{url}/")
        page.go_back()
        expect(page.locator("#caption")).to_have_value("")
        expect(page.locator(".piece")).to_have_count(0)
        page.goto(f"{url}/new")
        expect(page.locator("#caption")).to_have_value("")


@pytest.mark.release
def test_a_post_can_be_finished_after_its_session_has_ended(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        browser.expected = ["401", "403"]
        page = composing(browser, ada, small(7))
        cookies = page.context.cookies()
        page.context.clear_cookies()
        publish(page)
        expect(page.get_by_text("Your session has expired.")).to_be_visible()
        with page.context.expect_page() as opened:
            page.locator("new-post").get_by_role("link", name="Sign in").click()
        door = opened.value
        door.fill("#username", ada.name)
        door.fill("#password", ada.password)
        door.click("main form button")
        door.wait_for_url(f"{url}/")
        assert cookies != page.context.cookies()
        publish(page)  # with the invalid token of the previous session
        page.wait_for_url(f"{url}/")
        assert [post["caption"] for post in grid(ada)] == ["Kept"]


@pytest.mark.release
def test_a_draft_is_not_published_by_another_user_who_signed_in(visit, people, url):
    ada, bob = people("ada"), people("bob")
    with visit() as browser:
        browser.expected = ["401", "403", "404"]  # the page may still ask how far Ada's photo is
        page = composing(browser, ada, small(8))
        page.context.clear_cookies()
        browser.sign_in(bob)
        # called directly, because the page may have changed
        page.evaluate("document.querySelector('new-post').publish()")
        expect(page.get_by_text("This account doesn’t have permission.").first).to_be_visible()
        assert grid(ada) == grid(bob) == []


@pytest.mark.release
def test_a_comment_with_a_lost_response_is_created_once(visit, people, url):
    ada = people("ada")
    post = ada.post(speck(9))
    comments = f"**/v1/posts/{post['id']}/comments"
    with visit() as browser:
        browser.expected = ["ERR_FAILED"]
        page = browser.sign_in(ada, f"/p/{post['id']}")
        page.route(comments, lose)
        page.fill("#say", "Lovely")
        page.get_by_role("button", name="Send").click()
        expect(page.locator("#say")).to_have_value("Lovely")
        expect(page.get_by_role("alert")).to_have_text(re.compile(f"^{UNKNOWN}"))
        page.fill("#say", "Lovely!")
        page.unroute(comments)
        page.get_by_role("button", name="Send").click()
        expect(page.locator(".comment:not(.sending)")).to_have_count(1)
        expect(page.locator(".talk .count")).to_have_text("1")
        said = ada.call("GET", f"/v1/posts/{post['id']}/comments")["comments"]
        assert [comment["text"] for comment in said] == ["Lovely!"]


@pytest.mark.release
def test_an_unsent_comment_is_kept_after_leaving_the_page(visit, people, url):
    ada = people("ada")
    post = ada.post(speck(25))
    comments = f"**/v1/posts/{post['id']}/comments"
    with visit() as browser:
        page = browser.sign_in(ada, f"/p/{post['id']}")
        page.fill("#say", "Half a thought")
        page.goto(f"{url}/people")
        page.goto(f"{url}/p/{post['id']}")
        expect(page.locator("#say")).to_have_value("Half a thought")
        # the node creates the comment, but its response is lost
        page.route(comments, lambda route: route.fetch())
        with page.expect_request(comments):
            page.get_by_role("button", name="Send").click()
        page.goto(f"{url}/people")
        page.unroute(comments)
        page.goto(f"{url}/p/{post['id']}")
        expect(page.locator(".sending")).to_have_count(0)
        expect(page.locator(".comment")).to_have_text(re.compile("Half a thought"))
        expect(page.locator(".talk .count")).to_have_text("1")
        expect(page.locator("#say")).to_have_value("")
        assert page.evaluate("Object.keys(localStorage).filter((name) => name.includes('comment'))") == []
        assert len(ada.call("GET", f"/v1/posts/{post['id']}/comments")["comments"]) == 1


@pytest.mark.release
def test_an_incomplete_response_is_reported_as_missing(visit, people, url):
    ada = people("ada")
    post = ada.post(speck(24))
    half = {"status": 201, "content_type": "application/json", "body": '{"id": "17'}
    with visit() as browser:
        page = browser.sign_in(ada, f"/p/{post['id']}")
        page.route(f"**/v1/posts/{post['id']}/comments", lambda route: route.fulfill(**half))
        page.fill("#say", "Lovely")
        page.get_by_role("button", name="Send").click()
        expect(page.get_by_role("alert")).to_contain_text(UNKNOWN)
        expect(page.locator("#say")).to_have_value("Lovely")


@pytest.mark.release
def test_a_failed_comment_does_not_replace_text_typed_since(visit, people, url):
    ada = people("ada")
    post = ada.post(speck(10))
    comments = f"**/v1/posts/{post['id']}/comments"
    with visit() as browser:
        browser.expected = ["ERR_FAILED", "409"]
        page = browser.sign_in(ada, f"/p/{post['id']}")
        held = []
        page.route(comments, lambda route: held.append(route))
        page.fill("#say", "First")
        with page.expect_request(comments):
            page.get_by_role("button", name="Send").click()
        page.fill("#say", "Second")
        held[0].abort()
        expect(page.locator("#say")).to_have_value("First\nSecond")
        page.unroute(comments)
        expect(page.get_by_role("alert")).to_contain_text("This hasn’t arrived.")
        page.get_by_role("button", name="Send").click()
        expect(page.locator(".comment").get_by_role("button", name="Delete")).to_have_count(1)
        expect(page.locator(".comment", has_text="First")).to_have_count(1)


@pytest.mark.release
def test_earlier_comments_are_loaded_once(visit, people, url):
    ada = people("ada")
    post = ada.post(speck(11))
    for number in range(35):
        ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": f"No. {number}"})
    with visit() as browser:
        page = browser.sign_in(ada, f"/p/{post['id']}")
        page.get_by_role("link", name="View earlier comments").dblclick()
        expect(page.get_by_text("No. 0", exact=True)).to_be_visible()
        page.wait_for_load_state("networkidle")
        expect(page.locator(".comment")).to_have_count(35)


@pytest.mark.release
def test_keyboard_shortcuts_work_below_the_last_post(visit, people, url):
    ada = people("ada")
    post = ada.post(speck(12))
    for number in range(30):
        ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": f"No. {number}"})
    with visit() as browser:
        page = browser.sign_in(ada, f"/p/{post['id']}")
        page.evaluate("scrollTo(0, document.body.scrollHeight)")
        page.wait_for_function(
            "() => document.querySelector('photo-post').getBoundingClientRect().bottom < 0"
        )
        page.keyboard.press("j")
        expect(page.locator("photo-post")).not_to_be_focused()
        page.keyboard.press("k")
        expect(page.locator("photo-post")).to_be_focused()


@pytest.mark.release
def test_errors_are_shown_in_german(visit, people, url):
    ada, bob = people("ada"), people("bob")
    with visit(locale="de-DE") as browser:
        browser.expected = ["415", "404"]
        page = browser.sign_in(ada, "/new")
        page.set_input_files("#files", [NO_PICTURE])
        page.get_by_role("button", name="Posten", exact=True).click()
        message = "no.jpg konnte nicht hochgeladen werden. Diese Datei ist kein unterstütztes Foto."
        expect(page.locator(".posting > [role=alert]")).to_have_text(message)
        page.goto(f"{url}/@{bob.name}")
        bob.call("POST", "/v1/users/me/delete", json={"password": bob.password})
        page.get_by_role("button", name="Folgen").click()
        expect(page.get_by_text("Vielleicht wurde sie gelöscht, oder")).to_be_visible()


@pytest.mark.release
def test_only_failed_photos_are_sent_again(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        browser.expected = ["415", "ERR_FAILED"]
        page = composing(browser, ada)
        sent = []
        page.route("**/v1/uploads/*", lambda route: cut_third(route, sent))
        page.set_input_files("#files", [NO_PICTURE, small(13), small(14)])
        rows = page.locator(".piece")
        expect(rows.nth(0).get_by_role("alert")).to_contain_text("This file isn’t a supported photo")
        expect(rows.nth(2).get_by_role("alert")).to_contain_text("No internet connection.")
        again = page.get_by_role("button", name="Try again: photo14.jpg")
        again.click()
        expect(again).to_be_hidden()
        expect(page.locator("new-post form")).to_have_attribute("aria-busy", "false")
        expect(rows.nth(2).get_by_role("alert")).to_be_hidden()
        page.get_by_role("button", name="Remove: no.jpg").click()
        publish(page)
        page.wait_for_url(f"{url}/")
        assert len(sent) == 4, "each photo must be sent once, and the interrupted one again"
        assert len(grid(ada)[0]["media"]) == 2


def cut_third(route, sent):
    sent.append(route.request.url)
    if len(sent) == 3:
        route.abort()
    else:
        route.continue_()


@pytest.mark.release
def test_an_upload_without_progress_is_cancelled(visit, people, url):
    ada = people("ada")
    with visit() as browser:
        page = browser.sign_in(ada)
        page.clock.install()
        page.goto(f"{url}/new")
        page.route("**/v1/uploads/*", lambda route: None)
        with page.expect_request("**/v1/uploads/*"):
            page.set_input_files("#files", [small(15)])
        publish(page)
        page.clock.fast_forward(61_000)
        expect(page.locator(".posting > [role=alert]")).to_contain_text("No internet connection.")
        page.unroute_all(behavior="ignoreErrors")


@pytest.mark.release
def test_a_dragged_photo_moves_to_the_half_under_the_pointer(visit, people, url):
    """The half of the whole row counts, not that of the element under the pointer."""
    ada = people("ada")
    with visit({"viewport": {"width": 1280, "height": 2800}}) as browser:  # all rows are visible
        page = composing(browser, ada, small(16, "one.jpg"), small(17, "two.jpg"), small(18, "three.jpg"))
        rows = page.locator(".piece")
        expect(rows).to_have_count(3)
        box = rows.nth(0).bounding_box()
        tools = rows.nth(0).locator(".photo-tools").bounding_box()
        below = {"x": tools["x"] + 5 - box["x"], "y": tools["y"] + 3 - box["y"]}
        assert below["y"] > box["height"] / 2
        thumb = rows.nth(2).locator(".thumb")
        thumb.drag_to(rows.nth(0), target_position=below)
        expect(rows).to_contain_text(["one.jpg", "three.jpg", "two.jpg"])


@pytest.mark.release
def test_an_avatar_can_be_chosen_on_a_phone(visit, people, url):
    ada = people("ada")
    with visit(PHONE) as browser:
        browser.expected = ["409", "422", "415", "type_mismatch"]
        page = browser.sign_in(ada, "/new")
        expect(page.get_by_text("Take a photo")).to_be_visible()
        page.goto(f"{url}/settings")
        message = page.locator("profile-form > form > [role=alert]")
        page.set_input_files("#face", [])  # the file picker was cancelled
        page.evaluate("document.getElementById('face').dispatchEvent(new Event('change'))")
        expect(message).to_be_hidden()
        page.set_input_files("#face", [{**NO_PICTURE, "name": "a.txt", "mimeType": "text/plain"}])
        expect(message).to_contain_text("a.txt isn’t a supported photo.")
        asked = []
        page.on("request", lambda request: asked.append(request.post_data or ""))
        page.set_input_files("#face", [small(19, "IMG_1.HEIC", "")])  # a file with a wrong name and no type
        face = page.locator("profile-form img.avatar")
        expect(face).to_be_visible()
        assert face.evaluate("image => image.decode().then(() => image.naturalWidth > 0)")
        assert any('"image/jpeg"' in body for body in asked)
        page.get_by_role("button", name="Remove").click()
        expect(page.locator("profile-form span.avatar")).to_be_visible()


@pytest.mark.release
def test_buttons_in_a_list_are_labelled_with_the_user(visit, people, url):
    ada, bob, eve = people("ada"), people("bob"), people("eve")
    ada.call("PATCH", "/v1/users/me", json={"private": True})
    eve.follow(ada)
    with visit() as browser:
        page = browser.sign_in(ada, "/people")
        page.get_by_role("button", name=f"Follow @{bob.name}").click()
        expect(page.get_by_role("button", name=f"Following @{bob.name}")).to_be_enabled()
        page.goto(f"{url}/requests")
        expect(page.get_by_role("button", name=f"Accept @{eve.name}")).to_be_visible()
        expect(page.get_by_role("button", name=f"Decline @{eve.name}")).to_be_visible()


@pytest.mark.release
def test_a_failed_edit_keeps_the_typed_text(visit, people, url):
    ada = people("ada")
    post = ada.post(speck(21), caption="Before")
    with visit() as browser:
        browser.expected = ["ERR_FAILED"]
        page = browser.sign_in(ada, f"/p/{post['id']}")
        open_menu(page)
        page.get_by_role("link", name="Edit").click()
        expect(page.locator(".piece")).to_have_count(1)
        page.get_by_label("Caption", exact=True).fill("After")
        page.route(f"**/v1/posts/{post['id']}", lambda route: route.abort())
        page.get_by_role("button", name="Save").click()
        expect(page.locator(".posting > .wrong")).to_contain_text(UNKNOWN)
        expect(page.get_by_role("button", name="Save")).to_be_focused()
        expect(page.get_by_label("Caption", exact=True)).to_have_value("After")
        page.unroute_all()
        page.get_by_role("button", name="Save").click()
        expect(page.locator(".caption")).to_have_text("After")


@pytest.mark.release
def test_an_unreadable_photo_is_named_and_no_post_is_created(visit, people, url):
    ada = people("ada")
    half = {"name": "half.jpg", "mimeType": "image/jpeg", "buffer": speck(22)[:300]}
    with visit() as browser:
        page = composing(browser, ada, small(23), half)
        publish(page)
        rows = page.locator(".piece")
        expect(rows.nth(1).get_by_role("alert")).to_contain_text("damaged or incomplete", timeout=20_000)
        expect(rows.nth(0).get_by_role("alert")).to_be_hidden()
        expect(page.get_by_role("button", name="Try again: half.jpg")).to_be_hidden()  # it would not help
        assert grid(ada) == []
        page.get_by_role("button", name="Remove: half.jpg").click()
        publish(page)
        page.wait_for_url(f"{url}/")
        assert len(grid(ada)[0]["media"]) == 1


@pytest.mark.release
def test_an_unreadable_photo_that_is_added_to_a_post_is_named(visit, people, url):
    ada = people("ada")
    post = ada.post(speck(34))
    half = {"name": "half.jpg", "mimeType": "image/jpeg", "buffer": speck(35)[:300]}
    with visit() as browser:
        browser.expected = ["409"]
        page = browser.sign_in(ada, f"/p/{post['id']}/edit")
        rows = page.locator(".piece")
        expect(rows).to_have_count(1)
        page.fill("#caption", "After")
        page.set_input_files("#files", [half])
        page.get_by_role("button", name="Save").click()
        expect(rows.nth(1).get_by_role("alert")).to_contain_text(
            "half.jpg: The file is damaged", timeout=20_000
        )
        expect(page.locator("#caption")).to_have_value("After")
        page.get_by_role("button", name="Remove: half.jpg").click()
        sent = []
        page.on("request", lambda request: request.method == "PATCH" and sent.append(request.post_data_json))
        page.get_by_role("button", name="Save").click()
        page.wait_for_url(f"{url}/p/{post['id']}")
        assert "media_ids" not in sent[0], "nodes that are being upgraded reject it"
        assert grid(ada)[0]["caption"] == "After"


@pytest.mark.release
def test_photos_can_be_chosen_and_dropped(visit, people, url):
    ada = people("ada")
    tall = BytesIO()
    exif = Image.Exif()
    exif[ExifTags.Base.Orientation] = 6  # the camera was rotated
    Image.effect_noise((1200, 900), 90).save(tall, "JPEG", exif=exif)
    vast = BytesIO()
    # a small file with more pixels than the node accepts
    Image.new("L", (12_000, 9_000), 90).save(vast, "PNG")
    with visit() as browser:
        page = browser.sign_in(ada)
        held = []
        page.route("**/compose.js", lambda route: held.append(route))
        page.evaluate("location.assign('/new')")
        page.wait_for_selector("#files", state="attached")
        page.set_input_files("#files", [small(25, "early.jpg")])  # before the script is loaded
        held[0].continue_()
        rows = page.locator(".piece")
        expect(rows).to_have_count(1)
        page.evaluate(DROP, list(speck(27)))
        expect(rows).to_have_count(2)
        page.evaluate("document.querySelector('new-post').dataset.bytes = 150000")
        large = {"name": "large.jpg", "mimeType": "image/jpeg", "buffer": tall.getvalue()}
        page.set_input_files("#files", [large, {**large, "name": "odd.jpg", "buffer": bytes(200_000)}])
        expect(page.get_by_text("odd.jpg is larger than")).to_be_visible()
        expect(rows).to_have_count(3)
        expect(rows.nth(2)).to_contain_text("will be resized")
        page.set_input_files(
            "#files", [{"name": "vast.png", "mimeType": "image/png", "buffer": vast.getvalue()}]
        )
        expect(rows).to_have_count(4)
        page.route("**/v1/posts", lambda route: held.append(route))
        with page.expect_request("**/v1/posts", timeout=60_000):  # a busy machine resizes slowly
            page.get_by_role("button", name="Post", exact=True).click(timeout=60_000)
        page.evaluate(DROP, list(speck(28)))
        expect(page.get_by_text("can’t add files while posting")).to_be_visible()
        held[1].continue_()
        page.wait_for_url(f"{url}/")
        media = grid(ada)[0]["media"]
        assert len(media) == 4
        assert media[2]["width"] < media[2]["height"]
        assert media[3]["width"] == 4096


DROP = """(bytes) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([new Uint8Array(bytes)], "beside.jpg", { type: "image/jpeg" }));
    const drop = new DragEvent("drop", { bubbles: true, cancelable: true, dataTransfer });
    if (document.querySelector("header").dispatchEvent(drop)) throw new Error("the browser would open it");
}"""


@pytest.mark.release
def test_an_older_browser_shows_all_lines_and_offers_a_link(visit, people, url):
    """The browser cannot size fields with styles, and the address is not secure."""
    ada = people("ada")
    post = ada.post(speck(26), caption="One\nTwo\nThree\nFour\nFive\nSix")
    with visit() as browser:
        page = browser.sign_in(ada)
        page.add_init_script(
            """CSS.supports = () => false;
            for (const name of ["share", "clipboard"])
                Object.defineProperty(navigator, name, { value: undefined });"""
        )
        page.goto(f"{url}/p/{post['id']}")
        page.evaluate("document.styleSheets[0].insertRule('textarea { field-sizing: fixed !important }')")
        page.get_by_role("button", name="Share").click()
        expect(page.get_by_role("textbox", name="Copy link")).to_have_value(f"{url}/p/{post['id']}")
        assert page.evaluate("getSelection().toString()") == f"{url}/p/{post['id']}"
        page.keyboard.press("Escape")
        open_menu(page)
        page.get_by_role("link", name="Edit").click()
        expect(page.locator(".piece")).to_have_count(1)
        whole = "field => field.scrollHeight <= field.clientHeight && field.clientHeight"
        six = page.get_by_label("Caption", exact=True).evaluate(whole)
        assert six > 100
        page.get_by_label("Caption", exact=True).fill("One\nTwo\nThree")
        assert 50 < page.get_by_label("Caption", exact=True).evaluate(whole) < six


@pytest.mark.release
def test_changing_the_theme_keeps_typed_text(visit, people, url):
    ada = people("ada")
    with visit(color_scheme="light") as browser:
        page = browser.sign_in(ada, "/settings")
        page.get_by_label("Bio").fill("Long thought about")
        unfold(page, "Appearance")
        page.get_by_label("Dark").check()
        page.get_by_label("Deutsch").check()
        page.locator("form.looks").get_by_role("button", name="Save").click()
        expect(page.get_by_label("Steckbrief")).to_have_value("Long thought about")
        assert page.evaluate("getComputedStyle(document.body).backgroundColor") == "rgb(20, 18, 16)"
