"""Measures a cluster with distributed rows while it grows from 3 to 6 and 12 nodes: each node's share of
rows, log entries and CPU time, feed pages, and pages while a holder is killed. Clients use all nodes in
turn."""

import os
import random
import shutil
import signal
import time
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from typing import Final, NamedTuple

import msgspec

from bench.content import api_content
from bench.content.api_content import Content, call
from bench.measure import cpu_seconds
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import cli_node
from bench.servers.cli_node import ROOT, CliNode

# By the number of nodes: the share of rows and entries, CPU time of a write, and of a feed page.
GOALS: Final = {6: (0.56, 0.65, 3.0), 12: (0.29, 0.4, 3.5)}
ATTEMPTS_MAX: Final = 5
RETRY_S: Final = 2.0  # as an overloaded node asks
CLIENTS: Final = 48
FLAGS: Final = ("http.processes=1", "media.workers=1")
AFTER_KILL_S: Final = 3.0


class Costs(NamedTuple):
    row_share: float  # of the mean node
    entries: float  # of the mean node, for a write
    write_s: float  # CPU time of the mean node
    page_s: float  # CPU time of all nodes together
    rounds: float  # of a page


def measure(run: Run) -> list[Row]:
    folder = run.folder / "distributed-rows"
    folder.mkdir(parents=True)
    rows: list[Row] = []
    all_rows = 0.0
    liked: set[tuple[str, str]] = set()
    try:
        with ExitStack() as stack:
            nodes = [stack.enter_context(cli_node.running(ROOT, folder / "0", flags=FLAGS))]
            content = api_content.create(nodes[0].port, run.tiny)
            nodes[0].command("cluster", "init")
            for size in (3, 6) if run.tiny else (3, 6, 12):
                while len(nodes) < size:
                    join = "--join", nodes[0].command("cluster", "invite")["token"]
                    nodes.append(
                        stack.enter_context(
                            cli_node.running(ROOT, folder / str(len(nodes)), None, FLAGS, join)
                        )
                    )
                cli_node.distribute_rows(nodes[0])
                costs = _costs(run, nodes, content, all_rows or _row_count(nodes) / 3, liked)
                all_rows = _row_count(nodes) / 3  # each row is on three nodes
                what = f"{size} nodes: CPU time of all nodes for a feed page"
                rows.append(Row(run.benchmark, what, "ms", costs.page_s * 1000))
                if size == 3:
                    of_three = costs
                else:
                    rows += _rows(run, size, costs, of_three)
            delay_s = _slowest_after_kill(nodes, content)
            return [
                *rows,
                Row(run.benchmark, "slowest page after a holder is killed", "s", delay_s, at_most(1)),
            ]
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _costs(
    run: Run, nodes: Sequence[CliNode], content: Content, all_rows: float, liked: set[tuple[str, str]]
) -> Costs:
    """`all_rows`: the number of all rows. `liked`: the token and the path of each like so far."""
    writes, pages = run.size((20_000, 10_000), quick=(3000, 2000), tiny=(150, 100))
    chance = random.Random(len(nodes))

    def place(number: int) -> tuple[int, str]:
        """Return the port and the token of a user, who stays with one node."""
        user = number % len(content.tokens)
        return nodes[user % len(nodes)].port, content.tokens[user]

    def write(number: int) -> None:
        (port, token), path = place(number), f"/v1/posts/{chance.choice(content.posts)}"
        if number % 13:
            liked.symmetric_difference_update({(token, path)})  # a repeated like would write nothing
            call(port, "POST" if (token, path) in liked else "DELETE", f"{path}/like", token)
        else:
            call(port, "POST", f"{path}/comments", token, msgspec.json.encode({"text": "a comment"}))

    def page(number: int) -> None:
        if number % 20 == 0:  # so that pages meet changed rows; its cost is subtracted
            write(number // 20)
        port, token = place(number)
        call(port, "GET", "/v1/feed?limit=20", token)

    row_share = _row_count(nodes) / len(nodes) / all_rows
    write_s, grown = _during(nodes, write, writes)
    entries = grown["heliograph_commands_applied_total"] / writes / len(nodes)
    _during(nodes, page, 3 * len(content.tokens))  # fills the caches
    page_s, grown = _during(nodes, page, pages)
    rounds = grown["heliograph_row_cache_rounds_total"] / pages
    return Costs(row_share, entries, write_s / len(nodes), page_s - write_s / 20, rounds)


def _until_accepted(request: Callable[[int], None], number: int) -> None:
    """Many nodes on few cores reject a request now and then, which costs them little."""
    for _ in range(ATTEMPTS_MAX - 1):
        try:
            return request(number)
        except RuntimeError as error:
            if "more requests than it can answer" not in str(error):
                raise
        time.sleep(RETRY_S)
    return request(number)


def _during(
    nodes: Sequence[CliNode], request: Callable[[int], None], count: int
) -> tuple[float, Counter[str]]:
    """Return the CPU time of all nodes for one request, and by how much their metrics have grown."""
    pids, before = [node.pid for node in nodes], cli_node.metrics(nodes)
    began_s = cpu_seconds(pids)
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(partial(_until_accepted, request), range(count)))
    return (cpu_seconds(pids) - began_s) / count, cli_node.metrics(nodes) - before


def _row_count(nodes: Sequence[CliNode]) -> float:
    return cli_node.metrics(nodes)["heliograph_rows"]


def _rows(run: Run, size: int, costs: Costs, of_three: Costs) -> list[Row]:
    share, write, page = GOALS[size]

    def relative(what: str, field: str, goal: float, note: str = "") -> Row:
        ratio = getattr(costs, field) / getattr(of_three, field)
        return Row(run.benchmark, f"{size} nodes, relative to 3: {what}", "×", ratio, at_most(goal), note)

    def times(field: str) -> str:
        return f"{getattr(costs, field) * 1e6:,.0f} and {getattr(of_three, field) * 1e6:,.0f} µs"

    return [
        relative("log entries of a node", "entries", share),
        relative("CPU time of a node for a write", "write_s", write, times("write_s")),
        relative("CPU time of all nodes for a feed page", "page_s", page, times("page_s")),
        Row(run.benchmark, f"{size} nodes: a node's share of the rows", "×", costs.row_share, at_most(share)),
        Row(run.benchmark, f"{size} nodes: rounds of fetches for a feed page", "", costs.rounds, at_most(1)),
    ]


def _slowest_after_kill(nodes: Sequence[CliNode], content: Content) -> float:
    """Read comments at the first node, which has not cached them, while another node dies."""
    os.kill(nodes[-1].pid, signal.SIGKILL)
    slowest_s, ends = 0.0, time.monotonic() + AFTER_KILL_S
    for post in content.posts:
        if (began := time.monotonic()) > ends:
            break
        call(nodes[0].port, "GET", f"/v1/posts/{post}/comments", content.tokens[0])
        slowest_s = max(slowest_s, time.monotonic() - began)
    return slowest_s
