"""Files with more than eight bits, and the layouts of TIFF: published correctly, or refused truthfully."""

import random
import struct
import zlib
from io import BytesIO
from itertools import product

import imagecodecs
import numpy as np
import pillow_heif
import pytest
import tifffile

from node.features.albums.upload_files import CAUSES
from node.images import tiff
from node.images.colour import BT709, Colours, compact_profile, icc_profile
from node.images.decode import decode
from node.images.variant_specs import ImageRefused
from node.images.variants import finish
from node.images.web_colours import in_srgb
from tests.wheels import needs_wheels

FIELDS = np.array([[(30, 60, 200), (210, 50, 50)], [(50, 180, 70), (230, 150, 30)]])
CHART = FIELDS.repeat(16, 0).repeat(24, 1)
GREYS = CHART[..., :1]
SHADOWS = np.arange(2, 26, 2).repeat(16)[None, :, None].repeat(16, 0)
SRGB = compact_profile(Colours(BT709))
LINEAR = icc_profile(Colours(BT709, "gamma", 1.0))
LINEAR_GREY = imagecodecs.cms_profile("gray", gamma=1.0)
LINEAR_CURVE = imagecodecs.JPEGXL.TRANSFER_FUNCTION.LINEAR
# The stored levels of each colour model, and those that are published.
MODELS = {
    "rgb": (CHART, CHART),
    "minisblack": (GREYS, GREYS),
    "miniswhite": (255 - GREYS, GREYS),
    "separated": (np.dstack((255 - CHART, 0 * GREYS)), CHART),
}


def stored(levels, dtype="u2", bits=None):
    """Scale levels from 0 to 255 to a type. The two bytes of a sample differ, so that their order matters."""
    if dtype[0] == "f":
        return (levels / 255).astype(dtype)
    white = 2 ** (bits or 8 * int(dtype[1])) - 1
    return np.rint(levels / 255 * white * 0.999).astype(dtype)


def linear(levels):
    codes = levels / 255
    return 255 * np.where(codes <= 0.04045, codes / 12.92, ((codes + 0.055) / 1.055) ** 2.4)


def tiff_file(samples, photometric="rgb", planar=False, **options):
    out = BytesIO()
    if samples.dtype.kind == "f":
        options.setdefault("iccprofile", SRGB)
    if samples.shape[2] > 1:
        options["planarconfig"] = "separate" if planar else "contig"
    samples = np.moveaxis(samples, 2, 0) if planar else samples
    tifffile.imwrite(out, samples.squeeze(), photometric=photometric, metadata=None, **options)
    return out.getvalue()


def with_tags(data, **values):
    file = BytesIO(data)
    tags = tifffile.TiffFile(file).pages.first.tags
    for name, value in values.items():
        tags[name].overwrite(value)
    return file.getvalue()


def error(data, expected):
    """Return the largest difference between the published picture and the expected levels."""
    original = decode(data)
    picture = finish(original.picture, original, [])
    return np.abs(np.asarray(in_srgb(picture), int) - expected).max()


@pytest.mark.parametrize("dtype", ["u1", "u2", "f2", "f4", "f8"])
@pytest.mark.parametrize("model", MODELS)
def test_every_layout_shows_the_same_picture(model, dtype):
    levels, expected = MODELS[model]
    layouts = (
        *({}, {"rowsperstrip": 5}, {"tile": (32, 32)}, {"bigtiff": True}),
        *({"compression": "lzw", "predictor": True}, {"compression": "zlib", "tile": (16, 32)}),
        *({"compression": "packbits"}, {"compression": "zstd"}),
    )
    for order, planar, layout in product("<>", (False, True), layouts):
        data = tiff_file(stored(levels, dtype), model, planar, byteorder=order, **layout)
        assert error(data, expected) <= 1, (order, planar, layout)


@pytest.mark.parametrize("dtype", ["u1", "u2", "f4"])
@pytest.mark.parametrize("model", MODELS)
def test_only_alpha_channels_make_a_picture_transparent(model, dtype):
    levels, opaque = MODELS[model]
    alpha = 0 * GREYS + 153
    clear = 255 - 0.6 * (255 - opaque) if model == "separated" else np.dstack((opaque + 0 * CHART, alpha))
    cases = (
        ((levels, alpha), ["unassalpha"], clear),
        ((levels * 0.6, alpha), ["assocalpha"], clear),
        ((levels, alpha), ["unspecified"], opaque),
        ((levels, GREYS, alpha), ["unspecified", "unassalpha"], clear),
    )
    for (channels, extras, expected), planar, order, compression in product(cases, (0, 1), "<>", (1, 5)):
        options = {"extrasamples": extras, "byteorder": order, "compression": compression}
        data = tiff_file(stored(np.dstack(channels), dtype), model, planar, **options)
        assert error(data, expected) <= 1, (planar, options)


