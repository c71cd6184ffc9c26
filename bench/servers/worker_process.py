"""Runs nodes in their own processes, and sends them commands: one line of JSON each, with one line in
response."""

import os
import subprocess
import sys
import time
from typing import Any, Final

import msgspec
import trio

from bench.servers.server_process import read_lines

STOP_TIMEOUT_S: Final = 60.0
LOOP_SAMPLE_INTERVAL_S: Final = 0.01


class Process:
    """The process of one node, as the benchmark sees it."""

    def __init__(self, module: str, config: msgspec.Struct) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-m", module, msgspec.json.encode(config).decode()],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )

    def send(self, name: str, **arguments: Any) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(msgspec.json.encode({"command": name, **arguments}) + b"\n")
        self.process.stdin.flush()

    def receive(self) -> Any:
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        if not line:
            raise RuntimeError(f"a node exited with status {self.process.wait(STOP_TIMEOUT_S)}")
        return msgspec.json.decode(line)

    def call(self, name: str, **arguments: Any) -> Any:
        self.send(name, **arguments)
        return self.receive()

    def kill(self) -> None:
        """Kill the process with SIGKILL."""
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        assert self.process.stdin is not None
        self.process.stdin.close()
        try:
            self.process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


def call_all(processes: list[Process], name: str, **arguments: Any) -> list[Any]:
    for process in processes:
        process.send(name, **arguments)
    return [process.receive() for process in processes]


# --- in the node's process -----------------------------------------------------------------------------
async def serve_calls(commands: object) -> None:
    """Run the commands of the benchmark until the end of standard input. Each is a method of `commands`."""
    async for line in read_lines():
        call = msgspec.json.decode(line)
        result = await getattr(commands, call.pop("command"))(**call)
        # A large result fills the pipe while the benchmark waits for another node, which needs this one.
        await trio.to_thread.run_sync(respond, result)


def respond(result: Any) -> None:
    data = msgspec.json.encode(result) + b"\n"
    while data:
        data = data[os.write(1, data) :]


async def measure_loop_delays(delays: list[float]) -> None:
    """Append to `delays` how much later than requested the event loop wakes up, in seconds, until
    cancelled."""
    while True:
        due = time.perf_counter() + LOOP_SAMPLE_INTERVAL_S
        await trio.sleep(LOOP_SAMPLE_INTERVAL_S)
        delays.append(time.perf_counter() - due)
