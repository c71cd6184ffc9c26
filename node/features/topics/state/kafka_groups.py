"""Groups of Kafka's clients: members agree on an assignment of partitions, which one of them makes.

What members can and shall do are opaque bytes here. A change of the members begins a *round*: all of them
join again, which ends it and begins a new generation. Then the group's leader sends the assignments.

    EMPTY → JOINING → SYNCING → STABLE → JOINING …

Everything is in rows, so a group survives the node that its members talk to, and they can talk to any.
Commits name the generation, and are refused once another one has begun.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.topics.state.offsets import (
    GROUP_ROWS,
    KINDS,
    NAME_BYTES_MAX,
    CommitOffsets,
    GroupKind,
    find_group,
    look_by,
    make_group,
    own_group,
)
from storage.keys import Id, Key, Text
from storage.records import Codec
from storage.rows import Reader, Table

KIND: Final = "kafka"
MEMBERS_MAX: Final = 100  # of a group
MEMBER_ID_MAX: Final = 250  # bytes
TEXT_MAX: Final = 250  # characters of names that clients choose
PROTOCOLS_MAX: Final = 100  # of a member
MEMBER_BYTES_MAX: Final = 64 << 10  # that a member says about itself, and of its assignment
GROUP_BYTES_MAX: Final = 1 << 20  # that all members say together, and of all assignments: one command
WAIT_MS_MAX: Final = 30 * 60 * 1000  # for members that are silent, or have to join again
FIRST_ROUND_MS: Final = 300  # a new group waits for others, because programs often start several members

EMPTY: Final = "empty"
JOINING: Final = "joining"
SYNCING: Final = "syncing"
STABLE: Final = "stable"

# Codes of refusals, which only the Kafka protocol shows.
UNKNOWN_MEMBER: Final = "unknown_member"
OLD_GENERATION: Final = "old_generation"
REBALANCING: Final = "rebalancing"
NO_COMMON_PROTOCOL: Final = "no_common_protocol"
GROUP_FULL: Final = "group_full"

replace = msgspec.structs.replace


# --- rows ----------------------------------------------------------------------------------------------
class KafkaGroupKey(Key, kind=0x10, family=GROUP_ROWS):
    group: Id


class KafkaMemberKey(Key, kind=0x11, family=GROUP_ROWS):
    group: Id
    member: Text


class KafkaGroup(msgspec.Struct, array_like=True, frozen=True):
    phase: str = EMPTY
    generation: int = 0
    protocol_type: str = ""
    protocol: str = ""  # that all members support
    leader: str = ""
    joined: tuple[str, ...] = ()  # members that have joined in this round
    begins_ms: int = 0  # JOINING: the round does not end before this time
    ends_ms: int = 0  # JOINING, SYNCING: whoever is late is removed


class Protocol(msgspec.Struct, array_like=True, frozen=True):
    name: str
    metadata: bytes


class KafkaMember(msgspec.Struct, array_like=True, frozen=True):
    client: str
    host: str
    session_ms: int  # a member that is silent for longer has gone
    rebalance_ms: int  # in which it joins again
    protocols: tuple[Protocol, ...]
    assignment: bytes
    until_ms: int


KAFKA_GROUPS: Final = Table(KafkaGroupKey, Codec(KafkaGroup))
KAFKA_MEMBERS: Final = Table(KafkaMemberKey, Codec(KafkaMember))


# --- commands, all for the partition of the account ------------------------------------------------------
class JoinKafkaGroup(msgspec.Struct, array_like=True, frozen=True, tag=957):
    """Joins a round, and creates the group if necessary. Returns the group's id."""

    user: int
    group: str
    member: str
    client: str
    host: str
    session_ms: int
    rebalance_ms: int
    protocol_type: str
    protocols: tuple[Protocol, ...]


class SyncKafkaGroup(msgspec.Struct, array_like=True, frozen=True, tag=958):
    """Sent by the leader: the assignment of each member."""

    user: int
    group: int
    member: str
    generation: int
    assignments: tuple[tuple[str, bytes], ...]


