"""Calculates the figures of `docs/operators/capacity.md`: `python -m bench.capacity`."""

from itertools import pairwise
from math import ceil
from typing import Final

# Measured, by the number of nodes. Times are CPU time of all nodes together.
PAGE_MS: Final = {3: 1.3, 6: 2.0, 12: 5.0}  # by `distributed-rows`; the others by `write-scaling`
LIKE_MS: Final = {1: 1.05, 3: 7.5, 6: 15.9, 12: 21.6}
LIKE_RATES: Final = {3: 0.81, 6: 0.84, 12: 1.49}  # on slow machines, relative to one of them
MIXED_RATES: Final = {3: 0.77, 6: 0.85, 12: 0.89}
# Assumed for a person and a day, as in docs/operators/guide.md, with 8 other pages besides the feed.
WRITES, PAGES, PICTURES_BYTES, PHOTOS_BYTES, ROWS_BYTES = 15, 28, 100 * 190e3, 0.2 * 4e6, 3800
PEAK: Final = 2.5  # times the mean
USABLE: Final = 0.6  # of a node's one core
COPIES: Final = 3
NODES_MAX: Final = 64
DAY_S: Final = 86_400


def break_even(rates: dict[int, float]) -> int | None:
    """Return the fewest nodes with a higher rate than one node, by linear interpolation, or None if no
    measured cluster has one."""
    for (fewer, rate), (more, next_rate) in pairwise(rates.items()):
        for nodes in range(fewer, more + 1):
            if rate + (next_rate - rate) * (nodes - fewer) / (more - fewer) > 1:
                return nodes
    return None


def people_per_node() -> list[float]:
    """Return how many people a node serves, at the costs of the smallest and the largest measured cluster."""
    costs_ms = (WRITES * LIKE_MS[nodes] + PAGES * PAGE_MS[nodes] for nodes in (min(PAGE_MS), max(PAGE_MS)))
    return [1000 * DAY_S * USABLE / PEAK / cost_ms for cost_ms in costs_ms]


def measurements_table() -> str:
    lines = [f"| nodes | {' | '.join(map(str, LIKE_MS))} |", "|---" * (1 + len(LIKE_MS)) + "|"]
    for what, figures in (
        ("likes a second, relative to one node", LIKE_RATES),
        ("mixed writes with photos, relative to one node", MIXED_RATES),
        ("CPU time of a like on all nodes, ms", LIKE_MS),
        ("… of a feed page, ms", PAGE_MS),
    ):
        lines.append(f"| {what} | {' | '.join(str(figures.get(nodes, '')) for nodes in LIKE_MS)} |")
    return "\n".join(lines)


def sizes_table() -> str:
    lines = [
        "| people a day | nodes | clusters | rows a year | photos a year | pictures at the peak |",
        "|---|---|---|---|---|---|",
    ]
    for millions in (1, 10, 50, 500):
        people = millions * 1e6
        least, most = (ceil(people / served) for served in people_per_node())
        clusters = " to ".join(map(str, sorted({ceil(least / NODES_MAX), ceil(most / NODES_MAX)})))
        lines.append(
            f"| {millions} million | {least:,} to {most:,} | {clusters} "
            f"| {people * ROWS_BYTES * COPIES * 365 / 1e12:,.0f} TB "
            f"| {people * PHOTOS_BYTES * 365 / 1e15:,.1f} PB "
            f"| {people * PICTURES_BYTES * 8 / DAY_S * PEAK / 1e9:,.0f} Gbit/s |"
        )
    return "\n".join(lines)


def passages() -> list[str]:
    """Return the calculated parts of the page."""
    verdicts = [
        f"A cluster accepts more {kind} than one machine from about {nodes} nodes on."
        if (nodes := break_even(rates))
        else f"Up to {max(rates)} nodes accept no more {kind} than one machine."
        for kind, rates in (("likes", LIKE_RATES), ("mixed writes", MIXED_RATES))
    ]
    millions = NODES_MAX * min(people_per_node()) / 1e6
    limit = f"{NODES_MAX} nodes serve at most {millions:.1f} million people a day."
    return [*verdicts, measurements_table(), sizes_table(), limit]


if __name__ == "__main__":
    print(*passages(), sep="\n\n")
