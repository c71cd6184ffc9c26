"""Orders the nodes from which a blob can be fetched; pure.

A node in the same zone comes first: an owner of the blob, or a node that may have it in its cache. Then come
the other owners, and at last the nodes that should not have it, but may still. In each of these groups, busy
nodes come last, and unreachable ones after all others.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from blake3 import blake3

CACHES_ASKED_MAX: Final = 2  # other caches in the zone; each question costs a round trip there
BUSY_PERCENT: Final = 70  # of a core; busier nodes are asked only if the others do not have the blob


class Source(NamedTuple):
    """A node, as far as it is known by gossip."""

    node: bytes
    zone: str = ""
    load_percent: int = 0  # of one processor core


def order_sources(
    digest: bytes,
    zone: str,
    sources: Iterable[Source],
    owners: Collection[bytes],
    reachable: Collection[bytes],
) -> list[bytes]:
    """Return the nodes to ask for a blob, the best first. `zone` is that of the node that needs it. Nodes
    without a difference keep their order."""
    candidates = list(sources)
    near = [source for source in candidates if zone and source.zone == zone and source.node in reachable]
    caches = [source.node for source in near if source.node not in owners]
    # All nodes of a zone ask the same caches for a blob, so they find it there more often.
    chosen_caches = sorted(caches, key=lambda node: blake3(digest + node).digest())[:CACHES_ASKED_MAX]

    def rank(source: Source) -> tuple[bool, int, bool]:
        if source.node in owners:
            group = 0 if source in near else 2
        else:
            group = 1 if source.node in chosen_caches else 3
        return source.node not in reachable, group, source.load_percent > BUSY_PERCENT

    return [source.node for source in sorted(candidates, key=rank)]
