"""Turns, straightens and crops a decoded original. Runs in worker processes only.

This happens before anything is scaled, so no later filter can mix in what was cropped away.
"""

import math
from typing import Final

import msgspec
from PIL import Image

from node.images.decode import LYING, UPRIGHT, Original, decode
from node.images.variant_specs import SCALED
from node.social.records import UNCROPPED, WHOLE, PhotoEdit

# The operation that corrects each EXIF orientation (EXIF 2.32, §4.6.4); orientation 1 needs none.
UPRIGHT_BY: Final = {
    2: Image.Transpose.FLIP_LEFT_RIGHT,
    3: Image.Transpose.ROTATE_180,
    4: Image.Transpose.FLIP_TOP_BOTTOM,
    5: Image.Transpose.TRANSPOSE,
    6: Image.Transpose.ROTATE_270,
    7: Image.Transpose.TRANSVERSE,
    8: Image.Transpose.ROTATE_90,
}
TURNED_BY: Final = {1: UPRIGHT_BY[6], 2: UPRIGHT_BY[3], 3: UPRIGHT_BY[8]}  # quarter turns, clockwise
ENLARGED_MAX: Final = 2  # a straightened picture is enlarged by more only if it is far from square


def changes_pixels(edit: PhotoEdit | None) -> bool:
    return edit is not None and bool(edit.turns or edit.angle or edit.crop != UNCROPPED)


def decode_edited(data: bytes, edit: PhotoEdit | None, edge: int = SCALED[-1].edge) -> Original:
    """Like `decode`, but the result is what remains after the edit."""
    if edit is None or not changes_pixels(edit):
        return decode(data, edge)
    share = min(edit.crop[2:]) / WHOLE / (ENLARGED_MAX if edit.angle else 1)
    original = decode(data, math.ceil(edge / share))
    picture, size = original.picture, (original.width, original.height)
    if original.orientation in UPRIGHT_BY:
        picture = picture.transpose(UPRIGHT_BY[original.orientation])
    if edit.turns:
        picture = picture.transpose(TURNED_BY[edit.turns])
    if (original.orientation in LYING) != bool(edit.turns % 2):
        size = size[1], size[0]
    cropped = _straightened(picture, edit) if edit.angle else picture.crop(_box(picture.size, edit))
    width, height = cropped.size if picture.size == size else _size(size, edit)
    return msgspec.structs.replace(original, picture=cropped, width=width, height=height, orientation=UPRIGHT)


def _box(size: tuple[int, int], edit: PhotoEdit) -> tuple[int, int, int, int]:
    """Return the pixels that are completely inside the crop, but at least one."""
    x, y, width, height = edit.crop
    left, top = (min(-(-part * full // WHOLE), full - 1) for part, full in zip((x, y), size, strict=True))
    right, bottom = (x + width) * size[0] // WHOLE, (y + height) * size[1] // WHOLE
    return left, top, max(right, left + 1), max(bottom, top + 1)


def _enlargement(size: tuple[int, int], edit: PhotoEdit) -> float:
    """Return the factor with which the straightened picture covers its frame."""
    angle = math.radians(abs(edit.angle) / 10)
    return math.cos(angle) + math.sin(angle) * max(size) / min(size)


def _size(size: tuple[int, int], edit: PhotoEdit) -> tuple[int, int]:
    """Return the size of the result, whose pixels are as large as those of the picture."""
    left, top, right, bottom = _box(size, edit)
    factor = _enlargement(size, edit)
    return max(1, int((right - left) / factor)), max(1, int((bottom - top) / factor))


def _straightened(picture: Image.Image, edit: PhotoEdit) -> Image.Image:
    left, top, _, _ = _box(picture.size, edit)
    factor, angle = _enlargement(picture.size, edit), math.radians(edit.angle / 10)
    cos, sin = math.cos(angle), math.sin(angle)
    middle_x, middle_y = picture.width / 2, picture.height / 2
    x, y = (left - middle_x) / factor, (top - middle_y) / factor  # the corner of the crop, from the middle
    source = (cos, sin, middle_x + cos * x + sin * y, -sin, cos, middle_y - sin * x + cos * y)
    size = _size(picture.size, edit)
    return picture.transform(size, Image.Transform.AFFINE, source, Image.Resampling.BICUBIC)
