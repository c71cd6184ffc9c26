"""Rewrites the batches of a log: joins short ones, and removes records that newer ones with the same key have
replaced; pure.

Short batches cost most: each record of a chat may be one. Joined, they are read and compressed together.
Offsets and times of records do not change, but a search by time finds the beginning of a joined batch.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

import msgspec
from blake3 import blake3

from node.features.topics.batches import (
    PACKED,
    SPARSE,
    Record,
    Stored,
    compress,
    decode,
    encode,
    encode_sparse,
)

SHORT_BYTES: Final = 4 << 10  # batches of fewer bytes and records are joined …
JOINED_BYTES: Final = 16 << 10  # … until they have so many, before they are compressed
JOINED_RECORDS: Final = 200
MERGED_MIN: Final = 4  # segments; merging fewer would write the same records more often
KEYS_MAX: Final = 200_000  # remembered at a time: 30 MB

Keeps = Callable[[int, Record, int], bool]  # offset, record, time of the batch


class BatchJoiner:
    """Passes batches on to `write`, and joins the short ones. With `keeps`, only records are passed on for
    which it returns True."""

    def __init__(self, write: Callable[[Stored], None], keeps: Keeps | None = None) -> None:
        self.removed = 0  # records
        self._write = write
        self._keeps = keeps
        self._waiting: list[tuple[int, Record]] = []
        self._waiting_bytes = 0
        self._at_ms = 0

    def add(self, batch: Stored) -> None:
        # A few bytes may contain megabytes of zeros, which would not become smaller together with others.
        is_small = len(batch.data) < SHORT_BYTES and batch.inflated < JOINED_BYTES
        is_short = is_small and batch.count < JOINED_RECORDS
        if not is_short and self._keeps is None:
            self.flush()
            self._write(batch)
            return
        try:
            records = list(decode(batch))
        except (msgspec.DecodeError, ValueError):  # a client's own format, which nobody here can read
            self.flush()
            self._write(batch)
            return
        kept = records if self._keeps is None else self._kept(records, batch.at_ms)
        self.removed += len(records) - len(kept)
        is_short = is_short and sum(_size(record) for _, record in kept) < JOINED_BYTES
        if not is_short and len(kept) == len(records):
            self.flush()
            self._write(batch)
            return
        for offset, record in kept:
            if self._keeps is not None and self._is_full:  # what is left of a batch may be megabytes
                self.flush()
            self._join(offset, record, batch.at_ms)
        if self._is_full:
            self.flush()  # else only here, so that a joined batch ends where another one begins

    @property
    def _is_full(self) -> bool:
        return self._waiting_bytes >= JOINED_BYTES or len(self._waiting) >= JOINED_RECORDS

    def _kept(self, records: list[tuple[int, Record]], at_ms: int) -> list[tuple[int, Record]]:
        assert self._keeps is not None
        return [(offset, record) for offset, record in records if self._keeps(offset, record, at_ms)]

    def _join(self, offset: int, record: Record, at_ms: int) -> None:
        if not record.at_ms:
            record = msgspec.structs.replace(record, at_ms=at_ms)
        self._waiting.append((offset, record))
        self._waiting_bytes += _size(record)
        self._at_ms = at_ms

    def flush(self) -> None:
        """Write the batches that wait for more. Call this at the end."""
        records, self._waiting, self._waiting_bytes = self._waiting, [], 0
        if not records:
            return
        first, last = records[0][0], records[-1][0]
        if last - first == len(records) - 1:
            packed = compress(PACKED, encode([record for _, record in records]))
        else:
            sparse = encode_sparse((offset - first, record) for offset, record in records)
            packed = compress(SPARSE, sparse)
        self._write(Stored(first, len(records), self._at_ms, *packed))


def _size(record: Record) -> int:
    headers = sum(len(name) + len(value) for name, value in record.headers) if record.headers else 0
    return len(record.key or b"") + len(record.value or b"") + headers


class NewestRecords:
    """Remembers the newest record of each key in a part of a log."""

    def __init__(self, deletions_until_ms: int) -> None:
        """`deletions_until_ms`: older records without a value are removed, too. Younger ones stay, so that
        readers learn of the deletion."""
        self._offsets: dict[bytes, int] = {}
        self._deletions_until_ms = deletions_until_ms

    @property
    def is_full(self) -> bool:
        return len(self._offsets) >= KEYS_MAX

    def add(self, batches: Iterable[Stored]) -> None:
        """Add newer batches."""
        for batch in batches:
            try:
                records = list(decode(batch))
            except (msgspec.DecodeError, ValueError):
                continue
            for offset, record in records:
                if record.key is not None:
                    self._offsets[_digest(record.key)] = offset

    def keeps(self, offset: int, record: Record, at_ms: int) -> bool:
        """Return whether a record remains. Those without a key do, and those whose key is not known."""
        if record.key is None:
            return True
        if offset < self._offsets.get(_digest(record.key), 0):
            return False
        return record.value is not None or at_ms > self._deletions_until_ms


def mergeable(sizes: Sequence[int], bytes_max: int) -> int:
    """Return how many of the newest segments should be merged; 0 if none. `sizes` has theirs, the newest
    first.

    An older one is only included if it is not much larger than the newer ones together. So each record is
    written again only three times."""
    total = count = 0
    for size in sizes:
        if total + size > bytes_max or (count and size > total + total // 2):
            break
        total += size
        count += 1
    return count if count >= MERGED_MIN else 0


def _digest(key: bytes) -> bytes:
    return key if len(key) < 16 else blake3(key).digest(length=16)
