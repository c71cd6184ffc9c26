"""Changes on top of a shard's last commit, for which no write transaction is open yet; pure.

LMDB ties a write transaction to the thread that began it, but a read transaction to none. So several threads
can add to these changes in turn, and one writes and commits them.
"""

import heapq
from bisect import bisect_left, insort
from collections.abc import Iterable, Iterator

from storage.rows import Reader


class DeferredWrite:
    """The base of an overlay. Nothing else may commit to the shard meanwhile."""

    def __init__(self, committed: Reader) -> None:
        self.changes: dict[bytes, bytes | None] = {}  # None for a deleted row
        self._committed = committed
        self._keys: list[bytes] = []  # of `changes`, sorted

    def get(self, key: bytes) -> bytes | None:
        return self.changes[key] if key in self.changes else self._committed.get(key)

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        return {key: value for key in keys if (value := self.get(key)) is not None}

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        changes, committed = self.changes, self._committed.scan(start, stop, reverse=reverse)
        keys = self._keys[bisect_left(self._keys, start) : bisect_left(self._keys, stop)]
        if not keys:
            return committed
        ordered = reversed(keys) if reverse else keys
        changed = ((key, value) for key in ordered if (value := changes[key]) is not None)
        return heapq.merge(changed, (row for row in committed if row[0] not in changes), reverse=reverse)

    def write(self, rows: dict[bytes, bytes | None]) -> None:
        for key in rows:
            if key not in self.changes:
                insort(self._keys, key)
        self.changes.update(rows)
