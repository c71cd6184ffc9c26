"""The layout: which members vote on each partition, which one should lead it, and which only learn; pure.

It is a function of the members and the replication factor. So every node with the same rows of the meta group
computes the same layout, and it is not stored. `cluster.members.rendezvous` determines the voters, with two
corrections. No two voters share a zone if there are enough zones. And if a node has more or fewer partitions
than its share, by more than `_TOLERANCE`, some are moved, first those whose hashes differ least between the
two nodes. There are few corrections, so when a node joins or leaves, little more than its own share moves.

With two members, there is one voter, and it is the older member for all partitions. If both voted on half of
them, the death of either node would stop half of all writes; now that of the younger node stops none.
"""

from collections.abc import Callable, Iterable, Mapping
from fractions import Fraction
from itertools import pairwise
from math import ceil, floor
from typing import Final, NamedTuple

import msgspec

from cluster.members import rendezvous
from cluster.partition.keys import META_PARTITION

META_VOTERS_MAX: Final = 5
REPLICATION_FACTOR_MAX: Final = 7
ON_EVERY_NODE: Final = frozenset({0, META_PARTITION})  # even if rows are distributed
# Fraction of a node's share, in both directions. With a smaller value, more partitions move when members
# change.
_TOLERANCE: Final = Fraction(2, 25)


class LayoutMember(NamedTuple):
    """The properties of a member that determine the layout."""

    zone: str  # nodes that can fail together; all nodes without a zone share one
    weight: int
    joined_ms: int = 0
    is_edge: bool = False  # it only learns


class GroupLayout(NamedTuple):
    """The members of one group."""

    voters: tuple[bytes, ...]  # the first one should lead
    learners: tuple[bytes, ...]  # all other members, unless rows are distributed

    @property
    def members(self) -> tuple[bytes, ...]:
        return self.voters + self.learners


class Layout(msgspec.Struct, frozen=True):
    version: int
    groups: dict[int, GroupLayout]  # by partition, including the meta group
    members: tuple[bytes, ...]
    leaving: frozenset[bytes] = frozenset()  # members that should give their votes away
    is_distributed: bool = False
    optional: frozenset[bytes] = frozenset()  # edge nodes and lost ones: no move of rows waits for them

    def of(self, partition: int) -> GroupLayout:
        return self.groups[partition]


def voters_count(replication_factor: int, members: int) -> int:
    """Return the largest odd number that exceeds neither the replication factor nor the members."""
    count = min(replication_factor, members)
    return count - 1 + count % 2


def layout_of(
    version: int, members: Mapping[bytes, LayoutMember], replication_factor: int, partitions: int
) -> Layout:
    """Compute the layout of `members`, by node id. Without members it is empty."""
    edges = tuple(sorted(node for node, member in members.items() if member.is_edge))
    if edges:
        others = {node: member for node, member in members.items() if not member.is_edge}
        layout = layout_of(version, others, replication_factor, partitions)
        groups = {
            partition: GroupLayout(group.voters, tuple(sorted(group.learners + edges)))
            for partition, group in layout.groups.items()
        }
        return Layout(version, groups, tuple(sorted(members)))
    ids = tuple(sorted(members))
    if not ids:
        return Layout(version, {}, ())
    if len(ids) <= 2:
        older = min(ids, key=lambda node: (members[node].joined_ms, node))
        single = GroupLayout((older,), tuple(node for node in ids if node != older))
        return Layout(version, dict.fromkeys((*range(partitions), META_PARTITION), single), ids)
    voters = _Assignment(members, range(partitions), voters_count(replication_factor, len(ids))).groups()
    meta = _Assignment(members, (META_PARTITION,), voters_count(META_VOTERS_MAX, len(ids))).groups()
    return Layout(version, voters | meta, ids)


