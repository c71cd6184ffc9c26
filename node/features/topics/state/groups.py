"""Members of consumer groups: who reads which partitions of a topic.

Each change of who has a partition begins a new *epoch*. A commit names the epoch in which its records were
read, and is refused if the partition has changed hands since. So two members never confirm the same records,
whatever their clocks say; clocks only decide when a silent member is given up.

A partition that another member should get stays with its present one until that asks for more records, and so
has finished the previous ones (`RenewLease.is_idle`). Therefore a new member causes no record to be read
twice.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.topics.state.offsets import (
    GROUP_ROWS,
    KINDS,
    CommitOffsets,
    GroupKind,
    LogOffset,
    check_name,
    find_group,
    look_by,
    make_group,
    own_group,
    put_offset,
)
from node.features.topics.state.partition_shares import NOBODY, share
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

KIND: Final = "consumers"
MEMBERS_MAX: Final = 100  # of a group; those beyond the number of partitions wait as a reserve
FORMER_MAX: Final = 100  # members whose partitions a group remembers
MEMBER_NAME_MAX: Final = 100  # characters
LEASE_MS_MIN: Final = 5_000
LEASE_MS_MAX: Final = 3_600_000
ENDED: Final = (
    "this membership has ended: the member left, its lease ran out, or its name was used again; join again"
)

replace = msgspec.structs.replace


# --- rows ----------------------------------------------------------------------------------------------
class MembershipKey(Key, kind=0x03, family=GROUP_ROWS):
    group: Id


class LeaseKey(Key, kind=0x04, family=GROUP_ROWS):
    group: Id
    member: U64


class Member(msgspec.Struct, array_like=True, frozen=True):
    number: int  # the epoch in which it joined
    name: str  # chosen by the client; may be empty
    lease_ms: int


class Share(msgspec.Struct, array_like=True, frozen=True):
    """Who has a log."""

    member: int  # its number, or NOBODY
    since: int  # the epoch in which it got the log
    next: int  # who gets it as soon as the member has finished; the member itself if it keeps it


class Former(msgspec.Struct, array_like=True, frozen=True):
    """What a member had when it left. It gets that again if it returns."""

    name: str
    logs: tuple[int, ...]


class Membership(msgspec.Struct, array_like=True, frozen=True):
    epoch: int
    members: tuple[Member, ...]
    shares: tuple[Share, ...]  # of each log
    former: tuple[Former, ...]  # the latest last


class Lease(msgspec.Struct, array_like=True, frozen=True):
    until_ms: int


GROUP_MEMBERS: Final = Table(MembershipKey, Codec(Membership))
LEASES: Final = Table(LeaseKey, Codec(Lease))


# --- commands, all for the partition of the account ------------------------------------------------------
class JoinGroup(msgspec.Struct, array_like=True, frozen=True, tag=930):
    """Joins a group, and creates it if necessary. A member with the same name is replaced. Returns `Joined`.
    Refused `unauthenticated`, `invalid_field`, `conflict`."""

    user: int
    topic: int
    topic_name: str
    group: str
    logs: int  # of the topic
    member: str
    lease_ms: int
    start: tuple[int, ...]  # for a new group: the offset in each log; empty: the first records


class Joined(msgspec.Struct, array_like=True, frozen=True):
    group: int
    member: int
    epoch: int


class RenewLease(msgspec.Struct, array_like=True, frozen=True, tag=931):
    """Returns the epoch. Refused `unauthenticated`, `not_found`, `conflict` if the membership has ended."""

    user: int
    group: int
    member: int
    is_idle: bool  # the member has finished its records, so others can get their partitions


class LeaveGroup(msgspec.Struct, array_like=True, frozen=True, tag=932):
    user: int
    group: int
    member: int


def join_group(apply: Apply, command: JoinGroup) -> Joined:
    if len(command.member) > MEMBER_NAME_MAX:
        raise Refused("invalid_field", f"name: want at most {MEMBER_NAME_MAX} characters")
    if not LEASE_MS_MIN <= command.lease_ms <= LEASE_MS_MAX:
        raise Refused("invalid_field", "lease_s: want 5 to 3600 seconds")
    group_id = _group_to_join(apply, command)
    membership = read(apply, group_id) or Membership(0, (), (Share(NOBODY, 0, NOBODY),) * command.logs, ())
    replaced = [
        other.number for other in membership.members if command.member and other.name == command.member
    ]
    if len(membership.members) - len(replaced) >= MEMBERS_MAX:
        raise Refused("conflict", f"this group has {MEMBERS_MAX} members already")
    epoch = membership.epoch + 1
    for number in replaced:
        LEASES.delete(apply, LeaseKey(group_id, number))
    members = tuple(other for other in membership.members if other.number not in replaced)
    members += (Member(epoch, command.member, command.lease_ms),)
    # A process that was started again gets the partitions of its predecessor at once.
    shares = tuple(
        Share(epoch, epoch, epoch) if held.member in replaced else held for held in membership.shares
    )
    _store(apply, group_id, replace(membership, epoch=epoch, members=members, shares=shares))
    _renew(apply, group_id, members[-1])
    return Joined(group_id, epoch, epoch)


def _group_to_join(apply: Apply, command: JoinGroup) -> int:
    existing = find_group(apply, command.user, command.topic, command.group)
    if existing is not None:
        group_id, group = existing
        own_group(apply, command.user, group_id)
        if group.kind != KIND:
            raise Refused("conflict", f"{command.group} is not a consumer group; choose another name")
        return group_id
    check_name(command.group)
    new_id = make_group(
        apply, command.user, KIND, topic=command.topic, topic_name=command.topic_name, name=command.group
    )
    for log, offset in enumerate(command.start[: command.logs]):
        put_offset(apply, new_id, LogOffset(command.topic, log, offset))
    return new_id


def renew_lease(apply: Apply, command: RenewLease) -> int:
    own_group(apply, command.user, command.group)
    membership, member = _require(apply, command.group, command.member)
    _renew(apply, command.group, member)
    if not (command.is_idle and any(_is_leaving(held, member.number) for held in membership.shares)):
        return membership.epoch
    epoch = membership.epoch + 1
    shares = tuple(
        Share(held.next, epoch, held.next) if _is_leaving(held, member.number) else held
        for held in membership.shares
    )
    GROUP_MEMBERS.put(apply, MembershipKey(command.group), replace(membership, epoch=epoch, shares=shares))
    return epoch


def _is_leaving(held: Share, member: int) -> bool:
    return held.member == member != held.next


def leave_group(apply: Apply, command: LeaveGroup) -> None:
    own_group(apply, command.user, command.group)
    membership = read(apply, command.group)
    if membership is not None and any(member.number == command.member for member in membership.members):
        _remove(apply, command.group, membership, [command.member])


def _require(apply: Apply, group: int, number: int) -> tuple[Membership, Member]:
    membership = read(apply, group)
    member = find_member(membership, number)
    if membership is None or member is None:
        raise Refused("conflict", ENDED)
    return membership, member


def _renew(apply: Apply, group: int, member: Member) -> None:
    until_ms = apply.now + member.lease_ms
    LEASES.put(apply, LeaseKey(group, member.number), Lease(until_ms))
    look_by(apply, group, until_ms)


def _remove(apply: Apply, group: int, membership: Membership, numbers: Sequence[int]) -> None:
    gone = [member for member in membership.members if member.number in numbers]
    for member in gone:
        LEASES.delete(apply, LeaseKey(group, member.number))
    former = tuple(
        earlier for earlier in membership.former if all(earlier.name != member.name for member in gone)
    )
    former += tuple(Former(member.name, logs_of(membership, member.number)) for member in gone if member.name)
    members = tuple(member for member in membership.members if member.number not in numbers)
    _store(apply, group, Membership(membership.epoch + 1, members, membership.shares, former[-FORMER_MAX:]))


def _store(apply: Apply, group: int, membership: Membership) -> None:
    """Share the logs among the present members, and store the result."""
    numbers = [member.number for member in membership.members]
    had = {former.name: former.logs for former in membership.former}
    wishes = {member.number: had[member.name] for member in membership.members if member.name in had}
    due = share([held.member for held in membership.shares], numbers, wishes)
    shares = tuple(
        Share(held.member, held.since, member)
        if held.member in numbers
        else Share(member, membership.epoch, member)
        for held, member in zip(membership.shares, due, strict=True)
    )
    GROUP_MEMBERS.put(apply, MembershipKey(group), replace(membership, shares=shares))


# --- rules of this kind of group -------------------------------------------------------------------------
def check_commit(apply: Apply, command: CommitOffsets) -> None:
    """Checks that the member has these partitions, and renews its lease."""
    number = int(command.member) if command.member.isdecimal() else 0
    membership, member = _require(apply, command.group, number)
    for offset in command.offsets:
        log = membership.shares[offset.log] if offset.log < len(membership.shares) else None
        if log is None or log.member != number or log.since > command.epoch:
            detail = (
                f"partition {offset.log} was given to another member after epoch {command.epoch}, so nothing "
                "was committed; read again to get your present partitions"
            )
            raise Refused("conflict", detail)
    _renew(apply, command.group, member)


def sweep(apply: Apply, group: int, led_since_ms: int) -> int | None:
    membership = read(apply, group)
    if membership is None:
        return None
    ends = {
        member.number: max(lease_end(apply, group, member), led_since_ms + member.lease_ms)
        for member in membership.members
    }
    gone = [number for number, at_ms in ends.items() if at_ms <= apply.now]
    if gone:
        _remove(apply, group, membership, gone)
    return min((at_ms for at_ms in ends.values() if at_ms > apply.now), default=None)


KINDS[KIND] = GroupKind(check_commit, sweep)


# --- reads -----------------------------------------------------------------------------------------------
def read(rows: Reader, group: int) -> Membership | None:
    return GROUP_MEMBERS.get(rows, MembershipKey(group))


def find_member(membership: Membership | None, number: int) -> Member | None:
    return (
        next((member for member in membership.members if member.number == number), None)
        if membership
        else None
    )


def lease_end(rows: Reader, group: int, member: Member) -> int:
    lease = LEASES.get(rows, LeaseKey(group, member.number))
    return lease.until_ms if lease else 0


def logs_of(membership: Membership, member: int) -> tuple[int, ...]:
    """Return the logs that a member has now."""
    return tuple(log for log, held in enumerate(membership.shares) if held.member == member)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    JoinGroup: join_group,
    RenewLease: renew_lease,
    LeaveGroup: leave_group,
}
