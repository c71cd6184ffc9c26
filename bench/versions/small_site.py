"""Measures what a site with 40 members costs: its start, idle nodes, and the loss of one of six nodes."""

from collections.abc import Iterator

from bench.registry import Run
from bench.results import Row
from bench.versions import clusters, starts
from bench.versions.checkouts import open_versions


def measure(run: Run) -> Iterator[Row]:
    with open_versions(run) as versions:
        for measure_part in (starts.start, starts.idle, clusters.three_nodes, clusters.six_nodes):
            yield from measure_part(versions)
