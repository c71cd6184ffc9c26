"""Compares a node that serves HTTP with two processes to one with a single process, with and without TLS.

Nodes and load client share all cores, so on two cores the client takes a part of what the second process
could use. The rate per CPU second of the node shows what two processes give when each has a core.
The client asks for gzip, as browsers and apps do. Without it, decrypting takes the client half a core.
"""

import statistics
from typing import Final

from bench.cases.feed_http import PAGE, READERS, signed_requests
from bench.clients.connections import NAMES, Protocol
from bench.comparison import alternate_loads, describe, settle
from bench.content import bench_data
from bench.registry import Run
from bench.results import Row, at_least
from bench.servers import cli_node, single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.cli_node import CliNode
from bench.servers.in_process import copied_data

CONNECTIONS: Final = 64  # enough to keep two processes busy
CLIENT_PAUSE_S: Final = 0.002  # so that the client interrupts the process on its core less often
GOALS: Final = {"http": at_least(1.7), "https": at_least(1.7), "h2": at_least(1.6)}


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    data = bench_data.node_folder(run)
    tokens = single_node.tokens(data, manifest.members[: run.size(READERS, quick=READERS)])
    requests = signed_requests(PAGE, tokens, ("accept-encoding", "gzip"))
    tls = tls_flags(write_certificate(run.folder))
    rows: list[Row] = []
    for flags, protocols in (([], ("http",)), (tls, ("https", "h2"))):
        with (
            copied_data(run) as copy,
            cli_node.running(cli_node.ROOT, data, flags=["http.processes=1", *flags]) as single,
            cli_node.running(cli_node.ROOT, copy, flags=["http.processes=2", *flags]) as two,
        ):
            settle(single.pid, two.pid)
            for protocol in protocols:
                rows += _rows(run, single, two, requests, protocol)
    return rows


def _rows(run: Run, single: CliNode, two: CliNode, requests: list[bytes], protocol: Protocol) -> list[Row]:
    results = alternate_loads(run, (single, two), lambda _: requests, CONNECTIONS, protocol, CLIENT_PAUSE_S)
    rate = statistics.median(second.rate / first.rate for first, second in results)
    efficiency = statistics.median(first.cpu_us / second.cpu_us for first, second in results)
    cores = statistics.median(second.rate * second.cpu_us / 1e6 for _, second in results)
    of_one, of_two = (describe(rounds) for rounds in zip(*results, strict=True))
    what, goal = f"feed with gzip, {NAMES[protocol]}, two processes: rate relative to one", GOALS[protocol]
    return [
        Row(run.benchmark, what, "×", rate, goal, f"{of_two}; one process: {of_one}"),
        Row(run.benchmark, "… twice the rate per CPU second, relative to one", "×", 2 * efficiency, None,
            f"the two processes got {cores:.2f} cores"),
    ]  # fmt: skip
