"""Makes derived files: larger sizes of a photo, AVIF, and the original without private data.

Runs in worker processes only. Unlike the variants (`variants.py`), they are made on request, so all files of
a job come from one decoding, at the largest size that it needs.
"""

import importlib
from pathlib import Path

from blake3 import blake3

from node.images.decode import CODECS, Original, decode
from node.images.encoding import ENCODERS, needs_full_colour, on_white
from node.images.jobs import Derived, DerivedFile
from node.images.private_data import without_private_data
from node.images.private_parts import UnknownStructure
from node.images.probe import AVIF, JPEG, SNIFF_BYTES, WEBP, sniff
from node.images.variant_specs import CENTRE, DERIVED, MIME, THUMBNAIL, DerivedSpec, ImageRefused, Point
from node.images.variants import as_stored, finish, read_original, resize, scaled_size, square
from node.social.media import ORIGINAL

# Codecs that cannot be loaded fail here, before any image could be blamed.
for codec in (*CODECS[JPEG], *CODECS[WEBP], *CODECS[AVIF]):
    importlib.import_module(codec)


def make_derived(source: Path, into: Path, names: tuple[str, ...], focus: Point = CENTRE) -> Derived:
    """Decode the original at `source` and write the files with these names (of DERIVED) into the existing
    directory `into`. Raises what `variants.make_variants` raises."""
    data = read_original(source)
    files = [_clean(data, into)] if ORIGINAL in names else []
    specs = {name: DERIVED[name] for name in names if name != ORIGINAL}
    if specs:
        original = decode(data, max(spec.recipe.edge for spec in specs.values()))
        files += [_make(name, spec, original, into, focus) for name, spec in specs.items()]
    return Derived(tuple(sorted(files, key=lambda file: names.index(file.name))))


def _clean(data: bytes, into: Path) -> DerivedFile:
    """Write the original without place, device and owner. Raises ImageRefused if it has parts that are not
    understood: they might contain such data."""
    kind = sniff(data[:SNIFF_BYTES])
    if kind is None:
        raise ImageRefused("This is not a supported image.")
    try:
        clean = without_private_data(data, kind)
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
