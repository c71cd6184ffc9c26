"""Clusters of two versions: idle nodes, feeds from a follower, and writes after a node is killed."""

import http.client
import itertools
import os
import signal
import statistics
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from typing import Final

from bench.comparison import Contender, compare_cpu
from bench.content.api_content import Content, call
from bench.machine import SERVER_CORE
from bench.measure import percentile
from bench.results import Row, at_most
from bench.servers import cli_node
from bench.servers.cli_node import CliNode
from bench.versions import requests
from bench.versions.pair import OTHER, Pair
from bench.versions.starts import idle_shares

FOLLOWER_FLAGS: Final = ("cluster.weight=1",)  # of 100, so that it leads only a few partitions
IDLE_GOAL: Final = at_most(2)
RETRY_DELAY_S: Final = 0.05
WRITE_TIMEOUT_S: Final = 30.0


def _cluster(
    pair: Pair, tree: Path, nodes: int, last_core: int | None = None, last_flags: Sequence[str] = ()
) -> AbstractContextManager[list[CliNode]]:
    first = pair.copy()
    joining = [first.with_name(f"{first.name}-{number}") for number in range(1, nodes)]
    return cli_node.cluster(tree, first, joining, last_core, last_flags)


def three_nodes(pair: Pair) -> list[Row]:
    with (
        _cluster(pair, pair.trees[0], 3, SERVER_CORE, FOLLOWER_FLAGS) as other,
        _cluster(pair, pair.trees[1], 3, SERVER_CORE, FOLLOWER_FLAGS) as this,
    ):
        shares = idle_shares(pair, [*other, *this])
        busiest = [max(shares[:3]), max(shares[3:])]
        followers = Contender.of(other[-1]), Contender.of(this[-1])
        feeds, per_round = itertools.cycle(requests.feeds(pair.content)), requests.PARTS["feed"].per_round
        what = "feed page as JSON from a follower in a cluster of three"
        return [
            pair.row("idle node, the busiest of three", "% of a core", busiest, IDLE_GOAL),
            compare_cpu(pair.run, what, OTHER, followers, feeds, per_round, requests.GOAL),
        ]


def six_nodes(pair: Pair) -> list[Row]:
    kills = pair.run.size(6, quick=2)
    shares, latencies = [], []
    for tree in pair.trees:
        with _cluster(pair, tree, 6) as nodes:
            shares.append(max(idle_shares(pair, nodes)))
            latencies.append(_kill_in_turn(nodes, pair.content, kills))
    medians = " and ".join(f"{statistics.median(seconds) * 1000:.0f}" for seconds in reversed(latencies))
    details = f"{kills} kills, each followed at once by a like for every author; medians {medians} ms"
    p99 = [percentile(seconds, 99) for seconds in latencies]
    return [
        pair.row("idle node, the busiest of six", "% of a core", shares, IDLE_GOAL),
        pair.row("writes after one of six nodes is killed, p99", "s", p99, at_most(1.5), details),
    ]


def _kill_in_turn(nodes: list[CliNode], content: Content, kills: int) -> list[float]:
    """Return the latencies of the writes that were sent right after a kill."""
    latencies: list[float] = []
    with ExitStack() as restarted:
        for number in range(kills):
            victim = nodes.pop()
            _like_all_authors(nodes, content, content.tokens[2 * number])
            os.kill(victim.pid, signal.SIGKILL)
            latencies += _like_all_authors(nodes, content, content.tokens[2 * number + 1])
            if number + 1 < kills:
                nodes.insert(0, restarted.enter_context(cli_node.running(victim.tree, victim.data)))
                cli_node.wait_until_healthy(nodes[0])
    return latencies


def _like_all_authors(nodes: Sequence[CliNode], content: Content, token: str) -> list[float]:
    """Like a post of each author at the same time, through all nodes. Returns the seconds, with retries."""
    posts = content.posts[:: len(content.posts) // len(content.tokens)]
    began = time.monotonic()

    def like(node: CliNode, post: str) -> float:
        while True:
            try:
                call(node.port, "POST", f"/v1/posts/{post}/like", token)
                return time.monotonic() - began
            except (RuntimeError, OSError, http.client.HTTPException):
                if time.monotonic() > began + WRITE_TIMEOUT_S:
                    raise
                time.sleep(RETRY_DELAY_S)

    with ThreadPoolExecutor(len(posts)) as pool:
        return list(pool.map(like, itertools.cycle(nodes), posts))
