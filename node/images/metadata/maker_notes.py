"""Reads the lens and the colour space from the notes of camera makers. Notes that name the lens only by a
number from the maker's catalogue, such as those of Pentax, give none."""

import re
import struct
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from node.images import exif, raw
from node.images.exif import ORDERS, Exif
from node.images.metadata.blocks import Metadata, Tags
from node.images.probe import CR3, MediaType

# Programs move notes without correcting their offsets, which may then lead to a serial number or a person.
_LENS_NAME: Final = re.compile(r"\d ?mm|\d/F?\d|\bF/?\d\.\d", re.IGNORECASE)
NAME_MAX: Final = 100  # characters
OLYMPUS_EQUIPMENT, OLYMPUS_SETTINGS = 0x2010, 0x2020  # directories within the note
DNG_PRIVATE_DATA: Final = 0xC634  # cameras of Pentax write their note there
# The tag of each maker that names the colour space, and its value for Adobe RGB.
ADOBE_RGB: Final = {
    "canon": (0x00B4, 2), "nikon": (0x001E, 2), "olympus": (0x0507, 1), "pentax": (0x0037, 1),
    "samsung": (0xA011, 1), "sony": (0xB029, 7),
}  # fmt: skip


class Lens(NamedTuple):
    name: str = ""
    # The shortest and the longest focal length, and the smallest f-number at each.
    numbers: Sequence[float | None] = ()


class _Note(NamedTuple):
    maker: str = ""
    tags: Exif = Exif()
    block: bytes = b""
    origin: int = 0  # in `block`, from which the offsets count

    def inner(self, tag: int) -> Exif:
        """Return a directory that is the value of this tag, or to which it points."""
        entry, order = self.tags.image.get(tag), self.tags.order
        if entry is None:
            return Exif()
        at = next((self.origin + offset for offset in self.tags.numbers(entry)), entry.at)
        return Exif(order, exif.directory(self.block, order, at, self.origin))


def lenses(metadata: Metadata) -> Iterator[Lens]:
    yield _canon(exif.read(metadata.canon_note))
    yield from (_lens(_note(tags)) for tags in metadata.tags)


def has_adobe_rgb_preview(data: bytes, kind: MediaType) -> bool:
    """Return whether the tags of a raw file say that its preview is in Adobe RGB."""
    if spaces := raw.preview_colour_spaces(data):  # a converter made the preview, and kept the camera's tags
        return spaces == {raw.PREVIEW_ADOBE_RGB}
    block = raw.tags_of(data, kind)
    if kind == CR3:
        note = _Note("canon", exif.read(raw.canon_box(data, b"CMT3")))
    else:
        note = _note(Tags(exif.read(block), block))
    tags = note.inner(OLYMPUS_SETTINGS) if note.maker == "olympus" else note.tags
    tag, value = ADOBE_RGB.get(note.maker, (0, None))
    return tags.numbers(tags.image.get(tag))[:1] == (value,) or exif.declares_adobe_rgb(block)


def _note(tags: Tags) -> _Note:
    entry = tags.exif.photo.get(exif.MAKER_NOTE)
    private = tags.exif.image.get(DNG_PRIVATE_DATA)
    if private and private.data.startswith((b"PENTAX \0", b"SAMSUNG\0")):
        entry = private
    if entry is None:
        return _Note()
    note, make = entry.data, exif.text_of(tags.exif.image.get(exif.MAKE)).lower()

    def directory(maker: str, start: int, origin: int = 0) -> _Note:
        # A note keeps its byte order when a program changes that of the file. It has under 256 tags.
        at = entry.at + start
        order = ">" if tags.block[at : at + 1] == b"\0" else "<"
        return _Note(maker, Exif(order, exif.directory(tags.block, order, at, origin)), tags.block, origin)

    for mark, maker, start, origin in (
        (b"FUJIFILM", "fujifilm", int.from_bytes(note[8:12], "little"), entry.at),
        (b"Panasonic\0", "panasonic", 12, 0),
        (b"LEICA\0\0\0", "panasonic", 8, 0),
        (b"OLYMPUS\0", "olympus", 12, entry.at),
        (b"OM SYSTEM\0", "olympus", 16, entry.at),
        (b"OLYMP\0", "olympus", 8, 0),
        (b"AOC\0", "pentax", 6, 0),
        (b"PENTAX \0", "pentax", 10, entry.at),
        (b"SAMSUNG\0", "pentax", 10, entry.at),
    ):
        if note.startswith(mark):
            return directory(maker, start, origin)
    if note.startswith(b"LEICA\0"):
        leica = directory("leica", 8, entry.at)
        return leica if _name(leica.tags, 0x0303) else directory("leica", 8)
    if note.startswith(b"Nikon\0"):
        return _Note("nikon", exif.read(note[10:]))
    if make.startswith("sony"):
        return directory("sony", 12 if note.startswith(b"SONY") else 0)
    if make.startswith("canon"):
        # The note may end with a TIFF header that has the offset at which the camera wrote it.
        order = ORDERS[note[-8:-6]] if note[-8:-4] in (b"II*\0", b"MM\0*") else None
        return directory("canon", 0, entry.at - struct.unpack(f"{order}I", note[-4:])[0] if order else 0)
    return next((directory(maker, 0) for maker in ("nikon", "samsung") if make.startswith(maker)), _Note())


def _lens(note: _Note) -> Lens:
    tags = note.tags
    match note.maker:
        case "fujifilm":
            return Lens(numbers=_numbers(tags, 0x1404, 0x1405, 0x1406, 0x1407))
        case "panasonic":
            return Lens(_name(tags, 0x0051))
        case "leica":
            return Lens(_name(tags, 0x0303))
        case "olympus":
            equipment = note.inner(OLYMPUS_EQUIPMENT)
            return Lens(_name(equipment, 0x0203), (*_numbers(equipment, 0x0207, 0x0208), None, None))
        case "nikon":
            return Lens(numbers=tags.fractions(tags.image.get(0x0084)))
        case "sony":
            return _sony(tags)
        case "canon":
            return _canon(tags)
    return Lens()


def _canon(note: Exif) -> Lens:
    name, settings = _name(note, 0x0095), note.numbers(note.image.get(0x0001))
    if len(settings) < 26 or settings[0] != 2 * len(settings):  # they begin with their size
        return Lens(name)
    longest, shortest, per_mm = settings[23:26]
    return Lens(name, (shortest / (per_mm or 1), longest / (per_mm or 1), None, None))


def _sony(note: Exif) -> Lens:
    entry = note.image.get(0xB02A)  # decimal digits between two bytes of flags
    digits = entry.data[1:7].hex() if entry and len(entry.data) == 8 else ""
    if not digits.isdigit():
        return Lens()
    return Lens(numbers=(int(digits[:4]), int(digits[4:8]), int(digits[8:10]) / 10, int(digits[10:]) / 10))


def _name(note: Exif, tag: int) -> str:
    name = exif.text_of(note.image.get(tag))[:NAME_MAX]
    return name if name.isascii() and _LENS_NAME.search(name) else ""


def _numbers(note: Exif, *tags: int) -> list[float | None]:
    return [next(iter(note.fractions(note.image.get(tag))), None) for tag in tags]
