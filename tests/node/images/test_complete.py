"""Incomplete images are refused if pixels are missing, and accepted if only other data is damaged."""

import random
import struct
import zlib
from io import BytesIO

import pytest
from PIL import Image

from node.images import decode as decoder
from node.images import png
from node.images.private_data import without_private_data
from node.images.probe import sniff
from node.images.variant_specs import ImageRefused
from tests.node.images.sample_images import (
    FORMATS,
    animated,
    corners,
    encode,
    oriented,
    photo,
    png_chunk,
    sample,
)

END = b"\xff\xd9"
FORMS = {
    "baseline": {"quality": 90},
    "optimised": {"quality": 90, "optimize": True},
    "progressive": {"quality": 90, "progressive": True},
    "with restarts": {"quality": 90, "restart_marker_rows": 1},
}


def jpeg_of(form, picture=None):
    return encode(picture or photo(800, 600), "jpeg", **FORMS[form])


def decode(data):
    """Decode a file. Whatever is accepted can also be offered for download, and has the same pixels then."""
    found = decoder.decode(data)
    clean = without_private_data(data, sniff(data))
    assert decoder.decode(clean).picture.tobytes() == found.picture.tobytes()
    return found


def is_accepted(data):
    try:
        decode(data)
    except ImageRefused as refusal:
        assert "damaged or cut short" in refusal.reason
        return False
    return True


def without(data, start, size, byte=b"\0"):
    """Return a copy in which this range was never written."""
    return data[:start] + byte * size + data[start + size :]


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    "behind",
    [b"", b"\xff", b"\xff" * 3000, bytes(3000), END + bytes(3000), END + b"SEFT" * 500, END + sample("jpeg")],
)
def test_data_after_the_pixels_of_a_jpeg_is_ignored(form, behind):
    whole = jpeg_of(form)
    expected = decode(whole).picture.tobytes()
    assert decode(whole.removesuffix(END) + behind).picture.tobytes() == expected


@pytest.mark.parametrize("form", FORMS)
def test_a_jpeg_may_fill_up_space_before_its_end(form):
    whole = jpeg_of(form)
    assert decode(whole.removesuffix(END) + b"\xff" * 3000 + END).picture == decode(whole).picture


def test_a_heic_may_fill_up_space_behind_its_pixels():
    """Cameras of Canon and Sony do so (H.265, §7.3.2.8, type 38)."""
    whole = sample("heic")
    unit = b"\x4c\x01" + b"\xff" * 3000 + b"\x80"
    filled = whole + struct.pack(">I", len(unit)) + unit
    at = whole.index(b"mdat") + 4
    old, new = (struct.pack(">I", len(file) - at) for file in (whole, filled))
    assert whole.count(old) == 1  # in the list of places
    filled = filled.replace(old, new, 1).replace(
        struct.pack(">I", len(whole) - at + 8) + b"mdat", bytes(4) + b"mdat"
    )
    assert decode(filled).picture == decode(whole).picture
    assert not is_accepted(without(filled, at + 1000, 1000, b"\xff"))


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("part", [0.5, 0.9])
def test_a_jpeg_without_its_last_rows_is_refused(form, part):
    whole = jpeg_of(form)
    cut = int(len(whole) * part)
    assert not is_accepted(whole[:cut])
    assert not is_accepted(without(whole, cut, len(whole) - cut))
    assert not is_accepted(without(whole, cut, len(whole) - cut, b"\xff"))
    if form != "progressive" or part < 0.9:  # the last scan of a progressive JPEG changes very little
        assert not is_accepted(whole[:cut] + END)


