"""Compares the replicas of all partitions byte for byte, when an admin asks for it.

A `Digest` command in the log of each partition makes all replicas compute a hash of their rows at the same
index. Then the hashes of all reachable nodes are collected and compared. Unreachable nodes are left out.
If rows are distributed, each partition is compared on the nodes that hold it.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec
import trio

from cluster.members import meta_rows
from cluster.partition.commands import Digest
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.links import Links
from cluster.peers.messages import Digests, GetDigests, Order
from cluster.replication.engine import Engine
from cluster.replication.waiters import Postponed
from cluster.routing.router import Router
from cluster.status import NAME_LETTERS
from node.operations.maintenance.shard_watch import ShardWatch

FETCH_TIMEOUT_S: Final = 2.0  # for the digests of a node, which it has already computed
DIGEST_TIMEOUT_S: Final = 600.0  # for one partition, because all of its rows are read
CONCURRENT_DIGESTS_MAX: Final = 4  # partitions; each blocks the apply thread of its shard meanwhile
SAME_INDEX_TIMEOUT_S: Final = 30.0  # until all replicas have applied the same `Digest` command
POLL_INTERVAL_S: Final = 0.1
NOT_HELD: Final = (0, b"")  # in place of index and digest
CHECK: Final = "check"  # the `Order` that makes a node check its shards


class PartitionError(msgspec.Struct, frozen=True):
    partition: int
    why: str


class UnreachableNode(msgspec.Struct, frozen=True):
    node_id: str
    address: str
    why: str


class Difference(msgspec.Struct, frozen=True):
    partition: int
    index: int
    digests: dict[str, str]  # node → digest


class ComparisonResult(msgspec.Struct, frozen=True):
    compared: int  # number of compared partitions
    replicas: int  # number of compared nodes
    different: tuple[Difference, ...]
    unheard: tuple[PartitionError, ...]  # partitions that could not be compared
    seconds: float
    left_out: tuple[UnreachableNode, ...] = ()  # nodes whose replicas were not compared


class ReplicaDigests:
    """The comparison as one node makes it, and its answers to the others."""

    def __init__(self, me: bytes, engine: Engine, router: Router, shard_watch: ShardWatch) -> None:
        self._me = me
        self._engine = engine
        self._router = router
        self._shard_watch = shard_watch
        self._links: Links | None = None

    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        self._links = links
        links.serve(GetDigests, self._serve)

    def _is_dead(self, node: bytes) -> bool:
        """Return whether a request would be hopeless. A busy node may seem to be unreachable for a moment,
        although it still answers on an open link."""
        links = self._links
        return node != self._me and (links is None or not (links.reachable(node) or links.connected(node)))

    async def compare(self, switched_off: frozenset[bytes] = frozenset()) -> ComparisonResult:
        """Compare the replicas of all reachable nodes. Nothing is compared while a node has damaged data,
        because reading them could stop that node before it has repaired them. The nodes that are
        `switched_off` are not missed."""
        started_at = trio.current_time()
        with self._router.read() as rows:
            members = {node: member.address for node, member in meta_rows.members(rows).items()}
        members = {node: address for node, address in members.items() if node not in switched_off}
        comparison = Comparison(members or {self._me: ""})
        self._leave_out_dead(comparison)
        if damaged := await self._check_shards(comparison.nodes):
            comparison.errors += [PartitionError(number, damaged) for number in self._engine.partitions]
            return comparison.result(trio.current_time() - started_at)
        limiter = trio.CapacityLimiter(CONCURRENT_DIGESTS_MAX)

        async def order(number: int) -> None:
            try:
                async with limiter:
                    with trio.fail_after(DIGEST_TIMEOUT_S):
                        await self._router.execute_repeatable(number, Digest())
                comparison.pending.add(number)
            except (Postponed, trio.TooSlowError) as error:
                comparison.errors.append(PartitionError(number, str(error) or "no response in time"))

        async with trio.open_nursery() as nursery:
            for number in self._engine.partitions:
                nursery.start_soon(order, number)
        with trio.move_on_after(SAME_INDEX_TIMEOUT_S):
            while comparison.pending:
                self._leave_out_dead(comparison)
                for node in comparison.nodes:
                    await self._collect(node, comparison)
                comparison.compare_complete()
                if comparison.pending:
                    await trio.sleep(POLL_INTERVAL_S)
        return comparison.result(trio.current_time() - started_at)

    def _leave_out_dead(self, comparison: Comparison) -> None:
        for node in comparison.nodes:
            if self._is_dead(node):
                comparison.leave_out(node)

    async def _check_shards(self, nodes: Iterable[bytes]) -> str:
        """Make all nodes check their shards. Returns which nodes have damaged data; empty if there are
        none."""
        damaged: list[str] = []

        async def check(node: bytes) -> None:
            try:
                if node == self._me:
                    if finding := await self._shard_watch.check():
                        raise PeerRefused("damaged", finding)
                elif self._links is not None:
                    await self._links.call(node, Order(CHECK), deadline_s=DIGEST_TIMEOUT_S)
            except PeerRefused as error:
                if error.code == "damaged":  # otherwise an older version that does not know this operation
                    damaged.append(f"node {node.hex()[:NAME_LETTERS]} has damaged data: {error.detail}")
            except (PeerUnreachable, PeerSilent):
                return  # the comparison will report it

        async with trio.open_nursery() as nursery:
            for node in nodes:
                nursery.start_soon(check, node)
        return "; ".join(sorted(damaged))

    async def _collect(self, node: bytes, comparison: Comparison) -> None:
        """Fetch the digests of one node for the partitions that are not compared yet."""
        request = GetDigests(tuple(sorted(comparison.pending)))
        response: Any
        try:
            if node == self._me:
                response = await self._serve(node, request)
            else:
                assert self._links is not None
                response = await self._links.call(node, request, deadline_s=FETCH_TIMEOUT_S)
        except (PeerUnreachable, PeerSilent, PeerRefused) as error:
            comparison.silent[node] = str(error) or type(error).__name__
        else:
            comparison.silent.pop(node, None)
            comparison.add(node, response.digests)

    async def _serve(self, _: bytes, request: GetDigests) -> Digests:
        if request.of_state:
            digests = map(msgspec.structs.astuple, self._shard_watch.digests())
            return Digests(tuple(entry for entry in digests if entry[0] in request.partitions), of_state=True)
        absent = self._engine.holdings.absent
        latest = ((n, NOT_HELD if n in absent else self._engine.digested(n)) for n in request.partitions)
        return Digests(tuple((number, *last) for number, last in latest if last is not None))


class Comparison:
    """Collects the digests of all nodes, and compares those of a partition once all have the same index."""

    def __init__(self, addresses: Mapping[bytes, str]) -> None:
        self.nodes = tuple(addresses)
        self.pending: set[int] = set()  # partitions that are not compared yet
        self.silent: dict[bytes, str] = {}  # node → why it has not sent its digests
        self.errors: list[PartitionError] = []
        self._addresses = addresses
        self._left_out: list[UnreachableNode] = []
        self._received: dict[int, dict[bytes, tuple[int, bytes]]] = {}
        self._compared = 0
        self._different: list[Difference] = []

    def leave_out(self, node: bytes) -> None:
        """Compare only the other nodes from now on, because this one is unreachable."""
        self.nodes = tuple(other for other in self.nodes if other != node)
        self.silent.pop(node, None)
        for received in self._received.values():
            received.pop(node, None)
        self._left_out.append(UnreachableNode(node.hex(), self._addresses[node], "it is unreachable"))

    def add(self, node: bytes, digests: Iterable[tuple[int, int, bytes]]) -> None:
        for partition, index, digest in digests:
            self._received.setdefault(partition, {})[node] = (index, digest)

    def compare_complete(self) -> None:
        """Compare the partitions for which all nodes have sent a digest of the same index."""
        for number in sorted(self.pending):
            answers = self._received.get(number, {})
            received = {node: answer for node, answer in answers.items() if answer != NOT_HELD}
            if len(answers) < len(self.nodes) or len({index for index, _ in received.values()}) != 1:
                continue
            self.pending.discard(number)
            self._compared += 1
            if len({digest for _, digest in received.values()}) > 1:
                digests_by_node = {node.hex(): digest.hex() for node, (_, digest) in received.items()}
                self._different.append(Difference(number, next(iter(received.values()))[0], digests_by_node))

    def result(self, seconds: float) -> ComparisonResult:
        silent = [f"node {node.hex()[:NAME_LETTERS]}: {why}" for node, why in sorted(self.silent.items())]
        why = "; ".join(silent) or (
            f"not all replicas reached the same index within {SAME_INDEX_TIMEOUT_S:.0f} s"
        )
        left = [PartitionError(number, why) for number in sorted(self.pending)]
        return ComparisonResult(
            compared=self._compared,
            replicas=len(self.nodes),
            different=tuple(self._different),
            unheard=(*self.errors, *left),
            seconds=seconds,
            left_out=tuple(self._left_out),
        )
