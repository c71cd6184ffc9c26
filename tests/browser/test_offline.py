"""Data stored on a device: who can see it, and how it is used when the node or the network fails."""

import random
from contextlib import suppress
from itertools import count
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Error, expect

from tests.browser.api_users import speck
from tests.browser.conftest import PATIENCE_MS, PHONE
from tests.browser.faulty_network import BUSY, CUT, HELD, OPEN, SILENT, gate_to, reload_without
from tests.browser.menus import open_menu
from tests.node.node_fixture import picture

PER_PAGE = 10
LOOK_MS = 100
AWAY = ["ERR_INTERNET_DISCONNECTED", "ERR_FAILED", "ERR_EMPTY_RESPONSE", "ERR_CONNECTION", "Failed to"]
# Returns everything that the service worker has stored, as one text.
KEPT = """async () => {
    const found = [];
    for (const name of await caches.keys()) {
        const cache = await caches.open(name);
        for (const request of await cache.keys()) {
            const { pathname } = new URL(request.url);
            found.push(pathname);
            if (pathname === "/") found.push(await (await cache.match(request)).text());
        }
    }
    return found.join("\\n");
}"""
# Loads an image, like an album or the photo viewer.
LOADS = """(address) => new Promise((resolve) => {
    const image = new Image();
    image.onload = () => resolve(true);
    image.onerror = () => resolve(false);
    image.src = address;
    document.body.append(image);
})"""
SHORT_WAITS = "const real = AbortSignal.timeout; AbortSignal.timeout = () => real.call(AbortSignal, 1000)"
QUEUED_MAX = 500  # likes.js
COMES_BACK = "document.dispatchEvent(new Event('visibilitychange'))"  # as if the user returned to the tab
# This user's posts must be unique, because equal photos of a public account would be public.
COLOURS = ((number, 77, 177) for number in count(1))


