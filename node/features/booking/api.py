"""Events that people can book: creating and listing them, and everything that the organiser does."""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from node.features.booking import actions, reads
from node.features.booking.event_commands import (
    MESSAGE_MAX,
)
from node.features.booking.icalendar import CALENDAR, calendar_file
from node.features.booking.reads import find_own, names_of
from node.features.booking.requests import (
    API_EVENTS,
    EVENTS,
    PATH,
    EventChange,
    NewEvent,
    parse_event_change,
    parse_new_event,
)
from node.features.booking.rows import find_cancelled
from node.features.booking.views import (
    BookingView,
    CheckInView,
    EventPage,
    EventView,
    WaitingCursor,
    WaitingPerson,
    view_bookings,
    view_check_in,
    view_event,
    view_events,
    view_waiting,
)
from node.features.checks.publishing import CHECKED
from node.http.pagination import ListCursors, Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.http.years import Year, year_end_ms
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.web.shell import Web
from storage.rows import Reader

routes = Routes("booking")


class EventQuery(PageQuery, frozen=True):
    list: Literal["upcoming", "organised", "booked", "past"] = "upcoming"
    year: Year | None = None  # only for the list `past`
    organiser: str | None = None  # in place of `list`: this user's events that you may see, newest first


class BookingQuery(PageQuery, frozen=True):
    waiting_cursor: str | None = None  # pages `waiting`, as `cursor` pages `bookings`


class BookingPage(msgspec.Struct, frozen=True):
    bookings: tuple[BookingView, ...]
    next_cursor: str | None
    waiting: tuple[WaitingPerson, ...]  # a page of the waiting list
    next_waiting_cursor: str | None


class EndQuery(Body, frozen=True):
    message: Annotated[str, Meta(max_length=MESSAGE_MAX)] = ""  # to everybody with seats


class TicketCode(Body, frozen=True):
    code: Annotated[str, Meta(max_length=40)]


# --- reading -------------------------------------------------------------------------------------------
@routes.add(
    "GET", API_EVENTS,
    "Events: those that you can book next, past ones, yours, or those at which you have seats or wait",
    query=EventQuery, answers={200: EventPage}, sign_in="optional",
    problems=("invalid_cursor", "invalid_field"),
)  # fmt: skip
def booking_events(node: ReadNode, rows: Reader, viewer: int, query: EventQuery, page: Page) -> Response:
    name, now = f"booking/{query.list}", now_ms()
    last: object
    if query.organiser is not None:
        organiser = checked_id("organiser", query.organiser)
        events, last = reads.offered(
            rows, organiser, viewer, page.open(f"booking/of/{organiser}", int), page.limit
        )
    elif query.list == "upcoming":
        after = page.open(name, tuple[int, int])
        events, last = reads.upcoming(rows, viewer, after, page.limit, now)
    elif query.list == "past":
        until_ms = min(now, year_end_ms(query.year)) if query.year else now
        events, last = reads.past(rows, viewer, page.open(name, tuple[int, int]), page.limit, until_ms)
    else:
        read = reads.organised if query.list == "organised" else reads.booked
        events, last = read(rows, viewer, page.open(name, int), page.limit)
    return render(EventPage(view_events(node, rows, events, viewer, now), page.seal(last)))


@routes.add(
    "GET", PATH, "An event, with its plan of seats", answers={200: EventView}, sign_in="optional",
    problems=("not_found",),
)  # fmt: skip
def booking_event(node: ReadNode, rows: Reader, viewer: int, event_id: int) -> Response:
    return render(view_event(node, rows, viewer, event_id))


@routes.add(
    "GET", f"{PATH}/calendar", "An event as an iCalendar file", answers={200: CALENDAR}, sign_in="optional",
    problems=("not_found",),
)  # fmt: skip
def event_calendar(web: Web, request: Request, rows: Reader, viewer: int, event_id: int) -> Response:
    url = f"{web.base(request)}{EVENTS}/{event_id}"
    if cancelled := find_cancelled(rows, event_id, viewer):
        file = calendar_file(cancelled, url, now_ms(), cancellation=web.words(request)("event_cancelled"))
    else:
        file = calendar_file(reads.find_visible(rows, event_id, viewer)[0], url, now_ms())
    name = f'attachment; filename="event-{event_id}.ics"'
    return Response(
        200, file, [("Content-Type", f"{CALENDAR}; charset=utf-8"), ("Content-Disposition", name)]
    )


# --- the organiser -------------------------------------------------------------------------------------
@routes.add(
    "POST", API_EVENTS, "Create an event that people can book", body=NewEvent, answers={201: EventView},
    problems=("invalid_field", *CHECKED, "conflict", "not_found", "forbidden"), idempotent_by_key=True,
    publishes=True,
)  # fmt: skip
async def create_booking_event(node: Node, caller: Caller, body: NewEvent) -> Response:
    event_id = await actions.create_event(caller, *parse_new_event(body))
    with node.database.read() as rows:
        return render(view_event(node, rows, caller.user, event_id), 201)


@routes.add(
    "PATCH", PATH, "Change an event", body=EventChange, answers={200: EventView},
    problems=("invalid_field", *CHECKED, "conflict", "not_found", "forbidden"), publishes=True,
)  # fmt: skip
async def change_booking_event(node: Node, caller: Caller, body: EventChange, event_id: int) -> Response:
    await actions.change_event(caller, event_id, *parse_event_change(body))
    with node.database.read() as rows:
        return render(view_event(node, rows, caller.user, event_id))


@routes.add(
    "DELETE", PATH, "Cancel and delete an event: everybody with seats is told", query=EndQuery,
    answers={204: None}, problems=("not_found", *CHECKED),
)  # fmt: skip
async def end_booking_event(caller: Caller, query: EndQuery, event_id: int) -> Response:
    await actions.end_event(caller, event_id, query.message)
    return empty()


@routes.add(
    "GET", f"{PATH}/bookings", "Who has seats at your event", query=BookingQuery,
    answers={200: BookingPage}, problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def bookings(
    node: ReadNode, rows: Reader, viewer: int, query: BookingQuery, page: Page, event_id: int
) -> Response:
    _, sale = find_own(rows, event_id, viewer)
    numbered, last = reads.read_bookings(rows, event_id, page.open(f"booking/{event_id}", int), page.limit)
    views = view_bookings(node, rows, numbered, names_of(rows, event_id, sale))
    cursors = ListCursors(node.cursors, f"booking/{event_id}/waiting", viewer)
    after = cursors.position(query.waiting_cursor, WaitingCursor)
    waiting, following = view_waiting(node, rows, event_id, sale, after)
    return render(BookingPage(views, page.seal(last), waiting, cursors.next(following)))


@routes.add(
    "POST", f"{PATH}/check-in", "Check in the holder of a ticket at the door", body=TicketCode,
    answers={200: CheckInView}, problems=("not_found", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def check_in(node: Node, caller: Caller, body: TicketCode, event_id: int) -> Response:
    sale, number, checked_in = await actions.check_in(caller, event_id, body.code)
    return render(view_check_in(node, event_id, sale, number, checked_in))
