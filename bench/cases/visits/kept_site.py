"""A single node, or a cluster with distributed rows, that is formed once and started again by later runs.

    with KeptSite(ROOT, folder / "6-nodes", folder / "2000-users", 6).running() as nodes: ...

Each node serves HTTP/2 with TLS in one process, and its peers reach it over a long line. The nodes remember
each other's addresses, so their ports are kept too.
"""

import contextlib
import random
import shutil
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

import msgspec

from bench.comparison import settle
from bench.measure import with_children
from bench.servers import cli_node
from bench.servers.certificate import tls_flags, write_certificate
from bench.servers.cli_node import STATUS_INTERVAL_S, CliNode
from bench.servers.long_line import long_line

ROUND_TRIP_S: Final = 0.002
FLAGS: Final = ("http.processes=1", "media.workers=1")
# Each site gets a block of two ports per node, below the ports that Linux gives to outgoing connections.
FIRST_PORTS: Final = range(20_000, 32_000, 128)
TEAM_NODES: Final = 3  # a cluster grows by this many, so that new nodes copy only their share of the rows
REPLACE_AFTER_S: Final = 86_400  # so that a node that starts late keeps its partitions
READY_TIMEOUT_S: Final = 900.0  # for the search index of 200,000 posts, or for moving 18,000 blobs
# The daily scrub of blobs would begin a minute after the start, and the next check of shards after half a
# minute. They are a small part of a node's life, but would cost more than the pages that are measured then.
POSTPONE_CHECKS: Final = """
from cluster.blob_replication import scrub
from node.operations.maintenance import shard_watch
scrub.START_DELAY_S = shard_watch.PAUSE_S = 86_400.0
"""


class Formed(msgspec.Struct, frozen=True):
    data_ns: int  # when its data set was generated
    first_port: int


class KeptSite(msgspec.Struct, frozen=True):
    tree: Path  # of the version that runs; a later run may name another one that can open the data
    folder: Path
    data: Path  # the folder of a data set of `bench.cases.visits.kept_data`
    node_count: int = 1

    @contextlib.contextmanager
    def running(self, flags: Sequence[str] = (), prelude: str = "") -> Iterator[list[CliNode]]:
        """Yield the nodes when they are ready to be measured. `flags`: further settings. `prelude`: lines
        of Python that the first node runs before it starts, such as those of a profiler."""
        first_port = self.form()
        ports = range(first_port, first_port + 2 * self.node_count, 2)
        with contextlib.ExitStack() as lines, node_stacks(self.node_count) as stacks:

            def start(number: int) -> CliNode:
                own_flags = [f"cluster.advertise=127.0.0.1:{ports[number]}", *flags]
                node = self._node(number, ports[number] + 1, own_flags, prelude="" if number else prelude)
                return stacks[number].enter_context(node)

            for port in ports if self.node_count > 1 else ():
                lines.enter_context(long_line(port + 1, ROUND_TRIP_S / 2, own_port=port))
            with ThreadPoolExecutor(self.node_count) as pool:
                nodes = list(pool.map(start, range(self.node_count)))
            wait_until_ready(nodes)
            yield nodes

    def form(self) -> int:
        """Create the nodes' directories, unless they exist for this data set. Returns the first port."""
        path, data_ns = self.folder / "formed.json", (self.data / "manifest").stat().st_mtime_ns
        if path.exists() and (formed := _read(path)).data_ns == data_ns:
            return formed.first_port
        shutil.rmtree(self.folder, ignore_errors=True)
        shutil.copytree(self.data / "node", self.folder / "0")
        used = {_read(other).first_port for other in self.folder.parent.glob(f"*/{path.name}")}
        first_port = random.choice([port for port in FIRST_PORTS if port not in used])
        if self.node_count > 1:
            self._form_cluster(first_port)
        path.write_bytes(msgspec.json.encode(Formed(data_ns, first_port)))
        return first_port

    def _form_cluster(self, first_port: int) -> None:
        """The nodes listen on the ports of their lines, so that rows and blobs move without the delay."""
        with node_stacks(self.node_count) as stacks:
            nodes = [stacks[0].enter_context(self._node(0, first_port))]
            wait_until_ready(nodes)
            nodes[0].command("cluster", "init")
            nodes[0].set_cluster_setting("replace_after", REPLACE_AFTER_S)
            # All at once, because writes can time out while a new node copies the rows.
            tokens = [nodes[0].command("cluster", "invite")["token"] for _ in range(1, self.node_count)]
            for number, token in enumerate(tokens, start=1):
                join = "--join", token
                node = self._node(number, first_port + 2 * number, words=join)
                nodes.append(stacks[number].enter_context(node))
                if (self.node_count - len(nodes)) % TEAM_NODES == 0 and len(nodes) >= TEAM_NODES:
                    cli_node.distribute_rows(nodes[0], READY_TIMEOUT_S)
            wait_until_ready(nodes)

    def _node(
        self,
        number: int,
        peer_port: int,
        flags: Sequence[str] = (),
        words: Sequence[str] = (),
        prelude: str = "",
    ) -> contextlib.AbstractContextManager[CliNode]:
        certificates = self.folder / f"{number}-tls"  # of its own, because nodes reload a changed file
        certificates.mkdir(exist_ok=True)
        flags = [*FLAGS, *tls_flags(write_certificate(certificates)), *flags]
        words = ["--cluster", f"127.0.0.1:{peer_port}", *words]
        prelude = f"{POSTPONE_CHECKS}{prelude}\n"
        return cli_node.running(self.tree, self.folder / str(number), None, flags, words, prelude=prelude)


@contextlib.contextmanager
def node_stacks(count: int) -> Iterator[list[contextlib.ExitStack]]:
    """Yield a stack for each node, and stop all nodes at once. In turn, they would hand their leaderships to
    each other, and the last ones would wait for a majority."""
    stacks = [contextlib.ExitStack() for _ in range(count)]
    try:
        yield stacks
    finally:
        with ThreadPoolExecutor(count) as pool:
            list(pool.map(contextlib.ExitStack.close, stacks))


def wait_until_ready(nodes: Sequence[CliNode]) -> None:
    """Return when all replicas are up to date, the search indexes are complete, and the checks of the start
    have ended."""
    if len(nodes) > 1:
        cli_node.wait_until_healthy(nodes[0], READY_TIMEOUT_S)
    deadline = time.monotonic() + READY_TIMEOUT_S
    for node in nodes:
        while not has_index(node) or _is_checking(node):
            if time.monotonic() > deadline:
                raise RuntimeError(f"{node.data} still builds its search index, or checks its shards")
            time.sleep(STATUS_INTERVAL_S)
        settle(node.pid)


def _is_checking(node: CliNode) -> bool:
    """Return whether a child process of the node checks a shard."""
    for pid in with_children(node.pid)[1:]:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it may just have ended
            if b"/shards/" in Path(f"/proc/{pid}/cmdline").read_bytes():
                return True
    return False


def has_index(node: CliNode) -> bool:
    metrics = cli_node.metrics([node])
    return metrics["heliograph_search_built_ratio"] == 1 and metrics["heliograph_search_behind_seconds"] < 1


def _read(path: Path) -> Formed:
    return msgspec.json.decode(path.read_bytes(), type=Formed)
