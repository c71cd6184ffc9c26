"""First visits of two versions, on one node and on six. The other version generates the data of both."""

from collections.abc import Iterator
from typing import Final

from bench.cases.visits.first_visits import NODES, data_set, site_name
from bench.cases.visits.kept_site import KeptSite
from bench.cases.visits.turns import Costs, Plan, measure_sites
from bench.registry import OTHER, Run
from bench.results import Row, at_most, with_unit
from bench.versions.checkouts import Versions

GOAL: Final = at_most(1)


def first_visits(versions: Versions) -> Iterator[Row]:
    run, data = versions.run, data_set(versions.run)
    for node_count in (1,) if run.tiny else (1, NODES):
        sites = [
            KeptSite(tree, data.with_name(f"{data.name}-{version}-on-{node_count}"), data, node_count)
            for version, tree in zip(("other", "this"), versions.trees, strict=True)
        ]
        yield from ratio_rows(run, node_count, *measure_sites(sites, Plan.of(run, node_count)))


def ratio_rows(run: Run, node_count: int, other: Costs, this: Costs) -> Iterator[Row]:
    for (page, kind), ours in this.items():
        theirs = other[page, kind]
        first = f"{site_name(node_count)}, {page.name}: CPU time of a first visit"
        what = {"first": first, "repeated": "… repeated", "crowd": f"{first} among many at once"}[kind]
        details = f"{with_unit(ours.cpu_ms, 'ms')}; {OTHER}: {with_unit(theirs.cpu_ms, 'ms')}"
        yield Row(run.benchmark, what, "×", ours.relative_to(theirs), GOAL, details)
