"""Events that people can book: creating and listing them, and everything that the organiser does."""

from hashlib import sha256
from os import urandom
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from node.features.booking import reads as listings
from node.features.booking.booking_commands import CheckedIn, CheckIn
from node.features.booking.due import draw_secret
from node.features.booking.event_commands import (
    MESSAGE_MAX,
    PLACE_MAX,
    TEXT_MAX,
    TITLE_MAX,
    ChangeEvent,
    CreateEvent,
    EndEvent,
    Seats,
)
from node.features.booking.rows import (
    BOOKINGS,
    BookingKey,
    Event,
    PlanRow,
    Sale,
    Terms,
    event_not_found,
    may_book,
)
from node.features.booking.seating import LABEL_MAX, PLACES_MAX, ROW_PLACES_MAX, ROWS_MAX
from node.features.booking.tickets import TicketCodes
from node.features.booking.views import BookingView, EventView, SaleName, names_of, view_bookings, view_events
from node.features.booking.waiting import first_waiting
from node.features.checks.publishing import screen_text
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.moments import Moment, moment_ms
from node.http.pagination import PAGE_LIMIT, ListCursors, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME
from node.social.people import ShortUser, rfc3339, short_users
from node.social.visibility import find_post
from storage.ids import partition_of
from storage.rows import Reader

EVENTS: Final = "/v1/booking/events"
PATH: Final = f"{EVENTS}/<id:event_id>"
NONCE_BYTES: Final = 16
SEATS_MAX: Final = 10_000
WAITING_SHOWN: Final = 100  # people

Seconds = Annotated[int, Meta(ge=0, le=7 * 86_400)]
SeatCount = Annotated[int, Meta(ge=1, le=SEATS_MAX)]
PerAccount = Annotated[int, Meta(ge=1, le=20)]
EventAudience = Literal["everyone", "followers", "close_friends"]

routes = Routes("booking")

Title = Annotated[str, msgspec.Meta(max_length=TITLE_MAX)]
EventText = Annotated[str, msgspec.Meta(max_length=TEXT_MAX)]
Place = Annotated[str, msgspec.Meta(max_length=PLACE_MAX)]
Label = Annotated[str, msgspec.Meta(max_length=LABEL_MAX)]
RowLabels = Annotated[tuple[Label, ...], msgspec.Meta(max_length=ROW_PLACES_MAX)]


class NewSeatRow(Body, frozen=True):
    label: Label
    seats: RowLabels  # an empty one is a gap, such as an aisle
    blocked: RowLabels = ()  # seats that cannot be booked


Plan = Annotated[tuple[NewSeatRow, ...], msgspec.Meta(max_length=ROWS_MAX)]


class NewEvent(Body, frozen=True):
    """Either `seats` or `plan` is needed."""

    title: Title
    starts_at: Moment
    text: EventText = ""
    place: Place = ""
    opens_at: Moment | None = None  # null: now
    closes_at: Moment | None = None  # null: when the event starts
    seats: SeatCount | None = None
    plan: Plan | None = None
    per_account: PerAccount = 4
    hold_s: Seconds = 900  # how long a reservation lasts; 0: seats are booked at once
    offer_s: Seconds = 43_200  # how long people from the waiting list have to confirm
    sale: SaleName = "first_come"
    audience: EventAudience = "everyone"  # who sees the event and may book
    post_id: str | None = None  # a post with photos


class EventChange(Body, frozen=True):
    """What is left out stays as it is."""

    title: Title | None = None
    starts_at: Moment | None = None
    text: EventText | None = None
    place: Place | None = None
    opens_at: Moment | None = None
    closes_at: Moment | None = None
    seats: SeatCount | None = None
    plan: Plan | None = None
    per_account: PerAccount | None = None
    hold_s: Seconds | None = None
    offer_s: Seconds | None = None
    sale: SaleName | None = None
    audience: EventAudience | None = None
    post_id: str | msgspec.UnsetType | None = msgspec.UNSET  # null removes it


