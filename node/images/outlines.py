"""Makes a small grey copy of a photo, to compare the frames of two files. Runs in worker processes only."""

from pathlib import Path

from node.images.decode import LYING, decode
from node.images.jobs import OUTLINE_EDGE, Outline
from node.images.variants import finish, read_original, resize


def make_outline(source: Path) -> Outline:
    """Raises what `variants.make_variants` raises."""
    original = decode(read_original(source), 4 * OUTLINE_EDGE)
    small = finish(resize(original.picture, (OUTLINE_EDGE, OUTLINE_EDGE)), original, [])
    ratio = original.width / original.height
    return Outline(1 / ratio if original.orientation in LYING else ratio, small.convert("L").tobytes())
