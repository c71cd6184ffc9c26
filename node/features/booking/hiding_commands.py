"""Hides an event for moderators, and shows it again.

Its rows stay. Meanwhile nobody books, the waiting list gets no offers, and no reservation expires.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.booking.box_office import OfferSeats, open_office
from node.features.booking.rows import (
    ATTENDEES,
    BOOKING_EVENTS,
    BOOKINGS,
    AttendeeKey,
    BookingKey,
    Event,
    EventKey,
    EventMore,
    takes_part,
)
from node.social.state_machine import encode
from node.social.stored_notifications import StoredKind, notify

ATTENDEES_AT_ONCE: Final = 400
ATTENDEE_ROWS: Final = 100  # changes for one of them: a notification, and three for each reservation


class TellHidden(msgspec.Struct, array_like=True, frozen=True, tag=3244):
    """Work: notify the attendees after the user `beyond` that the event is hidden, or is back. In the second
    case, they get new time to confirm their reservations."""

    event: int
    is_hidden: bool
    beyond: int = 0


def set_hidden(apply: Apply, event_id: int, event: Event, why: str) -> None:
    """An empty `why` shows the event again."""
    BOOKING_EVENTS.put(apply, EventKey(event_id), replace(event, more=EventMore(why) if why else None))
    if bool(why) != bool(event.hidden) and apply.now < event.over_ms:
        apply.add_work(encode(TellHidden(event_id, bool(why))))
    if not why:
        apply.add_work(encode(OfferSeats(event_id)))


def tell_hidden(apply: Apply, work: TellHidden) -> TellHidden | None:
    if (office := open_office(apply, work.event)) is None:
        return None
    event = replace(office.event, more=None)
    kind: StoredKind = "event_hidden" if work.is_hidden else "event_restored"
    scan = ATTENDEES.scan(apply, work.event, beyond=AttendeeKey(work.event, work.beyond))
    attendees = list(islice(scan, ATTENDEES_AT_ONCE))
    for key, attendee in attendees:
        if not apply.has_room(ATTENDEE_ROWS):
            return work
        if key.user != event.organiser and takes_part(apply, event, attendee, key.user):
            notify(apply, key.user, kind, by=0, subject=work.event, text=event.terms.title)
        for number in () if work.is_hidden else attendee.bookings:
            if (booking := BOOKINGS.get(apply, BookingKey(work.event, number))) and booking.until_ms:
                office.prolong(number, booking)
        work = replace(work, beyond=key.user)
    return work if len(attendees) == ATTENDEES_AT_ONCE else None


WORK: Final[dict[type, Callable[..., Any]]] = {TellHidden: tell_hidden}
