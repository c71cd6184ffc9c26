"""A simulated node. It runs the production cores, and simulates the threads of a node in virtual time.

This module simulates the Raft thread: it runs `cluster.replication.replicator` with a simulated disk.
Requests that arrive during a write are processed after it. `cluster.simulation.service` simulates the event
loop, and `cluster.simulation.shard` the apply threads.
"""

from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final

from cluster.beat import Beat
from cluster.partition.apply import Partition
from cluster.partition.keys import GROUPS, HEADS, HEADS_PARTITION, META_PARTITION
from cluster.raft.messages import Configuration, Install
from cluster.replication.applier import ApplyReport, find_members
from cluster.replication.holdings import Holdings
from cluster.replication.multiraft import LATE_MS, TICK_MS, Committed
from cluster.replication.replicator import Frame, RaftReport, Replicator, Request
from cluster.simulation.disk import SHARDS, Disk
from cluster.simulation.interfaces import NodeView, ShardView, WorldView
from cluster.simulation.scheduler import EPOCH_MS, MS, SECOND
from cluster.simulation.shard import SimulatedShard
from cluster.snapshots.installing import install_steps
from storage.entries import JournalFull, Record
from storage.journal import JournalFailed

SYNC_US: Final = (300, 2_500)  # duration of a sync on a healthy disk
SLOW_SYNC_MS: Final = (20, 250)
FULL_RETRY_MS: Final = 500
INSTALL_ROWS: Final = 40  # per transaction, instead of thousands, so that kills interrupt installations
MAINTENANCE_INTERVAL_MS: Final = 1_500
POST_US: Final = 250  # maximum delay of a report to the event loop


class CheckedReplicator(Replicator):
    """Reports what it does to the invariants."""

    segments_kept = 2  # fewer than in production, because histories are short

    def __init__(self, node: Node) -> None:
        super().__init__(
            node.groups,
            node.disk.journal,
            node.shards,
            node.applied_indexes,
            node.post_raft_report,
            node.put,
            node.clock_ms,
            node.install_steps,
            node.scheduler.random.randrange,
        )
        self._node = node

    def _submit_to_shards(self, runs: list[Committed]) -> None:
        self._node.world.invariants.committed(self._node, runs)
        super()._submit_to_shards(runs)

    def synced(self) -> None:
        node, batch = self._node, self._batch
        assert batch is not None
        node.world.invariants.synced(node, batch.records)
        super().synced()
        for change in batch.leader_changes:
            node.world.invariants.leader_changed(node, change)


class EagerBeat(Beat):
    busy_from = lasting_from = 1


