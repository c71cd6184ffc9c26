"""Finds out how far a replica must apply to show every command that was acknowledged before.

`confirmed` requests this index from the leader. `wait_for` waits for the position in a client's token.
`is_current` returns, without a request, whether this node can reach the leaders.

The leader returns the index after a majority has confirmed that it still leads (§6.4 of Ongaro's
dissertation). At most one request per node and timeout is in progress, for all partitions for which readers
wait. Readers that arrive after it was sent wait for the next one, because a response covers only commands
that were acknowledged before its request.

The timeouts below are those of nodes next to each other. `transit_s` is added for distant ones.
"""

from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

import trio

from cluster.partition.keys import OUTBOX_CURSORS, OutboxCursorKey
from cluster.partition.outbox_relay import MessageId
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import Index, ReadIndex
from cluster.portals import without_portal
from cluster.raft.messages import Configuration
from cluster.raft.ready import LeaderStatus, NotLeader
from cluster.replication.engine import Engine, Overloaded
from cluster.routing.forwarding import Forwarding

# After this, the local state is used, so that readers do not wait for an election.
READ_INDEX_TIMEOUT_S: Final = 0.25
# The same for decisions that must not rest on old rows. Distant and busy nodes need longer than readers wait.
CONFIRM_TIMEOUT_S: Final = 1.0
# For one request, so that unconfirmed partitions do not delay the confirmed ones. If there are none yet,
# readers have given up, but decisions wait longer, for voters that are distant or busy.
SERVE_TIMEOUT_S: Final = 0.2
SERVE_GRACE_S: Final = 0.02  # for the other partitions, which are usually confirmed at the same time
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


class _Way(NamedTuple):
    """Requests to the same leader with the same timeout follow each other."""

    leader: bytes
    timeout_s: float


class _Query:
    """A request to a leader, about all partitions for which readers wait."""

    def __init__(self) -> None:
        self.partitions: set[int] = set()
        self.indexes: dict[int, int] = {}
        self.completed = trio.Event()
        self.call = trio.CancelScope()


class ReadIndexes:
    """The read indexes of one node. All methods must be called in the event loop."""

    def __init__(self, engine: Engine, forwarding: Forwarding) -> None:
        self.queries = 0  # requests to other nodes
        self._engine = engine
        self._forwarding = forwarding
        self._running: dict[_Way, _Query] = {}  # the request in progress
        self._next: dict[_Way, _Query] = {}  # the next request
        self._all_current = True
        self._check_at = 0.0  # when to check that again
        self._round_trip_s = 0.0
        self._measure_at = 0.0
        engine.on_leader_status(self._leader_changed)

    def _leader_changed(self, partition: int, status: LeaderStatus) -> None:
        """End the requests to a former leader, which may be frozen."""
        for way, query in (*self._running.items(), *self._next.items()):
            if partition in query.partitions and way.leader != status.leader:
                query.call.cancel()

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
            if status.leader == self._engine.me:
                index = await self._own_index(partition)
            else:
                index = await self._remote_index(_Way(status.leader or b"", timeout_s), partition)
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

    async def _own_index(self, partition: int) -> int:
        try:
            return await self._engine.read_index(partition)
        except (NotLeader, Overloaded):
            return 0

    async def _remote_index(self, way: _Way, partition: int) -> int:
        query = self._next.get(way)
        if query is not None:
            query.partitions.add(partition)
            await query.completed.wait()
        else:
            query = self._next[way] = _Query()
            query.partitions.add(partition)
            with trio.CancelScope(shield=True):  # other readers wait for it too; it has a timeout
                await self._send(way, query)
        return query.indexes.get(partition, 0)

    async def _send(self, way: _Way, query: _Query) -> None:
        previous = self._running.get(way)
        if previous is not None:
            await previous.completed.wait()
        del self._next[way]
        self._running[way] = query
        self.queries += 1
        partitions = tuple(query.partitions)
        links = self._forwarding.links
        try:
            if links is not None:
                deadline_s = way.timeout_s + self.round_trip_s  # the leader's voters may be distant too
                with query.call:
                    response = await links.call(way.leader, ReadIndex(partitions), deadline_s=deadline_s)
                    query.indexes.update(zip(partitions, response.indexes, strict=False))
        except (PeerUnreachable, PeerSilent, PeerRefused):
            pass  # not confirmed, so readers try again, or use the local state
        finally:
            del self._running[way]
            query.completed.set()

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
