"""Declared colour spaces and EXIF orientation, checked on the published variants."""

import struct
import zlib
from pathlib import Path

import pillow_heif
import pytest
from PIL import Image, ImageChops, ImageStat

from node.images import heif
from node.images.colour import BT2020, Colours, from_code_points, sdr_table
from node.images.variants import make_variants
from node.images.web_colours import P3_PROFILE, in_srgb
from tests.node.images.sample_images import CORNERS, EXIF_ORIENTATION, corners, encode, photo, png_chunk

# From linear sRGB to linear BT.2020 (ITU-R BT.2087, the inverse of annex 2).
TO_BT2020 = ((0.6274, 0.3293, 0.0433), (0.0691, 0.9195, 0.0114), (0.0164, 0.0880, 0.8956))


def published(data, folder, format="WEBP"):
    source = Path(folder, "original")
    source.write_bytes(data)
    make_variants(source, Path(folder))
    return in_srgb(Image.open(Path(folder, "large.webp")).convert("RGB"))


def difference(one, other):
    """Return the mean difference over all channels, at a resolution of 32 × 32."""
    small = [picture.convert("RGB").resize((32, 32), Image.Resampling.BOX) for picture in (one, other)]
    return sum(ImageStat.Stat(ImageChops.difference(*small)).mean) / 3


def pixels_of(picture):
    return list(zip(*[iter(picture.tobytes())] * 3, strict=True))


def linear(code):
    return code / 12.92 if code <= 0.04045 else ((code + 0.055) / 1.055) ** 2.4


def srgb(light):
    return 12.92 * light if light <= 0.0031308 else 1.055 * light ** (1 / 2.4) - 0.055


def pq(nits):
    """ITU-R BT.2100, table 4."""
    power = (nits / 10_000) ** (1305 / 8192)
    return ((107 / 128 + 2413 / 128 * power) / (1 + 2392 / 128 * power)) ** (2523 / 32)


def nits(code):
    power = code ** (32 / 2523)
    return 10_000 * (max(0, power - 107 / 128) / (2413 / 128 - 2392 / 128 * power)) ** (8192 / 1305)


def hlg(scene):
    """ITU-R BT.2100, table 5."""
    import math

    if scene <= 1 / 12:
        return math.sqrt(3 * scene)
    return 0.17883277 * math.log(12 * scene - 0.28466892) + 0.55991073


def as_hdr(picture, curve, white=203.0):
    """Return the code (0 to 1) of every pixel as a camera with this transfer curve stores it."""
    codes = {}
    for pixel in {*pixels_of(picture)}:
        light = [linear(level / 255) for level in pixel]
        red, green, blue = (white * sum(a * b for a, b in zip(row, light, strict=True)) for row in TO_BT2020)
        if curve == "pq":
            codes[pixel] = [pq(nits) for nits in (red, green, blue)]
        else:  # undoes the display's curve: BT.2100, table 5, note 5i
            bright = (0.2627 * red + 0.678 * green + 0.0593 * blue) / 1000
            scale = bright ** (1 / 1.2 - 1) if bright else 0
            codes[pixel] = [hlg(nits / 1000 * scale) for nits in (red, green, blue)]
    return [code for pixel in pixels_of(picture) for code in codes[pixel]]


def deep_heic(codes, size, **options):
    packed = struct.pack(f"<{len(codes)}H", *(round(65_535 * min(1, code)) for code in codes))
    from io import BytesIO

    file = BytesIO()
    pillow_heif.from_bytes("RGB;16", size, packed).save(file, quality=95, chroma=444, **options)
    return file.getvalue()


def scene():
    return photo(160, 120).quantize(200).convert("RGB")


def sdr_version(folder):
    """Return the same scene, published from a file that needs no colour conversion."""
    return published(encode(scene(), "png"), folder).copy()


CURVES = {"pq": 16, "hlg": 18}
PQ = {
    "color_primaries": 9,
    "transfer_characteristics": 16,
    "matrix_coefficients": 9,
    "full_range_flag": 1,
}


