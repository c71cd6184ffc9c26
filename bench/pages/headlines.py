"""The ten figures that matter most to an operator, and those of the README."""

from typing import Final, NamedTuple

from msgspec.structs import replace

from bench import chart
from bench.pages.all_results import machines, result_text, table
from bench.results import Goal, Report, Row


class Headline(NamedTuple):
    what: str
    source: tuple[str, ...]  # for `Report.find`
    compared_with: str = ""
    is_cost_ratio: bool = False  # shown as its inverse, so that a higher ratio is always better


# Comparable figures have one unit: a result's unit → the one that is shown, and the factor.
UNITS: Final = {"s": ("ms", 1000.0), "%": ("×", 0.01)}
VERSION_1_1: Final = "37b35c35"
MEMORY: Final = Headline("memory after a start with 200,000 posts", ("cold-start", "memory"))
KILLED: Final = Headline("pause of writes when one of three nodes is killed, p99", ("replication", "killed"))
TEN: Final = (
    Headline("first visits of the home page per CPU second", ("against", "1 node, home page"), "version 1.1",
             is_cost_ratio=True),
    Headline("… on six nodes with distributed rows", ("against", "6 nodes, home page"),
             "version 1.1 on six nodes", is_cost_ratio=True),
    Headline("repeated feed pages per second on one core, as JSON", ("feed-http", "relative to the same API"),
             "the same API on nginx, Redis and PostgreSQL"),
    Headline("repeated feed pages per second with two processes",
             ("http-processes", "with gzip for h2load, HTTP/2"),
             "one process; h2load reads one user's feed with gzip, on the same two cores"),
    Headline("repeated home pages per second", ("feed-page", "compressed HTML"), "the feed as JSON"),
    Headline("repeated feed pages per second under overload, on new connections",
             ("overload", "new connections"), "the highest rate without overload"),
    Headline("likes per CPU second", ("write-http", "likes"), "the same API on Redis and PostgreSQL"),
    Headline("Explore with a million posts, p99", ("small-box", "xplore")),
    KILLED,
    MEMORY,
)  # fmt: skip
OF_README: Final = (
    Headline("**first visit** of the home page: CPU time", ("first-visits", "1 node, home page")),
    Headline("… on six nodes with distributed rows, in total", ("first-visits", "6 nodes, home page")),
    Headline("**first visit** of the feed as JSON: CPU time", ("first-visits", "1 node, feed")),
    Headline("**repeated request** of the home page: CPU time",
             ("first-visits", "1 node, home page", "repeated")),
    Headline("… by 256 readers in turn, on a site ten times as large",
             ("feed-page", "compressed HTML", "CPU time")),
    Headline("**repeated request** of the feed as JSON: CPU time",
             ("first-visits", "1 node, feed", "repeated")),
    Headline("a photo of 12 megapixels, until a follower sees it", ("photograph", "a follower")),
    Headline("start after a clean stop, with a million posts and a simulated 2 GiB of memory",
             ("small-box", "start")),
    KILLED,
    Headline("… when it freezes", ("replication", "frozen")),
    MEMORY,
    Headline("… after a mixed load; both without photo workers", ("mixed-load", "memory")),
)  # fmt: skip


def headline_row(report: Report, headline: Headline) -> Row:
    """Return the result and its goal in the unit that is shown."""
    rows = [row for row in report.rows if not row.part or (row.against or report.against) == VERSION_1_1]
    report = replace(report, rows=rows)
    row = report.find(*headline.source)
    unit, factor = UNITS.get(row.unit, (row.unit, 1.0))

    def convert(value: float) -> float:
        return 1 / value if headline.is_cost_ratio else value * factor

    goal = row.goal and Goal(convert(row.goal.value), at_most=row.goal.at_most != headline.is_cost_ratio)
    value = convert(report.value(*headline.source))
    return Row(row.benchmark, headline.what, unit, value, goal, headline.compared_with, machine=row.machine)


def draw(report: Report) -> str:
    return chart.draw(replace(report, rows=[headline_row(report, headline) for headline in TEN]))


def passages(report: Report) -> dict[str, str]:
    rows = (headline_row(report, headline) for headline in OF_README)
    lines = [f"| {row.what} | {result_text(row)} |" for row in rows]
    return {
        "machine": machines(report),
        "ten": table((headline_row(report, headline) for headline in TEN), "compared with"),
        "readme": "\n".join(["| what | result |", "|---|---|", *lines]),
    }
