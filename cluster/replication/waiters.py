"""How tasks of the event loop wait for the Raft thread and the apply threads.

PendingCalls     a call waits for its result, or until the threads have stopped
CommitWaiters    a reader waits until an entry is committed to its shard, so that snapshots show it
OutcomeTracker   a forwarded command whose response was lost: did it take effect?
ConsistentCut    a backup waits until all apply threads pause between two commits
"""

from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

import outcome
import trio

from cluster.partition.apply import Applied
from cluster.partition.keys import HEADS, HEADS_PARTITION, INBOX_CURSORS, HeadKey, InboxCursorKey
from cluster.partition.outbox_relay import MessageId
from cluster.raft.ready import HandingOver, Lost, NotLeader, Overfull
from cluster.replication.apply_thread import ApplyThread, Pause
from cluster.replication.multiraft import Unknown
from cluster.replication.recent_outcomes import RecentOutcomes
from storage.journal import JournalFull
from storage.rows import Overlay
from storage.shard import FrozenShard, Snapshot


class Postponed(Exception):
    """The cluster cannot execute a command now, but may later. Background tasks try again."""


class Overloaded(Postponed):
    """Too many commands are in progress. Raised before the command enters the log, so it can be retried."""


class StorageFull(Postponed):
    """The node's quota or disk is used up. Raised before the command enters the log. Deletes are accepted as
    long as the journal has space."""


class Stopped(Exception):
    """The threads have stopped, on request or because of a bug or a disk error. Whether pending commands took
    effect is known after the next start."""


class PendingCalls:
    """Calls that tasks of the event loop wait for, and other threads complete."""

    def __init__(self) -> None:
        self._tasks: set[trio.lowlevel.Task] = set()  # those in `wait` of a slot
        self._commands: dict[trio.lowlevel.Task, int] = {}  # those that wait for a command, with its stalls
        self._events: set[trio.Event] = set()  # those in `until`
        self._unanswered: set[trio.Event] = set()  # set because the threads stopped
        self._stopped = False

    def slot(
        self, *, is_command: bool = False
    ) -> tuple[Callable[[Any], None], Callable[[Exception], None], Callable[[], Awaitable[Any]]]:
        """Return `done`, `failed` and `wait` for one call of the current task. `wait` returns the value that
        `done` gets, or raises the error that `failed` gets."""
        task = trio.lowlevel.current_task()
        is_waiting = True

        def done(value: Any) -> None:
            if is_waiting and task in self._tasks:
                self._tasks.discard(task)
                trio.lowlevel.reschedule(task, outcome.Value(value))

        def failed(error: Exception) -> None:
            if is_waiting and task in self._tasks:
                self._tasks.discard(task)
                trio.lowlevel.reschedule(task, outcome.Error(translated(error)))

        def abort(_: object) -> trio.lowlevel.Abort:
            nonlocal is_waiting
            is_waiting = False
            self._tasks.discard(task)
            return trio.lowlevel.Abort.SUCCEEDED

        async def wait() -> Any:
            nonlocal is_waiting
            self._tasks.add(task)
            if is_command:
                self._commands[task] = 0
            try:
                return await trio.lowlevel.wait_task_rescheduled(abort)
            finally:
                is_waiting = False
                self._commands.pop(task, None)

        return done, failed, wait

    def note_stall(self, reason: str, stalls_max: int) -> None:
        """Note that commands may be unable to go on now. The tasks of those that have waited through
        `stalls_max` such moments get Unknown, and the commands stay in the log."""
        for task in self._tasks.intersection(self._commands):
            self._commands[task] += 1
            if self._commands[task] >= stalls_max:
                self._tasks.discard(task)
                trio.lowlevel.reschedule(task, outcome.Error(Unknown(reason)))

    async def until(self, event: trio.Event) -> None:
        """Wait for the event. Raises Stopped if the threads stop first."""
        self.check_running()
        self._events.add(event)
        try:
            await event.wait()
        finally:
            self._events.discard(event)
        if event in self._unanswered:
            self._unanswered.discard(event)
            self.check_running()

    def check_running(self) -> None:
        if self._stopped:
            raise Stopped("the Raft and apply threads of this node have stopped")

    def stop(self, error: Stopped) -> None:
        """Raise `error` in all waiting tasks, because no thread is left to complete their calls."""
        self._stopped = True
        for task in self._tasks:
            trio.lowlevel.reschedule(task, outcome.Error(error))
        self._tasks.clear()
        for event in self._events:
            if not event.is_set():
                self._unanswered.add(event)
                event.set()


