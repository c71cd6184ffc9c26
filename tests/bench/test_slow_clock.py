"""A process with a slowed clock reads the benchmark's time, and its timers follow it."""

import subprocess
import sys
import time

import pytest

from bench.servers.slow_clock import SlowClock

FACTOR, WAIT_S = 4, 0.02
PROGRAM = f"""
import select, sys, threading, time
waits = (time.sleep, threading.Event().wait, select.epoll().poll, lambda s: select.poll().poll(1000 * s))
while sys.stdin.readline():
    for wait in waits:
        began = time.monotonic()
        wait({WAIT_S})
        assert time.monotonic() - began > 0.9 * {WAIT_S}, wait
    print(time.monotonic(), time.time(), flush=True)
"""


@pytest.mark.slow
def test_a_running_process_follows_each_new_factor(tmp_path):
    clock = SlowClock(tmp_path)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(
        [sys.executable, "-c", PROGRAM], env=clock.environment, text=True, **pipes
    ) as child:
        for factor in (1, FACTOR, 2):
            clock.slow_down(factor)
            before = clock.now()
            print(file=child.stdin, flush=True)
            monotonic, wall = map(float, child.stdout.readline().split())
            assert before + 3 * WAIT_S < monotonic <= clock.now()
            assert wall - monotonic == pytest.approx(time.time() - time.monotonic(), abs=1)
    assert time.monotonic() - clock.now() > 3 * WAIT_S * (FACTOR - 1)
