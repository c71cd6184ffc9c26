"""Reads and writes EXIF data, which is a TIFF structure: directories of numbered tags (TIFF 6.0, §2; EXIF
2.32, §4.5 and §4.6). BigTIFF, which has counts and offsets of 8 bytes, is read too."""

import codecs
import struct
from typing import Final

import msgspec

PREFIX: Final = b"Exif\x00\x00"
TAGS_MAX: Final = 1000  # of a directory; cameras write up to 60
VALUE_BYTES_MAX: Final = 1 << 20
DIRECTORY_BYTES_MAX: Final = 16 << 20  # of all its values, which may overlap
TYPE_BYTES: Final = {
    1: 1, 2: 1, 3: 2, 4: 4, 5: 8, 6: 1, 7: 1, 8: 2, 9: 4, 10: 8, 11: 4, 12: 8, 13: 4,
    16: 8, 17: 8, 18: 8, 129: 1,
}  # fmt: skip
NUMBERS: Final = {1: "B", 3: "H", 4: "I", 6: "b", 8: "h", 9: "i", 13: "I", 16: "Q", 17: "q", 18: "Q"}
TEXTS: Final = (1, 2, 7, 129)  # the last type is UTF-8, of EXIF 3.0
BIG_TIFF: Final = (b"II+\0", b"MM\0+")
ORDERS: Final = {b"II": "<", b"MM": ">"}
SHORT: Final = 3
LONG: Final = 4
UNDEFINED: Final = 7
DOUBLE: Final = 12

# Tags of the directory of the image, and of the two that it points to.
MAKE, MODEL, ORIENTATION = 0x010F, 0x0110, 0x0112
PHOTO_POINTER, INTEROPERABILITY_POINTER = 0x8769, 0xA005
MAKER_NOTE: Final = 0x927C
XMP: Final = 0x02BC
# What a viewer needs: orientation, resolution, the position of chroma samples, the colour space, the size.
# The last tag tells Adobe RGB from sRGB.
SHOWN_OF_IMAGE: Final = (ORIENTATION, 0x011A, 0x011B, 0x0128, 0x0213)
SHOWN_OF_PHOTO: Final = (0xA001, 0xA002, 0xA003)
SHOWN_OF_INTEROPERABILITY: Final = (0x0001,)

COLOUR_SPACE, INTEROPERABILITY_INDEX = 0xA001, 0x0001
SRGB, ADOBE_RGB = 1, 2  # colour spaces; the second is not in the standard, but in use
ADOBE_RGB_INDEX: Final = b"R03"

APPLE: Final = b"Apple iOS\x00\x00\x01"
# Apple's viewers compute the brightness of a gain map from these two numbers.
APPLE_HEADROOM_TAGS: Final = (0x0021, 0x0030)


class Entry(msgspec.Struct, frozen=True):
    """The value of a tag: `count` values of a TIFF type, in the byte order of the file."""

    type: int
    count: int
    data: bytes
    at: int = 0  # the offset at which it was read


Directory = dict[int, Entry]


class Exif(msgspec.Struct, frozen=True):
    """`order` is ">" or "<"."""

    order: str = ">"
    image: Directory = {}
    photo: Directory = {}
    interoperability: Directory = {}

    def numbers(self, entry: Entry | None) -> tuple[int, ...]:
        """Return the values of an entry with integers; empty for other types."""
        code = NUMBERS.get(entry.type) if entry else None
        if entry is None or code is None:
            return ()
        return struct.unpack(f"{self.order}{entry.count}{code}", entry.data)

    def fractions(self, entry: Entry | None) -> tuple[float | None, ...]:
        """Return the values of an entry with rationals or other numbers, None where the denominator is
        zero."""
        if entry and entry.type in (11, 12):  # not in the standard, but some programs write them
            return struct.unpack(f"{self.order}{entry.count}{'fd'[entry.type == 12]}", entry.data)
        if entry is None or entry.type not in (5, 10):
            return tuple(float(number) for number in self.numbers(entry))
        parts = struct.unpack(f"{self.order}{2 * entry.count}{'Ii'[entry.type == 10]}", entry.data)
        pairs = zip(parts[::2], parts[1::2], strict=True)
        return tuple(above / below if below else None for above, below in pairs)


def decoded(text: bytes, older_encoding: str = "cp1252") -> str:
    """Return a text that declares no encoding, up to its first NUL."""
    unicode = unicode_text(text)
    return text.partition(b"\0")[0].decode(older_encoding, "replace") if unicode is None else unicode


def unicode_text(text: bytes) -> str | None:
    """Like `decoded`, but return None for a text in an older encoding."""
    if text.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return text.decode("utf-16", "ignore").partition("\0")[0]
    text = text.partition(b"\0")[0]
    try:
        return text.decode()
    except UnicodeDecodeError as error:
        if error.reason == "unexpected end of data" and not text[: error.start].isascii():
            return text[: error.start].decode()  # it was cut to the size of its field
        return None


def text_of(entry: Entry | None) -> str:
    return decoded(entry.data) if entry and entry.type in TEXTS else ""


def read(block: bytes) -> Exif:
    """Read a block with or without PREFIX. Never fails: unreadable tags are left out."""
    block = block.removeprefix(PREFIX)
    order = ORDERS.get(block[:2])
    if order is None or len(block) < 16:
        return Exif()
    [first] = struct.unpack_from(order + ("8xQ" if block.startswith(BIG_TIFF) else "4xI"), block)
    image = directory(block, order, first)
    exif = Exif(order, image)
    photo = pointed(block, exif, image, PHOTO_POINTER)
    return Exif(order, image, photo, pointed(block, exif, photo, INTEROPERABILITY_POINTER))


