"""The Raft thread of a node. It owns the Raft cores of all groups and the journal, and does not use trio.

Other threads put requests into its queue. The thread gives them to `cluster.replication.replicator`, writes
the resulting records to the journal, and syncs it. Requests that arrive during a write are processed together
after it. So under load, one write and one sync serve many commands.

Votes and other leaders' entries cannot be rejected. If the disk is full, this thread waits, and other nodes
take over its leaderships.
"""

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from copy import copy
from functools import partial
from queue import Empty, SimpleQueue
from threading import Event
from typing import Any, Final

from cluster.gossip.fan_out import FanOutStatistics
from cluster.raft.messages import Install
from cluster.replication.apply_thread import ApplyThread
from cluster.replication.loan import Loan
from cluster.replication.multiraft import RARE_HEARTBEAT_TICKS, TICK_MS, MultiRaft, Proposal, Question
from cluster.replication.raft_counts import RaftCounts
from cluster.replication.replicator import Frame, RaftReport, Replicator, Request
from storage.entries import JournalFull, Record
from storage.journal import Journal

TICK_S: Final = TICK_MS / 1000
SHIFT_S_MAX: Final = 0.01  # of each heartbeat, so that timeouts hardly change
BATCH_REQUESTS_MAX: Final = 1024  # processed together; commands take about 0.5 ms to encode
BATCH_BYTES_MAX: Final = 4 << 20  # of commands and frames processed together
# Frames of peers in the queue. More are dropped, and Raft sends their messages again.
FRAMES_WAITING_MAX: Final = 4096
FRAMES_WAITING_BYTES_MAX: Final = 64 << 20
# If a shard has more committed entries than this still to apply, the Raft thread waits for it.
BACKLOG_BYTES_MAX: Final = 64 << 20
BACKLOG_POLL_S: Final = 0.02  # between two checks of the backlog
FULL_RETRY_S: Final = 0.5  # between two checks whether a full disk has space again


def _nothing() -> None:
    """The request that only ends the thread's wait."""


class _Stop:
    pass


