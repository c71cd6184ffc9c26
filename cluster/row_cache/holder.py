"""The side of a node that holds partitions: answers fetches, and sends notices for those that it leads.

A reader needs rows as they were at the index of its copy. So the holder keeps a read transaction open for
each moment that it has announced within the last VIEW_KEPT_S.
"""

from collections import deque
from collections.abc import Callable
from itertools import chain
from typing import Final

import trio

from cluster.clock import aligned_delay_s
from cluster.partition.keys import HEADS_PARTITION, INSTALLS, META_PARTITION, InstallKey
from cluster.peers.links import Links
from cluster.peers.messages import FetchRows, FoundRows, Notices
from cluster.peers.row_messages import Found, Wanted
from cluster.portals import without_portal
from cluster.replication.applier import ApplyReport
from cluster.routing.router import Router
from cluster.row_cache.history import History, bytes_of, head_of
from storage.shard import Snapshot

NOTICE_INTERVAL_S: Final = 0.05  # at least
PEER_INTERVAL_S: Final = 0.03  # for each receiver, so that a large cluster does not spend its time on notices
NOTICE_INTERVAL_S_MAX: Final = 0.4  # also that of a busy node; restrictions must arrive within 2 s
HEARTBEAT_INTERVAL_S: Final = 0.5  # also without changes, so that receivers know that they miss none
VIEW_KEPT_S: Final = 3.0  # after a newer one was opened; meanwhile LMDB cannot reuse its pages
VIEWS_MAX: Final = 400  # each takes one of LMDB's 1024 slots for readers
WAIT_S: Final = 1.0  # for the position that a fetch names
MESSAGE_BYTES: Final = 1 << 20  # a message ends after this size, which leaves a frame room for one more row


class _View:
    """The rows of all shards at one moment."""

    def __init__(self, rows: Snapshot, absent: frozenset[int]) -> None:
        self.rows = rows
        self.commits = rows.commits()  # opens the transactions
        self.replaced_at = 0.0
        self._indexes = dict.fromkeys(absent, 0)

    def index(self, partition: int) -> int:
        if partition not in self._indexes:
            shard = self.rows.shard_of(partition)
            is_mixed = INSTALLS.has(shard, InstallKey(HEADS_PARTITION, partition))  # of old and new rows
            self._indexes[partition] = 0 if is_mixed else head_of(shard, partition).applied
        return self._indexes[partition]


