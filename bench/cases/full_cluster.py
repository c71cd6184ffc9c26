"""Benchmarks of a cluster of three complete nodes: creating posts, idle load, failover, replacement of a lost
node."""

import shutil
import time
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from bench.cases import failover, rebuild_node
from bench.content import bench_data
from bench.content.bench_data import Manifest, Scale
from bench.measure import cpu_seconds, percentile, resident_bytes
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import single_node
from bench.servers.cluster import Cluster, ClusterNode, running_cluster
from bench.servers.worker_process import call_all

NODES: Final = 3
CONCURRENCY: Final = 256
# Few users, because every node fetches nine blobs per user, and a medium can be in at most 100 posts.
FULL: Final = Scale(600, likes_each=10, comments_each=10, eager=0)
QUICK: Final = Scale(300, likes_each=5, comments_each=5, eager=0)
TINY: Final = Scale(60, follows=10, posts_each=2, likes_each=1, comments_each=1, eager=0)
WARM_POSTS_MAX: Final = 2000
SETTLE_S: Final = (
    3.0  # after this time, idle groups send no heartbeats, and repair has checked for missing blobs
)


class PostResult(msgspec.Struct, frozen=True):
    rate: float  # posts per second, until all messages are delivered
    p99_s: float
    loop_delay_p99_s: float
    cpu_s: float  # CPU time per post
    failed: int


class IdleResult(msgspec.Struct, frozen=True):
    share: float  # of a core
    resident: float  # bytes


def rows_of(run: Run, folder: Path) -> list[Row]:
    folder.mkdir(parents=True)
    scale = run.size(FULL, quick=QUICK, tiny=TINY)
    manifest = trio.run(bench_data.generate, folder / "data", scale)
    (folder / "manifest").write_bytes(msgspec.msgpack.encode(manifest))
    posts, rounds = run.size((10_000, 4), quick=(5000, 3))
    idle_s, kills, blobs = run.size((10.0, 9, 96), quick=(4.0, 3, 24))
    single_node_result, single_node_idle = _single_node(folder, posts, rounds, idle_s)
    with running_cluster(folder, folder / "data", folder / "manifest", NODES) as cluster:
        tokens = single_node.tokens(folder / "data", manifest.members)
        idle = measure_idle(cluster.nodes, idle_s)
        three_nodes_result = measure_posts(cluster.nodes, cluster, posts, rounds)
        cluster.wait_until_healthy()
        return [
            *_post_rows(run.benchmark, manifest, three_nodes_result, single_node_result),
            *_idle_rows(run.benchmark, idle, single_node_idle),
            *failover.rows_of(run.benchmark, cluster, tokens, kills),
            failover.frozen_row(run.benchmark, cluster, tokens, run.size(NODES, quick=1)),
            *rebuild_node.rows_of(run.benchmark, cluster, tokens, blobs),
        ]


def _single_node(folder: Path, posts: int, rounds: int, idle_s: float) -> tuple[PostResult, IdleResult]:
    """Measure the same with a single node and a copy of the data."""
    copy = folder / "alone"
    shutil.copytree(folder / "data", copy)
    node = ClusterNode(copy, folder / "manifest")
    node.start()
    try:
        idle = measure_idle([node], idle_s)
        return measure_posts([node], None, posts, rounds), idle
    finally:
        node.process.stop()
        shutil.rmtree(copy)


def measure_idle(nodes: list[ClusterNode], seconds: float) -> IdleResult:
    """Measure CPU use and memory of idle nodes. Returns the highest values of any node."""
    time.sleep(SETTLE_S)
    before = [cpu_seconds([node.pid]) for node in nodes]
    began = time.monotonic()
    time.sleep(seconds)
    seconds = time.monotonic() - began
    shares = [(cpu_seconds([node.pid]) - used) / seconds for node, used in zip(nodes, before, strict=True)]
    return IdleResult(max(shares), max(resident_bytes(node.pid, node.data) for node in nodes))


def measure_posts(nodes: list[ClusterNode], cluster: Cluster | None, posts: int, rounds: int) -> PostResult:
    """Measure several rounds, with the feeds of all users cached, and return the round with the median
    rate."""
    call_all([node.process for node in nodes], "fill_feed_caches")
    _round(nodes, cluster, min(posts, WARM_POSTS_MAX))
    by_rate = sorted(
        (_round(nodes, cluster, posts) for _ in range(rounds)), key=lambda measured: measured.rate
    )
    return by_rate[len(by_rate) // 2]


def _round(nodes: list[ClusterNode], cluster: Cluster | None, posts: int) -> PostResult:
    shares = [CONCURRENCY // len(nodes) + (n < CONCURRENCY % len(nodes)) for n in range(len(nodes))]
    pids = [node.pid for node in nodes]
    used, began = cpu_seconds(pids), time.monotonic()
    for node, share in zip(nodes, shares, strict=True):
        node.process.send("post", concurrency=share, posts=posts // len(nodes))
    results: list[dict[str, Any]] = [node.process.receive() for node in nodes]
    if cluster is not None:
        cluster.wait_until_replicated()
    seconds = time.monotonic() - began
    latencies = [latency for each in results for latency in each["latencies"]]
    return PostResult(
        rate=len(latencies) / seconds,
        p99_s=percentile(latencies, 99),
        loop_delay_p99_s=percentile([delay for each in results for delay in each["loop_delays"]], 99),
        cpu_s=(cpu_seconds(pids) - used) / max(1, len(latencies)),
        failed=sum(each["failed"] for each in results),
    )


def _post_rows(
    benchmark: str, manifest: Manifest, three_nodes: PostResult, one_node: PostResult
) -> list[Row]:
    what = f"commands that create a post, three nodes, {CONCURRENCY} concurrent"
    details = (
        f"{_cpu_text(three_nodes)} of CPU per post, feeds of all users cached; "
        f"one node: {one_node.rate:,.0f}/s, {_cpu_text(one_node)}; {len(manifest.members)} users"
    )
    latency = (
        f"one node: {one_node.p99_s * 1e3:.0f} ms; p99 delay of the event loops "
        f"{three_nodes.loop_delay_p99_s * 1e3:.1f} ms"
    )
    retries = f"{three_nodes.failed} attempts found no leader"
    return [
        Row(benchmark, what, "/s", three_nodes.rate, at_least(4000), details, retries),
        Row(benchmark, "… p99 latency", "ms", three_nodes.p99_s * 1e3, details=latency),
    ]


def _cpu_text(result: PostResult) -> str:
    return f"{result.cpu_s * 1e6:.0f} µs"


def _idle_rows(benchmark: str, idle: IdleResult, single_node_result: IdleResult) -> list[Row]:
    return [
        Row(benchmark, "idle cluster, per node", "% of a core", idle.share * 100, at_most(2),
            f"one node: {single_node_result.share * 100:.1f} %"),
        Row(benchmark, "… resident", "MB", idle.resident / 1e6, at_most(150),
            f"one node: {single_node_result.resident / 1e6:.0f} MB; mapped data and workers apart"),
    ]  # fmt: skip
