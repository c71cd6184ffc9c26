"""Reads the records of a log on any node: the older ones from segments, the others from rows.

The files of segments are on their owners. Other nodes fetch them into their cache (`open_blob`).
"""

import os
from collections.abc import Awaitable, Callable
from io import FileIO
from typing import Final

import trio

from cluster.partition.commands import Refused
from node.features.topics.batches import reader_bytes
from node.features.topics.log_reads import Fetched, Measure, read_batches, read_window, segment_with
from node.features.topics.segments import HEADER, SegmentDamaged, window
from node.features.topics.state.rows import LOGS, LogKey, Segment
from node.runtime.database import Database
from node.runtime.logs import get_logger
from storage.shared_files import SharedFile

log = get_logger("topics")

OpenFile = Callable[[bytes], Awaitable[FileIO | SharedFile]]
# A segment may be replaced or deleted after its row was read.
ATTEMPTS: Final = 3


class FileMissing(Exception):
    """No node can supply the file now."""


async def _no_files(digest: bytes) -> FileIO | SharedFile:
    raise FileMissing(f"blob {digest.hex()}: the node is starting")


class LogReader:
    def __init__(self, database: Database) -> None:
        self.open_file: OpenFile = _no_files  # raises FileMissing; set when the node's services exist
        self._database = database

    async def read(
        self, log_id: int, offset: int, bytes_max: int, measure: Measure = reader_bytes
    ) -> Fetched:
        """Return batches from `offset` on, or from the oldest one. Empty only at the end of the log. Raises
        Refused `unavailable`."""
        await trio.lowlevel.checkpoint()  # some readers go through a whole log, and need 10 ms for each page
        reason = ""
        for _ in range(ATTEMPTS):
            while True:
                with self._database.read() as rows:
                    log_row = LOGS.get(rows, LogKey(log_id))
                    if log_row is None:
                        return Fetched([], offset)
                    offset = max(offset, log_row.first)
                    if offset >= log_row.next:
                        return Fetched([], offset)
                    if offset >= log_row.sealed:
                        return read_batches(rows, log_id, offset, bytes_max, measure)
                    covering = segment_with(rows, log_id, offset)
                if covering is None:
                    reason = f"no segment has the offset {offset}"
                    break
                try:
                    page = await self._read_segment(*covering, offset, bytes_max, measure)
                except (FileMissing, SegmentDamaged) as error:
                    reason = str(error)
                    break
                if page.batches:
                    return page
                offset = page.next  # compaction has removed the last records of the segment
        log.error("records_unreadable", log=log_id, offset=offset, reason=reason)
        raise Refused("unavailable", "these records cannot be read now")

    async def _read_segment(
        self, first: int, segment: Segment, offset: int, bytes_max: int, measure: Measure
    ) -> Fetched:
        part = window(first, segment, offset, bytes_max)
        if part is None:
            return Fetched([], segment.end)
        data = await self._read_file(segment.blob, part.position, part.size)
        return read_window(data, part, offset, bytes_max, measure)

    async def load(self, segment: Segment) -> bytes:
        """Return all batches of a segment. Raises FileMissing."""
        return await self._read_file(segment.blob, len(HEADER), segment.size - len(HEADER))

    async def _read_file(self, blob: bytes, position: int, size: int) -> bytes:
        file = await self.open_file(blob)
        try:
            return await trio.to_thread.run_sync(os.pread, file.fileno(), size, position)
        finally:
            file.close()
