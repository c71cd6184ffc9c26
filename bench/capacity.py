"""Calculates the sizes in the guide, the capacity page and the plan for cells from the published results.

`python -m bench.capacity` prints them, and `make figures` writes them into the docs.
"""

from collections.abc import Iterable, Mapping
from itertools import pairwise
from math import ceil
from typing import Final, Literal, get_args

from bench import cells
from bench.results import PUBLISHED, Report

Load = Literal["likes", "mixed writes", "first home pages"]

CLUSTERS: Final = (3, 6, 12, 24)  # the numbers of nodes that are measured, besides one; more are extrapolated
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


def _measured_per_s(report: Report, load: Load, nodes: int) -> float:
    """Return the rate of a whole cluster of a measured size, in which each node has one core."""
    name = f"{nodes} {'nodes' if nodes > 1 else 'node'}: {load} a second"
    return report.value("write-scaling", name)


def per_s(report: Report, load: Load, nodes: int) -> float:
    """Return the rate of a whole cluster. Beyond the largest measured one, each node keeps its rate there."""
    measured_nodes = min(nodes, CLUSTERS[-1])
    return _measured_per_s(report, load, measured_nodes) * nodes / measured_nodes


def _cost_ms(report: Report, load: Load, nodes: int) -> float:
    """Return the time of all nodes together for one request."""
    return nodes * 1000 / per_s(report, load, nodes)


def _photo_ms(report: Report) -> float:
    return report.value("photograph", "CPU time")


def _at_peak(per_day: float) -> float:
    """Return the rate per second."""
    return per_day * PEAK / DAY_S


def _person_ms(report: Report, nodes: int) -> float:
    """Return the time for a person's writes and pages of one day."""
    return WRITES * _cost_ms(report, "likes", nodes) + PAGES * _cost_ms(report, "first home pages", nodes)


def _busy_cores(report: Report, people: int) -> float:
    """Return the load of a single node with its photo workers."""
    person_ms = (
        _person_ms(report, 1)
        + PICTURES * report.value("serve-media", "a variant", "CPU time")
        + PHOTOS * _photo_ms(report)
    )
    return _at_peak(people * person_ms / 1000)


def _people(report: Report, nodes: int) -> float:
    return nodes * USABLE / _at_peak(_person_ms(report, nodes) / 1000)


def _nodes(report: Report, people: int) -> int:
    """Return the nodes for so many people, at the costs of the largest measured cluster."""
    return ceil(people * CLUSTERS[-1] / _people(report, CLUSTERS[-1]))


def _marked(text: str, nodes: int) -> str:
    return f"{text} (extrapolated)" if nodes > CLUSTERS[-1] else text


def _rounded(value: float) -> str:
    return f"{float(f'{value:.2g}'):,.12g}"


