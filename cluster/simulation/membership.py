"""The membership of a simulated node: accepted peers, registration, and the members of its groups.

In production, `node.membership.member` and `node.membership.rebalancer` do this with tasks and links. The
members of the cluster are those in this node's replica of the meta group. `cluster.members.rebalance` decides
how the groups that the node leads get the members and leaders of the layout.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from cluster.members import meta, meta_rows
from cluster.members.failure_detector import ClockChanged, Event
from cluster.members.failure_detector import State as PeerState
from cluster.members.layout import Layout
from cluster.members.layout_commands import ApplyLayout
from cluster.members.next_layout import restored_layout
from cluster.members.rebalance import ROUND_INTERVAL_MS, STEP_INTERVAL_MS, WATCH_INTERVAL_MS, RebalancePlanner
from cluster.members.reconcile import Step, Transfer
from cluster.partition.apply import Applied
from cluster.partition.commands import FEATURE_LEVEL, Declined
from cluster.partition.keys import META_PARTITION
from cluster.peers.messages import decode_frame
from cluster.raft.ready import ChangeRefused, NotLeader, Overfull, Promote
from cluster.replication.relays import RELAY_LEVEL
from cluster.routing.forwarding_state import State
from cluster.simulation.interfaces import NodeView
from cluster.simulation.scheduler import MS

REGISTER_RETRY_DELAY_MS: Final = 500


class SimulatedMembership:
    """The membership of a node from one start to its end."""

    def __init__(self, node: NodeView, first_peers: tuple[bytes, ...]) -> None:
        self.registered = False
        self._node = node
        self._first_peers = first_peers  # the members that a new node learned at its admission
        self._rows = node.shard(META_PARTITION).rows
        self._read_at = -1  # index of the meta group at the last `read`
        # As of that index, like the layout. Decoding these rows for each frame would take long.
        self._cluster = meta_rows.cluster(self._rows)
        self._members = meta_rows.members(self._rows)
        self._revoked = meta_rows.revoked(self._rows)
        self._layout = node.world.layout(self._rows)
        self._admitted: dict[bytes, tuple[int, bytes, bool]] = {}  # node: boot, start, whether it is accepted
        self._unknown: dict[bytes, int] = {}  # accepted nodes that the rows do not contain yet: node, boot
        self._planner = RebalancePlanner(node.id)
        self._rounds = 0
        self._is_stepping = False
        self._relayed_to: dict[bytes, str] = {}  # the view of the cluster that the relays use

    @property
    def layout(self) -> Layout:
        return self._layout

    def start(self) -> None:
        node = self._node
        self.read()
        node.after(node.scheduler.between(1, 50) * MS, self._register)
        node.after(node.scheduler.between(0, WATCH_INTERVAL_MS) * MS, self._watch)
        self._next_round(ROUND_INTERVAL_MS)

    # --- peers ---------------------------------------------------------------------------------------------
    def read(self) -> None:
        """Read the members and the layout after a commit of the meta group."""
        node = self._node
        index = node.shard(META_PARTITION).committed[META_PARTITION]
        if index == self._read_at:
            return
        self._read_at = index
        self._admitted.clear()
        self._cluster = meta_rows.cluster(self._rows)
        self._members = meta_rows.members(self._rows)
        self._revoked = meta_rows.revoked(self._rows)
        self._layout = node.world.layout(self._rows)
        self._set_peers()
        self._update_relays()
        if self._cluster is not None and node.id in self._revoked:
            node.expel("revoked")

    def _set_peers(self) -> None:
        members, former = self._members, self._revoked
        peers = {peer for peer, member in members.items() if member.address}
        if self._cluster is None:
            peers = set(self._first_peers)
        peers |= {peer for peer in self._unknown if peer not in former and peer not in members}
        self._node.put(partial(self._node.replicator.set_peers, sorted(peers)))

    def admits(self, sender: NodeView) -> bool:
        """Return whether this node accepts links from `sender`, as the handshake decides in production. A
        sender that the rows do not contain is new. It must be accepted too, because it may lead the meta
        group. Then this node gets the missing rows only from it."""
        known = self._admitted.get(sender.id)
        if known is None or known[:2] != (sender.boot, sender.start_id):
            refused = None
            if self._cluster is not None:  # otherwise the certificate alone decides
                # A handshake reads the rows themselves, also before their commit is reported to the loop.
                start = (sender.id, sender.boot, sender.start_id)
                refused = meta_rows.check_peer(self._rows, *start, self._cluster.id)
            if sender.id not in self._members and (refused is None or refused.code == "unknown_node"):
                refused = None
                self._unknown[sender.id] = sender.boot
                self._set_peers()
            known = (sender.boot, sender.start_id, refused is None)
            self._admitted[sender.id] = known
            if refused is not None:
                self._node.world.refused(self._node, sender, refused)
        return known[2]

    def frame_received(self, sender: bytes, frame: bytes) -> None:
        detector, now = self._planner.detector, self._now()
        if detector.needs_clock_sample(sender, now):
            sent = decode_frame(frame).sent_ms
            self._report(detector.clock_received(sender, sent, self._node.clock_ms(), now))
        else:
            self._report(detector.frame_received(sender, now))

    def link_broke(self, peer: bytes) -> None:
        self._report(self._planner.detector.link_changed(peer, False, self._now()))

    def _watch(self) -> None:
        self._node.after(WATCH_INTERVAL_MS * MS, self._watch)
        if self._relayed_to:  # nodes that share no group exchange no frames
            for peer in filter(self._node.world.gossip_reaches(self._node), self._members):
                self._report(self._planner.detector.frame_received(peer, self._now()))
        self._report(self._planner.detector.tick(self._now()))

    def _report(self, events: list[Event]) -> None:
        if any(
            isinstance(event, ClockChanged) or PeerState.UNREACHABLE in (event.before, event.after)
            for event in events
        ):
            self.hurry()
            self._update_relays()

    def _update_relays(self) -> None:
        """Let the relays use the reachable nodes, as `node.membership.reachability` does."""
        if meta_rows.level(self._rows) < RELAY_LEVEL:
            return
        detector, members = self._planner.detector, meta_rows.members(self._rows)
        zones = {
            node: member.zone
            for node, member in members.items()
            if detector.state(node) is not PeerState.UNREACHABLE
        }
        if zones != self._relayed_to:
            self._relayed_to = zones
            self._node.put(partial(self._node.replicator.relays.set_nodes, zones))

    def _now(self) -> int:
        return self._node.scheduler.now // MS

    # --- registration --------------------------------------------------------------------------------------
    def _register(self) -> None:
        node = self._node
        boot = meta.Boot(node.id, node.boot, FEATURE_LEVEL, node.start_id, f"n{node.number}:1")
        node.service.execute_meta(meta.encode(boot), self._registered)

    def _registered(self, state: State, applied: Applied | None) -> None:
        if state is not State.COMPLETED or applied is None:
            self._node.after(REGISTER_RETRY_DELAY_MS * MS, self._register)
        elif isinstance(applied.outcome, Declined):
            self._node.expel(applied.outcome.code)
        else:
            self.registered = True

    # --- members and leaders of its groups -----------------------------------------------------------------
    def leader_changed(self, partition: int, *, is_me: bool) -> None:
        self._planner.leader_changed(partition, self._now(), is_me=is_me)
        self.hurry()

    def announced(self, node: bytes) -> None:
        """Note that another node announced that it should not lead."""
        self._planner.announced(node, self._now())
        self.hurry()

    def is_handing_over(self, partition: int) -> bool:
        """Return whether a node with disk space will lead the partition soon."""
        self._check_hindrance()
        return self._planner.is_handing_over(partition, self._node.configuration(partition), self._now())

    def _check_hindrance(self) -> None:
        if self._planner.set_hindrance(self._node.replicator.lack, self._now()):
            self.hurry()

    def hurry(self) -> None:
        """Start the next round now. If the last one took steps, the next one follows soon anyway."""
        if not self._is_stepping:
            self._next_round(0)

    def _next_round(self, delay_ms: int) -> None:
        self._rounds += 1
        self._node.after(delay_ms * MS, self._round, self._rounds)

    def _round(self, number: int) -> None:
        if number != self._rounds:
            return  # another one was scheduled instead
        node, planner, now = self._node, self._planner, self._now()
        layout, members = self._layout, tuple(self._members)
        planner.detector.set_members(members, now)
        self._update_relays()  # nodes that the detector did not know counted as unreachable
        self._raise_level()
        self._restore_copies()
        self._check_hindrance()
        if planner.should_announce(now):
            for peer in sorted(planner.detector.alive() - {node.id}):
                node.service.calls.call(peer, "announcement", (), _ignore, _ignore)
        led = {
            number: node.configuration(number)
            for number in node.world.partitions
            if number in layout.groups and node.service.leads(number)
        }
        unsettled = planner.unsettled(led, layout, members, now)
        statistics = {number: node.groups.statistics(number) for number in unsettled}
        steps = planner.steps(unsettled, statistics, layout, members, now)
        for partition, step in steps:
            take = partial(self._take_step, partition, step)
            if isinstance(step, Promote):  # a node that has left the cluster must not get a vote
                confirmed = partial(self._layout_confirmed, layout.version, take)
                node.service.read(META_PARTITION, meta_rows.layout_version, confirmed, _give_up)
            else:
                node.put(take)
        self._is_stepping = bool(steps)
        self._next_round(STEP_INTERVAL_MS if steps else ROUND_INTERVAL_MS)

    def _raise_level(self) -> None:
        """Raise the cluster's feature level, once all nodes have been upgraded."""
        world = self._node.world
        if world.scheduler.now < world.upgraded_at or not self._node.service.leads(META_PARTITION):
            return
        supported = meta_rows.supported_level(self._rows)
        if supported > meta_rows.level(self._rows):
            self._node.service.execute_meta(meta.encode(meta.RaiseLevel(supported)), _ignore_outcome)

    def _restore_copies(self) -> None:
        """Let other nodes replace the copies of those that have left the cluster."""
        if self._node.service.leads(META_PARTITION):
            state = meta_rows.layout_state(self._rows)
            if (layout := restored_layout(state)) is not None:
                command = ApplyLayout(state.version, layout)
                self._node.service.execute_meta(meta.encode(command), _ignore_outcome)

    def _layout_confirmed(self, version: int, take: Callable[[], None], newest: int) -> None:
        if newest == version:
            self._node.put(take)

    def _take_step(self, number: int, step: Step) -> None:
        """Change the members or the leader of a group. Runs in the Raft thread."""
        node, history = self._node, self._node.world.history
        try:
            if isinstance(step, Transfer):
                node.groups.transfer(number, step.target)
                history.transfers += 1
            else:
                node.groups.change(number, step)
                history.changes += 1
                who = node.world.name(step.node)
                node.scheduler.note(f"{node} changes {number}: {type(step).__name__} {who}")
        except (NotLeader, ChangeRefused, Overfull):
            pass  # the next round plans this step again


def _give_up() -> None:
    pass


def _ignore(_: Any) -> None:
    pass


def _ignore_outcome(_: State, _applied: Applied | None) -> None:
    pass
