"""Follows the change streams of all partitions, and delivers events to the clients of this node.

One task takes the records in their order. For each it finds the recipients who have a stream open here,
checks what they may see now, and writes to their streams. So the position after a record is the same for all
of them, and becomes the id of the event.

If an event needs rows that cannot be read, the clients that may have missed it get `reload`: soon, and once
more when the partition is back. Records that cannot be read are delivered later.

If an event may lack its content because this node lags in another partition, only its recipient waits. The
stream then continues from that event, like one of a client that was away."""

from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import islice
from math import inf
from random import uniform
from typing import Any, Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition import change_stream
from cluster.partition.change_stream import StreamRecord
from cluster.replication.holdings import Holdings
from cluster.replication.waiters import Postponed
from cluster.routing.router import Unavailable
from node.features.follows.following_index import read as read_following
from node.features.live_events.confirmations import Confirmations, Unconfirmed
from node.features.live_events.event_types import EventType, FollowersOf, View
from node.features.live_events.missed_events import TooMuch, find_missed
from node.features.live_events.positions import EventIds, Positions
from node.features.live_events.post_counts import INTERVAL_S, NAME, ChangedPosts, counts_of
from node.features.live_events.recent_events import RecentEvent, RecentEvents
from node.features.posts.reply_photos import FileUrl
from node.runtime.activity import sleep_until_next
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.runtime.supervision import Skipped
from node.server.event_streams import SLOW, EventStream
from node.social import changes
from node.social.keys import CountsKey, FollowerKey
from node.social.people import AvatarUrl, check_session
from node.social.records import COUNTS, FOLLOWERS
from storage.ids import partition_of
from storage.rows import Reader
from storage.shard import DAMAGE, Snapshot

RECORDS_WAITING_MAX: Final = 50_000  # about 10 MB; later ones are read from the rows
ROWS_PER_TURN: Final = 500  # of the event loop, about 2 ms
RECIPIENTS_PER_TURN: Final = 50
SEARCHES_MAX: Final = 2  # for missed events, at the same time
BEAT_S: Final = 20.0  # proxies end connections on which nothing happens for 30 to 60 s
BEATS_PER_ID: Final = 15  # every five minutes, so that a client without events need not go back far
KEPT_AT_START: Final = 32  # records of each partition that are read when the node starts: some minutes
AHEAD_MAX: Final = 1000  # records that a client has seen and this node has not; more mean restored data
RETRY_MS: Final = (1000, 4000)  # clients of a node that stops come to the others within this time
STREAMS_PER_USER_MAX: Final = 20  # a browser needs one for all its tabs
RELOAD_S: Final = 5.0  # between two `reload`s for events that were left out, because each causes requests
BEAT: Final = b":\n\n"
RELOAD: Final = b"event: reload\ndata: {}\n\n"

UNREADABLE: Final = (Postponed, *DAMAGE)

log = get_logger("events")
EVENT_STREAM: Final = "text/event-stream"
RETRY_AFTER_S: Final = "10"


class EventStatistics(msgspec.Struct, frozen=True):
    """Totals count from the start of the node."""

    streams: int  # open now
    sent_total: int  # events
    slow_total: int  # streams that were ended because the client did not read
    reloads_total: int  # clients that were told to load everything again


async def _never_lags(*_partitions: int) -> None:
    pass


