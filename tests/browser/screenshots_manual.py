"""The screenshots with which the pages in `docs/users` begin."""

import time
from urllib.parse import urlencode

import httpx
from playwright.sync_api import expect

from cli.demos.activity import PASSWORD, PEOPLE
from tests.browser.screenshots_camera import save, save_content, signed_in
from tests.browser.screenshots_files import captioned, dated, in_format
from tests.cli.live import Person, running

MEMBER = PEOPLE[0]
WINDOW = {"viewport": {"width": 1160, "height": 720}, "color_scheme": "light", "locale": "en-GB"}
DOMAIN, DOMAIN_PORT = "photos.example.org", 8720
# The browser finds the domain on loopback, and treats its pages like those of a site with HTTPS.
DOMAIN_FLAGS = (
    f"--host-resolver-rules=MAP {DOMAIN} 127.0.0.1:{DOMAIN_PORT}",
    f"--unsafely-treat-insecure-origin-as-secure=http://{DOMAIN}",
)
TIMEOUT_S = 120
POLL_INTERVAL_S = 0.2
SPACE_BYTES = 20_000_000  # small, because the drawings are
LIBRARY_DAYS = ("2025:10:12",) * 9 + ("2025:08:03",) * 8
FORMATS = ("camera.jpg", "phone.heic", "scan-07.tif", "ridge.png", "lake.webp", "dusk.avif")


class Member:
    """A member of the demo, with a page in the browser and a session in the API."""

    def __init__(self, browser, url, name):
        self.url, self.page = url, signed_in(browser, url, name, "/settings", **WINDOW)
        self._headers = session(url, name)

    def call(self, method, path, headers=None, **request):
        headers = headers or self._headers
        answer = httpx.request(method, self.url + path, headers=headers, timeout=TIMEOUT_S, **request)
        assert answer.is_success, answer.text
        return answer.json() if answer.content else None

    def open(self, path):
        self.page.goto(self.url + path)
        self.page.wait_for_load_state("networkidle")
        return self.page

    def follow_links(self, path, *names):
        page = self.open(path)
        for name in names:
            self.open(page.locator("main a", has_text=name).first.get_attribute("href"))
        return page

    def album(self, title):
        albums = self.call("GET", "/v1/albums")["albums"]
        return next(album["id"] for album in albums if album["title"].startswith(title))

    def post(self, file, **form):
        """Return the id of a new post, when it is published."""
        post = self.call("POST", "/v1/photos", files={"photo": file}, data=form)["photo_id"]
        wait_until(lambda: self.call("GET", f"/v1/posts/{post}")["upload_status"] == "complete")
        return post


def session(url, name):
    """Sign in, and return the headers for the API."""
    answer = httpx.post(f"{url}/v1/sessions", json={"username": name, "password": PASSWORD})
    return {"Authorization": f"Bearer {answer.raise_for_status().json()['access_token']}"}


