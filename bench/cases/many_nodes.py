"""Measures what more nodes cost and gain: layouts of many nodes, relays to nodes that do not vote, and six
complete nodes in three zones that lose one."""

import os
import shutil
import time
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from bench.cases import failover
from bench.cases.full_cluster import TINY
from bench.cases.replication import CONCURRENCY, TINY_PARTITIONS, WARM_S
from bench.content import bench_data
from bench.content.bench_data import Scale
from bench.measure import cpu_seconds, percentile
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import single_node
from bench.servers.cluster import Cluster, running_cluster
from bench.servers.minimal_cluster import minimal_cluster
from bench.servers.worker_process import call_all
from cluster.members.assignment import Place, assign

ZONES: Final = 3
NODES: Final = 6
COPIES: Final = 3
PARTITIONS: Final = 256
LARGE: Final = (1000, 8192)  # nodes, partitions
VOTERS: Final = 3
LEARNERS: Final = 2
POSTS: Final = 2000
POSTS_AT_ONCE: Final = 16  # on each node
BLOBS: Final = (240, 100_000)  # number and bytes
MOVED_TIMEOUT_S: Final = 120.0
DATA: Final = Scale(120, likes_each=5, comments_each=5, eager=0)


def measure(run: Run) -> list[Row]:
    folder = run.folder / "many-nodes"
    try:
        return [
            *_layouts(run),
            _relay_cost(run, folder / "relays"),
            *_six_nodes(run, folder / "six"),
        ]
    finally:
        shutil.rmtree(folder, ignore_errors=True)


# --- layouts -----------------------------------------------------------------------------------------
def _layouts(run: Run) -> list[Row]:
    benchmark = run.benchmark
    worst = max(_moved_share(nodes) * (nodes + 1) for nodes in range(COPIES, run.size(64, quick=64)))
    nodes, partitions = run.size(LARGE, quick=LARGE)
    places = {os.urandom(16): Place(f"zone-{number % ZONES}", 100) for number in range(nodes)}
    began = time.process_time()
    assigned = assign(range(partitions), COPIES, places, {})
    first_s = time.process_time() - began
    places[os.urandom(16)] = Place("zone-0", 100)
    began = time.process_time()
    assign(range(partitions), COPIES, places, assigned)
    return [
        Row(benchmark, "copies moved to an equal node n+1, relative to its share 1/(n+1)", "×", worst,
            at_most(1.15), "the worst of 3 to 63 nodes in three zones"),
        Row(benchmark, "computing the layout of 1,000 nodes and 8,192 partitions", "s", first_s,
            details=f"one more node: {time.process_time() - began:.1f} s"),
    ]  # fmt: skip


def _moved_share(nodes: int) -> float:
    """Return the share of all copies that move when an equal node joins."""
    places = {bytes([number]) * 16: Place(f"zone-{number % ZONES}", 100) for number in range(nodes)}
    before = assign(range(PARTITIONS), COPIES, places, {})
    places[bytes([nodes]) * 16] = Place(f"zone-{nodes % ZONES}", 100)
    after = assign(range(PARTITIONS), COPIES, places, before)
    moved = sum(len(set(after[partition]) - set(before[partition])) for partition in before)
    return moved / (PARTITIONS * COPIES)


# --- relays ------------------------------------------------------------------------------------------
def _relay_cost(run: Run, folder: Path) -> Row:
    """Compare the CPU time that the voters need for a command with and without nodes that do not vote."""
    seconds, rounds = run.size((5.0, 5), quick=(2.0, 3))
    partitions = TINY_PARTITIONS if run.tiny else PARTITIONS
    costs: dict[int, list[float]] = {0: [], LEARNERS: []}
    for number in range(rounds):
        for learners, measured in costs.items():
            with minimal_cluster(folder / f"{learners}-{number}", VOTERS, partitions, learners) as processes:
                voters = processes[:VOTERS]
                _voters_cost(voters, min(seconds, WARM_S))
                measured.append(_voters_cost(voters, seconds))
            shutil.rmtree(folder / f"{learners}-{number}")
    without, with_learners = (percentile(measured, 50) for measured in costs.values())
    return Row(
        run.benchmark, "CPU time that one more node adds to a command, over all other nodes", "µs",
        max(0.0, with_learners - without) / LEARNERS * 1e6, at_most(30),
        f"{without * 1e6:.0f} µs without and {with_learners * 1e6:.0f} µs with {LEARNERS} more nodes",
    )  # fmt: skip


