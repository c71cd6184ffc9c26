"""Reads the structure of a WebP file: its first picture without the rest (RFC 9649, §2).

A decoder rejects the whole file if a profile or metadata after the pixels is cut short, but decodes pixel
data that is zeros. `read` keeps the chunks that the first picture needs and looks for lost ones. Runs without
a codec.
"""

import struct
from typing import Final

import msgspec

CHUNKS_MAX: Final = 1_000  # before the first picture is complete; files have up to six
PROFILE_BYTES_MAX: Final = 4 << 20
EXIF: Final = b"Exif\x00\x00"
PICTURES: Final = frozenset((b"VP8 ", b"VP8L", b"ANMF"))
ANIMATION, TRANSPARENCY = 0x02, 0x10  # flags of VP8X
# A lost sector reads like this. Flat pictures can have as many zeros, so such a file is examined more
# closely.
ZEROS: Final = bytes(512)
LAST_BYTES: Final = 64
# The last bytes may only fill up the picture, so the decoder tells whether pixels are missing without them.
SPARE_BYTES: Final = 2


class WebP(msgspec.Struct):
    """A WebP file. `picture` is the decoder's input. `lost` names the missing picture data, "" if none is
    known to be missing. `shortened`, if it is not empty, is the file without the last of the pixels: if a
    decoder does not notice, earlier data is lost."""

    picture: bytes = b""
    width: int = 0
    height: int = 0
    lost: str = ""
    shortened: bytes = b""
    exif: bytes = b""
    xmp: bytes = b""
    profile: bytes = b""


def read(data: bytes) -> WebP:
    """Read a file. Never fails: an invalid structure gives a result that a decoder will reject."""
    parsed = WebP()
    parts: list[bytes] = []
    at, has_picture = 12, False
    for _ in range(CHUNKS_MAX):
        if at + 8 > len(data):
            break
        kind, size = struct.unpack_from("<4sI", data, at)
        body = data[at + 8 : at + 8 + size]
        if kind == b"VP8X" and not parts and len(body) >= 10:
            flags = body[0] & (ANIMATION | TRANSPARENCY)
            parts.append(_chunk(kind, bytes((flags,)) + body[1:]))
            parsed.width, parsed.height = (int.from_bytes(body[at : at + 3], "little") + 1 for at in (4, 7))
        elif kind in (b"ANIM", b"ALPH") and not has_picture:
            parts.append(_chunk(kind, body))
        elif kind in PICTURES and not has_picture:
            has_picture = True
            parts.append(_chunk(kind, body))
            if not parsed.width:
                parsed.width, parsed.height = _size(kind, body)
            if size - len(body) > SPARE_BYTES or (len(body) < size and kind == b"ANMF"):
                parsed.lost = f"{size - len(body)} of {size} bytes of the picture are missing"
            elif kind != b"ANMF" and ZEROS in body:
                parsed.shortened = _file([*parts[:-1], _chunk(kind, body[:-LAST_BYTES])])
        elif kind == b"EXIF" and not parsed.exif:
            parsed.exif = body.removeprefix(EXIF)
        elif kind == b"XMP " and not parsed.xmp:
            parsed.xmp = body
        elif kind == b"ICCP" and len(body) == size <= PROFILE_BYTES_MAX:
            parsed.profile = body
        at += 8 + size + size % 2
    parsed.picture = _file(parts)
    return parsed


def _size(kind: bytes, body: bytes) -> tuple[int, int]:
    """Return the size in the header of the codec (RFC 6386, §9.1; RFC 9649, §3.4)."""
    if kind == b"VP8 ":
        return tuple(int.from_bytes(body[at : at + 2], "little") & 0x3FFF for at in (6, 8))  # type: ignore[return-value]
    packed = int.from_bytes(body[1:5], "little")
    return (packed & 0x3FFF) + 1, (packed >> 14 & 0x3FFF) + 1


def _file(parts: list[bytes]) -> bytes:
    content = b"WEBP" + b"".join(parts)
    return b"RIFF" + struct.pack("<I", len(content)) + content


def _chunk(kind: bytes, body: bytes) -> bytes:
    return struct.pack("<4sI", kind, len(body)) + body + bytes(len(body) % 2)
