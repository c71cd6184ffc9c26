"""Runs nodes with the command `heliograph node run` of any source tree, to compare versions and settings.

Nothing is imported from the tree, whose modules may have other names. Benchmarks use its HTTP API and its
commands, which stay compatible.
"""

import contextlib
import os
import signal
import subprocess
import sys
import time
import urllib.request
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec

from bench.servers.slow_clock import SlowClock

ROOT: Final = Path(__file__).parents[2]
PROGRAM: Final = "from cli.main import main; main(prog_name='heliograph')"
START_TIMEOUT_S: Final = 60.0
STOP_TIMEOUT_S: Final = 60.0  # a node finishes requests and commits before it exits
HEALTHY_TIMEOUT_S: Final = 120.0  # until all replicas of a new cluster are up to date
POLL_INTERVAL_S: Final = 0.01
STATUS_INTERVAL_S: Final = 0.5  # the status of a cluster costs all nodes a report
STATUS_POLLS: Final = HEALTHY_TIMEOUT_S / STATUS_INTERVAL_S  # within any timeout; each starts a process
# Linux divides the cores evenly between sessions, however many threads each has. A node in its own session is
# not killed with the benchmark, so it stops at the end of its input.
STOP_WITH_INPUT: Final = """
import os, threading
threading.Thread(target=lambda: os.read(0, 1) or os.kill(os.getpid(), 15), daemon=True).start()
"""
OUTPUT_SHOWN: Final = 2000  # characters of a failed node's output
FLAGS: Final = (
    *(f"limits.{name}_count=1000000000" for name in ("reads", "writes", "uploads", "sign_in", "sign_up")),
    *(f"accounts.argon2_{name}" for name in ("memory_kib=64", "passes=1", "lanes=1")),
    "accounts.access_token_s=86400",
    "storage.reserve_bytes=0",
)


class CliNode(msgspec.Struct, frozen=True):
    tree: Path
    data: Path
    pid: int
    port: int
    start_s: float  # until it served requests

    def command(self, *words: str) -> Any:
        """Run a command of the node's own version on its data directory. Returns the result of `--json`."""
        command = [*program(self.tree), *words, "--data", str(self.data), "--json"]
        done = subprocess.run(command, cwd=self.tree, env=environment(self.tree), stdout=subprocess.PIPE)
        return msgspec.json.decode(done.stdout)

    def set_cluster_setting(self, name: str, value: int) -> None:
        words = ["cluster", "settings", "set", name, str(value), "--data", str(self.data)]
        subprocess.run([*program(self.tree), *words], cwd=self.tree, env=environment(self.tree), check=True)


@contextlib.contextmanager
def running(
    tree: Path,
    data: Path,
    core: int | None = None,
    flags: Sequence[str] = (),
    words: Sequence[str] = (),
    prelude: str = "",
    clock: SlowClock | None = None,
) -> Iterator[CliNode]:
    """Run a node of the version in `tree`. `core`: pin it to this core. `words`: further arguments.
    The statements in `prelude` run before the command. With a `clock`, the node also gets an even share of
    the cores."""
    known = "".join(path.read_text() for path in (tree / "node").rglob("settings.py"))
    own = ("moderation.flood_accounts=0",) if "flood_accounts" in known else ()  # older versions lack it
    settings = [word for flag in (*FLAGS, *own, *flags) for word in ("--set", flag)]
    addresses = [word for name in ("http", "admin", "cluster") for word in (f"--{name}", "127.0.0.1:0")]
    has_session = clock is not None
    prelude = STOP_WITH_INPUT + prelude if has_session else prelude
    command = [*program(tree, prelude), "node", "run", "--data", str(data), *addresses, *settings, *words]
    log = data.with_name(data.name + ".log")
    began = time.monotonic()
    with log.open("wb") as output:
        process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE if has_session else subprocess.DEVNULL,
            start_new_session=has_session,
            stdout=output,
            stderr=output,
            cwd=tree,
            env=environment(tree) | (clock.environment if clock else {}),
        )
    try:
        if core is not None:
            os.sched_setaffinity(process.pid, {core})
        port = _wait_until_serving(process, log, START_TIMEOUT_S * (clock.factor if clock else 1))
        yield CliNode(tree, data, process.pid, port, time.monotonic() - began)
    finally:
        process.send_signal(signal.SIGTERM)
        try:
            process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
        process.communicate()


