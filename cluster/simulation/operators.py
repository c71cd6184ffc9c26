"""Simulated operators: they found the cluster, admit and revoke nodes, and replace lost ones.

Each action is a command to the meta group. It is sent through any running member and retried until there is a
result.
"""

from functools import partial
from typing import Final

from cluster.members import meta, meta_rows
from cluster.members.reconcile import is_needed
from cluster.partition.apply import Applied
from cluster.partition.commands import Declined, Outcome
from cluster.partition.keys import META_PARTITION
from cluster.routing.forwarding_state import State
from cluster.simulation.interfaces import Decided, NodeView, WorldView
from cluster.simulation.scheduler import EPOCH_MS, MS, SECOND

RETRY_DELAY_MS: Final = (100, 500)
INVITATION_TTL_MS: Final = 24 * 3600 * 1000
COPY_LIVES_MS: Final = 2_500
# Rejections of a retry which show that an earlier attempt has succeeded.
DONE: Final = ("invitation_used", "unknown_node", "conflict")


class Operators:
    def __init__(self, world: WorldView) -> None:
        self.world = world
        self.scheduler = world.scheduler
        self.busy = False  # they replace or copy one node at a time

    # --- commands to the meta group ------------------------------------------------------------------------
    def decide(self, command: meta.Command, decided: Decided) -> None:
        members = [node for node in self.world.nodes if node.alive and node.service.membership.registered]
        if not members:
            self._again(command, decided)
            return
        node = self.scheduler.random.choice(members)
        is_done = [False]

        def ended(state: State, applied: Applied | None) -> None:
            if not is_done[0]:
                is_done[0] = True
                if applied is not None:
                    decided(applied.outcome)
                else:
                    self._again(command, decided)

        node.service.execute_meta(meta.encode(command), ended)
        self.scheduler.after(12 * SECOND, ended, State.OUTCOME_UNKNOWN, None)  # the node may have been killed

    def _again(self, command: meta.Command, decided: Decided) -> None:
        self.scheduler.after(self.scheduler.between(*RETRY_DELAY_MS) * MS, self.decide, command, decided)

    # --- joining -------------------------------------------------------------------------------------------
    def found(self, node: NodeView) -> None:
        command = meta.FoundCluster(self.world.cluster_id, b"ca", b"key", node.id, f"n{node.number}:1", "")
        self.decide(command, self._founded)

    def _founded(self, outcome: Outcome) -> None:
        if isinstance(outcome, Declined) and outcome.code == "unknown_node":
            # The start of the first node is not registered yet.
            self.scheduler.after(100 * MS, self.found, self.world.nodes[0])
            return
        factor = self.world.options.factor
        if factor != meta_rows.REPLICATION_FACTOR_DEFAULT:
            self.decide(meta.SetSetting(meta_rows.REPLICATION_FACTOR, str(factor)), lambda _: None)
        for node in self.world.joining:
            self.scheduler.after(self.scheduler.between(0, 1_500) * MS, self.admit, node)

    def admit(self, node: NodeView) -> None:
        """Create an invitation, admit the node with it, then start the node."""
        invitation, secret = self.scheduler.draw_bytes(16), self.scheduler.draw_bytes(32)
        expires = EPOCH_MS + self.scheduler.now // MS + INVITATION_TTL_MS
        invite = meta.Invite(invitation, secret, expires)
        admit = meta.Admit(invitation, secret, node.id, f"n{node.number}:1", "")
        self.decide(invite, lambda _: self.decide(admit, partial(self._admitted, node)))

    def _admitted(self, node: NodeView, outcome: Outcome) -> None:
        if isinstance(outcome, Declined) and outcome.code not in DONE:
            self.scheduler.after(200 * MS, self.admit, node)
            return
        world = self.world
        if node not in world.joining:
            return
        world.joining.remove(node)
        node.first_peers = tuple(other.id for other in world.nodes)
        world.add(node)
        world.history.joins += 1
        node.start()

    # --- removing and replacing nodes ----------------------------------------------------------------------
    def may_lose(self) -> bool:
        """Return whether the cluster can lose a node now, because all data is fully replicated. Otherwise the
        loss of a second node could destroy data, which would not be a bug."""
        if not self.may_copy() or self._is_any_node_needed():
            return False
        return not any(self.world.blob_invariants.misplaced(is_strict=False))

    def _is_any_node_needed(self) -> bool:
        """Return whether `cluster revoke` would refuse a node. If all but two nodes are drained, groups have
        a single voter."""
        nodes, partitions = self.world.nodes, self.world.partitions
        alive = {node.id for node in nodes}
        groups = (node.configuration(n) for node in nodes for n in partitions if node.service.leads(n))
        return any(is_needed(group, voter, alive) for group in groups for voter in group.voters)

    def may_copy(self) -> bool:
        """Return whether the rows are fully replicated, and no other node is lost or copied now."""
        world = self.world
        members = tuple(sorted(node.id for node in world.nodes))
        if self.busy or world.joining or len(members) < 4 or not all(node.alive for node in world.nodes):
            return False
        for number in world.partitions:
            leaders = [node for node in world.nodes if node.service.leads(number)]
            if len(leaders) != 1:
                return False
            layout = world.layout(leaders[0].shard(META_PARTITION).rows)
            now = leaders[0].configuration(number)
            holders = layout.of(number).members if layout.is_distributed else members
            if set(now.members) != set(holders) or layout.members != members:
                return False
            if set(now.voters) != set(layout.of(number).voters):
                return False
            last = leaders[0].groups.raft(number).log.last
            followers = leaders[0].groups.statistics(number).followers
            if any(last - match > 8 for _, match, _ in followers.values()):
                return False
        return True

    def replace(self, node: NodeView, *, kill: bool) -> None:
        """Replace a node by one with a new identity. The old one loses its disk, or is revoked while it
        runs."""
        self.busy = True
        world = self.world
        if kill:
            world.history.lost_disks += 1
            world.kill(node)
        else:
            world.history.removals += 1
        world.lose(node)
        world.blob_invariants.lost(node)
        self.scheduler.note(f"{node} is {'lost' if kill else 'removed'}")
        self.decide(meta.Revoke(node.id), lambda _: self._revoked(node))

    def _revoked(self, node: NodeView) -> None:
        self.scheduler.after(COPY_LIVES_MS * MS, self._end, node)  # if it does not learn that it was revoked
        new = self.world.new_node()
        self.world.joining.append(new)
        self.scheduler.after(self.scheduler.between(0, 2_000) * MS, self.admit, new)
        self.busy = False

    def _end(self, node: NodeView) -> None:
        if node.alive:
            node.expel("revoked")

    # --- restored copies -----------------------------------------------------------------------------------
    def copy(self, node: NodeView) -> None:
        """Copy the directory of a running node. The copy is started after the next start of the original."""
        self.busy = True
        disk = node.disk.copied()
        disk.crash(self.scheduler.random)
        self.world.kill(node)
        self.scheduler.after(self.scheduler.between(50, 500) * MS, self._restart, node)
        self.scheduler.after(SECOND, self._restore, node, disk, 0)

    def _restart(self, node: NodeView) -> None:
        if not node.alive and node in self.world.nodes:
            node.start()

    def _restore(self, node: NodeView, disk: object, tries: int) -> None:
        """Start the copy when all members know the later start of the original. Before that, they cannot tell
        the two apart."""
        world = self.world
        seen = [
            member.boot
            for other in world.nodes
            for member in [meta_rows.member(other.disk.shards[META_PARTITION % 2], node.id)]
            if member is not None
        ]
        if tries > 20 or node not in world.nodes or world.is_ending:
            self.busy = False
        elif len(seen) < len(world.nodes) or min(seen) <= disk.boots:  # type: ignore[attr-defined]
            self.scheduler.after(SECOND // 2, self._restore, node, disk, tries + 1)
        else:
            twin = world.copy_of(node, disk)
            twin.start()
            self.scheduler.after(COPY_LIVES_MS * MS, self._end_copy, twin)

    def _end_copy(self, twin: NodeView) -> None:
        self.busy = False
        if twin.alive:
            twin.kill()
