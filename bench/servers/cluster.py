"""Runs a cluster of complete nodes: the first one founds it with its data, and the others join by invitation.

Each node is a process of `bench.servers.cluster_node` and serves HTTP. Benchmarks may kill and restart it,
and delete its disk.
"""

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from bench.servers.cluster_node import NodeConfig
from bench.servers.worker_process import Process, call_all

HEALTHY_TIMEOUT_S: Final = 120.0  # until all replicas are up to date and all leaders are those of the layout
POLL_INTERVAL_S: Final = 0.1
SETTINGS: Final = (
    f"feed.cache_bytes={1 << 30}",  # enough to cache the feeds of all readers
    f"storage.segment_bytes={4 << 20}",  # small, so that snapshots are sent instead of logs
)


class ClusterNode:
    """One node of the cluster. Its process changes when it is restarted."""

    module = "bench.servers.cluster_node"

    def __init__(self, data: Path, manifest: Path, flags: tuple[str, ...] = ()) -> None:
        self.data = data
        self._flags = flags
        self.port = 0
        self.node = ""
        self._manifest = manifest
        self.process: Process

    def start(self, token: str = "") -> None:
        self.start_process(token)
        self.wait_until_started()

    def start_process(self, token: str = "") -> None:
        config = NodeConfig(str(self.data), str(self._manifest), token, (*SETTINGS, *self._flags))
        self.process = Process(self.module, config)

    def wait_until_started(self) -> None:
        started = self.process.receive()
        self.port, self.node = started["port"], started["node"]

    @property
    def pid(self) -> int:
        return self.process.process.pid

    def call(self, name: str, **arguments: Any) -> Any:
        return self.process.call(name, **arguments)


class Cluster:
    def __init__(self, folder: Path, manifest: Path, zones: int = 1, flags: tuple[str, ...] = ()) -> None:
        """The nodes are distributed over `zones` zones. `flags` are further settings."""
        self._zones = zones
        self._flags = flags
        self.has_layout = False  # then the nodes store different photographs
        self.nodes: list[ClusterNode] = []
        self._folder = folder
        self._manifest = manifest

    def found(self, data: Path) -> None:
        self.nodes.append(self._node(data))
        self.nodes[0].start()
        self.nodes[0].call("create_blobs")
        self.nodes[0].call("found")

    def join(self) -> None:
        token = self.nodes[0].call("invite")
        self.nodes.append(self._node(self._folder / f"node{len(self.nodes)}"))
        self.nodes[-1].start(token)
        self.wait_until_healthy()

    def _node(self, data: Path) -> ClusterNode:
        zone = f"cluster.zone=zone-{len(self.nodes) % self._zones}"
        return ClusterNode(data, self._manifest, (zone, *self._flags))

    def others(self, excluded: ClusterNode) -> list[ClusterNode]:
        return [node for node in self.nodes if node is not excluded]

    def wait_until_healthy(self) -> float:
        """Wait until every node reports a healthy cluster and, without a layout, all have the same number of
        blobs. Returns the seconds."""
        began = time.monotonic()
        while time.monotonic() < began + HEALTHY_TIMEOUT_S:
            statuses = [node.call("status") for node in self.nodes]
            is_copied = self.has_layout or len({status["blobs"] for status in statuses}) == 1
            if is_copied and all(status["healthy"] for status in statuses):
                return time.monotonic() - began
            time.sleep(POLL_INTERVAL_S)
        raise RuntimeError(f"the cluster is not healthy after {HEALTHY_TIMEOUT_S:.0f} s: {statuses}")

    def wait_until_replicated(self) -> None:
        """Wait until every node has applied all commands that any node has acknowledged."""
        indexes: dict[str, int] = {}
        for of_node in self._call_all("applied_indexes"):
            indexes.update(of_node)
        self._call_all("wait_for_indexes", indexes=indexes)

    def wait_until_indexed(self) -> None:
        """Wait until the search index of every node is complete. Many accounts that were created at once keep
        it busy for some seconds."""
        self._call_all("wait_until_indexed")

    def _call_all(self, name: str, **arguments: Any) -> list[Any]:
        return call_all([node.process for node in self.nodes], name, **arguments)

    def destroy(self, node: ClusterNode) -> str:
        """Kill a node, delete its data and revoke it. Returns a token with which a new node can join."""
        node.process.kill()
        shutil.rmtree(node.data)
        other = self.others(node)[0]
        other.call("revoke", node=node.node)
        token: str = other.call("invite")
        return token

    def stop(self) -> None:
        for node in self.nodes:
            node.process.stop()


@contextmanager
def running_cluster(
    folder: Path, data: Path, manifest: Path, nodes: int, zones: int = 1, flags: tuple[str, ...] = ()
) -> Iterator[Cluster]:
    """Run a cluster of `nodes` nodes. The first one uses `data`, and changes it."""
    cluster = Cluster(folder, manifest, zones, flags)
    try:
        cluster.found(data)
        for _ in range(nodes - 1):
            cluster.join()
        yield cluster
    finally:
        cluster.stop()
