"""Removes private data from JPEG files, without decoding them.

A file may have more than one picture: after the first one follow previews, depth maps, films, and the gain
map that makes it brighter on HDR screens. Only gain maps are kept, whatever describes them: Ultra HDR 1.1,
ISO 21496-1, or Apple's XMP. An index (CIPA DC-007, §5) and the XMP of the first picture say where they are,
so both are written anew.
"""

import re
import struct
from typing import Final

import msgspec

from node.images import exif, jpeg, xmp
from node.images.jpeg import END, ICC, MARKER_IN_SCAN, SEGMENTS_MAX, XMP
from node.images.private_parts import UnknownStructure
from node.images.private_profile import without_device

PICTURES_MAX: Final = 16  # after the first one
MPF: Final = b"MPF\0"
ISO_GAIN_MAP: Final = b"urn:iso:std:iso:ts:21496:-1\0"
SEGMENT_BYTES_MAX: Final = 65_533
ICC_PART_BYTES: Final = SEGMENT_BYTES_MAX - len(ICC) - 2
ISO_BYTES_MAX: Final = 256  # versions and rational numbers for three colours have 141
START: Final = b"\xff\xd8"
# Of random bytes, such as those of a scan, one in ten million begins a text of this length.
TEXT: Final = re.compile(rb"[ -~]{16}")
TEXT_LOOKED_AT_BYTES: Final = 64 << 10  # at the end
VERSION, NUMBER_OF_IMAGES, ENTRIES = 0xB000, 0xB001, 0xB002
PRIMARY_ATTRIBUTE: Final = 0x030000  # "baseline MP primary image"

APPLICATION: Final = frozenset(range(0xE0, 0xF0))
COMMENT: Final = 0xFE
# Frames, tables, restart interval and number of lines: what a decoder needs.
PICTURE_DATA: Final = frozenset((*range(0xC0, 0xD0), 0xDB, 0xDC, 0xDD, 0xDE, 0xDF))


class Picture(msgspec.Struct):
    """One picture of the file. `described` has the segments that are kept as they are, `coded` the rest, from
    the first table to the last scan. `offsets`: of other pictures, by the index."""

    end: int = 0
    jfif: bytes = b""
    exif: bytes = b""
    xmp: bytes = b""
    iso: bytes = b""
    described: bytes = b""
    profile: dict[int, bytes] = {}  # its parts by number
    coded: list[bytes] = []
    offsets: tuple[int, ...] = ()


def without_private_segments(data: bytes, sphere: xmp.Properties, credits: str) -> bytes:
    """Return the file with the segments that viewers need. Raises UnknownStructure."""
    first = _read(data, 0)
    maps = _gain_maps(data, first)
    if not maps:
        first.iso = b""
        return _written(first, xmp.write(sphere, credits=credits) if sphere or credits else b"")
    parts = [
        _written(gain_map, xmp.write(properties) if properties else b"") for gain_map, properties in maps
    ]
    properties = {
        name: value
        for name, value in xmp.gain_map_properties(first.xmp).items()
        if name == (xmp.GAIN_MAP, "Version")
    }
    text = b""
    if properties or sphere or credits:
        text = xmp.write(properties | sphere, len(parts[0]) if properties else 0, credits)
    has_apple_map = any(prefix == xmp.APPLE_PICTURE for _, properties in maps for prefix, _ in properties)
    return _with_index(first, text, has_apple_map, parts)


def _gain_maps(data: bytes, first: Picture) -> list[tuple[Picture, xmp.Properties]]:
    maps = []
    # Programs that change the first picture may leave its index as it was, so its end counts, too.
    for at in sorted({first.end, *first.offsets})[:PICTURES_MAX]:
        if at < first.end or data[at : at + 2] != START:
            continue
        try:
            picture = _read(data, at)
        except UnknownStructure:
            continue  # it is removed
        properties = xmp.gain_map_properties(picture.xmp)
        # The first picture only has the versions of the standard, four bytes.
        if xmp.is_gain_map(properties) or len(picture.iso) > len(ISO_GAIN_MAP) + 4:
            maps.append((picture, properties))
    return maps


def _read(data: bytes, start: int) -> Picture:
    """Return the picture that starts here. Like decoders, this accepts one without an end marker."""
    parsed = Picture(coded=[], profile={})
    at, has_pixels = start + 2, False
    for _ in range(SEGMENTS_MAX):
        if data[at : at + 1] != b"\xff":  # decoders skip bytes between segments
            match = MARKER_IN_SCAN.search(data, at)
            at = match.start() if match else len(data)
        marker = data[at + 1] if at + 1 < len(data) else 0xD9
        if marker == 0xFF:  # a fill byte
            at += 1
            continue
        if marker == 0xD9 or (marker == 0xD8 and has_pixels):  # the end, or another picture
            if not has_pixels:
                raise UnknownStructure("the picture has no end")
            parsed.end = min(at + 2 * (marker == 0xD9), len(data))
            return parsed
        if marker <= 0x01 or 0xD0 <= marker <= 0xD8:  # without a length
            at += 2
            continue
        end = at + 2 + int.from_bytes(data[at + 2 : at + 4], "big")
        if marker == 0xDA:
            match = MARKER_IN_SCAN.search(data, end)
            parsed.coded.append(data[at : match.start()] if match else _last_scan(data[start:], at - start))
            end, has_pixels = match.start() if match else len(data), True
        elif end > len(data):
            raise UnknownStructure(f"the segment {marker:#04x} at byte {at} has an impossible size")
        elif marker in APPLICATION:
            _describe(parsed, marker, data[at + 4 : end], at + 4)
        elif marker in PICTURE_DATA:
            parsed.coded.append(data[at:end])
        elif has_pixels and marker != COMMENT:  # then the scan may have ended before, followed by anything
            raise UnknownStructure(f"unknown segment {marker:#04x} at byte {at}")
        at = max(end, at + 2)
    raise UnknownStructure(f"more than {SEGMENTS_MAX} segments")


