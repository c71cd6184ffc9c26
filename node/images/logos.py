"""Makes a site's logo for headers, browser tabs and installed apps. Runs in worker processes only.

All files are PNG, because icons need transparency and not all browsers take other formats. One that would be
large, such as a photo, gets 256 colours, so the sizes have a bound.
"""

import importlib
from io import BytesIO
from pathlib import Path
from typing import Final

from blake3 import blake3
from PIL import Image, ImageDraw

from node.images.decode import CODECS, decode
from node.images.jobs import Derived, DerivedFile
from node.images.probe import PNG
from node.images.variants import finish, read_original, resize

# Codecs that cannot be loaded fail here, before any image could be blamed.
for codec in CODECS[PNG]:
    importlib.import_module(codec)

HEADER: Final = (480, 96)  # pixels: three times the header's height, and at most five times as wide
SAFE_SHARE: Final = 0.7  # of a maskable icon's edge; devices may cut off what is outside of a circle
WHITE: Final = (255, 255, 255, 255)
COLOURS: Final = 256
LARGE_BYTES: Final = 100_000
DECODED_EDGE: Final = 1080
# The backgrounds of pages (`--paper` in `style.css`), and the grey levels that can hardly be seen on them.
LIGHT_PAPER: Final = (0xFA, 0xF8, 0xF4, 255)
DARK_PAPER: Final = (0x14, 0x12, 0x10, 255)
LIGHT_LEVELS: Final = slice(224, 256)
DARK_LEVELS: Final = slice(0, 56)
PLATE_MARGIN: Final = 9  # pixels


def make_logo(source: Path, into: Path) -> Derived:
    """Decode the picture at `source` and write the files of a logo into the existing directory `into`. Raises
    what `variants.make_variants` raises."""
    original = decode(read_original(source), DECODED_EDGE)
    size = _fitting(original.picture.size, (DECODED_EDGE, DECODED_EDGE))
    picture = finish(resize(original.picture, size), original, []).convert("RGBA")
    box = picture.getbbox(alpha_only=True)
    if box is not None:  # without transparent margins, the logo is as large as it can be
        picture = picture.crop(box)
    plate = _plate_colour(picture)
    ground = DARK_PAPER if plate == DARK_PAPER else WHITE
    return Derived(
        (
            _write(into, "logo.png", _header(picture, plate)),
            _write(into, "icon-192.png", _icon(picture, 192)),
            _write(into, "icon-512.png", _icon(picture, 512)),
            _write(into, "maskable-512.png", _icon(picture, 512, SAFE_SHARE, ground)),
        )
    )


def _plate_colour(picture: Image.Image) -> tuple[int, int, int, int] | None:
    """Return the background for a logo that would vanish in one theme. It is that of the other theme, in
    which the plate cannot be seen."""
    counts = picture.convert("L").histogram(picture.getchannel("A").point(lambda alpha: alpha // 128))
    opaque = sum(counts)
    if opaque in (0, picture.width * picture.height):
        return None
    light_share, dark_share = sum(counts[LIGHT_LEVELS]) / opaque, sum(counts[DARK_LEVELS]) / opaque
    if light_share > 0.9:  # with less, white is probably the background of a badge
        return DARK_PAPER
    # Black letters next to a coloured emblem need a plate; a black badge with white letters does not.
    return LIGHT_PAPER if dark_share > 0.25 and light_share < 0.1 else None


def _header(picture: Image.Image, plate: tuple[int, int, int, int] | None) -> Image.Image:
    """Return the logo for pages, on a rounded plate if that has a colour."""
    if plate is None:
        return picture.resize(_fitting(picture.size, HEADER))
    margins = 2 * PLATE_MARGIN
    picture = picture.resize(_fitting(picture.size, (HEADER[0] - margins, HEADER[1] - margins)))
    logo = Image.new("RGBA", (picture.width + margins, picture.height + margins))
    logo.info.update(picture.info)  # the colour profile
    ImageDraw.Draw(logo).rounded_rectangle((0, 0, logo.width - 1, logo.height - 1), PLATE_MARGIN, plate)
    logo.alpha_composite(picture, (PLATE_MARGIN, PLATE_MARGIN))
    return logo


def _fitting(size: tuple[int, int], bounds: tuple[int, int]) -> tuple[int, int]:
    """Return the size with the same proportions that fits. Small pictures stay small."""
    factor = min(1.0, bounds[0] / size[0], bounds[1] / size[1])
    return max(1, round(size[0] * factor)), max(1, round(size[1] * factor))


def _icon(
    picture: Image.Image, edge: int, share: float = 1.0, ground: tuple[int, int, int, int] = (0, 0, 0, 0)
) -> Image.Image:
    """Return the whole picture in the middle of a square."""
    factor = edge * share / max(picture.size)
    width, height = (max(1, round(side * factor)) for side in picture.size)
    icon = Image.new("RGBA", (edge, edge), ground)
    icon.info.update(picture.info)  # the colour profile
    icon.alpha_composite(picture.resize((width, height)), ((edge - width) // 2, (edge - height) // 2))
    return icon


def _write(into: Path, name: str, picture: Image.Image) -> DerivedFile:
    data = _png(picture)
    if len(data) > LARGE_BYTES:
        data = _png(picture.quantize(COLOURS, Image.Quantize.FASTOCTREE))
    path = into / name
    path.write_bytes(data)
    return DerivedFile(name, PNG.mime, path, len(data), blake3(data).digest())


def _png(picture: Image.Image) -> bytes:
    buffer = BytesIO()
    picture.save(buffer, "PNG", optimize=True)
    return buffer.getvalue()
