"""Gives and frees the seats of one event while a command is applied.

    office = open_office(apply, event)
    office.serve(request, batch)      # or `release`
    office.offer()                    # free seats go to the waiting list first
    office.close()                    # writes what has changed, and the log

Invariant: after each command, nobody waits for fewer seats than are free. So newcomers only get what nobody
on the waiting list could use.
"""

from itertools import islice
from typing import Final

import msgspec

from cluster.partition.apply import Apply
from node.features.booking.rows import (
    ATTENDEES,
    BOOKED,
    BOOKING_EVENTS,
    BOOKINGS,
    BOOKINGS_DUE,
    DRAW,
    DRAWN,
    RESERVED,
    ROUNDS,
    SALES,
    WAITING_LIST,
    Attendee,
    AttendeeKey,
    Booking,
    BookingDueKey,
    BookingKey,
    Event,
    EventKey,
    Outcome,
    Request,
    Round,
    RoundKey,
    Sale,
    SaleKey,
    Waiting,
    WaitingListKey,
    may_book,
)
from node.features.booking.seating import bits_of, choose
from node.social import stored_notifications
from node.social.audiences import ME
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import PRESENT

PER_ACCOUNT_MAX: Final = 20  # seats
GIVEN_MAX: Final = 50  # reservations of a person at one event, so that nobody reserves seats again and again
OFFERED_AT_ONCE: Final = 200  # people on the waiting list, by each number of seats, who are read at once
GIVEN_ROWS: Final = 8  # changes when somebody gets seats, with a message and a notification
CLOSING_ROWS: Final = 5  # changes of `close`

# What happened, in the log.
GIVEN: Final = "reserved"
OFFERED: Final = "offered"  # to somebody on the waiting list
FREED: Final = "freed"
REPEATED: Final = "repeated"  # the request had its seats already
WAITS: Final = "waiting"
ENTERED: Final = "entered"  # in the draw
LEFT: Final = "left"  # the waiting list or the draw
HELD: Final = "drawn"  # everybody in the draw waits now, in the order that was drawn
RESIZED: Final = "seats"  # the number of seats has changed to `count`
LIMIT: Final = "limit"  # nobody gets more than `count` seats from now on
SOLD_OUT: Final = "sold_out"  # too few seats are free
TAKEN: Final = "taken"  # one of the chosen seats
TOO_MANY: Final = "too_many"  # for one account
LIMITED: Final = "limited"  # moderators limited the account
CLOSED: Final = "closed"
HIDDEN: Final = "not_found"
PLAN_CHANGED: Final = "plan_changed"

replace = msgspec.structs.replace


class Attending(msgspec.Struct, array_like=True, frozen=True, tag=963):
    """Sent to the partition of somebody who has asked for seats."""

    user: int
    event: int


class OfferSeats(msgspec.Struct, array_like=True, frozen=True, tag=965):
    """Work: give free seats to the waiting list."""

    event: int