class Holder:
    def __init__(self, router: Router, carries: Callable[[bytes], bool]) -> None:
        self.links: Links | None = None
        self.notice_bytes = self.served = 0
        self._router = router
        self._engine = engine = router.engine
        self._holdings = engine.holdings
        self._partitions = [number for number in engine.partitions if number != META_PARTITION]
        self.history = History(carries)
        self._views: deque[_View] = deque()
        self._is_view_old = True
        self._announced: dict[int, int] = {}  # the index of the last notice
        self._changed: set[int] = set()  # since then
        self._is_recording = False
        self._woken = trio.Event()
        engine.on_reopening(self.close)
        self._holdings.on_change(self._holdings_changed)
        self._holdings_changed(frozenset())

    # --- commits ---------------------------------------------------------------------------------------
    def _holdings_changed(self, moved: frozenset[int]) -> None:
        self._is_view_old = True
        self._woken.set()
        if self._holdings.is_distributed and not self._is_recording:
            self._is_recording = True
            self._engine.on_report(self._take_report)
            moved = frozenset(self._partitions)
        for partition in moved:
            self.history.begin(partition, self._engine.committed_index(partition))

    def _take_report(self, report: ApplyReport) -> None:
        if report.indexes:
            self.history.committed(report.indexes, chain.from_iterable(report.written), report.changes)
            self._changed.update(report.indexes)
            self._is_view_old = True
            self._woken.set()
        if report.installed is not None:
            self.history.begin(report.installed, self._engine.committed_index(report.installed))
            self._is_view_old = True

    def _newest_view(self) -> _View:
        views, now = self._views, trio.current_time()
        if self._is_view_old or not views:
            self._is_view_old = False
            if views:
                views[-1].replaced_at = now
            views.append(_View(self._engine.snapshot(), self._holdings.absent))
        while len(views) > VIEWS_MAX or (len(views) > 1 and views[0].replaced_at < now - VIEW_KEPT_S):
            views.popleft().rows.close()
        return views[-1]

    def close(self) -> None:
        while self._views:
            self._views.pop().rows.close()

    # --- fetches ---------------------------------------------------------------------------------------
    @without_portal
    async def serve(self, _sender: bytes, request: FetchRows) -> FoundRows:
        self.served += 1
        views: dict[int, _View | None] = {}

        @without_portal
        async def wait(at: int) -> None:
            views[at] = await self._view_for(request.wanted[at])

        for at, wanted in enumerate(request.wanted):
            views[at] = None if _waits(wanted) else self._view_at(wanted.partition, wanted.index)
        if waiting := [at for at, view in views.items() if view is None]:
            with trio.move_on_after(WAIT_S + self._router.transit_s):
                async with trio.open_nursery() as nursery:
                    for at in waiting:
                        nursery.start_soon(wait, at)
        answers, bytes_left = [], MESSAGE_BYTES
        for at, wanted in enumerate(request.wanted):
            view = views[at]
            if view is None or view not in self._views:
                answers.append(Found(0))
            elif bytes_left > 0:
                shard = view.rows.shard_of(wanted.partition)
                found = self.history.answer(
                    shard, wanted, bytes_left, with_neighbours=request.with_neighbours
                )
                answers.append(found)
                rows = chain.from_iterable(chain.from_iterable(piece[2] for piece in found.pieces))
                bytes_left -= sum(map(len, chain(filter(None, found.values), rows))) + bytes_of(found.notice)
            else:
                break  # the sender asks again for the rest
        return FoundRows(answers)

    def _view_at(self, partition: int, index: int) -> _View | None:
        for view in reversed(self._views):
            if (shown := view.index(partition)) <= index:
                return view if shown == index > 0 else None
        return None

    async def _view_for(self, wanted: Wanted) -> _View | None:
        """Return the newest view once it has all that is wanted; None if this node cannot show that."""
        engine, partition = self._engine, wanted.partition
        if partition in self._holdings.absent or partition not in self._partitions:
            return None
        if not self._is_recording:  # this node lacks the layout, so nothing would renew or close a view
            return None
        if wanted.confirms and not await self._router.confirm(partition):
            return None
        if wanted.receives is not None:
            await engine.taken((wanted.receives[0], partition, wanted.receives[1]))
        await engine.reached(partition, max(wanted.index, wanted.reaches, 1))
        view = self._newest_view()
        await engine.reached(partition, index := view.index(partition))  # the report follows the commit
        return view if index else None

    # --- notices ---------------------------------------------------------------------------------------
    @without_portal
    async def run(self) -> None:
        """Send notices while rows are distributed, until cancelled."""
        heartbeat_at = 0.0
        try:
            while True:
                if not self._holdings.is_distributed:
                    self.close()
                elif self._changed or trio.current_time() >= heartbeat_at:
                    is_busy = self._engine.beat.is_on()  # then the pause may outlast `heartbeat_at`
                    if is_heartbeat := is_busy or trio.current_time() >= heartbeat_at:
                        heartbeat_at = trio.current_time() + aligned_delay_s(HEARTBEAT_INTERVAL_S)
                    self._send(self.notices(is_heartbeat))
                    interval_s = min(PEER_INTERVAL_S * len(self._engine.peers), NOTICE_INTERVAL_S_MAX)
                    await trio.sleep(NOTICE_INTERVAL_S_MAX if is_busy else max(NOTICE_INTERVAL_S, interval_s))
                    continue
                self._woken = trio.Event()
                with trio.move_on_at(heartbeat_at if self._holdings.is_distributed else float("inf")):
                    await self._woken.wait()
        finally:
            self.close()

    def notices(self, is_heartbeat: bool) -> Notices:
        """Return the changes since the last call. A heartbeat also names the partitions without any."""
        engine = self._engine
        changed, self._changed = self._changed, set()
        led = [number for number in (self._partitions if is_heartbeat else changed) if self._leads(number)]
        for partition in changed.difference(led):
            self._announced.pop(partition, None)
        are_current = self._router.current(led)  # first, because it may begin a read, which may close views
        view = self._newest_view()
        leading, notices, size = [], [], 0
        for partition, is_current in zip(led, are_current, strict=True):
            index, since = view.index(partition), self._announced.get(partition)
            if size > MESSAGE_BYTES or index > engine.committed_index(partition):  # its report comes soon
                self._changed.add(partition)
                index = since or 0
            elif index != since:
                notices.append(
                    self.history.notice(
                        view.rows.shard_of(partition), partition, index if since is None else since
                    )
                )
                size += bytes_of(notices[-1])
                self._announced[partition] = index
            if is_current and index:
                leading.append((partition, engine.leader_status(partition).term, index))
        self.notice_bytes += size
        return Notices(leading, notices)

    def _leads(self, partition: int) -> bool:
        return partition != META_PARTITION and self._engine.leads(partition)

    def _send(self, message: Notices) -> None:
        """Send it to all nodes, also to holders by the layout, which may still wait for their rows. A node
        that misses it sees the gap in the next one."""
        if self.links is not None and (message.leading or message.notices):
            self.links.broadcast(self._engine.peers, message)


def _waits(wanted: Wanted) -> bool:
    return bool(wanted.reaches or wanted.receives or wanted.confirms)
