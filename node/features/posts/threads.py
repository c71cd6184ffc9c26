"""Comments with their replies: one level, shown below the first comment. Pure reads.

A reply whose first comment was deleted, or is hidden from the viewer, is shown as a comment of its own.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from node.features.accounts.mention_reads import FindUser, no_user
from node.features.posts.reads import (
    LIMIT_MAX,
    CommentPage,
    CommentView,
    comment_view,
    visible_entries,
    visible_users,
    with_marks,
)
from node.social.keys import CommentKey
from node.social.mentions import REPLIES, ReplyKey, first_comments
from node.social.people import AvatarUrl, short_users
from node.social.records import COMMENTS, Comment
from node.social.visibility import GUESTS, require_visible_post
from storage.rows import Reader

REPLIES_SHOWN: Final = 10  # below each comment of a page; others are on a page of their own
_BELOW: Final = GUESTS  # in place of the author of an entry that is shown elsewhere

Entry = tuple[int, int, Comment]  # place, author, comment


class Thread(msgspec.Struct, frozen=True):
    comment: CommentView
    replies: tuple[CommentView, ...]  # the oldest first
    has_more_replies: bool


class ThreadPage(NamedTuple):
    threads: tuple[Thread, ...]
    after: int | None  # id of the last comment passed; None at the end


def threads_page(
    rows: Reader,
    post_id: int,
    viewer: int,
    after: int | None,
    limit: int,
    avatar_url: AvatarUrl,
    find_user: FindUser = no_user,
) -> ThreadPage:
    """Return the post's comments, newest first, each with its first replies. Raises Refused `not_found`."""
    author = require_visible_post(rows, post_id, viewer).author
    entries = _first_entries(rows, post_id, viewer, author, after)
    page, last = visible_entries(rows, viewer, entries, limit, _BELOW, author)
    replies = {place: _replies(rows, post_id, place, 0, REPLIES_SHOWN + 1) for place, _, _ in page}
    writers = {user for _, user, _ in page} | {user for thread in replies.values() for _, user, _ in thread}
    known = visible_users(rows, viewer, writers, author)
    users = short_users(rows, known, avatar_url)
    threads = []
    for place, user, comment in page:
        below = replies[place]
        shown = [
            comment_view(reply, post_id, answer, users[by], place)
            for reply, by, answer in below[:REPLIES_SHOWN]
            if by in users
        ]
        view, *shown = with_marks(
            rows, [comment_view(place, post_id, comment, users[user]), *shown], viewer, find_user
        )
        threads.append(Thread(view, tuple(shown), len(below) > REPLIES_SHOWN))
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
) -> CommentPage:
    """Return the replies below a comment, the oldest first. Raises Refused `not_found`."""
    author = require_visible_post(rows, post_id, viewer).author
    page, last = visible_entries(
        rows, viewer, _all_replies(rows, post_id, first, after or 0), limit, author=author
    )
    users = short_users(rows, [user for _, user, _ in page], avatar_url)
    views = [comment_view(place, post_id, comment, users[user], first) for place, user, comment in page]
    return CommentPage(tuple(with_marks(rows, views, viewer, find_user)), last)


def first_comment(
    rows: Reader,
    post_id: int,
    comment_id: int,
    viewer: int,
    avatar_url: AvatarUrl,
    find_user: FindUser = no_user,
) -> CommentView | None:
    """Return the comment above the replies, if it still exists and the viewer may see it."""
    comment = COMMENTS.get(rows, CommentKey(post_id, comment_id))
    author = require_visible_post(rows, post_id, viewer).author
    if comment is None or not visible_users(rows, viewer, {comment.author}, author):
        return None
    user = short_users(rows, [comment.author], avatar_url)[comment.author]
    return with_marks(rows, [comment_view(comment_id, post_id, comment, user)], viewer, find_user)[0]


def _first_entries(
    rows: Reader, post_id: int, viewer: int, author: int, after: int | None
) -> Iterator[Entry]:
    """Yield all comments. Those that are shown below another one have the author `_BELOW`."""
    beyond = None if after is None else CommentKey(post_id, after)
    scan = COMMENTS.scan(rows, post_id, beyond=beyond)
    while batch := [(key.comment, comment.author, comment) for key, comment in islice(scan, LIMIT_MAX)]:
        firsts = first_comments(rows, post_id, [place for place, _, _ in batch])
        above = COMMENTS.get_many(rows, [CommentKey(post_id, first) for first in set(firsts.values())])
        known = (
            visible_users(rows, viewer, {parent.author for parent in above.values()}, author)
            if above
            else set()
        )
        shown = {key.comment for key, parent in above.items() if parent.author in known}
        for place, user, comment in batch:
            yield place, _BELOW if firsts.get(place) in shown else user, comment


def _replies(rows: Reader, post_id: int, first: int, after: int, limit: int) -> list[Entry]:
    scan = REPLIES.scan(rows, post_id, first, beyond=ReplyKey(post_id, first, after))
    keys = [CommentKey(post_id, key.comment) for key, _ in islice(scan, limit)]
    stored = COMMENTS.get_many(rows, keys)  # without those that moderators hide
    return [(key.comment, stored[key].author, stored[key]) for key in keys if key in stored]


def _all_replies(rows: Reader, post_id: int, first: int, after: int) -> Iterator[Entry]:
    scan = REPLIES.scan(rows, post_id, first, beyond=ReplyKey(post_id, first, after))
    while keys := [CommentKey(post_id, key.comment) for key, _ in islice(scan, LIMIT_MAX)]:
        stored = COMMENTS.get_many(rows, keys)
        yield from ((key.comment, stored[key].author, stored[key]) for key in keys if key in stored)