class EventQuery(PageQuery, frozen=True):
    list: Literal["upcoming", "organised", "booked"] = "upcoming"


class EventPage(msgspec.Struct, frozen=True):
    events: tuple[EventView, ...]
    next_cursor: str | None


class WaitingPerson(msgspec.Struct, frozen=True):
    user: ShortUser
    count: int  # of seats


class BookingPage(msgspec.Struct, frozen=True):
    bookings: tuple[BookingView, ...]
    next_cursor: str | None
    waiting: tuple[WaitingPerson, ...]  # the first people on the waiting list


class EndQuery(Body, frozen=True):
    message: Annotated[str, Meta(max_length=MESSAGE_MAX)] = ""  # to everybody with seats


class TicketCode(Body, frozen=True):
    code: Annotated[str, Meta(max_length=40)]


class CheckInView(msgspec.Struct, frozen=True):
    is_first: bool  # false: somebody has used this ticket before
    checked_in_at: str  # the first time
    user: ShortUser | None
    count: int
    seats: tuple[str, ...]


# --- reading -------------------------------------------------------------------------------------------
@routes.add(
    "GET", EVENTS, "Events: those that you can book next, yours, or those at which you have seats or wait",
    query=EventQuery, answers={200: EventPage}, sign_in="optional", problems=("invalid_cursor",),
)  # fmt: skip
def booking_events(node: ReadNode, rows: Reader, viewer: int, query: EventQuery) -> Response:
    limit, now = query.limit or PAGE_LIMIT, now_ms()
    cursors = ListCursors(node.cursors, f"booking/{query.list}", viewer)
    position: object
    if query.list == "upcoming":
        place = cursors.position(query.cursor, tuple[int, int])
        found, position = listings.upcoming(rows, range(node.partitions), viewer, place, limit, now)
    else:
        read = listings.organised if query.list == "organised" else listings.booked
        found, position = read(rows, viewer, cursors.position(query.cursor, int), limit)
    return render(EventPage(view_events(node, rows, found, viewer, now), cursors.next(position)))


@routes.add(
    "GET", PATH, "An event, with its plan of seats", answers={200: EventView}, sign_in="optional",
    problems=("not_found",),
)  # fmt: skip
def booking_event(node: ReadNode, rows: Reader, viewer: int, event_id: int) -> Response:
    return render(view_event(node, rows, viewer, event_id))


def view_event(node: ReadNode, rows: Reader, viewer: int, event_id: int) -> EventView:
    """Raises Refused `not_found`."""
    event, sale = find_visible(rows, event_id, viewer)
    views = view_events(node, rows, [(event_id, event, sale)], viewer, now_ms(), with_plan=True)
    if not views:
        raise event_not_found(event_id)
    return views[0]


def find_visible(rows: Reader, event_id: int, viewer: int) -> tuple[Event, Sale]:
    """An event that the viewer may book, or at which they have seats. Raises Refused `not_found`."""
    found = listings.find_event(rows, event_id)
    if found is None or not (
        may_book(rows, found[0], viewer) or listings.has_ticket(rows, event_id, found[0], viewer)
    ):
        raise event_not_found(event_id)
    return found


def find_own(rows: Reader, event_id: int, organiser: int) -> tuple[Event, Sale]:
    """Raises Refused `not_found` for events of others."""
    found = listings.find_event(rows, event_id)
    if found is None or found[0].organiser != organiser:
        raise event_not_found(event_id)
    return found


