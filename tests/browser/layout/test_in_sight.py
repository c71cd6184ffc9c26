"""Nothing covers notices, errors and the main buttons of composers."""

import pytest
from playwright.sync_api import expect

from cli.drawings import landscape
from tests.browser.albums.test_viewing import album_with
from tests.browser.api_users import speck
from tests.browser.conftest import DESK, PATIENCE_MS, PHONE, POLL_MS
from tests.browser.test_own_posts import PICTURES

pytestmark = [pytest.mark.no_service_worker, pytest.mark.release]
SMALL_PHONE = {**PHONE, "viewport": {"width": 360, "height": 600}}
TURNED_PHONE = {**PHONE, "viewport": {"width": 740, "height": 340}}
on_all_screens = pytest.mark.parametrize(
    "device", [SMALL_PHONE, TURNED_PHONE, DESK], ids=["phone", "turned", "desk"]
)
# Hit tests skip inert elements, as screen readers do.
IS_IN_SIGHT = """(element) => {
    element.style.pointerEvents = "auto";
    const { x, width, top, bottom } = element.getBoundingClientRect();
    const hits = [top + 2, bottom - 2].map((y) => document.elementFromPoint(x + width / 2, y));
    element.style.pointerEvents = "";
    return hits.every((hit) => element.contains(hit)) && element.checkVisibility({ opacityProperty: true });
}"""
ANNOUNCE = """async () => {
    const { announce } = await import(document.querySelector('link[href$="/announce.js"]').href);
    const { setTimeout } = window;
    window.setTimeout = () => {}; // the notice stays, however slow the machine is
    announce("That did not work.");
    window.setTimeout = setTimeout;
}"""
REFUSAL = {"status": 422, "json": {"code": "text_not_allowed", "detail": "Mind your words."}}
NOT_ALLOWED = "words that aren’t allowed"


def require_in_sight(locator, picture=""):
    page = locator.page
    page.wait_for_function(IS_IN_SIGHT, arg=locator.element_handle())
    if picture and PICTURES:
        page.screenshot(path=f"{PICTURES}/sight-{page.viewport_size['width']}-{picture}.png")


def portraits(count):
    data = landscape(0, (300, 900))
    return [{"name": f"{number}.jpg", "mimeType": "image/jpeg", "buffer": data} for number in range(count)]


def test_a_notice_stays_above_viewers_dialogs_and_the_full_screen(visit, people):
    ada = people("ada")
    path, _ = album_with(ada, [speck(1)])
    with visit(DESK) as browser:
        page = browser.sign_in(ada, path)
        page.evaluate(ANNOUNCE)
        notice = page.locator("[aria-live] .notice").first
        page.locator(".album-wall a").click()
        expect(page.locator(".viewer.idle")).to_be_visible()
        require_in_sight(notice, "viewer")
        page.keyboard.press("f")
        expect(page.locator(".viewer header [aria-pressed=true]")).to_be_attached()
        require_in_sight(notice)
        browser.expected = ["422"]
        page.route("**/like", lambda route: route.fulfill(**REFUSAL))
        page.evaluate("0")  # waits until the page has the route, which a key could overtake
        page.keyboard.press("l")
        require_in_sight(page.locator(".notice[data-wrong]"))
        page.evaluate(ANNOUNCE)
        page.locator(".viewer .close").click()
        page.wait_for_function("() => !document.fullscreenElement && !history.state?.isViewing")
        require_in_sight(notice)
        page.keyboard.press("?")
        expect(page.get_by_role("dialog")).to_be_visible()
        require_in_sight(notice)
        page.keyboard.press("Escape")
        page.locator(".album-wall").evaluate("wall => wall.requestFullscreen()")  # as a video's player does
        require_in_sight(notice)


