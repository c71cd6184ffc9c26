"""Converts pictures to the colours in which they are published: sRGB or, if their own colour space has
stronger colours, Display P3.

Phones and cameras write Display P3 or Adobe RGB. Most screens show Display P3, and browsers convert it for
all others by the profile that is embedded in the file. Runs in worker processes only.
"""

from functools import lru_cache
from io import BytesIO
from itertools import product
from typing import Final

from PIL import Image, ImageChops, ImageCms

from node.images.colour import DISPLAY_P3, Colours, compact_profile, exceeds_srgb

PROFILE: Final = "icc_profile"  # in `Image.info`; absent for sRGB, which needs no profile
P3_PROFILE: Final = compact_profile(Colours(DISPLAY_P3))
TRANSFORMS_KEPT: Final = 8
UNCHANGED: Final = 1  # of 255: the difference that a transform between equal colour spaces may make
INTENT: Final = ImageCms.Intent.RELATIVE_COLORIMETRIC
FLAGS: Final = ImageCms.Flags.BLACKPOINTCOMPENSATION


def in_web_colours(picture: Image.Image, profile: bytes, passed_over: list[str]) -> Image.Image:
    """Return an L, RGB or CMYK picture as RGB, with a profile in its `info` if it is not in sRGB. Without a
    matching `profile`, it counts as sRGB already; an unusable one is added to `passed_over`."""
    if not profile:
        return _plain(picture)
    try:
        source = ImageCms.ImageCmsProfile(BytesIO(profile))
        space = str(source.profile.xcolor_space).strip()
        if space == "RGB" and picture.mode == "L":
            picture = picture.convert("RGB")
        if {"GRAY": "L"}.get(space, space) != picture.mode:
            passed_over.append(f"a colour profile for {space[:8]} in a picture of mode {picture.mode}")
            return _plain(picture)
        is_wide = space == "RGB" and exceeds_srgb(profile)
        transform = _transform(profile, picture.mode, is_wide)
        converted = _plain(picture) if transform is None else ImageCms.applyTransform(picture, transform)
    except (ImageCms.PyCMSError, OSError, ValueError, TypeError) as error:
        passed_over.append(f"an unusable colour profile: {str(error)[:80]}")
        return _plain(picture)
    if converted is None:
        raise RuntimeError("the colour transform returned nothing")
    converted.info = {PROFILE: P3_PROFILE} if is_wide else {}
    return converted


def in_srgb(picture: Image.Image) -> Image.Image:
    """Return a published RGB picture in sRGB."""
    if PROFILE not in picture.info:
        return picture
    transform = ImageCms.buildTransform(_p3(), _srgb(), "RGB", "RGB", INTENT, FLAGS)
    converted = ImageCms.applyTransform(picture, transform)
    if converted is None:
        raise RuntimeError("the colour transform returned nothing")
    return converted


def _plain(picture: Image.Image) -> Image.Image:
    plain = picture.convert("RGB")
    plain.info = {}
    return plain


def _p3() -> ImageCms.ImageCmsProfile:
    return ImageCms.ImageCmsProfile(BytesIO(P3_PROFILE))


def _srgb() -> ImageCms.ImageCmsProfile:
    return ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB"))


@lru_cache(TRANSFORMS_KEPT)
def _transform(profile: bytes, mode: str, is_wide: bool) -> ImageCms.ImageCmsTransform | None:
    """The transform to the published colours; None if it would change nothing, as for most photos."""
    source = ImageCms.ImageCmsProfile(BytesIO(profile))
    target = _p3() if is_wide else _srgb()
    transform = ImageCms.buildTransform(source, target, mode, "RGB", INTENT, FLAGS)
    if mode != "RGB":
        return transform
    samples = _samples()
    converted = ImageCms.applyTransform(samples, transform)
    if converted is None:
        raise RuntimeError("the colour transform returned nothing")
    differences = ImageChops.difference(samples, converted).getextrema()
    is_same = all(isinstance(difference, tuple) and difference[1] <= UNCHANGED for difference in differences)
    return None if is_same else transform


def _samples() -> Image.Image:
    """Return a picture with colours from the whole RGB cube."""
    steps = range(0, 256, 17)
    colours = product(steps, repeat=3)
    return Image.frombytes("RGB", (16, 256), bytes(level for colour in colours for level in colour))
