"""Measures how long writes and reads pause when a node is killed or freezes.

The other nodes write repeatedly to each partition that the killed node leads. The latency of a write includes
all retries until it succeeds. Meanwhile, clients read feeds from the other nodes.
"""

import os
import signal
import time
from typing import Any, Final

from bench.clients.feed_readers import Readers
from bench.measure import percentile
from bench.results import Row, at_most
from bench.servers.cluster import Cluster, ClusterNode

PARTITIONS: Final = range(256)  # without the meta group
BEFORE_S: Final = 1.0  # before the node is killed
AFTER_S: Final = 5.0


def rows_of(benchmark: str, cluster: Cluster, tokens: list[str], kills: int) -> list[Row]:
    pauses: list[float] = []
    reads: list[float] = []
    counts = {"writes": 0, "refused": 0, "stale": 0}
    recoveries: list[float] = []
    for number in range(kills):
        victim = cluster.nodes[-1 - number % len(cluster.nodes)]
        result = _fail(cluster, victim, tokens, signal.SIGKILL)
        pauses += result["pauses"]
        reads += result["reads"]
        for name in counts:
            counts[name] += result[name]
        victim.start()
        recoveries.append(cluster.wait_until_healthy())
    details = (
        f"{kills} kills, {len(pauses)} partitions: median {_ms(pauses, 50)}, maximum {_ms(pauses, 100)}; "
        f"{counts['writes']:,} writes, {counts['refused']} rejected attempts"
    )
    read = (
        f"the slowest of {len(reads):,} feed pages over HTTP from the other nodes; p99 {_ms(reads, 99)}; "
        f"{counts['stale']} were marked as stale"
    )
    return [
        Row(benchmark, "one node killed: pause of writes to the partitions that it led, p99", "s",
            percentile(pauses, 99), at_most(2), details),
        Row(benchmark, "… slowest read on the other nodes", "ms", max(reads) * 1e3, at_most(300), read),
        Row(benchmark, "… restart until the cluster is healthy, median", "s", percentile(recoveries, 50),
            details=f"from the node's first response; maximum {max(recoveries):.1f} s"),
    ]  # fmt: skip


def frozen_row(benchmark: str, cluster: Cluster, tokens: list[str], freezes: int) -> Row:
    """A frozen node closes no connections, like one that has lost its power or its network."""
    pauses: list[float] = []
    for victim in cluster.nodes[-freezes:]:
        pauses += _fail(cluster, victim, tokens, signal.SIGSTOP)["pauses"]
        victim.start()
        cluster.wait_until_healthy()
    what = "one node frozen: pause of writes to the partitions that it led, p99"
    details = f"{freezes} freezes, {len(pauses)} partitions: median {_ms(pauses, 50)}"
    return Row(benchmark, what, "s", percentile(pauses, 99), at_most(2), details)


def _fail(cluster: Cluster, victim: ClusterNode, tokens: list[str], fault: signal.Signals) -> dict[str, Any]:
    led = [partition for partition in victim.call("led_partitions") if partition in PARTITIONS]
    others = cluster.others(victim)
    for number, node in enumerate(others):
        own = led[number :: len(others)]
        node.process.send("probe", partitions=own, seconds=BEFORE_S + AFTER_S)
    with Readers(others, tokens) as readers:
        time.sleep(BEFORE_S)
        os.kill(victim.pid, fault)
        try:
            reports = [node.process.receive() for node in others]
        finally:
            victim.process.kill()
    if readers.errors:
        raise RuntimeError(f"{len(readers.errors)} reads failed: {readers.errors[0]}")
    return {
        "pauses": [pause for report in reports for pause in report["pauses"]],
        "writes": sum(report["writes"] for report in reports),
        "refused": sum(report["refused"] for report in reports),
        "reads": [response.seconds for response in readers.responses],
        "stale": sum(response.stale for response in readers.responses),
    }


def _ms(values: list[float], percent: float) -> str:
    return f"{percentile(values, percent) * 1e3:.0f} ms"
