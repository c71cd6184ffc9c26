"""A site of any version that grows from one node to a cluster, and what it does during a round of writes."""

import shutil
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack, closing, nullcontext
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from bench.cases.writes.community import Member, Writes
from bench.clients.cluster_load import Answers, ClusterLoad
from bench.content.api_content import wait_until
from bench.measure import CpuMeter
from bench.servers import cli_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.cli_node import CliNode
from bench.servers.slow_machines import slowed

FLAGS: Final = ("http.processes=1", "media.workers=1", "moderation.new_account_days=0")
REPLICAS: Final = 3  # with more nodes, rows are distributed
JOBS_RUNNING: Final = "heliograph_media_jobs_running"  # they must not slow down the next round
COUNTS_MODULE: Final = "cluster/replication/raft_counts.py"
COLLECTOR_MODULE: Final = "node/operations/admin/gauges.py"  # which `older_node` extends


class Round(NamedTuple):
    """The load of one measurement."""

    seconds: float
    warm_s: float
    clients: int  # of each node
    kind: str = "like"  # as in `Writes.request`
    slices: int = 1  # each node runs in one of so many
    rate: float = 0.0  # as in `ClusterLoad`
    nodes: int | None = None  # that have clients; by default all


class Outcome(NamedTuple):
    answers: Answers
    cpu_s: float  # of all nodes and their workers
    grown: Counter[str]  # the metrics of all nodes, from before the first request until after the last job
    successes: int  # in that time


class Site:
    """Its nodes run until `stack` ends. The first one starts with a copy of `data`."""

    def __init__(self, stack: ExitStack, tree: Path, data: Path, folder: Path) -> None:
        self.nodes: list[CliNode] = []
        self._stack, self._tree, self._folder = stack, tree, folder
        self._writes = Writes()
        shutil.copytree(data, folder / "0")
        self._flags = (*FLAGS, *tls_flags(write_certificate(folder)))
        self._start()

    def _start(self, *words: str) -> None:
        tree, data = self._tree, self._folder / str(len(self.nodes))
        lacks_counts = not (tree / COUNTS_MODULE).exists() and (tree / COLLECTOR_MODULE).exists()
        script = Path(__file__).with_name("older_node.py") if lacks_counts else None
        self.nodes.append(
            self._stack.enter_context(cli_node.running(tree, data, None, self._flags, words, script))
        )

    def grow(self, size: int, members: Sequence[Member]) -> None:
        """Add nodes, wait until the rows have moved, and let these members write from now on."""
        self._writes.members, self._writes.nodes = list(members), size
        first = self.nodes[0]
        if len(self.nodes) == 1 < size:
            first.command("cluster", "init")
        while len(self.nodes) < size:
            self._start("--join", first.command("cluster", "invite")["token"])
        if size > REPLICAS:
            cli_node.distribute_rows(first)
        elif size > 1:
            cli_node.wait_until_healthy(first)

    def measure(self, load: Round) -> Outcome:
        pids, ports = [node.pid for node in self.nodes], [node.port for node in self.nodes[: load.nodes]]
        write = partial(self._writes.request, load.kind)
        before = cli_node.metrics(self.nodes)
        with (
            closing(ClusterLoad(ports, load.clients, write, load.rate)) as clients,
            slowed(pids, load.slices) if load.slices > 1 else nullcontext(),
        ):
            clients.run(load.warm_s)
            cpu = CpuMeter(pids)
            answers = clients.run(load.seconds, until_success=True)
            cpu_s = cpu.lap()
        after = wait_until(lambda: cli_node.metrics(self.nodes), lambda sums: not sums[JOBS_RUNNING])
        return Outcome(answers, cpu_s, after - before, clients.successes)
