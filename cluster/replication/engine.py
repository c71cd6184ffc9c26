"""The replication engine: the event loop's interface to the replicated partitions of a node.

    applied = await engine.propose(partition, command)      # durable and applied
    with engine.snapshot() as rows: …                       # all partitions as last committed

It starts the Raft thread and one apply thread per shard, and processes their reports. On a single node, each
group has one voter. In a cluster, `frame` gets the frames of the other members, and listeners of `on_frame`
send frames to them.

A node that leads a partition accepts commands. It is *active* there (`leads`) once it has also applied all
entries of earlier terms; then it runs the partition's background tasks (`cluster.replication.leader_tasks`).
"""

import random
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.gossip.fan_out import FanOutStatistics
from cluster.partition import commands
from cluster.partition.apply import Applied, StateMachine
from cluster.partition.change_stream import StreamRecord
from cluster.partition.commands import FEATURE_LEVEL, Command
from cluster.partition.keys import Head
from cluster.partition.outbox_relay import MessageId
from cluster.raft.dropped import Position
from cluster.raft.messages import Configuration, Install
from cluster.raft.ready import Change, LeaderStatus, LogSummary, Lost, NeedSnapshot, NotLeader, RaftStatistics
from cluster.raft.roles import Role
from cluster.replication.applier import ApplyReport, ApplySettings, Installation
from cluster.replication.apply_thread import ApplyThread, load_partitions, load_starts, newest_time
from cluster.replication.holdings import HeldSnapshot, Holdings
from cluster.replication.leader_task_runner import DeliverElsewhere, LeaderTaskRunner
from cluster.replication.leader_task_runner import Undelivered as Undelivered
from cluster.replication.leader_tasks import LeaderTasks
from cluster.replication.multiraft import LATER, LeaderChange, MultiRaft, Proposal, Question
from cluster.replication.raft_counts import RaftCounts
from cluster.replication.raft_input import RaftInput
from cluster.replication.raft_thread import RaftThread
from cluster.replication.recent_outcomes import RecentOutcomes
from cluster.replication.replicator import RaftReport
from cluster.replication.row_listeners import RowListener, RowListeners
from cluster.replication.waiters import (
    CommitWaiters,
    ConsistentCut,
    OutcomeTracker,
    PendingCalls,
    TrackedCommand,
)
from cluster.replication.waiters import Overloaded as Overloaded
from cluster.replication.waiters import Stopped as Stopped
from cluster.replication.waiters import StorageFull as StorageFull
from storage.ids import EPOCH_MS
from storage.journal import Journal, JournalStatistics
from storage.shard import FrozenShard, Shard, ShardStatistics, Snapshot

PROPOSALS_MAX: Final = 8192  # commands in progress; further ones are rejected
RELEASE_INTERVAL_S: Final = 5.0  # between two releases of journal segments
NO_IDENTITY: Final = bytes(16)  # the id of a node in tests and tools


class EngineStatistics(msgspec.Struct, frozen=True):
    proposals: int  # in progress
    journal: JournalStatistics
    journal_batches: int
    journal_entries: int
    shards: tuple[ShardStatistics, ...]
    applied: int
    commits: int
    commit_seconds: float
    messages_queued: int
    messages_repeated: int
    work: int  # partitions with unfinished work
    dead_letters: int
    led: int  # groups that this node leads
    leaderless: int  # groups without a known leader
    frames_dropped: int
    bad_frames: int
    raft: RaftCounts


