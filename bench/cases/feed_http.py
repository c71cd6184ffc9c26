"""Compares the feed over HTTP with a constant response, and with the same API on Redis and PostgreSQL.

The constant body has the size of an average page, and passes the same server, access tokens, limits and
metrics. Each side has one core. For the service on Redis and PostgreSQL, the web process and both databases
share it; the result with a second core for the databases is reported too. Both must return the same posts.
"""

import http.client
import statistics
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, Final

import msgspec

from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.content import bench_data
from bench.content.bench_data import Manifest
from bench.machine import CLIENT_CORE, SERVER_CORE
from bench.measure import cpu_seconds, with_children
from bench.registry import Run
from bench.results import Row, at_least, skipped
from bench.servers import baselines, single_node
from bench.servers.server_process import ServerProcess, run_server

READERS: Final = 256  # in turn, so that some pages are cached and some are not, as in production
CONNECTIONS: Final = 16
PAGE: Final = "/v1/feed?limit=20"
TIMEOUT_S: Final = 30.0
SHARE_OF_CONSTANT: Final = "feed over HTTP, one core: rate relative to a constant response"
RATIO_TO_DATABASES: Final = "feed over HTTP, one core: rate relative to the same API on Redis and PostgreSQL"
RATIO_GOAL: Final = at_least(3)


class Round(msgspec.Struct, frozen=True):
    rate: float  # responses per second
    p99_ms: float
    cpu_us: float  # CPU time per response, of all processes on the server side


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    data = bench_data.node_folder(run)
    rounds, seconds = run.size((5, 3.0), quick=(2, 1.5))
    with single_node.running(data, SERVER_CORE) as node:
        tokens = single_node.tokens(data, manifest.members[:READERS])
        size = int(run_load(_load(node.port, PAGE, tokens, seconds)).require().body_bytes)
    body = '{"posts":"' + "x" * (size - 12) + '"}'
    with ExitStack() as stack:
        node = stack.enter_context(single_node.running(data, SERVER_CORE, constant=body))
        pair, databases, reason = start_pair(stack, run, manifest)

        def node_cpu_s() -> float:
            return cpu_seconds([node.pid])

        def pair_cpu_s() -> float:
            return cpu_seconds(
                [pair.pid, *(pid for database in databases for pid in with_children(database.pid))]
            )

        measurements = [
            lambda: _round(_load(node.port, PAGE, tokens, seconds), node_cpu_s),
            lambda: _round(_load(node.port, "/bench/constant", tokens, seconds), node_cpu_s),
        ]
        if pair.port:
            for token in tokens:
                _check_same_posts(node.port, pair.port, token)
            measurements.append(lambda: _round(_load(pair.port, PAGE, tokens, seconds), pair_cpu_s))
        for token in tokens:  # the first two pages of each reader take longer
            for _ in range(2):
                _read_posts(node.port, token)
        results: list[list[Round]] = [[], [], []]
        for _ in range(rounds):
            for column, work in zip(results, measurements, strict=False):
                column.append(work())
        for database in databases:
            database.pin(CLIENT_CORE)
        rate_on_two_cores = measurements[2]().rate if pair.port else 0.0
    rows = [_share_row(run, results, size), _ratio_row(run, results, rate_on_two_cores, reason)]
    return [*rows, client_limit(run, size)]


def _check_same_posts(port: int, other_port: int, token: str) -> None:
    """Raise RuntimeError if the posts of a page differ between two servers. Only the node has the fields that
    authors see of their own posts."""
    for ours, theirs in zip(_read_posts(port, token), _read_posts(other_port, token), strict=True):
        compared = ("id",) if ours["audience"] else ours.keys() | theirs.keys()
        if different := [name for name in compared if ours.get(name) != theirs.get(name)]:
            raise RuntimeError(f"post {ours['id']} differs in {', '.join(different)}")


def _read_posts(port: int, token: str) -> list[dict[str, Any]]:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
    connection.request("GET", PAGE, headers={"authorization": f"Bearer {token}"})
    posts: list[dict[str, Any]] = msgspec.json.decode(connection.getresponse().read())["posts"]
    connection.close()
    return posts


