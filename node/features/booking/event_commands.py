"""Creating, changing and ending events.

An event belongs to the partition of its organiser. Ending it deletes its rows; people who have
seats, or wait for some, are notified, unless the event is over. They are also notified of a new time or
place. The times of an event that its organiser cancels are kept for calendars.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts.mention_rows import bind_mentions, forget_mentions
from node.features.album_access.rows import EVENT_ALBUMS, EventAlbumKey
from node.features.booking.agenda_commands import AGENDA_FILL, request_listing, update_listing
from node.features.booking.box_office import PER_ACCOUNT_MAX, BoxOffice, open_office
from node.features.booking.rows import (
    ATTENDEES,
    BOOKED_EVENTS,
    BOOKING_EVENTS,
    BOOKINGS,
    BOOKINGS_DUE,
    CANCELLED_EVENTS,
    COMING_EVENTS,
    DRAW,
    DRAWN_ENTRIES,
    DRAWS_DUE,
    ENTERING,
    FIRST_COME,
    LONG_EVENTS,
    OWN_CANCELLED_EVENTS,
    REMINDED_EVENTS,
    REQUEST_BATCHES,
    ROUNDS,
    RUNNING_MS,
    SALES,
    SCHEDULED_EVENTS,
    SEAT_PLANS,
    SITE,
    UPCOMING_EVENTS,
    WAITING_LIST,
    AttendeeKey,
    BookedEventKey,
    BookingDueKey,
    CalendarEntry,
    CancelledEventKey,
    ComingEventKey,
    DrawDueKey,
    Event,
    EventKey,
    LongEventKey,
    OwnCancelledEventKey,
    PlanRow,
    Sale,
    SaleKey,
    Scheduled,
    ScheduledEventKey,
    SeatPlan,
    SeatPlanKey,
    Terms,
    UpcomingEventKey,
    event_not_found,
    find_cancelled,
    is_organised_by,
    outlasts_organiser,
    takes_part,
)
from node.features.booking.seating import PLACES_MAX, check_plan, place_count, unusable
from node.features.member_groups.custody_reads import require_in_charge
from node.features.member_groups.sharing_commands import note_audience
from node.social import stored_notifications
from node.social.audiences import AUDIENCES, EVERYONE, ME, group_of
from node.social.custody import (
    OWN_EVENTS,
    OwnEventKey,
    end_custodian,
    end_offer,
    forget_news,
    holder_of,
    is_elsewhere,
    owner_blocks,
)
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION, CountsKey
from node.social.people import TIME_MS_MAX
from node.social.published_texts import Published
from node.social.records import COUNTS
from node.social.state_machine import encode
from node.social.validation import has_control
from storage.ids import compose, partition_of
from storage.rows import PRESENT, Table

EVENTS_MAX: Final = 200  # coming ones of an organiser; below level 13, with those that are over
KEPT_EVENTS_MAX: Final = 3000  # of an organiser, with those that are over; a new one reads their keys
CANCELLED_MAX: Final = 50  # of an organiser; the oldest are forgotten
DURATION_MS_MIN: Final = 1000  # calendar files have whole seconds
TITLE_MAX: Final = 120  # characters
TEXT_MAX: Final = 5000
VENUE_MAX: Final = 200
MESSAGE_MAX: Final = 140  # about the end of an event; its notification has 200 characters
MINUTE_MS: Final = 60_000
HOLD_MS_MIN: Final = MINUTE_MS  # unless seats are booked at once
HOLD_MS_MAX: Final = 7 * 24 * 60 * MINUTE_MS
# Later than the opening: requests from before it may still be under way.
DRAW_DELAY_MS: Final = 1000
DELETED_AT_ONCE: Final = 400  # rows of a table that one piece of work reads
TOLD_AT_ONCE: Final = 400  # attendees of one piece of work; two changes each
ENDED_ROWS: Final = 1400  # left for the other events of a deleted account, and for its seats
DELETED_ROWS: Final = 6  # changes for one of them, with a message and a notification
TOO_FEW_SEATS: Final = "seats: take bookings back first, or keep as many seats as are reserved or booked:"

replace = msgspec.structs.replace


class Seats(msgspec.Struct, array_like=True, frozen=True):
    """A plan, or a number."""

    count: int = 0
    plan: tuple[PlanRow, ...] = ()


class CreateEvent(msgspec.Struct, array_like=True, frozen=True, tag=963):
    """Returns the event's id. Refused `invalid_field`, `conflict` for an organiser with too many events."""

    organiser: int
    terms: Terms
    seats: Seats
    nonce: bytes
    secret_hash: bytes
    in_feeds: bool = False  # older logs have events that no feed shows
    ends_ms: int = 0  # 0: no end; only from `Level.VERSION_1_1` on


