"""The rows of booking: events and their seats, who has booked, who waits.

All rows of an event are in the partition of its first organiser, which is therefore the single writer: it
gives each seat once, and knows who follows that organiser. Only `BookedEventKey` is in the partition of
the person who books, so that the deletion of an account frees its seats.

Seats are numbers from 0 on. In a plan, they follow from its rows; of an event with a count, people do not see
them. A bitmap says which ones are taken.
"""

import re
from typing import Annotated, Final

import msgspec

from cluster.partition.commands import Refused
from node.features.member_groups.custody_reads import custody_verdict
from node.features.member_groups.reads import is_shared_with
from node.social.audiences import group_of
from node.social.custody import Custody, has_inherited_block, owner_blocks
from node.social.keys import USER_ROWS
from node.social.post_states import hides_from
from node.social.published_texts import Published, PublishedProse, TextMark
from node.social.visibility import account_access
from storage.keys import U16, U64, Descending, Id, Key
from storage.records import Codec, GrownCodec
from storage.rows import Present, Reader, Table

BOOKING_ROWS: Final = 0xE5  # rows of an event: partition | 0xE5 | event | kind | …

SITE: Final = 0  # in place of an id, for rows of the site's partition
NO_GROUP: Final = 0  # the agenda of the events for everyone, followers or close friends
ALL_EVENTS: Final = 1  # the agenda of the whole site; no id is that small
RUNNING_MS: Final = 6 * 3600 * 1000  # how long an event without an end is listed after its beginning

FIRST_COME: Final = "first_come"
DRAW: Final = "draw"

# The states of a draw. Before its opening, people enter; then all of them get a place on the waiting list.
ENTERING: Final = ""
DRAWING: Final = "drawing"
DRAWN: Final = "drawn"

RESERVED: Final = "reserved"  # until a fixed time
BOOKED: Final = "booked"


# --- keys ----------------------------------------------------------------------------------------------
class EventKey(Key, kind=0x01, family=BOOKING_ROWS):
    event: Id


class SaleKey(Key, kind=0x02, family=BOOKING_ROWS):
    event: Id


class SeatPlanKey(Key, kind=0x03, family=BOOKING_ROWS):
    event: Id


class BookingKey(Key, kind=0x04, family=BOOKING_ROWS):
    event: Id
    number: U64


class AttendeeKey(Key, kind=0x05, family=BOOKING_ROWS):
    """What a person has at the event."""

    event: Id
    user: U64


class RequestBatchKey(Key, kind=0x06, family=BOOKING_ROWS):
    """Requests that wait until they can be ordered."""

    event: Id
    number: U64


class RoundKey(Key, kind=0x07, family=BOOKING_ROWS):
    """The log of the sale: everything that changed seats, and who was refused meanwhile."""

    event: Id
    number: U64


class WaitingListKey(Key, kind=0x08, family=BOOKING_ROWS):
    """The waiting list, by the number of seats that people want and by their places. So the first one who
    fits is found without passing over others."""

    event: Id
    size: U16  # seats that the person wants
    place_us: U64
    order: U64  # among those with the same place


class DrawnKey(Key, kind=0x09, family=BOOKING_ROWS):
    """Everybody who was in the draw, several in a row."""

    event: Id
    number: U64


class CancelledEventKey(Key, kind=0x0A, family=BOOKING_ROWS):
    """A cancelled event without its texts, for the file that cancels it in calendars."""

    event: Id


class RemindedEventKey(Key, kind=0x0B, family=BOOKING_ROWS):
    """An event whose ticket holders were reminded. Only from `Level.VERSION_1_2` on."""

    event: Id


class AgendaKey(Key, kind=0x0C, family=BOOKING_ROWS):
    """An event at its start and at its end, in the agendas of its audience, its organiser and the site. Only
    from level 13 on."""

    site: Id  # SITE
    agenda: U64  # a group, an organiser, NO_GROUP or ALL_EVENTS
    at_ms: U64
    event: U64


class EventListingKey(Key, kind=0x0D, family=BOOKING_ROWS):
    """The listing from which an event's `AgendaKey`s follow."""

    site: Id
    event: U64