@pytest.mark.parametrize("form", ["baseline", "progressive", "with restarts"])
@pytest.mark.parametrize("byte", [b"\0", b"\xff"])
def test_a_missing_cluster_in_a_jpeg_is_detected(form, byte):
    whole = jpeg_of(form)
    assert not is_accepted(without(whole, len(whole) // 2, 4096, byte))


@pytest.mark.slow
@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("colour", [(0, 0, 0), (128, 128, 128), (255, 255, 255)])
def test_flat_areas_of_a_jpeg_are_not_mistaken_for_missing_ones(form, colour):
    """An optimised JPEG encodes flat areas as thousands of zeros, and decoders show missing pixels in middle
    grey."""
    picture = Image.new("RGB", (3000, 2000), colour)
    picture.paste(photo(600, 400), (100, 100))
    whole = jpeg_of(form, picture)
    assert is_accepted(whole)
    assert is_accepted(whole.removesuffix(END))


def test_a_jpeg_without_an_end_keeps_a_flat_area_that_is_coded_as_zeros():
    """Only a file whose last byte is full ends with a zero, so several lengths are tried."""
    pictures = [Image.new("L", (8 * blocks, 808), 255) for blocks in range(100, 104)]
    files = [jpeg_of("optimised", picture).removesuffix(END) for picture in pictures]
    assert any(file.endswith(bytes(100)) for file in files)
    assert all(decode(file).picture.getextrema() == (255, 255) for file in files)


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"lossless": True, "quality": 0, "method": 0}])
def test_flat_areas_of_a_webp_are_not_mistaken_for_missing_ones(options):
    picture = Image.new("RGB", (3000, 2000), (250, 250, 250))
    picture.paste(photo(600, 400), (100, 100))
    whole = encode(picture, "webp", **options)
    assert is_accepted(whole)
    assert not is_accepted(without(whole, min(500_000, len(whole) // 4), 8192))


def test_missing_restart_intervals_are_detected():
    parts = jpeg_of("with restarts").split(b"\xff\xd3")
    assert not is_accepted(b"\xff\xd3".join(parts[:1] + parts[2:]))


@pytest.mark.parametrize("scans", [1, 4])
def test_a_progressive_jpeg_with_missing_scans_is_refused(scans):
    whole = jpeg_of("progressive")
    at = -1
    for _ in range(scans + 1):
        at = whole.index(b"\xff\xda", at + 1)
    assert not is_accepted(whole[:at])
    assert not is_accepted(whole[:at] + END)


@pytest.mark.parametrize("name", ["png", "gif", "webp", "avif", "heic"])
def test_zeros_in_the_second_half_are_detected(name):
    whole = sample(name, 400, 300)
    half = len(whole) // 2
    assert not is_accepted(without(whole, half, len(whole) - half))


@pytest.mark.parametrize("name", FORMATS)
def test_data_after_an_image_is_ignored(name):
    assert is_accepted(sample(name) + random.Random(4).randbytes(5000))


@pytest.mark.parametrize("name", ["webp", "gif"])
def test_an_animation_with_a_complete_first_frame_is_accepted(name):
    whole = animated(name, 20)
    assert is_accepted(whole[: len(whole) * 2 // 3])


# --- damage outside the pixels --------------------------------------------------------------------------


def png_with(*chunks, picture=None):
    """Return a PNG with these chunks inserted, unchanged, after its header."""
    whole = encode(picture or corners(), "png")
    return whole[:33] + b"".join(chunks) + whole[33:]


def with_wrong_checksum(chunk):
    return chunk[:-4] + bytes(4)


LONG = zlib.compress(b"long " * 1_000_000)
HARMLESS = {
    "a long compressed text": png_chunk(b"zTXt", b"Comment\0\0" + LONG),
    "a long international text": png_chunk(b"iTXt", b"XML:com.adobe.xmp\0\1\0\0\0" + LONG),
    "a long text": png_chunk(b"tEXt", b"Comment\0" + b"long " * 1_000_000),
    "a long profile": png_chunk(b"iCCP", b"profile\0\0" + LONG),
    "a broken profile": png_chunk(b"iCCP", b"profile\0\0broken"),
    "a comment with a wrong checksum": with_wrong_checksum(png_chunk(b"tEXt", b"Comment\0hello")),
    "an odd time": png_chunk(b"tIME", b"?"),
    "odd sizes of pixels": png_chunk(b"pHYs", b"?"),
    "an odd gamma": png_chunk(b"gAMA", b"?") + png_chunk(b"cHRM", bytes(32)),
    "odd colours": png_chunk(b"cICP", b"?"),
    "a broken animation": png_chunk(b"acTL", b"?") + png_chunk(b"fcTL", b"?"),
    "a transparency of the wrong size": png_chunk(b"tRNS", b"?"),
    "unreadable EXIF": png_chunk(b"eXIf", b"broken"),
}


@pytest.mark.parametrize("what", HARMLESS)
def test_a_png_is_accepted_with(what):
    assert decode(png_with(HARMLESS[what])).picture.tobytes() == corners().tobytes()


def test_a_wrong_checksum_of_complete_pixels_is_ignored():
    whole = encode(photo(200, 100), "png")
    at = whole.index(b"IDAT")
    end = at + 4 + int.from_bytes(whole[at - 4 : at], "big")
    assert is_accepted(whole[:end] + bytes(4) + whole[end + 4 :])


@pytest.mark.parametrize("missing", [12, 13, 16])
def test_a_png_without_its_end_chunk_is_accepted(missing):
    assert is_accepted(sample("png")[:-missing])


def test_a_wrong_checksum_of_an_encoder_behind_complete_pixels_is_ignored():
    """The chunk's own checksum includes it, so nothing was damaged after the picture was written."""
    picture = photo(200, 100)
    whole = encode(picture, "png")
    start = whole.index(b"IDAT") - 4
    packed = b"".join(chunk.body for chunk in png.chunks(whole) if chunk.kind == b"IDAT")
    wrong = whole[:start] + png_chunk(b"IDAT", packed[:-4] + bytes(4)) + png_chunk(b"IEND", b"")
    assert decode(wrong).picture.tobytes() == picture.tobytes()
    assert not is_accepted(whole[:start] + png_chunk(b"IDAT", packed[:-2000]) + png_chunk(b"IEND", b""))
    longer = whole[:8] + png_chunk(b"IHDR", whole[16:29] + b"?") + wrong[33:]
    assert not is_accepted(longer)


def test_a_wrong_checksum_of_the_header_is_ignored_if_the_pixels_fit_it():
    whole = sample("png")
    assert is_accepted(whole[:29] + bytes(4) + whole[33:])
    assert not is_accepted(whole[:23] + bytes((whole[23] ^ 1,)) + whole[24:])


def segment(marker, body):
    return b"\xff" + bytes((marker,)) + struct.pack(">H", len(body) + 2) + body


@pytest.mark.parametrize(
    "odd",
    [
        segment(0xE1, b"Exif\0\0II*\0\xff\xff\xff\xff"),
        segment(0xE1, b"Exif\0\0MM\0*\0\0\0\x08\xff\xff" + bytes(60_000)),
        segment(0xE1, b"http://ns.adobe.com/xap/1.0/\0<not xml"),
        segment(0xE2, b"ICC_PROFILE\0\x02\x05broken"),
        segment(0xE2, b"MPF\0MM\0*\0\0\0\x08\0\x03\xff\xff" + bytes(40)),
        segment(0xED, b"Photoshop 3.0\x008BIM\xff\xff\xff\xff"),
        segment(0xFE, b""),
        segment(0xE0, b"JFIF\0\x01\x01\x07\0\0\0\0\xff\xff"),
        segment(0xFE, b"\xff" * 60_000) * 20,
    ],
)
def test_a_jpeg_with_unusual_segments_is_accepted(odd):
    whole = sample("jpeg")
    assert decode(whole[:2] + odd + whole[2:]).picture.tobytes() == decode(whole).picture.tobytes()


def test_a_baseline_jpeg_may_leave_out_the_range_of_its_scan():
    whole = sample("jpeg")
    at = whole.index(b"\x00\x3f\x00", whole.index(b"\xff\xda"))
    assert decode(whole[:at] + bytes(3) + whole[at + 3 :]).picture == decode(whole).picture


def test_an_empty_exif_segment_does_not_hide_the_orientation():
    whole = oriented(corners(), 6, "jpeg")
    assert decode(whole[:2] + segment(0xE1, b"Exif\0\0") + whole[2:]).orientation == 6


@pytest.mark.parametrize("name", ["avif", "heic"])
def test_unreadable_exif_in_a_container_is_ignored(name):
    exif = Image.Exif()
    exif[0x010E] = "what is this"
    whole = bytearray(encode(corners(), name, exif=exif.tobytes()))
    at = whole.rindex(b"what is this")
    start = max(whole.rfind(b"MM\0*", 0, at), whole.rfind(b"II*\0", 0, at))
    whole[start : start + 8] = b"\xff" * 8
    assert is_accepted(bytes(whole))


def test_the_transparency_of_images_by_old_avif_encoders_is_kept():
    """These encoders declared the size of the colours only, not that of the transparency."""
    clear = corners()
    clear.putalpha(Image.linear_gradient("L").resize(clear.size))
    whole = encode(clear, "avif")
    at = whole.index(b"ipma") + 8
    assert struct.unpack_from(">I", whole, at)[0] == 2
    second = at + 4 + 3 + whole[at + 6]
    links = range(second + 3, second + 3 + whole[second + 2])
    sizes = [link for link in links if whole[link] & 0x7F == 1]  # the first property is the size
    assert len(sizes) == 1
    old = bytearray(whole)
    old[sizes[0]] = 0  # means "no property"
    with pytest.raises(Exception, match="cannot identify"):
        Image.open(BytesIO(bytes(old)))
    assert decode(bytes(old)).picture.tobytes() == decode(whole).picture.tobytes()


def test_a_webp_without_its_last_byte_is_accepted_if_the_pixels_are_there():
    whole = sample("webp")
    assert decode(whole[:-1]).picture.tobytes() == decode(whole).picture.tobytes()
    assert not is_accepted(whole[:-40])


@pytest.mark.parametrize("name", ["avif", "heic"])
@pytest.mark.parametrize("brand", [b"miaf", b"1pic", b"MiHB"])
def test_a_container_may_name_any_brand_first(name, brand):
    whole = sample(name)
    assert decode(whole[:8] + brand + whole[12:]).picture.tobytes() == decode(whole).picture.tobytes()


def test_a_webp_with_incomplete_metadata_is_accepted():
    exif = Image.Exif()
    exif[0x010E] = "long " * 1000
    whole = encode(corners(), "webp", exif=exif.tobytes())
    assert is_accepted(whole[:-2000])


def test_a_jpeg_with_an_empty_frame_header_is_refused():
    whole = sample("jpeg")
    assert not is_accepted(whole[:2] + segment(0xC0, b"") + whole[2:])
