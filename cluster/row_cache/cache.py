"""Lets all code read the partitions that other nodes hold, as if they were here.

    with cache.read() as rows: …           # the task waits inside of `rows.get` for a missing row
    await cache.whole(function)            # runs again after fetching all that it missed

The first form needs no change of the code, because the task runs in a greenlet, but takes one round trip for
each miss. The second is for functions without effects, such as most handlers of pages: a missing row passes
for absent, so one run learns of many, and its result is thrown away. Such a run ends before it renders a page
or begins to walk through all partitions. Both forms can also wait for other answers of nodes, with `awaited`.
"""

from collections.abc import Awaitable, Callable, Hashable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final

import msgspec
import trio

from cluster.late_imports import LateModule
from cluster.peers.links import Links
from cluster.peers.messages import FetchRows, Notices
from cluster.portals import open_portals
from cluster.replication.holdings import Holdings, NotHeld
from cluster.replication.waiters import Overloaded
from cluster.routing.footprint import FOOTPRINT, parked
from cluster.routing.router import Router
from cluster.row_cache.copies import Copy
from cluster.row_cache.exactness import exactness
from cluster.row_cache.fetcher import Fetcher, NoHolder
from cluster.row_cache.holder import Holder
from cluster.row_cache.reading import Moved, Reading
from cluster.row_cache.snapshot import PartialSnapshot

if TYPE_CHECKING:
    import greenback
else:
    greenback = LateModule("greenback")

WAITING_MAX: Final = 250  # tasks inside of a read; each keeps one or two of LMDB's slots for readers
RUNS_MAX: Final = 200  # of a function; pages need up to six, and walks through many rows one per step
# In so many rounds, a function asks as few nodes as it can. These may answer for later moments, so a long
# function would lose too much of what it has fetched.
FEW_NODES_ROUNDS: Final = 8
BULK_KEYS: Final = 300  # in a round; more are only candidates, whose neighbours would mostly stay unread


class RowCacheStatistics(msgspec.Struct, frozen=True):
    """Counted since the start, except the first two."""

    absent: int  # partitions
    bytes: int
    rounds: int  # of fetches for readers
    requests: int  # to holders, also to wait for writes
    served: int  # requests of other nodes
    notice_bytes: int  # made here
    resets: int  # copies that were emptied, because notices were missed
    evicted: int  # copies that were emptied to stay within the limit


