"""The open streams of clients that read topics as server-sent events.

Streams that have read everything share one task for each topic, which writes new records to all of them. A
stream that is behind has a task of its own, which reads from the log until it has caught up. The same happens
to a client that reads too slowly, so it delays nobody and misses nothing. While nothing happens, a stream
costs two kilobytes and a line every 20 seconds.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from random import uniform
from typing import Final

import trio

from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.topics.event_text import Chunk, Seal, chunks, id_line
from node.features.topics.log_page import Page, read_page
from node.features.topics.positions import Position
from node.features.topics.service import TopicInfo, Topics
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.server.event_streams import SLOW, EventStream
from storage.ids import partition_of
from storage.rows import Reader as Rows

BEAT_S: Final = 20.0  # proxies end connections on which nothing happens for 30 to 60 s
RETRY_MS: Final = (1000, 4000)  # clients of a node that stops come to the others within this time
RECORDS_PER_PAGE: Final = 1000
STREAMS_PER_TURN: Final = 50  # of the event loop
GATHER_S: Final = 0.005  # after a signal; records that arrive meanwhile are written together
PATIENCE_S: Final = 0.2  # a page is kept for a client that does not read it, and then read again later
LARGE_BYTES: Final = 256 << 10
LARGE_MAX: Final = 64  # clients that are sent a larger event at the same time, in LARGE_S
LARGE_S: Final = 30.0
AHEAD_S: Final = 5.0  # for this node to reach what a client has seen on another one
STREAMS_PER_CLIENT_MAX: Final = 100  # of an account, or of an address without one
# Of the topics of the site. Each event there is rendered for each reader, which takes up to 0.1 ms: with ten
# events per second, 200 readers take a fifth of a processor.
SITE_STREAMS_MAX: Final = 200
SITE_STREAMS_PER_CLIENT_MAX: Final = 10

log = get_logger("topics")


class TopicReader:
    """One stream, and what it reads."""

    __slots__ = ("checked", "feed", "keys", "position", "stream", "who")

    def __init__(
        self,
        feed: TopicFeed,
        stream: EventStream,
        who: str,
        position: Position,
        keys: frozenset[bytes] | None,
    ) -> None:
        self.feed = feed
        self.stream = stream
        self.who = who  # for the limit of each client
        self.position = position  # meaningless while the feed serves it, except for its partitions
        self.keys = keys
        self.checked: tuple[int, int] | None = None  # the versions of the rows that its rights were read from

    def ended(self, _: EventStream, reason: str) -> None:
        self.feed.ended(self, reason)

    def at(self, position: Position) -> Position:
        """Return the part of a position that this reader needs."""
        return {number: position[number] for number in self.position}


class TopicFeed:
    """A topic with open streams. `position`: up to there, records were written to the `live` ones."""

    def __init__(
        self,
        topic: TopicInfo,
        viewer: int,
        position: Position,
        seal: Seal | None,
        ended: Callable[[TopicReader, str], None],
    ) -> None:
        self.topic = topic
        self.viewer = viewer  # 0, except for built-in topics, which show different records to everybody
        self.name = topic.name, topic.id, viewer
        self.position = position
        self.ended = ended  # called for each stream that has ended
        self.shared: dict[tuple[int, ...], Position] = {}  # positions of live streams, by their partitions
        self.seal = seal
        self.readers: set[TopicReader] = set()
        self.live: set[TopicReader] = set()
        self.is_writing = False  # some of the live streams do not have the latest records yet
        self.scope = trio.CancelScope()


class TopicStreams:
    """The streams of this node."""

    def __init__(
        self,
        topics: Topics,
        database: Database,
        has_room: Callable[[int], bool],
    ) -> None:
        """`has_room`: returns whether another stream is accepted if there are so many here."""
        self.count = 0
        self._topics = topics
        self._database = database
        self._has_room = has_room
        self._feeds: dict[tuple[str, int, int], TopicFeed] = {}  # by name, id and viewer
        self._by_client: dict[str, int] = {}
        self._large = trio.CapacityLimiter(LARGE_MAX)
        self._tasks: trio.Nursery | None = None
        self._is_open = False

    async def run(self, stopping: trio.Event, ready_delay_s: float) -> None:
        """Serve streams until cancelled. They end when the listener closes after `stopping`."""
        async with trio.open_nursery() as self._tasks:
            self._is_open = True
            self._tasks.start_soon(self._beat)
            try:
                await stopping.wait()
                await trio.sleep(ready_delay_s)
            finally:  # also after an error, so that clients connect again
                self._is_open = False
                for reader in self._all():
                    reader.stream.end()

    def has_room(self, topic: TopicInfo) -> bool:
        if topic.built_in and len(self._site_readers()) >= SITE_STREAMS_MAX:
            return False
        return self._is_open and self._has_room(self.count)

    def has_room_for(self, who: str, topic: TopicInfo) -> bool:
        if topic.built_in and self._site_readers().count(who) >= SITE_STREAMS_PER_CLIENT_MAX:
            return False
        return self._by_client.get(who, 0) < STREAMS_PER_CLIENT_MAX

    def _site_readers(self) -> list[str]:
        """Return who reads topics of the site, once for each stream."""
        return [reader.who for reader in self._all() if reader.feed.topic.built_in]

    def _all(self) -> list[TopicReader]:
        return [reader for feed in self._feeds.values() for reader in feed.readers]

    # --- streams that begin and end --------------------------------------------------------------------
    def begin(
        self,
        stream: EventStream,
        topic: TopicInfo,
        who: str,
        position: Position,
        keys: frozenset[bytes] | None,
        seal: Seal | None,
    ) -> None:
        """Write all records after `position` to the stream, with one of `keys` if there are any."""
        if not self._is_open or self._tasks is None:
            stream.end()
            return
        viewer = stream.user if topic.built_in else 0
        name = (topic.name, topic.id, viewer)
        feed = self._feeds.get(name)
        if feed is None:
            with self._database.read() as rows:
                ends = {
                    number: bounds.next for number, bounds in self._topics.all_bounds(rows, topic).items()
                }
            new = TopicFeed(topic, viewer, ends, seal, self._ended)
            if (
                feed := self._feeds.setdefault(name, new)
            ) is new:  # the read may have waited for another node
                self._tasks.start_soon(self._follow, feed)
        reader = TopicReader(feed, stream, who, position, keys)
        feed.readers.add(reader)
        self.count += 1
        self._by_client[who] = self._by_client.get(who, 0) + 1
        stream.on_end = reader.ended
        if not stream.is_open:  # the client has left during the read
            reader.ended(stream, "")
            return
        stream.write(b"retry: %d\n%b" % (uniform(*RETRY_MS), id_line(position, seal)))
        self._tasks.start_soon(self._catch_up, reader)

    def _ended(self, reader: TopicReader, reason: str) -> None:
        feed = reader.feed
        feed.readers.discard(reader)
        feed.live.discard(reader)
        self.count -= 1
        self._by_client[reader.who] -= 1
        if not self._by_client[reader.who]:
            del self._by_client[reader.who]
        if not feed.readers and self._feeds.get(feed.name) is feed:
            del self._feeds[feed.name]
            feed.scope.cancel()
        if reason == SLOW:
            log.debug("slow_topic_reader", topic=feed.topic.name)

    # --- those that have read everything ---------------------------------------------------------------
    async def _follow(self, feed: TopicFeed) -> None:
        """Write new records to the live streams."""
        with feed.scope, _errors_logged(feed.readers):
            numbers = {feed.topic.log_id(number): number for number in range(feed.topic.logs)}
            with self._topics.signals.follow(numbers) as changed:
                logs = set(numbers)
                while True:
                    due = [numbers[log] for log in logs]
                    while due := await self._write_page(feed, due):
                        await trio.lowlevel.checkpoint()
                    await changed.wait()
                    await trio.sleep(GATHER_S)
                    logs = changed.take()

    async def _write_page(self, feed: TopicFeed, numbers: Iterable[int]) -> list[int]:
        """Write new records of these partitions. If there are more, returns the partitions in the order in
        which it is their turn."""
        before = {number: feed.position[number] for number in numbers}
        page = await self._read(feed, before, RECORDS_PER_PAGE)
        if page.records:
            self._check_changes(feed)
        for chunk in chunks(feed.position, page.records, feed.seal):
            feed.position = chunk.after
            await self._write(feed, chunk)
        feed.position = {**feed.position, **page.position}
        return list(page.position) if page.has_more and page.position != before else []

    async def _write(self, feed: TopicFeed, chunk: Chunk) -> None:
        """Write a chunk to the live streams, in several turns if there are many. Streams that join meanwhile
        begin after it."""
        whole = b"".join([event.data for event in chunk.events])
        feed.is_writing = True
        for place, reader in enumerate(list(feed.live)):
            if place and place % STREAMS_PER_TURN == 0:
                await trio.lowlevel.checkpoint()
            if len(reader.position) == feed.topic.logs and reader.keys is None:
                data = whole
            else:
                data = b"".join(
                    [event.data for event in chunk.events if _is_for(reader, event.partition, event.key)]
                )
            if data and reader in feed.live and self._still_reads(reader):
                self._write_live(reader, data, chunk.before)
        feed.is_writing = False

    def _write_live(self, reader: TopicReader, data: bytes, before: Position) -> None:
        if reader.stream.is_waiting or len(data) > LARGE_BYTES:
            reader.feed.live.discard(reader)
            reader.position = reader.at(before)
            assert self._tasks is not None
            self._tasks.start_soon(self._catch_up, reader)
        else:
            reader.stream.write(data)

    def _check_changes(self, feed: TopicFeed) -> None:
        """End the streams of those who may not read the topic any more, if its settings have changed."""
        if feed.topic.built_in:
            return
        with self._database.read() as rows:
            try:
                topic = self._topics.find(rows, feed.topic.name, feed.topic.owner)
            except Refused:
                topic = None
            if topic is None or (topic.id, topic.settings) != (feed.topic.id, feed.topic.settings):
                for reader in list(feed.readers):
                    self._check(rows, reader)
        if topic is not None and topic.id == feed.topic.id:
            feed.topic = topic

    def _still_reads(self, reader: TopicReader) -> bool:
        """Like `_check`, but reads rows only if the partition of the reader or of the topic's owner has
        changed. The topic's own row is left to `_check_changes`."""
        user, version = reader.stream.user, self._database.version
        if not user and self._topics.allows_visitors():
            return True
        versions = version(partition_of(user)), version(partition_of(reader.feed.topic.owner))
        if user and versions == reader.checked:
            return True
        reader.checked = versions
        with self._database.read() as rows:
            return self._check(rows, reader)

    def _check(self, rows: Rows, reader: TopicReader) -> bool:
        """End the stream if its session has ended, or its reader may not read the topic any more."""
        stream = reader.stream
        try:
            self._topics.check_again(rows, reader.feed.topic, stream.user, stream.session)
        except Refused:
            stream.end()
            return False
        return True

    # --- those that are behind -------------------------------------------------------------------------
    async def _catch_up(self, reader: TopicReader) -> None:
        """Write records from the log until the stream has read as much as the live ones."""
        feed, stream = reader.feed, reader.stream
        with _errors_logged([reader]):
            patience = trio.current_time() + AHEAD_S
            while True:
                await _until_read(stream)
                if not stream.is_open:
                    return
                here = reader.at(feed.position)
                if all(here[number] <= offset for number, offset in reader.position.items()):
                    if here == reader.position:
                        reader.position = feed.shared.setdefault(tuple(here), here)
                        feed.live.add(reader)
                        return
                    if trio.current_time() > patience:
                        stream.end()  # from here on, the client would get records again
                        return
                    await trio.sleep(GATHER_S)  # the client comes from a node that is ahead
                    continue
                page = await self._read(feed, reader.position, RECORDS_PER_PAGE, reader.keys, here)
                if page.position == reader.position:
                    await trio.sleep(PATIENCE_S)  # its records are not on this node yet
                await self._write_missed(reader, page)

    async def _write_missed(self, reader: TopicReader, page: Page) -> None:
        """Write a page. The rest of it is dropped if the client does not read, so that it uses no memory."""
        stream = reader.stream
        for chunk in chunks(reader.position, page.records, reader.feed.seal):
            data = b"".join([event.data for event in chunk.events])
            reader.position = chunk.after
            if len(data) > LARGE_BYTES:
                async with self._large:
                    self._write_checked(reader, data)
                    with trio.move_on_after(LARGE_S) as limit:
                        await _until_read(stream)
                if limit.cancelled_caught:
                    stream.end(SLOW)
            else:
                self._write_checked(reader, data)
                with trio.move_on_after(PATIENCE_S) as limit:
                    await _until_read(stream)
            if limit.cancelled_caught or not stream.is_open:
                return
            await trio.lowlevel.checkpoint()
        reader.position = page.position

    def _write_checked(self, reader: TopicReader, data: bytes) -> None:
        with self._database.read() as rows:
            if self._check(rows, reader):
                reader.stream.write(data)

    async def _read(
        self,
        feed: TopicFeed,
        position: Position,
        limit: int,
        keys: frozenset[bytes] | None = None,
        until: Position | None = None,
    ) -> Page:
        return await read_page(
            self._topics,
            self._database,
            feed.topic,
            feed.viewer,
            position,
            limit=limit,
            keys=keys,
            until=until,
        )

    # --- all -------------------------------------------------------------------------------------------
    async def _beat(self) -> None:
        """Write to each stream regularly, so that proxies keep it open, and check its reader's rights. The
        position lets a client continue there, if only others' records were written meanwhile."""
        while True:
            await trio.sleep(BEAT_S)
            for feed in list(self._feeds.values()):
                readers = list(feed.readers)
                for at in range(0, len(readers), STREAMS_PER_TURN):
                    with _errors_logged(), self._database.read() as rows:
                        beat = id_line(feed.position, feed.seal) if not feed.is_writing else b":\n\n"
                        for reader in readers[at : at + STREAMS_PER_TURN]:
                            with _errors_logged([reader]):
                                if (
                                    reader.stream.is_open
                                    and self._check(rows, reader)
                                    and not reader.stream.is_waiting
                                ):
                                    reader.stream.write(beat if reader in feed.live else b":\n\n")
                    await trio.lowlevel.checkpoint()


def _is_for(reader: TopicReader, partition: int, key: str | None) -> bool:
    if partition not in reader.position:
        return False
    return reader.keys is None or (key is not None and key.encode() in reader.keys)


async def _until_read(stream: EventStream) -> None:
    """Return when the client has read everything, or has left."""
    while stream.is_open and stream.is_waiting:
        room = trio.Event()
        stream.on_room = room.set
        await room.wait()
        stream.on_room = None


@contextmanager
def _errors_logged(readers: set[TopicReader] | list[TopicReader] | tuple[()] = ()) -> Iterator[None]:
    """Log errors, such as damaged rows, which must not end the node. They end the streams of `readers`, whose
    clients try again."""
    try:
        yield
    except Exception as error:
        if isinstance(error, Refused | Postponed):  # no node can supply the records or rows now
            log.info("topic_unavailable", error=str(error))
        else:
            log.error("topic_stream_failed", exc_info=error)
        for reader in list(readers):
            reader.stream.end()
