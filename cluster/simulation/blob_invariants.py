"""The invariants of blobs that are checked at each step of a simulated history.

A blob that a client was told to be stored always has enough copies: in one of the layouts since then, at
least as many owners have it durably as `cluster.blob_replication.copies` requires. This is checked at
intervals, and whenever the cluster itself removes a copy: a surplus one, a collected one, or those of a node
that leaves. Copies destroyed by injected faults count as if they still existed, until the node has stored the
blob again.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Any

from cluster.blob_replication.copies import Owners
from cluster.partition.keys import META_PARTITION
from cluster.simulation.blob_files import BlobFile
from cluster.simulation.history import Violation
from cluster.simulation.interfaces import NodeView, WorldView


class BlobInvariants:
    def __init__(self, world: WorldView) -> None:
        self._world = world
        self._owners: dict[int, dict[int, Owners]] = {}  # by version of the layout and partition
        self._acknowledged: dict[bytes, int] = {}  # blobs, with the version of the layout at that time
        # By blob, the nodes whose copy an injected fault has destroyed.
        self._destroyed: dict[bytes, set[bytes]] = defaultdict(set)

    # --- events ------------------------------------------------------------------------------------------
    def layout_used(self, owners: Any, partitions: Iterable[int]) -> None:
        """Note the owners in a layout that a node uses from now on."""
        if owners.version and owners.version not in self._owners:
            self._owners[owners.version] = {number: owners.of(number) for number in partitions}

    def stored(self, node: NodeView, digest: bytes) -> None:
        if node in self._world.nodes:
            self._destroyed[digest].discard(node.id)
        else:  # a revoked node still runs, and others count its copy until they learn of that
            self._destroyed[digest].add(node.id)

    def acknowledged(self, node: NodeView, digest: bytes, owners: Owners) -> None:
        """Check that there are enough copies when rows may refer to a blob."""
        self._world.history.blobs += 1
        self._acknowledged[digest] = owners.version
        self._check(digest, owners.version, owners, "enough copies", f"{node} acknowledges")

    def deleted(self, node: NodeView, digest: bytes, version: int) -> None:
        """Check that there are enough copies without the one that a node has deleted."""
        if self._is_referenced(digest):
            owners = node.service.blobs.owners.of(self._home(digest))
            self._check(digest, version, owners, "copies before deletion", f"{node} has deleted")

    def left(self, node: NodeView) -> None:
        """Check that a node that has left the cluster because it was drained had nothing that is needed."""
        for digest in list(node.disk.blobs):
            if self._is_referenced(digest):
                self._check(digest, 1, None, "drained before it leaves", f"{node} has left with")

    def check_all(self) -> None:
        """Check that all blobs have enough copies."""
        for digest, version in self._acknowledged.items():
            if version and self._is_referenced(digest):
                self._check(digest, version, None, "enough copies", "there is")

    def served(self, node: NodeView, digest: bytes, file: BlobFile) -> None:
        if not file.is_intact:
            raise Violation("verified blobs", f"{node} serves damaged bytes of blob {digest.hex()[:8]}")

    # --- injected faults -----------------------------------------------------------------------------------
    def damage(self, node: NodeView, digest: bytes) -> None:
        self._destroyed[digest].add(node.id)
        node.disk.blobs.damage(digest)

    def lost(self, node: NodeView) -> None:
        """Note that a node has lost its disk, or was revoked while it ran."""
        for digest in node.disk.blobs:
            self._destroyed[digest].add(node.id)

    def is_complete(self, digest: bytes) -> bool:
        """Return whether all owners in the newest layout have the blob."""
        home, nodes = self._home(digest), self._world.nodes
        owners = self._owners[max(self._owners)][home].nodes if self._owners else [node.id for node in nodes]
        holders = {node.id for node in nodes if node.disk.blobs.is_durable(digest)}
        return len(owners) > 1 and holders.issuperset(owners)

    def misplaced(self, *, is_strict: bool = True) -> Iterator[str]:
        """Yield a sentence for each referenced blob that its owners lack. If `is_strict`, also if another
        node has it, and for deleted ones that are still on a disk. All nodes must be running."""
        nodes = self._world.nodes
        rules = nodes[0].service.blobs.rules
        for partition in self._world.partitions:
            if partition == META_PARTITION:
                continue
            owners = set(rules.owners.of(partition).nodes)
            for reference in rules.references.referenced(partition, b"", 1 << 30):
                holders = {node.id for node in nodes if node.disk.blobs.is_durable(reference.digest)}
                if not holders >= owners or (is_strict and holders != owners):
                    on, instead = self._names(holders), self._names(owners)
                    yield f"blob {reference.digest.hex()[:8]} is on {on} instead of {instead}"
        for node in nodes if is_strict else ():
            if node.service.blobs.rules.references.collected(list(node.disk.blobs))[0]:
                yield f"{node} still has deleted blobs"

    # --- checks --------------------------------------------------------------------------------------------
    def _check(self, digest: bytes, since: int, owners: Owners | None, checker: str, event: str) -> None:
        holders = {node.id for node in self._world.nodes if node.disk.blobs.is_durable(digest)}
        holders |= self._destroyed[digest]
        home = self._home(digest)
        layouts = [by_partition[home] for version, by_partition in self._owners.items() if version >= since]
        if any(len(holders.intersection(layout.nodes)) >= layout.needed for layout in layouts):
            return
        if owners is not None and not owners.version and len(holders) >= owners.needed:
            return  # before the first layout, the voters change all the time
        tried = [self._names(layout.nodes) for layout in layouts]
        detail = f"{event} blob {digest.hex()[:8]}, which is on {self._names(holders)}, owners {tried}"
        raise Violation(checker, detail)

    def _is_referenced(self, digest: bytes) -> bool:
        """Return whether the newest rows of any running node refer to the blob."""
        home = self._home(digest)
        running = [node for node in self._world.nodes if node.alive]
        if not running:
            return False
        newest = max(running, key=lambda node: node.service.blobs.engine.committed_index(home))
        return newest.service.blobs.rules.references.reference(digest) is not None

    def _home(self, digest: bytes) -> int:
        return self._world.application.blob_home(digest)

    def _names(self, nodes: Iterable[bytes]) -> list[str]:
        return sorted(map(self._world.name, nodes))
