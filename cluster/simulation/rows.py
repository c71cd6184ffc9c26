"""The rows of all shards of a simulated node."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext

from cluster.simulation.disk import SHARDS
from storage.memory_rows import MemoryRows
from storage.rows import Overlay, Reader


class RoutedRows:
    """Reads each partition from the rows that `rows_of` returns for it."""

    def __init__(self, rows_of: Callable[[int], Reader]) -> None:
        self._rows_of = rows_of

    def get(self, key: bytes) -> bytes | None:
        return self._rows_of(int.from_bytes(key[:2], "big")).get(key)

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        values = {key: self.get(key) for key in keys}
        return {key: value for key, value in values.items() if value is not None}

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return self._rows_of(int.from_bytes(start[:2], "big")).scan(start, stop, reverse=reverse)


class AllRows(RoutedRows):
    def __init__(self, shards: Sequence[Reader]) -> None:
        super().__init__(lambda partition: shards[partition % SHARDS])


class MemoryStore:
    """Transactions over rows in memory."""

    last_commit = 0  # nobody compares it with snapshots

    def __init__(self, rows: MemoryRows) -> None:
        self._rows = rows

    def begin(self) -> MemoryRows:
        return self._rows

    def commit(self, rows: Overlay) -> None:
        rows.flush()
        self._rows.commit()

    def reading(self) -> AbstractContextManager[Reader]:
        return nullcontext(self._rows)
