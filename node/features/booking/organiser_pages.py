"""The pages of organisers: creating and changing events, who has seats, and check-in at the door.

They are plain forms that work without scripts. Their fields are parsed like the bodies of the API.
"""

from typing import Any, Final

import msgspec

from cluster.partition.commands import Refused
from node.features.booking import actions
from node.features.booking.event_commands import (
    EVENTS_MAX,
    KEPT_EVENTS_MAX,
    MESSAGE_MAX,
    TEXT_MAX,
    TITLE_MAX,
    VENUE_MAX,
)
from node.features.booking.guest_list import FORMS, usual_form, write_guest_list
from node.features.booking.reads import count_checked_in, find_own, names_of, read_bookings
from node.features.booking.requests import (
    EVENT,
    EVENTS,
    SEAT_FIELD,
    SEATS_MAX,
    EventChange,
    NewEvent,
    NewSeatRow,
    parse_event_change,
    parse_new_event,
    seats_of,
)
from node.features.booking.seat_plans import plan_piece
from node.features.booking.seating import PLACES_MAX, ROW_PLACES_MAX, ROWS_MAX
from node.features.booking.simple_plans import make_rows
from node.features.booking.tickets import TicketCodes
from node.features.booking.views import (
    CheckInView,
    EventView,
    WaitingCursor,
    view_bookings,
    view_check_in,
    view_event,
    view_waiting,
)
from node.features.feeds.post_lists import posts_of
from node.features.member_groups.audience_views import (
    form_audience,
    group_choices,
)
from node.features.posts.reads import grid_page
from node.http.moments import read_time
from node.http.pagination import PAGE_LIMIT
from node.http.problems import of_validation
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.audiences import group_of
from node.social.feature_levels import Level
from node.social.validation import plain_lines
from node.web.i18n import Words
from node.web.lists import list_of
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web
from storage.rows import Reader

NEW: Final = f"{EVENTS}/new"
PHOTOS: Final = 12  # of the organiser's latest posts, to choose a picture from
HOLDS_S: Final = (0, 300, 900, 3600, 86400)  # choices of the form; an event can have others
OFFERS_S: Final = (3600, 6 * 3600, 12 * 3600, 86400, 3 * 86400)
EXPORTED_AT_ONCE: Final = 500  # bookings; then other requests have their turn
TIMES: Final = ("starts_at", "opens_at", "closes_at")
CODE_MAX: Final = 40
PLAN_FORM_BYTES_MAX: Final = 1 << 20  # for PLACES_MAX seats with long labels
CAMERA: Final = "camera=(self), geolocation=(), microphone=(), payment=(), usb=(), browsing-topics=()"

routes = Routes(WEB)


# --- creating and changing -----------------------------------------------------------------------------
@routes.add("GET", NEW, "A new event: the form")
def new_event_form(node: Node, web: Web, request: Request, rows: Reader) -> Response:
    fields = {"sale": "first_come", "kind": "count", "audience": request.query.get("audience", "everyone")}
    return form_page(node, web, request, rows, fields)


def form_page(
    node: Node,
    web: Web,
    request: Request,
    rows: Reader,
    fields: dict[str, Any],
    error: Mistake | None = None,
    event: EventView | None = None,
) -> Response:
    """Return the form, with `fields` that could not be saved."""
    viewer = request.viewer
    grid = grid_page(rows, viewer, viewer, None, PHOTOS)
    posts = posts_of(node, web, rows, viewer, [seen.id for seen in grid.posts])
    return web.page(
        request, "booking_form.html", 422 if error else 200, rows=rows, event=event, fields=fields,
        error=error, holds=HOLDS_S, offers=OFFERS_S, title_max=TITLE_MAX, text_max=TEXT_MAX,
        place_max=VENUE_MAX, rows_max=ROWS_MAX, row_max=ROW_PLACES_MAX, seats_max=SEATS_MAX,
        groups=group_choices(rows, viewer, event.group_id if event else None),
        can_end=node.database.level >= Level.VERSION_1_1,
        posts=[post for post in posts if post.published_at and post.media and post.media[0].urls],
    )  # fmt: skip


@routes.add("POST", NEW, "Create an event", publishes=True)
async def create_event(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, NEW, "booking_new", once=caller)
    try:
        body = msgspec.convert(read_form(fields), NewEvent)
        event_id = await actions.create_event(caller, *parse_new_event(body))
    except (msgspec.ValidationError, Problem, Refused) as wrong:
        error = _mistake(web.words(request), wrong, fields)
        with node.database.read() as rows:
            return form_page(node, web, request, rows, fields, error)
    return web.redirect(f"{EVENTS}/{event_id}/manage")


@routes.add("GET", f"{EVENT}/edit", "Change an event: the form")
def edit_event_form(
    node: Node, web: Web, request: Request, rows: Reader, viewer: int, event_id: int
) -> Response:
    find_own(rows, event_id, viewer)
    event = view_event(node, rows, viewer, event_id)
    fields = {
        **{name: str(value) for name, value in msgspec.to_builtins(event).items() if value is not None},
        "audience": form_audience(event.audience, event.group_id),
        "kind": "plan" if event.has_plan else "count",
    }
    return form_page(node, web, request, rows, fields, event=event)


