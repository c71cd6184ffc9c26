"""TIFF, JPEG XL and raw files; descriptions and credits; edits; loops."""

import random
import struct
from contextlib import suppress
from io import BytesIO

import av
import pytest
from PIL import Image, ImageChops, ImageStat

from node.features.video.loops import make_loop
from node.images import exif, jxl, probe
from node.images.decode import decode
from node.images.derived import make_derived
from node.images.edits import decode_edited
from node.images.jobs import MakeLoop
from node.images.photo_facts import read_photo
from node.images.variant_specs import ImageRefused
from node.images.variants import make_variants
from node.social.records import PhotoDescription, PhotoEdit
from tests.wheels import needs_wheels

with suppress(ModuleNotFoundError):
    import pillow_jxl  # noqa: F401  (registers itself)

JXL_CASE = pytest.param("JXL", {"use_container": True, "effort": 1}, marks=needs_wheels)

XMP = b"""<x:xmpmeta xmlns:x="adobe:ns:meta/"><rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">
<rdf:Description xmlns:dc="http://purl.org/dc/elements/1.1/" xmlns:o="urn:other" o:City="Secret"
 xmlns:core="http://iptc.org/std/Iptc4xmpCore/1.0/xmlns/" core:AltTextAccessibility="A green field">
<dc:title><rdf:Alt><rdf:li xml:lang="de">Feld</rdf:li><rdf:li xml:lang="x-default">Field</rdf:li></rdf:Alt>
</dc:title><dc:subject><rdf:Bag><rdf:li>green</rdf:li><rdf:li>early spring</rdf:li></rdf:Bag></dc:subject>
<dc:creator><rdf:Seq><rdf:li>Ada &amp; Bob</rdf:li></rdf:Seq></dc:creator><dc:rights>Ours</dc:rights>
</rdf:Description></rdf:RDF></x:xmpmeta>"""


def saved(picture, kind, **options):
    out = BytesIO()
    picture.save(out, kind, **options)
    return out.getvalue()


