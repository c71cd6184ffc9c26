"""Reads what a photographer wrote about a photo, from XMP, IPTC and EXIF in this order, and writes its
credits. Runs without a codec."""

import re
from collections.abc import Iterable, Iterator
from typing import Final
from xml.sax.saxutils import escape

from node.images import exif
from node.images.metadata.blocks import Metadata, iim_sets, standard_metadata
from node.images.metadata.fillers import is_filler
from node.images.probe import MediaType
from node.images.xmp import DC, EXIF, PHOTOSHOP, TIFF
from node.runtime.text_input import cleaned, marked_encoding
from node.social.records import PhotoDescription

IPTC_CORE: Final = "http://iptc.org/std/Iptc4xmpCore/1.0/xmlns/"
ACDSEE: Final = "http://ns.acdsee.com/iptc/1.0/"
XMP_NAMES: Final = {
    f"{{{DC}}}title": "title",
    f"{{{DC}}}description": "caption",
    f"{{{DC}}}subject": "keywords",
    f"{{{DC}}}creator": "creator",
    f"{{{DC}}}rights": "copyright",
    f"{{{IPTC_CORE}}}AltTextAccessibility": "alt",
}
LESSER_XMP_NAMES: Final = {
    f"{{{PHOTOSHOP}}}Headline": "title",
    f"{{{TIFF}}}ImageDescription": "caption",
    f"{{{EXIF}}}UserComment": "caption",
    f"{{{ACDSEE}}}caption": "caption",
    f"{{{ACDSEE}}}notes": "caption",
}
IIM_NAMES: Final = {5: "title", 120: "caption", 25: "keywords", 80: "creator", 116: "copyright"}  # record 2
IIM_HEADLINE: Final = 105
EXIF_NAMES: Final = {0x010E: "caption", 0xA436: "title", 0x013B: "creator", 0x8298: "copyright"}
WINDOWS_NAMES: Final = {0x9C9B: "title", 0x9C9C: "caption", 0x9C9F: "caption", 0x9C9E: "keywords"}
USER_COMMENT: Final = 0x9286
DEVICE_TAGS: Final = (exif.MAKE, exif.MODEL, 0x0131)  # the last names the software
PNG_NAMES: Final = {
    b"title": "title",
    b"description": "caption",
    b"caption": "caption",
    b"comment": "caption",
}
SAMPLE_BYTES: Final = 200  # of a comment, to tell its byte order
USUAL_SHARE_MIN: Final = 0.8  # of its characters, before another order than the file's is believed
VALUES_MAX: Final = 1000  # of a field
LENGTHS_MAX: Final = {"title": 200, "caption": 2200, "alt": 1000, "creator": 200, "copyright": 200}
KEYWORDS_MAX: Final = 30
KEYWORD_MAX: Final = 64  # characters
LEGACY_ENCODINGS: Final = (
    *(f"cp{page}" for page in (874, 932, 936, 949, 950, *range(1250, 1259))),
    "mac_roman",
)
_LOSABLE: Final = re.compile(r"[^!-~]|\?")
_BINARY: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ufffd]")

Fields = Iterator[tuple[str, list[str]]]  # by the names of PhotoDescription, the preferred first


def read_description(metadata: Metadata) -> PhotoDescription:
    """Return the first text of each kind that a person wrote."""
    device = [
        exif.text_of(tags.exif.image.get(tag))[:KEYWORD_MAX] for tags in metadata.tags for tag in DEVICE_TAGS
    ]
    texts: dict[str, str] = {}
    keywords: tuple[str, ...] = ()
    for name, values in _fields(metadata):
        if name == "keywords":
            words = dict.fromkeys(cleaned(word, KEYWORD_MAX) for word in values[:VALUES_MAX])
            keywords = keywords or tuple(filter(None, words))[:KEYWORDS_MAX]
        elif values:
            text = cleaned(
                ", ".join(values) if name == "creator" else values[0], LENGTHS_MAX[name], lines=True
            )
            earlier = texts.get(name)
            if name not in ("title", "caption"):
                texts[name] = earlier or text
            elif (not earlier or _is_copy(earlier, text)) and not is_filler(text, device):
                texts[name] = text
    return PhotoDescription(keywords=keywords, **texts)


