"""Reads the structure of a PNG file: its pixels without the rest, and its colours.

A decoder rejects the whole file for a comment with a wrong checksum or a long text, but does not check the
pixel data. `read` does the opposite: it keeps only the chunks that the picture needs (PNG, third edition, §5
and §11), gives them valid checksums, and inflates pixel data with a wrong checksum to see whether it is
complete. Runs without a codec.
"""

import struct
import zlib
from collections.abc import Iterator
from typing import Final

import msgspec

from node.images.colour import BT709, Colours, Primaries, from_code_points, measured

SIGNATURE: Final = b"\x89PNG\r\n\x1a\n"
CHUNKS_MAX: Final = 200_000  # encoders write pixels in pieces of 8 KiB and more: 65,000 in 512 MiB
TEXT_BYTES_MAX: Final = 256 << 10  # of a text that may hold the orientation
PROFILE_BYTES_MAX: Final = 4 << 20
INFLATE_BYTES: Final = 1 << 20  # at once
PIECE_BYTES: Final = 64 << 10  # of compressed pixels
CRITICAL: Final = frozenset((b"IHDR", b"PLTE", b"IDAT", b"IEND"))
CHANNELS: Final = {0: 1, 2: 3, 3: 1, 4: 2, 6: 4}  # by colour type
ADAM7: Final = (
    (0, 0, 8, 8),
    (4, 0, 8, 8),
    (0, 4, 4, 8),
    (2, 0, 4, 4),
    (0, 2, 2, 4),
    (1, 0, 2, 2),
    (0, 1, 1, 2),
)


class Png(msgspec.Struct):
    """A PNG file. `picture` is the decoder's input. `lost` names the missing picture data, "" if none is
    known to be missing. `exif` has no prefix. `colours` is None if the file declares sRGB, a profile or
    nothing."""

    picture: bytes = b""
    lost: str = ""
    exif: bytes = b""
    profile: bytes = b""
    colours: Colours | None = None
    passed_over: tuple[str, ...] = ()
    bits: int = 8  # per colour


class Chunk(msgspec.Struct):
    kind: bytes
    body: memoryview
    is_whole: bool  # False if the file ends inside it
    is_sound: bool  # its checksum is correct


def chunks(data: bytes) -> Iterator[Chunk]:
    """Yield all chunks up to the end of the picture; the last one may be cut short."""
    view = memoryview(data)
    at = len(SIGNATURE)
    for _ in range(CHUNKS_MAX):
        if at + 8 > len(data):
            return
        size, kind = struct.unpack_from(">I4s", data, at)
        body = view[at + 8 : at + 8 + size]
        end = at + 8 + size
        is_whole = end + 4 <= len(data)
        crc = zlib.crc32(body, zlib.crc32(kind))
        is_sound = is_whole and crc == int.from_bytes(view[end : end + 4], "big")
        yield Chunk(kind, body, is_whole, is_sound)
        if kind == b"IEND" or not is_whole:
            return
        at = end + 4


def read(data: bytes) -> Png:
    """Read a file. Never fails: an invalid structure gives a result that a decoder will reject."""
    parsed = Png()
    parts: list[bytes | memoryview] = [SIGNATURE]
    texts: list[bytes | memoryview] = []
    others: dict[bytes, memoryview] = {}
    header = b""
    pixels_doubtful = False
    passed_over = []
    for chunk in chunks(data):
        if chunk.kind == b"tRNS" and not _is_transparency(header, chunk.body):
            passed_over.append("an unreadable transparency")
        elif chunk.kind in CRITICAL or chunk.kind == b"tRNS":
            parts += _packed(chunk.kind, chunk.body)
            if chunk.kind == b"IHDR":
                header = bytes(chunk.body)
            if not chunk.is_sound and chunk.is_whole:
                if chunk.kind in (b"IHDR", b"IDAT"):  # the pixels also show whether their size is correct
                    pixels_doubtful = True
                elif chunk.kind == b"PLTE":
                    parsed.lost = "the checksum of PLTE is wrong"
        elif chunk.kind in (b"tEXt", b"zTXt") and bytes(chunk.body[:22]) == b"Raw profile type exif\0":
            if (text := _text(chunk)) is not None:
                texts += _packed(b"tEXt", text)
        elif chunk.kind == b"iTXt" and bytes(chunk.body[:19]) == b"XML:com.adobe.xmp\0\0":
            if len(chunk.body) <= TEXT_BYTES_MAX and chunk.is_sound:
                texts += _packed(b"iTXt", chunk.body)
        elif chunk.is_whole:
            others.setdefault(chunk.kind, chunk.body)
    parts += _packed(b"IEND", b"")
    parts[4:4] = texts  # right after the header, so that they are known without decoding the pixels
    parsed.picture = b"".join(parts)
    if pixels_doubtful and not _inflates(data, header):
        parsed.lost = "the checksum of the pixels is wrong"
    parsed.bits = int.from_bytes(header[8:9], "big")
    parsed.exif = bytes(others.get(b"eXIf", b""))
    if b"cICP" in others and len(others[b"cICP"]) == 4:
        parsed.colours = from_code_points(others[b"cICP"][0], others[b"cICP"][1])
    elif b"iCCP" in others:
        parsed.profile = _profile(bytes(others[b"iCCP"]))
        if not parsed.profile:
            passed_over.append("an unreadable colour profile")
    elif b"sRGB" not in others:
        parsed.colours = _measured(others.get(b"gAMA", b""), others.get(b"cHRM", b""))
    parsed.passed_over = tuple(passed_over)
    return parsed


