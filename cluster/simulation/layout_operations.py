"""Simulated admins who rebalance the cluster: they add nodes, change weights and zones, drain, remove and
replace nodes. Each operation stages changes, and applies the next layout, as computed by a running member.

A node that is removed gives its data away first, and then leaves the cluster by itself.
"""

from functools import partial
from typing import Final

from cluster.members import layout_rows, meta, meta_rows
from cluster.members.layout_commands import LAYOUT_LEVEL, ApplyLayout, DiscardStaged, StageRole
from cluster.members.layout_rows import DRAIN, REMOVE, StagedRole
from cluster.members.next_layout import NoNodeStays, next_layout
from cluster.partition.commands import Accepted, Outcome
from cluster.partition.keys import META_PARTITION
from cluster.simulation.interfaces import NodeView, WorldView
from cluster.simulation.scheduler import MS, SECOND

LAYOUT_TRIES: Final = 10
QUIET_US: Final = 3 * SECOND  # without operations, at the beginning
NODES_MIN: Final = 4  # fewer nodes are not removed
MORE_NODES_MAX: Final = 2  # than at the beginning
JOIN_TIMEOUT_US: Final = 20 * SECOND  # then a node is not replaced


class LayoutOperations:
    """`every_ms`: the average time between two operations; 0: there are none."""

    def __init__(self, world: WorldView, every_ms: int) -> None:
        self._world = world
        self._scheduler = world.scheduler
        self._every_ms = every_ms
        self.paused_until = 0  # µs
        self._dismissed: set[bytes] = set()  # nodes that are leaving the cluster
        if every_ms:
            self._scheduler.after(QUIET_US, self._next)

    def _next(self) -> None:
        if self._world.is_ending:
            return
        operations = (*(self.change_role,) * 3, self.join, self.remove, self.replace)
        if self._scheduler.now >= self.paused_until:
            self._scheduler.random.choice(operations)()
        delay = int(self._scheduler.random.expovariate(1 / self._every_ms) * MS)
        self._scheduler.after(delay, self._next)

    def _any(self) -> NodeView:
        return self._scheduler.random.choice(self._world.nodes)

    # --- operations ------------------------------------------------------------------------------------
    def change_role(self) -> None:
        random = self._scheduler.random
        change = random.choice(
            (
                *(StagedRole(leaving=DRAIN), StagedRole(leaving=""), StagedRole(zone=random.choice("ab"))),
                *(StagedRole(weight=random.choice((50, 100, 400))), StagedRole(follows=True)),
            )
        )
        self._stage(self._any(), change)

    def join(self) -> NodeView | None:
        """Add a node, which gets data with the next layout."""
        world = self._world
        if len(world.nodes) + len(world.joining) >= world.options.nodes + MORE_NODES_MAX:
            return None
        node = world.new_node()
        world.joining.append(node)
        world.operators.admit(node)
        return node

    def remove(self) -> None:
        if len(self._world.nodes) - len(self._dismissed) > NODES_MIN:
            self._stage(self._any(), StagedRole(leaving=REMOVE))

    def replace(self) -> None:
        """Let a new node take over the data of another one."""
        new = self.join()
        if new is not None:
            self._replace(self._any(), new, self._scheduler.now + JOIN_TIMEOUT_US)

    def _replace(self, old: NodeView, new: NodeView, deadline: int) -> None:
        if new in self._world.nodes:
            self._stage(old, StagedRole(leaving=REMOVE, successor=new.id))
        elif self._scheduler.now < deadline:
            self._scheduler.after(SECOND, self._replace, old, new, deadline)

    # --- commands --------------------------------------------------------------------------------------
    def _stage(self, node: NodeView, change: StagedRole) -> None:
        self._scheduler.note(f"{node} gets the role {change}")
        stage = partial(self._world.operators.decide, StageRole(node.id, change), lambda _: self._apply())
        self._world.operators.decide(meta.RaiseLevel(LAYOUT_LEVEL), lambda _: stage())

    def _planner(self, running: list[NodeView]) -> NodeView:
        """Return the member that computes the next layout."""
        return self._scheduler.random.choice(running)

    def _apply(self, tries: int = LAYOUT_TRIES) -> None:
        running = [node for node in self._world.nodes if node.alive]
        if not running or not tries:
            return
        rows = self._planner(running).shard(META_PARTITION).rows
        state = meta_rows.layout_state(rows)
        try:
            layout = next_layout(state, layout_rows.staged(rows), self._world.options.partitions)
        except NoNodeStays:
            self._world.operators.decide(DiscardStaged(), lambda _: None)
        else:
            applied = partial(self._applied, tries - 1)
            self._world.operators.decide(ApplyLayout(state.version, layout), applied)

    def _applied(self, tries: int, outcome: Outcome) -> None:
        if isinstance(outcome, Accepted):
            self._world.history.layouts += 1
        else:  # the member's rows were old, or changed meanwhile
            self._scheduler.after(200 * MS, self._apply, tries)

    # --- departure -------------------------------------------------------------------------------------
    def dismiss(self, node: NodeView) -> None:
        """Let a node leave that has given its data away."""
        if node.id not in self._dismissed and node in self._world.nodes:
            self._dismissed.add(node.id)
            self._world.operators.decide(meta.Revoke(node.id), lambda _: self._left(node))

    def _left(self, node: NodeView) -> None:
        self._dismissed.discard(node.id)
        world = self._world
        if node in world.nodes:
            self._scheduler.note(f"{node} has left")
            world.history.departures += 1
            world.lose(node)
            world.blob_invariants.left(node)
        if node.alive:
            node.expel("revoked")
