"""Reads the size and the EXIF data of a JPEG XL file (ISO/IEC 18181-1 and -2). Runs without a codec, which
would allocate the whole picture before it tells its size."""

from collections.abc import Iterator
from typing import Final

SIGNATURE: Final = b"\xff\x0a"
BOXES_MAX: Final = 1000
HEADER_BYTES: Final = 16
EDGE_BITS: Final = (9, 13, 18, 30)
RATIOS: Final = ((1, 1), (12, 10), (4, 3), (3, 2), (16, 9), (5, 4), (2, 1))  # of width to height


def size(data: bytes) -> tuple[int, int] | None:
    """Return width and height; None if the file has no header."""
    head = data[:HEADER_BYTES]
    if not head.startswith(SIGNATURE):
        # A part of the stream begins with its number.
        starts = (at + 4 * (kind == b"jxlp") for kind, at, _ in _boxes(data) if kind in (b"jxlc", b"jxlp"))
        head = next((data[at : at + HEADER_BYTES] for at in starts), b"")
    if not head.startswith(SIGNATURE):
        return None
    bits = int.from_bytes(head[2:], "little")

    def take(count: int) -> int:
        nonlocal bits
        bits, value = divmod(bits, 1 << count)
        return value

    def edge() -> int:
        return 8 * (take(5) + 1) if is_small else take(EDGE_BITS[take(2)]) + 1

    is_small = take(1)
    height, ratio = edge(), take(3)
    return height * RATIOS[ratio - 1][0] // RATIOS[ratio - 1][1] if ratio else edge(), height


def exif_of(data: bytes) -> bytes:
    """Return the EXIF data; empty if there is none, or if it is compressed."""
    for kind, at, end in _boxes(data):
        if kind == b"Exif":
            return data[at + 4 + int.from_bytes(data[at : at + 4], "big") : end]
    return b""


def _boxes(data: bytes) -> Iterator[tuple[bytes, int, int]]:
    """Yield the type of each box, and where its content begins and ends."""
    at = len(data) if data.startswith(SIGNATURE) else 0
    for _ in range(BOXES_MAX):
        if at + 8 > len(data):
            return
        length, head = int.from_bytes(data[at : at + 4], "big"), 8
        if length == 1:
            length, head = int.from_bytes(data[at + 8 : at + 16], "big"), 16
        end = at + max(length, head) if length else len(data)
        yield data[at + 4 : at + 8], at + head, end
        at = end
