"""Reserving seats at an event, confirming and returning them.

Thousands of people send these requests in the same second. So a request that nobody can fulfil is answered
from rows, and all others wait for a command that many of them share.
"""

from typing import Annotated, Any, Final, NoReturn

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.booking import box_office
from node.features.booking.api import PATH, find_visible
from node.features.booking.booking_commands import ConfirmBooking, LeaveWaitingList, ReleaseBooking
from node.features.booking.reads import has_ticket
from node.features.booking.rows import (
    ATTENDEES,
    BOOKINGS,
    DRAW,
    DRAWN,
    Attendee,
    AttendeeKey,
    BookingKey,
    Event,
    Outcome,
    Sale,
    event_not_found,
)
from node.features.booking.rows import Request as SeatRequest
from node.features.booking.service import BookingService
from node.features.booking.views import (
    ReservationView,
    SalePlaceView,
    names_of,
    own_reservations,
    render_reservation,
)
from node.features.booking.waiting import people_ahead
from node.http.consistency import add_token, send_token
from node.http.idempotency import IdempotencyKeys
from node.http.problem_mapping import problem_of
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import TokenError
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from node.social.visibility import is_limited
from storage.ids import partition_of
from storage.rows import Reader

RESERVATION: Final = f"{PATH}/reservations/<id:number>"
MARK_BYTES: Final = 8
TOKEN_MAX: Final = 60  # characters

routes = Routes("booking")


class WantedSeats(Body, frozen=True):
    """Either a number of seats, or certain ones."""

    count: Annotated[int, Meta(ge=1, le=box_office.PER_ACCOUNT_MAX)] | None = None
    seats: Annotated[tuple[str, ...], Meta(min_length=1, max_length=box_office.PER_ACCOUNT_MAX)] | None = None
    token: Annotated[str, Meta(max_length=TOKEN_MAX)] | None = None  # keeps the place of an earlier request
    waiting_list: bool = False  # go on the waiting list if there are not enough seats


class PlaceToken(msgspec.Struct, frozen=True):
    token: str
    at: str  # the time that counts: that of the request, but not before the opening


class MySeats(msgspec.Struct, frozen=True):
    entry: str  # stands for you in the public log of the event
    reservations: tuple[ReservationView, ...]
    waiting: SalePlaceView | None
    seats_left: int  # that you may still reserve


class NoSeats(Problem):
    """A refusal with the token that keeps the place."""

    def __init__(self, code: str, detail: str, token: str, headers: dict[str, str] | None = None) -> None:
        super().__init__(code, detail, headers)
        self.members = {"token": token}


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


