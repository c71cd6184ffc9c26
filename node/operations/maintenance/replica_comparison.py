"""Compares this node's replicas with those of the other members, and stops the node if its own are wrong.

Records can match their checksums and still be outdated or missing: a damaged reference may lead to an old
page, or the disk may have lost a write. So after each check of its shards
(`node.operations.maintenance.shard_watch`), a node requests the digests of the other members, and compares
those of equal applied indexes. If a majority has another state than this node, its shard is rebuilt from
theirs. Writes do not wait for any of this.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, Protocol

import msgspec
import trio

from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import Digests, GetDigests
from cluster.status import NAME_LETTERS
from node.operations.maintenance import shard_rebuild
from node.operations.maintenance.shard_watch import ShardsDamaged, ShardWatch
from node.runtime.logs import get_logger

log = get_logger("cluster")

ANSWER_TIMEOUT_S: Final = 10.0
NAMED_MAX: Final = 8  # partitions in one sentence
REASON: Final = "differs from the replicas of the majority"

PartitionStates = Mapping[tuple[int, int], bytes]  # (partition, index): digest


class Difference(msgspec.Struct, frozen=True):
    """Replicas of one partition that differ at the same index."""

    partition: int
    index: int
    wrong: frozenset[bytes]  # nodes that differ from the majority; all nodes if there is none
    has_majority: bool


class Links(Protocol):
    """The part of `cluster.peers.links.Links` that is used here."""

    async def call(self, node: bytes, request: Any, *, deadline_s: float) -> Any: ...


def find_differences(states: Mapping[bytes, PartitionStates]) -> list[Difference]:
    """Return the newest difference between the nodes' replicas of each partition. Pure."""
    differences: dict[int, Difference] = {}
    for partition, index in sorted({place for state in states.values() for place in state}):
        digests = {
            node: state[partition, index] for node, state in states.items() if (partition, index) in state
        }
        if len(digests) < 2:
            continue
        differences.pop(partition, None)
        (common, votes), *others = Counter(digests.values()).most_common()
        if others:
            has_majority = votes > len(digests) / 2
            wrong = {node for node, digest in digests.items() if not has_majority or digest != common}
            differences[partition] = Difference(partition, index, frozenset(wrong), has_majority)
    return list(differences.values())


def _describe(difference: Difference) -> str:
    nodes = ", ".join(sorted(node.hex()[:NAME_LETTERS] for node in difference.wrong))
    if difference.has_majority:
        return f"partition {difference.partition}: the replica of node {nodes} {REASON}"
    return (
        f"partition {difference.partition}: the replicas of nodes {nodes} differ, and no majority says which "
        "is right. Run `heliograph node check` on each, and revoke the one that is damaged"
    )


class ReplicaComparison:
    """`run` must be running. Nothing is compared before `attach` was called."""

    def __init__(
        self,
        me: bytes,
        watch: ShardWatch,
        paths: Sequence[Path],
        peers: Callable[[], Iterable[bytes]],
    ) -> None:
        self._me = me
        self._watch = watch
        self._paths = paths
        self._peers = peers
        self._links: Links | None = None
        self._checked = trio.Event()
        self.differences: tuple[Difference, ...] = ()  # as of the last comparison
        watch.on_checked(lambda: self._checked.set())

    def attach(self, links: Any) -> None:
        self._links = links

    async def run(self) -> None:
        """Compare after each check until cancelled. Raises ShardsDamaged."""
        while True:
            await self._checked.wait()
            self._checked = trio.Event()
            if self._links is not None:
                await self._compare()

    async def _compare(self) -> None:
        own = {(entry.partition, entry.index): entry.digest for entry in self._watch.digests()}
        states: dict[bytes, PartitionStates] = {self._me: own}
        request = GetDigests(tuple({partition for partition, _ in own}), of_state=True)
        async with trio.open_nursery() as nursery:
            for node in self._peers():
                nursery.start_soon(self._ask, node, request, states)
        before, self.differences = self.differences, tuple(find_differences(states))
        for difference in set(self.differences) - set(before):
            nodes = sorted(node.hex() for node in difference.wrong)
            log.error("replicas_differ", partition=difference.partition, index=difference.index, nodes=nodes)
        self._stop_if_wrong()

    async def _ask(self, node: bytes, request: GetDigests, states: dict[bytes, PartitionStates]) -> None:
        assert self._links is not None
        try:
            answer: Digests = await self._links.call(node, request, deadline_s=ANSWER_TIMEOUT_S)
        except (PeerUnreachable, PeerSilent, PeerRefused):
            return  # it is compared after a later check
        if answer.of_state:  # older versions only have digests of commands
            states[node] = {(partition, index): digest for partition, index, digest in answer.digests}

    def describe(self) -> tuple[str, ...]:
        """Return one sentence per difference."""
        return tuple(map(_describe, self.differences))

    def _stop_if_wrong(self) -> None:
        """Rebuild each shard only once. If it differs again after that, the disk is not the cause."""
        mine = [
            difference
            for difference in self.differences
            if difference.has_majority and self._me in difference.wrong
        ]
        rebuilt = {repair.shard for repair in self._watch.statistics().repairs if REASON in repair.finding}
        by_shard: dict[int, list[int]] = {}
        for difference in mine:
            by_shard.setdefault(difference.partition & (len(self._paths) - 1), []).append(
                difference.partition
            )
        for shard in by_shard.keys() - rebuilt:
            named = ", ".join(map(str, by_shard[shard][:NAMED_MAX]))
            shard_rebuild.request_rebuild(self._paths[shard], f"partition {named} {REASON}")
        if by_shard.keys() - rebuilt:
            raise ShardsDamaged(f"partitions of shards {sorted(by_shard)} differ from those of the majority")
