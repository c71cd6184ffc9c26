"""Lets other nodes store the blobs of unreachable ones too, until these are back; pure.

A lost node keeps its share of the layout. Each of its partitions gets a *substitute*: a further owner, which
copies the blobs from the remaining ones. Nothing moves between the others. When the node has returned with
all its blobs, the substitutes are released, and delete their copies like any surplus ones.
"""

from collections.abc import Collection, Iterable
from math import inf

import msgspec

from cluster.members import rendezvous
from cluster.members.layout_rows import RESTORED, AppliedLayout


class Absences:
    """Measures for how long other members have been unreachable. Times are seconds of a steady clock."""

    def __init__(self, step_s: float) -> None:
        """`step_s`: the usual time between two observations. A longer one, for example while this process was
        suspended, counts as `step_s` too."""
        self._step_s = step_s
        self._observed_at = inf
        self._absent_s: dict[bytes, float] = {}

    def observe(self, unreachable: Collection[bytes], now: float) -> None:
        elapsed = min(max(0.0, now - self._observed_at), 2 * self._step_s)
        self._observed_at = now
        self._absent_s = {node: self._absent_s.get(node, -elapsed) + elapsed for node in unreachable}

    def lost(self, after_s: float) -> frozenset[bytes]:
        """Return the nodes that have been unreachable for at least `after_s`."""
        return frozenset(node for node, absent_s in self._absent_s.items() if absent_s >= after_s)


def with_substitutes(
    layout: AppliedLayout, lost: Collection[bytes], possible: Collection[bytes]
) -> AppliedLayout:
    """Return the layout with a substitute for each lost owner of each partition, as far as enough nodes are
    `possible`. Nodes that leave and edge nodes never are. Present substitutes stay while they are needed."""
    nodes = [role.node for role in layout.roles]
    missing = {position for position, node in enumerate(nodes) if node in lost}
    free = {
        position
        for position, role in enumerate(layout.roles)
        if role.node in possible and not (role.leaving or role.is_edge)
    } - missing
    weights = {node: role.weight for node, role in zip(nodes, layout.roles, strict=True)}
    before = layout.substitutes or (b"",) * len(layout.owners)
    kept = [
        [node for node in substitutes if node in free and node not in owners][
            : len(missing.intersection(owners))
        ]
        for substitutes, owners in zip(before, layout.owners, strict=True)
    ]
    loads = dict.fromkeys(range(len(nodes)), 0)
    for holders in (*layout.owners, *kept):
        for position in holders:
            loads[position] += 1
    for partition, (owners, chosen) in enumerate(zip(layout.owners, kept, strict=True)):
        needed = len(missing.intersection(owners))
        candidates = free.difference(owners, chosen)
        draws = rendezvous.draws(partition, weights) if len(chosen) < needed and candidates else {}
        while len(chosen) < needed and candidates:
            zones = _zones(layout, {*owners, *chosen} - missing)
            best = min(
                candidates,
                key=lambda position: (
                    zones.count(layout.roles[position].zone),
                    loads[position] / layout.roles[position].weight,
                    draws[nodes[position]],
                ),
            )
            candidates.remove(best)
            chosen.append(best)
            loads[best] += 1
    substitutes = tuple(map(bytes, kept)) if any(kept) else ()
    return msgspec.structs.replace(
        layout, substitutes=substitutes, lost=bytes(sorted(missing)) if substitutes else b"", cause=RESTORED
    )


def are_replaced(layout: AppliedLayout, lost: Collection[bytes]) -> bool:
    """Return whether each of these nodes has a substitute in all partitions that it owns."""
    missing = {position for position, role in enumerate(layout.roles) if role.node in lost}
    substitutes = layout.substitutes or (b"",) * len(layout.owners)
    return all(
        len(missing.intersection(owners)) <= len(chosen)
        for owners, chosen in zip(layout.owners, substitutes, strict=True)
    )


def keep_substitutes(before: AppliedLayout, after: AppliedLayout) -> AppliedLayout:
    """Return the layout `after` with the substitutes of `before`, so that a change by an admin does not
    delete copies that are still needed."""
    positions = {role.node: position for position, role in enumerate(after.roles)}

    def moved(nodes: Iterable[bytes], owners: bytes = b"") -> bytes:
        new_positions = [positions[node] for node in nodes if node in positions]
        return bytes(position for position in new_positions if position not in owners)

    substitutes = tuple(
        moved(before.named(substitutes), owners)
        for substitutes, owners in zip(before.substitutes, after.owners, strict=False)
    )
    return msgspec.structs.replace(after, substitutes=substitutes, lost=moved(before.named(before.lost)))


def _zones(layout: AppliedLayout, positions: Iterable[int]) -> list[str]:
    return [layout.roles[position].zone for position in positions]
