"""Appending to logs, and deleting them.

A batch is opaque: one command appends it as one row, whatever its records contain. Only the count of records
matters here.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.topics.state.rows import (
    BATCHES,
    INFLATED_BYTES_MAX,
    LOGS,
    PRODUCERS,
    SEGMENTS,
    Batch,
    BatchKey,
    Log,
    LogKey,
    ProducedBatch,
    Producer,
    ProducerKey,
    check_writer,
    topic_not_found,
)
from node.features.topics.state.segments import drop_segment
from node.features.topics.state.topics import EndLog
from node.features.topics.state.upkeep import appended, due_at
from node.social.state_machine import encode

BATCH_BYTES_MAX: Final = (1 << 20) + (64 << 10)  # a value of 1 MiB, with its key and headers
RECORDS_MAX: Final = 10_000  # in a batch, which readers decode in one turn of the event loop
BATCHES_MAX: Final = 256  # in a command; each changes one or two rows
# Records that are not in a segment yet. Beyond it, writers have to wait, so that partitions remain small.
WAITING_BYTES_MAX: Final = 64 << 20
WAITING_ROWS_MAX: Final = 100_000
TOO_FAST: Final = "this topic gets records faster than they can be stored: wait a second"
PRODUCERS_MAX: Final = 10_000  # that a log remembers; a new one then replaces …
PRODUCERS_COMPARED: Final = 20  # … the least recently used of the oldest ones
PRODUCER_KEPT_MS: Final = 24 * 60 * 60 * 1000  # after its last batch; Kafka's servers use the same time
SEQUENCES: Final = 1 << 31  # Kafka's clients then begin at 0 again
PRODUCED_KEPT: Final = 5  # batches of a producer: clients send at most so many before the first response
DELETED_PER_PIECE: Final = 500  # rows

replace = msgspec.structs.replace


class Sequence(msgspec.Struct, array_like=True, frozen=True):
    """The place of a batch among those of its producer, which may send it again."""

    producer: int
    epoch: int
    first: int  # the number of its first record; grows by one with each record


class AppendBatch(msgspec.Struct, array_like=True, frozen=True, tag=910):
    """Sent to the partition of the log. Returns `Appended`. Refused `not_found`, `forbidden`, `conflict` if
    `expected_last` or the sequence does not fit, `rate_limited` if the log needs time to store records."""

    log: int
    writer: int
    count: int
    format: int
    data: bytes
    expected_last: int | None = None  # append only after this offset; -1: only to an empty log
    sequence: Sequence | None = None
    inflated: int = 0  # bytes of the data before it was compressed; 0: it is not


class Appended(msgspec.Struct, array_like=True, frozen=True):
    first: int  # the offset of the first record; the others follow
    at_ms: int


class AppendBatches(msgspec.Struct, array_like=True, frozen=True, tag=915):
    """Batches for one log that reached a node at about the same time. One command for all of them costs
    little more than for one. Returns an `AppendOutcome` for each. Refused `not_found` if the log was
    deleted."""

    log: int
    batches: tuple[AppendBatch, ...]  # at most BATCHES_MAX


class AppendOutcome(msgspec.Struct, array_like=True, frozen=True):
    appended: Appended | None
    code: str = ""  # of the refusal
    detail: str = ""


class ForgetLog(msgspec.Struct, array_like=True, frozen=True, tag=900):
    """Work: delete what remains of a log."""

    log: int


def append_batch(apply: Apply, command: AppendBatch) -> Appended:
    before = _find(apply, command.log)
    after, result = _append(apply, before, command)
    _put(apply, command.log, before, after)
    return result


def append_batches(apply: Apply, command: AppendBatches) -> list[AppendOutcome]:
    before = after = _find(apply, command.log)
    outcomes: list[AppendOutcome] = []
    for batch in command.batches[:BATCHES_MAX]:
        try:
            after, result = _append(apply, after, batch)
            outcomes.append(AppendOutcome(result))
        except Refused as refusal:
            outcomes.append(AppendOutcome(None, refusal.code, refusal.detail))
    _put(apply, command.log, before, after)
    return outcomes


def _find(apply: Apply, log_id: int) -> Log:
    log = LOGS.get(apply, LogKey(log_id))
    if log is None:
        raise topic_not_found(f"with the log {log_id}")
    return log


def _put(apply: Apply, log_id: int, before: Log, after: Log) -> None:
    if after is not before:
        LOGS.put(apply, LogKey(log_id), appended(apply, log_id, before, after))


def _append(apply: Apply, log: Log, command: AppendBatch) -> tuple[Log, Appended]:
    """Write the rows of a batch, and return what the row of the log becomes. Raises Refused before it writes
    anything."""
    check_writer(log.settings, log.owner, command.writer, log.topic)
    check_size(command)
    if command.sequence is not None:
        known = _sent_before(apply, command.log, command.sequence, command.count)
        if known is not None:
            return log, Appended(known.first, log.newest_ms)
    if command.expected_last is not None and command.expected_last != log.next - 1:
        detail = f"expected_last: the last record has the offset {log.next - 1}, not {command.expected_last}"
        raise Refused("conflict", detail)
    check_waiting(log)
    producers, producers_ms = log.producers, log.producers_ms
    if command.sequence is not None:
        producers += _remember(apply, log, command.log, command.sequence, command.count)
        producers_ms = producers_ms if log.producers else apply.now + PRODUCER_KEPT_MS
    at_ms = max(apply.now, log.newest_ms)
    batch = Batch(command.count, at_ms, command.format, command.data, command.inflated)
    BATCHES.put(apply, BatchKey(command.log, log.next), batch)
    after = replace(
        log,
        next=log.next + command.count,
        newest_ms=at_ms,
        batches=log.batches + 1,
        batch_bytes=log.batch_bytes + len(command.data),
        producers=producers,
        producers_ms=producers_ms,
    )
    return after, Appended(log.next, at_ms)


def check_size(command: AppendBatch) -> None:
    """Raise Refused `invalid_field` if the batch is empty or too large."""
    if (
        not 1 <= command.count <= RECORDS_MAX
        or len(command.data) > BATCH_BYTES_MAX
        or not 0 <= command.inflated <= INFLATED_BYTES_MAX
    ):
        size = f"{BATCH_BYTES_MAX} bytes, and {INFLATED_BYTES_MAX} before they are compressed"
        raise Refused("invalid_field", f"records: want 1 to {RECORDS_MAX} with at most {size}")


def check_waiting(log: Log) -> None:
    """Raise Refused `rate_limited` if the log needs time to store records."""
    if log.batch_bytes > WAITING_BYTES_MAX or log.batches > WAITING_ROWS_MAX:
        raise Refused("rate_limited", TOO_FAST)


# --- producers -----------------------------------------------------------------------------------------
def _sent_before(apply: Apply, log: int, sequence: Sequence, count: int) -> ProducedBatch | None:
    """Return the batch, if it was appended before. Raises Refused if it is neither that nor the next one."""
    producer = PRODUCERS.get(apply, ProducerKey(log, sequence.producer))
    if producer is None or sequence.epoch > producer.epoch:
        if sequence.first == 0 or producer is None:
            return None
        raise _out_of_order(0, sequence.first)
    if sequence.epoch < producer.epoch:
        raise Refused("conflict", f"epoch: the producer has begun epoch {producer.epoch} since")
    for batch in producer.last:
        if batch.sequence == sequence.first and batch.count == count:
            return batch
    newest = producer.last[-1]
    expected = (newest.sequence + newest.count) % SEQUENCES
    if sequence.first != expected:
        raise _out_of_order(expected, sequence.first)
    return None


def _out_of_order(expected: int, actual: int) -> Refused:
    return Refused("conflict", f"sequence: want {expected}, not {actual}")


def _remember(apply: Apply, log: Log, log_id: int, sequence: Sequence, count: int) -> int:
    """Returns how many rows were added."""
    key = ProducerKey(log_id, sequence.producer)
    before = PRODUCERS.get(apply, key)
    is_full = before is None and log.producers >= PRODUCERS_MAX
    if is_full:
        oldest = islice(PRODUCERS.scan(apply, log_id), PRODUCERS_COMPARED)
        PRODUCERS.delete(apply, min(oldest, key=lambda row: row[1].at_ms)[0])
    last = before.last if before is not None and before.epoch == sequence.epoch else ()
    last = (*last[1 - PRODUCED_KEPT :], ProducedBatch(sequence.first, log.next, count))
    PRODUCERS.put(apply, key, Producer(sequence.epoch, last, apply.now))
    return before is None and not is_full


# --- the end -------------------------------------------------------------------------------------------
def end_log(apply: Apply, _: int, message: EndLog) -> None:
    log = LOGS.get(apply, LogKey(message.log))
    if log is not None:
        due_at(apply, message.log, log, 0)
        LOGS.delete(apply, LogKey(message.log))
        apply.add_work(encode(ForgetLog(message.log)))


def forget_log(apply: Apply, work: ForgetLog) -> ForgetLog | None:
    left = DELETED_PER_PIECE
    for batch in [key for key, _ in islice(BATCHES.scan(apply, work.log), left)]:
        BATCHES.delete(apply, batch)
        left -= 1
    for producer in [key for key, _ in islice(PRODUCERS.scan(apply, work.log), left)]:
        PRODUCERS.delete(apply, producer)
        left -= 1
    for key, segment in list(islice(SEGMENTS.scan(apply, work.log), left)):
        drop_segment(apply, key, segment)
        left -= 1
    return work if not left else None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {AppendBatch: append_batch, AppendBatches: append_batches}
MESSAGES: Final[_Functions] = {EndLog: end_log}
WORK: Final[_Functions] = {ForgetLog: forget_log}