class ChangeEvent(msgspec.Struct, array_like=True, frozen=True, tag=964):
    """Without `seats`, they stay as they are. Refused `not_found`, `invalid_field`, `conflict`."""

    organiser: int
    event: int
    terms: Terms
    seats: Seats | None
    in_feeds: bool = False  # older logs have events that no feed shows
    notifies: bool = False  # older logs have commands that notified nobody
    ends_ms: int | None = None  # as in `CreateEvent`; None keeps the duration


class ChooseEventAudience(ChangeEvent, frozen=True, tag=3090):
    """Like `ChangeEvent`. The audience was chosen, so the blocks of former organisers end."""


class EndEvent(msgspec.Struct, array_like=True, frozen=True, tag=965):
    """Cancels the event, and deletes it. Refused `not_found`."""

    organiser: int
    event: int
    message: Published = ""  # to everybody with seats, and everybody who waits; up to MESSAGE_MAX characters


class AttendingNoMore(msgspec.Struct, array_like=True, frozen=True, tag=964):
    """Sent to the partition of an attendee when the event ends."""

    user: int
    event: int


class AttendeeGone(msgspec.Struct, array_like=True, frozen=True, tag=965):
    """Sent to the partition of the event when an attendee was deleted."""

    event: int
    user: int


class OrganiserChanged(msgspec.Struct, array_like=True, frozen=True, tag=3084):
    """Sent to the partition of somebody who has taken an event over, or no longer organises it."""

    user: int
    event: int
    organises: bool
    has_successor: bool = False


class DeleteEvent(msgspec.Struct, array_like=True, frozen=True, tag=963):
    """Work: delete what is left of an event, and tell the attendees if there is a title."""

    event: int
    title: str
    organiser: int


class EventScheduled(msgspec.Struct, array_like=True, frozen=True, tag=1600):
    """Sent to the site's partition: `Event.over_ms` before and after a change; None for no event."""

    event: int
    before_ms: int | None
    after_ms: int | None


class TellMoved(msgspec.Struct, array_like=True, frozen=True, tag=1600):
    """Work: notify the attendees after the user `beyond` that the event has a new time or place."""

    event: int
    beyond: int


# --- the organiser -------------------------------------------------------------------------------------
def create_event(apply: Apply, command: CreateEvent) -> int:
    organiser, terms, seats = command.organiser, command.terms, command.seats
    if not COUNTS.has(apply, CountsKey(organiser)):
        raise Refused("unauthenticated", "the account was deleted")
    _check(terms, apply.level)
    _require_room(apply, organiser)
    event_id = apply.mint()
    event = Event(organiser, terms, apply.now, command.nonce, command.secret_hash)
    if apply.level >= Level.VERSION_1_1:
        _check_end(terms, command.ends_ms)
        event = replace(event, calendar=CalendarEntry(command.ends_ms, 0, apply.now))
    BOOKING_EVENTS.put(apply, EventKey(event_id), event)
    note_audience(apply, "event", event_id, organiser, ME, terms.audience)
    bind_mentions(apply, event_id, "", event.terms.text)
    OWN_EVENTS.put(apply, OwnEventKey(organiser, event_id), PRESENT)
    office = BoxOffice(apply, event_id, event, Sale(0))
    _replace_seats(apply, event_id, office, seats)
    office.note_limit(terms.per_account)
    office.close()
    _list(apply, event_id, None, event)
    if command.in_feeds:
        _schedule(apply, event_id, event.over_ms)
    return event_id


