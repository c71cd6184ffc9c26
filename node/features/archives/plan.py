"""The plan of an archive: which bytes of its ZIP file are where; pure.

A plan is a blob. It begins with everything that belongs to the ZIP file except the originals. A table
follows, with the originals and their places between these bytes. So any range of the ZIP file can be sent
from blobs, without making the file.
"""

import struct
from bisect import bisect_right
from collections.abc import Iterator
from typing import Final, NamedTuple

from storage.part_list import PartList, Span

_ENTRY: Final = struct.Struct(">Q32sQ")


class Inserted(NamedTuple):
    """A file of `size` bytes that comes after the first `position` bytes of the plan."""

    position: int
    hash: bytes
    size: int


class PlanTable:
    """The table of a plan while it is made."""

    def __init__(self) -> None:
        self._entries = bytearray()

    def add(self, position: int, digest: bytes, size: int) -> None:
        self._entries += _ENTRY.pack(position, digest, size)

    def encode(self) -> bytes:
        return bytes(self._entries)


class Plan:
    """A plan that was read. Takes 60 bytes per original."""

    def __init__(self, name: bytes, head_bytes: int, parts: PartList | None, table: bytes) -> None:
        """`name` is the hash of the plan, of which `head_bytes` belong to the ZIP file; `parts` are those of
        the blob, if it has any."""
        self._name = name
        self._head_bytes = head_bytes
        self._parts = parts
        self._table = table
        self._starts: list[int] = []  # of the originals, in the ZIP file
        inserted = 0
        for position, _, size in _ENTRY.iter_unpack(table):
            self._starts.append(position + inserted)
            inserted += size
        self.size = head_bytes + inserted  # bytes of the ZIP file

    def _entry(self, number: int) -> Inserted:
        return Inserted._make(_ENTRY.unpack_from(self._table, number * _ENTRY.size))

    def spans(self, start: int, length: int) -> Iterator[Span]:
        """Yield where these bytes of the ZIP file are, in order."""
        end = min(start + length, self.size)
        number = max(0, bisect_right(self._starts, start) - 1)
        while start < end:
            is_last = number >= len(self._starts)
            following = self.size if is_last else self._starts[number]
            if start < following:  # before this original; as far from it in the plan as in the ZIP file
                position = self._head_bytes if is_last else self._entry(number).position
                taken = min(end, following) - start
                yield from self._head(position - (following - start), taken)
                start += taken
                continue
            entry = self._entry(number)
            begin = start - following
            if begin < entry.size:
                taken = min(entry.size - begin, end - start)
                yield Span(entry.hash, begin, taken)
                start += taken
            number += 1

    def _head(self, start: int, length: int) -> Iterator[Span]:
        if self._parts is None:
            yield Span(self._name, start, length)
        else:
            yield from self._parts.spans(start, length)
