"""Reads what a photographer wrote about a photo, from XMP, IPTC and EXIF in this order, and writes its
credits. Runs without a codec."""

import re
from collections.abc import Callable, Collection, Iterator
from typing import Final
from xml.sax.saxutils import escape

from node.images import exif
from node.images.metadata.blocks import Metadata, iim_sets, standard_metadata
from node.images.metadata.fillers import is_filler, is_reference
from node.images.metadata.older_texts import declared_encoding, decoder
from node.images.probe import MediaType
from node.images.xmp import DC, EXIF, PHOTOSHOP, TIFF
from node.runtime.text_input import cleaned, marked_encoding
from node.social.records import KEYWORD_MAX, PhotoDescription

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
    f"{{{TIFF}}}ImageDescription": "caption",
    f"{{{EXIF}}}UserComment": "caption",
    f"{{{ACDSEE}}}caption": "caption",
    f"{{{ACDSEE}}}notes": "caption",
}
IIM_NAMES: Final = {5: "title", 120: "caption", 25: "keywords", 80: "creator", 116: "copyright"}  # record 2
IIM_HEADLINE, IIM_CREDIT_LINE = 105, 110
IIM_CHARACTER_SET: Final = (1, 90)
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
LEGACY_ENCODINGS: Final = (
    *(f"cp{page}" for page in (874, 932, 936, 949, 950, *range(1250, 1259))),
    "mac_roman",
)
_LOSABLE: Final = re.compile(r"[^!-~]|\?")
_BINARY: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ufffd]")

Fields = Iterator[tuple[str, list[str]]]  # by the names of PhotoDescription, the preferred first


def read_description(metadata: Metadata) -> PhotoDescription:
    """Return the first text of each kind that a person wrote."""
    return _read(metadata)[0]


def _read(metadata: Metadata) -> tuple[PhotoDescription, str]:
    """Return the description and the credit line."""
    known = _unicode_texts(metadata)
    iim = _iim_texts(metadata.iim, known)
    device = [
        exif.text_of(tags.exif.image.get(tag))[:KEYWORD_MAX] for tags in metadata.tags for tag in DEVICE_TAGS
    ]
    texts: dict[str, str] = {}
    keywords: tuple[str, ...] = ()
    for name, values in _fields(metadata, iim, known):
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

    def lines(name: str, number: int) -> Iterator[str]:
        values = (*metadata.properties.get(f"{{{PHOTOSHOP}}}{name}", [])[:1], *iim.get(number, [])[:1])
        return filter(None, (cleaned(value, LENGTHS_MAX["title"]) for value in values))

    headline = next((line for line in lines("Headline", IIM_HEADLINE) if not is_filler(line, device)), "")
    title = texts.get("title", "")
    if not title or is_reference(title, has_headline=bool(headline)):
        texts["title"] = headline
    return PhotoDescription(keywords=keywords, **texts), next(lines("Credit", IIM_CREDIT_LINE), "")


def _unicode_texts(metadata: Metadata) -> set[str]:
    """Return the texts beyond ASCII whose encoding is certain."""
    texts = [text for key in XMP_NAMES for text in metadata.properties.get(key, [])[:KEYWORDS_MAX]]
    for tags in metadata.tags:
        texts += (exif.unicode_text(text) or "" for text in _exif_texts(tags.exif))
        texts += (text for _, text in _windows_texts(tags.exif))
    return {text for text in texts if not text.isascii()}


def _is_copy(text: str, intact: str) -> bool:
    """Return whether `text` is `intact`, or what an older character set has left of it."""
    if text.count("?") > intact.count("?") and not intact.isascii() and set(text) <= {"?", *intact}:
        return _LOSABLE.sub("", text) == _LOSABLE.sub("", intact)
    copies = (exif.decoded(intact.encode(name, "replace")) for name in LEGACY_ENCODINGS)
    return text == intact or text in copies


