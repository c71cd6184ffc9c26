"""Deleting the oldest records of logs, and forgetting producers that write no more."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.topics.state.logs import PRODUCER_KEPT_MS
from node.features.topics.state.rows import (
    BATCHES,
    LOGS,
    PRODUCERS,
    SEGMENTS,
    BatchKey,
    Log,
    LogKey,
    ProducerKey,
    Segment,
    SegmentKey,
)
from node.features.topics.state.segments import drop_segment, find_log
from node.features.topics.state.upkeep import expiry_ms, put_log, scan_batches
from node.social.state_machine import encode

SEGMENTS_PER_COMMAND: Final = 200
ROWS_PER_COMMAND: Final = 1000
BYTES_PER_COMMAND: Final = 16 << 20  # of these rows, which LMDB reads to delete them
PRODUCERS_PER_PIECE: Final = 500  # checked at once: 2 ms

replace = msgspec.structs.replace


class TrimLog(msgspec.Struct, array_like=True, frozen=True, tag=912):
    """Deletes the oldest records that are too old or too much, as far as one command may. Refused `not_found`
    if the log was deleted."""

    log: int


class ForgetProducers(msgspec.Struct, array_like=True, frozen=True, tag=912):
    """Work: forget the producers of a log that have written nothing for PRODUCER_KEPT_MS."""

    log: int
    before_ms: int
    beyond: int  # the last producer that was checked


def trim_log(apply: Apply, command: TrimLog) -> None:
    log = _trim_segments(apply, command.log, find_log(apply, command.log))
    if not log.segments:
        log = _trim_rows(apply, command.log, log)
    if log.producers and log.producers_ms <= apply.now:
        apply.add_work(encode(ForgetProducers(command.log, apply.now - PRODUCER_KEPT_MS, 0)))
        log = replace(log, producers_ms=apply.now + PRODUCER_KEPT_MS)
    put_log(apply, command.log, log)


def _is_expired(apply: Apply, log: Log, size: int, newest_ms: int) -> bool:
    at_ms = expiry_ms(log, size, newest_ms)
    return at_ms is not None and at_ms <= apply.now


def _trim_segments(apply: Apply, log_id: int, log: Log) -> Log:
    expired: list[tuple[SegmentKey, Segment]] = []
    for key, segment in islice(SEGMENTS.scan(apply, log_id), SEGMENTS_PER_COMMAND):
        if not _is_expired(apply, log, segment.size, segment.last_ms):
            break
        expired.append((key, segment))
        size = log.segment_bytes - segment.size
        log = replace(log, first=segment.end, segments=log.segments - 1, segment_bytes=size)
    for key, segment in expired:
        drop_segment(apply, key, segment)
    return log


def _trim_rows(apply: Apply, log_id: int, log: Log) -> Log:
    expired: list[BatchKey] = []
    read = 0
    for key, batch in islice(scan_batches(apply, log_id, log.sealed), ROWS_PER_COMMAND):
        size = len(batch.data)
        if read > BYTES_PER_COMMAND or not _is_expired(apply, log, size, batch.at_ms):
            break
        expired.append(key)
        read += size
        end = key.first + batch.count
        log = replace(log, first=end, sealed=end, batches=log.batches - 1, batch_bytes=log.batch_bytes - size)
    for key in expired:
        BATCHES.delete(apply, key)
    return log


def forget_producers(apply: Apply, work: ForgetProducers) -> ForgetProducers | None:
    after = ProducerKey(work.log, work.beyond) if work.beyond else None
    producers = list(islice(PRODUCERS.scan(apply, work.log, beyond=after), PRODUCERS_PER_PIECE))
    old = [key for key, producer in producers if producer.at_ms <= work.before_ms]
    for key in old:
        PRODUCERS.delete(apply, key)
    log = LOGS.get(apply, LogKey(work.log))
    if log is not None and old:
        put_log(apply, work.log, replace(log, producers=log.producers - len(old)))
    return replace(work, beyond=producers[-1][0].producer) if len(producers) == PRODUCERS_PER_PIECE else None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {TrimLog: trim_log}
WORK: Final[_Functions] = {ForgetProducers: forget_producers}
