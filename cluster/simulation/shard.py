"""A shard of a simulated node: runs `cluster.replication.applier` in virtual time, over rows in memory."""

from typing import Final

from cluster.partition.apply import Applied, Partition
from cluster.replication.applier import Applier, ApplySettings, Installation
from cluster.replication.multiraft import Committed
from cluster.simulation.interfaces import NodeView
from cluster.simulation.rows import MemoryStore
from cluster.simulation.scheduler import MS
from storage.memory_rows import MemoryRows
from storage.rows import Overlay

APPLY_US: Final = (50, 800)  # from the commit of an entry until it is applied: minimum and maximum
SETTINGS: Final = ApplySettings(early_results_from=2)  # batches are small, and both orders must occur


class CheckedApplier(Applier):
    """Reports each applied entry to the invariants."""

    def __init__(
        self, node: NodeView, number: int, store: MemoryStore, partitions: dict[int, Partition]
    ) -> None:
        super().__init__(number, store, partitions, SETTINGS, node.post, node.beat.is_on)
        self._node = node

    def apply_run(self, run: Committed, rows: Overlay) -> list[Applied | None]:
        results = super().apply_run(run, rows)
        invariants, node = self._node.world.invariants, self._node
        for index, (entry, applied) in enumerate(zip(run.entries, results, strict=True), run.first):
            invariants.applied(node, run.partition, index, run.term, entry, applied)
        return results


class SimulatedShard:
    def __init__(
        self, node: NodeView, number: int, rows: MemoryRows, partitions: dict[int, Partition]
    ) -> None:
        self.rows = rows
        self._node = node
        self.store = MemoryStore(rows)
        self._applier = CheckedApplier(node, number, self.store, partitions)
        self.partitions = self._applier.partitions
        self.committed = self._applier.committed
        self.tracked = self._applier.tracked
        self._queue: list[Committed] = []
        self._is_awake = False
        self._has_timer = False

    def submit(self, runs: list[Committed]) -> None:
        self._queue += runs
        self._wake()

    def install(self, installation: Installation) -> None:
        self._applier.install(installation)
        self._wake()

    def track_all(self, tracks_all: bool) -> dict[int, int]:
        self._applier.tracks_all = tracks_all
        return {number: replica.head.applied for number, replica in self.partitions.items()}

    def _wake(self) -> None:
        if not self._is_awake:
            self._is_awake = True
            self._node.after(self._node.scheduler.between(*APPLY_US), self._turn)

    def _turn(self) -> None:
        self._is_awake = False
        node, applier = self._node, self._applier
        if self._queue:
            runs, self._queue = self._queue, []
            last_indexes = applier.apply(runs, self._now_ms())
            node.applied_indexes.append(last_indexes)
            applier.finish(self._now_ms())
        if applier.is_installing:
            node.scheduler.note(f"{node} installs a part of a snapshot")
            applier.install_step(self._now_ms())
        if applier.is_installing or self._queue:
            self._wake()
        self._set_timer()

    def _set_timer(self) -> None:
        deadline = self._applier.deadline
        if deadline is not None and not self._has_timer:
            self._has_timer = True
            self._node.after(max(0, deadline * MS - self._node.scheduler.now), self._at_deadline)

    def _at_deadline(self) -> None:
        self._has_timer = False
        deadline = self._applier.deadline
        if deadline is not None and deadline <= self._now_ms():
            self._applier.commit(self._now_ms())
        self._set_timer()

    def _now_ms(self) -> int:
        return self._node.scheduler.now // MS
