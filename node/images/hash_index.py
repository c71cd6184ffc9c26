"""Finds a picture among a million hashes in about a millisecond, in a file that all processes map into their
memory.

Exact digests are sorted. For perceptual hashes, which may differ in up to 31 bits, the file has an index
(multi-index hashing, Norouzi, Punjani and Fleet 2012). Of the 16 words of a hash, two neighbours form a pair.
If two hashes differ in at most 31 bits, then at least one of the 8 pairs differs in at most 3, and one of the
two words of that pair in at most 1. So for each word there is a table of all hashes, ordered by it. A search
looks at the hashes with the same word, and with the 16 words that differ in one bit. The tables contain the
other word of the pair, so that a hundredth of these hashes remain to be compared.

    header | digests of each kind | for each word: 65,537 numbers of first entries, entries
    entry: the other word of the pair (2 bytes), the number of the hash (4 bytes)

The numbers have the byte order of the machine: each node makes its own file.
"""

import re
import struct
from array import array
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from itertools import accumulate
from mmap import mmap
from typing import Final, NamedTuple

PDQ: Final = "pdq"
KINDS: Final = {PDQ: 32, "blake3": 32, "sha256": 32, "sha1": 20, "md5": 16}  # bytes of a digest
EXACT: Final = tuple(kind for kind in KINDS if kind != PDQ)

_MAGIC: Final = b"HGHASH01"  # another number for another format: files of the old one are made again
_HEADER: Final = struct.Struct("=8s5I4x")  # the magic, and how many digests there are of each kind
_WORDS: Final = 16  # of a perceptual hash, with 16 bits each
_FIRST_ENTRIES: Final = (1 << 16) + 1  # of the hashes with each value of a word, and the end
_NUMBER_BYTES: Final = 4
_ENTRY_BYTES: Final = 2 + _NUMBER_BYTES
_ALIGNED: Final = 8
_ONE_BIT: Final = (0, *(1 << bit for bit in range(16)))
_NEAR: Final = re.compile(b"[\x00-\x03]")  # bits in which a pair may differ


@cache
def _distances(byte: int) -> bytes:
    """Return a table that maps another byte to the number of bits in which the two differ."""
    return bytes((byte ^ other).bit_count() for other in range(256))


class InvalidIndex(Exception):
    """The file is incomplete, or in another format: make it again."""


class Near(NamedTuple):
    """The most similar hash. `version`: the number of the given hash that is similar to it."""

    distance: int
    hash: bytes
    version: int


