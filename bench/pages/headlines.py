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


# Comparable figures have one unit: a result's unit → the one that is shown, and the factor.
UNITS: Final = {"s": ("ms", 1000.0), "%": ("×", 0.01)}
MEMORY: Final = Headline("memory after a start with 200,000 posts", ("cold-start", "memory"))
KILLED: Final = Headline("pause of writes when one of three nodes is killed, p99", ("replication", "killed"))
TEN: Final = (
    Headline("CPU time of a member's first home page on a site after ten years", ("old-site", "reader, home"),
             "the same page on a site with 2,000 members. **This can differ by half between runs.**"),
    Headline("the slowest feed pages (p99) during an import of folders", ("folder-import", "feed page"),
             "those before the import"),
    Headline("repeated feed pages per second on one core, as JSON", ("feed-http", "relative to the same API"),
             "the same API on nginx, Redis and PostgreSQL"),
    Headline("repeated feed pages per second with two processes",
             ("http-processes", "with gzip for h2load, HTTP/2"),
             "one process. The client shares the two cores, which limits the gain"),
    Headline("repeated home pages per second", ("feed-page", "compressed HTML"), "the feed as JSON"),
    Headline("repeated feed pages per second under overload, on new connections",
             ("overload", "new connections"),
             "the highest rate without overload. The client shares the cores"),
    Headline("likes per CPU second", ("write-http", "likes"),
             "the same API on Redis and PostgreSQL, both over plain HTTP/1.1"),
    Headline("Explore with a million posts and a simulated 2 GiB of memory, p99", ("small-box", "xplore")),
    KILLED,
    MEMORY,
)  # fmt: skip
OF_README: Final = (
    Headline("**first visit** of the home page: CPU time", ("first-visits", "1 node, home page")),
    Headline("… on six nodes with distributed rows, in total", ("first-visits", "6 nodes, home page")),
    Headline("**first visit** of the feed as JSON: CPU time", ("first-visits", "1 node, feed")),
    Headline("**repeated request** of the home page: CPU time",
             ("first-visits", "1 node, home page", "repeated")),
    Headline("… by 256 readers in turn, on a site ten times as large; depends most on the processor",
             ("feed-page", "compressed HTML", "CPU time")),
    Headline("**repeated request** of the feed as JSON: CPU time",
             ("first-visits", "1 node, feed", "repeated")),
    Headline("**a school's site after ten years**: CPU time of a first home page, relative to one with 2,000 "
             "members in the same run; varies by half", ("old-site", "reader, home")),
    Headline("… of a library with 50,000 photos, relative to the same page",
             ("old-site", "photographer, library")),
    Headline("a photo of 12 megapixels, until a follower sees it", ("photograph", "a follower")),
    Headline("an import of 100,000 such photos, extrapolated from 150; varies by a third",
             ("folder-import", "time for")),
    Headline("start of an empty node; varies twofold between runs", ("small-site", "start")),
    Headline("… with 200,000 posts, and nothing in the page cache", ("cold-start", "until the node accepts")),
    KILLED,
    Headline("… when it freezes", ("replication", "frozen")),
    MEMORY,
    Headline("… after a mixed load; both without photo workers", ("mixed-load", "memory")),
)  # fmt: skip


def headline_row(report: Report, headline: Headline) -> Row:
    """Return the result and its goal in the unit that is shown."""
    row = report.find(*headline.source)
    unit, factor = UNITS.get(row.unit, (row.unit, 1.0))
    goal = row.goal and Goal(row.goal.value * factor, at_most=row.goal.at_most)
    value = report.value(*headline.source) * factor
    return Row(row.benchmark, headline.what, unit, value, goal, headline.compared_with, machine=row.machine)


def draw(report: Report) -> str:
    return chart.draw(replace(report, rows=[headline_row(report, headline) for headline in TEN]))


def passages(report: Report) -> dict[str, str]:
    rows = [headline_row(report, headline) for headline in OF_README]
    ten = [headline_row(report, headline) for headline in TEN]
    lines = [f"| {row.what} | {result_text(row)} |" for row in rows]
    return {
        "machine": machines(replace(report, rows=ten)),
        "ten": table(ten, "compared with"),
        "readme": "\n".join(
            ["| what | result |", "|---|---|", *lines, "", machines(replace(report, rows=rows))]
        ),
    }
