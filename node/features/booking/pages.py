"""The pages on which people find events, reserve seats, and show their tickets.

Everything works with plain forms, too. With scripts, a page follows the sale (`event_state`) and sends
requests to the API.
"""

from typing import Any, Final, Literal, get_args

import msgspec

from cluster.clock import now_ms
from node.features.albums.views import people_on_cards, view_album
from node.features.booking import reads, seat_actions
from node.features.booking.reads import AHEAD_MAX, find_visible
from node.features.booking.requests import EVENT, EVENTS, SEAT_FIELD, WantedSeats, request_seats
from node.features.booking.rows import find_cancelled
from node.features.booking.seat_plans import plan_piece
from node.features.booking.views import MySeats, ReservationView, phase_of, view_event, view_events, view_own
from node.features.feeds.post_lists import posts_of
from node.features.scores.listing import topic_names
from node.http.pagination import PAGE_LIMIT
from node.http.request import Request, Response, render
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.http.years import year_end_ms, year_of
from node.runtime.caller import Caller, is_moderator
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.lists import list_of
from node.web.qr_code import qr_code
from node.web.shell import Web
from storage.rows import Reader

List = Literal["upcoming", "booked", "organised", "past"]
PUBLIC_LISTS: Final = ("upcoming", "past")
CHOICES_MAX: Final = 8  # numbers of seats that are buttons; for more, there is a field
# Texts for refusals. After those in `OTHER_SEATS`, other seats may still be free.
REFUSALS: Final = {
    "sold_out": "booking_gone",
    "conflict": "booking_taken",
    "quota_reached": "booking_too_many",
    "forbidden": "booking_limited",
    "not_open": "booking_not_open",
    "invalid_field": "booking_choose",
}
OTHER_SEATS: Final = ("sold_out", "conflict")

routes = Routes(WEB)


class EventState(msgspec.Struct, frozen=True):
    """What changes while people book, in as few bytes as possible: thousands ask for it in a rush."""

    now: int  # the clock of the server, in ms: it decides when booking opens
    opens: int
    phase: str
    free: int
    waiting: int
    entered: int  # people in the draw
    plan: int  # the version of the plan
    taken: bytes  # a bitmap of the places in the plan, the lowest bit first
    mine: MySeats | None