@on_all_screens
def test_the_error_of_a_comment_is_in_sight(visit, people, device):
    ada, requests = people("ada"), []
    with visit(device) as browser:
        browser.expected = ["422"]
        page = browser.sign_in(ada, f"/p/{ada.post(landscape(0, (300, 900)))['id']}")
        page.route("**/comments", lambda route: requests.append(route))

        def send():
            page.get_by_role("button", name="Send").click()
            for _ in range(PATIENCE_MS // POLL_MS):
                if not requests:
                    page.wait_for_timeout(POLL_MS)
            return requests.pop()

        page.fill("#say", "Rude")
        request = send()
        page.locator("#say").evaluate("field => field.scrollIntoView({ block: 'end' })")
        request.fulfill(**REFUSAL)
        require_in_sight(page.get_by_role("alert"), "comment")
        request = send()
        page.locator(".expand").click()
        expect(page.locator(".viewer")).to_be_visible()
        request.fulfill(**REFUSAL)
        require_in_sight(page.locator(".notice", has_text=NOT_ALLOWED), "behind")


def test_a_failed_upload_leaves_the_field_in_sight_in_which_somebody_types(visit, people):
    requests = []
    with visit(SMALL_PHONE) as browser:
        browser.expected = ["422"]
        page = browser.sign_in(people("ada"), "/new")
        page.route("**/v1/media/upload", lambda route: requests.append(route))
        page.set_input_files("#files", portraits(6))
        field = page.get_by_label("Alt text").nth(5)
        field.fill("A heron")
        for _ in range(PATIENCE_MS // POLL_MS):
            if not requests:
                page.wait_for_timeout(POLL_MS)
        requests[0].fulfill(**REFUSAL)
        require_in_sight(page.locator(".notice", has_text=NOT_ALLOWED))
        expect(field).to_be_in_viewport()
        for request in requests[1:]:
            request.fulfill(**REFUSAL)


def test_an_error_at_the_end_of_a_long_page_is_in_sight(visit, people):
    def add_error(route):
        html = route.fetch().text().replace("</main>", '<p class="wrong" role="alert">No.</p></main>')
        route.fulfill(body=html, content_type="text/html")

    with visit(SMALL_PHONE) as browser:
        browser.context.route("**/settings", add_error)
        page = browser.sign_in(people("ada"), "/settings")
        require_in_sight(page.get_by_role("alert"))


@on_all_screens
def test_main_buttons_are_in_sight_with_tall_pictures(visit, people, url, device):
    ada, bob = people("ada"), people("bob")
    bob.follow(ada)
    post = ada.post(landscape(0, (300, 900)))
    with visit(device) as browser:
        page = browser.sign_in(ada)
        for path, name in (("/stories/new", "story"), (f"/p/{post['id']}/edit", "edit"), ("/new", "new")):
            page.goto(url + path)
            page.set_input_files("#files", portraits(1))
            expect(page.locator("img.thumb").last).not_to_have_js_property("naturalWidth", 0)
            require_in_sight(page.locator(".posting .button").first, name)
        for tool in ("Crop and rotate", "Focal point", "Tag people", "Details"):
            page.get_by_role("button", name=tool).click()
            require_in_sight(page.locator("dialog [value=yes]"), tool.split()[0])
            page.get_by_role("dialog").get_by_role("button", name="Cancel").click()
        page.goto(f"{url}/messages/to/{bob.name}")
        page.set_input_files("[type=file]", portraits(10))
        expect(page.locator(".added-photos img")).to_have_count(10)
        require_in_sight(page.get_by_role("button", name="Send", exact=True), "message")
        page.goto(f"{url}{album_with(ada, [])[0]}/add")
        page.get_by_role("link", name="Choose from your photos").click()
        page.get_by_role("dialog").get_by_role("checkbox").check()
        require_in_sight(page.get_by_role("button", name="Add", exact=True), "album")


def test_ten_failed_uploads_make_one_notice(visit, people):
    with visit(SMALL_PHONE) as browser:
        browser.expected = ["422"]
        page = browser.sign_in(people("ada"), "/new")
        requests = []
        page.route("**/v1/media/upload", lambda route: requests.append(route))
        page.set_input_files("#files", portraits(10))
        page.fill("#caption", "Herons")
        for number in range(10):
            for _ in range(PATIENCE_MS // POLL_MS):
                if len(requests) <= number:
                    page.wait_for_timeout(POLL_MS)
            requests[number].fulfill(**REFUSAL)
            expect(page.locator(".chosen .wrong:visible")).to_have_count(number + 1)
        expect(page.locator(".notice").first).to_be_visible()
        assert page.locator(".notice").count() == 1
