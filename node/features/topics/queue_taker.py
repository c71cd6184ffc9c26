"""Takes records from work queues, and reads their content.

The workers of a node take turns, so that a new record costs one command, however many of them wait for it.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import count, groupby
from typing import Final, NamedTuple

import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.topics.batches import reader_bytes
from node.features.topics.group_reader import PAGES_SEARCHED_MAX, id_of
from node.features.topics.log_page import read_page
from node.features.topics.positions import Position
from node.features.topics.service import PAGE_BYTES, TopicInfo, Topics
from node.features.topics.state.offsets import offsets_of
from node.features.topics.state.queues import (
    DONE,
    RELEASE,
    Available,
    FinishRecords,
    Held,
    Taken,
    TakeRecords,
    next_return_ms,
)
from node.features.topics.views import RecordView, add_views
from node.runtime.database import Database, Retry
from storage.ids import partition_of

READ_BYTES: Final = 64 << 10  # of the batches that are read for some records
TURNS_MAX: Final = 1000  # queues whose state is kept
WAIT_MIN_S: Final = 0.01  # before a record that is due is tried again, if clocks differ

RecordPosition = tuple[int, int]  # a partition of the topic, and an offset


class Work(NamedTuple):
    """A record that a worker has now."""

    taken: Taken
    record: RecordView


class Order(NamedTuple):
    """What a worker asks for."""

    user: int
    session: int  # or the API key
    group: int
    most: int  # records
    hold_ms: int
    attempts_max: int


class _Turn:
    """What the workers of one queue share on this node."""

    def __init__(self) -> None:
        self.lock = trio.Lock()
        # Up to which offsets there is no record that nobody has taken. It saves reading gaps again, which
        # deleted records leave, and those that the user may not see.
        self.searched: Position = {}


class QueueTaker:
    def __init__(self, topics: Topics, database: Database) -> None:
        self._topics = topics
        self._database = database
        self._turns: dict[int, _Turn] = {}  # by group, in the order of their last use
        self._first = count()  # the partition that is emptied first, so that all have their turn

    async def take(
        self,
        topic: TopicInfo,
        order: Order,
        *,
        wait_s: float,
        retry: Retry | None,
        stopping: trio.Event,
        end_turn: Callable[[], None],
    ) -> list[Work]:
        """Take the records that a worker wants, or none after `wait_s`. Raises Refused, and the router's
        errors."""
        deadline = trio.current_time() + wait_s
        turn = self._turns.pop(order.group) if order.group in self._turns else _Turn()
        self._turns[order.group] = turn
        if len(self._turns) > TURNS_MAX:
            del self._turns[next(iter(self._turns))]
        step, is_first = 0, True
        while True:
            with self._topics.signals.expect((order.group, *topic.log_ids)) as changed:
                async with turn.lock:
                    new, has_more = await self._find_new(topic, order, turn)
                    with self._database.read() as rows:
                        return_ms = next_return_ms(rows, order.group)
                    is_due = return_ms is not None and return_ms <= now_ms()
                    # A request that is repeated gets the records that it already has.
                    claimed = None
                    if new or is_due or (is_first and retry is not None):
                        claimed = await self._propose(order, runs(new), retry, f"take/{step}")
                is_first = False
                if claimed is not None:
                    step += 1
                    if work := await self._read(topic, order, claimed, new):
                        return work
                    continue  # all of them were deleted from the topic, or have failed too often
                if trio.current_time() >= deadline or stopping.is_set():
                    return []
                if has_more:
                    continue
                end_turn()
                until = deadline
                if return_ms is not None:
                    in_s = max(WAIT_MIN_S, (return_ms - now_ms()) / 1000)
                    until = min(deadline, trio.current_time() + in_s)
                with trio.move_on_at(until):
                    await changed.wait()

    async def _find_new(
        self, topic: TopicInfo, order: Order, turn: _Turn
    ) -> tuple[dict[RecordPosition, RecordView], bool]:
        """Return the next records that nobody has taken yet. If there are none, the second value says whether
        to search on."""
        first, position = next(self._first), Position()
        with self._database.read() as rows:
            self._topics.check_again(rows, topic, order.user, order.session)
            offsets = offsets_of(rows, order.group, id_of(topic))
            for place in range(topic.logs):
                log = (first + place) % topic.logs
                begin, after = self._topics.bounds(rows, topic, log)
                begin = max(begin, offsets[log].next if log in offsets else 0, turn.searched.get(log, 0))
                if begin < after:
                    position[log] = begin
        for _ in range(PAGES_SEARCHED_MAX if position else 0):
            page = await read_page(
                self._topics, self._database, topic, order.user, position, limit=order.most
            )
            if page.records:
                return {(view.partition, view.offset): view for view in page.records}, True
            turn.searched |= page.position
            if not page.has_more or page.position == position:
                return {}, False
            position = page.position
        return {}, bool(position)

    async def _propose(
        self, order: Order, available: tuple[Available, ...], retry: Retry | None, step: str
    ) -> tuple[Taken, ...] | None:
        """Return the records that were taken, or None if there was nothing to take."""
        home = partition_of(order.group)
        command = TakeRecords(
            order.user, order.group, order.most, order.hold_ms, order.attempts_max, available
        )
        try:
            done = await self._database.do(
                home, command, tuple[Taken, ...], by=order.user, retry=retry, step=step
            )
            return done.result
        except Refused as refusal:
            if refusal.code != "unavailable":
                raise
            return None
        finally:
            await self._database.visible(home)  # nobody should try again what was taken

    async def _read(
        self, topic: TopicInfo, order: Order, taken: Sequence[Taken], new: Mapping[RecordPosition, RecordView]
    ) -> list[Work]:
        """Return the content of the records. Those that do not exist any more are done, and those that would
        make the response too large are returned to the queue."""
        others = [record for record in taken if (record.log, record.offset) not in new]
        read, unread = await self._contents(topic, order.user, others)
        contents = {**new, **read}
        gone = [
            record for record in taken if (record.log, record.offset) not in contents and record not in unread
        ]
        for records, result in ((gone, DONE), (unread, RELEASE)):
            if records:
                held = tuple(Held(record.log, record.offset, record.at_ms) for record in records)
                command = FinishRecords(order.user, order.group, held, result)
                await self._database.do(partition_of(order.group), command, tuple[Held, ...], grows=False)
        return [
            Work(record, contents[record.log, record.offset])
            for record in taken
            if (record.log, record.offset) in contents
        ]

    async def _contents(
        self, topic: TopicInfo, viewer: int, taken: Iterable[Taken]
    ) -> tuple[Mapping[RecordPosition, RecordView], list[Taken]]:
        """Return the records by partition and offset, and those for which there was no room."""
        contents: dict[RecordPosition, RecordView] = {}
        unread: list[Taken] = []
        left = PAGE_BYTES
        in_order = sorted(taken, key=lambda record: (record.log, record.offset))
        for log, group in groupby(in_order, key=lambda record: record.log):
            with self._database.read() as rows:
                _, end = self._topics.bounds(rows, topic, log)
            every = list(group)
            pending = [record for record in every if record.offset < end]
            unread += every[len(pending) :]  # another node had them first
            while pending:
                if contents and left <= 0:
                    unread += pending
                    break
                first = pending[0].offset
                fetched = await self._topics.read(topic, log, first, viewer, READ_BYTES)
                after = first + 1
                for batch in fetched.batches:
                    inside = [
                        record.offset
                        for record in pending
                        if first <= record.offset < batch.first + batch.count
                    ]
                    if not inside:
                        continue
                    views: list[RecordView] = []
                    add_views(views, log, batch, inside[0], None, inside[-1] - inside[0] + 1)
                    contents |= {(log, view.offset): view for view in views if view.offset in inside}
                    left -= reader_bytes(batch) * len(inside) // max(1, batch.count)
                    first = batch.first + batch.count
                after = max(after, fetched.next)  # what it lacks up to there does not exist any more
                pending = [record for record in pending if record.offset >= after]
        return contents, unread


def runs(places: Iterable[RecordPosition]) -> tuple[Available, ...]:
    """Successive offsets as one range each."""
    ranges: list[Available] = []
    for log, offset in places:
        if ranges and (ranges[-1].log, ranges[-1].next) == (log, offset):
            ranges[-1] = Available(log, ranges[-1].first, offset + 1)
        else:
            ranges.append(Available(log, offset, offset + 1))
    return tuple(ranges)
