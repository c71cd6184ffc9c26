"""A site of any version that grows from one node to a cluster, and what it does during a round of requests.

Each node has one core. A single node is pinned to one, and the nodes of a cluster have slowed clocks, by
which all rates and latencies are measured.
"""

import itertools
import os
import random
import shutil
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from bench.cases.visits import kept_site
from bench.cases.visits.kept_site import POSTPONE_CHECKS, READY_TIMEOUT_S, REPLACE_AFTER_S
from bench.cases.visits.visitors import Browsers
from bench.cases.writes.community import FLAGS, MIXED, VISIT, VISIT_OR_WRITE, Community, Writes
from bench.clients.cluster_load import Answers, ClusterLoad
from bench.content.api_content import wait_until
from bench.measure import CpuMeter
from bench.servers import cli_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.cli_node import CliNode
from bench.servers.slow_clock import SlowClock

REPLICAS: Final = 3  # with more nodes, rows are distributed
NODES_MAX: Final = 24
CORES: Final = len(os.sched_getaffinity(0))
JOBS_RUNNING: Final = "heliograph_media_jobs_running"  # they must not slow down the next round
ELECTIONS: Final = "heliograph_raft_elections_won_total"
LONGEST_PAUSE: Final = "heliograph_gc_pause_max_seconds"


class Round(NamedTuple):
    """The load of one measurement."""

    seconds: float
    warm_s: float
    clients: int  # of each node
    kind: str = "like"  # VISIT, VISIT_OR_WRITE, or as in `Writes.request`
    rate: float = 0.0  # as in `ClusterLoad`
    nodes: int | None = None  # that have clients; by default all


class Outcome(NamedTuple):
    answers: Answers
    cpu_s: float  # of all nodes and their workers
    grown: Counter[str]  # the metrics of all nodes, from before the first request until after the last job
    successes: int  # in that time
    pause_s: float  # the longest garbage collection of a node's last minute


class Site:
    """Its nodes run until `stack` ends. The first one starts with a copy of the community's data. With a
    `core`, it is pinned and stays alone."""

    def __init__(
        self,
        stack: ExitStack,
        tree: Path,
        community: Community,
        folder: Path,
        *,
        core: int | None = None,
        flags: Sequence[str] = (),
    ) -> None:
        self._tree, self._folder, self._core, self._visits = tree, folder, core, community.visits
        self._writes = Writes(community.members)
        self._all_writes = Writes(community.members + community.others)
        self._next_visits = [self._visits_of(number) for number in range(NODES_MAX)]
        shutil.copytree(community.data, folder / "0")
        self._flags = (*FLAGS, *tls_flags(write_certificate(folder)), *flags)
        self.clock = SlowClock(folder)
        self._stacks = stack.enter_context(kept_site.node_stacks(NODES_MAX))
        self.nodes = [self._start(0)]
        kept_site.wait_until_ready(self.nodes)

    def _visits_of(self, number: int) -> Iterator[bytes]:
        """Return a node's endless visits. Each node begins with other members."""
        first = number * len(self._visits) // NODES_MAX
        return itertools.cycle(visit.request for visit in self._visits[first:] + self._visits[:first])

    def _start(self, number: int, *words: str) -> CliNode:
        tree, data = self._tree, self._folder / str(number)
        node = cli_node.running(
            tree, data, self._core, self._flags, words, prelude=POSTPONE_CHECKS, clock=self.clock
        )
        return self._stacks[number].enter_context(node)

    def grow(self, size: int) -> None:
        """Start further nodes, all at once, and wait until the rows have moved."""
        first, numbers = self.nodes[0], range(len(self.nodes), size)
        if len(self.nodes) == 1:
            first.command("cluster", "init")
            first.set_cluster_setting("replace_after", REPLACE_AFTER_S)
        tokens = [first.command("cluster", "invite")["token"] for _ in numbers]
        self.clock.slow_down(max(1.0, size / CORES / 2))  # moving leaves the nodes idle much of the time
        with ThreadPoolExecutor(len(numbers)) as pool:
            self.nodes += pool.map(self._start, numbers, itertools.repeat("--join"), tokens)
        if size > REPLICAS:
            cli_node.distribute_rows(first, READY_TIMEOUT_S)
        kept_site.wait_until_ready(self.nodes)
        self.clock.slow_down(max(1.0, size / CORES))

    def clients(self, load: Round) -> closing[ClusterLoad]:
        self._writes.nodes = self._all_writes.nodes = len(self.nodes)
        if load.kind == VISIT:
            with closing(Browsers(self.nodes[-1].port)) as browsers:
                browsers.send(self._visits[:1])  # checks the page, which the load does not
        ports, source = [node.port for node in self.nodes[: load.nodes]], partial(self._request, load.kind)
        return closing(ClusterLoad(ports, load.clients, source, load.rate, self.clock.now))

    def _request(self, kind: str, number: int) -> bytes:
        if kind == VISIT or (kind == VISIT_OR_WRITE and random.getrandbits(1)):
            return next(self._next_visits[number])
        if kind == VISIT_OR_WRITE:
            return self._all_writes.request(MIXED, number)
        return self._writes.request(kind, number)

    def measure(self, load: Round) -> Outcome:
        before = cli_node.metrics(self.nodes)
        with self.clients(load) as clients:
            clients.run(load.warm_s)
            cpu = CpuMeter([node.pid for node in self.nodes])
            answers = clients.run(load.seconds, until_success=True)
            cpu_s = cpu.lap()
        pause_s = max(cli_node.metrics([node])[LONGEST_PAUSE] for node in self.nodes)
        for node in self.nodes:
            wait_until(
                partial(cli_node.metrics, [node]), lambda sums: not sums[JOBS_RUNNING], READY_TIMEOUT_S
            )
        after = cli_node.metrics(self.nodes)
        return Outcome(answers, cpu_s, after - before, clients.successes, pause_s)
