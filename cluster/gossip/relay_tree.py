"""Determines to which nodes a node passes the entries of a partition on; pure.

    leader ──Raft──► voters ──► relays of each zone ──► other nodes of the zone, in a tree

The leader sends nothing but Raft's messages to the other voters. These divide the zones between them, and
each sends to the first `RELAYS` nodes of its zones. Every node passes entries on to at most `FAN_OUT` others.
The order of the nodes depends on the partition, so that all nodes do the same work.

Each node computes its part from its own view of the cluster. If two views differ, a node may get entries
twice or not at all, and then fetches them (`cluster.gossip.fan_out`).
"""

from collections.abc import Collection, Mapping
from typing import Final

from blake3 import blake3

RELAYS: Final = 2  # per zone: if one is unreachable, only a half of the zone has to fetch entries
FAN_OUT: Final = 8  # 64 nodes in three zones are reached in three steps, and 1,000 in four


def receivers(
    partition: int, me: bytes, zones: Mapping[bytes, str], voters: Collection[bytes], leader: bytes | None
) -> list[bytes]:
    """Return the nodes to which `me` sends. `zones`: the zone of each reachable node."""
    if me not in voters:
        order = _order(partition, zones, voters, zones.get(me, ""))
        if me not in order:
            return []
        start = RELAYS + order.index(me) * FAN_OUT
        return order[start : start + FAN_OUT]
    feeding = sorted(node for node in voters if node in zones and node != leader) or [me]
    nodes: list[bytes] = []
    for place, zone in enumerate(sorted(set(zones.values()))):
        local = [node for node in feeding if zones.get(node) == zone] or feeding
        if local[(place + partition) % len(local)] == me:
            nodes += _order(partition, zones, voters, zone)[:RELAYS]
    return nodes


def _order(partition: int, zones: Mapping[bytes, str], voters: Collection[bytes], zone: str) -> list[bytes]:
    """Return the nodes of a zone that do not vote. The first ones are its relays."""
    prefix = partition.to_bytes(2, "big")
    nodes = [node for node, its_zone in zones.items() if its_zone == zone and node not in voters]
    return sorted(nodes, key=lambda node: (blake3(prefix + node).digest(length=8), node))
