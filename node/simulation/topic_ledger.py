"""What simulated writers and readers of topics know, and what must be true of it.

Offsets are dense, and each has the same record for everybody, forever. An acknowledged record is at the
offset that its writer was told. No record is in a log twice, or after it was refused. The records of each
writer are in order, so those with one key are, too. Nothing is left of a deleted topic.

Some of this is checked whenever a client gets a response, the rest by `check_topics` at the end.
"""

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from cluster.simulation.history import Violation
from node.features.topics.batches import Record, Stored, decode
from node.features.topics.keyed import log_of
from node.features.topics.log_reads import read_batches
from node.features.topics.state.rows import (
    BATCHES,
    LOGS,
    OWN_TOPICS,
    PRODUCERS,
    TOPICS,
    LogKey,
    OwnTopicKey,
    TopicKey,
    log_id,
)
from node.simulation.group_ledger import ENDED, GroupLedger
from storage.rows import Reader

SAME: Final = "all see the same records"
LOST: Final = "no acknowledged record is lost"
ONCE: Final = "records are written once"
ORDER: Final = "order per key"
DENSE: Final = "dense offsets"
CONDITION: Final = "conditional appends"
ALL_BYTES: Final = 1 << 30  # more than any log in a history has

Broken = Iterator[tuple[str, str]]


class KnownTopic(msgspec.Struct):
    topic: int
    name: str
    owner: int
    logs: int
    is_ending: bool = False  # somebody tries to delete it
    is_deleted: bool = False

    def log(self, number: int) -> int:
        return log_id(self.topic, number)


class TopicLedger:
    def __init__(self) -> None:
        self.topics: dict[int, KnownTopic] = {}
        self.groups = GroupLedger()
        self.ends: dict[int, int] = {}  # log: everybody sees the records before this offset
        self._uncertain: set[bytes] = set()  # values that may be written at any time, or never
        self._written: set[bytes] = set()
        self._refused: set[bytes] = set()
        self._records: dict[int, dict[int, Record]] = {}  # log: what somebody knows of each offset

    # --- responses -----------------------------------------------------------------------------------------
    def appended(self, log: int, first: int, records: Sequence[Record]) -> None:
        self._uncertain -= _values(records)
        self._written |= _values(records)
        for offset, record in enumerate(records, first):
            self._is_at(log, offset, record)
        self._ends_at(log, first + len(records))

    def refused(self, records: Sequence[Record]) -> None:
        """Take a refusal. An earlier attempt may have succeeded."""
        self._refused |= _values(records) - self._uncertain - self._written

    def unsettled(self, records: Sequence[Record]) -> None:
        self._uncertain |= _values(records)

    def seen(self, log: int, offset: int, batches: Sequence[Stored]) -> int:
        """Check what a reader got who continues at this offset. Returns where it continues next."""
        for batch in batches:
            for at, record in decode(batch):
                if at < offset:
                    continue  # a batch may begin before the offset that was asked for
                if at != offset:
                    raise Violation(DENSE, f"log {log}: the record after {offset - 1} is {at}")
                self._is_at(log, at, record)
                offset += 1
        self._ends_at(log, offset)
        return offset

    def _is_at(self, log: int, offset: int, record: Record) -> None:
        known = self._records.setdefault(log, {}).setdefault(offset, record)
        if known != record:
            raise Violation(SAME, f"log {log} had {known} at {offset}, and has {record}")

    def _ends_at(self, log: int, end: int) -> None:
        self.ends[log] = max(end, self.ends.get(log, 0))

    # --- the end -------------------------------------------------------------------------------------------
    def check(self, rows: Reader) -> Broken:
        for topic in self.topics.values():
            for number in range(topic.logs):
                log = topic.log(number)
                if topic.is_deleted:
                    yield from _left(rows, log)
                elif not topic.is_ending:
                    yield from self._kept(rows, log)
                yield from self._in_order(topic, number)
            exists = TOPICS.get(rows, TopicKey(topic.topic)) is not None
            if exists != OWN_TOPICS.has(rows, OwnTopicKey(topic.owner, topic.topic)):
                yield "exactly once", f"the topic {topic.name} is missing at one end"
            if not topic.is_ending and not exists:
                yield LOST, f"the topic {topic.name}"
        yield from self.groups.check(rows)

    def _kept(self, rows: Reader, log: int) -> Broken:
        known = LOGS.get(rows, LogKey(log))
        if known is None:
            yield LOST, f"log {log}"
            return
        batches = read_batches(rows, log, known.first, ALL_BYTES).batches
        end = self.seen(log, known.first, batches)
        if end != known.next:
            yield DENSE, f"log {log} ends at {end}, not at {known.next}"
        if self.ends[log] > end:
            yield LOST, f"log {log} ends at {end}, and had records up to {self.ends[log]}"
        times = [batch.at_ms for batch in batches]
        if times != sorted(times):
            yield ORDER, f"the times of log {log} go back: {times}"
        if known.batches != len(batches) or known.batch_bytes != sum(len(batch.data) for batch in batches):
            yield "exactly once", f"log {log} counts {known}, and has {len(batches)} batches"

    def _in_order(self, topic: KnownTopic, number: int) -> Broken:
        """Check all records that the log has ever shown to anybody."""
        values: set[bytes] = set()
        newest: dict[bytes, int] = {}  # by writer
        for offset, record in sorted(self._records.get(topic.log(number), {}).items()):
            value = record.value or b""
            place = f"{value.decode()} at {offset} of {topic.name}/{number}"
            if value in values or value in self._refused:
                yield ONCE, f"{place} {'is there again' if value in values else 'was refused'}"
            values.add(value)
            if record.key is not None and log_of(record.key, topic.logs) != number:
                yield ORDER, f"{place} has the key {record.key.decode()}, which belongs to another partition"
            writer, _, count = value.partition(b"-")
            if value not in self._uncertain:
                if int(count) < newest.get(writer, 0):
                    yield ORDER, f"{place} is after {newest[writer]}"
                newest[writer] = int(count)


def _values(records: Sequence[Record]) -> set[bytes]:
    return {record.value or b"" for record in records}


def _left(rows: Reader, log: int) -> Broken:
    batches = sum(1 for _ in BATCHES.scan(rows, log))
    producers = sum(1 for _ in PRODUCERS.scan(rows, log))
    if batches or producers or LOGS.has(rows, LogKey(log)):
        yield ENDED, f"log {log} has {batches} batches and {producers} producers"
