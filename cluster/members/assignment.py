"""Assigns partitions to nodes: weighted, zone-aware rendezvous hashing with exact shares; pure.

Every node has a draw for every partition, log(u) / weight, where u is a hash of both between 0 and 1. The
highest draws win, as in `cluster.members.rendezvous`, with three differences:

- Every node gets its share, in proportion to its weight. A node that has its share gets no more partitions.
- The copies of a partition are in as many zones as possible, and evenly spread over them.
- The previous assignment is the starting point, and changes only where shares, zones or nodes require it.
  So a node that joins gets exactly its share, and nothing moves between the others.

So an assignment depends on those before it. One node computes it, and the meta group stores it for all. That
is why this module may use floats, which differ between machines in the last bit.
"""

from array import array
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from fractions import Fraction
from functools import lru_cache
from math import floor, inf, log
from struct import unpack
from typing import Final, NamedTuple

from blake3 import blake3

from cluster.members.layout import divide

_HASH_BYTES: Final = 4
_LOG_HASHES: Final = log(1 << 32)  # of the number of different hashes
_DRAWS_CACHED: Final = 256  # nodes; their voters, leaders and blobs are assigned with the same draws


class Place(NamedTuple):
    """The properties of a node that determine its partitions."""

    zone: str  # nodes that can fail together; all nodes without a zone share one
    weight: int


def assign(
    partitions: range,
    copies: int,
    nodes: Mapping[bytes, Place],
    previous: Mapping[int, Iterable[bytes]],
) -> dict[int, tuple[bytes, ...]]:
    """Assign `copies` of the `nodes` to each partition, or all nodes if there are fewer. The order in each
    partition is that of the draws."""
    copies = min(copies, len(nodes))
    if not copies:
        return dict.fromkeys(partitions, ())
    table = _Table(partitions, nodes)
    zones = _Zones(table, copies)
    table.keep(previous, zones)
    table.fill(zones)
    table.balance(zones.may_move)
    return table.result()


def assign_to_teams(
    partitions: range,
    copies: int,
    nodes: Mapping[bytes, Place],
    previous: Mapping[int, Iterable[bytes]],
) -> dict[int, tuple[bytes, ...]] | None:
    """Like `assign`, but each node shares all its partitions with the same others, its *team*. Returns None
    unless all nodes form teams of equal weights that are spread over the zones."""
    before = {partition: frozenset(previous.get(partition, ())) for partition in partitions}
    teams = _teams(copies, nodes, Counter(before.values()))
    if not teams:
        return None
    overlaps = {(p, t): len(before[p].intersection(team)) for p in partitions for t, team in enumerate(teams)}
    weights = [nodes[team[0]].weight for team in teams]
    shares = {t: Fraction(len(partitions) * weight, sum(weights)) for t, weight in enumerate(weights)}
    now = {t: sum(overlaps[partition, t] == copies for partition in partitions) for t in shares}
    left = _round(shares, len(partitions), now)
    draws = [_draws(team[0], 1, partitions) for team in teams]
    chosen: dict[int, tuple[bytes, ...]] = {}
    for partition, t in sorted(
        overlaps, key=lambda at: (-overlaps[at], -draws[at[1]][at[0] - partitions[0]])
    ):
        if partition not in chosen and left[t]:
            chosen[partition] = teams[t]
            left[t] -= 1
    return dict(sorted(chosen.items()))


