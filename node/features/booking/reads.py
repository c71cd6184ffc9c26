"""Reads events, their bookings, waiting lists and logs; pure."""

from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial
from itertools import islice, takewhile
from typing import Final

from node.features.booking.agenda_reads import (
    AgendaEntry,
    EventCursor,
    agenda_entries,
    agendas_of,
    by_start,
    first_shown,
)
from node.features.booking.rows import (
    ATTENDEES,
    BOOKED_EVENTS,
    BOOKING_EVENTS,
    BOOKINGS,
    ROUNDS,
    RUNNING_MS,
    SALES,
    SEAT_PLANS,
    WAITING_LIST,
    AttendeeKey,
    BookedEventKey,
    Booking,
    BookingKey,
    Event,
    EventKey,
    PlanRow,
    Round,
    RoundKey,
    Sale,
    SaleKey,
    SeatPlanKey,
    Waiting,
    WaitingListKey,
    event_not_found,
    is_kept_from,
    is_offered_to,
    is_organised_by,
    may_book,
    takes_part,
)
from node.features.booking.seating import seat_names
from node.social.custody import OWN_EVENTS, OwnEventKey
from node.social.keys import UserKey
from node.social.post_states import REMOVED
from node.social.records import USERS
from node.social.visibility import listed, muted
from storage.rows import Reader

Found = tuple[int, Event, Sale]
# People counted before somebody; more are "more than 200". Thousands may ask for their place at once.
AHEAD_MAX: Final = 200


def find_event(rows: Reader, event_id: int) -> tuple[Event, Sale] | None:
    event = BOOKING_EVENTS.get(rows, EventKey(event_id))
    sale = SALES.get(rows, SaleKey(event_id)) if event else None
    return (event, sale) if event and sale else None


def upcoming(
    rows: Reader, viewer: int, after: EventCursor | None, limit: int, now_ms: int
) -> tuple[list[Found], EventCursor | None]:
    """Return the running and next events that the viewer may book, of everybody whom lists show, and where
    the next page begins."""
    entries = (
        (position, listing)
        for position, listing in by_start(rows, agendas_of(rows, viewer), now_ms - RUNNING_MS)
        if (after is None or position > after) and not listing.starts_ms < listing.over_ms <= now_ms
    )
    return _listed_page(rows, entries, viewer, limit)


def coming_among(
    rows: Reader, viewer: int, is_wanted: Callable[[AgendaEntry], bool], limit: int, now_ms: int
) -> list[Found]:
    """Return the next events like `upcoming`, but only those whose entries pass the test."""
    entries = by_start(rows, agendas_of(rows, viewer), now_ms)
    return _listed_page(rows, filter(is_wanted, entries), viewer, limit)[0]


def past(
    rows: Reader, viewer: int, after: EventCursor | None, limit: int, until_ms: int
) -> tuple[list[Found], EventCursor | None]:
    """Return a page like `upcoming` of the events that were over before this time, the latest first."""
    entries = agenda_entries(rows, agendas_of(rows, viewer), after or (max(0, until_ms), 0), reverse=True)
    ends = ((position, listing) for position, listing in entries if position[0] == listing.over_ms)
    return _listed_page(rows, ends, viewer, limit)


def _listed_page(
    rows: Reader, entries: Iterable[AgendaEntry], viewer: int, limit: int
) -> tuple[list[Found], EventCursor | None]:
    events = first_shown(rows, entries, partial(lists_events_of, rows, viewer=viewer), viewer, limit + 1)
    page = [(id, event, sale) for (_, id), event in events[:limit] if (sale := SALES.get(rows, SaleKey(id)))]
    return page, events[limit - 1][0] if events[limit:] else None


def is_listed(rows: Reader, event: Event, viewer: int) -> bool:
    is_offered = lists_events_of(rows, event.organiser, event.terms.audience, viewer)
    return is_offered and not is_kept_from(rows, event, viewer)


def lists_events_of(rows: Reader, organiser: int, audience: str, viewer: int) -> bool:
    if organiser == viewer:
        return True
    user = USERS.get(rows, UserKey(organiser))
    is_shown = user is not None and organiser in listed(rows, {organiser: user}, viewer)
    return (
        is_shown and not muted(rows, viewer, [organiser]) and is_offered_to(rows, organiser, audience, viewer)
    )


def organised(rows: Reader, organiser: int, after: int | None, limit: int) -> tuple[list[Found], int | None]:
    """Return the events of an organiser, newest first, and where the next page begins."""
    beyond = None if after is None else OwnEventKey(organiser, after)
    return _page(rows, (key.event for key, _ in OWN_EVENTS.scan(rows, organiser, beyond=beyond)), limit)


def offered(
    rows: Reader, organiser: int, viewer: int, after: int | None, limit: int
) -> tuple[list[Found], int | None]:
    """Return the events of an organiser that the viewer may book, like `organised`."""
    beyond = None if after is None else OwnEventKey(organiser, after)
    is_offered = cache(partial(is_offered_to, rows, organiser, user=viewer))
    event_ids = (
        key.event
        for key, _ in OWN_EVENTS.scan(rows, organiser, beyond=beyond)
        if (event := BOOKING_EVENTS.get(rows, EventKey(key.event))) and is_offered(event.terms.audience)
        if event.organiser == organiser and not is_kept_from(rows, event, viewer)
    )
    return _page(rows, event_ids, limit)


