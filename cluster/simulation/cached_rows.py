"""The row cache of a simulated node: notices, fetches, and readers of the partitions that it lacks.

`History`, `Copies` and `Reading` are production code. This module replaces the tasks of
`cluster.row_cache.holder`, `fetcher` and `cache`, and reports copies and readings to the invariants.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from itertools import chain
from typing import Any, Final, cast

from cluster.partition.keys import HEADS_PARTITION, HeadKey
from cluster.peers.messages import Notices
from cluster.peers.row_messages import Found, Notice, Wanted
from cluster.replication.applier import ApplyReport
from cluster.replication.holdings import Leader
from cluster.row_cache.copies import APPLICATION_KINDS, Copy
from cluster.row_cache.fetcher import NoHolder
from cluster.row_cache.history import head_of
from cluster.row_cache.reading import Moved, Reading
from cluster.row_cache.snapshot import PartialSnapshot
from cluster.simulation.blobs import PEER_ERRORS
from cluster.simulation.interfaces import Answer, Done
from cluster.simulation.row_invariants import PartialNodeView, Seen, seen_row
from cluster.simulation.rows import AllRows
from cluster.simulation.scheduler import MS, SECOND
from cluster.simulation.tasks import Tasks
from storage.keys import partition_range
from storage.memory_rows import MemoryRows
from storage.rows import Reader
from storage.shard import Snapshot

NOTICE_INTERVAL_US: Final = 50 * MS
HEARTBEAT_EVERY: Final = 8  # notices
# These limits are small, so that copies are evicted, answers are incomplete and readers outlive their views.
CACHE_BYTES: Final = 24 << 10
ANSWER_BYTES: Final = 600
VIEWS_KEPT: Final = 4  # of each partition
WAIT_US: Final = SECOND  # of a holder, for the position that a fetch names
POLL_US: Final = 10 * MS
PAGE_PAUSE_US: Final = (0, 300 * MS)  # before each read of a page: minimum and maximum
PAGE_READS: Final = 5


class SimulatedHolder:
    """Answers fetches, and sends notices for the partitions that the node leads."""

    def __init__(self, node: PartialNodeView) -> None:
        self._node = node
        self._holdings = node.holdings
        self._tasks = Tasks(node)
        self._history = node.world.build.row_history(lambda key: key[2] % 2 == 0)
        self._views: defaultdict[int, deque[tuple[int, Reader]]] = defaultdict(
            lambda: deque(maxlen=VIEWS_KEPT)
        )
        self._announced: dict[int, int] = {}
        self._partitions = range(node.world.options.partitions)

    def start(self) -> None:
        self._begin(self._partitions)
        self._holdings.on_change(self._begin)
        self._node.after(NOTICE_INTERVAL_US, self._announce, 0)

    def _begin(self, partitions: Iterable[int]) -> None:
        for partition in partitions:
            self._history.begin(partition, self._node.held_index(partition))

    def committed(self, report: ApplyReport) -> None:
        if report.indexes:
            self._history.committed(report.indexes, chain.from_iterable(report.written), report.changes)
        if report.installed is not None:
            self._begin([report.installed])

    def _newest_view(self, partition: int) -> tuple[int, Reader] | None:
        """Return the index and a lasting copy of the rows; None unless their commit was reported."""
        index, views = self._node.held_index(partition), self._views[partition]
        if not index or partition in self._holdings.absent:
            return None
        if not views or views[-1][0] != index:
            rows, head = self._node.shard(partition).rows.last_commit(), HeadKey(HEADS_PARTITION, partition)
            if head_of(rows, partition).applied != index:
                return None
            view = MemoryRows()
            view.write({**dict(rows.scan(*partition_range(partition))), **rows.get_many([head.encode()])})
            views.append((index, view))
        return views[-1]

    def _announce(self, count: int) -> None:
        node = self._node
        node.after(NOTICE_INTERVAL_US, self._announce, count + 1)
        message = Notices([], [])
        for partition in self._partitions if self._holdings.is_distributed else ():
            if not node.service.leads(partition):
                self._announced.pop(partition, None)
            elif (view := self._newest_view(partition)) is not None:
                (index, rows), since = view, self._announced.get(partition)
                if index != since:
                    message.notices.append(self._history.notice(rows, partition, since or index))
                    self._announced[partition] = index
                if index != since or count % HEARTBEAT_EVERY == 0:
                    message.leading.append((partition, node.service.status(partition).term, index))
        for peer in node.peers() if message.leading else ():
            node.service.calls.call(peer, "notices", (message,), _ignore, _ignore)

    async def serve(self, wanted: Wanted, answer: Answer) -> None:
        views = () if wanted.reaches or wanted.confirms else self._views[wanted.partition]
        rows = next((rows for index, rows in views if index == wanted.index), None)
        if rows is None:
            rows = await self._view_for(wanted)
        answer(True, Found(0) if rows is None else self._history.answer(rows, wanted, ANSWER_BYTES))

    async def _view_for(self, wanted: Wanted) -> Reader | None:
        scheduler, partition = self._node.scheduler, wanted.partition
        deadline, least = scheduler.now + WAIT_US, max(wanted.index, wanted.reaches)
        if wanted.confirms and partition not in self._holdings.absent:
            try:
                least = max(least, await self._tasks.read(partition, lambda r: head_of(r, partition).applied))
            except PEER_ERRORS:
                return None
        while scheduler.now < deadline and partition not in self._holdings.absent:
            if (view := self._newest_view(partition)) is not None and view[0] >= least:
                return view[1]
            await self._tasks.sleep(POLL_US)
        return None


class SimulatedCache:
    """Keeps the copies of absent partitions, and reads through them."""

    def __init__(self, node: PartialNodeView) -> None:
        self._node = node
        self._holdings = node.holdings
        self._tasks = Tasks(node)
        self._copies = node.world.build.row_copies(CACHE_BYTES)
        self._sources: dict[int, bytes] = {}
        self._catching_up: set[int] = set()
        self._holdings.on_change(self._holdings_changed)

    def start(self) -> None:
        self._tasks.start(self._read_pages())

    def _holdings_changed(self, moved: frozenset[int]) -> None:
        for partition in sorted(moved):
            if self._copies.pop(partition, None) is None and partition in self._holdings.absent:
                self._copies[partition] = Copy()

    def index(self, partition: int) -> int:
        copy = self._copies.get(partition)
        return 0 if copy is None else copy.index

    # --- notices and fetches -------------------------------------------------------------------------------
    def receive(self, sender: bytes, message: Notices) -> None:
        for notice in message.notices:
            if not 0 < self.index(notice.partition) < notice.since:
                self._advance(sender, notice)
        for partition, term, index in message.leading:
            if partition in self._copies:
                self._holdings.note_leader(partition, Leader(term, sender))
                if self.index(partition) < index and partition not in self._catching_up:
                    self._catching_up.add(partition)
                    self._tasks.start(self._catch_up(partition, index))

    async def _catch_up(self, partition: int, index: int) -> None:
        with suppress(NoHolder):  # the next notice shows the gap again
            await self._fetch(Wanted(partition, self.index(partition), reaches=index))
        self._catching_up.discard(partition)

    def _advance(self, source: bytes, notice: Notice) -> None:
        copy = self._copies.get(notice.partition)
        if copy is not None and notice.index > copy.index:
            self._copies.advance(notice)
            self._sources[notice.partition] = source
            self._node.invariants.cached(self._node, notice.partition, copy)

    async def _fetch(self, wanted: Wanted) -> Found:
        """Ask each holder once. Raises NoHolder."""
        partition, holdings = wanted.partition, self._holdings
        leader = holdings.leader_status(partition).leader
        peers = self._node.peers()
        for peer in dict.fromkeys(
            (self._sources.get(partition), leader, *holdings.holders.get(partition, ()))
        ):
            if peer is None or peer not in peers:
                continue
            try:
                found: Found = await self._tasks.call(peer, wanted, "rows")
            except PEER_ERRORS:
                continue
            if found.notice is not None:
                self._advance(peer, found.notice)
            if found.index:
                self._copies.add(wanted, found)
                if (copy := self._copies.get(partition)) is not None and (found.values or found.pieces):
                    self._node.invariants.cached(self._node, partition, copy)
                return found
        raise NoHolder(partition)

    # --- readers -------------------------------------------------------------------------------------------
    def _snapshot(self, partition: int) -> tuple[Reading, Reader]:
        """Return a new reading, in which missing rows pass for absent, and its rows."""
        reading = self._node.world.build.reading(self._copies, lambda _: False)
        held = cast(Snapshot, AllRows([shard.rows.last_commit() for shard in self._node.shards]))
        return reading, PartialSnapshot(held, self._holdings.absent | {partition}, reading, _ignore)

    async def read(
        self, partition: int, look: Callable[[Reader], Any], saw: Done, failed: Callable[[], None]
    ) -> None:
        """Run `look` until it misses nothing, on rows that show all acknowledged writes."""
        try:
            await self._fetch(Wanted(partition, self.index(partition), confirms=True))
            if partition not in self._copies:
                return failed()
            reading, rows = self._snapshot(partition)
            while True:
                result = look(rows)
                if not (missing := reading.wanted()):
                    break
                reading.begin_again()
                for wanted in missing:
                    reading.add(wanted, await self._fetch(wanted))
        except NoHolder:
            return failed()
        self._node.world.history.cached_reads += 1
        saw(result)

    async def _read_pages(self) -> None:
        scheduler = self._node.scheduler
        while not self._node.world.is_ending:
            await self._tasks.sleep(scheduler.between(*PAGE_PAUSE_US))
            if self._copies:
                with suppress(NoHolder, Moved):  # a client would get an error
                    await self._read_page(scheduler.random.choice(sorted(self._copies)))

    async def _read_page(self, partition: int) -> None:
        """Read rows and ranges slowly, while the partition changes. All must be of one moment."""
        node, index, seen = self._node, self.index(partition), list[Seen]()
        reading, rows = self._snapshot(partition)
        for _ in range(PAGE_READS):
            look = self._any_look(partition)
            while True:
                result = look(rows)
                if not (missing := reading.wanted()):
                    break
                reading.add(missing[0], found := await self._fetch(missing[0]))
                index = found.index
            seen.append(result)
            node.invariants.read(node, partition, index, seen)
            await self._tasks.sleep(node.scheduler.between(*PAGE_PAUSE_US))
        node.world.history.cached_reads += 1

    def _any_look(self, partition: int) -> Callable[[Reader], Seen]:
        """Return a function that reads one row, all rows of its kind, or all that can be cached."""
        scheduler, (first, end) = self._node.scheduler, partition_range(partition)
        first += bytes([APPLICATION_KINDS])
        keys = [key for key, _ in self._node.invariants.replay(partition).rows.scan(first, end)]
        key = scheduler.random.choice(keys or [first])
        if scheduler.chance(0.5):
            return lambda rows: seen_row(key, rows.get(key))
        start, stop = (first, end) if scheduler.chance(0.3) else (key[:3], key[:3] + b"\xff")
        reverse = scheduler.chance(0.5)
        return lambda rows: (
            start,
            stop,
            list(rows.scan(start, stop, reverse=reverse))[:: -1 if reverse else 1],
        )


def _ignore(_: Any) -> None:
    pass
