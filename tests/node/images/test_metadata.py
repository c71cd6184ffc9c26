"""Lenses and captions are found wherever cameras and programs put them."""

import random
import struct
import tracemalloc
import zlib

import cramjam
import pytest
from PIL import PngImagePlugin

from node.images import exif, probe, xmp
from node.images.descriptions import ACDSEE, credit_properties
from node.images.metadata.blocks import JPEG_EXTENDED_XMP, Metadata
from node.images.photo_facts import AUX, EXIF_EX, MICROSOFT, read_photo
from node.runtime.text_input import cleaned, cleaned_name
from node.social.records import ExactTime, PhotoFacts
from tests.node.images.sample_images import encode
from tests.node.images.test_more_formats import halves, raw_file, saved
from tests.node.images.test_photo_facts import tags

FAMILY = "👨\u200d👩\u200d👧"
WALES = "🏴\U000e0067\U000e0062\U000e0077\U000e006c\U000e0073\U000e007f"
CAPTION, LENS = f"Grün {FAMILY}", "70-200mm f/2.8"


def packet(attributes=f'aux:Lens="{LENS}" exif:FocalLength="135/1"', caption=CAPTION, inner=""):
    return (
        f'<rdf:RDF xmlns:rdf="{xmp.RDF}"><rdf:Description xmlns:aux="{AUX}" xmlns:ex="{EXIF_EX}" '
        f'xmlns:ms="{MICROSOFT[0]}" xmlns:exif="http://ns.adobe.com/exif/1.0/" '
        f'xmlns:dc="http://purl.org/dc/elements/1.1/" {attributes}><dc:description><rdf:Alt>'
        f"<rdf:li>{caption}</rdf:li></rdf:Alt></dc:description>{inner}</rdf:Description></rdf:RDF>"
    ).encode()


def jpeg(**options):
    return saved(halves(), "JPEG", **options)


def png(name, text, method="add_text"):
    texts = PngImagePlugin.PngInfo()
    getattr(texts, method)(name, text, zip=True)
    return saved(halves(), "PNG", pnginfo=texts)


def jxl(name, content):
    boxes = {
        b"JXL ": b"\r\n\x87\n", b"ftyp": b"jxl \0\0\0\0jxl ",
        b"brob": name + bytes(cramjam.brotli.compress(content, level=1)),
    }  # fmt: skip
    return b"".join(struct.pack(">I4s", 8 + len(body), kind) + body for kind, body in boxes.items())


def extended(content):
    head = JPEG_EXTENDED_XMP + b"A" * 32 + struct.pack(">I", len(content))
    parts = [head + struct.pack(">I", at) + content[at : at + 99] for at in range(0, len(content), 99)]
    return jpeg(extra=b"".join(struct.pack(">HH", 0xFFE1, len(part) + 2) + part for part in reversed(parts)))


def read(data):
    return read_photo(data, probe.sniff(data))


XMP = packet()
IN_FIRST_DIRECTORY = {0x010E: CAPTION.encode(), 0xA434: LENS, 0x920A: 135.0}
EXIF = tags(**{f"x{tag:X}": value for tag, value in IN_FIRST_DIRECTORY.items()})
FILES = {
    "bare": lambda: jpeg(xmp=XMP),
    "xapmeta": lambda: jpeg(xmp=b'<x:xapmeta xmlns:x="adobe:ns:meta/">' + XMP + b"</x:xapmeta>\0junk"),
    "utf-16": lambda: jpeg(xmp=XMP.decode().encode("utf-16-be")),
    "utf-32": lambda: jpeg(xmp=XMP.decode().encode("utf-32")),
    "extended": lambda: extended(XMP),
    "iTXt": lambda: png("XML:com.adobe.xmp", XMP.decode(), "add_itxt"),
    "zTXt": lambda: png("XML:com.adobe.xmp", XMP),
    "profile": lambda: png("Raw profile type xmp", f"\nxmp\n {len(XMP)}\n{XMP.hex()}\n"),
    "APP1 profile": lambda: png("Raw profile type APP1", f"\ngeneric profile\n {len(EXIF)}\n{EXIF.hex()}\n"),
    "brotli XMP": lambda: jxl(b"xml ", XMP),
    "brotli EXIF": lambda: jxl(b"Exif", b"\0\0\0\6" + EXIF),
    "deflated item": lambda: encode(halves(), "avif", xmp=zlib.compress(XMP)),
    "heic": lambda: encode(halves(), "heic", xmp=XMP),
    "webp": lambda: saved(halves(), "WEBP", xmp=XMP),
    "gif": lambda: saved(halves(), "GIF") + XMP,
    "tiff": lambda: saved(halves(), "TIFF", tiffinfo={exif.XMP: XMP}),
    "first directory": lambda: saved(halves(), "TIFF", tiffinfo=IN_FIRST_DIRECTORY),
    "BigTIFF": lambda: saved(halves(), "TIFF", tiffinfo=IN_FIRST_DIRECTORY, big_tiff=True),
    "preview": lambda: raw_file(probe.RW2) + saved(halves(900, 600), "JPEG", exif=EXIF),
}


