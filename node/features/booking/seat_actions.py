"""Reserves seats at an event, confirms and returns them.

Thousands of people ask for seats in the same second. So a request that nobody can fulfil is answered from
rows, and all others wait for a command that many of them share.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.booking import box_office
from node.features.booking.booking_commands import ConfirmBooking, LeaveWaitingList, ReleaseBooking
from node.features.booking.reads import has_ticket, names_of
from node.features.booking.rows import (
    BOOKINGS,
    DRAW,
    DRAWN,
    BookingKey,
    Event,
    Outcome,
    Sale,
    event_not_found,
    may_book,
)
from node.features.booking.rows import Request as SeatRequest
from node.features.booking.service import BookingService
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import TokenError
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from node.social.visibility import is_limited
from storage.ids import partition_of
from storage.rows import Reader

MARK_BYTES: Final = 8
# Problems for the outcomes of requests.
REFUSALS: Final = {
    box_office.SOLD_OUT: (
        "sold_out",
        "there are not enough free seats; with `waiting_list`, you can wait",
    ),
    box_office.TAKEN: ("conflict", "seats: somebody else has one of them"),
    box_office.TOO_MANY: ("quota_reached", "you cannot have more seats at this event"),
    box_office.LIMITED: ("forbidden", "your account is limited, so it cannot book seats"),
    box_office.CLOSED: ("conflict", "booking has closed"),
    box_office.PLAN_CHANGED: ("conflict", "the plan of the seats has changed; load it again"),
}


class NoSeats(Problem):
    """A refusal with the token that keeps the place."""

    def __init__(self, code: str, detail: str, token: str, headers: dict[str, str] | None = None) -> None:
        super().__init__(code, detail, headers)
        self.members = {"token": token}


class Wish(msgspec.Struct, frozen=True):
    """Either a number of seats, or certain ones."""

    count: int | None
    seats: tuple[str, ...] | None
    token: str | None  # keeps the place of an earlier request
    waiting_list: bool


class Granted(NamedTuple):
    """A reservation, or a place on the waiting list or in the draw."""

    sale: Sale
    outcome: Outcome


class NotServed(Exception):
    """A request could not reach the box office because of `error`. The token keeps its place."""

    def __init__(self, error: Exception, token: str) -> None:
        super().__init__(str(error))
        self.error = error
        self.token = token


async def reserve_seats(caller: Caller, event_id: int, wish: Wish, end_turn: Callable[[], None]) -> Granted:
    """Reserve seats, or wait for some. `end_turn` is called before the request waits for others. Raises
    NoSeats, NotServed, Problem and Refused."""
    node, user, retry = caller.node, caller.user, caller.retry
    service, home = node.get(BookingService), partition_of(event_id)
    if (wish.count is None) == (wish.seats is None):
        raise Problem("invalid_field", "count: expected a number, or the names of seats in `seats`")
    await service.look_for(event_id)
    if not _sees(node, event_id, user):  # before any answer that depends on the event
        await node.database.require_current(home)  # the user may just have followed
        if not _sees(node, event_id, user):
            raise event_not_found(event_id)
    mark = int.from_bytes(retry.command_id("seats")[:MARK_BYTES], "big") if retry else 0
    now_us = now_ms() * 1000
    with node.database.read() as rows:
        event, sale = service.requests.find(rows, event_id)
        # The event's partition may be unable to check this, and holders of tickets see it anyway.
        if event.custody and not may_book(rows, event, user):
            raise event_not_found(event_id)
        asked_us, token = _place_in_line(node, event_id, event, user, wish.token, now_us)
        mark = mark or asked_us
        repeated = _answer_early(node, rows, event_id, event, sale, user, wish, mark, token, now_us // 1000)
        request = _request(node, rows, event_id, sale, user, wish, asked_us, mark)
        account = USERS.get(rows, UserKey(user))
    if repeated:
        return Granted(sale, Outcome(box_office.REPEATED, request.entry, booking=repeated))
    if account is not None and is_limited(account):
        request = msgspec.structs.replace(request, is_limited=True)
    end_turn()  # requests wait for each other, not for the processor
    try:
        outcome = await service.requests.ask(event_id, request)
    except (Refused, Postponed) as error:
        raise NotServed(error, token) from error
    caller.wrote(f"{home}:{node.database.version(home)}")
    if outcome.what == box_office.HIDDEN:
        raise event_not_found(event_id)
    if outcome.what in REFUSALS:
        raise NoSeats(*REFUSALS[outcome.what], token)
    return Granted(sale, outcome)


async def confirm_seats(caller: Caller, event_id: int, number: int) -> None:
    """Book a reservation. A second confirmation changes nothing."""
    await _change(caller, event_id, ConfirmBooking(caller.user, event_id, number), grows=True)


async def return_seats(caller: Caller, event_id: int, number: int) -> None:
    """Return one's own seats, or take seats back as the organiser."""
    await _change(caller, event_id, ReleaseBooking(caller.user, event_id, number, notifies=True), grows=False)