@pytest.mark.parametrize("bits", [10, 12, 14])
def test_the_bits_of_scanners_reach_white(bits):
    for model, (levels, expected) in MODELS.items():
        samples = stored(levels, bits=bits)
        assert error(tiff_file(samples, model, bitspersample=bits), expected) <= 1
        assert error(tiff_file(samples, model, extratags=[(281, "H", 1, 2**bits - 1)]), expected) <= 1
        assert error(tiff_file(stored(levels), model, extratags=[(281, "H", 1, 2**bits - 1)]), expected) <= 1


def test_lab_and_palettes_have_their_colours():
    lab = imagecodecs.cms_transform(
        CHART.astype("u1"), imagecodecs.cms_profile("srgb"), imagecodecs.cms_profile("lab4"),
        colorspace="rgb", outcolorspace="lab", outdtype="f4",
    )  # fmt: skip
    deep = np.rint(lab * (655.35, 256, 256)).astype(int)
    assert error(tiff_file(deep.astype("u2"), "cielab"), CHART) <= 2
    assert error(tiff_file(np.add(deep, (0, 32_768, 32_768)).astype("u2"), "icclab"), CHART) <= 2
    assert error(tiff_file(np.rint(lab * (2.55, 1, 1)).astype(int).astype("u1"), "cielab"), CHART) <= 5
    palette = np.zeros((3, 65_536), "u2")
    palette[:, FIELDS[..., 0].ravel() * 200] = stored(FIELDS).reshape(4, 3).T
    assert error(tiff_file((GREYS * 200).astype("u2"), "palette", colormap=palette), CHART) <= 1
    palette = np.zeros((3, 256), "u2")
    palette[:, 1] = 65_535
    two_colours = tiff_file((GREYS > 99).astype("u1"), "palette", colormap=palette, bitspersample=1)
    assert error(two_colours, 255 * (GREYS > 99)) == 0


def test_lab_may_have_another_white():
    blue = np.rint(np.full((4, 4, 3), (32.3, 79.19, -107.86)) * (655.35, 256, 256)).astype(int)  # under D65
    white = (318, "2I", 2, (3127, 10_000, 3290, 10_000))
    assert error(tiff_file(blue.astype("u2"), "cielab", extratags=[white]), (0, 0, 255)) <= 2


def png_file(samples, name, body):
    data = imagecodecs.png_encode(samples.squeeze())
    chunk = struct.pack(">I", len(body)) + name + body + struct.pack(">I", zlib.crc32(name + body))
    return data[:33] + chunk + data[33:]


def heic_file(levels, profile=LINEAR):
    out = BytesIO()
    picture = pillow_heif.from_bytes("RGB;16", levels.shape[1::-1], stored(levels).tobytes())
    picture.save(out, quality=-1, chroma=444, matrix_coefficients=0, icc_profile=profile)
    return out.getvalue()


def table_profile():
    """Return a profile for linear sRGB that has a table in place of a matrix, as those of scanners have."""
    to_xyz = np.array([(0.4361, 0.2225, 0.0139), (0.3851, 0.7169, 0.0971), (0.1431, 0.0606, 0.7141)])
    corners = np.rint(np.array(list(product((0, 1), repeat=3))) @ to_xyz * 32_768).astype(">u2").tobytes()
    straight = struct.pack(">HH", 0, 65_535) * 3
    table = b"mft2\0\0\0\0\3\3\2\0" + (65_536 * np.eye(3)).astype(">i4").tobytes() + b"\0\2\0\2"
    table += straight + corners + straight
    head = struct.pack(">I", 144 + len(table)) + LINEAR[4:12] + b"scnr" + LINEAR[16:128]
    return head + struct.pack(">I4sII", 1, b"A2B0", 144, len(table)) + table


