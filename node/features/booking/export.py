"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.booking import rows as booking
from node.features.booking.reads import has_ticket
from node.features.booking.rows import (
    BOOKINGS_DUE,
    COMING_EVENTS,
    DRAWN_ENTRIES,
    DRAWS_DUE,
    LONG_EVENTS,
    REMINDED_EVENTS,
    REQUEST_BATCHES,
    ROUNDS,
    SALES,
    SCHEDULED_EVENTS,
    SEAT_PLANS,
    UPCOMING_EVENTS,
    WAITING_LIST,
)
from node.social.custody import OWN_EVENTS
from node.social.people import rfc3339
from node.social.sections import exclude, section, username_of
from storage.rows import Reader


@section("events", booking.BOOKING_EVENTS, OWN_EVENTS, own=True)
def events(rows: Reader, user: int) -> Iterator[Any]:
    """Yield the events that the person organises."""
    for key, _ in OWN_EVENTS.scan(rows, user):
        event = booking.BOOKING_EVENTS.get(rows, booking.EventKey(key.event))
        if event is not None:
            terms = event.terms
            yield {"title": terms.title, "text": terms.text, "place": terms.place, **_times(event)}


@section("cancelled_events", booking.CANCELLED_EVENTS, booking.OWN_CANCELLED_EVENTS)
def cancelled_events(rows: Reader, user: int) -> Iterator[Any]:
    """Yield the times that are kept of the events that the person has cancelled."""
    for key, _ in booking.OWN_CANCELLED_EVENTS.scan(rows, user):
        event = booking.CANCELLED_EVENTS.get(rows, booking.CancelledEventKey(key.event))
        if event is not None:
            yield {**_times(event), "cancelled_at": rfc3339(event.calendar.revised_ms)}


def _times(event: booking.Event) -> dict[str, str | None]:
    return {
        "starts_at": rfc3339(event.terms.starts_ms),
        "ends_at": rfc3339(event.calendar.ends_ms) if event.calendar.ends_ms else None,
        "made_at": rfc3339(event.made_ms),
    }


@section("bookings", booking.BOOKED_EVENTS, booking.ATTENDEES, booking.BOOKINGS, own=True)
def bookings(rows: Reader, user: int) -> Iterator[Any]:
    """Yield what the person has booked at events, or waits for."""
    for key, _ in booking.BOOKED_EVENTS.scan(rows, user):
        event = booking.BOOKING_EVENTS.get(rows, booking.EventKey(key.event))
        attendee = booking.ATTENDEES.get(rows, booking.AttendeeKey(key.event, user))
        if event is None or attendee is None:
            continue
        if booking.may_book(rows, event, user) or has_ticket(rows, key.event, event, user):
            yield {
                "event": event.terms.title,
                "organiser": username_of(rows, event.organiser),
                "seats": attendee.seats,
                "waiting_for": attendee.line[0] if attendee.line else attendee.entered,
            }


exclude(
    "about events and bookings, which are in the archive",
    SALES,
    SEAT_PLANS,
    UPCOMING_EVENTS,
    DRAWS_DUE,
    BOOKINGS_DUE,
    REQUEST_BATCHES,
    ROUNDS,
    WAITING_LIST,
    DRAWN_ENTRIES,
    REMINDED_EVENTS,
)


exclude(
    "indexes of events",
    booking.AGENDAS,
    booking.EVENT_LISTINGS,
    booking.AWAITED_LISTINGS,
    booking.SENT_LISTINGS,
)
exclude("indexes of events", COMING_EVENTS, SCHEDULED_EVENTS, LONG_EVENTS)
