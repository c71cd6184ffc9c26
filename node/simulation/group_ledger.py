"""What simulated members of consumer groups and workers of queues know, and what must be true of it.

Each record is confirmed by one member, and none is skipped. A queue's record is held by one worker at a time.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Final, NamedTuple

import msgspec

from cluster.simulation.history import Violation
from node.features.topics.state import queues
from node.features.topics.state.offsets import (
    GROUPS,
    GroupKey,
    offsets_of,
)
from node.features.topics.state.queues import UNFINISHED_RECORDS, Held
from storage.rows import Reader

EPOCHS: Final = "one member per partition and epoch"
CONFIRMED: Final = "records are confirmed once"
HELD: Final = "one worker at a time"
SKIPPED: Final = "no record is skipped"
ENDED: Final = "deleted topics leave nothing"
HOLD_MS: Final = 1000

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