def _require_room(apply: Apply, organiser: int) -> None:
    own = {key.event for key, _ in OWN_EVENTS.scan(apply, organiser)}
    if len(own) < EVENTS_MAX:
        return
    kept_max = KEPT_EVENTS_MAX if apply.level >= Level.VERSION_1_3 else EVENTS_MAX
    if len(own) >= kept_max:
        raise Refused("conflict", f"you have {kept_max} events; delete old ones first")
    home, now = apply.partition, apply.now
    coming = {
        key.event for key, _ in UPCOMING_EVENTS.scan(apply, home, beyond=UpcomingEventKey(home, now, 0))
    }
    coming |= {key.event for key, _ in LONG_EVENTS.scan(apply, home, beyond=LongEventKey(home, now, 0, 0))}
    if len(own & coming) >= EVENTS_MAX:
        raise Refused(
            "conflict", f"you have {EVENTS_MAX} coming events; wait until one is over, or cancel one"
        )


def change_event(apply: Apply, command: ChangeEvent) -> None:
    office = open_own(apply, command.organiser, command.event)
    event, terms = office.event, command.terms
    if terms.audience != event.terms.audience and outlasts_organiser(apply, command.event, event):
        require_in_charge(apply, event.terms.audience, event.organiser)
    is_narrowed = terms.audience == event.terms.audience == ME  # by a hand-over
    _check(replace(terms, audience=EVERYONE) if is_narrowed else terms, apply.level)
    if terms.sale != event.terms.sale and (office.sale.entered or office.sale.next_booking > 1):
        raise Refused("conflict", "sale: people have booked already")
    if command.seats is not None:
        _replace_seats(apply, command.event, office, command.seats)
    if terms.per_account != event.terms.per_account:
        office.note_limit(terms.per_account)
    after = _changed(apply, event, terms, command.ends_ms)
    if event.custody and isinstance(command, ChooseEventAudience):
        after = replace(after, custody=replace(event.custody, inherited=()))
    BOOKING_EVENTS.put(apply, EventKey(command.event), after)
    note_audience(apply, "event", command.event, event.organiser, event.terms.audience, terms.audience)
    bind_mentions(apply, command.event, event.terms.text, terms.text)
    _list(apply, command.event, event, after, is_drawn=office.sale.draw != ENTERING)
    if command.in_feeds:
        _schedule(apply, command.event, after.over_ms)
    is_moved = command.notifies and _time_and_place(after) != _time_and_place(event)
    if is_moved and apply.now < max(after.over_ms, event.over_ms) and apply.level >= Level.STRICT:
        apply.add_work(encode(TellMoved(command.event, 0)))
    office.event = after
    office.offer()
    office.close()


def _changed(apply: Apply, event: Event, terms: Terms, ends_ms: int | None) -> Event:
    """Return the event with new terms and a new end, revised if its calendar file changes."""
    if apply.level < Level.VERSION_1_1:
        return replace(event, terms=terms)
    if ends_ms is None:
        moved_ms = event.calendar.ends_ms + terms.starts_ms - event.terms.starts_ms
        ends_ms = moved_ms if event.calendar.ends_ms and moved_ms <= TIME_MS_MAX else 0
    _check_end(terms, ends_ms)
    after = replace(event, terms=terms, calendar=replace(event.calendar, ends_ms=ends_ms))
    is_reworded = (terms.title, terms.text) != (event.terms.title, event.terms.text)
    return revised(apply, after) if is_reworded or _time_and_place(after) != _time_and_place(event) else after


def revised(apply: Apply, event: Event) -> Event:
    entry = event.calendar
    revised_ms = max(apply.now, entry.revised_ms)  # the clocks of nodes differ
    return replace(event, calendar=CalendarEntry(entry.ends_ms, entry.sequence + 1, revised_ms))


def _time_and_place(event: Event) -> tuple[int, int, str]:
    return event.terms.starts_ms, event.calendar.ends_ms, event.terms.place


