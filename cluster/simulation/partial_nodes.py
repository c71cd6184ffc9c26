"""Simulated nodes that hold only some partitions, and admins who switch to that and back.

`WITH_PARTIAL_NODES` puts the parts together. `cluster.simulation.replicas` drops and rejoins groups, and
`cluster.simulation.cached_rows` reads absent partitions. Commands for them are forwarded here.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, cast

from cluster.members import meta
from cluster.members.layout_commands import ROWS_LEVEL, StageRows
from cluster.members.layout_rows import DISTRIBUTED, EVERYWHERE
from cluster.partition.apply import Applied
from cluster.partition.commands import Accepted, Outcome
from cluster.partition.keys import META_PARTITION
from cluster.peers.messages import FindOutcome, Notices, ReportGroups
from cluster.peers.row_messages import Wanted
from cluster.raft.messages import Configuration
from cluster.raft.ready import LeaderStatus, NeedSnapshot, NotLeader
from cluster.raft.roles import Role
from cluster.replication.applier import ApplyReport
from cluster.replication.recent_outcomes import RecentOutcomes
from cluster.routing.forwarding import NO_OP
from cluster.routing.forwarding_state import Event, State
from cluster.simulation.blobs import EngineView, SimulatedBlobs
from cluster.simulation.build import Build
from cluster.simulation.cached_rows import SimulatedCache, SimulatedHolder
from cluster.simulation.convergence import Convergence
from cluster.simulation.forwarded_command import SEEK_INTERVAL_MS, ForwardedCommand, LinkLost, event_of
from cluster.simulation.interfaces import Answer, Done, Failed, NodeView, WorldView
from cluster.simulation.layout_operations import LayoutOperations
from cluster.simulation.node import Node
from cluster.simulation.replicas import SimulatedReplicas
from cluster.simulation.row_invariants import RowInvariants
from cluster.simulation.rows import RoutedRows
from cluster.simulation.scheduler import MS, SECOND
from cluster.simulation.service import Service
from cluster.simulation.tasks import Tasks
from storage.keys import partition_range
from storage.rows import Reader

FIRST_SWITCH_US: Final = 2 * SECOND
LASTS_MS: Final = {DISTRIBUTED: (4_000, 16_000), EVERYWHERE: (300, 4_000)}  # minimum and maximum
BROKEN_LINKS: Final = 0.15  # share of the commands without a replica; other faults hit too few of them
LATE_US: Final = (0, 20 * MS)
OUTCOMES_BYTES: Final = 16 << 10  # few, so that leaders also forget results that are asked for


class PartialNode(Node):
    @property
    def invariants(self) -> RowInvariants:
        return cast(RowInvariants, self.world.invariants)

    def held_index(self, partition: int) -> int:
        """Return the last index of the node's own replica that the event loop knows to be readable."""
        return EngineView.committed_index(self.service.blobs.engine, partition)

    def peers(self) -> list[bytes]:
        """Return the other members that this node knows to be alive."""
        members = filter(self.world.gossip_reaches(self), self.service.membership.layout.members)
        return [member for member in members if member != self.id]


