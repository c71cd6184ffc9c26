"""Originals for others: the same pixels, and nothing about the place, the device and its owner."""

import json
import shutil
import struct
import subprocess
from io import BytesIO

import pillow_heif
import pytest
from PIL import Image, ImageCms, PngImagePlugin

from node.images.photo_facts import read_photo
from node.images.private_data import UnknownStructure, without_private_data
from node.images.private_profile import without_device
from node.images.probe import BY_MIME, JPEG, PNG, sniff
from tests.node.images.sample_images import FORMATS, animated, encode, photo, png_chunk

SECRET = "Geheim"
PROFILE = ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()
XMP = (
    '<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">'
    '<rdf:Description xmlns:dc="http://purl.org/dc/elements/1.1/" xmlns:exif="http://ns.adobe.com/exif/1.0/"'
    f' dc:creator="{SECRET}" exif:GPSLatitude="52,31.2N{SECRET}"/></rdf:RDF></x:xmpmeta>'
).encode()
GAIN_MAP_XMP = (
    '<x:xmpmeta xmlns:x="adobe:ns:meta/" x:xmptk="Adobe"><rdf:RDF'
    ' xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#"><rdf:Description rdf:about=""'
    ' xmlns:hdrgm="http://ns.adobe.com/hdr-gain-map/1.0/" xmlns:dc="http://purl.org/dc/elements/1.1/"'
    f' dc:creator="{SECRET}" hdrgm:Version="1.0" hdrgm:GainMapMax="2.5" hdrgm:HDRCapacityMax="2.5">'
    "<hdrgm:Gamma><rdf:Seq><rdf:li>1.0</rdf:li><rdf:li>0.9</rdf:li><rdf:li>0.8</rdf:li></rdf:Seq></hdrgm:Gamma>"
    "</rdf:Description></rdf:RDF></x:xmpmeta>"
).encode()
PRIMARY_XMP = (
    '<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">'
    '<rdf:Description xmlns:hdrgm="http://ns.adobe.com/hdr-gain-map/1.0/" hdrgm:Version="1.0"'
    f' xmlns:dc="http://purl.org/dc/elements/1.1/" dc:creator="{SECRET}"/></rdf:RDF></x:xmpmeta>'
).encode()
APPLE_XMP = (
    b'<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">'
    b'<rdf:Description rdf:about="" xmlns:apdi="http://ns.apple.com/pixeldatainfo/1.0/"'
    b' xmlns:HDRGainMap="http://ns.apple.com/HDRGainMap/1.0/">'
    b"<apdi:AuxiliaryImageType>urn:com:apple:photo:2020:aux:hdrgainmap</apdi:AuxiliaryImageType>"
    b"<HDRGainMap:HDRGainMapVersion>65536</HDRGainMap:HDRGainMapVersion></rdf:Description></rdf:RDF></x:xmpmeta>"
)
needs_exiftool = pytest.mark.skipif(shutil.which("exiftool") is None, reason="exiftool is not installed")
# Groups of exiftool for metadata, and what viewers need of them.
METADATA = {"EXIF", "XMP", "IPTC", "MakerNotes", "Photoshop", "APP1", "APP12", "APP13", "JUMBF"}
HARMLESS = {
    *("Orientation", "XResolution", "YResolution", "ResolutionUnit", "YCbCrPositioning", "ColorSpace"),
    *("ExifImageWidth", "ExifImageHeight", "InteropIndex", "ExifByteOrder"),
}
WRITTEN = ("Someone", "Berlin", "Canon", "Program", "Hello", SECRET, "2024:05:17", "52.5", "52 deg")


def tags():
    """EXIF data as cameras write it, with private data in every directory."""
    found = Image.Exif()
    found[0x010F], found[0x0110], found[0x0112] = f"{SECRET} AG", f"{SECRET} 5", 6
    found[0x0131], found[0x0132], found[0x013B] = f"{SECRET}soft", "2024:05:17 18:30:05", f"{SECRET} Autor"
    found[0x011A] = found[0x011B] = 300.0
    photo_tags = found.get_ifd(0x8769)
    photo_tags[0x9003], photo_tags[0xA431], photo_tags[0xA434] = (
        "2024:05:17 18:30:05",
        f"{SECRET}1",
        f"{SECRET}-Lens",
    )
    photo_tags[0x927C], photo_tags[0xA001] = f"{SECRET} maker note".encode() * 50, 0xFFFF
    found.get_ifd(0x8825)[1] = "N"
    found.get_ifd(0x8825)[2] = (52.0, 31.0, 12.0)
    return found


