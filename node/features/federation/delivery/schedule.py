"""Decides what each server gets next, and when; pure.

A server has a *lane* for each partition with records for it. A lane queues the offsets of a few records. If
more arrive, it only remembers where the unread part of the stream begins, so a server that is down for days
needs no more memory. A server gets one activity at a time, the oldest of all its lanes.
"""

from collections.abc import Container
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from node.features.federation.delivery_commands import Position, ServerStatus
from node.runtime.backoff import Backoff

QUEUED_MAX: Final = 16  # records per lane
LAGGING_MS: Final = 10_000  # afterwards, or after a failure, a lane's position is saved
RETRY: Final = Backoff(first_ms=2000, max_ms=6 * 3_600_000, factor=3)  # 16 more attempts take two days
WAIT_MS_MAX: Final = 24 * 3_600_000  # of a `Retry-After`
RESUME_MS: Final = 10_000  # between two early attempts at a server that sends us activities
# These statuses may be about one activity, which must not hold up later ones for days.
SUSPECT_STATUSES: Final = (401, 500)
SUSPECT_MS: Final = 3_600_000
REASON_MAX: Final = 300  # characters


class Entry(NamedTuple):
    offset: int
    at_ms: int


class Outcome(NamedTuple):
    status: int  # 0: there was no answer
    reason: str = ""  # empty: the server has accepted the activity
    is_temporary: bool = False
    wait_ms: int = 0  # that the server asks for


def outcome_of(status: int, wait_ms: int = 0) -> Outcome:
    if 200 <= status < 300:
        return Outcome(status)
    is_temporary = status in (401, 408, 429) or (status >= 500 and status != 501)
    return Outcome(status, f"status {status}", is_temporary, wait_ms)


@dataclass(slots=True, eq=False)
class Lane:
    partition: int
    queue: list[Entry] = field(default_factory=list)
    unread: Entry | None = None  # records from here on must be read again
    served: tuple[str, ...] = ()  # inboxes that have got the first record
    suspect_ms: int = 0  # when the first record first got one of SUSPECT_STATUSES

    @property
    def first(self) -> Entry:
        entry = self.queue[0] if self.queue else self.unread
        assert entry is not None
        return entry


@dataclass(slots=True, eq=False)
class Server:
    status: ServerStatus
    lanes: dict[int, Lane] = field(default_factory=dict)
    failures: int = 0  # in a row
    retry_ms: int = 0
    earliest_ms: int = 0  # for an attempt, even if the server shows that it is back

    def next_lane(self, without: Container[Lane] = ()) -> Lane | None:
        lanes = (lane for lane in self.lanes.values() if lane not in without)
        return min(lanes, key=lambda lane: lane.first.at_ms, default=None)


class Schedule:
    def __init__(self) -> None:
        self.servers: dict[str, Server] = {}
        self._lanes: dict[int, dict[str, Lane]] = {}  # the same lanes, by partition

    def add(self, host: str, status: ServerStatus, partition: int, entry: Entry, *, is_read: bool) -> None:
        """Queue a record, or without `is_read` all from this one on. `status`: what the rows say."""
        server = self.servers.get(host) or Server(status, failures=bool(status.failing_ms))
        server.status = server.status.merged(status)
        if server.status.is_given_up:
            return
        self.servers[host] = server
        lane = server.lanes.setdefault(partition, Lane(partition))
        self._lanes.setdefault(partition, {})[host] = lane
        if lane.unread is None:
            if is_read and len(lane.queue) < QUEUED_MAX:
                lane.queue.append(entry)
            else:
                lane.unread = entry

    def have_read(self, host: str, lane: Lane, match: Entry | None, unread: Entry | None) -> None:
        """Take the result of reading again: a record for the server, and what is still unread."""
        lane.queue += [match] if match else []
        lane.unread = unread
        self._close_if_empty(host, lane)

    def finish(self, host: str, lane: Lane) -> None:
        """End the first record of a lane."""
        del lane.queue[:1]
        lane.served, lane.suspect_ms = (), 0
        self._close_if_empty(host, lane)

    def skip(self, host: str, lane: Lane) -> None:
        """Pass the first record of a lane, whether or not it was read."""
        if lane.queue or lane.unread is None:
            self.finish(host, lane)
        else:
            lane.unread = lane.unread._replace(offset=lane.unread.offset + 1)

    def answered(self, host: str, lane: Lane, inbox: str, outcome: Outcome, now_ms: int) -> bool:
        """Take the outcome of an attempt. Returns whether this inbox is done with the record."""
        server, is_done = self.servers[host], not outcome.is_temporary
        if outcome.reason:
            news = ServerStatus(0, now_ms, outcome.reason[:REASON_MAX], 0 if is_done else now_ms)
        else:
            news = ServerStatus(now_ms)
        server.status = server.status.merged(news)
        if is_done:
            server.failures = server.retry_ms = 0
        else:
            pause_ms = RETRY.delay_ms(server.failures + 1)
            wait_ms = min(outcome.wait_ms, WAIT_MS_MAX)
            server.earliest_ms = now_ms + max(wait_ms, RESUME_MS if server.failures else 0)
            server.retry_ms = now_ms + max(wait_ms, pause_ms)
            server.failures += 1
            if outcome.status in SUSPECT_STATUSES:
                lane.suspect_ms = lane.suspect_ms or now_ms
                is_in_the_way = len(server.lanes) > 1 or len(lane.queue) > 1 or lane.unread is not None
                is_done = is_in_the_way and now_ms - lane.suspect_ms >= SUSPECT_MS
                if is_done:
                    server.retry_ms = now_ms + wait_ms
        if is_done:
            lane.served += (inbox,)
        if server.status.is_given_up:
            for waiting in list(server.lanes.values()):
                self._close(host, waiting)
        return is_done

    def learn(self, host: str, status: ServerStatus) -> None:
        """Take what other nodes know. A server that has sent or accepted something is tried again."""
        if server := self.servers.get(host):
            server.status = server.status.merged(status)
            if not server.status.failing_ms:
                server.retry_ms = min(server.retry_ms, server.earliest_ms)

    def positions(self, partition: int, end: int, now_ms: int) -> tuple[int, dict[str, Position]]:
        """Return what to save of a stream that was read up to `end`: the offset for all servers, and the
        positions of those that lag behind it."""
        firsts = {host: lane.first for host, lane in self._lanes.get(partition, {}).items()}
        prompt = (
            first.offset
            for host, first in firsts.items()
            if not self.servers[host].failures and now_ms - first.at_ms < LAGGING_MS
        )
        offset = min(prompt, default=end)
        return offset, {host: Position(*first) for host, first in firsts.items() if first.offset < offset}

    def lag_ms(self, now_ms: int) -> int:
        """Return the age of the oldest record for a server that does not fail."""
        servers = (server for server in self.servers.values() if not server.failures)
        times = (lane.first.at_ms for server in servers for lane in server.lanes.values())
        return now_ms - min(times, default=now_ms)

    def remove(self, host: str) -> None:
        for partition in self.servers.pop(host).lanes:
            del self._lanes[partition][host]

    def drop(self, partition: int) -> None:
        """Forget a partition that another node leads."""
        for host in self._lanes.pop(partition, {}):
            del self.servers[host].lanes[partition]

    def _close_if_empty(self, host: str, lane: Lane) -> None:
        if not lane.queue and lane.unread is None:
            self._close(host, lane)

    def _close(self, host: str, lane: Lane) -> None:
        if self.servers[host].lanes.get(lane.partition) is lane:
            del self.servers[host].lanes[lane.partition], self._lanes[lane.partition][host]
