"""Removes private data from HEIC and AVIF files, without decoding them.

These files are full of offsets, so nothing moves: what is not known to be harmless is overwritten. Of the
data of items, only the coded pictures remain, which include gain maps, depth maps and transparency. EXIF and
XMP are written anew with what viewers need (ISO/IEC 14496-12 and 23008-12).
"""

from collections.abc import Iterator
from typing import Final

import msgspec

from node.images import exif, xmp
from node.images.heif import Box, boxes
from node.images.metadata.blocks import FILE_XMP_NODES_MAX
from node.images.private_parts import UnknownStructure
from node.images.private_profile import without_device
from node.images.spheres import sphere_properties

ITEMS_MAX: Final = 10_000  # as in heif.py
EXTENTS_MAX: Final = 100_000
METADATA_BYTES_MAX: Final = 16 << 20  # of an item; maker notes with previews reach 2 MiB
SAMPLES_MAX: Final = 100_000  # frames of an animation

PICTURES: Final = frozenset(
    (
        *(b"hvc1", b"hev1", b"lhv1", b"av01", b"avc1", b"vvc1", b"jpeg", b"j2k1", b"unci", b"mski"),
        *(b"grid", b"iovl", b"iden", b"tmap"),  # made of other pictures
    )
)
INDEX: Final = frozenset((b"hdlr", b"pitm", b"iinf", b"iloc", b"iref", b"iprp", b"idat", b"dinf", b"grpl"))
PROPERTIES: Final = frozenset(
    (
        *(b"ispe", b"pixi", b"colr", b"pasp", b"irot", b"imir", b"clap", b"auxC", b"rloc", b"subs"),
        *(b"hvcC", b"av1C", b"avcC", b"vvcC", b"lhvC", b"jpgC", b"j2kH", b"cmpd", b"uncC"),
        *(b"clli", b"mdcv", b"cclv", b"amve", b"ndwt", b"reve"),
        *(b"a1op", b"a1lx", b"lsel", b"tols", b"oinf", b"prdi"),
    )
)
PROFILES: Final = (b"prof", b"rICC")  # kinds of colours that are a profile
# Boxes of an animation.
TRACK_CONTAINERS: Final = frozenset((b"moov", b"trak", b"mdia", b"minf", b"stbl", b"edts"))
TRACK_BOXES: Final = frozenset(
    (
        *(b"stsd", b"stts", b"stsc", b"stsz", b"stco", b"co64", b"stss", b"ctts", b"cslg", b"sdtp"),
        *(b"elst", b"vmhd", b"nmhd", b"dinf", b"tref", b"sgpd", b"sbgp", b"mvhd", b"tkhd", b"mdhd", b"hdlr"),
    )
)
WITH_TIMES: Final = frozenset((b"mvhd", b"tkhd", b"mdhd"))
TRACK_HANDLERS: Final = frozenset((b"pict", b"auxv", b"vide"))
SAMPLE_ENTRY_BYTES: Final = 86  # before the boxes of a visual sample entry
SAMPLE_ENTRY_BOXES: Final = frozenset((*PROPERTIES, b"ccst", b"auxi", b"btrt"))
CODER_NAME: Final = slice(50, 82)  # within a visual sample entry

EMPTY_XMP: Final = b'<x:xmpmeta xmlns:x="adobe:ns:meta/"/>'
APPLE_GAIN_MAP: Final = xmp.APPLE_GAIN_MAP_TYPE.encode()

Range = tuple[int, int]  # first byte, byte after the last one


class Item(msgspec.Struct):
    kind: bytes
    content_type: bytes = b""
    ranges: list[Range] = []


def without_private_items(data: bytes) -> bytes:
    """The file with what viewers need, at the same offsets. Raises UnknownStructure."""
    return _Cleaner(data).clean()


