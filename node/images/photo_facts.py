"""Reads how a photo was taken: camera, lens, exposure and time, from its EXIF data.

Cameras pad texts with spaces and NULs, repeat the maker in the model, and write zeros, dashes or impossible
numbers for what they do not know. The place is never read, nor the time zone, which would reveal a part of
it. Runs without a codec.
"""

import re
import struct
import zlib
from collections.abc import Iterator
from datetime import datetime
from typing import Final

from node.images import exif, heif, jxl, raw
from node.images.descriptions import read_description
from node.images.exif import PREFIX, Directory, Exif
from node.images.probe import AVIF, HEIC, JPEG, JXL, PNG, RAW_TYPES, WEBP, MediaType
from node.social.records import PhotoDescription, PhotoFacts

TEXT_MAX: Final = 100  # characters of a camera or lens; the longest in use have about 60
SEGMENTS_MAX: Final = 2_000  # before the picture; 64 MiB of metadata are 1,000
RAW_PROFILE: Final = b"Raw profile type exif\0"  # ImageMagick's way to store EXIF in PNG
RAW_PROFILE_BYTES_MAX: Final = 2 << 20
FIRST_YEAR: Final = 1826  # of the oldest photograph

LENS_MODEL, LENS_SPECIFICATION = 0xA434, 0xA432
F_NUMBER, APERTURE = 0x829D, 0x9202
EXPOSURE_TIME, SHUTTER_SPEED = 0x829A, 0x9201
# ISO; the others have the value if it does not fit into the first (EXIF 2.32, §4.6.5, table 8).
ISO_TAGS: Final = (0x8827, 0x8833, 0x8831, 0x8832)
ISO_UNKNOWN: Final = 65_535
TAKEN, DIGITISED = 0x9003, 0x9004

# Words after which the name of a maker only says what kind of company it is.
COMPANY: Final = frozenset(
    (
        *("corporation", "corp", "co", "company", "ltd", "inc", "ag", "gmbh", "optical", "imaging", "camera"),
        *("computer", "electronics", "electric", "techwin", "technologies", "mobile", "communications"),
        *("global", "international"),
    )
)
BRANDS: Final = frozenset(
    ("pentax", "nokia", "kodak", "ricoh", "olympus", "lumix")
)  # with other makers' names
UNKNOWN: Final = frozenset(("", "unknown", "none", "n/a", "null", "undefined", "default", "other"))
_TIME: Final = re.compile(r"(\d{4})\D(\d\d?)\D(\d\d?)(?:\D+(\d\d?)\D(\d\d?)(?:\D(\d\d?))?)?")


def read_facts(data: bytes, kind: MediaType) -> PhotoFacts:
    """Return the facts in a file of this type. Never fails: what is unreadable or impossible is left out."""
    try:
        return facts_of(exif.read(exif_of(data, kind)))
    except (struct.error, ValueError, IndexError, OverflowError):
        return PhotoFacts()


def description_of(data: bytes, kind: MediaType) -> PhotoDescription:
    """Return the texts in a file of this type. Never fails."""
    try:
        tags = exif_of(data, kind)
    except (struct.error, ValueError, IndexError, OverflowError):
        tags = b""
    return read_description(data, tags)


def exif_of(data: bytes, kind: MediaType) -> bytes:
    """Return the file's EXIF data; empty if it has none."""
    if kind == JPEG:
        return _of_jpeg(data)
    if kind in (HEIC, AVIF):
        return heif.read(data).exif
    if kind == PNG:
        return next((block for name, body in png_chunks(data) if (block := _of_png(name, body))), b"")
    if kind == WEBP:
        return next((body for name, body in webp_chunks(data) if name == b"EXIF"), b"")
    if kind in RAW_TYPES:
        return raw.tags_of(data, kind) or _of_jpeg(raw.preview(data))
    if kind == JXL:
        return jxl.exif_of(data)
    return b""


def facts_of(tags: Exif) -> PhotoFacts:
    image, photo = tags.image, tags.photo
    return PhotoFacts(
        camera=_camera(_text(image, exif.MAKE), _text(image, exif.MODEL)),
        lens=_text(photo, LENS_MODEL) or _lens(tags.fractions(photo.get(LENS_SPECIFICATION))),
        aperture=_aperture(tags),
        shutter_speed=_shutter_speed(tags),
        iso=_iso(tags),
        taken=_time(_text(photo, TAKEN)) or _time(_text(photo, DIGITISED)),
    )


def _of_jpeg(data: bytes) -> bytes:
    at = 2
    for _ in range(SEGMENTS_MAX):
        if data[at : at + 1] != b"\xff" or data[at + 1 : at + 2] in (b"\xda", b"\xd9", b""):
            break
        if data[at + 1] == 0xFF:  # a fill byte
            at += 1
            continue
        end = at + 2 + int.from_bytes(data[at + 2 : at + 4], "big")
        if data[at + 1] == 0xE1 and data.startswith(PREFIX, at + 4) and end > at + 10:
            return data[at + 4 : end]
        at = end
    return b""


