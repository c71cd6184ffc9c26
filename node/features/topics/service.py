"""Topics as routes, consumer groups, webhooks and the Kafka protocol see them.

    topic = topics.find(rows, "matches", viewer)              # raises Refused `not_found`
    await topics.append(topic, number, viewer, encode(records), len(records))
    page = await topics.read(topic, number, offset, viewer)
    with topics.signals.expect(topic.log_ids) as appended: …  # wait for more

Built-in topics are read in the same way, but have no rows of their own (`BuiltIn`).
"""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple, Protocol

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.topics import log_reads
from node.features.topics.batches import KAFKA, PACKED, compress, reader_bytes
from node.features.topics.log_counts import LogCounter
from node.features.topics.log_reader import LogReader
from node.features.topics.log_reads import Fetched, Measure
from node.features.topics.shared_appends import SharedAppends
from node.features.topics.signals import AppendSignals
from node.features.topics.state.logs import (
    TOO_FAST,
    AppendBatch,
    AppendBatches,
    Appended,
    AppendOutcome,
    Sequence,
    check_size,
)
from node.features.topics.state.rows import (
    LOGS,
    LogKey,
    TopicSettings,
    find_topic,
    log_id,
    may_read,
    may_write,
    topic_not_found,
)
from node.runtime.database import CommandResult, Database, Retry
from node.social.people import check_session
from node.social.visibility import NOBODY, account_access
from storage.ids import partition_of
from storage.rows import Reader

# Of the batches that one read returns, unless a single one is larger; as `reader_bytes` counts them. So they
# have no more than 10,000 records, and the event loop needs 10 ms for them.
PAGE_BYTES: Final = 1 << 20
FULL_S: Final = 0.2  # a segment is stored in that time
COMPRESSED_AT_ONCE: Final = 128 << 10  # larger batches are compressed in a thread: 1 MiB takes 4 ms


class Bounds(NamedTuple):
    first: int  # the oldest offset
    next: int  # the offset of the next record


class BuiltIn(Protocol):
    """A topic that is made from other rows. Its logs are the partitions of the cluster."""

    def bounds(self, rows: Reader, number: int) -> Bounds: ...

    def offset_at(self, rows: Reader, number: int, at_ms: int) -> int: ...

    async def read(self, number: int, offset: int, viewer: int, bytes_max: int) -> Fetched:
        """Read records that the viewer may see."""
        ...


class TopicInfo(msgspec.Struct, frozen=True):
    id: int  # 0 for a built-in one
    name: str
    description: str
    owner: int  # 0: the site
    logs: int
    settings: TopicSettings
    built_in: BuiltIn | None = None
    created_ms: int = 0

    def log_id(self, number: int) -> int:
        return number if self.built_in else log_id(self.id, number)

    @property
    def log_ids(self) -> list[int]:
        return [self.log_id(number) for number in range(self.logs)]


