"""Ends a test that hangs, and shows where its threads and tasks wait.

The process exits, because a task that is shielded or waits for a thread cannot be cancelled. With several
workers, pytest reports the test as failed and runs the others in a new worker.
"""

import faulthandler
import gc
import os
import signal
import threading
import traceback
from contextlib import contextmanager, suppress

import trio

from bench.measure import with_children

TEST_TIMEOUT_S = 150  # a quick test
LONG_TEST_TIMEOUT_S = 600  # a slow test, a small proof, or a test in a browser or with ALMOST_NOTHING=1
SIMULATION_TIMEOUT_S = 3600  # `.ci/run` gives a simulation only idle cores, and no second try
HANDLER_TIMEOUT_S = 10
OUTPUT_TIMEOUT_S = 60  # until a program has printed what a test waits for


@contextmanager
def limited(name, timeout_s, output):
    """Exit if the block takes longer than `timeout_s`; 0 is no limit. `output` is a file descriptor."""

    def give_up(*_):
        with open(output, "w", closefd=False) as file:
            print(f"\n{name} did not end within {timeout_s} s.", file=file)
            for task in gc.get_objects():
                if type(task) is trio.lowlevel.Task and task.coro.cr_frame is not None:
                    stack = traceback.StackSummary.extract(task.iter_await_frames())
                    places = (f"{os.path.basename(frame.filename)}:{frame.lineno}" for frame in stack)
                    print(f"{task.name}: {' > '.join(places)}", file=file)
        faulthandler.dump_traceback(output)
        _kill_descendants(os.getpid())
        os._exit(1)

    signal.signal(signal.SIGALRM, give_up)
    signal.alarm(timeout_s)
    if timeout_s:  # the handler does not run while the main thread waits inside a C library
        faulthandler.dump_traceback_later(timeout_s + HANDLER_TIMEOUT_S, exit=True, file=output)
    try:
        yield
    finally:
        signal.alarm(0)
        faulthandler.cancel_dump_traceback_later()


def _kill_descendants(pid):
    """End the nodes of a test, which would otherwise take the cores from all later tests."""
    for child in with_children(pid)[1:]:
        with suppress(OSError):  # it has just ended
            os.kill(child, signal.SIGSTOP)  # so that it replaces none of its workers
            _kill_descendants(child)
            os.kill(child, signal.SIGKILL)


@contextmanager
def killed_if_late(process):
    """Kill the process if the block takes too long, which ends a wait for its output."""
    timer = threading.Timer(OUTPUT_TIMEOUT_S, process.kill)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
