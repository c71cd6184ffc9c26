"""Measures how fast a node fetches photographs and small variants from another one, over loopback."""

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from bench.registry import Run
from bench.results import Row, at_least
from bench.servers.blob_process import NodeConfig
from bench.servers.minimal_cluster import CLUSTER
from bench.servers.replica_process import identity
from bench.servers.worker_process import Process, call_all
from cluster.peers import certificates
from cluster.peers.hello import Name

PHOTO_BYTES: Final = 1_000_000
VARIANT_BYTES: Final = 20_000
STORED_AT_ONCE: Final = 200
ROUNDS: Final = 3


def measure(run: Run) -> list[Row]:
    photos, variants = run.size((600, 10_000), quick=(200, 2000))
    with _two_nodes(run.folder / "move-blobs") as nodes:
        photo_rate = max(_move(nodes, photos, PHOTO_BYTES) for _ in range(ROUNDS))
        variant_rate = max(_move(nodes, variants, VARIANT_BYTES) for _ in range(ROUNDS))
        check = nodes[1].call("repair")
    total = ROUNDS * (photos + variants)
    return [
        Row(run.benchmark, "moving blobs of 1 MB to another node", "MB/s", photo_rate * PHOTO_BYTES / 1e6,
            at_least(100), f"{photos:,} blobs, the best of {ROUNDS} rounds"),
        Row(run.benchmark, "… of 20 KB", "/s", variant_rate, at_least(1000),
            f"{variants:,} blobs, the best of {ROUNDS} rounds"),
        Row(run.benchmark, "checking whether a node has all its blobs", "s per million",
            check["cpu"] / total * 1e6, None, "CPU time; the event loop and other work have priority"),
    ]  # fmt: skip


def _move(nodes: list[Process], count: int, size: int) -> float:
    """Store blobs on the first node, and let the second one fetch them. Returns blobs per second."""
    for start in range(0, count, STORED_AT_ONCE):
        stored = nodes[0].call("store", count=min(STORED_AT_ONCE, count - start), size=size)
        call_all(nodes, "refer", blobs=stored)
    moved = nodes[1].call("repair")
    if moved["missing"] or moved["fetched"] != count:
        raise RuntimeError(f"not all of {count} blobs were moved: {moved}")
    return count / float(moved["seconds"])


@contextmanager
def _two_nodes(folder: Path) -> Iterator[list[Process]]:
    now = time.time_ns() // 1_000_000
    authority = certificates.make_authority(CLUSTER, now)
    nodes: list[Process] = []
    try:
        for number in range(2):
            node_folder = folder / str(number)
            node_folder.mkdir(parents=True)
            key, name = certificates.new_key(), Name(CLUSTER, identity(number))
            chain = certificates.issue(authority, certificates.request(key, name), name, now)
            (node_folder / "node.key").write_bytes(key)
            (node_folder / "node.pem").write_bytes(chain)
            config = NodeConfig(str(node_folder), number, CLUSTER, authority.certificate)
            nodes.append(Process("bench.servers.blob_process", config))
        addresses = {identity(number).hex(): node.receive()["address"] for number, node in enumerate(nodes)}
        call_all(nodes, "connect_to", addresses=addresses)
        yield nodes
    finally:
        for node in nodes:
            node.stop()
        shutil.rmtree(folder, ignore_errors=True)
