"""Part lists: a blob of more than PART_BYTES is stored as parts, each of which is a blob of its own; pure.

Each part has an owner, is verified, repaired, collected and cached like any other blob, so nodes never need
the whole blob at once. The name of the blob is the hash of its list, and so verifies the list as the name of
a part verifies its bytes.

An upload that is received in sequence is cut after every PART_BYTES, so the same bytes get the same list and
the same name. Any part may be shorter, so that lists of several uploads can be joined without rewriting
bytes.

A list is encoded as `hash (32 bytes) | size (u32)` per part, big-endian. Its name is the BLAKE3 hash of these
bytes with NAME_CONTEXT. The context makes it differ from the name of a file with the same bytes, so nobody
can upload a file that is mistaken for a list.
"""

import struct
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from blake3 import blake3

PART_BYTES: Final = 8 << 20  # of a part at most; a larger blob is stored as parts
PARTS_MAX: Final = 1024  # 8 GiB, or 4 GiB and 512 short parts; the list has 36 KiB
NAME_CONTEXT: Final = "heliograph 2026-12 part list"  # for BLAKE3's derive_key; never changes
HASH_BYTES: Final = 32
_PART: Final = struct.Struct(f">{HASH_BYTES}sI")


class InvalidPartList(ValueError):
    """The parts are not those of a blob, or the bytes not those of a list."""


class Part(NamedTuple):
    hash: bytes  # BLAKE3 of its bytes: the name of the blob that has them
    size: int  # bytes


class Span(NamedTuple):
    """`length` > 0 bytes of a part, from `start`."""

    hash: bytes
    start: int
    length: int


class PartList:
    """The parts of a blob, in order. Raises InvalidPartList for more than PARTS_MAX, and for a part without
    bytes or with more than PART_BYTES."""

    __slots__ = ("_starts", "parts", "size")

    def __init__(self, parts: Iterable[Part] = ()) -> None:
        self.parts = tuple(parts)
        self.size = 0  # bytes of the whole blob
        self._starts: list[int] = []  # the position of each part in the blob
        if len(self.parts) > PARTS_MAX:
            raise InvalidPartList(f"{len(self.parts)} parts, at most {PARTS_MAX}")
        for number, (digest, size) in enumerate(self.parts):
            if len(digest) != HASH_BYTES or not 0 < size <= PART_BYTES:
                raise InvalidPartList(
                    f"part {number}: a hash of {len(digest)} bytes and {size} bytes of content, want "
                    f"{HASH_BYTES} and 1 to {PART_BYTES}"
                )
            self._starts.append(self.size)
            self.size += size

    @classmethod
    def decode(cls, data: bytes) -> PartList:
        """Raises InvalidPartList."""
        if len(data) % _PART.size:
            raise InvalidPartList(f"{len(data)} bytes, want a multiple of {_PART.size}")
        return cls(map(Part._make, _PART.iter_unpack(data)))

    def encode(self) -> bytes:
        return b"".join(_PART.pack(*part) for part in self.parts)

    @property
    def is_large(self) -> bool:
        """Whether the blob is stored as parts. A smaller one is stored as a single file."""
        return self.size > PART_BYTES

    def hashes(self) -> tuple[bytes, ...]:
        """Return the hash of each different part, in order."""
        return tuple(dict.fromkeys(part.hash for part in self.parts))

    def spans(self, start: int, length: int) -> Iterator[Span]:
        """Yield where these bytes of the blob are, in order. Raises ValueError if it does not have them."""
        end = start + length
        if start < 0 or length < 0 or end > self.size:
            raise ValueError(f"bytes {start} to {end} of a blob with {self.size} bytes")
        number = max(0, bisect_right(self._starts, start) - 1)
        while start < end:
            part, begin = self.parts[number], start - self._starts[number]
            taken = min(part.size - begin, end - start)
            yield Span(part.hash, begin, taken)
            start += taken
            number += 1


def list_name(encoded: bytes) -> bytes:
    """Return the name of the blob with this encoded list."""
    return blake3(encoded, derive_key_context=NAME_CONTEXT).digest()