@routes.add("POST", f"{EVENT}/edit", "Change an event", publishes=True)
async def change_event(
    node: Node, web: Web, request: Request, caller: Caller, viewer: int, event_id: int
) -> Response:
    fields = await web.session_form(request, f"{EVENTS}/{event_id}/edit", "booking_edit")
    try:
        body = msgspec.convert(read_form(fields), EventChange)
        await actions.change_event(caller, event_id, *parse_event_change(body))
    except (msgspec.ValidationError, Problem, Refused) as wrong:
        error = _mistake(web.words(request), wrong, fields)
        with node.database.read() as rows:
            event = view_event(node, rows, viewer, event_id)
            return form_page(node, web, request, rows, fields, error, event)
    return web.redirect(f"{EVENTS}/{event_id}/manage")


def read_form(fields: dict[str, str]) -> dict[str, Any]:
    """Return the event as the API takes it, without empty fields except texts and the end. Raises Problem
    invalid_field."""
    values: dict[str, Any] = {name: fields.get(name, "").strip() for name in ("title", "place")}
    values["text"] = fields.get("text", "").replace("\r\n", "\n").strip()
    values["post_id"] = fields.get("post_id") or None
    values |= {name: fields[name] for name in ("sale", "audience") if fields.get(name)}
    if "audience" in values:
        values["group_id"] = str(group_of(values.pop("audience"))) if group_of(fields["audience"]) else ""
    values |= {
        name: number(fields, name) for name in ("per_account", "hold_s", "offer_s") if fields.get(name)
    }
    values |= {name: read_time(fields, name) for name in TIMES if fields.get(name)}
    if "ends_at" in fields:
        values["ends_at"] = read_time(fields, "ends_at") if fields["ends_at"] else None
    if fields.get("kind") == "plan":
        if fields.get("rows"):
            aisles = fields.get("aisles", "").replace(",", " ").split()
            after = {number({"aisles": aisle}, "aisles") for aisle in aisles}
            plan_rows = make_rows(
                min(number(fields, "rows"), ROWS_MAX + 1), number(fields, "row_seats"), after
            )
            values["plan"] = [NewSeatRow(label=row.label, seats=row.seats) for row in plan_rows]
    elif fields.get("seats"):
        values["seats"] = number(fields, "seats")
    return values


def number(fields: dict[str, str], name: str) -> int:
    text = fields.get(name, "").strip()
    if not (text.isascii() and text.isdecimal() and len(text) < 7):
        raise Problem("invalid_field", f"{name}: expected a number")
    return int(text)


def _mistake(t: Words, wrong: msgspec.ValidationError | Problem | Refused, fields: dict[str, str]) -> Mistake:
    refusal = of_validation(wrong) if isinstance(wrong, msgspec.ValidationError) else wrong
    if refusal.code == "conflict" and " events; " in refusal.detail:
        return Mistake(t("booking_event_limit", coming=EVENTS_MAX, kept=KEPT_EVENTS_MAX))
    return mistake_of(t, refusal, fields, "rows" if refusal.detail.startswith("plan") else "")


# --- who comes -----------------------------------------------------------------------------------------
@routes.add("GET", f"{EVENT}/manage", "Who has seats at your event, and who waits")
def manage_page(node: Node, web: Web, request: Request, rows: Reader, event_id: int) -> Response:
    return _manage_page(node, web, request, rows, event_id)


def _manage_page(
    node: Node, web: Web, request: Request, rows: Reader, event_id: int, error: Mistake | None = None,
    message: str = "",
) -> Response:  # fmt: skip
    _, sale = find_own(rows, event_id, request.viewer)
    event = view_event(node, rows, request.viewer, event_id)
    cursors, after = list_of(node, request, f"events/{event_id}/bookings", int)
    page, last = read_bookings(rows, event_id, after, PAGE_LIMIT)
    # A cursor belongs to one of the two lists; the other one starts at its beginning.
    waiting_cursors, passed = list_of(node, request, f"events/{event_id}/waiting", WaitingCursor)
    waiting, following = view_waiting(node, rows, event_id, sale, passed)
    t = web.words(request)
    return web.page(
        request, "booking_manage.html", 422 if error else 200, rows=rows, event=event, sale=sale, forms=FORMS,
        pieces={"plan": [plan_piece(event.plan, t, blocks=True)] if event.plan else []},
        bookings=view_bookings(node, rows, page, names_of(rows, event_id, sale)),
        cursor=cursors.next(last),
        waiting=[(person.user, person.count) for person in waiting],
        waiting_start=passed.shown + 1 if passed else 1, waiting_cursor=waiting_cursors.next(following),
        usual=usual_form(t.language), message_max=MESSAGE_MAX, error=error, message=message,
    )  # fmt: skip


