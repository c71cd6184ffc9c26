"""Checks the log of a sale: who got seats, and whether it was their turn. Pure.

    replay = Replay()
    for number, arrived, outcomes in rounds:
        replay.add(number, arrived, outcomes)
    replay.problems            # empty if everything was right

Everybody who may see an event can read its log, so anybody can do this. People appear as numbers, and each
person knows only their own.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec

from node.features.booking import box_office
from node.features.booking.draw_commands import place_in_draw
from node.features.booking.rows import Outcome

PROBLEMS_MAX: Final = 100
# Outcomes for which the order of the requests counts.
ASKED: Final = (box_office.GIVEN, box_office.WAITS, box_office.SOLD_OUT, box_office.TAKEN)

Order = tuple[int, int]


def outcomes_of(entries: Iterable[Mapping[str, Any]]) -> list[Outcome]:
    """The entries of a round as the API sends them."""
    return [
        Outcome(
            one["what"],
            int(one.get("entry", "0"), 16),
            one.get("place_us", 0),
            0,
            one.get("batch", 0),
            one.get("count", 0),
            one.get("booking", 0),
            tuple(one.get("seats", ())),
        )
        for one in entries
    ]


class _Served(msgspec.Struct, frozen=True):
    """A round of requests: everything that had arrived then, up to a place, was served."""

    last: Order
    arrived: int  # the newest batch


class Replay:
    def __init__(self, secret: bytes = b"") -> None:
        """`secret`: that of the draw, if there was one."""
        self.problems: list[str] = []
        self.requests = 0
        self.late = 0  # requests that arrived after younger ones had been served
        self.capacity = 0
        self.taken: dict[int, int] = {}  # seat: booking
        self._per_account = 0
        self._secret = secret
        self._seats_of: dict[int, int] = {}  # by entry
        self._owner: dict[int, int] = {}  # booking: entry
        self._entered: dict[int, int] = {}  # entry: seats wanted in the draw
        self._waiting: dict[int, tuple[Order, int]] = {}  # entry: place and number of seats
        # The largest limit for an account since somebody joined the waiting list or the draw. A smaller one
        # that follows does not apply to the seats for which they wait already.
        self._allowed: dict[int, int] = {}
        self._served: list[_Served] = []  # only rounds that later ones did not surpass
        self._next_round = 1

    @property
    def free(self) -> int:
        return self.capacity - len(self.taken)

    def add(self, number: int, arrived: int, outcomes: Iterable[Outcome]) -> None:
        """Check the next round."""
        if number != self._next_round:
            self._note(number, f"round {self._next_round} is missing")
        self._next_round = number + 1
        asked: list[tuple[Order, int]] = []
        for one in outcomes:
            if one.what in ASKED:
                asked.append(((one.place_us, one.entry), one.batch))
            self._apply(number, one)
        if asked:
            self._check_order(number, arrived, asked)

    def _note(self, number: int, text: str) -> None:
        if len(self.problems) < PROBLEMS_MAX:
            self.problems.append(f"round {number}: {text}")

    def _apply(self, number: int, one: Outcome) -> None:
        match one.what:
            case box_office.GIVEN | box_office.OFFERED:
                self._give(number, one)
            case box_office.FREED:
                self._free(number, one)
            case box_office.WAITS:
                if one.entry not in self._waiting:
                    self._allowed[one.entry] = self._per_account
                    self._waiting[one.entry] = ((one.place_us, one.entry), one.count)
            case box_office.ENTERED:
                self._allowed[one.entry] = self._per_account
                self._entered[one.entry] = one.count
            case box_office.LEFT:
                self._waiting.pop(one.entry, None)
                self._entered.pop(one.entry, None)
            case box_office.HELD:
                for entry, count in self._entered.items():
                    self._waiting[entry] = ((one.place_us, place_in_draw(self._secret, entry)), count)
                self._entered.clear()
            case box_office.LIMIT:
                self._per_account = one.count
                self._allowed = {entry: max(known, one.count) for entry, known in self._allowed.items()}
            case box_office.RESIZED:
                self.capacity = one.count

    # --- seats -----------------------------------------------------------------------------------------
    def _give(self, number: int, one: Outcome) -> None:
        if len(one.seats) != one.count or len(set(one.seats)) != one.count:
            self._note(number, f"booking {one.booking} has {len(one.seats)} of {one.count} seats")
        twice = [seat for seat in one.seats if seat in self.taken]
        if twice:
            self._note(number, f"booking {one.booking} has seats that others have: {twice}")
        if one.count > self.free:
            self._note(number, f"booking {one.booking} has {one.count} seats, and {self.free} were free")
        self._check_turn(number, one)
        self.taken.update(dict.fromkeys(one.seats, one.booking))
        self._owner[one.booking] = one.entry
        has = self._seats_of[one.entry] = self._seats_of.get(one.entry, 0) + one.count
        allowed = self._per_account
        if one.what == box_office.OFFERED:
            allowed = max(allowed, self._allowed.pop(one.entry, 0))
        if has > allowed:
            self._note(number, f"{one.entry:016x} has {has} seats, {allowed} are allowed")

    def _check_turn(self, number: int, one: Outcome) -> None:
        """The first one on the waiting list who wants no more seats than are free comes before others."""
        own = self._waiting.pop(one.entry, None) if one.what == box_office.OFFERED else None
        fitting = [place for place, count in self._waiting.values() if count <= self.free]
        if one.what == box_office.OFFERED and own is None:
            self._note(number, f"booking {one.booking} was offered to somebody who did not wait")
        elif fitting and (own is None or min(fitting) < own[0]):
            self._note(number, f"booking {one.booking} was given while somebody waited for longer")

    def _free(self, number: int, one: Outcome) -> None:
        entry = self._owner.pop(one.booking, None)
        if entry is None or any(self.taken.pop(seat, None) != one.booking for seat in one.seats):
            self._note(number, f"booking {one.booking} was returned, but did not exist")
            return
        self._seats_of[entry] -= len(one.seats)

    # --- order -----------------------------------------------------------------------------------------
    def _check_order(self, number: int, arrived: int, asked: list[tuple[Order, int]]) -> None:
        """Within a round, requests are in the order of their places. A request with an earlier place than one
        of an earlier round must have arrived after it."""
        self.requests += len(asked)
        if asked != sorted(asked, key=lambda one: one[0]):
            self._note(number, "the requests were not served in the order of their tokens")
        for place, batch in asked:
            before = [one for one in self._served if place < one.last]
            self.late += bool(before)
            if any(batch <= one.arrived for one in before):
                self._note(number, f"a request of batch {batch} was passed over")
        served = _Served(max(place for place, _ in asked), arrived)
        kept = [one for one in self._served if one.last > served.last or one.arrived > arrived]
        self._served = [*kept, served]
