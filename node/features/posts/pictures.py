"""What a page contains for a photo before it is loaded: `srcset`, proportions and a placeholder; pure.

The placeholder is a few coloured squares in SVG, blurred by the style sheet. It needs neither a `style`
attribute nor a `data:` URL, which the content security policy forbids. Scripts draw the same
(`static/pictures.js`); a test compares them.
"""

import re
from collections.abc import Sequence
from functools import lru_cache
from typing import Final, Protocol

from blurhash import decode as blur_of
from markupsafe import Markup
from msgspec import structs

from node.features.posts.views import MediaView
from node.social.photo_sizes import EDGES as ALL_EDGES
from node.social.photo_sizes import LARGER, THUMBNAIL

SQUARES_LONG: Final = 4  # along the longer edge, as many as our BlurHashes have components
SQUARES_SHORT: Final = 3
PLACEHOLDERS_KEPT: Final = 8192  # about 1 KB each; decoding one takes 0.1 ms
TALLEST: Final = 1.25  # height / width of the tallest photo in the feed; taller ones are cropped
# Photos in rows; `pages.css` must agree. A photo beyond these ratios gets margins.
RATIO_PERCENT_MIN: Final = 40
RATIO_PERCENT_MAX: Final = 600
ROW_REM: Final = 15  # the usual height of a row, from 60rem on
ROW_VW: Final = 33
EDGES: Final = {size: edge for size, edge in ALL_EDGES.items() if size != THUMBNAIL}
_EXISTING: Final = re.compile(r"/media/[0-9a-f]{64}\.")  # a file, not a URL that has one made


def widths(medium: MediaView) -> dict[str, int]:
    """Return the width in pixels of each scaled size, as `images/variants.py` makes them."""
    longest = max(medium.width, medium.height, 1)
    return {
        name: medium.width if edge >= longest else max(1, round(medium.width * edge / longest))
        for name, edge in EDGES.items()
    }


def heights(medium: MediaView) -> dict[str, int]:
    """Return the height in pixels of each scaled size."""
    return widths(structs.replace(medium, width=medium.height, height=medium.width))


class _Sized(Protocol):
    @property
    def width(self) -> int: ...
    @property
    def height(self) -> int: ...


def _ratio_percent(picture: _Sized | None) -> int:
    if picture is None or not picture.height:
        return 100
    return min(RATIO_PERCENT_MAX, max(RATIO_PERCENT_MIN, round(100 * picture.width / picture.height)))


def ratio(picture: _Sized | None) -> str:
    """Return width / height with three digits, such as "1.50". The style sheet has a rule for each digit."""
    return f"{_ratio_percent(picture) / 100:.2f}"


def tile_sizes(medium: MediaView) -> str:
    """Return the `sizes` of a photo in a row: its real width, or an estimate for browsers without `auto`."""
    rem, vw = (height * _ratio_percent(medium) // 100 for height in (ROW_REM, ROW_VW))
    return f"auto, (min-width: 60rem) {rem}rem, {min(vw, 100)}vw"


def srcset(medium: MediaView, form: str) -> str:
    """Return the `srcset` of a medium in one format. Of equally wide sizes, only the first is listed."""
    if medium.urls is None:
        return ""
    places: dict[int, str] = {}
    for name, width in widths(medium).items():
        if (urls := getattr(medium.urls, name)) is not None:
            places.setdefault(width, f"{getattr(urls, form)} {width}w")
    return ", ".join(places.values())


def sources(medium: MediaView, asks: bool) -> list[tuple[str, str]]:
    """Return the formats that browsers should prefer to JPEG, best first, each with its `srcset`.

    AVIF files are made on request. Lists of posts name them only when they exist, because a redirect takes
    longer than it saves; the page of a post `asks` for them.
    """
    can_ask = asks and medium.type.startswith("image/")  # the poster of a video has no AVIF file
    forms = ["avif", "webp"] if can_ask or _has_avif(medium) else ["webp"]
    return [(form, srcset(medium, form)) for form in forms]


def _has_avif(medium: MediaView) -> bool:
    """Return whether the sizes that lists show exist as AVIF."""
    urls = medium.urls
    return urls is not None and all(
        _EXISTING.search(getattr(urls, size).avif or "") for size in EDGES if size not in LARGER
    )


def is_tall(medium: MediaView) -> bool:
    return medium.height > TALLEST * medium.width


def blur(medium: MediaView) -> Markup:
    """Return the placeholder of a medium as SVG; nothing if it has none."""
    return _blur(medium.placeholder, medium.width >= medium.height)


@lru_cache(PLACEHOLDERS_KEPT)
def _blur(blurhash: str | None, wide: bool) -> Markup:
    squares = "".join(
        f'<rect x="{x}" y="{y}" width="1.1" height="1.1" fill="{colour}"/>'
        for x, y, colour in placeholder(blurhash, wide)
    )
    box = f"{SQUARES_LONG} {SQUARES_SHORT}" if wide else f"{SQUARES_SHORT} {SQUARES_LONG}"
    start = f'<svg class="blur" viewBox="0 0 {box}" preserveAspectRatio="none" aria-hidden="true">'
    return Markup(f"{start}{squares}</svg>" if squares else "")


def placeholder(blurhash: str | None, wide: bool) -> tuple[tuple[int, int, str], ...]:
    """Squares (x, y, colour), row by row; none if the BlurHash is absent or malformed."""
    columns, rows = (SQUARES_LONG, SQUARES_SHORT) if wide else (SQUARES_SHORT, SQUARES_LONG)
    if not blurhash:
        return ()
    try:
        pixels = blur_of(blurhash, columns, rows)
    except (ValueError, IndexError, KeyError):
        return ()
    return tuple((x, y, _colour(pixel)) for y, row in enumerate(pixels) for x, pixel in enumerate(row))


def _colour(pixel: Sequence[float]) -> str:
    """Four bits per channel are enough for a blurred placeholder."""
    return "#" + "".join(f"{min(15, max(0, int(value)) >> 4):x}" for value in pixel)