class KeepKafkaMember(msgspec.Struct, array_like=True, frozen=True, tag=959):
    """Notes that a member is there, and ends a round whose time has come."""

    user: int
    group: int
    member: str


class LeaveKafkaGroup(msgspec.Struct, array_like=True, frozen=True, tag=960):
    user: int
    group: int
    members: tuple[str, ...]


class OpenKafkaGroup(msgspec.Struct, array_like=True, frozen=True, tag=961):
    """Creates a group for a client that only stores offsets. Returns its id."""

    user: int
    group: str


def join_kafka_group(apply: Apply, command: JoinKafkaGroup) -> int:
    check_join(command)
    group_id = _group_named(apply, command.user, command.group)
    group, members = read(apply, group_id), members_of(apply, group_id)
    before = members.get(command.member)
    others = {name: other for name, other in members.items() if name != command.member}
    if before is None and len(others) >= MEMBERS_MAX:
        raise Refused(GROUP_FULL, f"a group has at most {MEMBERS_MAX} members")
    if sum(_size(other) for other in others.values()) + _size(command) > GROUP_BYTES_MAX:
        raise Refused(GROUP_FULL, f"the protocols of a group have at most {GROUP_BYTES_MAX} bytes")
    names = {protocol.name for protocol in command.protocols}
    if others and (command.protocol_type != group.protocol_type or not names & _common(others)):
        raise Refused(NO_COMMON_PROTOCOL, "the other members of the group use other protocols")
    member = KafkaMember(
        command.client, command.host, command.session_ms, command.rebalance_ms, command.protocols,
        before.assignment if before else b"", apply.now + command.session_ms,
    )  # fmt: skip
    KAFKA_MEMBERS.put(apply, KafkaMemberKey(group_id, command.member), member)
    members = {**others, command.member: member}
    # A member that lost the response joins again, and gets it once more. The leader does so to make another
    # assignment.
    is_same = before is not None and before.protocols == command.protocols
    if group.phase not in (SYNCING, STABLE) or not is_same or command.member == group.leader:
        if group.phase != JOINING:
            group = _new_round(apply, group, members)
        joined = tuple(dict.fromkeys((*group.joined, command.member)))
        group = replace(group, joined=joined, protocol_type=command.protocol_type)
        _advance(apply, group_id, group, members)
    look_by(apply, group_id, member.until_ms)
    return group_id


# The node of a client calls these checks, too: a command that is too large must not be proposed.
def check_join(command: JoinKafkaGroup) -> None:
    check_name(command.group)
    texts = (command.client, command.host, command.protocol_type)
    if not 0 < len(command.member.encode()) <= MEMBER_ID_MAX or max(map(len, texts)) > TEXT_MAX:
        raise Refused("invalid_field", f"want names of at most {TEXT_MAX} characters")
    if not 0 < len(command.protocols) <= PROTOCOLS_MAX or _size(command) > MEMBER_BYTES_MAX:
        detail = f"want 1 to {PROTOCOLS_MAX} protocols with at most {MEMBER_BYTES_MAX} bytes"
        raise Refused("invalid_field", detail)
    if not (0 < command.session_ms <= WAIT_MS_MAX and 0 < command.rebalance_ms <= WAIT_MS_MAX):
        raise Refused("invalid_field", f"want timeouts of at most {WAIT_MS_MAX} ms")


def check_name(name: str) -> None:
    if not 0 < len(name.encode()) <= NAME_BYTES_MAX:
        raise Refused("invalid_field", f"group: want 1 to {NAME_BYTES_MAX} bytes")


def check_sync(command: SyncKafkaGroup) -> None:
    sizes = [len(assignment) for _, assignment in command.assignments]
    names = [len(name.encode()) for name, _ in command.assignments]
    if len(sizes) > MEMBERS_MAX or max(names, default=0) > MEMBER_ID_MAX:
        raise Refused("invalid_field", f"want assignments for at most {MEMBERS_MAX} members")
    if max(sizes, default=0) > MEMBER_BYTES_MAX or sum(sizes) > GROUP_BYTES_MAX:
        detail = f"want assignments with {MEMBER_BYTES_MAX} bytes at most, and {GROUP_BYTES_MAX} together"
        raise Refused("invalid_field", detail)


