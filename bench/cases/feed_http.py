"""Compares the feed over HTTP/2 with TLS with a constant response, and with the same API on Redis and
PostgreSQL.

The constant body has the size of an average page, and passes the same server, access tokens, limits and
metrics. Each side has one core. For the service on Redis and PostgreSQL, nginx, the web process and both
databases share it; the result with a second core for the databases is reported too. Both must return the same
posts.
"""

import statistics
from collections.abc import Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from bench.clients.connections import Protocol, fetch
from bench.clients.load import Batches, Load, LoadResult, request
from bench.clients.load import run as run_load
from bench.comparison import describe, finish_start, same_cipher
from bench.content import bench_data
from bench.content.bench_data import Manifest
from bench.machine import CLIENT_CORE, SERVER_CORE
from bench.registry import Run
from bench.results import Row, at_least, skipped
from bench.servers import baselines, single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.server_process import ServerProcess, run_server

READERS: Final = 256  # in turn, so that some pages are cached and some are not, as in production
CONNECTIONS: Final = 16
PAGE: Final = "/v1/feed?limit=20"
WARM_PAGES: Final = 3  # of each reader; the first two take longer
SERVICE_SOCKET: Final = "service"  # next to that of Redis
WHAT: Final = "feed over HTTP/2 with TLS, one core"
SHARE_OF_CONSTANT: Final = f"{WHAT}: rate relative to a constant response"
RATIO_TO_DATABASES: Final = f"{WHAT}: rate relative to the same API on nginx, Redis and PostgreSQL"
RATIO_GOAL: Final = at_least(3)

Rounds = Sequence[LoadResult]


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    data, certificate = bench_data.node_folder(run), write_certificate(run.folder)
    rounds, seconds = run.size((31, 0.4), quick=(15, 0.4), tiny=(1, 0.1))
    tokens = single_node.tokens(data, manifest.members[: run.size(READERS, quick=READERS)])
    pages = signed_requests(PAGE, tokens)
    with single_node.running(data, SERVER_CORE) as node:
        size = int(warm_up(node.port, pages, "http"))
    body = '{"posts":"' + "x" * (size - 12) + '"}'
    with ExitStack() as stack:
        node = stack.enter_context(single_node.running(data, SERVER_CORE, tls_flags(certificate), body))
        pair, databases, reason = start_pair(stack, run, manifest)
        constants = signed_requests("/bench/constant", tokens)
        sides = [(node.port, pages, [node.pid]), (node.port, constants, [node.pid])]
        if not reason:
            try:
                service = databases[0].sockets / SERVICE_SOCKET
                nginx = baselines.nginx(run.folder / "pair-nginx", service, certificate, SERVER_CORE)
                proxy = stack.enter_context(nginx)
            except baselines.NotInstalled as missing:
                reason = str(missing)
            else:
                sides.append((proxy.port, pages, [server.pid for server in (proxy, pair, *databases)]))
                for page in pages:
                    _check_same_posts(node.port, proxy.port, page)
        for port, requests, _ in sides:
            warm_up(port, requests)
        finish_start(run, node.pid)
        loads = [
            Load(port, sent, CONNECTIONS, seconds, protocol="h2", pids=pids) for port, sent, pids in sides
        ]
        results = [[run_load(load).require() for load in loads] for _ in range(rounds)]
        feed, constant, *other = zip(*results, strict=True)
        rate = statistics.median(result.rate for result in feed)
        rows = [
            Row(run.benchmark, f"{WHAT}: pages per second", "/s", rate),
            _share_row(run, feed, constant, size),
        ]
        if reason:
            rows.append(skipped(run.benchmark, RATIO_TO_DATABASES, reason, "×", RATIO_GOAL))
        else:
            for database in databases:
                database.pin(CLIENT_CORE)
            on_two_cores = run_load(replace(loads[2], seconds=rounds * seconds / 2)).require()
            rows.append(_ratio_row(run, feed, other[0], on_two_cores.rate))
    return [*rows, _client_limit(run, size, certificate, rounds * seconds / 2)]


