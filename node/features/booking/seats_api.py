"""Routes for reserving seats at an event, confirming and returning them."""

from typing import Final

import msgspec

from cluster.clock import now_ms
from node.features.booking import box_office, seat_actions
from node.features.booking.reads import find_visible
from node.features.booking.requests import PATH, WantedSeats, request_seats
from node.features.booking.service import BookingService
from node.features.booking.views import (
    MySeats,
    ReservationView,
    SalePlaceView,
    render_reservation,
    view_own,
)
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.people import rfc3339
from storage.rows import Reader

RESERVATION: Final = f"{PATH}/reservations/<id:number>"

routes = Routes("booking")


class PlaceToken(msgspec.Struct, frozen=True):
    token: str
    at: str  # the time that counts: that of the request, but not before the opening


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
    problems=("sold_out", "not_open", "conflict", "quota_reached", "forbidden", "not_found", "invalid_field"),
    idempotent_by_key=True, needs_newest=False,
)  # fmt: skip
async def reserve_seats(
    node: Node, request: Request, idempotency: IdempotencyKeys, body: WantedSeats, event_id: int
) -> Response:
    async with idempotency.once(request) as retry:  # a repeated request may add the token to its body
        sale, outcome = await request_seats(caller_of(node, request, retry), request, body, event_id)
    if outcome.what == box_office.WAITS:
        return render(SalePlaceView("waiting", outcome.count), 202)
    if outcome.what == box_office.ENTERED:
        return render(SalePlaceView("entered", outcome.count), 202)
    return render_reservation(node, event_id, sale, outcome.booking, 201)


# --- what somebody has ---------------------------------------------------------------------------------
@routes.add(
    "GET", f"{PATH}/me", "Your seats at an event, and your place on the waiting list", answers={200: MySeats},
    problems=("not_found",),
)  # fmt: skip
def my_seats(node: Node, rows: Reader, viewer: int, event_id: int) -> Response:
    return render(view_own(node, rows, viewer, event_id))


@routes.add(
    "POST", f"{RESERVATION}/confirm", "Book what you have reserved", answers={200: ReservationView},
    problems=("not_found",), idempotent_by_key=True,
)  # fmt: skip
async def confirm_seats(node: Node, caller: Caller, event_id: int, number: int) -> Response:
    await seat_actions.confirm_seats(caller, event_id, number)
    with node.database.read() as rows:
        _, sale = node.get(BookingService).requests.find(rows, event_id)
    return render_reservation(node, event_id, sale, number, 200)


@routes.add(
    "DELETE", RESERVATION, "Return seats; an organiser can take them back", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def return_seats(caller: Caller, event_id: int, number: int) -> Response:
    await seat_actions.return_seats(caller, event_id, number)
    return empty()


@routes.add("DELETE", f"{PATH}/waiting", "Leave the waiting list, or the draw", answers={204: None})
async def stop_waiting(caller: Caller, event_id: int) -> Response:
    await seat_actions.stop_waiting(caller, event_id)
    return empty()
