"""Posts by their ids, as templates take them."""

from cluster.clock import now_ms
from node.features.feeds.reader import Feeds
from node.features.posts.views import PostView, decode_post
from node.runtime.node import ReadNode
from node.web.shell import Web
from storage.rows import Reader


def posts_of(node: ReadNode, web: Web, rows: Reader, viewer: int, ids: list[int]) -> list[PostView]:
    """Posts that the viewer may see; the caller has checked that."""
    return [decode_post(raw) for raw in node.get(Feeds).render(rows, viewer, ids, now_ms())]
