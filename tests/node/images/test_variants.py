"""The pixels of published variants: size, crop, orientation, colours and transparency; and they contain no
metadata."""

import random
import struct
import zlib
from io import BytesIO

import blurhash
import pytest
from blake3 import blake3
from PIL import Image, ImageCms, ImageDraw, ImageFilter, JpegImagePlugin
from PIL.PngImagePlugin import PngInfo

from node.images.variant_specs import FORMATS as VARIANT_FORMATS
from node.images.variant_specs import RECIPES, ImageRefused, Recipe, variant_paths
from node.images.variants import make_variants, placeholder, scaled_size
from node.images.web_colours import P3_PROFILE, in_srgb
from tests.node.images.sample_images import (
    CORNERS,
    FORMATS,
    GREEN,
    MIMES,
    RED,
    STORED_AS,
    corners,
    encode,
    oriented,
    photo,
    png_chunk,
    sample,
    srgb_with,
)

NEAR = 22  # of 255: the tolerance for lossy codecs and colour conversions in a flat area


@pytest.fixture
def make(tmp_path):
    """Return a function: make(data) -> (Processed, picture(name, format))."""

    def run(data):
        source, into = tmp_path / "original", tmp_path / "variants"
        source.write_bytes(data)
        into.mkdir(exist_ok=True)
        processed = make_variants(source, into)

        def picture(name, format="webp"):
            found = next(v for v in processed.variants if (v.name, v.format) == (name, format))
            return Image.open(found.path)

        return processed, picture

    return run


def near(found, wanted, by=NEAR):
    return len(found) == len(wanted) and all(abs(a - b) <= by for a, b in zip(found, wanted, strict=True))


def colour_at(picture, x, y):
    return picture.convert("RGB").getpixel((int(x * picture.width), int(y * picture.height)))


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.slow if name == "gif" else ()) for name in FORMATS]
)
def test_every_format_gives_all_variants_with_the_reported_sizes(make, name, tmp_path):
    processed, picture = make(encode(photo(1300, 900), name))
    assert (processed.width, processed.height, processed.type) == (1300, 900, MIMES[name])
    assert [(v.name, v.format) for v in processed.variants] == [
        (recipe.name, format) for recipe in RECIPES for format in VARIANT_FORMATS
    ]
    sizes = {"thumbnail": (150, 150), "small": (320, 222), "medium": (640, 443), "large": (1080, 748)}
    for variant in processed.variants:
        data = variant.path.read_bytes()
        assert variant.size == len(data)
        assert variant.digest == blake3(data).digest()
        opened = picture(variant.name, variant.format)
        assert opened.size == (variant.width, variant.height) == sizes[variant.name]
        assert opened.format == variant.format.upper()
        opened.load()
    assert set((tmp_path / "variants").iterdir()) == set(variant_paths(tmp_path / "variants"))


@pytest.mark.parametrize(
    ("original", "recipe", "size"),
    [
        ((4000, 3000), Recipe("large", 1080), (1080, 810)),
        ((3000, 4000), Recipe("large", 1080), (810, 1080)),
        ((1080, 10), Recipe("large", 1080), (1080, 10)),
        ((100, 50), Recipe("small", 320), (100, 50)),
        ((50_000, 1), Recipe("small", 320), (320, 1)),
        ((4000, 3000), Recipe("thumbnail", 150, square=True), (150, 150)),
        ((4000, 100), Recipe("thumbnail", 150, square=True), (100, 100)),
        ((1, 1), Recipe("thumbnail", 150, square=True), (1, 1)),
    ],
)
def test_variants_are_never_larger_than_the_original_and_never_empty(original, recipe, size):
    assert scaled_size(*original, recipe) == size
    assert scaled_size(*original[::-1], recipe) == size[::-1]


@pytest.mark.parametrize("size", [(1, 1), (2, 3), (40, 30), (149, 151), (1, 2000), (3000, 20), (9000, 60)])
def test_images_of_unusual_sizes_are_accepted(make, size):
    processed, picture = make(encode(Image.new("RGB", size, GREEN), "png"))
    for recipe in RECIPES:
        made = picture(recipe.name, "jpeg")
        assert made.size == scaled_size(*size, recipe)
        assert near(colour_at(made, 0.5, 0.5), GREEN)
    assert (processed.width, processed.height) == size


