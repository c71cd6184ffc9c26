"""Reads XMP, and writes nothing but what it says about HDR gain maps, 360° photos and a photo's credits.

XMP is RDF in XML, in which programs store anything: places, names, serial numbers, the history of edits. A
gain map needs a few numbers of it (Ultra HDR 1.1; Apple's HDRGainMap).
"""

import re
from collections.abc import Iterable
from contextlib import suppress
from itertools import islice
from typing import Final
from xml.etree import ElementTree

XMP_BYTES_MAX: Final = 1 << 20
RDF: Final = "http://www.w3.org/1999/02/22-rdf-syntax-ns#"
DC: Final = "http://purl.org/dc/elements/1.1/"
TIFF: Final = "http://ns.adobe.com/tiff/1.0/"
EXIF: Final = "http://ns.adobe.com/exif/1.0/"
PHOTOSHOP: Final = "http://ns.adobe.com/photoshop/1.0/"
GAIN_MAP: Final = "hdrgm"
APPLE_GAIN_MAP: Final = "HDRGainMap"
APPLE_PICTURE: Final = "apdi"
NAMESPACES: Final = {
    "http://ns.adobe.com/hdr-gain-map/1.0/": GAIN_MAP,
    "http://ns.apple.com/HDRGainMap/1.0/": APPLE_GAIN_MAP,
    "http://ns.apple.com/pixeldatainfo/1.0/": APPLE_PICTURE,
}
SPHERE: Final = "GPano"
PREFIXES: Final = {
    SPHERE: "http://ns.google.com/photos/1.0/panorama/",
    **{prefix: name for name, prefix in NAMESPACES.items()},
}
APPLE_GAIN_MAP_TYPE: Final = "urn:com:apple:photo:2020:aux:hdrgainmap"

_NAME: Final = re.compile(r"[A-Za-z]{1,40}")
_VALUE: Final = re.compile(r"[-+0-9.eE]{1,40}|True|False|urn:com:apple:photo:[0-9]{4}:aux:[a-z]{1,40}")
_ORIENTATION: Final = re.compile(rb"tiff:Orientation(?:=[\"']|>)([1-8])")
_CONTROL: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f]")
# The parser copies a namespace into every name that uses it. Real ones have up to about 80 bytes.
_LONG_NAMESPACE: Final = re.compile(rb"""\sxmlns[^\s=]*+\s*+=\s*+(?:"[^"]{129}|'[^']{129})""")
_NODE: Final = re.compile(rb"""<[^/]|=\s*+["']""")  # an element or an attribute
# XML forbids references to the halves of a UTF-16 pair, but programs write emoji so.
_SURROGATE: Final = re.compile(r"&#(?:(5[5-7][0-9]{3})|x(d[89a-f][0-9a-f]{2}));", re.IGNORECASE)
_LANGUAGE: Final = "{http://www.w3.org/XML/1998/namespace}lang"
_WIDE_ENCODINGS: Final = ("utf-32-le", "utf-32-be", "utf-16-le", "utf-16-be")

Texts = dict[str, list[str]]  # by "{namespace}name"; the default language comes first
Properties = dict[tuple[str, str], tuple[str, ...]]  # by prefix and name


def orientation(xmp: bytes) -> int:
    """Return the orientation as in EXIF, 0 if there is none."""
    match = _ORIENTATION.search(xmp[:XMP_BYTES_MAX])
    return int(match[1]) if match else 0


def descriptions(xmp: bytes) -> list[ElementTree.Element]:
    """Return the elements with properties. Never fails: unreadable XMP has none."""
    if len(xmp) > XMP_BYTES_MAX or _LONG_NAMESPACE.search(xmp):
        return []
    try:
        text = xmp.strip(b"\0 \r\n\t").decode()
        if "<!DOCTYPE" in text or "<!ENTITY" in text:
            return []
        tree = ElementTree.fromstring(text)
    except (UnicodeDecodeError, ElementTree.ParseError, ValueError):
        return []
    return list(tree.iter(f"{{{RDF}}}Description"))


def texts(xmp: bytes, nodes_max: int) -> tuple[Texts, int]:
    """Return the properties of the photo itself, without those of pictures that went into it, and how many
    elements and attributes were read. Never fails: XMP is read up to any damage or limit."""
    xmp = _LONG_NAMESPACE.split(_as_utf8(xmp), maxsplit=1)[0]
    starts = [node.start() for node in islice(_NODE.finditer(xmp), nodes_max + 1)]
    if len(starts) > nodes_max:
        xmp = xmp[: starts.pop()]
    return texts_of(next(_beginning(xmp).iter(f"{{{RDF}}}RDF"), ())), len(starts)


