"""When the leader of a partition has to look after a log, and what the log needs then.

The state machine writes the time into a row (`DueLogKey`), so logs in which nothing is written any more are
looked after, too, and all others cost nothing. `node/features/topics/keeper.py` is the leader's part.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

import msgspec

from cluster.partition.apply import Apply
from node.features.topics.state.rows import (
    BATCHES,
    DUE_LOGS,
    LOGS,
    SEGMENTS,
    Batch,
    BatchKey,
    DueLogKey,
    Log,
    LogKey,
    Segment,
    SegmentKey,
    TopicSettings,
)
from storage.ids import partition_of
from storage.rows import PRESENT, Reader

MINUTE_MS: Final = 60 * 1000
DAY_MS: Final = 24 * 60 * MINUTE_MS

# Rows that are worth a segment: one with full bytes is the largest blob that is a single file.
SEGMENT_BYTES: Final = 8 << 20
SEGMENT_ROWS: Final = 10_000  # a segment of short batches, which takes the leader 0.1 s
# In a log with segments, fewer bytes are moved after some minutes, so that thousands of logs have small rows.
WAITING_BYTES_MIN: Final = 1 << 20
SEAL_AFTER_MS: Final = 10 * MINUTE_MS
# A segment is deleted when its newest record is too old. So it covers at most this part of the time for which
# records are kept, and the oldest ones are deleted only a little late.
SPANS: Final = 8
ANY_MS: Final = 1 << 62
# Records of a compacted topic that were replaced or deleted are gone after this time.
COMPACT_AFTER_MS: Final = DAY_MS

replace = msgspec.structs.replace


class Upkeep(NamedTuple):
    """The times (Unix ms) from which on a log needs something; None: not at present."""

    trim_ms: int | None  # its oldest records are to be deleted
    seal_ms: int | None  # its rows are to be moved to a segment
    compact_ms: int | None  # replaced records are to be removed from its segments
    producers_ms: int | None  # old producers are to be forgotten

    @property
    def next_ms(self) -> int:
        """0 if the log needs nothing."""
        return min((at_ms for at_ms in self if at_ms is not None), default=0)


def upkeep_of(rows: Reader, log_id: int, log: Log) -> Upkeep:
    segment = next((row for _, row in SEGMENTS.scan(rows, log_id)), None) if log.segments else None
    batch = next((row for _, row in scan_batches(rows, log_id, log.sealed)), None) if log.batches else None
    return Upkeep(
        _trim_ms(log, segment, batch),
        _seal_ms(log, batch),
        _compact_ms(rows, log_id, log),
        log.producers_ms if log.producers else None,
    )


def scan_batches(rows: Reader, log_id: int, sealed: int) -> Iterator[tuple[BatchKey, Batch]]:
    """Return the rows that are in no segment yet. Older ones may wait to be deleted."""
    return BATCHES.scan(rows, log_id, beyond=BatchKey(log_id, sealed - 1) if sealed else None)


def _trim_ms(log: Log, segment: Segment | None, batch: Batch | None) -> int | None:
    if segment is not None:
        return expiry_ms(log, segment.size, segment.last_ms)
    return expiry_ms(log, len(batch.data), batch.at_ms) if batch is not None else None


def expiry_ms(log: Log, size: int, newest_ms: int) -> int | None:
    """Return when the oldest records of a log are to be deleted: they have `size` bytes, and were appended
    until `newest_ms`."""
    if log.segment_bytes + log.batch_bytes - size >= log.settings.keep_bytes:
        return log.newest_ms
    return None if log.settings.is_compacted else newest_ms + log.settings.keep_ms


def is_full(log: Log) -> bool:
    """Return whether the rows are enough for a segment."""
    return log.batch_bytes >= SEGMENT_BYTES or log.batches >= SEGMENT_ROWS


def _seal_ms(log: Log, batch: Batch | None) -> int | None:
    if batch is None:
        return None
    if is_full(log):
        return log.newest_ms
    wait_ms = _wait_ms(log)
    return None if wait_ms is None else batch.at_ms + wait_ms


def _wait_ms(log: Log) -> int | None:
    """Return how long rows may wait until they are moved to a segment. None: until they fill one."""
    if log.segments and log.batch_bytes >= WAITING_BYTES_MIN:
        return SEAL_AFTER_MS
    if log.settings.is_compacted:
        return COMPACT_AFTER_MS
    return max(SEAL_AFTER_MS, span_ms(log.settings)) if log.segments else None


def span_ms(settings: TopicSettings) -> int:
    """Return the time that a segment may cover."""
    return ANY_MS if settings.is_compacted else settings.keep_ms // SPANS


def _compact_ms(rows: Reader, log_id: int, log: Log) -> int | None:
    if not log.settings.is_compacted or not log.segments:
        return None
    new = next((row for _, row in scan_segments(rows, log_id, log.compacted)), None)
    return new.first_ms + COMPACT_AFTER_MS if new is not None else None


def scan_segments(rows: Reader, log_id: int, start: int) -> Iterator[tuple[SegmentKey, Segment]]:
    """Return the segments from this offset on, which is the beginning of one."""
    return SEGMENTS.scan(rows, log_id, beyond=SegmentKey(log_id, start - 1) if start else None)


# --- the row with the time -----------------------------------------------------------------------------
def put_log(apply: Apply, log_id: int, log: Log) -> None:
    """Write the row of a log after anything but an append, with the time of its next upkeep."""
    LOGS.put(apply, LogKey(log_id), due_at(apply, log_id, log, upkeep_of(apply, log_id, log).next_ms))


def due_at(apply: Apply, log_id: int, log: Log, at_ms: int) -> Log:
    """Change the time of the next upkeep; 0: the log needs none."""
    if at_ms == log.due_ms:
        return log
    partition = partition_of(log_id)
    if log.due_ms:
        DUE_LOGS.delete(apply, DueLogKey(partition, log.due_ms, log_id))
    if at_ms:
        DUE_LOGS.put(apply, DueLogKey(partition, at_ms, log_id), PRESENT)
    return replace(log, due_ms=at_ms)


def appended(apply: Apply, log_id: int, before: Log, after: Log) -> Log:
    """Bring the next upkeep forward, if an append makes that necessary. Reads no rows."""
    settings, now = after.settings, after.newest_ms
    keep_rows_bytes = settings.keep_bytes + settings.keep_bytes // 4  # so that not every append deletes a row
    if is_full(after) or (not after.segments and after.batch_bytes > keep_rows_bytes):
        at_ms = now
    elif not before.batches:
        at_ms = now + (_wait_ms(after) or settings.keep_ms)
    elif after.segments and before.batch_bytes < WAITING_BYTES_MIN <= after.batch_bytes:
        at_ms = now + SEAL_AFTER_MS
    else:
        at_ms = after.due_ms
    if after.producers and after.producers_ms < at_ms:
        at_ms = after.producers_ms
    return due_at(apply, log_id, after, at_ms) if not after.due_ms or at_ms < after.due_ms else after


def change_settings(apply: Apply, log_id: int, log: Log, settings: TopicSettings) -> None:
    """Write the row of a log with other settings, which may concern older records."""
    compacted = log.compacted if settings.is_compacted == log.settings.is_compacted else 0
    put_log(apply, log_id, replace(log, settings=settings, compacted=compacted))


def next_due_ms(rows: Reader, partition: int) -> int | None:
    """Return when the next log of a partition is due."""
    return next((key.at_ms for key, _ in DUE_LOGS.scan(rows, partition)), None)


def due_logs(rows: Reader, partition: int, now: int) -> list[int]:
    """Return the logs of a partition that are due, the most urgent first."""
    log_ids: list[int] = []
    for key, _ in DUE_LOGS.scan(rows, partition):
        if key.at_ms > now:
            break
        log_ids.append(key.log)
    return log_ids