class AwaitedListingKey(Key, kind=0x0E, family=BOOKING_ROWS):
    """An event from below level 13, whose listing the site's partition has requested."""

    site: Id
    event: U64


class SentListingKey(Key, kind=0x0F, family=BOOKING_ROWS):
    """The listing that the event's partition has sent last."""

    event: Id


class BookingDueKey(Key, kind=0xF2):
    """Reservations by the time at which they expire."""

    partition: U16
    at_ms: U64
    event: U64
    number: U64


class UpcomingEventKey(Key, kind=0xF3):
    partition: U16
    starts_ms: U64
    event: U64


class LongEventKey(Key, kind=0x6B):
    """Events that last longer than RUNNING_MS, so that lists find them without reading past events."""

    partition: U16
    ends_ms: U64
    starts_ms: U64
    event: U64


class ComingEventKey(Key, kind=0xB8):
    """The events of all partitions again, so that a feed finds the next ones with one scan."""

    site: Id  # SITE
    over_ms: U64
    event: U64


class ScheduledEventKey(Key, kind=0xBB):
    """Where the event is among the `ComingEventKey`s."""

    event: Id


class DrawDueKey(Key, kind=0xF4):
    partition: U16
    at_ms: U64
    event: U64


class OwnCancelledEventKey(Key, kind=0x35, family=USER_ROWS):
    """The events that somebody has cancelled, newest first."""

    organiser: Id
    event: Descending


class BookedEventKey(Key, kind=0x08, family=USER_ROWS):
    """The events at which somebody asked for seats, newest first."""

    user: Id
    event: Descending


# --- records -------------------------------------------------------------------------------------------
class Terms(msgspec.Struct, array_like=True, frozen=True):
    """What the organiser decides, besides the seats."""

    title: Published
    text: PublishedProse
    place: Published
    starts_ms: int
    opens_ms: int  # when booking begins
    closes_ms: int
    per_account: int  # seats
    hold_ms: int  # how long a reservation lasts; 0: seats are booked at once
    offer_ms: int  # how long people from the waiting list have
    sale: str  # FIRST_COME | DRAW
    audience: str  # one of `audiences.AUDIENCES`, or a group: who sees the event and may book
    post: int  # with photos of it; 0: none


class CalendarEntry(msgspec.Struct, array_like=True, frozen=True):
    """The end of an event, and the revision of its calendar file. Only from `Level.VERSION_1_1` on."""

    ends_ms: int = 0  # 0: no end
    sequence: int = 0  # counts the revisions
    revised_ms: int = 0  # 0: unknown


class EventMore(msgspec.Struct, frozen=True, omit_defaults=True):
    """Fields that events have from level 14 on."""

    why_hidden: str = ""  # by moderators, as in `post_states.py`


class Event(msgspec.Struct, array_like=True, frozen=True):
    organiser: int
    terms: Terms
    made_ms: int
    nonce: bytes  # the secret of the draw follows from it and from the cluster's secret
    secret_hash: bytes  # SHA-256
    calendar: CalendarEntry = CalendarEntry()
    custody: Custody | None = None  # it has had another organiser. Only from level 13 on
    more: EventMore | None = None

    @property
    def hidden(self) -> str:
        return self.more.why_hidden if self.more else ""

    @property
    def over_ms(self) -> int:
        """The time from which the event counts as past."""
        return self.calendar.ends_ms or self.terms.starts_ms


class Sale(msgspec.Struct, array_like=True, frozen=True):
    """What changes while people book."""

    capacity: int  # seats that can be given away
    rows: tuple[int, ...] = ()  # places in each row of the plan; empty for a count
    plan: int = 0  # counts its versions
    taken: bytes = b""  # a bitmap, the lowest bit first; places without a usable seat count as taken
    used: int = 0  # seats that are reserved or booked
    booked: int = 0
    waiting: tuple[int, ...] = ()  # how many people wait for one seat, for two, …
    next_booking: int = 1
    next_batch: int = 1
    next_round: int = 1
    entered: int = 0  # people in the draw
    draw: str = ENTERING
    secret: bytes = b""  # of the draw, once it was held

    @property
    def free(self) -> int:
        return max(0, self.capacity - self.used)


