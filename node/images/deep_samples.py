"""Reduces pictures with more than eight bits per colour to eight, without losing their shadows.

Linear data has the darkest 13 levels of sRGB within its first step of 255. So it gets the curve of sRGB
before it is rounded. Runs in worker processes only, and is imported on demand: ordinary photos do not wait
for NumPy.
"""

from collections.abc import Callable
from io import BytesIO
from typing import Any, Final

import imagecodecs
import numpy as np
from numpy.typing import NDArray
from PIL import Image
from PIL.ImageFilter import Color3DLUT

from node.images.colour import with_srgb_curves
from node.images.probe import AVIF, JXL, PNG, MediaType
from node.images.variant_specs import ImageRefused
from node.images.web_colours import FLAGS, INTENT, P3_PROFILE, loses_shadows

Samples = NDArray[Any]  # by row, column and channel

WHITE: Final = 65_535
BAND_PIXELS: Final = 1 << 16  # converted at a time, so that temporary arrays fit into the processor's cache
MODES: Final = {1: "L", 2: "LA", 3: "RGB", 4: "RGBA"}  # by the number of channels
# Floats count from 0 for black to 1 for white. Sharpening and strong colours go a little beyond that.
FLOAT_RANGE: Final = (-0.25, 1.25)
CLIPPED_SHARE_MAX: Final = 0.02  # of samples outside of it: the sun may become white, but not the whole sky
LOOKUP_EDGE: Final = 52  # points along each side of a table: one for every fifth level
LOOKUP_GAMMA: Final = 2.2  # of the levels in which that table is looked up
MEASURED_EDGE: Final = 512  # rows and columns that are compared with the range


def decode_deep(kind: MediaType, data: bytes, bits: int, profile: bytes) -> tuple[Image.Image, bytes]:
    """Decode a PNG, AVIF, HEIC or JPEG XL file with all of its bits. Returns what `reduced` returns."""
    if kind is PNG:
        samples = imagecodecs.png_decode(data)
    elif kind is AVIF:
        samples = imagecodecs.avif_decode(data, 0, numthreads=1)
    elif kind is JXL:
        samples = _jxl_samples(data)
    else:
        import pillow_heif

        samples = np.asarray(
            pillow_heif.open_heif(BytesIO(data), convert_hdr_to_8bit=False, hdr_to_16bit=False)
        )
    samples = np.atleast_3d(samples)
    if _space(profile) == "gray" and samples.shape[2] >= 3 and (samples[..., 0] == samples[..., 2]).all():
        samples = samples[..., 2:]  # the codec has returned grey as RGB
    bits = min(bits, 8 * samples.itemsize)
    check_range(kind, samples)
    return reduced(samples, MODES[samples.shape[2]], profile, lambda band: sixteen_bits(band, bits))


def _jxl_samples(data: bytes) -> Samples:
    """Return the colours and the transparency of the first frame. Other channels are depths or selections."""
    extras = imagecodecs.jpegxl_info(data)["extrachannels"]
    samples = np.atleast_3d(imagecodecs.jpegxl_decode(data, 0, numthreads=1))
    count = samples.shape[2] - len(extras)
    if imagecodecs.JPEGXL.CHANNEL.ALPHA in extras:  # it moves next to the colours, to need no second array
        samples[..., count] = samples[..., count + extras.index(imagecodecs.JPEGXL.CHANNEL.ALPHA)]
        count += 1
    return samples[..., :count]


