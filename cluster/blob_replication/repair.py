"""Finds blobs that this node should store but does not have, and fetches them from other nodes.

A round has two steps. First, it compares the references in this node's rows with its files, asks the other
nodes which of the missing blobs they have, and fetches those at once of which there are too few copies. Then
it fetches the rest, which only moves here because the layout has changed. Admins can pause the second step.
Clients have priority over both (`cluster.blob_replication.throttle`).

A partition without missing blobs is not checked again, because nothing is lost unnoticed: references in new
commits are checked a few seconds later (`note`), and a snapshot, a new layout, a damaged file or a full disk
lead to a new check. So a round costs nothing on a node that has everything, however many blobs that are. To
be safe, all partitions are checked every few hours.

A blob may lose its last reference or move to a bucket at any time, and then the other nodes delete their
files. So a blob that no node has counts only if current rows still need it, and missing blobs are counted
again when their rows change.

Repair does not look for files without references (garbage collection does) and reads no bytes
(`cluster.blob_replication.scrub` does).
"""

import math
from collections import defaultdict
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import aclosing
from typing import Final, Protocol

import msgspec
import structlog
import trio

from cluster.blob_replication.batches import Batches
from cluster.blob_replication.copies import BlobReference
from cluster.blob_replication.fetching import BlobUnavailable, Fetching, ReferenceIndex
from cluster.blob_replication.rounds import Rounds
from cluster.blob_replication.throttle import Throttle
from cluster.blob_replication.transfers import Held, Transfers, count_copies, select
from cluster.peers.messages import HASHES_MAX
from storage.blobs import Blobs

log = structlog.stdlib.get_logger("heliograph.blobs")

INTERVAL_S: Final = 600.0
WHOLE_INTERVAL_S: Final = 6 * 3600.0  # between two checks of all partitions: a million blobs take a minute
START_DELAY_S: Final = 2.0  # lets the start of a node or new links finish first
ROWS_WAIT_S_MAX: Final = 60.0  # for which snapshots that follow each other postpone a round
MISSING_INTERVAL_S: Final = 30.0  # while blobs are missing that no node could send, …
PAUSE_SHARE: Final = 5.0  # … but at least this multiple of the last round's duration
NOTED_DELAY_S: Final = 3.0  # because pending offers may still bring the blobs
NOTED_MAX: Final = 100_000  # blobs, 10 MB; above it, a whole round starts instead
WATCHED_MAX: Final = 400  # missing blobs of a partition: 10 MB in all; others wait for the next round
GROUPS_KEPT_MAX: Final = 20  # of up to HASHES_MAX blobs: 5 MB
POLL_INTERVAL_S: Final = 2.0  # between two checks whether this node owns more partitions than before
ROWS_AT_ONCE: Final = 200  # about 1 ms of the event loop
PAUSE_S: Final = 0.005  # between two such portions


class Connecting(Protocol):
    """The method of `cluster.peers.links.Links` that is used here."""

    def on_connected(self, listener: Callable[[bytes, bool], None]) -> None: ...


class RepairStatistics(msgspec.Struct, frozen=True):
    """`checked`, `missing`, `fetched` and `bytes` are counted since the start; `last_…` refers to the last
    round."""

    rounds: int
    is_running: bool
    checked: int  # references
    missing: int  # missing files
    fetched: int
    bytes: int
    last_ended_ms: int  # Unix; 0 before the first round has ended
    last_seconds: float
    last_missing: int  # files still missing after the last round, except paused moves
    is_unchecked: bool  # not all partitions were checked since the start, so any blob may be missing
    wanted: int = 0  # files that are missing now, as far as they were counted
    wanted_bytes: int = 0
    lacking: int = 0  # of `wanted`, blobs with fewer copies than there should be
    absent: int = 0  # of `lacking`, blobs that no reachable node had
    absent_bytes: int = 0