def translated(error: Exception) -> Exception:
    """Return the error by which callers of the engine know an error of the Raft cores or the journal."""
    if isinstance(error, JournalFull):
        return StorageFull(str(error))
    if isinstance(error, HandingOver):
        return NotLeader(error.group, None)
    if isinstance(error, Overfull):
        return Overloaded(str(error))
    return error


class CommitWaiters:
    """Readers that wait for commits to the shards of this node.

    Under load, results are returned before their commit, so a new snapshot may not show them yet. A follower
    may not even have received entries whose results the leader has already returned.

    Readers wait until the event loop has processed the report of a commit. The same report updates the
    caches, so these are then current too.
    """

    def __init__(
        self, threads: Sequence[ApplyThread], snapshot: Callable[[], Snapshot], calls: PendingCalls
    ) -> None:
        self._threads = threads
        self._mask = len(threads) - 1
        self._snapshot = snapshot
        self._calls = calls
        self._absent: frozenset[int] = frozenset()
        self.uncommitted = [0] * len(threads)  # batches whose results were returned before their commit
        self._open: list[Overlay | None] = [None] * len(threads)  # the transactions of these batches
        self._reported = {number: index for thread in threads for number, index in thread.committed.items()}
        self._commit_waiters: list[list[trio.Event]] = [[] for _ in threads]
        self._index_waiters: list[list[tuple[int, int, trio.Event]]] = [[] for _ in threads]
        self._message_waiters: list[dict[trio.Event, int]] = [{} for _ in threads]  # with their destinations
        self._applied_to: list[Mapping[int, int]] = [{} for _ in threads]  # in the open transactions
        self._apply_waiters: list[dict[trio.Event, tuple[int, int]]] = [{} for _ in threads]

    # --- reports of the apply threads ------------------------------------------------------------------
    def applied(self, shard: int, rows: Overlay | None, indexes: Mapping[int, int]) -> None:
        """Note that the results of a batch were returned before its commit, up to these indexes."""
        self.uncommitted[shard] += 1
        self._open[shard] = rows
        self._wake_applied(shard, indexes)
        if self._index_waiters[shard] or self._message_waiters[shard]:
            self._threads[shard].commit_soon()

    def committed(self, shard: int, indexes: Mapping[int, int]) -> None:
        """Note that everything applied so far is committed: these partitions up to these indexes."""
        self.uncommitted[shard] = 0
        self._open[shard] = None
        self._reported.update(indexes)
        self._wake_applied(shard, {})
        if self._commit_waiters[shard]:
            waiters, self._commit_waiters[shard] = self._commit_waiters[shard], []
            for event in waiters:
                event.set()
        for partition, index, event in self._index_waiters[shard]:
            if self.index(partition) >= index:
                event.set()
        for event, destination in self._message_waiters[shard].items():
            if destination in indexes:
                event.set()  # the task checks its message again

    def _wake_applied(self, shard: int, indexes: Mapping[int, int]) -> None:
        self._applied_to[shard] = indexes
        for event, (partition, index) in self._apply_waiters[shard].items():
            if self._is_applied(partition, index):
                event.set()

    def _is_applied(self, partition: int, index: int) -> bool:
        uncommitted = self._applied_to[partition & self._mask].get(partition, 0)
        return uncommitted >= index or self.index(partition) >= index

    def set_absent(self, partitions: frozenset[int]) -> None:
        """End the waits for these partitions, whose replicas may never get another entry."""
        self._absent = partitions
        for shard, indexes in enumerate(self._index_waiters):
            others = *self._message_waiters[shard], *self._apply_waiters[shard]
            for event in (*(waiter[2] for waiter in indexes), *others):
                event.set()

    def commit_all(self) -> None:
        """Ask all shards with uncommitted results to commit."""
        for thread, uncommitted in zip(self._threads, self.uncommitted, strict=True):
            if uncommitted:
                thread.commit_soon()

    # --- waiting ---------------------------------------------------------------------------------------
    def index(self, partition: int) -> int:
        """Return the last index that snapshots show; 0 while a received snapshot is being installed."""
        return min(self._reported[partition], self._threads[partition & self._mask].committed[partition])

    def readable(self, *partitions: int) -> bool:
        """Return whether `visible` would return at once."""
        return not any(self.uncommitted[partition & self._mask] for partition in partitions)

    def shows(self, keys: Iterable[bytes]) -> bool:
        """Return whether no result that was returned before its commit has changed one of these rows."""
        for key in keys:
            rows = self._open[key[1] & self._mask]
            if rows is not None and rows.has_changed(key):
                return False
        return True

    async def visible(self, *partitions: int) -> None:
        """Wait until new snapshots show all results returned for these partitions."""
        for number in {partition & self._mask for partition in partitions}:
            if self.uncommitted[number]:
                event = trio.Event()
                waiters = self._commit_waiters[number]
                waiters.append(event)
                if len(waiters) == 1:  # the next commit that is reported covers all results returned so far
                    self._threads[number].commit_soon()
                await self._calls.until(event)

    async def reached(self, partition: int, index: int) -> None:
        """Wait until new snapshots show the entry at `index`, or the partition is absent."""
        number = partition & self._mask
        while partition not in self._absent and self.index(partition) < index:
            event = trio.Event()
            self._index_waiters[number].append((partition, index, event))
            if self.uncommitted[number]:
                self._threads[number].commit_soon()
            try:
                await self._calls.until(event)
            finally:
                waiters = self._index_waiters[number]
                self._index_waiters[number] = [waiter for waiter in waiters if waiter[2] is not event]

    async def shows_as_of(self, partition: int, index: int, keys: Iterable[bytes]) -> bool:
        """Wait until the entry at `index` is applied, and return whether new snapshots show these rows of its
        partition as of then. Unlike `reached`, this causes no commit of the shard, and waits for none."""
        waiters = self._apply_waiters[partition & self._mask]
        while partition not in self._absent and not self._is_applied(partition, index):
            waiters[event := trio.Event()] = partition, index
            try:
                await self._calls.until(event)
            finally:
                del waiters[event]
        return partition not in self._absent and self.shows(keys)

    async def delivered(self, message: MessageId) -> None:
        """Wait until new snapshots show the effects of the message in its destination, or that is absent."""
        destination = message[1]
        number = destination & self._mask
        while (index := self._delivered_by(message)) is None:
            event = trio.Event()
            self._message_waiters[number][event] = destination
            if self.uncommitted[number]:
                self._threads[number].commit_soon()
            try:
                await self._calls.until(event)
            finally:
                del self._message_waiters[number][event]
        await self.reached(destination, index)  # caches learn of a commit after snapshots show it

    def _delivered_by(self, message: MessageId) -> int | None:
        """Return the destination's applied index if it has received the message."""
        source, destination, sequence = message
        if destination in self._absent:
            return 0
        with self._snapshot() as rows:
            cursor = INBOX_CURSORS.get(rows, InboxCursorKey(destination, source))
            head = HEADS.get(rows.shard_of(destination), HeadKey(HEADS_PARTITION, destination))
        if cursor is None or cursor.sequence < sequence:
            return None
        return head.applied if head else 0


