"""Compares the home page of the web app, which is rendered on the server, with the same ten posts as JSON.

The node has one core. Requests have the session's cookie, as those of a browser. Compressed pages are
measured too, and the home timeline for apps.
"""

import statistics
from typing import Final, NamedTuple

from bench.cases.feed_http import CONNECTIONS, READERS
from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.content import bench_data
from bench.machine import SERVER_CORE
from bench.measure import cpu_seconds
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import single_node

POSTS: Final = 10  # the default page size of both
WARM_UP_S: Final = 2.5
SHARE: Final = "feed page as HTML: rate relative to the JSON feed"
COMPRESSED: Final = "feed page as HTML, compressed: rate relative to the JSON feed"
TIMELINE: Final = "home timeline for apps: CPU time relative to the JSON feed"


class Round(NamedTuple):
    rate: float  # responses per second
    size: float  # of a response, in bytes
    cpu_us: float  # CPU time of the node per response


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    data = bench_data.node_folder(run)
    rounds, seconds = run.size((5, 3.0), quick=(2, 1.5))
    with single_node.running(data, SERVER_CORE) as node:
        tokens = single_node.tokens(data, manifest.members[:READERS])

        def rate(path: str, headers: dict[str, str]) -> Round:
            requests = [
                request("GET", path, [(name, value.format(token)) for name, value in headers.items()])
                for token in tokens
            ]
            before = cpu_seconds([node.pid])
            result = run_load(Load(node.port, requests, CONNECTIONS, seconds)).require()
            cpu_us = (cpu_seconds([node.pid]) - before) / result.answers * 1e6
            return Round(result.rate, result.body_bytes, cpu_us)

        signed = {"authorization": "Bearer {}"}
        paths = ("/v1/feed?limit=20", "/api/v1/timelines/home?limit=20")
        for path in paths:  # the first two pages of each reader take longer
            requests = [request("GET", path, [("authorization", f"Bearer {token}")]) for token in tokens]
            run_load(Load(node.port, requests, CONNECTIONS, run.size(WARM_UP_S, quick=WARM_UP_S))).require()
        costs = [[rate(path, signed).cpu_us for path in paths] for _ in range(rounds)]
        ratio = statistics.median(timeline / feed for feed, timeline in costs)
        details = f"{costs[-1][1]:,.0f} µs for 20 statuses, {costs[-1][0]:,.0f} µs for 20 posts"
        timeline_row = Row(run.benchmark, TIMELINE, "×", ratio, at_most(1.5), details)

        cookie = {"cookie": "heliograph-session={}~"}
        variants = (
            ("/v1/feed", {"authorization": "Bearer {}"}),
            ("/", cookie),
            ("/", {**cookie, "accept-encoding": "gzip"}),
        )
        results = [[rate(*variant) for variant in variants] for _ in range(rounds)]
    return [timeline_row, _row(run, SHARE, results, 1), _row(run, COMPRESSED, results, 2)]


def _row(run: Run, what: str, results: list[list[Round]], column: int) -> Row:
    share = statistics.median(pair[column].rate / pair[0].rate for pair in results)
    page, json = (_describe([pair[which] for pair in results]) for which in (column, 0))
    return Row(run.benchmark, what, "%", share * 100, at_least(50), f"{page}; JSON {json}")


def _describe(rounds: list[Round]) -> str:
    rate, size, cpu_us = (statistics.median(column) for column in zip(*rounds, strict=True))
    return f"{rate:,.0f}/s, {size:,.0f} bytes, {cpu_us:,.0f} µs of CPU"