def booked(rows: Reader, user: int, after: int | None, limit: int) -> tuple[list[Found], int | None]:
    """Return the events at which the user has seats, or waits for some, newest first."""
    beyond = None if after is None else BookedEventKey(user, after)
    return _page(
        rows, (key.event for key, _ in BOOKED_EVENTS.scan(rows, user, beyond=beyond)), limit, attendee=user
    )


def _page(
    rows: Reader, events: Iterator[int], limit: int, *, attendee: int = 0
) -> tuple[list[Found], int | None]:
    page: list[Found] = []
    for event_id in events:
        event_and_sale = find_event(rows, event_id)
        if event_and_sale is None or event_and_sale[0].hidden == REMOVED:
            continue
        if attendee and not has_ticket(rows, event_id, event_and_sale[0], attendee):
            continue
        if len(page) == limit:
            return page, page[-1][0]
        page.append((event_id, *event_and_sale))
    return page, None


def has_ticket(rows: Reader, event_id: int, event: Event, user: int) -> bool:
    attendee = ATTENDEES.get(rows, AttendeeKey(event_id, user)) if user else None
    return attendee is not None and takes_part(rows, event, attendee, user)


def first_waiting(
    rows: Reader, event: int, sale: Sale, limit: int, after: tuple[int, int] | None = None
) -> list[tuple[WaitingListKey, Waiting]]:
    """Return the first people on the waiting list, or the first ones after a place."""
    scans = (
        WAITING_LIST.scan(rows, event, size, beyond=WaitingListKey(event, size, *after) if after else None)
        for size in _sizes(sale)
    )
    candidates = [row for scan in scans for row in islice(scan, limit)]
    return sorted(candidates, key=lambda row: _waiting_order(row[0]))[:limit]


def people_ahead(rows: Reader, event: int, sale: Sale, place: tuple[int, int]) -> int:
    """Return how many people are before this place, up to AHEAD_MAX."""
    ahead = 0
    for size in _sizes(sale):
        before = takewhile(lambda row: _waiting_order(row[0]) < place, WAITING_LIST.scan(rows, event, size))
        ahead += sum(1 for _ in islice(before, AHEAD_MAX - ahead))
    return ahead


def _sizes(sale: Sale) -> list[int]:
    """Return the numbers of seats that people wait for."""
    return [size for size, people in enumerate(sale.waiting, 1) if people]


def _waiting_order(key: WaitingListKey) -> tuple[int, int]:
    return key.place_us, key.order


def find_visible(rows: Reader, event_id: int, viewer: int) -> tuple[Event, Sale]:
    """Return an event that the viewer may book, or at which they have seats. Raises Refused `not_found`."""
    event_and_sale = find_event(rows, event_id)
    if event_and_sale is None or not (
        may_book(rows, event_and_sale[0], viewer) or has_ticket(rows, event_id, event_and_sale[0], viewer)
    ):
        raise event_not_found(event_id)
    return event_and_sale


def find_own(rows: Reader, event_id: int, organiser: int) -> tuple[Event, Sale]:
    """Raises Refused `not_found` for events of others."""
    event_and_sale = find_event(rows, event_id)
    if event_and_sale is None or not is_organised_by(event_and_sale[0], organiser):
        raise event_not_found(event_id)
    return event_and_sale


def read_bookings(
    rows: Reader, event_id: int, after: int | None, limit: int
) -> tuple[list[tuple[int, Booking]], int | None]:
    """Return a page of bookings with their numbers, and where the next page begins."""
    scan = BOOKINGS.scan(rows, event_id, beyond=BookingKey(event_id, after or 0))
    bookings = [(key.number, booking) for key, booking in islice(scan, limit + 1)]
    return bookings[:limit], bookings[limit - 1][0] if len(bookings) > limit else None


def plan_rows(rows: Reader, event: int) -> tuple[PlanRow, ...]:
    """Return the rows of the plan; none for an event without a plan."""
    plan = SEAT_PLANS.get(rows, SeatPlanKey(event))
    return plan.rows if plan else ()


def names_of(rows: Reader, event: int, sale: Sale) -> list[str]:
    """Return the names of all seats; empty for an event without a plan."""
    return seat_names(plan_rows(rows, event)) if sale.rows else []


def read_booking(rows: Reader, event_id: int, number: int) -> Booking | None:
    return BOOKINGS.get(rows, BookingKey(event_id, number))


def count_checked_in(rows: Reader, event_id: int) -> int:
    """Return the number of seats whose holders have come."""
    return sum(len(booking.seats) for _, booking in BOOKINGS.scan(rows, event_id) if booking.checked_in_ms)


def rounds_after(rows: Reader, event_id: int, after: int) -> Iterator[tuple[RoundKey, Round]]:
    """Return the log of a sale, after the round with this number."""
    return ROUNDS.scan(rows, event_id, beyond=RoundKey(event_id, after))
