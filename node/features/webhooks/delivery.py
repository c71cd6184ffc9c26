"""Follows a topic for one webhook, and sends its records. Runs on the leader of the owner's partition."""

from collections import deque
from math import inf
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.jobs.runner import POSTPONED
from node.features.network_topics.service import types_in
from node.features.topics.batches import Record, decode
from node.features.topics.log_reads import Fetched
from node.features.topics.service import TopicInfo, Topics
from node.features.webhooks import commands as webhooks
from node.features.webhooks.commands import GONE, REASON_MAX, RESULTS_MAX, UNDELIVERED_MAX, SaveDeliveries
from node.features.webhooks.messages import body_of, is_wanted, message_id, order_of, type_of
from node.features.webhooks.schedule import RecordPosition, Schedule
from node.features.webhooks.sending import HTTP_GONE, MessageSender
from node.features.webhooks.stream_watch import StreamWatch
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.runtime.supervision import CATCH_UP_S, Skipped
from node.social.api_keys import API_KEYS
from node.social.keys import ApiKeyKey, UserKey
from node.social.records import USERS
from node.social.visibility import is_locked_out
from node.social.webhook_rows import Result, Webhook, WebhookState
from storage.ids import partition_of

SAVE_MS: Final = 1000  # between two saves while records are sent
# While nothing is sent, positions move on with what others do. They are rarely saved, because reading on from
# an old one costs little.
IDLE_SAVE_MS: Final = 3_600_000
CHECK_S: Final = 30.0  # whether a topic exists again, or its owner's account
ROOM_MIN: Final = UNDELIVERED_MAX // 4  # otherwise, a page would be read again for each record that is sent
FRESH_MS: Final = 5000  # afterwards a record is read again, with the access rights of that moment
FRESH_BYTES_MAX: Final = 256 << 10  # of the records that a webhook keeps in memory; others are read again

log = get_logger("webhooks")


class _Fresh(NamedTuple):
    record: Record
    appended_ms: int
    read_ms: int


