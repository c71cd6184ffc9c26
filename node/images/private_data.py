"""Removes private data from a photo without decoding it: the original that others may download.

The result has the same pixels, orientation, colour profile, resolution, HDR gain map and 360° projection. It
lacks places, device and lens, serial numbers, owner, software, comments, dates and previews. Only parts that
are known to be harmless are copied, so an unknown kind of metadata is removed, and an unknown structure is an
error. Runs without a codec.
"""

import struct
import zlib
from typing import Final

from node.images import exif, png, xmp
from node.images.metadata.blocks import exif_of, png_chunks, read_metadata, webp_chunks
from node.images.private_heif import without_private_items
from node.images.private_jpeg import without_private_segments
from node.images.private_parts import UnknownStructure
from node.images.private_profile import without_device
from node.images.probe import AVIF, GIF, HEIC, JPEG, PNG, WEBP, MediaType
from node.images.spheres import sphere_properties
from node.images.webp import SPARE_BYTES

__all__ = ["UnknownStructure", "without_private_data"]

PROFILE_BYTES_MAX: Final = 4 << 20
# PNG, third edition, §5.6 and §11: what changes how pixels look.
PNG_KEPT: Final = frozenset(
    (
        *(b"IHDR", b"PLTE", b"IDAT", b"IEND", b"tRNS", b"gAMA", b"cHRM", b"sRGB", b"cICP", b"mDCV"),
        *(b"mDCv", b"cLLI", b"cLLi", b"sBIT", b"bKGD", b"pHYs", b"acTL", b"fcTL", b"fdAT"),
    )
)
PNG_XMP: Final = b"XML:com.adobe.xmp" + bytes(5)  # neither compressed nor translated
WEBP_KEPT: Final = frozenset((b"VP8X", b"ICCP", b"ANIM", b"ANMF", b"ALPH", b"VP8 ", b"VP8L"))
WEBP_OF_FRAME: Final = frozenset((b"ALPH", b"VP8 ", b"VP8L"))
WEBP_HAS_EXIF, WEBP_HAS_XMP = 0x08, 0x04  # flags of VP8X (RFC 9649, §2.7)
WEBP_PICTURES: Final = frozenset((b"ANMF", b"VP8 ", b"VP8L"))
FRAME_HEADER_BYTES: Final = 16
GIF_BLOCK_BYTES: Final = 256  # the longest, with its size
# Extensions of GIF that say how often it repeats. Nobody reads its colour profiles.
GIF_KEPT: Final = frozenset((b"NETSCAPE2.0", b"ANIMEXTS1.0"))


def without_private_data(data: bytes, kind: MediaType, credits: str = "") -> bytes:
    """Return the same picture without private data. Raises UnknownStructure rather than let something
    through. JPEG and PNG files get `credits`, which are properties of XMP."""
    sphere = sphere_properties(read_metadata(data, kind).properties)
    try:
        if kind == JPEG:
            return without_private_segments(data, sphere, credits)
        if kind in (HEIC, AVIF):
            return without_private_items(data)
        if kind == PNG:
            return _png(data, sphere, credits)
        if kind == WEBP:
            return _webp(data, sphere)
        if kind == GIF:
            return _gif(data)
    except (struct.error, IndexError, OverflowError) as error:
        raise UnknownStructure(f"the file ends too early: {error}") from error
    raise UnknownStructure(f"{kind.name} is not supported")


def _png(data: bytes, sphere: xmp.Properties, credits: str) -> bytes:
    """Checksums are written anew, and so is the end, because strict viewers need both."""
    parts = [png.SIGNATURE]
    has_pixels = False
    for chunk in png.chunks(data):
        kind = chunk.kind
        if kind == b"IEND" or not (chunk.is_whole or kind == b"IDAT"):
            break
        if kind == b"iCCP":
            parts.append(_png_profile(bytes(chunk.body)))
        elif kind in PNG_KEPT:
            parts.append(_png_chunk(kind, bytes(chunk.body)))
        elif not kind[0] & 0x20:  # an upper-case letter: the picture cannot be shown without this chunk
            raise UnknownStructure(f"unknown chunk {kind!r}")
        has_pixels = has_pixels or kind == b"IDAT"
        if kind == b"IHDR":
            texts = (body for name, body in png_chunks(data) if name == b"iTXt")
            turned = next((orientation for text in texts if (orientation := xmp.orientation(text))), 0)
            if shown := exif.only_shown(exif_of(data, PNG), orientation=turned):
                parts.append(_png_chunk(b"eXIf", shown))
            if sphere or credits:
                parts.append(_png_chunk(b"iTXt", PNG_XMP + xmp.write(sphere, credits=credits)))
    if not has_pixels:
        raise UnknownStructure("the file has no picture")
    return b"".join((*parts, _png_chunk(b"IEND", b"")))