def _with_prefix(value: float, unit: str) -> str:
    power = min(5, (len(str(int(value))) - 1) // 3)
    return f"{_rounded(value / 1000**power)} {('', 'K', 'M', 'G', 'T', 'P')[power]}{unit}"


def _markdown(rows: Iterable[Iterable[str]]) -> str:
    head, *body = (list(row) for row in rows)
    return "\n".join(f"| {' | '.join(row)} |" for row in (head, ["---"] * len(head), *body))


def _table(counts: tuple[int, ...], rows: Mapping[str, Iterable[str]]) -> str:
    """Return a table with a column for each number of people. Traffic and growth precede `rows`."""
    rows = {
        "people a day": (f"{people:,}" for people in counts),
        "pictures sent at the peak": (
            _with_prefix(_at_peak(people * PICTURES * PICTURE_BYTES * 8), "bit/s") for people in counts
        ),
        "new photos a year": (_with_prefix(people * PHOTOS * PHOTO_BYTES * 365, "B") for people in counts),
        "new rows a year": (_with_prefix(people * ROWS_BYTES * 365, "B") for people in counts),
        **rows,
    }
    return _markdown((what, *values) for what, values in rows.items())


def _machines(report: Report) -> str:
    nodes = _nodes(report, 1_000_000)
    clusters = "a [cluster](capacity.md) of" if nodes <= NODES_MAX else "[separate sites](capacity.md) with"
    choices = {
        100: "1 core, 2 GB of memory",
        10_000: "2 cores, 4 GB, an SSD",
        1_000_000: _marked(f"{clusters} {nodes} nodes or more", nodes),
    }
    rows = {
        "pages a second at the peak": (_rounded(_at_peak(people * PAGES)) for people in choices),
        "busy cores at the peak": (_rounded(_busy_cores(report, people)) for people in choices),
        "**choose**": (f"**{choice}**" for choice in choices.values()),
    }
    return _table(tuple(choices), rows)


def _rates(report: Report) -> str:
    loads = get_args(Load)
    rows = [["nodes", *(f"{load} a second" for load in loads), "people a day"]]
    for nodes in sorted({1, *CLUSTERS, cells.CELL_NODES, NODES_MAX}):
        values = *(per_s(report, load, nodes) for load in loads), _people(report, nodes)
        rows.append([_marked(str(nodes), nodes), *map(_rounded, values)])
    return _markdown(rows)


def _clusters(report: Report) -> str:
    sizes = {people: _nodes(report, people) for people in (1_000_000, 10_000_000, 50_000_000)}
    rows = {
        "nodes, at least": (_marked(f"{nodes:,}", nodes) for nodes in sizes.values()),
        "separate sites": (_marked(f"{ceil(nodes / NODES_MAX):,}", nodes) for nodes in sizes.values()),
    }
    return _table(tuple(sizes), rows)


def _figure(figure: cells.Figure) -> tuple[str, str]:
    what, value, unit = figure
    if unit == "B/s":
        return what, _with_prefix(value, unit)
    return what, f"{value:,}" if isinstance(value, int) else f"{_rounded(value)} {unit}".rstrip()


def _cells(report: Report) -> dict[str, str]:
    demand = cells.Demand(*(_at_peak(cells.PEOPLE * each) for each in (WRITES, PAGES, PHOTOS)))
    costs = cells.Costs(
        like_ms=_cost_ms(report, "likes", cells.CELL_NODES),
        page_ms=_cost_ms(report, "first home pages", cells.CELL_NODES),
        lone_like_ms=_cost_ms(report, "likes", 1),
        photo_ms=_photo_ms(report),
        usable_ms=USABLE * 1000,
    )
    return {
        name: _markdown([("at the peak", "extrapolated"), *map(_figure, figures)])
        for name, figures in cells.figures(demand, costs).items()
    }


def _more_writes(report: Report, load: Load, name: str) -> str:
    """Use the ratios of alternating rounds, because the machine's speed changes between the sizes."""
    rates = {
        nodes: report.value("write-scaling", f"{nodes} nodes: {load} a second", "relative")
        for nodes in CLUSTERS
    }
    if nodes := break_even(rates):
        return f"A cluster accepts more {name} than one machine from about {nodes} nodes on."
    return f"Up to {CLUSTERS[-1]} nodes accept no more {name} than one machine."


def _import(report: Report) -> str:
    row = report.find("folder-import", "time for")
    machine = ", ".join((row.machine or report.machine).split(", ")[:3])
    return (
        f"[Importing folders](../users/folders.md) with 100,000 photos of 12 megapixels takes about "
        f"{row.value:.0f} hours on a virtual machine: {machine}.\n"
        "That is extrapolated from a short import. [Raise the daily limit first](capacity.md#100000-photos)."
    )


def _archive(report: Report) -> str:
    steps = "a start", "checking all", "a first backup", "an unchanged backup", "a restore", "replacing"
    rows = (report.find("many-files", step) for step in steps)
    return "\n".join(
        ["| step | time |", "|---|---|", *(f"| {row.what} | {row.value_text} |" for row in rows)]
    )


def passages(report: Report) -> dict[str, str]:
    names: dict[Load, str] = {"likes": "likes", "mixed writes": "mixed writes with photos"}
    return {
        "more-writes": "\n".join(_more_writes(report, load, name) for load, name in names.items()),
        "machines": _machines(report),
        "import": _import(report),
        "archive": _archive(report),
        "rates": _rates(report),
        "clusters": _clusters(report),
        **_cells(report),
    }


if __name__ == "__main__":
    print(*passages(Report.read(PUBLISHED)).values(), sep="\n\n")