def _replace_seats(apply: Apply, event_id: int, office: BoxOffice, seats: Seats) -> None:
    """Seats that somebody has stay as they are, so a plan can then only block or open others."""
    _check_seats(seats)
    sale, key = office.sale, SeatPlanKey(event_id)
    before = SEAT_PLANS.get(apply, key)
    if not seats.plan and before is None:
        # An event that was overbooked below level 14 can still be saved.
        if apply.level >= Level.VERSION_1_4 and seats.count < min(sale.used, sale.capacity):
            raise Refused("conflict", f"{TOO_FEW_SEATS} {sale.used}")
        office.resize(seats.count, (), office.taken, sale.plan)
        return
    old = before.rows if before else ()
    is_same = [(row.label, row.seats) for row in old] == [(row.label, row.seats) for row in seats.plan]
    if sale.used and not is_same:
        raise Refused("conflict", "plan: seats are booked already, so only `blocked` can change")
    if not seats.plan:
        SEAT_PLANS.delete(apply, key)
        office.resize(seats.count, (), 0, sale.plan + 1)
        return
    closed, held = unusable(seats.plan), office.taken & ~unusable(old)
    if closed & held:
        raise Refused("conflict", "plan: a seat that somebody has cannot be blocked")
    SEAT_PLANS.put(apply, key, SeatPlan(seats.plan))
    lengths = tuple(len(row.seats) for row in seats.plan)
    capacity = place_count(seats.plan) - closed.bit_count()
    office.resize(capacity, lengths, closed | held, sale.plan if is_same else sale.plan + 1)


def end_event(apply: Apply, command: EndEvent) -> None:
    event = BOOKING_EVENTS.get(apply, EventKey(command.event))
    if event is None or not is_organised_by(event, command.organiser):
        raise event_not_found(command.event)
    if outlasts_organiser(apply, command.event, event):
        require_in_charge(apply, event.terms.audience, event.organiser)
    end(apply, command.event, event, command.message[:MESSAGE_MAX])
    if apply.level >= Level.VERSION_1_1 and apply.now < event.over_ms:
        # Those of organisers in other partitions share one list.
        is_shared = is_elsewhere(apply, event.organiser)
        lister = compose(0, apply.partition, 0) if is_shared else event.organiser
        forget_cancelled(apply, lister, keep=CANCELLED_MAX - 1)
        remains = replace(event, terms=replace(event.terms, title="", text="", place="", post=0))
        CANCELLED_EVENTS.put(apply, CancelledEventKey(command.event), revised(apply, remains))
        OWN_CANCELLED_EVENTS.put(apply, OwnCancelledEventKey(lister, command.event), PRESENT)


def forget_cancelled(apply: Apply, organiser: int, *, keep: int) -> int:
    """Delete the organiser's cancelled events except the newest ones, and return how many were deleted."""
    keys = [key for key, _ in OWN_CANCELLED_EVENTS.scan(apply, organiser)][keep:]
    for key in keys:
        OWN_CANCELLED_EVENTS.delete(apply, key)
        CANCELLED_EVENTS.delete(apply, CancelledEventKey(key.event))
    return len(keys)


def end(apply: Apply, event_id: int, event: Event, message: str = "") -> None:
    sale = SALES.get(apply, SaleKey(event_id))
    is_drawn = sale is not None and sale.draw != ENTERING
    BOOKING_EVENTS.delete(apply, EventKey(event_id))
    note_audience(apply, "event", event_id, event.organiser, event.terms.audience, ME)
    forget_mentions(apply, event_id)
    end_offer(apply, "event_offered", event_id, event.organiser)
    if EVENT_ALBUMS.has(apply, EventAlbumKey(event_id, event_id)):
        EVENT_ALBUMS.delete(apply, EventAlbumKey(event_id, event_id))
    if event.custody and holder_of(apply, event_id):
        end_custodian(apply, event_id, event_id)
    if event.custody:
        apply.send(partition_of(event.organiser), encode(OrganiserChanged(event.organiser, event_id, False)))
    else:
        OWN_EVENTS.delete(apply, OwnEventKey(event.organiser, event_id))
    _list(apply, event_id, event, None, is_drawn=is_drawn)
    _schedule(apply, event_id, None)
    is_over = apply.now >= event.over_ms
    title = f"{event.terms.title}: {message}" if message else event.terms.title
    apply.add_work(encode(DeleteEvent(event_id, "" if is_over else title, event.organiser)))


def open_own(apply: Apply, organiser: int, event_id: int) -> BoxOffice:
    """Return the sale of an event that the user organises. Raises Refused `not_found`."""
    office = open_office(apply, event_id)
    if office is None or not is_organised_by(office.event, organiser):
        raise event_not_found(event_id)
    return office