def _fields(metadata: Metadata, iim: dict[int, list[str]], known: Collection[str]) -> Fields:
    yield from ((name, metadata.properties.get(key, [])) for key, name in XMP_NAMES.items())
    yield from ((name, iim.get(number, [])) for number, name in IIM_NAMES.items())
    for tags in metadata.tags:
        yield from _of_exif(tags.exif, decoder(_exif_texts(tags.exif), known))
    yield from ((name, metadata.properties.get(key, [])) for key, name in LESSER_XMP_NAMES.items())
    yield from ((name, [metadata.png_texts.get(key, "")]) for key, name in PNG_NAMES.items())
    decoded = decoder(metadata.jpeg_comments, known)
    yield from (("caption", [_comment(bytes(8) + text, ">", decoded)]) for text in metadata.jpeg_comments)


def _exif_texts(tags: exif.Exif) -> list[bytes]:
    """Return the texts that declare no encoding, or ASCII."""
    entries = tags.photo | tags.image
    texts = [entries[tag].data for tag in EXIF_NAMES if tag in entries]
    if (comment := entries.get(USER_COMMENT)) and comment.data.startswith((b"ASCII", bytes(8))):
        texts.append(comment.data[8:])
    return texts


def _windows_texts(tags: exif.Exif) -> list[tuple[str, str]]:
    entries = tags.photo | tags.image
    return [
        (name, entries[tag].data.decode("utf-16-le", "ignore").partition("\0")[0])
        for tag, name in WINDOWS_NAMES.items()
        if tag in entries
    ]


def _of_exif(tags: exif.Exif, decoded: Callable[[bytes], str]) -> Fields:
    entries, windows = tags.photo | tags.image, _windows_texts(tags)
    for tag, name in EXIF_NAMES.items():
        entry = entries.get(tag)
        text = decoded(entry.data) if entry and entry.type in exif.TEXTS else ""
        # Windows copies the title into the caption.
        if name != "caption" or not _is_copy(text, dict(windows).get("title", "")[: LENGTHS_MAX[name]]):
            yield name, [text]
    if comment := entries.get(USER_COMMENT):
        yield "caption", [_comment(comment.data, tags.order, decoded)]
    yield from ((name, text.split(";") if name == "keywords" else [text]) for name, text in windows)


def _comment(stored: bytes, order: str, decoded: Callable[[bytes], str]) -> str:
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
        text = decoded(content if code in (b"ASCII", b"") else stored)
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


def _iim_texts(block: bytes, known: Collection[str]) -> dict[int, list[str]]:
    """Return the values of record 2. The names of places, too, show their encoding."""
    sets = iim_sets(block)
    values = {number: texts for (record, number), texts in sets.items() if record == 2 and 0 < number < 200}
    declared = declared_encoding(sets.get(IIM_CHARACTER_SET, [b""])[0])
    decoded = decoder((text for texts in values.values() for text in texts), known, declared)
    return {number: list(map(decoded, texts)) for number, texts in values.items()}


def credit_properties(data: bytes, kind: MediaType) -> str:
    """Return creator, copyright and credit line as properties for `xmp.write`; empty if all are unknown.

    Credits are read again whenever files are made, so a search in further places or fields would add
    names to published photos."""
    description, credit_line = _read(standard_metadata(data, kind))
    parts = (
        ("creator", "Seq", "", description.creator),
        ("rights", "Alt", ' xml:lang="x-default"', description.copyright),
    )
    properties = "".join(
        f'<dc:{name} xmlns:dc="{DC}"><rdf:{kind}><rdf:li{language}>{escape(text)}</rdf:li></rdf:{kind}>'
        f"</dc:{name}>"
        for name, kind, language, text in parts
        if text
    )
    if not credit_line:
        return properties
    credit = f'<photoshop:Credit xmlns:photoshop="{PHOTOSHOP}">{escape(credit_line)}</photoshop:Credit>'
    return properties + credit