def check_range(kind: MediaType, samples: Samples) -> None:
    """Raise ImageRefused if floats do not count from black to white, so that much would be clipped."""
    if samples.dtype.kind != "f":
        return
    down, across = (1 + length // MEASURED_EDGE for length in samples.shape[:2])
    measured = samples[::down, ::across]
    if np.mean((measured < FLOAT_RANGE[0]) | (measured > FLOAT_RANGE[1])) > CLIPPED_SHARE_MAX:
        raise ImageRefused(
            f"This {kind.name} image has floating-point numbers of {8 * samples.itemsize} bits far beyond "
            "black or white, as HDR files have; export it with 8 or 16 bits, as integers."
        )


def sixteen_bits(samples: Samples, bits: int) -> Samples:
    """Scale floats, or integers with so many bits, to integers from 0 to WHITE."""
    if samples.dtype.kind == "f":
        shares = np.fmax(samples, 0, dtype=np.float32)  # NaN becomes black
    elif bits == 16:
        return samples
    elif bits == 8:
        return samples * np.uint16(WHITE // 255)
    else:
        shares = samples / np.float32((1 << bits) - 1)
    scaled: Samples = (np.minimum(shares, 1) * WHITE + 0.5).astype(np.uint16)
    return scaled


def reduced(
    samples: Samples, mode: str, profile: bytes, channels_of: Callable[[Samples], Samples]
) -> tuple[Image.Image, bytes]:
    """Return the picture in this mode, and the ICC profile that describes it afterwards.

    `channels_of` converts some rows of `samples` to the channels of the mode, with 16 bits each.
    """
    height, width = samples.shape[:2]
    colour_mode = mode.removesuffix("A")
    colour_count = Image.getmodebands(colour_mode)
    convert, lookup, profile = _conversion(profile, colour_mode)
    picture = Image.new(mode, (width, height), None)
    rows = max(1, BAND_PIXELS // width)
    for top in range(0, height, rows):
        band = channels_of(samples[top : top + rows])
        levels = convert(band[..., :colour_count])
        if mode != colour_mode:
            levels = np.dstack((levels, _rounded(band[..., -1])))
        picture.paste(Image.frombytes(mode, (width, len(band)), levels.tobytes()), (0, top))
    return picture.filter(lookup) if lookup else picture, profile


def _rounded(samples: Samples) -> Samples:
    """Return the nearest of 256 levels: a division by 257 that stays within 16 bits."""
    levels: Samples = ((samples - (samples >> 8) + 128) >> 8).astype(np.uint8)
    return levels


def _conversion(profile: bytes, mode: str) -> tuple[Callable[[Samples], Samples], Color3DLUT | None, bytes]:
    """Return a function from 16 bits to 8, a table to apply afterwards, and the profile of the result."""
    if mode not in (("L",) if _space(profile) == "gray" else ("L", "RGB")) or not loses_shadows(profile):
        return _rounded, None, profile
    target = with_srgb_curves(profile)
    codes = np.arange(WHITE + 1, dtype=np.uint16)
    if mode == "RGB" and not target:  # a scanner's profile, in which the channels depend on each other
        steps = sixteen_bits(np.linspace(0, 1, LOOKUP_EDGE) ** LOOKUP_GAMMA, 16)
        grid = np.stack(np.meshgrid(steps, steps, steps, indexing="ij")[::-1], -1)  # red changes fastest
        lookup = Color3DLUT(LOOKUP_EDGE, _transformed(grid, profile, P3_PROFILE) / WHITE)
        return _rounded(sixteen_bits((codes / WHITE) ** (1 / LOOKUP_GAMMA), 16)).take, lookup, P3_PROFILE
    curves = _rounded(_transformed(codes.repeat(3), profile, target or P3_PROFILE)).T.copy()
    if mode == "L" or (curves == curves[0]).all():
        return curves[0].take, None, target
    return (
        lambda band: np.dstack([curve.take(band[..., at]) for at, curve in enumerate(curves)]),
        None,
        target,
    )


def _transformed(colours: Samples, profile: bytes, target: bytes) -> Samples:
    """Convert RGB colours of 16 bits between two profiles. Returns a row for each colour."""
    picture = colours.reshape(2, -1, 3)
    converted = imagecodecs.cms_transform(
        picture[..., 0].copy() if _space(profile) == "gray" else picture, profile, target,
        colorspace=_space(profile), outcolorspace=_space(target), intent=INTENT,
        flags=FLAGS | imagecodecs.CMS.FLAGS.NOOPTIMIZE,  # the optimised grid is too coarse for linear shadows
    )  # fmt: skip
    return converted.reshape(colours.size // 3, -1)


def _space(profile: bytes) -> str:
    return "gray" if profile[16:20] == b"GRAY" else "rgb"