def _list(
    apply: Apply, event_id: int, before: Event | None, after: Event | None, *, is_drawn: bool = False
) -> None:
    """Change the places of the event in the lists that are ordered by time."""

    def move(table: Table[Any, Any], key_of: Callable[[Apply, int, Event | None], Any]) -> None:
        old, new = key_of(apply, event_id, before), key_of(apply, event_id, after)
        if old != new:
            if old is not None:
                table.delete(apply, old)
            if new is not None:
                table.put(apply, new, PRESENT)

    update_listing(apply, event_id, after)
    move(UPCOMING_EVENTS, _upcoming)
    move(LONG_EVENTS, _long)
    if not is_drawn:
        move(DRAWS_DUE, _draw_due)


def _schedule(apply: Apply, event_id: int, over_ms: int | None) -> None:
    """Change the place of the event in the site's list for feeds; None removes it."""
    key = ScheduledEventKey(event_id)
    known = SCHEDULED_EVENTS.get(apply, key)
    before_ms = known.over_ms if known else None
    if before_ms == over_ms or apply.level < Level.STRICT:
        return
    if over_ms is None:
        SCHEDULED_EVENTS.delete(apply, key)
    else:
        SCHEDULED_EVENTS.put(apply, key, Scheduled(over_ms))
    apply.send(SITE_PARTITION, encode(EventScheduled(event_id, before_ms, over_ms)))


def event_scheduled(apply: Apply, _: int, message: EventScheduled) -> None:
    if message.before_ms is not None:
        COMING_EVENTS.delete(apply, ComingEventKey(SITE, message.before_ms, message.event))
    if message.after_ms is not None:
        if AGENDA_FILL.is_kept(apply):
            request_listing(apply, message.event)
        COMING_EVENTS.put(apply, ComingEventKey(SITE, message.after_ms, message.event), PRESENT)


def _upcoming(apply: Apply, event_id: int, event: Event | None) -> UpcomingEventKey | None:
    return UpcomingEventKey(apply.partition, event.terms.starts_ms, event_id) if event else None


def _long(apply: Apply, event_id: int, event: Event | None) -> LongEventKey | None:
    if event is None or event.over_ms - event.terms.starts_ms <= RUNNING_MS:
        return None
    return LongEventKey(apply.partition, event.over_ms, event.terms.starts_ms, event_id)


def _draw_due(apply: Apply, event_id: int, event: Event | None) -> DrawDueKey | None:
    if event is None or event.terms.sale != DRAW:
        return None
    return DrawDueKey(apply.partition, event.terms.opens_ms + DRAW_DELAY_MS, event_id)


# --- checks --------------------------------------------------------------------------------------------
def _check(terms: Terms, level: int) -> None:
    """Raises Refused `invalid_field`."""
    texts = (
        ("title", terms.title, TITLE_MAX),
        ("place", terms.place, VENUE_MAX),
        ("text", terms.text, TEXT_MAX),
    )
    for name, text, length_max in texts:
        if len(text) > length_max or has_control(text, lines=name == "text"):
            raise Refused(
                "invalid_field", f"{name}: want at most {length_max} characters, no control characters"
            )
    times = (("starts_at", terms.starts_ms), ("opens_at", terms.opens_ms), ("closes_at", terms.closes_ms))
    for name, at_ms in times:
        if not 0 <= at_ms <= TIME_MS_MAX:  # nobody could format it, so it would break the lists of events
            raise Refused("invalid_field", f"{name}: want a time before the year 10000")
    is_for_group = level >= Level.VERSION_1_2 and group_of(terms.audience)
    wrong = {
        "title: want a title": not terms.title.strip(),
        "opens_at: want a time before closes_at": terms.opens_ms >= terms.closes_ms,
        f"per_account: want 1 to {PER_ACCOUNT_MAX} seats": not 1 <= terms.per_account <= PER_ACCOUNT_MAX,
        "hold_s: want 0, or a minute to a week": terms.hold_ms
        and not HOLD_MS_MIN <= terms.hold_ms <= HOLD_MS_MAX,
        "offer_s: want a minute to a week": not HOLD_MS_MIN <= terms.offer_ms <= HOLD_MS_MAX,
        f"sale: want {FIRST_COME} or {DRAW}": terms.sale not in (FIRST_COME, DRAW),
        "audience: want everyone, followers or close_friends": not is_for_group
        and (terms.audience not in AUDIENCES or terms.audience == ME),
    }
    for detail, is_wrong in wrong.items():
        if is_wrong:
            raise Refused("invalid_field", detail)