def _packed(kind: bytes, body: bytes | memoryview) -> tuple[bytes | memoryview, ...]:
    crc = zlib.crc32(body, zlib.crc32(kind))
    return struct.pack(">I4s", len(body), kind), body, struct.pack(">I", crc)


def _text(chunk: Chunk) -> bytes | None:
    """Return the chunk as an uncompressed text chunk; None if it is too long or unreadable."""
    keyword, _, value = bytes(chunk.body[:TEXT_BYTES_MAX]).partition(b"\0")
    if chunk.kind == b"zTXt":
        value = _inflated(value[1:], TEXT_BYTES_MAX)
    elif len(chunk.body) > TEXT_BYTES_MAX:
        return None
    return keyword + b"\0" + value if value else None


def _inflated(packed: bytes, bytes_max: int) -> bytes:
    """At most `bytes_max` inflated bytes; empty if there are more, or if they are invalid."""
    inflater = zlib.decompressobj()
    try:
        unpacked = inflater.decompress(packed, bytes_max)
    except zlib.error:
        return b""
    return unpacked if inflater.eof else b""


def _profile(body: bytes) -> bytes:
    _, _, rest = body.partition(b"\0")
    return _inflated(rest[1:], PROFILE_BYTES_MAX)


def _inflates(data: bytes, header: bytes) -> bool:
    """Return whether all rows are there and their own checksum (Adler-32) is correct, whatever that of the
    chunks."""
    if len(header) != 13:
        return False
    inflater = zlib.decompressobj()
    left = _raw_bytes(header)
    try:
        for chunk in chunks(data):
            if chunk.kind != b"IDAT":
                continue
            packed: bytes | memoryview = chunk.body
            while packed and left >= 0 and not inflater.eof:
                left -= len(inflater.decompress(packed, INFLATE_BYTES))
                packed = inflater.unconsumed_tail
        while left > 0 and not inflater.eof and (rest := inflater.decompress(b"", INFLATE_BYTES)):
            left -= len(rest)
    except zlib.error:
        return False
    return left == 0 and inflater.eof


def with_new_checksum(picture: bytes) -> bytes:
    """Return the same picture with a correct checksum (Adler-32) behind its pixels, which some encoders get
    wrong. Only for files whose chunks have correct checksums: those prove that nothing was damaged later.
    Empty if rows are missing."""
    whole = list(chunks(picture))
    header = next(bytes(chunk.body) for chunk in whole if chunk.kind == b"IHDR")
    packed = b"".join(chunk.body for chunk in whole if chunk.kind == b"IDAT")
    if len(header) != 13:
        return b""
    inflater = zlib.decompressobj(-zlib.MAX_WBITS)  # without the header and the checksum of zlib
    left, checksum, end = _raw_bytes(header), 1, 2
    try:
        # In small pieces, because each call copies the rest of its input.
        while left >= 0 and not inflater.eof:
            piece = packed[end : end + PIECE_BYTES]
            rows = inflater.decompress(piece, INFLATE_BYTES)
            if not piece and not rows:
                return b""
            left, checksum = left - len(rows), zlib.adler32(rows, checksum)
            end += len(piece) - len(inflater.unconsumed_tail) - len(inflater.unused_data)
    except zlib.error:
        return b""
    if left:
        return b""
    parts: list[bytes | memoryview] = [SIGNATURE]
    for chunk in whole:
        if chunk.kind not in (b"IDAT", b"IEND"):
            parts += _packed(chunk.kind, chunk.body)
    parts += _packed(b"IDAT", packed[:end] + struct.pack(">I", checksum))
    parts += _packed(b"IEND", b"")
    return b"".join(parts)


def _is_transparency(header: bytes, body: memoryview) -> bool:
    """Return whether a tRNS chunk has the size for the picture's colour type (§11.3.1.1)."""
    colour_type = header[9] if len(header) == 13 else -1
    return (colour_type == 3 and 0 < len(body) <= 256) or len(body) == {0: 2, 2: 6}.get(colour_type)


def _raw_bytes(header: bytes) -> int:
    """Return the number of bytes in all rows, each with its filter's number."""
    width, height, depth, colour_type, _, _, interlaced = struct.unpack(">IIBBBBB", header)
    bits = depth * CHANNELS.get(colour_type, 1)
    total = 0
    for x, y, across, down in ADAM7 if interlaced else ((0, 0, 1, 1),):
        columns, rows = -(-(width - x) // across), -(-(height - y) // down)
        if columns > 0 and rows > 0:
            total += rows * (1 + (columns * bits + 7) // 8)
    return total


def _measured(gamma: bytes | memoryview, chromaticities: bytes | memoryview) -> Colours | None:
    """Return the colours given by gAMA and cHRM; None if they equal sRGB or make no sense."""
    exponent = None
    if len(gamma) == 4 and (value := int.from_bytes(gamma, "big")):
        exponent = 100_000 / value
    primaries = BT709
    if len(chromaticities) == 32:
        x = [value / 100_000 for value in struct.unpack(">8I", chromaticities)]
        primaries = Primaries((x[2], x[3]), (x[4], x[5]), (x[6], x[7]), (x[0], x[1]))
    return measured(primaries, exponent)
