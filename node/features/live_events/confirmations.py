"""Tells an event that is hidden from one whose rows have not reached this node yet.

Partitions are replicated independently. So a record can be here before a row that it names in another
partition, such as the account of a new follower. An event without content therefore counts as hidden only
after the leaders of the other partitions have confirmed this node's rows. Events with content cost nothing.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator

import msgspec

from cluster.replication.holdings import partition_of_key
from node.features.live_events.event_types import View
from node.features.live_events.missed_events import MissedEvent
from node.features.live_events.positions import Positions
from node.features.live_events.recent_events import RecentEvent
from storage.rows import Reader


class Unconfirmed(Exception):
    """The content of an event depends on partitions in which this node may lag."""

    def __init__(self, partitions: set[int]) -> None:
        super().__init__(f"partitions {sorted(partitions)} are not confirmed")
        self.partitions = partitions


class Confirmations:
    """`require_current`: that of `Database`."""

    def __init__(self, require_current: Callable[..., Awaitable[None]]) -> None:
        self._require_current = require_current
        self.count = 0  # of those that have ended
        # By partition: the number of its last confirmation, and the records before which its rows suffice.
        self._confirmed: dict[int, tuple[int, Positions]] = {}

    def content(self, view: View, event: RecentEvent | MissedEvent, user: int) -> msgspec.Struct | None:
        """Return the content of an event; None if the user may not see it. Raises Unconfirmed."""
        if event.type.has_secret_time or not event.type.waits_for_rows:
            return event.type.content(view, event.change, user)
        content = event.type.content(view._replace(may_lag=True), event.change, user)
        if content is not None:
            return content
        rows = _WatchedRows(view.rows)
        content = event.type.content(view._replace(rows=rows), event.change, user)
        if unconfirmed := {number for number in rows.partitions if not self._suffices(number, view, event)}:
            raise Unconfirmed(unconfirmed)
        return content

    def _suffices(self, partition: int, view: View, event: RecentEvent | MissedEvent) -> bool:
        if partition == event.partition or partition not in self._confirmed:
            return partition == event.partition
        number, before = self._confirmed[partition]
        return number <= view.confirmations and event.offset < before[event.partition]

    async def confirm(self, partitions: set[int], positions: Positions) -> None:
        """Wait until the partitions suffice for the records before `positions`, which this node has seen.
        Raises Unavailable if that takes too long."""
        before = positions.copy()
        await self._require_current(*partitions)
        self.count += 1
        self._confirmed.update(dict.fromkeys(partitions, (self.count, before)))


class _WatchedRows:
    """Notes the partitions that are read."""

    def __init__(self, rows: Reader) -> None:
        self.partitions: set[int] = set()
        self._rows = rows

    def get(self, key: bytes) -> bytes | None:
        self.partitions.add(partition_of_key(key))
        return self._rows.get(key)

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        keys = list(keys)
        self.partitions.update(map(partition_of_key, keys))
        return self._rows.get_many(keys)

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        self.partitions.add(partition_of_key(start))
        return self._rows.scan(start, stop, reverse=reverse)