def _check_end(terms: Terms, ends_ms: int) -> None:
    if ends_ms and not terms.starts_ms + DURATION_MS_MIN <= ends_ms <= TIME_MS_MAX:
        raise Refused("invalid_field", "ends_at: want a time after starts_at")


def _check_seats(seats: Seats) -> None:
    if seats.plan:
        check_plan(seats.plan)
    elif not 1 <= seats.count <= PLACES_MAX:
        raise Refused("invalid_field", f"seats: want 1 to {PLACES_MAX}")


# --- attendees -----------------------------------------------------------------------------------------
def attending_no_more(apply: Apply, _: int, message: AttendingNoMore) -> None:
    key = BookedEventKey(message.user, message.event)
    if BOOKED_EVENTS.has(apply, key):
        BOOKED_EVENTS.delete(apply, key)


def tell_moved(apply: Apply, work: TellMoved) -> TellMoved | None:
    event_id, event = work.event, BOOKING_EVENTS.get(apply, EventKey(work.event))
    if event is None:
        return None
    scan = ATTENDEES.scan(apply, event_id, beyond=AttendeeKey(event_id, work.beyond))
    attendees = list(islice(scan, TOLD_AT_ONCE))
    for key, attendee in attendees:
        if key.user != event.organiser and takes_part(apply, event, attendee, key.user):
            stored_notifications.notify(
                apply, key.user, "event_moved", by=0, subject=event_id, text=event.terms.title
            )
    return TellMoved(event_id, attendees[-1][0].user) if len(attendees) == TOLD_AT_ONCE else None


def delete_event(apply: Apply, work: DeleteEvent) -> DeleteEvent | None:
    home, event_id = apply.partition, work.event
    forget_news(apply, work.organiser, ("seats_booked", "seats_returned"), event_id)
    for booked, booking in _left(apply, BOOKINGS, event_id):
        if booking.until_ms:
            BOOKINGS_DUE.delete(apply, BookingDueKey(home, booking.until_ms, event_id, booked.number))
        BOOKINGS.delete(apply, booked)
    remains = CANCELLED_EVENTS.get(apply, CancelledEventKey(event_id))
    for key, attendee in _left(apply, ATTENDEES, event_id):
        ATTENDEES.delete(apply, key)
        apply.send(partition_of(key.user), encode(AttendingNoMore(key.user, event_id)))
        if remains and not takes_part(apply, replace(remains, more=None), attendee, key.user):
            continue
        is_there = bool(attendee.seats or attendee.line or attendee.entered)
        if work.title and is_there and not owner_blocks(apply, work.organiser, key.user):
            subject = event_id if find_cancelled(apply, event_id, key.user) else 0
            stored_notifications.notify(
                apply, key.user, "event_cancelled", by=0, subject=subject, text=work.title
            )
    for table in _OTHER_ROWS:
        for row, _value in _left(apply, table, event_id):
            table.delete(apply, row)
    if not apply.has_room(DELETED_ROWS) or any(_has_rows(apply, table, event_id) for table in _TABLES):
        return work
    return None


_OTHER_ROWS: Final[tuple[Table[Any, Any], ...]] = (
    *(REQUEST_BATCHES, ROUNDS, WAITING_LIST, DRAWN_ENTRIES, SEAT_PLANS, SALES, REMINDED_EVENTS),
)
_TABLES: Final[tuple[Table[Any, Any], ...]] = (BOOKINGS, ATTENDEES, *_OTHER_ROWS)


def _left(apply: Apply, table: Table[Any, Any], event_id: int) -> Iterator[tuple[Any, Any]]:
    """Yield the rows of an event, while this piece of work has room to delete them."""
    for row in list(islice(table.scan(apply, event_id), DELETED_AT_ONCE)):
        if not apply.has_room(DELETED_ROWS):
            return
        yield row


def _has_rows(apply: Apply, table: Table[Any, Any], event_id: int) -> bool:
    return next(table.scan(apply, event_id), None) is not None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    CreateEvent: create_event,
    ChangeEvent: change_event,
    ChooseEventAudience: change_event,
    EndEvent: end_event,
}
MESSAGES: Final[_Functions] = {AttendingNoMore: attending_no_more, EventScheduled: event_scheduled}
WORK: Final[_Functions] = {DeleteEvent: delete_event, TellMoved: tell_moved}