def test_variants_of_a_small_original_have_its_size(make):
    processed, _ = make(encode(photo(90, 60), "png"))
    assert {(v.width, v.height) for v in processed.variants if v.name != "thumbnail"} == {(90, 60)}
    # the thumbnail and one other size, each in two formats
    assert len({v.digest for v in processed.variants}) == 4


@pytest.mark.slow
def test_pure_noise_at_full_size_is_encoded(make):
    noise = Image.frombytes("RGB", (1080, 1080), random.Random(5).randbytes(1080 * 1080 * 3))
    processed, _ = make(encode(noise, "png"))
    assert max(v.size for v in processed.variants) > 500_000


def test_the_first_picture_of_a_multi_picture_jpeg_is_used(make):
    file = BytesIO()
    corners(1600, 1200).save(
        file, "MPO", save_all=True, append_images=[Image.new("RGB", (1600, 1200), GREEN)]
    )
    processed, picture = make(file.getvalue())
    assert processed.type == "image/jpeg"
    assert all(near(colour_at(picture("large"), x, y), colour) for x, y, colour in CORNERS)


def test_the_thumbnail_shows_the_centre(make):
    wide = Image.new("RGB", (900, 300), RED)
    wide.paste(GREEN, (300, 0, 600, 300))
    for data in (encode(wide, "png"), encode(wide.transpose(Image.Transpose.ROTATE_90), "png")):
        _, picture = make(data)
        for x, y in ((0.03, 0.03), (0.97, 0.03), (0.03, 0.97), (0.97, 0.97)):
            assert near(colour_at(picture("thumbnail"), x, y), GREEN)


def test_the_thumbnail_of_a_panorama_is_sharp_and_central(make):
    wide = Image.new("RGB", (9000, 300), RED)
    wide.paste(GREEN, (4350, 0, 4650, 300))
    _, picture = make(encode(wide, "jpeg"))
    assert picture("thumbnail").size == (150, 150)
    assert near(colour_at(picture("thumbnail"), 0.03, 0.5), GREEN)
    assert near(colour_at(picture("thumbnail"), 0.97, 0.5), GREEN)


@pytest.mark.parametrize("name", ["jpeg", "png", "webp", "avif", "heic"])
@pytest.mark.parametrize("orientation", STORED_AS)
def test_images_of_every_orientation_are_published_upright(make, name, orientation):
    processed, picture = make(oriented(corners(), orientation, name))
    assert (processed.width, processed.height) == (480, 320)
    for variant in ("small", "large", "thumbnail"):
        for format in VARIANT_FORMATS:
            made = picture(variant, format)
            assert made.width == made.height or made.width > made.height
            for x, y, colour in CORNERS:
                assert near(colour_at(made, x, y), colour), (variant, format, x, y)


@pytest.mark.slow
def test_a_large_rotated_photo_is_published_upright(make):
    processed, picture = make(oriented(corners(3000, 2000), 6, "jpeg"))
    assert (processed.width, processed.height) == (3000, 2000)
    assert picture("large").size == (1080, 720)
    assert all(near(colour_at(picture("large"), x, y), colour) for x, y, colour in CORNERS)


def test_the_thumbnail_of_a_rotated_panorama_is_upright(make):
    wide = Image.new("RGB", (6000, 120), RED)
    wide.paste(GREEN, (0, 60, 6000, 120))
    _, picture = make(oriented(wide, 6, "png"))
    assert near(colour_at(picture("thumbnail"), 0.5, 0.2), RED)
    assert near(colour_at(picture("thumbnail"), 0.5, 0.8), GREEN)


def test_cmyk_becomes_rgb(make):
    _, picture = make(encode(corners().convert("CMYK"), "jpeg", quality=95))
    for format in VARIANT_FORMATS:
        assert picture("small", format).mode == "RGB"
        assert all(near(colour_at(picture("small", format), x, y), colour) for x, y, colour in CORNERS)