# --- making an index -----------------------------------------------------------------------------------
def build(digests: Mapping[str, bytes]) -> Iterator[bytes]:
    """Yield the parts of the file. `digests`: those of each kind, sorted and joined, without duplicates."""
    parts = [digests.get(kind, b"") for kind in KINDS]
    counts = [len(part) // size for part, size in zip(parts, KINDS.values(), strict=True)]
    yield _HEADER.pack(_MAGIC, *counts)
    for part in parts:
        yield part + bytes(-len(part) % _ALIGNED)
    if counts[0]:
        for word in range(_WORDS):
            yield from _table(parts[0], counts[0], word)


def _table(hashes: bytes, count: int, word: int) -> Iterator[bytes]:
    values: list[int] = memoryview(hashes).cast("H")[word::_WORDS].tolist()
    sizes = Counter(values)
    firsts = array("I", accumulate((sizes[value] for value in range(_FIRST_ENTRIES - 1)), initial=0))
    yield firsts.tobytes() + bytes(-_FIRST_ENTRIES * firsts.itemsize % _ALIGNED)
    other = 2 * (word ^ 1)
    numbers = array("I", range(count)).tobytes()
    columns = [hashes[other::32], hashes[other + 1 :: 32], *(numbers[at::4] for at in range(_NUMBER_BYTES))]
    entries = bytearray(count * _ENTRY_BYTES)
    for at, column in enumerate(columns):
        entries[at::_ENTRY_BYTES] = column
    unordered = bytes(entries)
    order = sorted(range(count), key=values.__getitem__)
    starts = [number * _ENTRY_BYTES for number in order]
    ordered = b"".join([unordered[start : start + _ENTRY_BYTES] for start in starts])
    yield ordered + bytes(-len(ordered) % _ALIGNED)


# --- searching -----------------------------------------------------------------------------------------
class HashIndex:
    """An index in `data`, which may be a mapped file. Raises InvalidIndex."""

    def __init__(self, data: bytes | mmap) -> None:
        self._data = data
        if len(data) < _HEADER.size or data[: len(_MAGIC)] != _MAGIC:
            raise InvalidIndex("this is no index of this version")
        _, *counts = _HEADER.unpack(data[: _HEADER.size])
        self.counts: Final = dict(zip(KINDS, counts, strict=True))
        self._starts: dict[str, int] = {}
        at = _HEADER.size
        for kind, size in KINDS.items():
            self._starts[kind] = at
            at += _aligned(self.counts[kind] * size)
        view = memoryview(data)
        self._tables: list[tuple[Sequence[int], int]] = []  # first entries, and where the entries begin
        for _ in range(_WORDS if self.counts[PDQ] else 0):
            end = at + _FIRST_ENTRIES * _NUMBER_BYTES
            if end > len(data):
                raise InvalidIndex("the index is incomplete")
            self._tables.append((view[at:end].cast("I"), _aligned(end)))
            at = _aligned(_aligned(end) + self.counts[PDQ] * _ENTRY_BYTES)
        if at != len(data):
            raise InvalidIndex(f"the index has {len(data)} bytes instead of {at}")

    def has(self, kind: str, digest: bytes) -> bool:
        """Return whether the list has this exact digest."""
        size, start = KINDS[kind], self._starts[kind]
        low, high = 0, self.counts[kind]
        while low < high:
            middle = (low + high) // 2
            at = start + middle * size
            stored = self._data[at : at + size]
            if stored == digest:
                return True
            low, high = (middle + 1, high) if stored < digest else (low, middle)
        return False

    def nearest(self, hashes: Sequence[bytes], distance_max: int) -> Near | None:
        """Return the perceptual hash that is most similar to one of these, if they differ in at most
        `distance_max` bits, which must be below 32."""
        best: Near | None = None
        for version, candidate in enumerate(hashes if self._tables else ()):
            bits = int.from_bytes(candidate, "big")
            for number in self._candidates(candidate):
                at = self._starts[PDQ] + number * len(candidate)
                stored = self._data[at : at + len(candidate)]
                distance = (int.from_bytes(stored, "big") ^ bits).bit_count()
                if distance <= distance_max and (best is None or distance < best.distance):
                    best = Near(distance, stored, version)
        return best

    def _candidates(self, perceptual_hash: bytes) -> Iterator[int]:
        """Numbers of hashes of which a pair of words is similar. Works on the bytes of many entries at once,
        because a loop over them would take ten times as long."""
        data = self._data
        for word, value in enumerate(memoryview(perceptual_hash).cast("H")):
            firsts, start = self._tables[word]
            entries = b"".join(
                [
                    data[start + _ENTRY_BYTES * firsts[near] : start + _ENTRY_BYTES * firsts[near + 1]]
                    for near in [value ^ bit for bit in _ONE_BIT]
                ]
            )
            other = 2 * (word ^ 1)
            left = entries[0::_ENTRY_BYTES].translate(_distances(perceptual_hash[other]))
            right = entries[1::_ENTRY_BYTES].translate(_distances(perceptual_hash[other + 1]))
            # Both have at most 8 in each byte, so one addition of large numbers adds them all.
            both = int.from_bytes(left, "big") + int.from_bytes(right, "big")
            for match in _NEAR.finditer(both.to_bytes(len(left), "big")):
                at = match.start() * _ENTRY_BYTES + 2
                yield int.from_bytes(entries[at : at + _NUMBER_BYTES], _BYTE_ORDER)


def _aligned(place: int) -> int:
    return place + -place % _ALIGNED


_BYTE_ORDER: Final = "little" if struct.pack("=H", 1) == b"\x01\x00" else "big"
