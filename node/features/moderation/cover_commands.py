"""Covers the photos of comments and messages that moderators mark as sensitive. Only from level 12 on."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.posts.comment_mark_rows import comment_marks
from node.social import changes
from node.social.conversation_rows import (
    COVERED_MESSAGES,
    DELETED,
    MESSAGES_SENT,
    CoveredMessageKey,
    MessageKey,
    find_reported,
)
from node.social.feature_levels import Level
from node.social.findings import COMMENT, MESSAGE
from node.social.keys import CommentKey, CommentPostKey, HeldCommentKey
from node.social.mark_rows import COMMENT_MARKS, CommentMarksKey
from node.social.records import COMMENT_POSTS, COMMENTS, HELD_COMMENTS
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import PRESENT


class CoverReply(msgspec.Struct, array_like=True, frozen=True, tag=2803):
    """Sent to the partition of a comment or a message."""

    kind: str  # "comment" | "message"
    item: int
    author: int
    is_covered: bool


def send_cover(apply: Apply, kind: str, item: int, author: int, *, is_covered: bool) -> None:
    """Does nothing for other kinds of items."""
    if kind in (COMMENT, MESSAGE) and apply.level >= Level.VERSION_1_2:
        apply.send(partition_of(item), encode(CoverReply(kind, item, author, is_covered)))


def cover_reply(apply: Apply, _: int, cover: CoverReply) -> None:
    (_cover_comment if cover.kind == COMMENT else _cover_message)(apply, cover)


def _cover_comment(apply: Apply, cover: CoverReply) -> None:
    of = COMMENT_POSTS.get(apply, CommentPostKey(cover.item))
    if of is None:
        return
    held = HELD_COMMENTS.get(apply, HeldCommentKey(of.post, cover.item))
    comment = held.comment if held else COMMENTS.get(apply, CommentKey(of.post, cover.item))
    marks = comment_marks(apply, of.post, cover.item)
    if comment is not None and comment.author == cover.author and marks.is_covered != cover.is_covered:
        after = msgspec.structs.replace(marks, is_covered=cover.is_covered)
        COMMENT_MARKS.put(apply, CommentMarksKey(of.post, cover.item), after)


def _cover_message(apply: Apply, cover: CoverReply) -> None:
    reported = find_reported(apply, cover.item)
    stored = MESSAGES_SENT.get(apply, MessageKey(reported.conversation, cover.item)) if reported else None
    if reported is None or stored is None or stored.gone == DELETED or stored.sender != cover.author:
        return
    key = CoveredMessageKey(reported.conversation, cover.item)
    if cover.is_covered:
        COVERED_MESSAGES.put(apply, key, PRESENT)
    elif COVERED_MESSAGES.has(apply, key):
        COVERED_MESSAGES.delete(apply, key)
    changes.announce_to_some_members(apply, changes.MessageChanged(reported.conversation, cover.item))


MESSAGES: Final[dict[type, Callable[..., Any]]] = {CoverReply: cover_reply}
