"""Simulated members of consumer groups and workers of queues, and what must be true afterwards.

Members crash, hang and return: their leases end early, and they only notice it with their next request. Each
record is confirmed by one member, and none is skipped. A record of a queue is held by one worker at a time.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import partial
from itertools import pairwise
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from cluster.partition.commands import Accepted
from cluster.simulation.history import Violation
from cluster.simulation.traffic import Read, Write
from node.features.topics.state import groups, queues
from node.features.topics.state.offsets import (
    GROUPS,
    CommitOffsets,
    GroupKey,
    LogOffset,
    SweepGroups,
    home_of_groups,
    offsets_of,
)
from node.features.topics.state.queues import DONE, RELEASE, RETRY, UNFINISHED_RECORDS, Held
from node.features.topics.state.rows import LOGS, LogKey
from node.simulation.generator_client import Life
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import Reader

if TYPE_CHECKING:
    from node.simulation.topic_ledger import KnownTopic
    from node.simulation.topic_workload import TopicLife

EPOCHS: Final = "one member per partition and epoch"
CONFIRMED: Final = "records are confirmed once"
HELD: Final = "one worker at a time"
SKIPPED: Final = "no record is skipped"
ENDED: Final = "deleted topics leave nothing"
LEASE_MS: Final = groups.LEASE_MS_MIN
HOLD_MS: Final = 1000
TAKEN: Final = 3  # records at once
ATTEMPTS_MAX: Final = 1 << 30  # nothing becomes a dead letter
HANGS: Final = 0.2  # share of the members that hang before they confirm their records
HANGING_STEPS: Final = (5, 30)
MOMENTS: Final = (0, LEASE_MS // 2, 2 * LEASE_MS)  # by which leases end early

_decode_joined = msgspec.msgpack.Decoder(groups.Joined).decode
_decode_id = msgspec.msgpack.Decoder(int).decode
_decode_taken = msgspec.msgpack.Decoder(tuple[queues.Taken, ...]).decode
_decode_held = msgspec.msgpack.Decoder(tuple[Held, ...]).decode

Broken = Iterator[tuple[str, str]]


class Hold(msgspec.Struct):
    """The time for which a worker has a record, by the clock of the commands."""

    begin_ms: int
    end_ms: int
    attempts: int
    is_returned: bool = False  # the worker has sent it back, so it can end earlier


class Assigned(NamedTuple):
    """What a member reads in one snapshot."""

    epoch: int
    members: tuple[int, ...]  # of each log
    offsets: Mapping[int, int]


class GroupLedger:
    def __init__(self) -> None:
        self._members: dict[tuple[int, int], tuple[int, ...]] = {}  # (group, epoch): of each log
        self._commits: dict[tuple[int, int, int], list[tuple[int, int]]] = defaultdict(list)
        self._queues: dict[int, int] = {}  # group: topic
        self._holds: dict[tuple[int, int, int], list[Hold]] = defaultdict(list)  # (group, log, offset)
        self._done: dict[int, list[tuple[int, int]]] = defaultdict(list)  # group: (log, offset)

    def assigned(self, group: int, seen: Assigned) -> None:
        known = self._members.setdefault((group, seen.epoch), seen.members)
        if known != seen.members:
            raise Violation(EPOCHS, f"group {group}, epoch {seen.epoch}: {known}, and {seen.members}")

    def committed(self, group: int, topic: int, log: int, first: int, after: int) -> None:
        self._commits[group, topic, log].append((first, after))

    def taken(self, group: int, topic: int, records: tuple[queues.Taken, ...]) -> None:
        self._queues[group] = topic
        for record in records:
            self._holds[group, record.log, record.offset].append(
                Hold(record.at_ms - HOLD_MS, record.at_ms, record.attempts)
            )

    def returning(self, group: int, records: tuple[Held, ...]) -> None:
        for record in records:
            for hold in self._holds[group, record.log, record.offset]:
                hold.is_returned |= hold.end_ms == record.at_ms

    def finished(self, group: int, records: list[Held]) -> None:
        self._done[group] += [(record.log, record.offset) for record in records]

    # --- the end -------------------------------------------------------------------------------------------
    def check(self, rows: Reader) -> Broken:
        for (group, topic, log), commits in self._commits.items():
            end = 0
            for first, after in sorted(commits):
                if first != end:
                    law = CONFIRMED if first < end else SKIPPED
                    yield law, f"group {group}, partition {log}: {sorted(commits)}"
                    break
                end = after
            known = offsets_of(rows, group, topic)
            if GROUPS.has(rows, GroupKey(group)) and known[log].next != end:
                yield (
                    SKIPPED,
                    f"group {group} is at {known[log].next} of partition {log}, and confirmed {end}",
                )
        for place, holds in self._holds.items():
            # In the order of the log, which clocks do not tell. Released records keep their count.
            ordered = sorted(holds, key=lambda hold: (hold.attempts, not hold.is_returned))
            for hold, following in pairwise(ordered):
                if following.begin_ms < hold.end_ms and not hold.is_returned:
                    yield HELD, f"record {place}: {ordered}"
        for group, topic in self._queues.items():
            yield from self._check_queue(rows, group, topic)

    def _check_queue(self, rows: Reader, group: int, topic: int) -> Broken:
        done, waiting = (
            self._done[group],
            [(key.log, key.offset) for key, _ in UNFINISHED_RECORDS.scan(rows, group)],
        )
        if len(set(done)) != len(done):
            yield CONFIRMED, f"queue {group}: {sorted(done)}"
        if not GROUPS.has(rows, GroupKey(group)):
            if waiting or offsets_of(rows, group, topic):
                yield ENDED, f"queue {group} has {len(waiting)} records"
            return  # its topic was deleted
        begun = {
            (log, offset)
            for log, committed in offsets_of(rows, group, topic).items()
            for offset in range(committed.next)
        }
        if begun != {*done, *waiting} or len(begun) != len(done) + len(waiting):
            detail = f"queue {group}: begun {len(begun)}, confirmed {len(done)}, waiting {len(waiting)}"
            yield SKIPPED, f"{detail}; missing {sorted(begun - {*done, *waiting})}"
        if queues.read(rows, group).unfinished != len(waiting):
            yield "exactly once", f"queue {group} counts {queues.read(rows, group)}, and {len(waiting)} wait"


# --- consumer groups -------------------------------------------------------------------------------------
def consume(life: "TopicLife", topic: "KnownTopic") -> Life:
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


def sweep(life: "TopicLife", topic: "KnownTopic") -> Life:
    """Remove members whose lease has ended, as the leader of the partition does."""
    early_ms = life.random.choice(MOMENTS)
    yield Write(home_of_groups(topic.owner), encode(SweepGroups(0)), 0, "sweep groups", early_ms)


# --- work queues -----------------------------------------------------------------------------------------
def work(life: "TopicLife", topic: "KnownTopic") -> Life:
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