# --- reading -------------------------------------------------------------------------------------------
@routes.add("GET", EVENTS, "What is coming, and the events of the reader", sign_in="optional")
def events_page(node: Node, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    list_name, lists = request.query.get("list"), get_args(List) if viewer else PUBLIC_LISTS
    shown: List = next((name for name in lists if name == list_name), "upcoming")
    now, year = now_ms(), year_of(request)
    last: Any
    if shown == "upcoming":
        cursors, place = list_of(node, request, "events/upcoming", tuple[int, int])
        listed, last = reads.upcoming(rows, viewer, place, PAGE_LIMIT, now)
    elif shown == "past":
        cursors, place = list_of(node, request, "events/past", tuple[int, int])
        listed, last = reads.past(
            rows, viewer, place, PAGE_LIMIT, min(now, year_end_ms(year)) if year else now
        )
    else:
        cursors, after = list_of(node, request, f"events/{shown}", int)
        read = reads.organised if shown == "organised" else reads.booked
        listed, last = read(rows, viewer, after, PAGE_LIMIT)
    events = view_events(node, rows, listed, viewer, now)
    posts = posts_of(node, web, rows, viewer, [int(event.post_id) for event in events if event.post_id])
    return web.page(
        request, "booking_events.html", rows=rows, events=events, shown=shown, lists=lists, year=year,
        photos={post.id: post.media[0] for post in posts if post.media}, cursor=cursors.next(last),
        has_live=bool(topic_names(node, rows, viewer)),
        indexable=web.is_indexable(request, (event.organiser for event in events), rows),
    )  # fmt: skip


@routes.add("GET", EVENT, "An event, its seats, and what the reader has booked", sign_in="optional")
def event_page(node: Node, web: Web, request: Request, rows: Reader, viewer: int, event_id: int) -> Response:
    if find_cancelled(rows, event_id, viewer):
        return web.page(request, "booking_cancelled.html", 404, rows=rows, event_id=event_id)
    return show_event(node, web, request, rows, event_id)


def show_event(
    node: Node, web: Web, request: Request, rows: Reader, event_id: int, error: str = ""
) -> Response:
    """Raises Refused `not_found`."""
    viewer, t = request.viewer, web.words(request)
    event = view_event(node, rows, viewer, event_id)
    posts = posts_of(node, web, rows, viewer, [int(event.post_id)] if event.post_id else [])
    state = read_state(node, rows, viewer, event_id)
    album = view_album(node, rows, int(event.album_id), viewer) if event.album_id else None
    shown = [event.organiser, *(people_on_cards([album]) if album else ())]
    return web.page(
        request, "booking_event.html", 422 if error else 200, rows=rows, event=event, error=error,
        pieces={"plan": [plan_piece(event.plan, t)] if event.plan else []},
        state=state, state_json=msgspec.json.encode(state).decode(), ahead_max=AHEAD_MAX,
        choices_max=CHOICES_MAX, moderates=is_moderator(request.signed),
        photo=posts[0].media[0] if posts and posts[0].media else None,
        album=album, indexable=web.is_indexable(request, shown, rows),
    )  # fmt: skip


@routes.add("GET", f"{EVENT}/state", "The sale, for the script of the page", sign_in="optional")
def event_state(node: Node, rows: Reader, viewer: int, event_id: int) -> Response:
    return render(read_state(node, rows, viewer, event_id)).add("Cache-Control", "no-store")


def read_state(node: Node, rows: Reader, viewer: int, event_id: int) -> EventState:
    """Raises Refused `not_found`."""
    event, sale = find_visible(rows, event_id, viewer)
    now = now_ms()
    return EventState(
        now=now,
        opens=event.terms.opens_ms,
        phase=phase_of(event, sale, now),
        free=sale.free,
        waiting=sum(sale.waiting),
        entered=sale.entered,
        plan=sale.plan,
        taken=sale.taken if sale.rows else b"",
        mine=view_own(node, rows, viewer, event_id) if viewer else None,
    )


# --- booking without scripts ---------------------------------------------------------------------------
@routes.add("POST", f"{EVENT}/seats", "Reserve seats")
async def reserve(node: Node, web: Web, request: Request, caller: Caller, event_id: int) -> Response:
    page = f"{EVENTS}/{event_id}"
    fields = await web.session_form(request, page, "booking_events")
    code = "invalid_field"
    for wish in wishes(fields):
        try:
            await request_seats(caller, request, wish, event_id)
            return web.redirect(f"{page}#booking")
        except Problem as problem:
            if problem.code not in REFUSALS:
                raise
            code = problem.code
            if code not in OTHER_SEATS:
                break
    with node.database.read() as rows:
        return show_event(node, web, request, rows, event_id, web.words(request)(REFUSALS[code]))


def wishes(fields: dict[str, str]) -> list[WantedSeats]:
    """Return what a form asks for: certain seats, and otherwise any, or a place on the waiting list. The
    script `waiting_room.js` does the same."""
    chosen = tuple(name.removeprefix(SEAT_FIELD) for name in fields if name.startswith(SEAT_FIELD))
    choices: list[dict[str, Any]] = [{"seats": chosen}] if chosen else []
    if not chosen or "others" in fields:
        count = fields.get("count", "")
        is_number = count.isascii() and count.isdecimal() and len(count) < 4
        number = len(chosen) or (int(count) if is_number else 0)
        choices.append({"count": number, "waiting_list": bool(fields.keys() & {"wait", "join"})})
    try:
        return [msgspec.convert(choice, WantedSeats) for choice in choices]
    except msgspec.ValidationError:
        return []


@routes.add("POST", f"{EVENT}/seats/<id:number>", "Confirm a reservation, or return seats")
async def change_reservation(
    web: Web, request: Request, caller: Caller, event_id: int, number: int
) -> Response:
    page = f"{EVENTS}/{event_id}"
    fields = await web.session_form(request, page, "booking_events")
    if fields.get("do") == "return":
        await seat_actions.return_seats(caller, event_id, number)
    else:
        await seat_actions.confirm_seats(caller, event_id, number)
    return web.redirect(f"{page}/manage#who" if fields.get("back") == "manage" else f"{page}#booking")


@routes.add("POST", f"{EVENT}/waiting", "Leave the waiting list, or the draw")
async def stop_waiting(web: Web, request: Request, caller: Caller, event_id: int) -> Response:
    page = f"{EVENTS}/{event_id}"
    await web.session_form(request, page, "booking_events")
    await seat_actions.stop_waiting(caller, event_id)
    return web.redirect(f"{page}#booking")


# --- tickets -------------------------------------------------------------------------------------------
@routes.add("GET", f"{EVENT}/ticket/<id:number>", "A ticket, to show at the door or to print")
def ticket_page(
    node: Node, web: Web, request: Request, rows: Reader, viewer: int, event_id: int, number: int
) -> Response:
    event = view_event(node, rows, viewer, event_id)
    reservation = find_ticket(view_own(node, rows, viewer, event_id), number)
    # The camera of any phone opens the organiser's page with the code.
    url = f"{web.base(request)}{EVENTS}/{event_id}/check-in?code={reservation.ticket}"
    return web.page(request, "booking_ticket.html", rows=rows, event=event, one=reservation, qr=qr_code(url))


def find_ticket(mine: MySeats, number: int) -> ReservationView:
    """Raises Problem not_found."""
    for reservation in mine.reservations:
        if reservation.id == str(number) and reservation.ticket:
            return reservation
    raise Problem("not_found")
