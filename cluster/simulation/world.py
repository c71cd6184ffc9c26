"""One simulated history: creates nodes, network, clients, operators and faults from one seed, runs them, ends
all faults, and checks the result."""

from collections.abc import Callable
from typing import Any, Final

from cluster.members import meta_rows
from cluster.members.layout import Layout
from cluster.members.meta import MetaMachine
from cluster.members.next_layout import present_layout
from cluster.partition import commands
from cluster.partition.apply import StateMachine
from cluster.partition.commands import Declined, Digest
from cluster.partition.keys import HEADS, HEADS_PARTITION, META_PARTITION, HeadKey
from cluster.raft.messages import Configuration
from cluster.simulation.build import PRODUCTION, Build
from cluster.simulation.disk import SHARDS, Disk
from cluster.simulation.faults import Faults
from cluster.simulation.history import History
from cluster.simulation.interfaces import NodeView, WorldView
from cluster.simulation.network import FAIR, Network
from cluster.simulation.operators import Operators
from cluster.simulation.options import Options
from cluster.simulation.scheduler import MS, SECOND, Scheduler, Trace
from cluster.simulation.sessions import Session
from cluster.simulation.traffic import Application
from storage.rows import Reader

DIGEST_MS: Final = 2_500


class World(WorldView):
    build: Build
    operators: Operators
    sessions: list[Session]

    def __init__(
        self,
        seed: int,
        application: Application,
        options: Options | None = None,
        build: Build = PRODUCTION,
        trace: Trace | None = None,
    ) -> None:
        self.options = options = options or Options()
        self.build = build
        self.application = application
        self.scheduler = Scheduler(seed, trace)
        self.network = Network(self.scheduler)
        self.history = History()
        self.invariants = build.invariants(self)
        self.blob_invariants = build.blob_invariants(self)
        self.partitions = (*range(options.partitions), META_PARTITION)
        self.is_ending = False
        self.upgraded_at = self.scheduler.between(0, options.seconds * SECOND // 2)
        self.cluster_id = self.scheduler.draw_bytes(16)
        self._machine = application.machine()
        self._meta = MetaMachine()
        self._layouts: dict[Any, Layout] = {}
        self._numbers = 0
        self._by_id: dict[bytes, NodeView] = {}
        self.nodes: list[NodeView] = []  # members, as the operators see it
        self.joining: list[NodeView] = []
        self.lost: list[NodeView] = []
        founder = self.new_node(founder=True)
        self.founders = Configuration((founder.id,))
        self.add(founder)
        self.joining = [self.new_node() for _ in range(options.nodes - 1)]
        self.traffic = application.traffic(self.scheduler.random, options.partitions, options.clients)
        self.operators = Operators(self)
        self.layout_operations = build.layout_operations(self, options.operations_ms)
        self.faults = Faults(self)
        founder.start()
        self.scheduler.after(50 * MS, self.operators.found, founder)
        self.sessions = [Session(self, client, options.pause_ms) for client in self.traffic.clients]
        self.scheduler.after(DIGEST_MS * MS, self._digest)

    # --- nodes ---------------------------------------------------------------------------------------------
    def new_node(self, *, founder: bool = False) -> NodeView:
        disk = Disk(self.scheduler.draw_bytes(16), founder=founder)
        self._numbers += 1
        return self.build.node(self, self._numbers, disk)

    def copy_of(self, node: NodeView, disk: Any) -> NodeView:
        self._numbers += 1
        twin = self.build.node(self, self._numbers, disk, is_copy=True)
        twin.first_peers = node.first_peers
        return twin

    def add(self, node: NodeView) -> None:
        self.nodes.append(node)
        self._by_id[node.id] = node

    def lose(self, node: NodeView) -> None:
        self.nodes.remove(node)
        self.lost.append(node)

    def node(self, id_: bytes) -> NodeView | None:
        return self._by_id.get(id_)

    def gossip_reaches(self, node: NodeView) -> Callable[[bytes], bool]:
        """Return a function that says whether `node` knows by gossip that another one is alive. Other nodes
        pass this on, so one connection is enough."""
        running = [other for other in self.nodes if other.alive and self.scheduler.now >= other.stalled_until]
        near = {other.number for other in running if self.network.connected(node.number, other.number)}
        reached = {
            other.id
            for other in running
            if other.number in near
            or any(self.network.connected(neighbour, other.number) for neighbour in near)
        }
        return reached.__contains__

    def name(self, id_: bytes) -> str:
        node = self._by_id.get(id_)
        return repr(node) if node is not None else id_.hex()[:8]

    def machine(self, node: NodeView, partition: int) -> StateMachine:
        machine: StateMachine = self._meta if partition == META_PARTITION else self._machine
        return self.build.machine(node, machine)

    def layout(self, rows: Reader) -> Layout:
        """Return the layout for these rows of the meta group. It is computed once for all nodes."""
        state = meta_rows.layout_state(rows)
        key = (*state[:1], *state[2:], tuple(sorted(state.members.items())))
        if key not in self._layouts:
            self._layouts[key] = present_layout(state, self.options.partitions)
        return self._layouts[key]

    def applied_on_disk(self, node: NodeView, partition: int) -> int:
        head = HEADS.get(node.disk.shards[partition % SHARDS], HeadKey(HEADS_PARTITION, partition))
        return head.applied if head is not None else 0

    # --- life ----------------------------------------------------------------------------------------------
    def kill(self, node: NodeView) -> None:
        self.history.kills += 1
        node.kill()

    def killed(self, node: NodeView) -> None:
        for session in self.sessions:
            session.node_died(node)
        for other in self.nodes:
            if other.alive and other is not node and not node.is_copy:
                delay = self.scheduler.between(1, 600) * MS
                other.after(delay, self._links_broke, other, node, node.life)
        if self.is_ending and not node.is_copy:  # an injected disk error appeared only at this sync
            self.scheduler.after(SECOND, self._start_again, node)

    def _start_again(self, node: NodeView) -> None:
        if not node.alive:
            node.start()

    def _links_broke(self, node: NodeView, peer: NodeView, life: int) -> None:
        node.service.calls.peer_lost(peer.number)
        if peer.life == life:
            node.service.membership.link_broke(peer.id)
        if peer.life == life and self.scheduler.chance(0.5):
            node.link_broke(peer.id)

    def refused(self, node: NodeView, sender: NodeView, why: Declined) -> None:
        self.scheduler.note(f"{node} rejects {sender}: {why.code}")
        if sender.is_copy:
            self.history.copies_refused += 1
            sender.after(self.scheduler.between(1, 20) * MS, sender.expel, why.code)

    def _digest(self) -> None:
        """Propose a digest of a partition, so that all replicas compute it at the same index."""
        if self.is_ending:
            return
        self.scheduler.after(DIGEST_MS * MS, self._digest)
        self.blob_invariants.check_all()
        number = self.partitions[self.scheduler.between(0, len(self.partitions) - 1)]
        for node in self.nodes:
            if node.alive and node.service.leads(number):
                node.service.propose(number, commands.encode(Digest()), _nothing, _nothing)

    # --- running -------------------------------------------------------------------------------------------
    def run(self) -> History:
        """Run the history. Raises Violation, or AssertionError if a core notices the violation first."""
        self.scheduler.run_until(self.options.seconds * SECOND)
        self.heal()
        self.build.convergence(self).settle()
        self.history.frames = self.network.sent
        self.history.events = self.scheduler.events
        return self.history

    def heal(self) -> None:
        """End all faults and start all nodes."""
        self.scheduler.note("all heals")
        self.is_ending = True
        self.faults.end()
        self.network.cuts.clear()
        self.network.weather = FAIR
        for node in self.nodes:
            node.disk.journal.disk_full = node.disk_is_slow = False
            node.disk_hangs_until = 0
            node.clock_off_ms, node.clock_rate = 0, 1.0  # otherwise the clock would soon be wrong again
            if not node.alive:
                node.start()


def _nothing(_: Any) -> None:
    pass
