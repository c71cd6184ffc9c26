"""Compares the home page of the web app, which is rendered on the server, with the same ten posts as JSON.

The node has one core, and speaks HTTP/2 with TLS. Requests have the session's cookie, as those of a browser.
Compressed pages are measured too, and the home timeline for apps.
"""

import statistics
from typing import Final

from bench.cases.feed_http import CONNECTIONS, READERS, browser_requests, signed_requests, warm_up
from bench.clients.load import Load, LoadResult
from bench.clients.load import run as run_load
from bench.comparison import describe, finish_start
from bench.content import bench_data
from bench.machine import SERVER_CORE
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import single_node
from bench.servers.certificate import tls_flags, write_certificate

POSTS: Final = 10  # the default page size of both
SHARE: Final = "feed page as HTML, HTTP/2 with TLS: rate relative to the JSON feed"
COMPRESSED: Final = "feed page as compressed HTML, HTTP/2 with TLS: rate relative to the JSON feed"
TIMELINE: Final = "home timeline for apps, HTTP/2 with TLS: CPU time relative to the JSON feed"


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    data = bench_data.node_folder(run)
    rounds, seconds = run.size((5, 3.0), quick=(2, 1.5), tiny=(1, 0.1))
    with single_node.running(data, SERVER_CORE, tls_flags(write_certificate(run.folder))) as node:
        tokens = single_node.tokens(data, manifest.members[: run.size(READERS, quick=READERS)])
        finish_start(run, node.pid)

        def alternate(*kinds: list[bytes]) -> list[list[LoadResult]]:
            for requests in kinds:
                warm_up(node.port, requests)
            loads = [
                Load(node.port, sent, CONNECTIONS, seconds, protocol="h2", pids=[node.pid]) for sent in kinds
            ]
            return [[run_load(load).require() for load in loads] for _ in range(rounds)]

        paths = ("/v1/feed?limit=20", "/api/v1/timelines/home?limit=20")
        costs = alternate(*(signed_requests(path, tokens) for path in paths))
        ratio = statistics.median(timeline.cpu_us / feed.cpu_us for feed, timeline in costs)
        details = f"{costs[-1][1].cpu_us:,.0f} µs for 20 statuses, {costs[-1][0].cpu_us:,.0f} µs for 20 posts"
        timeline_row = Row(run.benchmark, TIMELINE, "×", ratio, at_most(1.5), details)
        results = alternate(
            signed_requests("/v1/feed", tokens),
            browser_requests("/", tokens, "h2"),
            browser_requests("/", tokens, "h2", ("accept-encoding", "gzip")),
        )
    cpu_ms = statistics.median(compressed.cpu_us for *_, compressed in results) / 1000
    cost_row = Row(run.benchmark, "… CPU time", "ms", cpu_ms, details=f"{len(tokens)} readers in turn")
    return [timeline_row, _row(run, SHARE, results, 1), _row(run, COMPRESSED, results, 2), cost_row]


def _row(run: Run, what: str, results: list[list[LoadResult]], column: int) -> Row:
    share = statistics.median(pair[column].rate / pair[0].rate for pair in results)
    page, json = (_describe([pair[which] for pair in results]) for which in (column, 0))
    return Row(run.benchmark, what, "%", share * 100, at_least(50), f"{page}; JSON {json}")


def _describe(rounds: list[LoadResult]) -> str:
    return f"{describe(rounds)}, {statistics.median(result.body_bytes for result in rounds):,.0f} bytes"
