"""Makes the variants of one original: upright, without metadata, as WebP and JPEG.

Runs in the worker process only. Each size is made from the next larger one, and colours are converted after
the first reduction, so that a photo of 12 megapixels costs a fraction of decoding and scaling it again for
each size. WebP keeps transparency; JPEG and the placeholder get a white background.
"""

import importlib
from collections.abc import Sequence
from pathlib import Path

import blurhash
import msgspec
from blake3 import blake3
from PIL import Image, ImageFilter

from node.images import encoding, xmp
from node.images.colour import (
    BT709,
    DISPLAY_P3,
    TABLE_EDGE,
    WHITE_NITS,
    Colours,
    declared_by,
    icc_profile,
    light,
    packing,
    sdr_table,
)
from node.images.decode import CODECS, LYING, Original, brightest_channel, is_animated
from node.images.descriptions import credit_properties
from node.images.edits import UPRIGHT_BY, decode_edited
from node.images.list_matching import ForbiddenPictures
from node.images.photo_facts import read_photo
from node.images.probe import JPEG, PHOTO_BYTES_MAX, WEBP
from node.images.raw import exact_type
from node.images.variant_specs import (
    CENTRE,
    FORMATS,
    SCALED,
    THUMBNAIL,
    Format,
    ImageRefused,
    Point,
    Processed,
    Recipe,
    VariantFile,
    variant_path,
)
from node.images.web_colours import P3_PROFILE, PROFILE, in_srgb, in_web_colours
from node.social.records import PhotoEdit

# Codecs that cannot be loaded fail here, before any image could be blamed.
for codec in (*CODECS[JPEG], *CODECS[WEBP]):
    importlib.import_module(codec)

REDUCING_GAP = 2.0  # whole-number box reduction down to twice the target, then the exact filter
MEASURED = "medium"  # the size that shows whether colour needs its full resolution
PLACEHOLDER_EDGE = 32  # pixels; BlurHash keeps four waves, more pixels only cost time
PLACEHOLDER_WAVES = (4, 3)  # along the longer edge, along the shorter one

# The peak is the brightness that this share of the pixels reaches, so that a few sparks do not darken the
# rest. Above USUAL_PEAK_NITS, which is also the most that gain maps of phones contain, it must be more: the
# sun may become white, but not the whole sky.
PEAK_SHARE = 0.001
LARGE_SHARE = 0.02
USUAL_PEAK_NITS = 1000.0
ROOM_MAX = 2.0  # the brightest parts then become 254 of 255


def make_variants(
    source: Path, into: Path, focus: Point = CENTRE, lists: Sequence[Path] = (), edit: PhotoEdit | None = None
) -> Processed:
    """Decode the original at `source` and write every variant into the existing directory `into`. The
    thumbnail shows the point `focus`. The photo is compared with `lists` of forbidden ones.

    Existing files are overwritten; nothing is synced to disk. Raises ImageRefused when the bytes are at
    fault, OSError when a file cannot be read or written, MemoryError when the process has reached its limit.
    """
    data = read_original(source)
    original = decode_published(data, edit)
    description, facts, standard_facts, exact_time = read_photo(data, original.type)
    kind = exact_type(data, original.type)
    animated = is_animated(data, original.type)
    del data  # it needs as much memory as a small picture
    passed_over = list(original.passed_over)
    pictures = _scale_all(original, passed_over, focus)
    # Variants of a small original may be the same picture, which is encoded once.
    distinct = {id(picture): picture for picture in pictures.values()}
    flat = {key: encoding.on_white(picture) for key, picture in distinct.items()}
    # Smaller sizes have finer details, and this one is measured quickly.
    full_colour = encoding.needs_full_colour(flat[id(pictures[MEASURED])])
    encoded = {
        key: (encoding.webp(picture, full_colour), encoding.jpeg(flat[key], full_colour))
        for key, picture in distinct.items()
    }
    variants = tuple(
        _write(into, name, format, picture.size, data)
        for name, picture in pictures.items()
        for format, data in zip(FORMATS, encoded[id(picture)], strict=True)
    )
    lying = original.orientation in LYING
    return Processed(
        width=original.height if lying else original.width,
        height=original.width if lying else original.height,
        type=kind.mime,
        placeholder=placeholder(flat[id(pictures[SCALED[0].name])]),
        variants=variants,
        passed_over=tuple(passed_over),
        facts=facts,
        standard_facts=standard_facts,
        exact_time=exact_time,
        description=description,
        animated=animated,
        raw_preview=original.raw_preview,
        listed=ForbiddenPictures(lists).find(lambda: (source.read_bytes(),), (flat[id(pictures[MEASURED])],)),
    )