@pytest.mark.parametrize("name", FILES)
def test_caption_and_lens_are_found_and_damage_is_harmless(name):
    data, rng = FILES[name](), random.Random(1)
    description, facts, standard, _ = read(data)
    assert (description.caption, facts.lens, facts.focal_length, standard.lens) == (CAPTION, LENS, "135", "")
    for _ in range(30):
        damaged = bytearray(data)
        for _ in range(5):
            damaged[rng.randrange(min(len(data), 700))] = rng.choice((0, 255, rng.randrange(256)))
        read_photo(bytes(damaged), probe.sniff(data))


@pytest.mark.slow
def test_decompression_is_bounded():
    huge = XMP + b" " * (32 << 20)
    for data in (jxl(b"xml ", huge), png("XML:com.adobe.xmp", huge)):
        tracemalloc.start()
        try:
            assert read(data)[0].caption == CAPTION
            assert tracemalloc.get_traced_memory()[1] < 24 << 20
        finally:
            tracemalloc.stop()


@pytest.mark.parametrize(("attributes", "facts"), [
    ('ex:LensModel="35mm Art" ex:LensMake="Sigma"', PhotoFacts(lens="Sigma 35mm Art")),
    ('ex:LensModel="Unknown" aux:Lens="0.0 mm f/0.0" ms:LensModel="Helios"', PhotoFacts(lens="Helios")),
    ('ms:LensModel="Helios 44"', PhotoFacts(lens="Helios 44")),
    ('aux:LensInfo="18/1 55/1 35/10 56/10"', PhotoFacts(lens="18–55 mm f/3.5–5.6")),
    ('aux:Lens="0.0 mm f/0.0" exif:FocalLength="1/0" aux:LensSerialNumber="123"', PhotoFacts()),
    ('exif:FNumber="95/100" exif:ExposureTime="1/60"', PhotoFacts(aperture="0.95", shutter_speed="1/60")),
    ('exif:ISOSpeedRatings="200"', PhotoFacts(iso=200)),
    ('exif:DateTimeOriginal="2024-05-17T18:30:05+09:00"', PhotoFacts(taken="2024-05-17T18:30:05")),
])  # fmt: skip
def test_facts_in_xmp(attributes, facts):
    ingredient = '<aux:Part><rdf:Description aux:Lens="Another"/></aux:Part>'
    assert read(jpeg(xmp=packet(attributes, inner=ingredient)))[1] == facts


