"""Compares a converted model with vectors that the original gave in 32 bits.

onnxruntime has different 8-bit code for each kind of processor, so every installation repeats this check.
"""

from pathlib import Path
from typing import Final

import msgspec
import numpy
from PIL import Image, ImageDraw

from node.features.picture_search.model.encoders import PictureEncoder, TextEncoder

COSINE_MIN: Final = 0.99


class Reference(msgspec.Struct, frozen=True):
    """Vectors of length 1."""

    texts: dict[str, list[float]]
    pictures: dict[str, list[float]]  # of `drawings`


def drawings() -> dict[str, Image.Image]:
    landscape = Image.new("RGB", (320, 240), "white")
    ImageDraw.Draw(landscape).ellipse((80, 40, 240, 200), fill="red")
    portrait = Image.new("RGB", (240, 320), "black")
    ImageDraw.Draw(portrait).rectangle((50, 90, 190, 230), fill="blue")
    return {"red circle": landscape, "blue square": portrait}


def least_cosine(folder: Path, reference_file: Path) -> float:
    """Return the cosine of the worst vector, or NaN. Only one tower is in memory at a time."""
    reference = msgspec.json.decode(reference_file.read_bytes(), type=Reference)
    vectors = list(map(TextEncoder(folder).encode, reference.texts))
    vectors += map(PictureEncoder(folder).encode, [drawings()[name] for name in reference.pictures])
    expected = [*reference.texts.values(), *reference.pictures.values()]
    return float(numpy.multiply(vectors, expected).sum(axis=1).min())
