"""Simulated members of consumer groups and workers of queues. `node.simulation.group_ledger` checks them.

Members crash, hang and return: their leases end early, and they only notice it with their next request.
"""

from collections.abc import Callable, Generator
from functools import partial
from random import Random
from typing import Any, Final, Protocol

import msgspec

from cluster.partition.commands import Accepted
from cluster.simulation.traffic import Read, Step, Write
from node.features.topics.state import groups, queues
from node.features.topics.state.offsets import (
    CommitOffsets,
    LogOffset,
    SweepGroups,
    home_of_groups,
    offsets_of,
)
from node.features.topics.state.queues import DONE, RELEASE, RETRY, Held
from node.features.topics.state.rows import LOGS, LogKey
from node.simulation.generator_client import Life
from node.simulation.group_ledger import HOLD_MS, Assigned
from node.simulation.topic_ledger import KnownTopic, TopicLedger
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import Reader

LEASE_MS: Final = groups.LEASE_MS_MIN
TAKEN: Final = 3  # records at once
ATTEMPTS_MAX: Final = 1 << 30  # nothing becomes a dead letter
HANGS: Final = 0.2  # share of the members that hang before they confirm their records
HANGING_STEPS: Final = (5, 30)
MOMENTS: Final = (0, LEASE_MS // 2, 2 * LEASE_MS)  # by which leases end early

_decode_joined = msgspec.msgpack.Decoder(groups.Joined).decode
_decode_id = msgspec.msgpack.Decoder(int).decode
_decode_taken = msgspec.msgpack.Decoder(tuple[queues.Taken, ...]).decode
_decode_held = msgspec.msgpack.Decoder(tuple[Held, ...]).decode


class TopicUser(Protocol):
    """A simulated user of topics, as groups and queues need it."""

    random: Random
    ledger: TopicLedger
    number: int
    members: dict[int, groups.Joined]

    def write(
        self, name: str, partition: int, command: msgspec.Struct, note: Callable[[bytes], None] | None = None
    ) -> Write: ...

    def read_page(self, log: int, offset: int) -> Generator[Step, Any, Any]: ...


# --- consumer groups -------------------------------------------------------------------------------------
def consume(life: TopicUser, topic: KnownTopic) -> Life:
    """Join a group, or read some records of one of the partitions that this member has."""
    ledger, home, owner = life.ledger.groups, home_of_groups(topic.owner), topic.owner
    member = life.members.get(topic.topic)
    if member is None:
        name = (
            f"member {life.number}" if life.number % 2 else ""
        )  # without a name, it returns as somebody else
        joining = groups.JoinGroup(owner, topic.topic, topic.name, "readers", topic.logs, name, LEASE_MS, ())
        outcome = yield life.write("join", home, joining)
        if isinstance(outcome, Accepted):
            life.members[topic.topic] = _decode_joined(outcome.result)
        return
    outcome = yield life.write("poll", home, groups.RenewLease(owner, member.group, member.member, True))
    if not isinstance(outcome, Accepted):
        del life.members[topic.topic]
        return
    seen = yield Read(home, partial(_assigned, member.group, topic.topic), "membership")
    if seen is None:
        return
    ledger.assigned(member.group, seen)
    mine = [log for log, holder in enumerate(seen.members) if holder == member.member]
    if not mine:
        return
    log = life.random.choice(mine)
    first = seen.offsets.get(log, 0)
    after = yield from life.read_page(topic.log(log), first)
    if after == first:
        return
    if life.random.random() < HANGS:
        for _ in range(life.random.randint(*HANGING_STEPS)):
            yield Read(home, lambda _: None, "hang")
    offset = LogOffset(topic.topic, log, after)
    committing = CommitOffsets(owner, member.group, str(member.member), seen.epoch, (offset,))
    yield life.write(
        "commit", home, committing, lambda _: ledger.committed(member.group, topic.topic, log, first, after)
    )


def _assigned(group: int, topic: int, rows: Reader) -> Assigned | None:
    group_row = groups.read(rows, group)
    if group_row is None:
        return None
    offsets = {log: committed.next for log, committed in offsets_of(rows, group, topic).items()}
    return Assigned(group_row.epoch, tuple(share.member for share in group_row.shares), offsets)


def sweep(life: TopicUser, topic: KnownTopic) -> Life:
    """Remove members whose lease has ended, as the leader of the partition does."""
    early_ms = life.random.choice(MOMENTS)
    yield Write(home_of_groups(topic.owner), encode(SweepGroups(0)), 0, "sweep groups", early_ms)


# --- work queues -----------------------------------------------------------------------------------------
def work(life: TopicUser, topic: KnownTopic) -> Life:
    """Take records, and confirm them, send them back, or forget them."""
    ledger, home, owner = life.ledger.groups, home_of_groups(topic.owner), topic.owner
    outcome = yield life.write(
        "open queue", home, queues.OpenQueue(owner, topic.topic, topic.name, "work", ())
    )
    if not isinstance(outcome, Accepted):
        return
    group = _decode_id(outcome.result)
    available = []
    for log in range(topic.logs):
        bounds = yield Read(partition_of(topic.log(log)), partial(_available, topic.log(log), log), "bounds")
        available += [bounds] if bounds else []
    taking = queues.TakeRecords(owner, group, TAKEN, HOLD_MS, ATTEMPTS_MAX, tuple(available))
    outcome = yield life.write(
        "take", home, taking, lambda result: ledger.taken(group, topic.topic, _decode_taken(result))
    )
    if not isinstance(outcome, Accepted):
        return
    taken = _decode_taken(outcome.result)
    held = tuple(Held(record.log, record.offset, record.at_ms) for record in taken)
    result = life.random.choice((DONE, DONE, DONE, RETRY, RELEASE, ""))
    if not result:
        return
    if result != DONE:
        ledger.returning(group, held)

    def note(lost: bytes) -> None:
        if result == DONE:
            ledger.finished(group, [record for record in held if record not in _decode_held(lost)])

    yield life.write(result, home, queues.FinishRecords(owner, group, held, result), note)


def _available(log_id: int, log: int, rows: Reader) -> queues.Available | None:
    known = LOGS.get(rows, LogKey(log_id))
    return queues.Available(log, known.first, known.next) if known else None
