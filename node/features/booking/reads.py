"""Reads events, their bookings, waiting lists and logs; pure."""

import heapq
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice, takewhile
from typing import Final

from node.features.booking.rows import (
    ATTENDEES,
    BOOKED_EVENTS,
    BOOKING_EVENTS,
    BOOKINGS,
    LONG_EVENTS,
    OWN_EVENTS,
    ROUNDS,
    RUNNING_MS,
    SALES,
    SEAT_PLANS,
    UPCOMING_EVENTS,
    WAITING_LIST,
    AttendeeKey,
    BookedEventKey,
    Booking,
    BookingKey,
    Event,
    EventKey,
    LongEventKey,
    OwnEventKey,
    PlanRow,
    Round,
    RoundKey,
    Sale,
    SaleKey,
    SeatPlanKey,
    UpcomingEventKey,
    Waiting,
    WaitingListKey,
    event_not_found,
    may_book,
    takes_part,
)
from node.features.booking.seating import seat_names
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import listed, muted
from storage.rows import Reader

READ_MAX: Final = 1000  # events read for one page; then it ends short, with a cursor

Found = tuple[int, Event, Sale]
EventCursor = tuple[int, int]  # the beginning of an event, and its id
# People counted before somebody; more are "more than 200". Thousands may ask for their place at once.
AHEAD_MAX: Final = 200


def find_event(rows: Reader, event_id: int) -> tuple[Event, Sale] | None:
    event = BOOKING_EVENTS.get(rows, EventKey(event_id))
    sale = SALES.get(rows, SaleKey(event_id)) if event else None
    return (event, sale) if event and sale else None


def upcoming(
    rows: Reader, partitions: Sequence[int], viewer: int, after: EventCursor | None, limit: int, now_ms: int
) -> tuple[list[Found], EventCursor | None]:
    """Return the running and next events that the viewer may book, of everybody whom lists show, and where
    the next page begins."""
    events: list[Found] = []
    after, recent = after or (0, 0), (now_ms - RUNNING_MS, 0)
    long_events = _long_events(rows, partitions, now_ms) if after < recent else ()
    running = sorted(place for place in long_events if after < place < recent)
    places = chain(running, _event_cursors(rows, partitions, max(after, recent)))
    last: EventCursor | None = None
    for place in islice(places, READ_MAX):
        if len(events) == limit:
            return events, last
        last = place
        event_and_sale = find_event(rows, place[1])
        if event_and_sale is None or 0 < event_and_sale[0].calendar.ends_ms <= now_ms:
            continue
        if is_listed(rows, event_and_sale[0], viewer):
            events.append((place[1], *event_and_sale))
    return events, last if next(places, None) else None


def _long_events(rows: Reader, partitions: Iterable[int], now_ms: int) -> Iterator[EventCursor]:
    """Yield the events that last longer than RUNNING_MS and are not over."""
    for partition in partitions:
        scan = LONG_EVENTS.scan(rows, partition, beyond=LongEventKey(partition, now_ms, 0, 0))
        yield from [(key.starts_ms, key.event) for key, _ in islice(scan, READ_MAX)]


def _event_cursors(rows: Reader, partitions: Iterable[int], after: EventCursor) -> Iterator[EventCursor]:
    """Yield the events of all partitions, the next one first. Each partition is a short scan, so no cursor
    stays open."""

    def following(partition: int, after: EventCursor) -> tuple[EventCursor, int] | None:
        beyond = UpcomingEventKey(partition, *after)
        for key, _ in UPCOMING_EVENTS.scan(rows, partition, beyond=beyond):
            return (key.starts_ms, key.event), partition
        return None

    heads = [head for partition in partitions if (head := following(partition, after))]
    heapq.heapify(heads)
    while heads:
        place, partition = heads[0]
        yield place
        if head := following(partition, place):
            heapq.heapreplace(heads, head)
        else:
            heapq.heappop(heads)


def is_listed(rows: Reader, event: Event, viewer: int) -> bool:
    organiser = event.organiser
    if organiser == viewer:
        return True
    user = USERS.get(rows, UserKey(organiser))
    is_shown = user is not None and organiser in listed(rows, {organiser: user}, viewer)
    return is_shown and not muted(rows, viewer, [organiser]) and may_book(rows, event, viewer)


def organised(rows: Reader, organiser: int, after: int | None, limit: int) -> tuple[list[Found], int | None]:
    """Return the events of an organiser, newest first, and where the next page begins."""
    beyond = None if after is None else OwnEventKey(organiser, after)
    return _page(rows, (key.event for key, _ in OWN_EVENTS.scan(rows, organiser, beyond=beyond)), limit)


def offered(
    rows: Reader, organiser: int, viewer: int, after: int | None, limit: int
) -> tuple[list[Found], int | None]:
    """Return the events of an organiser that the viewer may book, like `organised`."""
    events, _ = organised(rows, organiser, after, READ_MAX)
    visible = [listed for listed in events if may_book(rows, listed[1], viewer)]
    return visible[:limit], visible[limit - 1][0] if len(visible) > limit else None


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
        if event_and_sale is None or (
            attendee and not has_ticket(rows, event_id, event_and_sale[0], attendee)
        ):
            continue
        if len(page) == limit:
            return page, page[-1][0]
        page.append((event_id, *event_and_sale))
    return page, None


def has_ticket(rows: Reader, event_id: int, event: Event, user: int) -> bool:
    attendee = ATTENDEES.get(rows, AttendeeKey(event_id, user)) if user else None
    return attendee is not None and takes_part(rows, event, attendee, user)


def first_waiting(rows: Reader, event: int, sale: Sale, limit: int) -> list[tuple[WaitingListKey, Waiting]]:
    """Return the first people on the waiting list."""
    candidates = [row for size in _sizes(sale) for row in islice(WAITING_LIST.scan(rows, event, size), limit)]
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
    if event_and_sale is None or event_and_sale[0].organiser != organiser:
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
