"""Reading: long feeds, going back, the keyboard, no network, no scripts, and narrow screens."""

import re
import time

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import photographs, speck
from tests.browser.conftest import PHONE
from tests.browser.menus import unfold

PAGES = 5
PER_PAGE = 10
WIDTHS = (320, 768, 960, 1920)


@pytest.fixture
def prolific(people):
    ada = people("ada")
    for number in range(PAGES * PER_PAGE + 5):
        ada.post(speck(number), caption=f"No. {number}")
    return ada


def test_the_feed_loads_more_posts_and_going_back_keeps_the_position(visit, prolific, url):
    with visit(PHONE) as browser:
        page = browser.sign_in(prolific)
        posts = page.locator("photo-post")
        for number in range(1, PAGES):
            posts.nth(number * PER_PAGE - 1).scroll_into_view_if_needed()
            expect(posts.nth(number * PER_PAGE)).to_be_attached()
        there = posts.nth(PAGES * PER_PAGE - 4)
        there.scroll_into_view_if_needed()
        page.wait_for_load_state("networkidle")
        caption = there.locator(".caption").inner_text()
        before = there.bounding_box()["y"]
        there.locator(".when").click()
        page.wait_for_url(re.compile("/p/"))
        page.go_back()
        kept = page.locator("photo-post", has_text=re.compile(f"{re.escape(caption)}$"))
        expect(kept).to_be_in_viewport()
        assert abs(kept.bounding_box()["y"] - before) < 40
        ids = posts.evaluate_all("all => all.map(post => post.dataset.post)")
        assert len(ids) == len(set(ids)) >= PAGES * PER_PAGE
        # A like on the post's own page is shown, and new posts are announced.
        there.locator(".when").click()
        page.wait_for_url(re.compile("/p/"))
        page.get_by_role("button", name="Like").click()
        page.wait_for_load_state("networkidle")
        prolific.post(speck(999), caption="Meanwhile")
        page.go_back()
        expect(kept.get_by_role("button", name="Like")).to_have_attribute("aria-pressed", "true")
        # This works whether or not the browser kept the page in its cache.
        message = page.get_by_role("button", name="New posts").or_(page.get_by_text("Meanwhile"))
        expect(message).to_be_visible()


@pytest.mark.release
def test_going_back_misses_no_posts_if_the_page_was_not_cached(visit, prolific, url):
    """If the browser has dropped the page from its cache, it loads a new one with other posts."""
    with visit(PHONE, service_workers="block") as browser:
        page = browser.sign_in(prolific)
        network = page.context.new_cdp_session(page)
        network.send("Network.enable")
        network.send("Network.setCacheDisabled", {"cacheDisabled": True})
        posts = page.locator("photo-post")
        for number in range(1, 4):
            posts.nth(number * PER_PAGE - 1).scroll_into_view_if_needed()
            expect(posts.nth(number * PER_PAGE)).to_be_attached()
        there = posts.nth(30)
        there.scroll_into_view_if_needed()
        caption = there.locator(".caption").inner_text()
        there.locator(".when").click()
        page.wait_for_url(re.compile("/p/"))
        prolific.post(speck(1000), caption="While you were away")
        page.go_back()
        kept = page.locator("photo-post", has_text=re.compile(f"{re.escape(caption)}$"))
        expect(kept).to_be_in_viewport()
        captions = page.locator("photo-post .caption").all_inner_texts()
        assert captions[0] == "While you were away"
        assert captions[1:] == [f"No. {54 - number}" for number in range(len(captions) - 1)]
        # The same applies to a grid.
        page.goto(f"{url}/@{prolific.name}")
        page.locator(".rest").scroll_into_view_if_needed()
        there = page.locator(".tile").nth(50)
        there.scroll_into_view_if_needed()
        address = there.get_attribute("href")
        there.click()
        page.wait_for_url(re.compile("/p/"))
        page.go_back()
        expect(page.locator(f'.tile[href="{address}"]')).to_be_in_viewport()