class LiveEvents:
    """The event streams of this node."""

    def __init__(
        self,
        read: Callable[[], Snapshot],
        avatar_url: AvatarUrl,
        secret: bytes,
        partitions: int,
        streams_max: int,
        holdings: Holdings | None = None,
        is_reachable: Callable[[int], bool] = lambda _: True,
        file_url: FileUrl | None = None,
        require_current: Callable[..., Awaitable[None]] = _never_lags,
    ) -> None:
        self.streams_max = streams_max
        self.listeners: list[Callable[[Any], Awaitable[None]]] = []  # get each change while streams are open
        self._read = read
        self._holdings = holdings or Holdings()
        self._is_reachable = is_reachable
        self._avatar_url = avatar_url
        self._file_url = file_url
        self._ids = EventIds(secret, partitions)
        self._positions = Positions([1] * partitions)
        self._id: bytes | None = None  # the line with the id of the present positions, once it is needed
        self._recent = RecentEvents(partitions)
        self._confirmations = Confirmations(require_current)
        self._number = 0  # of the last event
        self._changed_posts = ChangedPosts()
        self._records: deque[StreamRecord] = deque()
        self._unread: set[int] = set()  # partitions whose records must be read from the rows
        self._postponed: set[int] = set()  # the same, after that has failed
        self._left_out: set[EventStream] = set()  # they get nothing more before their `reload`
        self._paused: dict[EventStream, Positions] = {}  # from which they will continue
        self._reload_at = 0.0
        self._outages: dict[int, set[EventStream]] = {}  # by partition: the streams that needed it
        self._arrived = trio.Event()
        self._streams: dict[int, list[EventStream]] = {}  # by user
        self._beating: deque[EventStream] = deque()  # all streams, and some that have ended
        self._count = 0
        self._sent = self._slow = self._reloads = 0
        self._is_open = False
        self._is_delivering = False  # an event has an id, and some of its recipients do not have it yet
        self._opened = trio.Event()
        self._searches = trio.CapacityLimiter(SEARCHES_MAX)
        self._tasks: trio.Nursery | None = None
        self._types: dict[type, list[EventType]] = {}  # by the type of the change that causes them

    def add_types(self, *event_types: EventType) -> None:
        for event_type in event_types:
            self._types.setdefault(event_type.change, []).append(event_type)

    def statistics(self) -> EventStatistics:
        return EventStatistics(self._count, self._sent, self._slow, self._reloads)

    # --- called by the engine --------------------------------------------------------------------------
    def changed(self, records: Sequence[StreamRecord]) -> None:
        """Take new records of the change streams, after their commit."""
        if len(self._records) < RECORDS_WAITING_MAX:
            self._records.extend(records)
        else:
            self._unread.update(record.partition for record in records)
        self._arrived.set()

    def installed(self, partition: int) -> None:
        """A snapshot has replaced the rows of a partition, perhaps with new records."""
        if partition < len(self._positions.offsets):  # not the meta group
            self._unread.add(partition)
            self._arrived.set()

    # --- tasks -----------------------------------------------------------------------------------------
    async def run(self, stopping: trio.Event, ready_delay_s: float) -> None:
        """Deliver events until cancelled. When `stopping` is set, the streams end as soon as the listener
        closes, so that clients do not come back to this node."""
        try:
            for partition in range(len(self._positions.offsets)):
                await self._read_records(partition)
            async with trio.open_nursery() as self._tasks:
                self._tasks.start_soon(self._beat)
                self._tasks.start_soon(self._follow)
                self._tasks.start_soon(self._send_counts)
                self._is_open = True
                self._opened.set()
                await stopping.wait()
                await trio.sleep(ready_delay_s)
                self._end_all()
        finally:
            self._end_all()

    def _end_all(self) -> None:
        self._is_open = False
        for stream in list(self._all()):
            stream.end()

    async def _follow(self) -> None:
        while True:
            while self._unread:
                await self._read_records(self._unread.pop())
            if not self._records:
                self._arrived = trio.Event()
                await self._arrived.wait()
                continue
            for _ in range(min(len(self._records), RECIPIENTS_PER_TURN)):
                record = self._records.popleft()
                expected = self._positions[record.partition]
                if record.offset > expected:
                    await self._read_records(record.partition)
                elif record.offset == expected:
                    await self._publish(record)
            await trio.lowlevel.checkpoint()

    async def _read_records(self, partition: int) -> None:
        """Continue with the records in the rows, because some did not come through `changed`. If they are
        damaged, its events wait until `shard_watch` has them repaired."""
        if partition in self._holdings.absent:
            end = self._holdings.stream_ends.get(partition)
            if end is None:
                return  # the first notice brings it here again
            if not self._streams or self._positions[partition] == 1 < end - KEPT_AT_START:
                return self._skip_to(partition, max(end, self._positions[partition]))
        with errors_logged():
            try:
                await self._read_on(partition)
            except Postponed as error:
                log.debug("events_postponed", partition=partition, reason=str(error))
                self._postponed.add(partition)

    async def _read_on(self, partition: int) -> None:
        while True:
            first = self._positions[partition]
            with self._read() as rows:
                oldest, end = change_stream.bounds(rows, partition)
                # Without clients, only the newest ones are of any use.
                kept = first if self._streams else end - KEPT_AT_START
                start = max(first, oldest, kept)
                records = list(islice(change_stream.read_from(rows, partition, start), ROWS_PER_TURN))
            if start > first:
                self._skip_to(partition, start)
            if not records:
                return
            for record in records:
                await self._publish(record)
            await trio.lowlevel.checkpoint()

    def _skip_to(self, partition: int, offset: int) -> None:
        """Leave out records, because nobody needs them, or because this node was away for longer than the
        stream reaches back."""
        self._positions[partition] = offset
        self._id = None
        self._recent.skip_to(partition, offset)
        for stream in list(self._all()):
            if stream.GETS_EVENTS:
                self._tell_to_reload(stream)

    # --- delivery --------------------------------------------------------------------------------------
    async def _publish(self, record: StreamRecord) -> None:
        self._positions[record.partition] = record.offset + 1
        self._id = None
        if (
            not self._streams and record.partition in self._holdings.absent
        ):  # finding recipients costs fetches
            return self._recent.skip_to(record.partition, record.offset + 1)
        self._is_delivering = True
        with errors_logged():
            await self._tell_recipients(record)
        self._is_delivering = False

    async def _tell_recipients(self, record: StreamRecord) -> None:
        change = changes.decode(record.body)
        if self._streams:
            self._changed_posts.note(change)
        for kind in self._types.get(type(change), ()):
            try:
                await self._send_event(record, kind, change)
            except UNREADABLE as error:  # anybody may be a recipient, also among those who return later
                self._recent.skip_to(record.partition, record.offset + 1)
                self.leave_out((stream for stream in self._all() if stream.GETS_EVENTS), error)
        for listener in self.listeners if self._streams else ():
            try:
                await listener(change)
            except UNREADABLE as error:
                self.leave_out((stream for stream in self._all() if not stream.GETS_EVENTS), error)

    async def _send_event(self, record: StreamRecord, kind: EventType, change: Any) -> None:
        with self._read() as rows:
            recipients = kind.recipients(rows, change)
        self._number += 1
        event = RecentEvent(self._number, record.partition, record.offset, kind, change)
        self._recent.add(event, recipients)
        if isinstance(recipients, FollowersOf):
            users = await self.connected_followers(recipients.author)
        else:
            users = [user for user in recipients if user in self._streams]
        for at in range(0, len(users), RECIPIENTS_PER_TURN):
            if at:
                await trio.lowlevel.checkpoint()
            with self._view() as view:
                for user in users[at : at + RECIPIENTS_PER_TURN]:
                    try:
                        self._deliver(view, event, user)
                    except UNREADABLE as error:
                        if _is_dropped(kind, error):
                            continue
                        self.leave_out((it for it in self._streams.get(user, ()) if it.GETS_EVENTS), error)

    @contextmanager
    def _view(self) -> Iterator[View]:
        confirmations = self._confirmations.count
        with self._read() as rows:
            yield View(rows, self._avatar_url, self._file_url, confirmations=confirmations)

    def leave_out(self, streams: Iterable[EventStream], error: Exception) -> None:
        """Note that these streams may have missed an event because of the error. Until their `reload` they
        get no ids either, so a client that connects again is still behind that event."""
        missing = [stream for stream in streams if stream.begins < inf or not stream.GETS_EVENTS]
        if missing and not self._left_out:
            log.warning("events_left_out", reason=str(error))
        self._hold_back(missing)
        if isinstance(error, Unavailable):
            self._outages.setdefault(error.partition, set()).update(missing)

    def _hold_back(self, streams: Iterable[EventStream]) -> None:
        for stream in streams:
            stream.begins = inf
            self._paused.pop(stream, None)
            self._left_out.add(stream)

    def _catch_up(self, now: float) -> None:
        """Make up for what could not be read. Other protocols have no `reload`: their streams end, and apps
        load everything again when they connect."""
        if returned := set(filter(self._is_reachable, self._postponed)):
            self._postponed -= returned
            self._unread |= returned
            self._arrived.set()
        for partition in [*filter(self._is_reachable, self._outages)]:
            self._hold_back(self._outages.pop(partition))  # their reloads may have failed meanwhile
        if self._left_out and now >= self._reload_at:
            self._reload_at, streams, self._left_out = now + RELOAD_S, self._left_out, set()
            for stream in streams:
                if stream.is_open and stream.GETS_EVENTS:
                    self._tell_to_reload(stream)
                else:
                    stream.end()

    async def _send_counts(self) -> None:
        """Tell followers how many people like a post, every few seconds."""
        while True:
            await trio.sleep(INTERVAL_S)
            for post, author in self._changed_posts.take():
                with errors_logged():
                    await self._send_counts_of(post, author)

    async def _send_counts_of(self, post: int, author: int) -> None:
        users = await self.connected_followers(author)
        for at in range(0, len(users), RECIPIENTS_PER_TURN):
            with self._view() as view:
                for user in users[at : at + RECIPIENTS_PER_TURN]:
                    with errors_logged():  # the next count replaces this one
                        self._send_count(view, post, user)
            await trio.lowlevel.checkpoint()

    def _send_count(self, view: View, post: int, user: int) -> None:
        content = counts_of(view, post, user)
        for stream in [*self._streams.get(user, ())] if content else []:
            if (stream.begins < inf or stream in self._paused) and self._check(view.rows, stream):
                stream.write(_lines(NAME, content))

    async def connected_followers(self, author: int) -> list[int]:
        """Return the author and the followers who have a stream here. Reads the followers, or looks for each
        stream's user among them, whichever is less."""
        if not self._streams:
            return []
        connected = [author] if author in self._streams else []
        with self._read() as rows:
            counts = COUNTS.get(rows, CountsKey(author))
        if counts is None or not counts.followers:
            return connected
        if counts.followers > len(self._streams):
            users = iter(list(self._streams))
            while part := [FollowerKey(author, user) for user in islice(users, ROWS_PER_TURN)]:
                with self._read() as rows:
                    connected += [key.viewer for key in FOLLOWERS.get_many(rows, part)]
                await trio.lowlevel.checkpoint()
            return connected
        last: FollowerKey | None = None
        while True:
            with self._read() as rows:
                scan = FOLLOWERS.scan(rows, author, beyond=last)
                keys = [key for key, _ in islice(scan, ROWS_PER_TURN)]
            connected += [key.viewer for key in keys if key.viewer in self._streams]
            if len(keys) < ROWS_PER_TURN:
                return connected
            last = keys[-1]
            await trio.lowlevel.checkpoint()

    def _deliver(self, view: View, event: RecentEvent, user: int) -> None:
        streams = [stream for stream in self._streams.get(user, ()) if self._gets(stream, event)]
        streams = [stream for stream in streams if self._check(view.rows, stream)]
        if not streams:
            return
        try:
            content = self._confirmations.content(view, event, user)
        except Unconfirmed as unconfirmed:
            for stream in streams:
                since = self._positions_of(stream)
                since[event.partition] = event.offset
                self._pause(stream, since, unconfirmed.partitions)
            return
        if content is None:
            return
        data = _lines(event.type.name, content)
        for stream in streams:
            self._sent += 1
            stream.write(self._id_line(stream) + data)

    @staticmethod
    def _gets(stream: EventStream, event: RecentEvent) -> bool:
        """Return whether the client has not seen the event yet, here or on another node."""
        if stream.begins > event.number:
            return False
        return stream.ahead is None or event.offset >= stream.ahead.get(event.partition, 0)

    def _check(self, rows: Reader, stream: EventStream) -> bool:
        """End the stream if its session has ended, or its user may not use the site any more."""
        if check_session(rows, stream.user, stream.session, now_ms()) is not None:
            return True
        stream.end()
        return False

    def _id_line(self, stream: EventStream) -> bytes:
        if stream.ahead:
            positions = self._positions_of(stream)
            if stream.ahead:
                return b"id: %b\n" % self._ids.seal(positions)
        if self._id is None:
            self._id = b"id: %b\n" % self._ids.seal(self._positions)
        return self._id

    def _positions_of(self, stream: EventStream) -> Positions:
        """Return how far the client of a live stream is, and forget where it is no longer ahead."""
        positions, ahead = self._positions.copy(), stream.ahead or {}
        for partition, offset in list(ahead.items()):
            if offset > positions[partition]:
                positions[partition] = offset
            else:
                del ahead[partition]
        return positions

    # --- streams ---------------------------------------------------------------------------------------
    async def opened(self) -> None:
        """Wait until the node has read the latest records, for a moment after its start."""
        await self._opened.wait()

    @property
    def has_room(self) -> bool:
        """Return whether this node accepts another stream."""
        return self._is_open and self._count < self.streams_max

    def has_room_beside(self, others: int) -> bool:
        """Return whether this node accepts another stream, if it has so many `others` of topics."""
        return self._count + others < self.streams_max

    def require_room(self, user: int) -> None:
        """Raises Problem unavailable, rate_limited."""
        if not self.has_room:
            detail = "this node has no room for another stream; ask another node"
            raise Problem("unavailable", detail, {"Retry-After": RETRY_AFTER_S})
        if not self.has_room_for(user):
            detail = "you have too many event streams; end one of them"
            raise Problem("rate_limited", detail, {"Retry-After": RETRY_AFTER_S})

    def has_room_for(self, user: int) -> bool:
        return len(self._streams.get(user, ())) < STREAMS_PER_USER_MAX

    def begin(self, stream: EventStream, last_id: str) -> None:
        """Add a stream whose client has seen the event `last_id`, or none if it is empty."""
        if not self._is_open or self._tasks is None:
            stream.end()
            return
        self._count += 1
        stream.on_end = self._ended
        self._streams.setdefault(stream.user, []).append(stream)
        stream.beats_at = trio.current_time() + BEAT_S
        self._beating.append(stream)
        if not stream.GETS_EVENTS:
            return
        stream.write(b"retry: %d\n\n" % uniform(*RETRY_MS))
        if not last_id:
            self._go_live(stream)
            return
        since = self._ids.open(last_id)
        if since is None:
            self._tell_to_reload(stream)
        else:
            self._continue(stream, since)

    def _continue(self, stream: EventStream, since: Positions) -> None:
        """Send the events after these positions, and then live ones."""
        assert self._tasks is not None
        if self._recent.cover(since):
            with self._sending_missed(stream, since):
                self._resume(stream, since)
        else:
            self._tasks.start_soon(self._search, stream, since)

    def _pause(self, stream: EventStream, since: Positions, partitions: set[int]) -> None:
        """Send nothing to the stream until this node's rows of the partitions are confirmed."""
        assert self._tasks is not None
        if stream.is_open:
            stream.begins = inf
            self._paused[stream] = since
            self._tasks.start_soon(self._continue_when_confirmed, stream, since, partitions)

    async def _continue_when_confirmed(
        self, stream: EventStream, since: Positions, partitions: set[int]
    ) -> None:
        with self._sending_missed(stream, since):
            await self._confirmations.confirm(partitions, self._positions)
            with self._read() as rows:
                self._check(rows, stream)
            if self._paused.get(stream) is since:  # a `reload` or the stream's end also ends the pause
                del self._paused[stream]
                self._continue(stream, since)

    @contextmanager
    def _sending_missed(self, stream: EventStream, since: Positions) -> Iterator[None]:
        """Surround the sending of missed events, which advances `since`. If rows cannot be read, the client
        must reload, because another attempt would fail the same way."""
        with errors_logged(stream):
            try:
                yield
            except Unconfirmed as unconfirmed:
                self._pause(stream, since, unconfirmed.partitions)
            except Unavailable as error:
                self._tell_to_reload(stream)
                self._outages.setdefault(error.partition, set()).add(stream)

    def _go_live(self, stream: EventStream) -> None:
        """From now on, the stream gets all events as they happen."""
        stream.begins = self._number + 1
        if not stream.was_live:  # an id after a pause would reveal the hidden event that caused it
            stream.was_live = True
            stream.write(self._id_line(stream) + b"\n")

    def _tell_to_reload(self, stream: EventStream) -> None:
        self._reloads += 1
        self._paused.pop(stream, None)
        stream.ahead, stream.was_live = None, True
        stream.begins = self._number + 1
        stream.write(self._id_line(stream) + RELOAD)

    def _resume(self, stream: EventStream, since: Positions) -> None:
        """Send what the client has missed, from the recent events."""
        with self._read() as rows:
            following = frozenset(read_following(rows, stream.user))
        # Further events may come while rows are fetched from other nodes.
        while missed := self._recent.after(since, stream.user, following):
            with self._view() as view:
                for event in missed:
                    self._send_missed(view, stream, since, event)
        ahead = {
            partition: offset
            for partition, (offset, here) in enumerate(
                zip(since.offsets, self._positions.offsets, strict=True)
            )
            if offset > here
        }
        if any(offset - self._positions[partition] > AHEAD_MAX for partition, offset in ahead.items()):
            self._tell_to_reload(stream)
            return
        stream.ahead = ahead or None
        self._go_live(stream)

    def _send_missed(self, view: View, stream: EventStream, since: Positions, event: Any) -> None:
        """Send one event, with an id after which all later ones are still to come. Raises Unconfirmed."""
        try:
            content = self._confirmations.content(view, event, stream.user)
        except Postponed as error:
            if not _is_dropped(event.type, error):
                raise
            content = None
        since[event.partition] = event.offset + 1
        if content is not None:
            self._sent += 1
            stream.write(b"id: %b\n%b" % (self._ids.seal(since), _lines(event.type.name, content)))

    async def _search(self, stream: EventStream, since: Positions) -> None:
        """Send what the client has missed, from the change streams."""
        async with self._searches:
            with self._sending_missed(stream, since):
                await self._send_from_streams(stream, since)

    async def _send_from_streams(self, stream: EventStream, since: Positions) -> None:
        while stream.is_open and not self._recent.cover(since):
            until = self._positions.copy()
            try:
                missed = await find_missed(self._read, self._types, stream.user, since, until)
            except TooMuch:
                self._tell_to_reload(stream)
                return
            with self._view() as view:
                for event in missed:
                    self._send_missed(view, stream, since, event)
            for partition, offset in enumerate(until.offsets):
                if offset > since[partition]:
                    since[partition] = offset
        if stream.is_open:
            self._resume(stream, since)

    def _ended(self, stream: EventStream, reason: str) -> None:
        self._count -= 1
        self._slow += reason == SLOW
        self._paused.pop(stream, None)
        for waiting in self._outages.values():
            waiting.discard(stream)
        streams = self._streams[stream.user]
        streams.remove(stream)
        if not streams:
            del self._streams[stream.user]

    def _all(self) -> Iterator[EventStream]:
        return (stream for streams in self._streams.values() for stream in streams)

    async def _beat(self) -> None:
        """Write to each stream every BEAT_S seconds, so that proxies keep it open, and check its session."""
        while True:
            await sleep_until_next(1)
            now = trio.current_time()
            self._catch_up(now)
            while self._beating and self._beating[0].beats_at <= now:
                with errors_logged():
                    self._beat_some(now)
                await trio.lowlevel.checkpoint()

    def _beat_some(self, now: float) -> None:
        with self._read() as rows:
            for _ in range(RECIPIENTS_PER_TURN):
                if not self._beating or self._beating[0].beats_at > now:
                    return
                stream = self._beating.popleft()
                if not stream.is_open:
                    continue
                stream.beats_at = now + BEAT_S
                self._beating.append(stream)
                with Skipped("events").if_unavailable(partition_of(stream.user)):  # each event checks it too
                    if not self._check(rows, stream):
                        continue
                stream.beats += 1
                if stream.beats < BEATS_PER_ID or stream.begins == inf or self._is_delivering:
                    stream.write(BEAT)
                    continue
                stream.beats = 0
                stream.write(self._id_line(stream) + b"\n")


@contextmanager
def errors_logged(stream: EventStream | None = None) -> Iterator[None]:
    """Log errors, such as damaged rows, which must not end the node. They end the stream, if one is given,
    and its client tries again."""
    try:
        yield
    except Exception as error:
        if isinstance(error, Postponed):  # no holder of a partition answers
            log.warning("events_left_out", reason=str(error))
        else:
            log.error("events_failed", exc_info=error)
        if stream is not None:
            stream.end()


def _is_dropped(kind: EventType, error: Exception) -> bool:
    """Return whether an event with unreadable rows is dropped, because a `reload` would reveal its time."""
    if kind.has_secret_time:
        log.warning("event_dropped", type=kind.name, reason=str(error))
    return kind.has_secret_time


def _lines(name: str, content: Any) -> bytes:
    return b"event: %b\ndata: %b\n\n" % (name.encode(), msgspec.json.encode(content))


STREAM_HEADERS: Final = (
    ("Content-Type", EVENT_STREAM),
    ("Cache-Control", "no-store, no-transform"),  # compression would hold events back
    ("X-Accel-Buffering", "no"),  # nginx would, too
)
