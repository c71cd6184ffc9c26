"""Compares two running servers with the same requests, in alternating rounds."""

import itertools
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing
from typing import Final

import msgspec

from bench.clients.load import Batches, Load, LoadResult
from bench.clients.load import run as run_load
from bench.machine import as_client
from bench.measure import CpuMeter
from bench.registry import Run
from bench.results import Goal, Row
from bench.servers.cli_node import CliNode
from node.operations.maintenance import shard_watch

CONNECTIONS: Final = 16
WARM_S: Final = 4.0  # fills caches, and lets a node start further processes
WARM_ROUNDS: Final = 2
QUIET_SHARE: Final = 0.1  # of a core; a server that uses less has finished its deferred work
QUIET_S: Final = 0.25
QUIET_TIMEOUT_S: Final = 300.0  # a new node builds its search index first

Requests = Callable[[int], list[bytes]]  # by the number of the round


class Round(msgspec.Struct, frozen=True):
    rate: float  # responses per second
    cpu_us: float  # CPU time of the server per response


class Contender(msgspec.Struct, frozen=True):
    port: int
    pids: tuple[int, ...]  # the processes whose CPU time counts, with their children

    @classmethod
    def of(cls, node: CliNode) -> Contender:
        return cls(node.port, (node.pid,))


class Cost(msgspec.Struct, frozen=True):
    """What the same requests took on one server."""

    rounds: list[Round]
    total_cpu_us: float  # per response, over all rounds and until the server was quiet again
    body_bytes: float

    def describe(self) -> str:
        return f"{describe(self.rounds)}, {self.body_bytes / 1000:.1f} KB"


def compare_cpu(
    run: Run,
    what: str,
    other_name: str,
    contenders: tuple[Contender, Contender],
    requests: Iterator[bytes],
    per_round: int,
    goal: Goal | None = None,
) -> Row:
    """Measure how many times more CPU time the first contender needs for a request than the second."""
    theirs, ours = costs(contenders, requests, *run.size((41, per_round), quick=(15, per_round)))
    ratio = statistics.median(a.cpu_us / b.cpu_us for a, b in zip(theirs.rounds, ours.rounds, strict=True))
    details = (
        f"{ours.describe()}; {other_name}: {theirs.describe()}; "
        f"including rare background work: {theirs.total_cpu_us / ours.total_cpu_us:.2f}×"
    )
    return Row(
        run.benchmark, f"{what}: requests per CPU second relative to {other_name}", "×", ratio, goal, details
    )


def costs(
    contenders: Sequence[Contender], requests: Iterator[bytes], rounds: int, per_round: int
) -> list[Cost]:
    """Send the same requests to the contenders, in turn. The CPU time of a round lasts until the contender's
    next one begins, so it includes work that is deferred beyond the response."""
    meters = [CpuMeter(contender.pids) for contender in contenders]
    cpu_s: list[list[float]] = [[] for _ in contenders]
    wall_s: list[list[float]] = [[] for _ in contenders]
    with ExitStack() as stack:
        stack.enter_context(as_client())
        _wait_until_quiet(meters)
        clients = [stack.enter_context(closing(Batches(each.port, CONNECTIONS))) for each in contenders]
        for _ in range(WARM_ROUNDS + rounds):
            batch = list(itertools.islice(requests, per_round))
            for client, meter, cpu, wall in zip(clients, meters, cpu_s, wall_s, strict=True):
                cpu.append(meter.lap())  # of the round before
                wall.append(client.send(batch))
        for cpu, last in zip(cpu_s, _wait_until_quiet(meters), strict=True):
            cpu.append(last)
    results = []
    for client, cpu, wall in zip(clients, cpu_s, wall_s, strict=True):
        laps = zip(wall[WARM_ROUNDS:], cpu[WARM_ROUNDS + 1 :], strict=True)
        measured = [Round(per_round / seconds, used / per_round * 1e6) for seconds, used in laps]
        results.append(Cost(measured, statistics.mean(each.cpu_us for each in measured), client.body_bytes))
    return results


def settle(*pids: int) -> None:
    """Return when these servers have finished their deferred work."""
    _wait_until_quiet([CpuMeter(pids)])


def finish_start(run: Run, *pids: int) -> None:
    """Return when new nodes have built their search index and, with all data, checked their shards. That
    check would last as long as the measurement, although it runs for only a fiftieth of a node's life."""
    if not run.quick:
        time.sleep(shard_watch.PAUSE_S)
    settle(*pids)


def _wait_until_quiet(meters: Sequence[CpuMeter]) -> list[float]:
    """Return the CPU time of each server from its last lap until all are quiet."""
    totals, deadline = [meter.lap() for meter in meters], time.monotonic() + QUIET_TIMEOUT_S
    while time.monotonic() < deadline:
        time.sleep(QUIET_S)
        laps = [meter.lap() for meter in meters]
        totals = [total + lap for total, lap in zip(totals, laps, strict=True)]
        if max(laps) < QUIET_SHARE * QUIET_S:
            break
    return totals


def compare(
    run: Run,
    what: str,
    other: tuple[str, CliNode],
    node: CliNode,
    requests: Requests,
    connections: int,
    goal: Goal,
) -> Row:
    """Measure the rate of `node` relative to that of the `other` one, which has a name for the table."""
    name, other_node = other
    results = _alternate_loads(run, (other_node, node), requests, connections)
    ratio = statistics.median(second.rate / first.rate for first, second in results)
    theirs, ours = (describe(rounds) for rounds in zip(*results, strict=True))
    return Row(
        run.benchmark, f"{what}: rate relative to {name}", "×", ratio, goal, f"{ours}; {name}: {theirs}"
    )


def _alternate_loads(
    run: Run, nodes: tuple[CliNode, CliNode], requests: Requests, connections: int
) -> list[tuple[LoadResult, LoadResult]]:
    """Let the load client use each of two nodes in turn. Returns the rounds, which are short because the
    speed of a shared machine changes within seconds."""
    rounds, seconds = run.size((19, 0.5), quick=(15, 0.3), tiny=(1, 0.1))
    warm_s = run.size(WARM_S, quick=WARM_S, tiny=0.3)
    for node in nodes:
        run_load(Load(node.port, requests(0), connections, warm_s)).require()
    results = []
    for number in range(1, rounds + 1):
        sent = requests(number)
        loads = [Load(node.port, sent, connections, seconds, pids=[node.pid]) for node in nodes]
        first, second = (run_load(load).require() for load in loads)
        results.append((first, second))
    return results


def same_cipher(*results: LoadResult) -> str:
    """Return the version of TLS and the cipher of some loads. Raises RuntimeError if they differ."""
    if len(ciphers := {result.cipher for result in results}) > 1:
        raise RuntimeError(f"the servers use different ciphers: {sorted(ciphers)}")
    return ciphers.pop()


def describe(rounds: Sequence[Round | LoadResult]) -> str:
    rate = statistics.median(measured.rate for measured in rounds)
    cpu_us = statistics.median(measured.cpu_us for measured in rounds)
    return f"{rate:,.0f}/s, {cpu_us:,.0f} µs of CPU"
