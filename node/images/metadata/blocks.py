"""Finds the blocks of metadata in each format, and decompresses them up to a limit."""

import struct
import zlib
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Final

import msgspec

from node.images import exif, heif, jxl, raw, xmp
from node.images.exif import PREFIX, Exif
from node.images.probe import AVIF, CR3, HEIC, JPEG, JXL, PNG, RAF, RAW_TYPES, WEBP, MediaType

BLOCK_BYTES_MAX: Final = 2 << 20  # of a longer block, only the beginning is read
SEGMENTS_MAX: Final = 2_000  # before the picture; 64 MiB of metadata are 1,000
PACKETS_MAX: Final = 4  # of XMP
FILE_XMP_BYTES_MAX: Final = 2 * BLOCK_BYTES_MAX  # of all packets
FILE_XMP_NODES_MAX: Final = 100_000  # elements and attributes; a MiB of histories or masks has up to 50,000
COMMENTS_MAX: Final = 4  # of a JPEG file
APP1, COMMENT = 0xE1, 0xFE  # markers of JPEG
XMP_START, XMP_END = b"<x:xmpmeta", b"</x:xmpmeta>"
SEARCHED_BYTES: Final = 1 << 20  # at each end of a file, for blocks to which no known structure leads
JPEG_XMP: Final = b"http://ns.adobe.com/xap/1.0/\0"
JPEG_EXTENDED_XMP: Final = b"http://ns.adobe.com/xmp/extension/\0"
IIM_RESOURCE: Final = b"8BIM\x04\x04"  # of Photoshop
IIM_TAG, RESOURCES_TAG, LENS_MODEL = 0x83BB, 0x8649, 0xA434
IIM_SETS_MAX: Final = 1000
PNG_XMP: Final = b"xml:com.adobe.xmp"
PNG_TEXTS: Final = (b"title", b"description", b"caption", b"comment")
PNG_PROFILE: Final = b"raw profile type "  # ImageMagick's way to store blocks
PNG_TEXTS_MAX: Final = 16


class Tags(msgspec.Struct, frozen=True):
    """EXIF data with the bytes that its offsets refer to."""

    exif: Exif
    block: bytes


class Metadata(msgspec.Struct):
    """The metadata of a file. In `tags`, the more reliable come first."""

    standard: Exif = Exif()  # the uncompressed EXIF data at the usual place
    tags: list[Tags] = []
    properties: xmp.Texts = {}
    first_xmp: bytes = b""  # the first whole packet, decompressed
    iim: bytes = b""  # IPTC
    png_texts: dict[bytes, str] = {}
    canon_note: bytes = b""  # of a CR3 file, with a TIFF header
    jpeg_comments: list[bytes] = []
    xmp_bytes_left: int = FILE_XMP_BYTES_MAX
    xmp_nodes_left: int = FILE_XMP_NODES_MAX

    def add_exif(self, block: bytes, *, is_standard: bool = True) -> None:
        block = block.removeprefix(PREFIX)
        tags = exif.read(block)
        if not tags.image:
            return
        if is_standard and not self.standard.image:
            self.standard = tags
        self.tags.append(Tags(tags, block))
        if packet := tags.image.get(exif.XMP):
            self.add_xmp(packet.data)
        if iim := tags.image.get(IIM_TAG) or tags.image.get(RESOURCES_TAG):
            self.add_iim(iim.data)

    def add_xmp(self, packet: bytes) -> None:
        if packet := packet[: min(BLOCK_BYTES_MAX, self.xmp_bytes_left)]:
            self.first_xmp = self.first_xmp or _whole_packet(packet)
            properties, nodes = xmp.texts(packet, self.xmp_nodes_left)
            self.properties = properties | self.properties
            self.xmp_bytes_left -= len(packet)
            self.xmp_nodes_left -= nodes

    def add_iim(self, block: bytes) -> None:
        self.iim = self.iim or (block if block.startswith(b"\x1c") else _resource(block))


def read_metadata(data: bytes, kind: MediaType) -> Metadata:
    """Never fails: what is unreadable is left out."""
    metadata = Metadata()
    with suppress(struct.error, ValueError, IndexError, OverflowError):
        if kind in RAW_TYPES:
            _read_raw(metadata, data, kind)
        elif reader := _READERS.get(kind):
            reader(metadata, data)
    if not metadata.properties:
        metadata.add_xmp(_plain_xmp(data))
    metadata.add_iim(data)
    return metadata