class _Assignment:
    """Chooses and balances voters and leaders of some partitions."""

    def __init__(self, members: Mapping[bytes, LayoutMember], partitions: Iterable[int], count: int) -> None:
        self._members = members
        self._weights = {node: members[node].weight for node in sorted(members)}
        self._count = count
        self._sizes: dict[str, int] = {}
        for node in self._weights:
            zone = members[node].zone
            self._sizes[zone] = self._sizes.get(zone, 0) + 1
        self._per_zone = next(
            per_zone
            for per_zone in range(1, count + 1)
            if sum(min(size, per_zone) for size in self._sizes.values()) >= count
        )
        self._draws = {partition: rendezvous.draws(partition, self._weights) for partition in partitions}
        self._voters = {partition: self._choose_voters(drawn) for partition, drawn in self._draws.items()}

    def groups(self) -> dict[int, GroupLayout]:
        _balance(self._voters, self._draws, self._shares(), self._may_replace)
        leaders = self._leaders()
        placements = {}
        for partition, drawn in self._draws.items():
            inside = self._voters[partition]
            (leader,) = leaders[partition]
            voters = (
                leader,
                *(node for node in rendezvous.order(drawn) if node in inside and node != leader),
            )
            learners = tuple(node for node in self._weights if node not in inside)
            placements[partition] = GroupLayout(voters, learners)
        return placements

    def _choose_voters(self, drawn: Mapping[bytes, int]) -> set[bytes]:
        """Choose the first nodes of the order, with as few as possible from one zone."""
        chosen: set[bytes] = set()
        order = rendezvous.order(drawn)
        for per_zone in range(1, self._per_zone + 1):
            for node in order:
                if (
                    len(chosen) < self._count
                    and node not in chosen
                    and self._count_in_zone(chosen, node) < per_zone
                ):
                    chosen.add(node)
        return chosen

    def _count_in_zone(self, nodes: set[bytes], neighbour: bytes) -> int:
        zone = self._members[neighbour].zone
        return sum(self._members[node].zone == zone for node in nodes)

    def _may_replace(self, partition: int, old: bytes, new: bytes) -> bool:
        voters = self._voters[partition]
        if new in voters:
            return False
        zone = self._members[old].zone
        if zone == self._members[new].zone:
            return True
        least = min(self._sizes[zone], self._per_zone - 1)
        return self._count_in_zone(voters, old) > least and self._count_in_zone(voters, new) < self._per_zone

    def _shares(self) -> dict[bytes, Fraction]:
        """Return how many partitions each node should vote on: in proportion to its weight, as far as the
        zones allow."""
        rows, sizes = len(self._draws), self._sizes
        weights = dict.fromkeys(sizes, 0)
        for node, weight in self._weights.items():
            weights[self._members[node].zone] += weight
        low = {zone: rows * min(size, self._per_zone - 1) for zone, size in sizes.items()}
        high = {zone: rows * min(size, self._per_zone) for zone, size in sizes.items()}
        shares: dict[bytes, Fraction] = {}
        for zone, total in divide(Fraction(rows * self._count), weights, low, high).items():
            inside = {n: weight for n, weight in self._weights.items() if self._members[n].zone == zone}
            shares |= divide(total, inside, dict.fromkeys(inside, 0), dict.fromkeys(inside, rows))
        return shares

    def _leaders(self) -> dict[int, set[bytes]]:
        """Choose the leader of each partition: its first voter, then balanced."""
        leaders = {
            partition: {min(inside, key=lambda node: (self._draws[partition][node], node))}
            for partition, inside in self._voters.items()
        }
        loads = _loads(self._voters, self._weights)
        shares = divide(Fraction(len(leaders)), self._weights, dict.fromkeys(loads, 0), loads)
        _balance(leaders, self._draws, shares, lambda partition, _, new: new in self._voters[partition])
        return leaders


