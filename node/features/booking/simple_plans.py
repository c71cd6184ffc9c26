"""Makes a plan of seats from a few numbers: rows with equally many seats, and aisles between them."""

from collections.abc import Collection
from typing import Final, NamedTuple

_LETTERS: Final = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"


class SimpleRow(NamedTuple):
    label: str  # A, B, …, Z, AA, …
    seats: tuple[str, ...]  # 1, 2, …; an aisle is an empty one


def make_rows(rows: int, seats: int, aisles: Collection[int] = ()) -> tuple[SimpleRow, ...]:
    """`aisles` are the numbers of the seats after which there is an aisle."""
    places: list[str] = []
    for number in range(1, seats + 1):
        places.append(str(number))
        if number in aisles and number < seats:
            places.append("")
    return tuple(SimpleRow(row_label(number), tuple(places)) for number in range(rows))


def row_label(number: int) -> str:
    """Return the letters of a row, as spreadsheets count columns; the first row is 0."""
    label = ""
    number += 1
    while number:
        number, at = divmod(number - 1, len(_LETTERS))
        label = _LETTERS[at] + label
    return label
