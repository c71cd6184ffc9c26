"""Compares this version with that of another checkout. The parts are in `bench/versions`."""

from collections.abc import Callable
from typing import Final

import msgspec

from bench.cases.writes import scaling
from bench.registry import AGAINST_PARTS, Run
from bench.results import Row
from bench.versions import clusters, commands, requests, starts
from bench.versions.pair import Pair, open_pair

OTHER_PARTS: Final[dict[str, Callable[[Pair], list[Row]]]] = {
    "mixed": requests.mixed,
    "create-posts": commands.create_posts,
    "start": starts.start,
    "idle": starts.idle,
    "three-nodes": clusters.three_nodes,
    "six-nodes": clusters.six_nodes,
    "import": commands.feeds_during_import,
    "write-scaling": lambda pair: scaling.measure(pair.run),
}


def measure(run: Run) -> list[Row]:
    parts = run.parts or AGAINST_PARTS
    with open_pair(run) as pair:
        names = [part for part in requests.PARTS if part in parts]
        rows = list(zip(names, requests.on_one_core(pair, names), strict=True))
        for part, measure_part in OTHER_PARTS.items():
            if part in parts:
                rows += [(part, row) for row in measure_part(pair)]
    return [msgspec.structs.replace(row, part=part) for part, row in rows]
