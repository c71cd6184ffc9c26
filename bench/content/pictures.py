"""Generates photos that take as long to decode, scale and compress as those of a camera."""

import os
from io import BytesIO
from typing import Final

from PIL import Image, ImageChops, ImageEnhance

CAMERA: Final = (4000, 3000)  # 12 megapixels
TINY_CAMERA: Final = (400, 300)  # for runs that only show that a benchmark works
OCTAVES: Final = ((8, 90), (40, 60), (200, 30), (1000, 18))  # (cells along the longer edge, contrast)
GRAIN: Final = 9.0  # standard deviation of the finest noise; the maximum brightness is 255
QUALITY: Final = 90
SEGMENT_BYTES_MAX: Final = 65_533  # of a JPEG comment, including two bytes for its length (ITU T.81 §B.2.4.5)
BOUNDARY: Final = "bench-boundary-7MA4YWxk"  # of the form with which a photo is uploaded
_START: Final = b"\xff\xd8"


def photograph(size: tuple[int, int] = CAMERA, quality: int = QUALITY) -> bytes:
    """Return a JPEG with soft shapes of several sizes and grain. At 12 megapixels it has about 5 MB."""
    width, height = size
    bands = []
    for _ in range(3):
        band = Image.effect_noise((max(1, width // 500), max(1, height // 500)), 100).resize(
            size, Image.BICUBIC
        )
        for cells, contrast in OCTAVES:
            shape = (cells, max(1, cells * height // width))
            noise = Image.effect_noise(shape, contrast).resize(size, Image.BICUBIC)
            band = ImageChops.add(band, noise, scale=2.0)
            band = ImageEnhance.Contrast(band).enhance(1.3)
        grain = Image.effect_noise(size, GRAIN)
        bands.append(ImageChops.add(band, grain, scale=1.0, offset=-128))
    return _jpeg(Image.merge("RGB", bands), quality)


def photograph_of(size_bytes: int, size: tuple[int, int] = CAMERA) -> bytes:
    """Return a photo of exactly `size_bytes` bytes: the best quality that fits, padded with comments."""
    picture = Image.open(BytesIO(photograph(size, 97)))
    picture.load()
    low, high, best = 5, 97, b""
    while low <= high:
        quality = (low + high) // 2
        data = _jpeg(picture, quality)
        if len(data) + 8 <= size_bytes:
            low, best = quality + 1, data
        else:
            high = quality - 1
    return _filled(best, size_bytes)


def unlike(photo: bytes) -> bytes:
    """Return the same picture with other bytes but the same length. It must come from `photograph_of`,
    because its first comment is changed."""
    at = photo.index(b"\xff\xfe") + 4
    return photo[:at] + os.urandom(2).hex().encode() + photo[at + 4 :]


def numbered(photo: bytes, number: int) -> bytes:
    """Like `unlike`, for so many copies that random ones would repeat. The photo needs ample padding."""
    at = photo.index(b"\xff\xfe") + 4
    return photo[:at] + b"%08d" % number + photo[at + 8 :]


def _jpeg(picture: Image.Image, quality: int) -> bytes:
    into = BytesIO()
    picture.save(into, "JPEG", quality=quality)
    return into.getvalue()


def _filled(jpeg: bytes, size_bytes: int) -> bytes:
    """Insert comment segments at the beginning, until the file has the requested size."""
    missing = size_bytes - len(jpeg)
    segments = b""
    while missing:
        length = min(missing - 2, SEGMENT_BYTES_MAX)
        if missing - 2 - length in range(1, 8):  # leave space for another complete segment
            length -= 8
        segments += b"\xff\xfe" + length.to_bytes(2, "big") + b"-" * (length - 2)
        missing -= 2 + length
    return _START + segments + jpeg[2:]


def multipart(photo: bytes, caption: str) -> bytes:
    """Return the form for POST /v1/photos."""
    head = (
        f'--{BOUNDARY}\r\ncontent-disposition: form-data; name="caption"\r\n\r\n{caption}\r\n'
        f'--{BOUNDARY}\r\ncontent-disposition: form-data; name="photo"; filename="bench.jpg"\r\n'
        "content-type: image/jpeg\r\n\r\n"
    )
    return b"".join((head.encode(), photo, f"\r\n--{BOUNDARY}--\r\n".encode()))