class Tracking(NamedTuple):
    """A forwarded command, and who gets its outcome."""

    partition: int
    command_id: bytes
    term: int  # of the leader to which it is sent
    settle: Callable[[Applied | Exception], None]


class OutcomeTracker:
    """Finds out what became of forwarded commands whose leader failed before it answered.

    Every node applies every entry. So either the command is applied here, or an entry of a later term comes
    first. Then no valid log contains the command, and it can be proposed again
    (`cluster.routing.forwarding_state` decides whether it is).

    The outcome is the result, raft.ready.Lost if the command certainly had no effect, or multiraft.Unknown if
    a snapshot hides whether it had.
    """

    def __init__(self, terms: dict[int, int], ids_of: Callable[[int], set[bytes]]) -> None:
        """`terms`: of the last entry applied in each partition. `ids_of(partition)`: the set of command ids
        that the partition's shard reports."""
        self.recent: RecentOutcomes | None = None  # of all commands, while rows are distributed
        self._terms = terms
        self._ids_of = ids_of
        self._tracked: defaultdict[bytes, list[Tracking]] = defaultdict(list)

    def track(
        self, partition: int, command_id: bytes, term: int, settle: Callable[[Applied | Exception], None]
    ) -> Tracking:
        """Call `settle` with the outcome, perhaps at once, until `forget`. Only the first call counts."""
        tracking = Tracking(partition, command_id, term, settle)
        self._tracked[command_id].append(tracking)
        self._ids_of(partition).add(command_id)
        if self._terms[partition] > term:
            settle(_ended(partition, term))
        return tracking

    def forget(self, tracking: Tracking) -> None:
        same_id = self._tracked[tracking.command_id]
        same_id.remove(tracking)
        if not same_id:
            del self._tracked[tracking.command_id]
            self._ids_of(tracking.partition).discard(tracking.command_id)

    def applied(self, results: Sequence[Applied]) -> None:
        """Note the results of tracked commands."""
        if self.recent is not None:
            self.recent.add(results)
        for applied in results if self._tracked else ():
            for tracking in list(self._tracked.get(applied.id, ())):
                if tracking.partition == applied.partition:
                    tracking.settle(applied)

    def term_began(self, partition: int, term: int) -> None:
        """Note that the first entry of `term` was applied. Results of earlier entries are reported before."""
        self._terms[partition] = term
        for tracking in self._in(partition):
            if tracking.term < term:
                tracking.settle(_ended(partition, tracking.term))

    def installed(self, partition: int, index: int = 0) -> None:
        """Note that a snapshot has replaced the state, and with it the entries that were not applied here."""
        if self.recent is not None:
            self.recent.skip_to(partition, index)
        for tracking in self._in(partition):
            tracking.settle(Unknown("a snapshot has replaced the log"))

    def stop(self, error: Exception) -> None:
        for same_id in list(self._tracked.values()):
            for tracking in list(same_id):
                tracking.settle(error)

    def _in(self, partition: int) -> list[Tracking]:
        tracked = self._tracked.values()
        return [tracking for same_id in tracked for tracking in same_id if tracking.partition == partition]


