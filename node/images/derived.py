"""Makes derived files: larger sizes of a photo, AVIF, and the original without private data.

Runs in worker processes only. Unlike the variants (`variants.py`), they are made on request, so all files of
a job come from one decoding, at the largest size that it needs.
"""

import importlib
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3

from node.images import xmp
from node.images.colour import BT709, Colours, compact_profile
from node.images.decode import CODECS, LYING, Original
from node.images.descriptions import credit_properties
from node.images.edits import changes_pixels
from node.images.encoding import ENCODERS, jpeg, needs_full_colour, on_white
from node.images.jobs import Derived, DerivedFile
from node.images.metadata.blocks import read_metadata
from node.images.private_data import without_private_data
from node.images.private_parts import UnknownStructure
from node.images.probe import AVIF, GIF, HEIC, JPEG, PNG, SNIFF_BYTES, WEBP, sniff
from node.images.spheres import sphere_properties
from node.images.variant_specs import (
    CENTRE,
    DERIVED,
    MIME,
    SCALED,
    THUMBNAIL,
    UNEDITED,
    DerivedSpec,
    ImageRefused,
    Point,
    Recipe,
    contest_box,
)
from node.images.variants import (
    as_stored,
    decode_published,
    finish,
    read_original,
    resize,
    scaled_size,
    square,
)
from node.images.web_colours import PROFILE, in_srgb
from node.social.media import ORIGINAL
from node.social.records import PhotoEdit
from storage.part_list import PART_BYTES

SPECS: Final = {**DERIVED, UNEDITED: DerivedSpec(SCALED[-1], "jpeg")}
COPIED_WITH_CREDITS: Final = (JPEG, PNG)
COPIED: Final = (*COPIED_WITH_CREDITS, WEBP, AVIF, GIF, HEIC)
FULL: Final = Recipe(ORIGINAL, 8192)  # of an original that is encoded again; the worker's memory limits it
FULL_QUALITY: Final = 95
CONTEST_QUALITIES: Final = (92, 85, 70, 40, 10)  # the first is used at which the file needs no parts
SRGB_PROFILE: Final = compact_profile(Colours(BT709))

# Codecs that cannot be loaded fail here, before any image could be blamed.
for codec in (*CODECS[JPEG], *CODECS[WEBP], *CODECS[AVIF]):
    importlib.import_module(codec)


def make_derived(
    source: Path, into: Path, names: tuple[str, ...], focus: Point = CENTRE, edit: PhotoEdit | None = None
) -> Derived:
    """Decode the original at `source` and write the files with these names (of DERIVED, or from
    `contest_file_name`) into the existing directory `into`. Raises what `variants.make_variants` raises."""
    data = read_original(source)
    files = [_clean(data, into, edit)] if ORIGINAL in names else []
    boxes = {name: box for name in names if (box := contest_box(name))}
    specs = {name: SPECS[name] for name in names if name != ORIGINAL and name not in boxes}
    if edges := [spec.recipe.edge for spec in specs.values()] + [max(box) for box in boxes.values()]:
        original = decode_published(data, edit, max(edges))
        files += [_write(name, JPEG.mime, into, _fitted(original, box)) for name, box in boxes.items()]
        files += [_make(name, spec, original, into, focus) for name, spec in specs.items()]
    return Derived(tuple(sorted(files, key=lambda file: names.index(file.name))))


def _clean(data: bytes, into: Path, edit: PhotoEdit | None) -> DerivedFile:
    """Write the original without place, device and owner. Raises ImageRefused if it has parts that are not
    understood: they might contain such data.

    A file that cannot be copied so, because it is cropped or has sensor data, is encoded again.
    """
    kind = sniff(data[:SNIFF_BYTES])
    if kind is None:
        raise ImageRefused("This is not a supported image.")
    credits = credit_properties(data, kind) if edit and edit.credits else ""
    if changes_pixels(edit) or kind not in (COPIED_WITH_CREDITS if credits else COPIED):
        original = decode_published(data, edit, FULL.edge)
        scaled = resize(original.picture, scaled_size(original.width, original.height, FULL))
        scale = max(scaled.size) / max(original.width, original.height)
        # After an edit, the projection would no longer fit the picture.
        texts = {} if changes_pixels(edit) else read_metadata(data, kind).properties
        if sphere := sphere_properties(texts, scale):
            original = msgspec.structs.replace(original, xmp=xmp.write(sphere, credits=credits))
        return _write(ORIGINAL, JPEG.mime, into, jpeg(finish(scaled, original, []), True, FULL_QUALITY))
    try:
        clean = without_private_data(data, kind, credits)
    except UnknownStructure as error:
        raise ImageRefused(f"Private data cannot be removed from this {kind.name} image: {error}") from error
    return _write(ORIGINAL, kind.mime, into, clean)


def _make(name: str, spec: DerivedSpec, original: Original, into: Path, focus: Point) -> DerivedFile:
    base = original.picture
    size = scaled_size(original.width, original.height, spec.recipe)
    point = as_stored(focus, original.orientation)
    scaled = square(base, size[0], point) if spec.recipe is THUMBNAIL else resize(base, size)
    picture = finish(scaled, original, [])
    data = ENCODERS[spec.format](picture, needs_full_colour(on_white(picture)))
    return _write(name, MIME[spec.format], into, data)


def _fitted(original: Original, box: tuple[int, int]) -> bytes:
    """Return a contest's JPEG file. Its only metadata is the profile of sRGB, which no variant has, so its
    hash never leads to a published copy."""
    width, height = box[::-1] if original.orientation in LYING else box
    scale = min(1.0, width / original.width, height / original.height)
    size = max(1, round(original.width * scale)), max(1, round(original.height * scale))
    picture = in_srgb(on_white(finish(resize(original.picture, size), original, [])))
    picture.info = {PROFILE: SRGB_PROFILE}
    for quality in CONTEST_QUALITIES:
        if len(data := jpeg(picture, True, quality)) <= PART_BYTES:
            break
    return data


def _write(name: str, mime: str, into: Path, data: bytes) -> DerivedFile:
    path = into / name
    path.write_bytes(data)
    return DerivedFile(name, mime, path, len(data), blake3(data).digest())
