"""Looks after the logs of the partitions that this node leads: moves full rows to segments, deletes old
records, merges short segments and compacts them.

`state/upkeep.py` decides what a log needs. Every step ends with one command, and the next one
begins with the rows that it left. So another leader can continue after any of them, and what was stored for a
step that did not end is deleted after a day.
"""

from collections.abc import AsyncIterator, Iterable, Sequence
from itertools import islice
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.blob_replication.placement import NotEnoughCopies
from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.raft.ready import LeaderStatus
from cluster.replication.waiters import Postponed
from node.blobs.receiver import UploadReceiver
from node.features.topics.compaction import BatchJoiner, Keeps, NewestRecords, mergeable
from node.features.topics.log_reader import FileMissing, LogReader
from node.features.topics.log_reads import stored
from node.features.topics.segments import (
    FILE_BYTES_MAX,
    SegmentBuilder,
    SegmentDamaged,
    SegmentWriter,
    decode_batches,
)
from node.features.topics.state.retention import TrimLog
from node.features.topics.state.rows import LOGS, SEGMENTS, DueLogKey, Log, LogKey, Segment
from node.features.topics.state.segments import REPLACED_MAX, MarkCompacted, ReplaceSegments, SealSegment
from node.features.topics.state.upkeep import (
    DAY_MS,
    due_logs,
    next_due_ms,
    scan_batches,
    scan_segments,
    span_ms,
    upkeep_of,
)
from node.images.probe import MediaType
from node.runtime.database import Database
from node.runtime.leader_tasks import due_partitions
from node.runtime.logs import get_logger
from storage.ids import partition_of
from storage.rows import Reader

log = get_logger("topics")

CHECK_INTERVAL_S: Final = 10.0  # for logs that are due by time; full ones wake the keeper
WAKE_DELAY_S: Final = 0.05  # in which further logs may become due
RETRY_DELAY_S: Final = 5.0  # of a log after an error
FAILED_DELAY_S: Final = 60.0  # after one that nobody expected
# Each takes up to 40 MB of memory and 0.2 s of processor time, which writers need. The partitions of a topic
# often fill their segments at the same time.
LOGS_PARALLEL_MAX: Final = 2
NEWEST_SEGMENTS: Final = 64  # considered for a merge
DELETIONS_KEPT_MS: Final = DAY_MS  # records without a value, so that readers learn of the deletion
SEGMENT_TYPE: Final = MediaType("segment of a log", "application/x-heliograph-log", "log")
CLUSTER_ERRORS: Final = (Postponed, NotEnoughCopies, FileMissing, SegmentDamaged)

Covered = tuple[int, Segment]  # a segment after its first offset


class Sealed(NamedTuple):
    """The next rows of a log as a segment."""

    writer: SegmentWriter
    end: int
    rows: int
    row_bytes: int


