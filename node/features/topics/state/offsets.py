"""Groups that read topics together, and the offsets up to which they are done.

Consumer groups, work queues and Kafka's groups have the same rows, so all of them can be listed, reset and
deleted alike. They belong to an account, and live in its partition. So a signed-in client gets their present
state on every node.

Each kind of group decides in a module of its own who is a member. The module adds its rules to KINDS, and
stores what it needs in rows of the family GROUP_ROWS, which are deleted with the group:

    group = make_group(apply, owner, "kafka", topic=0, topic_name="", name="billing")
    KINDS["kafka"] = GroupKind(check, sweep)      # `check` refuses commits from an old epoch

Invariant: a partition of a topic has one offset per group, and no clock decides who may change it.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from itertools import islice
from typing import Any, Final, NamedTuple

import msgspec
from blake3 import blake3

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.state_machine import encode
from node.social.visibility import require_active_user
from storage.ids import partition_of
from storage.keys import U16, U64, Id, Key, Text, after
from storage.records import Codec
from storage.rows import PRESENT, Present, Reader, Table

GROUP_ROWS: Final = 0xE2  # rows of a group: partition | 0xE2 | group | kind | …
GROUPS_MAX: Final = 200  # of an account
NAME_BYTES_MAX: Final = 255  # of a group's name; Kafka's clients use up to 249
OFFSETS_MAX: Final = 500  # in one command
NOTE_MAX: Final = 1000  # characters that a client stores with an offset
UNUSED_MS: Final = 30 * 24 * 3600 * 1000  # a group that nobody uses is deleted after this time
SWEPT_MAX: Final = 20  # groups per command
ENDED_MAX: Final = 150  # groups that one message deletes; each changes five rows
SWEEP_ROWS_MAX: Final = 250  # changed rows of a group from which all members have gone
DELETED_PER_PIECE: Final = 500  # rows
_NAME: Final = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9._-]{0,119}")  # those of Kafka's groups are free
_BUILT_IN: Final = 1 << 63  # ids have this bit only after 2058


# --- keys ----------------------------------------------------------------------------------------------
class GroupKey(Key, kind=0x01, family=GROUP_ROWS):
    group: Id


class OffsetKey(Key, kind=0x02, family=GROUP_ROWS):
    group: Id
    topic: U64
    log: U16  # its number within the topic


class GroupNameKey(Key, kind=0xE9):
    """Lives in the partition of the owner, like the group."""

    owner: Id
    topic: U64  # 0: the group reads several topics, as Kafka's do
    name: Text


class TopicGroupKey(Key, kind=0xEA):
    """The groups in this partition that read a topic."""

    partition: U16
    topic: U64
    group: U64


class GroupDueKey(Key, kind=0xEB):
    """When to look whether members of a group have gone, or all of them."""

    partition: U16
    at_ms: U64
    group: U64


# --- records -------------------------------------------------------------------------------------------
class Group(msgspec.Struct, array_like=True, frozen=True):
    owner: int
    kind: str  # one of KINDS
    topic: int  # 0: several
    topic_name: str
    name: str
    created_ms: int
    due_ms: int  # of its GroupDueKey


class Offset(msgspec.Struct, array_like=True, frozen=True):
    next: int  # the group is done with all records before this offset
    at_ms: int  # when it was committed
    note: str  # what a client stored with it


GROUPS: Final = Table(GroupKey, Codec(Group))
OFFSETS: Final = Table(OffsetKey, Codec(Offset))
GROUP_NAMES: Final = Table(GroupNameKey, Codec(int))
TOPIC_GROUPS: Final = Table(TopicGroupKey, Codec(Present))
GROUPS_DUE: Final = Table(GroupDueKey, Codec(Present))


# --- commands, all for the partition of the group --------------------------------------------------------
class LogOffset(msgspec.Struct, array_like=True, frozen=True):
    topic: int
    log: int
    next: int  # the offset after the last record that is done
    note: str = ""


class CommitOffsets(msgspec.Struct, array_like=True, frozen=True, tag=925):
    """Commits all offsets or none. Refused `unauthenticated`, `not_found`, `invalid_field`, and `conflict` if
    the member does not have these partitions, or has got them after `epoch`."""

    user: int
    group: int
    member: str
    epoch: int
    offsets: tuple[LogOffset, ...]


class ResetGroup(msgspec.Struct, array_like=True, frozen=True, tag=926):
    """Replaces a group that reads one topic by a new one, which begins at other offsets. So nothing from
    before can change it: members have to join again. Returns the new id. Refused as CommitOffsets."""

    user: int
    group: int
    offsets: tuple[LogOffset, ...]


class DeleteGroup(msgspec.Struct, array_like=True, frozen=True, tag=927):
    user: int
    group: int


class SweepGroups(msgspec.Struct, array_like=True, frozen=True, tag=928):
    """Removes members whose lease has ended, and groups that nobody uses. Returns how many groups it looked
    at. Proposed by the leader of the partition (`node/features/topics/group_sweeper.py`).

    While there was no leader, nobody could renew a lease. So each lasts for its full time after
    `led_since_ms`, since when the present leader leads.
    """

    led_since_ms: int


class ForgetGroup(msgspec.Struct, array_like=True, frozen=True, tag=925):
    """Work: delete the remaining rows of a group."""

    group: int


class ForgetGroups(msgspec.Struct, array_like=True, frozen=True, tag=926):
    """Work: delete all groups of an account."""

    owner: int


# --- kinds of groups -------------------------------------------------------------------------------------
class GroupKind(NamedTuple):
    """What a kind of group decides itself."""

    # Raises Refused unless the member may commit these offsets in this epoch.
    check: Callable[[Apply, CommitOffsets], None]
    # Removes members that have gone. Takes the group and `led_since_ms`. Returns when to look again, or None
    # if there are no members.
    sweep: Callable[[Apply, int, int], int | None]
    # Whether a commit may name an earlier offset. Otherwise it is ignored, because it was delayed.
    goes_back: bool = False


KINDS: Final[dict[str, GroupKind]] = {}  # by `Group.kind`; each module adds its own


# --- groups ----------------------------------------------------------------------------------------------
def make_group(apply: Apply, owner: int, kind: str, *, topic: int, topic_name: str, name: str) -> int:
    """Create a group in the partition of its owner, and return its id. Raises Refused `unauthenticated`,
    `invalid_field`, `conflict`."""
    require_active_user(apply, owner)
    key = GroupNameKey(owner, topic, name)
    if not name or len(name.encode()) > NAME_BYTES_MAX:
        raise Refused("invalid_field", f"group: want 1 to {NAME_BYTES_MAX} bytes")
    if GROUP_NAMES.has(apply, key):
        raise Refused("conflict", f"there is already a group {name}")
    if sum(1 for _ in GROUP_NAMES.scan(apply, owner)) >= GROUPS_MAX:
        raise Refused("conflict", f"you have {GROUPS_MAX} groups; delete one that you do not need")
    group, due_ms = apply.mint(), apply.now + UNUSED_MS
    GROUP_NAMES.put(apply, key, group)
    GROUPS.put(apply, GroupKey(group), Group(owner, kind, topic, topic_name, name, apply.now, due_ms))
    GROUPS_DUE.put(apply, GroupDueKey(apply.partition, due_ms, group), PRESENT)
    if topic:
        TOPIC_GROUPS.put(apply, TopicGroupKey(apply.partition, topic, group), PRESENT)
    return group


def check_name(name: str) -> None:
    """Check the name that a client of the API gives to a new group. Raises Refused `invalid_field`."""
    if not _NAME.fullmatch(name):
        detail = "group: want 1 to 120 characters of a-z, A-Z, 0-9, '.', '_' and '-'"
        raise Refused("invalid_field", detail)


def own_group(apply: Apply, user: int, group: int) -> Group:
    """Return the group, if it belongs to the user. Raises Refused `unauthenticated`, `not_found`."""
    require_active_user(apply, user)
    row = GROUPS.get(apply, GroupKey(group))
    if row is None or row.owner != user:
        raise Refused("not_found", "this group was deleted or reset; join it again")
    return row


def look_by(apply: Apply, group_id: int, at_ms: int) -> None:
    """Have the group swept at this time, if that is not due earlier."""
    group = GROUPS.get(apply, GroupKey(group_id))
    if group is not None and at_ms < group.due_ms:
        _look_at(apply, group_id, group, at_ms)


def _look_at(apply: Apply, group_id: int, group: Group, at_ms: int) -> None:
    GROUPS_DUE.delete(apply, GroupDueKey(apply.partition, group.due_ms, group_id))
    GROUPS_DUE.put(apply, GroupDueKey(apply.partition, at_ms, group_id), PRESENT)
    GROUPS.put(apply, GroupKey(group_id), msgspec.structs.replace(group, due_ms=at_ms))


def end_group(apply: Apply, group_id: int, group: Group) -> None:
    """Delete a group. Work deletes its other rows."""
    GROUPS.delete(apply, GroupKey(group_id))
    GROUP_NAMES.delete(apply, GroupNameKey(group.owner, group.topic, group.name))
    GROUPS_DUE.delete(apply, GroupDueKey(apply.partition, group.due_ms, group_id))
    if group.topic:
        TOPIC_GROUPS.delete(apply, TopicGroupKey(apply.partition, group.topic, group_id))
    apply.add_work(encode(ForgetGroup(group_id)))


def delete_group(apply: Apply, command: DeleteGroup) -> None:
    end_group(apply, command.group, own_group(apply, command.user, command.group))


def end_groups_of_topic(apply: Apply, topic: int) -> None:
    """Delete the groups in this partition that only read this topic, which was deleted. Others expire, also
    those for which a message has no room."""
    for group_id, group in list(islice(groups_of(apply, apply.partition, topic), ENDED_MAX)):
        if group.topic == topic:
            end_group(apply, group_id, group)


def forget_groups_of(apply: Apply, owner: int) -> None:
    """Delete all groups of an account that is being deleted."""
    if next(GROUP_NAMES.scan(apply, owner), None) is not None:
        apply.add_work(encode(ForgetGroups(owner)))


def forget_groups(apply: Apply, work: ForgetGroups) -> ForgetGroups | None:
    ids = [group for _, group in islice(GROUP_NAMES.scan(apply, work.owner), SWEPT_MAX)]
    for group_id in ids:
        group = GROUPS.get(apply, GroupKey(group_id))
        if group is not None:
            end_group(apply, group_id, group)
    return work if ids else None


def forget_group(apply: Apply, work: ForgetGroup) -> ForgetGroup | None:
    offsets = [key for key, _ in islice(OFFSETS.scan(apply, work.group), DELETED_PER_PIECE)]
    for key in offsets:
        OFFSETS.delete(apply, key)
        listed = TopicGroupKey(apply.partition, key.topic, work.group)
        if TOPIC_GROUPS.has(apply, listed):
            TOPIC_GROUPS.delete(apply, listed)
    every_kind = GroupKey.prefix(work.group)[:-1]
    rest = [key for key, _ in islice(apply.scan(every_kind, after(every_kind)), DELETED_PER_PIECE)]
    for raw in rest:
        apply.delete(raw)
    return work if offsets or rest else None


# --- offsets ---------------------------------------------------------------------------------------------
def commit_offsets(apply: Apply, command: CommitOffsets) -> None:
    if len(command.offsets) > OFFSETS_MAX:
        raise Refused("invalid_field", f"want at most {OFFSETS_MAX} partitions in one commit")
    kind = KINDS[own_group(apply, command.user, command.group).kind]
    kind.check(apply, command)
    for offset in command.offsets:
        put_offset(apply, command.group, offset, goes_back=kind.goes_back)


def put_offset(apply: Apply, group: int, offset: LogOffset, *, goes_back: bool = False) -> None:
    """Store an offset. The caller has checked who may do that."""
    if offset.next < 0 or len(offset.note) > NOTE_MAX:
        raise Refused("invalid_field", f"want offsets from 0 on, with at most {NOTE_MAX} characters of text")
    key = OffsetKey(group, offset.topic, offset.log)
    before = OFFSETS.get(apply, key)
    if before is None:
        listed = TopicGroupKey(apply.partition, offset.topic, group)
        if not TOPIC_GROUPS.has(apply, listed):
            TOPIC_GROUPS.put(apply, listed, PRESENT)
    elif offset.next < before.next and not goes_back:
        return
    OFFSETS.put(apply, key, Offset(offset.next, apply.now, offset.note))


def reset_group(apply: Apply, command: ResetGroup) -> int:
    group = own_group(apply, command.user, command.group)
    if not group.topic:
        raise Refused("conflict", "this group reads several topics; commit other offsets with its own tools")
    end_group(apply, command.group, group)
    new_id = make_group(
        apply, group.owner, group.kind, topic=group.topic, topic_name=group.topic_name, name=group.name
    )
    for offset in command.offsets[:OFFSETS_MAX]:
        put_offset(apply, new_id, offset)
    return new_id


# --- what time changes -----------------------------------------------------------------------------------
def sweep_groups(apply: Apply, command: SweepGroups) -> int:
    scan = islice(GROUPS_DUE.scan(apply, apply.partition), SWEPT_MAX)
    due = [key.group for key, _ in scan if key.at_ms <= apply.now]
    for group_id in due:
        group = GROUPS.get(apply, GroupKey(group_id))
        if group is None or not apply.has_room(SWEEP_ROWS_MAX):
            break
        at_ms = KINDS[group.kind].sweep(apply, group_id, command.led_since_ms)
        if at_ms is None:
            used_ms = max(
                (offset.at_ms for _, offset in OFFSETS.scan(apply, group_id)), default=group.created_ms
            )
            at_ms = used_ms + UNUSED_MS
            if at_ms <= apply.now:
                end_group(apply, group_id, group)
                continue
        _look_at(apply, group_id, group, max(at_ms, apply.now + 1))
    return len(due)


# --- reads -----------------------------------------------------------------------------------------------
def next_due_ms(rows: Reader, partition: int) -> int | None:
    """Return when the next group of this partition has to be swept."""
    first = next(GROUPS_DUE.scan(rows, partition), None)
    return first[0].at_ms if first else None


def find_group(rows: Reader, owner: int, topic: int, name: str) -> tuple[int, Group] | None:
    """Return the group with this name, and its id."""
    group_id = GROUP_NAMES.get(rows, GroupNameKey(owner, topic, name))
    group = GROUPS.get(rows, GroupKey(group_id)) if group_id else None
    return (group_id, group) if group_id and group else None


def groups_of(rows: Reader, partition: int, topic: int) -> Iterator[tuple[int, Group]]:
    """Yield the groups in this partition that read a topic, with their ids."""
    for key, _ in TOPIC_GROUPS.scan(rows, partition, topic):
        group = GROUPS.get(rows, GroupKey(key.group))
        if group is not None:
            yield key.group, group


def offsets_of(rows: Reader, group: int, topic: int) -> Mapping[int, Offset]:
    """By the number of the log. Without an offset, the group begins at the first record."""
    return {key.log: offset for key, offset in OFFSETS.scan(rows, group, topic)}


def built_in_id(name: str) -> int:
    """Return the number that stands for a built-in topic, which has no id, in the rows of groups."""
    return _BUILT_IN | int.from_bytes(blake3(name.encode()).digest(length=8), "big")


def home_of_groups(owner: int) -> int:
    """Return the partition of the groups of an account."""
    return partition_of(owner)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    CommitOffsets: commit_offsets,
    ResetGroup: reset_group,
    DeleteGroup: delete_group,
    SweepGroups: sweep_groups,
}
WORK: Final[_Functions] = {ForgetGroup: forget_group, ForgetGroups: forget_groups}