class PartialService(Service):
    node: PartialNode

    def start(self) -> None:
        node = self.node
        self.holder, self.cache = SimulatedHolder(node), SimulatedCache(node)
        self._replicas = SimulatedReplicas(node)
        self._closed: set[tuple[bytes, int]] = set()  # lanes, with their senders
        node.holdings.on_change(self._holdings_changed)
        self.holder.start()
        self.cache.start()
        self._replicas.start()
        super().start()

    def _holdings_changed(self, moved: frozenset[int]) -> None:
        holdings = self.node.holdings
        for partition in sorted(moved & holdings.absent):
            self.outcomes.installed(partition)
        if (tracks := holdings.is_distributed) != (self.outcomes.recent is not None):
            applied = {n: index for shard in self.node.shards for n, index in shard.track_all(tracks).items()}
            self.outcomes.recent = RecentOutcomes(applied, OUTCOMES_BYTES) if tracks else None

    def status(self, partition: int) -> LeaderStatus:
        status, holdings = super().status(partition), self.node.holdings
        is_elsewhere = partition in holdings.absent and status.role is not Role.LEADER
        return holdings.leader_status(partition) if is_elsewhere else status

    def activate(self) -> None:
        super().activate()
        self.node.holdings.gain(filter(self.leads, self.node.holdings.absent))

    def take_apply_report(self, report: ApplyReport) -> None:
        held = self.node.holdings.held_part(report)
        super().take_apply_report(report)
        self.holder.committed(held)

    # --- reads ---------------------------------------------------------------------------------------------
    def read(
        self, partition: int, look: Callable[[Reader], Any], saw: Done, failed: Callable[[], None]
    ) -> None:
        if partition in self.node.holdings.absent:
            Tasks(self.node).start(self.cache.read(partition, look, saw, failed))
        else:
            super().read(partition, look, saw, failed)

    def reached(self, partition: int, index: int, call: Callable[[], None]) -> None:
        if partition not in self.node.holdings.absent:  # otherwise the read times out
            super().reached(partition, index, call)

    def serve_rows(self, sender: NodeView, wanted: Wanted, answer: Answer) -> None:
        Tasks(self.node).start(self.holder.serve(wanted, answer))

    def serve_notices(self, sender: NodeView, message: Notices, answer: Answer) -> None:
        self.cache.receive(sender.id, message)
        answer(True, None)

    # --- commands of nodes without a replica ---------------------------------------------------------------
    def serve_lane(
        self, sender: NodeView, lane: int, partition: int, term: int, data: bytes, answer: Answer
    ) -> None:
        scheduler = self.node.scheduler
        if (sender.id, lane) in self._closed:
            answer(False, NotLeader(partition, self.node.id))
        elif partition in sender.holdings.absent and scheduler.chance(BROKEN_LINKS):
            late = scheduler.between(*LATE_US)  # the command may also arrive after its lane was closed
            self.node.after(late, self.serve_lane, sender, lane, partition, term, data, lambda *_: None)
            self.node.after(scheduler.between(*LATE_US), answer, False, LinkLost())
        else:
            self.serve_propose(sender, partition, term, data, answer)

    def serve_outcome(self, sender: NodeView, request: FindOutcome, answer: Answer) -> None:
        """Answer with the result of the command, `Event.LOST` or `Event.UNKNOWN`."""
        self._closed.add((sender.id, request.lane))
        term = max(self.status(request.partition).term, request.term)
        self.propose(
            request.partition,
            NO_OP,
            lambda _: answer(True, self.outcome(request)),
            partial(answer, False),
            term=term,
        )

    def outcome(self, request: FindOutcome) -> Applied | Event | None:
        recent, partition = self.outcomes.recent, request.partition
        if recent is not None and (found := recent.find(partition, request.command_id, request.after)):
            return self.world.invariants.applied_by_all[partition][found.at - 1][2]
        return (
            Event.LOST if recent is not None and recent.has_all(partition, request.after) else Event.UNKNOWN
        )

    # --- replicas ------------------------------------------------------------------------------------------
    def serve_reports(self, sender: NodeView, request: ReportGroups, answer: Answer) -> None:
        answer(True, self._replicas.reports(request))

    def offer_snapshot(self, number: int, need: NeedSnapshot) -> None:
        if number not in self.node.groups.dropped:
            super().offer_snapshot(number, need)

    def serve_snapshot(
        self, sender: NodeView, number: int, term: int, pieces: list[bytes], answer: Answer
    ) -> None:
        node = self.node
        was_dropped = number in node.groups.dropped and node.groups.dropped[number].last > 0

        def installed(ok: bool, index: Any) -> None:
            self._replicas.installing(number, False)
            self.world.history.rejoined += was_dropped and number not in node.groups.dropped
            answer(ok, index)

        self._replicas.installing(number, True)
        super().serve_snapshot(sender, number, term, pieces, installed)


class CommandOfPartialNode(ForwardedCommand):
    """Asks the leader for the outcome if no replica here shows it. Each attempt has a lane of its own."""

    _service: PartialService

    def _send(self, leader: bytes) -> None:
        service, partition = self._service, self._partition
        node, report = service.node, service.node.holdings.reports.get(partition)
        self._leader, self._is_asking = leader, False
        self._was_held = partition not in node.holdings.absent
        cached = max(service.cache.index(partition), report.index if report else 0)
        after = node.held_index(partition) if self._was_held else cached
        lane = node.scheduler.random.getrandbits(60)
        self._question = FindOutcome(partition, service.status(partition).term, lane, self._command.id, after)
        super()._send(leader)

    def _forward(self, leader: bytes, term: int, done: Done, failed: Failed) -> None:
        self._service.calls.call(
            leader, "lane", (self._question.lane, self._partition, term, self._data), done, failed
        )

    def _failed(self, attempt: int, error: Exception) -> None:
        if attempt == self._attempts and isinstance(error, NotLeader) and error.leader != self._leader:
            self._service.node.holdings.forget_leader(self._partition, self._leader)
        super()._failed(attempt, error)

    def _resolve(self) -> None:
        if self.progress.state is not State.UNRESOLVED or self._is_asking:
            return
        outcome = self._outcome
        is_hidden = isinstance(outcome, Exception) and event_of(outcome) is Event.UNKNOWN
        if not self._was_held or (is_hidden and self._service.node.holdings.is_distributed):
            self._is_asking = True
            self._ask()
        else:
            super()._resolve()

    def _ask(self) -> None:
        if self.progress.state is not State.UNRESOLVED:
            return
        node, leader = self._service.node, self._service.leader(self._partition)

        def again(_: object) -> None:
            node.after(SEEK_INTERVAL_MS * MS, self._ask)

        if leader is None:
            again(None)
        else:
            self._service.calls.call(leader, "outcome", (self._question,), self._found, again)

    def _found(self, outcome: Applied | Event) -> None:
        if self.progress.state is State.UNRESOLVED:
            self._service.world.history.outcomes_found += outcome is not Event.UNKNOWN
            self._on(*((outcome, None) if isinstance(outcome, Event) else (Event.APPLIED, outcome)))


