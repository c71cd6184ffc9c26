"""Reads the structure of HEIC and AVIF files: orientation, colours, and whether the data is complete.

Both are boxes within boxes (ISO/IEC 14496-12 and 23008-12). Decoders apply most of the boxes, but report
neither the colours nor whether the container turns the picture, and some reject a file for its EXIF. `read`
finds this out for the primary picture. Runs without a codec.
"""

import struct
from collections.abc import Iterator
from typing import Final

import msgspec

from node.images.bits import UNSPECIFIED, CodePoints, av1_code_points, hevc_code_points
from node.images.colour import Colours, from_code_points

ITEMS_MAX: Final = 10_000  # a picture of 200 megapixels has some 800 tiles
BOXES_MAX: Final = 50_000
EXIF_BYTES_MAX: Final = 1 << 20
XMP_ITEMS_MAX: Final = 4
# HEVC never has more than two zero bytes in a row, and flat pictures of 12 megapixels in AV1 reach 16. A lost
# sector has 512.
ZEROS: Final = bytes(256)
ERASED: Final = b"\xff" * 512  # erased flash memory reads like this
FIRST_WITHOUT_PIXELS: Final = 32  # of the types of HEVC's units
HEADER_BYTES: Final = 1024  # of an AV1 picture; its sequence header comes first
METADATA: Final = frozenset((b"Exif", b"mime", b"uri "))
AV1_HIGH_DEPTH, AV1_TWELVE_BITS = 0x40, 0x20  # in the third byte of its configuration
ESSENTIAL: Final = frozenset((b"av1C", b"hvcC", b"irot", b"imir", b"clap", b"a1op", b"lsel"))
IGNORED: Final = b"skip"  # as the type of an item or a box: decoders skip unknown ones
UNDECLARED: Final[CodePoints] = (UNSPECIFIED, UNSPECIFIED)


class Box(msgspec.Struct, frozen=True):
    """A box. `start` is its first byte, `body` the first byte of its content."""

    kind: bytes
    start: int
    body: int
    end: int


class Item(msgspec.Struct):
    """A picture, a tile of one, or metadata. `properties` are boxes, in order; `extents` are (offset,
    bytes)."""

    kind: bytes = b""
    properties: list[Box] = []
    extents: list[tuple[int, int]] = []


class Heif(msgspec.Struct):
    """The primary picture. `is_turned`: the container sets the orientation, so EXIF does not count.
    `exif` begins with the TIFF header. `lost` names the missing picture data, "" if none is known to be
    missing."""

    is_turned: bool = False
    colours: Colours | None = None
    exif: bytes = b""
    lost: str = ""
    width: int = 0
    height: int = 0
    bits: int = 8  # per colour, of AV1; the decoder of HEVC reports its own


def boxes(data: bytes, at: int, end: int) -> Iterator[Box]:
    """Yield the boxes between two offsets. Stops at the first invalid one."""
    for _ in range(BOXES_MAX):
        if at + 8 > end:
            return
        size, kind = struct.unpack_from(">I4s", data, at)
        body = at + 8
        if size == 1 and at + 16 <= end:
            size, body = int.from_bytes(data[at + 8 : at + 16], "big"), at + 16
        elif size == 0:
            size = end - at
        if size < body - at:
            return
        yield Box(kind, at, body, min(at + size, end))
        at += size


def read(data: bytes) -> Heif:
    """Read a file. Never fails: invalid parts are left out, and the decoder judges the rest."""
    try:
        return _Reader(data).read()
    except (struct.error, IndexError, KeyError):
        return Heif()


def metadata(data: bytes) -> tuple[bytes, list[bytes]]:
    """Return the EXIF data of the primary picture, and its items that may be XMP, which may be compressed.
    Never fails, and reads no picture data."""
    try:
        return _Reader(data).metadata()
    except (struct.error, IndexError, KeyError):
        return b"", []


def without_metadata(data: bytes) -> bytes:
    """Return the same file with its metadata hidden from the decoder, and with the size of its transparency,
    which old encoders left out."""
    try:
        return _Reader(data).mended()
    except (struct.error, IndexError, KeyError):
        return data