def standard_metadata(data: bytes, kind: MediaType) -> Metadata:
    """Return only the first XMP packet, plain IPTC, and the first directory of standard EXIF."""
    metadata = read_metadata(data, kind)
    tags = metadata.standard
    return Metadata(
        tags=[Tags(Exif(tags.order, tags.image), b"")],
        properties=xmp.texts_of(xmp.descriptions(_whole_packet(data) or metadata.first_xmp)),
        iim=tags.image[IIM_TAG].data if IIM_TAG in tags.image else _resource(data),
    )


def _whole_packet(data: bytes) -> bytes:
    start = data.find(XMP_START)
    end = data.find(XMP_END, start, start + xmp.XMP_BYTES_MAX) if start >= 0 else -1
    return data[start : end + len(XMP_END)] if end >= 0 else b""


def exif_of(data: bytes, kind: MediaType) -> bytes:
    """Return the EXIF data at the usual place; empty if there is none."""
    metadata = read_metadata(data, kind)
    return next((tags.block for tags in metadata.tags if tags.exif is metadata.standard), b"")


def iim_sets(block: bytes) -> dict[tuple[int, int], list[bytes]]:
    """Return the values in IPTC data by their record and number."""
    sets: dict[tuple[int, int], list[bytes]] = {}
    at = 0
    for _ in range(IIM_SETS_MAX):
        if at + 5 > len(block) or block[at] != 0x1C:
            break
        record, number, size = struct.unpack_from(">xBBH", block, at)
        sets.setdefault((record, number), []).append(block[at + 5 : at + 5 + size])
        at += 5 + size
    return sets


def _read_jpeg(metadata: Metadata, data: bytes) -> None:
    segments = list(_segments(data, APP1))
    metadata.jpeg_comments = [data[at:end] for at, end in islice(_segments(data, COMMENT), COMMENTS_MAX)]

    def contents(prefix: bytes, most: int) -> Iterator[bytes]:
        named = (data[at + len(prefix) : end] for at, end in segments if data.startswith(prefix, at))
        return islice(filter(None, named), most)

    for packet in contents(JPEG_XMP, PACKETS_MAX):
        metadata.add_xmp(packet)
    # Each part begins with the digest and the size of the whole, and its own offset, so they sort in order.
    parts = sorted(contents(JPEG_EXTENDED_XMP, BLOCK_BYTES_MAX >> 16))
    metadata.add_xmp(b"".join(part[40:] for part in parts))
    for block in contents(PREFIX, PACKETS_MAX):
        metadata.add_exif(block)


def _segments(data: bytes, marker: int) -> Iterator[tuple[int, int]]:
    at = 2
    for _ in range(SEGMENTS_MAX):
        if data[at : at + 1] != b"\xff" or data[at + 1 : at + 2] in (b"\xda", b"\xd9", b""):
            return
        if data[at + 1] == 0xFF:  # a fill byte
            at += 1
            continue
        end = at + 2 + int.from_bytes(data[at + 2 : at + 4], "big")
        if data[at + 1] == marker:
            yield at + 4, end
        at = end


def _read_raw(metadata: Metadata, data: bytes, kind: MediaType) -> None:
    metadata.add_exif(raw.tags_of(data, kind), is_standard=not data.startswith(exif.BIG_TIFF))
    if kind == CR3 and (at := data.find(b"CMT3", 0, SEARCHED_BYTES)) >= 0:
        metadata.canon_note = data[at + 4 : at + SEARCHED_BYTES]
    if kind == RAF:  # its header has the offset of the preview
        at = int.from_bytes(data[84:88], "big")
        _read_jpeg(metadata, data[at : at + BLOCK_BYTES_MAX])
    # The search for the preview reads the whole file.
    if LENS_MODEL not in metadata.standard.photo and raw.has_preview(data, kind):
        _read_jpeg(metadata, raw.preview(data))


