"""A cache bounded in bytes for values decoded or rendered from rows; valid while the rows are unchanged.

It is a dictionary, so that a hit costs no call. Two generations approximate least recently used: a value that
is read moves to the young generation, which is the dictionary itself. When that holds half of the bytes it
becomes the old one, and the previous old one is dropped. This needs no clock and no ordered list.
"""

from typing import TypeVar

V = TypeVar("V")


class ByteCache(dict[bytes, V]):
    """`cache[key]` or `cache.find(key)` looks in both generations, and moves a hit into the young one.

    Raises KeyError if neither has the key. It is not thread-safe.
    """

    def __init__(self, bytes_max: int) -> None:
        super().__init__()
        self._half = bytes_max // 2
        self._bytes = 0  # of the young generation
        self._old: dict[bytes, V] = {}
        self._old_bytes = 0

    @property
    def held(self) -> int:
        return self._bytes + self._old_bytes

    def __missing__(self, key: bytes) -> V:
        value = self._old[key]
        size = self._old_bytes // len(self._old)  # the average is enough: the sum is bounded
        del self._old[key]
        self._old_bytes -= size
        self.keep(key, value, size)
        return value

    def find(self, key: bytes) -> V | None:
        try:
            return self[key]
        except KeyError:
            return None

    def keep(self, key: bytes, value: V, size: int) -> None:
        """Store a value; `size` is its rough memory use in bytes, with the key. A replaced entry counts until
        its generation ends."""
        self[key] = value
        self._bytes += size
        if self._bytes > self._half:
            self._old, self._old_bytes = dict(self), self._bytes
            self.clear()
            self._bytes = 0
