"""Events, reservations and bookings as the API shows them."""

from collections.abc import Iterable, Sequence
from typing import Any, Final, Literal, NamedTuple

import msgspec

from cluster.clock import now_ms
from node.features.accounts import mention_reads
from node.features.albums.reads import event_album
from node.features.booking.booking_commands import CheckedIn
from node.features.booking.reads import (
    find_visible,
    first_waiting,
    names_of,
    people_ahead,
    plan_rows,
    read_booking,
)
from node.features.booking.rows import (
    ATTENDEES,
    BOOKED,
    BOOKINGS,
    DRAW,
    Attendee,
    AttendeeKey,
    Booking,
    BookingKey,
    Event,
    Sale,
    event_not_found,
)
from node.features.booking.service import BookingService
from node.features.booking.tickets import TicketCodes
from node.features.member_groups.audience_views import (
    group_fields,
)
from node.features.posts.views import Renderer
from node.http.request import Response, render
from node.runtime.node import Node, ReadNode
from node.social.audiences import (
    CLOSE,
    NAMES,
    AudienceName,
    group_of,
)
from node.social.people import ShortUser, rfc3339, short_users
from node.social.visibility import find_post
from storage.rows import Reader

Phase = Literal["planned", "open", "sold_out", "closed"]
SaleName = Literal["first_come", "draw"]
FREE: Final = "f"
TAKEN: Final = "t"
BLOCKED: Final = "b"
GAP: Final = "-"
WAITING_SHOWN: Final = 100  # people of a page


class SeatRow(msgspec.Struct, frozen=True):
    """A row of a plan. `states` has a letter for each place: `f` free, `t` taken, `b` blocked, `-` no
    seat."""

    label: str
    seats: tuple[str, ...]  # labels; empty where there is no seat
    states: str


class DrawView(msgspec.Struct, frozen=True):
    secret_hash: str  # SHA-256, hexadecimal; known from the beginning
    secret: str | None  # once the draw was held
    entered: int  # people


class EventView(msgspec.Struct, frozen=True):
    """An event that people can book."""

    id: str
    organiser: ShortUser
    title: str
    text: str
    place: str
    starts_at: str
    ends_at: str | None
    opens_at: str  # when booking begins
    closes_at: str
    phase: Phase
    seats: int
    free: int
    waiting: int  # people on the waiting list
    per_account: int
    hold_s: int  # how long a reservation lasts; 0: seats are booked at once
    offer_s: int  # how long people from the waiting list have to confirm
    sale: SaleName
    draw: DrawView | None
    audience: AudienceName  # "me" after a hand-over, until the new organiser chooses another
    post_id: str | None
    photo_url: str | None  # of the post
    has_plan: bool
    plan: tuple[SeatRow, ...] | None = None  # not in lists
    album_id: str | None = None  # if it has an album that you may see
    unlinked_mentions: tuple[str, ...] = ()  # names in the text that belong to somebody else by now
    group_id: str | None = None  # only its members see the event; `audience` is then "close_friends"
    group_name: str | None = None
    hidden: bool = False  # by moderators, so only its organiser sees it


class EventPage(msgspec.Struct, frozen=True):
    events: tuple[EventView, ...]
    next_cursor: str | None


class ReservationView(msgspec.Struct, frozen=True):
    id: str  # within the event
    state: Literal["reserved", "booked"]
    count: int
    seats: tuple[str, ...]  # names such as `A/12`; empty if the event has no plan
    expires_at: str | None  # null once it is booked
    ticket: str | None  # the code to show at the door; null until it is booked
    checked_in_at: str | None


class SalePlaceView(msgspec.Struct, frozen=True):
    """The request waits: for free seats, or for the draw."""

    state: Literal["waiting", "entered"]
    count: int
    ahead: int | None = None  # people before you on the waiting list; 200 stands for more, too


class BookingView(msgspec.Struct, frozen=True):
    """A booking as the organiser sees it."""

    id: str
    user: ShortUser | None  # null for a suspended account
    state: Literal["reserved", "booked"]
    count: int
    seats: tuple[str, ...]
    made_at: str
    expires_at: str | None
    checked_in_at: str | None