def with_private_data(name):
    picture = photo(203, 151)
    options = {"exif": tags().tobytes(), "icc_profile": PROFILE}
    if name == "gif":
        return encode(picture, name, comment=SECRET.encode())
    if name == "png":
        texts = PngImagePlugin.PngInfo()
        texts.add_text("Comment", SECRET)
        texts.add_itxt("XML:com.adobe.xmp", XMP.decode())
        return encode(picture, name, pnginfo=texts, **options)
    if name == "jpeg":
        options["comment"] = SECRET.encode()
    return encode(picture, name, xmp=XMP, **options)


def frames(data):
    with Image.open(BytesIO(data)) as picture:
        found = []
        for number in range(getattr(picture, "n_frames", 1)):
            picture.seek(number)
            found.append((picture.convert("RGBA").tobytes(), picture.info.get("duration")))
        return found, colours(picture.info.get("icc_profile")), picture.getexif().get(0x0112)


def colours(profile):
    """What a profile makes of some colours."""
    if profile is None:
        return None
    ramp = Image.merge("RGB", [Image.linear_gradient("L").rotate(90 * turns) for turns in range(3)])
    target = ImageCms.createProfile("LAB")
    return ImageCms.profileToProfile(
        ramp, ImageCms.ImageCmsProfile(BytesIO(profile)), target, outputMode="LAB"
    ).tobytes()


def pixels(data):
    with Image.open(BytesIO(data)) as picture:
        return picture.convert("RGB").tobytes()


def private_tags(data):
    """What exiftool finds about the place, the device and its owner, by "group:tag"."""
    command = ["exiftool", "-json", "-G0", "-a", "-u", "-ee", "-"]
    output = subprocess.run(command, input=data, capture_output=True, check=False).stdout
    return {
        name: value
        for name, value in json.loads(output)[0].items()
        if (name.partition(":")[0] in METADATA and name.partition(":")[2] not in HARMLESS)
        or any(text in str(value) for text in WRITTEN)
    }


@pytest.mark.parametrize("name", FORMATS)
def test_private_data_is_removed_and_the_picture_stays_the_same(name):
    data = with_private_data(name)
    assert SECRET.encode() in data
    clean = without_private_data(data, sniff(data))
    assert SECRET.encode() not in clean
    assert b"2024:05:17" not in clean
    assert frames(clean) == frames(data)
    assert sniff(clean) == sniff(data)
    assert without_private_data(clean, sniff(clean)) == clean
    assert read_photo(clean, sniff(clean)).facts.camera == ""


@pytest.mark.parametrize("name", ["gif", "png", "webp", "avif"])
def test_animations_keep_their_frames(name):
    data = animated(name, 4)
    assert frames(without_private_data(data, sniff(data))) == frames(data)


def jpeg(picture, xmp, **options):
    return encode(picture, "jpeg", xmp=xmp, exif=tags().tobytes(), **options)


def with_gain_map(primary_xmp, gain_map_xmp, others=()):
    """A JPEG with more pictures after the first, and their index in little-endian order."""
    first, second = jpeg(photo(203, 151), primary_xmp), jpeg(photo(51, 38), gain_map_xmp)
    pictures = [first, *others, second]
    index_size = 4 + 4 + 8 + 2 + 3 * 12 + 4 + 16 * len(pictures)
    at = len(first) + index_size - 8 - 2
    entries = struct.pack("<IIIHH", 0x030000, len(first) + index_size, 0, 0, 0)
    for picture in pictures[1:]:
        entries += struct.pack("<IIIHH", 0, len(picture), at, 0, 0)
        at += len(picture)
    body = b"MPF\0II*\0" + struct.pack("<IH", 8, 3)
    body += struct.pack("<HHI4s", 0xB000, 7, 4, b"0100") + struct.pack("<HHII", 0xB001, 4, 1, len(pictures))
    body += struct.pack("<HHII", 0xB002, 7, len(entries), 50) + bytes(4) + entries
    index = struct.pack(">HH", 0xFFE2, len(body) + 2) + body
    assert len(index) == index_size
    return first[:2] + index + b"".join((first[2:], *pictures[1:]))


@pytest.mark.parametrize("xmps", [(PRIMARY_XMP, GAIN_MAP_XMP), (XMP, APPLE_XMP)])
def test_a_jpeg_keeps_its_gain_map_where_the_index_says(xmps):
    preview = jpeg(photo(100, 75), XMP)
    data = with_gain_map(*xmps, others=[preview]) + b"a film" + SECRET.encode()
    clean = without_private_data(data, JPEG)
    assert SECRET.encode() not in clean
    assert b"a film" not in clean
    first_end = clean.index(b"\xff\xd9\xff\xd8") + 2
    with Image.open(BytesIO(clean)) as first:
        entries = first._getmp()[0xB002]
    index_at = clean.index(b"MPF\0") + 4
    assert [(entry["Size"], entry["DataOffset"]) for entry in entries] == [
        (first_end, 0),
        (len(clean) - first_end, first_end - index_at),
    ]
    assert pixels(clean) == pixels(data)
    assert pixels(clean[first_end:]) == pixels(jpeg(photo(51, 38), xmps[1]))
    if xmps[0] == PRIMARY_XMP:
        assert f'Item:Length="{len(clean) - first_end}"'.encode() in clean[:first_end]
        assert b'GainMapMax="2.5"' in clean[first_end:]
        assert b"<rdf:li>0.9</rdf:li>" in clean[first_end:]
    else:
        assert b"hdrgainmap" in clean[first_end:]
    assert without_private_data(clean, JPEG) == clean