def divide[Name](
    total: Fraction, weights: Mapping[Name, int], low: Mapping[Name, int], high: Mapping[Name, int]
) -> dict[Name, Fraction]:
    """Divide `total` in proportion to the weights, with each part within its limits. `total` must lie between
    the sums of the lower and the upper limits."""
    fixed: dict[Name, Fraction] = {}
    free = dict(weights)
    while free:
        rest, weight = total - sum(fixed.values()), sum(free.values())
        parts = {name: Fraction(rest * share, weight) for name, share in free.items()}
        above = {name: high[name] for name, part in parts.items() if part > high[name]}
        below = {name: low[name] for name, part in parts.items() if part < low[name]}
        if not above and not below:
            return fixed | parts
        too_much = sum(parts[name] - bound for name, bound in above.items())
        too_little = sum(bound - parts[name] for name, bound in below.items())
        for name, bound in (above if too_much >= too_little else below).items():
            fixed[name] = Fraction(bound)
            del free[name]
    return fixed


# --- balancing ---------------------------------------------------------------------------------------
Holders = dict[int, set[bytes]]  # partition → nodes that have it
Draws = Mapping[int, Mapping[bytes, int]]
MayMove = Callable[[int, bytes, bytes], bool]  # (partition, node that has it, node that would get it)


def _loads(holders: Holders, nodes: Iterable[bytes]) -> dict[bytes, int]:
    loads = dict.fromkeys(nodes, 0)
    for inside in holders.values():
        for node in inside:
            loads[node] += 1
    return loads


def _balance(holders: Holders, draws: Draws, shares: Mapping[bytes, Fraction], may_move: MayMove) -> None:
    """Move partitions from nodes above their share to nodes below, until all are within `_TOLERANCE` of it,
    or within the next whole number. Each round reduces the excess; if nothing can be moved, it remains."""
    limits = {node: max(ceil(share), floor(share * (1 + _TOLERANCE))) for node, share in shares.items()}
    least = {node: min(floor(share), ceil(share * (1 - _TOLERANCE))) for node, share in shares.items()}
    while True:
        loads = _loads(holders, shares)
        above = {node: load - limits[node] for node, load in loads.items() if load > limits[node]}
        below = {node: least[node] - load for node, load in loads.items() if load < least[node]}
        if not above and not below:
            return
        if not above:
            above = {node: load - ceil(shares[node]) for node, load in loads.items() if load > shares[node]}
        if not below:
            below = {node: floor(shares[node]) - load for node, load in loads.items() if load < shares[node]}
        path = _path(holders, above, below, may_move)
        if not path:
            return
        count = max(1, min(above[path[0]], below[path[-1]])) if len(path) == 2 else 1
        for old, new in pairwise(path):
            _move(holders, draws, old, new, count, may_move)


def _path(
    holders: Holders, above: Mapping[bytes, int], below: Mapping[bytes, int], may_move: MayMove
) -> list[bytes]:
    """Return the shortest path from a node above its share to one below, over nodes that can pass partitions
    on. Nodes with the largest deviation come first. Empty if there is no path."""
    nodes = sorted({node for inside in holders.values() for node in inside} | below.keys())
    previous: dict[bytes, bytes] = {}
    frontier = sorted(above, key=lambda node: (-above[node], node))
    seen = set(frontier)
    while frontier:
        following: list[bytes] = []
        for old in frontier:
            has = [partition for partition, inside in holders.items() if old in inside]
            reached = [n for n in nodes if n not in seen and any(may_move(p, old, n) for p in has)]
            previous |= dict.fromkeys(reached, old)
            seen.update(reached)
            following += reached
        receivers = sorted(
            (node for node in following if node in below), key=lambda node: (-below[node], node)
        )
        if receivers:
            path = [receivers[0]]
            while path[0] in previous:
                path.insert(0, previous[path[0]])
            return path
        frontier = following
    return []


def _move(holders: Holders, draws: Draws, old: bytes, new: bytes, count: int, may_move: MayMove) -> None:
    """Move the partitions whose draws differ least: these are mostly the same ones when members change."""
    movable = [p for p, inside in holders.items() if old in inside and may_move(p, old, new)]
    movable.sort(key=lambda p: (draws[p][new] - draws[p][old], p))
    for partition in movable[:count]:
        holders[partition].remove(old)
        holders[partition].add(new)
