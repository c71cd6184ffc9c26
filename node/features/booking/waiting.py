"""Reads the waiting list of an event in its order."""

from itertools import islice, takewhile
from typing import Final

from node.features.booking.rows import WAITING_LIST, Sale, Waiting, WaitingListKey
from storage.rows import Reader

# People counted before somebody; more are "more than 200". Thousands may ask for their place at once.
AHEAD_MAX: Final = 200

Place = tuple[int, int]  # by which people are ordered


def first_waiting(rows: Reader, event: int, sale: Sale, most: int) -> list[tuple[WaitingListKey, Waiting]]:
    """The first people on the waiting list."""
    found = [one for size in _sizes(sale) for one in islice(WAITING_LIST.scan(rows, event, size), most)]
    return sorted(found, key=lambda one: _place(one[0]))[:most]


def people_ahead(rows: Reader, event: int, sale: Sale, place: Place) -> int:
    """How many people are before this place, up to AHEAD_MAX."""
    ahead = 0
    for size in _sizes(sale):
        before = takewhile(lambda one: _place(one[0]) < place, WAITING_LIST.scan(rows, event, size))
        ahead += sum(1 for _ in islice(before, AHEAD_MAX - ahead))
    return ahead


def _sizes(sale: Sale) -> list[int]:
    """The numbers of seats that people wait for."""
    return [size for size, people in enumerate(sale.waiting, 1) if people]


def _place(key: WaitingListKey) -> Place:
    return key.place_us, key.order
