"""Runs servers for benchmarks, each in its own process.

A server prints its port when it is ready, and stops at the end of its standard input. So it also stops if the
benchmark is killed, because the pipe closes then.
"""

import contextlib
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator

import msgspec
import trio

STOP_TIMEOUT_S = 60.0  # a node finishes requests and commits before it exits


class ServerProcess(msgspec.Struct, frozen=True):
    pid: int
    port: int


@contextlib.contextmanager
def run_server(module: str, config: msgspec.Struct, core: int | None = None) -> Iterator[ServerProcess]:
    """Run `python -m module` with `config` as its argument, in JSON. `core`: pin it to this core; None: it
    may use all."""
    process = subprocess.Popen(
        [sys.executable, "-m", module, msgspec.json.encode(config).decode()],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    assert process.stdin is not None and process.stdout is not None
    try:
        if core is not None:
            os.sched_setaffinity(process.pid, {core})
        line = process.stdout.readline()
        if not line:
            raise RuntimeError(f"{module} exited with status {process.wait()} before it was ready")
        yield ServerProcess(process.pid, int(line))
    finally:
        process.stdin.close()
        try:
            process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def report_port(port: int) -> None:
    """Tell the benchmark that this server accepts connections. Called in the server's process."""
    os.write(1, b"%d\n" % port)


async def wait_for_end_of_input() -> None:
    """Return when the server should stop. Called in its process."""
    while True:
        await trio.lowlevel.wait_readable(0)
        if not os.read(0, 4096):
            return


async def read_lines() -> AsyncIterator[bytes]:
    """Yield the lines of standard input until its end. Called in the server's process."""
    rest = b""
    while True:
        await trio.lowlevel.wait_readable(0)
        data = os.read(0, 1 << 16)
        if not data:
            return
        *lines, rest = (rest + data).split(b"\n")
        for line in lines:
            yield line