class _Reader:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self._items: dict[int, Item] = {}
        self._references: list[tuple[bytes, int, tuple[int, ...]]] = []
        self._primary = 0
        self._idat = 0
        self._kinds_at: dict[int, int] = {}  # the offset of each item's type
        self._known: list[Box] = []
        self._parts: dict[bytes, Box] = {}

    def read(self) -> Heif:
        return self._picture() if self._open() else Heif()

    def metadata(self) -> tuple[bytes, list[bytes]]:
        self._open()
        of_others = {
            source
            for kind, source, targets in self._references
            if kind == b"cdsc" and self._primary not in targets
        }
        items = [item for key, item in self._items.items() if item.kind == b"mime" and key not in of_others]
        return self._exif(), [self._content(item) for item in items[:XMP_ITEMS_MAX]]

    def _content(self, item: Item) -> bytes:
        content = b""
        for at, size in item.extents:
            content += self._data[at : at + min(size, EXIF_BYTES_MAX - len(content))]
        return content

    def _open(self) -> Box | None:
        data = self._data
        meta = next((box for box in boxes(data, 0, len(data)) if box.kind == b"meta"), None)
        if meta is None:
            return None
        self._parts = parts = {box.kind: box for box in boxes(data, meta.body + 4, meta.end)}
        if idat := parts.get(b"idat"):
            self._idat = idat.body
        if pitm := parts.get(b"pitm"):
            self._primary = self._number(pitm.body + 4, 4 if data[pitm.body] else 2)
        for kind, step in (
            (b"iinf", self._names),
            (b"iloc", self._places),
            (b"iref", self._links),
            (b"iprp", self._describe),
        ):
            if kind in parts:
                step(parts[kind])
        return meta

    def mended(self) -> bytes:
        meta = self._open()
        if meta is None:
            return self._data
        mended = bytearray(self._data)
        for number, at in self._kinds_at.items():
            if self._items[number].kind in METADATA:
                mended[at : at + 4] = IGNORED
        sized = self._items.get(self._primary, Item()).properties
        size = next((box for box in sized if box.kind == b"ispe"), None)
        sizeless = [
            source
            for kind, source, targets in self._references
            if kind == b"auxl" and self._primary in targets and source in self._items
            if not any(box.kind == b"ispe" for box in self._items[source].properties)
        ]
        if size and sizeless:
            for source in sizeless:
                self._items[source].properties.append(size)
            self._move_index(mended, meta)
        return bytes(mended)

    def _move_index(self, mended: bytearray, meta: Box) -> None:
        """Write the index with its new properties at the end of the file, so that no offset changes."""
        last = list(boxes(self._data, 0, len(self._data)))[-1]
        if self._data[last.start : last.start + 4] == bytes(4):  # "up to the end of the file"
            mended[last.start : last.start + 4] = struct.pack(">I", len(self._data) - last.start)
        links = b""
        items = {number: item for number, item in self._items.items() if item.properties}
        for number, item in items.items():
            links += struct.pack(">IB", number, len(item.properties))
            for box in item.properties:
                links += struct.pack(">H", self._known.index(box) + 1 | (box.kind in ESSENTIAL) << 15)
        ipco = next(box for box in boxes(self._data, *self._inside(b"iprp")) if box.kind == b"ipco")
        ipma = _box(b"ipma", b"\1\0\0\1" + struct.pack(">I", len(items)) + links)
        content = bytes(mended[meta.body : meta.body + 4])
        for box in boxes(self._data, meta.body + 4, meta.end):
            if box.kind != b"iprp":
                content += mended[box.start : box.end]
        content += _box(b"iprp", bytes(mended[ipco.start : ipco.end]) + ipma)
        mended[meta.start + 4 : meta.start + 8] = b"free"
        mended += _box(b"meta", content)

    def _inside(self, kind: bytes) -> tuple[int, int]:
        return self._parts[kind].body, self._parts[kind].end

    def _number(self, at: int, size: int) -> int:
        return int.from_bytes(self._data[at : at + size], "big")

    def _item(self, number: int) -> Item:
        if len(self._items) >= ITEMS_MAX:
            return Item()
        return self._items.setdefault(number, Item())

    def _names(self, box: Box) -> None:
        first = box.body + (8 if self._data[box.body] else 6)
        for entry in boxes(self._data, first, box.end):
            if entry.kind == b"infe" and (version := self._data[entry.body]) >= 2:
                size = 2 if version == 2 else 4
                at = entry.body + 4 + size + 2
                number = self._number(entry.body + 4, size)
                self._item(number).kind = self._data[at : at + 4]
                self._kinds_at[number] = at

    def _places(self, box: Box) -> None:
        data, version = self._data, self._data[box.body]
        sizes = data[box.body + 4 : box.body + 6]
        offset_size, length_size, base_size = sizes[0] >> 4, sizes[0] & 15, sizes[1] >> 4
        index_size = sizes[1] & 15 if version else 0
        number_size = 4 if version == 2 else 2
        count = self._number(box.body + 6, number_size)
        at = box.body + 6 + number_size
        for _ in range(min(count, ITEMS_MAX)):
            item = self._item(self._number(at, number_size))
            at += number_size
            is_inside = False
            if version:
                is_inside = data[at + 1] & 15 == 1  # in the container's own "idat"
                at += 2
            base = self._number(at + 2, base_size) + (self._idat if is_inside else 0)
            at += 2 + base_size
            extents = self._number(at, 2)
            at += 2
            for _ in range(extents):
                if at >= box.end:
                    return
                offset = self._number(at + index_size, offset_size)
                length = self._number(at + index_size + offset_size, length_size)
                item.extents = (
                    [*item.extents, (base + offset, length)] if len(item.extents) < 64 else item.extents
                )
                at += index_size + offset_size + length_size

    def _links(self, box: Box) -> None:
        size = 4 if self._data[box.body] else 2
        for entry in boxes(self._data, box.body + 4, box.end):
            source = self._number(entry.body, size)
            count = self._number(entry.body + size, 2)
            first = entry.body + size + 2
            places = range(first, min(first + size * count, entry.end), size)
            self._references.append((entry.kind, source, tuple(self._number(at, size) for at in places)))

    def _describe(self, box: Box) -> None:
        data = self._data
        parts = list(boxes(data, box.body, box.end))
        known = [box for part in parts if part.kind == b"ipco" for box in boxes(data, part.body, part.end)]
        self._known = known
        for part in parts:
            if part.kind != b"ipma":
                continue
            number_size = 4 if data[part.body] else 2
            is_wide = data[part.body + 3] & 1
            count, at = self._number(part.body + 4, 4), part.body + 8
            for _ in range(min(count, ITEMS_MAX)):
                if at >= part.end:
                    break
                item = self._item(self._number(at, number_size))
                links = data[at + number_size]
                at += number_size + 1
                for _ in range(links):
                    index = self._number(at, 2) & 0x7FFF if is_wide else data[at] & 0x7F
                    at += 2 if is_wide else 1
                    if 0 < index <= len(known):
                        item.properties = [*item.properties, known[index - 1]]

    def _picture(self) -> Heif:
        parsed = Heif()
        primary = self._items.get(self._primary)
        if primary is None:
            return parsed
        tiles = [
            self._items[number]
            for kind, source, targets in self._references
            if kind == b"dimg" and source == self._primary
            for number in dict.fromkeys(targets)
            if number in self._items
        ]
        parsed.is_turned = any(box.kind in (b"irot", b"imir") for box in primary.properties)
        for box in primary.properties:
            if box.kind == b"ispe":
                parsed.width, parsed.height = struct.unpack_from(">II", self._data, box.body + 4)
        for box in (tiles[0] if tiles else primary).properties:
            if box.kind == b"av1C" and (flags := self._data[box.body + 2]) & AV1_HIGH_DEPTH:
                parsed.bits = 12 if flags & AV1_TWELVE_BITS else 10
        if points := self._code_points([primary, *tiles[:1]]):
            parsed.colours = from_code_points(*points)
        parsed.exif = self._exif()
        parsed.lost = self._lost([primary, *tiles])
        return parsed

    def _code_points(self, items: list[Item]) -> CodePoints | None:
        """Return the colours that the container declares, else the codec's own headers; None if a profile
        sets them."""
        data = self._data
        properties = [box for item in items for box in item.properties]
        kinds = [(box, data[box.body : box.body + 4]) for box in properties if box.kind == b"colr"]
        if any(kind in (b"prof", b"rICC") for _, kind in kinds):
            return None
        for box, kind in kinds:
            if kind == b"nclx":
                primaries, transfer = struct.unpack_from(">HH", data, box.body + 4)
                if (primaries, transfer) != UNDECLARED:
                    return primaries, transfer
        for item in items:
            for box in item.properties:
                if box.kind == b"hvcC":
                    return hevc_code_points(data[box.body : box.end]) or UNDECLARED
            if item.kind == b"av01" and item.extents:
                at, size = item.extents[0]
                return av1_code_points(data[at : at + min(size, HEADER_BYTES)]) or UNDECLARED
        return UNDECLARED

    def _exif(self) -> bytes:
        for kind, source, targets in self._references:
            item = self._items.get(source)
            if (
                kind == b"cdsc"
                and self._primary in targets
                and item
                and item.kind == b"Exif"
                and item.extents
            ):
                at, size = item.extents[0]
                block = self._data[at : at + min(size, EXIF_BYTES_MAX)]
                header = int.from_bytes(
                    block[:4], "big"
                )  # how far the TIFF header is (23008-12, annex A.2.1)
                return block[4 + header :]
        return b""

    def _lost(self, items: list[Item]) -> str:
        data = self._data
        total = sum(size for item in items for _, size in item.extents)
        for item in items:
            for at, size in item.extents:
                if at + size > len(data):
                    return f"{min(size, at + size - len(data))} of {total} bytes of the picture are missing"
                for start, end in self._coded(item, at, at + size):
                    if data.find(ZEROS, start, end) >= 0:
                        return "a part of the picture data is zeros"
                    if data.find(ERASED, start, end) >= 0:
                        return "a part of the picture data is erased"
        return ""

    def _coded(self, item: Item, at: int, end: int) -> Iterator[tuple[int, int]]:
        """Yield the ranges with coded pixels. Cameras of Canon and Sony fill up HEVC data with units full of
        0xFF (H.265, §7.4.2.2; 14496-15, §8.3.3.1)."""
        record = next((box for box in item.properties if box.kind == b"hvcC"), None)
        if record is None:
            yield at, end
            return
        size = (self._data[record.body + 21] & 3) + 1
        while at + size < end:
            unit_end = at + size + self._number(at, size)
            kind = self._data[at + size] >> 1 & 63
            if kind < FIRST_WITHOUT_PIXELS or unit_end > end:
                yield at, min(unit_end, end)
            at = unit_end


def _box(kind: bytes, content: bytes) -> bytes:
    return struct.pack(">I4s", 8 + len(content), kind) + content
