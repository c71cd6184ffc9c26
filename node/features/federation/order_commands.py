"""Decides whether a remote follow, like, repost, block or edit, or its `Undo`, is its sender's latest action.

Activities overtake each other and come twice, and few have a date. So the sender's partition remembers their
ids, which of them were undone, and the latest one for each target. An `Undo` of an unknown id always counts,
because Pixelfed's names an id that it never sent. An undone activity without a date counts when it comes
again, because Pixelfed gives each follow of one account the same id.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.federation.rows import KNOWN, Known, KnownKey
from node.features.posts.like_commands import TakeBackLike, Unliked, take_back_like
from node.social.feature_levels import Level
from node.social.keys import LikeKey
from node.social.records import LIKES
from node.social.state_machine import encode
from node.social.validation import DAY_MS
from storage.ids import partition_of
from storage.keys import U16, U64, Key, Text
from storage.records import Codec
from storage.rows import Table

EDIT: Final = "edit"  # a kind of action, besides those of `rows.py`
UNDONE: Final = "undone "  # precedes the kind in the row of an id
OVERTAKEN_MS: Final = 3 * DAY_MS  # for so long, servers repeat an activity that has not arrived
# One that has arrived comes again only if our answer was lost. Later, its id may be in use for a new action.
REPEATED_MS: Final = 3_600_000
FORGOTTEN_AT_ONCE_MAX: Final = 500


class LatestActionKey(Key, kind=0x5B):
    partition: U16
    sender: U64
    target: U64
    action: Text  # the kind


class LatestAction(msgspec.Struct, array_like=True, frozen=True):
    digest: bytes  # of the latest activity that was no `Undo`
    published_ms: int  # the latest date that the sender has named
    at_ms: int


LATEST_ACTIONS: Final = Table(LatestActionKey, Codec(LatestAction))
_NO_ACTION: Final = LatestAction(b"", 0, 0)


class NoteAction(msgspec.Struct, array_like=True, frozen=True, tag=2320):
    """Sent to the sender's partition. Returns whether the action must be carried out."""

    sender: int
    kind: str
    target: int  # 0 if an `Undo` names nothing that is known
    digest: bytes  # of sender and id, for an `Undo` of the undone id; empty without an id
    published_ms: int  # 0 if unknown
    is_undo: bool = False


class ForgetActions(msgspec.Struct, array_like=True, frozen=True, tag=2321):
    actions: tuple[tuple[int, int, str], ...]  # sender, target and kind
    before_ms: int


class EndLike(msgspec.Struct, array_like=True, frozen=True, tag=2326):
    """Unlike `Unlike`, this also works while the post is hidden from the sender, who will not repeat it."""

    sender: int
    post: int


def note_action(apply: Apply, action: NoteAction) -> bool:
    key = LatestActionKey(apply.partition, action.sender, action.target, action.kind)
    latest = LATEST_ACTIONS.get(apply, key) or _NO_ACTION
    before = KNOWN.get(apply, KnownKey(apply.partition, action.digest)) if action.digest else None
    is_latest = _is_latest(apply, action, before, latest)
    if action.is_undo:
        kind = before.kind.removeprefix(UNDONE) if before else action.kind
        after = Known(UNDONE + kind, action.sender, apply.now, before.items if before else ())
    elif before is not None and before.items and not is_latest:
        after = before
    else:
        kind = UNDONE + action.kind if before and not is_latest else action.kind
        after = Known(kind, action.sender, apply.now, ((action.target, 0),))
    if action.digest:
        KNOWN.put(apply, KnownKey(apply.partition, action.digest), after)
    if action.target and (is_latest or action.published_ms > latest.published_ms):
        digest = action.digest if is_latest and not action.is_undo else latest.digest
        published_ms = max(latest.published_ms, min(action.published_ms, apply.now + DAY_MS))
        LATEST_ACTIONS.put(apply, key, LatestAction(digest, published_ms, apply.now))
    return is_latest


def _is_latest(apply: Apply, action: NoteAction, before: Known | None, latest: LatestAction) -> bool:
    """`before` is the row of the activity's id. It has items once that activity has arrived."""
    if 0 < action.published_ms < latest.published_ms:
        return False
    if before is None:
        return True
    if not before.items:
        return action.is_undo or before.at_ms + OVERTAKEN_MS <= apply.now
    if not action.is_undo and action.published_ms > latest.published_ms:
        return True  # its id is used again
    if latest.digest not in (b"", action.digest):
        return False
    if not action.published_ms and apply.level >= Level.VERSION_1_4:
        return True
    return action.is_undo or not before.kind.startswith(UNDONE) or before.at_ms + REPEATED_MS <= apply.now


def end_like(apply: Apply, command: EndLike) -> None:
    sender, post = command.sender, command.post
    if like := LIKES.get(apply, LikeKey(post, sender)):
        take_back_like(apply, apply.partition, TakeBackLike(post, sender, like.version))
        apply.send(partition_of(sender), encode(Unliked(sender, post, like.version)))


def forget_actions(apply: Apply, command: ForgetActions) -> None:
    for action in command.actions[:FORGOTTEN_AT_ONCE_MAX]:
        key = LatestActionKey(apply.partition, *action)
        if (latest := LATEST_ACTIONS.get(apply, key)) and latest.at_ms < command.before_ms:
            LATEST_ACTIONS.delete(apply, key)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    NoteAction: note_action,
    EndLike: end_like,
    ForgetActions: forget_actions,
}
