"""Adds the first comments to the posts of a page of the feed."""

from itertools import islice
from typing import Final

import msgspec

from node.features.posts.reads import CommentView, addressed_comments, comment_view, visible_users, with_marks
from node.features.posts.views import split_posts, with_fields
from node.runtime.derived_values import DerivedValues
from node.runtime.node import ReadNode
from node.social.mentions import first_comments
from node.social.people import short_users
from node.social.records import COMMENTS
from storage.rows import Reader

SHOWN: Final = 2  # comments below a post
READ_MAX: Final = 10  # the oldest ones, among which replies and hidden comments are skipped


class _Author(msgspec.Struct):
    id: str


class _Post(msgspec.Struct):
    id: str
    user: _Author
    comment_count: int


_decode: Final = msgspec.json.Decoder(_Post).decode


def with_first_comments(node: ReadNode, rows: Reader, viewer: int, array: bytes) -> list[bytes]:
    """Return the posts of a JSON array, with `first_comments` in those that have comments. The caller has
    checked that the viewer may see the posts."""
    derived = node.hot.values_for(rows)

    def extended(rows: Reader) -> list[bytes]:
        return [_extend(node, derived, rows, viewer, raw) for raw in split_posts(array)]

    name = ("first comments", viewer)
    return derived.get(rows, name, extended, array, lambda posts: len(array) + sum(map(len, posts)))


def _extend(node: ReadNode, derived: DerivedValues, rows: Reader, viewer: int, raw: bytes) -> bytes:
    post = _decode(raw)
    if not post.comment_count:
        return raw
    # One post that changes leaves the comments of the others cached.
    comments = derived.get(
        rows,
        ("first comments", viewer, post.id),
        lambda rows: msgspec.json.encode(_first(node, rows, viewer, int(post.id), int(post.user.id))),
        size=len,
    )
    return with_fields(raw, first_comments=msgspec.Raw(comments))


def _first(node: ReadNode, rows: Reader, viewer: int, post_id: int, author: int) -> list[CommentView]:
    scan = COMMENTS.scan(rows, post_id, reverse=True)
    oldest = addressed_comments(rows, post_id, viewer, islice(scan, READ_MAX))
    replies = first_comments(rows, post_id, list(oldest))
    known = visible_users(rows, viewer, {row.author for row in oldest.values()}, author)
    shown = [
        place for place, row in oldest.items() if row.text and row.author in known and place not in replies
    ][:SHOWN]
    users = short_users(rows, {oldest[place].author for place in shown}, node.avatar_url)
    views = [comment_view(place, post_id, oldest[place], users[oldest[place].author]) for place in shown]
    return with_marks(rows, views, viewer, node.find_user)
