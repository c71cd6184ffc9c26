"""Lets a reader say how much of a list it needs, so that one fetch brings all of that; pure."""

from collections.abc import Iterable
from itertools import islice


class ReadAhead:
    rows = 0  # that scans are expected to read now; 0 if unknown. A wrong number costs only time.


read_ahead = ReadAhead()


def first_rows[T](entries: Iterable[T], count: int, *, expected: int = 0) -> list[T]:
    """Return the first entries of an iterator that scans rows. `expected`: how many rows from there on this
    and later scans will read, if they are more."""
    read_ahead.rows = max(count, expected)
    try:
        return list(islice(entries, count))
    finally:
        read_ahead.rows = 0
