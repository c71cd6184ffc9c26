"""Reels: the upright videos of a feed."""

import msgspec

from cluster.clock import now_ms
from node.features.feeds.reader import Feeds
from node.features.feeds.reels import LIST, REELS_LIMIT
from node.features.posts.views import PostList
from node.http.pagination import ListCursors, PageQuery
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.node import ReadNode
from storage.rows import Reader

routes = Routes("posts")


@routes.add(
    "GET", "/v1/reels", "The posts of the signed-in user's feed that show an upright video, newest first",
    query=PageQuery, answers={200: PostList}, problems=("invalid_cursor",),
)  # fmt: skip
def reels(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    cursors = ListCursors(node.cursors, LIST, viewer)
    before = cursors.position(query.cursor, int)
    page = node.get(Feeds).reels(rows, viewer, before, query.limit or REELS_LIMIT, now_ms())
    return render({"posts": msgspec.Raw(page.posts), "next_cursor": cursors.next(page.next)})