class _Missing:
    """The blobs of a partition that this node lacks."""

    __slots__ = ("absent", "absent_bytes", "blobs", "bytes", "is_counted", "lacking", "watched")

    def __init__(self) -> None:
        self.blobs = self.bytes = 0
        self.lacking = 0  # of `blobs`, those with too few copies
        self.absent = self.absent_bytes = 0  # … and those that no reachable node has
        self.is_counted = False  # whether all are counted
        self.watched: set[bytes] = set()  # of `blobs`, those whose changed rows start a round

    def add(self, blob: BlobReference, *, is_lacking: bool = False, sign: int = 1) -> None:
        self.blobs += sign
        self.bytes += sign * blob.size
        self.lacking += sign * is_lacking
        if sign < 0:
            self.watched.discard(blob.digest)
        elif len(self.watched) < WATCHED_MAX:
            self.watched.add(blob.digest)


class _Moves:
    """Missing blobs with enough copies, and the nodes that have them. If there are too many to remember, they
    must be searched again."""

    def __init__(self) -> None:
        self.groups: list[tuple[list[BlobReference], Held]] = []
        self.are_complete = True

    def add(self, references: list[BlobReference], held: Held) -> None:
        if len(self.groups) == GROUPS_KEPT_MAX:
            self.groups, self.are_complete = [], False
        if references and self.are_complete:
            self.groups.append((references, held))


