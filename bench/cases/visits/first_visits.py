"""Measures thirteen pages for members who come for the first time: on one node, on six nodes with distributed
rows, and with ten times the data."""

import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from bench.cases.visits import kept_data
from bench.cases.visits.kept_site import KeptSite
from bench.cases.visits.turns import Cost, Costs, Plan, measure_sites
from bench.cases.visits.visitors import HOME, PAGES
from bench.content.bench_data import FULL, TINY, Scale
from bench.measure import percentile
from bench.registry import Run
from bench.results import Row, at_most, with_unit
from bench.servers.cli_node import ROOT

SCALE: Final = Scale(2000)
TINY_SCALE: Final = replace(TINY, users=40)
NODES: Final = 6
TINY_NODES: Final = 4  # the fewest of which one lacks a partition
GROWTH_GOAL: Final = at_most(1.5)


def folder_of(run: Run) -> Path:
    return run.folder / ("first-visits-tiny" if run.tiny else "first-visits")


def data_set(run: Run) -> Path:
    """Return the data for this run, after generating them if its folder lacks them. In a comparison, the
    other version generates them, so that both can open them."""
    if run.against is None:
        scale = TINY_SCALE if run.tiny else SCALE
        return kept_data.generate(folder_of(run) / f"{scale.users}-users", scale)
    name = "against-" + hashlib.sha256(bytes(run.against)).hexdigest()[:12]
    return kept_data.generate_with(run.against, folder_of(run) / name, tiny=run.tiny)


def kept_site(folder: Path, scale: Scale, node_count: int = 1) -> KeptSite:
    """Return a site of this version, after generating its data if `folder` lacks them."""
    data = kept_data.generate(folder / f"{scale.users}-users", scale)
    return KeptSite(ROOT, folder / f"{data.name}-on-{node_count}", data, node_count)


def measure(run: Run) -> Iterator[Row]:
    folder, scale = folder_of(run), TINY_SCALE if run.tiny else SCALE
    for node_count in (1, TINY_NODES if run.tiny else NODES):
        plan = Plan.of(run, node_count)
        [costs] = measure_sites([kept_site(folder, scale, node_count)], plan)
        yield from cost_rows(run, node_count, costs, plan.crowd_clients)
    scales = run.size((SCALE, FULL), quick=(Scale(200), SCALE), tiny=(replace(TINY, users=30), scale))
    small, large = measure_sites([kept_site(folder, each) for each in scales], Plan.of(run), only_first=True)
    for page in PAGES:
        before, after = small[page, "first"], large[page, "first"]
        what = f"ten times the data, {page.name}: relative CPU time of a first visit"
        details = f"{_ms(after.cpu_ms)} with {scales[1].users:,} users, {_ms(before.cpu_ms)} with a tenth"
        yield Row(run.benchmark, what, "×", after.relative_to(before), GROWTH_GOAL, details)


def cost_rows(run: Run, node_count: int, costs: Costs, crowd_clients: int) -> Iterator[Row]:
    site = site_name(node_count)
    for page in PAGES:
        first, repeated = costs[page, "first"], costs[page, "repeated"]
        what = f"{site}, {page.name}: CPU time of a first visit"
        yield Row(run.benchmark, what, "ms", first.cpu_ms, details=describe(first, node_count))
        yield Row(run.benchmark, "… repeated", "ms", repeated.cpu_ms, details=describe(repeated, node_count))
    crowd = costs[HOME, "crowd"]
    what = f"{site}, {crowd_clients} clients at once: CPU time of a first visit of the home page"
    yield Row(run.benchmark, what, "ms", crowd.cpu_ms, details=describe(crowd, node_count))
    yield Row(run.benchmark, "… rate", "/s", crowd.rate)


def site_name(node_count: int) -> str:
    return "1 node" if node_count == 1 else f"{node_count} nodes"


def describe(cost: Cost, node_count: int) -> str:
    """Return the latencies, with the maximum where they are too few for a p99, and a cluster's rounds."""
    latencies = cost.latencies_ms
    tail = f"{'p99' if len(latencies) > 100 else 'at most'} {_ms(percentile(latencies, 99))}"
    rounds = f"; {cost.rounds:.1f} rounds of fetches" if node_count > 1 else ""
    return f"latency {_ms(percentile(latencies, 50))}, {tail}{rounds}"


def _ms(value: float) -> str:
    return with_unit(value, "ms")