def halves(width=64, height=32):
    """Return a picture that is green on the left and red on the right."""
    picture = Image.new("RGB", (width, height), "lime")
    picture.paste("red", (width // 2, 0, width, height))
    return picture


def animation(kind, duration=200):
    frames = [Image.new("RGB", (33, 21), colour) for colour in ("red", "lime", "blue")]
    return saved(frames[0], kind, save_all=True, append_images=frames[1:], duration=duration)


def raw_file(kind, preview_edge=800):
    """Return the structure of a raw file: tags, a thumbnail, lossless sensor data, and a preview."""
    image = {
        exif.MODEL: exif.Entry(2, 7, b"Secret\0"), exif.ORIENTATION: exif.Entry(3, 1, b"\6\0"),
        0x0106: exif.Entry(3, 1, struct.pack("<H", 32803)),
    }  # fmt: skip
    tags = exif.write(exif.Exif("<", image))
    box = struct.pack(">I4s", len(tags) + 8, b"CMT1") + tags
    head = {
        probe.TIFF: tags, probe.ORF: b"IIRO" + tags[4:], probe.RW2: b"IIU\0" + tags[4:],
        probe.CR3: b"\0\0\0\x10ftypcrx \0\0\0\1" + box, probe.RAF: b"FUJIFILMCCD-RAW 0201",
    }[kind]  # fmt: skip
    own = {"exif": exif.PREFIX + tags} if kind == probe.RAF else {}
    sensor = b"\xff\xd8\xff\xc3" + struct.pack(">HBHHB", 17, 14, 4000, 6000, 3) + bytes(100)
    preview = saved(halves(preview_edge, preview_edge // 2), "JPEG", **own)
    return head + saved(halves(), "JPEG") + sensor + preview + b"Secret sensor data"


def made(tmp_path, data, edit, *names):
    (tmp_path / "source").write_bytes(data)
    return [
        file.path.read_bytes() for file in make_derived(tmp_path / "source", tmp_path, names, edit=edit).made
    ]


@pytest.mark.parametrize(
    "kind", [probe.TIFF, probe.ORF, probe.RW2, probe.CR3, probe.RAF], ids=lambda k: k.name
)
def test_a_raw_file_is_shown_and_offered_as_its_largest_preview(tmp_path, kind):
    data = raw_file(kind)
    assert probe.sniff(data) == kind == probe.declared(kind.mime)
    assert read_photo(data, kind).facts.camera == "Secret"
    (offered,) = made(tmp_path, data, None, "original")
    assert Image.open(BytesIO(offered)).size == (400, 800) and b"Secret" not in offered
    with pytest.raises(ImageRefused, match="no large preview"):
        decode(raw_file(kind, 160))


@pytest.mark.parametrize(("kind", "options"), [("TIFF", {}), JXL_CASE])
def test_tiff_and_jpeg_xl_are_upright_and_offered_without_private_data(tmp_path, kind, options):
    tags = Image.Exif()
    tags.update({exif.MODEL: "Secret", exif.ORIENTATION: 6 if kind == "TIFF" else 1})
    data = saved(halves(), kind, exif=tags.tobytes(), **options)
    (offered,) = made(tmp_path, data, None, "original")
    shown = Image.open(BytesIO(offered))
    assert shown.size == ((32, 64) if kind == "TIFF" else (64, 32)) and shown.getpixel((2, 2))[1] > 240
    assert b"Secret" in data and b"Secret" not in offered
    with pytest.raises(ImageRefused):
        decode(data[: len(data) // 2])


@needs_wheels
def test_the_size_of_jpeg_xl_is_checked_before_it_is_decoded():
    for size in ((64, 32), (37, 601), (48, 36)):
        assert jxl.header(saved(halves(*size), "JXL", effort=1)) == (*size, 8)
    square = 3 << 1 | 19_999 << 3 | 1 << 33
    with pytest.raises(ImageRefused, match="megapixels"):
        decode(jxl.SIGNATURE + square.to_bytes(14, "little"))


def test_damaged_files_are_decoded_or_refused():
    chance = random.Random(1)
    for whole in (raw_file(probe.TIFF, 640), raw_file(probe.CR3, 640), saved(halves(), "TIFF")):
        for _ in range(15):
            data = bytearray(whole)
            data[chance.randrange(12, 120)] = chance.randrange(256)
            read_photo(bytes(data), probe.sniff(whole))
            try:
                decode(bytes(data))
            except ImageRefused as refusal:
                assert refusal.reason


def test_xmp_goes_before_iptc():
    sets = b"".join(struct.pack(">BBBH", 28, 2, n, len(t)) + t for n, t in ((5, b"Old"), (120, b"Gr\xfcn\0")))
    resource = b"Photoshop 3.0\x008BIM\4\4\0\0" + struct.pack(">I", len(sets)) + sets
    data = saved(
        halves(), "JPEG", xmp=XMP, extra=b"\xff\xed" + struct.pack(">H", len(resource) + 2) + resource
    )
    assert read_photo(data, probe.JPEG)[0] == PhotoDescription(
        "Field", "Grün", ("green", "early spring"), "A green field", "Ada & Bob", "Ours"
    )


@pytest.mark.parametrize("kind", ["JPEG", "PNG", "WEBP"])
def test_files_keep_creator_and_copyright_only_on_request(tmp_path, kind):
    data = saved(halves(), kind, xmp=XMP) + (XMP if kind == "PNG" else b"")
    assert not any(b"Ada" in file for file in made(tmp_path, data, None, "original", "small.avif"))
    edit = PhotoEdit(credits=True)
    files = made(tmp_path, data, edit, "original", "small.avif")
    files += [
        file.path.read_bytes() for file in make_variants(tmp_path / "source", tmp_path, edit=edit).variants
    ]
    for file in files:
        assert read_photo(file, probe.sniff(file))[0] == PhotoDescription(
            creator="Ada & Bob", copyright="Ours"
        )
        assert b"Secret" not in file and Image.open(BytesIO(file)).info["xmp"]


def test_a_photo_is_made_upright_then_turned_straightened_and_cropped():
    tags = Image.Exif()
    tags[exif.ORIENTATION] = 6  # green is above; after another turn, on the right
    edited = decode_edited(saved(halves(), "PNG", exif=tags), PhotoEdit(1, 0, (5000, 0, 5000, 5000)))
    assert (edited.width, edited.height, edited.picture.getcolors()) == (32, 16, [(512, (0, 255, 0))])
    picture = halves(200, 200)
    straight = decode_edited(saved(picture, "PNG"), PhotoEdit(angle=300)).picture
    expected = picture.rotate(-30, Image.Resampling.BICUBIC).crop((27, 27, 173, 173))
    assert (
        straight.size == (146, 146)
        and max(ImageStat.Stat(ImageChops.difference(straight, expected)).mean) < 2
    )


@pytest.mark.parametrize("kind", ["GIF", "WEBP", "PNG"])
def test_an_animation_becomes_a_silent_video(tmp_path, kind):
    job = MakeLoop(tmp_path / "source", tmp_path)
    job.source.write_bytes(animation(kind))
    loop = make_loop(job)
    with av.open(str(loop.path)) as video:
        assert (loop.duration_ms, video.duration, len(video.streams)) == (600, 600_000, 1)
        colours = [frame.to_image().getpixel((5, 5)) for frame in video.decode(video=0)]
    assert [colour.index(max(colour)) for colour in colours] == [0, 1, 2]
    job.source.write_bytes(animation(kind, 30_000))
    with pytest.raises(ImageRefused, match="longer than"):
        make_loop(job)
