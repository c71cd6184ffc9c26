"""Pinned posts as JSON."""

from cluster.clock import now_ms
from node.features.feeds.reader import Feeds
from node.features.pins.commands import pinned
from node.runtime.node import ReadNode
from storage.rows import Reader


def render_pinned(node: ReadNode, rows: Reader, ids: list[int], viewer: int) -> list[bytes]:
    return [raw[:-1] + b',"pinned":true}' for raw in node.get(Feeds).render(rows, viewer, ids, now_ms())]


def pinned_first(
    node: ReadNode, rows: Reader, author: int, viewer: int, grid: list[bytes], *, is_first: bool
) -> list[bytes]:
    """Return a page of a grid without the pinned posts. The first page begins with them."""
    ids = node.hot.values_for(rows).get(
        rows, ("pinned", author, viewer), lambda rows: pinned(rows, author, viewer)
    )
    if not ids:
        return grid
    beginnings = tuple(b'{"id":"%d"' % post for post in ids)
    others = [raw for raw in grid if not raw.startswith(beginnings)]
    return render_pinned(node, rows, ids, viewer) + others if is_first else others