def wait_until(condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, "the site did not finish in time"
        time.sleep(POLL_INTERVAL_S)


def take_album(member):
    save(member.open(f"/albums/{member.album('Autumn in the hills')}"), "album")


def take_group(member):
    page = member.follow_links("/groups", "Landscape group")
    save_content(page, "group", page.locator("main a", has_text="Autumn in the hills").first)


def take_contest(member):
    save(member.follow_links("/contests", "Open subject"), "contest")


def take_event(member):
    page = member.follow_links("/events", "Blue hour walk")
    save_content(page, "event", page.get_by_text("Two hours along the river"))


def take_messages(member):
    save(member.follow_links("/messages", "Saturday walk"), "messages")


def take_search(member):
    page = member.open("/explore?q=hills")
    save_content(page, "search", page.locator("main .tile").first)


def take_embedding(member):
    save_content(member.open(f"/albums/{member.album('Best of the year')}/embed-code"), "embedding")


def take_guest_links(member):
    page = member.open(f"/settings/links?album={member.album('Autumn in the hills')}")
    page.check("[name=may_download]")
    save_content(page, "guest-links", page.get_by_role("button", name="Make link"))


def take_hand_over(member):
    page = member.open(f"/albums/{member.album('Our outings')}/hand-over")
    page.get_by_label("Person").first.press_sequentially("Chi")
    expect(page.get_by_role("option").first).to_be_visible()
    save_content(page, "hand-over", page.get_by_role("button", name="Offer"))


def take_security(member):
    page = member.open("/settings/security")
    save_content(page, "security", page.get_by_role("button", name="Add passkey"))


def take_app_consent(member):
    destination = "https://app.example.org/signed-in"
    app = {"client_name": "Pocket Photos", "redirect_uris": destination, "scopes": "read write follow push"}
    query = {
        "client_id": member.call("POST", "/api/v1/apps", json=app)["client_id"], "response_type": "code",
        "redirect_uri": destination, "scope": app["scopes"],
    }  # fmt: skip
    page = member.open(f"/oauth/authorize?{urlencode(query)}")
    save_content(page, "app-consent")


def take_library(member):
    for number, day in enumerate(LIBRARY_DAYS, 60):
        member.call("POST", "/v1/library", files={"photo": (f"IMG_{number:04}.jpg", dated(number, day))})

    def is_complete():
        page = member.open("/library?year=2025")
        return page.locator("[data-photo] img").count() == len(LIBRARY_DAYS)

    wait_until(is_complete)
    page = member.open("/library")
    for position in (0, 1, 3):
        page.locator("[data-photo] input").nth(position).click()
    page.mouse.move(0, 0)
    save(page, "library")


def take_keywords(member):
    file = captioned(103, "The ridge above Lake Walchen, just after sunrise", ("ridge", "sunrise", "autumn"))
    post = member.post(file, file_texts="true", alt="Hills under a morning sky")
    for name, text in zip(PEOPLE[1:], ("What a light.", "Worth the early start!"), strict=False):
        headers = session(member.url, name)
        member.call("POST", f"/v1/posts/{post}/like", headers=headers)
        member.call("POST", f"/v1/posts/{post}/comments", headers=headers, json={"text": text})
    save(member.open(f"/p/{post}"), "keywords")


def take_formats(member):
    album = member.call("POST", "/v1/albums", json={"title": "From camera, phone and scanner"})
    page = member.open(f"/albums/{album['id']}/add")
    files = [in_format(number, name) for number, name in enumerate(FORMATS, 110)]
    page.locator("input[name=photo]").first.set_input_files(files)
    page.wait_for_url(lambda url: "/add" not in url, timeout=TIMEOUT_S * 1000)
    path = f"/albums/{album['id']}/arrange"
    wait_until(lambda: member.open(path).locator("main img").count() == len(FORMATS))
    enlarged = signed_in(page.context.browser, member.url, MEMBER, path, **WINDOW, device_scale_factor=1.6)
    tiles = enlarged.locator("main label:has(img)")
    first, last = tiles.first.bounding_box(), tiles.last.bounding_box()
    save(enlarged, "formats", {**first, "width": last["x"] + last["width"] - first["x"]})
    enlarged.context.close()


def take_trash(member):
    captions = ("Out of focus", "Second try", "Too early for the light")
    posts = [member.post(dated(120 + n, "2025:10:12"), caption=text) for n, text in enumerate(captions)]
    album = member.call("POST", "/v1/albums", json={"title": "Calendar, first draft"})["id"]
    member.call("POST", f"/v1/albums/{album}/uploads", files={"photo": dated(125, "2025:10:12")})
    member.call("POST", "/v1/trash", json={"post_ids": posts, "album_ids": [album]})
    page = member.open("/trash")
    page.locator("main input[name^=post_]").first.check()
    save_content(page, "trash")


def take_storage(member):
    account = member.call("GET", "/v1/users/me")["id"]
    member.call("POST", f"/v1/admin/accounts/{account}/quota", json={"bytes": SPACE_BYTES})
    save_content(member.open("/settings/storage"), "storage")


def take_archive(member):
    member.call("POST", "/v1/archives", json={})
    wait_until(lambda: member.open("/settings/archives").locator("main a[href$='/file']").count())
    save_content(member.page, "archive", member.page.get_by_text("Bring your posts from another"))


# In this order: the later ones add photos, which the storage and the archive then count.
TAKES = (
    take_album, take_group, take_contest, take_event, take_messages, take_search, take_embedding,
    take_guest_links, take_hand_over, take_security, take_app_consent, take_library, take_keywords,
    take_formats, take_trash, take_storage, take_archive,
)  # fmt: skip


def take_manual(browser, url):
    member = Member(browser, url, MEMBER)
    for take in TAKES:
        take(member)
    member.page.context.close()


def take_other_servers(browser, folder):
    """Federation needs a public address, which the demo lacks, so this picture has a node of its own."""
    data, public_url = folder / "federating", f"http://{DOMAIN}"
    with running(data, f"http.public_url={public_url}", port=DOMAIN_PORT) as url:
        person = Person(url, folder / "federating-home")
        person.type("site", "set", "--federation", "open", "--data", data)
        person.sign_up(MEMBER, PASSWORD)
        page = signed_in(browser, public_url, MEMBER, "/settings/federation", **WINDOW)
        save_content(page, "other-servers", page.get_by_role("button", name="Add as alias"))
        page.context.close()
