"""Encodes finished pictures as WebP, JPEG and AVIF. Runs in worker processes only.

The only metadata is the colour profile of pictures that are not in sRGB, and credits if their author keeps
them. Photos store colour at half the
resolution of brightness (4:2:0), which nobody sees. Where it is visible, as around red letters, JPEG and AVIF
store it at full resolution (4:4:4). WebP cannot do that.
"""

from collections.abc import Callable
from io import BytesIO
from typing import Any, Final

from PIL import Image, ImageChops, ImageFile

from node.images.web_colours import PROFILE

XMP: Final = "xmp"  # in the `info` of a picture
WEBP_QUALITY: Final = 80
WEBP_METHOD: Final = 2  # half the CPU of method 4, and files some 4 % larger
JPEG_QUALITY: Final = 82
AVIF_QUALITY: Final = 62
AVIF_SPEED: Final = 9  # an eighth of the CPU of speed 6, and less than WebP; files some 15 % larger
AVIF_THREADS: Final = 1  # CPU is counted per job, and each thread takes address space from the worker's limit
WHITE: Final = (255, 255, 255)
# Half the resolution is visible if the colour of this share of the pixels changes by this much (of 255). Of
# eight photographs none reaches half of the share, and all drawings exceed it.
COLOUR_ERROR: Final = 16
COLOUR_SHARE: Final = 0.005


def on_white(picture: Image.Image) -> Image.Image:
    """Return an RGB picture; transparent parts become white."""
    if picture.mode == "RGB":
        return picture
    page = Image.new("RGB", picture.size, WHITE)
    page.paste(picture, mask=picture.getchannel("A"))
    page.info = picture.info
    return page


def needs_full_colour(picture: Image.Image) -> bool:
    """Measure whether an RGB picture visibly changes if its colour has half the resolution."""
    levels = [0] * 256
    for channel in picture.convert("YCbCr").split()[1:]:
        halved = channel.reduce(2).resize(channel.size, Image.Resampling.BILINEAR)
        histogram = ImageChops.difference(channel, halved).histogram()
        levels = [level + other for level, other in zip(levels, histogram, strict=True)]
    return sum(levels[COLOUR_ERROR:]) > COLOUR_SHARE * sum(levels)


def webp(picture: Image.Image, full_colour: bool) -> bytes:
    buffer = BytesIO()
    picture.save(buffer, "WEBP", quality=WEBP_QUALITY, method=WEBP_METHOD, **_metadata(picture))
    return buffer.getvalue()


def jpeg(picture: Image.Image, full_colour: bool, quality: int = JPEG_QUALITY) -> bytes:
    buffer = BytesIO()
    subsampling = "4:4:4" if full_colour else "4:2:0"
    if full_colour:  # Pillow's buffer must hold the whole file, and is too small for noise otherwise
        ImageFile.MAXBLOCK = max(ImageFile.MAXBLOCK, 3 * picture.width * picture.height)
    on_white(picture).save(
        buffer,
        "JPEG",
        quality=quality,
        optimize=True,
        subsampling=subsampling,
        **_metadata(picture),
    )
    return buffer.getvalue()


def avif(picture: Image.Image, full_colour: bool) -> bytes:
    buffer = BytesIO()
    picture.save(
        buffer,
        "AVIF",
        quality=AVIF_QUALITY,
        speed=AVIF_SPEED,
        max_threads=AVIF_THREADS,
        subsampling="4:4:4" if full_colour else "4:2:0",
        **_metadata(picture),
    )
    return buffer.getvalue()


def _metadata(picture: Image.Image) -> dict[str, Any]:
    return {"icc_profile": picture.info.get(PROFILE, b""), XMP: picture.info.get(XMP, b"")}


ENCODERS: Final[dict[str, Callable[[Image.Image, bool], bytes]]] = {"webp": webp, "jpeg": jpeg, "avif": avif}