LINEAR_FILES = {
    "TIFF": lambda levels: tiff_file(stored(levels), iccprofile=LINEAR),
    "TIFF of a scanner": lambda levels: tiff_file(stored(levels), iccprofile=table_profile()),
    "TIFF with floats": lambda levels: tiff_file(stored(levels, "f4"), planar=True, iccprofile=LINEAR),
    "PNG with a profile": lambda levels: png_file(stored(levels), b"iCCP", b"a\0\0" + zlib.compress(LINEAR)),
    "PNG with a gamma": lambda levels: png_file(stored(levels), b"gAMA", struct.pack(">I", 100_000)),
    "PNG with code points": lambda levels: png_file(stored(levels), b"cICP", b"\1\x08\0\1"),
    "JPEG XL": lambda levels: imagecodecs.jpegxl_encode(stored(levels), effort=1, transfer=LINEAR_CURVE),
    "JPEG XL with 12 bits": lambda levels: imagecodecs.jpegxl_encode(
        stored(levels, bits=12), bitspersample=12, transfer=LINEAR_CURVE
    ),
    "JPEG XL with floats": lambda levels: imagecodecs.jpegxl_encode(stored(levels, "f4"), effort=1),
    "JPEG XL with frames": lambda levels: imagecodecs.jpegxl_encode(
        np.stack([stored(levels, bits=14)] * 2), bitspersample=14, effort=1, transfer=LINEAR_CURVE
    ),
    "AVIF": lambda levels: imagecodecs.avif_encode(
        stored(levels, bits=12), bitspersample=12, primaries=1, transfer=8, speed=10
    ),
    "HEIC": heic_file,
}


@pytest.mark.parametrize("name", LINEAR_FILES)
@needs_wheels
def test_linear_files_keep_their_shadows_and_colours(name):
    for levels in (SHADOWS.repeat(3, 2), CHART):
        # HEIC has ten bits, whose first step is three levels of sRGB.
        assert error(bytes(LINEAR_FILES[name](linear(levels))), levels) <= (3 if name == "HEIC" else 2)


@needs_wheels
def test_linear_greys_keep_their_shadows():
    samples = stored(linear(SHADOWS))
    with_alpha = np.dstack((samples, np.full_like(samples, 65_535)))
    for data in (
        tiff_file(samples, "minisblack", iccprofile=LINEAR_GREY),
        tiff_file(65_535 - samples, "miniswhite", iccprofile=LINEAR),
        png_file(with_alpha, b"iCCP", b"a\0\0" + zlib.compress(LINEAR_GREY)),
        imagecodecs.jpegxl_encode(with_alpha, effort=1, transfer=LINEAR_CURVE),
        imagecodecs.jpegxl_encode(stored(linear(SHADOWS), "f2").squeeze(), effort=1),
    ):
        assert error(bytes(data), SHADOWS) <= 1
    assert error(heic_file(linear(SHADOWS.repeat(3, 2)), LINEAR_GREY), SHADOWS) <= 3


@pytest.mark.parametrize(("photometric", "levels"), [("gray", GREYS), ("rgb", CHART)])
@pytest.mark.parametrize("extra_count", [1, 2])
@pytest.mark.parametrize("first", ["UNSPECIFIED", "UNASSALPHA"])
@needs_wheels
def test_other_channels_of_jpeg_xl_are_neither_colours_nor_transparency(
    photometric, levels, extra_count, first
):
    extras = [np.full_like(GREYS, level) for level in (100, 200)[:extra_count]]
    data = imagecodecs.jpegxl_encode(
        stored(np.dstack((linear(levels), *extras))), photometric=photometric, frames=False, effort=1,
        extrasample=imagecodecs.JPEGXL.EXTRA[first], transfer=LINEAR_CURVE,
    )  # fmt: skip
    expected = np.dstack((levels, extras[0])) if first == "UNASSALPHA" else levels
    found = np.atleast_3d(decode(bytes(data)).picture)
    assert found.shape == expected.shape and np.abs(found - expected).max() <= 1


def test_usual_files_do_not_need_the_second_library(monkeypatch):
    monkeypatch.delattr(tiff, "main_page")
    pro_photo = icc_profile(Colours(BT709, "gamma", 1.8))
    for dtype, profile in product(("u1", "u2"), (None, pro_photo, SRGB)):
        assert decode(tiff_file(stored(CHART, dtype), iccprofile=profile)).width == 48


