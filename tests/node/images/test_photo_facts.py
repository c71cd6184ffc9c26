"""How a photo was taken, from EXIF as cameras write it."""

import pytest
from PIL import Image, PngImagePlugin
from PIL.TiffImagePlugin import IFDRational

from node.images import exif
from node.images.photo_facts import facts_of, read_photo
from node.images.probe import JPEG, MEDIA_TYPES, PNG, sniff
from node.social.records import PhotoFacts
from tests.node.images.sample_images import encode, photo


def tags(**values):
    """EXIF with these tags: `x8827=400`."""
    found = Image.Exif()
    for name, value in values.items():
        tag = int(name[1:], 16)
        if isinstance(value, float):
            value = IFDRational(value)
        (found if tag < 0x8000 else found.get_ifd(0x8769))[tag] = value
    return found.tobytes()


def facts(**values):
    return facts_of(exif.read(tags(**values)))


@pytest.mark.parametrize("name", ["jpeg", "heic", "avif", "webp", "png"])
def test_facts_of_every_format(name):
    written = tags(
        x010F="NIKON CORPORATION", x0110="NIKON D750\0\0\0 ", xA434="24-70mm f/2.8", x829D=2.8,
        x829A=0.004, x8827=400, x9003="2024:05:17 18:30:05",
    )  # fmt: skip
    data = encode(photo(64, 48), name, exif=written)
    assert read_photo(data, sniff(data)).facts == PhotoFacts(
        "NIKON D750", "24-70mm f/2.8", "2.8", "1/250", 400, "2024-05-17T18:30:05"
    )


@pytest.mark.parametrize(
    ("make", "model", "camera"),
    [
        ("Canon", "Canon EOS R5", "Canon EOS R5"),
        ("Apple", "iPhone 15 Pro", "Apple iPhone 15 Pro"),
        ("OLYMPUS IMAGING CORP.  ", "E-M10           ", "OLYMPUS E-M10"),
        ("RICOH IMAGING COMPANY, LTD.", "PENTAX K-1", "PENTAX K-1"),
        ("LEICA CAMERA AG", "LEICA Q2", "LEICA Q2"),
        ("SONY", "", "SONY"),
        ("", "ILCE-7M3", "ILCE-7M3"),
        ("Hewlett-Packard Company", "HP Scanjet", "Hewlett-Packard HP Scanjet"),
        ("", "unknown", ""),
        ("----", "    ", ""),
        ("Ca\nnon\x07", "X" * 300, "Ca non " + "X" * 93),
    ],
)
def test_names_of_cameras(make, model, camera):
    assert facts(x010F=make, x0110=model).camera == camera


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (1 / 8000, "1/8000"),
        (0.0166, "1/60"),
        (0.25, "1/4"),
        (0.4, "0.4"),
        (1.0, "1"),
        (30.0, "30"),
        (0.0, ""),
    ],
)
def test_shutter_speeds(seconds, text):
    assert facts(x829A=seconds).shutter_speed == text


def test_a_rational_without_a_denominator_is_unknown():
    nothing = exif.Entry(5, 1, bytes(8))
    broken = exif.Entry(5, 1, b"\0\0\0\1" + bytes(4))
    for entry in (nothing, broken):
        found = facts_of(exif.Exif(">", {}, {0x829D: entry, 0x829A: entry, 0xA432: entry}))
        assert found == PhotoFacts()


@pytest.mark.parametrize(
    ("text", "taken"),
    [
        ("1998:12:31 23:59:59", "1998-12-31T23:59:59"),
        ("2024-05-17 18:30", "2024-05-17T18:30:00"),
        ("2024:05:17", "2024-05-17"),
        ("0000:00:00 00:00:00", ""),
        ("    :  :     :  :  ", ""),
        ("2024:13:45 99:99:99", ""),
    ],
)
def test_times(text, taken):
    assert facts(x9003=text).taken == taken


def test_the_lens_by_its_numbers():
    assert facts(xA432=(24.0, 70.0, 2.8, 2.8)).lens == "24–70 mm f/2.8"
    assert facts(xA432=(50.0, 50.0, 0.0, 0.0)).lens == "50 mm"
    assert facts(xA434="----", xA432=(0.0, 0.0, 0.0, 0.0)).lens == ""


def test_png_with_exif_as_text():
    block = b"Exif\0\0" + tags(x0110="Scanner").removeprefix(b"Exif\0\0")
    texts = PngImagePlugin.PngInfo()
    lines = "\n".join(block.hex()[at : at + 72] for at in range(0, 2 * len(block), 72))
    texts.add_text("Raw profile type exif", f"\nexif\n{len(block):8}\n{lines}\n", zip=True)
    assert read_photo(encode(photo(8, 8), "png", pnginfo=texts), PNG).facts.camera == "Scanner"


def test_anything_else_has_no_facts():
    for kind in MEDIA_TYPES:
        for data in (b"", b"\xff\xd8\xff", bytes(100), b"\xff" * 100, b"\xff\xd8\xff\xe1\0\x10Exif\0\0II*\0"):
            assert read_photo(data, kind).facts == PhotoFacts()
    assert read_photo(encode(photo(8, 8), "jpeg"), JPEG).facts == PhotoFacts()
