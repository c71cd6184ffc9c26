"""Reads the records of a log that are still in rows, and finds those in segments; pure."""

from collections.abc import Callable, Iterable, Iterator
from itertools import dropwhile
from typing import NamedTuple

from node.features.topics.batches import DEFLATED, SPARSE, Stored, decode, reader_bytes
from node.features.topics.segments import Window, decode_batches, offset_since
from node.features.topics.state.rows import BATCHES, SEGMENTS, Batch, BatchKey, Log, Segment, SegmentKey
from storage.rows import Reader

Measure = Callable[[Stored], int]  # the bytes of a batch, as they matter to its reader


class Fetched(NamedTuple):
    """A part of a log. The first batch may begin before the offset that was asked for, and a reader skips its
    first records then."""

    batches: list[Stored]
    next: int  # continue here


def read_batches(
    rows: Reader, log: int, offset: int, bytes_max: int, measure: Measure = reader_bytes
) -> Fetched:
    """Return batches from `offset` on: as many as `bytes_max` allows, but at least one if there is any."""
    batches, _ = _fitting((stored(*row) for row in _scan(rows, log, offset)), bytes_max, measure)
    return Fetched(batches, batches[-1].first + batches[-1].count if batches else offset)


def read_window(
    data: bytes, part: Window, offset: int, bytes_max: int, measure: Measure = reader_bytes
) -> Fetched:
    """Return batches like `read_batches`, from a part of a segment. Empty if compaction has removed its
    records from `offset` on. Raises SegmentDamaged."""
    reaching = dropwhile(lambda batch: not _reaches(batch, offset), decode_batches(data))
    batches, following = _fitting(reaching, bytes_max, measure)
    return Fetched(batches, part.next if following is None else following)


def _fitting(batches: Iterable[Stored], bytes_max: int, measure: Measure) -> tuple[list[Stored], int | None]:
    """Return the first batches, and the offset of the next one if there is no room for it."""
    fitting: list[Stored] = []
    size = 0
    for batch in batches:
        size += measure(batch)
        if fitting and size > bytes_max:
            return fitting, batch.first
        fitting.append(batch)
    return fitting, None


def _reaches(batch: Stored, offset: int) -> bool:
    """Return whether the batch has a record with this offset or a later one. It may not, if compaction has
    removed the records that followed."""
    if batch.format & ~DEFLATED != SPARSE:
        return offset < batch.first + batch.count
    return any(number >= offset for number, _ in decode(batch))


def stored(key: BatchKey, batch: Batch) -> Stored:
    return Stored(key.first, batch.count, batch.at_ms, batch.format, batch.data, batch.inflated)


def _scan(rows: Reader, log: int, offset: int) -> Iterator[tuple[BatchKey, Batch]]:
    """Yield the batches from the one with this offset on. Most readers ask for the beginning of a batch,
    which needs no search."""
    following = BATCHES.scan(rows, log, beyond=BatchKey(log, offset - 1) if offset else None)
    first = next(following, None)
    if first is None or first[0].first != offset:
        before = next(BATCHES.scan(rows, log, beyond=BatchKey(log, offset + 1), reverse=True), None)
        if before is not None and before[0].first + before[1].count > offset:
            yield before
    if first is not None:
        yield first
        yield from following


def offset_at(rows: Reader, log: int, first: int, end: int, at_ms: int) -> int:
    """Return the first offset of the batch that was appended at this time or later, between two offsets;
    `end` if there is none. Searches in halves, because times never go back."""
    while first < end:
        middle = (first + end) // 2
        row = next(BATCHES.scan(rows, log, beyond=BatchKey(log, middle + 1), reverse=True), None)
        if row is not None and row[1].at_ms >= at_ms:
            end = min(row[0].first, middle)
        else:
            first = max(row[0].first + row[1].count, middle + 1) if row else middle + 1
    return end


def segment_with(rows: Reader, log: int, offset: int) -> tuple[int, Segment] | None:
    """Return the segment that covers an offset, after its first offset."""
    row = next(SEGMENTS.scan(rows, log, beyond=SegmentKey(log, offset + 1), reverse=True), None)
    return (row[0].first, row[1]) if row is not None and offset < row[1].end else None


def offset_since_time(rows: Reader, log_id: int, log: Log, at_ms: int) -> int:
    """Like `offset_at`, for all records of a log. Short batches are joined in segments, so a few older
    records may come first there."""
    earliest: tuple[int, Segment] | None = None
    first, end = log.first, log.sealed
    while first < end:
        covering = segment_with(rows, log_id, (first + end) // 2)
        if covering is None:  # its rows are damaged or missing, which reading reports
            break
        if covering[1].last_ms >= at_ms:
            earliest, end = covering, covering[0]
        else:
            first = covering[1].end
    if earliest is not None:
        return offset_since(*earliest, at_ms)
    return offset_at(rows, log_id, log.sealed, log.next, at_ms)