class Delivery:
    """The deliveries of one webhook, until it changes or another node takes over."""

    def __init__(
        self,
        database: Database,
        topics: Topics,
        sender: MessageSender,
        watch: StreamWatch,
        owner: int,
        hook: int,
        webhook: Webhook,
    ) -> None:
        self._database = database
        self._topics = topics
        self._sender = sender
        self._watch = watch
        self.owner = owner
        self._hook = hook
        self._webhook = webhook
        self._wake = trio.Event()
        self._kinds: frozenset[str] = frozenset()  # types of events that the watch reports
        self._fresh: dict[RecordPosition, _Fresh] = {}
        self._fresh_bytes = 0
        self._is_dirty = False  # something was sent since the last save
        self._saved_ms = now_ms()

    async def run(self) -> None:
        """Returns when the rows must be read again."""
        with self._database.read() as rows:
            state = webhooks.state_of(rows, self.owner, self._hook)
            undelivered = webhooks.undelivered_of(rows, self.owner, self._hook)
            results = webhooks.results_of(rows, self.owner, self._hook)
        if state is None:
            return
        self._results = deque(results, RESULTS_MAX)
        self._saves, self._topic_id = state.saves, state.topic
        self._schedule = Schedule(state, undelivered)
        self._saved_positions = state.positions
        self._is_watching = False  # `_watch` tells what is new; only for built-in topics
        self._news: dict[int, int] = {}  # log → the first offset that may be for this webhook
        try:
            async with trio.open_nursery() as sending:
                while await self._continue(sending):
                    pass
                sending.cancel_scope.cancel()
        finally:
            self._watch.leave(self)

    async def _continue(self, sending: trio.Nursery) -> bool:
        """Read and send what is there, then wait for more. Returns whether this node still delivers."""
        topic = self._look_up()
        if topic is None or self._is_new(topic):  # perhaps this node does not know the newest state
            is_current = await self._database.catch_up(None, (self._topics.home(self._webhook.topic),))
            topic = self._look_up() if is_current else None
        if topic is None or not self._follow(topic):
            await trio.sleep(CHECK_S)
            return True
        if topic.built_in:
            self._wake = trio.Event()
            return await self._look(topic, sending)
        with self._topics.signals.expect(topic.log_ids) as self._wake:
            return await self._look(topic, sending)

    async def _look(self, topic: TopicInfo, sending: trio.Nursery) -> bool:
        skipped = Skipped("webhook")  # their logs keep their positions, and are read again soon
        try:
            for number in self._logs_with_news(topic, skipped):
                with skipped.if_unavailable(_partition_of_log(topic, number)):
                    await self._read(topic, number)
        except Refused as error:  # the missing file is reported elsewhere
            log.info("webhook_topic_unreadable", hook=self._hook, reason=str(error))
            await trio.sleep(CHECK_S)
            return True
        if topic.built_in and not (self._is_watching or skipped) and self._schedule.room >= ROOM_MIN:
            return True  # only the watch wakes it, which it joins once nothing is left to read
        while (place := self._schedule.start(now_ms())) is not None:
            sending.start_soon(self._deliver, topic, place)
        if self._save_at() <= now_ms() and not await self._save():
            return False
        with trio.move_on_after(min(self._pause_s(), CATCH_UP_S if skipped else inf)):
            await self._wake.wait()
        return True

    def _look_up(self) -> TopicInfo | None:
        """Return the topic, or None if the owner may not read it any more, or if it does not exist."""
        with self._database.read() as rows:
            owner = USERS.get(rows, UserKey(self.owner))
            if owner is None or owner.state != "active" or is_locked_out(owner):
                return None
            if self._webhook.api_key and not API_KEYS.has(rows, ApiKeyKey(self.owner, self._webhook.api_key)):
                return None
            try:
                return self._topics.find(rows, self._webhook.topic, self.owner)
            except Refused:
                return None

    def _is_new(self, topic: TopicInfo) -> bool:
        """Return whether the topic was deleted and made again."""
        return topic.id != self._topic_id or topic.logs != len(self._schedule.next)

    def _follow(self, topic: TopicInfo) -> bool:
        """Begin with the oldest record of a topic that was made again. Returns False while records of the one
        before are being sent."""
        if self._is_new(topic):
            if self._schedule.is_sending:
                return False
            with self._database.read() as rows:
                bounds = self._topics.all_bounds(rows, topic)
            self._schedule.start_again([bounds[number].first for number in range(topic.logs)])
            self._topic_id, self._is_dirty = topic.id, True
            self._fresh.clear()
            self._fresh_bytes = 0
        return True

    # --- reading ---------------------------------------------------------------------------------------
    def _logs_with_news(self, topic: TopicInfo, skipped: Skipped) -> list[int]:
        positions, ends = self._schedule.next, self._watch.ends
        if self._is_watching:
            for number, first in self._news.items():
                positions[number] = max(positions[number], first)  # what lies between is for others
            return list(self._news)
        if topic.built_in is None:
            ends = [*positions]
            with self._database.read() as rows:
                for number in range(topic.logs):
                    with skipped.if_unavailable(_partition_of_log(topic, number)):
                        ends[number] = self._topics.bounds(rows, topic, number).next
        numbers = [number for number, end in enumerate(ends) if end > positions[number]]
        if topic.built_in and not numbers:
            kinds = types_in(topic.name)
            self._kinds = kinds & set(self._webhook.types) if self._webhook.types else kinds
            self._is_watching = True
            self._watch.join(self)
        return numbers

    def note(self, partition: int, offset: int, kind: str) -> None:
        """Called by the watch."""
        if kind in self._kinds:
            self._news.setdefault(partition, offset)
            self._wake.set()

    def read_again(self) -> None:
        """Called by the watch, which has forgotten this webhook."""
        self._skip_others()
        self._news.clear()
        self._is_watching = False
        self._wake.set()

    def _skip_others(self) -> None:
        """Move the positions beyond records that are for others."""
        if self._is_watching:
            positions = self._schedule.next
            for number, end in enumerate(self._watch.ends):
                if end > positions[number]:
                    positions[number] = max(positions[number], self._news.get(number, end))

    async def _read(self, topic: TopicInfo, number: int) -> None:
        positions = self._schedule.next
        while self._schedule.room >= ROOM_MIN:
            before, end = positions[number], self._watch.ends[number] if topic.built_in else 0
            fetched = await self._topics.read(topic, number, before, self.owner)
            await self._add(number, fetched)
            if positions[number] <= before:
                positions[number] = max(before, end)  # the records up to there were deleted
                break
        if topic.built_in and positions[number] >= self._watch.ends[number]:
            self._news.pop(number, None)

    async def _add(self, number: int, fetched: Fetched) -> None:
        schedule, now = self._schedule, now_ms()
        for batch in fetched.batches:
            await trio.lowlevel.checkpoint()  # a short batch may contain thousands of records
            try:
                records = list(decode(batch))
            except msgspec.DecodeError:  # a client of the topic has written garbage
                records = []
            for offset, record in records:
                if offset < schedule.next[number]:
                    continue
                if schedule.room <= 0:
                    return
                schedule.next[number] = offset + 1
                if not is_wanted(self._webhook, record):
                    continue
                place, size = RecordPosition(number, offset), len(record.value or b"")
                schedule.add(place, order_of(record))
                if self._fresh_bytes + size <= FRESH_BYTES_MAX:
                    self._fresh[place] = _Fresh(record, batch.at_ms, now)
                    self._fresh_bytes += size
        schedule.next[number] = max(schedule.next[number], fetched.next)

    async def _find(self, topic: TopicInfo, place: RecordPosition) -> _Fresh | None:
        """Return the record at a place, as its owner may see it now."""
        fresh = self._fresh.pop(place, None)
        if fresh is not None:
            self._fresh_bytes -= len(fresh.record.value or b"")
            if fresh.read_ms > now_ms() - FRESH_MS:
                return fresh
        fetched = await self._topics.read(topic, place.log, place.offset, self.owner, 1)
        for batch in fetched.batches:
            for offset, record in decode(batch):  # it was decoded before
                if offset == place.offset:
                    return _Fresh(record, batch.at_ms, now_ms())
        return None

    # --- sending ---------------------------------------------------------------------------------------
    async def _deliver(self, topic: TopicInfo, place: RecordPosition) -> None:
        schedule = self._schedule
        try:
            fresh = await self._find(topic, place)
        except POSTPONED as error:
            schedule.postpone(place, now_ms())
            log.info("webhook_record_unreadable", hook=self._hook, reason=str(error))
            fresh = None
        else:
            if fresh is None:
                schedule.drop(place)
        if fresh is not None:
            await self._send(topic, place, fresh)
        self._is_dirty = True
        self._wake.set()

    async def _send(self, topic: TopicInfo, place: RecordPosition, fresh: _Fresh) -> None:
        id = message_id(self._sender.key, self._hook, topic.id, *place)
        body = body_of(topic.name, fresh.record, fresh.appended_ms)
        outcome = await self._sender.send(self.owner, self._webhook, id, body)
        now, word = now_ms(), "delivered"
        if outcome.is_delivered:
            self._schedule.delivered(place)
        else:
            is_given_up = self._schedule.failed(place, now, outcome.reason, outcome.wait_ms)
            word = "given_up" if is_given_up else "retry"
            if outcome.status == HTTP_GONE:
                self._schedule.pause(GONE)
        reason = outcome.reason[:REASON_MAX]
        result = Result(now, id, type_of(fresh.record), word, outcome.status, reason, outcome.took_ms)
        self._results.appendleft(result)
        self._sender.counts[word] += 1

    # --- saving ----------------------------------------------------------------------------------------
    def _save_at(self) -> float:
        """Return when the progress has to be saved, Unix ms."""
        if self._is_dirty:
            return self._saved_ms + SAVE_MS if self._schedule.is_sending else 0
        return self._saved_ms + IDLE_SAVE_MS

    def _pause_s(self) -> float:
        next_ms = self._schedule.next_ms()
        at_ms = min(self._save_at(), inf if next_ms is None else next_ms)
        return max(0.0, at_ms - now_ms()) / 1000

    async def _save(self) -> bool:
        """Returns False if another node has taken over, or if the webhook has changed."""
        schedule = self._schedule
        self._skip_others()
        positions = tuple(schedule.next)
        if not self._is_dirty and positions == self._saved_positions:
            self._saved_ms = now_ms()
            return True
        what = schedule.to_save()
        state = WebhookState(
            self._saves, self._topic_id, what.positions, schedule.failures, schedule.failing_ms,
            schedule.delivered_count, 0,
        )  # fmt: skip
        command = SaveDeliveries(
            self.owner, self._hook, state, tuple(self._results), what.put, what.done, what.given_up,
            schedule.paused,
        )  # fmt: skip
        self._is_dirty, self._saved_ms = False, now_ms()
        try:
            saved = await self._database.do(partition_of(self.owner), command, bool, grows=False)
        except POSTPONED as error:
            log.info("webhook_save_postponed", hook=self._hook, reason=str(error))
            self._is_dirty = True
            await trio.sleep(SAVE_MS / 1000)
            return True
        if not saved.result:
            return False
        schedule.saved(what)
        self._saves += 1
        self._saved_positions = positions
        return not command.paused


def _partition_of_log(topic: TopicInfo, number: int) -> int:
    return number if topic.built_in else partition_of(topic.log_id(number))
