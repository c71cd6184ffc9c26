"""The rows of all shards of a simulated node."""

from collections.abc import Iterable, Iterator, Sequence

from cluster.simulation.disk import SHARDS
from storage.rows import Reader


class AllRows:
    def __init__(self, shards: Sequence[Reader]) -> None:
        self._shards = shards

    def get(self, key: bytes) -> bytes | None:
        return self._shards[int.from_bytes(key[:2], "big") % SHARDS].get(key)

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        values = {key: self.get(key) for key in keys}
        return {key: value for key, value in values.items() if value is not None}

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return self._shards[int.from_bytes(start[:2], "big") % SHARDS].scan(start, stop, reverse=reverse)
