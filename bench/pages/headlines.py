"""The ten figures that matter most to an operator, and those of the README."""

from typing import Final, NamedTuple

from msgspec.structs import replace

from bench import chart
from bench.pages.all_results import table
from bench.results import Report, Row


class Headline(NamedTuple):
    what: str
    source: tuple[str, ...]  # for `Report.find`
    compared_with: str = ""


FEED: Final = Headline(
    "feed pages per second on one core, as JSON",
    ("feed-http", "relative to the same API"),
    "the same API on nginx, Redis and PostgreSQL",
)
PHOTO: Final = Headline("a photo of 12 megapixels, until a follower sees it", ("photograph", "a follower"))
START: Final = Headline(
    "start after a clean stop, with a million posts and a simulated 2 GiB of memory", ("small-box", "start")
)
MEMORY: Final = Headline("memory after a start with 200,000 posts", ("cold-start", "memory"))
KILLED: Final = Headline("pause of writes when one of three nodes is killed, p99", ("replication", "killed"))
TEN: Final = (
    FEED,
    Headline("feed pages per second with two processes", ("http-processes", "with gzip for h2load, HTTP/2"),
             "one process; h2load reads one user's feed with gzip, on the same two cores"),
    Headline("likes per CPU second", ("write-http", "likes"), "the same API on Redis and PostgreSQL"),
    Headline("feed pages per second in the web app", ("feed-page", "compressed HTML"), "the feed as JSON"),
    PHOTO,
    START,
    Headline("Explore with a million posts, p99", ("small-box", "xplore")),
    MEMORY,
    Headline("feed pages per second under overload, on new connections", ("overload", "new connections"),
             "the highest rate without overload"),
    KILLED,
)  # fmt: skip
OF_README: Final = (
    Headline("CPU time of a member's first visit of the home page", ("first-visits", "1 node, home page")),
    Headline("… on six nodes with distributed rows, in total", ("first-visits", "6 nodes, home page")),
    Headline(
        "CPU time of the home page, repeated by 256 readers", ("feed-page", "compressed HTML", "CPU time")
    ),
    Headline(
        "repeated feed pages as JSON over HTTP/2 with TLS, on one core", ("feed-http", "pages per second")
    ),
    FEED._replace(what=f"… relative to {FEED.compared_with}"),
    PHOTO,
    START,
    MEMORY,
    Headline("… after a mixed load; both without photo workers", ("mixed-load", "memory")),
    KILLED,
    Headline("… when it freezes", ("replication", "frozen")),
)


def _row(report: Report, headline: Headline) -> Row:
    return replace(report.find(*headline.source), what=headline.what, details=headline.compared_with, note="")


def draw(report: Report) -> str:
    return chart.draw(replace(report, rows=[_row(report, headline) for headline in TEN]))


def passages(report: Report) -> dict[str, str]:
    lines = [f"| {headline.what} | {_row(report, headline).value_text} |" for headline in OF_README]
    return {
        "machine": f"These figures are from one virtual machine: {report.machine}.",
        "ten": table((_row(report, headline) for headline in TEN), "compared with"),
        "readme": "\n".join(["| what | result |", "|---|---|", *lines]),
    }
