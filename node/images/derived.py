"""Makes derived files: larger sizes of a photo, AVIF, and the original without private data.

Runs in worker processes only. Unlike the variants (`variants.py`), they are made on request, so all files of
a job come from one decoding, at the largest size that it needs.
"""

import importlib
from pathlib import Path
from typing import Final

from blake3 import blake3

from node.images.decode import CODECS, Original
from node.images.descriptions import credit_properties
from node.images.edits import changes_pixels
from node.images.encoding import ENCODERS, jpeg, needs_full_colour, on_white
from node.images.jobs import Derived, DerivedFile
from node.images.private_data import without_private_data
from node.images.private_parts import UnknownStructure
from node.images.probe import AVIF, GIF, HEIC, JPEG, PNG, SNIFF_BYTES, WEBP, sniff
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
from node.social.media import ORIGINAL
from node.social.records import PhotoEdit

SPECS: Final = {**DERIVED, UNEDITED: DerivedSpec(SCALED[-1], "jpeg")}
COPIED_WITH_CREDITS: Final = (JPEG, PNG)
COPIED: Final = (*COPIED_WITH_CREDITS, WEBP, AVIF, GIF, HEIC)
FULL: Final = Recipe(ORIGINAL, 8192)  # of an original that is encoded again; the worker's memory limits it
FULL_QUALITY: Final = 95

# Codecs that cannot be loaded fail here, before any image could be blamed.
for codec in (*CODECS[JPEG], *CODECS[WEBP], *CODECS[AVIF]):
    importlib.import_module(codec)


def make_derived(
    source: Path, into: Path, names: tuple[str, ...], focus: Point = CENTRE, edit: PhotoEdit | None = None
) -> Derived:
    """Decode the original at `source` and write the files with these names (of DERIVED) into the existing
    directory `into`. Raises what `variants.make_variants` raises."""
    data = read_original(source)
    files = [_clean(data, into, edit)] if ORIGINAL in names else []
    specs = {name: SPECS[name] for name in names if name != ORIGINAL}
    if specs:
        original = decode_published(data, edit, max(spec.recipe.edge for spec in specs.values()))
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


def _write(name: str, mime: str, into: Path, data: bytes) -> DerivedFile:
    path = into / name
    path.write_bytes(data)
    return DerivedFile(name, mime, path, len(data), blake3(data).digest())
