"""Photos in the browser: suitable sizes, albums with one shape, and the full-screen viewer."""

import pytest
from PIL import Image
from playwright.sync_api import expect

from tests.browser.api_users import speck
from tests.browser.conftest import DESK, PHONE, on_both_devices
from tests.node.images.sample_images import encode
from tests.node.node_fixture import picture

pytestmark = pytest.mark.no_service_worker

# Returns the size of the file that the browser chose for a tile, and the size at which it is drawn.
CHOSEN = """async (image) => {
    const file = await createImageBitmap(await (await fetch(image.currentSrc)).blob());
    const { width, height } = image.getBoundingClientRect();
    return [file.width, Math.max(width, (height * file.width) / file.height) * devicePixelRatio];
}"""


SHOWN = ".stage img:not(.coming)"
MADE_MS = 60_000  # for a large file that is made on the first request, on a busy machine


@pytest.mark.release
@pytest.mark.parametrize("device", [PHONE, DESK], ids=["phone", "desk"])
def test_a_tile_loads_the_smallest_sufficient_variant(visit, people, url, device):
    ada = people("ada")
    for size in ((1500, 1000), (1000, 1500), (2000, 1000)):
        ada.post(picture(size=size))
    with visit(device) as browser:
        page = browser.page()
        page.goto(f"{url}/@{ada.name}")
        page.wait_for_load_state("networkidle")
        tiles = page.locator(".tile img").all()
        assert len(tiles) == 3
        for tile in tiles:
            chosen, drawn = tile.evaluate(CHOSEN)
            assert min(1080, drawn) * 0.98 <= chosen <= 3.5 * drawn


@pytest.mark.release
@pytest.mark.parametrize("first", [(900, 300), (600, 600), (300, 900)], ids=["wide", "square", "tall"])
def test_all_photos_of_an_album_have_the_same_shape(visit, people, url, first):
    ada = people("ada")
    ada.album_of([picture((1, 2, 3), size) for size in (first, (200, 1800), (1800, 200))])
    with visit(PHONE) as browser:
        page = browser.sign_in(ada)
        frame = page.locator(".album")
        before = frame.bounding_box()
        assert before["width"] * 0.4 < before["height"] <= before["width"] * 1.26
        for number in (1, 2):
            frame.press("ArrowRight")
            expect(page.locator(".dots i").nth(number)).to_have_class("on")
            shown = page.locator(".album .shot").nth(number).locator("img").bounding_box()
            assert frame.bounding_box()["height"] == before["height"] == pytest.approx(shown["height"], abs=1)


@on_both_devices
def test_a_photo_can_be_shown_on_the_full_screen(visit, people, url, device):
    ada = people("ada")
    ada.post(speck(1))  # so that the page can be scrolled
    ada.album_of([picture((1, 2, 3), (2400, 400)), picture((4, 5, 6), (400, 400))])
    width, height = device["viewport"].values()
    with visit(device) as browser:
        page = browser.sign_in(ada)
        enlarge = page.get_by_role("button", name="Full screen").first
        enlarge.click()
        image = page.locator(SHOWN)
        fitting = 1080 if device is PHONE else 2048
        expect(image).to_have_js_property("naturalWidth", fitting, timeout=MADE_MS)
        box = image.bounding_box()
        assert (box["x"], box["width"]) == (0, width) and box["height"] == pytest.approx(width / 6, abs=1)
        assert box["y"] == pytest.approx((height - box["height"]) / 2, abs=1)
        image.click()
        ratio = device.get("device_scale_factor", 1)
        assert image.bounding_box()["width"] == pytest.approx(max(2400 / ratio, 2 * width), abs=1)
        expect(image).to_have_js_property("naturalWidth", 2400, timeout=MADE_MS)  # loaded only now
        image.click()
        assert image.bounding_box()["width"] == width
        stage = page.get_by_role("dialog").get_by_role("button", name="Full screen: Photo 1")
        stage.press("Enter")
        expect(stage).to_have_attribute("aria-pressed", "true")
        stage.press("Enter")
        page.mouse.wheel(0, 300)
        dialog = page.get_by_role("dialog")
        dialog.get_by_role("button", name="Next photo").click()  # the button disappears at the last photo
        expect(dialog.get_by_role("button", name="Full screen: Photo 2")).to_be_focused()
        page.keyboard.press("ArrowLeft")
        expect(stage).to_be_visible()
        if device is PHONE:
            swipe(page, 300, 100)
            expect(dialog.get_by_role("button", name="Full screen: Photo 2")).to_be_visible()
        assert page.evaluate("scrollY") == 0
        page.keyboard.press("Escape")
        expect(page.get_by_role("dialog")).to_have_count(0)
        expect(enlarge).to_be_focused()


def box_of(page):
    """Return where the enlarged photo is. Its element may be replaced by a larger file at any time."""
    return page.evaluate(f"document.querySelector('{SHOWN}').getBoundingClientRect().toJSON()")