def _words_in(labels: tuple[str, ...]) -> str:
    """Leave out labels such as A55, whose digits would be read as disguised letters."""
    return " ".join(label for label in labels if not re.fullmatch(r"[A-Za-z]?|[A-Za-z]{0,2}\d+", label))


SeatLabels = Annotated[tuple[str, ...], TextMark(extract=_words_in)]


class PlanRow(msgspec.Struct, array_like=True, frozen=True):
    label: Published
    seats: SeatLabels  # an empty one is a gap, such as an aisle
    blocked: tuple[int, ...] = ()  # positions of seats that cannot be booked


class SeatPlan(msgspec.Struct, array_like=True, frozen=True):
    rows: tuple[PlanRow, ...]


class Booking(msgspec.Struct, array_like=True, frozen=True):
    user: int
    seats: tuple[int, ...]
    state: str  # RESERVED | BOOKED
    until_ms: int  # when the reservation expires; 0 once it is booked
    mark: int  # of the request, to recognise it if it is sent again
    made_ms: int
    checked_in_ms: int = 0


class Attendee(msgspec.Struct, array_like=True, frozen=True):
    entry: int  # stands for the person in the log, which everybody may read
    seats: int = 0  # reserved or booked
    bookings: tuple[int, ...] = ()
    line: tuple[int, int, int] | None = None  # the last fields of the key in the waiting list
    entered: int = 0  # seats wanted in the draw
    given: int = 0  # how often the person got a reservation


class Request(msgspec.Struct, array_like=True, frozen=True):
    """Somebody wants seats: a number of them, or certain ones."""

    user: int
    entry: int  # as in `Attendee`; also decides between two requests of the same microsecond
    asked_us: int  # the time in the token: Unix µs
    mark: int
    count: int
    seats: tuple[int, ...] = ()
    plan: int = 0  # the version of the plan from which these seats were chosen
    waits: bool = False  # go on the waiting list if there are not enough seats
    is_limited: bool = False  # moderators limited the account


class RequestBatch(msgspec.Struct, array_like=True, frozen=True):
    requests: tuple[Request, ...]


class Outcome(msgspec.Struct, array_like=True, frozen=True):
    """An entry of the log."""

    what: str  # a constant of `box_office.py`
    entry: int
    place_us: int = 0  # by which requests are ordered
    mark: int = 0
    batch: int = 0  # with which the request arrived; 0: none
    count: int = 0
    booking: int = 0
    seats: tuple[int, ...] = ()


class Round(msgspec.Struct, array_like=True, frozen=True):
    at_ms: int
    arrived: int  # the newest batch of requests at that time; 0 if none was served
    outcomes: tuple[Outcome, ...]


class Waiting(msgspec.Struct, array_like=True, frozen=True):
    user: int
    since_ms: int


class Scheduled(msgspec.Struct, array_like=True, frozen=True):
    over_ms: int


class EventListing(msgspec.Struct, array_like=True, frozen=True):
    """All that decides where lists show an event, and to whom."""

    organiser: int
    audience: str
    starts_ms: int
    over_ms: int


class Reminded(msgspec.Struct, array_like=True, frozen=True):
    day: int  # on which the event was to start, in days of UTC since 1970


class Drawn(msgspec.Struct, array_like=True, frozen=True):
    entries: bytes  # 8 bytes each