def _read_heif(metadata: Metadata, data: bytes) -> None:
    block, packets = heif.metadata(data)
    for packet in packets:
        # Writers take "deflate" for a stream with the header of zlib or gzip, or without any.
        for content in (packet, _inflated(packet), _inflated(packet, -zlib.MAX_WBITS)):
            metadata.add_xmp(content)
    metadata.add_exif(block)


def _read_jxl(metadata: Metadata, data: bytes) -> None:
    metadata.add_xmp(jxl.content_of(data, b"xml ", BLOCK_BYTES_MAX))
    box = jxl.content_of(data, b"Exif", BLOCK_BYTES_MAX)
    metadata.add_exif(box[4 + int.from_bytes(box[:4], "big") :], is_standard=jxl.has_box(data, b"Exif"))


def _read_webp(metadata: Metadata, data: bytes) -> None:
    for name, body in islice(webp_chunks(data), PACKETS_MAX):
        if name == b"EXIF":
            metadata.add_exif(body)
        else:
            metadata.add_xmp(body)


def _read_png(metadata: Metadata, data: bytes) -> None:
    for kind, name, content in islice(_png_texts(data), PNG_TEXTS_MAX):
        if name in PNG_TEXTS:
            metadata.png_texts.setdefault(name, exif.decoded(content))
        elif name in (PNG_XMP, b"xmp") or content.startswith(JPEG_XMP):
            metadata.add_xmp(content.removeprefix(JPEG_XMP))
        elif name in (b"exif", b"app1"):
            metadata.add_exif(content, is_standard=name == b"exif" and kind != b"iTXt")
        elif name in (b"iptc", b"8bim"):
            metadata.add_iim(content)


def _png_texts(data: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
    """Yield the type, the name in lower case and the content of each chunk with metadata."""
    for kind, body in png_chunks(data):
        if kind == b"eXIf":
            yield kind, b"exif", body
        if kind not in (b"tEXt", b"zTXt", b"iTXt"):
            continue
        name, _, text = body[:BLOCK_BYTES_MAX].partition(b"\0")
        name = name.lower()
        if name not in (PNG_XMP, *PNG_TEXTS) and not name.startswith(PNG_PROFILE):
            continue
        if kind == b"zTXt":
            text = _inflated(text[1:])
        elif kind == b"iTXt":
            content = text[2:].split(b"\0", 2)[-1]  # after the language and the translated name
            text = _inflated(content) if text.startswith(b"\1") else content
        yield kind, name.removeprefix(PNG_PROFILE), _profile(text) if name.startswith(PNG_PROFILE) else text


def _profile(text: bytes) -> bytes:
    """Decode lines with a name, a number of bytes, and the bytes in hexadecimal digits."""
    try:
        return bytes.fromhex(text.lstrip().partition(b"\n")[2].split(None, 1)[1].decode("ascii"))
    except (ValueError, IndexError):
        return b""


def _inflated(stream: bytes, window_bits: int = 32 + zlib.MAX_WBITS) -> bytes:
    try:
        return zlib.decompressobj(window_bits).decompress(stream, BLOCK_BYTES_MAX)
    except zlib.error:
        return b""


def _plain_xmp(data: bytes) -> bytes:
    for start in (0, max(SEARCHED_BYTES, len(data) - SEARCHED_BYTES)):
        if (at := data.find(b"<rdf:RDF", start, start + SEARCHED_BYTES)) >= 0:
            end = data.find(b"</rdf:RDF>", at, at + BLOCK_BYTES_MAX)
            outer = data.rfind(b"<x:x", start, at)  # which may declare namespaces
            return data[at if outer < 0 else outer : max(end, at)]
    return b""


def _resource(data: bytes) -> bytes:
    """Return the IPTC data among the resources of Photoshop."""
    at = data.find(IIM_RESOURCE, 0, SEARCHED_BYTES)
    if at < 0:
        return b""
    at += len(IIM_RESOURCE)
    at += (int.from_bytes(data[at : at + 1], "big") + 2) & ~1  # its name
    return data[at + 4 : at + 4 + min(int.from_bytes(data[at : at + 4], "big"), BLOCK_BYTES_MAX)]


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


_READERS: Final = {
    JPEG: _read_jpeg, HEIC: _read_heif, AVIF: _read_heif, JXL: _read_jxl, PNG: _read_png, WEBP: _read_webp,
}  # fmt: skip
