"""Posts as one viewer sees them, with the checks of access."""

from collections.abc import Iterator, Sequence

from cluster.clock import now_ms
from node.features.posts.reads import SeenPost
from node.features.posts.views import PostView, Renderer
from node.runtime.node import ReadNode
from node.social.keys import UserKey
from node.social.records import USERS
from storage.rows import Reader


def view_post(node: ReadNode, rows: Reader, viewer: int, seen: SeenPost) -> PostView:
    return next(view_posts(node, rows, viewer, [seen]))


def view_posts(node: ReadNode, rows: Reader, viewer: int, seen: Sequence[SeenPost]) -> Iterator[PostView]:
    authors = USERS.get_many(rows, {UserKey(one.post.author) for one in seen})
    for one in seen:
        author = authors[UserKey(one.post.author)]
        yield node.get(Renderer).view(one.id, one.post, author, viewer, one.liked, now_ms())