def _png_chunk(kind: bytes, body: bytes) -> bytes:
    crc = zlib.crc32(body, zlib.crc32(kind))
    return struct.pack(">I4s", len(body), kind) + body + struct.pack(">I", crc)


def _png_profile(body: bytes) -> bytes:
    """Return the chunk of the colour profile, without the name that a program gave it; empty if it is
    unreadable."""
    packed = body.partition(b"\0")[2][1:]
    inflater = zlib.decompressobj()
    try:
        profile = without_device(inflater.decompress(packed, PROFILE_BYTES_MAX))
    except zlib.error:
        return b""
    return _png_chunk(b"iCCP", b"ICC\0\0" + zlib.compress(profile)) if profile else b""


def _webp(data: bytes, sphere: xmp.Properties) -> bytes:
    texts = (body for name, body in webp_chunks(data) if name == b"XMP ")
    turned = next((orientation for text in texts if (orientation := xmp.orientation(text))), 0)
    shown = exif.only_shown(exif_of(data, WEBP), orientation=turned)
    content = _webp_chunks(data, 12, len(data), WEBP_KEPT)
    if content[:4] == b"VP8X":
        flags = content[8] & ~(WEBP_HAS_EXIF | WEBP_HAS_XMP)
        if shown:
            flags |= WEBP_HAS_EXIF
            content += _webp_chunk(b"EXIF", shown)
        if sphere:
            flags |= WEBP_HAS_XMP
            content += _webp_chunk(b"XMP ", xmp.write(sphere))
        content = content[:8] + bytes((flags,)) + content[9:]
    return b"RIFF" + struct.pack("<I", 4 + len(content)) + b"WEBP" + content


def _webp_chunks(data: bytes, at: int, end: int, kept: frozenset[bytes]) -> bytes:
    """Return the chunks that are kept, up to the first incomplete one."""
    parts: dict[tuple[bytes, int], bytes] = {}
    while at + 8 <= end:
        kind, size = struct.unpack_from("<4sI", data, at)
        body = data[at + 8 : min(at + 8 + size, end)].ljust(min(size, end - at - 8 + SPARE_BYTES), b"\0")
        if len(body) < size:
            break
        # Only frames of an animation are there more than once. What follows the picture may look like chunks.
        place = kind, at if kind == b"ANMF" else 0
        if kind in kept and place not in parts:
            if kind == b"ANMF":
                frame = _webp_chunks(body, FRAME_HEADER_BYTES, size, WEBP_OF_FRAME)
                body = body[:FRAME_HEADER_BYTES] + frame
            elif kind == b"ICCP":
                body = without_device(body)
            parts[place] = _webp_chunk(kind, body)
        at += 8 + size + size % 2
    if not WEBP_PICTURES.intersection(kind for kind, _ in parts):
        raise UnknownStructure("the file has no picture")
    return b"".join(parts.values())


def _webp_chunk(kind: bytes, body: bytes) -> bytes:
    return struct.pack("<4sI", kind, len(body)) + body + bytes(len(body) % 2)


def _gif(data: bytes) -> bytes:
    """Keep frames and what controls them (GIF89a, §12 to §27), up to the end or the first invalid block."""
    padded = data + bytes(GIF_BLOCK_BYTES)  # zeros end a block that is cut short
    at = 13 + _colour_table_bytes(data[10])
    parts, has_frame = [data[:at]], False
    while at < len(data):
        start, kind = at, data[at]
        if kind == 0x2C:  # a frame: its header, its colours, the size of its codes, its pixels
            at = _end_of_blocks(padded, at + 11 + _colour_table_bytes(padded[at + 9]))
            if at > len(data) and has_frame:
                break
            has_frame = True
            parts.append(padded[start:at])
        elif kind == 0x21:
            label = padded[at + 1]
            at = _end_of_blocks(padded, at + 2)
            if label == 0xF9 or (label == 0xFF and data[start + 3 : start + 14] in GIF_KEPT):
                parts.append(padded[start:at])
        else:  # the end, or what follows a picture without one
            break
    if not has_frame:
        raise UnknownStructure("the file has no picture")
    return b"".join((*parts, b";"))


def _colour_table_bytes(flags: int) -> int:
    return 3 << ((flags & 7) + 1) if flags & 0x80 else 0


def _end_of_blocks(data: bytes, at: int) -> int:
    while size := data[at]:
        at += 1 + size
    return at + 1
