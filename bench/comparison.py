"""Compares two running nodes with the same requests, in alternating rounds."""

import statistics
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from bench.clients.load import Load
from bench.clients.load import run as run_load
from bench.measure import cpu_seconds, with_children
from bench.registry import Run
from bench.results import Row
from bench.servers.cli_node import CliNode

CONNECTIONS: Final = 16
WARM_S: Final = 4.0  # fills caches, and lets a node start further processes

Requests = Callable[[int], list[bytes]]  # by the number of the round


class Round(msgspec.Struct, frozen=True):
    rate: float  # responses per second
    cpu_us: float  # CPU time of the node per response


def compare(
    run: Run,
    what: str,
    other: tuple[str, CliNode],
    node: CliNode,
    requests: Requests,
    connections: int = CONNECTIONS,
) -> Row:
    """Measure the rate of `node` relative to that of the `other` one, which has a name for the table."""
    rounds, seconds = run.size((5, 2.0), quick=(3, 1.5))
    name, other_node = other
    results: list[tuple[Round, Round]] = []
    for contender in (other_node, node):
        run_load(Load(contender.port, requests(0), connections, WARM_S)).require()
    for number in range(1, rounds + 1):
        sent = requests(number)
        first, second = (
            _measure(contender, Load(contender.port, sent, connections, seconds))
            for contender in (other_node, node)
        )
        results.append((first, second))
    ratio = statistics.median(second.rate / first.rate for first, second in results)
    theirs, ours = (_describe(rounds) for rounds in zip(*results, strict=True))
    return Row(
        run.benchmark, f"{what}: rate relative to {name}", "×", ratio, details=f"{ours}; {name}: {theirs}"
    )


def _measure(node: CliNode, load: Load) -> Round:
    processes = with_children(node.pid)
    before = cpu_seconds(processes)
    result = run_load(load).require()
    return Round(result.rate, (cpu_seconds(processes) - before) / result.answers * 1e6)


def _describe(rounds: Sequence[Round]) -> str:
    rate = statistics.median(measured.rate for measured in rounds)
    cpu_us = statistics.median(measured.cpu_us for measured in rounds)
    return f"{rate:,.0f}/s, {cpu_us:,.0f} µs of CPU"