@pytest.mark.release
@pytest.mark.no_service_worker
def test_the_end_of_the_feed_is_shown(visit, people, url):
    ada = people("ada")
    for number in range(PER_PAGE + 2):
        ada.post(speck(number))
    with visit() as browser:
        page = browser.sign_in(ada)
        page.locator(".rest").scroll_into_view_if_needed()
        expect(page.get_by_text("You’re all caught up.")).to_be_visible()
        expect(page.locator("photo-post")).to_have_count(PER_PAGE + 2)


@pytest.mark.release
@pytest.mark.no_service_worker
def test_posts_that_could_not_be_loaded_can_be_requested_again(visit, people, url):
    ada = people("ada")
    for number in range(PER_PAGE + 2):
        ada.post(speck(number))
    with visit() as browser:
        browser.expected = ["ERR_FAILED"]
        page = browser.page()
        page.route("**/v1/feed?*cursor=*", lambda route: route.abort())
        page.goto(f"{url}/sign-in")
        page.fill("#username", ada.name)
        page.fill("#password", ada.password)
        page.click("main form button")
        page.locator(".rest").scroll_into_view_if_needed()
        expect(page.get_by_text("Couldn’t load more.")).to_be_visible()
        page.unroute_all()
        page.get_by_role("button", name="Try again").click()
        expect(page.get_by_text("You’re all caught up.")).to_be_visible()


@pytest.mark.release
@pytest.mark.no_service_worker
def test_new_posts_are_announced_and_shown_on_request(visit, people, url):
    ada, bob = people("ada"), people("bob")
    ada.follow(bob)
    bob.post(caption="Old")
    with visit() as browser:
        page = browser.sign_in(ada)
        pill = page.get_by_role("button", name="New posts")
        expect(pill).to_be_hidden()
        bob.post(photographs()[1], caption="New")
        # as if the user returned to the tab
        page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
        expect(pill).to_be_visible()
        expect(page.get_by_text("New", exact=True)).to_have_count(0)
        pill.click()
        expect(page.locator("photo-post").first).to_contain_text("New")
        expect(page.locator("photo-post")).to_have_count(2)


PLAIN = """(node) => {
    const plain = (node) => {
        if (node.nodeType === Node.TEXT_NODE) return node.data.trim() || null;
        const pairs = [...node.attributes].map(({ name, value }) => [name, value.trim()]);
        const attributes = Object.fromEntries(pairs);
        delete attributes.fetchpriority;
        delete attributes.loading;
        const children = [...node.childNodes].filter((child) => child.localName !== "noscript");
        return [node.localName, attributes, children.map(plain).filter(Boolean)];
    };
    return plain(node);
}"""


def drawn(visit, url, person, path, element, listed, view):
    """Return the HTML that the scripts create from the API's response to `path`, and that of the server's
    page."""
    with visit() as browser, visit(java_script_enabled=True) as other:
        page = browser.sign_in(person)
        script = page.evaluate(
            f"""async () => {{
                const base = document.querySelector('script[src$="app.js"]').src;
                const {{ {view} }} = await import(new URL("post_view.js", base));
                const {{ {listed} }} = await (await fetch("/v1/{path or "feed"}")).json();
                return {listed}.map((one) => ({PLAIN})({view}(one)));
            }}"""
        )
        # The server's HTML, parsed on a page without the web app's scripts and policy.
        html = page.context.request.get(f"{url}/{path}").text()
        server = other.page().evaluate(
            f"""(html) => {{
                const parsed = new DOMParser().parseFromString(html, "text/html");
                return [...parsed.querySelectorAll("{element}")].map({PLAIN});
            }}""",
            html,
        )
    return script, server


@pytest.mark.no_service_worker
def test_server_and_scripts_render_the_same_post(visit, people, url):
    ada = people("ada", "Ada <3")
    ada.post(caption="Line one\nline two", location="Here", alt='A "photo"')
    ada.album(3, caption=" ")
    ada.post(speck(7), caption="شمس @bob. <i>@x.y!</i> not a@b.c, ß@ada or @ada@bob")
    script, server = drawn(visit, url, ada, "", "photo-post", "posts", "postView")
    assert len(script) == len(server) == 3
    for ours, theirs in zip(script, server, strict=True):
        assert ours == theirs


