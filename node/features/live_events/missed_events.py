"""Finds the events that a client has missed in the change streams, if it was away for longer than the recent
events reach back."""

from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NamedTuple

import trio

from cluster.partition.keys import STREAMS, StreamKey
from node.features.follows.following_index import read as read_following
from node.features.live_events.event_types import EventType, FollowersOf
from node.features.live_events.positions import Positions
from node.social import changes
from storage.rows import Reader
from storage.shard import Snapshot

RECORDS_MAX: Final = 200_000  # read for one client, in about a second of processor time
EVENTS_MAX: Final = 500  # found for one client; more are no help to anybody
RECORDS_PER_TURN: Final = 300  # of the event loop, about 1 ms


class TooMuch(Exception):
    """The client must load everything again: it was away for too long, or too much has happened."""


class MissedEvent(NamedTuple):
    at_ms: int
    partition: int
    offset: int
    type: EventType
    change: Any


async def find_missed(
    read: Callable[[], Snapshot],
    types: Mapping[type, Sequence[EventType]],
    user: int,
    since: Positions,
    until: Positions,
) -> list[MissedEvent]:
    """Return the user's events between two positions, ordered by time. Raises TooMuch."""
    parts = [
        (partition, first, end)
        for partition, (first, end) in enumerate(zip(since.offsets, until.offsets, strict=True))
        if first < end
    ]
    await trio.lowlevel.checkpoint()
    if sum(end - first for _, first, end in parts) > RECORDS_MAX:
        raise TooMuch
    with read() as rows:
        following = frozenset(read_following(rows, user))
    missed: list[MissedEvent] = []
    for partition, first, end in parts:
        latest_ms = 0  # the times of a partition's records come from several clocks, and its order must stay
        while first < end:
            with read() as rows:
                beyond = StreamKey(partition, max(first, 1) - 1)
                records = list(islice(STREAMS.scan(rows, partition, beyond=beyond), RECORDS_PER_TURN))
                if not records or records[0][0].offset > max(first, 1):
                    raise TooMuch  # the stream does not reach back so far
                for key, record in records:
                    if key.offset >= end:
                        break
                    latest_ms = max(latest_ms, record.at_ms)
                    change = changes.decode(record.body)
                    missed += [
                        MissedEvent(latest_ms, partition, key.offset, kind, change)
                        for kind in types.get(type(change), ())
                        if _concerns(rows, kind, change, user, following)
                    ]
            if len(missed) > EVENTS_MAX:
                raise TooMuch
            first = records[-1][0].offset + 1
            await trio.lowlevel.checkpoint()
    return sorted(missed, key=lambda event: event[:3])


def _concerns(rows: Reader, kind: EventType, change: Any, user: int, following: Collection[int]) -> bool:
    recipients = kind.recipients(rows, change)
    if isinstance(recipients, FollowersOf):
        return recipients.author == user or recipients.author in following
    return user in recipients
