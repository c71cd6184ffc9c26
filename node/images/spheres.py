"""Selects the properties that viewers need to show a 360° photo (Google's Photo Sphere XMP); pure.

Headings are compass directions, so they are left out like the place, the times and the software. Pitch and
roll stay, because they only level the horizon.
"""

import re
from typing import Final

from node.images import xmp

SIZES: Final = (
    *("FullPanoWidthPixels", "FullPanoHeightPixels", "CroppedAreaLeftPixels", "CroppedAreaTopPixels"),
    *("CroppedAreaImageWidthPixels", "CroppedAreaImageHeightPixels"),
)
VIEW: Final = (
    *("PosePitchDegrees", "PoseRollDegrees", "InitialViewPitchDegrees", "InitialViewRollDegrees"),
    *("InitialHorizontalFOVDegrees", "InitialVerticalFOVDegrees", "InitialCameraDolly"),
)
PROJECTION: Final = "ProjectionType"
# No other text fits into any of them.
_VALUES: Final = {
    PROJECTION: re.compile(r"(?ai)equirectangular|cylindrical|spherical|rectilinear|cubemap|fisheye"),
    "UsePanoramaViewer": re.compile(r"(?ai)true|false"),
    **dict.fromkeys((*SIZES, *VIEW), re.compile(r"[-+]?[0-9]{1,7}(?:\.[0-9]{1,20})?")),
}


def sphere_properties(texts: xmp.Texts, scale: float = 1.0) -> xmp.Properties:
    """Return the harmless properties, for a picture that was resized by `scale`; empty for other photos."""
    properties: xmp.Properties = {}
    for name, pattern in _VALUES.items():
        value = texts.get(f"{{{xmp.PREFIXES[xmp.SPHERE]}}}{name}", [""])[0].strip()
        if pattern.fullmatch(value):
            is_scaled = name in SIZES and scale != 1
            properties[xmp.SPHERE, name] = (str(round(float(value) * scale)) if is_scaled else value,)
    return properties