@pytest.mark.release
def test_wheel_keys_and_fingers_zoom_around_a_point(visit, people, url):
    ada = people("ada")
    ada.post(picture(size=(3000, 2000)))
    with visit(PHONE) as browser:
        page = browser.sign_in(ada)
        loaded = []
        page.on("response", lambda answer: "/media/" in answer.url and loaded.append(answer.url))
        page.get_by_role("button", name="Full screen").first.click()
        image = page.locator(SHOWN)
        expect(image).to_have_js_property("naturalWidth", 1080)
        assert not any("xxlarge" in one for one in loaded), "large files are loaded only when they are needed"
        finger = page.context.new_cdp_session(page)

        def touch(kind, *points):
            touches = [{"x": x, "y": y, "id": number} for number, (x, y) in enumerate(points)]
            finger.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": touches})

        touch("touchStart", (180, 420), (210, 420))
        touch("touchMove", (135, 420), (255, 420))
        touch("touchEnd")
        assert box_of(page)["width"] == pytest.approx(4 * 390, rel=0.05)
        box = box_of(page)
        assert (195 - box["x"]) / box["width"] == pytest.approx(0.5, abs=0.03), "the middle stays in place"
        expect(image).to_have_js_property("naturalWidth", 3000, timeout=MADE_MS)
        page.keyboard.press("0")
        assert box_of(page)["width"] == 390
        page.keyboard.press("+")
        assert box_of(page)["width"] == pytest.approx(1.5 * 390, abs=1)
        page.keyboard.press("-")
    with visit(DESK) as browser:
        page = browser.sign_in(ada)
        page.get_by_role("button", name="Full screen").first.click()
        image = page.locator(SHOWN)
        expect(image).to_be_visible()
        left = box_of(page)["x"]
        page.mouse.move(left + 10, 400)
        for _ in range(5):
            page.mouse.wheel(0, -300)
        expect(page.locator(".stage")).to_have_class("stage whole")
        zoomed = box_of(page)
        assert zoomed["width"] > 2000 and zoomed["x"] > -200, "the left edge stays under the mouse"
        page.mouse.down()
        page.mouse.move(left - 300, 300, steps=4)
        page.mouse.up()
        assert box_of(page)["x"] == pytest.approx(zoomed["x"] - 310, abs=3), "dragging moves it"
        expect(page.locator(".stage")).to_have_class("stage whole")


def swipe(page, start, end, y=400):
    finger = page.context.new_cdp_session(page)
    for kind, x in (("touchStart", start), ("touchMove", (start + end) / 2), ("touchMove", end)):
        finger.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": [{"x": x, "y": y}]})
    finger.send("Input.dispatchTouchEvent", {"type": "touchEnd", "touchPoints": []})


@pytest.mark.release
def test_an_album_continues_from_the_visible_photo(visit, people):
    """Some browsers send no event when scrolling ends."""
    ada = people("ada")
    ada.album_of([speck(number) for number in range(3)])
    with visit() as browser:
        silence = "addEventListener('scrollend', (event) => event.stopImmediatePropagation(), true)"
        browser.context.add_init_script(silence)
        page = browser.sign_in(ada)
        album, dots = page.locator(".album"), page.locator(".dots i")
        album.evaluate("(album) => album.scrollTo(album.clientWidth, 0)")
        expect(dots.nth(1)).to_have_class("on")
        page.get_by_role("button", name="Next photo").click()  # the button disappears at the last photo
        expect(dots.nth(2)).to_have_class("on")
        expect(album).to_be_focused()


@pytest.mark.release
def test_a_single_panorama_is_not_shown_as_an_album_and_has_a_name(visit, people):
    ada = people("ada", "Ada")
    ada.post(picture(size=(2000, 100)))
    with visit(PHONE) as browser:
        photo = browser.sign_in(ada).get_by_role("img", name="Photo by Ada")
        assert photo.bounding_box()["height"] > 0.4 * 390


@pytest.mark.release
def test_photos_with_expired_signatures_get_new_urls(visit, people, url):
    ada = people("ada")
    ada.call("PATCH", "/v1/users/me", json={"private": True})
    ada.post(picture(size=(1500, 1000)), alt="Hills")

    def late(route):
        """Return the page as it would be an hour later."""
        answer = route.fetch()
        route.fulfill(response=answer, body=answer.text().replace("signature=", "signature=0"))

    with visit(service_workers="block") as browser:
        browser.expected = ["404"]
        page = browser.sign_in(ada)
        for path in (f"{url}/@{ada.name}", f"{url}/"):
            page.route(path, late)
            page.goto(path)
            expect(page.locator(".shot img, .tile img")).not_to_have_js_property("naturalWidth", 0)
        # The largest variant expires later, after the photo in the feed was loaded.
        last = "(one) => (one.srcset = one.srcset.replace(/signature=(?!.*signature=)/, '$&0'))"
        page.locator(".shot source").evaluate(last)
        page.get_by_role("button", name="Full screen").click()
        expect(page.locator(SHOWN)).not_to_have_js_property("naturalWidth", 0)


@pytest.mark.release
@pytest.mark.parametrize(
    ("name", "declared", "form"),
    [("photo.png", "image/png", "webp"), ("photo", "", "heic"), ("photo.txt", "text/plain", "webp")],
)
def test_photos_are_published_whatever_their_name_and_declared_type(visit, people, url, name, declared, form):
    ada = people("ada")
    content = encode(Image.new("RGB", (64, 48), (200, 40, 40)), form)
    with visit(DESK) as browser:
        page = browser.sign_in(ada, "/new")
        page.set_input_files("#files", [{"name": name, "mimeType": declared, "buffer": content}])
        if form == "heic":  # this browser cannot show it
            expect(page.locator(".piece .thumb svg")).to_be_visible()
        page.get_by_role("button", name="Post", exact=True).click()
        page.wait_for_url(f"{url}/")
    (post,) = ada.call("GET", f"/v1/users/{ada.id}/photos")["photos"]
    assert post["media"][0]["type"] == f"image/{form}"
