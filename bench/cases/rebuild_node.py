"""Measures how fast a new node replaces one that lost its disk, and how this affects reads on the other
nodes."""

import time
from typing import Any, Final

from bench.clients.feed_readers import Readers
from bench.measure import percentile
from bench.results import Row, at_least, at_most, skipped
from bench.servers.cluster import Cluster

POLL_INTERVAL_S: Final = 0.05
BEFORE_S: Final = 5.0
REBUILD_TIMEOUT_S: Final = 180.0
BLOB_BYTES: Final = 8 << 20


def rows_of(benchmark: str, cluster: Cluster, tokens: list[str], blobs: int) -> list[Row]:
    """`blobs`: the number of blobs of BLOB_BYTES that are uploaded first."""
    cluster.nodes[0].call("upload", count=blobs, size=BLOB_BYTES)
    cluster.wait_until_healthy()
    lost = cluster.nodes[-1]
    others = cluster.others(lost)
    token = cluster.destroy(lost)
    with Readers(others, tokens) as before:
        time.sleep(BEFORE_S)
    target = others[0].call("progress")
    with Readers(others, tokens) as during:
        began = time.monotonic()
        lost.start(token)
        progress = _poll_progress(cluster, target)
        seconds = time.monotonic() - began
    cluster.wait_until_healthy()
    row_rate = transfer_rate([(at, state["state_bytes"]) for at, state in progress])
    blob_rate = transfer_rate([(at, state["blob_bytes"]) for at, state in progress])
    size = progress[-1][1]
    feeds = during.p99() / before.p99()
    details = (
        f"{size['state_bytes'] / 1e6:.0f} MB, {size['states']} partitions, from the first to the last byte; "
        f"{seconds:.1f} s from the start of the node until it had all rows and blobs"
    )
    slowest = percentile([response.seconds for response in during.responses], 100)
    what = "replacing a lost node: rows"
    return [
        Row(benchmark, what, "MB/s", row_rate, at_least(20), details)
        if size["states"]
        else skipped(benchmark, what, "short logs were sent instead of snapshots", "MB/s", at_least(20)),
        Row(benchmark, "… blobs", "MB/s", blob_rate, at_least(100),
            f"{size['blob_bytes'] / 1e6:.0f} MB: {blobs} of {BLOB_BYTES >> 20} MiB, "
            f"{size['blobs'] - blobs:,} of a few bytes"),
        Row(benchmark, "… p99 of feeds on the other nodes, relative to before", "×", feeds, at_most(2),
            f"{before.p99() * 1e3:.1f} ms before, {during.p99() * 1e3:.1f} ms meanwhile; the slowest "
            f"of {len(during.responses):,} took {slowest * 1e3:.0f} ms"),
    ]  # fmt: skip


def _poll_progress(cluster: Cluster, target: dict[str, Any]) -> list[tuple[float, dict[str, Any]]]:
    """Return the progress of the new node at several times, until it has all data."""
    progress: list[tuple[float, dict[str, Any]]] = []
    deadline = time.monotonic() + REBUILD_TIMEOUT_S
    while time.monotonic() < deadline:
        progress.append((time.monotonic(), cluster.nodes[-1].call("progress")))
        latest = progress[-1][1]
        if latest["ready"] and latest["blobs"] >= target["blobs"]:
            return progress
        time.sleep(POLL_INTERVAL_S)
    raise RuntimeError(
        f"the new node is incomplete after {REBUILD_TIMEOUT_S:.0f} s: {progress[-1][1]}, of {target}"
    )


def transfer_rate(samples: list[tuple[float, int]]) -> float:
    """Return MB/s from the last sample before the first byte to the first one with all bytes."""
    first = next((number for number, (_, size) in enumerate(samples) if size > 0), None)
    if first is None:
        return 0.0
    last = next(number for number, (_, size) in enumerate(samples) if size == samples[-1][1])
    began = samples[max(0, first - 1)]
    return (samples[last][1] - began[1]) / max(1e-3, samples[last][0] - began[0]) / 1e6
