"""Measures a cold start with all data: the time to the first feed page, and the memory of an idle node.

Before each start, the kernel drops the cached pages of all files in the data directory.
"""

import http.client
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from bench.content import bench_data
from bench.measure import drop_page_cache, resident_bytes
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import single_node
from bench.servers.baselines import free_port, wait_for_port

SETTLE_S: Final = 3.0  # after this time, the tasks of the start are finished
STOP_TIMEOUT_S: Final = 60.0
RUN: Final = "from cli.main import main; main()"


def measure(run: Run) -> list[Row]:
    manifest = bench_data.ensure(run)
    data = bench_data.node_folder(run)
    rounds = run.size(5, quick=3)
    pages, starts, idle = [], [], 0
    for number in range(rounds):
        drop_page_cache(data)
        began = time.perf_counter()
        with _running_node(data) as (process, port):
            starts.append(time.perf_counter() - began)
            member = manifest.members[number * 37 % len(manifest.members)]
            pages.append(_first_page(port, single_node.tokens(data, [member])[0]))
            if number == rounds - 1:
                time.sleep(SETTLE_S)
                idle = resident_bytes(process.pid, data)
    users = len(manifest.members)
    return [
        Row(run.benchmark, "first feed page after a cold start", "ms", statistics.median(pages) * 1000,
            at_most(50), f"maximum of {rounds} starts: {max(pages) * 1000:.1f} ms"),
        Row(run.benchmark, "cold start until the node accepts requests", "s", statistics.median(starts),
            details=f"all data of {users:,} users, nothing in the page cache"),
        Row(run.benchmark, "resident memory of an idle node", "MB", idle / 1e6, at_most(120),
            "without mapped data files and worker processes"),
    ]  # fmt: skip


@contextmanager
def _running_node(data: Path) -> Iterator[tuple[subprocess.Popen[bytes], int]]:
    """Run a node with `heliograph node run`."""
    port, admin = free_port(), free_port()
    command = [sys.executable, "-c", RUN, "node", "run", "--data", str(data)]
    command += ["--http", f"127.0.0.1:{port}", "--admin", f"127.0.0.1:{admin}", "--set", "logs.level=warning"]
    process = subprocess.Popen(command)
    try:
        wait_for_port(port, process)
        yield process, port
    finally:
        process.terminate()
        try:
            process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def _first_page(port: int, token: str) -> float:
    """Request a feed page on a new connection. Returns the seconds until it is complete."""
    began = time.perf_counter()
    connection = http.client.HTTPConnection("127.0.0.1", port)
    connection.request("GET", "/v1/feed?limit=20", headers={"authorization": f"Bearer {token}"})
    response = connection.getresponse()
    response.read()
    seconds = time.perf_counter() - began
    connection.close()
    if response.status != 200:
        raise RuntimeError(f"the response to the first page has status {response.status}")
    return seconds