def _is_copy(text: str, intact: str) -> bool:
    """Return whether `text` is `intact`, or what an older character set has left of it."""
    if text.count("?") > intact.count("?") and not intact.isascii() and set(text) <= {"?", *intact}:
        return _LOSABLE.sub("", text) == _LOSABLE.sub("", intact)
    copies = (exif.decoded(intact.encode(name, "replace")) for name in LEGACY_ENCODINGS)
    return text == intact or text in copies


def _fields(metadata: Metadata) -> Fields:
    iim = _iim_sets(metadata.iim)
    yield from ((name, metadata.properties.get(key, [])) for key, name in XMP_NAMES.items())
    yield from ((name, iim.get(number, [])) for number, name in IIM_NAMES.items())
    for tags in metadata.tags:
        yield from _of_exif(tags.exif)
    yield from ((name, metadata.properties.get(key, [])) for key, name in LESSER_XMP_NAMES.items())
    yield "title", iim.get(IIM_HEADLINE, [])
    yield from ((name, [metadata.png_texts.get(key, "")]) for key, name in PNG_NAMES.items())
    yield from (("caption", [_comment(bytes(8) + comment, ">")]) for comment in metadata.jpeg_comments)


def _of_exif(tags: exif.Exif) -> Fields:
    entries = tags.photo | tags.image
    windows = [
        (name, entries[tag].data.decode("utf-16-le", "ignore").partition("\0")[0])
        for tag, name in WINDOWS_NAMES.items()
        if tag in entries
    ]
    for tag, name in EXIF_NAMES.items():
        text = exif.text_of(entries.get(tag))
        # Windows copies the title into the caption.
        if name != "caption" or not _is_copy(text, dict(windows).get("title", "")[: LENGTHS_MAX[name]]):
            yield name, [text]
    if comment := entries.get(USER_COMMENT):
        yield "caption", [_comment(comment.data, tags.order)]
    yield from ((name, text.split(";") if name == "keywords" else [text]) for name, text in windows)


def _comment(stored: bytes, order: str) -> str:
    """Decode a text whose first 8 bytes should name its encoding; empty if it is a camera's binary data."""
    code, content = stored[:8].rstrip(b"\0 ").upper(), stored[8 : 8 * LENGTHS_MAX["caption"]]
    if code == b"UNICODE":
        text = content.decode(marked_encoding(content) or _unicode_encoding(content, order), "ignore")
    elif code == b"JIS":
        content = content.rstrip(b"\0 ")
        if content.isascii():
            text = (content if b"\x1b" in content else b"\x1b$B" + content).decode("iso2022_jp", "replace")
        else:
            text = content.decode(
                "cp932" if any(0x80 < byte < 0xA0 for byte in content) else "euc_jp", "replace"
            )
    else:
        text = exif.decoded(content if code in (b"ASCII", b"") else stored)
        if code != b"ASCII" and b"\0" in stored.strip(b"\0 "):
            return ""
    text = text.partition("\0")[0]
    return "" if _BINARY.search(text) else text


def _unicode_encoding(content: bytes, order: str) -> str:
    """Return the encoding of a comment. Programs ignore the file's byte order, and EXIF 3.0 has UTF-8."""
    narrow = content.rstrip(b"\0")
    if b" " in narrow and not _BINARY.search(narrow.decode(errors="replace")):
        return "utf-8"

    def usual_share(encoding: str) -> float:
        text = content[:SAMPLE_BYTES].decode(encoding, "replace").partition("\0")[0]
        return sum(_is_usual(sign) + sign.isascii() for sign in text) / (len(text) or 1)

    own, other = ("utf-16-le", "utf-16-be") if order == "<" else ("utf-16-be", "utf-16-le")
    return other if usual_share(other) > max(usual_share(own), USUAL_SHARE_MIN) else own


def _is_usual(sign: str) -> bool:
    """Return False for the rare characters that swapped bytes mostly give: older character sets lack them."""
    if sign < "\u1100" or sign in "\u200d\ufe0f" or sign >= "\U0001f000":
        return True
    return any(len(sign.encode(name, "ignore")) == 2 for name in ("gb2312", "shift_jis", "euc_kr"))


def _iim_sets(block: bytes) -> dict[int, list[str]]:
    sets = iim_sets(block).items()
    return {number: list(map(exif.decoded, values)) for (record, number), values in sets if record == 2}


def credit_properties(data: bytes, kind: MediaType) -> str:
    """Return creator and copyright as properties for `xmp.write`; empty if both are unknown.

    Credits are read again whenever files are made, so a wider search would add names to published photos."""
    description = read_description(standard_metadata(data, kind))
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
