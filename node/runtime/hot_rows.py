"""Hot rows: rows that feed pages read again and again, kept in memory between pages; pure.

A page reads some sixty rows from all over the shards. Finding one in LMDB costs a microsecond, here a tenth
of that. A cached row equals its last committed version: each commit reports the keys it wrote (`changed`) in
the same step in which results are delivered, so a client that has its response never reads an older row. A
page runs in one synchronous block in the task that also processes `changed`, so a row that it caches from its
snapshot cannot be older than the last report.

The cache is bounded in bytes, in two generations: a row that is read moves to the young one; when that holds
half of the bytes it becomes the old one, and the previous old one is dropped. Absent rows are not cached.
Values that were computed from rows (`derived_values.py`) get half of the memory, and the same reports.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

from cluster.row_cache.exactness import exactness
from node.runtime.derived_values import DerivedValues, Recorder
from storage.rows import Reader

ROW_BYTES: Final = 150  # of a cached row besides key and value: two object headers and a dictionary slot
FOR_APPS_BYTES_MAX: Final = 64 << 20  # rendered statuses and timelines, as much as for rendered posts


class HotStatistics(msgspec.Struct, frozen=True):
    rows: int
    bytes: int
    hits: int
    misses: int
    forgotten: int  # dropped because they were written


class HotRows:
    """`over(snapshot)` is a Reader; one task owns the cache. With `bytes_max` 0 nothing is cached."""

    def __init__(self, bytes_max: int) -> None:
        self._half = bytes_max // 4
        self._values = DerivedValues(bytes_max // 2)
        # Apart from the others, so that neither replaces the other. Only the main process uses them.
        self.for_apps = DerivedValues(FOR_APPS_BYTES_MAX if bytes_max else 0)
        self._young: dict[bytes, bytes] = {}
        self._old: dict[bytes, bytes] = {}
        self._young_bytes = self._old_bytes = 0
        self._hits = self._misses = self._forgotten = 0

    def over(self, rows: Reader) -> HotReader:
        assert type(rows) is not Recorder, "rows from the cache would not be recorded"
        return HotReader(self, rows)

    def values_for(self, rows: Reader) -> DerivedValues:
        """Return the derived values that are valid for this snapshot."""
        return self._values

    def changed(self, keys: Iterable[bytes]) -> None:
        """Drop these rows: a commit that the next snapshot contains has written them."""
        written = set(keys)
        self._values.changed(written)
        self.for_apps.changed(written)
        for cached in (self._young, self._old):
            for key in cached.keys() & written:
                del cached[key]
                self._forgotten += 1

    def clear(self) -> None:
        """Drop all rows."""
        self._values.clear()
        self.for_apps.clear()
        self._young, self._old = {}, {}
        self._young_bytes = self._old_bytes = 0

    def get_many(self, rows: Reader, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        if not (self._half and exactness.is_current) or exactness.overtaken:
            return rows.get_many(keys)
        young = self._young
        values: dict[bytes, bytes] = {}
        absent: list[bytes] = []
        for key in keys:
            value = young.get(key)
            if value is None:
                absent.append(key)
            else:
                values[key] = value
        self._hits += len(values)
        if absent:
            self._fetch(rows, absent, values)
        return values

    def _fetch(self, rows: Reader, absent: list[bytes], values: dict[bytes, bytes]) -> None:
        old = self._old
        elsewhere: list[bytes] = []
        for key in absent:
            value = old.pop(key, None)
            if value is None:
                elsewhere.append(key)
            else:
                self._keep(key, value)
                values[key] = value
        self._hits += len(absent) - len(elsewhere)
        self._misses += len(elsewhere)
        if elsewhere:
            read = rows.get_many(elsewhere)
            values.update(read)
            for key, value in read.items() if exactness.is_current else ():
                self._keep(key, value)

    def _keep(self, key: bytes, value: bytes) -> None:
        self._young[key] = value
        self._young_bytes += ROW_BYTES + len(key) + len(value)
        if self._young_bytes > self._half:
            self._old, self._old_bytes = self._young, self._young_bytes
            self._young, self._young_bytes = {}, 0

    def statistics(self) -> HotStatistics:
        return HotStatistics(
            len(self._young) + len(self._old),
            self._young_bytes + self._old_bytes,
            self._hits,
            self._misses,
            self._forgotten,
        )


class HotReader:
    """Serves bulk reads from the hot rows, and all others from the snapshot. For one synchronous block."""

    __slots__ = ("_hot", "get", "rows", "scan")

    def __init__(self, hot: HotRows, rows: Reader) -> None:
        self._hot = hot
        self.rows = rows
        self.get = rows.get
        self.scan = rows.scan

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        return self._hot.get_many(self.rows, keys)


def source_of(rows: Reader) -> Reader:
    """Return the snapshot behind any hot readers and recorders."""
    while isinstance(rows, (HotReader, Recorder)):
        rows = rows.rows
    return rows