class WaitingPerson(msgspec.Struct, frozen=True):
    user: ShortUser
    count: int  # of seats


class CheckInView(msgspec.Struct, frozen=True):
    is_first: bool  # false: somebody has used this ticket before
    checked_in_at: str  # the first time
    user: ShortUser | None
    count: int
    seats: tuple[str, ...]


class MySeats(msgspec.Struct, frozen=True):
    entry: str  # stands for you in the public log of the event
    reservations: tuple[ReservationView, ...]
    waiting: SalePlaceView | None
    seats_left: int  # that you may still reserve


def phase_of(event: Event, sale: Sale, now_ms: int) -> Phase:
    if now_ms < event.terms.opens_ms:
        return "planned"
    if now_ms >= event.terms.closes_ms:
        return "closed"
    return "open" if sale.free else "sold_out"


def view_events(
    node: ReadNode,
    rows: Reader,
    events: Iterable[tuple[int, Event, Sale]],
    viewer: int,
    now_ms: int,
    *,
    with_plan: bool = False,
) -> tuple[EventView, ...]:
    events = list(events)
    users = short_users(rows, [event.organiser for _, event, _ in events], node.avatar_url)
    return tuple(
        _view(node, rows, listed, users[listed[1].organiser], viewer, now_ms, with_plan=with_plan)
        for listed in events
        if listed[1].organiser in users
    )


def _view(
    node: ReadNode,
    rows: Reader,
    listed: tuple[int, Event, Sale],
    organiser: ShortUser,
    viewer: int,
    now_ms: int,
    *,
    with_plan: bool,
) -> EventView:
    id, event, sale = listed
    terms = event.terms
    post = find_post(rows, terms.post, viewer) if terms.post else None
    photo_url = node.get(Renderer).thumbnail_url(post, viewer, True, now_ms) if post else None
    album = event_album(rows, event.organiser, id, viewer)
    draw = DrawView(event.secret_hash.hex(), sale.secret.hex() or None, sale.entered)
    return EventView(
        id=str(id),
        organiser=organiser,
        title=terms.title,
        text=terms.text,
        unlinked_mentions=mention_reads.in_description(rows, node.find_user, id, terms.text),
        place=terms.place,
        starts_at=rfc3339(terms.starts_ms),
        ends_at=rfc3339(event.calendar.ends_ms) if event.calendar.ends_ms else None,
        opens_at=rfc3339(terms.opens_ms),
        closes_at=rfc3339(terms.closes_ms),
        phase=phase_of(event, sale, now_ms),
        seats=sale.capacity,
        free=sale.free,
        waiting=sum(sale.waiting),
        per_account=terms.per_account,
        hold_s=terms.hold_ms // 1000,
        offer_s=terms.offer_ms // 1000,
        sale="draw" if terms.sale == DRAW else "first_come",
        draw=draw if terms.sale == DRAW else None,
        audience=NAMES[CLOSE if group_of(terms.audience) else terms.audience],
        post_id=str(terms.post) if post else None,
        photo_url=photo_url,
        album_id=str(album[0]) if album else None,
        has_plan=bool(sale.rows),
        hidden=bool(event.hidden),
        plan=_plan(rows, id, sale) if with_plan and sale.rows else None,
        **group_fields(rows, terms.audience, viewer),
    )


def _plan(rows: Reader, event: int, sale: Sale) -> tuple[SeatRow, ...]:
    taken, first = int.from_bytes(sale.taken, "little"), 0
    views = []
    for row in plan_rows(rows, event):
        states = "".join(
            GAP if not label else BLOCKED if at in row.blocked else TAKEN if taken >> first + at & 1 else FREE
            for at, label in enumerate(row.seats)
        )
        views.append(SeatRow(row.label, row.seats, states))
        first += len(row.seats)
    return tuple(views)


# --- reservations --------------------------------------------------------------------------------------
def view_reservation(
    node: Node, event: int, number: int, booking: Booking, names: Sequence[str]
) -> ReservationView:
    is_booked = booking.state == BOOKED
    return ReservationView(
        id=str(number),
        state="booked" if is_booked else "reserved",
        count=len(booking.seats),
        seats=tuple(names[seat] for seat in booking.seats) if names else (),
        expires_at=rfc3339(booking.until_ms) if booking.until_ms else None,
        ticket=TicketCodes(node.signer, event).code(number) if is_booked else None,
        checked_in_at=rfc3339(booking.checked_in_ms) if booking.checked_in_ms else None,
    )