@pytest.mark.slow
@pytest.mark.parametrize("curve", CURVES)
@pytest.mark.parametrize("declared_in", ["container", "stream"])
def test_an_hdr_heic_looks_like_its_sdr_version(tmp_path, curve, declared_in):
    options = {"color_primaries": 9, "transfer_characteristics": CURVES[curve], "matrix_coefficients": 9}
    data = deep_heic(as_hdr(scene(), curve), (160, 120), full_range_flag=1, **options)
    if declared_in == "stream":
        data = data.replace(b"colrnclx", b"skipnclx")
    assert difference(sdr_version(tmp_path), published(data, tmp_path)) < 3


@pytest.mark.slow
@pytest.mark.parametrize("curve", CURVES)
@pytest.mark.parametrize("name", ["avif", "png"])
def test_an_hdr_image_with_eight_bits_looks_like_its_sdr_version(tmp_path, curve, name):
    levels = bytes(round(255 * code) for code in as_hdr(scene(), curve))
    picture = Image.frombytes("RGB", (160, 120), levels)
    if name == "png":
        whole = encode(picture, "png")
        data = whole[:33] + png_chunk(b"cICP", bytes((9, CURVES[curve], 0, 1))) + whole[33:]
    else:
        data = bytearray(encode(picture, "avif", quality=95, subsampling="4:4:4"))
        at = data.index(b"colrnclx") + 8
        data[at : at + 4] = struct.pack(">HH", 9, CURVES[curve])
    assert difference(sdr_version(tmp_path), published(bytes(data), tmp_path)) < 8


def test_highlights_are_compressed_and_not_clipped(tmp_path):
    steps = [50, 100, 203, 400, 1000]
    codes = [pq(nits) for _ in range(40) for nits in steps for _ in range(120)]
    picture = Image.frombytes("RGB", (200, 40), bytes(round(255 * code) for code in codes))
    whole = encode(picture, "png")
    made = published(whole[:33] + png_chunk(b"cICP", bytes((9, 16, 0, 1))) + whole[33:], tmp_path)
    levels = [made.getpixel((20 + 40 * at, 20))[1] for at in range(5)]
    assert levels == sorted(set(levels)), levels
    assert 175 < levels[1] < 200 and 215 < levels[2] < 240 and levels[4] > 250


def test_an_hdr_image_keeps_the_colours_of_display_p3(tmp_path):
    """A red that sRGB does not have, in the light of a white page."""
    data = deep_heic([pq(203 * light) for light in (0.7539, 0.0457, 0.0012)] * 19_200, (160, 120), **PQ)
    published(data, tmp_path)
    with Image.open(tmp_path / "large.webp") as made:
        assert made.info["icc_profile"] == P3_PROFILE
        red, green, blue = made.convert("RGB").getpixel((80, 60))
    assert red > 225 and green < 30 and blue < 30


@pytest.mark.slow
def test_an_hdr_image_looks_like_the_base_image_of_its_gain_map(tmp_path):
    """Phones store an ordinary picture, and how much brighter its light parts are: up to five times. A few
    pixels are the sun."""
    base, peak = scene(), 1000 / 203
    gains = [peak ** max(0.0, (linear(level / 255) - 0.5) / 0.5) for level in range(256)]
    codes = as_hdr(base, "pq")
    for at, pixel in enumerate(pixels_of(base)):
        for channel in range(3 * at, 3 * at + 3):
            codes[channel] = pq(gains[max(pixel)] * nits(codes[channel]))
    codes[:300] = [1.0] * 300
    made = published(deep_heic(codes, base.size, **PQ), tmp_path).copy()
    wanted = sdr_version(tmp_path)
    assert difference(wanted, made) < 6
    bright = wanted.convert("L").point([255 * (level > 200) for level in range(256)])
    levels = [ImageStat.Stat(one.convert("L"), bright) for one in (wanted, made)]
    assert levels[1].mean[0] == pytest.approx(levels[0].mean[0], abs=15), "neither dull nor blown out"
    assert levels[1].stddev[0] > 0.5 * levels[0].stddev[0], "highlights keep their structure"


