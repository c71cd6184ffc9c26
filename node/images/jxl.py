"""Reads the header and the metadata of a JPEG XL file (ISO/IEC 18181-1 and -2). Runs without a codec, which
would allocate the whole picture before it tells its size."""

from collections.abc import Iterator
from typing import Final, NamedTuple

import cramjam

SIGNATURE: Final = b"\xff\x0a"
BOXES_MAX: Final = 1000
HEADER_BYTES: Final = 48
# A number begins with two bits, which select one of four forms: its smallest value, and its further bits.
Forms = tuple[tuple[int, int], ...]
EDGE: Final = ((1, 9), (1, 13), (1, 18), (1, 30))
PREVIEW_EDGE: Final = ((1, 6), (65, 8), (321, 10), (1345, 12))
PREVIEW_EIGHTH: Final = ((16, 0), (32, 0), (1, 5), (33, 9))
ANIMATION: Final = (
    ((100, 0), (1000, 0), (1, 10), (1, 30)),
    ((1, 0), (1001, 0), (1, 8), (1, 10)),
    ((0, 0), (0, 3), (0, 16), (0, 32)),
)
INTEGER_BITS: Final = ((8, 0), (10, 0), (12, 0), (1, 6))
FLOAT_BITS: Final = ((32, 0), (16, 0), (24, 0), (1, 6))
RATIOS: Final = ((1, 1), (12, 10), (4, 3), (3, 2), (16, 9), (5, 4), (2, 1))  # of width to height


class Header(NamedTuple):
    width: int
    height: int
    bits: int  # per colour


def header(data: bytes) -> Header | None:
    """Return the header of the picture; None if the file has none."""
    head = data[:HEADER_BYTES]
    if not head.startswith(SIGNATURE):
        # A part of the stream begins with its number.
        starts = (at + 4 * (kind == b"jxlp") for kind, at, _ in _boxes(data) if kind in (b"jxlc", b"jxlp"))
        head = next((data[at : at + HEADER_BYTES] for at in starts), b"")
    if not head.startswith(SIGNATURE):
        return None
    reader = _HeaderReader(head[2:])
    return Header(*reader.size(), reader.depth())


class _HeaderReader:
    def __init__(self, data: bytes) -> None:
        self._bits = int.from_bytes(data, "little")

    def size(self) -> tuple[int, int]:
        def edge() -> int:
            return 8 * (self._take(5) + 1) if is_small else self._number(EDGE)

        is_small = self._take(1)
        height, ratio = edge(), self._take(3)
        return height * RATIOS[ratio - 1][0] // RATIOS[ratio - 1][1] if ratio else edge(), height

    def depth(self) -> int:
        if self._take(1):  # all fields have their defaults
            return 8
        if self._take(1):
            self._skip_extra_fields()
        return self._number(FLOAT_BITS if self._take(1) else INTEGER_BITS)

    def _skip_extra_fields(self) -> None:
        self._take(3)  # the orientation
        if self._take(1):  # a size for display
            self.size()
        if self._take(1):  # a preview: its height, and a ratio or its width
            edge = PREVIEW_EIGHTH if self._take(1) else PREVIEW_EDGE
            self._number(edge)
            if not self._take(3):
                self._number(edge)
        if self._take(1):
            for forms in ANIMATION:
                self._number(forms)
            self._take(1)

    def _number(self, forms: Forms) -> int:
        smallest, count = forms[self._take(2)]
        return smallest + self._take(count)

    def _take(self, count: int) -> int:
        self._bits, value = divmod(self._bits, 1 << count)
        return value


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