def png_chunks(data: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the chunks besides pixels, as (type, content)."""
    at = 8
    for _ in range(200_000):  # as in png.py
        if at + 8 > len(data):
            return
        size, kind = struct.unpack_from(">I4s", data, at)
        if kind not in (b"IDAT", b"fdAT"):
            yield kind, data[at + 8 : at + 8 + size]
        at += 12 + size


def webp_chunks(data: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the chunks besides pixels, as (type, content)."""
    at = 12
    for _ in range(10_000):  # frames of an animation
        if at + 8 > len(data):
            return
        kind, size = struct.unpack_from("<4sI", data, at)
        if kind in (b"EXIF", b"XMP "):
            yield kind, data[at + 8 : at + 8 + size]
        at += 8 + size + size % 2


def _of_png(kind: bytes, body: bytes) -> bytes:
    if kind == b"eXIf":
        return body
    if kind not in (b"tEXt", b"zTXt") or not body.startswith(RAW_PROFILE):
        return b""
    text = body[len(RAW_PROFILE) :]
    if kind == b"zTXt":
        try:
            text = zlib.decompressobj().decompress(text[1:], RAW_PROFILE_BYTES_MAX)
        except zlib.error:
            return b""
    # "\nexif\n   1234\n4578696600…": the name, the number of bytes, and the bytes in hexadecimal lines.
    parts = text.split(None, 2)
    try:
        return bytes.fromhex(parts[2].decode("ascii")) if len(parts) == 3 else b""
    except ValueError:
        return b""


def _text(tags: Directory, tag: int) -> str:
    entry = tags.get(tag)
    if entry is None or entry.type not in (2, 7):
        return ""
    stored = entry.data.partition(b"\0")[0]
    try:
        text = stored.decode()
    except UnicodeDecodeError:
        text = stored.decode("latin-1")
    text = " ".join("".join(letter if letter.isprintable() else " " for letter in text).split())[:TEXT_MAX]
    is_empty = text.lower() in UNKNOWN or not any(letter.isalnum() and letter != "0" for letter in text)
    return "" if is_empty else text


def _camera(make: str, model: str) -> str:
    """Return the usual name: "NIKON CORPORATION" and "NIKON D750" are a "NIKON D750"."""
    words = make.replace(",", " ").split()
    count = next((at for at, word in enumerate(words) if at and word.lower().strip(".") in COMPANY), None)
    brand = " ".join(words[:count])
    if not model or not brand:
        return model or brand
    first = model.split()[0].lower()
    if first in BRANDS or first in make.lower().split() or model.lower().startswith(brand.lower()):
        return model
    return f"{brand} {model}"[:TEXT_MAX]


def _lens(specification: tuple[float | None, ...]) -> str:
    """Return a name such as "24–70 mm f/2.8", from the shortest and longest focal length and their
    f-numbers."""
    if len(specification) != 4:
        return ""
    shortest, longest, widest, _ = specification
    if not shortest or not 0 < shortest < 10_000:
        return ""
    lengths = f"{shortest:g}" if not longest or longest <= shortest else f"{shortest:g}–{longest:g}"
    return f"{lengths} mm" + (f" f/{widest:g}" if widest and 0.5 <= widest <= 100 else "")


def _aperture(tags: Exif) -> str:
    value = _first(tags, F_NUMBER)
    if not value and (steps := _first(tags, APERTURE)) and abs(steps) < 20:
        value = 2 ** (steps / 2)
    return f"{value:.1f}".removesuffix(".0") if value and 0.5 <= value <= 1000 else ""


def _shutter_speed(tags: Exif) -> str:
    seconds = _first(tags, EXPOSURE_TIME)
    if not seconds and (steps := _first(tags, SHUTTER_SPEED)) is not None and abs(steps) < 20:
        seconds = 2**-steps
    if not seconds or not 1e-6 <= seconds <= 1e6:
        return ""
    if seconds < 0.25001:
        return f"1/{round(1 / seconds)}"
    return f"{seconds:.1f}".removesuffix(".0")


def _first(tags: Exif, tag: int) -> float | None:
    return next(iter(tags.fractions(tags.photo.get(tag))), None)


def _iso(tags: Exif) -> int:
    for tag in ISO_TAGS:
        value = next(iter(tags.numbers(tags.photo.get(tag))), 0)
        if 0 < value < 10_000_000 and value != ISO_UNKNOWN:
            return value
    return 0


def _time(text: str) -> str:
    match = _TIME.match(text)
    if match is None:
        return ""
    parts = [int(part) for part in match.groups(default="0")]
    try:
        time = datetime(*parts[:3], *parts[3:])  # type: ignore[arg-type]
    except ValueError:
        return ""
    if time.year < FIRST_YEAR:
        return ""
    return time.isoformat() if match[4] else time.date().isoformat()
