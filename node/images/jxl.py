"""Reads the size and the metadata of a JPEG XL file (ISO/IEC 18181-1 and -2). Runs without a codec, which
would allocate the whole picture before it tells its size."""

from collections.abc import Iterator
from typing import Final

import cramjam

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


def content_of(data: bytes, name: bytes, bytes_max: int) -> bytes:
    """Return the beginning of the first box of a type, which may be compressed; empty if there is none."""
    for kind, at, end in _boxes(data):
        if kind == name:
            return data[at : min(end, at + bytes_max)]
        if kind == b"brob" and data.startswith(name, at):
            content = bytearray(bytes_max)
            try:
                size = cramjam.brotli.decompress_into(data[at + 4 : min(end, at + bytes_max)], content)
            except cramjam.DecompressionError:  # it is damaged, or longer
                return bytes(content).rstrip(b"\0")
            return bytes(content[:size])
    return b""


def has_box(data: bytes, name: bytes) -> bool:
    """Return whether the file has an uncompressed box of a type."""
    return any(kind == name for kind, _, _ in _boxes(data))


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
