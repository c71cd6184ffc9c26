"""The application's interface to the cluster: executes commands and reads rows.

`execute` brings a command to the leader of its partition and returns the result. `read` opens this node's own
replicas, and `catch_up` waits until they show every command that any node has acknowledged. On a single node
all of this happens in this process, at no extra cost.
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from itertools import cycle
from typing import Final, Protocol

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Declined, Deliver, Execute, Outcome, Refused
from cluster.partition.outbox_relay import MessageId
from cluster.peers.links import Links
from cluster.peers.messages import CloseLane, CompareTerms, FindOutcome, Propose, ReadIndex
from cluster.raft.ready import Lost, NotLeader
from cluster.random_bytes import RandomBytes
from cluster.replication.engine import Engine, Undelivered
from cluster.replication.engine import StorageFull as StorageFull  # raised by `execute`
from cluster.replication.multiraft import Unknown
from cluster.routing.footprint import FOOTPRINT, note_command, parked
from cluster.routing.forwarding import DELIVERY_TIMEOUT_S, Forwarded, Forwarding
from cluster.routing.forwarding import Unavailable as Unavailable  # raised by `execute`
from cluster.routing.read_index import CONFIRM_TIMEOUT_S, CURRENT_CACHE_S, READ_INDEX_TIMEOUT_S, ReadIndexes
from storage.ids import partition_of
from storage.shard import Snapshot

# How long `ready` is cached: it is checked before each request, and slow to compute.
READY_CACHE_S: Final = 0.1
LAG_PROBE_INTERVAL_S: Final = 1.0  # between two checks of `watch_lag`, each of another partition
# For one request that confirms the session of a write. Repeating it sooner would only add to an overload, and
# a change of the leader ends it anyway.
WRITE_REQUEST_TIMEOUT_S: Final = 2.0
ABSENT_RETRY_S: Final = 0.05  # while no holder of a partition answers
LAG_S_MAX: Final = 5.0  # how long such a check counts


class Executed(msgspec.Struct, frozen=True):
    """The result of a command, and where its effects can be found."""

    result: bytes  # as encoded by the state machine
    partition: int
    index: int
    messages: tuple[MessageId, ...]  # the messages it sent
    is_delivered: bool = False  # this and the next as in `Proposed`
    waited_ms: int = 0


class RouterStatistics(msgspec.Struct, frozen=True):
    waiting: int  # commands without a result
    forwarded: int  # commands sent to other nodes
    served: int  # commands received from other nodes
    repeated: int  # retries
    unavailable: int  # commands given up
    read_index_requests: int  # to other nodes
    stale: int  # reads for which no leader confirmed that they are current


class SpaceBeingFreed(StorageFull):
    """There is no space now, but there will be in a moment."""


class WaitsForSpace(Unavailable):
    """The disk has filled after the command entered the log. It takes effect when there is space."""

    def __init__(self, partition: int, lack: str) -> None:
        super().__init__(partition, 0, settled=False)
        self._lack = lack

    def __str__(self) -> str:
        return f"the write is waiting for disk space: {self._lack}"


class Copies(Protocol):
    """The absent partitions, as `cluster.row_cache.fetcher` follows them. Waiting raises Unavailable."""

    def index(self, partition: int) -> int: ...

    def is_current(self, partition: int) -> bool: ...

    async def reached(self, partition: int, index: int) -> None: ...

    async def taken(self, message: MessageId) -> None: ...

    async def confirm(self, partitions: Collection[int], timeout_s: float) -> None: ...


class Router:
    """Commands and reads of one node. `execute` raises Refused (by the state machine), Overloaded and
    StorageFull of the engine, and Unavailable if there is no majority."""

    def __init__(self, engine: Engine, is_full: Callable[[], bool]) -> None:
        """`is_full`: returns whether this node has no space for commands that add data."""
        self.engine = engine
        self.is_freeing_space: Callable[[], bool] = lambda: False
        self.holdings = engine.holdings
        self.copies: Copies  # is set before any partition is absent
        self._is_full = is_full
        self._links: Links | None = None
        self._others_have_space: Callable[[], bool] = lambda: False
        self._forwarding = Forwarding(engine, self._require_own_space)
        self._indexes = ReadIndexes(engine, self._forwarding)
        self._answered: dict[int, int] = {}  # partition → the greatest index in responses of other nodes
        self._partitions = frozenset(engine.partitions)
        self._lacks_state = False  # at the last check
        self._check_at = 0.0
        self._stale = 0
        self._random = RandomBytes()
        self._in_step_until = 0.0
        self._all_current = 0.0, False  # when to check it again, and the last result

    def attach(self, links: Links) -> None:
        """Connect to the peers, to send them commands and to receive commands from them."""
        self._links = self._forwarding.links = links
        links.serve(Propose, self._forwarding.serve)
        links.serve(CloseLane, self._forwarding.close_lane)
        links.serve(FindOutcome, self._forwarding.find_outcome)
        self.engine.holdings.reads = self
        links.serve(ReadIndex, self._indexes.serve)
        links.serve_at_once(CompareTerms, self._indexes.serve_terms)

    def on_hand_over(
        self, hands_over: Callable[[int], bool], others_have_space: Callable[[], bool] = lambda: False
    ) -> None:
        """`hands_over` returns whether this node is handing the leadership of a partition to a node that can
        accept writes; then commands that find no space here wait instead of being rejected.
        `others_have_space` returns whether there is such a node, to which uploads can be passed on."""
        self._forwarding.hands_over = hands_over
        self._others_have_space = others_have_space

    @property
    def is_single_node(self) -> bool:
        """Whether this is a single node."""
        return self._links is None

    @property
    def ready(self) -> bool:
        """Whether this node has the state of every partition. A joining node does not at first, nor while
        it applies the logs that it got in place of snapshots."""
        if self._links is None:
            return True
        now = trio.current_time()
        if now >= self._check_at:
            self._check_at = now + READY_CACHE_S
            self._lacks_state = not self.engine.is_ready() or (self._lacks_state and self.engine.has_backlog)
        return not self._lacks_state

    @property
    def transit_s(self) -> float:
        """The time to add to a timeout for a read, because other nodes are distant."""
        return self._indexes.transit_s

    # --- writing --------------------------------------------------------------------------------------
    async def execute(
        self,
        partition: int,
        body: bytes,
        *,
        scope: int = 0,
        command_id: bytes = b"",
        fingerprint: bytes = b"",
        grows: bool = True,
        early: bool = False,
        awaits: int | None = None,
    ) -> Executed:
        """Execute a command once, however often it is sent with the same `command_id` (16 bytes; random if
        empty) in the same `scope` (a user of this partition, or 0 if no result is kept).

        `grows`: the command adds data, so it is rejected when the leader has no space. `early`: as in
        `multiraft.Proposal`, on a single node. `awaits`: as in `Propose`; call `acknowledged` afterwards.
        """
        if scope and partition_of(scope) != partition:
            raise ValueError(f"scope {scope} does not belong to partition {partition}")
        random = self._random.take(32)
        command = Execute(
            now_ms(), self.engine.level, random[:16], scope, command_id or random[16:], fingerprint, body
        )
        try:
            with parked():
                executed = await self._execute(partition, command, grows, early, awaits)
        except BaseException as error:
            note_command(error)
            raise
        note_command()
        return executed

    async def _execute(
        self, partition: int, command: Execute, grows: bool, early: bool, awaits: int | None
    ) -> Executed:
        if self._links is None:
            if grows:
                self._require_own_space()
            try:
                applied = await self.engine.propose(partition, command, early=early)
            except (NotLeader, Lost):
                pass  # the node has just started, or other nodes have joined
            except Unknown as error:
                raise WaitsForSpace(partition, str(error)) from None
            else:
                result = _result_of(applied.outcome)
                messages = tuple(
                    (message.delivery.source, message.destination, message.delivery.sequence)
                    for message in applied.sent
                )
                return Executed(result, partition, applied.index, messages)
        completed = await self._forwarding.execute_once(partition, command, grows, awaits)
        self._note_response(partition, completed.index)
        sent = tuple([(partition, destination, sequence) for destination, sequence in completed.sent])
        return Executed(
            _result_of(completed.outcome),
            partition,
            completed.index,
            sent,
            completed.is_delivered,
            completed.waited_ms,
        )

    async def execute_repeatable(self, partition: int, command: Forwarded) -> Outcome:
        """Execute a command of the cluster that may take effect twice. Raises Overloaded, StorageFull,
        Unavailable."""
        completed = await self._forwarding.execute_repeatable(partition, command)
        note_command()
        self._note_response(partition, completed.index)
        return completed.outcome

    async def deliver(self, destination: int, command: Deliver) -> dict[int, int]:
        """Deliver messages to their destination and return its inbox cursors. Raises Overloaded, StorageFull,
        and Undelivered of the engine."""
        try:
            return (await self._forwarding.execute_repeatable(destination, command)).cursors
        except Unavailable as error:
            raise Undelivered(str(error)) from None

    def _note_response(self, partition: int, index: int) -> None:
        if index > self._answered.get(partition, 0):
            self._answered[partition] = index

    def newest_index(self, partition: int) -> int:
        """Return an index that covers every command of the partition that this node has acknowledged."""
        is_absent = partition in self.holdings.absent
        known = self.copies.index(partition) if is_absent else self.engine.applied_index(partition)
        return max(self._answered.get(partition, 0), known)

    def require_space(self) -> None:
        """Raise StorageFull if neither this node nor another one has space for new data."""
        if not self._others_have_space():
            self._require_own_space()

    def _require_own_space(self) -> None:
        if self._is_full():
            if self.is_freeing_space():
                raise SpaceBeingFreed("the node is moving photos to its bucket to make space; try again")
            raise StorageFull("the node has no space left for writes; reads and deletes still work")

    # --- effects of writes ----------------------------------------------------------------------------
    async def delivered(self, executed: Executed, destination: int | None = None) -> tuple[MessageId, ...]:
        """Wait until the messages of a command (to one destination, or all) have taken effect, for
        DELIVERY_TIMEOUT_S at most. Returns those that have not; the client gets them as a token."""
        undelivered = [
            message for message in executed.messages if destination is None or message[1] == destination
        ]
        with parked(), trio.move_on_after(DELIVERY_TIMEOUT_S + self.transit_s):
            while undelivered:
                await self._taken(undelivered[0])
                undelivered.pop(0)
        return tuple(undelivered)

    async def acknowledged(self, executed: Executed, destination: int) -> tuple[MessageId, ...]:
        """Like `delivered`, but the messages need to be readable here only after `catch_up(destination)`. The
        leader that delivers them learns that without a commit of a shard, and without a fetch."""
        awaited = tuple([message for message in executed.messages if message[1] == destination])
        if executed.is_delivered or not awaited:
            return ()
        left_s = max(0.0, DELIVERY_TIMEOUT_S - executed.waited_ms / 1000)
        with parked(), trio.move_on_after(left_s + self.transit_s):
            if not await self.engine.has_delivered(max(awaited)):
                await self._taken(max(awaited))
            return ()
        return awaited

    async def wait_for(self, position: tuple[int, int] | MessageId) -> None:
        """Return when a position in a client's token can be read here: (partition, index), or a message. Does
        not wait for unknown partitions, or for positions that were never acknowledged. Has no timeout."""
        if not self._partitions.issuperset(position[:-1]):
            return
        if self.holdings.absent.isdisjoint(position[:-1]):
            await self._indexes.wait_for(position)
        elif len(position) == 3:
            await self._taken(position)
        elif self.copies.index(position[0]) < position[1]:
            while not await self.confirm(position[0]):  # the index may never have been acknowledged
                await trio.sleep(ABSENT_RETRY_S)

    async def _taken(self, message: MessageId) -> None:
        while message[1] in self.holdings.absent:
            try:
                return await self.copies.taken(message)
            except Unavailable:
                await trio.sleep(ABSENT_RETRY_S)
        await self.engine.taken(message)

    async def reached(self, partition: int, index: int) -> None:
        """Return when reads show this index, whichever node holds the partition. Has no timeout."""
        while partition in self.holdings.absent:
            try:
                return await self.copies.reached(partition, index)
            except Unavailable:
                await trio.sleep(ABSENT_RETRY_S)
        await self.engine.reached(partition, index)

    def shown_index(self, partition: int) -> int:
        """Return the last index that reads show."""
        if partition in self.holdings.absent:
            return self.copies.index(partition)
        return self.engine.committed_index(partition)

    # --- reading --------------------------------------------------------------------------------------
    def readable(self, *partitions: int) -> bool:
        """Return whether `visible` would return at once."""
        return self.engine.readable(*partitions) and not self._behind(partitions)

    async def visible(self, *partitions: int) -> None:
        """Return when every command of these partitions that this node has acknowledged can be read here,
        whichever node executed it."""
        await self.engine.visible(*partitions)
        for partition, index in self._behind(partitions).items():
            if partition in self.holdings.absent:
                await self.reached(partition, index)
            elif not await self._indexes.is_announced(partition, index):
                # After this request, the leader sends the commit index without waiting for its next message.
                with trio.move_on_after(READ_INDEX_TIMEOUT_S + self.transit_s):
                    await self._indexes.confirmed(partition)
                await self.engine.reached(partition, index)

    def _behind(self, partitions: Sequence[int]) -> dict[int, int]:
        """Return the partitions for which another node's response is not yet visible here, with its index.
        Responses that have become visible are forgotten."""
        lagging: dict[int, int] = {}
        if not self._answered:
            return lagging
        for partition in partitions:
            index = self._answered.get(partition)
            if index is not None:
                if self.shown_index(partition) < index:
                    lagging[partition] = index
                else:
                    del self._answered[partition]
        return lagging

    async def catch_up(self, *partitions: int) -> bool:
        """Return True when every command of these partitions that any node has acknowledged before now can be
        read here; False if that is not confirmed within READ_INDEX_TIMEOUT_S and `transit_s`. On a busy node,
        a write waits for CONFIRM_TIMEOUT_S, because it would otherwise fail."""
        footprint = FOOTPRINT.get()
        is_patient = footprint is not None and footprint.is_write and self.engine.beat.is_on()
        timeout_s = CONFIRM_TIMEOUT_S if is_patient else READ_INDEX_TIMEOUT_S
        is_confirmed = await self._is_confirmed(partitions, timeout_s)
        self._stale += not is_confirmed
        return is_confirmed

    async def confirm(self, *partitions: int) -> bool:
        """Like `catch_up`, for decisions that must not rest on old rows, within CONFIRM_TIMEOUT_S. Like a
        write, it waits for a leader that is being elected."""
        return await self._is_confirmed(partitions, CONFIRM_TIMEOUT_S, waits_for_leader=True)

    async def confirm_for_write(self, partition: int, keys: Sequence[bytes] = ()) -> None:
        """Like `confirm`, but wait as long as a command would. With `keys`, only these rows need to be
        readable. Raises Unavailable."""
        with parked(), self._forwarding.time_limit(partition) as limit:
            while True:
                self._forwarding.leader_for(limit)
                if partition in self.holdings.absent:
                    with suppress(Unavailable):  # another holder may lead soon
                        return await self.copies.confirm((partition,), WRITE_REQUEST_TIMEOUT_S)
                elif index := await self._indexes.confirmed(partition, WRITE_REQUEST_TIMEOUT_S):
                    if self.engine.lack and self.engine.committed_index(partition) < index:
                        break  # without disk space, this replica would not get there
                    if not (keys and await self.engine.commits.shows_as_of(partition, index, keys)):
                        await self.engine.reached(partition, index)
                    return None
                await self._forwarding.changed(partition)
        raise self._forwarding.timed_out(limit, settled=True)

    async def _is_confirmed(
        self, partitions: Sequence[int], timeout_s: float, *, waits_for_leader: bool = False
    ) -> bool:
        """Several partitions are confirmed at the same time, because each takes a round trip."""
        unconfirmed = set(partitions)
        absent = self.holdings.absent.intersection(partitions)

        async def confirm_absent() -> None:
            try:
                await self.copies.confirm(absent, timeout_s)
            except Unavailable:
                return scope.cancel()
            unconfirmed.difference_update(absent)

        async def confirm(partition: int) -> None:
            while (index := await self._indexes.confirmed(partition, timeout_s)) is None:
                if not (waits_for_leader and self._forwarding.expects_leader(partition)):
                    return scope.cancel()
                await self._forwarding.changed(partition)
            await self.engine.reached(partition, index)
            unconfirmed.discard(partition)

        with parked(), trio.move_on_after(timeout_s + self.transit_s) as scope:
            if len(partitions) == 1:
                await (confirm_absent() if absent else confirm(partitions[0]))
            elif partitions:
                async with trio.open_nursery() as nursery:
                    if absent:
                        nursery.start_soon(confirm_absent)
                    for partition in set(partitions) - absent:
                        nursery.start_soon(confirm, partition)
        return not unconfirmed

    async def confirm_everywhere(self) -> bool:
        """Return whether `confirm` is true for all partitions, the meta group included."""
        confirmed: list[bool] = []

        async def confirm(partition: int) -> None:
            confirmed.append(await self.confirm(partition))

        async with trio.open_nursery() as nursery:
            for partition in self.engine.partitions:
                nursery.start_soon(confirm, partition)
        return all(confirmed)

    @property
    def is_in_step(self) -> bool:
        """Whether leaders have confirmed within the last LAG_S_MAX that this node keeps up with them. Always
        False unless `watch_lag` runs."""
        return trio.current_time() < self._in_step_until

    async def watch_lag(self) -> None:
        """Keep `is_in_step` up to date, until cancelled. Open links do not prove it: a node that returns may
        be hours behind. So all partitions are confirmed first, and then one at a time."""
        for partition in cycle(self.engine.partitions):
            started = trio.current_time()
            if self.is_in_step:
                is_confirmed = await self.confirm(partition) and self.is_current()
            else:
                is_confirmed = self.is_current() and await self.confirm_everywhere()
            self._in_step_until = started + LAG_S_MAX if is_confirmed else 0.0
            await trio.sleep(LAG_PROBE_INTERVAL_S)

    def is_current(self, partitions: Sequence[int] | None = None) -> bool:
        """Return whether changes of these partitions (None: of all) reach this node immediately. Sends no
        request."""
        own = None if partitions is None else self._partitions.intersection(partitions)
        if absent := self.holdings.absent:
            if own is None:
                return self._is_all_current()
            return all(map(self.copies.is_current, own & absent)) and self._indexes.is_current(own - absent)
        return self._indexes.is_current(own)

    def is_reachable(self, partition: int) -> bool:
        """Return whether the partition has a reachable leader, so that a command is worth trying. Sends no
        request."""
        if partition in self.holdings.absent:
            return self.copies.is_current(partition)
        return self._links is None or self._indexes.is_followed(partition)

    def _is_all_current(self) -> bool:
        if (now := trio.current_time()) >= self._all_current[0]:
            self._all_current = now + CURRENT_CACHE_S, all(self.current(self.engine.partitions))
        return self._all_current[1]

    def current(self, partitions: Collection[int]) -> list[bool]:
        """Return for each partition whether `is_current` is true."""
        absent = self.holdings.absent
        held = iter(self._indexes.current([partition for partition in partitions if partition not in absent]))
        return [self.copies.is_current(number) if number in absent else next(held) for number in partitions]

    def read(self) -> Snapshot:
        """Return the rows of the held partitions as last committed, for one synchronous block (`with`)
        without an await."""
        return self.engine.snapshot()

    def statistics(self) -> RouterStatistics:
        forwarding = self._forwarding
        return RouterStatistics(
            waiting=forwarding.pending,
            forwarded=forwarding.forwarded,
            served=forwarding.served,
            repeated=forwarding.repeated,
            unavailable=forwarding.unavailable,
            read_index_requests=self._indexes.queries,
            stale=self._stale,
        )


def _result_of(outcome: Outcome) -> bytes:
    if isinstance(outcome, Declined):
        raise Refused(outcome.code, outcome.detail)
    return outcome.result
