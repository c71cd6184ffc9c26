"""The variants of an image: their specifications, the result of processing, and the refusal.

Pure and without a codec, because the node imports it too: only worker processes decode images (`variants.py`,
`worker.py`), which `worker_pool.py` runs.
"""

import re
from pathlib import Path
from typing import Literal

import msgspec

from node.images.matches import NOT_CHECKED, ListResult
from node.images.probe import TIFF_RAW_TYPES
from node.social import photo_sizes
from node.social.feature_levels import Level
from node.social.photo_sizes import EDGES
from node.social.records import ExactTime, MediaMore, PhotoDescription, PhotoFacts

Format = Literal["webp", "jpeg"]
EXTENSIONS: dict[Format, str] = {"webp": "webp", "jpeg": "jpg"}
FORMATS: tuple[Format, ...] = ("webp", "jpeg")
MIME = {"webp": "image/webp", "jpeg": "image/jpeg", "avif": "image/avif"}


# The number of the settings in `encoding.py` and `variants.py`. Raise it with each change that readers see:
# `heliograph media remake` finds the photos that were made before. 2: the colours of HDR photos. 3: Adobe RGB
# that only EXIF declares. 4: layouts of TIFF, and the shadows of linear files. 5: Adobe RGB that only a
# maker's note declares, and the types of raw files.
ENCODING_SETTINGS = 5


Point = tuple[int, int]  # in percent from the left and from the top of the upright picture
CENTRE: Point = (50, 50)


class Recipe(msgspec.Struct, frozen=True):
    """The size of a variant: `edge` in pixels. A square one crops the centre to edge × edge, any other makes
    `edge` the longest edge.

    Nothing is ever enlarged: of a smaller original, a plain variant has the original's size and a square one
    the edge of its shorter side, so it is still a square.
    """

    name: str
    edge: int
    square: bool = False


THUMBNAIL = Recipe("thumbnail", EDGES["thumbnail"], square=True)
SCALED = tuple(Recipe(name, EDGES[name]) for name in ("small", "medium", "large"))
RECIPES = (THUMBNAIL, *SCALED)
LARGER = tuple(Recipe(name, EDGES[name]) for name in photo_sizes.LARGER)  # made on request


class DerivedSpec(msgspec.Struct, frozen=True):
    recipe: Recipe
    format: str  # of MIME


# The files that are made on request, by name.
DERIVED = {
    f"{recipe.name}.{format}": DerivedSpec(recipe, format)
    for recipe in (*RECIPES, *LARGER)
    for format in MIME
    if format == "avif" or recipe in LARGER
}
UNEDITED = "unedited.jpeg"  # the large size, on which its owner edits a photo; never stored


def contest_file_name(width: int, height: int) -> str:
    """Return the name of the derived file that fits into a contest's box."""
    return f"contest-{width}x{height}.jpeg"


def contest_box(name: str) -> tuple[int, int] | None:
    """Return the box in the name of a contest's file; None for other files."""
    match = re.fullmatch(r"contest-(\d+)x(\d+)\.jpeg", name)
    return (int(match[1]), int(match[2])) if match else None


class VariantFile(msgspec.Struct, frozen=True):
    """One variant in one format: `width` × `height` pixels, `size` bytes at `path`, BLAKE3 `digest` (32
    bytes)."""

    name: str
    format: Format
    width: int
    height: int
    path: Path
    size: int
    digest: bytes


class Processed(msgspec.Struct, frozen=True, tag_field="of", tag="variants"):
    """The result of processing an original.

    `width` × `height` are those of the upright original, in pixels; `type` is the MIME type detected from its
    content; `placeholder` is a BlurHash; `variants` holds every recipe in every format, in the order of
    RECIPES and FORMATS. `passed_over` names unreadable parts that did not matter enough to refuse the
    original (a broken EXIF block, an unusable colour profile).
    """

    width: int
    height: int
    type: str
    placeholder: str
    variants: tuple[VariantFile, ...]
    passed_over: tuple[str, ...] = ()
    facts: PhotoFacts = PhotoFacts()
    listed: ListResult = NOT_CHECKED  # on the lists of forbidden pictures
    description: PhotoDescription = PhotoDescription()
    animated: bool = False  # the variants show its first frame
    raw_preview: tuple[int, int] | None = None  # its size, if the variants show the preview of a raw file
    # Those of `facts` that level 10 reads: from the standard places in EXIF, without the focal length.
    # Posts in its archives showed no others.
    standard_facts: PhotoFacts = PhotoFacts()
    exact_time: ExactTime | None = None  # of `facts.taken`

    def files(self) -> tuple[VariantFile, ...]:
        return self.variants

    def raw_type(self, level: int) -> str:
        """Return the type that the medium gets in place of TIFF at this feature level; empty if none."""
        is_raw_tiff = any(self.type == kind.mime for kind in TIFF_RAW_TYPES.values())
        return self.type if is_raw_tiff and level >= Level.VERSION_1_2 else ""


def more_about(facts: PhotoFacts | None) -> MediaMore:
    """Return what is stored of a photo besides its size and files."""
    return MediaMore(facts=None if facts == PhotoFacts() else facts, settings=ENCODING_SETTINGS)


class ImageRefused(Exception):
    """The bytes are at fault: the client's error, so no retry would help.

    `reason` is for the person who uploaded: what is wrong, and what to do.
    """

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


def variant_path(into: Path, name: str, format: Format) -> Path:
    """Return the path of the variant `name` in `format` within the directory `into`."""
    return into / f"{name}.{EXTENSIONS[format]}"


def variant_paths(into: Path) -> tuple[Path, ...]:
    """Return all files that one job may leave in `into`."""
    return tuple(variant_path(into, recipe.name, format) for recipe in RECIPES for format in FORMATS)