def _teams(
    size: int, nodes: Mapping[bytes, Place], shared: Counter[frozenset[bytes]]
) -> list[tuple[bytes, ...]]:
    """Divide the nodes into teams, which begin with the sets that have `shared` most partitions."""
    teams: list[tuple[bytes, ...]] = []
    for weight in sorted({place.weight for place in nodes.values()}):
        equal = {node: place for node, place in nodes.items() if place.weight == weight}
        seeds: list[frozenset[bytes]] = []
        for together, _ in shared.most_common():
            if (seed := together.intersection(equal)) and all(map(seed.isdisjoint, seeds)):
                seeds.append(seed)
        formed = assign(range(len(equal) // size), size, equal, dict(enumerate(seeds)))
        teams += [tuple(sorted(team)) for team in formed.values()]
    if sorted(node for team in teams for node in team) != sorted(nodes):
        return []

    def spread(team: Iterable[bytes]) -> list[int]:
        return sorted(Counter(nodes[node].zone for node in team).values())

    best = spread(assign(range(1), size, nodes, {})[0])
    return sorted(teams) if all(spread(team) == best for team in teams) else []


def choose_leaders(
    voters: Mapping[int, Sequence[bytes]],
    nodes: Mapping[bytes, Place],
    previous: Mapping[int, Sequence[bytes]],
) -> dict[int, tuple[bytes, ...]]:
    """Return the voters of each partition with the node first that should lead it. Previous leaders stay, as
    far as each node's share allows. The partitions must be consecutive."""
    partitions = range(min(voters), max(voters) + 1)
    table = _Table(partitions, nodes)
    voting = [{table.number[node] for node in voters[partition]} for partition in partitions]
    possible: list[list[int]] = [[] for _ in table.ids]
    for row, inside in enumerate(voting):
        leader = table.number.get(next(iter(previous.get(partitions[row], ())), b""), -1)
        if leader not in inside:
            leader = max(inside, key=lambda node: (table.draws[node][row], node))
        table.add(row, leader)
        for node in inside:
            possible[node].append(row)
    table.possible = possible
    limits = {node: len(rows) for node, rows in enumerate(possible)}
    weights = {node: place.weight for node, place in enumerate(table.places)}
    shares = divide(Fraction(len(partitions)), weights, dict.fromkeys(weights, 0), limits)
    table.quotas = _round(shares, len(partitions), table.loads())
    table.balance(lambda row, _, new: new in voting[row])
    leaders = table.result()
    return {
        partition: (
            *leaders[partition],
            *(node for node in voters[partition] if node not in leaders[partition]),
        )
        for partition in partitions
    }


class _Table:
    """Which nodes have which partitions. Nodes are numbers in the order of their ids, and partitions are
    rows."""

    def __init__(self, partitions: range, nodes: Mapping[bytes, Place]) -> None:
        self.partitions = partitions
        self.ids = sorted(nodes)
        self.number = {node: number for number, node in enumerate(self.ids)}
        self.places = [nodes[node] for node in self.ids]
        self.draws = [_draws(node, nodes[node].weight, partitions) for node in self.ids]
        self.nodes: list[set[int]] = [set() for _ in partitions]  # of each row
        self.rows: list[set[int]] = [set() for _ in self.ids]  # of each node
        self.quotas: dict[int, int] = {}  # how many rows each node should have
        self.possible: Sequence[Sequence[int]] = [range(len(partitions))] * len(self.ids)  # rows it may have

    def add(self, row: int, node: int) -> None:
        self.nodes[row].add(node)
        self.rows[node].add(row)

    def remove(self, row: int, node: int) -> None:
        self.nodes[row].remove(node)
        self.rows[node].remove(row)

    def loads(self) -> dict[int, int]:
        return {node: len(rows) for node, rows in enumerate(self.rows)}

    def result(self) -> dict[int, tuple[bytes, ...]]:
        return {
            partition: tuple(
                self.ids[node]
                for node in sorted(self.nodes[row], key=lambda node: (-self.draws[node][row], node))
            )
            for row, partition in enumerate(self.partitions)
        }

    # --- choosing --------------------------------------------------------------------------------------
    def keep(self, previous: Mapping[int, Iterable[bytes]], zones: _Zones) -> None:
        """Start from the previous assignment, as far as its nodes and the zones allow. Then compute the
        quotas, which depend on it because they are rounded to avoid moves."""
        for row, partition in enumerate(self.partitions):
            before = [self.number[node] for node in previous.get(partition, ()) if node in self.number]
            for node in sorted(before, key=lambda node: (-self.draws[node][row], node)):
                if zones.may_add(row, node):
                    self.add(row, node)
        self.quotas = zones.quotas()

    def fill(self, zones: _Zones) -> None:
        """Choose the missing nodes of each row by their draws, first among the nodes below their quota."""
        everyone = range(len(self.ids))
        below = [node for node in everyone if self._excess(node) < 0]
        for row, inside in enumerate(self.nodes):
            if len(inside) < zones.copies:
                self._complete(row, below, zones)
                self._complete(row, everyone, zones)
                if any(self._excess(node) == 0 for node in inside):
                    below = [node for node in below if self._excess(node) < 0]

    def _complete(self, row: int, nodes: Sequence[int], zones: _Zones) -> None:
        """Add the nodes with the highest draws, until the row is complete or no more of them may be added."""
        missing = zones.copies - len(self.nodes[row])
        draws = [self.draws[node][row] for node in nodes] if missing else []
        for _ in nodes:
            if not missing:
                return
            at = draws.index(max(draws))
            draws[at] = -inf
            if zones.may_add(row, nodes[at]):
                self.add(row, nodes[at])
                missing -= 1

    # --- balancing -------------------------------------------------------------------------------------
    def balance(self, may_move: MayMove) -> None:
        """Move rows from nodes above their quota to nodes below it: those for which the new node has its
        highest draws. If a node can get no row directly, others pass rows on. If that is impossible too, for
        example because of the zones, the difference remains."""
        for new in sorted(range(len(self.ids)), key=lambda node: (self._excess(node), node)):
            if self._excess(new) < 0:
                self._give(new, may_move)
        while path := self._path(may_move):
            for row, old, new in path:
                if new in self.nodes[row] or not may_move(row, old, new):
                    return  # an earlier step of the path has changed this row
                self.remove(row, old)
                self.add(row, new)

    def _excess(self, node: int) -> int:
        return len(self.rows[node]) - self.quotas[node]

    def _give(self, new: int, may_move: MayMove) -> None:
        draws = self.draws[new]
        for row in sorted(self.possible[new], key=lambda row: (-draws[row], row)):
            if new in self.nodes[row]:
                continue
            givers = [old for old in self.nodes[row] if self._excess(old) > 0 and may_move(row, old, new)]
            if givers:
                self.remove(row, max(givers, key=lambda old: (self._excess(old), -self.draws[old][row], old)))
                self.add(row, new)
                if not self._excess(new):
                    return

    def _path(self, may_move: MayMove) -> list[tuple[int, int, int]]:
        """Return the shortest way from a node above its quota to one below it, as (row, old, new) of each
        move. Empty if there is none."""
        frontier = [node for node in range(len(self.ids)) if self._excess(node) > 0]
        if not frontier or all(self._excess(node) >= 0 for node in range(len(self.ids))):
            return []
        unseen = [node for node in range(len(self.ids)) if self._excess(node) <= 0]
        came: dict[int, tuple[int, int, int]] = {}
        while frontier and unseen:
            following: list[int] = []
            for old in frontier:
                for row in sorted(self.rows[old]):
                    inside = self.nodes[row]
                    for new in [new for new in unseen if new not in inside and may_move(row, old, new)]:
                        came[new] = (row, old, new)
                        unseen.remove(new)
                        following.append(new)
                        if self._excess(new) < 0:
                            path = [came[new]]
                            while path[0][1] in came:
                                path.insert(0, came[path[0][1]])
                            return path
            frontier = following
        return []


MayMove = Callable[[int, int, int], bool]  # (row, node that has it, node that would get it)


class _Zones:
    """The rules about zones. In each row, a zone has `most` copies or one less; fewer only if it has fewer
    nodes."""

    def __init__(self, table: _Table, copies: int) -> None:
        self.copies = copies
        self._table = table
        self._of = [place.zone for place in table.places]
        self._sizes = {zone: self._of.count(zone) for zone in sorted(set(self._of))}
        self._most = next(
            per_zone
            for per_zone in range(1, copies + 1)
            if sum(min(size, per_zone) for size in self._sizes.values()) >= copies
        )
        self._least = {zone: min(size, self._most - 1) for zone, size in self._sizes.items()}
        self._must = sum(self._least.values())  # copies that the zones must have together

    def _count(self, row: int, zone: str) -> int:
        return sum(self._of[node] == zone for node in self._table.nodes[row])

    def may_add(self, row: int, node: int) -> bool:
        """Return whether the row can be completed according to the rules after adding this node."""
        inside, zone = self._table.nodes[row], self._of[node]
        if node in inside or len(inside) >= self.copies:
            return False
        count = self._count(row, zone)
        if count < self._least[zone]:
            return True
        if count >= self._most:
            return False
        extra = sum(max(0, self._count(row, other) - least) for other, least in self._least.items())
        return extra < self.copies - self._must

    def may_move(self, row: int, old: int, new: int) -> bool:
        if new in self._table.nodes[row]:
            return False
        before, after = self._of[old], self._of[new]
        if before == after:
            return True
        return self._count(row, before) > self._least[before] and self._count(row, after) < self._most

    def quotas(self) -> dict[int, int]:
        """Return how many rows each node should have: in proportion to its weight, as far as the zones
        allow."""
        table, rows = self._table, len(self._table.partitions)
        weights, now = dict.fromkeys(self._sizes, 0), dict.fromkeys(self._sizes, 0)
        for node, place in enumerate(table.places):
            weights[place.zone] += place.weight
            now[place.zone] += len(table.rows[node])
        low = {zone: rows * least for zone, least in self._least.items()}
        high = {zone: rows * min(size, self._most) for zone, size in self._sizes.items()}
        total = rows * self.copies
        node_quotas: dict[int, int] = {}
        for zone, part in _round(divide(Fraction(total), weights, low, high), total, now).items():
            inside = {n: place.weight for n, place in enumerate(table.places) if place.zone == zone}
            shares = divide(Fraction(part), inside, dict.fromkeys(inside, 0), dict.fromkeys(inside, rows))
            node_quotas |= _round(shares, part, table.loads())
        return node_quotas


def _round[Name: (int, str)](
    shares: Mapping[Name, Fraction], total: int, now: Mapping[Name, int]
) -> dict[Name, int]:
    """Round the shares up or down, to the sum `total`. Those that are above the lower number now are rounded
    up first, because that saves a move."""
    rounded = {name: floor(share) for name, share in shares.items()}
    between = [name for name, share in shares.items() if share > rounded[name]]
    between.sort(key=lambda name: (now[name] <= rounded[name], rounded[name] - shares[name], name))
    for name in between[: total - sum(rounded.values())]:
        rounded[name] += 1
    return rounded


@lru_cache(_DRAWS_CACHED)
def _draws(node: bytes, weight: int, partitions: range) -> array[float]:
    """Return the node's draw for each partition; the highest wins."""
    count = len(partitions)
    data = blake3(node).digest(length=count * _HASH_BYTES, seek=partitions.start * _HASH_BYTES)
    return array("d", [(log(number + 0.5) - _LOG_HASHES) / weight for number in unpack(f">{count}I", data)])
