"""Checks once a second whether there is space for writes.

When a limit is reached, commands that add data are rejected before they enter the log; reads and deletes
continue. The limits are the quota, the reserve of free disk space, the disk's inodes and the map size of the
shards. A limit that cannot be measured, such as a disk quota of the operating system, is detected when a
write fails, or the reserve file does not fit. That file keeps space for the journal and for LMDB commits,
even if something else fills the disk.

In a cluster, a node without space also transfers its leaderships (`node.membership.rebalancer`). It takes
none back until it has had space for LEAD_DELAY_S, so that leaderships do not move back and forth.
"""

import errno
import math
import time
from collections.abc import Callable
from typing import Final

import msgspec
import trio

from node.runtime.activity import sleep_until_next
from node.runtime.logs import get_logger
from node.runtime.settings import Storage
from storage.directory import DataDirectory
from storage.shard import ShardStatistics
from storage.space import (
    ALLOCATE_MARGIN_BYTES,
    INODES,
    NO_SPACE,
    RESERVE_FILE_BYTES,
    WARN_SHARE,
    DiskSpace,
    Full,
    Limit,
    Low,
    ReserveFile,
    Room,
    SpaceLimits,
    Verdict,
    assess,
    is_out_of_space,
    limits_of,
    measure,
    mib,
)

log = get_logger("storage")

POLL_INTERVAL_S: Final = 1.0
LEAD_DELAY_S: Final = 30.0  # how long a node must have had space before it leads again
RETRY_S: Final = 10.0  # between attempts to allocate space after a write has failed for lack of it


class Usage(msgspec.Struct, frozen=True):
    """The size of the node's data, and failures of its stores for lack of space."""

    used_bytes: int
    shards: tuple[ShardStatistics, ...] = ()
    lack: str = ""  # why the journal or a shard is waiting for space now
    refused: int = 0  # blobs rejected for lack of space since the start
    refusal: str = ""  # why the last one was rejected


class DiskSpaceMonitor:
    """The router calls `full` for every command that adds data."""

    def __init__(self, directory: DataDirectory, settings: Storage, usage: Callable[[], Usage]) -> None:
        self._directory = directory
        self._usage = usage
        size = min(RESERVE_FILE_BYTES, settings.reserve_bytes)
        self._reserve = ReserveFile(directory.reserve, size) if size else None
        self._remedy = f"; writes resume when {mib(size + ALLOCATE_MARGIN_BYTES)} are free" if size else ""
        self._limits = SpaceLimits(settings.quota_bytes or None, settings.reserve_bytes)
        self._failure = ""  # why a write failed for lack of space; empty once there is space again
        self._failed_at = 0.0
        self._refused = 0  # blobs, as of the last measurement
        self._full_at = -math.inf
        self._listeners: list[Callable[[], None]] = []
        self.verdict: Verdict = Room()
        self.used_bytes = 0
        self.disk = DiskSpace(0, 0)
        self.spare_bytes = 0  # that can still be used before a warning starts; negative after that

    def full(self) -> bool:
        return isinstance(self.verdict, Full)

    def is_short(self) -> bool:
        """Return whether to free space now that would otherwise be freed later."""
        return not isinstance(self.verdict, Room)

    def hindrance(self) -> str:
        """Return why this node should not lead: it has no space, or had none a moment ago. Else empty."""
        if self.full() or time.monotonic() - self._full_at < LEAD_DELAY_S:
            return self.reason or "there was no space for writes a moment ago"
        return ""

    def on_change(self, listener: Callable[[], None]) -> None:
        """Call `listener` in the trio thread when writes are rejected or accepted again, and when a warning
        starts or ends."""
        self._listeners.append(listener)

    @property
    def room_bytes(self) -> int:
        """How many more bytes this node accepts, as far as the disk and the quota determine that."""
        room = self.disk.free_bytes - self._limits.reserve_bytes
        if self._limits.quota_bytes is not None:
            room = min(room, self._limits.quota_bytes - self.used_bytes)
        return max(0, room)

    @property
    def reason(self) -> str:
        """Why writes are rejected; empty while they are accepted."""
        return self.verdict.reason if isinstance(self.verdict, Full) else ""

    @property
    def warning(self) -> str:
        """What is running out; empty if nothing is, or if writes are rejected already."""
        return self.verdict.warning if isinstance(self.verdict, Low) else ""

    def look(self) -> None:
        """Measure everything and update the verdict. Blocks for microseconds, longer only while it allocates
        the reserve file."""
        usage = self._usage()
        self.used_bytes = usage.used_bytes
        self.disk = measure(self._directory.path)
        free = self.disk.free_bytes
        self._note_failures(usage)
        if self._reserve is not None:
            if not self._failure:
                self._reserve.update(free)
                if self._reserve.exceeds_quota:  # as after a restart; photos would take the reserve's place
                    self._failure, self._failed_at = NO_SPACE[errno.EDQUOT], time.monotonic()
            free = self._reserve.available(free)
        limits = limits_of(self.used_bytes, self.disk, free, self._limits)
        spare = [limit.left - limit.warn_below for limit in limits if limit.name != INODES]
        self.spare_bytes = min([free, *spare])
        limits += _map_limits(usage.shards)
        before, verdict = self.verdict, assess(self.verdict, limits)
        if self._failure and not isinstance(verdict, Full):
            verdict = Full(self._failure + self._remedy)
        self.verdict = verdict
        if isinstance(verdict, Full):
            self._full_at = time.monotonic()
        if (type(before), _names(before)) != (type(verdict), _names(verdict)):
            self._log()

    def _note_failures(self, usage: Usage) -> None:
        """Remember that a write has failed for lack of space, until the reserve file can be allocated again.
        Without a reserve file, a small file must do."""
        now = time.monotonic()
        refused, self._refused = usage.refused > self._refused, usage.refused
        if lack := usage.lack or (usage.refusal if refused else ""):
            self._failure, self._failed_at = lack, now
            if self._reserve is not None:
                self._reserve.release()
        elif self._failure and now - self._failed_at >= RETRY_S:
            if self._reserve is not None:
                has_space = self._reserve.allocate(ALLOCATE_MARGIN_BYTES)
            else:
                has_space = not is_out_of_space(self._directory.staging)
            self._failure, self._failed_at = "" if has_space else self._failure, now

    def _log(self) -> None:
        match self.verdict:
            case Full(reason):
                log.warning("storage_full", reason=reason)
            case Low(warning):
                log.warning("storage_low", reason=warning)
            case Room():
                log.info("storage_has_room", used_bytes=self.used_bytes)

    async def run(self) -> None:
        """Until cancelled."""
        while True:
            before = self.verdict
            await trio.to_thread.run_sync(self.look)
            if type(before) is not type(self.verdict):
                for listener in self._listeners:
                    listener()
            await sleep_until_next(POLL_INTERVAL_S)


def _names(verdict: Verdict) -> tuple[str, ...]:
    return () if isinstance(verdict, Room) else verdict.names


def _map_limits(shards: tuple[ShardStatistics, ...]) -> list[Limit]:
    return [
        Limit(
            f"storage.map_bytes (shard {number:02})",
            shard.map_bytes - shard.live_bytes,
            shard.map_bytes,
            int(shard.map_bytes * WARN_SHARE),
            f"{mib(shard.live_bytes)} used of a map of {mib(shard.map_bytes)}",
        )
        for number, shard in enumerate(shards)
    ]