class RowCache:
    """`carries`: as in `History`. `holdings`: those of the router's engine, except in tests."""

    def __init__(
        self, router: Router, holdings: Holdings, bytes_max: int, carries: Callable[[bytes], bool]
    ) -> None:
        self.holder = Holder(router, carries)
        self.fetcher = Fetcher(router.engine.me, holdings, bytes_max)
        self._engine = router.engine
        self._holdings = holdings
        self._guessing: Reading | None = None  # while `whole` runs a function
        self._results: dict[Hashable, Any] = {}  # that this function has got from `awaited`
        self._awaited: dict[Hashable, Callable[[], Awaitable[Any]]] = {}  # what it has missed there
        self._open: list[PartialSnapshot] = []  # of the task that runs now
        self._rounds = self._waiting = self._attempts = 0
        self._is_needed = trio.Event()
        holdings.on_change(self._holdings_changed)
        self._holdings_changed(frozenset())

    def attach(self, links: Links) -> None:
        self.holder.links = self.fetcher.links = links
        links.serve(FetchRows, self.holder.serve)
        links.serve_at_once(Notices, self.fetcher.receive)

    def _holdings_changed(self, _moved: frozenset[int]) -> None:
        if self._holdings.is_distributed:
            self._is_needed.set()

    async def run(self, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run until cancelled. It costs nothing until a layout distributes rows."""
        task_status.started()
        await self._is_needed.wait()
        open_portals()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.holder.run)
            nursery.start_soon(self.fetcher.run)

    # --- reading ---------------------------------------------------------------------------------------
    def read(self) -> PartialSnapshot:
        """Return a snapshot for one `with` block. Its reads raise NoHolder, or NotHeld where they cannot
        wait: in the engine's listeners, and in threads that trio has not started."""
        if not trio.lowlevel.in_trio_run():
            return self._read_in_thread()
        reading = self._guessing or Reading(self.fetcher.copies, self._wait)
        snapshot = PartialSnapshot(self._engine.snapshot(), self._holdings.absent, reading, self._closed)
        self._open.append(snapshot)
        return snapshot

    def _read_in_thread(self) -> PartialSnapshot:
        """A thread fetches all that it reads, because the copies belong to the event loop."""

        def wait(reading: Reading) -> bool:
            try:
                trio.from_thread.run(self._fetch, reading)
            except Moved as moved:
                raise NoHolder(moved.args[0]) from None
            except RuntimeError:
                raise NotHeld(reading.wanted()[0].partition) from None
            return True

        absent = self._holdings.absent
        reading = Reading({partition: Copy(self.fetcher.index(partition)) for partition in absent}, wait)
        return PartialSnapshot(self._engine.snapshot(), absent, reading, lambda _: None)

    def _closed(self, snapshot: PartialSnapshot) -> None:
        if snapshot in self._open:
            self._open.remove(snapshot)
        if not self._open and self._guessing is None:
            exactness.is_current = True

    def _wait(self, reading: Reading) -> bool:
        if not greenback.has_portal():
            raise NotHeld(reading.wanted()[0].partition)
        try:
            self._in_place(lambda: self._fetch(reading))
        except Moved as moved:
            raise NoHolder(moved.args[0]) from None
        return True

    def _in_place[T](self, wait: Callable[[], Awaitable[T]]) -> T:
        if self._waiting >= WAITING_MAX:
            raise Overloaded(f"{self._waiting} reads are waiting for other nodes")
        self._waiting += 1
        own, self._open, exactness.is_current = self._open, [], True
        try:
            return greenback.await_(wait())
        finally:
            self._waiting -= 1
            self._open, exactness.is_current = own, not own  # the held rows, too, may have changed meanwhile

    def awaited[T](self, key: Hashable, fetch: Callable[[], Awaitable[T]], guess: T) -> T:
        """Return the result of `fetch` to a plain function, while rows are distributed.

        Within `whole`, a run gets `guess` and is thrown away; later runs get the result that is kept under
        `key`, and errors are raised by `whole`. Elsewhere, the task waits here."""
        if self._guessing is None:
            return self._in_place(fetch)
        if key not in self._results:
            self._awaited[key] = fetch
            _guess()
        result: T = self._results.get(key, guess)
        return result

    async def whole[T](self, function: Callable[[], T]) -> T:
        """Return the result of the first run of `function` that has missed no row. Raises NoHolder."""
        reading = Reading(self.fetcher.copies, _guess)
        results: dict[Hashable, Any] = {}
        self._attempts = attempt = self._attempts + 1
        contacted: list[bytes] = []
        for run in range(RUNS_MAX):
            awaited: dict[Hashable, Callable[[], Awaitable[Any]]] = {}
            self._results, self._awaited = results, awaited
            self._guessing, exactness.overtaken, exactness.attempt = reading, reading.overtaken(), attempt
            exactness.is_current = True
            try:
                with _unless_guessed():
                    result = function()
                if not exactness.is_guess:
                    return result
                _run_side_reads()
            finally:
                self._guessing, exactness.is_current, exactness.overtaken = None, True, frozenset()
                exactness.guesses = exactness.attempt = 0
            reading.begin_again()
            await self._fetch(reading, contacted if run < FEW_NODES_ROUNDS else None)
            for key, fetch in awaited.items():
                results[key] = await fetch()
        return function()  # waits for each further miss

    async def _fetch(self, reading: Reading, contacted: list[bytes] | None = None) -> None:
        self._rounds += 1
        has_written = (footprint := FOOTPRINT.get()) is not None and footprint.has_written
        missing, is_read = reading.wanted(), footprint is not None and not footprint.is_write
        with_neighbours = is_read and sum([len(wanted.keys) for wanted in missing]) <= BULK_KEYS
        with parked():
            answers = await self.fetcher.fetch(
                missing, is_patient=has_written, contacted=contacted, with_neighbours=with_neighbours
            )
        for wanted, found in answers:
            reading.add(wanted, found)

    def statistics(self) -> RowCacheStatistics:
        fetcher, holder = self.fetcher, self.holder
        return RowCacheStatistics(
            len(fetcher.copies), fetcher.copies.bytes, self._rounds, fetcher.requests, holder.served,
            holder.notice_bytes, fetcher.resets, fetcher.copies.evicted,
        )  # fmt: skip


@contextmanager
def _unless_guessed() -> Iterator[None]:
    """Ignore the errors of a run that has guessed."""
    try:
        yield
    except Exception:
        if not exactness.is_guess:
            raise


def _run_side_reads() -> None:
    footprint, guesses = FOOTPRINT.get(), exactness.guesses
    if footprint is not None and footprint.side_reads is not None:
        with _unless_guessed():
            footprint.side_reads()
        if exactness.guesses == guesses:
            footprint.side_reads = None


def _guess(_reading: Reading | None = None) -> bool:
    exactness.guesses += 1
    return False