class Topics:
    def __init__(
        self, database: Database, partition_of_name: Callable[[str], int], allows_visitors: Callable[[], bool]
    ) -> None:
        self.allows_visitors = allows_visitors  # false while only members may read the site
        self.signals = AppendSignals()
        self.built_in: dict[str, TopicInfo] = {}
        self.logs = LogReader(database)
        self.counter = LogCounter(database)
        self.shared_appends = SharedAppends(self._append, self._append_group)
        self._full: dict[int, float] = {}  # logs with too many rows, and until when they reject batches
        self.appended_records = 0  # on this node, since its start
        self.appended_bytes = 0  # before they were compressed
        self._database = database
        self._partition_of_name = partition_of_name

    def home(self, name: str) -> int:
        """Return the partition of the topic with this name."""
        return self._partition_of_name(name)

    def find(self, rows: Reader, name: str, viewer: int, *, writes: bool = False) -> TopicInfo:
        """Return a topic that the viewer may read, or with `writes` read or write. Raises Refused
        `not_found`, also if the owner is suspended, or if one of the two blocks the other."""
        if built_in := self.built_in.get(name):
            if may_read(built_in.settings, built_in.owner, viewer):
                return built_in
            raise topic_not_found(name)
        named = find_topic(rows, self.home(name), name)
        if named is None:
            raise topic_not_found(name)
        topic_id, topic = named
        is_permitted = may_read(topic.settings, topic.owner, viewer) or (
            writes and may_write(topic.settings, topic.owner, viewer)
        )
        if not is_permitted or not account_access(rows, topic.owner, viewer).account:
            raise topic_not_found(name)
        return TopicInfo(
            topic_id, topic.name, topic.description, topic.owner, topic.logs, topic.settings,
            created_ms=topic.created_ms,
        )  # fmt: skip

    def check_again(self, rows: Reader, topic: TopicInfo, viewer: int, session: int) -> None:
        """Check the rights of a request that has waited. Raises Refused `unauthenticated` if its session or
        API key has ended, or visitors may not read any more; `not_found` if the topic is hidden or gone."""
        if viewer == NOBODY and not self.allows_visitors():
            raise Refused("unauthenticated", "only members may read this site; sign in")
        if viewer != NOBODY and check_session(rows, viewer, session, now_ms()) is None:
            raise Refused("unauthenticated", "this session or API key has ended; sign in again")
        if self.find(rows, topic.name, viewer).id != topic.id:
            raise topic_not_found(topic.name)

    # --- writing ---------------------------------------------------------------------------------------
    async def append(
        self,
        topic: TopicInfo,
        number: int,
        writer: int,
        data: bytes,
        count: int,
        *,
        format: int = PACKED,
        inflated: int = 0,
        expected_last: int | None = None,
        sequence: Sequence | None = None,
        retry: Retry | None = None,
    ) -> Appended:
        """Append a batch to a log. Returns when it is durable. `inflated`: the size of data that a client of
        Kafka has compressed. Raises Refused and the router's errors."""
        command = AppendBatch(
            topic.log_id(number), writer, count, format, data, expected_last, sequence, inflated
        )
        return (await self.execute(command, retry)).result

    async def execute(self, command: AppendBatch, retry: Retry | None = None) -> CommandResult[Appended]:
        """Append a batch, and return its place in the log of the partition, too."""
        log, data = command.log, command.data
        check_size(command)  # before it is compressed, because readers accept no more
        if self._full and self._full.get(log, 0.0) > trio.current_time():
            raise Refused("rate_limited", TOO_FAST)
        # Kafka's batches stay as they are. Without a wait here, they are appended in the order of the calls.
        if command.format != KAFKA:
            if len(data) < COMPRESSED_AT_ONCE:
                packed = compress(command.format, data)
            else:
                packed = await trio.to_thread.run_sync(compress, command.format, data)
            command = msgspec.structs.replace(command, **packed._asdict())
        try:
            done = await (self._append(command, retry) if retry else self.shared_appends.append(command))
        except Refused as refusal:
            if refusal.detail == TOO_FAST:
                self._note_full(log)
            raise
        self.appended_records += command.count
        self.appended_bytes += len(data)
        return done

    async def _append(self, command: AppendBatch, retry: Retry | None = None) -> CommandResult[Appended]:
        partition, step = partition_of(command.log), f"append/{command.log}"
        return await self._database.do(
            partition, command, Appended, by=command.writer, retry=retry, step=step
        )

    async def _append_group(self, command: AppendBatches) -> CommandResult[list[AppendOutcome]]:
        return await self._database.do(partition_of(command.log), command, list[AppendOutcome])

    def _note_full(self, log: int) -> None:
        """Reject further batches for a moment without a command, which would need space in the journal."""
        now = trio.current_time()
        self._full = {full: until for full, until in self._full.items() if until > now}
        self._full[log] = now + FULL_S

    # --- reading ---------------------------------------------------------------------------------------
    def bounds(self, rows: Reader, topic: TopicInfo, number: int) -> Bounds:
        if topic.built_in:
            return topic.built_in.bounds(rows, number)
        log = LOGS.get(rows, LogKey(topic.log_id(number)))
        return Bounds(log.first, log.next) if log else Bounds(0, 0)

    def all_bounds(self, rows: Reader, topic: TopicInfo) -> Mapping[int, Bounds]:
        return {number: self.bounds(rows, topic, number) for number in range(topic.logs)}

    def offset_at(self, rows: Reader, topic: TopicInfo, number: int, at_ms: int) -> int:
        """Return the offset from which on the records were appended at this time or later."""
        if topic.built_in:
            return topic.built_in.offset_at(rows, number, at_ms)
        log_id = topic.log_id(number)
        log = LOGS.get(rows, LogKey(log_id))
        return log_reads.offset_since_time(rows, log_id, log, at_ms) if log else 0

    async def read(
        self,
        topic: TopicInfo,
        number: int,
        offset: int,
        viewer: int,
        bytes_max: int = PAGE_BYTES,
        measure: Measure = reader_bytes,
    ) -> Fetched:
        """Return batches of a log from `offset` on, or from the oldest that exists. Empty at the end. The
        caller has checked with `find` that the viewer may read the topic. Raises Refused `unavailable` if no
        node can supply older records now. `measure`: what counts towards `bytes_max`."""
        if topic.built_in:
            return await topic.built_in.read(number, offset, viewer, bytes_max)
        return await self.logs.read(topic.log_id(number), offset, bytes_max, measure)
