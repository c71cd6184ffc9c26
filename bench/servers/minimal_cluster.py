"""Runs a cluster of minimal nodes (`bench.servers.replica_process`), without the application."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from bench.servers.replica_process import NodeConfig, identity
from bench.servers.worker_process import Process, call_all
from cluster.peers import certificates
from cluster.peers.hello import Name

CLUSTER: Final = bytes(16)


@contextmanager
def minimal_cluster(folder: Path, nodes: int, partitions: int, learners: int = 0) -> Iterator[list[Process]]:
    """Run `nodes` processes, which vote on every partition and lead equal shares. Then there are `learners`,
    which do not vote and get all entries through relays."""
    now = time.time_ns() // 1_000_000
    authority = certificates.make_authority(CLUSTER, now)
    processes: list[Process] = []
    try:
        for number in range(nodes + learners):
            node_folder = folder / str(number)
            node_folder.mkdir(parents=True)
            key, name = certificates.new_key(), Name(CLUSTER, identity(number))
            chain = certificates.issue(authority, certificates.request(key, name), name, now)
            (node_folder / "node.key").write_bytes(key)
            (node_folder / "node.pem").write_bytes(chain)
            config = NodeConfig(str(node_folder), number, partitions, CLUSTER, authority.certificate)
            processes.append(Process("bench.servers.replica_process", config))
        addresses = {
            identity(number).hex(): process.receive()["address"] for number, process in enumerate(processes)
        }
        call_all(processes, "connect_to", addresses=addresses)
        call_all(processes, "use_relays", nodes=nodes + learners)
        processes[0].call("add_members", voters=nodes, learners=learners)
        yield processes
    finally:
        for process in processes:
            process.stop()
