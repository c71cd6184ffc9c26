"""Converts pictures to the colours in which they are published: sRGB or, if their own colour space has
stronger colours, Display P3.

Phones and cameras write Display P3 or Adobe RGB. Most screens show Display P3, and browsers convert it for
all others by the profile that is embedded in the file. Runs in worker processes only.
"""

from functools import lru_cache
from io import BytesIO
from itertools import pairwise, product
from typing import Final

from PIL import Image, ImageChops, ImageCms

from node.images.colour import DISPLAY_P3, Colours, compact_profile, declared_by, exceeds_srgb

PROFILE: Final = "icc_profile"  # in `Image.info`; absent for sRGB, which needs no profile
P3_PROFILE: Final = compact_profile(Colours(DISPLAY_P3))
TRANSFORMS_KEPT: Final = 8
UNCHANGED: Final = 1  # of 255: the difference that a transform between equal colour spaces may make
DARK_LEVELS: Final = 32  # of 255
STEP_MAX: Final = 2  # in sRGB, between neighbours among them; the gamma of 1.8 in ProPhoto RGB reaches it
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


def loses_shadows(profile: bytes) -> bool:
    """Return whether eight bits are too coarse for the dark parts of a picture with this profile, as for
    linear data. An unusable profile is reported later, by `in_web_colours`."""
    space = {b"GRAY": "L", b"RGB ": "RGB"}.get(profile[16:20])
    if space is None or declared_by(profile):
        return False
    greys = Image.frombytes("L", (DARK_LEVELS, 1), bytes(range(DARK_LEVELS))).convert(space)
    try:
        source = ImageCms.ImageCmsProfile(BytesIO(profile))
        exact = ImageCms.buildTransform(
            source, _srgb(), space, "RGB", INTENT, FLAGS | ImageCms.Flags.NOOPTIMIZE
        )
    except (ImageCms.PyCMSError, OSError, ValueError, TypeError):
        return False
    levels = exact.apply(greys).convert("L").tobytes()
    return any(lighter - darker > STEP_MAX for darker, lighter in pairwise(levels))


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