def decode_published(data: bytes, edit: PhotoEdit | None, edge: int = SCALED[-1].edge) -> Original:
    """Like `decode`, but return only what others may see, with the credits that its files get."""
    original = decode_edited(data, edit, edge)
    credits = credit_properties(data, original.type) if edit and edit.credits else ""
    return msgspec.structs.replace(original, xmp=xmp.write({}, credits=credits)) if credits else original


def read_original(source: Path) -> bytes:
    """Return the bytes of an original. Raises ImageRefused if there are too many, and OSError."""
    if source.stat().st_size > PHOTO_BYTES_MAX:
        raise ImageRefused(
            f"The file has more than {PHOTO_BYTES_MAX} bytes, the most that is decoded; send a smaller one."
        )
    return source.read_bytes()


def scaled_size(width: int, height: int, recipe: Recipe) -> tuple[int, int]:
    """Return the size in pixels of a variant of a `width` × `height` original: never enlarged, at least one
    pixel."""
    if recipe.square:
        edge = min(recipe.edge, width, height)
        return edge, edge
    longest = max(width, height)
    if longest <= recipe.edge:
        return width, height
    return max(1, round(width * recipe.edge / longest)), max(1, round(height * recipe.edge / longest))


def placeholder(picture: Image.Image) -> str:
    """Return the BlurHash of a published RGB picture, in sRGB: the usual 28 characters
    (github.com/woltapp/blurhash, Algorithm.md)."""
    width, height = picture.size
    tiny = picture.resize(
        scaled_size(width, height, Recipe("placeholder", PLACEHOLDER_EDGE)), Image.Resampling.BOX
    )
    row_bytes, pixels = 3 * tiny.width, in_srgb(tiny).tobytes()
    rows = [
        [pixels[at : at + 3] for at in range(start, start + row_bytes, 3)]
        for start in range(0, len(pixels), row_bytes)
    ]
    waves = PLACEHOLDER_WAVES if width >= height else PLACEHOLDER_WAVES[::-1]
    return str(blurhash.encode(rows, *waves))


def _scale_all(original: Original, passed_over: list[str], focus: Point) -> dict[str, Image.Image]:
    """Return the finished picture of every recipe, in the order of RECIPES; an unusable profile is added to
    `passed_over`."""
    # As stored: the longest edge stays the longest when the picture is turned.
    width, height = original.width, original.height
    base = original.picture
    scaled: dict[str, Image.Image] = {}
    previous = base
    for recipe in reversed(SCALED):
        size = scaled_size(width, height, recipe)
        if previous is base:
            previous = finish(resize(base, size), original, passed_over)
        else:
            previous = resize(previous, _turned(size, original.orientation))
        scaled[recipe.name] = previous
    edge = scaled_size(width, height, THUMBNAIL)[0]
    wide_enough = [picture for picture in scaled.values() if min(picture.size) >= edge]
    if wide_enough:
        thumbnail = square(wide_enough[-1], edge, focus)
    else:  # a panorama: even its largest variant is lower than the thumbnail
        thumbnail = finish(square(base, edge, as_stored(focus, original.orientation)), original, [])
    return {THUMBNAIL.name: thumbnail, **{recipe.name: scaled[recipe.name] for recipe in SCALED}}


def resize(picture: Image.Image, size: tuple[int, int]) -> Image.Image:
    if picture.size == size:
        return picture
    return picture.resize(size, Image.Resampling.LANCZOS, reducing_gap=REDUCING_GAP)


