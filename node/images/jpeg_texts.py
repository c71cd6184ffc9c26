"""Adds a caption and keywords to the XMP at the beginning of a JPEG file that a worker has written.

Invariant: a file grows by `growth`, whether or not it has XMP already. So the length of a download is known
before any file is opened.
"""

import re
import struct
from collections.abc import Iterator, Sequence
from typing import Final
from xml.sax.saxutils import escape

from node.images import exif
from node.images.jpeg import XMP
from node.images.private_jpeg import ENTRIES, MPF, SEGMENT_BYTES_MAX, START
from node.images.xmp import DC, RDF

HEAD_BYTES: Final = 32 << 10  # Workers write XMP and the index of gain maps before profile and pixels.
APP0, APP1, APP2 = 0xE0, 0xE1, 0xE2
_BEGIN: Final = f'<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:RDF xmlns:rdf="{RDF}">'.encode()
_END: Final = b"</rdf:RDF></x:xmpmeta>"
_NOT_XML: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


def description(caption: str, keywords: Sequence[str]) -> bytes:
    """Return the element with these texts; empty if there are none."""

    def listed(name: str, kind: str, texts: Sequence[str], language: str = "") -> str:
        items = "".join(f"<rdf:li{language}>{escape(_NOT_XML.sub('', text))}</rdf:li>" for text in texts)
        return f"<dc:{name}><rdf:{kind}>{items}</rdf:{kind}></dc:{name}>" if any(texts) else ""

    inner = listed("description", "Alt", [caption], ' xml:lang="x-default"') + listed(
        "subject", "Bag", keywords
    )
    return (
        f'<rdf:Description rdf:about="" xmlns:dc="{DC}">{inner}</rdf:Description>'.encode() if inner else b""
    )


def growth(element: bytes) -> int:
    return len(_packet(element))


def with_description(head: bytes, element: bytes) -> bytes:
    """Return the first bytes of a file with a `description`."""
    segments, added = list(_segments(head)), growth(element)
    for marker, start, end in segments:
        if marker == APP2 and head.startswith(MPF, start + 4):
            head = _with_larger_picture(head, start + 4 + len(MPF), end, added)
    place = len(START)
    for marker, start, end in segments:
        body = head[start + 4 : end]
        if (
            marker == APP1
            and body.startswith(XMP)
            and _END in body
            and len(body) + added <= SEGMENT_BYTES_MAX
        ):
            return head[:start] + _segment(body.replace(_END, element.ljust(added) + _END, 1)) + head[end:]
        if start == place and (marker == APP0 or body.startswith(exif.PREFIX)):  # These must come first.
            place = end
    return head[:place] + _packet(element) + head[place:]


def _segments(head: bytes) -> Iterator[tuple[int, int, int]]:
    """Yield marker, start and end of the complete segments before the first table."""
    at = len(START)
    while at + 4 <= len(head) and head[at] == 0xFF and head[at + 1] >= APP0:
        end = at + 2 + int.from_bytes(head[at + 2 : at + 4], "big")
        if not at + 4 <= end <= len(head):
            return
        yield head[at + 1], at, end
        at = end


def _with_larger_picture(head: bytes, start: int, end: int, added: int) -> bytes:
    """Correct the size of the first picture in an index. Its offsets stay valid: they count from the index,
    which follows the XMP."""
    index = head[start:end]
    entries = exif.directory(index, ">", int.from_bytes(index[4:8], "big")).get(ENTRIES)
    if entries is None:
        return head
    at = start + index.index(entries.data) + 4
    return head[:at] + struct.pack(">I", int.from_bytes(head[at : at + 4], "big") + added) + head[at + 4 :]


def _packet(element: bytes) -> bytes:
    wrapper = '<?xpacket begin="\ufeff" id="W5M0MpCehiHzreSzNTczkc9d"?>'.encode()
    return _segment(XMP + wrapper + _BEGIN + element + _END + b'<?xpacket end="w"?>')


def _segment(body: bytes) -> bytes:
    return struct.pack(">BBH", 0xFF, APP1, len(body) + 2) + body
