"""Pinned posts as JSON."""

from cluster.clock import now_ms
from node.features.feeds.reader import Feeds
from node.features.pins.commands import pinned
from node.features.posts.reads import GridCursor
from node.features.posts.viewing import render_grid
from node.features.posts.views import with_fields
from node.runtime.node import ReadNode
from storage.rows import Reader


def render_pinned(node: ReadNode, rows: Reader, ids: list[int], viewer: int) -> list[bytes]:
    return [with_fields(raw, pinned=True) for raw in node.get(Feeds).render(rows, viewer, ids, now_ms())]


def grid_with_pins(
    node: ReadNode, rows: Reader, author: int, viewer: int, after: GridCursor | None, limit: int
) -> tuple[list[bytes], GridCursor | None]:
    """Return a page as `render_grid` does, but with the pinned posts moved to the start of the first page.
    Raises Refused."""
    ids = node.hot.values_for(rows).get(
        rows, ("pinned", author, viewer), lambda rows: pinned(rows, author, viewer)
    )
    posts, following = render_grid(node, rows, author, viewer, after, limit, without=tuple(ids))
    if ids and after is None:
        posts = render_pinned(node, rows, ids, viewer) + posts
    return posts, following