def test_16_bit_grey_keeps_its_tones(make):
    ramp = b"".join(struct.pack("<H", column * 65_535 // 399) for column in range(400)) * 200
    _, picture = make(encode(Image.frombytes("I;16", (400, 200), ramp), "png"))
    for x in (0.1, 0.3, 0.5, 0.7, 0.9):
        assert near(colour_at(picture("large"), x, 0.5), (255 * x,) * 3, by=6)


def test_16_bit_colours_are_kept(make):
    pixel = struct.pack(">HHH", RED[0] * 257, RED[1] * 257, RED[2] * 257)
    rows = zlib.compress(b"".join(b"\0" + pixel * 300 for _ in range(200)))
    header = struct.pack(">IIBBBBB", 300, 200, 16, 2, 0, 0, 0)
    data = (
        b"\x89PNG\r\n\x1a\n" + png_chunk(b"IHDR", header) + png_chunk(b"IDAT", rows) + png_chunk(b"IEND", b"")
    )
    _, picture = make(data)
    assert near(colour_at(picture("small"), 0.5, 0.5), RED, by=6)


@pytest.mark.parametrize("name", ["png", "gif"])
def test_a_palette_becomes_rgb(make, name):
    _, picture = make(encode(corners().quantize(4), name))
    assert picture("small").mode == "RGB"
    assert all(near(colour_at(picture("small"), x, y), colour) for x, y, colour in CORNERS)


@pytest.mark.parametrize("mode", ["1", "L"])
def test_black_and_white_and_grey_become_rgb(make, mode):
    half = Image.new(mode, (400, 200), 255)
    half.paste(0, (0, 0, 200, 200))
    _, picture = make(encode(half, "png"))
    assert near(colour_at(picture("small"), 0.25, 0.5), (0, 0, 0), by=8)
    assert near(colour_at(picture("small"), 0.75, 0.5), (255, 255, 255), by=8)


def left_half_clear(mode="RGBA"):
    picture = Image.new("RGBA", (400, 200), (*RED, 255))
    picture.paste((0, 0, 0, 0), (0, 0, 200, 200))
    return picture.convert(mode)


@pytest.mark.parametrize("name", ["png", "webp", "avif", "heic"])
def test_transparency_is_kept_in_webp_and_white_in_jpeg(make, name):
    _, picture = make(encode(left_half_clear(), name))
    for variant in ("large", "thumbnail"):
        kept = picture(variant, "webp").convert("RGBA")
        assert kept.getpixel((kept.width // 5, 50))[3] < 10
        assert near(kept.getpixel((kept.width * 4 // 5, 50)), (*RED, 255))
        assert near(colour_at(picture(variant, "jpeg"), 0.2, 0.5), (255, 255, 255), by=6)
        assert near(colour_at(picture(variant, "jpeg"), 0.8, 0.5), RED)


def test_transparent_edges_have_no_dark_fringe(make):
    white = Image.new("RGBA", (400, 200), (255, 255, 255, 255))
    white.paste((0, 0, 0, 0), (0, 0, 200, 200))
    _, picture = make(encode(white, "png"))
    small = picture("small", "jpeg").convert("L")
    assert small.getextrema()[0] > 245


@pytest.mark.parametrize("name", ["png", "gif"])
def test_a_transparent_palette_colour_stays_transparent(make, name):
    paletted = left_half_clear("RGB").quantize(2)
    clear = paletted.getpixel((10, 10))
    _, picture = make(encode(paletted, name, transparency=clear))
    assert picture("small", "webp").convert("RGBA").getpixel((50, 50))[3] < 10
    assert near(colour_at(picture("small", "jpeg"), 0.2, 0.5), (255, 255, 255), by=6)


def test_an_opaque_alpha_channel_is_removed(make):
    _, picture = make(encode(corners().convert("RGBA"), "png"))
    assert picture("large", "webp").mode == "RGB"


@pytest.mark.parametrize("name", ["jpeg", "png", "webp", "avif", "heic"])
def test_colours_are_converted_with_the_embedded_profile(make, name):
    swapped = srgb_with(rXYZ="gXYZ", gXYZ="rXYZ")
    processed, picture = make(encode(corners(), name, icc_profile=swapped))
    assert processed.passed_over == ()
    for format in VARIANT_FORMATS:
        for x, y, (red, green, blue) in CORNERS:
            assert near(colour_at(picture("large", format), x, y), (green, red, blue))


def test_a_profile_applies_to_palettes_and_images_with_transparency(make):
    swapped = srgb_with(rXYZ="gXYZ", gXYZ="rXYZ")
    _, picture = make(encode(left_half_clear(), "png", icc_profile=swapped))
    assert near(colour_at(picture("large", "jpeg"), 0.8, 0.5), (RED[1], RED[0], RED[2]))
    assert near(colour_at(picture("large", "jpeg"), 0.2, 0.5), (255, 255, 255), by=6)
    _, picture = make(encode(corners().quantize(4), "png", icc_profile=swapped))
    assert near(colour_at(picture("large"), 0.25, 0.25), (RED[1], RED[0], RED[2]))


def with_colorants(red, green, blue):
    """Return a profile with the curve of sRGB and these colorants, adapted to D50."""
    profile = bytearray(srgb_with())
    colorants = {b"rXYZ": red, b"gXYZ": green, b"bXYZ": blue}
    for at in range(132, 132 + 12 * struct.unpack_from(">I", profile, 128)[0], 12):
        if bytes(profile[at : at + 4]) in colorants:
            values = colorants[bytes(profile[at : at + 4])]
            offset = struct.unpack_from(">I", profile, at + 4)[0] + 8
            struct.pack_into(">iii", profile, offset, *(round(value * 65_536) for value in values))
    return bytes(profile)


P3 = with_colorants((0.5151, 0.2412, -0.0011), (0.2919, 0.6922, 0.0419), (0.1572, 0.0666, 0.7841))
ADOBE = with_colorants((0.6097, 0.3111, 0.0195), (0.2053, 0.6257, 0.0609), (0.1492, 0.0632, 0.7446))


@pytest.mark.parametrize("name", ["jpeg", "png", "webp", "avif", "heic"])
def test_display_p3_is_kept_with_a_small_profile(make, name):
    wide = Image.new("RGB", (300, 200), (180, 100, 100))
    processed, picture = make(encode(wide, name, icc_profile=P3, quality=95))
    for variant in processed.variants:
        made = picture(variant.name, variant.format)
        assert near(colour_at(made, 0.5, 0.5), (180, 100, 100), by=4)
        assert made.info["icc_profile"] == P3_PROFILE and len(P3_PROFILE) < 450
        # IEC 61966-2-1 and SMPTE EG 432-1 convert Display P3 (180, 100, 100) to sRGB (193, 97, 97).
        assert near(colour_at(in_srgb(made.convert("RGB")), 0.5, 0.5), (193, 96, 98), by=5)
    average = blurhash.decode(processed.placeholder, 4, 3)[1][1]
    assert near([round(level) for level in average], (193, 97, 97), by=6), "placeholders are in sRGB"


def test_other_wide_colours_become_display_p3(make):
    """The strongest green of Adobe RGB is outside of sRGB, and nearly inside of Display P3."""
    green = Image.new("RGB", (300, 200), (90, 200, 90))
    _, picture = make(encode(green, "png", icc_profile=ADOBE))
    made = picture("large")
    assert made.info["icc_profile"] == P3_PROFILE
    assert near(colour_at(made, 0.5, 0.5), (49, 197, 95), by=4)


@pytest.mark.parametrize(
    ("space", "index", "expected"),
    [(0xFFFF, "R03", (49, 197, 95)), (2, "R98", (49, 197, 95)), (0xFFFF, "R98", None), (1, "R03", None)],
)
def test_adobe_rgb_may_be_declared_only_in_exif(make, space, index, expected):
    """As by cameras of Canon, which embed no profile."""
    tags = Image.Exif()
    tags.get_ifd(0x8769)[0xA001] = space
    tags.get_ifd(0x8769)[0xA005] = {1: index}
    green = Image.new("RGB", (300, 200), (90, 200, 90))
    _, picture = make(encode(green, "jpeg", exif=tags.tobytes(), quality=95))
    assert near(colour_at(picture("large"), 0.5, 0.5), expected or (90, 200, 90), by=4)


def test_an_embedded_profile_of_srgb_changes_nothing(make):
    data = encode(photo(300, 200), "png")
    _, plain = make(data)
    expected = plain("large").convert("RGB").tobytes()
    _, picture = make(encode(photo(300, 200), "png", icc_profile=srgb_with()))
    assert picture("large").convert("RGB").tobytes() == expected
    assert "icc_profile" not in picture("large").info


@pytest.mark.slow
def test_colour_has_its_full_resolution_where_that_is_visible(make):
    """Red letters on blue are blurred otherwise; nobody sees it in a photograph."""
    letters = Image.new("RGB", (640, 480), (20, 20, 200))
    ImageDraw.Draw(letters).text((20, 40), "Summer sale\n50 % off\nall shoes", (230, 20, 20), font_size=100)
    for drawn, sampling in ((letters, 0), (photo(640, 480).filter(ImageFilter.GaussianBlur(2)), 2)):
        _, picture = make(encode(drawn, "png"))
        assert JpegImagePlugin.get_sampling(picture("large", "jpeg")) == sampling


@pytest.mark.parametrize(
    ("mode", "profile"),
    [
        ("RGB", b"this is no profile at all"),
        ("RGB", b""),
        ("CMYK", srgb_with()),
        ("RGB", srgb_with()[:400]),
    ],
    ids=["text", "empty", "other-mode", "cut-off"],
)
def test_an_unusable_profile_is_ignored_and_reported(make, mode, profile):
    processed, picture = make(encode(corners().convert(mode), "jpeg", icc_profile=profile, quality=95))
    assert len(processed.passed_over) == bool(profile)
    assert all(near(colour_at(picture("small"), x, y), colour) for x, y, colour in CORNERS)


def jpeg_segments(data):
    """Return the markers before the pixels, in order."""
    at, markers = 2, []
    while data[at + 1] != 0xDA:
        markers.append(data[at + 1])
        at += 2 + struct.unpack_from(">H", data, at + 2)[0]
    return markers


def webp_chunks(data):
    at, names = 12, []
    while at < len(data):
        names.append(data[at : at + 4])
        size = struct.unpack_from("<I", data, at + 4)[0]
        at += 8 + size + size % 2
    return names


SECRET = "51.4779N 0.0015W by J. Doe"
XMP = f'<x:xmpmeta xmlns:x="adobe:ns:meta/"><a photoshop:City="{SECRET}"/></x:xmpmeta>'.encode()


def with_metadata(name, picture):
    exif = Image.Exif()
    exif[0x010E] = exif[0x013B] = SECRET
    gps = exif.get_ifd(0x8825)
    gps[1], gps[2], gps[3], gps[4] = "N", (51.0, 28.0, 40.0), "W", (0.0, 0.0, 5.0)
    options = {"exif": exif.tobytes(), "icc_profile": srgb_with()}
    if name == "png":
        options["pnginfo"] = PngInfo()
        options["pnginfo"].add_text("Comment", SECRET)
        options["pnginfo"].add_itxt("XML:com.adobe.xmp", XMP.decode())
    elif name == "gif":
        options = {"comment": SECRET.encode()}
    else:
        options["xmp"] = XMP
    if name == "jpeg":
        options |= {"comment": SECRET.encode(), "dpi": (301, 301)}
    return encode(picture, name, **options)


@pytest.mark.parametrize("name", FORMATS)
@pytest.mark.parametrize("alpha", [False, True])
def test_no_variant_contains_metadata(make, name, alpha):
    picture = left_half_clear() if alpha and name not in ("jpeg", "gif") else corners()
    data = with_metadata(name, picture)
    assert SECRET.encode() in data
    processed, _ = make(data)
    for variant in processed.variants:
        made = variant.path.read_bytes()
        for trace in (SECRET.encode(), b"Exif", b"xmp", b"Photoshop", b"ICC_PROFILE", b"ICCP", b"Doe"):
            assert trace.lower() not in made.lower()[:2000]
        assert SECRET.encode() not in made
        if variant.format == "jpeg":
            assert set(jpeg_segments(made)) <= {0xE0, 0xDB, 0xC0, 0xC4}
            assert made[11:18] == b"\x01\x01\x00\x00\x01\x00\x01"  # JFIF 1.1, no resolution
        else:
            assert set(webp_chunks(made)) <= {b"VP8 ", b"VP8X", b"ALPH"}
        opened = Image.open(BytesIO(made))
        assert not opened.getexif()
        assert not {"exif", "xmp", "icc_profile", "comment"} & set(opened.info)


def test_a_profile_in_grey_is_used(make):
    """In a grey profile with linear light, middle grey is much brighter on a screen."""
    curve = b"curv" + bytes(4) + struct.pack(">I", 0) + bytes(0)
    white = b"XYZ " + bytes(4) + struct.pack(">iii", 63_190, 65_536, 54_061)
    text = b"desc" + bytes(4) + struct.pack(">I", 5) + b"grey\0" + bytes(4 + 4 + 2 + 1 + 67)
    blocks, entries, at = b"", b"", 132 + 12 * 3
    for tag, body in ((b"kTRC", curve), (b"wtpt", white), (b"desc", text)):
        body += bytes(-len(body) % 4)
        entries += tag + struct.pack(">II", at, len(body))
        blocks += body
        at += len(body)
    head = bytearray(ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()[:128])
    head[16:20] = b"GRAY"
    head[8:12] = b"\x02\x10\x00\x00"
    struct.pack_into(">I", head, 0, 132 + len(entries) + len(blocks))
    profile = bytes(head) + struct.pack(">I", 3) + entries + blocks
    processed, picture = make(encode(Image.new("L", (300, 200), 128), "png", icc_profile=profile))
    assert processed.passed_over == ()
    assert near(colour_at(picture("small"), 0.5, 0.5), (188, 188, 188), by=4)


def test_the_placeholder_has_the_colours_in_the_right_places(make):
    processed, _ = make(encode(corners(), "jpeg"))
    assert len(processed.placeholder) == 28
    shown = blurhash.decode(processed.placeholder, 16, 16)
    assert shown[2][2][0] > shown[2][2][2]
    assert shown[13][2][2] > shown[13][2][0]


@pytest.mark.parametrize("size", [(1, 1), (1, 500), (500, 1), (32, 32)])
def test_images_of_any_size_get_a_placeholder(size):
    assert len(placeholder(Image.new("RGB", size, RED))) == 28


def test_a_file_is_described_correctly_or_refused(tmp_path):
    (tmp_path / "photo.jpg").write_bytes(b"<html>hello</html>")
    with pytest.raises(ImageRefused):
        make_variants(tmp_path / "photo.jpg", tmp_path)
    assert [path.name for path in tmp_path.iterdir()] == ["photo.jpg"]
    (tmp_path / "page.html").write_bytes(sample("jpeg"))
    assert make_variants(tmp_path / "page.html", tmp_path).type == "image/jpeg"


@pytest.mark.parametrize("orientation", range(1, 9))
def test_the_thumbnail_shows_the_focal_point(tmp_path, orientation):
    """Also that of a panorama, which is cropped before it is turned."""
    for size in ((600, 200), (1800, 100)):
        picture = corners(*size)
        source = tmp_path / "photo.png"
        source.write_bytes(oriented(picture, orientation, "png"))
        processed = make_variants(source, tmp_path, (0, 50))
        thumbnail = next(file for file in processed.variants if file.name == "thumbnail")
        with Image.open(thumbnail.path) as shown:
            place = (shown.width // 2, shown.height // 4)
            colour = shown.convert("RGB").getpixel(place)
        assert max(abs(one - other) for one, other in zip(colour, RED, strict=True)) < 40
