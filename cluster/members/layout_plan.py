"""Describes what applying a layout would change, and why it cannot be applied; pure.

Admins read this before they apply a layout. The node that makes the plan gets the size of each partition's
blobs from its rows. The size of a partition's rows is estimated as the mean of all.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from cluster.members.layout_rows import DISTRIBUTED, DRAIN, EVERYWHERE, REMOVE, AppliedLayout, Role
from cluster.members.next_layout import LayoutState

ASSUMED_BYTES_PER_S: Final = 50_000_000  # before anything was measured
NAME_LETTERS: Final = 8  # of a node's id in sentences
NEXT: Final = "That changes with the next `heliograph cluster layout apply`"
# Kinds of findings. A node that stores nothing has DRAIN, REMOVE, EDGE or TOO_LIGHT.
LACKS_SPACE, TOO_LIGHT, INCOMPLETE, UNREACHABLE = "lacks_space", "too_light", "incomplete", "unreachable"
EDGE: Final = "edge"
VOTES_ALONE: Final = "votes_alone"
ROWS_SLOWER, ROWS_STAY = "rows_slower", "rows_stay"  # these concern no single node
# The mean of a site with a million daily users. Below it, every node can easily apply all commands.
DISTRIBUTE_FROM_COMMANDS_S: Final = 400
_NOTHING: Final = {
    DRAIN: "it is to be drained",
    REMOVE: "it is to be removed",
    EDGE: "it is an edge node with a cache, or a standby with its own copy of all",
}


class NodePlan(msgspec.Struct, frozen=True):
    """A node before and after the change."""

    node_id: str
    zone: str
    weight: int
    leaving: str  # "drain" | "remove" | empty if it stays
    votes_before: int  # partitions in which it votes
    votes: int
    stored_bytes_before: int  # of photographs and their sizes
    stored_bytes: int
    received_bytes: int
    why_nothing: str = ""  # why it would store nothing
    edge: bool = False  # it never stores anything
    holds_before: int = 0  # partitions whose rows it has
    holds: int = 0
    row_bytes_before: int = 0  # estimated, like the next two
    row_bytes: int = 0
    received_row_bytes: int = 0


class Move(msgspec.Struct, frozen=True):
    """Blobs that one node copies from another."""

    source: str
    target: str
    partitions: int
    bytes: int


class Finding(msgspec.Struct, frozen=True):
    """A problem of a node, or a note about it."""

    kind: str  # "lacks_space", which is a problem | "drain" | "remove" | "too_light" | "incomplete" | …
    node_id: str
    values: dict[str, int] = {}


class ReceivingRate(msgspec.Struct, frozen=True):
    """How fast a node receives blobs."""

    bytes_per_s: int
    source: str  # "given" by the admin | "limit" of the cluster | "measured" in the last moves | "assumed"


class RowsNow(NamedTuple):
    """What a plan must know about rows."""

    before: Mapping[int, Collection[bytes]] = {}  # the holders of each partition
    after: Mapping[int, Collection[bytes]] = {}
    partition_bytes: int = 0
    commands_s: int = 0  # in all partitions together


_NO_ROWS: Final = RowsNow()


class LayoutPlan(msgspec.Struct, frozen=True):
    nodes: tuple[NodePlan, ...]
    moves: tuple[Move, ...]
    moved_bytes: int
    moved_votes: int
    deleted_bytes: int  # after all new copies exist
    seconds: int  # until all new copies exist
    lacking_partitions: int  # partitions that have too few reachable copies until then
    lacking_bytes: int  # of their blobs
    problems: tuple[str, ...]  # why the layout cannot be applied, one sentence each
    notes: tuple[str, ...]  # what an admin should know before applying it
    findings: tuple[Finding, ...] = ()  # the same problems and notes, for programs with texts of their own
    rate: ReceivingRate = ReceivingRate(ASSUMED_BYTES_PER_S, "assumed")  # from which `seconds` was computed
    rows: str = EVERYWHERE  # or DISTRIBUTED
    moved_row_bytes: int = 0  # estimated, like the next one
    deleted_row_bytes: int = 0


def receiving_rate(given: int | None, limit: int, measured: Collection[int]) -> ReceivingRate:
    """Return the rate with which to estimate times. `limit`: set for the cluster, 0 for none; `measured`: by
    each node during its last transfers, 0 if there were none."""
    if given is not None:
        return ReceivingRate(given, "given")
    known = [speed for speed in measured if speed]
    speed = sum(known) // len(known) if known else ASSUMED_BYTES_PER_S
    if limit and limit <= speed:
        return ReceivingRate(limit, "limit")
    return ReceivingRate(speed, "measured" if known else "assumed")


def make_plan(
    before: Mapping[int, Collection[bytes]],
    votes_before: Mapping[int, Sequence[bytes]],
    after: AppliedLayout,
    partition_bytes: Sequence[int],
    free_bytes: Mapping[bytes, int],
    incomplete: Collection[bytes],
    rate: ReceivingRate,
    rows: RowsNow = _NO_ROWS,
) -> LayoutPlan:
    """Compare the present state with a new layout.

    `before`: the members that should have the blobs of each partition now; `votes_before`: its voters.
    `free_bytes`: how many more bytes each reachable node accepts. `incomplete`: nodes that still lack some of
    the blobs that they should have. `rate`: how fast a node receives blobs.
    """
    comparison = _Comparison(before, after, partition_bytes, free_bytes, incomplete)
    nodes = tuple(_with_rows(comparison.node(role, votes_before), rows) for role in after.roles)
    received = max((node.received_bytes + node.received_row_bytes for node in nodes), default=0)
    lacking, findings = comparison.lacking(), tuple(comparison.findings(nodes))
    if after.is_distributed and all(node.holds == len(after.voters) for node in nodes):
        findings += (Finding(ROWS_STAY, ""),)
    elif after.is_distributed and rows.commands_s < DISTRIBUTE_FROM_COMMANDS_S:
        findings += (Finding(ROWS_SLOWER, "", {"now": rows.commands_s, "from": DISTRIBUTE_FROM_COMMANDS_S}),)
    return LayoutPlan(
        nodes=nodes,
        moves=comparison.moves(),
        moved_bytes=sum(node.received_bytes for node in nodes),
        moved_votes=sum(
            len(set(after.named(voters)) - set(votes_before[partition]))
            for partition, voters in enumerate(after.voters)
        ),
        deleted_bytes=comparison.deleted_bytes(),
        seconds=-(-received // rate.bytes_per_s),
        lacking_partitions=len(lacking),
        lacking_bytes=sum(partition_bytes[partition] for partition in lacking),
        problems=tuple(_sentence(finding) for finding in findings if finding.kind == LACKS_SPACE),
        notes=tuple(_sentence(finding) for finding in findings if finding.kind != LACKS_SPACE),
        findings=findings,
        rate=rate,
        rows=DISTRIBUTED if after.is_distributed else EVERYWHERE,
        moved_row_bytes=sum(node.received_row_bytes for node in nodes),
        deleted_row_bytes=sum(n.row_bytes_before + n.received_row_bytes - n.row_bytes for n in nodes),
    )


def _with_rows(plan: NodePlan, rows: RowsNow) -> NodePlan:
    node = bytes.fromhex(plan.node_id)
    before, after = ({p for p, nodes in held.items() if node in nodes} for held in (rows.before, rows.after))
    return msgspec.structs.replace(
        plan,
        holds_before=len(before),
        holds=len(after),
        row_bytes_before=len(before) * rows.partition_bytes,
        row_bytes=len(after) * rows.partition_bytes,
        received_row_bytes=len(after - before) * rows.partition_bytes,
    )


def describe_pending(state: LayoutState, staged: Collection[bytes]) -> tuple[str, ...]:
    """Describe how the applied layout differs from the members and their settings, one sentence each.
    `staged`: the nodes with staged changes."""
    sentences = []
    if staged:
        count = f"{len(staged)} node{'s have' if len(staged) > 1 else ' has'}"
        sentences.append(
            f"{count} staged changes. `heliograph cluster layout plan` shows what they would move"
        )
    if state.staged_rows:
        sentences.append(
            f"rows are staged to be {state.staged_rows}, with the next `heliograph cluster layout apply`"
        )
    if state.applied is None:
        return tuple(sentences)
    if (factor := state.replication_factor) != (used_factor := state.applied.replication_factor):
        sentences.append(
            f"the replication factor is set to {factor}, but the layout uses {used_factor}. {NEXT}"
        )
    roles = {role.node: role for role in state.applied.roles}
    for node, member in sorted(state.members.items()):
        name, role = f"node {node.hex()[:NAME_LETTERS]}", roles.get(node)
        if member.is_edge:
            continue
        if role is None:
            sentences.append(f"{name} is not in the layout yet. {NEXT}")
            continue
        for what, used, own, is_set in (
            ("zone", role.zone, member.zone, role.sets_zone),
            ("weight", role.weight, member.weight, role.sets_weight),
        ):
            if used != own:
                why = "An admin has set it" if is_set else NEXT
                sentences.append(
                    f"{name} has the {what} {own!r} in its settings, but {used!r} in the layout. {why}"
                )
    return tuple(sentences)


class _Comparison:
    def __init__(
        self,
        before: Mapping[int, Collection[bytes]],
        after: AppliedLayout,
        partition_bytes: Sequence[int],
        free_bytes: Mapping[bytes, int],
        incomplete: Collection[bytes],
    ) -> None:
        self._before = before
        self._after = {partition: after.named(owners) for partition, owners in enumerate(after.owners)}
        self._voters = [after.named(voters) for voters in after.voters]
        self._bytes = partition_bytes
        self._free = free_bytes
        self._incomplete = incomplete

    def _sum(self, holds: Callable[[int], bool]) -> int:
        return sum(self._bytes[partition] for partition in self._after if holds(partition))

    def node(self, role: Role, votes_before: Mapping[int, Sequence[bytes]]) -> NodePlan:
        node, before, after = role.node, self._before, self._after
        return NodePlan(
            node_id=node.hex(),
            zone=role.zone,
            weight=role.weight,
            leaving=role.leaving,
            votes_before=sum(node in votes_before[partition] for partition in after),
            votes=sum(node in voters for voters in self._voters),
            stored_bytes_before=self._sum(lambda partition: node in before[partition]),
            stored_bytes=self._sum(lambda partition: node in after[partition]),
            received_bytes=self._sum(lambda p: node in after[p] and node not in before[p]),
            why_nothing=""
            if any(node in owners for owners in after.values())
            else _why_nothing(EDGE if role.is_edge else role.leaving, role.weight),
            edge=role.is_edge,
        )

    def moves(self) -> tuple[Move, ...]:
        """Sum up what each node receives from each other one: from nodes that give a partition away, if there
        are any."""
        sizes_by_way: dict[tuple[bytes, bytes], list[int]] = {}
        for partition, owners in self._after.items():
            has = sorted(self._before[partition])
            givers = [node for node in has if node not in owners] or has
            for number, new in enumerate(node for node in owners if node not in has):
                if givers:
                    way = (givers[(partition + number) % len(givers)], new)
                    sizes_by_way.setdefault(way, []).append(self._bytes[partition])
        return tuple(
            Move(source.hex(), target.hex(), len(sizes), sum(sizes))
            for (source, target), sizes in sorted(sizes_by_way.items())
        )

    def deleted_bytes(self) -> int:
        return sum(
            len(set(self._before[partition]) - set(owners)) * self._bytes[partition]
            for partition, owners in self._after.items()
        )

    def lacking(self) -> list[int]:
        """Return the partitions with fewer copies on reachable, complete nodes than they should have."""
        return [
            partition
            for partition, owners in self._after.items()
            if sum(node in self._free and node not in self._incomplete for node in self._before[partition])
            < len(owners)
        ]

    def findings(self, nodes: Sequence[NodePlan]) -> Iterator[Finding]:
        """Yield what is wrong with the plan, and what an admin should know. A node must have space for
        everything that it receives, because it deletes nothing before."""
        voting = [node for node in nodes if node.votes]
        if len(voting) == 1 < len(nodes) - sum(node.edge for node in nodes):
            yield Finding(VOTES_ALONE, voting[0].node_id)
        for node in nodes:
            name, key = node.node_id, bytes.fromhex(node.node_id)
            free = self._free.get(key)
            if free is not None and (received := node.received_bytes + node.received_row_bytes) > free:
                yield Finding(LACKS_SPACE, name, {"received": received, "free": free})
            if node.why_nothing:
                yield Finding(EDGE if node.edge else node.leaving or TOO_LIGHT, name, {"weight": node.weight})
            if key in self._incomplete:
                yield Finding(INCOMPLETE, name)
            if free is None:
                yield Finding(UNREACHABLE, name)


def _sentence(finding: Finding) -> str:
    match finding.kind:
        case "rows_stay":
            return "every node would still hold all rows, because there are no more nodes than copies"
        case "rows_slower":
            return (
                "distributed rows make this cluster slower: pages take two to three times the CPU time. "
                f"That pays if the rows outgrow a disk, and below {finding.values['from']} commands a second "
                f"for no other reason; the mean since the nodes started is {finding.values['now']}"
            )
        case "lacks_space":
            received, free = (_size(finding.values[name]) for name in ("received", "free"))
            text = (
                f"would receive {received}, but has space for {free}. Reduce its weight, or add a disk or a "
                "node"
            )
        case "incomplete":
            text = (
                "is still fetching photographs after an earlier change. This plan does not include their "
                "bytes and time"
            )
        case "votes_alone":
            text = (
                "would be the only one that votes, so all writes wait while it is unreachable. Three nodes "
                "that store data survive the loss of one"
            )
        case "unreachable":
            text = (
                "is unreachable, so its free space is unknown. What it should receive or delete waits until "
                "it is back"
            )
        case kind:
            text = f"would get no share of the photos: {_why_nothing(kind, finding.values['weight'])}"
    return f"node {finding.node_id[:NAME_LETTERS]} {text}"


def _why_nothing(kind: str, weight: int) -> str:
    light = f"its weight of {weight} is too small, compared with the others, for one partition"
    return _NOTHING.get(kind, light)


def _size(count: int) -> str:
    return f"{count // 1_000_000:,} MB"
