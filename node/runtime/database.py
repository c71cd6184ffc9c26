"""The database as routes and background tasks see it: typed commands and consistent reads.

It encodes commands for the router, decodes their results, derives command ids from an `Idempotency-Key`, and
makes the `Heliograph-Token` with which a client reads its own writes.
"""

import re
from collections.abc import Callable, Collection, Sequence
from typing import Any, Final, Protocol, overload

import msgspec
import trio
from blake3 import blake3

from cluster.members import meta_rows
from cluster.partition import mailbox
from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION, OUTBOX_CURSORS, OutboxCursorKey
from cluster.partition.outbox_relay import MessageId
from cluster.routing.footprint import FOOTPRINT, parked
from cluster.routing.router import Router, SpaceBeingFreed, Unavailable
from cluster.row_cache.cache import RowCache
from cluster.row_cache.snapshot import WatchedSnapshot
from node.runtime.activity import Activity
from node.runtime.problems import CodedError
from node.social.feature_levels import level_of
from node.social.keys import TimelineHeadKey
from node.social.repeated_commands import NoteRequest
from node.social.state_machine import encode
from storage.ids import PARTITIONS_MAX, SEQUENCE_BITS
from storage.shard import Snapshot

TOKEN_POSITIONS_MAX: Final = 8
SPACE_WAIT_S: Final = 5.0  # well below the timeouts of clients and proxies
SPACE_CHECK_S: Final = 0.1
CATCH_UP_TIMEOUT_S: Final = 1.0  # how long a read waits for writes that it must see
VISIBLE_TIMEOUT_S: Final = 5.0  # how long a response waits until it can show the write
# A node that has just started has no links yet. Its decisions wait as long as its writes would.
CURRENT_TIMEOUT_S: Final = 2.0
CONFIRM_PAUSE_S: Final = 0.05
_POSITION: Final = "[0-9]{1,4}(?:>[0-9]{1,4})?:[0-9]{1,20}"
TOKEN_PATTERN: Final = f"{_POSITION}(?:, ?{_POSITION}){{0,{TOKEN_POSITIONS_MAX - 1}}}"
_TOKEN: Final = re.compile(TOKEN_PATTERN)
ALL_DESTINATIONS: Final = -1  # for `delivered_to`: all partitions to which the command sends messages
NOT_UPGRADED = "all nodes must be upgraded first"
BEHIND: Final = "this node may not have the newest data yet; try again, or ask another node"
_COMMAND_ID_BYTES: Final = 16
_PROBE_FINGERPRINT: Final = b"probe"  # no request has it


class Behind(Unavailable):
    """No leader confirmed that this node has the newest rows, so their absence here proves nothing."""

    def __init__(self, partition: int) -> None:
        super().__init__(partition, 0, settled=True)

    def __str__(self) -> str:
        return BEHIND


class Retry(msgspec.Struct, frozen=True):
    """Identifies a request that the client may send again.

    `base` is a keyed digest of user, route and `Idempotency-Key`; `fingerprint` is a digest of the body. It
    is keyed as well, because it is stored, and bodies may contain passwords.
    """

    base: bytes
    fingerprint: bytes
    is_probe: bool = False  # the client only wants the results of commands that have arrived before
    is_form: bool = False

    def of_part(self, number: int) -> Retry:
        """Return the key of one of several actions of the request."""
        return msgspec.structs.replace(self, base=blake3(b"part %d" % number, key=self.base).digest())

    def command_id(self, name: str) -> bytes:
        """Return the id of one of the request's commands. It is the same for every retry of the request."""
        return blake3(name.encode(), key=self.base).digest(length=_COMMAND_ID_BYTES)


class RepeatedForm(CodedError):
    """A form was sent again with other values. It is no `Refused`, which pages take for a wrong value."""

    code = "idempotency_key_reused"


