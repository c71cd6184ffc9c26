"""Finds out how far a replica must apply to show every command that was acknowledged before.

`confirmed` requests this index from the leader. `wait_for` waits for the position in a client's token.
`is_current` returns, without a request, whether this node can reach the leaders.

A majority must confirm that the leader still leads. Where this node and one more voter are that majority,
they compare their terms (`cluster.raft.term_views`). Otherwise, or if that fails, the leader sends a round of
heartbeats (§6.4 of Ongaro's dissertation).

The timeouts below are those of nodes next to each other. `transit_s` is added for distant ones.
"""

from collections.abc import Collection, Iterable, Sequence
from typing import Final

import trio

from cluster.partition.keys import OUTBOX_CURSORS, OutboxCursorKey
from cluster.partition.outbox_relay import MessageId
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import UNKNOWN_REQUEST, CompareTerms, Index, ReadIndex, Terms
from cluster.portals import without_portal
from cluster.raft.messages import Configuration
from cluster.raft.ready import LeaderStatus, NotLeader
from cluster.raft.term_views import read_index_of
from cluster.replication.engine import Engine, Overloaded
from cluster.routing.forwarding import Forwarding
from cluster.routing.shared_requests import SharedRequests

# After this, the local state is used, so that readers do not wait for an election.
READ_INDEX_TIMEOUT_S: Final = 0.25
# The same for decisions that must not rest on old rows. Distant and busy nodes need longer than readers wait.
CONFIRM_TIMEOUT_S: Final = 1.0
# For one request, so that unconfirmed partitions do not delay the confirmed ones. If there are none yet,
# readers have given up, but decisions wait longer, for voters that are distant or busy.
SERVE_TIMEOUT_S: Final = 0.2
SERVE_GRACE_S: Final = 0.02  # for the other partitions, which are usually confirmed at the same time
COMPARE_TIMEOUT_S: Final = 0.1  # then a leader asks its whole group, because the one follower may be frozen
AVOID_S: Final = 5.0  # for how long that follower is the last choice, and an older node is not asked
NEAR_S: Final = (
    0.01  # followers are ordered by their round trips in steps of this size, so the order is stable
)
# How long a reader waits for a known position before it asks the leader. Leaders announce what is committed
# at once, and only busy ones later.
ANNOUNCED_S: Final = 0.03
BEAT_DELAY_S: Final = 0.1  # that a beat adds to a read: its hops, and the next commit of the shard
# A read waits for the previous request, its own, the leader's confirmation, and the entries.
READ_ROUND_TRIPS: Final = 4
CURRENT_CACHE_S: Final = 0.1  # how long the result for all partitions is cached: it takes 50 µs to compute
MEASURE_INTERVAL_S: Final = 0.25  # the same for the round trip, which links measure once a second


def is_majority(configuration: Configuration, unreachable: Collection[bytes]) -> bool:
    """Return whether the reachable voters can commit."""
    return sum(voter not in unreachable for voter in configuration.voters) >= configuration.quorum