class TrackedCommand:
    """Waits for the outcome of a forwarded command. Use it as a context manager."""

    def __init__(self, tracker: OutcomeTracker, partition: int, command_id: bytes, term: int) -> None:
        self.partition = partition
        self.term = term
        self._tracker = tracker
        self._event = trio.Event()
        self._result: Applied | Exception | None = None
        self._tracking = tracker.track(partition, command_id, term, self._settle)

    def __enter__(self) -> TrackedCommand:
        return self

    def __exit__(self, *_: object) -> None:
        self._tracker.forget(self._tracking)
        del self._tracking  # a cycle, for which the garbage collector would pause all threads

    def _settle(self, result: Applied | Exception) -> None:
        if self._result is None:
            self._result = result
            self._event.set()

    async def outcome(self) -> Applied:
        """Return the result. Raises Lost, Unknown (see `OutcomeTracker`) and Stopped."""
        await self._event.wait()
        assert self._result is not None
        if isinstance(self._result, Exception):
            raise self._result
        return self._result


def _ended(partition: int, term: int) -> Lost:
    return Lost(f"partition {partition}: term {term} has ended")


class ConsistentCut:
    """Read transactions on all shards that show the same moment: every apply thread pauses between two
    commits until all have paused."""

    def __init__(self, threads: Sequence[ApplyThread], calls: PendingCalls) -> None:
        self._threads = threads
        self._calls = calls
        self._pauses: list[Pause] = []
        self._is_abandoned = False

    def abandon(self) -> None:
        """Resume the paused threads and pause none again, because a stopped one would never reach its
        pause."""
        self._is_abandoned = True
        for pause in self._pauses:
            pause.abandoned = True
            pause.resume.set()

    async def freeze(self, while_paused: Callable[[], Awaitable[None]] | None = None) -> list[FrozenShard]:
        """Return one frozen shard per apply thread. The caller closes them. Raises Stopped."""
        token = trio.lowlevel.current_trio_token()
        reached = [trio.Event() for _ in self._threads]
        pauses = [Pause(partial(token.run_sync_soon, event.set)) for event in reached]
        if self._is_abandoned:
            raise Stopped("the apply threads are stopping")
        self._pauses.extend(pauses)
        try:
            for thread, pause in zip(self._threads, pauses, strict=True):
                thread.pause(pause)
            for event in reached:
                await self._calls.until(event)
            if while_paused is not None:
                await while_paused()
            if any(pause.abandoned for pause in pauses):
                raise Stopped("the apply threads stopped before all had paused")
        except BaseException:
            for pause in pauses:
                pause.abandoned = True
            raise
        finally:
            for pause in pauses:
                pause.resume.set()
                self._pauses.remove(pause)
        return [pause.frozen for pause in pauses if pause.frozen is not None]
