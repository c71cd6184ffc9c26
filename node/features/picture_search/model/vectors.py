"""Stores vectors as 8-bit integers with one scale each."""

from typing import Final

import numpy
from numpy.typing import NDArray

Floats = NDArray[numpy.float32]
Rows = NDArray[numpy.void]  # of `row_type`

PEAK_MIN: Final = numpy.float32(1e-12)  # so that a vector of zeros causes no division by zero


def row_type(width: int) -> numpy.dtype[numpy.void]:
    return numpy.dtype([("scale", "<f4"), ("values", "i1", (width,))])


def quantise(vectors: Floats, *, value_max: int = 127) -> Rows:
    """Round each row of a matrix to integers from `-value_max` to `value_max`."""
    count, width = vectors.shape
    scales = numpy.abs(vectors).max(axis=1, initial=PEAK_MIN) / value_max
    rows = numpy.empty(count, row_type(width))
    rows["scale"] = scales
    rows["values"] = numpy.rint(vectors / scales[:, None])
    return rows


def as_floats(rows: Rows) -> Floats:
    vectors: Floats = rows["values"] * rows["scale"][:, None]
    return vectors