@routes.add("GET", f"{EVENT}/bookings.csv", "The bookings for a spreadsheet")
async def export_bookings(node: Node, web: Web, request: Request, viewer: int, event_id: int) -> Response:
    t, after, codes = web.words(request), 0, TicketCodes(node.signer, event_id)
    form = next((name for name in FORMS if name == request.query.get("form")), usual_form(t.language))
    heads = ("name", "username", "seats", "count", "state", "made_at", "came_at", "code")
    table = [[t(f"booking_csv_{name}") for name in heads]]
    while True:
        with node.database.read() as rows:
            _, sale = find_own(rows, event_id, viewer)
            bookings, _ = read_bookings(rows, event_id, after, EXPORTED_AT_ONCE)
            views = view_bookings(node, rows, bookings, names_of(rows, event_id, sale))
        if not bookings:
            break
        after = bookings[-1][0]
        table += [
            [
                (view.user.display_name or view.user.username) if view.user else "",
                view.user.username if view.user else "",
                ", ".join(view.seats).replace("/", " "),
                str(view.count),
                t(f"booking_state_{view.state}"),
                plain_time(view.made_at),
                plain_time(view.checked_in_at),
                codes.code(int(view.id)) if view.state == "booked" else "",
            ]
            for view in views
        ]
    response = Response(200, write_guest_list(table, form), [("Content-Type", "text/csv")])
    response.add("Content-Disposition", f'attachment; filename="event-{event_id}.csv"')
    return response.add("Cache-Control", "no-store")


def plain_time(at: str | None) -> str:
    """Return a time as spreadsheets read it."""
    return at[:16].replace("T", " ") if at else ""


@routes.add("POST", f"{EVENT}/plan", "Choose the seats that nobody can book")
async def block_seats(
    node: Node, web: Web, request: Request, caller: Caller, viewer: int, event_id: int
) -> Response:
    manage = f"{EVENTS}/{event_id}/manage"
    fields = await web.session_form(
        request, manage, "booking_manage", bytes_max=PLAN_FORM_BYTES_MAX, fields_max=PLACES_MAX + 1
    )
    with node.database.read() as rows:
        find_own(rows, event_id, viewer)
        event = view_event(node, rows, viewer, event_id)
    plan = [
        NewSeatRow(
            label=row.label,
            seats=row.seats,
            blocked=tuple(seat for seat in row.seats if seat and f"{SEAT_FIELD}{row.label}/{seat}" in fields),
        )
        for row in event.plan or ()
    ]
    await actions.block_seats(caller, event_id, seats_of(None, tuple(plan)))
    return web.redirect(f"{manage}#plan")


@routes.add("POST", f"{EVENT}/cancel", "Cancel an event, and tell everybody")
async def cancel_event(web: Web, request: Request, caller: Caller, event_id: int) -> Response:
    fields = await web.session_form(request, f"{EVENTS}/{event_id}/manage", "booking_manage")
    message = plain_lines(fields.get("message", "")).strip()[:MESSAGE_MAX]
    try:
        await actions.end_event(caller, event_id, message)
    except (Problem, Refused) as refusal:
        error = mistake_of(web.words(request), refusal, fields, "message")
        with caller.node.database.read() as rows:
            return _manage_page(caller.node, web, request, rows, event_id, error, message)
    return web.redirect(f"{EVENTS}?list=organised")


# --- the door ------------------------------------------------------------------------------------------
@routes.add("GET", f"{EVENT}/check-in", "Check in the holders of tickets")
def check_in_form(
    node: Node, web: Web, request: Request, rows: Reader, viewer: int, event_id: int
) -> Response:
    return check_in_page(node, web, request, rows, event_id)


def check_in_page(
    node: Node,
    web: Web,
    request: Request,
    rows: Reader,
    event_id: int,
    result: CheckInView | None = None,
    error: str = "",
) -> Response:
    _, sale = find_own(rows, event_id, request.viewer)
    event = view_event(node, rows, request.viewer, event_id)
    came = count_checked_in(rows, event_id)
    response = web.page(
        request, "booking_check_in.html", rows=rows, event=event, came=came, booked=sale.booked,
        code=request.query.get("code", ""), result=result, error=error,
    )  # fmt: skip
    # Only this page may use the camera.
    response.headers = [
        (name, CAMERA if name == "Permissions-Policy" else value) for name, value in response.headers
    ]
    return response


@routes.add("POST", f"{EVENT}/check-in", "Check in the holder of a ticket")
async def check_in(node: Node, web: Web, request: Request, caller: Caller, event_id: int) -> Response:
    fields = await web.session_form(request, f"{EVENTS}/{event_id}/check-in", "booking_check_in")
    result, error = None, ""
    try:
        sale, booking, checked_in = await actions.check_in(
            caller, event_id, fields.get("code", "")[:CODE_MAX]
        )
        result = view_check_in(node, event_id, sale, booking, checked_in)
    except (Problem, Refused) as wrong:
        if wrong.code not in ("not_found", "conflict"):
            raise
        error = web.words(request)(
            "booking_no_ticket" if wrong.code == "not_found" else "booking_unconfirmed"
        )
    with node.database.read() as rows:
        return check_in_page(node, web, request, rows, event_id, result, error)