@routes.add(
    "POST", f"{PATH}/token", "Get a token, which keeps your place if a request has to be repeated",
    answers={200: PlaceToken}, problems=("not_found",), needs_newest=False,
)  # fmt: skip
async def place_token(node: Node, viewer: int, event_id: int) -> Response:
    await node.get(BookingService).look_for(event_id)
    with node.database.read() as rows:
        event, _ = find_visible(rows, event_id, viewer)
    at_us, token = node.get(BookingService).tokens.issue(event_id, viewer, now_ms() * 1000)
    return render(PlaceToken(token, rfc3339(max(at_us // 1000, event.terms.opens_ms))))


@routes.add(
    "POST", f"{PATH}/reservations", "Reserve seats, or enter the draw before the opening", body=WantedSeats,
    answers={201: ReservationView, 202: SalePlaceView},
    problems=("sold_out", "conflict", "quota_reached", "forbidden", "not_found", "invalid_field"),
    idempotent_by_key=True, needs_newest=False,
)  # fmt: skip
async def reserve_seats(
    node: Node,
    request: Request,
    viewer: int,
    idempotency: IdempotencyKeys,
    body: WantedSeats,
    event_id: int,
) -> Response:
    if (body.count is None) == (body.seats is None):
        raise Problem("invalid_field", "count: expected a number, or the names of seats in `seats`")
    await node.get(BookingService).look_for(event_id)
    if not _sees(node, event_id, viewer):  # before any answer that depends on the event
        await node.database.require_current(partition_of(event_id))  # the user may just have followed
        if not _sees(node, event_id, viewer):
            raise event_not_found(event_id)
    async with idempotency.once(request) as retry:
        mark = int.from_bytes(retry.command_id("seats")[:MARK_BYTES], "big") if retry else 0
        now_us = now_ms() * 1000
        with node.database.read() as rows:
            event, sale = node.get(BookingService).requests.find(rows, event_id)
            asked_us, token = _place(node, event_id, event, viewer, body.token, now_us)
            known = _answer_early(
                node, rows, event_id, event, sale, viewer, body, mark or asked_us, token, now_us // 1000
            )
            wanted = _request(node, rows, event_id, sale, viewer, body, asked_us, mark or asked_us)
            account = USERS.get(rows, UserKey(viewer))
        if known:
            return render_reservation(node, event_id, sale, known, 201)
        if account is not None and is_limited(account):
            wanted = msgspec.structs.replace(wanted, is_limited=True)
        request.end_turn()  # requests wait for each other, not for the processor
        try:
            outcome = await node.get(BookingService).requests.ask(event_id, wanted)
        except (Refused, Postponed) as error:
            _raise_with_token(error, token)
    home = partition_of(event_id)
    send_token(request, f"{home}:{node.database.version(home)}")
    return _answer(node, event_id, sale, outcome, token)


def _sees(node: Node, event_id: int, viewer: int) -> bool:
    """Return whether the event is visible to the user. Raises Refused `not_found` if there is none."""
    with node.database.read() as rows:
        event, _ = node.get(BookingService).requests.find(rows, event_id)
        may_book = node.get(BookingService).open_events.may_book(rows, event_id, event, viewer)
        return may_book or has_ticket(rows, event_id, event, viewer)


def _place(
    node: Node, event_id: int, event: Event, viewer: int, token: str | None, now_us: int
) -> tuple[int, str]:
    """The time by which the request is ordered, and its token. Raises Problem invalid_field."""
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
    body: WantedSeats,
    asked_us: int,
    mark: int,
) -> SeatRequest:
    """Raises Problem invalid_field."""
    seats: tuple[int, ...] = ()
    if body.count is not None and body.count > sale.capacity:  # it would wait forever, or lose each draw
        raise Problem("invalid_field", f"count: the event has {sale.capacity} seats")
    if body.seats is not None:
        numbers = {name: number for number, name in enumerate(names_of(rows, event_id, sale)) if name}
        if len(set(body.seats)) < len(body.seats) or not numbers.keys() >= set(body.seats):
            raise Problem("invalid_field", "seats: expected different seats of this event, such as A/12")
        seats = tuple(numbers[name] for name in body.seats)
    return SeatRequest(
        user=viewer,
        entry=node.get(BookingService).tokens.entry(event_id, viewer),
        asked_us=asked_us,
        mark=mark,
        count=body.count or len(seats),
        seats=seats,
        plan=sale.plan,
        waits=body.waiting_list,
    )


def _answer_early(
    node: Node,
    rows: Reader,
    event_id: int,
    event: Event,
    sale: Sale,
    viewer: int,
    body: WantedSeats,
    mark: int,
    token: str,
    now: int,
) -> int:
    """Raise Problem if the rows show that the request cannot succeed, so that nothing is written for it.
    Returns the number of the booking if it is a request that was sent again, otherwise 0."""
    terms, count = event.terms, body.count or len(body.seats or ())
    is_drawn = terms.sale != DRAW or sale.draw == DRAWN
    may_succeed = not is_drawn or body.waiting_list or count <= sale.free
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


def _answer(node: Node, event: int, sale: Sale, outcome: Outcome, token: str) -> Response:
    if outcome.what in (box_office.GIVEN, box_office.REPEATED):
        return render_reservation(node, event, sale, outcome.booking, 201)
    if outcome.what == box_office.WAITS:
        return render(SalePlaceView("waiting", outcome.count), 202)
    if outcome.what == box_office.ENTERED:
        return render(SalePlaceView("entered", outcome.count), 202)
    if outcome.what == box_office.HIDDEN:
        raise event_not_found(event)
    code, detail = REFUSALS[outcome.what]
    raise NoSeats(code, detail, token)


def _raise_with_token(error: Exception, token: str) -> NoReturn:
    problem = problem_of(error)
    if problem is None:
        raise error
    raise NoSeats(problem.code, problem.detail, token, problem.headers) from error


# --- what somebody has ---------------------------------------------------------------------------------
@routes.add(
    "GET", f"{PATH}/me", "Your seats at an event, and your place on the waiting list", answers={200: MySeats},
    problems=("not_found",),
)  # fmt: skip
def my_seats(node: Node, rows: Reader, viewer: int, event_id: int) -> Response:
    return render(view_own(node, rows, viewer, event_id))


def view_own(node: Node, rows: Reader, viewer: int, event_id: int) -> MySeats:
    """Raises Refused `not_found`."""
    event, sale = find_visible(rows, event_id, viewer)
    entry = node.get(BookingService).tokens.entry(event_id, viewer)
    attendee = ATTENDEES.get(rows, AttendeeKey(event_id, viewer)) or Attendee(entry)
    waiting = None
    if attendee.line is not None:
        ahead = people_ahead(rows, event_id, sale, attendee.line[1:])
        waiting = SalePlaceView("waiting", attendee.line[0], ahead)
    elif attendee.entered:
        waiting = SalePlaceView("entered", attendee.entered)
    most = min(event.terms.per_account, sale.capacity)
    return MySeats(
        entry=f"{entry:016x}",
        reservations=own_reservations(node, rows, event_id, sale, attendee),
        waiting=waiting,
        seats_left=max(0, most - attendee.seats - (waiting.count if waiting else 0)),
    )


@routes.add(
    "POST", f"{RESERVATION}/confirm", "Book what you have reserved", answers={200: ReservationView},
    problems=("not_found",), idempotent_by_key=True,
)  # fmt: skip
async def confirm_seats(
    node: Node,
    request: Request,
    viewer: int,
    idempotency: IdempotencyKeys,
    event_id: int,
    number: int,
) -> Response:
    async with idempotency.once(request):  # a second confirmation changes nothing
        command = ConfirmBooking(viewer, event_id, number)
        await _do(node, request, event_id, command)
    with node.database.read() as rows:
        _, sale = node.get(BookingService).requests.find(rows, event_id)
    return render_reservation(node, event_id, sale, number, 200)


@routes.add(
    "DELETE", RESERVATION, "Return seats; an organiser can take them back", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def return_seats(node: Node, request: Request, viewer: int, event_id: int, number: int) -> Response:
    await _do(node, request, event_id, ReleaseBooking(viewer, event_id, number), grows=False)
    return empty()


@routes.add("DELETE", f"{PATH}/waiting", "Leave the waiting list, or the draw", answers={204: None})
async def stop_waiting(node: Node, request: Request, viewer: int, event_id: int) -> Response:
    await _do(node, request, event_id, LeaveWaitingList(viewer, event_id), grows=False)
    return empty()


async def _do(node: Node, request: Request, event_id: int, command: msgspec.Struct, **how: Any) -> None:
    home = partition_of(event_id)
    add_token(request, await node.database.do(home, command, **how))
    await node.database.require_visible(home)