def test_a_heic_keeps_its_auxiliary_pictures():
    heif = pillow_heif.from_pillow(photo(203, 151))
    heif.info["exif"], heif.info["xmp"] = tags().tobytes(), XMP
    into = BytesIO()
    heif.save(into, quality=80)
    data = into.getvalue()
    clean = without_private_data(data, sniff(data))
    assert len(clean) == len(data)
    assert SECRET.encode() not in clean


@pytest.mark.slow
@pytest.mark.parametrize("name", FORMATS)
def test_damaged_files_are_refused_or_clean(name):
    data = with_private_data(name)
    kind = sniff(data)
    for end in range(20, len(data) - 1, max(1, len(data) // 60)):
        try:
            clean = without_private_data(data[:end], kind)
        except UnknownStructure:
            continue
        assert SECRET.encode() not in clean
    for at in range(16, min(len(data), 3000), 7):
        changed = data[:at] + bytes((data[at] ^ 0x41,)) + data[at + 1 :]
        read_photo(changed, kind)
        try:
            without_private_data(changed, kind)
        except UnknownStructure:
            continue


def test_the_profile_of_a_screen_loses_its_name_and_numbers():
    """In the place of the required texts, and as a tag of Apple's with model and serial number."""
    name = "Annas Bildschirm".encode("utf-16-be")
    profile = bytearray(PROFILE)
    count = struct.unpack_from(">I", profile, 128)[0]
    tags_ = {bytes(profile[at : at + 4]): at for at in range(132, 132 + 12 * count, 12)}
    offset, size = struct.unpack_from(">II", profile, tags_[b"desc"] + 4)
    profile[offset + 28 : offset + size] = name[: size - 28].ljust(size - 28, b"\0")
    profile[48:56] = b"APPLiMac"
    profile[tags_[b"chad"] : tags_[b"chad"] + 4] = b"mmod"
    clean = without_device(bytes(profile))
    assert len(clean) == len(profile)
    for private in (name[:20], b"iMac", b"mmod"):
        assert private in profile and private not in clean
    assert b"sRGB".decode().encode("utf-16-be") in without_device(PROFILE)
    assert colours(without_device(PROFILE)) == colours(PROFILE)
    for broken in (b"", bytes(131), b"\xff" * 200):
        assert without_device(broken) == b""


@pytest.mark.parametrize(
    "behind", [b"Anna Muster, Hauptstr. 1", b"Anna\xff\x12\0\4Muster", b"Anna\xff\xe9\xff\xff"]
)
def test_a_jpeg_without_an_end_is_refused_if_something_else_follows(behind):
    data = encode(photo(200, 150), "jpeg").removesuffix(b"\xff\xd9")
    assert without_private_data(data, JPEG) == data + b"\xff\xd9"
    with pytest.raises(UnknownStructure):
        without_private_data(data + behind, JPEG)


def test_an_unknown_critical_chunk_is_refused():
    data = encode(photo(20, 20), "png")
    with pytest.raises(UnknownStructure, match="CgBI"):
        without_private_data(data[:8] + png_chunk(b"CgBI", b"\0\0\0\1") + data[8:], PNG)


@pytest.mark.slow
@needs_exiftool
@pytest.mark.parametrize("name", FORMATS)
def test_exiftool_finds_nothing_private(name, tmp_path):
    path = tmp_path / f"photo.{name}"
    path.write_bytes(with_private_data(name))
    everything = [
        *("-GPSLatitude=52.5", "-GPSLongitude=13.4", "-XMP:GPSLatitude=52.5", "-XMP:Creator=Someone"),
        *(
            "-Make=Canon",
            "-SerialNumber=123",
            "-LensSerialNumber=456",
            "-OwnerName=Someone",
            "-Comment=Hello",
        ),
        *("-Software=Program", "-IPTC:City=Berlin", "-AllDates=2024:05:17 18:30:05", "-XMP:Rating=5"),
    ]
    subprocess.run(
        ["exiftool", "-q", "-overwrite_original", *everything, path], check=False, capture_output=True
    )
    data = path.read_bytes()
    assert private_tags(data)
    clean = without_private_data(data, BY_MIME[FORMATS[name][1]])
    assert private_tags(clean) == {}
    assert frames(clean) == frames(data)
