"""Removals of posts and comments by admins.

A removal deletes the same rows as a deletion by the author. It also writes a row to the author's partition,
with the beginning of the text, the time and the reason. Only the author can read it. As for all admin
commands, the caller checks the admin's rights before it proposes the command.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.posts.commands import begin_deletion
from node.features.posts.comment_commands import delete_and_notify
from node.social import changes
from node.social.keys import USER_ROWS, CommentKey, CommentPostKey, CountsKey, PostKey
from node.social.media import check_text
from node.social.post_states import is_deleted
from node.social.records import COMMENT_POSTS, COMMENTS, COUNTS, POSTS
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.keys import Descending, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

REASON_MAX: Final = 1000  # characters
TEXT_KEPT: Final = 200  # characters of the caption or comment, so that its author recognises it
REMOVALS_MAX: Final = 100  # stored per author; the oldest are deleted

POST: Final = "post"
COMMENT: Final = "comment"


class RemovalKey(Key, kind=0x38, family=USER_ROWS):
    """An author's posts and comments that admins removed, newest first."""

    author: Id
    removal: Descending


class Removal(msgspec.Struct, array_like=True, frozen=True):
    """A post or comment that an admin removed, as shown to its author."""

    kind: str  # "post" | "comment"
    subject: int  # the id of what was removed
    post: int  # the post itself, or the one that was commented on
    text: str  # the beginning of its caption or text
    reason: str
    by: int  # the admin; 0: the operator, on the node's own machine
    at_ms: int


REMOVALS: Final = Table(RemovalKey, Codec(Removal))


class RemovePost(msgspec.Struct, array_like=True, frozen=True, tag=200):
    """Sent to the post's partition. Refused `not_found`, `invalid_field`."""

    by: int  # the admin; 0: the operator
    post: int
    reason: str


class RemoveComment(msgspec.Struct, array_like=True, frozen=True, tag=201):
    """Sent to the comment's partition. Refused `not_found`, `invalid_field`."""

    by: int
    comment: int
    reason: str


class CommentRemoved(msgspec.Struct, array_like=True, frozen=True, tag=200):
    """Sent to the partition of the comment's author."""

    author: int
    removal: Removal


def check_reason(reason: str) -> None:
    """Raises Refused `invalid_field`."""
    if not reason.strip():
        raise Refused("invalid_field", "reason: empty; its author reads it")
    check_text("reason", reason, REASON_MAX)


def remove_post(apply: Apply, command: RemovePost) -> None:
    check_reason(command.reason)
    post = POSTS.get(apply, PostKey(command.post))
    if post is None or is_deleted(post):
        raise Refused("not_found", f"there is no post {command.post}")
    begin_deletion(apply, command.post, post)
    text = post.caption[:TEXT_KEPT]
    removal = Removal(POST, command.post, command.post, text, command.reason, command.by, apply.now)
    _keep(apply, post.author, removal)


def remove_comment(apply: Apply, command: RemoveComment) -> None:
    check_reason(command.reason)
    of = COMMENT_POSTS.get(apply, CommentPostKey(command.comment))
    post = POSTS.get(apply, PostKey(of.post)) if of else None
    comment = COMMENTS.get(apply, CommentKey(of.post, command.comment)) if of else None
    if of is None or post is None or is_deleted(post) or comment is None:
        raise Refused("not_found", f"there is no comment {command.comment}")
    delete_and_notify(apply, of.post, post, command.comment, comment)
    text = comment.text[:TEXT_KEPT]
    removal = Removal(COMMENT, command.comment, of.post, text, command.reason, command.by, apply.now)
    apply.send(partition_of(comment.author), encode(CommentRemoved(comment.author, removal)))


def comment_removed(apply: Apply, _: int, message: CommentRemoved) -> None:
    if COUNTS.has(apply, CountsKey(message.author)):  # otherwise the author was deleted
        _keep(apply, message.author, message.removal)


def _keep(apply: Apply, author: int, removal: Removal) -> None:
    kept = [key for key, _ in REMOVALS.scan(apply, author)]
    for key in kept[REMOVALS_MAX - 1 :]:
        REMOVALS.delete(apply, key)
    place = apply.mint()
    REMOVALS.put(apply, RemovalKey(author, place), removal)
    changes.announce(apply, changes.Notified(author, place))


def clear(apply: Apply, author: int) -> None:
    """Delete the removals of a deleted account."""
    for key in [key for key, _ in REMOVALS.scan(apply, author)]:
        REMOVALS.delete(apply, key)


def removal_of(rows: Reader, author: int, subject: int) -> Removal | None:
    """Return the removal of the author's post or comment, if an admin removed it. NOBODY has none."""
    for _, removal in islice(REMOVALS.scan(rows, author), REMOVALS_MAX):
        if removal.subject == subject:
            return removal
    return None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {RemovePost: remove_post, RemoveComment: remove_comment}
MESSAGES: Final[_Functions] = {CommentRemoved: comment_removed}
