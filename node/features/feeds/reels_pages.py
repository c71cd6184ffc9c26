"""The page with one upright video per screen."""

import msgspec

from cluster.clock import now_ms
from node.features.feeds.reader import Feeds
from node.features.feeds.reels import LIST, REELS_LIMIT, reel_of
from node.features.posts.html import PostHtml
from node.features.posts.views import decode_post, split_posts
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import ReadNode
from node.web.lists import list_of
from node.web.shell import Web
from storage.rows import Reader

routes = Routes(WEB)


@routes.add("GET", "/reels", "Upright videos of the feed, one per screen")
def reels_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, before = list_of(node, request, LIST, int)
    page = node.get(Feeds).reels(rows, viewer, before, REELS_LIMIT, now_ms())
    raws = [only_reel(raw) for raw in split_posts(page.posts)]
    return web.page(
        request, "reels.html", rows=rows,
        pieces={"posts": node.get(PostHtml).posts(raws, web.words(request))},
        cursor=cursors.next(page.next), empty=not raws,
    )  # fmt: skip


def only_reel(raw: bytes) -> bytes:
    """Return a post (its JSON) without the other media of its album."""
    post = decode_post(raw)
    medium = reel_of(post)
    if medium is None or len(post.media) == 1:
        return raw
    return msgspec.json.encode(msgspec.structs.replace(post, media=(medium,)))