# --- the organiser -------------------------------------------------------------------------------------
@routes.add(
    "POST", EVENTS, "Create an event that people can book", body=NewEvent, answers={201: EventView},
    problems=("invalid_field", "text_not_allowed", "conflict", "not_found"), idempotent_by_key=True,
    publishes=True,
)  # fmt: skip
async def create_booking_event(
    node: Node, request: Request, viewer: int, idempotency: IdempotencyKeys, body: NewEvent
) -> Response:
    now, starts = now_ms(), moment_ms("starts_at", body.starts_at)
    closes = moment_ms("closes_at", body.closes_at) if body.closes_at else starts
    if closes <= now:  # nobody could ever book; usually a wrong year
        name = "closes_at" if body.closes_at else "starts_at"
        raise Problem("invalid_field", f"{name}: expected a time in the future")
    terms = Terms(
        title=body.title.strip(),
        text=body.text,
        place=body.place,
        starts_ms=starts,
        opens_ms=moment_ms("opens_at", body.opens_at) if body.opens_at else min(now, starts - 1),
        closes_ms=closes,
        per_account=body.per_account,
        hold_ms=body.hold_s * 1000,
        offer_ms=body.offer_s * 1000,
        sale=body.sale,
        audience=BY_NAME[body.audience],
        post=_post(node, viewer, body.post_id),
    )
    seats = _seats(body.seats, body.plan)
    if seats is None:
        raise Problem("invalid_field", "seats: expected a number, or a plan")
    _check_texts(node, terms)
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        nonce = urandom(NONCE_BYTES)
        secret_hash = sha256(draw_secret(node.signer, nonce)).digest()
        command = CreateEvent(viewer, terms, seats, nonce, secret_hash)
        done = await node.database.do(partition_of(viewer), command, int, by=viewer, retry=retry)
    add_token(request, done)
    await node.database.require_visible(partition_of(viewer))
    with node.database.read() as rows:
        return render(view_event(node, rows, viewer, done.result), 201)


@routes.add(
    "PATCH", PATH, "Change an event", body=EventChange, answers={200: EventView},
    problems=("invalid_field", "text_not_allowed", "conflict", "not_found"), publishes=True,
)  # fmt: skip
async def change_booking_event(
    node: Node, request: Request, viewer: int, body: EventChange, event_id: int
) -> Response:
    with node.database.read() as rows:
        before = find_own(rows, event_id, viewer)[0].terms
    times = {"starts": body.starts_at, "opens": body.opens_at, "closes": body.closes_at}
    if body.closes_at is None and before.closes_ms == before.starts_ms:
        times["closes"] = body.starts_at  # booking still ends when the event starts
    changes = {
        **{f"{name}_ms": moment_ms(f"{name}_at", time) for name, time in times.items() if time is not None},
        "title": body.title and body.title.strip(),
        "text": body.text,
        "place": body.place,
        "per_account": body.per_account,
        "hold_ms": None if body.hold_s is None else body.hold_s * 1000,
        "offer_ms": None if body.offer_s is None else body.offer_s * 1000,
        "sale": body.sale,
        "audience": None if body.audience is None else BY_NAME[body.audience],
        "post": None if body.post_id is msgspec.UNSET else _post(node, viewer, body.post_id),
    }
    terms = msgspec.structs.replace(before, **{name: one for name, one in changes.items() if one is not None})
    _check_texts(node, terms)
    command = ChangeEvent(viewer, event_id, terms, _seats(body.seats, body.plan))
    add_token(request, await node.database.do(partition_of(event_id), command))
    await node.database.require_visible(partition_of(event_id))
    with node.database.read() as rows:
        return render(view_event(node, rows, viewer, event_id))


@routes.add(
    "DELETE", PATH, "Cancel and delete an event: everybody with seats is told", query=EndQuery,
    answers={204: None}, problems=("not_found", "text_not_allowed"),
)  # fmt: skip
async def end_booking_event(
    node: Node, request: Request, viewer: int, query: EndQuery, event_id: int
) -> Response:
    if screen_text(node, query.message) is not None:
        raise Problem("text_not_allowed", "the message has words that moderators of this site check")
    command = EndEvent(viewer, event_id, " ".join(query.message.split()))
    done = await node.database.do(partition_of(event_id), command, grows=False)
    add_token(request, done)
    return empty()


