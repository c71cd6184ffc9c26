"""Moving the records of a log from rows to segments, and replacing segments.

The leader of a log's partition stores the records of many rows as a blob, and then proposes `SealSegment`,
which makes the segment part of the log and deletes the rows. If the leader dies before, the rows stay, and
the blob is deleted after a day, because only its unconfirmed reference exists.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.topics.state.rows import (
    BATCHES,
    LOGS,
    SEGMENTS,
    BatchKey,
    Log,
    LogKey,
    Segment,
    SegmentKey,
)
from node.features.topics.state.upkeep import put_log, scan_segments
from node.social.blob_references import COLLECT_AFTER_MS, send_keep, send_unused
from node.social.state_machine import encode

ROWS_PER_PIECE: Final = (
    1500  # deleted by one command; a segment of 200-byte records in batches of 100 has as many
)
BYTES_PER_PIECE: Final = 16 << 20  # of these rows, which LMDB reads to delete them
REPLACED_MAX: Final = 200  # segments that one command replaces
# Readers that found a segment before it was deleted can still read it for so long.
READABLE_MS: Final = 10 * 60 * 1000

replace = msgspec.structs.replace


class SealSegment(msgspec.Struct, array_like=True, frozen=True, tag=911):
    """Sent to the partition of the log, after the blob was stored and `Reference`d under the segment's
    number. Refused `not_found` if the log was deleted, `conflict` if other rows are the next ones."""

    log: int
    first: int  # the first offset that is in rows
    rows: int  # with the offsets of the segment
    row_bytes: int
    segment: Segment


class ReplaceSegments(msgspec.Struct, array_like=True, frozen=True, tag=913):
    """Replaces successive segments by others with the same records, or without those that compaction removes.
    Refused `not_found`, `conflict` if the log has other segments."""

    log: int
    first: int  # the first offset
    blobs: tuple[bytes, ...]  # the hashes of the present segments
    segments: tuple[Segment, ...]  # each begins where the one before ends


class MarkCompacted(msgspec.Struct, array_like=True, frozen=True, tag=914):
    """States that each key has only one record before this offset. Refused `not_found`."""

    log: int
    below: int


class ForgetBatches(msgspec.Struct, array_like=True, frozen=True, tag=911):
    """Work: delete the rows whose records are in segments."""

    log: int
    below: int  # offset


def seal_segment(apply: Apply, command: SealSegment) -> None:
    log, segment = find_log(apply, command.log), command.segment
    if command.first != log.sealed or not log.sealed < segment.end <= log.next:
        raise Refused(
            "conflict", f"the rows of log {command.log} begin at {log.sealed} and end at {log.next}"
        )
    _put_segment(apply, SegmentKey(command.log, command.first), segment, log.owner)
    rest = forget_batches(apply, ForgetBatches(command.log, segment.end))
    if rest is not None:
        apply.add_work(encode(rest))
    after = replace(
        log,
        sealed=segment.end,
        batches=log.batches - command.rows,
        batch_bytes=log.batch_bytes - command.row_bytes,
        segments=log.segments + 1,
        segment_bytes=log.segment_bytes + segment.size,
    )
    put_log(apply, command.log, after)


def forget_batches(apply: Apply, work: ForgetBatches) -> ForgetBatches | None:
    keys: list[BatchKey] = []
    size = 0
    for key, batch in BATCHES.scan(apply, work.log):
        if key.first >= work.below:
            break
        if len(keys) == ROWS_PER_PIECE or size > BYTES_PER_PIECE:
            _delete(apply, keys)
            return work
        keys.append(key)
        size += len(batch.data)
    _delete(apply, keys)
    return None


def _delete(apply: Apply, keys: list[BatchKey]) -> None:
    for key in keys:
        BATCHES.delete(apply, key)


def replace_segments(apply: Apply, command: ReplaceSegments) -> None:
    log = find_log(apply, command.log)
    count = min(len(command.blobs), REPLACED_MAX)
    old = list(islice(scan_segments(apply, command.log, command.first), count))
    is_same = bool(old) and old[0][0].first == command.first and old[-1][1].end == command.segments[-1].end
    if not is_same or tuple(segment.blob for _, segment in old) != command.blobs:
        raise Refused("conflict", f"the segments of log {command.log} from {command.first} on have changed")
    for key, segment in old:
        drop_segment(apply, key, segment)
    first = command.first
    for segment in command.segments:
        _put_segment(apply, SegmentKey(command.log, first), segment, log.owner)
        first = segment.end
    size = sum(segment.size for segment in command.segments) - sum(segment.size for _, segment in old)
    after = replace(
        log,
        segments=log.segments + len(command.segments) - len(old),
        segment_bytes=log.segment_bytes + size,
    )
    put_log(apply, command.log, after)


def _put_segment(apply: Apply, key: SegmentKey, segment: Segment, owner: int) -> None:
    SEGMENTS.put(apply, key, segment)
    send_keep(apply, segment.blob, segment.reference, owner, False)


def drop_segment(apply: Apply, key: SegmentKey, segment: Segment) -> None:
    """Delete a segment. Its blob is deleted soon, as if nobody had used it for almost a day."""
    SEGMENTS.delete(apply, key)
    send_unused(apply, segment.blob, segment.reference, apply.now - COLLECT_AFTER_MS + READABLE_MS)


def mark_compacted(apply: Apply, command: MarkCompacted) -> None:
    log = find_log(apply, command.log)
    put_log(apply, command.log, replace(log, compacted=min(max(command.below, log.compacted), log.sealed)))


def find_log(apply: Apply, log_id: int) -> Log:
    """Raises Refused `not_found`."""
    log = LOGS.get(apply, LogKey(log_id))
    if log is None:
        raise Refused("not_found", f"there is no log {log_id}")
    return log


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    SealSegment: seal_segment,
    ReplaceSegments: replace_segments,
    MarkCompacted: mark_compacted,
}
WORK: Final[_Functions] = {ForgetBatches: forget_batches}
