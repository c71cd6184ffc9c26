"""Reminds ticket holders a day before their event.

The due events are found in the list of upcoming events, so those from earlier feature levels need no
migration.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.booking.rows import (
    ATTENDEES,
    BOOKED,
    BOOKING_EVENTS,
    BOOKINGS,
    REMINDED_EVENTS,
    UPCOMING_EVENTS,
    AttendeeKey,
    BookingKey,
    Event,
    EventKey,
    Reminded,
    RemindedEventKey,
    UpcomingEventKey,
)
from node.social.custody import owner_blocks
from node.social.state_machine import encode
from node.social.stored_notifications import Notify, notified
from storage.ids import partition_of
from storage.rows import Reader

REMINDER: Final = "event_reminder"  # the kind of notification
DAY_MS: Final = 24 * 3600 * 1000
REMINDED_AT_ONCE: Final = 400  # events of a command, and attendees of a piece of work; two changes each


class StartReminders(msgspec.Struct, array_like=True, frozen=True, tag=2810):
    """Starts the reminders that are due in a partition. Returns the number of their events."""


class RemindAttendees(msgspec.Struct, array_like=True, frozen=True, tag=2811):
    """Work: remind the ticket holders after the user `beyond`."""

    event: int
    day: int  # as in `Reminded`
    beyond: int


class RemindAttendee(msgspec.Struct, array_like=True, frozen=True, tag=2812):
    """Sent to the partition of a ticket holder."""

    user: int
    event: int
    title: str
    starts_ms: int


def _unreminded(rows: Reader, partition: int, now_ms: int) -> Iterator[UpcomingEventKey]:
    """Yield the future events that still need a reminder, the next one first."""
    for key, _ in UPCOMING_EVENTS.scan(rows, partition, beyond=UpcomingEventKey(partition, now_ms + 1, 0)):
        reminded = REMINDED_EVENTS.get(rows, RemindedEventKey(key.event))
        if reminded is None or reminded.day < key.starts_ms // DAY_MS:
            yield key


def next_reminder_ms(rows: Reader, partition: int, now_ms: int) -> int | None:
    return next((key.starts_ms - DAY_MS for key in _unreminded(rows, partition, now_ms)), None)


def reminded_event(rows: Reader, event_id: int, user: int, day: int, now_ms: int) -> Event | None:
    """Return the event, if it is still to start by the end of the day and the user has booked seats."""
    event = BOOKING_EVENTS.get(rows, EventKey(event_id))
    attendee = ATTENDEES.get(rows, AttendeeKey(event_id, user))
    if event is None or attendee is None or not now_ms < event.terms.starts_ms < (day + 1) * DAY_MS:
        return None
    bookings = (BOOKINGS.get(rows, BookingKey(event_id, number)) for number in attendee.bookings)
    is_booked = any(booking and booking.state == BOOKED for booking in bookings)
    return event if is_booked and not event.hidden and not owner_blocks(rows, event.organiser, user) else None


def start_reminders(apply: Apply, _: StartReminders) -> int:
    upcoming = islice(_unreminded(apply, apply.partition, apply.now), REMINDED_AT_ONCE)
    due = [key for key in upcoming if key.starts_ms - DAY_MS <= apply.now]
    for key in due:
        day = key.starts_ms // DAY_MS
        REMINDED_EVENTS.put(apply, RemindedEventKey(key.event), Reminded(day))
        apply.add_work(encode(RemindAttendees(key.event, day, 0)))
    return len(due)


def remind_attendees(apply: Apply, work: RemindAttendees) -> RemindAttendees | None:
    scan = ATTENDEES.scan(apply, work.event, beyond=AttendeeKey(work.event, work.beyond))
    users = [key.user for key, _ in islice(scan, REMINDED_AT_ONCE)]
    for user in users:
        if event := reminded_event(apply, work.event, user, work.day, apply.now):
            message = RemindAttendee(user, work.event, event.terms.title, event.terms.starts_ms)
            apply.send(partition_of(user), encode(message))
    return RemindAttendees(work.event, work.day, users[-1]) if len(users) == REMINDED_AT_ONCE else None


def remind_attendee(apply: Apply, source: int, message: RemindAttendee) -> None:
    if apply.now < message.starts_ms:  # an outage may have delayed the message
        notified(apply, source, Notify(message.user, REMINDER, 0, 0, message.event, message.title))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {StartReminders: start_reminders}
MESSAGES: Final[_Functions] = {RemindAttendee: remind_attendee}
WORK: Final[_Functions] = {RemindAttendees: remind_attendees}
