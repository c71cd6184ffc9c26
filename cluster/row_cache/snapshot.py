"""Snapshots for nodes that hold only some partitions, or have lost contact with some."""

from collections.abc import Callable, Iterable, Iterator
from typing import Final

import trio

from cluster.partition.keys import META_PARTITION
from cluster.replication.holdings import partition_of_key
from cluster.routing.footprint import Footprint
from cluster.row_cache.exactness import Guessed, exactness
from cluster.row_cache.reading import Reading
from storage.shard import Snapshot

TABLE_BYTES: Final = 3  # of a key: its partition and kind


class PartialSnapshot(Snapshot):
    """Reads the `absent` partitions through `reading`, and the others from `held`."""

    __slots__ = ("_absent", "_held", "_on_close", "_walks", "reading")

    def __init__(
        self,
        held: Snapshot,
        absent: frozenset[int],
        reading: Reading,
        on_close: Callable[[PartialSnapshot], None],
    ) -> None:
        self.reading = reading
        self._held = held
        self._absent = absent
        self._on_close = on_close
        self._walks = False  # it has scanned a whole table of a partition

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        self._held.__exit__(kind, error, trace)
        self._on_close(self)

    def close(self) -> None:
        self.__exit__(None, None, None)

    def commits(self) -> list[int]:
        return self._held.commits()

    def get(self, key: bytes) -> bytes | None:
        partition = partition_of_key(key)
        if partition not in self._absent:
            return self._held.get(key)
        values: dict[bytes, bytes] = {}
        self.reading.get_many(((partition, key),), values)
        return values.get(key)

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        here, elsewhere = [], []
        for key in keys:
            if (partition := partition_of_key(key)) in self._absent:
                elsewhere.append((partition, key))
            else:
                here.append(key)
        values = self._held.get_many(here) if here else {}
        self.reading.get_many(elsewhere, values)
        return values

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        partition = partition_of_key(start)
        is_table = min(len(start), len(stop)) <= TABLE_BYTES and 0 < partition < META_PARTITION
        if is_table and not self._walks and self.reading.has_missed:
            raise Guessed  # it is expensive, and likely the fallback for a list that only seems empty
        self._walks |= is_table
        if partition in self._absent:
            return self.reading.scan(partition, start, stop, reverse)
        return self._held.scan(start, stop, reverse=reverse)


class WatchedSnapshot(Snapshot):
    """Notes the partitions that are read. Caches are not used meanwhile, because they would hide reads."""

    __slots__ = ("_note", "_rows", "_was_current")

    def __init__(self, rows: Snapshot, footprint: Footprint) -> None:
        self._rows = rows
        self._note = footprint.note_read
        self._was_current = trio.lowlevel.in_trio_run() and exactness.is_current  # threads use no caches
        if self._was_current:
            exactness.is_current = False

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if self._was_current:
            exactness.is_current = True
        self._rows.__exit__(kind, error, trace)

    def close(self) -> None:
        self.__exit__(None, None, None)

    def commits(self) -> list[int]:
        return self._rows.commits()

    def get(self, key: bytes) -> bytes | None:
        self._note(partition_of_key(key))
        return self._rows.get(key)

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        keys = list(keys)
        for key in keys:
            self._note(partition_of_key(key))
        return self._rows.get_many(keys)

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        self._note(partition_of_key(start))
        return self._rows.scan(start, stop, reverse=reverse)