def render_reservation(node: Node, event: int, sale: Sale, number: int, status: int) -> Response:
    """Return a reservation that the viewer has just made or confirmed."""
    with node.database.read() as rows:
        booking = BOOKINGS.get(rows, BookingKey(event, number))
        names = names_of(rows, event, sale)
    if booking is None:  # it has ended meanwhile
        return render(None, status)
    return render(view_reservation(node, event, number, booking, names), status)


def own_reservations(
    node: Node, rows: Reader, event: int, sale: Sale, attendee: Attendee
) -> tuple[ReservationView, ...]:
    names = names_of(rows, event, sale)
    bookings = BOOKINGS.get_many(rows, [BookingKey(event, number) for number in attendee.bookings])
    return tuple(
        view_reservation(node, event, key.number, booking, names) for key, booking in bookings.items()
    )


def view_bookings(
    node: ReadNode, rows: Reader, bookings: Sequence[tuple[int, Booking]], names: Sequence[str]
) -> tuple[BookingView, ...]:
    users: dict[int, Any] = short_users(rows, [booking.user for _, booking in bookings], node.avatar_url)
    return tuple(
        BookingView(
            id=str(number),
            user=users.get(booking.user),
            state="booked" if booking.state == BOOKED else "reserved",
            count=len(booking.seats),
            seats=tuple(names[seat] for seat in booking.seats) if names else (),
            made_at=rfc3339(booking.made_ms),
            expires_at=rfc3339(booking.until_ms) if booking.until_ms else None,
            checked_in_at=rfc3339(booking.checked_in_ms) if booking.checked_in_ms else None,
        )
        for number, booking in bookings
    )


def view_event(node: ReadNode, rows: Reader, viewer: int, event_id: int) -> EventView:
    """Raises Refused `not_found`."""
    event, sale = find_visible(rows, event_id, viewer)
    views = view_events(node, rows, [(event_id, event, sale)], viewer, now_ms(), with_plan=True)
    if not views:
        raise event_not_found(event_id)
    return views[0]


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
    seats_max = min(event.terms.per_account, sale.capacity)
    return MySeats(
        entry=f"{entry:016x}",
        reservations=own_reservations(node, rows, event_id, sale, attendee),
        waiting=waiting,
        seats_left=max(0, seats_max - attendee.seats - (waiting.count if waiting else 0)),
    )


class WaitingCursor(NamedTuple):
    place: tuple[int, int]  # of the last person on the previous page
    shown: int  # people on all previous pages


def view_waiting(
    node: ReadNode, rows: Reader, event_id: int, sale: Sale, after: WaitingCursor | None
) -> tuple[tuple[WaitingPerson, ...], WaitingCursor | None]:
    """Return a page of the waiting list, and where the next one begins."""
    first = first_waiting(rows, event_id, sale, WAITING_SHOWN + 1, after.place if after else None)
    page = first[:WAITING_SHOWN]
    users = short_users(rows, [waiting.user for _, waiting in page], node.avatar_url)
    people = tuple(
        WaitingPerson(users[waiting.user], key.size) for key, waiting in page if waiting.user in users
    )
    if len(first) == len(page):
        return people, None
    last = page[-1][0]
    return people, WaitingCursor((last.place_us, last.order), len(people) + (after.shown if after else 0))


def view_check_in(node: Node, event_id: int, sale: Sale, number: int, checked_in: CheckedIn) -> CheckInView:
    with node.database.read() as rows:
        booking = read_booking(rows, event_id, number)
        names = names_of(rows, event_id, sale)
        users = short_users(rows, [booking.user] if booking else [], node.avatar_url)
    seats = booking.seats if booking else ()
    return CheckInView(
        is_first=checked_in.is_first,
        checked_in_at=rfc3339(checked_in.at_ms),
        user=users.get(booking.user) if booking else None,
        count=len(seats),
        seats=tuple(names[seat] for seat in seats) if names else (),
    )