def _round(load: Load, cpu: Callable[[], float]) -> Round:
    before = cpu()
    result = run_load(load).require()
    return Round(result.rate, result.latencies_ms[2], (cpu() - before) / result.answers * 1e6)


def start_pair(
    stack: ExitStack, run: Run, manifest: Manifest
) -> tuple[ServerProcess, tuple[baselines.Server, ...], str]:
    """Start the service on Redis and PostgreSQL, with the same data. Returns its web process (port 0 if
    something is not installed), the databases, and what is missing."""
    try:
        from bench.servers import redis_postgres
    except ImportError as missing:  # the extra `bench` is optional
        return ServerProcess(0, 0), (), f"{missing.name} is not installed: pip install '.[bench]'"
    try:
        redis = stack.enter_context(baselines.redis(run.folder / "pair-redis"))
        postgres = stack.enter_context(baselines.postgres(run.folder / "pair-postgres"))
    except baselines.NotInstalled as missing:
        return ServerProcess(0, 0), (), str(missing)
    data = bench_data.node_folder(run)
    config = redis_postgres.DatabaseConfig(
        redis_socket=str(redis.sockets / baselines.REDIS_SOCKET),
        postgres_sockets=str(postgres.sockets),
        postgres_port=postgres.port,
        keys=str(data / single_node.TOKEN_KEYS),
        node_id=bench_data.node_id_of(data),
    )
    redis_postgres.fill(config, manifest, data)
    for database in (redis, postgres):
        database.pin(SERVER_CORE)
    return (
        stack.enter_context(run_server("bench.servers.redis_postgres", config, SERVER_CORE)),
        (redis, postgres),
        "",
    )


def _load(port: int, path: str, tokens: list[str], seconds: float) -> Load:
    requests = [request("GET", path, [("authorization", f"Bearer {token}")]) for token in tokens]
    return Load(port, requests, CONNECTIONS, seconds)


def _medians(results: list[Round]) -> Round:
    columns = zip(*(msgspec.structs.astuple(result) for result in results), strict=True)
    return Round(*(statistics.median(column) for column in columns))


def _share_row(run: Run, results: list[list[Round]], size: int) -> Row:
    feed, constant = _medians(results[0]), _medians(results[1])
    share = statistics.median(a.rate / b.rate for a, b in zip(results[0], results[1], strict=True))
    details = (
        f"{feed.rate:,.0f}/s, {feed.cpu_us:,.0f} µs of CPU, p99 {feed.p99_ms:.0f} ms with {CONNECTIONS} "
        f"connections; constant response of {size:,} bytes: {constant.rate:,.0f}/s, {constant.cpu_us:,.0f} µs"
    )
    return Row(run.benchmark, SHARE_OF_CONSTANT, "%", share * 100, at_least(75), details)


def _ratio_row(run: Run, results: list[list[Round]], rate_on_two_cores: float, reason: str) -> Row:
    if reason:
        return skipped(run.benchmark, RATIO_TO_DATABASES, reason, "×", RATIO_GOAL)
    feed, other = _medians(results[0]), _medians(results[2])
    times = statistics.median(a.rate / b.rate for a, b in zip(results[0], results[2], strict=True))
    details = (
        f"{feed.rate:,.0f}/s; Redis and PostgreSQL {other.rate:,.0f}/s, {other.cpu_us:,.0f} µs of CPU, all "
        f"on one core ({rate_on_two_cores:,.0f}/s with a second core for the databases)"
    )
    return Row(run.benchmark, RATIO_TO_DATABASES, "×", times, RATIO_GOAL, details)


def client_limit(run: Run, size: int) -> Row:
    """Measure the highest rate of the load client itself, with nginx. It must be far above the other
    results."""
    files = run.folder / "ceiling"
    files.mkdir(exist_ok=True)
    (files / "page").write_bytes(b"x" * size)
    what = "maximum rate of the load client, one core"
    try:
        with baselines.nginx(run.folder / "ceiling-nginx", files, SERVER_CORE) as server:
            rate = run_load(Load(server.port, [request("GET", "/page")], CONNECTIONS, 1.5)).require().rate
    except baselines.NotInstalled as missing:
        return skipped(run.benchmark, what, str(missing))
    return Row(run.benchmark, what, "/s", rate, details=f"against nginx, which serves {size:,} bytes")
