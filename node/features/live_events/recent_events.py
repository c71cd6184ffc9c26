"""The events of the last minutes, by recipient, so that a client that returns costs little.

When a node stops, thousands of clients come to the others at once. Reading the change streams for each of
them would take minutes. Pure."""

from collections import deque
from collections.abc import Collection
from typing import Any, Final

import msgspec

from node.features.live_events.event_types import EventType, FollowersOf, Recipients
from node.features.live_events.positions import Positions

EVENTS_KEPT_MAX: Final = 20_000  # about 10 MB


class RecentEvent(msgspec.Struct, frozen=True, gc=False):
    number: int  # in the order in which this node delivered them
    partition: int
    offset: int
    type: EventType
    change: Any


class RecentEvents:
    """The newest events. One task owns it."""

    def __init__(self, partitions: int, kept_max: int = EVENTS_KEPT_MAX) -> None:
        self._kept_max = kept_max
        self._events: deque[tuple[RecentEvent, tuple[int | FollowersOf, ...]]] = deque()
        self._by_recipient: dict[int | FollowersOf, deque[RecentEvent]] = {}
        self._floor = [1] * partitions  # for each partition, the offset from which all events are here

    def skip_to(self, partition: int, offset: int) -> None:
        """Events before this offset will not be added."""
        self._floor[partition] = offset

    def add(self, event: RecentEvent, recipients: Recipients) -> None:
        keys = (recipients,) if isinstance(recipients, FollowersOf) else tuple(recipients)
        if not keys:
            return
        self._events.append((event, keys))
        for key in keys:
            self._by_recipient.setdefault(key, deque()).append(event)
        if len(self._events) > self._kept_max:
            self._drop_oldest()

    def _drop_oldest(self) -> None:
        event, keys = self._events.popleft()
        self._floor[event.partition] = event.offset + 1
        for key in keys:
            events = self._by_recipient[key]
            events.popleft()
            if not events:
                del self._by_recipient[key]

    def cover(self, since: Positions) -> bool:
        """Return whether all events after these positions are here."""
        return all(offset >= first for offset, first in zip(since.offsets, self._floor, strict=True))

    def after(self, since: Positions, user: int, following: Collection[int]) -> list[RecentEvent]:
        """Return the user's events after these positions, in order. `following`: the authors whom they
        follow."""
        keys: list[int | FollowersOf] = [user, FollowersOf(user)]
        if len(following) < len(self._by_recipient):
            keys += map(FollowersOf, following)
        else:
            keys += [
                key for key in self._by_recipient if isinstance(key, FollowersOf) and key.author in following
            ]
        later = [
            event
            for key in dict.fromkeys(keys)
            for event in self._by_recipient.get(key, ())
            if event.offset >= since[event.partition]
        ]
        return sorted(later, key=lambda event: event.number)
