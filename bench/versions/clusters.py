"""Small clusters: idle nodes, feeds from a follower, and writes after a node is killed."""

import http.client
import itertools
import os
import signal
import statistics
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from typing import Final

from bench.comparison import Contender, compare_cpu
from bench.content.api_content import Content, call
from bench.machine import SERVER_CORE
from bench.measure import percentile
from bench.registry import OTHER, RATE_GOAL
from bench.results import Row, at_most
from bench.servers import cli_node
from bench.servers.cli_node import CliNode
from bench.versions import requests
from bench.versions.checkouts import Versions
from bench.versions.starts import idle_shares

FOLLOWER_FLAGS: Final = ("cluster.weight=1",)  # of 100, so that it leads only a few partitions
IDLE_GOAL: Final = at_most(2)
RETRY_DELAY_S: Final = 0.05
WRITE_TIMEOUT_S: Final = 30.0


def _cluster(
    versions: Versions, tree: Path, nodes: int, last_core: int | None = None, last_flags: Sequence[str] = ()
) -> AbstractContextManager[list[CliNode]]:
    first = versions.copy()
    joining = [first.with_name(f"{first.name}-{number}") for number in range(1, nodes)]
    return cli_node.cluster(tree, first, joining, last_core, last_flags)


def three_nodes(versions: Versions) -> Iterator[Row]:
    with ExitStack() as stack:
        clusters = [
            stack.enter_context(_cluster(versions, tree, 3, SERVER_CORE, FOLLOWER_FLAGS))
            for tree in versions.trees
        ]
        shares = idle_shares(versions, [node for nodes in clusters for node in nodes])
        busiest = [max(shares[first : first + 3]) for first in range(0, len(shares), 3)]
        yield versions.row("idle node, the busiest of three", "% of a core", busiest, IDLE_GOAL)
        if len(clusters) > 1:
            followers = Contender.of(clusters[0][-1]), Contender.of(clusters[1][-1])
            feeds, per_round = (
                itertools.cycle(requests.feeds(versions.content)),
                requests.PARTS["feed"].per_round,
            )
            what = "feed page as JSON from a follower in a cluster of three"
            yield compare_cpu(versions.run, what, OTHER, followers, feeds, per_round, RATE_GOAL)


def six_nodes(versions: Versions) -> list[Row]:
    kills = versions.run.size(6, quick=2)
    shares, latencies = [], []
    for tree in versions.trees:
        with _cluster(versions, tree, 6) as nodes:
            shares.append(max(idle_shares(versions, nodes)))
            latencies.append(_kill_in_turn(nodes, versions.content, kills))
    median_ms = 1000 * statistics.median(latencies[-1])
    details = f"{kills} kills, each followed at once by a like for every author; median {median_ms:.0f} ms"
    p99 = [percentile(seconds, 99) for seconds in latencies]
    return [
        versions.row("idle node, the busiest of six", "% of a core", shares, IDLE_GOAL),
        versions.row("writes after one of six nodes is killed, p99", "s", p99, at_most(1.5), details),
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
