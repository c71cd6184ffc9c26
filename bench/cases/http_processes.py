"""Compares a node that serves HTTP with two processes to one with a single process.

Nodes and load client share all cores. Each node has its own copy of the data.
"""

from typing import Final

from bench.cases import bench_data
from bench.cases.bench_data import Manifest
from bench.clients.load import request
from bench.comparison import compare
from bench.registry import Run
from bench.results import Row
from bench.servers import cli_node, single_node
from bench.servers.in_process import copied_data
from node.runtime.settings import HINTS

SETTING: Final = "http.processes"
READERS: Final = 256
CONNECTIONS: Final = 32
PAGE: Final = "/v1/feed?limit=20"


def is_supported() -> bool:
    return SETTING in HINTS


def measure(run: Run, manifest: Manifest) -> Row:
    data = bench_data.node_folder(run)
    tokens = single_node.tokens(data, manifest.members[:READERS])
    requests = [request("GET", PAGE, [("authorization", f"Bearer {token}")]) for token in tokens]
    with (
        copied_data(run) as copy,
        cli_node.running(cli_node.ROOT, data, flags=[f"{SETTING}=1"]) as single,
        cli_node.running(cli_node.ROOT, copy, flags=[f"{SETTING}=2"]) as two,
    ):
        what = "feed over HTTP, two processes on all cores"
        return compare(run, what, ("one process", single), two, lambda _: requests, CONNECTIONS)