class ReadIndexes:
    """The read indexes of one node. All methods must be called in the event loop."""

    def __init__(self, engine: Engine, forwarding: Forwarding) -> None:
        self._engine = engine
        self._forwarding = forwarding
        self._rounds = SharedRequests(self._request_indexes)
        self._comparisons = SharedRequests(self._compare_terms)
        self._silent_until: dict[bytes, float] = {}  # voters that have not compared their terms in time
        self._older_until: dict[bytes, float] = {}  # … and those that do not know the request
        self._all_current = True
        self._check_at = 0.0  # when to check that again
        self._round_trip_s = 0.0
        self._measure_at = 0.0
        engine.on_leader_status(self._leader_changed)

    def _leader_changed(self, partition: int, status: LeaderStatus) -> None:
        self._rounds.leader_changed(partition, status.leader)
        self._comparisons.leader_changed(partition, status.leader)

    @property
    def queries(self) -> int:
        """The number of requests to other nodes."""
        return self._rounds.sent + self._comparisons.sent

    @property
    def round_trip_s(self) -> float:
        """The longest measured round trip to a reachable node that leads a group. A node that leads all of
        them waits for their voters instead."""
        engine, links = self._engine, self._forwarding.links
        if links is not None and (now := trio.current_time()) >= self._measure_at:
            self._measure_at = now + MEASURE_INTERVAL_S
            nodes = {engine.leader_status(partition).leader or b"" for partition in engine.partitions}
            nodes.update(engine.configuration(engine.partitions[0]).voters)
            self._round_trip_s = max(map(links.round_trip_s, filter(links.reachable, nodes)), default=0.0)
        return self._round_trip_s

    @property
    def transit_s(self) -> float:
        """The time that a read may need because other nodes are distant, or this one has a beat."""
        return READ_ROUND_TRIPS * self.round_trip_s + BEAT_DELAY_S * self._engine.beat.is_on()

    @property
    def _announced_s(self) -> float:
        return ANNOUNCED_S + self.round_trip_s + BEAT_DELAY_S * self._engine.beat.is_on()

    async def confirmed(self, partition: int, request_timeout_s: float | None = None) -> int | None:
        """Return the index, or None if no leader is reachable. Has no timeout, only one for each request to
        the leader: by default READ_INDEX_TIMEOUT_S."""
        timeout_s = request_timeout_s or READ_INDEX_TIMEOUT_S
        while (status := self._forwarding.leader(partition)) is not None:
            leader = status.leader or b""
            if index := await self._index_by_terms(partition, leader, timeout_s):
                return index
            if self._engine.leader_status(partition).leader != leader:
                continue
            if leader == self._engine.me:
                index = await self._own_index(partition)
            else:
                index = (await self._rounds.ask(leader, (partition,), timeout_s)).get(partition, 0)
            if index:
                return index
            await self._forwarding.changed(partition)
        return None

    async def wait_for(self, position: tuple[int, int] | MessageId) -> None:
        """Return when the position in a client's token can be read here: an index of a partition, or a
        message.

        The leader is contacted only if this replica does not reach the position soon. If the leader has not
        reached it either, the position was never acknowledged: the token is forged, or older than a restored
        backup. Then this method does not wait for it. Has no timeout.
        """
        engine = self._engine
        if len(position) == 2:
            partition, index = position
            if not await self.is_announced(partition, index):
                newest = await self.confirmed(partition)
                await engine.reached(partition, index if newest is None else min(index, newest))
            return
        with trio.move_on_after(self._announced_s):
            await engine.taken(position)
            return
        source, destination, sequence = position
        if newest := await self.confirmed(source):
            await engine.reached(source, newest)
            with engine.snapshot() as rows:
                sent = OUTBOX_CURSORS.get(rows, OutboxCursorKey(source, destination))
            if sent is None:
                return
            sequence = min(sequence, sent.sequence)
        await engine.taken((source, destination, sequence))

    async def is_announced(self, partition: int, index: int) -> bool:
        """Return whether new snapshots show the entry at `index`, at once or before a request could."""
        with trio.move_on_after(self._announced_s):
            await self._engine.reached(partition, index)
            return True
        return False

    # --- without a request ----------------------------------------------------------------------------
    def current(self, partitions: Collection[int]) -> list[bool]:
        """Return for each partition whether `is_current` is true. Checks each node only once."""
        engine, links = self._engine, self._forwarding.links
        leaders = [engine.leader_status(partition).leader for partition in partitions]
        if links is None or engine.lack:
            return [links is None] * len(leaders)
        known: dict[bytes | None, bool] = {
            node: node is not None and links.reachable(node) for node in set(leaders)
        }
        if any(not links.reachable(node) for node in engine.peers):
            return list(map(self.is_followed, partitions))
        known[engine.me] = True
        return [known[leader] for leader in leaders]

    def is_current(self, partitions: Iterable[int] | None) -> bool:
        """Return whether changes of these partitions (None: of all) reach this node immediately: it leads
        them or can reach their leaders, and has space to store them. It may lag by what is in
        transit."""
        if self._forwarding.links is None:
            return True
        if partitions is not None:
            return not self._engine.lack and all(map(self.is_followed, partitions))
        now = trio.current_time()
        if now >= self._check_at:
            self._check_at = now + CURRENT_CACHE_S
            self._all_current = all(self.current(self._engine.partitions))
        return self._all_current

    def is_followed(self, partition: int) -> bool:
        """Return whether changes of the partition reach this node. A disconnected leader may not notice for a
        long time that it no longer leads, because idle groups send no heartbeats. So the reachable voters are
        counted."""
        engine, links = self._engine, self._forwarding.links
        assert links is not None
        leader = engine.leader_status(partition).leader
        if leader != engine.me:
            return leader is not None and links.reachable(leader)
        unreachable = {node for node in engine.peers if not links.reachable(node)}
        return not unreachable or is_majority(engine.configuration(partition), unreachable)

    # --- by the terms of two voters -------------------------------------------------------------------
    async def _index_by_terms(self, partition: int, leader: bytes, timeout_s: float) -> int:
        """Return the read index, or 0 if no other voter confirms one together with this node."""
        me, links, now = self._engine.me, self._forwarding.links, trio.current_time()
        voters = self._engine.terms.partners(partition, leader)
        partners = [node for node in voters if self._older_until.get(node, now) <= now]
        if links is None or not partners:
            return 0

        def rank(node: bytes) -> tuple[bool, bool, float, bool]:
            is_silent = self._silent_until.get(node, now) > now
            return not links.reachable(node), is_silent, links.round_trip_s(node) // NEAR_S, node < me

        partner, timeout_s = (
            (min(partners, key=rank), COMPARE_TIMEOUT_S) if leader == me else (leader, timeout_s)
        )
        return (await self._comparisons.ask(partner, (partition,), timeout_s)).get(partition, 0)

    async def _compare_terms(
        self, partner: bytes, partitions: tuple[int, ...], timeout_s: float
    ) -> Sequence[int]:
        links, request = self._forwarding.links, CompareTerms(partitions)
        assert links is not None
        own = self.serve_terms(partner, request)
        deadline_s = timeout_s + BEAT_DELAY_S * self._engine.beat.is_on()
        try:
            theirs: Terms = await links.call(partner, request, deadline_s=deadline_s)
        except (PeerUnreachable, PeerSilent, PeerRefused) as error:
            is_older = isinstance(error, PeerRefused) and error.code == UNKNOWN_REQUEST
            (self._older_until if is_older else self._silent_until)[partner] = trio.current_time() + AVOID_S
            return ()
        return list(map(read_index_of, own.views, theirs.views))

    def serve_terms(self, sender: bytes, request: CompareTerms) -> Terms:
        return Terms(tuple([self._engine.terms.view(partition, sender) for partition in request.partitions]))

    # --- by a round of heartbeats ---------------------------------------------------------------------
    async def _own_index(self, partition: int) -> int:
        try:
            return await self._engine.read_index(partition)
        except (NotLeader, Overloaded):
            return 0

    async def _request_indexes(
        self, leader: bytes, partitions: tuple[int, ...], timeout_s: float
    ) -> Sequence[int]:
        links = self._forwarding.links
        assert links is not None
        deadline_s = timeout_s + self.round_trip_s  # the leader's voters may be distant too
        try:
            response: Index = await links.call(leader, ReadIndex(partitions), deadline_s=deadline_s)
        except (PeerUnreachable, PeerSilent, PeerRefused):
            return ()  # not confirmed, so readers try again, or use the local state
        return response.indexes

    @without_portal
    async def serve(self, sender: bytes, request: ReadIndex) -> Index:
        """Return the read indexes of the partitions that this node leads, and 0 for the others."""
        indexes = dict.fromkeys(request.partitions, 0)
        ends = trio.current_time() + SERVE_TIMEOUT_S + self.round_trip_s

        @without_portal
        async def add_index(partition: int) -> None:
            if index := await self._own_index(partition):
                indexes[partition] = index
                scope.deadline = min(scope.deadline, max(ends, trio.current_time() + SERVE_GRACE_S))

        with trio.move_on_after(max(SERVE_TIMEOUT_S, CONFIRM_TIMEOUT_S) + self.round_trip_s) as scope:
            async with trio.open_nursery() as nursery:
                for partition in indexes.keys() & set(self._engine.partitions):
                    nursery.start_soon(add_index, partition)
        return Index(tuple(indexes[partition] for partition in request.partitions))
