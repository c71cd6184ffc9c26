"""Measures the cost of replication: three nodes on this machine, compared with a single node.

Commands are proposed on the leaders of their partitions, as if clients were distributed over the nodes.
"""

import shutil
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

import msgspec

from bench.cases import full_cluster
from bench.measure import percentile
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers.minimal_cluster import minimal_cluster
from bench.servers.worker_process import Process

NODES: Final = 3
PARTITIONS: Final = 256  # the default of a cluster
TINY_PARTITIONS: Final = 16
CONCURRENCY: Final = 256
WARM_S: Final = 2.0


class Load(msgspec.Struct, frozen=True):
    """The result of one measurement, for all processes together."""

    rate: float  # commands per second
    latencies: list[float]  # seconds, sorted
    loop_delays: list[float]  # of the event loops, seconds, sorted
    failed: int
    cpu_s: float  # CPU time per command


def measure(run: Run) -> list[Row]:
    folder = run.folder / "replication"
    try:
        return [*_minimal(run, folder), *full_cluster.rows_of(run, folder / "people")]
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _minimal(run: Run, folder: Path) -> list[Row]:
    seconds, rounds = run.size((6.0, 5), quick=(3.0, 3))
    partitions = TINY_PARTITIONS if run.tiny else PARTITIONS
    with minimal_cluster(folder / "one", 1, partitions) as processes:
        measure_load(processes, CONCURRENCY, min(seconds, WARM_S))
        alone = median(measure_load(processes, CONCURRENCY, seconds) for _ in range(rounds))
    shutil.rmtree(folder / "one")
    with minimal_cluster(folder / "three", NODES, partitions) as processes:
        measure_load(processes, CONCURRENCY, min(seconds, WARM_S))
        three_nodes = median(measure_load(processes, CONCURRENCY, seconds) for _ in range(rounds))
        leader = max(processes, key=lambda process: len(process.call("led_partitions")))
        one_at_a_time = measure_load([leader], 1, seconds)
    details = f"one node: {alone.rate:,.0f}/s, {alone.cpu_s * 1e6:.0f} µs of CPU per command"
    note = (
        f"{three_nodes.cpu_s * 1e6:.0f} µs of CPU per command; {three_nodes.failed} attempts found no leader"
    )
    return [
        Row(run.benchmark, f"minimal commands, three nodes, {CONCURRENCY} concurrent", "/s", three_nodes.rate,
            at_least(12_000), details, note),
        Row(run.benchmark, "… p99 latency", "ms", percentile(three_nodes.latencies, 99) * 1e3, at_most(90)),
        Row(run.benchmark, "… p99 delay of the event loops", "ms",
            percentile(three_nodes.loop_delays, 99) * 1e3, at_most(10)),
        Row(run.benchmark, "one minimal command at a time, three nodes, median", "ms",
            percentile(one_at_a_time.latencies, 50) * 1e3, at_most(5)),
    ]  # fmt: skip


def measure_load(processes: list[Process], concurrency: int, seconds: float) -> Load:
    """Measure with `concurrency` concurrent commands, distributed equally over the processes."""
    shares = [
        concurrency // len(processes) + (n < concurrency % len(processes)) for n in range(len(processes))
    ]
    for process, share in zip(processes, shares, strict=True):
        process.send("run_load", concurrency=share, seconds=seconds)
    reports: list[dict[str, Any]] = [process.receive() for process in processes]
    latencies = sorted(latency for result in reports for latency in result["latencies"])
    return Load(
        rate=len(latencies) / seconds,
        latencies=latencies,
        loop_delays=sorted(delay for result in reports for delay in result["loop_delays"]),
        failed=sum(result["failed"] for result in reports),
        cpu_s=sum(result["cpu"] for result in reports) / max(1, len(latencies)),
    )


def median(loads: Iterable[Load]) -> Load:
    """Return the round with the median rate."""
    by_rate = sorted(loads, key=lambda load: load.rate)
    return by_rate[len(by_rate) // 2]