def signed_requests(path: str, tokens: list[str], *headers: tuple[str, str]) -> list[bytes]:
    return [request("GET", path, [("authorization", f"Bearer {token}"), *headers]) for token in tokens]


def browser_requests(
    path: str, tokens: list[str], protocol: Protocol, *headers: tuple[str, str]
) -> list[bytes]:
    """Return requests with the cookies of sessions."""
    name = "heliograph-session" if protocol == "http" else "__Host-heliograph-session"
    return [request("GET", path, [("cookie", f"{name}={token}~"), *headers]) for token in tokens]


def warm_up(port: int, requests: list[bytes], protocol: Protocol = "h2") -> float:
    """Fill the server's caches. Returns the average size of a body."""
    with closing(Batches(port, CONNECTIONS, protocol)) as batches:
        batches.send(requests * WARM_PAGES)
        return batches.body_bytes


def _check_same_posts(port: int, other_port: int, page: bytes) -> None:
    """Raise RuntimeError if the posts of a page differ between two servers. Only the node has the fields that
    authors see of their own posts."""
    for ours, theirs in zip(_read_posts(port, page), _read_posts(other_port, page), strict=True):
        compared = ("id",) if ours["audience"] else ours.keys() | theirs.keys()
        if different := [name for name in compared if ours.get(name) != theirs.get(name)]:
            raise RuntimeError(f"post {ours['id']} differs in {', '.join(different)}")


def _read_posts(port: int, page: bytes) -> list[dict[str, Any]]:
    return msgspec.json.decode(fetch(port, page, "h2"))["posts"]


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
        http_socket=str(redis.sockets / SERVICE_SOCKET),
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


def _ratios(ours: Rounds, theirs: Rounds) -> tuple[float, float]:
    """Return how many times faster the first are: by their rate, and by their CPU time."""
    pairs = list(zip(ours, theirs, strict=True))
    by_rate = statistics.median(a.rate / b.rate for a, b in pairs)
    return by_rate, statistics.median(b.cpu_us / a.cpu_us for a, b in pairs)


def _share_row(run: Run, feed: Rounds, constant: Rounds, size: int) -> Row:
    p99_ms = statistics.median(result.latencies_ms[2] for result in feed)
    details = (
        f"{describe(feed)}, p99 {p99_ms:.0f} ms with {CONNECTIONS} connections; "
        f"constant response of {size:,} bytes: {describe(constant)}"
    )
    return Row(run.benchmark, SHARE_OF_CONSTANT, "%", _ratios(feed, constant)[0] * 100, at_least(75), details)


def _ratio_row(run: Run, feed: Rounds, other: Rounds, rate_on_two_cores: float) -> Row:
    by_rate, by_cpu = _ratios(feed, other)
    details = (
        f"{describe(feed)}; nginx, the service, Redis and PostgreSQL on one core: {describe(other)} "
        f"({rate_on_two_cores:,.0f}/s with a second core for the databases); by CPU time {by_cpu:.2f}×; "
        f"{same_cipher(*feed, *other)}"
    )
    return Row(run.benchmark, RATIO_TO_DATABASES, "×", by_rate, RATIO_GOAL, details)


def _client_limit(run: Run, size: int, certificate: Path, seconds: float) -> Row:
    """Measure the highest rate of the load client itself, with nginx. It must be far above the other
    results."""
    files = run.folder / "ceiling"
    files.mkdir(exist_ok=True)
    (files / "page").write_bytes(b"x" * size)
    what = "maximum rate of the load client, HTTP/2 with TLS, one core"
    try:
        with baselines.nginx(run.folder / "ceiling-nginx", files, certificate, SERVER_CORE) as server:
            load = Load(server.port, [request("GET", "/page")], CONNECTIONS, seconds, protocol="h2")
            result = run_load(load).require()
    except baselines.NotInstalled as missing:
        return skipped(run.benchmark, what, str(missing))
    details = f"against nginx, which serves {size:,} bytes; the client takes {result.client_us:.0f} µs of CPU"
    return Row(run.benchmark, what, "/s", result.rate, details=details)
