"""`robots.txt` (RFC 9309) and the sitemap (sitemaps.org, version 0.9). Both are the same for all readers."""

from collections.abc import Iterable
from html import escape
from typing import Annotated, Final

import trio
from blake3 import blake3
from msgspec import Meta

from node.features.crawlers.reads import Entry
from node.features.crawlers.sitemap import READ_AT_ONCE, URLS_MAX, Sitemap
from node.http.problems import Body
from node.http.request import Request, Response
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.people import rfc3339
from node.web.shell import Web

XML: Final = "application/xml"
NAMESPACE: Final = "http://www.sitemaps.org/schemas/sitemap/0.9"
CACHING: Final = "public, max-age=600"
SITE_PAGE: Final = "site"  # has the front page and the site's texts
# Guest links and pages of authors are not among them: a crawler must fetch a page to see its `noindex`.
DISALLOWED: Final = (
    "/v1/",
    "/admin/",
    "/settings",
    "/sign-in",
    "/explore?",
    "/explore/pictures",
    "/p/*/similar",
)

routes = Routes("crawlers")


class SitemapQuery(Body, frozen=True):
    page: Annotated[str, Meta(max_length=20)] = ""  # as the index names it; empty: the index


@routes.add(
    "GET", "/robots.txt", "What crawlers may fetch", answers={200: "text/plain", 304: None}, sign_in="ignored"
)
def robots(node: Node, web: Web, request: Request) -> Response:
    root = web.pages.root
    if node.site.view().is_indexed:
        rules = [
            *(f"Disallow: {root}{path}" for path in DISALLOWED),
            "",
            f"Sitemap: {web.base(request)}/sitemap.xml",
        ]
    else:
        rules = [f"Disallow: {root}/"]
    return _cacheable("text/plain", "\n".join(["User-agent: *", *rules, ""]))


@routes.add(
    "GET", "/sitemap.xml", "The index of the sitemap, or one of its pages", query=SitemapQuery,
    answers={200: XML, 304: None}, sign_in="ignored", problems=("not_found", "unavailable"),
)  # fmt: skip
async def sitemap(node: Node, web: Web, request: Request, pages: Sitemap, query: SitemapQuery) -> Response:
    site, base = node.site.view(), escape(web.base(request))
    if not site.is_indexed:
        raise Problem("not_found", "this site refuses search engines, so it has no sitemap")
    if not query.page:
        names = [SITE_PAGE, *await pages.page_names()][:URLS_MAX]
        links = (f"<sitemap><loc>{base}/sitemap.xml?page={name}</loc></sitemap>\n" for name in names)
        return _document("sitemapindex", links)
    if query.page == SITE_PAGE:
        entries = [Entry("/"), *(Entry(f"/docs/site/{name}") for name in site.texts)]
    else:
        entries = await pages.entries(query.page) or [Entry("/")]  # the schema forbids an empty page
    urls: list[str] = []
    for start in range(0, len(entries), READ_AT_ONCE):
        urls += (_url(base, entry) for entry in entries[start : start + READ_AT_ONCE])
        await trio.lowlevel.checkpoint()
    return _document("urlset", urls)


def _url(base: str, entry: Entry) -> str:
    changed = f"<lastmod>{rfc3339(entry.changed_ms)[:19]}Z</lastmod>" if entry.changed_ms else ""
    return f"<url><loc>{base}{escape(entry.path)}</loc>{changed}</url>\n"


def _document(root: str, children: Iterable[str]) -> Response:
    head = f'<?xml version="1.0" encoding="UTF-8"?>\n<{root} xmlns="{NAMESPACE}">\n'
    return _cacheable(XML, f"{head}{''.join(children)}</{root}>\n")


def _cacheable(media_type: str, text: str) -> Response:
    body = text.encode()
    headers = [("Content-Type", f"{media_type}; charset=utf-8"), ("Cache-Control", CACHING)]
    return Response(200, body, headers).add("ETag", f'"{blake3(body).hexdigest(length=16)}"')
