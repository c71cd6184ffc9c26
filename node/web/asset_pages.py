"""The files of the web app, the addresses that browsers expect beside its pages, and unknown addresses."""

import re
from collections.abc import Awaitable, Callable
from typing import Any, Final

import msgspec

from node.http.app_paths import APP_API, answer_app_problem
from node.http.conditions import SAFE
from node.http.negotiation import accepts_page
from node.http.problem_mapping import problem_of
from node.http.problems import answer
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Check, Route, Routes
from node.runtime.problems import Problem
from node.web import accents, packing
from node.web.assets import TYPES, Asset
from node.web.locales import FALLBACK
from node.web.shell import Web, return_path, safe_path

FOREVER: Final = "public, max-age=31536000, immutable"
WORDS_LANGUAGE: Final = re.compile(r"(?<=^words/)[a-z]+(-[A-Z0-9]\w*)*")
OF_PROGRAMS: Final = ("/v1/", "/media/", "/.well-known/", "/assets/", "/docs/", "/openapi.json")
# The name contains the colour, so previews need no saved setting, and the service worker keeps the file.
ACCENT_SHEET: Final = re.compile(r"accent-([0-9a-f]{6})\.css")
COMMON: Final[dict[str, Any]] = {"sign_in": "ignored", "limit": "none"}
UNKNOWN: Final = Route("GET", "", "An unknown address", WEB, "unknown", sign_in="optional", for_visitors=True)

routes = Routes(WEB)


@routes.add("GET", "/assets/<version>/<path:name>", "A file of the web app", **COMMON)
def asset(web: Web, request: Request, version: str, name: str) -> Response:
    assets = web.pages.assets
    file = assets.find(name)
    if file is None:
        if match := ACCENT_SHEET.fullmatch(name):
            sheet = accents.style_sheet(f"#{match[1]}").encode()
            return answer_asset(request, Asset(TYPES[".css"], sheet, packed=None), FOREVER)
        if assets.find(english := WORDS_LANGUAGE.sub(FALLBACK, name)):
            return web.redirect(assets.url(english))  # The page is from a node with more languages.
        return answer(Problem("not_found"))
    if version != assets.version:
        # The page is from before an upgrade, or from a node with another version. It gets the current file.
        return web.redirect(assets.url(name))
    return answer_asset(request, file, FOREVER)


@routes.add("GET", "/sw.js", "The service worker", **COMMON)
def service_worker(web: Web, request: Request) -> Response:
    return answer_asset(request, web.service_worker, "no-cache")


@routes.add("GET", "/favicon.ico", "The icon, where browsers look for it", **COMMON)
def favicon(web: Web, request: Request) -> Response:
    if logo := web.node.site.view().logo:
        return web.redirect(f"/media/site/{logo}/icon-192.png")
    return answer_asset(request, web.pages.assets["icons/icon-192.png"], "public, max-age=86400")


@routes.add("GET", "/manifest.webmanifest", "What devices show of the installed app", **COMMON)
def manifest(web: Web, request: Request) -> Response:
    assets, href, t = web.pages.assets, web.pages.href, web.words(request)
    logo = web.node.site.view().logo

    def icon(name: str, size: int) -> dict[str, str]:
        source = f"/media/site/{logo}/{name}.png" if logo else assets.url(f"icons/{name}.png")
        return {"src": href(source), "sizes": f"{size}x{size}", "type": "image/png"}

    icons = [icon("icon-192", 192), icon("icon-512", 512)]
    maskable = {**icon("maskable-512", 512), "purpose": "maskable"}
    described = {
        "name": t("name"),
        "short_name": t("name"),
        "lang": t.language,
        "dir": t.direction,
        "id": href("/"),
        "start_url": href("/"),
        "scope": href("/"),
        "display": "standalone",
        "background_color": "#faf8f4",
        "theme_color": "#faf8f4",
        "icons": [*icons, maskable],
        "shortcuts": [{"name": t("new_post"), "url": href("/new")}],
    }
    response = Response(200, msgspec.json.encode(described), [("Content-Type", "application/manifest+json")])
    return response.add("Cache-Control", "no-cache")


@routes.add("GET", "/offline", "What the service worker shows without a network", **COMMON)
def offline(web: Web, request: Request) -> Response:
    t = web.words(request)
    return web.message(request, t("offline"), t("offline_more"), back="", action=t("retry"), bare=True)


def answer_asset(request: Request, asset: Asset, caching: str) -> Response:
    response = Response(200, asset.plain, [("Content-Type", asset.content_type), ("Cache-Control", caching)])
    if asset.packed is not None:
        response.add("Vary", "Accept-Encoding")
        if packing.accepts_gzip(request.header("accept-encoding") or ""):
            response.body = asset.packed
            response.add("Content-Encoding", "gzip")
    return response


# --- unknown addresses ---------------------------------------------------------------------------------
def make_fallback(web: Web, check: Check) -> Callable[[Request, Problem], Awaitable[Response]]:
    """Answers requests that fit no route: people get a page, programs a problem document."""

    async def fallback(request: Request, problem: Problem) -> Response:
        if request.path.startswith(APP_API):
            return answer_app_problem(problem)
        if not _is_for_person(request):
            return answer(problem)
        if problem.code == "method_not_allowed":
            return web.redirect("/")  # the response to a form was loaded again
        if request.path == request.http.path:
            return web.redirect("/")  # `/photos`: the scope of the service worker begins at `/photos/`
        if request.path.endswith("/"):
            request.path = request.path.rstrip("/")
            return web.redirect(safe_path(return_path(request)))
        try:
            await check(UNKNOWN, request)  # the page shows the links of signed-in users
        except Exception as error:
            found = problem_of(error)
            if found is None:
                raise
            problem = found
        return web.problem(request, problem)

    return fallback


def _is_for_person(request: Request) -> bool:
    """Return whether a browser wants to show the response as a page."""
    wants_page = request.method in SAFE and accepts_page(request.header("accept") or "")
    return wants_page and not request.path.startswith(OF_PROGRAMS)