class CommandResult[T](msgspec.Struct, frozen=True):
    """A command's result, its position in the log, and the messages that it sent."""

    result: T
    partition: int
    index: int
    undelivered: tuple[MessageId, ...]  # messages that did not take effect within the wait
    sent: tuple[MessageId, ...]  # all its messages

    @property
    def token(self) -> str:
        """The value of `Heliograph-Token` for reads that must see this write.

        It also names messages that have taken effect, because another node may lag in the partitions that
        received them.
        """
        messages = dict.fromkeys((*self.undelivered, *self.sent))
        marks = [f"{self.partition}:{self.index}"]
        marks += [f"{source}>{destination}:{sequence}" for source, destination, sequence in messages]
        return ",".join(marks[:TOKEN_POSITIONS_MAX])


class Reads(Protocol):
    """The database for handlers that only read. Reader processes have only this part of it."""

    @property
    def ready(self) -> bool: ...

    @property
    def is_single_node(self) -> bool: ...

    @property
    def is_in_step(self) -> bool: ...

    @property
    def shards(self) -> Sequence[int]:
        """One partition of each shard."""
        ...

    def read(self) -> Snapshot: ...

    def version(self, partition: int) -> int:
        """Return a number that changes when snapshots show a change of the partition."""
        ...

    def shows_all(self, own: Sequence[int]) -> bool: ...

    async def catch_up(self, token: str | None, own: Sequence[int] = ()) -> bool: ...

    def is_current(self, partitions: Sequence[int] | None = None) -> bool: ...


