"""Pages of the feed in both orders, for the API and the home page. Reader processes lack the trends, so they
leave it to the main process."""

from typing import Final, Literal

from cluster.clock import now_ms
from node.features.discovery.explorer import Explorer
from node.features.discovery.ranked_feed import Position, RankedFeed
from node.features.feeds.page_builder import Page
from node.features.feeds.reader import Feeds
from node.http.pagination import ListCursors
from node.runtime.node import ForMainProcess, Node, ReadNode
from storage.rows import Reader

LIST: Final = "ranked-feed"
NEWEST: Final = "newest"
RANKED: Final = "ranked"

Order = Literal["newest", "ranked"]


def newest_page(
    node: ReadNode, rows: Reader, viewer: int, cursor: str | None, limit: int
) -> tuple[Page, str | None]:
    """Return a page, and the cursor of the next one. Raises Problem invalid_cursor."""
    cursors = ListCursors(node.cursors, "feed", viewer)
    page = node.get(Feeds).page(rows, viewer, cursors.position(cursor, int), limit, now_ms())
    return page, cursors.next(page.next)


def ranked_page(
    node: ReadNode, rows: Reader, viewer: int, cursor: str | None, limit: int
) -> tuple[Page, str | None]:
    """Return a page, and the cursor of the next one. Raises Problem invalid_cursor."""
    if not isinstance(node, Node):
        raise ForMainProcess
    cursors = ListCursors(node.cursors, LIST, viewer)
    position = cursors.position(cursor, Position)
    feed = RankedFeed(node.get(Feeds), node.get(Explorer).trends.trending)
    page, following = feed.page(rows, viewer, position, limit, now_ms())
    return page, cursors.next(following)