def _last_scan(picture: bytes, start: int) -> bytes:
    """Return the scan that starts here in a picture without an end, without what fills up the file behind it.
    Raises UnknownStructure if a text follows: only a decoder knows where the scan ends."""
    parsed = jpeg.read(picture)
    scan = picture[start : parsed.end + parsed.padding]
    if TEXT.search(scan, max(0, len(scan) - TEXT_LOOKED_AT_BYTES)):
        raise UnknownStructure("the picture has no end, and a text follows")
    return scan


def _describe(parsed: Picture, marker: int, body: bytes, at: int) -> None:
    if marker == 0xE0 and body.startswith(b"JFIF\0") and len(body) >= 14 and not parsed.jfif:
        parsed.jfif = _segment(marker, body[:12] + bytes(2))  # without its thumbnail
    elif marker == 0xE1 and body.startswith(exif.PREFIX):
        parsed.exif = parsed.exif or body
    elif marker == 0xE1 and body.startswith(XMP):
        parsed.xmp = parsed.xmp or body[len(XMP) :]
    elif marker == 0xE2 and body.startswith(ICC) and len(body) > len(ICC) + 2:
        parsed.profile.setdefault(body[len(ICC)], body[len(ICC) + 2 :])
    elif marker == 0xE2 and body.startswith(ISO_GAIN_MAP) and len(body) <= ISO_BYTES_MAX:
        parsed.iso = parsed.iso or body
    elif marker == 0xE2 and body.startswith(MPF) and not parsed.offsets:
        parsed.offsets = _offsets(body[len(MPF) :], at + len(MPF))
    elif marker == 0xEE and body.startswith(b"Adobe") and len(body) >= 12:
        parsed.described += _segment(marker, body[:12])


def _offsets(index: bytes, start: int) -> tuple[int, ...]:
    """Return the places of all pictures but the first, from an index that starts at `start`."""
    order = "<" if index[:2] == b"II" else ">"
    if len(index) < 8:
        return ()
    at = struct.unpack_from(f"{order}I", index, 4)[0]
    entries = exif.directory(index, order, at).get(ENTRIES)
    listed = entries.data if entries else b""
    offsets = [struct.unpack_from(f"{order}I", listed, at + 8)[0] for at in range(0, len(listed) - 15, 16)]
    return tuple(start + offset for offset in offsets if offset)


def _written(picture: Picture, text: bytes, has_apple_map: bool = False) -> bytes:
    return _start(picture, text, has_apple_map) + _rest(picture)


def _start(picture: Picture, text: bytes, has_apple_map: bool) -> bytes:
    """Return the picture up to the place of the index."""
    shown = exif.only_shown(picture.exif, has_apple_map, xmp.orientation(picture.xmp))
    parts = [START, picture.jfif]
    if shown:
        parts.append(_segment(0xE1, exif.PREFIX + shown))
    if text:
        parts.append(_segment(0xE1, XMP + text))
    if picture.iso:
        parts.append(_segment(0xE2, picture.iso))
    return b"".join(parts)


def _rest(picture: Picture) -> bytes:
    return b"".join((_profile(picture), picture.described, *picture.coded, END))


def _profile(picture: Picture) -> bytes:
    """Return the segments of the colour profile (ICC.1:2022, annex B.4)."""
    if not picture.profile:
        return b""
    profile = without_device(b"".join(part for _, part in sorted(picture.profile.items())))
    parts = [profile[at : at + ICC_PART_BYTES] for at in range(0, len(profile), ICC_PART_BYTES)]
    return b"".join(
        _segment(0xE2, ICC + bytes((number, len(parts))) + part) for number, part in enumerate(parts, 1)
    )


def _with_index(first: Picture, text: bytes, has_apple_map: bool, maps: list[bytes]) -> bytes:
    """Return the first picture with an index, and the gain maps after it."""
    start, rest = _start(first, text, has_apple_map), _rest(first)
    sizes = [0, *map(len, maps)]
    index_at = len(start) + 4 + len(MPF)  # offsets count from here
    sizes[0] = len(start) + len(_index(sizes, 0)) + len(rest)
    return b"".join((start, _index(sizes, index_at), rest, *maps))


def _index(sizes: list[int], index_at: int) -> bytes:
    listed = struct.pack(">IIIHH", PRIMARY_ATTRIBUTE, sizes[0], 0, 0, 0)
    at = sizes[0] - index_at
    for size in sizes[1:]:
        listed += struct.pack(">IIIHH", 0, size, max(at, 0), 0, 0)
        at += size
    tags = {
        VERSION: exif.Entry(exif.UNDEFINED, 4, b"0100"),
        NUMBER_OF_IMAGES: exif.Entry(exif.LONG, 1, struct.pack(">I", len(sizes))),
        ENTRIES: exif.Entry(exif.UNDEFINED, len(listed), listed),
    }
    return _segment(0xE2, MPF + exif.write(exif.Exif(">", tags)))


def _segment(marker: int, body: bytes) -> bytes:
    if len(body) > SEGMENT_BYTES_MAX:
        raise UnknownStructure(f"a segment of {len(body)} bytes")
    return struct.pack(">BBH", 0xFF, marker, len(body) + 2) + body
