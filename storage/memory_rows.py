"""Rows in memory, which replace an LMDB environment in tests and simulations.

They behave like a shard; `tests/storage/test_shard.py` tests both. `crash` loses uncommitted changes.
"""

from collections.abc import Iterable, Iterator

from sortedcontainers import SortedDict

from storage.rows import Reader


class MemoryRows:
    """Committed rows, with the changes of one open write transaction on top."""

    def __init__(self) -> None:
        self._rows: SortedDict[bytes, bytes] = SortedDict()
        # Previous values of the rows that the open transaction changed.
        self._before: dict[bytes, bytes | None] = {}

    def __len__(self) -> int:
        return len(self._rows)

    def get(self, key: bytes) -> bytes | None:
        value: bytes | None = self._rows.get(key)
        return value

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        rows = self._rows
        return {key: rows[key] for key in keys if key in rows}

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        rows = self._rows
        for key in list(rows.irange(start, stop, inclusive=(True, False), reverse=reverse)):
            yield key, rows[key]

    def write(self, rows: dict[bytes, bytes | None]) -> None:
        for key, value in rows.items():
            if key not in self._before:
                self._before[key] = self._rows.get(key)
            self._set(key, value)

    def commit(self) -> None:
        self._before.clear()

    def last_commit(self) -> Reader:
        """Return the rows without uncommitted changes, as other processes and threads see a shard. Valid
        until the next change."""
        return _CommittedRows(self._rows, self._before) if self._before else self

    def abort(self) -> None:
        """Undo uncommitted changes."""
        self.crash()

    def crash(self) -> None:
        """Lose uncommitted changes."""
        for key, value in self._before.items():
            self._set(key, value)
        self._before.clear()

    def _set(self, key: bytes, value: bytes | None) -> None:
        if value is None:
            self._rows.pop(key, None)
        else:
            self._rows[key] = value


class _CommittedRows:
    """Rows with the previous values of those that an open transaction has changed."""

    def __init__(self, rows: SortedDict[bytes, bytes], before: dict[bytes, bytes | None]) -> None:
        self._rows = rows
        self._before = before

    def get(self, key: bytes) -> bytes | None:
        if key in self._before:
            return self._before[key]
        value: bytes | None = self._rows.get(key)
        return value

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        values = {key: self.get(key) for key in keys}
        return {key: value for key, value in values.items() if value is not None}

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        changed = {key for key in self._before if start <= key < stop}
        changed.update(self._rows.irange(start, stop, inclusive=(True, False)))
        for key in sorted(changed, reverse=reverse):
            value = self.get(key)
            if value is not None:
                yield key, value