@pytest.mark.release
@pytest.mark.no_service_worker
def test_server_and_scripts_render_the_same_notifications(visit, people, url):
    ada, bob = people("ada"), people("bob", "Bob <b>")
    post = ada.post(speck(7))
    bob.follow(ada)
    bob.call("POST", f"/v1/posts/{post['id']}/like")
    bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "<i>Oh!</i>\nلا"})
    album = f"/v1/albums/{bob.call('POST', '/v1/albums', json={'title': 'Walk'})['id']}"
    for method in ("PUT", "DELETE"):  # the second notification is impersonal
        bob.call(method, f"{album}/contributors/{ada.id}")
    while not ada.call("GET", "/v1/notifications")["notifications"][0]["impersonal"]:
        time.sleep(0.05)
    script, server = drawn(
        visit, url, ada, "notifications?grouped=true", ".happened", "notifications", "notificationView"
    )
    assert "#i-bell" in str(server[0]) and script == server


@pytest.mark.release
@pytest.mark.no_service_worker
def test_the_web_app_can_be_used_with_the_keyboard_alone(visit, people, url):
    ada = people("ada")
    ada.post(caption="First")
    ada.post(photographs()[1], caption="Second")
    with visit() as browser:
        page = browser.page()
        page.goto(f"{url}/sign-in")
        page.keyboard.type(ada.name)  # the username field has the focus
        page.keyboard.press("Tab")
        page.keyboard.type(ada.password)
        page.keyboard.press("Enter")
        page.wait_for_url(f"{url}/")
        page.keyboard.press("Tab")
        expect(page.get_by_role("link", name="Skip to content")).to_be_focused()
        page.keyboard.press("Enter")
        expect(page.locator("main")).to_be_focused()
        posts = page.locator("photo-post")
        page.keyboard.press("j")
        expect(posts.nth(0)).to_be_focused()
        page.keyboard.press("j")
        expect(posts.nth(1)).to_be_focused()
        page.keyboard.press("k")
        page.keyboard.down("l")
        page.keyboard.down("l")  # the key is held down, so it repeats
        page.keyboard.up("l")
        like = posts.nth(0).get_by_role("button", name="Like")
        expect(like).to_have_attribute("aria-pressed", "true")
        page.keyboard.press("?")
        dialog = page.get_by_role("dialog", name="Keyboard shortcuts")
        expect(dialog).to_be_visible()
        for _ in range(6):  # the focus stays within the dialog (and the browser's own controls)
            page.keyboard.press("Tab")
            inside = "document.activeElement === document.body || !!document.activeElement.closest('dialog')"
            assert page.evaluate(inside)
        dialog.get_by_label("Enable shortcuts").uncheck()
        page.keyboard.press("Escape")
        expect(dialog).to_have_count(0)
        expect(posts.nth(0)).to_be_focused()
        page.keyboard.press("l")
        expect(like).to_have_attribute("aria-pressed", "true")
        page.goto(f"{url}/settings")
        unfold(page, "Appearance")
        page.get_by_role("button", name="Keyboard shortcuts").click()
        dialog.get_by_label("Enable shortcuts").check()
        page.keyboard.press("Escape")
        page.keyboard.press("n")
        page.wait_for_url(f"{url}/new")
        page.locator("#caption").focus()
        page.keyboard.type("jkln?")
        expect(page.locator("#caption")).to_have_value("jkln?")


