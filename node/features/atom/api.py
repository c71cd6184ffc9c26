"""Atom feeds with what a visitor may see of a profile or a hashtag."""

from collections.abc import Iterable
from typing import Final
from urllib.parse import quote

from blake3 import blake3

from cluster.partition.commands import Refused
from node.features.atom.document import document
from node.features.discovery import tag_views
from node.features.posts.viewing import render_grid
from node.features.posts.views import decode_post
from node.http.request import Request, Response
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import MEMBERS
from node.social.people import NOBODY
from node.web.lists import user_named
from node.web.shell import Web
from storage.rows import Reader

ATOM: Final = "application/atom+xml"
POSTS: Final = 20

routes = Routes("atom")


@routes.add(
    "GET", "/@<username>/feed.atom", "The public posts of a user, for feed readers",
    answers={200: ATOM, 304: None}, sign_in="optional", problems=("not_found",),
)  # fmt: skip
def user_feed(node: Node, web: Web, request: Request, rows: Reader, username: str) -> Response:
    user = user_named(node, rows, NOBODY, username)
    if "@" in user.username:
        raise Problem("not_found", "this account is on another server")
    try:
        posts, _ = render_grid(node, rows, int(user.id), NOBODY, None, POSTS)
    except Refused:
        raise Problem("not_found", "only public accounts have a feed") from None
    return _answer(node, web, request, f"/@{user.username}", user.display_name or user.username, posts)


@routes.add(
    "GET", "/tags/<name>/feed.atom", "The public posts with a hashtag, for feed readers",
    answers={200: ATOM, 304: None}, sign_in="optional", problems=("not_found", "unavailable"),
)  # fmt: skip
async def tag_feed(node: Node, web: Web, request: Request, name: str) -> Response:
    tag = tag_views.require_tag(node, name)
    posts, _ = await tag_views.posts_page(node, NOBODY, tag, "newest", None, POSTS)
    return _answer(node, web, request, f"/tags/{quote(tag, safe='')}", f"#{tag}", posts)


def _answer(
    node: Node, web: Web, request: Request, path: str, title: str, posts: Iterable[bytes]
) -> Response:
    if node.site.view().readers == MEMBERS:
        raise Problem("not_found", "only members may read this site, so it has no feeds")
    title = f"{title} · {web.words(request)('name')}"
    body = document(web.base(request), path, f"{path}/feed.atom", title, list(map(decode_post, posts)))
    headers = [("Content-Type", f"{ATOM}; charset=utf-8"), ("ETag", f'"{blake3(body).hexdigest(length=16)}"')]
    return Response(200, body, [*headers, ("Cache-Control", "no-cache"), ("X-Robots-Tag", "noindex")])
