"""The apply thread of a shard. It writes the shard's rows, and does not use trio.

Other threads put committed entries and requests into its queue. The thread gives them to
`cluster.replication.applier`, and reports the results by callbacks. If the disk is full, it waits.
"""

import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from queue import Empty, SimpleQueue
from threading import Event, Lock
from typing import Final

from cluster.partition.apply import Partition, StateMachine
from cluster.partition.keys import GROUPS, HEADS, HEADS_PARTITION, GroupRow
from cluster.raft.messages import Configuration
from cluster.raft.ready import Start
from cluster.replication.applier import Applier, ApplyReport, ApplySettings, Installation, find_members
from cluster.replication.loan import Loan
from cluster.replication.log_recovery import LogGap, LogRecovery
from cluster.replication.multiraft import Committed
from storage.deferred_write import DeferredWrite
from storage.journal import Journal
from storage.rows import BulkWriter, Overlay, Reader
from storage.shard import FrozenShard, Shard, ShardDamaged, ShardFull, WriteTransaction

ENTRIES_AT_ONCE_MAX: Final = 1024  # applied before results are returned: about 30 ms
BORROWED_MS_MAX: Final = 5  # for which the event loop applies a batch; the thread gets the rest
FULL_RETRY_S: Final = 0.5  # between two checks whether a full disk has space again

TURN_TIMEOUT_S: Final = 0.05  # then a thread applies next to the other one, which may wait for its disk

# Each read of LMDB releases Python's lock. Threads that apply at the same time would pass it back and forth
# all the time, so they take turns. Commits still overlap.
_turn: Final = Lock()

Report = Callable[[dict[int, int]], None]  # partition: index applied


class Pause:
    """A request to commit, keep a read transaction of that commit, and wait until all other shards have done
    the same."""

    def __init__(self, reached: Callable[[], None]) -> None:
        self.frozen: FrozenShard | None = None
        self.reached = reached  # called in the apply thread
        self.resume = Event()
        self.abandoned = False  # set before `resume` if the apply thread must close `frozen` itself


class _Stop:
    pass


class _CommitNow:
    pass


_Item = list[Committed] | _Stop | _CommitNow | Pause | Installation


class PatientStore:
    """The write transactions of a shard. If the disk is full, they wait for space, because committed entries
    cannot be rejected."""

    def __init__(self, shard: Shard) -> None:
        self.lack = ""  # the kind of space it is waiting for
        self.stopping = Event()
        self.commits = 0
        self.commit_seconds = 0.0
        self._shard = shard
        self._transaction: WriteTransaction | None = None
        self._deferred: DeferredWrite | None = None
        self._reads = ExitStack()  # the transaction below it
        self.defers_next = False  # the next transaction must suit any thread

    @property
    def is_tied_to_thread(self) -> bool:
        return self._transaction is not None

    def begin(self) -> BulkWriter:
        if not self.defers_next:
            return self._begin_in_lmdb()
        self.defers_next = False
        self._deferred = DeferredWrite(self._reads.enter_context(self._shard.reading()))
        return self._deferred

    def _begin_in_lmdb(self) -> WriteTransaction:
        """Begin a transaction once LMDB's map has enough space for it. A transaction that fills the map could
        only be aborted."""
        while True:
            try:
                self._shard.check_map_space()
                break
            except ShardFull as full:
                self._wait(full)
        self.lack = ""
        self._transaction = self._shard.begin()
        return self._transaction

    def commit(self, rows: Overlay) -> None:
        started = time.monotonic()
        rows.flush()
        if self._deferred is not None:
            self._reads.close()
            self._begin_in_lmdb().write(self._deferred.changes)
            self._deferred = None
        assert self._transaction is not None
        transaction, self._transaction = self._transaction, None
        while True:
            try:
                transaction.commit()
                break
            except ShardFull as full:
                self._wait(full)
                transaction = transaction.retry()
        self.lack = ""
        self.commits += 1
        self.commit_seconds += time.monotonic() - started

    @property
    def last_commit(self) -> int:
        return self._shard.last_commit

    def _wait(self, full: ShardFull) -> None:
        self.lack = str(full)
        if self.stopping.wait(FULL_RETRY_S):
            raise full

    def reading(self) -> AbstractContextManager[Reader]:
        return self._shard.reading()

    def abort(self) -> None:
        self._reads.close()
        if self._transaction is not None:
            self._transaction.abort()


