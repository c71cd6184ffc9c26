"""Reads the name or the range of the lens from the notes of camera makers. Notes that only have a number from
the maker's catalogue, such as those of Pentax, give nothing."""

import re
import struct
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from node.images import exif
from node.images.exif import ORDERS, Exif
from node.images.metadata.blocks import Metadata, Tags

# Programs move notes without correcting their offsets, which may then lead to a serial number or a person.
_LENS_NAME: Final = re.compile(r"\d ?mm|\d/F?\d|\bF/?\d\.\d", re.IGNORECASE)
NAME_MAX: Final = 100  # characters


class Lens(NamedTuple):
    name: str = ""
    # The shortest and the longest focal length, and the smallest f-number at each.
    numbers: Sequence[float | None] = ()


def lenses(metadata: Metadata) -> Iterator[Lens]:
    yield _canon(exif.read(metadata.canon_note))
    yield from map(_lens, metadata.tags)


def _lens(tags: Tags) -> Lens:
    entry = tags.exif.photo.get(exif.MAKER_NOTE)
    if entry is None:
        return Lens()
    note, make = entry.data, exif.text_of(tags.exif.image.get(exif.MAKE)).lower()

    def directory(start: int, origin: int = 0) -> Exif:
        # A note keeps its byte order when a program changes that of the file. It has under 256 tags.
        at = entry.at + start
        order = ">" if tags.block[at : at + 1] == b"\0" else "<"
        return Exif(order, exif.directory(tags.block, order, at, origin))

    if note.startswith(b"FUJIFILM"):
        fuji = directory(int.from_bytes(note[8:12], "little"), entry.at)
        return Lens(numbers=_numbers(fuji, 0x1404, 0x1405, 0x1406, 0x1407))
    if note.startswith((b"Panasonic\0", b"LEICA\0\0\0")):
        return Lens(_name(directory(12 if note.startswith(b"P") else 8), 0x0051))
    if note.startswith(b"LEICA\0"):
        return Lens(_name(directory(8, entry.at), 0x0303) or _name(directory(8), 0x0303))
    for mark, start, origin in (
        (b"OLYMPUS\0", 12, entry.at),
        (b"OM SYSTEM\0", 16, entry.at),
        (b"OLYMP\0", 8, 0),
    ):
        if note.startswith(mark):
            return _olympus(directory(start, origin), tags.block, origin)
    if note.startswith(b"Nikon\0") or make.startswith("nikon"):
        nikon = exif.read(note[10:]) if note.startswith(b"Nikon\0") else directory(0)
        return Lens(numbers=nikon.fractions(nikon.image.get(0x0084)))
    if make.startswith("sony"):
        return _sony(directory(12 if note.startswith(b"SONY") else 0))
    if make.startswith("canon"):
        # The note may end with a TIFF header that has the offset at which the camera wrote it.
        order = ORDERS[note[-8:-6]] if note[-8:-4] in (b"II*\0", b"MM\0*") else None
        return _canon(directory(0, entry.at - struct.unpack(f"{order}I", note[-4:])[0] if order else 0))
    return Lens()


def _canon(note: Exif) -> Lens:
    name, settings = _name(note, 0x0095), note.numbers(note.image.get(0x0001))
    if len(settings) < 26 or settings[0] != 2 * len(settings):  # they begin with their size
        return Lens(name)
    longest, shortest, per_mm = settings[23:26]
    return Lens(name, (shortest / (per_mm or 1), longest / (per_mm or 1), None, None))


def _olympus(note: Exif, block: bytes, origin: int) -> Lens:
    entry = note.image.get(0x2010)  # the directory of the equipment, or its offset
    if entry is None:
        return Lens()
    at = next((origin + offset for offset in note.numbers(entry)), entry.at)
    equipment = Exif(note.order, exif.directory(block, note.order, at, origin))
    return Lens(_name(equipment, 0x0203), (*_numbers(equipment, 0x0207, 0x0208), None, None))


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
