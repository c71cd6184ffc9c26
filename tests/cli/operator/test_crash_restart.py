"""A process restarts its program after a fatal signal."""

import os
import signal
import subprocess
import sys

import pytest

PROGRAM = """
import ctypes, faulthandler, os, sys, threading
from cli.operator.crash_restart import LEFT, Restarts
restarts = Restarts()
faulthandler.enable(open(os.devnull, "w"))
print(os.getpid(), os.environ.get(LEFT, ""), flush=True)
if sys.argv[1] != "early":
    restarts.serves()
if sys.argv[1] == "stopping":
    restarts.stops()
if sys.argv[1] == "thread":
    thread = threading.Thread(target=ctypes.string_at, args=(8,))
    thread.start()
    thread.join()
os.abort()
"""


def run(*arguments):
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, *arguments], capture_output=True, text=True, check=False
    )
    processes, left = zip(*(line.split(" ") for line in done.stdout.splitlines()), strict=True)
    assert len(set(processes)) == 1, "the restarted program must have the same process id"
    return done.returncode, left


@pytest.mark.parametrize("where", ["main", "thread"])
def test_a_crashed_program_is_restarted_a_few_times(where):
    fatal = signal.SIGABRT if where == "main" else signal.SIGSEGV
    assert run(where) == (-fatal, ("", "4", "3", "2", "1", "0"))


def test_a_program_that_crashes_before_it_serves_is_not_restarted():
    assert run("early") == (-signal.SIGABRT, ("",))
    assert os.environ.get("_HELIOGRAPH_RESTARTS_LEFT") is None


def test_a_program_that_crashes_while_it_stops_is_not_restarted():
    assert run("stopping") == (-signal.SIGABRT, ("",))