def _voters_cost(voters: list[Any], seconds: float) -> float:
    reports = call_all(voters, "run_load", concurrency=CONCURRENCY // VOTERS, seconds=seconds)
    commands = sum(len(report["latencies"]) for report in reports)
    return float(sum(report["cpu"] for report in reports)) / max(1, commands)


# --- six complete nodes ------------------------------------------------------------------------------
def _six_nodes(run: Run, folder: Path) -> list[Row]:
    folder.mkdir(parents=True)
    manifest = trio.run(bench_data.generate, folder / "data", TINY if run.tiny else DATA)
    (folder / "manifest").write_bytes(msgspec.msgpack.encode(manifest))
    with running_cluster(folder, folder / "data", folder / "manifest", NODES, ZONES) as cluster:
        tokens = single_node.tokens(folder / "data", manifest.members)
        return [
            _idle(run, cluster),
            _visible(run, cluster),
            _stored(run, cluster),
            _detected(run, cluster),
            *failover.rows_of(run.benchmark, cluster, tokens, kills=run.size(6, quick=2))[:2],
        ]


def _idle(run: Run, cluster: Cluster) -> Row:
    seconds = run.size(20.0, quick=5.0)
    time.sleep(3)
    pids = [node.pid for node in cluster.nodes]
    before = [cpu_seconds([pid]) for pid in pids]
    time.sleep(seconds)
    shares = [(cpu_seconds([pid]) - used) / seconds for pid, used in zip(pids, before, strict=True)]
    return Row(
        run.benchmark, "the busiest of six idle nodes, 3 s after joining", "% of a core", max(shares) * 100
    )


def _visible(run: Run, cluster: Cluster) -> Row:
    """Measure how long after the first node the last one shows a post. All clocks are the same."""
    for node in cluster.nodes:
        node.process.send("post", concurrency=POSTS_AT_ONCE, posts=run.size(POSTS, quick=POSTS) // NODES)
    for node in cluster.nodes:
        node.process.receive()
    cluster.wait_until_replicated()
    arrivals = call_all([node.process for node in cluster.nodes], "arrivals")
    posts = set.intersection(*(set(times) for times in arrivals))
    delays = [
        max(times[post] for times in arrivals) - min(times[post] for times in arrivals) for post in posts
    ]
    details = f"{len(posts):,} posts; median {percentile(delays, 50):.0f} ms"
    return Row(run.benchmark, "post visible on all six nodes after the first one, p99 under load", "ms",
               percentile(delays, 99), at_most(500), details)  # fmt: skip


def _stored(run: Run, cluster: Cluster) -> Row:
    """Apply a layout, and compare what each node stores with all photographs."""
    count, size = run.size(BLOBS, quick=BLOBS)
    cluster.nodes[0].call("upload", count=count, size=size)
    cluster.nodes[0].call("apply_layout")
    cluster.has_layout = True
    deadline = time.monotonic() + MOVED_TIMEOUT_S
    while True:
        stored = [
            stock["bytes"] for stock in call_all([n.process for n in cluster.nodes], "stored_photographs")
        ]
        total = sum(stored) / COPIES
        if max(stored) < 0.75 * total or time.monotonic() > deadline:
            break
        time.sleep(1)
    return Row(run.benchmark, "photographs on each of six equal nodes, with three copies", "% of all",
               max(stored) / total * 100, at_most(55), f"{count} blobs of {size // 1000} KB")  # fmt: skip


def _detected(run: Run, cluster: Cluster) -> Row:
    """Suspend a node, so that its links stay open, and measure when all others know."""
    victim = cluster.nodes[-1]
    others = cluster.others(victim)
    for node in others:
        node.process.send("wait_until_unreachable", node=victim.node)
    began = time.time()
    victim.process.process.send_signal(19)  # SIGSTOP
    try:
        delays = [node.process.receive() - began for node in others]
    finally:
        victim.process.process.send_signal(18)  # SIGCONT
    cluster.wait_until_healthy()
    return Row(run.benchmark, "failure of a node known on all others", "s", max(delays), at_most(1),
               "suspended with its links open")  # fmt: skip
