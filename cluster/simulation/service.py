"""Simulates the event loop of a node: leadership, background tasks, forwarding, reads and snapshots.

`cluster.simulation.forwarded_command` forwards commands by the states of `cluster.routing.forwarding_state`.
The background tasks of leaders are in `cluster.replication.leader_tasks`, and the node's membership in
`cluster.simulation.membership`.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from cluster.partition import commands
from cluster.partition.apply import Applied
from cluster.partition.commands import FEATURE_LEVEL, Execute
from cluster.partition.keys import META_PARTITION
from cluster.raft.messages import Configuration, Install
from cluster.raft.ready import LeaderStatus, NeedSnapshot, NotLeader
from cluster.raft.roles import Role
from cluster.raft.term_views import TermView
from cluster.replication.applier import ApplyReport
from cluster.replication.leader_tasks import ContinueTask, DeliverTask, LeaderTask, LeaderTasks
from cluster.replication.multiraft import LATER, LeaderChange, MultiRaft
from cluster.replication.replicator import RaftReport
from cluster.replication.waiters import OutcomeTracker, StorageFull, translated
from cluster.simulation.calls import Calls
from cluster.simulation.forwarded_command import Unreachable
from cluster.simulation.interfaces import Answer, Done, Ended, Failed, NodeView, ServiceView
from cluster.simulation.scheduler import MS
from cluster.snapshots.installing import MemoryState
from storage.rows import Reader

READ_TIMEOUT_MS: Final = 3_000
SNAPSHOT_MS: Final = (5, 120)
SNAPSHOT_PAUSE_MS: Final = 300  # after a failure, before Raft may request the next one
NO_LEADER: Final = LeaderStatus(Role.FOLLOWER, 0, None)


class Service(ServiceView):
    """The event loop of a node, from one start until the node stops."""

    def __init__(self, node: NodeView, first_peers: tuple[bytes, ...]) -> None:
        self.node = node
        self.world = node.world
        self.leader_tasks = LeaderTasks()
        self.outcomes = OutcomeTracker(
            {
                number: replica.head.term
                for shard in node.shards
                for number, replica in shard.partitions.items()
            },
            lambda partition: node.shard(partition).tracked,
        )
        self.calls = Calls(node)
        self.membership = node.world.build.membership(node, first_peers)
        self.blobs = node.world.build.blobs(node)
        self.statuses: dict[int, LeaderStatus] = {}
        self._timer_at: int | None = None  # the deadline of the next task, ms
        self._commands = 0  # in progress, counted as `cluster.routing.forwarding` does
        self._reached: list[tuple[int, int, Callable[[], None]]] = []

    def start(self) -> None:
        self.membership.start()
        self.blobs.start()

    # --- leadership ----------------------------------------------------------------------------------------
    def _take_leader_status(self, change: LeaderChange) -> None:
        self.statuses[change.partition] = change.status
        self.leader_tasks.leader_changed(change)
        is_me = change.status.role is Role.LEADER
        if is_me:
            self.activate()
        self.membership.leader_changed(change.partition, is_me=is_me)

    def status(self, partition: int) -> LeaderStatus:
        return self.statuses.get(partition, NO_LEADER)

    def leader(self, partition: int) -> bytes | None:
        return self.status(partition).leader

    def leads(self, partition: int) -> bool:
        return self.leader_tasks.is_active(partition)

    def activate(self) -> None:
        """Start the tasks of partitions whose entries of earlier terms are all committed now."""
        for shard in self.node.shards:
            for change in self.leader_tasks.startable(shard.committed):
                self.leader_tasks.activate(change, shard.rows)
                self.membership.leader_changed(change.partition, is_me=True)

    # --- reports of the threads ----------------------------------------------------------------------------
    def take_raft_report(self, report: RaftReport) -> None:
        for change in report.leader_changes:
            self._take_leader_status(change)
        for question, answer in report.answers:
            question.done(answer)
        for request, error in report.failed:
            request.failed(error)
        for number, need in report.snapshots:
            self.offer_snapshot(number, need)
        for call in report.called:
            call()
        if report.failed or report.leader_changes:
            self.start_due()

    def take_apply_report(self, report: ApplyReport) -> None:
        if report.installed is not None:
            self.world.history.snapshots += 1
            # This must precede `term_began`, which reports open commands as lost. The snapshot may contain
            # their effects.
            self.outcomes.installed(report.installed, report.indexes[report.installed])
        self.outcomes.applied(report.seen)
        for number, term in report.terms:
            self.outcomes.term_began(number, term)
        for proposal, applied in report.applied:
            self.leader_tasks.applied(applied)
            proposal.done(applied)
        if report.committed:
            self.blobs.committed(report)
            self.activate()
            self._wake_reached()
            self.membership.read()
        self.start_due()

    # --- commands ------------------------------------------------------------------------------------------
    def propose(
        self,
        partition: int,
        data: bytes,
        done: Callable[[Applied], None],
        failed: Failed,
        *,
        term: int = 0,
        waits: bool = False,
    ) -> None:
        build = self.world.build
        self.node.put_at_beat(build.proposal(partition, data, done, failed, term=term, waits=waits))

    def accept(
        self, partition: int, term: int, data: bytes, done: Callable[[Applied], None], failed: Failed
    ) -> None:
        """Propose a command that was sent to this node as the leader."""

        def rejected(error: Exception) -> None:
            known = translated(error)
            if isinstance(known, StorageFull) and self.membership.is_handing_over(partition):
                known = NotLeader(partition, None)  # the next leader has space
            failed(known)

        self.propose(partition, data, done, rejected, term=term)

    def execute(self, partition: int, command: Execute, ended: Ended) -> None:
        self.world.build.forwarded_command(self, partition, command, partial(self._begin_command(), ended))

    def _begin_command(self) -> Callable[..., None]:
        """Count a command for the beat. Returns a function through which to make the call that ends it."""
        self._commands += 1
        self.node.beat.command_began(self._commands)
        return self._end_command

    def _end_command(self, call: Callable[..., None], *arguments: Any) -> None:
        self._commands -= 1
        call(*arguments)

    def execute_meta(self, body: bytes, ended: Ended) -> None:
        """Execute a command of the meta group, which may take effect twice."""
        node, random = self.node, self.node.scheduler.draw_bytes(32)
        command = Execute(node.clock_ms(), FEATURE_LEVEL, random[:16], 0, random[16:], b"", body)
        self.execute(META_PARTITION, command, ended)

    # --- background tasks of leaders -----------------------------------------------------------------------
    def start_due(self) -> None:
        """Start the tasks that are due, and schedule the next call."""
        node, tasks = self.node, self.leader_tasks
        for task in tasks.due(self._now_ms()):
            self.start_task(task)
        deadline = tasks.deadline
        if deadline is not None and (self._timer_at is None or deadline < self._timer_at):
            self._timer_at = deadline
            node.after(max(0, deadline * MS - node.scheduler.now), self._at_deadline, deadline)

    def _at_deadline(self, deadline: int) -> None:
        if deadline == self._timer_at:
            self._timer_at = None
            self.start_due()

    def start_task(self, task: LeaderTask) -> None:
        command = task.command(self.node.clock_ms(), FEATURE_LEVEL, self.node.scheduler.draw_bytes(16))
        partition, data = task.partition, commands.encode(command)
        done, failed = partial(self._task_done, task), partial(self._task_failed, task)
        leader = self.leader(partition)
        if not isinstance(task, DeliverTask) or leader == self.node.id:
            self.propose(partition, data, done, failed, waits=True)
        elif leader is None:
            failed(Unreachable())
        else:
            end = self._begin_command()
            self.calls.call(leader, "propose", (partition, 0, data), partial(end, done), partial(end, failed))

    def _task_done(self, task: LeaderTask, applied: Applied) -> None:
        if isinstance(task, DeliverTask):
            self.leader_tasks.delivered(task, applied.cursors, self._now_ms())
        elif isinstance(task, ContinueTask):
            self.leader_tasks.continued(task, has_work=applied.work)
        self.start_due()

    def _task_failed(self, task: LeaderTask, _: Exception) -> None:
        self.leader_tasks.failed(task, self._now_ms())
        self.start_due()

    def _now_ms(self) -> int:
        return self.node.scheduler.now // MS

    # --- reads ---------------------------------------------------------------------------------------------
    def read(
        self, partition: int, look: Callable[[Reader], Any], saw: Done, failed: Callable[[], None]
    ) -> None:
        """Read this replica after it has reached the leader's read index. Calls either `saw` or `failed`,
        once."""
        waiting = [True]

        def once(call: Callable[..., None], *arguments: Any) -> None:
            if waiting:
                waiting.clear()
                call(*arguments)

        def indexed(index: int) -> None:
            self.reached(partition, index, lambda: once(self._look, partition, look, saw))

        def lost(_: Exception) -> None:
            once(failed)

        leader = self.leader(partition)
        self.node.after(READ_TIMEOUT_MS * MS, once, failed)
        if leader is None:
            once(failed)
        elif leader == self.node.id:
            self._compare_terms(
                partition, leader, indexed, partial(self.read_index, partition, indexed, lost)
            )
        else:
            by_round = partial(self.calls.call, leader, "read_index", (partition,), indexed, lost)
            self._compare_terms(partition, leader, indexed, by_round)

    def _compare_terms(
        self, partition: int, leader: bytes, indexed: Callable[[int], None], by_round: Callable[[], None]
    ) -> None:
        """Confirm a read together with one other voter, or else call `by_round`."""
        node, terms = self.node, self.node.groups.terms
        partners = terms.partners(partition, leader)
        if not partners:
            return by_round()
        partner = node.scheduler.random.choice(partners)
        own = terms.view(partition, partner)

        def compared(theirs: TermView) -> None:
            index = self.world.build.read_index_of(own, theirs)
            return indexed(index) if index else by_round()

        return self.calls.call(partner, "terms", (partition,), compared, lambda _: by_round())

    def _look(self, partition: int, look: Callable[[Reader], Any], saw: Done) -> None:
        saw(look(self.node.shard(partition).rows.last_commit()))

    def read_index(self, partition: int, done: Callable[[int], None], failed: Failed) -> None:
        def ask(groups: MultiRaft, question: Any) -> Any:
            groups.read(partition, question)
            return LATER

        self.node.put_at_beat(self.world.build.question(ask, done, failed))

    def reached(self, partition: int, index: int, call: Callable[[], None]) -> None:
        if self.node.shard(partition).committed[partition] >= index:
            call()
        else:
            self._reached.append((partition, index, call))

    def _wake_reached(self) -> None:
        if not self._reached:
            return
        waiting, self._reached = self._reached, []
        for partition, index, call in waiting:
            self.reached(partition, index, call)

    # --- requests of peers ---------------------------------------------------------------------------------
    def send_frame(self, to: bytes, data: bytes) -> None:
        node, peer = self.node, self.world.node(to)
        if peer is not None:
            self.world.network.send(node.number, peer.number, peer.frame, node, node.life, data)

    def serve_propose(self, sender: NodeView, partition: int, term: int, data: bytes, answer: Answer) -> None:
        end = self._begin_command()
        self.accept(partition, term, data, partial(end, answer, True), partial(end, answer, False))

    def serve_read_index(self, sender: NodeView, partition: int, answer: Answer) -> None:
        self.read_index(partition, partial(answer, True), partial(answer, False))

    def serve_terms(self, sender: NodeView, partition: int, answer: Answer) -> None:
        answer(True, self.node.groups.terms.view(partition, sender.id))

    def serve_blobs(self, sender: NodeView, request: Any, answer: Answer) -> None:
        self.blobs.serve(sender.id, request, answer)

    def serve_announcement(self, sender: NodeView, answer: Answer) -> None:
        self.membership.announced(sender.id)
        answer(True, None)

    # --- snapshots -----------------------------------------------------------------------------------------
    def offer_snapshot(self, number: int, need: NeedSnapshot) -> None:
        node = self.node

        def sent(index: int) -> None:
            node.put(partial(node.groups.snapshot_sent, number, need.node, index))

        def failed(_: Exception) -> None:
            again = partial(node.groups.snapshot_failed, number, need.node)
            node.after(SNAPSHOT_PAUSE_MS * MS, node.put, again)

        pieces = self.world.build.state(
            node.shard(number).rows.last_commit(), number, Configuration((node.id,))
        )
        self.calls.call(need.node, "snapshot", (number, need.term, pieces), sent, failed)

    def serve_snapshot(
        self, sender: NodeView, number: int, term: int, pieces: list[bytes], answer: Answer
    ) -> None:
        node = self.node
        spooled = MemoryState(node.scheduler.draw_bytes(8).hex(), number, pieces)
        begin = spooled.begin
        install = Install(number, term, begin.index, begin.term, begin.configuration)
        done = partial(answer, True, begin.index)
        node.after(
            node.scheduler.between(*SNAPSHOT_MS) * MS,
            node.put,
            partial(node.replicator.install, sender.id, install, spooled, done),
        )


def _nothing(_: Any) -> None:
    pass
