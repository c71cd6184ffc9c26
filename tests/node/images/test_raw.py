"""The type of a raw file, the choice among its JPEG pictures, and their colours."""

import struct

import numpy as np
import pytest

from node.images import exif, probe, raw
from node.images.colour import ADOBE_RGB_COLOURS
from node.images.decode import decode
from node.images.variant_specs import ImageRefused
from tests.node.images.test_deep_samples import tiff_file
from tests.node.images.test_more_formats import halves, raw_file, saved


def test_a_grey_preview_counts_only_without_one_in_colour():
    grey = saved(halves(1000, 500).convert("L"), "JPEG")
    assert decode(raw_file(probe.TIFF, 160) + grey).raw_preview == (500, 1000)
    assert decode(raw_file(probe.TIFF, 800) + grey).raw_preview == (400, 800)


def test_one_strip_of_several_is_not_a_preview():
    def dng(rows):
        version = (raw.DNG_VERSION, "B", 4, (1, 4, 0, 0))
        samples = np.asarray(halves(800, 64))
        return tiff_file(samples, compression="jpeg", rowsperstrip=rows, extratags=[version])

    assert decode(dng(64)).raw_preview == (800, 64)
    with pytest.raises(ImageRefused, match="no large preview"):
        decode(dng(16))


def number(value):
    return exif.Entry(exif.SHORT, 1, struct.pack("<H", value))


def octets(data):
    return exif.Entry(exif.UNDEFINED, len(data), data)


def directory(tag, value):
    return exif.write(exif.Exif("<", {tag: value}))[8:]


def camera_file(make, note=b"", image=(), photo=(), interoperability=()):
    image = {exif.MAKE: octets(make.encode()), raw.PHOTOMETRIC: number(32803), **dict(image)}
    photo = dict(photo) | ({exif.MAKER_NOTE: octets(note)} if note else {})
    tags = exif.write(exif.Exif("<", image, photo, dict(interoperability)))
    return tags + saved(halves(800, 400), "JPEG")


def cr3(**boxes):
    boxes = {"CMT1": exif.write(exif.Exif("<", {exif.MAKE: octets(b"Canon")})), **boxes}
    body = b"".join(struct.pack(">I4s", len(tags) + 8, name.encode()) + tags for name, tags in boxes.items())
    return b"\0\0\0\x10ftypcrx \0\0\0\1" + body + saved(halves(800, 400), "JPEG")


def is_adobe_rgb(data):
    return decode(data).colours == ADOBE_RGB_COLOURS


@pytest.mark.parametrize(
    ("make", "image", "extension"),
    [
        ("NIKON CORPORATION", {}, "nef"), ("SONY", {}, "arw"), ("RICOH IMAGING COMPANY, LTD.", {}, "pef"),
        ("NIKON", {exif.MODEL: octets(b"COOLPIX P7000"), raw.COMPRESSION: number(6)}, "nrw"),
        ("SAMSUNG", {}, "srw"), ("PENTAX", {raw.DNG_VERSION: octets(b"\1\4\0\0")}, "dng"),
        ("Nikon", {raw.PHOTOMETRIC: number(2)}, "tif"), ("Unknown", {}, "tif"),
    ],
)  # fmt: skip
def test_the_tags_tell_raw_files_from_tiff(make, image, extension):
    assert raw.exact_type(camera_file(make, image=image), probe.TIFF).extension == extension


@pytest.mark.parametrize(
    ("make", "start", "tag", "adobe_rgb", "srgb"),
    [
        ("NIKON", b"Nikon\0\2\x10\0\0II*\0\x08\0\0\0", 0x001E, 2, 1), ("Canon", b"", 0x00B4, 2, 1),
        ("PENTAX", b"AOC\0II", 0x0037, 1, 0), ("RICOH", b"PENTAX \0II", 0x0037, 1, 0),
        ("SONY", b"", 0xB029, 7, 0), ("SAMSUNG", b"", 0xA011, 1, 0),
        # The first directory points to the one that follows it.
        ("OLYMPUS", b"OLYMPUS\0II\3\0" + directory(0x2020, number(30)), 0x0507, 1, 0),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)  # fmt: skip
def test_the_note_of_the_maker_names_the_colours(make, start, tag, adobe_rgb, srgb):
    note = start + directory(tag, number(adobe_rgb))
    assert is_adobe_rgb(camera_file(make, note))
    assert not is_adobe_rgb(camera_file(make, start + directory(tag, number(srgb))))
    assert not is_adobe_rgb(camera_file(make, note, {raw.PREVIEW_COLOUR_SPACE: number(2)}))


def test_other_places_that_name_adobe_rgb():
    index = {exif.INTEROPERABILITY_INDEX: octets(b"R03\0")}
    assert is_adobe_rgb(camera_file("SONY", interoperability=index))
    assert is_adobe_rgb(camera_file("Leica", image={raw.PREVIEW_COLOUR_SPACE: number(3)}))
    assert is_adobe_rgb(cr3(CMT3=exif.write(exif.Exif("<", {0x00B4: number(2)}))))
    photo = exif.write(exif.Exif("<", {exif.INTEROPERABILITY_POINTER: number(26)}))
    assert is_adobe_rgb(cr3(CMT2=photo + directory(*index.popitem())))
    assert not is_adobe_rgb(cr3())
