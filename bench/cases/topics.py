"""Measures topics on three nodes, and compares their write rate with streams of Redis.

Records have 200 bytes of JSON and are written in batches of 100, to the logs that each node leads. A batch
counts when it is durable on two nodes. Redis is a single server, which syncs its file before it answers
(`always`), or every second. Rounds alternate, so a slow minute affects all of them.
"""

import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from bench.content import bench_data
from bench.content.bench_data import Scale
from bench.measure import alternating, percentile
from bench.registry import Run
from bench.results import Row, at_least, at_most, skipped
from bench.servers import baselines, redis_streams
from bench.servers.baselines import NotInstalled, Server
from bench.servers.cluster import Cluster, running_cluster
from bench.servers.topic_commands import BATCH_RECORDS, RECORD_BYTES, event_batches
from bench.servers.worker_process import call_all

NODES: Final = 3
LOGS: Final = 12  # of the topic; each node leads about four
WRITERS: Final = 64  # on each node; each waits until its batch is durable
CONNECTIONS: Final = 32  # to Redis, with a batch each
ALONE: Final = Scale(2, follows=1, posts_each=0, likes_each=0, comments_each=0, eager=0)
SEGMENT_BYTES: Final = 64 << 20  # of the journal: the default, unlike in other benchmarks
TIMED: Final = 1000  # records whose way to a reader is measured
TIMED_PER_S: Final = 100.0
WRITES_MIN: Final = 150_000
READS_MIN: Final = 500_000
P99_MS_MAX: Final = 100
RATIO_MIN: Final = 0.5
REDIS: Final = "topics on three nodes, compared with one Redis"


def measure(run: Run) -> list[Row]:
    folder = run.folder / "topics"
    folder.mkdir(parents=True)
    try:
        manifest = trio.run(bench_data.generate, folder / "data", ALONE)
        (folder / "manifest").write_bytes(msgspec.msgpack.encode(manifest))
        flags = (f"storage.segment_bytes={SEGMENT_BYTES}",)
        with running_cluster(folder, folder / "data", folder / "manifest", NODES, flags=flags) as cluster:
            owner = manifest.members[0].user
            for topic in ("football", "timed"):
                cluster.nodes[0].call("make_topic", topic=topic, logs=LOGS, owner=owner)
            cluster.wait_until_replicated()
            latency = _latency(run, cluster)  # first, because segments are still stored after the writes
            return [*_writes(run, cluster, folder), *_reads(run, cluster), *latency]
    finally:
        shutil.rmtree(folder)


def _writes(run: Run, cluster: Cluster, folder: Path) -> list[Row]:
    seconds, rounds = run.size((6.0, 5), quick=(3.0, 3))
    rounds_measured: list[list[dict[str, Any]]] = []

    def write(seconds: float, *, is_random: bool = False) -> float:
        processes = [node.process for node in cluster.nodes]
        results = call_all(
            processes,
            "write_records",
            topic="football",
            concurrency=WRITERS,
            seconds=seconds,
            is_random=is_random,
        )
        rounds_measured.append(results)
        return sum(result["records"] / result["seconds"] for result in results)

    write(seconds)  # warms up
    others: dict[str, Callable[[], float]] = {}
    for fsync in ("always", "everysec"):
        others[fsync] = partial(_write_to_redis, folder / "redis", fsync, seconds)
    try:
        rate, always, everysec = alternating([partial(write, seconds), *others.values()], rounds=rounds)
    except NotInstalled as missing:
        (rate,) = alternating([partial(write, seconds)], rounds=rounds)
        compared = [skipped(run.benchmark, REDIS, str(missing), "×", at_least(RATIO_MIN))]
    else:
        details = f"Redis: {always:,.0f}/s if it syncs before it answers, {everysec:,.0f}/s if every second"
        compared = [Row(run.benchmark, REDIS, "×", rate / always, at_least(RATIO_MIN), details)]
    last = rounds_measured[-1]
    cpu_us = 1e6 * sum(report["cpu_s"] for report in last) / max(1, sum(report["records"] for report in last))
    p99 = max(report["p99_ms"] for report in last)
    noise = write(seconds, is_random=True)
    what = f"{RECORD_BYTES}-byte records in batches of {BATCH_RECORDS}, durable on 2 of {NODES} nodes"
    details = (
        f"p99 {p99:.0f} ms, {cpu_us:.1f} µs of CPU per record; {noise:,.0f}/s if they cannot be compressed"
    )
    return [Row(run.benchmark, what, "/s", rate, at_least(WRITES_MIN), details), *compared]


def _write_to_redis(folder: Path, fsync: str, seconds: float) -> float:
    server: Server
    with baselines.redis(folder, fsync=fsync) as server:
        return redis_streams.write(server.port, event_batches(1), CONNECTIONS, seconds)


def _reads(run: Run, cluster: Cluster) -> list[Row]:
    cluster.wait_until_replicated()
    node = cluster.nodes[-1]
    node.call("read_records", topic="football", seconds=1.0)
    read = node.call("read_records", topic="football", seconds=run.size(10.0, quick=3.0))
    details = f"{read['records']:,} records, decoded one by one, from segments and rows of one node"
    rate = read["records"] / read["seconds"]
    return [Row(run.benchmark, "… reading them back", "/s", rate, at_least(READS_MIN), details)]


def _latency(run: Run, cluster: Cluster) -> list[Row]:
    count = run.size(TIMED, quick=TIMED // 2)
    reader = cluster.nodes[-1].process
    reader.send("follow_timed", topic="timed", count=count)
    cluster.nodes[0].call("append_timed", topic="timed", count=count, per_s=TIMED_PER_S)
    took = reader.receive()
    details = (
        f"p50 {percentile(took, 50) * 1000:.1f} ms; {TIMED_PER_S:.0f} single records/s in {LOGS} partitions"
    )
    what = "a record appended on one node → waiting reader on another, p99"
    return [Row(run.benchmark, what, "ms", percentile(took, 99) * 1000, at_most(P99_MS_MAX), details)]