class Engine:
    """The threads run while `run` does. Call all methods in the event loop's thread."""

    def __init__(
        self,
        journal: Journal,
        shards: Sequence[Shard],
        machines: dict[int, StateMachine],
        settings: ApplySettings | None = None,
        *,
        me: bytes = NO_IDENTITY,
        boot: int = 1,
        founder: bool = True,
    ) -> None:
        """`machines`: the state machine of each partition. `founder`: this node is the only member of groups
        whose rows name no members; otherwise they wait for a leader to add it."""
        mask = len(shards) - 1
        if len(shards) & mask:
            raise ValueError(f"{len(shards)} shards: the number must be a power of two")
        settings = settings or ApplySettings()
        self.me = me
        self.level = FEATURE_LEVEL  # of the cluster; commands carry it
        self.partitions = tuple(sorted(machines))
        self.holdings = Holdings()
        self._input = RaftInput(lambda: self._in_progress)
        self.beat = self._input.beat
        self.leader_tasks = LeaderTasks()
        self.task_runner = LeaderTaskRunner(self.leader_tasks, self, self._wake_idle_waiters)
        self._boot = boot
        self._members = Configuration((me,)) if founder else Configuration(())
        self._journal = journal
        self._shards = tuple(shards)
        self._mask = mask
        self._applied_indexes: deque[dict[int, int]] = deque()
        self._apply_threads = [
            ApplyThread(
                number,
                shard,
                load_partitions(shard, (p for p in machines if p & mask == number), machines.__getitem__),
                settings,
                self._post_apply_report,
                self._applied_indexes.append,
                self.beat.is_on,
            )
            for number, shard in enumerate(shards)
        ]
        self._raft_thread: RaftThread
        self._groups: MultiRaft  # the Raft thread owns them
        self._token: trio.lowlevel.TrioToken | None = None
        self._peers: frozenset[bytes] = frozenset()
        self._statuses = {number: LeaderStatus(Role.FOLLOWER, 0, None) for number in self.partitions}
        self._in_progress = 0
        self._bad_frames = 0
        self.calls = PendingCalls()
        self.commits = CommitWaiters(self._apply_threads, self.snapshot, self.calls)
        self._cuts = ConsistentCut(self._apply_threads, self.calls)
        self.outcomes = OutcomeTracker(
            {number: p.head.term for t in self._apply_threads for number, p in t.partitions.items()},
            lambda partition: self._apply_threads[partition & mask].tracked,
        )
        self._idle_waiters: list[trio.Event] = []
        # Groups whose only voter is this node, until it is active in them. The start waits for them.
        self._sole_voter_of: set[int] = set()
        self._started = trio.Event()
        self._install_pieces: Callable[[int, Install, Any], Iterator[list[bytes]]] = _no_installer
        self._frame_listeners: list[Callable[[bytes, bytes], None]] = []
        self._snapshot_listeners: list[Callable[[int, NeedSnapshot], None]] = []
        self._change_listeners: list[Callable[[list[StreamRecord]], None]] = []
        self._row_listeners = RowListeners()
        self._report_listeners: list[Callable[[ApplyReport], None]] = []
        self._leader_listeners: list[Callable[[int, LeaderStatus], None]] = []
        self._install_listeners: list[Callable[[int], None]] = []
        self._damage_listeners: list[Callable[[BaseException], None]] = []
        self.holdings.on_change(self._holdings_changed)
        self.holdings.reset_listeners.append(self._report_installed)

    # --- connections to other components ---------------------------------------------------------------
    def on_frame(self, listener: Callable[[bytes, bytes], None]) -> None:
        """Call `listener` with a node and an encoded frame of Raft messages for it."""
        self._frame_listeners.append(listener)

    def on_need_snapshot(self, listener: Callable[[int, NeedSnapshot], None]) -> None:
        """Call `listener` when a follower needs the state of a partition, because the log does not reach back
        far enough. Report the result by `snapshot_sent` or `snapshot_failed`."""
        self._snapshot_listeners.append(listener)

    def on_leader_status(self, listener: Callable[[int, LeaderStatus], None]) -> None:
        """Call `listener` when a partition's leader changes, and when this node becomes active in it."""
        self._leader_listeners.append(listener)

    def on_installed(self, listener: Callable[[int], None]) -> None:
        """Call `listener` when a snapshot has replaced all rows of a held partition, or one is gained."""
        self._install_listeners.append(listener)

    def on_changes(self, listener: Callable[[list[StreamRecord]], None]) -> None:
        """Call `listener` with new entries of the change streams, after their commit and in their order."""
        self._change_listeners.append(listener)

    def on_rows(self, listener: RowListener, *kinds: int) -> None:
        """Call `listener` with the keys that a commit wrote: all, or those of these kinds or families. Tasks
        that wait for the commit and `on_changes` come later, so caches of rows are current."""
        self._row_listeners.add(listener, kinds)

    def on_report(self, listener: Callable[[ApplyReport], None]) -> None:
        """Call `listener` with each report of an apply thread, after all others and before any task that
        waits for a result continues."""
        self._report_listeners.append(listener)

    def on_damage(self, listener: Callable[[BaseException], None]) -> None:
        """Call `listener` with the error when a read of a snapshot finds damaged data."""
        self._damage_listeners.append(listener)

    def on_reopening(self, end_reads: Callable[[], None]) -> None:
        """Call `end_reads` in the event loop when a shard waits for its reads to end, in order to reopen.
        That may happen within any read that begins, also if that read fails for another reason."""

        def notify() -> None:
            if trio.lowlevel.in_trio_run():
                end_reads()
            elif self._token is not None:
                with suppress(trio.RunFinishedError):  # then the event loop has no reads left
                    self._token.run_sync_soon(end_reads)

        for shard in self._shards:
            shard.reopening_listeners.append(notify)

    def deliver_with(self, deliver: DeliverElsewhere) -> None:
        """Call `deliver` to deliver messages to partitions that other nodes lead. It returns the cursors of
        the destination, or raises NotLeader, Undelivered, Overloaded or StorageFull."""
        self.task_runner.deliver_elsewhere = deliver

    def install_with(self, pieces: Callable[[int, Install, Any], Iterator[list[bytes]]]) -> None:
        """Call `pieces(partition, install, spool)` to install a received snapshot. Each step of the result is
        one transaction and yields the keys that it changed."""
        self._install_pieces = pieces

    # --- leadership and members ------------------------------------------------------------------------
    def leader_status(self, partition: int) -> LeaderStatus:
        """Return this node's role in the group, its term, and the leader, as last reported."""
        status = self._statuses[partition]
        is_elsewhere = partition in self.holdings.absent and status.role is not Role.LEADER
        return self.holdings.leader_status(partition) if is_elsewhere else status

    def leads(self, partition: int) -> bool:
        """Return whether this node leads the partition and has applied all entries of earlier terms."""
        return self.leader_tasks.is_active(partition)

    def configuration(self, partition: int) -> Configuration:
        """Return the members of the group as last applied here. It is empty if this node knows none yet."""
        if partition in self.holdings.absent:
            return self.holdings.configuration(partition)
        return self._apply_threads[partition & self._mask].members(partition) or self._members

    def is_ready(self) -> bool:
        """Return whether this node has the state of every held partition. A joining node does not at
        first."""
        absent = self.holdings.absent
        return all(i > 0 or n in absent for t in self._apply_threads for n, i in t.committed.items())

    @property
    def lack(self) -> str:
        """What kind of disk space the journal or a shard is waiting for; empty if there is enough. Meanwhile
        no write makes progress in the partitions that this node leads."""
        return self._raft_thread.lack or next((t.lack for t in self._apply_threads if t.lack), "")

    @property
    def backlog_bytes(self) -> int:
        """The size of the committed entries that wait for the apply threads."""
        return sum(thread.backlog_bytes for thread in self._apply_threads)

    @property
    def has_backlog(self) -> bool:
        """Whether so many entries wait for the apply threads that a new one would take long."""
        return self._groups.has_backlog

    @property
    def hindrance(self) -> str:
        """Why this node should not lead; empty if there is no reason. A backlog counts only after it has made
        a transfer fail, so that load alone moves no leaderships."""
        return self.lack or (
            "this node is still applying its logs" if self._groups.declines_leadership else ""
        )

    def save_space(self, saves: bool) -> None:
        """Set whether journal segments are released even if an unreachable node may need them. Such a node
        then gets snapshots."""
        self._raft_thread.save_space(saves)

    @property
    def peers(self) -> frozenset[bytes]:
        return self._peers

    def set_peers(self, nodes: Iterable[bytes]) -> None:
        """Set the other members of the cluster."""
        self._peers = frozenset(nodes) - {self.me}
        self._input.set_peers(self._peers)

    def relay_to(self, zones: Mapping[bytes, str]) -> None:
        """Set the reachable nodes, including this one, with their zones. From the first call on, learners get
        entries through relays. All members must support `relays.RELAY_LEVEL`."""
        self._raft_thread.relay_to(zones)

    def set_round_trips(self, round_trips_ms: Mapping[bytes, int]) -> None:
        """Set the measured round trips to other nodes, so that relays wait long enough for distant ones."""
        self._raft_thread.set_round_trips(round_trips_ms)

    def relay_statistics(self) -> FanOutStatistics:
        return self._raft_thread.relay_statistics()

    def connected(self, node: bytes, is_connected: bool) -> None:
        """Note that a link was made, or that it broke and could not be restored at once."""
        if not is_connected:
            self._input.link_broke(node)

    def frame(self, sender: bytes, data: bytes) -> None:
        """Process an encoded `peers.messages.RaftFrame` of a peer."""
        self._input.frame(sender, data)

    async def change(self, partition: int, change: Change) -> int:
        """Propose a change of the group's members, and return the index of its entry. Raises NotLeader,
        raft.ready.ChangeRefused, Overloaded."""
        index: int = await self._ask(lambda groups, _: groups.change(partition, change))
        return index

    async def transfer(self, partition: int, target: bytes) -> None:
        """Start to hand the leadership to another voter. Raises NotLeader, raft.ready.ChangeRefused."""
        await self._ask(lambda groups, _: groups.transfer(partition, target))

    async def log_summaries(self) -> tuple[LogSummary, ...]:
        summaries: tuple[LogSummary, ...] = await self._ask(
            lambda groups, _: tuple(groups.log_summary(number) for number in self.partitions)
        )
        return summaries

    async def take_over(self, terms: Mapping[int, int], survivors: Sequence[bytes]) -> None:
        """Continue groups whose majority is lost forever, each in its term (`Raft.take_over`). Entries may
        have been lost, so their mailboxes begin a new incarnation. Raises raft.ready.ChangeRefused."""
        command = commands.encode(commands.BeginIncarnation())

        def ask(groups: MultiRaft, _: Question) -> None:
            for number in terms.keys() & groups.partitions:
                groups.take_over(number, terms[number], survivors, command)

        await self._ask(ask)

    async def install(self, sender: bytes, install: Install, spool: Any) -> None:
        """Install the snapshot whose state is in `spool`. Returns when it has replaced the partition's state,
        or is not needed. Raises Stopped."""
        installed = trio.Event()
        self._raft_thread.install(sender, install, spool, installed.set)
        await self.calls.until(installed)

    def set_unwanted(self, partitions: frozenset[int] | None) -> None:
        """Set the partitions that the layout gives to other nodes; None unless rows are distributed."""
        self._raft_thread.set_unwanted(partitions)

    async def drop(self, partition: int, seen: Position, steps: Callable[..., Iterator[list[bytes]]]) -> bool:
        """Delete an absent replica by `steps(term, last)`, and return whether `MultiRaft.drop` allowed it."""
        if (end := await self._ask(lambda groups, _: groups.drop(partition, seen))) is None:
            return False
        if end.last:
            deleted, token = trio.Event(), trio.lowlevel.current_trio_token()
            deletion = Installation(partition, steps(*end), lambda: token.run_sync_soon(deleted.set))
            self._apply_threads[partition & self._mask].install(deletion)
            await self.calls.until(deleted)
        await self._ask(lambda groups, _: groups.deleted(partition))
        return True

    def _holdings_changed(self, moved: frozenset[int]) -> None:
        self.commits.set_absent(self.holdings.absent)
        for partition in moved & self.holdings.absent:
            self.outcomes.installed(partition)
        if (tracks := self.holdings.is_distributed) != (self.outcomes.recent is not None):
            applied = {n: i for thread in self._apply_threads for n, i in thread.track_all(tracks).items()}
            self.outcomes.recent = RecentOutcomes(applied) if tracks else None

    def _report_installed(self, partition: int) -> None:
        for listener in () if partition in self.holdings.absent else self._install_listeners:
            listener(partition)

    def snapshot_sent(self, partition: int, node: bytes, index: int) -> None:
        """Note that `node` has installed the state up to `index`."""
        self._raft_thread.snapshot_sent(partition, node, index)

    def snapshot_failed(self, partition: int, node: bytes) -> None:
        """Note that `node` has not installed the snapshot. Raft may request one again."""
        self._raft_thread.snapshot_failed(partition, node)

    async def group_statistics(self, partitions: Iterable[int]) -> dict[int, RaftStatistics]:
        numbers = tuple(partitions)
        by_group: dict[int, RaftStatistics] = await self._ask(
            lambda groups, _: {number: groups.statistics(number) for number in numbers}
        )
        return by_group

    def describe_group(self, partition: int, done: Callable[[RaftStatistics], None]) -> None:
        """Call `done` later with the state of a group, for callers that cannot wait."""
        self._input.ask(Question(lambda groups, _: groups.statistics(partition), done, _ignore))

    async def _ask(self, ask: Callable[[MultiRaft, Question], Any]) -> Any:
        """Run `ask` in the Raft thread, and return its answer or raise its error."""
        self.calls.check_running()
        done, failed, wait = self.calls.slot()
        self._input.ask(Question(ask, done, failed))
        return await wait()

    # --- commands --------------------------------------------------------------------------------------
    async def propose(
        self, partition: int, command: Command, *, term: int = 0, early: bool = False
    ) -> Applied:
        """Make the command durable, apply it, and return the result. This node must lead the partition; if
        `term` is given, in that term. `early`: as in `Proposal`.

        The command may still take effect after a cancellation. Raises NotLeader, Overloaded or StorageFull if
        it did not enter the log, raft.ready.Lost if it certainly had no effect, and multiraft.Unknown or
        Stopped if that is not known.
        """
        return await self.propose_encoded(partition, commands.encode(command), term, early)

    async def propose_encoded(
        self, partition: int, data: bytes, term: int = 0, early: bool = False
    ) -> Applied:
        """Like `propose`, for an encoded command."""
        self.calls.check_running()
        status = self._statuses[partition]
        if status.role is not Role.LEADER:
            raise NotLeader(partition, status.leader)
        if lack := self._raft_thread.stall or self._apply_threads[partition & self._mask].lack:
            raise StorageFull(f"earlier writes are waiting for space: {lack}")
        relay = self.leader_tasks.outbox_relay
        if self._in_progress >= PROPOSALS_MAX or relay.is_full:
            raise Overloaded(f"{self._in_progress} commands and {relay.queued} messages are in progress")
        done, failed, wait = self.calls.slot(is_command=True)
        self._submit(Proposal(partition, data, done, failed, term=term, early=early))
        applied: Applied = await wait()
        return applied

    def submit(
        self,
        partition: int,
        command: Command,
        done: Callable[[Applied], None] | None,
        failed: Callable[[Exception], None] | None = None,
    ) -> None:
        """Propose a command of a background task, and call `done` or `failed` later. PROPOSALS_MAX does not
        apply to it. If the disk is full, the command waits for space."""
        data = commands.encode(command)
        proposal = Proposal(partition, data, done or _ignore, failed or _ignore, waits=True)
        proposal.is_delivery = isinstance(command, commands.Deliver)
        self._submit(proposal)

    def _submit(self, proposal: Proposal) -> None:
        size = len(proposal.data)
        if size > commands.COMMAND_BYTES_MAX:
            raise AssertionError(f"a command of {size} bytes: at most {commands.COMMAND_BYTES_MAX}")
        self._in_progress += 1
        self._input.propose(proposal)

    def watch(self, partition: int, command_id: bytes, term: int) -> TrackedCommand:
        """Track a command before it is sent to the leader of `term`, to learn its outcome even if there is no
        response."""
        return TrackedCommand(self.outcomes, partition, command_id, term)

    # --- reads -----------------------------------------------------------------------------------------
    def snapshot(self) -> Snapshot:
        """Return the held partitions as last committed, for one synchronous `with` block."""
        if absent := self.holdings.absent:
            return HeldSnapshot(self._shards, self._damage_listeners, absent)
        return Snapshot(self._shards, self._damage_listeners)

    def free_readers(self) -> None:
        """Free what another process held that read the shards and has ended."""
        for shard in self._shards:
            shard.free_readers()

    def newest_ms(self) -> int:
        """Return the time of the newest object in this node's data, in Unix milliseconds."""
        return max(map(newest_time, self._shards)) + EPOCH_MS

    def readable(self, *partitions: int) -> bool:
        """Return whether `visible` would return at once."""
        return self.commits.readable(*partitions)

    async def visible(self, *partitions: int) -> None:
        """Wait until new snapshots show all results returned for these partitions."""
        await self.commits.visible(*partitions)

    async def read_index(self, partition: int) -> int:
        """Return the read index: a replica that has applied it shows all writes that were acknowledged before
        this call. A majority confirms it (§6.4 of Ongaro's dissertation). Raises NotLeader, Overloaded."""
        self.calls.check_running()
        status = self._statuses[partition]
        if status.role is not Role.LEADER:
            raise NotLeader(partition, status.leader)
        is_sole_voter = not self._peers and self.configuration(partition).voters == (self.me,)
        if is_sole_voter and self.leads(partition):
            return self.applied_index(partition)  # no other node can have been elected

        def ask(groups: MultiRaft, question: Question) -> Any:
            groups.read(partition, question)
            return LATER

        try:
            index: int = await self._ask(ask)
        except Lost:
            raise NotLeader(partition, None) from None
        return index

    async def reached(self, partition: int, index: int) -> None:
        """Wait until new snapshots show the entry at `index`."""
        await self.commits.reached(partition, index)
        if partition in self.holdings.absent:
            await self.holdings.reads_of(partition).reached(partition, index)

    async def taken(self, message: MessageId) -> None:
        """Wait until the message has taken effect in this node's replica of its destination. On a single node
        this may be before the commit; `visible` waits for that."""
        if self._peers or not self.leads(message[0]):
            await self.commits.delivered(message)
            if message[1] in self.holdings.absent:
                await self.holdings.reads_of(message[1]).wait_for(message)
        else:
            await self.has_delivered(message)

    async def has_delivered(self, message: MessageId) -> bool:
        """Wait until the destination's leader has acknowledged a message of an applied command. Returns False
        if this node does not lead its source, or ceases to, because it then forgets the message."""
        event, relay = trio.Event(), self.leader_tasks.outbox_relay
        if relay.on_delivery(message, event.set):
            try:
                await self.calls.until(event)
            finally:
                relay.remove_waiter(message, event.set)
        return self.leads(message[0]) and not relay.is_under_way(message)

    async def at_rest(self) -> None:
        """Wait until no command, message or work is in progress and everything is committed."""
        while self._in_progress or not self.leader_tasks.idle or any(self.commits.uncommitted):
            event = trio.Event()
            self._idle_waiters.append(event)
            self.leader_tasks.trim_now()
            self.task_runner.start_due()
            self.commits.commit_all()
            await self.calls.until(event)

    # --- starting and stopping -------------------------------------------------------------------------
    def recover(self) -> int:
        """Restore the Raft state of each group from shards and journal. Returns how many entries of the
        journal are not yet in the shards. Blocks; call it before `run`. Raises storage.shard.ShardDamaged."""
        starts = load_starts(self._journal, self._shards, self._apply_threads, self._members)
        multiraft = self._groups = MultiRaft(self.me, self._boot, starts, random.Random().randrange)
        self.terms = multiraft.terms
        self._raft_thread = self._input.thread = RaftThread(
            self._journal,
            multiraft,
            self._apply_threads,
            self._applied_indexes,
            self._post_raft_report,
            now_ms,
            lambda number, install, spool: self._install_pieces(number, install, spool),
            random.Random().randrange,
            self._input.loop_watch.is_late,
        )
        self._raft_thread.save_recovered()
        if multiraft.dropped:
            self.holdings.update(multiraft.dropped, {})
        self._sole_voter_of = {
            number for number in self.partitions if multiraft.configuration(number).voters == (self.me,)
        }
        if not self._sole_voter_of:
            self._started.set()
        for number in self._sole_voter_of:  # commands that are proposed before `run` wait in the queue
            self._statuses[number] = LeaderStatus(Role.LEADER, 0, self.me)
        return sum(len(start.recent) for start in starts.values())

    def settle(self) -> None:
        """Commit and apply the entries of all groups whose only voter is this node, and release the journal's
        segments. Blocks; use it instead of `run`, for work on the data of a stopped node."""
        self._raft_thread.settle()

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the threads until cancelled. Commands that were accepted before are still completed.
        `task_status` reports the start when this node is active in all groups whose only voter it is.

        Raises the exceptions that stop a thread: storage.journal.JournalFailed, lmdb.Error, a bug in a state
        machine.
        """
        self._token = trio.lowlevel.current_trio_token()
        loops = [self._raft_thread.loop, *(thread.loop for thread in self._apply_threads)]
        limiter = trio.CapacityLimiter(len(loops))
        try:
            async with trio.open_nursery() as nursery:
                for loop in loops:
                    nursery.start_soon(_run_in_thread, loop, limiter)
                try:
                    async with trio.open_nursery() as background:
                        background.start_soon(self.task_runner.run)
                        background.start_soon(self._release_segments)
                        background.start_soon(self._input.run)
                        await self._started.wait()
                        task_status.started()
                        await trio.sleep_forever()
                finally:
                    self._input.stop()
                    self._cuts.abandon()
        finally:
            stopped = Stopped("the Raft and apply threads stopped before there was a result")
            self.outcomes.stop(stopped)
            self.calls.stop(stopped)

    async def _release_segments(self) -> None:
        while True:
            await trio.sleep(RELEASE_INTERVAL_S)
            self._raft_thread.release_soon()

    # --- results of the threads ------------------------------------------------------------------------
    def _post_apply_report(self, report: ApplyReport) -> None:
        if self._token is not None:
            self._token.run_sync_soon(self._take_apply_report, report)

    def _post_raft_report(self, report: RaftReport) -> None:
        if self._token is not None:
            self._token.run_sync_soon(self._take_raft_report, report)

    def _take_raft_report(self, report: RaftReport) -> None:
        """Process results of the Raft thread."""
        for node, frame in report.frames:
            for send in self._frame_listeners:
                send(node, frame)
        for change in report.leader_changes:
            self._take_leader_status(change)
        for question, answer in report.answers:
            question.done(answer)
        for request, error in report.failed:
            if isinstance(request, Proposal):
                self._in_progress -= 1
            request.failed(error)
        for partition, need in report.snapshots:
            for listener in self._snapshot_listeners:
                listener(partition, need)
        for call in report.called:
            call()
        self._bad_frames += len(report.bad_frames)
        if report.failed or report.leader_changes:
            self.task_runner.start_due()
            self._wake_idle_waiters()

    def _take_leader_status(self, change: LeaderChange) -> None:
        self._statuses[change.partition] = change.status
        self.leader_tasks.leader_changed(change)
        if change.status.role is Role.LEADER:
            shard = change.partition & self._mask
            if self.commits.uncommitted[shard]:
                self._commit_if_elected(shard)
            else:
                self._activate(shard)
        self._report_leader(change)

    def _report_leader(self, change: LeaderChange) -> None:
        for listener in self._leader_listeners:
            listener(change.partition, change.status)

    def _take_apply_report(self, report: ApplyReport) -> None:
        """Process results of an apply thread."""
        held = self.holdings.held_part(report)
        self._row_listeners.notify(held.written)
        if report.installed is not None:
            self.outcomes.installed(report.installed, report.indexes[report.installed])
            self._report_installed(report.installed)
        if report.seen:
            self.outcomes.applied(report.seen)
        for partition, term in report.terms:
            self.outcomes.term_began(partition, term)
        for proposal, applied in report.applied:
            self._in_progress -= 1
            self.leader_tasks.applied(applied)
            proposal.done(applied)
        if held.changes:
            for changed in self._change_listeners:
                changed(held.changes)
        if report.committed:
            self.commits.committed(report.shard, report.indexes)
            self._activate(report.shard)
        else:
            self.commits.applied(report.shard, report.uncommitted, report.applied_to)
            self._commit_if_elected(report.shard)
        for take in self._report_listeners:
            take(held)
        self.task_runner.start_due()
        self._wake_idle_waiters()

    def _commit_if_elected(self, shard: int) -> None:
        """Request a commit if it makes this node active in a partition of the shard. Otherwise, under load,
        the new leader's background tasks would start late."""
        thread = self._apply_threads[shard]
        for change in self.leader_tasks.elected:
            replica = thread.partitions.get(change.partition)
            if replica is not None and replica.head.applied >= change.term_start:
                thread.commit_soon()
                return

    def _activate(self, shard: int) -> None:
        """Start the tasks of partitions whose entries of earlier terms are all committed now."""
        startable = self.leader_tasks.startable(self._apply_threads[shard].committed)
        if not startable:
            return
        with self._shards[shard].reading() as rows:
            for change in startable:
                self.leader_tasks.activate(change, rows)
        self.holdings.gain(change.partition for change in startable)
        for change in startable:
            self._report_leader(change)
            self._sole_voter_of.discard(change.partition)
        if not self._sole_voter_of:
            self._started.set()

    def _wake_idle_waiters(self) -> None:
        for event in self._idle_waiters:
            event.set()
        self._idle_waiters.clear()

    # --- for operators ---------------------------------------------------------------------------------
    async def freeze(self, while_paused: Callable[[], Awaitable[None]] | None = None) -> list[FrozenShard]:
        """Return all shards as they were at one moment, for a backup. The caller closes them. Nothing is
        applied until `while_paused` returns. Raises Stopped."""
        return await self._cuts.freeze(while_paused)

    def dead_letters(self) -> dict[int, int]:
        """Return the number of dead letters of each partition that has some."""
        heads = ((n, p.head.dead_rows) for t in self._apply_threads for n, p in t.partitions.items())
        return {number: rows for number, rows in heads if rows and number not in self.holdings.absent}

    def head(self, partition: int) -> Head:
        """Return the head of the replica: old or empty for an absent partition. The apply thread changes
        it."""
        return self._apply_threads[partition & self._mask].partitions[partition].head

    def digested(self, partition: int) -> tuple[int, bytes] | None:
        """Return index and result of the last `Digest` that was applied since the start."""
        return self._apply_threads[partition & self._mask].partitions[partition].last_digest

    def applied_index(self, partition: int) -> int:
        return self.head(partition).applied

    def committed_index(self, partition: int) -> int:
        """Return the last index that snapshots show."""
        return self.commits.index(partition)

    @property
    def messages_queued(self) -> int:
        """The number of messages between partitions that are under way."""
        return self.leader_tasks.outbox_relay.queued

    def statistics(self) -> EngineStatistics:
        statuses = list(map(self.leader_status, self.partitions))
        relay = self.leader_tasks.outbox_relay
        return EngineStatistics(
            proposals=self._in_progress,
            journal=self._journal.statistics(),
            journal_batches=self._raft_thread.batches,
            journal_entries=self._raft_thread.entries,
            shards=tuple(shard.statistics() for shard in self._shards),
            applied=sum(thread.applied for thread in self._apply_threads),
            commits=sum(thread.commits for thread in self._apply_threads),
            commit_seconds=sum(thread.commit_seconds for thread in self._apply_threads),
            messages_queued=relay.queued,
            messages_repeated=relay.repeated,
            work=self.leader_tasks.working,
            dead_letters=sum(self.dead_letters().values()),
            led=sum(status.role is Role.LEADER for status in statuses),
            leaderless=sum(status.leader is None for status in statuses),
            frames_dropped=self._raft_thread.frames_dropped,
            bad_frames=self._bad_frames,
            raft=self._raft_thread.counts,
        )


async def _run_in_thread(loop: Callable[[], None], limiter: trio.CapacityLimiter) -> None:
    """Run a thread, even if the start is cancelled: only the Raft thread stops the apply threads, so all must
    run."""
    with trio.CancelScope(shield=True):
        await trio.to_thread.run_sync(loop, limiter=limiter)


def _no_installer(partition: int, install: Install, spool: Any) -> Iterator[list[bytes]]:
    raise AssertionError(f"partition {partition}: a snapshot arrived before `install_with` was called")


def _ignore(_: object) -> None:
    pass