class Database:
    """Executes commands and reads rows. Raises the router's errors: Refused, Overloaded, StorageFull,
    Unavailable."""

    def __init__(self, router: Router, shard_count: int, cache_bytes: int = 0) -> None:
        """`cache_bytes`: of memory for the rows of partitions that other nodes hold."""
        self.router = router
        self.holdings = router.holdings
        self.row_cache = RowCache(router, self.holdings, cache_bytes, _is_timeline_head)
        router.copies = self.row_cache.fetcher
        self.shards = range(shard_count)
        self.activity = Activity(router.engine)
        self._partitions = frozenset(router.engine.partitions) - {META_PARTITION}
        self._edges = -1, False  # the version of the meta group at the last `has_edges`, and the result

    @overload
    async def do[T](
        self,
        partition: int,
        command: msgspec.Struct,
        result: type[T],
        *,
        by: int = 0,
        retry: Retry | None = None,
        step: str = "",
        grows: bool = True,
        delivered_to: int | None = None,
        early: bool = False,
    ) -> CommandResult[T]: ...

    @overload
    async def do(
        self,
        partition: int,
        command: msgspec.Struct,
        result: Any = None,
        *,
        by: int = 0,
        retry: Retry | None = None,
        step: str = "",
        grows: bool = True,
        delivered_to: int | None = None,
        early: bool = False,
    ) -> CommandResult[Any]: ...

    async def do(
        self,
        partition: int,
        command: msgspec.Struct,
        result: Any = None,
        *,
        by: int = 0,
        retry: Retry | None = None,
        step: str = "",
        grows: bool = True,
        delivered_to: int | None = None,
        early: bool = False,
    ) -> CommandResult[Any]:
        """Execute a command in `partition`.

        With `delivered_to`, wait at most 1 s until the command's messages to that partition have taken
        effect. Usually it is the partition of the acting user, who then sees the change in their own lists.
        ALL_DESTINATIONS waits for all messages, and then at most 1 s until this node can read the changes.

        With `early`, the result comes before the rows can be read as soon as several clients write. That
        includes those of `delivered_to`, which the user's later requests confirm with its leader.

        With `retry`, the result is stored under the user `by` and an id derived from `step`, and a retry gets
        the stored result. Call `visible` before reading rows that the command wrote. Raises Refused
        `not_found` for a partition that does not exist, because clients can send any id, and `conflict` for a
        command that a member of the cluster does not know yet.
        """
        if partition not in self._partitions:
            raise Refused("not_found", "there is no such id")
        self.require_level(level_of("command", type(command)))
        if retry and retry.is_probe:
            await self._require_arrived(partition, by, retry, step or type(command).__name__)
        try:
            executed = await self.router.execute(
                partition,
                encode(command),
                scope=dedup_scope(by, partition) if retry else 0,
                command_id=retry.command_id(step or type(command).__name__) if retry else b"",
                fingerprint=retry.fingerprint if retry else b"",
                grows=grows,
                early=early,
                awaits=delivered_to if early else None,
            )
        except Refused as refusal:
            if retry and retry.is_form and refusal.code == RepeatedForm.code:
                raise RepeatedForm from None
            raise
        undelivered: tuple[MessageId, ...] = ()
        if delivered_to == ALL_DESTINATIONS:
            undelivered = await self.router.delivered(executed)
            await self.visible(partition, *{destination for _, destination, _ in executed.messages})
        elif delivered_to is not None and executed.messages:
            wait = self.router.acknowledged if early else self.router.delivered
            undelivered = await wait(executed, delivered_to)
        kind: Any = type(None) if result is None else result
        decoded: Any = msgspec.msgpack.decode(executed.result, type=kind)
        return CommandResult(decoded, executed.partition, executed.index, undelivered, executed.messages)

    async def _require_arrived(self, partition: int, by: int, retry: Retry, step: str) -> None:
        """Raises Refused `conflict` unless a command has used this id. Then none can use it later."""
        marker = Retry(retry.base, _PROBE_FINGERPRINT)
        try:
            await self.do(partition, NoteRequest(by), by=by, retry=marker, step=step, grows=False)
        except Refused as refusal:
            if refusal.code == "idempotency_key_reused":
                return
            raise
        raise Refused("conflict", "no request with this Idempotency-Key has arrived; use a new key")

    @property
    def is_single_node(self) -> bool:
        """Whether this node belongs to no cluster."""
        return self.router.is_single_node

    @property
    def is_in_step(self) -> bool:
        """Whether this is an edge node that is known to be at most seconds behind."""
        return self.router.is_in_step

    def has_edges(self) -> bool:
        """Return whether the cluster has edge nodes; cached, because every write needs it."""
        if (version := self.version(META_PARTITION)) != self._edges[0]:
            with self.read() as rows:
                self._edges = version, bool(meta_rows.edges(rows))
        return self._edges[1]

    @property
    def level(self) -> int:
        """The cluster's feature level."""
        return self.router.engine.level

    def require_level(self, level: int) -> None:
        """Raise Refused `conflict` unless all members of the cluster support this feature level."""
        if self.level < level:
            raise Refused("conflict", NOT_UPGRADED)

    def version(self, partition: int) -> int:
        """Return a number that changes when snapshots show a change of the partition."""
        if (footprint := FOOTPRINT.get()) is not None and footprint.is_watched:
            footprint.note_read(partition)  # a cache is about to answer for its rows
        if partition in self.holdings.absent:
            return self.router.copies.index(partition)
        return self.router.engine.committed_index(partition)

    def can_write_after(self, token: str | None, keys: Sequence[bytes]) -> bool:
        """Return whether a command would come after all writes that the token names, and snapshots show all
        acknowledged writes of these rows. Only a single node knows that without asking."""
        engine = self.router.engine
        if not self.router.is_single_node or not engine.commits.shows(keys):
            return False
        if token is None:
            return True
        is_under_way = engine.leader_tasks.outbox_relay.is_under_way
        try:
            return not any(len(mark) == 3 and is_under_way(mark) for mark in parse_token(token))
        except ValueError:
            return False  # `catch_up` reports it

    def read(self) -> Snapshot:
        """Return a snapshot of the last commit, for one `with` block without an await. If other nodes hold
        partitions, a read of them may let other tasks run, and raises Unavailable without a holder."""
        rows = self.row_cache.read() if self.holdings.absent else self.router.read()
        footprint = FOOTPRINT.get()
        return WatchedSnapshot(rows, footprint) if footprint is not None and footprint.is_watched else rows

    async def whole[T](self, function: Callable[[], T]) -> T:
        """Return the result of a function that only reads. If other nodes hold partitions, it runs several
        times, and their rows are fetched in few rounds."""
        return await self.row_cache.whole(function) if self.holdings.absent else function()

    async def with_rows[T](self, function: Callable[[Snapshot], T]) -> T:
        """The same for a function that takes a snapshot."""

        def run() -> T:
            with self.read() as rows:
                return function(rows)

        return await self.whole(run)

    async def require_space(self) -> None:
        """Raise StorageFull if the disk is full, after a short wait if space is being freed. Called before an
        upload is accepted."""
        with trio.move_on_after(SPACE_WAIT_S):
            while True:
                try:
                    return self.router.require_space()
                except SpaceBeingFreed:
                    await trio.sleep(SPACE_CHECK_S)
        self.router.require_space()

    async def visible(self, *partitions: int) -> None:
        """Wait until this node can read every result that it has returned from these partitions. Gives up
        after CATCH_UP_TIMEOUT_S, because a full disk may delay commits and must not stop reads."""
        if not self.router.readable(*partitions):
            with parked(), trio.move_on_after(CATCH_UP_TIMEOUT_S + self.router.transit_s):
                await self.router.visible(*partitions)

    async def require_visible(self, *partitions: int) -> None:
        """Wait until this node can read what was just written in these partitions, so that the response can
        show it.

        A node may lag behind the leader that executed the write, and would then report that the new object
        does not exist. If it lags for longer than VISIBLE_TIMEOUT_S, raises Unavailable (not settled).
        """
        if not self.router.readable(*partitions):
            with parked(), trio.move_on_after(VISIBLE_TIMEOUT_S):
                await self.router.visible(*partitions)
                return
            raise Unavailable(partitions[0], int(VISIBLE_TIMEOUT_S * 1000), settled=False)

    def shows_all(self, own: Sequence[int]) -> bool:
        """Return whether `catch_up` without a token would return True at once, as on a calm single node."""
        return self.router.is_single_node and self.router.engine.readable(*own)

    async def catch_up(self, token: str | None, own: Sequence[int] = ()) -> bool:
        """Wait until reads on this node are current: until they show all writes that any node has
        acknowledged in the partitions `own` (for at most router.READ_INDEX_TIMEOUT_S), and the writes that
        the client's token names (for at most CATCH_UP_TIMEOUT_S). Both are longer on a distant node.

        Even with a token, the leaders of `own` are asked for their commit index, because another client of
        the same user may have written since the token was issued.

        Returns False if reads may be stale, because no leader responded or this node lags; always True on a
        single node. Callers must use the result, which a test of the sources checks; those that cannot go on
        with stale rows call `require_current`. Raises ValueError for an invalid token.
        """
        router = self.router
        marks = parse_token(token) if token is not None else []
        if router.is_single_node:
            await self.visible(*own)
            confirmed = True
        else:
            confirmed = await router.catch_up(*own)
        if not marks:
            return confirmed
        with parked(), trio.move_on_after(CATCH_UP_TIMEOUT_S + router.transit_s) as deadline:
            for mark in marks:
                await router.wait_for(mark)
            if router.is_single_node:
                await router.visible(*own, *[mark[-2] for mark in marks])
        return router.is_single_node or (confirmed and not deadline.cancelled_caught)

    async def require_current(self, *partitions: int) -> None:
        """Wait until reads show all acknowledged writes of these partitions. Call it before a decision that
        must not rest on old rows, and before saying that something does not exist. Partitions that do not
        exist are skipped, because clients can send any id. Raises Behind."""
        existing = (self._partitions | {META_PARTITION}).intersection(partitions)
        if self.is_single_node:
            await self.visible(*existing)
            return
        unconfirmed: list[int] = []
        deadline = trio.current_time() + CURRENT_TIMEOUT_S

        async def confirm(partition: int) -> None:
            while not await self.router.confirm(partition):
                if trio.current_time() >= deadline:
                    return unconfirmed.append(partition)
                await trio.sleep(CONFIRM_PAUSE_S)

        async with trio.open_nursery() as nursery:
            for partition in existing:
                nursery.start_soon(confirm, partition)
        if unconfirmed:
            raise Behind(min(unconfirmed))

    async def require_delivered(self, destination: int) -> None:
        """Wait until reads and caches show the effects of all messages to `destination` that reads show as
        sent, whichever node delivers them. Raises Behind after VISIBLE_TIMEOUT_S."""

        def under_way() -> list[MessageId]:
            with self.read() as rows:
                return list(mailbox.newest_under_way(rows, self._partitions, destination))

        messages = await self.whole(under_way)
        with parked(), trio.move_on_after(VISIBLE_TIMEOUT_S) as waiting:
            for message in messages:
                await self.router.wait_for(message)
                # A single node asks its relay, which may not yet know a message that reads show.
                await self.router.engine.commits.delivered(message)
            if self.is_single_node:  # there, `require_current` waits only for results that were returned
                await self.router.reached(destination, self.router.newest_index(destination))
        if waiting.cancelled_caught:
            raise Behind(destination)
        # Snapshots show that a message has arrived before caches learn of its commit.
        await self.require_current(destination)

    async def relayed(self, source: int, destinations: Collection[int]) -> None:
        """Wait for the messages that reads show as sent from `source` to these partitions, such as those that
        another message has caused. Gives up after CATCH_UP_TIMEOUT_S."""
        keys = [OutboxCursorKey(source, destination) for destination in destinations]
        cursors = await self.with_rows(lambda rows: OUTBOX_CURSORS.get_many(rows, keys))
        with parked(), trio.move_on_after(CATCH_UP_TIMEOUT_S + self.router.transit_s):
            for key, cursor in cursors.items():
                await self.router.wait_for((source, key.destination, cursor.sequence))

    def is_current(self, partitions: Sequence[int] | None = None) -> bool:
        """Return whether this node receives changes of these partitions (None: of all) without delay. Sends
        no requests to other nodes."""
        return self.router.is_current(partitions)

    def is_reachable(self, partition: int) -> bool:
        """Return whether the partition has a reachable leader, so that a command is worth trying. Sends no
        requests to other nodes."""
        return self.router.is_reachable(partition)

    @property
    def ready(self) -> bool:
        """Whether this node has data of all partitions. After joining a cluster, it first receives them."""
        return self.router.ready


