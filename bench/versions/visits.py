"""First visits of two versions, on one node and on six. The other version generates the data of both."""

from collections.abc import Iterator
from typing import Final

from bench.cases.visits.first_visits import NODES, data_set, describe, site_name
from bench.cases.visits.kept_site import KeptSite
from bench.cases.visits.turns import Costs, Kind, Plan, measure_sites
from bench.cases.visits.visitors import EXPLORE, FEED, HOME, NOTIFICATIONS, SEARCH, TIMELINE, Page
from bench.registry import Run
from bench.results import Row, at_most, with_unit
from bench.versions.pair import OTHER, Pair

# The CPU time of a first visit relative to commit 37b35c35, on one node and on six. All others have 1.
GOALS: Final = {
    HOME: (0.6, 0.25),
    FEED: (1.0, 0.4),
    TIMELINE: (1.0, 0.4),
    NOTIFICATIONS: (0.6, 0.2),
    EXPLORE: (0.25, 0.15),
    SEARCH: (0.5, 0.4),
}
KIND_NAMES: Final[dict[Kind, str]] = {
    "first": "a first visit",
    "repeated": "a repeated request",
    "crowd": "a first visit among many at once",
}


def first_visits(pair: Pair) -> Iterator[Row]:
    run, data = pair.run, data_set(pair.run)
    for node_count in (1,) if run.tiny else (1, NODES):
        sites = [
            KeptSite(tree, data.with_name(f"{data.name}-{version}-on-{node_count}"), data, node_count)
            for version, tree in zip(("other", "this"), pair.trees, strict=True)
        ]
        yield from ratio_rows(run, node_count, *measure_sites(sites, Plan.of(run, node_count)))


def ratio_rows(run: Run, node_count: int, other: Costs, this: Costs) -> Iterator[Row]:
    for (page, kind), ours in this.items():
        theirs = other[page, kind]
        what = f"{site_name(node_count)}, {page.name}: CPU time of {KIND_NAMES[kind]}, relative to {OTHER}"
        details = f"; {OTHER}: ".join(
            f"{with_unit(cost.cpu_ms, 'ms')}, "
            + (f"{with_unit(cost.rate, '/s')}, " if kind == "crowd" else "")
            + describe(cost, node_count)
            for cost in (ours, theirs)
        )
        goal = at_most(_goal(page, kind, node_count))
        yield Row(run.benchmark, what, "×", ours.relative_to(theirs), goal, details)


def _goal(page: Page, kind: Kind, node_count: int) -> float:
    return GOALS[page][node_count > 1] if kind == "first" and page in GOALS else 1.0
