"""The start of a single node, and what it uses while it is idle."""

import shutil
import statistics
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from bench.measure import cpu_seconds, resident_bytes, with_children
from bench.results import Row, at_most
from bench.servers import cli_node
from bench.servers.cli_node import CliNode
from bench.versions import commands
from bench.versions.checkouts import Versions

SETTLE_S: Final = 4.0  # after this time, the tasks of a start are finished and groups are quiet


def start(versions: Versions) -> list[Row]:
    empty = [versions.new_folder(f"empty-{number}") for number in range(len(versions.trees))]
    rows = [versions.row("start until ready, empty", "s", _start_times(versions, empty), at_most(1))]
    full = [versions.copy(commands.own_data(versions, tree)) for tree in versions.trees]
    what = "… with a tenth of the benchmarks' data, after a clean stop"
    rows.append(versions.row(what, "s", _start_times(versions, full), at_most(2)))
    for data in full:
        shutil.rmtree(data)
    return rows


def _start_times(versions: Versions, folders: Sequence[Path]) -> list[float]:
    """Return the median for each version. The first start, which creates files, does not count."""
    times: list[list[float]] = [[] for _ in folders]
    for _ in range(1 + versions.run.size(7, quick=3)):
        for tree, data, measured in zip(versions.trees, folders, times, strict=True):
            with cli_node.running(tree, data) as node:
                measured.append(node.start_s)
    return [statistics.median(measured[1:]) for measured in times]


def idle(versions: Versions) -> list[Row]:
    with ExitStack() as stack:
        empty = [
            stack.enter_context(cli_node.running(tree, versions.new_folder("empty")))
            for tree in versions.trees
        ]
        nodes = [*empty, *stack.enter_context(versions.nodes(None))]
        shares = idle_shares(versions, nodes)
        memory = [resident_bytes(node.pid, node.data) / 1e6 for node in nodes]
    count, with_content = len(empty), f"with {len(versions.content.posts)} posts: {memory[-1]:.0f} MB"
    return [
        versions.row(
            "resident memory of an idle, empty node", "MB", memory[:count], at_most(70), with_content
        ),
        versions.row("idle node, alone", "% of a core", shares[count:], at_most(0.5)),
    ]


def idle_shares(versions: Versions, nodes: Sequence[CliNode]) -> list[float]:
    """Return the percentage of a core that each node uses, with its child processes."""
    time.sleep(SETTLE_S)
    processes = [with_children(node.pid) for node in nodes]
    before, began = [cpu_seconds(pids) for pids in processes], time.monotonic()
    time.sleep(versions.run.size(20.0, quick=6.0))
    used = [cpu_seconds(pids) - earlier for pids, earlier in zip(processes, before, strict=True)]
    return [100 * seconds / (time.monotonic() - began) for seconds in used]