class Node(NodeView):
    def __init__(self, world: WorldView, number: int, disk: Disk, *, is_copy: bool = False) -> None:
        self.world = world
        self.is_copy = is_copy  # it runs on a copy of another node's disk, so no node may accept it
        self.first_peers: tuple[bytes, ...] = ()  # the members that it learned at its admission
        self.scheduler = world.scheduler
        self.number = number
        self.disk = disk
        self.id = disk.identity
        self.alive = False
        self.life = 0  # number of starts and kills; events scheduled before the last one are dropped
        self.clock_rate = 1.0
        self.clock_off_ms = 0
        self.disk_is_slow = False
        self.disk_hangs_until = 0
        self.stalled_until = 0

    def __repr__(self) -> str:
        return f"n{self.number}"

    def clock_ms(self) -> int:
        return EPOCH_MS + int(self.scheduler.now * self.clock_rate) // MS + self.clock_off_ms

    # --- life ----------------------------------------------------------------------------------------------
    def start(self) -> None:
        disk = self.disk
        disk.boots += 1
        disk.finish_installs()
        self.boot = disk.boots
        self.start_id = self.scheduler.draw_bytes(8)
        self.alive = True
        self.life += 1
        self._requests: list[Request] = []
        self._is_tick_due = self._is_writing = self._is_firing = False
        self._posts_until = self._blocked_from = self._blocked_until = 0
        is_eager = self.world.options.eager_beats and (self.number + self.boot) % 2 == 1
        self.beat = (EagerBeat if is_eager else Beat)(
            lambda: self.scheduler.now / SECOND,
            lambda seconds: self.after(round(seconds * SECOND), self._fire),
        )
        self.holdings = Holdings()
        self.applied_indexes: deque[dict[int, int]] = deque()
        self._founders = Configuration((self.id,)) if disk.founder else Configuration(())
        heads = {key.of: head for rows in disk.shards for key, head in HEADS.scan(rows, HEADS_PARTITION)}
        groups = {key.of: row for rows in disk.shards for key, row in GROUPS.scan(rows, HEADS_PARTITION)}
        build = self.world.build
        recovery = build.log_recovery(self.world.partitions, heads, groups, self._founders)
        records = list(disk.journal.recovered_records())
        self.world.invariants.recovered(self, records)
        for record in records:
            recovery.take(record)
        self.groups = build.groups(
            self.id, self.boot, recovery.starts(), self.scheduler.random.randrange, build.settings, build.raft
        )
        self.shards = [
            SimulatedShard(
                self,
                number,
                rows,
                {
                    of: build.partition(of, self.world.machine(self, of), heads.get(of))
                    for of in self.world.partitions
                    if of % SHARDS == number
                },
            )
            for number, rows in enumerate(disk.shards)
        ]
        self.replicator: Replicator = CheckedReplicator(self)
        self.service = build.service(self, self.first_peers)
        self.scheduler.note(f"{self} starts, boot {self.boot}")
        self.service.start()
        self.after(self.scheduler.between(0, TICK_MS * MS), self._tick)
        self.after(self.scheduler.between(0, MAINTENANCE_INTERVAL_MS * MS), self._maintain_journal)
        self.put(self.groups.campaign_alone)

    def configuration(self, number: int) -> Configuration:
        """Return the members of a group as last committed here."""
        return find_members(self.shard(number).rows, number) or self._founders

    def kill(self) -> None:
        self.scheduler.note(f"{self} is killed")
        self.alive = False
        self.life += 1
        self.stalled_until = 0
        self.disk.crash(self.scheduler.random)
        self.world.killed(self)

    def expel(self, code: str) -> None:
        """Stop the node forever, because it is not a member of the cluster."""
        self.scheduler.note(f"{self} is expelled: {code}")
        self.scheduler.after(0, self._end, self.life)

    def _end(self, life: int) -> None:
        if life == self.life:
            self.kill()

    def after(self, delay: int, call: Callable[..., None], *arguments: Any) -> None:
        """Schedule a call in this node. It is dropped if the node is killed before, and delayed while the
        node is frozen."""
        self.scheduler.after(delay, self._living, self.life, call, arguments)

    def _living(self, life: int, call: Callable[..., None], arguments: tuple[Any, ...]) -> None:
        if life != self.life:
            return
        if self.scheduler.now < self.stalled_until:
            self.scheduler.after(self.wakes_in(), self._living, life, call, arguments)
            return
        call(*arguments)

    def wakes_in(self) -> int:
        """Return the delay of an event that arrives while the node is frozen. Such events are processed in
        random order when the node continues."""
        return self.stalled_until - self.scheduler.now + self.scheduler.between(0, 4 * MS)

    def block_loop(self, duration: int) -> None:
        """Let no frame or report pass the event loop for this time, while the other threads go on."""
        self.scheduler.note(f"the event loop of {self} is blocked")
        self._blocked_from, self._blocked_until = self.scheduler.now, self.scheduler.now + duration

    def _in_loop(self, call: Callable[..., None], *arguments: Any) -> None:
        if self.scheduler.now < self._blocked_until:
            self.after(self._blocked_until - self.scheduler.now, call, *arguments)
        else:
            call(*arguments)

    def _fire(self) -> None:
        """The Raft thread gets all requests of a beat together."""
        self.world.history.beats += 1
        self._is_firing = True
        self.beat.fire()
        self._is_firing = False
        self._run()

    def partition(self, number: int) -> Partition:
        return self.shards[number % SHARDS].partitions[number]

    def shard(self, number: int) -> ShardView:
        return self.shards[number % SHARDS]

    # --- the Raft thread -----------------------------------------------------------------------------------
    def put(self, request: Request) -> None:
        """Add a request to the queue of the Raft thread."""
        self._requests.append(request)
        self._run()

    def put_at_beat(self, request: Request) -> None:
        self.beat.call(partial(self.put, request))

    def link_broke(self, peer: bytes) -> None:
        self._in_loop(self.beat.call_now, partial(self.put, partial(self.groups.silent, peer, is_lost=True)))

    def frame(self, sender: NodeView, life: int, data: bytes) -> None:
        if not self.alive or sender.life != life or not self.service.membership.admits(sender):
            return
        self.world.invariants.heard(self, sender)
        if self.scheduler.now < self.stalled_until:  # the frame waits in the socket
            self.scheduler.after(self.wakes_in(), self.frame, sender, life, data)
            return
        self.service.membership.frame_received(sender.id, data)
        self._in_loop(self.put_at_beat, Frame(sender.id, data))

    def _tick(self) -> None:
        self.after(int(TICK_MS * MS / self.clock_rate), self._tick)
        if not self.groups.idle or self.replicator.holds_commands:
            self._is_tick_due = True
            self._run()

    def _maintain_journal(self) -> None:
        self.after(MAINTENANCE_INTERVAL_MS * MS, self._maintain_journal)
        self.put(self.replicator.maintain_journal)

    def _run(self) -> None:
        while (self._requests or self._is_tick_due) and not (self._is_writing or self._is_firing):
            requests, self._requests = self._requests, []
            is_tick, self._is_tick_due = self._is_tick_due, False
            is_late = self._blocked_from + LATE_MS * MS < self.scheduler.now < self._blocked_until
            self.replicator.turn(requests, is_tick=is_tick, is_late=is_late)
            self._drive()

    def _drive(self) -> None:
        while (records := self.replicator.next_records()) is not None:
            if records:
                self._is_writing = True
                self.write(records)
                return
            self.replicator.synced()
        self.replicator.report()

    def write(self, records: list[Record]) -> None:
        """Append the records and sync them later. Waits while the disk is full."""
        try:
            self.disk.journal.append(records)
        except JournalFull as full:
            self.replicator.cannot_write(full)
            self.after(FULL_RETRY_MS * MS, self.write, records)
            return
        self.after(self.sync_delay(), self._sync)

    def sync_delay(self) -> int:
        low, high = SYNC_US
        if self.disk_is_slow:
            low, high = SLOW_SYNC_MS[0] * MS, SLOW_SYNC_MS[1] * MS
        return max(self.scheduler.between(low, high), self.disk_hangs_until - self.scheduler.now)

    def _sync(self) -> None:
        try:
            self.disk.journal.sync()
        except JournalFailed:  # the process must exit
            self.world.kill(self)
            return
        self.synced()

    def synced(self) -> None:
        """Continue after a write. If requests are waiting, the next batch contains their results too."""
        self._is_writing = False
        self.replicator.synced()
        if self._requests:
            self.replicator.report()
            self._run()
        else:
            self._drive()
            self._run()

    def install_steps(self, number: int, install: Install, spool: Any) -> Iterator[list[bytes]]:
        self.disk.spools[spool.name] = spool
        rows_max = None if number == META_PARTITION else INSTALL_ROWS  # the meta group's fit into one
        return install_steps(self.shard(number).store.begin, spool, rows_max=rows_max)

    # --- reports to the event loop -------------------------------------------------------------------------
    def post(self, report: ApplyReport) -> None:
        self._post(self.service.take_apply_report, report)

    def post_raft_report(self, report: RaftReport) -> None:
        for node, frame in report.frames:  # the network delays them anyway
            self._in_loop(self.service.send_frame, node, frame)
        if report != RaftReport(frames=report.frames):
            self._post(self.service.take_raft_report, report)

    def _post(self, take: Callable[..., None], report: ApplyReport | RaftReport) -> None:
        """Reports arrive in order, a little later."""
        due = max(
            self._posts_until, self._blocked_until, self.scheduler.now + self.scheduler.between(0, POST_US)
        )
        self._posts_until = due
        self.after(due - self.scheduler.now, take, report)
