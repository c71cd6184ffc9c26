"""Connects a group with the partitions of its albums and events: they get its roll, and it lists them."""

from collections.abc import Callable
from typing import Any, Final, Literal

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.member_groups.rows import (
    GROUP_ALBUMS,
    GROUP_EVENTS,
    GROUP_SEASONS,
    MEMBER_GROUPS,
    ROLL_PARTS,
    ROLLS,
    GroupAlbumKey,
    GroupEventKey,
    GroupSeasonKey,
    MemberGroup,
    MemberGroupKey,
    RollKey,
    find_group,
    is_member,
    member_ids,
    require_group,
)
from node.social.audiences import group_of
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import PRESENT, Table

ROLLS_MAX: Final = 512  # of a group, so that one apply can send to all; a site usually has 256 partitions
ARCHIVED: Final = "the group is archived, so it takes no new members, albums or events"
NOT_A_MEMBER: Final = "only members of a group can share albums and events with it"

SharedKind = Literal["album", "event", "season"]
_LISTS: Final[
    dict[SharedKind, tuple[Table[Any, Any], type[GroupAlbumKey | GroupEventKey | GroupSeasonKey]]]
] = {
    "album": (GROUP_ALBUMS, GroupAlbumKey),
    "event": (GROUP_EVENTS, GroupEventKey),
    "season": (GROUP_SEASONS, GroupSeasonKey),
}


class SendRoll(msgspec.Struct, array_like=True, frozen=True, tag=2858):
    """Precedes giving an album or event to a group. Refused `not_found`, `forbidden`, `conflict`."""

    user: int
    group: int


class SendRollTo(SendRoll, frozen=True, tag=3083):
    """The same for an album or event that was handed over, and is in another partition than the user."""

    partition: int


class LeftGroup(msgspec.Struct, array_like=True, frozen=True, tag=3083):
    """Work of `albums/`: stop the guest links to these users' albums for the group, below `after`."""

    group: int
    users: tuple[int, ...]
    after: int = 0


class RollChanged(msgspec.Struct, array_like=True, frozen=True, tag=2853):
    """Sent to the partitions that keep the group's roll."""

    group: int
    joined: tuple[int, ...] = ()
    left: tuple[int, ...] = ()
    is_deleted: bool = False


class SharedWithGroup(msgspec.Struct, array_like=True, frozen=True, tag=2854):
    """Sent to the site's partition. Its lists only name candidates: readers check each one."""

    kind: SharedKind
    id: int
    before: int  # a group; 0: none
    after: int


def require_not_archived(group: MemberGroup) -> None:
    if group.is_archived:
        raise Refused("conflict", ARCHIVED)


def _require_member(apply: Apply, group_id: int, user: int) -> None:
    if not is_member(apply, group_id, user):
        raise Refused("forbidden", NOT_A_MEMBER)


def send_roll(apply: Apply, command: SendRoll) -> None:
    group_id = command.group
    home = command.partition if isinstance(command, SendRollTo) else partition_of(command.user)
    group = require_group(apply, group_id)
    _require_member(apply, group_id, command.user)
    require_not_archived(group)
    if home in group.rolls:
        apply.send(home, encode(RollChanged(group_id)))  # once this arrives, all earlier changes have
    elif len(group.rolls) >= ROLLS_MAX:
        raise Refused("conflict", "too many people share albums and events with this group")
    elif home != SITE_PARTITION:
        MEMBER_GROUPS.put(apply, MemberGroupKey(group_id), replace(group, rolls=(*group.rolls, home)))
        apply.send(home, encode(RollChanged(group_id, joined=tuple(member_ids(apply, group_id)))))


def update_rolls(apply: Apply, group: MemberGroup, change: RollChanged) -> None:
    for partition in group.rolls:
        apply.send(partition, encode(change))
    _note_leavers(apply, change)


def _note_leavers(apply: Apply, change: RollChanged) -> None:
    if change.left and apply.level >= Level.VERSION_1_3:
        apply.add_work(encode(LeftGroup(change.group, change.left)))


def roll_changed(apply: Apply, _: int, change: RollChanged) -> None:
    joined: dict[int, set[int]] = {user % ROLL_PARTS: set() for user in (*change.joined, *change.left)}
    for user in change.joined:
        joined[user % ROLL_PARTS].add(user)
    for part in range(ROLL_PARTS) if change.is_deleted else joined:
        key = RollKey(apply.partition, change.group, part)
        users = {*(ROLLS.get(apply, key) or ()), *joined.get(part, ())} - {*change.left}
        if users and not change.is_deleted:
            ROLLS.put(apply, key, tuple(sorted(users)))
        else:
            ROLLS.delete(apply, key)
    _note_leavers(apply, change)


def note_audience(
    apply: Apply, kind: SharedKind, shared_id: int, owner: int, before: str, after: str
) -> None:
    """Move an album or event to the group of its new audience, if any. Raises Refused `forbidden`."""
    old_group, new_group = group_of(before), group_of(after)
    if old_group != new_group:
        if new_group:
            _require_member(apply, new_group, owner)
        apply.send(SITE_PARTITION, encode(SharedWithGroup(kind, shared_id, old_group, new_group)))


def shared_with_group(apply: Apply, _: int, message: SharedWithGroup) -> None:
    table, key = _LISTS[message.kind]
    if message.before:
        table.delete(apply, key(message.before, message.id))
    if find_group(apply, message.after):
        table.put(apply, key(message.after, message.id), PRESENT)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {SendRoll: send_roll, SendRollTo: send_roll}
MESSAGES: Final[dict[type, Callable[..., Any]]] = {
    RollChanged: roll_changed,
    SharedWithGroup: shared_with_group,
}
