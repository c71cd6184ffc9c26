"""A real browser before a real node. `make test-web` runs these; without a browser they are not collected.

Every page is watched: an error on its console, an exception in its scripts or a request to another host fails
the test that caused it.
"""

import os
import shutil
import time
from contextlib import ExitStack, closing, contextmanager
from functools import cache

import pytest

BROWSER = os.environ.get("HELIOGRAPH_BROWSER", "")
# The same engine without windows and toolbars, in which a page costs a third of the time.
SHELL = shutil.which("chromium-headless-shell") or BROWSER
collect_ignore_glob = [] if BROWSER else ["test_*.py"]

PHONE = {
    "viewport": {"width": 390, "height": 844},
    "device_scale_factor": 2,
    "is_mobile": True,
    "has_touch": True,
}
DESK = {"viewport": {"width": 1280, "height": 800}}
# Whatever it would ask of its maker's hosts at the start only costs time.
FLAGS = (
    "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync",
)  # fmt: skip
PATIENCE_MS = 10_000
EVENTS = "/v1/events"
IDLE_MS = 500
POLL_MS = 50
IDLE_TIMEOUT_S = 30.0


@pytest.fixture(scope="session")
def launch():
    """Return a function that starts the browser at a path, once."""
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright, ExitStack() as browsers:

        @cache
        def launched(path):
            browser = playwright.chromium.launch(executable_path=path, args=list(FLAGS))
            return browsers.enter_context(closing(browser))

        yield launched


@pytest.fixture
def chromium(launch, request):
    return launch(BROWSER if request.node.get_closest_marker("whole_browser") else SHELL)


@pytest.fixture(scope="session")
def url(tmp_path_factory):
    from tests.cli.live import running

    with running(tmp_path_factory.mktemp("node") / "data", is_small=False) as url:
        yield url


@pytest.fixture(scope="session")
def people(url):
    """Makes people with names that no other test has: `ada = people("ada", "Ada L.")`."""
    from tests.browser.api_users import Newcomers

    return Newcomers(url)


class Watched:
    """A browser's context whose pages may not complain."""

    def __init__(self, context, url, scripts=True):
        self.context = context
        self.scripts = scripts
        self.url = url
        self.complaints = []
        self.expected = []  # words in complaints that the test provokes
        context.set_default_timeout(PATIENCE_MS)
        context.on("page", self._watch)
        context.on("request", self._look)
        self._loading = set()  # requests under way; the stream of events never ends
        context.on("request", lambda request: EVENTS in request.url or self._loading.add(request))
        for end in ("requestfinished", "requestfailed"):
            context.on(end, lambda request: self._loading.discard(request))

    def _watch(self, page):
        page.on("console", lambda message: message.type == "error" and self._complain(message.text))
        page.on("pageerror", lambda error: self._complain(str(error)))

    def _look(self, request):
        if not request.url.startswith((self.url, "blob:")):
            self._complain(f"asked of another host: {request.url}")

    def _complain(self, text):
        if not any(word in text for word in self.expected):
            self.complaints.append(text)

    def page(self):
        page = self.context.new_page()
        if self.scripts:
            page.goto = lambda address, goto=page.goto: self._ready(page, goto(address))
        page.wait_for_load_state = lambda state="load", wait=page.wait_for_load_state: (
            self._idle(page) if state == "networkidle" else wait(state)
        )
        return page

    def _ready(self, page, answer):
        """A page that was opened answers clicks once its scripts have their words."""
        page.wait_for_selector("html[data-ready]", state="attached")
        return answer

    def _idle(self, page):
        """Return when nothing was loaded for a while."""
        until, quiet_ms = time.monotonic() + IDLE_TIMEOUT_S, 0
        while quiet_ms < IDLE_MS:
            assert time.monotonic() < until, [request.url for request in self._loading]
            page.wait_for_timeout(POLL_MS)
            quiet_ms = 0 if self._loading else quiet_ms + POLL_MS

    def sign_in(self, person):
        """A page that is signed in, on the feed."""
        page = self.page()
        page.goto(f"{self.url}/sign-in")
        page.fill("#username", person.name)
        page.fill("#password", person.password)
        page.click("main form button")
        page.wait_for_url(f"{self.url}/")
        if self.scripts:
            self._ready(page, None)
        return page


@pytest.fixture
def visit(chromium, url):
    """Opens browsers: `with visit(PHONE) as phone: page = phone.sign_in(ada)`."""

    @contextmanager
    def opened(device=DESK, at=url, **options):
        context = chromium.new_context(**{"reduced_motion": "reduce", **device, **options})
        watched = Watched(context, at, options.get("java_script_enabled", True))
        yield watched
        context.close()
        assert not watched.complaints, watched.complaints

    return opened
