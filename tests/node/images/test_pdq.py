"""Perceptual hashes equal those of the reference implementation, and are similar for similar pictures."""

import math
from io import BytesIO

import pytest
from PIL import Image

from cli.drawings import landscape
from node.images import pdq
from node.images.list_matching import perceptual_hashes

# Of `pixels(seed)`, by Meta's implementation: the picture, and turned by 90° and mirrored ones.
REFERENCE = {
    1: (
        "aaa5554beaa7454baaa7554baab7554baab7555daab4aaaa5552aaa4aaa4000f",
        "08b682b70ab68ab70ab622b7aab6aab7aab6aab7aab67517555155185799003e",
        "22a58ab40aa70ab4aaa7aab4aaa7aab4aab7aaa2aab455555552555baaa4fff0",
        "09e381e20ae347e20fe337e2bfe37fe2ffe3ffe2ffe300420004004d02cc556b",
    ),
    2: (
        "eaaef647aaae9a47aaae7047aaae4547aaaaf747aaa555425554aaa5000d555a",
        "baa43aa66ae422a62aa43ea6aae4baa6aaa4aaa6aaa4fff6aa830091ffd1aa99",
        "aaae09b8aaae6db8aaae8fb8aaaefbb8aaaa08b8aaa5aabd5554555a000daaa5",
        "02b100e302b100f30ab102e3aab12af3abf1abf3fff1aaa35fd655c4aa84ffcc",
    ),
}


def pixels(seed):
    return bytes(
        int(
            128
            + 50 * math.sin((x + seed) * 0.21 + y * 0.05 * seed)
            + 40 * math.cos(y * 0.33 - x * 0.02 * seed)
            + 30 * math.sin(x * y * 0.004 + seed)
        )
        for y in range(pdq.EDGE)
        for x in range(pdq.EDGE)
    )


@pytest.mark.parametrize("seed", REFERENCE)
def test_hashes_are_those_of_the_reference_implementation(seed):
    found = pdq.fingerprint(pixels(seed))
    assert found.quality == 100
    assert found.hashes[0].hex() == REFERENCE[seed][0]
    assert set(REFERENCE[seed]) <= {one.hex() for one in found.hashes}


def test_pictures_without_details_have_no_hash():
    assert perceptual_hashes(Image.new("RGB", (640, 480), (90, 120, 200))) == ()


def changed(picture):
    """The same photo as people send it again."""
    width, height = picture.size
    out = BytesIO()
    picture.resize((width // 4, height // 4)).save(out, "JPEG", quality=20)
    return {
        "scaled and recompressed": Image.open(out),
        "cropped": picture.crop((width // 100, height // 100, width * 99 // 100, height * 99 // 100)),
        "brighter": picture.point([min(255, value + 10) for value in range(256)] * 3),
        "grey": picture.convert("L"),
        "mirrored": picture.transpose(Image.Transpose.FLIP_LEFT_RIGHT),
        "upside down": picture.transpose(Image.Transpose.ROTATE_180),
        "turned": picture.transpose(Image.Transpose.ROTATE_90),
    }


@pytest.mark.slow
def test_changed_photos_match_and_others_do_not():
    photos = [Image.open(BytesIO(landscape(seed))) for seed in range(4)]
    listed = [perceptual_hashes(photo)[0] for photo in photos]
    for number, photo in enumerate(photos):
        for name, other in changed(photo).items():
            near = [min(pdq.distance(one, hash) for one in perceptual_hashes(other)) for hash in listed]
            assert near[number] <= pdq.DISTANCE_MAX, name
            assert min(near[:number] + near[number + 1 :]) > pdq.DISTANCE_MAX, name
