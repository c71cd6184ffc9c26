"""The database and the feeds of a reader process.

A reader sees the same rows as the main process, because both read LMDB. Two things it cannot see: results
that were returned before their commit, and writes on other nodes of a cluster. For these it asks the main
process. Its caches follow the changes that the main process reports. If a snapshot shows a commit whose
changes have not arrived yet, the caches are not used.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

import trio

from cluster.partition.change_stream import StreamRecord
from cluster.partition.keys import HEADS, HEADS_PARTITION, INBOX_CURSORS, HeadKey, InboxCursorKey
from cluster.routing.footprint import FOOTPRINT
from cluster.row_cache.snapshot import WatchedSnapshot
from node.features.feeds.page_builder import Page
from node.features.feeds.reader import Feeds
from node.features.feeds.tag_places import TagPlaces
from node.features.posts.views import Renderer
from node.operations.readers.channel import Channel
from node.operations.readers.messages import CatchUp, CaughtUp, Changed, ShowToken, TokenShown
from node.operations.readers.shared_memory import SharedMemory
from node.runtime.database import parse_token
from node.runtime.derived_values import DerivedValues
from node.runtime.hot_rows import HotReader, HotRows, source_of
from node.runtime.settings import Feed
from storage.rows import Reader
from storage.shard import ReadOnlyShard, Snapshot

TIMEOUT_S: Final = 2.0  # for the main process, which itself waits at most 1.25 s if nodes are near


class Question:
    """Partitions about which several tasks ask together."""

    def __init__(self) -> None:
        self.answered: dict[int, trio.Event] = {}
        self.current: set[int] = set()

    def add(self, partitions: Iterable[int]) -> None:
        for partition in partitions:
            self.answered.setdefault(partition, trio.Event())


class MainProcess:
    """Questions to the main process. Tasks that run at the same time share a question."""

    def __init__(self, channel: Channel[Any]) -> None:
        self._channel = channel
        self._number = 0
        self._next: Question | None = None  # not sent yet
        self._questions: dict[int, Question] = {}
        self._tokens: dict[int, tuple[trio.Event, list[bool | None]]] = {}

    async def are_current(self, partitions: Sequence[int], timeout_s: float = TIMEOUT_S) -> bool:
        """Wait until reads show all acknowledged writes of these partitions. False if nobody confirmed it."""
        question = self._next
        if question is not None:
            question.add(partitions)
        else:
            question = self._next = Question()
            question.add(partitions)
            await trio.lowlevel.cancel_shielded_checkpoint()  # until then, others join
            self._next = None
            if self._channel.is_full:  # nobody would answer in time
                for answered in question.answered.values():
                    answered.set()
            else:
                self._number += 1
                self._questions[self._number] = question
                self._channel.send(CatchUp(self._number, tuple(question.answered)))
        with trio.move_on_after(timeout_s):
            for partition in partitions:
                await question.answered[partition].wait()
        return question.current.issuperset(partitions)

    async def shows(self, token: str, own: Sequence[int], timeout_s: float = TIMEOUT_S) -> bool:
        """Wait until reads also show the writes that a token names. Raises ValueError for an invalid
        token."""
        if self._channel.is_full:
            return False
        self._number += 1
        number, answered = self._number, trio.Event()
        answer: list[bool | None] = [False]
        self._tokens[number] = answered, answer
        try:
            self._channel.send(ShowToken(number, token, tuple(own)))
            with trio.move_on_after(timeout_s):
                await answered.wait()
        finally:
            del self._tokens[number]
        if answer[0] is None:
            raise ValueError("the main process does not accept the token")
        return answer[0]

    def take(self, message: CaughtUp | TokenShown) -> None:
        """Process an answer."""
        if isinstance(message, TokenShown):
            if message.number in self._tokens:  # else the request no longer waits
                answered, answer = self._tokens[message.number]
                answer[0] = message.is_shown
                answered.set()
            return
        question = self._questions[message.number]
        for partition, is_current in message.are_current.items():
            if is_current:
                question.current.add(partition)
            question.answered[partition].set()
        if all(event.is_set() for event in question.answered.values()):
            del self._questions[message.number]


class ReaderDatabase:
    """Implements `node.runtime.database.Reads`."""

    def __init__(self, shards: Sequence[ReadOnlyShard], memory: SharedMemory, main: MainProcess) -> None:
        self._shards = shards
        self._mask = len(shards) - 1
        self.shards = range(len(shards))
        self._memory = memory
        self._main = main

    @property
    def ready(self) -> bool:
        return self._memory.is_ready

    @property
    def is_single_node(self) -> bool:
        return self._memory.is_single

    @property
    def is_in_step(self) -> bool:
        return self._memory.is_in_step and self._memory.is_fresh

    def read(self) -> Snapshot:
        rows, footprint = Snapshot(self._shards), FOOTPRINT.get()
        return WatchedSnapshot(rows, footprint) if footprint is not None and footprint.is_watched else rows

    def version(self, partition: int) -> int:
        if (footprint := FOOTPRINT.get()) is not None and footprint.is_watched:
            footprint.note_read(partition)
        rows = self._shards[partition & self._mask].read()  # each shard has the heads of its partitions
        try:
            head = HEADS.get(rows, HeadKey(HEADS_PARTITION, partition))
        finally:
            rows.close()
        return head.applied if head else 0

    def is_current(self, partitions: Sequence[int] | None = None) -> bool:
        memory = self._memory
        if memory.is_single:
            return True
        if not memory.is_fresh:
            return False
        return memory.is_current if partitions is None else all(map(memory.is_partition_current, partitions))

    def shows_all(self, own: Sequence[int]) -> bool:
        memory = self._memory
        return memory.is_single and not any(memory.uncommitted[partition & self._mask] for partition in own)

    async def catch_up(self, token: str | None, own: Sequence[int] = ()) -> bool:
        """As `Database.catch_up`."""
        memory = self._memory
        timeout_s = TIMEOUT_S + 2 * memory.transit_s  # for the leader's confirmation, and for the token
        if not own or self.shows_all(own):
            if token is None or self._shows(token):
                return True
        elif token is None:
            return await self._main.are_current(own, timeout_s)
        return await self._main.shows(token, own, timeout_s)

    def _shows(self, token: str) -> bool:
        """Return whether the last commits contain all writes that the token names. Raises ValueError."""
        for mark in parse_token(token):
            if len(mark) == 2:
                if self.version(mark[0]) < mark[1]:
                    return False
                continue
            source, destination, sequence = mark
            with self.read() as rows:
                cursor = INBOX_CURSORS.get(rows, InboxCursorKey(destination, source))
            if cursor is None or cursor.sequence < sequence:
                return False
        return True


class FollowedRows(HotRows):
    """Hot rows that are used only for snapshots of which all changes have arrived."""

    def __init__(self, bytes_max: int, is_current: Callable[[Reader], bool]) -> None:
        super().__init__(bytes_max)
        self._is_current = is_current
        self._none = HotRows(0)

    def over(self, rows: Reader) -> HotReader:
        return super().over(rows) if self._is_current(rows) else self._none.over(rows)

    def values_for(self, rows: Reader) -> DerivedValues:
        return super().values_for(rows) if self._is_current(rows) else self._none.values_for(rows)


class ReaderFeeds(Feeds):
    """Feeds whose caches are used only for snapshots of which all changes have arrived."""

    def __init__(
        self,
        settings: Feed,
        renderer: Renderer,
        hot: HotRows,
        commits: Iterable[int],
        receive_changes: Callable[[], Any],
    ) -> None:
        """`commits`: up to which no change has been missed; `receive_changes` processes messages that have
        arrived."""
        self._commits = list(commits)
        self._receive_changes = receive_changes
        shards = len(self._commits)
        super().__init__(settings, renderer, shards=shards, hot=hot)
        self._uncached = Feeds(NO_CACHE, renderer, shards=shards)

    def with_tags(self, places: TagPlaces) -> None:
        super().with_tags(places)
        self._uncached.with_tags(places)

    def page(self, rows: Reader, viewer: int, published: int | None, limit: int, now_ms: int) -> Page:
        if not self.is_current(rows):
            return self._uncached.page(rows, viewer, published, limit, now_ms)
        return super().page(rows, viewer, published, limit, now_ms)

    def is_current(self, rows: Reader) -> bool:
        """Return whether the caches match these rows, which may wrap a snapshot."""
        snapshot = source_of(rows)
        if not isinstance(snapshot, Snapshot):
            return False
        commits = snapshot.commits()
        if commits != self._commits:
            self._receive_changes()  # they are usually sent at once
        return commits == self._commits

    def follow(self, message: Changed, now_ms: int) -> None:
        """Process the changes of a commit."""
        self.hot.changed(message.keys)
        if message.records:
            self.changed([StreamRecord(*record) for record in message.records], now_ms)
        self._commits[message.shard] = message.commit

    def restart(self, commits: Iterable[int]) -> None:
        """Clear the caches, because changes before these commits were not sent."""
        self.clear_cache()
        self._commits = list(commits)


NO_CACHE: Final = Feed(cache_bytes=0)