@pytest.mark.parametrize("model", MODELS)
def test_pictures_are_turned_upright(model):
    levels, expected = MODELS[model]
    for dtype, planar, compression in product(("u1", "u2"), (False, True), (1, 5)):
        lying = np.rot90(stored(levels, dtype))
        data = tiff_file(lying, model, planar, compression=compression, extratags=[(274, "H", 1, 6)])
        assert error(data, expected) <= 1


@pytest.mark.parametrize("children", [None, 1])
def test_a_thumbnail_in_front_is_skipped(children):
    out = BytesIO()
    with tifffile.TiffWriter(out) as file:
        file.write(CHART[::4, ::4].astype("u1"), subfiletype=1, subifds=children, iccprofile=LINEAR)
        file.write(stored(linear(CHART)))
    assert error(out.getvalue(), CHART) <= 1


REFUSED = {
    "signed numbers of 16 bits": lambda: tiff_file(GREYS.astype("i2"), "minisblack"),
    "signed numbers of 8 bits": lambda: tiff_file(GREYS.astype("i1"), "minisblack"),
    "32 bits per colour": lambda: tiff_file(stored(CHART, "u4")),
    "32 bits far beyond black or white": lambda: tiff_file(CHART.astype("f4")),
    "32 bits without a colour profile": lambda: tiff_file(stored(CHART, "f4"), iccprofile=None),
    "compression JPEG2000": lambda: tiff_file(stored(CHART), compression="jpeg2000"),
    "compression 4711": lambda: with_tags(tiff_file(stored(CHART)), Compression=4711),
    "YCBCR with 16 bits": lambda: tiff_file(stored(CHART), "ycbcr"),
    "subsampled": lambda: with_tags(tiff_file(stored(CHART, "u1"), "ycbcr"), YCbCrSubSampling=(2, 2)),
    "other inks": lambda: with_tags(tiff_file(stored(CHART)), PhotometricInterpretation=5),
    "100 megapixels": lambda: with_tags(tiff_file(stored(CHART, "f4")), ImageWidth=4_000_000),
    "600 MB": lambda: with_tags(tiff_file(stored(CHART, "f4")), ImageWidth=2_000_000),
    "MB without": lambda: with_tags(tiff_file(stored(CHART, "f4"), tile=(32, 48)), TileWidth=1 << 30),
}


@pytest.mark.parametrize("reason", REFUSED)
def test_sound_files_are_refused_for_the_true_reason(reason):
    with pytest.raises(ImageRefused, match=reason) as refusal:
        decode(REFUSED[reason]())
    texts = [key for _, words, key in CAUSES if words and words in refusal.value.reason]  # of the web app
    assert texts and "photo_damaged" not in texts


def test_a_few_floats_beyond_white_are_clipped():
    samples, expected = stored(CHART, "f4"), CHART.copy()
    samples[0, 0], expected[0, 0] = (np.inf, np.nan, -3), (255, 0, 0)
    assert error(tiff_file(samples), expected) == 0


@pytest.mark.parametrize(("planar", "compression"), list(product((False, True), (1, 5, 8))))
def test_incomplete_files_are_called_damaged(planar, compression):
    data = tiff_file(stored(CHART), planar=planar, compression=compression, rowsperstrip=8)
    for damaged in (data[:-20], data[:60], data[:8], with_tags(data, ImageLength=64)):
        with pytest.raises(ImageRefused, match="damaged or cut short"):
            decode(damaged)


def test_changed_tags_never_crash_the_decoder():
    chance = random.Random(1)
    whole = tiff_file(stored(CHART), planar=True, compression="lzw")
    refused = 0
    for _ in range(200):
        data = bytearray(whole)
        data[chance.randrange(4, 220)] = chance.randrange(18)
        try:
            decode(bytes(data))
        except ImageRefused:
            refused += 1
    assert 20 < refused < 180


@pytest.mark.parametrize("layout", [{"rowsperstrip": 32}, {"tile": (32, 48)}])
def test_a_strip_or_tile_with_too_few_rows_is_called_damaged(layout):
    samples, out = stored(CHART), BytesIO()
    tifffile.imwrite(
        out, iter([zlib.compress(samples[:16].tobytes())]), shape=samples.shape, dtype=samples.dtype,
        photometric="rgb", compression="zlib", iccprofile=LINEAR, **layout,
    )  # fmt: skip
    with pytest.raises(ImageRefused, match="a part of the picture data is missing"):
        decode(out.getvalue())