class RaftThread:
    """Other threads may call the methods of the first section.

    `applied_indexes`: filled by the apply threads; partition: last index applied. `post` is called in the
    Raft thread with reports, and must pass them to the event loop. `clock_ms`: the time that frames carry.
    `install_steps(partition, install, spool)` installs a received snapshot, one transaction per step.
    `random(n)` returns a number from 0 to n - 1. `is_late`: that of `LoopWatch`.
    """

    def __init__(
        self,
        journal: Journal,
        groups: MultiRaft,
        shards: Sequence[ApplyThread],
        applied_indexes: deque[dict[int, int]],
        post: Callable[[RaftReport], None],
        clock_ms: Callable[[], int],
        install_steps: Callable[[int, Install, Any], Iterator[list[bytes]]],
        random: Callable[[int], int],
        is_late: Callable[[float], bool],
    ) -> None:
        self._is_late = is_late
        self._journal = journal
        self._groups = groups
        self._shards = shards
        self._queue: SimpleQueue[Request | _Stop] = SimpleQueue()
        self._replicator = Replicator(
            groups, journal, shards, applied_indexes, post, self._queue.put, clock_ms, install_steps, random
        )
        self._wake = partial(self._queue.put, _nothing)
        self._loan = Loan(self._wake)
        self._unwritten: list[Record] | None = None  # of a batch that the event loop has begun
        self._is_written = False  # that batch is, and whoever owns the cores next completes it
        self._offer = lambda: post(RaftReport(called=[self._continue_in_loop]))
        # Two counters instead of one: `+=` is not atomic, so only one thread may change a counter.
        self._frames_in = self._frame_bytes_in = 0  # put into the queue by the event loop
        self._frames_out = self._frame_bytes_out = 0  # taken out by this thread
        self.frames_dropped = 0
        self.stall = ""  # the kind of space for which a batch is waiting; no request is processed meanwhile
        self._next_tick = self._aligned_tick = 0.0
        self._stopping = Event()

    # --- from other threads ----------------------------------------------------------------------------
    @property
    def lack(self) -> str:
        """The kind of disk space that was missing for the last batch; empty if there was enough."""
        return self._replicator.lack

    @property
    def batches(self) -> int:
        return self._replicator.batches

    @property
    def entries(self) -> int:
        return self._replicator.entries

    @property
    def counts(self) -> RaftCounts:
        return copy(self._replicator.counts)

    def stop(self) -> None:
        """End `loop` after the requests that are already in the queue."""
        self._stopping.set()
        self._queue.put(_Stop())

    def propose(self, proposal: Proposal) -> None:
        self._queue.put(proposal)

    def ask(self, question: Question) -> None:
        self._queue.put(question)

    def frame(self, sender: bytes, data: bytes) -> None:
        """Process an encoded RaftFrame of a peer. It is dropped if too many are waiting, because Raft sends
        lost messages again."""
        waiting = self._frames_in - self._frames_out
        if waiting >= FRAMES_WAITING_MAX or (
            waiting and self._frame_bytes_in - self._frame_bytes_out + len(data) > FRAMES_WAITING_BYTES_MAX
        ):
            self.frames_dropped += 1
            return
        self._frames_in += 1
        self._frame_bytes_in += len(data)
        self._queue.put(Frame(sender, data))

    def peers(self, nodes: Iterable[bytes]) -> None:
        """Set the other members of the cluster."""
        self._queue.put(partial(self._replicator.set_peers, tuple(nodes)))

    def relay_to(self, zones: Mapping[bytes, str]) -> None:
        """Set the reachable nodes, including this one, with their zones. The relays begin with the first
        call."""
        self._queue.put(partial(self._replicator.relays.set_nodes, dict(zones)))

    def set_round_trips(self, round_trips_ms: Mapping[bytes, int]) -> None:
        self._queue.put(partial(self._replicator.relays.set_round_trips, dict(round_trips_ms)))

    def set_unwanted(self, partitions: frozenset[int] | None) -> None:
        self._queue.put(partial(self._groups.set_unwanted, partitions))

    def relay_statistics(self) -> FanOutStatistics:
        """Return the counters of the relays, from any thread."""
        return self._replicator.relays.statistics()

    def silent(self, node: bytes) -> None:
        """Note that the link to a node broke."""
        self._queue.put(partial(self._groups.silent, node, is_lost=True))

    def snapshot_sent(self, partition: int, node: bytes, index: int) -> None:
        self._queue.put(partial(self._groups.snapshot_sent, partition, node, index))

    def snapshot_failed(self, partition: int, node: bytes) -> None:
        self._queue.put(partial(self._groups.snapshot_failed, partition, node))

    def install(self, sender: bytes, install: Install, spool: Any, done: Callable[[], None]) -> None:
        """Install a received snapshot, whose rows are in `spool`. The event loop calls `done` when the
        snapshot is installed, or turns out not to be needed."""
        self._queue.put(partial(self._replicator.install, sender, install, spool, done))

    def release_soon(self) -> None:
        """Release the journal segments whose entries all shards have applied."""
        self._queue.put(self._replicator.maintain_journal)

    def save_space(self, saves: bool) -> None:
        """Set whether segments are released even if an unreachable follower may need them."""
        self._replicator.saves_space = saves

    # --- in the event loop of a single node: see `cluster.replication.loan` ------------------------------
    def propose_in_loop(self, proposals: list[Proposal]) -> bool:
        """Append the commands to their logs, for the thread to write. Returns False if it must do both. They
        may overtake a request that the thread has just got, which has no result yet either."""
        return self._loan.borrow(partial(self._begin_batch, proposals))

    def _begin_batch(self, proposals: list[Proposal]) -> bool:
        replicator, size = self._replicator, sum([len(proposal.data) for proposal in proposals])
        has_batch = self._unwritten is not None or self._is_written
        if has_batch or not self._queue.empty() or self.lack or replicator.holds_commands:
            return False
        if not self._journal.has_room(len(proposals), size):
            return False
        replicator.turn(proposals, is_tick=False)
        self._unwritten = replicator.next_records()
        self._wake()
        return True

    def _continue_in_loop(self) -> None:
        self._loan.borrow(self._complete_batch)  # otherwise the thread is at work, and completes it

    def _complete_batch(self) -> bool:
        if not self._is_written:
            return False
        self._is_written, replicator = False, self._replicator
        replicator.synced()
        for shard in self._shards:
            shard.is_called_by_loop = True
        while (records := replicator.next_records()) == []:
            replicator.synced()
        for shard in self._shards:
            shard.is_called_by_loop = False
        replicator.report()
        if records is not None:
            self._unwritten = records
            self._wake()
        return True

    # --- the thread ------------------------------------------------------------------------------------
    def save_recovered(self) -> None:
        """Save the Raft state that was recovered from the journal. Call this before the thread starts, so
        that the state survives if the journal is damaged again."""
        self._journal.save_state(self._groups.log_states(), durable=True)
        if self._journal.lost_logs:
            self._journal.write(self._groups.hard_states())

    def loop(self) -> None:
        """Run until `stop`, then stop the apply threads after the last entry. Commands that still wait for
        disk space are dropped; none was acknowledged. Raises storage.journal.JournalFailed, and JournalFull
        if it is stopped while a write waits for disk space."""
        try:
            self._lead_alone()
            while self._process_requests():
                pass
            self._journal.save_state(self._groups.log_states(), is_closed=True)
        finally:
            for shard in self._shards:
                shard.stop()

    def settle(self) -> None:
        """Commit and apply the entries of all groups whose only voter is this node, and release the segments.
        Use this instead of `loop`, while no other thread runs."""
        self._lead_alone()
        for shard in self._shards:
            shard.drain()
        self._replicator.release()

    def _lead_alone(self) -> None:
        """Lead the groups whose only voter is this node, without waiting for an election timeout."""
        self._groups.campaign_alone()
        self._process_batches(until_idle=True)

    def _process_requests(self) -> bool:
        """Wait for requests or the next tick, and process them. Returns False after `stop`."""
        self._wait_for_shards()
        empty_ticks = 0 if self._replicator.relays.has_gaps else self._groups.empty_ticks
        if empty_ticks == RARE_HEARTBEAT_TICKS - 1:
            self._align_heartbeats()
        requests, is_running = self._next_requests(empty_ticks)
        if self._unwritten is not None:
            records, self._unwritten, self._is_written = self._unwritten, None, True
            if records:
                self._write(records)
            if is_running and requests == [_nothing] and self._queue.empty():
                self._next_tick = time.monotonic() + TICK_S  # without peers, ticks only make groups quiet
                return True
        if self._is_written:
            self._is_written = False
            self._replicator.synced()
        now = time.monotonic()
        is_late = now >= self._next_tick and self._is_late(self._next_tick + empty_ticks * TICK_S)
        while empty_ticks and now >= self._next_tick:  # the thread has slept through them
            empty_ticks -= 1
            self._next_tick += TICK_S
            self._replicator.turn((), is_tick=True, is_late=is_late)
        is_tick = now >= self._next_tick
        if is_tick:
            self._next_tick = max(self._next_tick + TICK_S, now)
        self._replicator.turn(requests, is_tick=is_tick, is_late=is_late)
        self._process_batches(until_idle=not is_running)
        return is_running

    def _align_heartbeats(self) -> None:
        """Move the heartbeats of an idle node towards the same moments of the wall clock as those of all
        others. It then wakes up once for all of them. Call this after a heartbeat."""
        if self._next_tick != self._aligned_tick:
            interval_s = RARE_HEARTBEAT_TICKS * TICK_S
            sent_at = self._next_tick - TICK_S + time.time() - time.monotonic()
            late_s = (sent_at + interval_s / 2) % interval_s - interval_s / 2
            self._aligned_tick = self._next_tick = self._next_tick - max(
                -SHIFT_S_MAX, min(late_s, SHIFT_S_MAX)
            )

    def _wait_for_shards(self) -> None:
        """Wait while a shard applies entries too slowly or has no disk space. The other nodes may commit
        entries without this one, and these would fill its memory."""
        while self._replicator.fed_shards:
            shard = self._shards[self._replicator.fed_shards.pop()]
            while shard.backlog_bytes > BACKLOG_BYTES_MAX:
                if self._stopping.wait(BACKLOG_POLL_S):
                    return

    def _next_requests(self, empty_ticks: int) -> tuple[list[Request], bool]:
        """Return the requests in the queue, up to the limits of a batch, and whether the thread goes on. If
        the queue is empty, wait for a request until the first tick after `empty_ticks`."""
        requests: list[Request] = []
        size = 0
        queue = self._queue
        try:
            item = self._loan.lend_while_waiting(
                queue, self._queue_timeout(empty_ticks), self._offer if self._is_written else None
            )
        except Empty:
            return requests, True
        while True:
            if isinstance(item, _Stop):
                return requests, False
            requests.append(item)
            if type(item) is Proposal:
                size += len(item.data)
            elif type(item) is Frame:
                self._frames_out += 1
                self._frame_bytes_out += len(item.data)
                size += len(item.data)
            if len(requests) >= BATCH_REQUESTS_MAX or size >= BATCH_BYTES_MAX or queue.empty():
                return requests, True
            item = queue.get()

    def _queue_timeout(self, empty_ticks: int) -> float | None:
        """Return the seconds until there is something to do without a request; None if there is nothing."""
        if self._replicator.holds_commands:
            return FULL_RETRY_S if self._groups.idle else TICK_S
        if self._groups.idle:
            return None
        return max(0.0, self._next_tick + empty_ticks * TICK_S - time.monotonic())

    def _process_batches(self, *, until_idle: bool) -> None:
        """Process batches until none is left. Unless `until_idle`, stop after a batch if new requests are
        queued, so that they join the next one."""
        replicator = self._replicator
        while (records := replicator.next_records()) is not None:
            if records:
                self._write(records)
            replicator.synced()
            if not (until_idle or self._queue.empty()):
                break
        replicator.report()

    def _write(self, records: list[Record]) -> None:
        """Write the records to the journal and sync it. While the disk is full, wait and try again: the logs
        in memory contain these records already. Raises JournalFull after `stop`."""
        while True:
            try:
                self._journal.write(records)
                self.stall = ""
                return
            except JournalFull as full:
                self.stall = str(full)
                self._replicator.cannot_write(full)
                if self._stopping.wait(FULL_RETRY_S):
                    raise