def until(page, expression):
    """Wait for a condition from outside the page, because its content security policy forbids evaluating
    strings."""
    for _ in range(PATIENCE_MS // LOOK_MS):
        if page.evaluate(expression):
            return
        page.wait_for_timeout(LOOK_MS)
    raise AssertionError(f"never came: {expression}")


@pytest.fixture
def gate(url, certificate):
    with gate_to(url, certificate) as gate:
        yield gate


def kept_feed(browser, person):
    """Open the feed, and wait until the service worker has stored it with its photos."""
    page = browser.sign_in(person)
    try:
        until(page, "navigator.serviceWorker.controller !== null")
    except AssertionError:  # the installation was interrupted; each visit tries again
        page.reload()
        until(page, "navigator.serviceWorker.controller !== null")
    page.reload()
    page.wait_for_load_state("networkidle")
    for part in ("<photo-post", "/media/"):
        until(page, f"async () => (await ({KEPT})()).includes('{part}')")
    return page


def path_of(address):
    """Return the URL as the page requests it: without the host, and with the signature."""
    parts = urlsplit(address)
    return f"{parts.path}?{parts.query}" if parts.query else parts.path


def loaded(page, address):
    """Load the photo, and wait until the service worker has stored it."""
    assert page.evaluate(LOADS, path_of(address))
    until(page, f"async () => (await ({KEPT})()).includes('{urlsplit(address).path}')")


def sizes_of(post):
    return [post["media"][0]["urls"][size] for size in ("small", "medium", "large")]


def sign_in_as(page, person):
    page.fill("#username", person.name)
    page.fill("#password", person.password)
    page.click("main form button")


def test_the_next_user_of_a_device_finds_no_data_of_the_previous_one(visit, people, url):
    eve, bob = people("eve"), people("bob")
    liked = eve.post(caption="Of Eve alone")
    with visit() as browser:
        browser.expected = [*AWAY, "401"]
        page = kept_feed(browser, eve)
        photos = [urlsplit(one["jpeg"]).path for one in sizes_of(liked)]
        photos += [urlsplit(one["webp"]).path for one in sizes_of(liked)]
        hers = f"async () => new RegExp('{'|'.join(['Of Eve alone', *photos])}').test(await ({KEPT})())"
        assert page.evaluate(hers)
        browser.context.set_offline(True)
        page.get_by_role("button", name="Like").click()
        expect(page.get_by_text("Your like will be saved when you’re online.")).to_be_visible()
        # Her session is ended on another device. The tab stays open, and Bob signs in.
        eve.call("POST", "/v1/users/me/password", json={"current": eve.password, "new": "another good one"})
        page.close()
        browser.context.set_offline(False)
        page = browser.page()
        page.goto(f"{url}/requests")
        page.wait_for_url(f"{url}/sign-in?next=%2Frequests")
        sign_in_as(page, bob)
        page.wait_for_url(f"{url}/requests")
        until(page, f"async () => !(await ({hers})())")
        until(page, f"!JSON.stringify([localStorage, sessionStorage]).includes('{liked['id']}')")
        browser.context.set_offline(True)
        page.goto(f"{url}/")
        expect(page.get_by_text("Only your latest feed is available offline")).to_be_visible()
        expect(page.get_by_text("Of Eve alone")).to_have_count(0)


@pytest.mark.release
def test_photos_requested_by_an_old_tab_are_not_available_to_the_next_user(visit, people, url):
    eve, bob = people("eve"), people("bob")
    eve.call("PATCH", "/v1/users/me", json={"private": True})
    hers, his = eve.post(picture(next(COLOURS), (700, 500)), caption="Of Eve alone"), bob.post()
    with visit() as browser:
        browser.expected = ["403", "404"]
        page = kept_feed(browser, eve)
        page.goto(f"{url}/p/{hers['id']}")
        # text in a field prevents the tab from reloading
        page.get_by_label("Add a comment").fill("Half a sentence")
        other = browser.page()
        other.goto(f"{url}/sign-in")
        sign_in_as(other, bob)
        other.wait_for_url(f"{url}/")
        until(other, f"async () => !(await caches.keys()).includes('feed-{eve.id}')")
        photo = eve.call("GET", f"/v1/posts/{hers['id']}")["media"][0]["urls"]["thumbnail"]["jpeg"]
        assert urlsplit(photo).query, "it is signed"
        assert page.evaluate(LOADS, path_of(photo))
        loaded(other, his["media"][0]["urls"]["thumbnail"]["jpeg"])  # by now, earlier photos are stored
        assert urlsplit(photo).path not in other.evaluate(KEPT)
        unsigned = "async (path) => (await fetch(path)).status"
        assert other.evaluate(unsigned, urlsplit(photo).path) in (403, 404)


@pytest.mark.release
def test_an_old_feed_that_is_still_shown_gives_the_next_user_no_photos(visit, people, gate):
    """The node is slow, so Eve's stored feed is shown. When the node responds, Bob is signed in."""
    eve, bob = people("eve"), people("bob")
    eve.call("PATCH", "/v1/users/me", json={"private": True})
    hers, his = eve.post(picture(next(COLOURS), (700, 500)), caption="Of Eve alone"), bob.post()
    with visit(at=gate.url) as elsewhere:
        elsewhere.open_session(bob)
        cookies = elsewhere.context.cookies()
    with visit(at=gate.url) as browser:
        browser.expected = [*AWAY, "403"]
        page = kept_feed(browser, eve)
        browser.context.add_cookies(cookies)  # in place of Eve's
        gate.turn(HELD)
        page.goto(f"{gate.url}/")
        expect(page.get_by_text("Of Eve alone")).to_be_visible()
        gate.turn(OPEN)
        until(page, f"async () => (await caches.keys()).includes('feed-{bob.id}')")
        photo = eve.call("GET", f"/v1/posts/{hers['id']}")["media"][0]["urls"]["thumbnail"]["jpeg"]
        assert page.evaluate(LOADS, path_of(photo))
        other = browser.page()
        other.goto(f"{gate.url}/")
        loaded(other, his["media"][0]["urls"]["thumbnail"]["jpeg"])
        assert urlsplit(photo).path not in other.evaluate(KEPT)


@pytest.mark.release
def test_a_page_that_was_loading_during_the_installation_gets_the_service_worker(visit, people, url):
    with visit() as browser:
        browser.open_session(people("ada"))
        slow, held = browser.page(), []
        slow.route("**/people", lambda route: held.append(route))
        with slow.expect_request("**/people"):
            slow.evaluate("(address) => { setTimeout(() => location.assign(address)) }", f"{url}/people")
        fast = browser.page()
        fast.goto(url)
        until(fast, "navigator.serviceWorker.controller?.state === 'activated'")
        held[0].continue_()
        slow.wait_for_url("**/people")
        until(slow, "navigator.serviceWorker.controller !== null")


@pytest.mark.release
def test_a_restarted_service_worker_knows_whose_pages_are_open(visit, people, url):
    ada = people("ada")
    post = ada.post(caption="Kept on the device")
    sizes = post["media"][0]["urls"]
    with visit() as browser:
        browser.expected = AWAY
        page = kept_feed(browser, ada)
        workers = browser.context.new_cdp_session(page)
        workers.send("ServiceWorker.enable")
        workers.send("ServiceWorker.stopAllWorkers")
        loaded(page, sizes["thumbnail"]["jpeg"])
        workers.send("ServiceWorker.stopAllWorkers")
        page.goto(f"{url}/")
        loaded(page, sizes["thumbnail"]["webp"])
        browser.context.set_offline(True)
        page.goto(f"{url}/")
        expect(page.get_by_text("Kept on the device")).to_be_visible()
        workers.send("ServiceWorker.stopAllWorkers")
        seen = "async (path) => (await fetch(path)).status"
        for kind in ("jpeg", "webp"):
            assert page.evaluate(seen, urlsplit(sizes["thumbnail"][kind]).path) == 200


@pytest.mark.release
def test_signing_in_from_an_old_form_does_not_show_a_stored_feed_of_another_user(visit, people, gate):
    """The form was loaded before Eve's feed was stored. The node fails after Bob has submitted the form."""
    eve, bob = people("eve"), people("bob")
    eve.post(caption="Of Eve alone")
    with visit(at=gate.url) as browser:
        browser.expected = [*AWAY, "503"]
        page = browser.page()
        page.goto(f"{gate.url}/sign-in")
        until(page, "navigator.serviceWorker.controller !== null")
        kept_feed(browser, eve)
        page.fill("#username", bob.name)
        page.fill("#password", bob.password)
        page.on("response", lambda answer: gate.turn(BUSY) if answer.status == 303 else None)
        with page.expect_navigation(url=f"{gate.url}/"):
            page.click("main form button")
        assert "Of Eve alone" not in page.content()
        assert "Of Eve alone" not in page.evaluate(KEPT)


@pytest.mark.release
def test_an_old_tab_reloads_only_if_no_text_is_lost(visit, people, url):
    eve, bob = people("eve"), people("bob")
    post = eve.post(caption="A post")
    with visit() as browser:
        browser.expected = ["403"]
        reads, writes = browser.sign_in(eve), browser.page()
        writes.goto(f"{url}/p/{post['id']}")
        words = writes.get_by_label("Add a comment")
        words.fill("Half a sentence")
        other = browser.page()
        other.goto(f"{url}/sign-in")
        sign_in_as(other, bob)
        other.wait_for_url(f"{url}/")
        expect(reads.locator(f'.places a[href="/@{bob.name}"]')).to_have_count(1)
        message = writes.get_by_role("dialog", name="Someone else has signed in")
        expect(message).to_be_visible()
        writes.wait_for_load_state("networkidle")  # each request that fails opens it again
        message.get_by_role("button", name="Cancel").click()
        # The user is informed again when an action fails, and the text is kept.
        writes.get_by_role("button", name="Send").click()
        expect(message).to_be_visible()
        message.get_by_role("button", name="Cancel").click()
        expect(words).to_have_value("Half a sentence")
        writes.get_by_role("button", name="Send").click()
        message.get_by_role("button", name="Reload").click()
        expect(writes.locator(f'.places a[href="/@{bob.name}"]')).to_have_count(1)


@pytest.mark.release
def test_likes_are_repeated_while_the_node_is_overloaded(visit, people, gate):
    ada, bob = people("ada"), people("bob")
    post = ada.post()
    bob.follow(ada)
    with visit(PHONE, at=gate.url, service_workers="block") as browser:
        browser.expected = [*AWAY, "503"]
        page = browser.sign_in(bob)
        gate.turn(BUSY)
        like = page.get_by_role("button", name="Like")
        like.click()
        expect(page.get_by_text("Your like will be saved when the server responds.")).to_be_visible()
        with page.expect_response(lambda answer: answer.url.endswith("/like") and answer.status == 503):
            page.evaluate("dispatchEvent(new Event('online'))")
        expect(like).to_have_attribute("aria-pressed", "true")
        gate.turn(OPEN)
        expect(page.get_by_text("Your like was saved.")).to_be_visible(timeout=30_000)
        assert bob.call("GET", f"/v1/posts/{post['id']}")["liked_by_me"] is True
        assert page.evaluate("Object.keys(localStorage).filter((name) => name.includes('likes'))") == []


@pytest.mark.release
def test_likes_are_sent_although_another_tab_hangs(visit, people, url):
    """One tab at a time sends likes, and each of its requests has a timeout."""
    ada, bob = people("ada"), people("bob")
    ada.post()
    bob.follow(ada)
    with visit(service_workers="block") as browser:
        browser.expected = [*AWAY, "403"]
        page = browser.page()
        page.add_init_script(SHORT_WAITS)
        page.goto(f"{url}/sign-in")
        sign_in_as(page, bob)
        page.wait_for_url(f"{url}/")
        browser.context.set_offline(True)
        page.get_by_role("button", name="Like").click()
        expect(page.get_by_text("Your like will be saved when you’re online.")).to_be_visible()
        refusal = {"status": 403, "content_type": "application/problem+json", "body": '{"code": "forbidden"}'}
        page.route("**/like", lambda route: route.fulfill(**refusal))
        page.route("**/new", lambda route: None)
        with page.expect_request("**/new"):
            browser.context.set_offline(False)
        page.unroute("**/like")
        expect(page.get_by_text("Your like was saved.")).to_be_visible(timeout=30_000)
        page.unroute_all(behavior="ignoreErrors")


@pytest.mark.release
def test_a_like_that_cannot_be_stored_displaces_no_other(visit, people):
    ada, bob = people("ada"), people("bob")
    ada.post()
    bob.follow(ada)
    with visit(service_workers="block") as browser:
        browser.expected = AWAY
        page = browser.sign_in(bob)
        browser.context.set_offline(True)
        queue = f"heliograph-likes-{bob.id}"
        wishes = {str(10**17 + number): True for number in range(QUEUED_MAX)}
        page.evaluate("([name, all]) => localStorage.setItem(name, JSON.stringify(all))", [queue, wishes])
        like = page.get_by_role("button", name="Like")
        like.click()
        expect(page.get_by_text("Couldn’t save your like.")).to_be_visible()
        expect(like).to_have_attribute("aria-pressed", "false")
        assert page.evaluate("(name) => JSON.parse(localStorage.getItem(name))", queue) == wishes


@pytest.mark.release
def test_queued_likes_wait_until_their_user_signs_in_again(visit, people, url):
    ada, bob = people("ada"), people("bob")
    post = ada.post()
    bob.follow(ada)
    with visit(service_workers="block") as browser:
        browser.expected = [*AWAY, "401"]
        page = browser.sign_in(bob)
        browser.context.set_offline(True)  # otherwise any request could notice the end before the click
        page.get_by_role("button", name="Like").click()
        expect(page.get_by_text("Your like will be saved when you’re online.")).to_be_visible()
        bob.call("POST", "/v1/users/me/password", json={"current": bob.password, "new": "another good one"})
        browser.context.set_offline(False)
        page.wait_for_url(f"{url}/sign-in?next=%2F")
        bob.password = "another good one"
        sign_in_as(page, bob)
        expect(page.get_by_text("Your like was saved.")).to_be_visible()
        assert bob.call("GET", f"/v1/posts/{post['id']}")["liked_by_me"] is True


@pytest.mark.release
def test_a_refused_like_shows_the_last_state_of_the_node(visit, people):
    ada, bob = people("ada"), people("bob")
    post = ada.post()
    bob.follow(ada)
    with visit(service_workers="block") as browser:
        browser.expected = [*AWAY, "404"]
        page = browser.sign_in(bob)
        like, count = page.get_by_role("button", name="Like"), page.locator(".likers .count")
        browser.context.set_offline(True)
        like.click()
        expect(page.get_by_text("Your like will be saved when you’re online.")).to_be_visible()
        ada.call("POST", f"/v1/posts/{post['id']}/like")
        browser.context.set_offline(False)
        expect(count).to_have_text("2")
        ada.call("DELETE", f"/v1/posts/{post['id']}")
        like.click()
        expect(page.get_by_text("Couldn’t save your like.")).to_be_visible()
        expect(count).to_have_text("2")
        expect(like).to_have_attribute("aria-pressed", "true")


@pytest.mark.release
def test_a_queued_like_that_is_refused_is_undone(visit, people):
    ada, bob = people("ada"), people("bob")
    post = ada.post()
    bob.follow(ada)
    with visit(service_workers="block") as browser:
        browser.expected = [*AWAY, "404"]
        page = browser.sign_in(bob)
        browser.context.set_offline(True)
        like = page.get_by_role("button", name="Like")
        like.click()
        expect(page.get_by_text("Your like will be saved when you’re online.")).to_be_visible()
        ada.call("DELETE", f"/v1/posts/{post['id']}")
        browser.context.set_offline(False)
        expect(like).to_have_attribute("aria-pressed", "false")
        assert page.evaluate("Object.keys(localStorage).filter((name) => name.includes('likes'))") == []


@pytest.mark.release
@pytest.mark.parametrize("trouble", [BUSY, SILENT])
def test_the_stored_feed_is_shown_if_the_node_does_not_respond(visit, people, gate, trouble):
    ada = people("ada")
    ada.post(caption="Kept on the device")
    with visit(at=gate.url) as browser:
        browser.expected = [*AWAY, "503"]
        page = kept_feed(browser, ada)
        gate.turn(trouble)
        page.goto(f"{gate.url}/")
        expect(page.get_by_text("Kept on the device")).to_be_visible()
        bar = page.get_by_text("The server isn’t responding. This is the latest saved version.")
        expect(bar).to_be_visible()
        ada.post(speck(1), caption="Since then")
        gate.turn(OPEN)
        page.evaluate(COMES_BACK)
        expect(bar).to_be_hidden()
        page.get_by_role("button", name="New posts").click()
        expect(page.get_by_text("Since then")).to_be_visible()


@pytest.mark.release
def test_an_incomplete_page_does_not_replace_the_stored_one(visit, people, gate):
    ada = people("ada")
    ada.post(caption="Kept on the device")
    with visit(at=gate.url) as browser:
        browser.scripts = False
        page = kept_feed(browser, ada)
        browser.expected = [*AWAY, "ERR_"]
        gate.turn(CUT)
        with suppress(Error):  # browsers report an error, or never finish the page
            page.reload(timeout=3000)
        gate.turn(SILENT)
        page.goto(f"{gate.url}/")
        expect(page.get_by_text("Kept on the device")).to_be_visible()


@pytest.mark.release
def test_the_stored_feed_keeps_its_style_after_an_update(visit, people, url):
    """The feed was stored by an earlier version. A new service worker is installed, and then the network
    fails."""
    ada = people("ada")
    ada.post(caption="Of the version before")
    with visit() as browser:
        browser.expected = AWAY
        page = kept_feed(browser, ada)
        page.evaluate(
            """async () => {
                const style = document.querySelector("link[rel=stylesheet]").href;
                const version = new URL(style).pathname.split("/")[2];
                const before = "0123456789abcdef";
                for (const name of await caches.keys()) {
                    const cache = await caches.open(name);
                    const feed = await cache.match("/");
                    if (feed) {
                        const text = (await feed.text()).replaceAll(version, before);
                        await cache.put("/", new Response(text, { headers: feed.headers }));
                    }
                    if (name !== `shell-${version}`) continue;
                    const old = await caches.open(`shell-${before}`);
                    for (const request of await cache.keys()) {
                        await old.put(request.url.replace(version, before), await cache.match(request));
                    }
                }
                await caches.open("shell-of-long-ago");
                await (await navigator.serviceWorker.getRegistration()).unregister();
            }"""
        )
        page.goto(f"{url}/people")
        until(page, "async () => !(await caches.keys()).includes('shell-of-long-ago')")
        until(page, "navigator.serviceWorker.controller !== null")
        browser.context.set_offline(True)
        page.goto(f"{url}/")
        expect(page.get_by_text("Of the version before")).to_be_visible()
        assert page.evaluate("getComputedStyle(document.querySelector('.post')).display") == "block"


@pytest.mark.release
def test_an_incomplete_response_is_requested_again(visit, people, gate):
    ada = people("ada")
    for number in range(PER_PAGE + 3):
        long = random.Random(number).randbytes(450).hex()  # so that a compressed response is cut too
        ada.post(speck(number), caption=f"No. {number}", alt=long)
    with visit(at=gate.url, service_workers="block") as browser:
        browser.expected = [*AWAY, "ERR_", "Unexpected"]
        page = browser.page()
        page.route("**/v1/feed?*cursor=*", lambda route: (gate.turn(CUT), route.continue_()))
        page.goto(f"{gate.url}/sign-in")
        sign_in_as(page, ada)
        page.locator(".rest").wait_for(state="attached")  # a shorter page could not scroll
        with page.expect_request("**/post_view.js*") as script:
            page.evaluate("scrollBy(0, 10)")
        page.evaluate("(address) => import(address).then(() => null)", script.value.url)
        page.locator(".rest").scroll_into_view_if_needed()
        expect(page.get_by_text("Couldn’t load more.")).to_be_visible()
        page.unroute_all(behavior="wait")
        gate.turn(OPEN)
        page.get_by_role("button", name="Try again").press("Enter")
        expect(page.get_by_text("You’re all caught up.")).to_be_visible()
        captions = page.locator("photo-post .caption").all_inner_texts()
        assert captions == [f"No. {number}" for number in reversed(range(PER_PAGE + 3))]
        assert page.evaluate("document.activeElement.className") == "rest", "the focus stays"


@pytest.mark.release
def test_deleted_posts_are_not_shown_from_the_storage(visit, people, url):
    ada = people("ada")
    ada.post(speck(40), caption="Stays")
    post = ada.post(speck(41), caption="Goes")
    with visit() as browser:
        browser.expected = ["ERR_INTERNET_DISCONNECTED"]
        page = kept_feed(browser, ada)
        page.goto(f"{url}/p/{post['id']}")
        open_menu(page)
        page.get_by_role("button", name="Move post to trash").click()
        expect(page).to_have_url(f"{url}/@{ada.name}")
        until(page, f"async () => /^(?!.*Goes).*Stays/s.test(await ({KEPT})())")
        browser.context.set_offline(True)
        page.goto(url)
        expect(page.get_by_text("Stays")).to_be_visible()
        expect(page.get_by_text("Goes")).to_be_hidden()
        page.goto(f"{url}/people")  # not stored, and loads itself when the network is back
        expect(page.get_by_role("link", name="Try again")).to_be_visible()
        browser.context.set_offline(False)
        expect(page.get_by_role("heading", name="People")).to_be_visible()


@pytest.mark.release
def test_the_feed_does_not_end_early_if_its_next_posts_cannot_be_shown(visit, people, url):
    ada = people("ada")
    for number in range(PER_PAGE + 1):
        ada.post(speck(number))
    with visit(service_workers="block") as browser:
        browser.expected = ["ERR_"]
        page = browser.sign_in(ada)
        page.route("**/post_view.js*", lambda route: route.abort())
        page.locator(".rest").scroll_into_view_if_needed()
        expect(page.get_by_text("Couldn’t load more.")).to_be_visible()


@pytest.mark.release
def test_a_scroll_before_the_scripts_are_loaded_prepares_the_next_posts(visit, people, url):
    ada = people("ada")
    for number in range(PER_PAGE):
        ada.post(speck(number))
    with visit(service_workers="block") as browser:
        page = browser.sign_in(ada)
        script = reload_without(page, "photo_feed.js")
        page.evaluate("new Promise((done) => { onscroll = () => done(); scrollBy(0, 10); })")
        with page.expect_request("**/post_view.js*"):
            script.continue_()