def test_colour_conversion_keeps_grey_neutral():
    table = sdr_table(Colours(BT2020, "pq"), 1000)
    for at in range(33):
        red, green, blue = table[3 * at * (1 + 33 + 33 * 33) :][:3]
        assert abs(red - green) < 0.004 and abs(blue - green) < 0.004


@pytest.mark.slow
def test_an_sdr_image_with_ten_bits_is_unchanged(tmp_path):
    """A high bit depth alone does not make an image HDR."""
    codes = [level / 255 for pixel in pixels_of(scene()) for level in pixel]
    data = deep_heic(codes, (160, 120)).replace(b"colrnclx", b"skipnclx")
    assert difference(sdr_version(tmp_path), published(data, tmp_path)) < 3


def without_colours(codes, size):
    """Return a HEIC of ten bits that declares no colour space. Encoders always write one into the header of
    the stream, whose fields do not begin at whole bytes."""
    data = deep_heic(codes, size).replace(b"colrnclx", b"skipnclx")
    start = data.index(b"hvcC")
    header = data[start : data.index(b"ispe")]
    bits = f"{int.from_bytes(header, 'big'):0{8 * len(header)}b}"
    srgb, undeclared = f"{1:08b}{13:08b}", f"{2:08b}{2:08b}"
    assert bits.count(srgb) == 1
    changed = int(bits.replace(srgb, undeclared), 2).to_bytes(len(header), "big")
    data = data[:start] + changed + data[start + len(header) :]
    found = heif.read(data)
    assert found.colours is None
    return data


def test_a_pale_image_without_a_declared_colour_space_is_not_taken_for_hdr(tmp_path):
    """Its codes are those of a PQ image, but fog has them too."""
    picture = corners(160, 120)
    codes = as_hdr(picture, "pq")
    pale = Image.frombytes("RGB", picture.size, bytes(round(255 * code) for code in codes))
    expected = published(encode(pale, "png"), tmp_path).copy()
    assert difference(expected, published(without_colours(codes, picture.size), tmp_path)) < 3


@pytest.mark.parametrize("stops", [0, 0.5, 1, 3])
def test_an_underexposed_image_without_a_declared_colour_space_is_unchanged(tmp_path, stops):
    picture = corners(160, 120)
    levels = [srgb(linear(level / 255) / 2**stops) for level in range(256)]
    darker = picture.point([round(255 * level) for level in levels] * 3)
    expected = published(encode(darker, "png"), tmp_path).copy()
    made = published(without_colours([code / 255 for code in darker.tobytes()], picture.size), tmp_path)
    assert difference(expected, made) < 3


DISPLAY_P3 = (180, 100, 100), (193, 96, 98)  # a colour in Display P3, and the same colour in sRGB


@pytest.mark.parametrize("name", ["heic", "avif", "png"])
def test_display_p3_declared_by_code_points_is_converted(tmp_path, name):
    flat, expected = DISPLAY_P3
    picture = Image.new("RGB", (160, 120), flat)
    if name == "heic":
        data = encode(picture, "heic", quality=95, color_primaries=12, transfer_characteristics=13)
        assert b"colrnclx" in data
    elif name == "avif":
        data = bytearray(encode(picture, "avif", quality=95))
        at = data.index(b"colrnclx") + 8
        data[at : at + 4] = struct.pack(">HH", 12, 13)
    else:
        whole = encode(picture, "png")
        data = whole[:33] + png_chunk(b"cICP", bytes((12, 13, 0, 1))) + whole[33:]
    made = published(bytes(data), tmp_path).getpixel((80, 60))
    assert all(abs(one - other) <= 5 for one, other in zip(made, expected, strict=True)), made


def chromaticities(*points):
    return png_chunk(b"cHRM", struct.pack(">8I", *(round(100_000 * value) for value in points)))


