"""Copies of blobs: which nodes store them, how many are needed, and which node to fetch them from; pure.

Until an admin has applied a layout, every member of a blob's partition stores it. Like a log entry, a blob
then counts as stored once a majority of the voters has it; the others, and learners, get it soon after. With
a layout, only the owners of the partition store it, and it counts as stored once half of them have it.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from cluster.raft.messages import Configuration

NAME_LETTERS: Final = 8  # of a node's id or a blob's hash, in messages


class BlobReference(NamedTuple):
    """A blob that rows refer to. `index` is the log index at which this replica saw the reference. The file
    gets the same index, so that only `Collect` commands after this index can delete it."""

    digest: bytes
    size: int  # bytes
    index: int  # type: ignore[assignment]


class Owners(NamedTuple):
    """The nodes that store the blobs of a partition."""

    version: int  # of the layout; 0 if none was applied, so that all members store all blobs
    nodes: tuple[bytes, ...]
    counted: tuple[bytes, ...]  # a blob counts as stored once `needed` of these have it
    needed: int
    # These must have a blob before another node deletes its copy. They do not include lost nodes with a
    # substitute.
    confirming: tuple[bytes, ...]


def all_members(configuration: Configuration) -> Owners:
    """Return the owners of a partition before the first layout."""
    members = configuration.members
    return Owners(0, members, configuration.voters, configuration.quorum, members)


def assigned(
    version: int,
    nodes: tuple[bytes, ...],
    substitutes: tuple[bytes, ...] = (),
    lost: Collection[bytes] = (),
) -> Owners:
    """Return the owners of a partition in a layout. At least half of them must have a blob: one of two, two
    of three or four, as with voters, whose number is odd. `substitutes` store it too while some of the nodes
    are `lost`."""
    everyone = (*nodes, *substitutes)
    replaced = [node for node in nodes if node in lost][: len(substitutes)]
    confirming = tuple(node for node in everyone if node not in replaced)
    return Owners(version, everyone, everyone, (len(nodes) + 1) // 2, confirming)


class Copies:
    """The copies of one blob that this node is sending to its owners."""

    def __init__(self, me: bytes, owners: Owners) -> None:
        self.others = tuple(node for node in owners.nodes if node != me)
        self.needed = owners.needed
        self._counted = frozenset(owners.counted)
        self._me = me
        self._durable = {me}
        self._errors: dict[bytes, str] = {}
        self._given_up: set[bytes] = set()

    @property
    def written(self) -> int:
        """Number of counted nodes that have the blob durably."""
        return len(self._counted & self._durable)

    @property
    def is_enough(self) -> bool:
        return self.written >= self.needed

    @property
    def is_enough_elsewhere(self) -> bool:
        """Whether there are enough copies without the one on this node."""
        return len((self._counted & self._durable) - {self._me}) >= self.needed

    @property
    def cannot_succeed(self) -> bool:
        """Whether there can never be enough copies."""
        return len(self._counted - self._given_up) < self.needed

    def is_settled(self, node: bytes) -> bool:
        """Return whether the node has the blob, or never will."""
        return node in self._durable or node in self._given_up

    def done(self, node: bytes) -> None:
        self._durable.add(node)
        self._given_up.discard(node)
        self._errors.pop(node, None)

    def failed(self, node: bytes, reason: str, *, final: bool) -> None:
        """Note an error. `final`: further offers to this node would fail too."""
        if node in self._durable:
            return
        self._errors[node] = reason
        if final:
            self._given_up.add(node)

    @property
    def unanswered(self) -> tuple[bytes, ...]:
        """Nodes that have not responded."""
        return tuple(node for node in self.others if node not in self._durable and node not in self._errors)

    def evidence(self) -> str:
        """Describe the copies and errors, for messages."""
        errors = [f"node {name(node)}: {reason}" for node, reason in sorted(self._errors.items())]
        return "; ".join([f"{self.written} of {self.needed} copies written", *errors])


class FetchTask(NamedTuple):
    """Fetch a blob from the first of these nodes that has it."""

    reference: BlobReference
    nodes: tuple[bytes, ...]


def assign_fetches(
    references: Sequence[BlobReference], held: Mapping[bytes, Sequence[int]]
) -> tuple[list[FetchTask], int]:
    """Assign each missing blob to a node that has it, with similar amounts for all nodes. Returns the tasks,
    and the number of blobs that no node has.

    `held`: node → index of its file for each of `references`, in the same order; 0 if it has none.
    """
    assigned = dict.fromkeys(sorted(held), 0)  # node → bytes to be fetched from it
    tasks: list[FetchTask] = []
    for number, reference in enumerate(references):
        nodes = [node for node in assigned if number < len(held[node]) and held[node][number]]
        if not nodes:
            continue
        nodes.sort(key=assigned.__getitem__)
        assigned[nodes[0]] += reference.size
        tasks.append(FetchTask(reference, tuple(nodes)))
    return tasks, len(references) - len(tasks)


def rotated(nodes: Iterable[bytes], turn: int) -> list[bytes]:
    """Return the nodes in a fixed order, which starts with a different node for each `turn`."""
    ordered = sorted(nodes)
    start = turn % len(ordered) if ordered else 0
    return ordered[start:] + ordered[:start]


def name(digest: bytes) -> str:
    """Return the short name of a node or blob, for messages."""
    return digest.hex()[:NAME_LETTERS]
