"""Chooses seats in a bitmap, and checks plans of seats. Bit n stands for seat n."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.booking.rows import PlanRow
from node.social.validation import has_control

PLACES_MAX: Final = 10_000  # of an event; their bitmap has 1,250 bytes
ROWS_MAX: Final = 200
ROW_PLACES_MAX: Final = 200
LABEL_MAX: Final = 12  # characters
SEPARATOR: Final = "/"  # between the labels of row and seat in the name of a seat


def bits_of(seats: tuple[int, ...]) -> int:
    bits = 0
    for seat in seats:
        bits |= 1 << seat
    return bits


def choose(free: int, count: int, rows: tuple[int, ...]) -> tuple[int, ...]:
    """Return the first free seats: next to each other in one row if there are such, otherwise any. `free` is
    a bitmap with at least `count` bits."""
    first = 0
    for length in rows if count > 1 else ():
        run = free >> first & ((1 << length) - 1)
        for _ in range(count - 1):
            run &= run >> 1
        if run:
            start = first + _lowest(run)
            return tuple(range(start, start + count))
        first += length
    chosen = []
    for _ in range(count):
        seat = _lowest(free)
        chosen.append(seat)
        free ^= 1 << seat
    return tuple(chosen)


def _lowest(bits: int) -> int:
    return (bits & -bits).bit_length() - 1


# --- plans ---------------------------------------------------------------------------------------------
def check_plan(rows: tuple[PlanRow, ...]) -> None:
    """Raises Refused `invalid_field`."""
    if not 1 <= len(rows) <= ROWS_MAX or sum(len(row.seats) for row in rows) > PLACES_MAX:
        raise Refused("invalid_field", f"plan: want 1 to {ROWS_MAX} rows with at most {PLACES_MAX} places")
    if len({row.label for row in rows}) < len(rows):
        raise Refused("invalid_field", "plan: want rows with different labels")
    for row in rows:
        labels = [label for label in row.seats if label]
        if not 1 <= len(row.seats) <= ROW_PLACES_MAX or len(set(labels)) < len(labels):
            detail = f"plan: want 1 to {ROW_PLACES_MAX} places with different labels in row {row.label}"
            raise Refused("invalid_field", detail)
        if not all(0 <= position < len(row.seats) for position in row.blocked):
            raise Refused("invalid_field", f"plan: want blocked places that exist in row {row.label}")
        for label in (row.label, *labels):
            if not 0 < len(label) <= LABEL_MAX or SEPARATOR in label or has_control(label):
                detail = f"plan: want labels of 1 to {LABEL_MAX} characters without '{SEPARATOR}'"
                raise Refused("invalid_field", detail)


def unusable(rows: tuple[PlanRow, ...]) -> int:
    """Return the bitmap of all places without a seat that can be booked."""
    bits = first = 0
    for row in rows:
        for position, label in enumerate(row.seats):
            if not label or position in row.blocked:
                bits |= 1 << first + position
        first += len(row.seats)
    return bits


def place_count(rows: tuple[PlanRow, ...]) -> int:
    return sum(len(row.seats) for row in rows)


def seat_names(rows: tuple[PlanRow, ...]) -> list[str]:
    """Return the name of each place, such as `A/12`; empty for a gap."""
    return [f"{row.label}{SEPARATOR}{label}" if label else "" for row in rows for label in row.seats]
