"""Comments with their replies: one level, shown below the first comment. Pure reads.

A reply whose first comment was deleted, or is hidden from the viewer, is shown as a comment of its own.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from cluster.row_cache.exactness import exactness
from cluster.row_cache.read_ahead import first_rows
from node.features.accounts.mention_reads import FindUser, no_user
from node.features.album_access.reads import open_comment, require_open_post
from node.features.posts.reads import (
    LIMIT_MAX,
    SKIPPED,
    CommentEntry,
    CommentPage,
    CommentView,
    addressed_comments,
    comment_batches,
    comment_entries,
    comment_view,
    visible_entries,
    visible_users,
    with_marks,
)
from node.features.posts.reply_photos import FileUrl
from node.social.audiences import COMMENT_AUDIENCES
from node.social.keys import CommentKey
from node.social.mark_rows import COMMENT_MARKS
from node.social.mentions import COMMENT_LINKS, REPLIES, ReplyKey, first_comments
from node.social.people import AvatarUrl, short_users
from node.social.records import COMMENTS
from storage.keys import after as after_prefix
from storage.rows import Reader

REPLIES_SHOWN: Final = 10  # below each comment of a page; others are on a page of their own


class Thread(msgspec.Struct, frozen=True):
    comment: CommentView
    replies: tuple[CommentView, ...]  # the oldest first
    has_more_replies: bool


class ThreadPage(NamedTuple):
    threads: tuple[Thread, ...]
    after: int | None  # id of the last comment passed; None at the end


def expect_threads(rows: Reader, post_id: int) -> None:
    """Ask other nodes for the newest comments in the same round as for their post."""
    if exactness.attempt:
        for table in (COMMENTS, COMMENT_MARKS, COMMENT_LINKS, REPLIES, COMMENT_AUDIENCES):
            prefix = table.key.prefix(post_id)
            first_rows(rows.scan(prefix, after_prefix(prefix), reverse=table is not COMMENTS), LIMIT_MAX)


def threads_page(
    rows: Reader,
    post_id: int,
    viewer: int,
    after: int | None,
    limit: int,
    avatar_url: AvatarUrl,
    find_user: FindUser = no_user,
    file_url: FileUrl | None = None,
) -> ThreadPage:
    """Return the post's comments, newest first, each with its first replies. Raises Refused `not_found`."""
    author = require_open_post(rows, post_id, viewer).author
    entries = _first_entries(rows, post_id, viewer, author, after)
    page, last = visible_entries(rows, viewer, entries, limit, SKIPPED, author)
    replies = {place: _first_replies(rows, post_id, place, viewer) for place, _, _ in page}
    writers = {user for _, user, _ in page} | {user for below, _ in replies.values() for _, user, _ in below}
    known = visible_users(rows, viewer, writers, author)
    users = short_users(rows, known, avatar_url)
    threads = []
    for place, user, comment in page:
        below, has_more = replies[place]
        shown = [
            comment_view(reply, post_id, answer, users[by], place)
            for reply, by, answer in below
            if by in users
        ]
        view, *shown = with_marks(
            rows, [comment_view(place, post_id, comment, users[user]), *shown], viewer, find_user, file_url
        )
        threads.append(Thread(view, tuple(shown), has_more))
    return ThreadPage(tuple(threads), last)


def replies_page(
    rows: Reader,
    post_id: int,
    first: int,
    viewer: int,
    after: int | None,
    limit: int,
    avatar_url: AvatarUrl,
    find_user: FindUser = no_user,
    file_url: FileUrl | None = None,
) -> CommentPage:
    """Return the replies below a comment, the oldest first. Raises Refused `not_found`."""
    author = require_open_post(rows, post_id, viewer).author
    page, last = visible_entries(
        rows, viewer, _replies(rows, post_id, first, viewer, after or 0), limit, SKIPPED, author
    )
    users = short_users(rows, [user for _, user, _ in page], avatar_url)
    views = [comment_view(place, post_id, comment, users[user], first) for place, user, comment in page]
    return CommentPage(tuple(with_marks(rows, views, viewer, find_user, file_url)), last)


def first_comment(
    rows: Reader,
    post_id: int,
    comment_id: int,
    viewer: int,
    avatar_url: AvatarUrl,
    find_user: FindUser = no_user,
    file_url: FileUrl | None = None,
) -> CommentView | None:
    """Return the comment above the replies, if it still exists and the viewer may see it."""
    comment = open_comment(rows, post_id, comment_id, viewer)
    author = require_open_post(rows, post_id, viewer).author
    if comment is None or not visible_users(rows, viewer, {comment.author}, author):
        return None
    user = short_users(rows, [comment.author], avatar_url)[comment.author]
    return with_marks(rows, [comment_view(comment_id, post_id, comment, user)], viewer, find_user, file_url)[
        0
    ]


def _first_entries(
    rows: Reader, post_id: int, viewer: int, author: int, after: int | None
) -> Iterator[CommentEntry]:
    """Yield all comments. Those that are shown below another one have the author SKIPPED, too."""
    for batch in comment_batches(rows, post_id, viewer, after, LIMIT_MAX):
        firsts = first_comments(rows, post_id, [place for place, _, _ in batch])
        stored = COMMENTS.get_many(rows, [CommentKey(post_id, first) for first in set(firsts.values())])
        above = addressed_comments(rows, post_id, viewer, stored.items()) if stored else {}
        known = (
            visible_users(rows, viewer, {parent.author for parent in above.values()}, author)
            if above
            else set()
        )
        shown = {place for place, parent in above.items() if parent.author in known}
        for place, user, comment in batch:
            yield place, SKIPPED if firsts.get(place) in shown else user, comment


def _first_replies(rows: Reader, post_id: int, first: int, viewer: int) -> tuple[list[CommentEntry], bool]:
    """Return the replies that are shown below a comment, and whether there may be more."""
    shown: list[CommentEntry] = []
    for passed, entry in enumerate(_replies(rows, post_id, first, viewer, 0, REPLIES_SHOWN + 1)):
        if entry[1] != SKIPPED:
            shown.append(entry)
        if len(shown) > REPLIES_SHOWN or passed == LIMIT_MAX:
            return shown[:REPLIES_SHOWN], True
    return shown, False


def _replies(
    rows: Reader, post_id: int, first: int, viewer: int, after: int, batch_size: int = LIMIT_MAX
) -> Iterator[CommentEntry]:
    scan = REPLIES.scan(rows, post_id, first, beyond=ReplyKey(post_id, first, after))
    while keys := [CommentKey(post_id, key.comment) for key, _ in islice(scan, batch_size)]:
        stored = COMMENTS.get_many(rows, keys)  # without those that moderators hide
        yield from comment_entries(
            rows, post_id, viewer, [(key, stored[key]) for key in keys if key in stored]
        )
