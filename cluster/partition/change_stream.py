"""The change stream of a partition: an ordered record of changes to its timelines, with offsets; pure.

The application publishes bytes while it applies a command, and each gets the next offset. A reader of the
stream remembers one offset. If the stream no longer has it, the reader starts again from the rows.
"""

from bisect import bisect_left
from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.partition.keys import STREAMS, Change, Head, StreamKey
from storage.rows import Reader, Writer

# A reader whose offset is older than this starts again from the timelines.
RETENTION_MS: Final = 7 * 24 * 3600 * 1000
TRUNCATE_ROWS_MAX: Final = 500  # rows per command; truncation is never urgent


class StreamRecord(NamedTuple):
    """A change with its place in the stream. `body` is encoded by the application."""

    partition: int
    offset: int
    body: bytes


def append(rows: Writer, head: Head, partition: int, now: int, body: bytes) -> StreamRecord:
    offset = head.stream_next
    STREAMS.put(rows, StreamKey(partition, offset), Change(now, body))
    head.stream_next += 1
    return StreamRecord(partition, offset, body)


def read_from(rows: Reader, partition: int, offset: int) -> Iterator[StreamRecord]:
    """Iterate over the changes from `offset` on, in order. Offsets begin at 1."""
    for key, change in STREAMS.scan(rows, partition, beyond=StreamKey(partition, max(offset, 1) - 1)):
        yield StreamRecord(partition, key.offset, change.body)


def bounds(rows: Reader, partition: int) -> tuple[int, int]:
    """Return the first offset that exists, and the next one after the last; (1, 1) if there is none. Read
    from the records, because a snapshot of several shards does not find the heads of all partitions."""
    first = next(STREAMS.scan(rows, partition), None)
    last = next(STREAMS.scan(rows, partition, reverse=True), None)
    return (first[0].offset, last[0].offset + 1) if first and last else (1, 1)


def first_kept(rows: Reader, head: Head, partition: int, now: int) -> int:
    """Return the first offset that the stream must keep, at most TRUNCATE_ROWS_MAX after the present one.
    Uses binary search to read few rows, because this is called for every partition."""

    def is_kept(offset: int) -> bool:
        change = STREAMS.get(rows, StreamKey(partition, offset))
        return change is None or change.at_ms > now - RETENTION_MS

    first = head.stream_first
    last = min(head.stream_next, first + TRUNCATE_ROWS_MAX)
    return first + bisect_left(range(first, last), True, key=is_kept)


def truncate(rows: Writer, head: Head, partition: int, below: int) -> None:
    below = min(below, head.stream_next, head.stream_first + TRUNCATE_ROWS_MAX)
    for offset in range(head.stream_first, below):
        STREAMS.delete(rows, StreamKey(partition, offset))
    head.stream_first = max(head.stream_first, below)
