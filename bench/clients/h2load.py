"""Runs nghttp2's load client, for measurements in which the client competes with the node for the cores."""

import re
import subprocess
import time
from collections.abc import Sequence
from typing import Final

from bench.clients.connections import Protocol
from bench.measure import CpuMeter
from bench.servers.cli_node import CliNode

PROGRAM: Final = "h2load"
ROUND_S_MAX: Final = 20.0  # to which a round that is too short for a busy machine is extended
OVERRUN_S_MAX: Final = 5.0  # h2load never stops a connection whose handshake outlasts the round
_COUNTS: Final = re.compile(r"(\d+) succeeded, 0 failed, 0 errored")


def run(
    node: CliNode, protocol: Protocol, path: str, headers: Sequence[str], connections: int, seconds: float
) -> tuple[float, float]:
    """Repeat one request in a closed loop. Returns requests per second, and the node's CPU µs per request.

    The handshakes count. Raises RuntimeError if a request fails.
    """
    url = f"{'http' if protocol == 'http' else 'https'}://127.0.0.1:{node.port}{path}"
    command = [PROGRAM, url, f"--clients={connections}", f"--duration={seconds * 1000:.0f}ms"]
    command += [f"--header={header}" for header in headers] + ([] if protocol == "h2" else ["--h1"])
    meter, began = CpuMeter([node.pid]), time.perf_counter()
    try:
        output = subprocess.check_output(command, text=True, timeout=seconds + OVERRUN_S_MAX)
    except subprocess.TimeoutExpired:
        if seconds > ROUND_S_MAX:
            raise
        return run(node, protocol, path, headers, connections, 2 * seconds)
    elapsed_s, cpu_s = time.perf_counter() - began, meter.lap()
    if not (counts := _COUNTS.search(output)) or seconds > ROUND_S_MAX:
        raise RuntimeError(f"requests of {PROGRAM} failed: {output[-800:]}")
    if not (successes := int(counts[1])):  # too short for a busy machine
        return run(node, protocol, path, headers, connections, 2 * seconds)
    return successes / elapsed_s, cpu_s / successes * 1e6