def declares_adobe_rgb(block: bytes) -> bool:
    """Return whether the colours are Adobe RGB (DCF 2.0, "optional colour space"). Some cameras write no
    profile."""
    exif = read(block)
    space = next(iter(exif.numbers(exif.photo.get(COLOUR_SPACE))), None)
    index = exif.interoperability.get(INTEROPERABILITY_INDEX)
    return space == ADOBE_RGB or (
        space != SRGB and index is not None and index.data.startswith(ADOBE_RGB_INDEX)
    )


def directory(block: bytes, order: str, at: int, origin: int | None = None) -> Directory:
    """Return the readable tags of the directory at an offset. That of a maker note is never BigTIFF, and the
    offsets in it count from `origin`."""
    is_big = origin is None and block.startswith(BIG_TIFF)
    head, inline, layout = (8, 8, f"{order}HHQQ") if is_big else (2, 4, f"{order}HHII")
    step, room = 4 + 2 * inline, DIRECTORY_BYTES_MAX
    entries: Directory = {}
    count = int.from_bytes(block[at : at + head], "little" if order == "<" else "big")
    for start in range(at + head, at + head + step * min(count, TAGS_MAX), step):
        if at < 0 or start + step > len(block):
            break
        tag, type_, number, offset = struct.unpack_from(layout, block, start)
        if tag in (MAKER_NOTE, XMP):  # previews and histories make them large, but their beginning is useful
            number = min(number, VALUE_BYTES_MAX)
        size = TYPE_BYTES.get(type_, 0) * number
        if not 0 < size <= min(VALUE_BYTES_MAX, room):
            continue
        place = start + step - inline if size <= inline else (origin or 0) + offset
        if 0 <= place <= len(block) - size:
            entries.setdefault(tag, Entry(type_, number, block[place : place + size], place))
            room -= size
    return entries


def pointed(block: bytes, exif: Exif, of: Directory, pointer: int) -> Directory:
    """Return the directory to which a tag points; empty without this tag."""
    places = exif.numbers(of.get(pointer))
    return directory(block, exif.order, places[0]) if places else {}


def only_shown(block: bytes, has_gain_map: bool = False, orientation: int = 0) -> bytes:
    """Return a new block, without PREFIX, with nothing but what viewers need to show the picture; empty if
    there is nothing of that kind. `orientation` is used if the block has none."""
    exif = read(block)
    image = _only(exif.image, SHOWN_OF_IMAGE)
    if not 1 <= next(iter(exif.numbers(image.get(ORIENTATION))), 0) <= 8:
        image.pop(ORIENTATION, None)
        if 1 < orientation <= 8:
            image[ORIENTATION] = Entry(SHORT, 1, struct.pack(f"{exif.order}H", orientation))
    photo = _only(exif.photo, SHOWN_OF_PHOTO)
    if has_gain_map and (note := _headroom(exif.photo.get(MAKER_NOTE))):
        photo[MAKER_NOTE] = Entry(UNDEFINED, len(note), note)
    others = _only(exif.interoperability, SHOWN_OF_INTEROPERABILITY)
    return write(Exif(exif.order, image, photo, others)) if image or photo or others else b""


def _only(tags: Directory, kept: tuple[int, ...]) -> Directory:
    # All of them are single numbers or four letters, so nothing else fits into them.
    return {tag: tags[tag] for tag in kept if tag in tags and len(tags[tag].data) <= 8}


def _headroom(note: Entry | None) -> bytes:
    """Apple's note with only the two numbers; its offsets count from its own start."""
    if note is None or not note.data.startswith(APPLE) or note.data[12:14] != b"MM":
        return b""
    kept = _only(directory(note.data, ">", 14), APPLE_HEADROOM_TAGS)
    return APPLE + b"MM" + _directory_bytes(kept, ">", 14) if kept else b""


def write(exif: Exif) -> bytes:
    """Return the block, without PREFIX, of tags without pointers."""
    order = exif.order
    start = (b"II*\0" if order == "<" else b"MM\0*") + struct.pack(f"{order}I", 8)
    photo, others = dict(exif.photo), exif.interoperability
    # A pointer is as long as any other number, so the sizes are known before the offsets.
    pointer = Entry(LONG, 1, bytes(4))
    if others:
        photo[INTEROPERABILITY_POINTER] = pointer
    image = dict(exif.image)
    if photo:
        image[PHOTO_POINTER] = pointer
    photo_at = 8 + len(_directory_bytes(image, order, 8))
    others_at = photo_at + len(_directory_bytes(photo, order, 0)) if photo else photo_at
    if photo:
        image[PHOTO_POINTER] = Entry(LONG, 1, struct.pack(f"{order}I", photo_at))
    if others:
        photo[INTEROPERABILITY_POINTER] = Entry(LONG, 1, struct.pack(f"{order}I", others_at))
    block = start + _directory_bytes(image, order, 8)
    if photo:
        block += _directory_bytes(photo, order, photo_at)
    if others:
        block += _directory_bytes(others, order, others_at)
    return block


def _directory_bytes(tags: Directory, order: str, at: int) -> bytes:
    """Return a directory at this offset, followed by its long values."""
    head = struct.pack(f"{order}H", len(tags))
    values = b""
    values_at = at + 2 + 12 * len(tags) + 4
    for tag, entry in sorted(tags.items()):
        head += struct.pack(f"{order}HHI", tag, entry.type, entry.count)
        if len(entry.data) <= 4:
            head += entry.data.ljust(4, b"\0")
        else:
            head += struct.pack(f"{order}I", values_at + len(values))
            values += entry.data + bytes(len(entry.data) % 2)
    return head + bytes(4) + values