class Repair:
    """Repairs the blobs of one node. Start `run` in its nursery."""

    def __init__(
        self,
        blobs: Blobs,
        fetching: Fetching,
        references: ReferenceIndex,
        now_ms: Callable[[], int],
        is_full: Callable[[], bool] = lambda: False,
        throttle: Throttle | None = None,
        batches: Batches | None = None,
        catch_up: Callable[[Sequence[int]], Awaitable[bool]] | None = None,
    ) -> None:
        """`is_full` returns whether this node has no space; then it fetches nothing. Call `hurry` when there
        is space again. `catch_up` waits a limited time until the rows of partitions are current."""
        self._is_full = is_full
        self._catch_up = catch_up
        self._blobs = blobs
        self._fetching = fetching
        self._references = references
        self._now_ms = now_ms
        self._throttle = throttle or Throttle()
        self._transfers = Transfers(fetching, self._throttle, batches)
        self._rounds = Rounds(INTERVAL_S, START_DELAY_S)
        self._hurried = trio.Event()
        self._noted: dict[bytes, None] = {}  # in the order of arrival
        self._noted_schedule = Rounds(math.inf, NOTED_DELAY_S)
        self._lock = trio.Lock()
        self._found: dict[int, _Missing] = {}  # by partition, since its last check; others must be checked
        self._moving = trio.CancelScope()  # of the second step
        self._whole_at = -math.inf  # when the last check of all partitions began
        self._installed_at = -math.inf  # when a snapshot last replaced rows
        self._damaged = 0  # files found damaged before the last round
        self._count = self._checked = self._missing = self._fetched = self._bytes = 0
        self._last = (0, 0.0, 0)  # end (Unix ms), duration (s), missing files
        self._throttle.on_pause(self._pause_changed)

    def attach(self, links: Connecting) -> None:
        """Connect to the peers. When a peer becomes reachable, a round starts, because it may have missing
        blobs."""
        links.on_connected(self._link_changed)
        self.hurry()  # links are opened on demand, perhaps only by the others

    # --- events ----------------------------------------------------------------------------------------
    def _link_changed(self, _: bytes, is_connected: bool) -> None:
        if is_connected:
            self.hurry()

    def _pause_changed(self) -> None:
        self._moving.cancel()
        self.hurry()

    def note(self, digests: Iterable[bytes]) -> None:
        """Check these blobs soon, because rows that refer to them were written."""
        if not self._fetching.has_peers:
            return
        self._noted.update(dict.fromkeys(digests))
        if len(self._noted) > NOTED_MAX:
            self._noted.clear()
            self.expect_missing()
        elif self._noted and self._noted_schedule.next_deadline() == math.inf:
            self._noted_schedule.hurry(trio.current_time())
            self._hurried.set()

    def hurry(self) -> None:
        """Start a round soon, because a node has become reachable or there is space again."""
        self._rounds.hurry(trio.current_time())
        self._hurried.set()

    def expect_missing(self, partition: int | None = None) -> None:
        """Check this partition soon, or all of them, because any number of blobs may be missing: a snapshot
        has replaced rows, or this node owns other partitions than before."""
        if partition is None:
            self._found.clear()
        else:
            self._found.pop(partition, None)
            self._installed_at = trio.current_time()
        self._moving.cancel()  # because the next round may find blobs with too few copies
        self.hurry()

    def statistics(self) -> RepairStatistics:
        by_partition = self._found
        return RepairStatistics(
            self._count,
            self._lock.locked(),
            self._checked,
            self._missing,
            self._fetched,
            self._bytes,
            *self._last,
            self._is_unchecked(),
            sum(missing.blobs for missing in by_partition.values()),
            sum(missing.bytes for missing in by_partition.values()),
            sum(missing.lacking for missing in by_partition.values()),
            sum(missing.absent for missing in by_partition.values()),
            sum(missing.absent_bytes for missing in by_partition.values()),
        )

    def _is_unchecked(self) -> bool:
        if not self._fetching.has_peers:
            return False
        counted = {partition for partition, missing in self._found.items() if missing.is_counted}
        return any(map(self._fetching.owns, set(range(self._references.partitions)) - counted))

    def _owned_partitions(self) -> list[int]:
        return list(filter(self._fetching.owns, range(self._references.partitions)))

    # --- rounds ----------------------------------------------------------------------------------------
    async def run(self) -> None:
        """Run rounds until cancelled. On a single node they fetch nothing."""
        self._rounds.begin(trio.current_time())
        while True:
            self._hurried = trio.Event()
            round_at, noted_at = self._next_round_at(), self._noted_schedule.next_deadline()
            with trio.move_on_at(min(round_at, noted_at)):
                with trio.move_on_after(POLL_INTERVAL_S):
                    await self._hurried.wait()
                if self._is_unchecked():  # it has joined a group
                    self._rounds.hurry(trio.current_time())
                continue
            async with self._lock:
                if noted_at <= round_at:
                    await self._fetch_noted()
                else:
                    await self._run_round()

    def _next_round_at(self) -> float:
        """Let a series of snapshots finish first, because a new node cannot serve or vote without rows."""
        due = self._rounds.next_deadline()
        return max(due, min(self._installed_at + self._rounds.delay_s, due + ROWS_WAIT_S_MAX))

    async def run_round(self) -> RepairStatistics:
        """Check all partitions, after the round in progress."""
        async with self._lock:
            self._whole_at = -math.inf
            await self._run_round()
        return self.statistics()

    async def _run_round(self) -> None:
        began = trio.current_time()
        self._rounds.started()
        if not self._fetching.has_peers or self._is_full():
            self._whole_at = -math.inf  # a full node may also delete blobs that others have
        else:
            damaged = self._blobs.statistics().damaged
            if began - self._whole_at >= WHOLE_INTERVAL_S or damaged != self._damaged:
                self._found.clear()
                self._whole_at, self._damaged = began, damaged
            await self._move(await self._search())
        ended = trio.current_time()
        self._count += 1
        is_paused, shortfalls = self._throttle.is_paused, self._found.values()
        missing = sum(shortfall.lacking if is_paused else shortfall.blobs for shortfall in shortfalls)
        self._last = (self._now_ms(), ended - began, missing)
        retry_s = max(MISSING_INTERVAL_S, (ended - began) * PAUSE_SHARE)
        self._rounds.interval_s = (
            min(retry_s, INTERVAL_S) if any(shortfall.blobs for shortfall in shortfalls) else INTERVAL_S
        )
        self._rounds.ended(ended)
        if missing:
            log.warning("blobs_missing", count=missing)

    async def _search(self) -> _Moves:
        """Count the missing blobs of all partitions that may lack some. Fetch those at once that have too few
        copies, and return the others."""
        moves = _Moves()
        owned = self._owned_partitions()
        self._found = {p: shortfall for p, shortfall in self._found.items() if p in owned}
        unchecked = [p for p in owned if p not in self._found or self._found[p].blobs]
        searched = {partition: _Missing() for partition in unchecked}
        self._found |= searched

        async def restore(references: list[BlobReference], held: Held) -> None:
            is_certain = self._transfers.have_all_responded(
                held, {self._references.home(blob.digest) for blob in references}
            )
            unneeded = await self._unneeded(
                [blob.digest for number, blob in enumerate(references) if not count_copies(number, held)]
            )
            lacking: list[int] = []
            others: list[int] = []
            for number, blob in enumerate(references):
                if blob.digest in unneeded:
                    continue
                partition = self._references.home(blob.digest)
                is_lacking = count_copies(number, held) < self._fetching.copies_wanted(partition)
                searched[partition].add(blob, is_lacking=is_lacking)
                if is_certain and not count_copies(number, held):
                    searched[partition].absent += 1
                    searched[partition].absent_bytes += blob.size
                (lacking if is_lacking else others).append(number)
            self._missing += len(references) - len(unneeded)
            moves.add(*select(references, held, others))
            await self._transfers.fetch(
                *select(references, held, lacking), lambda blob: self._note_fetched(blob, is_lacking=True)
            )

        await self._process(self._missing_files(unchecked), restore)
        for counted in searched.values():
            counted.is_counted = True
        return moves

    async def _unneeded(self, digests: Sequence[bytes]) -> set[bytes]:
        """Return those of the blobs that need no file here according to the newest rows."""
        partitions = sorted(set(map(self._references.home, digests)))
        if partitions and self._catch_up is not None and not await self._catch_up(partitions):
            # They are counted anyway, because an admin who recovers a lost majority needs the number.
            log.info("repair_rows_unconfirmed", partitions=len(partitions))
        unneeded: set[bytes] = set()
        for start in range(0, len(digests), ROWS_AT_ONCE):
            portion = digests[start : start + ROWS_AT_ONCE]
            unneeded.update(digest for digest in portion if self._owned_reference(digest) is None)
            await trio.lowlevel.checkpoint()
        return unneeded

    async def _move(self, known: _Moves) -> None:
        """Fetch the other missing blobs, until a new search is necessary."""
        partitions = [
            partition for partition, shortfall in self._found.items() if shortfall.blobs > shortfall.lacking
        ]
        if not partitions or self._throttle.is_paused:
            return

        # Others are added for `known`: their last missing blobs may have arrived since the search.
        left = defaultdict(_Missing, {partition: _Missing() for partition in partitions})

        def moved(blob: BlobReference) -> None:
            left[self._references.home(blob.digest)].add(blob, sign=-1)
            self._note_fetched(blob)

        async def move(references: list[BlobReference], held: Held) -> None:
            for blob in references:
                left[self._references.home(blob.digest)].add(blob)
            await self._transfers.fetch(references, held, moved)
            if self._noted_schedule.next_deadline() <= trio.current_time():
                await self._fetch_noted()

        with trio.CancelScope() as self._moving:
            if known.are_complete:  # `_found` also has the blobs that could not be restored
                for references, held in known.groups:
                    await move(references, held)
                return
            await self._process(self._missing_files(partitions), move)
            for partition in left.keys() & self._found.keys():  # some blobs have arrived in other ways
                left[partition].is_counted = True
                self._found[partition] = left[partition]

    def _note_fetched(self, blob: BlobReference, *, is_lacking: bool = False) -> None:
        self._fetched += 1
        self._bytes += blob.size
        shortfall = self._found.get(self._references.home(blob.digest))
        if shortfall is not None and shortfall.blobs:
            shortfall.add(blob, is_lacking=is_lacking, sign=-1)

    async def _fetch_noted(self) -> None:
        noted, self._noted = self._noted, {}
        self._noted_schedule.started()
        if any(not noted.keys().isdisjoint(shortfall.watched) for shortfall in self._found.values()):
            self.hurry()
        if self._is_full():
            self._whole_at = -math.inf
            return
        left = set(noted)

        def fetched(blob: BlobReference) -> None:
            left.discard(blob.digest)
            self._fetched += 1
            self._bytes += blob.size

        async def fetch(references: list[BlobReference], held: Held) -> None:
            self._missing += len(references)
            missing.update(blob.digest for blob in references)
            await self._transfers.fetch(references, held, fetched)

        missing: set[bytes] = set()
        try:
            await self._process(self._missing_of(list(noted)), fetch)
            left &= missing
        finally:  # also if this was cancelled
            for digest in left:
                self._found.pop(self._references.home(digest), None)
            if left:
                self.hurry()

    # --- missing files ---------------------------------------------------------------------------------
    async def _process(
        self,
        missing: AsyncGenerator[list[BlobReference]],
        process: Callable[[list[BlobReference], Held], Awaitable[None]],
    ) -> None:
        """Call `process` for groups of missing blobs, with the nodes that have them. Meanwhile, find the next
        group."""
        to_process, groups = trio.open_memory_channel[tuple[list[BlobReference], Held]](0)

        async def find() -> None:
            pending: list[BlobReference] = []
            async with to_process, aclosing(missing):
                async for references in missing:
                    pending += references
                    while len(pending) >= HASHES_MAX:
                        await to_process.send(await self._locate(pending[:HASHES_MAX]))
                        pending = pending[HASHES_MAX:]
                if pending:
                    await to_process.send(await self._locate(pending))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(find)
            async for references, held in groups:
                await process(references, held)

    async def _locate(self, references: list[BlobReference]) -> tuple[list[BlobReference], Held]:
        partitions = {self._references.home(reference.digest) for reference in references}
        return references, await self._transfers.locate(references, partitions)

    async def _missing_files(self, partitions: Collection[int]) -> AsyncGenerator[list[BlobReference]]:
        """Yield referenced blobs without a file, in portions. Small partitions are checked together."""
        portion: list[BlobReference] = []
        for partition in partitions:
            if not self._fetching.owns(partition):  # any more; reading its rows from other nodes is slow
                self._found.pop(partition, None)
                continue
            beyond = b""
            while references := self._referenced(partition, beyond):
                beyond = references[-1].digest
                portion += references
                if len(portion) >= ROWS_AT_ONCE:
                    if missing := await self._without_file(portion):
                        yield missing
                    portion = []
                    await trio.sleep(PAUSE_S)
                if len(references) < ROWS_AT_ONCE:
                    break
            await trio.lowlevel.checkpoint()
        if portion and (missing := await self._without_file(portion)):
            yield missing

    def _referenced(self, partition: int, beyond: bytes) -> list[BlobReference]:
        try:
            return self._references.referenced(partition, beyond, ROWS_AT_ONCE)
        except BlobUnavailable as error:
            self._postpone(partition, error)
            return []

    def _owned_reference(self, digest: bytes) -> BlobReference | None:
        try:
            return self._references.reference(digest) if self._fetching.owns_blob(digest) else None
        except BlobUnavailable as error:
            self._postpone(self._references.home(digest), error)
            return None

    def _postpone(self, partition: int, error: BlobUnavailable) -> None:
        """Leave a partition unchecked whose rows are not here yet, and whose holders do not answer."""
        log.info("repair_postponed", partition=partition, reason=str(error))
        self._found.pop(partition, None)

    async def _missing_of(self, noted: list[bytes]) -> AsyncGenerator[list[BlobReference]]:
        for start in range(0, len(noted), ROWS_AT_ONCE):
            piece = sorted(noted[start : start + ROWS_AT_ONCE])
            references = [reference for digest in piece if (reference := self._owned_reference(digest))]
            if missing := await self._without_file(references):
                yield missing
            await trio.sleep(PAUSE_S)

    async def _without_file(self, references: list[BlobReference]) -> list[BlobReference]:
        digests = [reference.digest for reference in references]
        indexes = await trio.to_thread.run_sync(self._blobs.indexes, digests)
        self._checked += len(references)
        missing = [reference for reference, index in zip(references, indexes, strict=True) if not index]
        return await self._fetching.take_cached(missing)
