"""Tells whether a crop of one file cuts the same things out of another one; pure.

Brightness, contrast and colour change how steep the slopes between neighbouring pixels are. Only another
frame moves them.
"""

from math import copysign, hypot, isclose, sqrt, sumprod
from typing import Final

from node.images.jobs import OUTLINE_EDGE, Outline

RATIO_TOLERANCE: Final = 0.01  # Exports of other sizes round their edges.
SIMILARITY_MIN: Final = 0.7  # A photo at twice the brightness has about 0.8 or more, a crop by 3 % up to 0.5.
WHITE: Final = 250  # An edit has no slopes where it is at least this bright.

_NEIGHBOURS: Final = [
    (row * OUTLINE_EDGE + column, row * OUTLINE_EDGE + column + step)
    for row in range(OUTLINE_EDGE - 1)
    for column in range(OUTLINE_EDGE - 1)
    for step in (1, OUTLINE_EDGE)
]


def is_same_frame(old: Outline, new: Outline) -> bool:
    return isclose(old.ratio, new.ratio, rel_tol=RATIO_TOLERANCE) and _similarity(old, new) >= SIMILARITY_MIN


def _similarity(old: Outline, new: Outline) -> float:
    """Return the cosine of the slopes. Their roots keep one strong edge, such as a horizon, from deciding."""
    is_dark = [max(pair) < WHITE for pair in zip(old.pixels, new.pixels, strict=True)]
    pairs = [(here, there) for here, there in _NEIGHBOURS if is_dark[here] or is_dark[there]]
    steps = ([pixels[here] - pixels[there] for here, there in pairs] for pixels in (old.pixels, new.pixels))
    first, second = ([copysign(sqrt(abs(step)), step) for step in each] for each in steps)
    if lengths := hypot(*first) * hypot(*second):
        return sumprod(first, second) / lengths
    return float(len({*old.pixels}) == len({*new.pixels}) == 1)
