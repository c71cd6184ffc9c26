"""The invariants of distributed rows: copies and readings equal their partition at one index.

The reference is a replay of the committed log, which keeps every version of every row.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from typing import Protocol

from sortedcontainers import SortedDict

from cluster.partition.apply import Partition
from cluster.peers.row_messages import Rows
from cluster.row_cache.copies import Copy
from cluster.simulation.history import Violation
from cluster.simulation.interfaces import NodeView, WorldView
from cluster.simulation.invariants import Invariants
from cluster.snapshots.installing import dropped_replicas
from storage.entries import Record
from storage.memory_rows import MemoryRows
from storage.rows import Overlay

Seen = tuple[bytes, bytes, Rows]  # all rows from the first key up to the second


def seen_row(key: bytes, value: bytes | None) -> Seen:
    return key, key + b"\0", [] if value is None else [(key, value)]


class Replay:
    """One partition at all its indexes."""

    def __init__(self, replica: Partition) -> None:
        self.rows = MemoryRows()  # at `index`
        self.index = 0
        self._replica = replica
        self._versions: SortedDict[bytes, list[tuple[int, bytes | None]]] = SortedDict()

    def add(self, term: int, entry: bytes | None) -> None:
        """Apply the next entry; None for those that belong to Raft."""
        self.index += 1
        if entry is None:
            self._replica.skip_entry(self.index, term)
            return
        overlay = Overlay(self.rows)
        self._replica.apply(overlay, self.index, term, entry)
        overlay.flush()
        self.rows.commit()
        for keys in overlay.written:
            for key in keys:
                self._versions.setdefault(key, []).append((self.index, self.rows.get(key)))

    def between(self, start: bytes, stop: bytes, index: int) -> Iterator[tuple[bytes, bytes]]:
        for key in self._versions.irange(start, stop, inclusive=(True, False)):
            versions = self._versions[key]
            at = bisect_right(versions, index, key=lambda version: version[0])
            if at and (value := versions[at - 1][1]) is not None:
                yield key, value


class RowInvariants(Invariants):
    def __init__(self, world: WorldView) -> None:
        super().__init__(world)
        self._machine = world.application.machine()
        self._replays: dict[int, Replay] = {}
        self._once_synced: set[tuple[int, int, int, int]] = set()  # node, partition, index and term

    def replay(self, partition: int) -> Replay:
        """Return the partition, up to the last entry that any node has applied."""
        if partition not in self._replays:
            self._replays[partition] = Replay(Partition(partition, self._machine, None))
        replay = self._replays[partition]
        for term, entry, applied in self.applied_by_all[partition][replay.index :]:
            replay.add(term, None if applied is None else entry)
        return replay

    # --- the cache -----------------------------------------------------------------------------------------
    def cached(self, node: NodeView, partition: int, copy: Copy) -> None:
        rows = [seen_row(key, value) for key, (value, _) in copy.rows.items()]
        pieces = [(piece.start, piece.stop, list(piece.rows)) for piece in copy.pieces()]
        self._compare("exact copies", node, partition, copy.index, rows + pieces)

    def read(self, node: NodeView, partition: int, index: int, seen: Iterable[Seen]) -> None:
        """Check all that one reading has returned."""
        self._compare("one moment", node, partition, index, seen)

    def _compare(
        self, checker: str, node: NodeView, partition: int, index: int, seen: Iterable[Seen]
    ) -> None:
        replay = self.replay(partition)
        for start, stop, rows in seen:
            if list(replay.between(start, stop, index)) != rows:
                where = f"from {start.hex()} to {stop.hex()}"
                raise Violation(checker, f"{node} has other rows {where} than {partition}:{index}")

    # --- dropped replicas ----------------------------------------------------------------------------------
    def dropping(self, node: NodeView, partition: int) -> None:
        """Keep what the node had synced, because a client may still get the result of such an entry."""
        terms = self._synced[node.number][partition].terms
        self._once_synced.update((node.number, partition, *entry) for entry in terms.items())

    def _has(self, node: NodeView, partition: int, index: int, term: int) -> bool:
        was_synced = (node.number, partition, index, term) in self._once_synced
        return was_synced or super()._has(node, partition, index, term)

    def recovered(self, node: NodeView, records: list[Record]) -> None:
        """A dropped replica may forget its entries, but not its term."""
        for shard in node.disk.shards:
            for partition in dropped_replicas(shard):
                self._synced[node.number][partition].terms.clear()
        super().recovered(node, records)


class PartialNodeView(NodeView, Protocol):
    """Implemented in `cluster.simulation.partial_nodes`."""

    @property
    def invariants(self) -> RowInvariants: ...
    def held_index(self, partition: int) -> int: ...
    def peers(self) -> list[bytes]: ...
