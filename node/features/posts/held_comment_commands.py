"""Comments that moderators hid or removed, kept so that the decision can be undone.

A held comment is in a table of its own, so no list contains it. Its post and its author keep their records of
it, so it is deleted with either of them (`comment_commands.py`).
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.posts.comment_commands import delete_and_notify, drop_held
from node.social import changes, mentions
from node.social.keys import CommentKey, CommentPostKey, HeldCommentKey, PostKey
from node.social.post_states import is_deleted
from node.social.records import COMMENT_POSTS, COMMENTS, HELD_COMMENTS, POSTS, HeldComment
from node.social.state_machine import encode
from storage.ids import partition_of

TEXT_KEPT: Final = 200  # characters that the notice to the author contains
DELETED: Final = "delete"  # in place of a reason: the comment is not kept


class HoldComment(msgspec.Struct, array_like=True, frozen=True, tag=310):
    """Sent to the comment's partition."""

    comment: int
    author: int
    decision: int  # 0: another one was undone
    why: str  # as in `PostMore.hidden`, or DELETED


class CommentHeld(msgspec.Struct, array_like=True, frozen=True, tag=311):
    """Sent to the partition of the author, for the notice about the decision. Also sent for a topic that was
    deleted."""

    author: int
    decision: int
    comment: int  # or the topic
    text: str  # or its name
    before: str  # why it was held already; empty: it was not


class ShowComment(msgspec.Struct, array_like=True, frozen=True, tag=312):
    """Shows a held comment again; with `why`, only one that is held for this reason."""

    comment: int
    author: int  # 0: whoever it is
    why: str


class DropComment(msgspec.Struct, array_like=True, frozen=True, tag=313):
    """Deletes a held comment for good."""

    comment: int
    author: int


def hold_comment(apply: Apply, _: int, message: HoldComment) -> None:
    of = COMMENT_POSTS.get(apply, CommentPostKey(message.comment))
    post = POSTS.get(apply, PostKey(of.post)) if of else None
    if of is None or post is None or is_deleted(post):
        return
    key, held_key = CommentKey(of.post, message.comment), HeldCommentKey(of.post, message.comment)
    comment, held = COMMENTS.get(apply, key), HELD_COMMENTS.get(apply, held_key)
    stored = comment or (held.comment if held else None)
    if stored is None or stored.author != message.author:
        return
    if message.why != DELETED:
        HELD_COMMENTS.put(apply, held_key, HeldComment(stored, message.why))
        if comment is not None:
            COMMENTS.delete(apply, key)
            POSTS.put(apply, PostKey(of.post), msgspec.structs.replace(post, comments=post.comments - 1))
            gone = changes.CommentWithdrawn(post.author, of.post, message.comment, comment.author)
            changes.announce(apply, gone)
    elif comment is not None:
        delete_and_notify(apply, of.post, post, message.comment, comment)
    else:
        drop_held(apply, of.post, post.author, message.comment, stored)
    text, before = stored.text[:TEXT_KEPT], held.why if held else ""
    kept = CommentHeld(stored.author, message.decision, message.comment, text, before)
    apply.send(partition_of(stored.author), encode(kept))


def show_comment(apply: Apply, _: int, message: ShowComment) -> None:
    of = COMMENT_POSTS.get(apply, CommentPostKey(message.comment))
    post = POSTS.get(apply, PostKey(of.post)) if of else None
    held = HELD_COMMENTS.get(apply, HeldCommentKey(of.post, message.comment)) if of else None
    if of is None or post is None or is_deleted(post) or held is None:
        return
    if message.author not in (0, held.comment.author):
        return
    if message.why in ("", held.why):
        HELD_COMMENTS.delete(apply, HeldCommentKey(of.post, message.comment))
        COMMENTS.put(apply, CommentKey(of.post, message.comment), held.comment)
        POSTS.put(apply, PostKey(of.post), msgspec.structs.replace(post, comments=post.comments + 1))
        shown = changes.Commented(post.author, of.post, message.comment, held.comment.author)
        changes.announce(apply, shown)
        mentions.notify_about_comment(apply, of.post, post.author, message.comment, held.comment.author)


def drop_comment(apply: Apply, _: int, message: DropComment) -> None:
    of = COMMENT_POSTS.get(apply, CommentPostKey(message.comment))
    held = HELD_COMMENTS.get(apply, HeldCommentKey(of.post, message.comment)) if of else None
    if of is not None and held is not None and held.comment.author == message.author:
        post = POSTS.get(apply, PostKey(of.post))
        drop_held(apply, of.post, post.author if post else 0, message.comment, held.comment)


_Functions = dict[type, Callable[..., Any]]
MESSAGES: Final[_Functions] = {
    HoldComment: hold_comment,
    ShowComment: show_comment,
    DropComment: drop_comment,
}
