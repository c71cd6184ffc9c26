"""Gives each node the same small share of a core, as if it had a slow machine of its own.

The rate of many nodes on a few cores only shows these cores. So another process lets each node, with its
workers, run for one slice in SLICES, by SIGCONT and SIGSTOP. Twelve nodes then fit on two cores.
"""

import contextlib
import itertools
import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from typing import Final

from bench.measure import with_children
from bench.servers.cli_node import ROOT

SLICE_S: Final = 0.01
SLICES: Final = 6
CHILDREN_SLICES: Final = 50  # between two searches for new workers, each for one node
NICE: Final = -10  # so that slices end in time while all cores are busy


@contextlib.contextmanager
def slowed(pids: Sequence[int], slices: int = SLICES) -> Iterator[None]:
    """Slow these processes down during the block."""
    command = [sys.executable, "-m", __name__, *map(str, (slices, *pids))]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as pacer:
        assert pacer.stdout is not None
        pacer.stdout.readline()
        yield
    if pacer.returncode:
        raise RuntimeError(f"the process that slows the nodes down has failed with status {pacer.returncode}")


def _pace(slices: int, *pids: int) -> None:
    """Run until the standard input ends, which it also does if the benchmark is killed."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with contextlib.suppress(PermissionError):
        os.nice(NICE)
    machines = [with_children(pid) for pid in pids]
    try:
        _signal(machines, signal.SIGSTOP)
        print(flush=True)
        ends = time.monotonic()
        for turn in itertools.count():
            running = machines[turn % slices :: slices]
            _signal(running, signal.SIGCONT)
            if turn % CHILDREN_SLICES == 0:
                number = turn // CHILDREN_SLICES % len(pids)
                machines[number] = with_children(pids[number])
            ends = max(ends, time.monotonic() - SLICE_S / 2) + SLICE_S
            if select.select([sys.stdin], [], [], max(0.0, ends - time.monotonic()))[0]:
                return
            _signal(running, signal.SIGSTOP)
    finally:
        _signal(machines, signal.SIGCONT)


def _signal(machines: Sequence[Sequence[int]], number: signal.Signals) -> None:
    for pid in itertools.chain(*machines):
        with contextlib.suppress(ProcessLookupError):  # idle workers exit
            os.kill(pid, number)


if __name__ == "__main__":
    _pace(*map(int, sys.argv[1:]))
