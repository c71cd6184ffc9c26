"""The discovery index of a running node: a thread that keeps the database up to date, and threads that read
it.

    found = await index.read(lambda tables: tables.execute("SELECT …").fetchall())

The thread holds Python's lock while it works, so requests would wait for it. It therefore works in steps of a
few milliseconds and rests between them: after new changes until others may have come, and while it builds a
new database at least as long as it worked. A lower priority from the operating system would not help:
requests would then wait for a thread that does not get its turn.

A database that is damaged, has an older format or lies behind the streams is replaced. `rebuild` makes a new
one next to the present one, which answers until the new one is complete.

The index has only the partitions that the node holds, and adds and removes them as they move. Queries of the
whole site go through `site_index.py`.

Deleted words are scrubbed from the files. That rewrites all words, so a large index is scrubbed less often.

The index is a file under `cache/discovery`, and never part of a backup. It only finds ids: who may see them
is decided from the rows. To add tables, write a part (`index_part.py`) and list it in `index_parts.py`.
"""

import os
import sqlite3
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Final, Protocol

import msgspec
import trio

from cluster.partition.change_stream import StreamRecord
from cluster.partition.keys import HEADS, HEADS_PARTITION, Head, HeadKey
from cluster.replication.holdings import HeldSnapshot, Holdings, NotHeld
from cluster.routing.footprint import note_read_of_all
from node.features.booking.rows import EventKey
from node.features.discovery.index_file import RECORDS_MAX, WRITTEN_MAX, IndexFile, IndexStatistics, Unusable
from node.features.discovery.index_part import Feature
from node.features.discovery.read_connection import ReadConnection
from node.runtime.logs import get_logger
from node.social.album_uses import AlbumKey, AlbumUseKey
from node.social.changes import Liked, Unliked, decode
from storage.shard import Shard, Snapshot
from storage.space import disable_copy_on_write

log = get_logger("discovery")

REST_S: Final = 0.05  # after new changes, so that each step has several of them
# While changes keep coming, the thread rests this many times as long as it worked, because an object that
# changes repeatedly is processed once. Likes only change the order of results, so they may wait longer.
BUSY_REST_RATIO: Final = 20
REST_S_MAX: Final = 0.5
LIKES_REST_S: Final = 10.0  # after a step with several likes, unless other changes arrive
STEP_S: Final = 0.01  # of work between two rests
REST_RATIO: Final = 1.0  # seconds of rest for each second of such work
LOOK_INTERVAL_S: Final = 60.0  # without changes, all streams are compared in case a report was missed
RETRY_DELAY_S: Final = 10.0  # after a failure, such as a full disk
SNAPSHOT_GAP_S: Final = 0.5  # between two snapshots of a series, …
SNAPSHOTS_WAIT_S_MAX: Final = 30.0  # … for which the index waits at most this long
LATE_S: Final = 30.0  # new posts are usually found within a second
SCRUB_REST_RATIO: Final = 100  # seconds between two scrubs for each second that the first one took
OPEN_TIMEOUT_S: Final = 5.0  # for a search that arrives before the thread has opened the index
OPEN_INTERVAL_S: Final = 0.01
READS_MAX: Final = 4  # at the same time; further ones wait
READ_CACHE_KIB: Final = 8 << 10  # of each connection that reads
SQLITE_MIN: Final = (3, 35)  # for RETURNING
_DAMAGE: Final = ("SQLITE_CORRUPT", "SQLITE_NOTADB")  # beginnings of SQLite's names for damaged files
# The keys of albums and events without their partitions and ids.
_COMPARED: Final = {key[2:3] + key[11:] for key in (AlbumKey(0).encode(), EventKey(0).encode())}
_NAME: Final = "index-{}.db"
_SUFFIXES: Final = ("", "-wal", "-shm")  # of the files of a database


class NotReady(Exception):
    """The index has just been started, or cannot be read. Try again later."""


class Source(Protocol):
    """The rows and streams of the node, for any thread."""

    def heads(self, partitions: Iterable[int]) -> list[tuple[int, Head]]: ...

    def read(self) -> Snapshot: ...


