"""Finds a page for each route of the web app, by following the links of the demo's admin."""

import re
import shutil
import signal
from contextlib import contextmanager
from html import unescape
from types import SimpleNamespace

import httpx

from cli.demos.activity import PASSWORD, PEOPLE
from cli.demos.single_node import FLAGS
from cli.drawings import landscape
from node.http.routes import PARAMETER
from tests.browser.conftest import CSRF
from tests.browser.screenshots_camera import demo
from tests.cli.live import running
from tests.node.all_routes import WEB_APP
from tests.node.features.visibility.route_paths import template_of

ADMIN = SimpleNamespace(name=PEOPLE[0], password=PASSWORD)
ROUTES = sorted(route.path for routes in WEB_APP for route, _ in routes.handlers if route.method == "GET")
# Routes of which the search finds no page, with the reason.
UNREACHED = {
    route: reason
    for reason, routes in {
        "a file, data or a redirect": (
            "/@<username>/download", "/admin/import/links.csv", "/assets/<version>/<path:name>",
            "/authorize_interaction", "/events/<id:event_id>/bookings.csv", "/events/<id:event_id>/state",
            "/favicon.ico", "/live/state", "/manifest.webmanifest", "/p/shared/<token>/download",
            "/p/shared/<token>/photos/<id:media_id>/download", "/settings/deletion", "/sw.js",
            "/stories/<id:story_id>",
        ),
        "it has no fields": (
            "/@<username>/awards", "/albums/<id:album_id>/albums", "/albums/<id:album_id>/consent",
            "/albums/<id:album_id>/embed", "/contests/seasons/<id:season_id>/take-over", "/docs/site/<name>",
            "/events/<id:event_id>/ticket/<id:number>", "/p/<id:post_id>/comments/<id:comment_id>",
            "/p/<id:post_id>/embed", "/p/<id:post_id>/similar", "/p/<id:post_id>/why", "/places/<name>",
            "/p/shared/<token>/<id:post_id>", "/p/shared/<token>/photos/<id:media_id>",
            "/settings/album-uploads", "/settings/members-only", "/settings/webhooks/<id:webhook_id>",
            "/settings/weekly-mail/off/<token>",
        ),
        "a step of signing in, which needs a secret, an app or a provider": (
            "/admin/sign-in/provider", "/join/<token>", "/oauth/authorize", "/settings/provider",
            "/settings/terminal", "/setup/<token>", "/sign-in/address/<token>", "/sign-in/oidc/callback",
            "/sign-in/new-password/<token>", "/sign-in/oidc/join", "/sign-in/oidc/link/<token>",
        ),
        "needs federation, and so a public address": ("/admin/federation/server", "/settings/federation"),
        "needs a guest's upload": ("/albums/<id:album_id>/waiting",),
    }.items()
    for route in routes
}  # fmt: skip
LINK = re.compile(r'<a [^>]*href="(/[^"#]*)')
PAGES_PER_ROUTE = 12  # Some things have other links than others, such as the admin's own.


class Site:
    """The data of the demo, and its pages: `pages[route]` maps paths to their HTML."""

    def __init__(self, folder):
        self.folder = folder
        (photos := folder / "photos").mkdir()
        for number in range(3):
            (photos / f"{number}.jpg").write_bytes(landscape(number, (480, 320)))
        with demo(folder, "--http", "127.0.0.1:0", "--photos", str(photos)) as site:
            with httpx.Client(base_url=site["url"], trust_env=False, timeout=30) as http:
                self.pages = _crawl(http, _add_things(http))
            site["process"].send_signal(signal.SIGSTOP)
            unneeded = shutil.ignore_patterns("reserve*", "*.sock")
            shutil.copytree(next(folder.glob("heliograph-demo-*")), folder / "data", ignore=unneeded)
            site["process"].send_signal(signal.SIGCONT)

    @contextmanager
    def running(self):
        """Yield the URL of a node with its own copy of the data."""
        copy = shutil.copytree(self.folder / "data", self.folder / "copy")
        try:
            with running(copy, *FLAGS, "http.processes=1", is_small=False) as url:
                yield url
        finally:
            shutil.rmtree(copy)


def _add_things(http):
    """Sign in, and add what the demo lacks. Returns paths to which no page links."""
    fields = {"username": ADMIN.name, "password": ADMIN.password}
    http.post("/sign-in", data={**fields, "csrf": CSRF.search(http.get("/sign-in").text)[1]})

    def call(person, method, path, **body):
        session = http.post("/v1/sessions", json={**fields, "username": person}, headers={"Cookie": ""})
        headers = {"Authorization": f"Bearer {session.json()['access_token']}", "Cookie": ""}
        return http.request(method, path, json=body or None, headers=headers).raise_for_status().json()

    me, other = (call(person, "GET", "/v1/users/me") for person in PEOPLE[:2])
    own, others = (
        call(ADMIN.name, "GET", f"/v1/users/{user['id']}/photos")["photos"] for user in (me, other)
    )
    call(PEOPLE[2], "POST", "/v1/reports", kind="post", id=others[0]["id"], category="spam")
    album = call(ADMIN.name, "POST", "/v1/albums", title="Mine")
    link = call(ADMIN.name, "POST", "/v1/guest-links", post_id=own[0]["id"], may_add=True)
    event = call(
        ADMIN.name, "POST", "/v1/booking/events", title="Walk", starts_at="2099-01-01T10:00:00Z", seats=5
    )
    call(ADMIN.name, "POST", "/v1/contests", theme="Light", deadline="2099-01-01T10:00:00Z")
    call(ADMIN.name, "POST", "/v1/saved/collections", name="Later")
    call(ADMIN.name, "POST", "/v1/admin/site", invitations_each=3)
    adding = call(ADMIN.name, "POST", "/v1/guest-links", album_id=album["id"], may_add=True)
    return [
        f"/albums/{album['id']}", f"/events/{event['id']}",
        *(httpx.URL(one["url"]).path for one in (link, adding)),
        *(f"/library/{page}media={own[0]['media'][0]['id']}" for page in ("change?action=caption&", "add?")),
    ]  # fmt: skip


def _crawl(http, more):
    pages, seen = {route: {} for route in ROUTES}, set()
    waiting = [*more, *(route for route in ROUTES if not PARAMETER.search(route))]
    for path in waiting:
        route = template_of(path)
        if path in seen or route not in pages or len(pages[route]) >= PAGES_PER_ROUTE:
            continue
        seen.add(path)
        with http.stream("GET", path, headers={"Accept": "text/html"}) as answer:
            if answer.status_code == 200 and answer.headers["Content-Type"].startswith("text/html"):
                pages[route][path] = answer.read().decode()
                links = map(unescape, LINK.findall(pages[route][path]))
                waiting += sorted(links, key=lambda link: ADMIN.name not in link)
    return pages
