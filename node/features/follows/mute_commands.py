"""Muted people: the viewer sees nothing of them in feeds, notifications and suggestions, and they never learn
it. `visibility.muted` has the rule.

The partition of a muted account has a row for each mute, which nobody sees. With it, the deletion of the
account ends the mutes.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import CountsKey, MutedByKey, MuteKey
from node.social.records import COUNTS, MUTED_BY, MUTES, NO_COUNTS_MORE, Edge
from node.social.state_machine import encode
from node.social.visibility import require_active_user
from storage.ids import partition_of
from storage.rows import PRESENT, Reader

MUTES_MAX: Final = 1000  # by a user: a page of the list reads all of them


class _Record(msgspec.Struct, array_like=True, frozen=True):
    pass


class MuteUser(_Record, frozen=True, tag=702):
    """Sent to the user's partition, after the caller checked that the user `other` exists. Returns None.
    Refused `invalid_field`, `unauthenticated`, `conflict`."""

    user: int
    other: int


class UnmuteUser(_Record, frozen=True, tag=703):
    """Returns None, also if the other is not muted."""

    user: int
    other: int


class Muted(_Record, frozen=True, tag=700):
    user: int  # who is muted
    by: int


class Unmuted(_Record, frozen=True, tag=701):
    user: int
    by: int


class MuteGone(_Record, frozen=True, tag=702):
    """The muted account was deleted."""

    user: int
    other: int


def mute_user(apply: Apply, command: MuteUser) -> None:
    user, other = command.user, command.other
    if user == other:
        raise Refused("invalid_field", "one cannot mute oneself")
    require_active_user(apply, user)
    if MUTES.has(apply, MuteKey(user, other)):
        return
    if _count(apply, user, 1) > MUTES_MAX:
        raise Refused("conflict", f"you muted {MUTES_MAX} people: unmute some first")
    MUTES.put(apply, MuteKey(user, other), Edge(apply.mint(), apply.now))
    apply.send(partition_of(other), encode(Muted(other, user)))


def unmute_user(apply: Apply, command: UnmuteUser) -> None:
    user, other = command.user, command.other
    if _forget(apply, user, other):
        apply.send(partition_of(other), encode(Unmuted(other, user)))


def muted(apply: Apply, _: int, message: Muted) -> None:
    if COUNTS.has(apply, CountsKey(message.user)):
        MUTED_BY.put(apply, MutedByKey(message.user, message.by), PRESENT)
    else:
        apply.send(partition_of(message.by), encode(MuteGone(message.by, message.user)))


def unmuted(apply: Apply, _: int, message: Unmuted) -> None:
    key = MutedByKey(message.user, message.by)
    if MUTED_BY.has(apply, key):
        MUTED_BY.delete(apply, key)


def mute_gone(apply: Apply, _: int, message: MuteGone) -> None:
    _forget(apply, message.user, message.other)


def _forget(apply: Apply, user: int, other: int) -> bool:
    key = MuteKey(user, other)
    if not MUTES.has(apply, key):
        return False
    MUTES.delete(apply, key)
    _count(apply, user, -1)
    return True


def _count(apply: Apply, user: int, change: int) -> int:
    """Count the user's mutes. Returns their number."""
    counts = COUNTS.get(apply, CountsKey(user))
    if counts is None:  # without counts the account is being deleted
        return 0
    before = counts.more or NO_COUNTS_MORE
    after = msgspec.structs.replace(before, mutes=before.mutes + change)
    changed = msgspec.structs.replace(counts, more=None if after == NO_COUNTS_MORE else after)
    COUNTS.put(apply, CountsKey(user), changed)
    return after.mutes


def mutes(rows: Reader, user: int) -> list[tuple[int, int]]:
    """Return pairs (version, muted user), newest first. Only for the user."""
    return sorted([(edge.version, key.other) for key, edge in MUTES.scan(rows, user)], reverse=True)


# --- the end of an account -----------------------------------------------------------------------------
def delete_mutes_piece(apply: Apply, user: int, limit: int) -> bool:
    """Delete up to `limit` mutes by or of a deleted account; True when none is left."""
    own = [key for key, _ in islice(MUTES.scan(apply, user), limit)]
    for key in own:
        MUTES.delete(apply, key)
        apply.send(partition_of(key.other), encode(Unmuted(key.other, user)))
    mirrors = [key for key, _ in islice(MUTED_BY.scan(apply, user), limit - len(own))]
    for mirror in mirrors:
        MUTED_BY.delete(apply, mirror)
        apply.send(partition_of(mirror.viewer), encode(MuteGone(mirror.viewer, user)))
    return len(own) + len(mirrors) < limit


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {MuteUser: mute_user, UnmuteUser: unmute_user}
MESSAGES: Final[_Functions] = {Muted: muted, Unmuted: unmuted, MuteGone: mute_gone}
