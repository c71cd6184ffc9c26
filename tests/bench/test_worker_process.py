"""The calls of a benchmark to the processes of its nodes."""

import subprocess
import sys

import pytest

from bench.servers.cli_node import ROOT
from tests.hangs import killed_if_late

NODE = """
import select, sys, trio
from bench.servers.worker_process import serve_calls

class Commands:
    async def large(self):
        return "x" * 2_000_000

async def main():
    async with trio.open_nursery() as nursery:
        nursery.start_soon(serve_calls, Commands())
        while select.select([], [1], [], 0)[1]:
            await trio.sleep(0.01)
        print("the pipe is full", file=sys.stderr, flush=True)

trio.run(main)
"""


@pytest.mark.slow
def test_a_node_keeps_running_while_nobody_reads_its_result():
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([sys.executable, "-c", NODE], cwd=ROOT, **pipes) as node, killed_if_late(node):
        node.stdin.write(b'{"command": "large"}\n')
        node.stdin.close()
        assert node.stderr.readline() == b"the pipe is full\n"
        assert node.stdout.read().count(b"x") == 2_000_000
