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
from node.features.booking.draw_commands import draw_rank
from node.features.booking.rows import Outcome

PROBLEMS_MAX: Final = 100
# Outcomes for which the order of the requests counts.
ASKED: Final = (box_office.GIVEN, box_office.WAITS, box_office.SOLD_OUT, box_office.TAKEN)

Order = tuple[int, int]


def outcomes_of(entries: Iterable[Mapping[str, Any]]) -> list[Outcome]:
    """Return the entries of a round as the API sends them."""
    return [
        Outcome(
            fields["what"],
            int(fields.get("entry", "0"), 16),
            fields.get("place_us", 0),
            0,
            fields.get("batch", 0),
            fields.get("count", 0),
            fields.get("booking", 0),
            tuple(fields.get("seats", ())),
        )
        for fields in entries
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
        requests: list[tuple[Order, int]] = []
        for outcome in outcomes:
            if outcome.what in ASKED:
                requests.append(((outcome.place_us, outcome.entry), outcome.batch))
            self._apply(number, outcome)
        if requests:
            self._check_order(number, arrived, requests)

    def _note(self, number: int, text: str) -> None:
        if len(self.problems) < PROBLEMS_MAX:
            self.problems.append(f"round {number}: {text}")

    def _apply(self, number: int, outcome: Outcome) -> None:
        match outcome.what:
            case box_office.GIVEN | box_office.OFFERED:
                self._give(number, outcome)
            case box_office.FREED:
                self._free(number, outcome)
            case box_office.WAITS:
                if outcome.entry not in self._waiting:
                    self._allowed[outcome.entry] = self._per_account
                    self._waiting[outcome.entry] = ((outcome.place_us, outcome.entry), outcome.count)
            case box_office.ENTERED:
                self._allowed[outcome.entry] = self._per_account
                self._entered[outcome.entry] = outcome.count
            case box_office.LEFT:
                self._waiting.pop(outcome.entry, None)
                self._entered.pop(outcome.entry, None)
            case box_office.HELD:
                for entry, count in self._entered.items():
                    self._waiting[entry] = ((outcome.place_us, draw_rank(self._secret, entry)), count)
                self._entered.clear()
            case box_office.LIMIT:
                self._per_account = outcome.count
                self._allowed = {entry: max(known, outcome.count) for entry, known in self._allowed.items()}
            case box_office.RESIZED:
                self.capacity = outcome.count

    # --- seats -----------------------------------------------------------------------------------------
    def _give(self, number: int, outcome: Outcome) -> None:
        if len(outcome.seats) != outcome.count or len(set(outcome.seats)) != outcome.count:
            self._note(number, f"booking {outcome.booking} has {len(outcome.seats)} of {outcome.count} seats")
        twice = [seat for seat in outcome.seats if seat in self.taken]
        if twice:
            self._note(number, f"booking {outcome.booking} has seats that others have: {twice}")
        if outcome.count > self.free:
            self._note(
                number, f"booking {outcome.booking} has {outcome.count} seats, and {self.free} were free"
            )
        self._check_turn(number, outcome)
        self.taken.update(dict.fromkeys(outcome.seats, outcome.booking))
        self._owner[outcome.booking] = outcome.entry
        has = self._seats_of[outcome.entry] = self._seats_of.get(outcome.entry, 0) + outcome.count
        allowed = self._per_account
        if outcome.what == box_office.OFFERED:
            allowed = max(allowed, self._allowed.pop(outcome.entry, 0))
        if has > allowed:
            self._note(number, f"{outcome.entry:016x} has {has} seats, {allowed} are allowed")

    def _check_turn(self, number: int, outcome: Outcome) -> None:
        """The first one on the waiting list who wants no more seats than are free comes before others."""
        own = self._waiting.pop(outcome.entry, None) if outcome.what == box_office.OFFERED else None
        fitting = [place for place, count in self._waiting.values() if count <= self.free]
        if outcome.what == box_office.OFFERED and own is None:
            self._note(number, f"booking {outcome.booking} was offered to somebody who did not wait")
        elif fitting and (own is None or min(fitting) < own[0]):
            self._note(number, f"booking {outcome.booking} was given while somebody waited for longer")

    def _free(self, number: int, outcome: Outcome) -> None:
        entry = self._owner.pop(outcome.booking, None)
        if entry is None or any(self.taken.pop(seat, None) != outcome.booking for seat in outcome.seats):
            self._note(number, f"booking {outcome.booking} was returned, but did not exist")
            return
        self._seats_of[entry] -= len(outcome.seats)

    # --- order -----------------------------------------------------------------------------------------
    def _check_order(self, number: int, arrived: int, requests: list[tuple[Order, int]]) -> None:
        """Within a round, requests are in the order of their places. A request with an earlier place than one
        of an earlier round must have arrived after it."""
        self.requests += len(requests)
        if requests != sorted(requests, key=lambda request: request[0]):
            self._note(number, "the requests were not served in the order of their tokens")
        for place, batch in requests:
            before = [earlier for earlier in self._served if place < earlier.last]
            self.late += bool(before)
            if any(batch <= earlier.arrived for earlier in before):
                self._note(number, f"a request of batch {batch} was passed over")
        served = _Served(max(place for place, _ in requests), arrived)
        kept = [
            earlier for earlier in self._served if earlier.last > served.last or earlier.arrived > arrived
        ]
        self._served = [*kept, served]