@routes.add(
    "GET", f"{PATH}/bookings", "Who has seats at your event", query=PageQuery, answers={200: BookingPage},
    problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def bookings(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, event_id: int) -> Response:
    _, sale = find_own(rows, event_id, viewer)
    cursors = ListCursors(node.cursors, f"booking/{event_id}", viewer)
    after, limit = cursors.position(query.cursor, int), query.limit or PAGE_LIMIT
    beyond = None if after is None else BookingKey(event_id, after)
    found = []
    for key, booking in BOOKINGS.scan(rows, event_id, beyond=beyond):
        found.append((key.number, booking))
        if len(found) > limit:
            break
    page = found[:limit]
    views = view_bookings(node, rows, page, names_of(rows, event_id, sale))
    waiting = first_waiting(rows, event_id, sale, WAITING_SHOWN)
    people = short_users(rows, [one.user for _, one in waiting], node.avatar_url)
    waiters = [WaitingPerson(people[one.user], key.size) for key, one in waiting if one.user in people]
    next_cursor = cursors.next(page[-1][0] if len(found) > limit else None)
    return render(BookingPage(views, next_cursor, tuple(waiters)))


@routes.add(
    "POST", f"{PATH}/check-in", "Check in the holder of a ticket at the door", body=TicketCode,
    answers={200: CheckInView}, problems=("not_found", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def check_in(
    node: Node,
    request: Request,
    viewer: int,
    idempotency: IdempotencyKeys,
    body: TicketCode,
    event_id: int,
) -> Response:
    with node.database.read() as rows:
        _, sale = find_own(rows, event_id, viewer)
    numbers = range(1, sale.next_booking)
    number = TicketCodes(node.signer, event_id).find(numbers, body.code)
    if number is None:
        raise Problem("not_found", "this is no ticket of this event")
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        command = CheckIn(viewer, event_id, number)
        done = await node.database.do(partition_of(event_id), command, CheckedIn, by=viewer, retry=retry)
    add_token(request, done)
    with node.database.read() as rows:
        booking = BOOKINGS.get(rows, BookingKey(event_id, number))
        assert booking is not None or done.result
        names = names_of(rows, event_id, sale)
        users = short_users(rows, [booking.user] if booking else [], node.avatar_url)
    seats = booking.seats if booking else ()
    view = CheckInView(
        is_first=done.result.is_first,
        checked_in_at=rfc3339(done.result.at_ms),
        user=users.get(booking.user) if booking else None,
        count=len(seats),
        seats=tuple(names[seat] for seat in seats) if names else (),
    )
    return render(view)


# --- parts of requests ---------------------------------------------------------------------------------
def _seats(count: int | None, plan: tuple[NewSeatRow, ...] | None) -> Seats | None:
    """Raises Problem invalid_field."""
    if count is not None and plan is not None:
        raise Problem("invalid_field", "seats: expected either a number or a plan, not both")
    if plan is None:
        return None if count is None else Seats(count)
    if sum(len(row.seats) for row in plan) > PLACES_MAX:
        raise Problem("invalid_field", f"plan: want 1 to {ROWS_MAX} rows with at most {PLACES_MAX} places")
    rows = []
    for row in plan:
        labels = set(row.blocked)
        if not labels <= set(row.seats) - {""}:
            raise Problem("invalid_field", f"plan: row {row.label[:20]} blocks seats that it does not have")
        blocked = tuple(at for at, label in enumerate(row.seats) if label in labels)
        rows.append(PlanRow(row.label, row.seats, blocked))
    if not rows:
        raise Problem("invalid_field", "plan: expected at least one row")
    return Seats(plan=tuple(rows))


def _post(node: Node, viewer: int, post_id: str | None) -> int:
    """The post in a request; 0 for none. Raises Problem invalid_field, not_found."""
    if post_id is None:
        return 0
    post = checked_id("post_id", post_id)
    with node.database.read() as rows:
        if find_post(rows, post, viewer) is None:
            raise Problem("not_found", f"there is no post {post}")
    return post


def _check_texts(node: Node, terms: Terms) -> None:
    """Raises Problem text_not_allowed, also for texts that a moderator would have to read first: nobody would
    see the event until then."""
    if screen_text(node, terms.title, terms.place, terms.text) is not None:
        raise Problem("text_not_allowed", "the text has words that moderators of this site check")