def directory(at, entries):
    """Return a directory for an offset, with values of more than 4 bytes: {tag: (type, bytes)}."""
    head, values = struct.pack("<H", len(entries)), b""
    for tag, (kind, value) in entries.items():
        place = at + 6 + 12 * len(entries) + len(values)
        head += struct.pack("<HHII", tag, kind, len(value) // exif.TYPE_BYTES[kind], place)
        values += value
    return head + bytes(4) + values


NAME, RANGE = (2, LENS.encode()), [struct.pack("<II", number, 1) for number in (70, 200, 4, 4)]
ZOOM = "70–200 mm f/4"


@pytest.mark.parametrize(("make", "note", "lens"), [
    ("Canon", lambda at: directory(at, {0x95: NAME}), LENS),
    ("Canon", lambda at: directory(at, {0x95: (2, b"Ada 0123456")}), ""),
    ("Canon", lambda at: directory(900, {0x95: NAME}) + b"II*\0" + struct.pack("<I", 900), LENS),
    ("Canon", lambda at: directory(at, {1: (3, struct.pack("<H44x3H", 52, 55, 18, 1))}), "18–55 mm"),
    ("", lambda at: b"Nikon\0\2\0\0\0II*\0\x08\0\0\0" + directory(8, {0x84: (5, b"".join(RANGE))}), ZOOM),
    ("", lambda at: b"Panasonic\0\0\0" + directory(at + 12, {0x51: NAME}), LENS),
    ("", lambda at: b"LEICA\0\5\0" + directory(8, {0x303: NAME}), LENS),
    ("", lambda at: b"OLYMPUS\0II\3\0" + directory(12, {0x2010: (7, directory(30, {0x203: NAME}))}), LENS),
    ("", lambda at: b"FUJIFILM\x0c\0\0\0" + directory(12, {5124 + n: (5, RANGE[n]) for n in range(4)}), ZOOM),
    ("SONY", lambda at: directory(at, {0xB02A: (1, bytes.fromhex("0000700200400000"))}), ZOOM),
])  # fmt: skip
def test_lenses_in_maker_notes(make, note, lens):
    at = exif.read(tags(x010F=make, x927C=note(0))).photo[exif.MAKER_NOTE].at
    assert read(jpeg(exif=tags(x010F=make, x927C=note(at))))[1].lens == lens


def test_the_lens_of_a_dng_file():
    data = exif.write(exif.Exif("<", {0xC630: exif.Entry(5, 4, b"".join(RANGE))}))
    assert read(data)[1].lens == ZOOM


@pytest.mark.parametrize(("code", "encoding", "text"), [
    *(
        (b"UNICODE\0", encoding, text)
        for encoding in ("utf-16", "utf-16-le", "utf-16-be")
        for text in (CAPTION, "Herons", "Цапли", "夜明けの鷺", "清晨的苍鹭", "새벽의 왜가리", FAMILY)
    ),
    (b"UNICODE\0", "utf-8", CAPTION), (b"ASCII\0\0\0", "cp1252", "Grün"), (bytes(8), "utf-8", CAPTION),
    (b"", "utf-8", CAPTION),
    *((b"JIS\0\0\0\0\0", encoding, "夜明けの鷺") for encoding in ("iso2022_jp", "cp932", "euc_jp")),
])  # fmt: skip
def test_a_comment_in_any_encoding_comes_before_a_filler(code, encoding, text):
    data = jpeg(exif=tags(x010E="SONY DSC", x9286=code + text.encode(encoding)))
    assert read(data)[0].caption == text


def test_texts_of_windows_and_of_png():
    texts = {"x9C9B": "Dawn", "x9C9C": CAPTION, "x9C9E": "a;b c"}
    written = {tag: f"{text}\0".encode("utf-16-le") for tag, text in texts.items()}
    description = read(jpeg(exif=tags(x010E="Dawn", **written)))[0]
    assert (description.title, description.caption, description.keywords) == ("Dawn", CAPTION, ("a", "b c"))
    assert read(png("Title", "Grün"))[0].title == "Grün"
    assert read(png("Description", CAPTION))[0].caption == CAPTION


@pytest.mark.parametrize("text", [
    "SONY DSC", "OLYMPUS DIGITAL CAMERA   ", "KONICA MINOLTA DIGITAL CAMERA", "SAMSUNG CAMERA PICTURES",
    "dav", "DCF 1.0", "Maker:S,Date:2017-9-2,Ver:6,Lens:Kan03,Act:Lar02,E-Y", "xr:d:DAFabc:2,j:4455,t:2301",
    "Optimized by JPEGmini 3.1", "Hisilicon Balong", "P1010001", "Untitled-1", "0.9.142", "Lavc58",
    "Intel(R) JPEG Library, version 1,5", "CREATOR: gd-jpeg v1.0", "File written by Adobe Photoshop¨ 5.0",
    "default", "DCIM\\100GOPRO", "Exif_JPEG_420", "Created with GIMP", "Processed with VSCO with a6 preset",
    "Screenshot", "filter: 0; jpegRotation: 90; ", '{"lat": 54.3}', "GC-X1E Image", "oplus_32", "\u200b",
])  # fmt: skip
def test_fillers_are_not_offered(text):
    data = jpeg(exif=tags(x0110="GC-X1E", x010E=text.encode()), xmp=packet(caption=text), comment=text)
    assert read(data)[0].caption == ""


@pytest.mark.parametrize("text", [
    "My first digital camera", "Olympus", "Apple", "Made with love", "1998", "🌅", "Sony DSC on a shelf",
    "Scanned with VueScan. Grandma in Kiel, 1954", "Edited with Snapseed - sunset in Rome", "1.7.1998",
    "Film=HP5, Dev=Rodinal, Time=11min", "Polaroid pictures",
    "Day 3: rain; later sun", "می\u200cخواهم", "One\n\nTwo",
])  # fmt: skip
def test_what_people_write_is_offered(text):
    assert read(jpeg(exif=tags(x010F="Apple", x010E=text.encode())))[0].caption == text


@pytest.mark.parametrize("sign", [FAMILY, WALES, "🇩🇪", "👍🏽", "1\ufe0f\u20e3", "e\u0301", "\U0001fae9"])
def test_cleaning_keeps_signs_whole(sign):
    assert cleaned(f"\u202e{sign}\0\U000e0041", 99) == sign
    for length in range(len(sign), 3 * len(sign)):
        assert cleaned(sign * 3, length) == sign * (length // len(sign))


def test_names_keep_only_invisible_characters_that_join():
    for sign in "\u200b\u200c\u200d\u200f\u2060\xad\U0001d173\U000e0067":
        assert cleaned_name(f"{sign} Helio{sign}graph 🌅{sign}", 99) == "Heliograph 🌅"
    for name in (FAMILY, WALES, "🏳\ufe0f\u200d🌈", "می\u200cخواهم"):
        assert cleaned_name(name, 99) == name


def test_credits_come_only_from_the_standard_places():
    bare = packet('dc:creator="Ada"')
    whole = b'<x:xmpmeta xmlns:x="adobe:ns:meta/">' + bare + b"</x:xmpmeta>"
    for data in (jpeg(xmp=whole), jpeg(exif=tags(x013B="Ada")), jpeg(extra=iptc(80, b"Ada"))):
        assert "Ada" in credit_properties(data, probe.JPEG)
    for data in (jpeg(xmp=bare), png("XML:com.adobe.xmp", bare), png("Comment", whole)):
        assert credit_properties(data, probe.sniff(data)) == ""


@pytest.mark.parametrize(("padding", "is_kept"), [(0, True), (8 << 20, False)])
def test_credits_come_from_compressed_xmp_up_to_a_limit(padding, is_kept):
    inner = packet('dc:creator="Ada"') + b" " * padding
    whole = b'<x:xmpmeta xmlns:x="adobe:ns:meta/">' + inner + b"</x:xmpmeta>"
    name = "XML:com.adobe.xmp"
    for data in (png(name, whole), png(name, whole, "add_itxt"), jxl(b"xml ", whole)):
        assert ("Ada" in credit_properties(data, probe.sniff(data))) == is_kept


@pytest.mark.parametrize(("part", "count", "is_read"), [
    ("<a/>", 60_000, False), (" ", 1_500_000, False), (f'<a xmlns="{"u" * 200}"/>', 1, False),
    ("<rdf:li>d 0.512345 0.412345</rdf:li>", 29_000, True),
], ids=["elements", "bytes", "namespace", "masks"])  # fmt: skip
def test_the_packets_of_a_file_share_a_budget(part, count, is_read):
    metadata = Metadata()
    for name in ("first", "second", "third"):
        metadata.add_xmp(packet(inner=f"<b>{part * count}</b><{name}>text</{name}>"))
    assert [CAPTION] in metadata.properties.values()
    assert ("third" in metadata.properties) == is_read


def iim(values, record=2):
    return b"".join(struct.pack(">BBBH", 28, record, key, len(text)) + text for key, text in values.items())


def iptc_sets(values, envelope=b""):
    """Return a segment of JPEG with the values of record 2."""
    block = envelope + iim(values)
    resource = b"Photoshop 3.0\x008BIM\4\4\0\0" + struct.pack(">I", len(block)) + block
    return struct.pack(">HH", 0xFFED, len(resource) + 2) + resource


def iptc(number, text):
    return iptc_sets({number: text})


@pytest.mark.parametrize(("options", "caption"), [
    ({"comment": CAPTION}, CAPTION), ({"comment": "Other", "xmp": XMP}, CAPTION), ({"comment": b"a\0\1"}, ""),
    ({"extra": iptc(120, b"Gr\xfcn ???"), "exif": EXIF}, CAPTION),
    ({"extra": iptc(120, b"Blau?"), "exif": EXIF}, "Blau?"),
    ({"extra": iptc(120, "Цапли".encode("cp1251")), "exif": tags(x010E="Цапли".encode())}, "Цапли"),
    ({"exif": tags(x010E="Tokyo ??", x9C9B="Tokyo 東京".encode("utf-16-le"))}, ""),
    ({"xmp": packet(caption="&#55357;&#56832; &#xD83D;&#xDE00; &#55357;a")}, "😀 😀 a"),
    *(({"xmp": packet(f'xmlns:a="{ACDSEE}" a:{name}="Hi"', "")}, "Hi") for name in ("caption", "notes")),
])  # fmt: skip
def test_the_intact_caption_is_offered(options, caption):
    assert read(jpeg(**options))[0].caption == caption


def test_real_values_in_xmp_come_before_substitutes_in_exif():
    real = packet('exif:FocalLength="50" exif:DateTimeOriginal="1975-06-01"')
    data = jpeg(exif=tags(xA405=75, x9004="2024:01:01 10:00:00"), xmp=real)
    assert read(data)[1] == PhotoFacts(focal_length="50", taken="1975-06-01")


@pytest.mark.parametrize(
    ("rest", "exact"),
    [(".25-03:30", ExactTime(-210, 250_000)), ("Z", ExactTime(0)), ("", None), ("+99:00", None)],
)
def test_xmp_has_the_zone_and_the_fraction_in_its_time(rest, exact):
    details = read(jpeg(xmp=packet(f'exif:DateTimeOriginal="2024-05-17T18:30:05{rest}"')))
    assert (details.facts.taken, details.exact_time) == ("2024-05-17T18:30:05", exact)