def check_leave(command: LeaveKafkaGroup) -> None:
    names = [len(name.encode()) for name in command.members]
    if len(names) > MEMBERS_MAX or max(names, default=0) > MEMBER_ID_MAX:
        raise Refused("invalid_field", f"want the names of at most {MEMBERS_MAX} members")


def _size(member: JoinKafkaGroup | KafkaMember) -> int:
    return sum(len(protocol.name.encode()) + len(protocol.metadata) for protocol in member.protocols)


def _group_named(apply: Apply, user: int, name: str) -> int:
    existing = find_group(apply, user, 0, name)
    if existing is None:
        return make_group(apply, user, KIND, topic=0, topic_name="", name=name)
    group_id, _ = existing
    own_group(apply, user, group_id)
    return group_id


def open_kafka_group(apply: Apply, command: OpenKafkaGroup) -> int:
    return _group_named(apply, command.user, command.group)


def sync_kafka_group(apply: Apply, command: SyncKafkaGroup) -> None:
    check_sync(command)
    own_group(apply, command.user, command.group)
    group = check_member(apply, command.group, command.member, command.generation)
    if group.phase == JOINING:
        raise Refused(REBALANCING, "another round has begun; join again")
    if group.phase == STABLE or command.member != group.leader:
        return
    assigned = dict(command.assignments)
    for name, member in members_of(apply, command.group).items():
        after = replace(member, assignment=assigned.get(name, b""))
        KAFKA_MEMBERS.put(apply, KafkaMemberKey(command.group, name), after)
    KAFKA_GROUPS.put(apply, KafkaGroupKey(command.group), replace(group, phase=STABLE))


def keep_kafka_member(apply: Apply, command: KeepKafkaMember) -> None:
    own_group(apply, command.user, command.group)
    members = dict(members_of(apply, command.group))
    member = members.get(command.member)
    if member is None:
        raise _unknown(command.member)
    members[command.member] = member = replace(member, until_ms=apply.now + member.session_ms)
    KAFKA_MEMBERS.put(apply, KafkaMemberKey(command.group, command.member), member)
    look_by(apply, command.group, member.until_ms)
    _advance(apply, command.group, read(apply, command.group), members)


def leave_kafka_group(apply: Apply, command: LeaveKafkaGroup) -> None:
    check_leave(command)
    own_group(apply, command.user, command.group)
    _remove(apply, command.group, set(command.members))


# --- rounds --------------------------------------------------------------------------------------------
def _new_round(apply: Apply, group: KafkaGroup, members: Mapping[str, KafkaMember]) -> KafkaGroup:
    begins_ms = apply.now + (FIRST_ROUND_MS if group.phase == EMPTY else 0)
    ends_ms = apply.now + max(member.rebalance_ms for member in members.values())
    return replace(group, phase=JOINING, joined=(), begins_ms=begins_ms, ends_ms=max(begins_ms, ends_ms))


def _advance(apply: Apply, group_id: int, group: KafkaGroup, members: Mapping[str, KafkaMember]) -> None:
    """Store the group, after ending its round if that is due."""
    if group.phase == SYNCING and apply.now >= group.ends_ms and group.leader in members:
        KAFKA_MEMBERS.delete(apply, KafkaMemberKey(group_id, group.leader))  # it made no assignment
        members = {name: member for name, member in members.items() if name != group.leader}
        group = _new_round(apply, group, members) if members else replace(group, phase=EMPTY)
    elif group.phase == JOINING and apply.now >= group.begins_ms:
        late = members.keys() - set(group.joined)
        if not late or apply.now >= group.ends_ms:
            for name in sorted(late):
                KAFKA_MEMBERS.delete(apply, KafkaMemberKey(group_id, name))
            group = _end_round(
                apply, group, {name: member for name, member in members.items() if name not in late}
            )
    if group != read(apply, group_id):
        KAFKA_GROUPS.put(apply, KafkaGroupKey(group_id), group)


