"""PDQ, the perceptual hash that public lists of pictures use: similar pictures have similar hashes.

The algorithm is that of Meta's reference implementation (github.com/facebook/ThreatExchange, pdq/). Of a
picture with 64 × 64 pixels, a bit of the hash says whether one of the 256 lowest frequencies of a cosine
transform is stronger than their median. Two hashes match if at most DISTANCE_MAX of their 256 bits differ.

The frequencies of a mirrored or turned picture are the same, with other signs or exchanged axes. So one
transform gives the hashes of all eight versions of a picture.
"""

import math
from collections.abc import Sequence
from itertools import pairwise, repeat
from operator import mul
from typing import Final, NamedTuple

EDGE: Final = 64  # pixels
HASH_BYTES: Final = 32
DISTANCE_MAX: Final = 31  # bits; recommended by the authors
QUALITY_MIN: Final = 50  # of 100; pictures with fewer details match too many others, so the authors skip them

_WAVES: Final = 16  # frequencies along each edge
_MEDIAN: Final = _WAVES * _WAVES // 2 - 1  # its place among the sorted frequencies
_TRANSFORM: Final = [
    [math.sqrt(2 / EDGE) * math.cos(math.pi / 2 / EDGE * wave * (2 * place + 1)) for place in range(EDGE)]
    for wave in range(1, _WAVES + 1)
]
# The versions of a picture: whether its axes are exchanged, and the sign of every second row and column of
# the frequencies. The first is the picture itself.
_VERSIONS: Final = [
    (exchanged, rows, columns) for exchanged in (False, True) for rows in (1, -1) for columns in (1, -1)
]


class Fingerprint(NamedTuple):
    """`hashes`: HASH_BYTES each, of the picture as it is, and of its mirrored and turned versions."""

    hashes: tuple[bytes, ...]
    quality: int  # from 0 to 100


def fingerprint(pixels: bytes) -> Fingerprint:
    """Return the fingerprint of a picture with EDGE × EDGE pixels, given as their luminances, row by row."""
    rows = [pixels[start : start + EDGE] for start in range(0, EDGE * EDGE, EDGE)]
    columns = list(zip(*rows, strict=True))
    vertical = [[sum(map(mul, waves, column)) for column in columns] for waves in _TRANSFORM]
    frequencies = [[sum(map(mul, line, waves)) for waves in _TRANSFORM] for line in vertical]
    return Fingerprint(
        tuple(_hash(frequencies, *version) for version in _VERSIONS), _quality((*rows, *columns))
    )


def distance(first: bytes, other: bytes) -> int:
    """Return the number of bits in which two hashes differ."""
    return (int.from_bytes(first, "big") ^ int.from_bytes(other, "big")).bit_count()


def _quality(lines: Sequence[Sequence[int]]) -> int:
    """Return how much of the picture is detail: a heuristic of the reference implementation."""
    gradients = sum(abs(left - other) * 100 // 255 for line in lines for left, other in pairwise(line))
    return min(100, gradients // 90)


def _hash(frequencies: Sequence[Sequence[float]], exchanged: bool, rows: int, columns: int) -> bytes:
    signs = (columns, 1) * (_WAVES // 2)
    opposite = tuple(map(mul, signs, repeat(rows)))
    signed: list[Sequence[float]] = [
        list(map(mul, line, signs if number % 2 else opposite)) for number, line in enumerate(frequencies)
    ]
    if exchanged:
        signed = list(zip(*signed, strict=True))
    values = [value for line in signed for value in line]
    median = sorted(values)[_MEDIAN]
    bits = "".join(["1" if value > median else "0" for value in reversed(values)])
    return int(bits, 2).to_bytes(HASH_BYTES, "big")
