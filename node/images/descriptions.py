"""Reads what a photographer wrote about a photo, from XMP, IPTC and EXIF in this order, and writes its
credits. Runs without a codec.

All formats store XMP as plain text, so it is found without reading their structure.
"""

import struct
from collections.abc import Iterable
from typing import Final
from xml.sax.saxutils import escape

from node.images import exif, xmp
from node.social.records import PhotoDescription

DC: Final = "http://purl.org/dc/elements/1.1/"
IPTC_CORE: Final = "http://iptc.org/std/Iptc4xmpCore/1.0/xmlns/"
LANGUAGE: Final = "{http://www.w3.org/XML/1998/namespace}lang"
XMP_NAMES: Final = {
    f"{{{DC}}}title": "title",
    f"{{{DC}}}description": "caption",
    f"{{{DC}}}subject": "keywords",
    f"{{{DC}}}creator": "creator",
    f"{{{DC}}}rights": "copyright",
    f"{{{IPTC_CORE}}}AltTextAccessibility": "alt",
}
XMP_START, XMP_END = b"<x:xmpmeta", b"</x:xmpmeta>"
IIM_NAMES: Final = {5: "title", 120: "caption", 25: "keywords", 80: "creator", 116: "copyright"}  # record 2
IIM_RESOURCE: Final = b"8BIM\x04\x04"  # of Photoshop, in JPEG files
IIM_TAG: Final = 0x83BB  # in TIFF files
IIM_WITHIN_BYTES: Final = 1 << 20
IIM_SETS_MAX: Final = 1000
EXIF_NAMES: Final = {0x013B: "creator", 0x8298: "copyright"}
LENGTHS_MAX: Final = {"title": 200, "caption": 2200, "alt": 1000, "creator": 200, "copyright": 200}
KEYWORDS_MAX: Final = 30
KEYWORD_MAX: Final = 64  # characters

Fields = dict[str, list[str]]


def read_description(data: bytes, tags: bytes) -> PhotoDescription:
    """Return the texts of a file with this EXIF data. Never fails: what is unreadable is left out."""
    image = exif.read(tags).image
    fields = {name: [_decoded(image[tag].data)] for tag, name in EXIF_NAMES.items() if tag in image}
    for source in (_of_iim(image[IIM_TAG].data if IIM_TAG in image else _resource(data)), _of_xmp(data)):
        fields |= {name: values for name, values in source.items() if any(map(str.strip, values))}
    fields["creator"] = [", ".join(fields.get("creator", ()))]
    texts = {name: _clean(fields.get(name, [""])[0], most) for name, most in LENGTHS_MAX.items()}
    keywords = dict.fromkeys(_clean(word, KEYWORD_MAX) for word in fields.get("keywords", ()))
    return PhotoDescription(keywords=tuple(filter(None, keywords))[:KEYWORDS_MAX], **texts)


def _clean(text: str, most: int) -> str:
    lines = (" ".join(line.split()) for line in text[: 2 * most].splitlines())
    return "".join(sign for sign in "\n".join(lines) if sign.isprintable() or sign == "\n").strip()[:most]


def _decoded(text: bytes) -> str:
    text = text.partition(b"\0")[0]
    try:
        return text.decode()
    except UnicodeDecodeError:
        return text.decode("cp1252", "replace")


def _of_xmp(data: bytes) -> Fields:
    start = data.find(XMP_START)
    end = data.find(XMP_END, start, start + xmp.XMP_BYTES_MAX) if start >= 0 else -1
    fields: Fields = {}
    for described in xmp.descriptions(data[start : end + len(XMP_END)]) if end >= 0 else ():
        fields |= {XMP_NAMES[name]: [text] for name, text in described.attrib.items() if name in XMP_NAMES}
        for child in described:
            if child.tag in XMP_NAMES:
                items = sorted(child.iter(f"{{{xmp.RDF}}}li"), key=lambda li: li.get(LANGUAGE) != "x-default")
                fields.setdefault(XMP_NAMES[child.tag], [item.text or "" for item in items or [child]])
    return fields


def _resource(data: bytes) -> bytes:
    """Return the IPTC data among the resources of Photoshop."""
    at = data.find(IIM_RESOURCE, 0, IIM_WITHIN_BYTES)
    if at < 0:
        return b""
    at += len(IIM_RESOURCE)
    at += (int.from_bytes(data[at : at + 1], "big") + 2) & ~1  # its name
    return data[at + 4 : at + 4 + min(int.from_bytes(data[at : at + 4], "big"), IIM_WITHIN_BYTES)]


def _of_iim(block: bytes) -> Fields:
    fields: Fields = {}
    at = 0
    for _ in range(IIM_SETS_MAX):
        if at + 5 > len(block) or block[at] != 0x1C:
            break
        record, number, size = struct.unpack_from(">xBBH", block, at)
        if record == 2 and number in IIM_NAMES:
            fields.setdefault(IIM_NAMES[number], []).append(_decoded(block[at + 5 : at + 5 + size]))
        at += 5 + size
    return fields


def credit_properties(description: PhotoDescription) -> str:
    """Return creator and copyright as properties for `xmp.write`; empty if both are unknown."""
    parts: Iterable[tuple[str, str, str, str]] = (
        ("creator", "Seq", "", description.creator),
        ("rights", "Alt", ' xml:lang="x-default"', description.copyright),
    )
    return "".join(
        f'<dc:{name} xmlns:dc="{DC}"><rdf:{kind}><rdf:li{language}>{escape(text)}</rdf:li></rdf:{kind}>'
        f"</dc:{name}>"
        for name, kind, language, text in parts
        if text
    )
