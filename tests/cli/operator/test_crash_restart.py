"""A process restarts its program after a fatal signal."""

import os
import signal
import socket
import subprocess
import sys
import time

import pytest

from tests.crash.node_process import NodeProcess

PROGRAM = """
import ctypes, faulthandler, os, sys, threading
from cli.operator.crash_restart import LEFT, Restarts
restarts = Restarts()
faulthandler.enable(open(os.devnull, "w"))
print(os.getpid(), os.environ.get(LEFT, ""), flush=True)
if sys.argv[1] != "early":
    restarts.serves()
if sys.argv[1] == "thread":
    thread = threading.Thread(target=ctypes.string_at, args=(8,))
    thread.start()
    thread.join()
if sys.argv[1] == "sent":  # while threads compete for the interpreter's lock
    def compete():
        while True:
            os.getcwd(), sum(range(2000))
    for _ in range(3):
        threading.Thread(target=compete).start()
    os.posix_spawnp("sh", ["sh", "-c", "kill -ABRT $PPID"], os.environ)
    compete()
os.abort()
"""


def run(*arguments):
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, *arguments], capture_output=True, text=True, check=False, timeout=60
    )
    processes, left = zip(*(line.split(" ") for line in done.stdout.splitlines()), strict=True)
    assert len(set(processes)) == 1, "the restarted program must have the same process id"
    return done.returncode, left


@pytest.mark.slow
@pytest.mark.parametrize("where", ["main", "thread", "sent"])
def test_a_crashed_program_is_restarted_a_few_times(where):
    fatal = signal.SIGSEGV if where == "thread" else signal.SIGABRT
    assert run(where) == (-fatal, ("", "4", "3", "2", "1", "0"))


def test_a_program_that_crashes_before_it_serves_is_not_restarted():
    assert run("early") == (-signal.SIGABRT, ("",))
    assert os.environ.get("_HELIOGRAPH_RESTARTS_LEFT") is None


@pytest.mark.slow
def test_a_node_that_crashes_while_it_stops_is_not_restarted(tmp_path):
    node = NodeProcess(tmp_path / "node", "http.graceful_s=60")
    try:
        with socket.create_connection(("127.0.0.1", int(node.url.rpartition(":")[2]))) as unfinished:
            head = "POST /v1/users HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
            unfinished.sendall(f"{head}Content-Length: 9\r\nExpect: 100-continue\r\n\r\n".encode())
            assert b" 100 " in unfinished.recv(1000)
            node.process.send_signal(signal.SIGTERM)
            while not node.said("stopping"):
                time.sleep(0.01)
            node.process.send_signal(signal.SIGABRT)
            assert node.process.wait(30) == -signal.SIGABRT
    finally:
        node.kill()