def _end_round(apply: Apply, group: KafkaGroup, members: Mapping[str, KafkaMember]) -> KafkaGroup:
    generation = group.generation + 1
    if not members:
        return KafkaGroup(EMPTY, generation)
    leader = (
        group.leader if group.leader in members else next(name for name in group.joined if name in members)
    )
    common = _common(members)
    protocol = next(offered.name for offered in members[leader].protocols if offered.name in common)
    ends_ms = apply.now + max(member.rebalance_ms for member in members.values())
    return KafkaGroup(SYNCING, generation, group.protocol_type, protocol, leader, ends_ms=ends_ms)


def _common(members: Mapping[str, KafkaMember]) -> set[str]:
    """Return the protocols that all members support."""
    return set.intersection(
        *({protocol.name for protocol in member.protocols} for member in members.values())
    )


def _remove(apply: Apply, group_id: int, names: set[str]) -> None:
    members = members_of(apply, group_id)
    gone = sorted(names & members.keys())
    if not gone:
        return
    for name in gone:
        KAFKA_MEMBERS.delete(apply, KafkaMemberKey(group_id, name))
    left = {name: member for name, member in members.items() if name not in names}
    group = read(apply, group_id)
    if not left:
        group = KafkaGroup(EMPTY, group.generation + 1)
    elif group.phase == JOINING:
        group = replace(group, joined=tuple(name for name in group.joined if name in left))
    else:
        group = _new_round(apply, group, left)
    _advance(apply, group_id, group, left)


# --- rules of this kind of group -------------------------------------------------------------------------
def check_member(rows: Reader, group_id: int, member: str, generation: int) -> KafkaGroup:
    """Return the group, if the member belongs to this generation. Raises Refused."""
    group = read(rows, group_id)
    if not KAFKA_MEMBERS.has(rows, KafkaMemberKey(group_id, member)):
        raise _unknown(member)
    if generation != group.generation:
        raise Refused(OLD_GENERATION, f"generation {group.generation} has begun; join again")
    return group


def _unknown(member: str) -> Refused:
    return Refused(UNKNOWN_MEMBER, f"{member or 'a client without a name'} is not a member; join again")


def check_commit(apply: Apply, command: CommitOffsets) -> None:
    """Clients that chose their partitions themselves have no name. They may commit while there are no
    members."""
    if not command.member and command.epoch < 0:
        if members_of(apply, command.group):
            raise _unknown(command.member)
    elif check_member(apply, command.group, command.member, command.epoch).phase == SYNCING:
        raise Refused(REBALANCING, "this member has not got its partitions yet")


def sweep(apply: Apply, group_id: int, led_since_ms: int) -> int | None:
    silent = {
        name
        for name, member in members_of(apply, group_id).items()
        if max(member.until_ms, led_since_ms + member.session_ms) <= apply.now
    }
    _remove(apply, group_id, silent)
    members = members_of(apply, group_id)
    if not members:
        return None
    _advance(apply, group_id, read(apply, group_id), members)
    group, members = read(apply, group_id), members_of(apply, group_id)
    due = [max(member.until_ms, led_since_ms + member.session_ms) for member in members.values()]
    if group.phase in (JOINING, SYNCING):
        due.append(group.ends_ms)
    return min(due, default=None)


KINDS[KIND] = GroupKind(check_commit, sweep, goes_back=True)


# --- reads -----------------------------------------------------------------------------------------------
def read(rows: Reader, group_id: int) -> KafkaGroup:
    return KAFKA_GROUPS.get(rows, KafkaGroupKey(group_id)) or KafkaGroup()


def members_of(rows: Reader, group_id: int) -> Mapping[str, KafkaMember]:
    return {key.member: member for key, member in KAFKA_MEMBERS.scan(rows, group_id)}


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    JoinKafkaGroup: join_kafka_group,
    SyncKafkaGroup: sync_kafka_group,
    KeepKafkaMember: keep_kafka_member,
    LeaveKafkaGroup: leave_kafka_group,
    OpenKafkaGroup: open_kafka_group,
}