@pytest.mark.parametrize(
    ("chunks", "expected"),
    [
        (png_chunk(b"gAMA", struct.pack(">I", 100_000)), (219, 168, 168)),  # linear light
        (png_chunk(b"gAMA", struct.pack(">I", 45_455)), (180, 100, 100)),
        (chromaticities(0.3127, 0.329, 0.68, 0.32, 0.265, 0.69, 0.15, 0.06), (193, 96, 98)),
        (png_chunk(b"sRGB", b"\0") + png_chunk(b"gAMA", struct.pack(">I", 100_000)), (180, 100, 100)),
        (png_chunk(b"gAMA", struct.pack(">I", 0)), (180, 100, 100)),
    ],
)
def test_chromaticities_and_gamma_of_a_png_apply_unless_srgb_is_declared(tmp_path, chunks, expected):
    whole = encode(Image.new("RGB", (160, 120), (180, 100, 100)), "png")
    made = published(whole[:33] + chunks + whole[33:], tmp_path).getpixel((80, 60))
    assert all(abs(one - other) <= 5 for one, other in zip(made, expected, strict=True)), made


def test_code_points_of_srgb_and_unknown_ones_need_no_conversion():
    assert from_code_points(1, 13) is from_code_points(2, 2) is from_code_points(1, 1) is None
    assert from_code_points(200, 200) is None


# --- orientation ----------------------------------------------------------------------------------------


def turned_by_exif_only(name, orientation, size_in_exif=None):
    """Return an image whose rotation is declared only in EXIF, not in its container.

    Encoders write a container box for an orientation that they find, so the EXIF tag gets its value
    afterwards.
    """
    exif = Image.Exif()
    exif[EXIF_ORIENTATION + 1] = orientation
    if size_in_exif:
        details = exif.get_ifd(0x8769)
        details[0xA002], details[0xA003] = size_in_exif
    data = encode(corners().transpose(Image.Transpose.ROTATE_90), name, exif=exif.tobytes())
    assert b"irot" not in data
    for form in (">HHI", "<HHI"):
        data = data.replace(
            struct.pack(form, EXIF_ORIENTATION + 1, 3, 1), struct.pack(form, EXIF_ORIENTATION, 3, 1)
        )
    return data


def is_upright(made):
    return made.width > made.height and all(
        all(abs(a - b) < 25 for a, b in zip(made.getpixel((int(x * 480), int(y * 320))), colour, strict=True))
        for x, y, colour in CORNERS
    )


@pytest.mark.parametrize("name", ["heic", "avif"])
@pytest.mark.parametrize("size", [None, (320, 480)])
def test_exif_rotates_an_image_if_its_container_does_not(tmp_path, name, size):
    assert is_upright(published(turned_by_exif_only(name, 6, size), tmp_path))


@pytest.mark.parametrize("name", ["heic", "avif"])
def test_exif_orientation_is_ignored_if_the_pixels_are_already_rotated(tmp_path, name):
    """A converter rotated the pixels and copied the EXIF data, which contains the size before the
    rotation."""
    made = published(turned_by_exif_only(name, 6, (480, 320)), tmp_path)
    assert made.size == (320, 480)


@pytest.mark.parametrize("name", ["heic", "avif"])
def test_exif_orientation_is_ignored_if_the_container_rotates(tmp_path, name):
    exif = Image.Exif()
    exif[EXIF_ORIENTATION] = 6
    data = encode(corners().transpose(Image.Transpose.ROTATE_90), name, exif=exif.tobytes())
    assert b"irot" in data
    assert is_upright(published(data, tmp_path))


def test_an_exif_chunk_rotates_a_png(tmp_path):
    exif = Image.Exif()
    exif[EXIF_ORIENTATION] = 6
    whole = encode(corners().transpose(Image.Transpose.ROTATE_90), "png")
    chunk = png_chunk(b"eXIf", exif.tobytes().removeprefix(b"Exif\0\0"))
    assert is_upright(published(whole[:33] + chunk + whole[33:], tmp_path))
    assert zlib.crc32(chunk[4:-4]) == int.from_bytes(chunk[-4:], "big")