class ApplyThread:
    """Applies the entries of a shard's partitions in the order in which it gets them."""

    def __init__(
        self,
        number: int,
        shard: Shard,
        partitions: dict[int, Partition],
        settings: ApplySettings,
        post: Callable[[ApplyReport], None],
        report: Report,
        is_busy: Callable[[], bool] = lambda: False,
    ) -> None:
        self._shard = shard
        self._store = PatientStore(shard)
        self._applier = Applier(number, self._store, partitions, settings, post, is_busy)
        self._report = report
        self._is_busy = is_busy
        self._queue: SimpleQueue[_Item | None] = SimpleQueue()  # None only ends a wait
        self._loan = Loan(partial(self._queue.put, None))
        self.is_called_by_loop = False  # set by the owner of the Raft thread's state, around `submit`
        # Two counters instead of one: `+=` is not atomic, so only one thread may change a counter.
        self._bytes_in = 0  # size of all submitted entries; changed by the Raft thread
        self._bytes_applied = 0  # size of those that are applied; changed by this thread
        self.partitions = self._applier.partitions
        self.committed = self._applier.committed
        self.tracked = self._applier.tracked  # command ids; changed by the event loop
        self._members: dict[
            int, tuple[int, Configuration | None]
        ] = {}  # with the index at which they were read

    # --- from other threads ----------------------------------------------------------------------------
    @property
    def lack(self) -> str:
        """The kind of disk space for which the thread is waiting; empty if there is enough."""
        return self._store.lack

    @property
    def applied(self) -> int:
        return self._applier.applied

    @property
    def commits(self) -> int:
        return self._store.commits

    @property
    def commit_seconds(self) -> float:
        return self._store.commit_seconds

    @property
    def backlog_bytes(self) -> int:
        """The size of submitted entries that are not applied yet."""
        return self._bytes_in - self._bytes_applied

    def members(self, partition: int) -> Configuration | None:
        """Return the members of a group as last committed; None if its rows name none."""
        index, known = self.committed[partition], self._members.get(partition)
        if known is None or known[0] != index or not index:  # 0 while a snapshot replaces the rows
            with self._shard.reading() as rows:
                known = self._members[partition] = index, find_members(rows, partition)
        return known[1]

    def track_all(self, tracks_all: bool) -> dict[int, int]:
        """Set whether all commands are reported in `ApplyReport.seen`. Returns the indexes after which."""
        self._applier.tracks_all = tracks_all
        return {number: replica.head.applied for number, replica in self.partitions.items()}

    def submit(self, batch: list[Committed]) -> None:
        """Apply these entries after all earlier ones. Only the owner of the Raft cores may call this."""
        if not (self.is_called_by_loop and self._try_in_loop(batch)):
            self._enqueue(batch)

    def _enqueue(self, batch: list[Committed]) -> None:
        self._bytes_in += _size(batch)
        self._queue.put(batch)

    def _try_in_loop(self, batch: list[Committed]) -> bool:
        self._store.defers_next = True  # if the thread gets this batch, it can still lend the next one
        return self._loan.borrow(partial(self._apply_in_loop, batch))

    def _apply_in_loop(self, batch: list[Committed]) -> bool:
        """Apply entries without a wait and without a write. Returns False if the thread must do it."""
        applier, began = self._applier, _now()
        if self.backlog_bytes or self._store.is_tied_to_thread or applier.is_installing:
            return False
        self._store.defers_next, deadline = True, applier.deadline
        for at, run in enumerate(batch):
            if _now() - began > BORROWED_MS_MAX:
                self._enqueue(batch[at:])
                return True
            self._report(applier.apply((run,), began))
        if not applier.finish_without_commit(_now()):
            self._queue.put(_CommitNow())
        elif deadline is None:
            self._queue.put(None)  # the thread waits without a timeout
        return True

    def install(self, installation: Installation) -> None:
        self._queue.put(installation)

    def commit_soon(self) -> None:
        """A node with a beat commits at fixed intervals anyway, and nearly always has a waiting reader."""
        if not self._is_busy():
            self._queue.put(_CommitNow())

    def pause(self, pause: Pause) -> None:
        self._queue.put(pause)

    def stop(self) -> None:
        self._store.stopping.set()
        self._queue.put(_Stop())

    # --- the thread ------------------------------------------------------------------------------------
    def loop(self) -> None:
        """Run until `stop`. Raises errors of the state machine and of the disk, and storage.shard.ShardFull
        if it is stopped while it waits for space."""
        applier = self._applier
        try:
            while True:
                item = self._next()
                if isinstance(item, list):
                    item = self._apply(item)
                elif item is not None:
                    applier.commit(_now())
                if isinstance(item, _Stop):
                    return
                if applier.is_installing:  # also between batches, because the queue may never be empty
                    applier.install_step(_now())
                if isinstance(item, Pause):
                    self._freeze(item)
                elif isinstance(item, Installation):
                    applier.install(item)
        finally:
            self._store.abort()

    def drain(self) -> None:
        """Apply the entries in the queue and commit them. Use this instead of `loop`."""
        while not self._queue.empty():
            item = self._queue.get()
            if isinstance(item, list):
                self._apply(item)
        self._applier.commit(_now())

    def _next(self) -> _Item | None:
        """Wait for the next item of the queue. Returns None at once if the queue is empty and a snapshot is
        being installed, so that `loop` continues the installation; and if the deadline has changed."""
        if self._applier.is_installing and self._queue.empty():
            return None
        deadline = self._applier.deadline
        timeout_s = None if deadline is None else max(0, deadline - _now()) / 1000
        try:
            return self._loan.lend_while_waiting(self._queue, timeout_s)
        except Empty:
            return _CommitNow() if self._applier.deadline == deadline else None

    def _apply(self, batch: list[Committed]) -> _Item | None:
        """Apply this batch together with those that follow it in the queue, up to a limit. If they are
        followed by another item, commit them and return this item."""
        batch, end = self._join(batch)
        has_turn = _turn.acquire(timeout=TURN_TIMEOUT_S)
        try:
            last_indexes = self._applier.apply(batch, _now())
        finally:
            if has_turn:
                _turn.release()
        self._bytes_applied += _size(batch)
        self._report(last_indexes)
        self._applier.finish(_now(), commit=end is not None)
        return end

    def _join(self, batch: list[Committed]) -> tuple[list[Committed], _Item | None]:
        """Join the batches that follow in the queue. Requests for a commit are joined too, so that one commit
        serves them all. Also returns the item that ended the search, if there is one."""
        end: _Item | None = None
        entries = sum(len(run.entries) for run in batch)
        while entries < ENTRIES_AT_ONCE_MAX and not self._queue.empty():
            item = self._queue.get()
            if isinstance(item, list):
                batch = batch + item
                entries += sum(len(run.entries) for run in item)
            elif item is not None:
                end = item
                if not isinstance(item, _CommitNow):
                    break
        return batch, end

    def _freeze(self, pause: Pause) -> None:
        pause.frozen = self._shard.freeze()
        pause.reached()
        pause.resume.wait()
        if pause.abandoned:  # while a read transaction is open, LMDB cannot reuse freed pages
            pause.frozen.close()


