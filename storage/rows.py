"""Rows of a shard: the interfaces to read and write them, and an overlay that collects the changes of a batch
of commands.

`Reader` is implemented by LMDB transactions, by rows in memory and by the overlay. `Table` combines a key
type and a record type, so that its users handle keys and records instead of bytes.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, Protocol

import msgspec

from storage.keys import Key, after
from storage.records import Codec


class Reader(Protocol):
    def get(self, key: bytes) -> bytes | None: ...

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        """Return the existing rows by key; missing keys are left out."""
        ...

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Iterate over rows with start <= key < stop in key order, or in reverse."""
        ...


class Writer(Reader, Protocol):
    def put(self, key: bytes, value: bytes) -> None: ...

    def delete(self, key: bytes) -> None: ...


class BulkWriter(Reader, Protocol):
    """A write transaction to which an overlay writes many rows at once."""

    def write(self, rows: dict[bytes, bytes | None]) -> None:
        """Write the rows, and delete those whose value is None."""
        ...


_ABSENT: Final = object()


class Overlay:
    """Changes of a batch of commands that are not yet written to the write transaction `base`.

    If many commands of a batch change the same row, it is written only once. Call `savepoint` before each
    command; `rollback` undoes all changes since then. Not thread-safe: one thread at a time may use it.
    """

    def __init__(self, base: BulkWriter) -> None:
        self._base = base
        self._rows: dict[bytes, bytes | None] = {}
        self._undo: list[tuple[bytes, object]] = []
        self.get_base = base.get
        self._written: list[dict[bytes, bytes | None]] = []  # rows written to the base, one dict per write

    def __len__(self) -> int:
        return len(self._rows)

    @property
    def changed(self) -> int:
        """The number of changes since the savepoint. A row that was changed twice counts twice."""
        return len(self._undo)

    def has_changed(self, key: bytes) -> bool:
        """Return whether this row was written or deleted. Another thread may ask this about finished
        commands: their rows enter `_written` before they leave `_rows`."""
        return key in self._rows or any(key in rows for rows in self._written)

    def savepoint(self) -> None:
        self._undo.clear()

    def rollback(self) -> None:
        rows = self._rows
        for key, before in reversed(self._undo):
            if before is _ABSENT:
                del rows[key]
            else:
                rows[key] = before  # type: ignore[assignment]
        self._undo.clear()

    def get(self, key: bytes) -> bytes | None:
        value = self._rows.get(key, _ABSENT)
        return self.get_base(key) if value is _ABSENT else value  # type: ignore[return-value]

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        values = {key: self.get(key) for key in keys}
        return {key: value for key, value in values.items() if value is not None}

    def put(self, key: bytes, value: bytes) -> None:
        rows = self._rows
        self._undo.append((key, rows.get(key, _ABSENT)))
        rows[key] = value

    def delete(self, key: bytes) -> None:
        rows = self._rows
        self._undo.append((key, rows.get(key, _ABSENT)))
        rows[key] = None

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Iterate over rows in key order. The changes of earlier commands are written to the base first, so
        that only the few changes of this command must be merged with its rows.

        Do not change rows during the scan, because it may miss the changes. Collect the rows first.
        """
        own = {key: self._rows[key] for key, _ in self._undo}
        self._write_all_but(own)
        mine = sorted((key for key in own if start <= key < stop), reverse=reverse)
        if not mine:
            yield from self._base.scan(start, stop, reverse=reverse)
            return
        remaining = iter(mine)
        next_own = next(remaining, None)
        for key, value in self._base.scan(start, stop, reverse=reverse):
            while next_own is not None and (next_own > key if reverse else next_own < key):
                if (put := own[next_own]) is not None:
                    yield next_own, put
                next_own = next(remaining, None)
            if next_own == key:
                if (put := own[key]) is not None:
                    yield key, put
                next_own = next(remaining, None)
            else:
                yield key, value
        while next_own is not None:
            if (put := own[next_own]) is not None:
                yield next_own, put
            next_own = next(remaining, None)

    def _write_all_but(self, own: dict[bytes, bytes | None]) -> None:
        """Write the changes of earlier commands to the base. `own`: the changes since the savepoint."""
        if len(self._rows) == len(own):
            return
        # If this command has changed a row again, the base gets the earlier value, to which a rollback
        # returns.
        earlier = {key: value for key, value in self._rows.items() if key not in own}
        restored: set[bytes] = set()
        for i, (key, before) in enumerate(self._undo):
            if before is not _ABSENT and key not in restored:
                earlier[key] = before  # type: ignore[assignment]
                self._undo[i] = (key, _ABSENT)
            restored.add(key)
        self._write(earlier)
        self._rows = dict(own)

    def flush(self) -> None:
        """Write all changes to the base. Call this between two commands, before a commit."""
        if self._rows:
            self._write(self._rows)
            self._rows = {}
        self._undo.clear()

    def _write(self, rows: dict[bytes, bytes | None]) -> None:
        self._base.write(rows)
        self._written.append(rows)

    @property
    def written(self) -> Sequence[Iterable[bytes]]:
        """The keys of all rows that were written to the base, one collection per write."""
        return self._written


class Present(msgspec.Struct, array_like=True, frozen=True):
    """The value of a row whose key contains all information."""


PRESENT: Final = Present()


class Table[K: Key, V]:
    """A key type with its record type."""

    __slots__ = ("codec", "key")

    def __init__(self, key: type[K], codec: Codec[V]) -> None:
        self.key = key
        self.codec = codec

    def get(self, rows: Reader, key: K) -> V | None:
        encoded = key.encode()
        value = rows.get(encoded)
        return None if value is None else self.codec.decode(encoded, value)

    def has(self, rows: Reader, key: K) -> bool:
        return rows.get(key.encode()) is not None

    def put(self, rows: Writer, key: K, value: V) -> None:
        encoded = key.encode()
        rows.put(encoded, self.codec.encode(encoded, value))

    def delete(self, rows: Writer, key: K) -> None:
        rows.delete(key.encode())

    def get_many(self, rows: Reader, keys: Iterable[K]) -> dict[K, V]:
        encoded = {key.encode(): key for key in keys}
        decode = self.codec.decode
        return {encoded[raw]: decode(raw, value) for raw, value in rows.get_many(encoded).items()}

    def scan(
        self, rows: Reader, *leading: int | bytes, beyond: K | None = None, reverse: bool = False
    ) -> Iterator[tuple[K, V]]:
        """Iterate over the rows whose keys begin with these fields, in key order. With `beyond`, the scan
        starts after that key, or before it if `reverse`. Use up or close the iterator within the same
        synchronous block, because it holds a cursor."""
        prefix = self.key.prefix(*leading)
        start, stop = prefix, after(prefix)
        if beyond is not None:
            if reverse:
                stop = beyond.encode()
            else:
                start = beyond.encode() + b"\x00"
        decode_key, decode = self.key.decode, self.codec.decode
        for key, value in rows.scan(start, stop, reverse=reverse):
            yield decode_key(key), decode(key, value)