def test_without_a_network_the_last_feed_is_shown_and_likes_are_queued(visit, people, url):
    ada, bob = people("ada"), people("bob")
    post = ada.post(caption="Kept on the device")
    bob.follow(ada)
    with visit(PHONE) as browser:
        browser.expected = ["ERR_INTERNET_DISCONNECTED", "Failed to fetch", "Failed to load"]
        page = browser.sign_in(bob)
        page.wait_for_function("() => navigator.serviceWorker.controller !== null")
        page.reload()
        expect(page.locator(".shot img")).to_be_visible()
        page.wait_for_load_state("networkidle")
        browser.context.set_offline(True)
        page.reload()
        expect(page.get_by_text("Kept on the device")).to_be_visible()
        message = "You’re offline. This is the latest saved version."
        expect(page.get_by_role("status").filter(has_text=message)).to_be_visible()
        photo = page.locator(".shot img").first
        assert photo.evaluate("image => image.decode().then(() => image.naturalWidth)") > 0
        like = page.get_by_role("button", name="Like")
        like.click()
        expect(like).to_have_attribute("aria-pressed", "true")
        expect(page.get_by_text("Your like will be saved when you’re online.")).to_be_visible()
        page.goto(f"{url}/people")
        expect(page.get_by_role("heading", name="You’re offline")).to_be_visible()
        page.goto(f"{url}/")
        expect(like).to_have_attribute("aria-pressed", "true")  # still pressed, because the like is queued
        assert bob.call("GET", f"/v1/posts/{post['id']}")["liked_by_me"] is False
        browser.context.set_offline(False)
        expect(page.get_by_text("Your like was saved.")).to_be_visible()
        assert bob.call("GET", f"/v1/posts/{post['id']}")["liked_by_me"] is True


def test_signing_out_deletes_all_data_on_the_device(visit, people, url):
    ada = people("ada")
    ada.post()
    with visit() as browser:
        page = browser.sign_in(ada)
        page.wait_for_function("() => navigator.serviceWorker.controller !== null")
        page.reload()
        page.wait_for_load_state("networkidle")
        page.goto(f"{url}/settings")
        assert page.evaluate("caches.keys()")
        with browser.ending_session(), page.expect_navigation():
            page.get_by_role("button", name="Sign out").click()
        expect(page.get_by_role("heading", name="Share photos with people you know.")).to_be_visible()
        kept = page.evaluate(
            """async () => {
                const feed = await caches.match("/");
                return feed ? feed.text() : "";
            }"""
        )
        assert ada.name not in kept


def test_pages_can_be_read_without_scripts(visit, people, url):
    ada, bob = people("ada"), people("bob")
    for number in range(PER_PAGE + 1):
        ada.post(speck(number), caption=f"No. {number}")
    bob.follow(ada)
    with visit(java_script_enabled=False) as browser:
        page = browser.page()
        page.goto(f"{url}/sign-in")
        page.fill("#username", bob.name)
        page.fill("#password", bob.password)
        page.click("main form button")
        expect(page.locator("photo-post")).to_have_count(PER_PAGE)
        page.get_by_role("link", name="Show more").click()
        expect(page.get_by_text("No. 0", exact=True)).to_be_visible()
        page.goto(f"{url}/@{ada.name}")
        page.locator(".tile").first.click()
        expect(page.get_by_text("No. 10", exact=True)).to_be_visible()
        page.goto(f"{url}/settings")
        page.get_by_role("button", name="Sign out").click()
        expect(page.get_by_role("heading", name="Share photos with people you know.")).to_be_visible()


@pytest.mark.release
@pytest.mark.no_service_worker
def test_a_tap_before_the_scripts_are_loaded_counts_as_a_like(visit, people, url):
    ada, bob = people("ada"), people("bob")
    post = ada.post(speck(1))
    bob.follow(ada)
    with visit(PHONE, service_workers="block") as browser:
        page = browser.sign_in(bob)
        page.clock.install()
        held = []
        page.route("**/photo_post.js", lambda route: held.append(route))
        with page.expect_request("**/photo_post.js"):
            page.reload(wait_until="commit")
        like = page.get_by_role("button", name="Like")
        like.tap()
        expect(like).to_have_attribute("aria-pressed", "false")
        with page.expect_response("**/like"):
            held[0].continue_()
        expect(like).to_have_attribute("aria-pressed", "true")
        assert bob.call("GET", f"/v1/posts/{post['id']}")["liked_by_me"] is True
        # An open page updates the ages of its posts.
        expect(page.locator(".when")).to_have_text("now")
        page.clock.fast_forward("02:00:05")
        expect(page.locator(".when")).to_have_text("2h")