def as_stored(point: Point, orientation: int) -> Point:
    """Return the place of a point of the upright picture in the stored one (EXIF 2.32, §4.6.4)."""
    x, y = point
    if orientation in LYING:
        x, y = y, x
    return (
        100 - x if orientation in (2, 3, 7, 8) else x,
        100 - y if orientation in (3, 4, 6, 7) else y,
    )


def square(picture: Image.Image, edge: int, focus: Point = CENTRE) -> Image.Image:
    """Return the largest square with this point in its middle, or as near to it as possible, `edge` pixels
    wide."""
    side = min(picture.size)
    left, top = (
        min(max(0.0, length * part / 100 - side / 2), length - side)
        for length, part in zip(picture.size, focus, strict=True)
    )
    box = (left, top, left + side, top + side)
    if side == edge:
        return picture.crop((int(left), int(top), int(left) + side, int(top) + side))
    return picture.resize((edge, edge), Image.Resampling.LANCZOS, box=box, reducing_gap=REDUCING_GAP)


def _turned(size: tuple[int, int], orientation: int) -> tuple[int, int]:
    return (size[1], size[0]) if orientation in LYING else size


def finish(picture: Image.Image, original: Original, passed_over: list[str]) -> Image.Image:
    """Return the reduced picture, upright, in sRGB or Display P3, as RGB or (if it has transparency) RGBA,
    without metadata."""
    alpha = picture.getchannel("A") if picture.mode in ("LA", "RGBA") else None
    colours = picture.convert(picture.mode[:-1]) if alpha is not None else picture
    declared = original.colours or declared_by(original.profile)
    if declared and declared.is_hdr:
        colours = _tone_mapped(colours.convert("RGB"), declared)
    else:
        profile = icc_profile(declared) if declared else original.profile
        colours = in_web_colours(colours, profile, passed_over)
    if alpha is not None and alpha.getextrema() != (255, 255):
        colours.putalpha(alpha)
    if original.orientation in UPRIGHT_BY:
        colours = colours.transpose(UPRIGHT_BY[original.orientation])
    # Encoders write the rest into the file: comments, EXIF, resolution.
    colours.info = {name: value for name, value in colours.info.items() if name == PROFILE}
    if original.xmp:
        colours.info[encoding.XMP] = original.xmp
    return colours


def _tone_mapped(picture: Image.Image, colours: Colours) -> Image.Image:
    """Convert a PQ or HLG picture to Display P3, or to sRGB if that has all of its colours."""
    if not colours.brightest:
        brightest = max(level[1] for level in picture.getextrema() if isinstance(level, tuple))
        table, colours = packing(colours, 256, int(brightest))
        picture = picture.point(table * 3)
    levels = brightest_channel(picture).histogram()
    peak, large = (light(colours, _reached(levels, share) / 255) for share in (PEAK_SHARE, LARGE_SHARE))
    target = BT709 if colours.primaries == BT709 else DISPLAY_P3
    peak = min(peak, max(USUAL_PEAK_NITS, large))
    # The curve for a brighter picture leaves more room between white paper and the highlights.
    lookup = sdr_table(colours, peak * min(ROOM_MAX, max(1.0, peak / WHITE_NITS)), target)
    mapped = picture.filter(ImageFilter.Color3DLUT(TABLE_EDGE, lookup))
    mapped.info = {} if target == BT709 else {PROFILE: P3_PROFILE}
    return mapped


def _reached(levels: Sequence[int], share: float) -> int:
    """Return the level that this share of the pixels reaches."""
    left = share * sum(levels)
    level = len(levels) - 1
    while level and levels[level] < left:
        left -= levels[level]
        level -= 1
    return level


def _write(into: Path, name: str, format: Format, size: tuple[int, int], data: bytes) -> VariantFile:
    path = variant_path(into, name, format)
    path.write_bytes(data)
    return VariantFile(name, format, *size, path, len(data), blake3(data).digest())