class ShardSource:
    def __init__(self, shards: Sequence[Shard], holdings: Holdings) -> None:
        self._shards = shards
        self._holdings = holdings

    def heads(self, partitions: Iterable[int]) -> list[tuple[int, Head]]:
        partition_ids, mask = tuple(partitions), len(self._shards) - 1
        partition_heads = []
        for number, shard in enumerate(self._shards):
            with shard.reading() as rows:
                for partition in partition_ids:
                    if partition & mask == number:
                        head = HEADS.get(rows, HeadKey(HEADS_PARTITION, partition))
                        partition_heads.append((partition, head or Head()))
        return partition_heads

    def read(self) -> Snapshot:
        """Reads of an absent partition raise NotHeld."""
        absent = self._holdings.absent
        return HeldSnapshot(self._shards, (), absent) if absent else Snapshot(self._shards)


class DiscoveryStatistics(msgspec.Struct, frozen=True):
    records: int  # changes processed since the start
    behind_s: float  # the age of the oldest change that is not processed yet; 0 if there is none
    building: bool  # what is older may not be found yet
    built_percent: int
    rebuilds: int  # since the start
    bytes: int
    failure: str  # why the last step failed; empty after a success

    @property
    def is_late(self) -> bool:
        """Return whether something has kept the index from following for longer than a busy machine needs."""
        return bool(self.failure) or self.behind_s > LATE_S

    def describe(self) -> str:
        if self.failure:
            return f"cannot be updated: {self.failure}"
        if self.building:
            return f"being built: {self.built_percent} %"
        return f"{self.behind_s:.0f} s behind" if self.is_late else "current"