@contextlib.contextmanager
def cluster(
    tree: Path, data: Path, joining: Sequence[Path], last_core: int | None, last_flags: Sequence[str]
) -> Iterator[list[CliNode]]:
    """Run a cluster of the node with the directory `data` and new nodes with the directories `joining`, of
    which the last is pinned to a core and has additional settings. Yields when all replicas are up to
    date."""
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(running(tree, data))]
        nodes[0].command("cluster", "init")
        for folder in joining:
            token = nodes[0].command("cluster", "invite")["token"]
            core, flags = (last_core, last_flags) if folder == joining[-1] else (None, ())
            nodes.append(stack.enter_context(running(tree, folder, core, flags, ("--join", token))))
        wait_until_healthy(nodes[0])
        yield nodes


def wait_until_healthy(node: CliNode, timeout_s: float = HEALTHY_TIMEOUT_S) -> None:
    """Return when all replicas of the node's cluster are up to date."""
    deadline = time.monotonic() + timeout_s
    while not (status := node.command("cluster", "status"))["healthy"]:
        if time.monotonic() > deadline:
            raise RuntimeError(f"the cluster is not healthy after {timeout_s:.0f} s: {status}")
        time.sleep(timeout_s / STATUS_POLLS)


def distribute_rows(node: CliNode, timeout_s: float = HEALTHY_TIMEOUT_S) -> None:
    """Distribute the rows over all nodes of the cluster, and return when they have moved."""
    wait_until_healthy(node, timeout_s)
    node.command("cluster", "layout", "rows", "distributed")
    node.command("cluster", "layout", "apply", str(node.command("cluster", "layout", "plan")["version"]))
    deadline = time.monotonic() + 3 * timeout_s
    while (progress := node.command("cluster", "rebalance"))["rows_left"] or progress["votes_left"]:
        if time.monotonic() > deadline:
            raise RuntimeError(f"the rows have not moved: {progress}")
        time.sleep(timeout_s / STATUS_POLLS)
    wait_until_healthy(node, timeout_s)


def metrics(nodes: Sequence[CliNode]) -> Counter[str]:
    """Return the sums over all nodes and labels."""
    sums: Counter[str] = Counter()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for node in nodes:
        admin = msgspec.json.decode((node.data / "keys/addresses.json").read_bytes())["admin"]
        headers = {"Authorization": "Bearer " + (node.data / "keys/admin.token").read_text().strip()}
        with opener.open(urllib.request.Request(f"{admin}/metrics", headers=headers)) as response:
            for line in response.read().decode().splitlines():
                if line.startswith("heliograph_"):
                    name, _, value = line.rpartition(" ")
                    sums[name.partition("{")[0]] += float(value)
    return sums


def python_of(tree: Path) -> str:
    """Return the interpreter of the tree's own environment, or this one if it has none."""
    own = tree / ".venv" / "bin" / "python"
    return str(own) if own.exists() else sys.executable


def program(tree: Path, prelude: str = "") -> list[str]:
    """Return the words that run the tree's `heliograph`."""
    return [python_of(tree), "-c", prelude + PROGRAM]


def environment(tree: Path) -> dict[str, str]:
    """Return this environment without settings, and with bytecode files, which make starts faster. The path
    comes before that of an editable installation."""
    dropped = ("HELIOGRAPH_", "PYTHONDONTWRITEBYTECODE")
    kept = {name: value for name, value in os.environ.items() if not name.startswith(dropped)}
    return {**kept, "PYTHONPATH": str(tree)}


def _wait_until_serving(process: subprocess.Popen[bytes], log: Path, timeout_s: float) -> int:
    """Return the node's port when it has logged that it serves requests."""
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline and process.poll() is None:
        for line in log.read_bytes().splitlines():
            if b'"serving"' in line:
                return int(msgspec.json.decode(line)["http"].rpartition(":")[2])
        time.sleep(POLL_INTERVAL_S)
    raise RuntimeError(f"{process.args!r} does not serve: {log.read_text(errors='replace')[-OUTPUT_SHOWN:]}")
