"""The web app behind nginx with the configuration of docs/operators/proxy.md, below a path of the host."""

import re
import shutil
import socket
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import Newcomers, speck
from tests.browser.conftest import PHONE
from tests.chaos.processes import free_port
from tests.cli.live import Person, running

GUIDE = Path(__file__).parents[2] / "docs/operators/proxy.md"
PROGRAM = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
START_S = 20
PASSES, REMOVES = "proxy_pass http://127.0.0.1:8000;", "proxy_pass http://127.0.0.1:8000/;"
OTHER = "location = /other { default_type text/html; return 200 '<link rel=icon href=data:,>'; }"
# Lists everything that the browser stores for this host: both storages and the caches.
KEPT = "async () => [localStorage, sessionStorage].flatMap(Object.keys).concat(await caches.keys())"

pytestmark = pytest.mark.skipif(PROGRAM is None, reason="nginx is not installed")


@contextmanager
def nginx(folder, port, node, passing):
    """Run nginx with the server of the guide, on loopback and without TLS."""
    server = re.search(r"```nginx\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1]
    assert PASSES in server
    server = server.replace(PASSES, passing.replace("http://127.0.0.1:8000", node))
    server = re.sub(r"^ *(ssl_.*|listen .*)\n", "", server, flags=re.MULTILINE)
    server = server.replace("server {", f"server {{ listen 127.0.0.1:{port}; {OTHER}")
    server = server.replace("$host;", "$http_host;")  # the test server has a port
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    places = "".join(f"{kind}_temp_path {folder};" for kind in kinds)
    file = folder / "nginx.conf"
    file.write_text(
        f"daemon off; master_process off; pid {folder}/pid; error_log {folder}/log;\n"
        f"events {{}}\nhttp {{ access_log off; {places}\n{server}}}\n"
    )
    command = [PROGRAM, "-c", str(file), "-e", f"{folder}/log"]
    process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
    try:
        until = time.monotonic() + START_S
        while True:
            try:
                socket.create_connection(("127.0.0.1", port)).close()
                break
            except OSError:
                assert process.poll() is None, process.stderr.read()
                assert time.monotonic() < until
                time.sleep(0.02)
        yield
    finally:
        process.terminate()
        process.wait()
        process.stderr.close()


@pytest.fixture(
    scope="module",
    params=[PASSES, pytest.param(REMOVES, marks=pytest.mark.release)],
    ids=["passes-the-path-on", "removes-the-path"],
)
def site(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("proxied")
    port = free_port()
    url = f"http://127.0.0.1:{port}/photos"
    settings = (f"http.public_url={url}", "http.trusted_proxies=127.0.0.1")
    with running(folder / "data", *settings) as node, nginx(folder, port, node, request.param):
        yield url


def test_the_whole_web_app_works_below_a_path(site, visit, tmp_path):
    people = Newcomers(site)
    ada, bob = people("ada"), people("bob")
    bob.post(speck(1), caption=f"For @{ada.name}")
    ada.follow(bob)
    photo = tmp_path / "photo.jpg"
    photo.write_bytes(speck(2))
    with visit(PHONE, at=site) as phone:
        page = phone.page()
        lost = phone.complaints
        page.context.on("response", lambda answer: answer.status in (404, 405) and lost.append(answer.url))
        phone.expected += ["/other"]
        # a page of another application on the same host, whose data must be kept
        other = page.context.new_page()
        other.goto(site.removesuffix("/photos") + "/other")
        other.evaluate("localStorage.theirs = 1; caches.open('theirs')")
        page.goto(f"{site}/settings")
        page.wait_for_url(f"{site}/sign-in?next=%2Fsettings")
        page.fill("#username", ada.name)
        page.fill("#password", ada.password)
        page.click("main form button")
        page.wait_for_url(f"{site}/settings")
        page.wait_for_selector("html[data-ready]", state="attached")
        page.fill("#bio", "Under a path")
        page.click("profile-form button:not([type])")
        expect(page.locator(".notice")).to_have_count(1)

        page.goto(f"{site}/new")
        page.set_input_files("#files", photo)
        page.fill("#caption", "From a phone")
        page.click("new-post button:not([type])")
        page.wait_for_url(f"{site}/")
        expect(page.locator("photo-post")).to_have_count(2)
        for image in page.locator("photo-post picture img").all():
            image.scroll_into_view_if_needed()
            expect(image).to_have_js_property("complete", True)
            assert image.evaluate("image => image.naturalWidth") > 0
        page.locator(".mention").first.click()
        page.wait_for_url(f"{site}/@{ada.name}")
        page.wait_for_selector("html[data-ready]", state="attached")
        page.locator(".tile").first.click()
        page.wait_for_url(re.compile(f"{site}/p/[0-9]+"))
        page.wait_for_selector("html[data-ready]", state="attached")
        page.click("photo-post .like")
        page.fill("#say", "And said")
        page.click(".say button")
        expect(page.locator(".comment:not(.sending)")).to_have_count(1)
        page.reload()
        expect(page.locator(".comment")).to_have_count(1)
        expect(page.locator("photo-post .like")).to_have_attribute("aria-pressed", "true")

        scope = page.evaluate("navigator.serviceWorker.ready.then(({ scope }) => scope)")
        assert scope == f"{site}/"
        page.goto(f"{site}/")
        kept = page.evaluate(KEPT)
        ours = [name for name in kept if name != "theirs"]
        assert ours and all(name.startswith(("heliograph/photos-", "/photos ")) for name in ours), kept
        phone.expected += ["ERR_INTERNET_DISCONNECTED", "Failed to"]
        page.context.set_offline(True)
        page.reload()
        expect(page.locator("photo-post")).to_have_count(2)
        page.context.set_offline(False)

        page.goto(f"{site}/settings")
        page.click('form[action="/photos/sign-out"] button')
        page.wait_for_url(f"{site}/")
        expect(page.locator(".welcome")).to_have_count(1)
        kept = page.evaluate(KEPT)
        assert kept.count("theirs") == 2 and not [name for name in kept if name.endswith(f"-{ada.id}")], kept


@pytest.mark.release
def test_the_command_line_accepts_an_address_with_a_path(site, tmp_path):
    ada = Person(site, tmp_path / "home").sign_up("terminal")
    photo = tmp_path / "photo.jpg"
    photo.write_bytes(speck(3))
    ada.type("post", photo, "--caption", "From a terminal")
    assert [post["caption"] for post in ada.json("feed")["posts"]] == ["From a terminal"]