def _now() -> int:
    return int(time.monotonic() * 1000)


def _size(batch: list[Committed]) -> int:
    """Return more than 0 even for empty entries, so that a backlog of them shows."""
    return sum(1 + sum(map(len, run.entries)) for run in batch)


def load_partitions(
    shard: Shard, numbers: Iterable[int], machine_of: Callable[[int], StateMachine]
) -> dict[int, Partition]:
    """Return the replicas of a shard with their heads as last committed."""
    with shard.reading() as rows:
        heads = {key.of: head for key, head in HEADS.scan(rows, HEADS_PARTITION)}
    return {number: Partition(number, machine_of(number), heads.get(number)) for number in numbers}


def load_groups(shard: Shard) -> dict[int, GroupRow]:
    """Return the members of each group of a shard as last applied, if its rows name any."""
    with shard.reading() as rows:
        return {key.of: group for key, group in GROUPS.scan(rows, HEADS_PARTITION)}


def load_starts(
    journal: Journal, shards: Sequence[Shard], threads: Sequence[ApplyThread], members: Configuration
) -> dict[int, Start]:
    """Return the initial state of each Raft core. `members`: as in `LogRecovery`. Raises ShardDamaged."""
    heads = {number: replica.head for thread in threads for number, replica in thread.partitions.items()}
    groups = {number: group for shard in shards for number, group in load_groups(shard).items()}
    recovery = LogRecovery(sorted(heads), heads, groups, members)
    try:
        for record in journal.recovered_records():
            recovery.take(record)
        recovery.restore(journal.lost_logs)
        return recovery.starts()
    except LogGap as error:
        raise ShardDamaged(str(error)) from error


def newest_time(shard: Shard) -> int:
    """Return the time of the newest id in a shard, as ids count it."""
    with shard.reading() as rows:
        return max((head.minted_time for _, head in HEADS.scan(rows, HEADS_PARTITION)), default=0)