class DiscoveryIndex:
    """`changed`, `rows_changed` and `installed` receive the engine's events; `run` runs in a nursery."""

    def __init__(self, folder: Path, source: Source, partitions: int, features: Sequence[Feature]) -> None:
        self._folder = folder
        self._source = source
        self._partitions = range(partitions)
        self._features = features
        self._changed: dict[int, float] = {}  # partitions, and since when they have new changes
        self._following_since: float | None = None  # that time, for the partition in progress
        self._installed: set[int] = set()  # partitions whose rows a snapshot has replaced
        self._installed_at = -SNAPSHOT_GAP_S
        self._outdated: set[int] = set()  # partitions in which any album or event may have changed
        self._written: set[bytes] = set()  # keys of rows that no stream names
        self._absent: frozenset[int] = frozenset()
        self._lost: set[int] = set()  # partitions that have left since the last step, even if they are back
        self._is_distributed = False
        self._woken = threading.Event()
        self._hurried = threading.Event()  # there is more to do than likes
        self._likes = 0  # that have arrived since the last step began
        self._stopping = False
        self._rebuild = False
        # The first file answers searches. The last one is built, and replaces the others when it is complete.
        self._files: list[IndexFile] = []
        self._connections: list[tuple[Path, sqlite3.Connection]] = []
        self._reading = trio.CapacityLimiter(READS_MAX)
        self._failure = ""
        self._steps = 0
        self.version: int | None = None  # differs after each step of the thread, and is None during it
        self._rebuilds = 0
        self._statistics = IndexStatistics(0, 0, partitions)
        self._bytes = 0
        self._scrubbed_s = 0.0  # of work in the scrub that is under way
        self._scrub_at = 0.0  # the earliest time for the next one
        self._idle_s = LOOK_INTERVAL_S  # until the next step, if nothing changes

    # --- events ----------------------------------------------------------------------------------------
    def changed(self, records: Iterable[StreamRecord]) -> None:
        now = time.monotonic()
        for record in records:
            self._changed.setdefault(record.partition, now)
            if isinstance(decode(record.body), Liked | Unliked):
                self._likes += 1
            elif not self._hurried.is_set():
                self._hurried.set()
        if not self._woken.is_set():
            self._woken.set()

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Receive the written keys of ALBUM_ROWS, BOOKING_ROWS and ALBUM_USES."""
        for key in keys:
            if key[2:3] + key[11:] in _COMPARED or key[2] == AlbumUseKey.KIND:
                home = int.from_bytes(key[:2], "big")
                if len(self._written) < WRITTEN_MAX:
                    self._written.add(key)
                else:
                    self._outdated.add(home)
                self._changed.setdefault(home, time.monotonic())
                self._hurry()

    def _hurry(self) -> None:
        self._hurried.set()
        self._woken.set()

    def installed(self, partition: int) -> None:
        """A snapshot has replaced the rows of a partition, with its stream."""
        self._installed_at = time.monotonic()
        self._installed.add(partition)
        self._outdated.add(partition)
        self._changed.setdefault(partition, time.monotonic())
        self._hurry()

    def hold(self, absent: frozenset[int], *, is_distributed: bool) -> None:
        """Index all partitions but the absent ones. Call it before their rows are deleted."""
        self._lost.update(absent - self._absent)
        self._absent, self._is_distributed = absent, is_distributed
        self._hurry()

    def complete(self) -> frozenset[int]:
        """Return the partitions for which this index can answer, while rows are distributed."""
        excluded = self._absent | self._lost
        return next((index.complete() - excluded for index in self._files[:1]), frozenset())

    def rebuild(self) -> None:
        """Build a new index. The present one answers until the new one is complete."""
        self._rebuild = True
        self._hurry()

    def statistics(self) -> DiscoveryStatistics:
        latest, oldest = self._statistics, min(self._changed.copy().values(), default=None)
        if (since := self._following_since) is not None:
            oldest = since if oldest is None else min(oldest, since)
        return DiscoveryStatistics(
            records=latest.records,
            behind_s=0.0 if oldest is None else time.monotonic() - oldest,
            building=latest.built < latest.partitions,
            built_percent=latest.percent,
            rebuilds=self._rebuilds,
            bytes=self._bytes,
            failure=self._failure,
        )

    # --- reading ---------------------------------------------------------------------------------------
    async def read[T](self, query: Callable[[sqlite3.Connection], T]) -> T:
        """Call `query` in a thread. Right after the start, wait until the index is open. Raises NotReady."""
        with trio.move_on_after(OPEN_TIMEOUT_S):
            while not self._files and not self._failure:
                await trio.sleep(OPEN_INTERVAL_S)
        return await trio.to_thread.run_sync(partial(self.read_now, query), limiter=self._reading)

    def read_now[T](self, query: Callable[[sqlite3.Connection], T]) -> T:
        """Call `query` in this thread, for at most a millisecond if it is the event loop's. Raises
        NotReady."""
        note_read_of_all()
        if not self._files:
            raise NotReady(self._failure or "the search index has not been opened yet")
        path = self._files[0].path
        connection: sqlite3.Connection | None = None
        while self._connections and connection is None:
            known, held = self._connections.pop()
            if known == path:
                connection = held
            else:
                held.close()
        try:
            if connection is None:
                connection = sqlite3.connect(
                    path, isolation_level=None, check_same_thread=False, factory=ReadConnection
                )
                connection.execute(f"PRAGMA cache_size = -{READ_CACHE_KIB}")
                connection.execute("PRAGMA query_only = ON")
            result = query(connection)
        except sqlite3.DatabaseError as error:
            if connection is not None:
                connection.close()
            if isinstance(error, sqlite3.ProgrammingError):  # a bug
                raise
            log.warning("search_index_unreadable", reason=str(error))
            raise NotReady("the search index cannot be read") from error
        self._connections.append((path, connection))
        return result

    # --- writing ---------------------------------------------------------------------------------------
    async def run(self) -> None:
        """Run the thread until cancelled."""
        if sqlite3.sqlite_version_info < SQLITE_MIN:
            self._failure = f"search needs SQLite 3.35 or later, and Python has {sqlite3.sqlite_version}"
            log.error("search_unavailable", reason=self._failure)
            return
        async with trio.open_nursery() as nursery:
            nursery.start_soon(partial(trio.to_thread.run_sync, self._work, limiter=trio.CapacityLimiter(1)))
            try:
                await trio.sleep_forever()
            finally:
                self._stopping = True
                self._hurry()

    def _work(self) -> None:
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        # SQLite writes its `-shm` files through a memory map, and new files inherit this from their folder.
        descriptor = os.open(self._folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        disable_copy_on_write(descriptor)
        os.close(descriptor)
        try:
            self._keep_current()
        finally:  # a wait for the event loop may be cancelled
            for index in self._files:
                index.close()
            while self._connections:
                self._connections.pop()[1].close()

    def _keep_current(self) -> None:
        looked = -LOOK_INTERVAL_S
        while not self._stopping:
            self._wait_for_snapshots()
            self._woken.clear()
            self._hurried.clear()
            likes, self._likes = self._likes, 0
            began = time.thread_time()
            if time.monotonic() - looked >= LOOK_INTERVAL_S:
                looked = time.monotonic()
                for partition in self._partitions:
                    self._changed.setdefault(partition, looked)
            try:
                self.version = None
                is_busy = self._step()
                self.version = self._steps = self._steps + 1
                self._failure = ""
            except Exception as error:  # the node works without the index; `heliograph doctor` reports it
                if not (isinstance(error, NotHeld) and self._is_leaving(error.partition)):
                    log.error("search_index_failed", exc_info=error)
                    self._failure = str(error) or type(error).__name__
                self._woken.wait(RETRY_DELAY_S)
                continue
            if not is_busy:
                self._rest(BUSY_REST_RATIO * (time.thread_time() - began), likes)

    def _wait_for_snapshots(self) -> None:
        """Let a series of snapshots finish first, because this thread would slow a new node's rows down."""
        until = time.monotonic() + SNAPSHOTS_WAIT_S_MAX
        while self._files and time.monotonic() < min(until, self._installed_at + SNAPSHOT_GAP_S):
            if self._stopping:
                return
            time.sleep(SNAPSHOT_GAP_S / 10)

    def _is_leaving(self, partition: int) -> bool:
        """Return whether an unreadable partition has yet to be dropped. This thread may notice its absence
        before the call of `hold`, which wakes the thread."""
        return partition not in self._absent or partition in self._lost

    def _rest(self, seconds: float, likes: int) -> None:
        """Wait for changes, and then until `seconds` have passed since the last step, within the limits."""
        ended = time.monotonic()
        self._woken.wait(self._idle_s)
        time.sleep(REST_S)
        if likes > 1:
            self._hurried.wait(ended + LIKES_REST_S - time.monotonic())
        if not self._stopping:
            time.sleep(max(0.0, ended + min(seconds, REST_S_MAX) - time.monotonic()))

    def _step(self) -> bool:
        """Follow the streams, and build something. Returns whether there is more to do."""
        if not self._files:
            self._open()
        newest = self._files[-1]
        if newest.is_built and (self._rebuild or self._is_outdated(newest)):
            self._files.append(self._make(newest.number + 1))
            self._rebuilds += 1
        self._rebuild = False
        is_moving = self._move_partitions()
        while self._installed:
            heads = self._source.heads({self._installed.pop()} - self._absent)
            for index in list(self._files):
                with self._replaced_if_unusable(index):
                    index.check(heads)
        self._compare_outdated()
        began = time.monotonic()
        for partition, since in list(self._changed.items()):
            began = rest_after(began)
            self._following_since = since
            del self._changed[partition]
            has_more = True
            try:
                has_more = self._follow(partition)
            finally:
                if has_more:
                    self._changed[partition] = since
                self._following_since = None
        self._build()
        while len(self._files) > 1 and self._files[-1].is_built:
            self._remove(self._files.pop(0))
        is_scrubbing = self._scrub()
        self._statistics = self._files[-1].statistics()
        self._bytes = sum(index.size() for index in self._files)
        return is_moving or is_scrubbing or bool(self._changed) or not self._files[-1].is_built

    def _held(self) -> list[int]:
        return [partition for partition in self._partitions if partition not in self._absent]

    def _move_partitions(self) -> bool:
        """Drop and add partitions. Returns whether there is more to do."""
        lost, has_more = self._lost.copy(), False
        for index in list(self._files):
            with self._replaced_if_unusable(index):
                index.drop_partitions(lost | self._absent)
                if self._is_distributed:
                    index.share()
        self._lost -= lost
        for index in list(self._files):
            with self._replaced_if_unusable(index):
                has_more |= index.remove_dropped(pauses())
                if gained := index.missing(self._held()):
                    index.add_partitions(self._source.heads(gained))
        return has_more

    def _is_outdated(self, index: IndexFile) -> bool:
        try:
            return index.is_worn()
        except sqlite3.DatabaseError as error:
            if not is_lost(error):
                raise
            return True

    def _scrub(self) -> bool:
        """Remove deleted words from the disk, if it is time to. Returns whether there is more to do now."""
        newest, began = self._files[-1], time.monotonic()
        self._idle_s = LOOK_INTERVAL_S
        with self._replaced_if_unusable(newest):
            if not newest.is_built or not newest.needs_scrub():
                return False
            if began < self._scrub_at:
                self._idle_s = min(LOOK_INTERVAL_S, self._scrub_at - began)
                return False
            while (has_more := newest.scrub()) and time.monotonic() - began < STEP_S:
                pass
            self._scrubbed_s += time.monotonic() - began
            if not has_more:
                self._scrub_at = time.monotonic() + self._scrubbed_s * SCRUB_REST_RATIO
                self._scrubbed_s = 0.0
            rest_after(began)
        return True

    def _follow(self, partition: int) -> bool:
        """Process new changes of a partition. Returns whether there may be more."""
        has_more = False
        for index in [] if partition in self._lost else list(self._files):
            with self._source.read() as rows, self._replaced_if_unusable(index):
                has_more |= index.follow(rows, partition) == RECORDS_MAX
        return has_more

    def _compare_outdated(self) -> None:
        while self._outdated:
            home = self._outdated.pop()
            for index in self._files:
                index.outdate(home)
        while self._written:
            key = self._written.pop()
            for index in self._files:
                index.outdate_row(key)
        for index in list(self._files):
            with self._source.read() as rows, self._replaced_if_unusable(index):
                index.compare_outdated(rows, pauses())

    def _build(self) -> None:
        newest = self._files[-1]
        if newest.is_built:
            return
        pause = pauses()
        with self._source.read() as rows, self._replaced_if_unusable(newest):
            newest.build(rows, pause)
        pause()

    # --- files -----------------------------------------------------------------------------------------
    @contextmanager
    def _replaced_if_unusable(self, index: IndexFile) -> Iterator[None]:
        try:
            yield
        except (Unusable, sqlite3.DatabaseError) as error:
            if not is_lost(error):
                raise
            log.warning("search_index_replaced", reason=str(error))
            self._files.remove(index)
            self._remove(index)
            if not self._files:
                self._files = [self._make(index.number + 1)]
            self._rebuilds += 1

    def _open(self) -> None:
        """Open the files that are usable, or else make one."""
        numbers = sorted(int(path.stem.partition("-")[2]) for path in self._folder.glob(_NAME.format("*")))
        files = []
        for number in numbers:
            try:
                files.append(self._make(number))
            except (Unusable, sqlite3.DatabaseError) as error:
                if not is_lost(error):
                    raise
                log.info("search_index_outdated", reason=str(error))
                _unlink(self._path(number))
        self._files = files or [self._make(max(numbers, default=0) + 1)]

    def _make(self, number: int) -> IndexFile:
        """Open a file, or create it. Raises Unusable, sqlite3.DatabaseError."""
        heads = self._source.heads(self._held())
        index = IndexFile(self._path(number), number, self._features)
        try:
            index.check(heads)
            index.add_partitions(heads)
        except BaseException:
            index.close()
            raise
        return index

    def _path(self, number: int) -> Path:
        return self._folder / _NAME.format(number)

    def _remove(self, index: IndexFile) -> None:
        index.close()
        _unlink(index.path)


def rest_after(began: float) -> float:
    """Rest if the thread has worked for STEP_S, so that requests get their turn. Returns when the present
    step began."""
    now = time.monotonic()
    if now - began < STEP_S:
        return began
    time.sleep((now - began) * REST_RATIO)
    return time.monotonic()


def pauses() -> Callable[[], None]:
    """Return a function that long work in a thread calls often. It rests after each STEP_S."""
    began = time.monotonic()

    def pause() -> None:
        nonlocal began
        began = rest_after(began)

    return pause


def is_lost(error: Exception) -> bool:
    """Return whether a new database is needed. Other errors pass, such as a full disk."""
    return isinstance(error, Unusable) or getattr(error, "sqlite_errorname", "").startswith(_DAMAGE)


def _unlink(path: Path) -> None:
    """Remove a database. Connections that read it can finish."""
    for suffix in _SUFFIXES:
        path.with_name(path.name + suffix).unlink(missing_ok=True)
