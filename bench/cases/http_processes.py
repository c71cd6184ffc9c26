"""Compares a node that serves HTTP with two processes to one with a single process, with and without TLS.

Nodes and load client share all cores, so on two cores the client takes a part of what the second process
could use. The result depends on the client, which is therefore a standard one: `h2load`. The rate per CPU
second of the node shows what two processes give when each has a core.
"""

import shutil
import statistics
from typing import Final

from bench.cases.feed_http import PAGE
from bench.clients import h2load
from bench.clients.connections import NAMES, Protocol
from bench.comparison import WARM_S, Round, describe, finish_start
from bench.content import bench_data
from bench.registry import Run
from bench.results import Row, at_least, skipped
from bench.servers import cli_node, single_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.cli_node import CliNode
from bench.servers.in_process import copied_data

CONNECTIONS: Final = 64  # enough to keep two processes busy
GOALS: Final = {"http": at_least(1.7), "https": at_least(1.7), "h2": at_least(1.6)}
WHAT: Final = "two processes: rate relative to one"


def measure(run: Run) -> list[Row]:
    if not shutil.which(h2load.PROGRAM):
        return [skipped(run.benchmark, WHAT, f"{h2load.PROGRAM} is not installed", "×", GOALS["h2"])]
    manifest = bench_data.ensure(run)
    data = bench_data.node_folder(run)
    (token,) = single_node.tokens(data, manifest.members[:1])
    tls = tls_flags(write_certificate(run.folder))
    rows: list[Row] = []
    for flags, loads in (([], [("http", True)]), (tls, [("https", True), ("h2", True), ("h2", False)])):
        with (
            copied_data(run) as copy,
            cli_node.running(cli_node.ROOT, data, flags=["http.processes=1", *flags]) as single,
            cli_node.running(cli_node.ROOT, copy, flags=["http.processes=2", *flags]) as two,
        ):
            finish_start(run, single.pid, two.pid)
            for protocol, has_gzip in loads:
                rows += _rows(run, (single, two), token, protocol, has_gzip)
    return rows


def _rows(
    run: Run, nodes: tuple[CliNode, CliNode], token: str, protocol: Protocol, has_gzip: bool
) -> list[Row]:
    headers = [f"authorization: Bearer {token}", *(["accept-encoding: gzip"] if has_gzip else [])]
    rounds, round_s, connections = run.size(
        (7, 2.0, CONNECTIONS), quick=(3, 2.0, CONNECTIONS), tiny=(1, 0.2, 2)
    )

    def in_turn(seconds: float) -> list[Round]:
        return [Round(*h2load.run(node, protocol, PAGE, headers, connections, seconds)) for node in nodes]

    if not run.tiny:
        in_turn(WARM_S)
    results = [in_turn(round_s) for _ in range(rounds)]
    rate = statistics.median(second.rate / first.rate for first, second in results)
    efficiency = statistics.median(first.cpu_us / second.cpu_us for first, second in results)
    cores = statistics.median(second.rate * second.cpu_us / 1e6 for _, second in results)
    of_one, of_two = (describe(rounds) for rounds in zip(*results, strict=True))
    what = f"feed {'with' if has_gzip else 'without'} gzip for h2load, {NAMES[protocol]}, {WHAT}"
    return [
        Row(run.benchmark, what, "×", rate, GOALS[protocol], f"{of_two}; one process: {of_one}"),
        Row(run.benchmark, "… twice the rate per CPU second, relative to one", "×", 2 * efficiency, None,
            f"the two processes got {cores:.2f} cores"),
    ]  # fmt: skip
