"""Finds the preview inside a camera's raw file: the JPEG picture that the camera or a program developed.

Makers point to it in many ways, some inside undocumented notes. So the file is searched for JPEG headers, and
the largest picture counts, in colour if possible. Sensor data may be JPEG too, but lossless or tiled. Runs
without a codec.
"""

import struct
from typing import Final

from node.images import exif
from node.images.probe import CR3, RAF, TIFF, TIFF_RAW_TYPES, MediaType

START: Final = b"\xff\xd8\xff"
CANDIDATES_MAX: Final = 20_000  # each tile of sensor data may be one
SEGMENTS_MAX: Final = 64  # before the size of a preview
EDGE_MIN: Final = 640  # pixels; smaller pictures are thumbnails or tiles
SENSOR_EDGE_MIN: Final = 3000  # of six megapixels; a smaller preview has far fewer pixels than its sensor
LOSSY_FRAMES: Final = (0xC0, 0xC1, 0xC2)
DIRECTORIES_MAX: Final = 8
SUBDIRECTORIES, COMPRESSION, PHOTOMETRIC, DNG_VERSION = 0x014A, 0x0103, 0x0106, 0xC612
PART_OFFSETS: Final = (0x0111, 0x0144)  # the tags of strips and of tiles
SENSOR_COLOURS: Final = frozenset((32803, 34892))  # a colour filter array; linear raw
SENSOR_COMPRESSIONS: Final = frozenset((32767, 34713, 65535))  # of Sony, Nikon and Pentax
OLD_JPEG, PENTAX_COMPRESSION = 6, 65535
PREVIEW_COLOUR_SPACE: Final = 0xC71A  # of DNG
PREVIEW_ADOBE_RGB: Final = 3
# How the names of makers begin, with the extensions of their raw files.
MAKERS: Final = {
    "nikon": "nef", "sony": "arw", "pentax": "pef", "ricoh": "pef", "asahi": "pef", "samsung": "srw",
    "hasselblad": "3fr", "phase one": "iiq", "seiko epson": "erf", "epson": "erf", "mamiya": "mef",
    "leaf": "mos",
}  # fmt: skip
CANON_HEAD_BYTES: Final = 1 << 20  # in which a CR3 file has its tags


def is_raw_tiff(data: bytes) -> bool:
    """Return whether a file that begins like TIFF has sensor data, as DNG, NEF, ARW and PEF have."""
    tags = exif.read(data)
    return DNG_VERSION in tags.image or any(
        _has_sensor_data(tags, directory) for directory in _directories(data, tags)
    )


def exact_type(data: bytes, kind: MediaType) -> MediaType:
    """Return the type by which programs know a file: raw converters do not develop a file named `.tif`."""
    if kind != TIFF or not is_raw_tiff(data):
        return kind
    tags = exif.read(data)
    if DNG_VERSION in tags.image:
        return TIFF_RAW_TYPES["dng"]
    make = exif.text_of(tags.image.get(exif.MAKE)).strip().lower()
    extension = next((extension for maker, extension in MAKERS.items() if make.startswith(maker)), "")
    compressions = [tags.numbers(directory.get(COMPRESSION)) for directory in _directories(data, tags)]
    is_compact = "coolpix" in exif.text_of(tags.image.get(exif.MODEL)).lower()
    if extension == "nef" and is_compact and compressions[0] == (OLD_JPEG,):  # NEF has a plain thumbnail
        extension = "nrw"
    elif extension == "srw" and (PENTAX_COMPRESSION,) in compressions:  # Pentax built Samsung's SLR cameras
        extension = "pef"
    return TIFF_RAW_TYPES.get(extension, kind)


def preview_colour_spaces(data: bytes) -> set[int]:
    """Return the colour spaces that a DNG file names for its previews."""
    tags = exif.read(data)
    entries = (directory.get(PREVIEW_COLOUR_SPACE) for directory in _directories(data, tags))
    return {space for entry in entries for space in tags.numbers(entry) if space}


def _directories(data: bytes, tags: exif.Exif) -> list[exif.Directory]:
    places = tags.numbers(tags.image.get(SUBDIRECTORIES))[:DIRECTORIES_MAX]
    return [tags.image, *(exif.directory(data, tags.order, at) for at in places if at)]


def _parts(data: bytes) -> set[int]:
    """Return the offsets of strips and tiles that are only a part of their picture."""
    tags = exif.read(data)
    pictures = (
        tags.numbers(directory.get(tag)) for directory in _directories(data, tags) for tag in PART_OFFSETS
    )
    return {at for offsets in pictures if len(offsets) > 1 for at in offsets}


def _has_sensor_data(tags: exif.Exif, directory: exif.Directory) -> bool:
    colours, compression = (tags.numbers(directory.get(tag)) for tag in (PHOTOMETRIC, COMPRESSION))
    return bool(SENSOR_COLOURS.intersection(colours) or SENSOR_COMPRESSIONS.intersection(compression))


def has_preview(data: bytes, kind: MediaType) -> bool:
    """Return whether a TIFF or raw file is shown by its preview."""
    return kind != TIFF or is_raw_tiff(data)


def preview(data: bytes) -> bytes:
    """Return the file from the start of its largest preview on; empty if it has none."""
    best, start, parts = (0, 0), len(data), _parts(data)
    at = data.find(START)
    for _ in range(CANDIDATES_MAX):
        if at < 0:
            break
        width, height, colours = _size(data, at)
        # Next to a picture in colour, a grey one is a mask or a map of depths.
        if max(width, height) >= EDGE_MIN and (colours, width * height) > best and at not in parts:
            best, start = (colours, width * height), at
        at = data.find(START, at + len(START))
    return data[start:]


def _size(data: bytes, start: int) -> tuple[int, int, int]:
    """Return size and channels of the ordinary JPEG picture that starts here; zeros if there is none."""
    at = start + 2
    for _ in range(SEGMENTS_MAX):
        if at + 10 > len(data) or data[at] != 0xFF or data[at + 1] == 0xDA:
            break
        marker, length, bits, height, width, colours = struct.unpack_from(">xBHBHHB", data, at)
        if marker in LOSSY_FRAMES:
            return (width, height, colours) if bits == 8 and colours in (1, 3) else (0, 0, 0)
        at += 2 + length
    return 0, 0, 0


def tags_of(data: bytes, kind: MediaType) -> bytes:
    """Return the EXIF data of a TIFF or raw file; empty if only its preview has any."""
    if kind != CR3:
        return b"" if kind == RAF else data
    image, block = exif.read(canon_box(data, b"CMT1")), canon_box(data, b"CMT2")
    photo = exif.read(block)
    others = exif.pointed(block, photo, photo.image, exif.INTEROPERABILITY_POINTER)
    return exif.write(exif.Exif(image.order, image.image, photo.image, others)) if image.image else b""


def canon_box(data: bytes, name: bytes) -> bytes:
    """Return a box of a CR3 file, which has one directory after a TIFF header; empty if it is missing."""
    at = data.find(name, 4, CANON_HEAD_BYTES)
    if at < 0:
        return b""
    size = min(int.from_bytes(data[at - 4 : at], "big"), CANON_HEAD_BYTES)
    return data[at + 4 : at - 4 + size]
