"""Compares this version with that of another checkout. The parts are in `bench/versions`."""

from collections.abc import Callable, Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from bench.cases.writes import scaling
from bench.registry import AGAINST_PARTS, Run
from bench.results import Row
from bench.versions import clusters, commands, requests, starts, upgrade, uploads, visits
from bench.versions.checkouts import Versions, open_versions

OTHER_PARTS: Final[dict[str, Callable[[Versions], Iterable[Row]]]] = {
    "mixed": requests.mixed,
    "create-posts": commands.create_posts,
    "upload": uploads.uploads,
    "start": starts.start,
    "idle": starts.idle,
    "three-nodes": clusters.three_nodes,
    "six-nodes": clusters.six_nodes,
    "import": commands.feeds_during_import,
    "write-scaling": lambda versions: scaling.measure(versions.run),
    "first-visits": visits.first_visits,
    "upgrade": upgrade.upgrade,
}


def measure(run: Run) -> Iterator[Row]:
    """Yield the rows part by part, so that a failure keeps those of the earlier parts."""
    parts = run.parts or AGAINST_PARTS
    with open_versions(run) as versions:
        names = [part for part in requests.PARTS if part in parts]
        for part, row in zip(names, requests.on_one_core(versions, names), strict=True):
            yield replace(row, part=part)
        for part, measure_part in OTHER_PARTS.items():
            if part in parts:
                yield from (replace(row, part=part) for row in measure_part(versions))