def texts_of(elements: Iterable[ElementTree.Element]) -> Texts:
    properties: Texts = {}
    for described in elements:
        properties |= {name: [text] for name, text in described.attrib.items()}
        for child in described:
            items = sorted(child.iterfind(f"*/{{{RDF}}}li"), key=lambda li: li.get(_LANGUAGE) != "x-default")
            values = [item.findtext(f".//{{{RDF}}}value") or item.text or "" for item in items or [child]]
            if values := [value for value in values if value.strip()]:
                properties.setdefault(child.tag, values)
    return properties


def _as_utf8(xmp: bytes) -> bytes:
    wide = (name for name in _WIDE_ENCODINGS if xmp.startswith(tuple(s.encode(name) for s in "\ufeff<\n ")))
    text = _CONTROL.sub("", xmp.decode(next(wide, "utf-8"), "replace"))
    text, halves = _SURROGATE.subn(lambda half: chr(int(half[1]) if half[1] else int(half[2], 16)), text)
    if halves:
        text = text.encode("utf-16", "surrogatepass").decode("utf-16", "ignore")
    return text.encode()


def _beginning(xmp: bytes) -> ElementTree.Element:
    """Return a tree with the elements before the first error."""
    builder = ElementTree.TreeBuilder()
    tree = builder.start("packet", {})
    if b"<!DOCTYPE" not in xmp and b"<!ENTITY" not in xmp:
        with suppress(ElementTree.ParseError, ValueError):
            ElementTree.XMLParser(target=builder, encoding="utf-8").feed(xmp[xmp.find(b"<") :])
    return tree


def gain_map_properties(xmp: bytes) -> Properties:
    """Return the numbers that describe a gain map."""
    properties: Properties = {}
    for described in descriptions(xmp):
        for name, value in described.attrib.items():
            _add(properties, name, (value,))
        for child in described:
            items = [item.text or "" for item in child.iter(f"{{{RDF}}}li")]
            _add(properties, child.tag, tuple(items or [child.text or ""]))
    return properties


def _add(properties: Properties, qualified: str, values: tuple[str, ...]) -> None:
    namespace, _, name = str(qualified).removeprefix("{").partition("}")
    values = tuple(value.strip() for value in values)
    if namespace in NAMESPACES and _NAME.fullmatch(name) and all(map(_VALUE.fullmatch, values)):
        properties[NAMESPACES[namespace], name] = values[:3]  # one, or one per colour


def is_gain_map(properties: Properties) -> bool:
    """Return whether these properties are those of the gain map itself."""
    return (
        any(prefix == APPLE_GAIN_MAP for prefix, _ in properties)
        or (GAIN_MAP, "GainMapMax") in properties
        or properties.get((APPLE_PICTURE, "AuxiliaryImageType")) == (APPLE_GAIN_MAP_TYPE,)
    )


def write(properties: Properties, gain_map_bytes: int = 0, credits: str = "") -> bytes:
    """XMP with these properties. `gain_map_bytes`: the size of the gain map that follows a JPEG picture,
    which then lists both. `credits`: further properties, as XML."""
    prefixes = dict.fromkeys(prefix for prefix, _ in properties)
    spaces = "".join(f' xmlns:{prefix}="{PREFIXES[prefix]}"' for prefix in prefixes)
    attributes = "".join(
        f' {prefix}:{name}="{values[0]}"' for (prefix, name), values in properties.items() if len(values) == 1
    )
    inner = "".join(
        f"<{prefix}:{name}><rdf:Seq>{''.join(f'<rdf:li>{value}</rdf:li>' for value in values)}</rdf:Seq>"
        f"</{prefix}:{name}>"
        for (prefix, name), values in properties.items()
        if len(values) > 1
    )
    if gain_map_bytes:
        spaces += (
            ' xmlns:Container="http://ns.google.com/photos/1.0/container/"'
            ' xmlns:Item="http://ns.google.com/photos/1.0/container/item/"'
        )
        items = (
            'Item:Semantic="Primary" Item:Mime="image/jpeg"',
            f'Item:Semantic="GainMap" Item:Mime="image/jpeg" Item:Length="{gain_map_bytes}"',
        )
        listed = "".join(
            f'<rdf:li rdf:parseType="Resource"><Container:Item {item}/></rdf:li>' for item in items
        )
        inner += f"<Container:Directory><rdf:Seq>{listed}</rdf:Seq></Container:Directory>"
    return (
        f'<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:RDF xmlns:rdf="{RDF}">'
        f"<rdf:Description{spaces}{attributes}>{inner}{credits}</rdf:Description></rdf:RDF></x:xmpmeta>"
    ).encode()
