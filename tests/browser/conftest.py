"""A real browser before a real node. `make test-web` runs these; without a browser they are not collected.

Every page is watched: an error on its console, an exception in its scripts or a request to another host fails
the test that caused it.

The shared node (`url`) serves HTTPS, so browsers use HTTP/2. Tests with nodes of their own cover plain HTTP.
"""

import os
import re
import shutil
import sys
import time
from base64 import b64encode
from contextlib import ExitStack, closing, contextmanager
from functools import cache, partial
from hashlib import sha256

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from tests.browser.api_users import Newcomers
from tests.cli.live import Certificate, running

BROWSER = os.environ.get("HELIOGRAPH_BROWSER", "")
# The same engine without windows and toolbars, in which a page costs a third of the time.
SHELL = shutil.which("chromium-headless-shell") or BROWSER
collect_ignore_glob = [] if BROWSER else ["test_*.py", "*/test_*.py"]
if not BROWSER:  # Only `make test-web` installs these, so no other run may import them.
    sys.modules.update(playwright=None, selenium=None)

PHONE = {
    "viewport": {"width": 390, "height": 844},
    "device_scale_factor": 2,
    "is_mobile": True,
    "has_touch": True,
}
DESK = {"viewport": {"width": 1280, "height": 800}}
# A landing tests the phone, and the release set the desk.
on_both_devices = pytest.mark.parametrize(
    "device", [pytest.param(PHONE, id="phone"), pytest.param(DESK, id="desk", marks=pytest.mark.release)]
)
# Whatever it would ask of its maker's hosts at the start only costs time.
FLAGS = (
    "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync", "--in-process-gpu",
)  # fmt: skip
PATIENCE_MS = 10_000
EVENTS = "/v1/events"
CSRF = re.compile('name="csrf" value="([^"]+)"')
IDLE_MS = 500
POLL_MS = 50
IDLE_TIMEOUT_S = 30.0


@pytest.fixture(scope="session")
def certificate(tmp_path_factory):
    return Certificate(tmp_path_factory.mktemp("certificate"))


def trusting(certificate):
    """Return the flag with which Chromium accepts this certificate. It caches nothing from a site with an
    error in its certificate."""
    key = x509.load_pem_x509_certificate(certificate.path.read_bytes()).public_key()
    digest = sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).digest()
    return f"--ignore-certificate-errors-spki-list={b64encode(digest).decode()}"


@pytest.fixture(scope="session")
def launch(certificate):
    """Return a function that starts the browser at a path, once."""
    from playwright.sync_api import expect, sync_playwright

    expect.set_options(timeout=PATIENCE_MS)  # assertions do not use the timeout of their context
    with ExitStack() as browsers:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("NODE_EXTRA_CA_CERTS", str(certificate.path))  # for Playwright's own requests
            playwright = browsers.enter_context(sync_playwright())

        @cache
        def launched(path):
            browser = playwright.chromium.launch(executable_path=path, args=[*FLAGS, trusting(certificate)])
            return browsers.enter_context(closing(browser))

        yield launched


@pytest.fixture
def chromium(launch, request):
    return launch(BROWSER if request.node.get_closest_marker("whole_browser") else SHELL)


@pytest.fixture(scope="session")
def url(tmp_path_factory, certificate):
    with running(tmp_path_factory.mktemp("node") / "data", *certificate.settings, is_small=False) as url:
        yield url


@pytest.fixture(scope="session")
def people(url, certificate):
    """Makes people with names that no other test has: `ada = people("ada", "Ada L.")`."""
    return Newcomers(url, certificate.trusted)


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
            # With options, the test expects a page that does not finish.
            page.reload = lambda reload=page.reload, **options: (
                reload(**options) if options else self._ready(page, reload())
            )
        page.expect_navigation = partial(self._navigating, page, page.expect_navigation)
        page.wait_for_load_state = lambda state="load", wait=page.wait_for_load_state: (
            self.wait_until_idle(page) if state == "networkidle" else wait(state)
        )
        return page

    @contextmanager
    def _navigating(self, page, expect_navigation, **options):
        """A form that leads to a fragment of its own page goes there first, and then loads the page again."""
        with expect_navigation(**options) as navigation:
            yield navigation
        if self.scripts:
            page.wait_for_selector("form[aria-busy=true]", state="detached")
            page.wait_for_load_state()

    def _ready(self, page, answer):
        """A page that was opened answers clicks once its scripts have their words."""
        page.wait_for_selector("html[data-ready]", state="attached")
        return answer

    @property
    def is_loading(self):
        return bool(self._loading)

    def wait_until_idle(self, page, idle_ms=IDLE_MS):
        """Return when nothing was loaded for a while."""
        until, quiet_ms = time.monotonic() + IDLE_TIMEOUT_S, 0
        while quiet_ms < idle_ms:
            assert time.monotonic() < until, [request.url for request in self._loading]
            page.wait_for_timeout(min(POLL_MS, idle_ms))
            quiet_ms = 0 if self._loading else quiet_ms + POLL_MS

    def sign_in(self, person, path="/"):
        """A page that is signed in, at this path."""
        self.open_session(person)
        page = self.page()
        page.goto(self.url + path)
        return page

    def forget_session(self):
        """Delete the cookies. The pages are left first, because they make requests by themselves."""
        for page in self.context.pages:
            type(page).goto(page, "about:blank")  # without the wait for scripts
        self.context.clear_cookies()

    @contextmanager
    def ending_session(self):
        """Surround a step in which a page ends its session. Until it is left, its requests are refused."""
        self.expected.append("401")
        yield
        self.expected.remove("401")

    def open_session(self, person):
        """Send the form for signing in with the cookies of this browser, but without showing it."""
        address, request = f"{self.url}/sign-in", self.context.request
        fields = {"username": person.name, "password": person.password}
        fields["csrf"] = CSRF.search(request.get(address).text())[1]
        answer = request.post(address, form=fields, max_redirects=0)
        assert answer.status == 303, answer.text()


@pytest.fixture
def visit(chromium, url, request):
    """Opens browsers: `with visit(PHONE) as phone: page = phone.sign_in(ada)`."""
    usual = {"reduced_motion": "reduce"}
    if request.node.get_closest_marker("no_service_worker"):
        usual["service_workers"] = "block"

    @contextmanager
    def opened(device=DESK, at=url, **options):
        context = chromium.new_context(**{**usual, **device, **options})
        watched = Watched(context, at, options.get("java_script_enabled", True))
        yield watched
        context.close()
        assert not watched.complaints, watched.complaints

    return opened
