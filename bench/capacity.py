"""Calculates the sizes in the guide and on the capacity page from the published results.

`python -m bench.capacity` prints them, and `make figures` writes them into the docs.
"""

from collections.abc import Iterable, Mapping
from itertools import pairwise
from math import ceil
from typing import Final

from bench.results import PUBLISHED, Report

CLUSTERS: Final = (3, 6, 12)  # the numbers of nodes with which writes are measured
PAGE_NODES: Final = 6  # … and first visits
# Assumed for a person and a day, as docs/operators/guide.md says.
WRITES, PAGES, PICTURES, PHOTOS = 15, 28, 100, 0.2
PICTURE_BYTES, PHOTO_BYTES, ROWS_BYTES = 190e3, 4e6, 3800
PEAK: Final = 2.5  # times the mean
USABLE: Final = 0.6  # of a node's one core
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


def _like_ms(report: Report, nodes: int) -> float:
    return report.value("write-scaling", f"{nodes} {'nodes' if nodes > 1 else 'node'}: CPU time of a like")


def _page_ms(report: Report, nodes: int) -> float:
    site = f"{nodes} {'nodes' if nodes > 1 else 'node'}"
    return report.value("first-visits", f"{site}, home page: CPU time of a first visit")


def _at_peak(per_day: float) -> float:
    """Return the rate per second."""
    return per_day * PEAK / DAY_S


def _busy_cores(report: Report, people: int) -> float:
    """Return the load of a single node with its photo workers."""
    person_ms = (
        WRITES * _like_ms(report, 1)
        + PAGES * _page_ms(report, 1)
        + PICTURES * report.value("serve-media", "a variant", "CPU time")
        + PHOTOS * report.value("photograph", "CPU time")
    )
    return _at_peak(people * person_ms / 1000)


def _people_per_node(report: Report) -> float:
    """Return how many people a node serves at the costs of the largest measured clusters."""
    page_ms = _page_ms(report, PAGE_NODES)
    return USABLE / _at_peak((WRITES * _like_ms(report, CLUSTERS[-1]) + PAGES * page_ms) / 1000)


def _nodes(report: Report, people: int) -> int:
    return ceil(people / _people_per_node(report))


def _rounded(value: float) -> str:
    return f"{float(f'{value:.2g}'):,g}"


def _with_prefix(value: float, unit: str) -> str:
    power = min(5, (len(str(int(value))) - 1) // 3)
    return f"{_rounded(value / 1000**power)} {('', 'K', 'M', 'G', 'T', 'P')[power]}{unit}"


def _table(counts: tuple[int, ...], rows: Mapping[str, Iterable[str]]) -> str:
    """Return a table with a column for each number of people. Traffic and growth precede `rows`."""
    rows = {
        "people a day": (f"{people:,}" for people in counts),
        "---": ("---" for _ in counts),
        "pictures sent at the peak": (
            _with_prefix(_at_peak(people * PICTURES * PICTURE_BYTES * 8), "bit/s") for people in counts
        ),
        "new photos a year": (_with_prefix(people * PHOTOS * PHOTO_BYTES * 365, "B") for people in counts),
        "new rows a year": (_with_prefix(people * ROWS_BYTES * 365, "B") for people in counts),
        **rows,
    }
    return "\n".join(f"| {what} | {' | '.join(cells)} |" for what, cells in rows.items())


def _machines(report: Report) -> str:
    nodes = _nodes(report, 1_000_000)
    clusters = "a [cluster](capacity.md) of" if nodes <= NODES_MAX else "[separate sites](capacity.md) with"
    choices = {
        100: "1 core, 2 GB of memory",
        10_000: "2 cores, 4 GB, an SSD",
        1_000_000: f"{clusters} {nodes} nodes or more",
    }
    rows = {
        "pages a second at the peak": (_rounded(_at_peak(people * PAGES)) for people in choices),
        "busy cores at the peak": (_rounded(_busy_cores(report, people)) for people in choices),
        "**choose**": (f"**{choice}**" for choice in choices.values()),
    }
    return _table(tuple(choices), rows)


def _clusters(report: Report) -> str:
    counts = tuple(millions * 1_000_000 for millions in (1, 10, 50, 500))
    rows = {
        "nodes, at least": (f"{_nodes(report, people):,}" for people in counts),
        "clusters": (f"{ceil(_nodes(report, people) / NODES_MAX):,}" for people in counts),
    }
    millions = NODES_MAX * _people_per_node(report) / 1e6
    limit = f"The {NODES_MAX} nodes of one cluster serve at most {millions:.1f} million people."
    return f"{_table(counts, rows)}\n\n{limit}"


def _more_writes(report: Report, kind: str, name: str) -> str:
    runs = "write-scaling", "against"  # both measure these rates, and the lower one counts
    rates = {
        nodes: min(report.value(run, f"{nodes} nodes: {kind}", "one node of this version") for run in runs)
        for nodes in CLUSTERS
    }
    if nodes := break_even(rates):
        return f"A cluster accepts more {name} than one machine from about {nodes} nodes on."
    return f"Up to {CLUSTERS[-1]} nodes accept no more {name} than one machine."


def passages(report: Report) -> dict[str, str]:
    kinds = {"likes": "likes", "mixed writes": "mixed writes with photos"}
    return {
        "more-writes": "\n".join(_more_writes(report, kind, name) for kind, name in kinds.items()),
        "machines": _machines(report),
        "clusters": _clusters(report),
    }


if __name__ == "__main__":
    print(*passages(Report.read(PUBLISHED)).values(), sep="\n\n")