async def stop_waiting(caller: Caller, event_id: int) -> None:
    """Leave the waiting list, or the draw."""
    await _change(caller, event_id, LeaveWaitingList(caller.user, event_id), grows=False)


async def _change(caller: Caller, event_id: int, command: msgspec.Struct, *, grows: bool) -> None:
    await caller.do(partition_of(event_id), command, retry=None, grows=grows)
    await caller.node.database.require_visible(partition_of(event_id))


def _sees(node: Node, event_id: int, viewer: int) -> bool:
    """Return whether the event is visible to the user. Raises Refused `not_found` if there is none."""
    with node.database.read() as rows:
        event, _ = node.get(BookingService).requests.find(rows, event_id)
        is_offered = node.get(BookingService).open_events.may_book(rows, event_id, event, viewer)
        return is_offered or has_ticket(rows, event_id, event, viewer)


def _place_in_line(
    node: Node, event_id: int, event: Event, viewer: int, token: str | None, now_us: int
) -> tuple[int, str]:
    """Return the time by which the request is ordered, and its token. Raises Problem invalid_field."""
    tokens = node.get(BookingService).tokens
    if token is not None:
        try:
            at_us = tokens.read(token, event_id, viewer, event.terms.opens_ms * 1000, now_us)
        except TokenError as error:
            raise Problem("invalid_field", f"token: {error}") from None
        if at_us is not None:
            return at_us, token
    return tokens.issue(event_id, viewer, now_us)


def _request(
    node: Node,
    rows: Reader,
    event_id: int,
    sale: Sale,
    viewer: int,
    wish: Wish,
    asked_us: int,
    mark: int,
) -> SeatRequest:
    """Raises Problem invalid_field."""
    seats: tuple[int, ...] = ()
    if wish.count is not None and wish.count > sale.capacity:  # it would wait forever, or lose each draw
        raise Problem("invalid_field", f"count: the event has {sale.capacity} seats")
    if wish.seats is not None:
        numbers = {name: number for number, name in enumerate(names_of(rows, event_id, sale)) if name}
        if len(set(wish.seats)) < len(wish.seats) or not numbers.keys() >= set(wish.seats):
            raise Problem("invalid_field", "seats: expected different seats of this event, such as A/12")
        seats = tuple(numbers[name] for name in wish.seats)
    return SeatRequest(
        user=viewer,
        entry=node.get(BookingService).tokens.entry(event_id, viewer),
        asked_us=asked_us,
        mark=mark,
        count=wish.count or len(seats),
        seats=seats,
        plan=sale.plan,
        waits=wish.waiting_list,
    )


def _answer_early(
    node: Node,
    rows: Reader,
    event_id: int,
    event: Event,
    sale: Sale,
    viewer: int,
    wish: Wish,
    mark: int,
    token: str,
    now: int,
) -> int:
    """Raise Problem if the rows show that the request cannot succeed, so that nothing is written for it.
    Returns the number of the booking if it is a request that was sent again, otherwise 0."""
    terms, count = event.terms, wish.count or len(wish.seats or ())
    is_drawn = terms.sale != DRAW or sale.draw == DRAWN
    may_succeed = not is_drawn or wish.waiting_list or count <= sale.free
    if may_succeed and (now >= terms.opens_ms or terms.sale == DRAW):
        return 0
    if not node.get(BookingService).open_events.may_book(rows, event_id, event, viewer):
        raise event_not_found(event_id)
    if now < terms.opens_ms:
        detail = f"booking opens at {rfc3339(terms.opens_ms)}; the token keeps your place from then on"
        raise NoSeats("not_open", detail, token)
    attendee = node.get(BookingService).open_events.attendee(rows, event_id, sale, viewer)
    for number in attendee.bookings if attendee else ():
        booking = BOOKINGS.get(rows, BookingKey(event_id, number))
        if booking is not None and booking.mark == mark:
            return number
    raise NoSeats(*REFUSALS[box_office.SOLD_OUT], token)
