"""The file format of segments, which contain the older records of a log; pure.

A file begins with `HELIOLOG`, the version (1) and seven zero bytes. Batches follow without gaps:

    checksum u32 | bytes of data u32 | inflated u32 | first offset u64 | time u64 | records u32 | format u8
    data

All numbers are big-endian. The checksum is a CRC-32 of the rest of the batch. `inflated` has the bytes of the
data before it was compressed, or 0 if it is not. Time is when the batch was appended, in Unix ms; the formats
are those of `batches.py`. Offsets and times never decrease. The index is in the row of the
segment (`Segment` in `node/features/topics/state/rows.py`), so a reader needs one read.
"""

import struct
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import accumulate
from operator import sub
from typing import Final, NamedTuple

from isal.isal_zlib import crc32

from node.features.topics.batches import Stored
from node.features.topics.state.rows import Segment
from storage.part_list import PART_BYTES

MAGIC: Final = b"HELIOLOG"
VERSION: Final = 1
HEADER: Final = MAGIC + bytes((VERSION,)) + bytes(7)
FILE_BYTES_MAX: Final = PART_BYTES  # larger blobs are stored in parts
_CHECKSUM_BYTES: Final = 4
_HEAD: Final = struct.Struct(">IIQQIB")
HEAD_BYTES: Final = _CHECKSUM_BYTES + _HEAD.size


class SegmentDamaged(Exception):
    """The bytes are no batches, or do not match their checksums."""


class SegmentWriter:
    """Collects batches in the order of their offsets, and makes the file and the row of their segment."""

    def __init__(self, first: int, first_ms: int) -> None:
        """The first offset that the segment covers, and when the first batch was appended that it covers."""
        self.first = first
        self.first_ms = self.last_ms = first_ms
        self.size = len(HEADER)
        self.parts: list[bytes] = [HEADER]  # the file in pieces
        self._offsets: list[int] = []
        self._times: list[int] = []
        self._positions: list[int] = []

    def has_room(self, size: int) -> bool:
        """Return whether a batch with `size` bytes still fits."""
        return self.size + HEAD_BYTES + size <= FILE_BYTES_MAX

    def add(self, batch: Stored) -> None:
        self._offsets.append(batch.first)
        self._times.append(batch.at_ms)
        self._positions.append(self.size)
        self.last_ms = batch.at_ms
        head = _HEAD.pack(
            len(batch.data), batch.inflated, batch.first, batch.at_ms, batch.count, batch.format
        )
        self.parts += (crc32(batch.data, crc32(head)).to_bytes(_CHECKSUM_BYTES, "big"), head, batch.data)
        self.size += HEAD_BYTES + len(batch.data)

    def segment(self, end: int, blob: bytes, reference: int) -> Segment:
        """Return the row, after the file was stored."""
        return Segment(
            end,
            self.first_ms,
            self.last_ms,
            self.size,
            blob,
            reference,
            _steps(self.first, self._offsets),
            _steps(self.first_ms, self._times),
            _steps(0, self._positions),
        )


def _steps(start: int, values: list[int]) -> tuple[int, ...]:
    """By how much each value exceeds the one before."""
    return tuple(map(sub, values, [start, *values]))


class SegmentBuilder:
    """Distributes batches over as few segments as possible."""

    def __init__(self, first: int, first_ms: int) -> None:
        self.writers = [SegmentWriter(first, first_ms)]

    def add(self, batch: Stored) -> None:
        if not self.writers[-1].has_room(len(batch.data)):
            self.writers.append(SegmentWriter(batch.first, batch.at_ms))
        self.writers[-1].add(batch)


class Window(NamedTuple):
    """The part of a file that a reader needs."""

    position: int
    size: int
    next: int  # the first offset after it


def window(first: int, segment: Segment, offset: int, bytes_max: int) -> Window | None:
    """Return the batches from `offset` on: as many as `bytes_max` allows, but at least one. None if the
    segment has no more. `first` is its first offset."""
    offsets = list(accumulate(segment.offsets, initial=first))[1:]
    if not offsets:
        return None
    start = max(0, bisect_right(offsets, offset) - 1)
    positions = [*accumulate(segment.positions), segment.size]
    stop = max(start + 1, bisect_right(positions, positions[start] + bytes_max) - 1)
    following = offsets[stop] if stop < len(offsets) else segment.end
    return Window(positions[start], positions[stop] - positions[start], following)


def offset_since(first: int, segment: Segment, at_ms: int) -> int:
    """Return the first offset of the batch that was appended at this time or later; the end if there is
    none."""
    times = list(accumulate(segment.times, initial=segment.first_ms))[1:]
    number = bisect_left(times, at_ms)
    return first + sum(segment.offsets[: number + 1]) if number < len(times) else segment.end


def decode_batches(data: bytes) -> Iterator[Stored]:
    """Yield the batches of a window, or of a whole file without its header. Raises SegmentDamaged."""
    at, end = 0, len(data)
    while at < end:
        start = at + HEAD_BYTES
        if start > end:
            raise SegmentDamaged(f"{end - at} bytes left, too few for a batch")
        size, inflated, first, at_ms, count, format = _HEAD.unpack_from(data, at + _CHECKSUM_BYTES)
        content = data[start : start + size]
        checksum = crc32(content, crc32(data[at + _CHECKSUM_BYTES : start]))
        if (
            len(content) != size
            or checksum.to_bytes(_CHECKSUM_BYTES, "big") != data[at : at + _CHECKSUM_BYTES]
        ):
            raise SegmentDamaged(f"the batch with the offset {first} does not match its checksum")
        yield Stored(first, count, at_ms, format, content, inflated)
        at = start + size
