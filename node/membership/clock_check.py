"""Detects a wrong clock, which would reject valid sessions and give posts a wrong date.

In a cluster, the clock is compared with those of the other nodes. A single node compares it with the newest
time in its own data. A clock that is behind that time is wrong now, or was wrong when the data was written.
"""

from typing import Final

from cluster.clock import now_s
from node.membership.rebalancer import Rebalancer
from node.runtime.node import Node
from node.social.people import rfc3339

CLOCK_OFFSET_S_MAX: Final = 60  # access tokens tolerate the same difference between nodes


def clock_problem(node: Node) -> str | None:
    """Describe what is wrong with the clock and what to do; None if nothing is."""
    if not node.database.is_single_node:
        return compare_with_cluster(round(node.get(Rebalancer).clock_off_ms / 1000))
    return compare_with_data(now_s(), node.engine.newest_ms() // 1000)


def compare_with_cluster(offset_s: int) -> str | None:
    """`offset_s`: seconds by which this clock is ahead of the median of all nodes' clocks."""
    if abs(offset_s) <= CLOCK_OFFSET_S_MAX:
        return None
    where = "ahead of" if offset_s > 0 else "behind"
    return f"this node's clock is {abs(offset_s)} s {where} those of the other nodes: correct the clock"


def compare_with_data(now: int, newest: int) -> str | None:
    """`newest`: the latest time in the node's data. Both in seconds since 1970."""
    if newest - now <= CLOCK_OFFSET_S_MAX:
        return None
    return (
        f"this node's clock says {rfc3339(now * 1000)}, but its data has entries of "
        f"{rfc3339(newest * 1000)}: correct the clock. "
        "If it is right now, it was ahead when they were written, and this problem ends at that time"
    )
