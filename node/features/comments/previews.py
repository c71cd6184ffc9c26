"""Adds the first comments to the posts of a page of the feed.

Nearly all readers of a post get the same comments, so these are chosen and encoded once. One bulk read shows
whether a reader is an exception, who blocks or mutes one of their writers, or likes one of them.
"""

from functools import partial
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from node.features.posts.comment_mark_rows import CommentLikeGivenKey
from node.features.posts.reads import CommentView, addressed_comments, comment_view, visible_users, with_marks
from node.features.posts.views import split_posts, with_fields
from node.runtime.derived_values import DerivedValues
from node.runtime.node import ReadNode
from node.social.audiences import COMMENT_AUDIENCES
from node.social.keys import BlockKey, CommentAudienceKey, MuteKey, PostKey, UserKey
from node.social.mentions import first_comments
from node.social.people import NOBODY, short_users
from node.social.post_kinds import is_upload
from node.social.records import COMMENTS, POSTS, USERS, Comment
from node.social.visibility import is_limited
from storage.rows import Reader

SHOWN: Final = 2  # comments below a post
READ_MAX: Final = 10  # the oldest ones, among which replies and hidden comments are skipped


class _Author(msgspec.Struct):
    id: str


class _Post(msgspec.Struct):
    id: str
    user: _Author
    comment_count: int


class _Shared(NamedTuple):
    """The first comments of a post for a member who has no relation to them or their writers."""

    encoded: bytes
    comments: list[tuple[int, int]]  # their ids and writers

    def exceptions(self, viewer: int) -> list[bytes]:
        """Return the keys of the rows that would give the viewer other comments."""
        return [
            key.encode()
            for comment, writer in self.comments
            for key in (
                BlockKey(writer, viewer),
                MuteKey(viewer, writer),
                CommentLikeGivenKey(viewer, comment),
            )
        ]


_decode: Final = msgspec.json.Decoder(_Post).decode


def with_first_comments(node: ReadNode, rows: Reader, viewer: int, array: bytes) -> list[bytes]:
    """Return the posts of a JSON array, with `first_comments` in those that have comments. The caller has
    checked that the viewer, who is a member, may see the posts."""
    derived = node.hot.values_for(rows)
    extended = partial(_extended, node, derived, viewer, array)
    name = ("feed with comments", viewer)
    return derived.get(rows, name, extended, array, lambda posts: len(array) + sum(map(len, posts)))


def _extended(node: ReadNode, derived: DerivedValues, viewer: int, array: bytes, rows: Reader) -> list[bytes]:
    raws = split_posts(array)
    posts = {at: post for at, post in enumerate(map(_decode, raws)) if post.comment_count}
    shared = {
        at: derived.get(rows, ("first comments", post.id), partial(_shared, node, int(post.id)), size=_size)
        for at, post in posts.items()
    }
    exceptions = {at: comments.exceptions(viewer) for at, comments in shared.items() if comments}
    existing = rows.get_many([key for keys in exceptions.values() for key in keys]).keys()
    for at, post in posts.items():
        if (comments := shared[at]) and existing.isdisjoint(exceptions[at]):
            encoded = comments.encoded
        else:
            encoded = msgspec.json.encode(_personal(node, rows, viewer, int(post.id), int(post.user.id)))
        raws[at] = with_fields(raws[at], first_comments=msgspec.Raw(encoded))
    return raws


def _shared(node: ReadNode, post_id: int, rows: Reader) -> _Shared | None:
    """Return None if the comments depend on whom the viewer follows, or on albums."""
    oldest = {key.comment: row for key, row in islice(COMMENTS.scan(rows, post_id, reverse=True), READ_MAX)}
    post = POSTS.get(rows, PostKey(post_id))
    writers = USERS.get_many(rows, {UserKey(row.author) for row in oldest.values()})
    if post is None or is_upload(post) or any(map(is_limited, writers.values())):
        return None
    if COMMENT_AUDIENCES.get_many(rows, [CommentAudienceKey(post_id, comment) for comment in oldest]):
        return None
    active = {key.user for key, writer in writers.items() if writer.state == "active"}
    views = _first(node, rows, NOBODY, post_id, oldest, active)
    return _Shared(msgspec.json.encode(views), [(int(view.id), int(view.user.id)) for view in views])


def _personal(node: ReadNode, rows: Reader, viewer: int, post_id: int, author: int) -> list[CommentView]:
    scan = COMMENTS.scan(rows, post_id, reverse=True)
    oldest = addressed_comments(rows, post_id, viewer, islice(scan, READ_MAX))
    known = visible_users(rows, viewer, {row.author for row in oldest.values()}, author)
    return _first(node, rows, viewer, post_id, oldest, known)


def _first(
    node: ReadNode, rows: Reader, viewer: int, post_id: int, oldest: dict[int, Comment], known: set[int]
) -> list[CommentView]:
    """`known`: the writers whom the viewer may see."""
    replies = first_comments(rows, post_id, list(oldest))
    shown = [
        place for place, row in oldest.items() if row.text and row.author in known and place not in replies
    ][:SHOWN]
    users = short_users(rows, {oldest[place].author for place in shown}, node.avatar_url)
    views = [comment_view(place, post_id, oldest[place], users[oldest[place].author]) for place in shown]
    return with_marks(rows, views, viewer, node.find_user)


def _size(shared: _Shared | None) -> int:
    return len(shared.encoded) if shared else 0