class BoxOffice:
    def __init__(self, apply: Apply, id: int, event: Event, sale: Sale) -> None:
        self.event = event
        self.sale = sale
        self._apply = apply
        self._id = id
        self._taken = int.from_bytes(sale.taken, "little")
        self._waiting = list(sale.waiting)
        self._log: list[Outcome] = []
        self.arrived = 0  # the newest batch of requests, if some are served

    @property
    def is_drawn(self) -> bool:
        return self.event.terms.sale != DRAW or self.sale.draw == DRAWN

    @property
    def has_offers(self) -> bool:
        """Whether `offer` has left seats for the waiting list to work, after the draw."""
        return self._is_offering and any(self._waiting[: self.sale.free])

    @property
    def _is_offering(self) -> bool:
        return self._apply.now < self.event.terms.closes_ms and not self.event.hidden

    def place_of(self, request: Request) -> int:
        """Return the time by which the request is ordered: that of its token, but not before the opening."""
        return max(request.asked_us, self.event.terms.opens_ms * 1000)

    # --- requests --------------------------------------------------------------------------------------
    def serve(self, request: Request, batch: int) -> None:
        """Give seats to a request, all or none. The log has the outcome."""
        user, place = request.user, self.place_of(request)
        known = ATTENDEES.get(self._apply, AttendeeKey(self._id, user))
        attendee = known or Attendee(request.entry)

        def note(what: str, booking: int = 0, seats: tuple[int, ...] = ()) -> None:
            outcome = Outcome(what, request.entry, place, request.mark, batch, request.count, booking, seats)
            self._log.append(outcome)

        for number in attendee.bookings:
            booking = BOOKINGS.get(self._apply, BookingKey(self._id, number))
            if booking is not None and booking.mark == request.mark:
                note(REPEATED, number, booking.seats)
                return
        if refusal := self._refusal(request, attendee):
            note(refusal)
            return
        if attendee.line is not None and request.waits:
            note(WAITS)  # asked before
            return
        if not self.is_drawn:
            self._enter(user, attendee, known, request.count)
            note(ENTERED)
            return
        seats = self._find(request)
        if seats:
            number = self._give(user, attendee, known, seats, request.mark, self.event.terms.hold_ms)
            note(GIVEN, number, seats)
        elif request.waits and request.count > self.sale.free:
            self.join_line(user, attendee, known, (request.count, place, request.entry))
            note(WAITS)
        else:
            note(TAKEN if request.seats and request.count <= self.sale.free else SOLD_OUT)

    def _refusal(self, request: Request, attendee: Attendee) -> str:
        terms = self.event.terms
        if not may_book(self._apply, self.event, request.user):
            return HIDDEN
        if request.is_limited and request.user != self.event.organiser:
            return LIMITED
        if self._apply.now >= terms.closes_ms:
            return CLOSED
        has = attendee.seats + (attendee.line[0] if attendee.line and not request.waits else 0)
        if has + request.count > terms.per_account or attendee.given >= GIVEN_MAX:
            return TOO_MANY
        return PLAN_CHANGED if request.seats and request.plan != self.sale.plan else ""

    def _find(self, request: Request) -> tuple[int, ...]:
        """Seats for the request; empty if there are not enough."""
        if request.count > self.sale.free:
            return ()
        if request.seats:
            return () if bits_of(request.seats) & self._taken else request.seats
        return self._choose(request.count)

    def _choose(self, count: int) -> tuple[int, ...]:
        places = sum(self.sale.rows) or self.sale.capacity
        return choose(~self._taken & ((1 << places) - 1), count, self.sale.rows)

    def _enter(self, user: int, attendee: Attendee, known: Attendee | None, count: int) -> None:
        """Take part in the draw, or change the number of seats."""
        if attendee.entered != count:
            self._put(user, replace(attendee, entered=count), known)
            self.sale = replace(self.sale, entered=self.sale.entered + (not attendee.entered))

    # --- seats -----------------------------------------------------------------------------------------
    def _give(
        self,
        user: int,
        attendee: Attendee,
        known: Attendee | None,
        seats: tuple[int, ...],
        mark: int,
        hold_ms: int,
    ) -> int:
        apply, number = self._apply, self.sale.next_booking
        until_ms = apply.now + hold_ms if hold_ms else 0
        state = RESERVED if hold_ms else BOOKED
        BOOKINGS.put(
            apply, BookingKey(self._id, number), Booking(user, seats, state, until_ms, mark, apply.now)
        )
        if until_ms:
            BOOKINGS_DUE.put(apply, BookingDueKey(apply.partition, until_ms, self._id, number), PRESENT)
        after = replace(
            attendee,
            seats=attendee.seats + len(seats),
            bookings=(*attendee.bookings, number),
            given=attendee.given + 1,
        )
        self._put(user, after, known)
        self._taken |= bits_of(seats)
        self.sale = replace(
            self.sale,
            next_booking=number + 1,
            used=self.sale.used + len(seats),
            booked=self.sale.booked + (0 if hold_ms else len(seats)),
        )
        return number

    def release(self, number: int, booking: Booking) -> None:
        """Free the seats of a reservation or booking."""
        apply, user = self._apply, booking.user
        BOOKINGS.delete(apply, BookingKey(self._id, number))
        if booking.until_ms:
            BOOKINGS_DUE.delete(apply, BookingDueKey(apply.partition, booking.until_ms, self._id, number))
        attendee = ATTENDEES.get(apply, AttendeeKey(self._id, user))
        assert attendee is not None
        count, left = len(booking.seats), tuple(other for other in attendee.bookings if other != number)
        after = replace(attendee, seats=attendee.seats - count, bookings=left)
        ATTENDEES.put(apply, AttendeeKey(self._id, user), after)
        self._taken &= ~bits_of(booking.seats)
        booked = count if booking.state == BOOKED else 0
        self.sale = replace(self.sale, used=self.sale.used - count, booked=self.sale.booked - booked)
        self._log.append(Outcome(FREED, attendee.entry, booking=number, seats=booking.seats, count=count))

    def prolong(self, number: int, booking: Booking) -> None:
        """Give a reservation the time of an offer again, because its holder cannot confirm it now."""
        apply, terms = self._apply, self.event.terms
        until_ms = apply.now + max(terms.offer_ms, terms.hold_ms)
        BOOKINGS_DUE.delete(apply, BookingDueKey(apply.partition, booking.until_ms, self._id, number))
        BOOKINGS_DUE.put(apply, BookingDueKey(apply.partition, until_ms, self._id, number), PRESENT)
        BOOKINGS.put(apply, BookingKey(self._id, number), replace(booking, until_ms=until_ms))

    def _put(self, user: int, attendee: Attendee, known: Attendee | None) -> None:
        ATTENDEES.put(self._apply, AttendeeKey(self._id, user), attendee)
        if known is None:
            self._apply.send(partition_of(user), encode(Attending(user, self._id)))

    # --- the waiting list ------------------------------------------------------------------------------
    def join_line(
        self, user: int, attendee: Attendee, known: Attendee | None, line: tuple[int, int, int]
    ) -> None:
        """`line`: the number of seats, the place, and the order among people with the same place."""
        count, place_us, order = line
        key = WaitingListKey(self._id, count, place_us, order)
        WAITING_LIST.put(self._apply, key, Waiting(user, self._apply.now))
        self._put(user, replace(attendee, line=line), known)
        self._waiting += [0] * (count - len(self._waiting))
        self._waiting[count - 1] += 1

    def leave(self, attendee: Attendee) -> Attendee:
        """Take somebody off the waiting list, or out of the draw. The caller writes the result."""
        if attendee.line is not None:
            attendee = self._leave_line(attendee)
        elif attendee.entered:
            attendee = replace(attendee, entered=0)
            self.sale = replace(self.sale, entered=self.sale.entered - 1)
        else:
            return attendee
        self._log.append(Outcome(LEFT, attendee.entry))
        return attendee

    def _leave_line(self, attendee: Attendee) -> Attendee:
        assert attendee.line is not None
        count, place_us, order = attendee.line
        WAITING_LIST.delete(self._apply, WaitingListKey(self._id, count, place_us, order))
        self._waiting[count - 1] -= 1
        return replace(attendee, line=None)

    def offer(self) -> None:
        """Give free seats to those who wait, in their order. Somebody who wants more seats than are free
        keeps the place. What does not fit into this apply is left to work."""
        if not (self._is_offering and self.is_drawn):
            return
        while first_in_line := self._first_waiting():
            for key, waiting in first_in_line:
                if key.size > self.sale.free:
                    continue
                if not self._apply.has_room(GIVEN_ROWS + CLOSING_ROWS):
                    self._apply.add_work(encode(OfferSeats(self._id)))
                    return
                self._offer(key, waiting.user)

    def _first_waiting(self) -> list[tuple[WaitingListKey, Waiting]]:
        """Return the first of those who want no more seats than are free, in their order."""
        free = self.sale.free
        candidates: list[tuple[WaitingListKey, Waiting]] = []
        ends = []  # the places up to which all people are known
        for size, people in enumerate(self._waiting[:free], 1):
            if people:
                part = list(islice(WAITING_LIST.scan(self._apply, self._id, size), OFFERED_AT_ONCE))
                candidates += part
                if len(part) == OFFERED_AT_ONCE:
                    ends.append(_order(part[-1]))
        end = min(ends, default=None)
        return sorted(
            (candidate for candidate in candidates if end is None or _order(candidate) <= end), key=_order
        )

    def _offer(self, key: WaitingListKey, user: int) -> None:
        known = ATTENDEES.get(self._apply, AttendeeKey(self._id, user))
        assert known is not None
        # An event is for its organiser alone only after a hand-over, until that one chooses an audience.
        if not may_book(self._apply, self.event, user) and self.event.terms.audience != ME:
            ATTENDEES.put(self._apply, AttendeeKey(self._id, user), self.leave(known))
            return
        attendee = self._leave_line(known)
        seats, terms = self._choose(key.size), self.event.terms
        hold_ms = max(terms.offer_ms, terms.hold_ms)
        number = self._give(user, attendee, known, seats, 0, hold_ms)
        outcome = Outcome(OFFERED, known.entry, key.place_us, count=key.size, booking=number, seats=seats)
        self._log.append(outcome)
        stored_notifications.notify(
            self._apply, user, "seats_offered", by=0, subject=self._id, text=terms.title
        )

    # --- the end ---------------------------------------------------------------------------------------
    def resize(self, capacity: int, rows: tuple[int, ...], taken: int, plan: int) -> None:
        """Replace the seats. `taken` is the new bitmap."""
        self._taken = taken
        if capacity != self.sale.capacity:
            self._log.append(Outcome(RESIZED, 0, count=capacity))
        self.sale = replace(self.sale, capacity=capacity, rows=rows, plan=plan)

    def note_limit(self, per_account: int) -> None:
        """Write the limit for each account into the log, by which later reservations are judged."""
        self._log.append(Outcome(LIMIT, 0, count=per_account))

    def end_draw(self) -> None:
        """Everybody who entered is on the waiting list."""
        self.sale = replace(self.sale, draw=DRAWN)
        self._log.append(Outcome(HELD, 0, self.event.terms.opens_ms * 1000))

    @property
    def taken(self) -> int:
        return self._taken

    def close(self) -> None:
        """Write the state of the sale, and the log."""
        if self._log:
            row = Round(self._apply.now, self.arrived, tuple(self._log))
            ROUNDS.put(self._apply, RoundKey(self._id, self.sale.next_round), row)
            self.sale = replace(self.sale, next_round=self.sale.next_round + 1)
        size = (self._taken.bit_length() + 7) // 8
        after = replace(self.sale, taken=self._taken.to_bytes(size, "little"), waiting=tuple(self._waiting))
        SALES.put(self._apply, SaleKey(self._id), after)


def _order(candidate: tuple[WaitingListKey, Waiting]) -> tuple[int, int]:
    return candidate[0].place_us, candidate[0].order


def open_office(apply: Apply, event_id: int) -> BoxOffice | None:
    """Return the box office of an event, or None if there is no such event."""
    event = BOOKING_EVENTS.get(apply, EventKey(event_id))
    sale = SALES.get(apply, SaleKey(event_id)) if event else None
    return BoxOffice(apply, event_id, event, sale) if event and sale else None