def _is_timeline_head(key: bytes) -> bool:
    """Each merge of a feed reads hundreds of these rows, so notices keep them current."""
    return key[2] == TimelineHeadKey.KIND


def dedup_scope(user: int, partition: int) -> int:
    """Return the id under which `partition` stores results for retries of this user's requests.

    Each user has their own id, so that one user's requests cannot evict the results of another. It is the
    user's id, with the partition in it replaced by `partition`.
    """
    without_partition = ~((PARTITIONS_MAX - 1) << SEQUENCE_BITS)
    return user & without_partition | partition << SEQUENCE_BITS


def join_tokens(newest: str, before: str) -> str:
    """Join the token of a write with the token of the writes before it, the newest marks first. Marks beyond
    TOKEN_POSITIONS_MAX are dropped.

    A client can therefore keep only its newest token. Raises ValueError for an invalid token.
    """
    marks: dict[tuple[int, ...], int] = {}
    for *place, number in (*parse_token(newest), *parse_token(before)):
        marks[tuple(place)] = max(number, marks.get(tuple(place), 0))
    texts = [f"{'>'.join(map(str, place))}:{number}" for place, number in marks.items()]
    return ",".join(texts[:TOKEN_POSITIONS_MAX])


def parse_token(token: str) -> list[tuple[int, int] | MessageId]:
    """Return the marks of a `Heliograph-Token`: (partition, index) for a command, a MessageId for a message.

    Raises ValueError, with a text that describes the expected format.
    """
    if not _TOKEN.fullmatch(token):
        raise ValueError(
            f"{token[:40]!r}: want 1 to {TOKEN_POSITIONS_MAX} of partition:index "
            "or source>destination:sequence"
        )
    marks: list[tuple[int, int] | MessageId] = []
    for text in token.split(","):
        place, _, written = text.strip(" ").partition(":")
        number = int(written)
        partitions = [int(partition) for partition in place.split(">")]
        if max(partitions) >= PARTITIONS_MAX:
            raise ValueError(f"{text[:40]!r}: a partition is below {PARTITIONS_MAX}")
        if len(partitions) == 1:
            marks.append((partitions[0], number))
        else:
            marks.append((partitions[0], partitions[1], number))
    return marks