class PartialEngineView(EngineView):
    """The rules for blobs cannot wait here, so they read absent partitions from the replay of the log."""

    _node: PartialNode

    def committed_index(self, partition: int) -> int:
        if partition in self._node.holdings.absent:
            return self._node.invariants.replay(partition).index
        return super().committed_index(partition)

    def configuration(self, partition: int) -> Configuration:
        holdings = self._node.holdings
        return (
            holdings.configuration(partition)
            if partition in holdings.absent
            else super().configuration(partition)
        )

    @contextmanager
    def snapshot(self) -> Iterator[Reader]:
        node, absent = self._node, self._node.holdings.absent
        yield RoutedRows(
            lambda n: node.invariants.replay(n).rows if n in absent else node.shard(n).rows.last_commit()
        )


class PartialBlobs(SimulatedBlobs):
    engine_view = PartialEngineView


class RowOperations(LayoutOperations):
    """Admins who also switch between distributed rows and rows everywhere."""

    def __init__(self, world: WorldView, every_ms: int) -> None:
        super().__init__(world, every_ms)
        self._scheduler.after(FIRST_SWITCH_US, self._switch, DISTRIBUTED)

    def _planner(self, running: list[NodeView]) -> NodeView:
        """A member that lags would often miss the staged switch."""
        return max(running, key=lambda node: node.shard(META_PARTITION).committed[META_PARTITION])

    def _switch(self, where: str) -> None:
        if not self._world.is_ending:
            decide, staged = self._world.operators.decide, partial(self._staged, where)
            decide(meta.RaiseLevel(ROWS_LEVEL), lambda _: decide(StageRows(where), staged))

    def _staged(self, where: str, outcome: Outcome) -> None:
        scheduler = self._scheduler
        if not isinstance(outcome, Accepted):  # a new member has not reported its feature level yet
            scheduler.after(SECOND // 4, self._switch, where)
            return
        scheduler.note(f"rows are {where}")
        self._apply()
        other = EVERYWHERE if where == DISTRIBUTED else DISTRIBUTED
        scheduler.after(scheduler.between(*LASTS_MS[where]) * MS, self._switch, other)


class RowConvergence(Convergence):
    """In the end, the nodes of the layout read a partition from their shards, and no other has a row of
    it."""

    def _holders(self, number: int) -> list[NodeView]:
        nodes = self._world.nodes
        layout = nodes[0].service.membership.layout
        return [node for node in nodes if not layout.is_distributed or node.id in layout.of(number).members]

    def _final_rows(self) -> Reader:
        choice = self._world.scheduler.random.choice
        rows = {number: choice(self._holders(number)).shard(number).rows for number in self._world.partitions}
        return RoutedRows(rows.__getitem__)

    def _pending_in(self, number: int) -> Iterator[str]:
        yield from super()._pending_in(number)
        holders = self._holders(number)
        for node in cast(list[PartialNode], self._world.nodes) if number != META_PARTITION else ():
            if (number in node.holdings.absent) == (node in holders):
                yield f"{node} reads partition {number} from the wrong place"
            elif node not in holders and any(node.shard(number).rows.scan(*partition_range(number))):
                yield f"{node} still has rows of partition {number}"


WITH_PARTIAL_NODES: Final = Build(
    node=PartialNode,
    service=PartialService,
    forwarded_command=CommandOfPartialNode,
    blobs=PartialBlobs,
    invariants=RowInvariants,
    convergence=RowConvergence,
    layout_operations=RowOperations,
)