BOOKING_EVENTS: Final = Table(EventKey, GrownCodec(Event, times=3))
CANCELLED_EVENTS: Final = Table(CancelledEventKey, GrownCodec(Event, times=2))
OWN_CANCELLED_EVENTS: Final = Table(OwnCancelledEventKey, Codec(Present))
REMINDED_EVENTS: Final = Table(RemindedEventKey, Codec(Reminded))
LONG_EVENTS: Final = Table(LongEventKey, Codec(Present))
SALES: Final = Table(SaleKey, Codec(Sale))
SEAT_PLANS: Final = Table(SeatPlanKey, Codec(SeatPlan))
BOOKINGS: Final = Table(BookingKey, Codec(Booking))
ATTENDEES: Final = Table(AttendeeKey, Codec(Attendee))
REQUEST_BATCHES: Final = Table(RequestBatchKey, Codec(RequestBatch))
ROUNDS: Final = Table(RoundKey, Codec(Round))
WAITING_LIST: Final = Table(WaitingListKey, Codec(Waiting))
DRAWN_ENTRIES: Final = Table(DrawnKey, Codec(Drawn))
BOOKINGS_DUE: Final = Table(BookingDueKey, Codec(Present))
UPCOMING_EVENTS: Final = Table(UpcomingEventKey, Codec(Present))
COMING_EVENTS: Final = Table(ComingEventKey, Codec(Present))
SCHEDULED_EVENTS: Final = Table(ScheduledEventKey, Codec(Scheduled))
AGENDAS: Final = Table(AgendaKey, Codec(EventListing))
EVENT_LISTINGS: Final = Table(EventListingKey, Codec(EventListing))
AWAITED_LISTINGS: Final = Table(AwaitedListingKey, Codec(Present))
SENT_LISTINGS: Final = Table(SentListingKey, Codec(EventListing))
DRAWS_DUE: Final = Table(DrawDueKey, Codec(Present))
BOOKED_EVENTS: Final = Table(BookedEventKey, Codec(Present))


# --- what follows from them ----------------------------------------------------------------------------
def may_book(rows: Reader, event: Event, user: int) -> bool:
    """Return whether the user may see the event and book seats. Apply functions may call this."""
    if hides_from(event.hidden, event.organiser, user):
        return False
    if event.custody:
        verdict = custody_verdict(rows, event.custody, event.organiser, event.terms.audience, user)
        if verdict is not None:
            return verdict
    return is_offered_to(rows, event.organiser, event.terms.audience, user)


def is_kept_from(rows: Reader, event: Event, user: int) -> bool:
    """Return whether `may_book` refuses a user whom `is_offered_to` accepts. Lists use that one."""
    if hides_from(event.hidden, event.organiser, user):
        return True
    return user != event.organiser and has_inherited_block(rows, event.custody, user)


def is_offered_to(rows: Reader, organiser: int, audience: str, user: int) -> bool:
    if user == organiser:
        return True
    return is_shared_with(rows, audience, organiser, user, account_access(rows, organiser, user))


def listing_of(event: Event) -> EventListing:
    return EventListing(event.organiser, event.terms.audience, event.terms.starts_ms, event.over_ms)


def agenda_keys(event_id: int, listing: EventListing) -> list[AgendaKey]:
    return [
        AgendaKey(SITE, agenda, at_ms, event_id)
        for agenda in (group_of(listing.audience) or NO_GROUP, listing.organiser, ALL_EVENTS)
        for at_ms in sorted({listing.starts_ms, listing.over_ms})
    ]


def takes_part(rows: Reader, event: Event, attendee: Attendee, user: int) -> bool:
    """Return whether the user has seats, or waits for some, and therefore sees the event, whatever its
    audience is now. A block ends that, and people outside of the event's group need seats."""
    if not (attendee.seats or attendee.line or attendee.entered) or owner_blocks(rows, event.organiser, user):
        return False
    if is_kept_from(rows, event, user):
        return False
    return bool(attendee.seats) or not group_of(event.terms.audience) or may_book(rows, event, user)


def is_organised_by(event: Event, user: int) -> bool:
    """Return whether the user may manage the event. Nobody may if moderators have removed it."""
    return event.organiser == user and not hides_from(event.hidden, user, user)


def outlasts_organiser(rows: Reader, event_id: int, event: Event) -> bool:
    """Return whether the event stays if its organiser leaves: it is a group's, and others take part."""
    return bool(group_of(event.terms.audience)) and any(
        key.user != event.organiser and (attendee.seats or attendee.line or attendee.entered)
        for key, attendee in ATTENDEES.scan(rows, event_id)
    )


def find_cancelled(rows: Reader, event_id: int, viewer: int) -> Event | None:
    """Return the remains of a cancelled event, if the viewer is in its audience."""
    event = CANCELLED_EVENTS.get(rows, CancelledEventKey(event_id))
    return event if event is not None and may_book(rows, event, viewer) else None


def event_not_found(event: int) -> Refused:
    """Return the error for an event that does not exist, or that the user may not see."""
    return Refused("not_found", f"there is no event {event}")