class _Cleaner:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self._clean = bytearray(data)
        self._items: dict[int, Item] = {}
        self._idat: Box | None = None
        self._kept: list[Range] = []  # coded pictures
        self._xmp_nodes_left = FILE_XMP_NODES_MAX

    def clean(self) -> bytes:
        top = list(boxes(self._data, 0, len(self._data)))
        index = next((box for box in top if box.kind == b"meta"), None)
        film = next((box for box in top if box.kind == b"moov"), None)
        if top[0].kind != b"ftyp" or (index is None and film is None):
            raise UnknownStructure("the file has no index of pictures")
        if index:
            self._clean_index(index)
        if film:
            self._clean_film(film)
        holders = [box for box in top if box.kind == b"mdat"] + ([self._idat] if self._idat else [])
        self._clear_others(holders)
        self._rewrite_metadata(holders)
        used = [top[0], index, film]
        for box in top:
            if box not in used and box.kind != b"mdat":
                self._erase(box)
        last = max(box.end for box in top if box in used or box.kind == b"mdat")
        return bytes(self._clean[:last])

    def _number(self, at: int, size: int) -> int:
        if at + size > len(self._data):
            raise UnknownStructure("the file ends inside its index")
        return int.from_bytes(self._data[at : at + size], "big")

    def _erase(self, box: Box) -> None:
        """Turn a box into free space."""
        self._clean[box.start + 4 : box.start + 8] = b"free"
        self._clear(box.body, box.end)

    def _clear(self, start: int, end: int) -> None:
        end = min(end, len(self._clean))
        self._clean[start:end] = bytes(max(0, end - start))

    # --- pictures --------------------------------------------------------------------------------------
    def _clean_index(self, meta: Box) -> None:
        parts: dict[bytes, Box] = {}
        for box in boxes(self._data, meta.body + 4, meta.end):
            if box.kind not in INDEX or box.kind in parts:
                self._erase(box)
            else:
                parts[box.kind] = box
        if not {b"iinf", b"iloc", b"iprp"} <= parts.keys():
            raise UnknownStructure("the index of pictures is not complete")
        self._idat = parts.get(b"idat")
        if b"hdlr" in parts:
            self._clear(parts[b"hdlr"].body + 24, parts[b"hdlr"].end)  # its name
        self._read_items(parts[b"iinf"])
        self._read_places(parts[b"iloc"])
        self._clean_properties(parts[b"iprp"])
        for item in self._items.values():
            if item.kind in PICTURES:
                self._kept += item.ranges

    def _read_items(self, iinf: Box) -> None:
        for entry in boxes(self._data, iinf.body + (8 if self._data[iinf.body] else 6), iinf.end):
            version = self._data[entry.body]
            if entry.kind != b"infe" or version not in (2, 3) or len(self._items) >= ITEMS_MAX:
                raise UnknownStructure("the list of items has an unknown form")
            size = 2 if version == 2 else 4
            name = entry.body + 4 + size + 6
            name_end = self._data.find(b"\0", name, entry.end)
            if name_end < 0:
                raise UnknownStructure("an item has a name without an end")
            self._clean[name:name_end] = b" " * (name_end - name)
            content_type = self._data[name_end + 1 : entry.end].partition(b"\0")[0]
            number = self._number(entry.body + 4, size)
            self._items[number] = Item(self._data[name - 4 : name], content_type, [])

    def _read_places(self, iloc: Box) -> None:
        version = self._data[iloc.body]
        if version > 2:
            raise UnknownStructure("the places of items have an unknown form")
        sizes = self._number(iloc.body + 4, 2)
        offset_size, length_size, base_size = sizes >> 12, sizes >> 8 & 15, sizes >> 4 & 15
        index_size = sizes & 15 if version else 0
        number_size = 4 if version == 2 else 2
        at = iloc.body + 6
        count, at = self._number(at, number_size), at + number_size
        total = 0
        for _ in range(count):
            item, at = self._items.get(self._number(at, number_size)), at + number_size
            method = 0
            if version:
                method, at = self._number(at, 2) & 15, at + 2
            if method > 1 or self._number(at, 2):
                raise UnknownStructure("the data of an item is in another item or file")
            base, at = self._number(at + 2, base_size), at + 2 + base_size
            extents, at = self._number(at, 2), at + 2
            total += extents
            if at > iloc.end or total > EXTENTS_MAX:
                raise UnknownStructure("the places of items have an unknown form")
            if method == 1:
                if self._idat is None:
                    raise UnknownStructure("an item has no data")
                base += self._idat.body
            for _ in range(extents):
                start = base + self._number(at + index_size, offset_size)
                length = self._number(at + index_size + offset_size, length_size)
                at += index_size + offset_size + length_size
                if not length or start + length > len(self._data):
                    raise UnknownStructure("the file ends inside a picture")
                if item:
                    item.ranges.append((start, start + length))

    def _clean_properties(self, iprp: Box) -> None:
        """Erase unknown properties, unless a picture cannot be shown without them."""
        parts = list(boxes(self._data, iprp.body, iprp.end))
        known = [
            box for part in parts if part.kind == b"ipco" for box in boxes(self._data, part.body, part.end)
        ]
        needed = {number for part in parts if part.kind == b"ipma" for number in self._essential(part)}
        for number, box in enumerate(known, 1):
            self._clean_profile(box)
            if box.kind in PROPERTIES:
                continue
            if number in needed:
                raise UnknownStructure(f"unknown property {box.kind!r}")
            self._erase(box)

    def _clean_profile(self, box: Box) -> None:
        start = box.body + 4
        if box.kind == b"colr" and self._data[box.body : start] in PROFILES:
            clean = without_device(self._data[start : box.end])
            self._clean[start : box.end] = clean.ljust(box.end - start, b"\0")

    def _essential(self, ipma: Box) -> Iterator[int]:
        number_size = 4 if self._data[ipma.body] else 2
        link_size = 2 if self._data[ipma.body + 3] & 1 else 1
        mark = 0x80 << 8 * (link_size - 1)
        at = ipma.body + 8
        for _ in range(min(self._number(ipma.body + 4, 4), ITEMS_MAX)):
            links = self._number(at + number_size, 1)
            at += number_size + 1
            for _ in range(links):
                link, at = self._number(at, link_size), at + link_size
                if link & mark:
                    yield link & ~mark

    # --- animations ------------------------------------------------------------------------------------
    def _clean_film(self, box: Box, depth: int = 0) -> None:
        if depth > len(TRACK_CONTAINERS):
            raise UnknownStructure("the boxes of a track are nested too deeply")
        by_kind: dict[bytes, Box] = {}
        for part in boxes(self._data, box.body, box.end):
            if part.kind in TRACK_CONTAINERS:
                self._clean_film(part, depth + 1)
            elif part.kind not in TRACK_BOXES:
                self._erase(part)
            elif part.kind in WITH_TIMES:
                self._clear(part.body + 4, part.body + (20 if self._data[part.body] else 12))
            elif part.kind == b"hdlr":
                if self._data[part.body + 8 : part.body + 12] not in TRACK_HANDLERS:
                    raise UnknownStructure("the file has more than pictures")
                self._clear(part.body + 24, part.end)
            elif part.kind == b"stsd":
                self._clean_samples(part)
            by_kind[part.kind] = part
        if box.kind == b"stbl":
            self._kept += self._sample_ranges(by_kind)

    def _clean_samples(self, stsd: Box) -> None:
        for entry in boxes(self._data, stsd.body + 8, stsd.end):
            self._clear(entry.start + CODER_NAME.start, entry.start + CODER_NAME.stop)
            for part in boxes(self._data, entry.start + SAMPLE_ENTRY_BYTES, entry.end):
                self._clean_profile(part)
                if part.kind not in SAMPLE_ENTRY_BOXES:
                    self._erase(part)

    def _sample_ranges(self, parts: dict[bytes, Box]) -> list[Range]:
        """Return where the frames are: chunks, each with a number of samples (14496-12, §8.7)."""
        places = parts.get(b"stco") or parts.get(b"co64")
        if places is None or b"stsz" not in parts or b"stsc" not in parts:
            raise UnknownStructure("the places of frames have an unknown form")
        sizes, runs = parts[b"stsz"].body, parts[b"stsc"].body
        same, count = self._number(sizes + 4, 4), self._number(sizes + 8, 4)
        chunks = self._number(places.body + 4, 4)
        if max(count, chunks) > SAMPLES_MAX:
            raise UnknownStructure(f"{count} frames")
        # The first chunk of each run, and how many samples its chunks have.
        per_chunk = [
            (self._number(at, 4), self._number(at + 4, 4))
            for at in range(runs + 8, min(runs + 8 + 12 * self._number(runs + 4, 4), parts[b"stsc"].end), 12)
        ]
        width = 4 if places.kind == b"stco" else 8
        ranges, sample, run = [], 0, 0
        for chunk in range(1, chunks + 1):
            while run + 1 < len(per_chunk) and per_chunk[run + 1][0] <= chunk:
                run += 1
            start = end = self._number(places.body + 8 + width * (chunk - 1), width)
            for _ in range(min(per_chunk[run][1], count - sample)):
                end += same or self._number(sizes + 12 + 4 * sample, 4)
                sample += 1
            if end > len(self._data):
                raise UnknownStructure("the file ends inside a frame")
            ranges.append((start, end))
        return ranges

    # --- data ------------------------------------------------------------------------------------------
    def _clear_others(self, holders: list[Box]) -> None:
        """Clear everything in the boxes with data that is not part of a coded picture."""
        kept = sorted(self._kept)
        for start, end in kept:
            if not any(box.body <= start <= end <= box.end for box in holders):
                raise UnknownStructure("a picture is outside the data")
        for box in holders:
            at = box.body
            for start, end in kept:
                if box.body <= start < box.end:
                    self._clear(at, start)
                    at = max(at, end)
            self._clear(at, box.end)

    def _rewrite_metadata(self, holders: list[Box]) -> None:
        has_apple_map = APPLE_GAIN_MAP in self._data
        for item in self._items.values():
            if item.kind not in (b"Exif", b"mime") or not item.ranges:
                continue
            if sum(end - start for start, end in item.ranges) > METADATA_BYTES_MAX:
                raise UnknownStructure("an item has too much metadata")
            old = b"".join(self._data[start:end] for start, end in item.ranges)
            if item.kind == b"Exif":
                # Before the TIFF header: how far away it is.
                new = bytes(4) + exif.only_shown(old[4 + int.from_bytes(old[:4], "big") :], has_apple_map)
                new = (new if 4 < len(new) <= len(old) else bytes(4) + exif.write(exif.Exif())).ljust(
                    len(old), b"\0"
                )
            else:
                new = self._shown_xmp(old).ljust(len(old))
            for start, end in item.ranges:
                if not any(box.body <= start <= end <= box.end for box in holders):
                    raise UnknownStructure("metadata is outside the data")
                self._clean[start:end] = new[: end - start].ljust(end - start, b"\0")
                new = new[end - start :]

    def _shown_xmp(self, old: bytes) -> bytes:
        properties = xmp.gain_map_properties(old)
        texts, nodes = xmp.texts(old[: xmp.XMP_BYTES_MAX], self._xmp_nodes_left)
        self._xmp_nodes_left -= nodes
        # Without room for its projection, a 360° photo can still be shown flat.
        for kept in (properties | sphere_properties(texts), properties):
            if kept and len(new := xmp.write(kept)) <= len(old):
                return new
        if properties:
            raise UnknownStructure("the description of the gain map has no room")
        return EMPTY_XMP