@pytest.mark.release
@pytest.mark.no_service_worker
def test_no_page_is_wider_than_the_screen(visit, people, url):
    ada = people("ada", "A" * 60)
    post = ada.album(2, caption="w" * 200, location="l" * 100)
    ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "c" * 300})
    ada.call("PATCH", "/v1/users/me", json={"bio": "b" * 300, "private": True})
    people("bob", "Robert").follow(ada)
    with visit(locale="de-DE") as browser:
        page = browser.page()
        for path in ("/", "/sign-in", "/sign-up"):
            assert_narrow(page, url + path)
        browser.open_session(ada)
        for path in (
            "/", f"/p/{post['id']}", f"/@{ada.name}", "/people", "/new", "/settings", "/notifications",
            "/settings/notifications", "/requests",
        ):  # fmt: skip
            assert_narrow(page, url + path)
        # The name of a user with a request must not be covered by the buttons.
        name = page.locator(".person").get_by_text("Robert")
        for width in WIDTHS:
            page.set_viewport_size({"width": width, "height": 700})
            assert name.evaluate("(name) => name.scrollWidth <= name.clientWidth"), width


WIDE = """() => [...document.querySelectorAll("body *")]
    .filter((one) => !one.closest(".album, .unseen, .sprite"))
    .filter((one) => one.getBoundingClientRect().right > document.documentElement.clientWidth + 1)
    .map((one) => one.outerHTML.slice(0, 80))"""


def assert_narrow(page, address):
    page.goto(address)
    page.evaluate("""() => {
        for (const mark of document.querySelectorAll(".asking, .news")) mark.hidden = false;
        for (const mark of document.querySelectorAll(".asking")) mark.textContent = "99+";
    }""")
    for width in WIDTHS:
        page.set_viewport_size({"width": width, "height": 700})
        is_narrow = page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        assert is_narrow, (address, width, page.evaluate(WIDE))


@pytest.mark.release
@pytest.mark.no_service_worker
def test_with_large_text_all_navigation_links_are_visible_and_large_enough(visit, people, url):
    ada, bob = people("ada"), people("bob")
    ada.post(speck(40))
    bob.follow(ada)
    small = """() => [...document.querySelectorAll("a, button")]
        .filter((one) => one.checkVisibility() && !one.closest(".skip, .caption"))
        .map((one) => [one.getBoundingClientRect(), one.outerHTML.slice(0, 80)])
        .filter(([{ width, height }]) => Math.min(width, height) < 43.9)"""
    with visit(PHONE) as browser:
        browser.open_session(ada)
        page = browser.page()
        for path in ("/", f"/@{ada.name}", f"/@{ada.name}/followers", "/new"):
            page.goto(url + path)
            assert page.evaluate(small) == []
        page.evaluate("document.styleSheets[0].insertRule('html { font-size: 32px }')")
        assert page.locator("[data-place=profile]").bounding_box()["x"] < 390 - 44


@pytest.mark.no_service_worker
def test_the_chosen_theme_applies_from_the_first_frame(visit, people, url):
    ada = people("ada")
    with visit(color_scheme="light") as browser:
        page = browser.sign_in(ada, "/settings")
        unfold(page, "Appearance")
        page.get_by_label("Dark").check()
        with page.expect_navigation():
            page.locator("form.looks").get_by_role("button", name="Save").click()
        ground = "getComputedStyle(document.body).backgroundColor"
        assert page.evaluate(ground) == "rgb(20, 18, 16)"
        # The theme is declared in the HTML, so no frame is drawn with another one.
        assert 'data-theme="dark"' in page.context.request.get(f"{url}/people").text()