class LogKeeper:
    """Start `run` in the node's nursery."""

    row_kinds = (DueLogKey.KIND,)

    def __init__(self, database: Database, receiver: UploadReceiver, reader: LogReader) -> None:
        self._database = database
        self._receiver = receiver
        self._reader = reader
        self._woken = trio.Event()
        self._changed: set[int] = set()  # partitions in which the time of a log has changed
        self._busy: set[int] = set()  # logs
        self._delayed: dict[int, float] = {}  # logs after an error, with the time of the next attempt

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Process the rows that a commit wrote or removed."""
        for key in keys:
            if key[2] == DueLogKey.KIND:
                self._check_soon(int.from_bytes(key[:2], "big"))

    def leader_changed(self, partition: int, _status: LeaderStatus) -> None:
        self._check_soon(partition)

    def _check_soon(self, partition: int) -> None:
        self._changed.add(partition)
        self._woken.set()

    async def run(self, partitions: Iterable[int]) -> None:
        """Run until cancelled."""
        partitions = tuple(partitions)
        async with trio.open_nursery() as nursery:
            check_at = 0.0
            while True:
                with trio.move_on_at(check_at):
                    await self._woken.wait()
                    await trio.sleep(WAKE_DELAY_S)
                self._woken = trio.Event()
                changed, self._changed = self._changed.intersection(partitions), set()
                if trio.current_time() >= check_at:
                    check_at = trio.current_time() + CHECK_INTERVAL_S
                    changed = set(partitions)
                for log_id in self._due(sorted(changed)):
                    self._busy.add(log_id)
                    nursery.start_soon(self._look_after, log_id)

    def _due(self, partitions: Sequence[int]) -> list[int]:
        """Return logs that need something now, as many as may be looked after at a time."""
        now = trio.current_time()
        self._delayed = {log_id: at for log_id, at in self._delayed.items() if at > now}
        free = LOGS_PARALLEL_MAX - len(self._busy)
        log_ids: list[int] = []
        due = due_partitions(self._database, partitions, next_due_ms)
        with self._database.read() as rows:
            for partition in due:
                log_ids += due_logs(rows, partition, now_ms())
        ready = [log_id for log_id in log_ids if log_id not in self._busy and log_id not in self._delayed]
        self._changed.update(map(partition_of, ready[free:]))  # looked at again when a task ends
        return ready[:free]

    async def _look_after(self, log_id: int) -> None:
        try:
            before: Log | None = None
            while (log_row := self._read_log(log_id)) is not None and log_row.due_ms <= now_ms():
                if log_row == before:
                    raise Refused("conflict", "the log is still due, although nothing is left to do")
                await self._step(log_id, log_row)
                before = log_row
        except Refused as refusal:  # it was deleted, or another leader was faster
            log.info("log_not_changed", log=log_id, reason=refusal.detail)
            self._delayed[log_id] = trio.current_time() + RETRY_DELAY_S
        except CLUSTER_ERRORS as error:
            log.warning("log_postponed", log=log_id, reason=str(error))
            self._delayed[log_id] = trio.current_time() + RETRY_DELAY_S
        except Exception as error:  # clients choose the records: they must not end one leader after the other
            log.error("log_keeper_failed", log=log_id, exc_info=error)
            self._delayed[log_id] = trio.current_time() + FAILED_DELAY_S
        finally:
            self._busy.discard(log_id)
            self._check_soon(partition_of(log_id))

    def _read_log(self, log_id: int) -> Log | None:
        if not self._database.router.engine.leads(partition_of(log_id)):
            return None
        with self._database.read() as rows:
            log_row = LOGS.get(rows, LogKey(log_id))
        return log_row if log_row is not None and log_row.due_ms else None

    async def _step(self, log_id: int, log_row: Log) -> None:
        with self._database.read() as rows:
            upkeep = upkeep_of(rows, log_id, log_row)
        now = now_ms()

        def is_due(at_ms: int | None) -> bool:
            return at_ms is not None and at_ms <= now

        if is_due(upkeep.seal_ms) and not is_due(upkeep.trim_ms):
            await self._seal(log_id, log_row)
            if not log_row.settings.is_compacted:
                await self._merge(log_id, log_row)
            elif self._has_much_new(log_id):
                await self._compact(log_id)
        elif is_due(upkeep.compact_ms) and not is_due(upkeep.trim_ms):
            await self._compact(log_id)
        else:
            await self._do(log_id, TrimLog(log_id))

    async def _do(self, log_id: int, command: msgspec.Struct) -> None:
        await self._database.do(partition_of(log_id), command, grows=False)
        await self._database.visible(partition_of(log_id))

    # --- segments --------------------------------------------------------------------------------------
    async def _seal(self, log_id: int, log_row: Log) -> None:
        sealed = await trio.to_thread.run_sync(self._build, log_id, log_row)
        segment = await self._store(sealed.writer, sealed.end, log_row.owner)
        command = SealSegment(log_id, log_row.sealed, sealed.rows, sealed.row_bytes, segment)
        await self._do(log_id, command)
        log.debug("segment_sealed", log=log_id, first=log_row.sealed, end=sealed.end, bytes=segment.size)

    def _build(self, log_id: int, log_row: Log) -> Sealed:
        with self._database.read() as rows:
            return build_segment(rows, log_id, log_row.sealed, span_ms(log_row.settings))

    async def _store(self, writer: SegmentWriter, end: int, owner: int) -> Segment:
        content = await trio.to_thread.run_sync(b"".join, writer.parts)  # 8 MiB take some milliseconds

        async def chunks() -> AsyncIterator[bytes]:
            yield content

        received = await self._receiver.receive(chunks(), FILE_BYTES_MAX)
        typed = msgspec.structs.replace(received, type=SEGMENT_TYPE, refusal="")
        stored = await self._receiver.store(typed, owner, is_original=False)
        return writer.segment(end, stored.hash, stored.media)

    async def _merge(self, log_id: int, log_row: Log) -> None:
        """Merge the newest segments, if they are short."""
        with self._database.read() as rows:
            segments = islice(SEGMENTS.scan(rows, log_id, reverse=True), NEWEST_SEGMENTS)
            newest = [(key.first, segment) for key, segment in segments]
        since_ms = newest[0][1].last_ms - span_ms(log_row.settings) if newest else 0
        newest = [entry for entry in newest if entry[1].first_ms >= since_ms]
        count = mergeable([segment.size for _, segment in newest], FILE_BYTES_MAX)
        if count:
            await self._replace(log_id, newest[count - 1 :: -1], None)

    async def _replace(self, log_id: int, old: Sequence[Covered], keeps: Keeps | None) -> None:
        """Replace successive segments by as few as possible. With `keeps`, only some records remain."""
        first, first_ms = old[0][0], old[0][1].first_ms
        builder = SegmentBuilder(first, first_ms)
        joiner = BatchJoiner(builder.add, keeps)
        for _, segment in old:
            data = await self._reader.load(segment)
            await trio.to_thread.run_sync(_add_all, joiner, data)
        await trio.to_thread.run_sync(joiner.flush)
        if len(old) == 1 and not joiner.removed:
            return
        with self._database.read() as rows:
            log_row = LOGS.get(rows, LogKey(log_id))
        if log_row is None:
            return
        ends = [*(writer.first for writer in builder.writers[1:]), old[-1][1].end]
        builder.writers[-1].last_ms = old[-1][1].last_ms
        new = [
            await self._store(writer, end, log_row.owner)
            for writer, end in zip(builder.writers, ends, strict=True)
        ]
        blobs = tuple(segment.blob for _, segment in old)
        await self._do(log_id, ReplaceSegments(log_id, first, blobs, tuple(new)))
        log.debug(
            "segments_replaced", log=log_id, first=first, old=len(old), new=len(new), removed=joiner.removed
        )

    # --- compaction ------------------------------------------------------------------------------------
    def _has_much_new(self, log_id: int) -> bool:
        """Return whether at least half of the segments' bytes were added since the last compaction. So each
        record is read only a few times."""
        with self._database.read() as rows:
            log_row = LOGS.get(rows, LogKey(log_id))
            if log_row is None:
                return False
            new = sum(segment.size for _, segment in scan_segments(rows, log_id, log_row.compacted))
        return 2 * new >= log_row.segment_bytes

    async def _compact(self, log_id: int) -> None:
        """Remove the records that others have replaced, from as many new segments as the memory for their
        keys allows, and from all older ones."""
        with self._database.read() as rows:
            log_row = LOGS.get(rows, LogKey(log_id))
            if log_row is None:
                return
            segments = [(key.first, _without_index(segment)) for key, segment in SEGMENTS.scan(rows, log_id)]
        newest, below = NewestRecords(now_ms() - DELETIONS_KEPT_MS), log_row.compacted
        for first, segment in segments:
            if first >= log_row.compacted and not newest.is_full:
                data = await self._reader.load(segment)
                await trio.to_thread.run_sync(_remember_all, newest, data)
                below = segment.end
        group: list[Covered] = []
        for entry in [older for older in segments if older[1].end <= below]:
            size = sum(segment.size for _, segment in group)
            if group and (size + entry[1].size > FILE_BYTES_MAX or len(group) == REPLACED_MAX):
                await self._replace(log_id, group, newest.keeps)
                group = []
            group.append(entry)
        if group:
            await self._replace(log_id, group, newest.keeps)
        await self._do(log_id, MarkCompacted(log_id, below))


def build_segment(rows: Reader, log_id: int, first: int, longest_ms: int) -> Sealed:
    """Return the next rows of a log, from the offset `first` on, as many as fit into a segment that covers at
    most this time."""
    sizes: list[tuple[int, int]] = []  # the first offset and the bytes of each row
    builder: SegmentBuilder | None = None
    joiner: BatchJoiner | None = None
    end = first
    for key, batch in scan_batches(rows, log_id, first):
        if builder is None or joiner is None:
            builder = SegmentBuilder(first, batch.at_ms)
            joiner = BatchJoiner(builder.add)
        if batch.at_ms > builder.writers[0].first_ms + longest_ms:
            break
        joiner.add(stored(key, batch))
        if len(builder.writers) > 1:
            break
        sizes.append((key.first, len(batch.data)))
        end = key.first + batch.count
    if builder is None or joiner is None:
        raise Refused("conflict", f"log {log_id} has no rows from {first} on")
    joiner.flush()
    if len(builder.writers) > 1:
        end = builder.writers[1].first
    rows_in = [size for start, size in sizes if start < end]
    return Sealed(builder.writers[0], end, len(rows_in), sum(rows_in))


def _without_index(segment: Segment) -> Segment:
    """A log can have many segments, whose indexes need more memory than everything else."""
    return msgspec.structs.replace(segment, offsets=(), times=(), positions=())


def _remember_all(newest: NewestRecords, data: bytes) -> None:
    newest.add(decode_batches(data))


def _add_all(joiner: BatchJoiner, data: bytes) -> None:
    for batch in decode_batches(data):
        joiner.add(batch)
