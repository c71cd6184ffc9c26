"""Asking for seats, and everything that happens to a reservation.

Requests arrive in batches from all nodes (`AskForSeats`). They wait until the leader of the partition
proposes `GiveSeats`, a moment later (`window.py`). By then, earlier requests that took longer
have arrived, too, and all of them are served in the order of their tokens. Because they wait in rows, the
next leader continues if one dies.

    request ──GiveSeats──▶ reserved ──ConfirmBooking──▶ booked ──CheckIn──▶ checked in
                              └── expires, or is released ──▶ the waiting list gets the seats
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.booking.box_office import CLOSING_ROWS, GIVEN_ROWS, Attending, OfferSeats, open_office
from node.features.booking.event_commands import AttendeeGone, open_own
from node.features.booking.rows import (
    ATTENDEES,
    BOOKED,
    BOOKED_EVENTS,
    BOOKING_EVENTS,
    BOOKINGS,
    BOOKINGS_DUE,
    DRAWING,
    FIRST_COME,
    REQUEST_BATCHES,
    RESERVED,
    SALES,
    AttendeeKey,
    BookedEventKey,
    Booking,
    BookingDueKey,
    BookingKey,
    Event,
    EventKey,
    Request,
    RequestBatch,
    RequestBatchKey,
    SaleKey,
    event_not_found,
)
from node.features.member_groups.custody_reads import require_in_charge
from node.social.custody import is_elsewhere, owner_blocks
from node.social.feature_levels import Level
from node.social.keys import CountsKey
from node.social.records import COUNTS
from node.social.state_machine import encode
from node.social.stored_notifications import Notify, StoredKind, has_unread, notified, notify
from storage.ids import partition_of
from storage.rows import PRESENT, Reader

REQUESTS_MAX: Final = 500  # in a batch
BATCHES_READ_MAX: Final = 200  # for one round
SERVED_MAX: Final = 1000  # requests in one round: about 20 ms
EXPIRED_MAX: Final = 100  # reservations of one command
UNREAD_NOTICE_MS: Final = 600_000  # for so long, an organiser's unread notification covers further bookings
NOTICE_ROWS: Final = 12  # changes of `_notify_organiser`

replace = msgspec.structs.replace


class AskForSeats(msgspec.Struct, array_like=True, frozen=True, tag=966):
    """Returns the number of the batch. Refused `not_found`."""

    event: int
    requests: tuple[Request, ...]  # up to REQUESTS_MAX


class GiveSeats(msgspec.Struct, array_like=True, frozen=True, tag=967):
    """Serves the requests up to this batch, and later ones whose tokens are older than one of theirs."""

    event: int
    through: int


class ConfirmBooking(msgspec.Struct, array_like=True, frozen=True, tag=968):
    """Books what is reserved. Refused `not_found`, also if the reservation has expired."""

    user: int
    event: int
    number: int


class ReleaseBooking(msgspec.Struct, array_like=True, frozen=True, tag=969):
    """By the person who has the seats, or the organiser. Refused `not_found`."""

    user: int
    event: int
    number: int
    notifies: bool = False  # older logs have commands that notified nobody


class LeaveWaitingList(msgspec.Struct, array_like=True, frozen=True, tag=970):
    """Leaves the waiting list, or the draw before it is held."""

    user: int
    event: int


class CheckIn(msgspec.Struct, array_like=True, frozen=True, tag=971):
    """Returns `CheckedIn`. Refused `not_found`, `conflict` if the booking is not confirmed."""

    organiser: int
    event: int
    number: int


class CheckedIn(msgspec.Struct, array_like=True, frozen=True):
    is_first: bool
    at_ms: int  # the first time


class EndReservations(msgspec.Struct, array_like=True, frozen=True, tag=972):
    """Frees the seats of a partition's reservations that have expired. Returns how many."""

    notifies: bool = False  # older logs have commands that notified nobody


class SeatsNews(msgspec.Struct, array_like=True, frozen=True, tag=3086):
    """Sent to the partition of an organiser, if that is not the event's."""

    organiser: int
    kind: StoredKind
    event: int
    title: str


# --- requests ------------------------------------------------------------------------------------------
def ask_for_seats(apply: Apply, command: AskForSeats) -> int:
    key = SaleKey(command.event)
    sale = SALES.get(apply, key)
    if sale is None or not BOOKING_EVENTS.has(apply, EventKey(command.event)):
        raise event_not_found(command.event)
    number = sale.next_batch
    batch = RequestBatch(command.requests[:REQUESTS_MAX])
    REQUEST_BATCHES.put(apply, RequestBatchKey(command.event, number), batch)
    SALES.put(apply, key, replace(sale, next_batch=number + 1))
    return number


def give_seats(apply: Apply, command: GiveSeats) -> None:
    office = open_office(apply, command.event)
    if office is None or office.sale.draw == DRAWING:
        return
    terms = office.event.terms
    if apply.now < terms.opens_ms and terms.sale == FIRST_COME:
        return
    scan = REQUEST_BATCHES.scan(apply, command.event)
    batches = {key.number: batch.requests for key, batch in islice(scan, BATCHES_READ_MAX)}

    def order(arrival: tuple[int, Request]) -> tuple[int, int]:
        return office.place_of(arrival[1]), arrival[1].entry

    arrived = sorted(((number, request) for number in batches for request in batches[number]), key=order)
    last = max((order(arrival) for arrival in arrived if arrival[0] <= command.through), default=None)
    if last is None:
        return
    if not office.is_drawn:  # whoever asks after the opening follows those who are drawn
        last = min(last, (terms.opens_ms * 1000, (1 << 64) - 1))
    office.arrived = max(batches)
    office.offer()  # free seats may still wait for work that offers them
    left: dict[int, list[Request]] = {number: [] for number in batches}
    closing_rows = CLOSING_ROWS + len(batches) + (NOTICE_ROWS if apply.level >= Level.VERSION_1_1 else 0)
    guest = 0  # somebody besides the organiser who has booked in this round
    for served, (number, request) in enumerate(arrived):
        has_room = served < SERVED_MAX and apply.has_room(GIVEN_ROWS + closing_rows)
        if has_room and order((number, request)) <= last:
            booked = office.sale.booked
            office.serve(request, number)
            if office.sale.booked > booked and request.user != office.event.organiser:
                guest = request.user
        else:
            left[number].append(request)
    for number, requests in left.items():
        key = RequestBatchKey(command.event, number)
        if not requests:
            REQUEST_BATCHES.delete(apply, key)
        elif len(requests) < len(batches[number]):
            REQUEST_BATCHES.put(apply, key, RequestBatch(tuple(requests)))
    office.close()
    if guest:
        _notify_organiser(apply, command.event, office.event, "seats_booked", guest)


def _notify_organiser(apply: Apply, event_id: int, event: Event, kind: StoredKind, guest: int) -> None:
    """Renew the organiser's one notification of this kind about the event. It is in the event's partition,
    so a rush sends no messages, and writes nothing while the notification is recent and unread."""
    organiser = event.organiser
    if apply.level < Level.VERSION_1_1 or guest == organiser or owner_blocks(apply, organiser, guest):
        return
    news = SeatsNews(organiser, kind, event_id, event.terms.title)
    if is_elsewhere(apply, organiser):  # It was handed over.
        apply.send(partition_of(organiser), encode(news))
    elif organiser != event_id:
        seats_news(apply, apply.partition, news)


def seats_news(apply: Apply, source: int, news: SeatsNews) -> None:
    if not has_unread(apply, news.organiser, news.kind, news.event, apply.now - UNREAD_NOTICE_MS):
        notified(apply, source, Notify(news.organiser, news.kind, 0, 0, news.event, news.title))


def next_batch(rows: Reader, event: int) -> int | None:
    """Return the number of the oldest batch that waits; None if there is none."""
    oldest = next(REQUEST_BATCHES.scan(rows, event), None)
    return oldest[0].number if oldest else None


# --- reservations --------------------------------------------------------------------------------------
def find_booking(rows: Reader, event: int, number: int, user: int) -> Booking | None:
    """Return the booking of this user; None if it is not theirs."""
    booking = BOOKINGS.get(rows, BookingKey(event, number))
    return booking if booking is not None and booking.user == user else None


def confirm_booking(apply: Apply, command: ConfirmBooking) -> None:
    event, number = command.event, command.number
    booking = find_booking(apply, event, number, command.user)
    sale = SALES.get(apply, SaleKey(event))
    if booking is None or sale is None or (booking.state == RESERVED and booking.until_ms <= apply.now):
        raise Refused("not_found", f"there is no reservation {number}, or it has expired")
    if booking.state == BOOKED:
        return
    BOOKINGS_DUE.delete(apply, BookingDueKey(apply.partition, booking.until_ms, event, number))
    BOOKINGS.put(apply, BookingKey(event, number), replace(booking, state=BOOKED, until_ms=0))
    SALES.put(apply, SaleKey(event), replace(sale, booked=sale.booked + len(booking.seats)))
    if booked_event := BOOKING_EVENTS.get(apply, EventKey(event)):
        _notify_organiser(apply, event, booked_event, "seats_booked", command.user)


def release_booking(apply: Apply, command: ReleaseBooking) -> None:
    office = open_office(apply, command.event)
    booking = BOOKINGS.get(apply, BookingKey(command.event, command.number))
    if office is None or booking is None or command.user not in (booking.user, office.event.organiser):
        raise Refused("not_found", f"there is no reservation {command.number}")
    if command.user != booking.user:
        require_in_charge(apply, office.event.terms.audience, command.user)
    office.release(command.number, booking)
    if booking.state == BOOKED:
        _notify_organiser(apply, command.event, office.event, "seats_returned", command.user)
    if (
        command.notifies
        and command.user != booking.user
        and not owner_blocks(apply, command.user, booking.user)
    ):
        notify(
            apply,
            booking.user,
            "seats_taken_back",
            by=0,
            subject=command.event,
            text=office.event.terms.title,
        )
    office.offer()
    office.close()


def leave_waiting_list(apply: Apply, command: LeaveWaitingList) -> None:
    office = open_office(apply, command.event)
    key = AttendeeKey(command.event, command.user)
    attendee = ATTENDEES.get(apply, key)
    if office is None or attendee is None:
        return
    ATTENDEES.put(apply, key, office.leave(attendee))
    office.close()


def check_in(apply: Apply, command: CheckIn) -> CheckedIn:
    open_own(apply, command.organiser, command.event)
    key = BookingKey(command.event, command.number)
    booking = BOOKINGS.get(apply, key)
    if booking is None:
        raise Refused("not_found", "this ticket was returned")
    if booking.state != BOOKED:
        raise Refused("conflict", "the reservation was not confirmed")
    if booking.checked_in_ms:
        return CheckedIn(False, booking.checked_in_ms)
    BOOKINGS.put(apply, key, replace(booking, checked_in_ms=apply.now))
    return CheckedIn(True, apply.now)


# --- time ----------------------------------------------------------------------------------------------
def next_expiry_ms(rows: Reader, partition: int) -> int | None:
    """Return the time at which the partition's next reservation expires; None without one."""
    for key, _ in BOOKINGS_DUE.scan(rows, partition):
        return key.at_ms
    return None


def end_reservations(apply: Apply, command: EndReservations) -> int:
    due: dict[int, list[int]] = {}
    for key, _present in islice(BOOKINGS_DUE.scan(apply, apply.partition), EXPIRED_MAX):
        if key.at_ms <= apply.now:
            due.setdefault(key.event, []).append(key.number)
    ended = 0
    for event, numbers in due.items():
        if not apply.has_room(len(numbers) * GIVEN_ROWS + CLOSING_ROWS):
            break
        office = open_office(apply, event)
        if office is None:  # its bookings are being deleted, with these rows
            continue
        for number in numbers:
            booking = BOOKINGS.get(apply, BookingKey(event, number))
            assert booking is not None
            if office.event.hidden:
                office.prolong(number, booking)
                continue
            office.release(number, booking)
            if command.notifies and not owner_blocks(apply, office.event.organiser, booking.user):
                notify(
                    apply, booking.user, "seats_expired", by=0, subject=event, text=office.event.terms.title
                )
        office.offer()
        office.close()
        ended += len(numbers)
    return ended


def offer_seats(apply: Apply, work: OfferSeats) -> None:
    office = open_office(apply, work.event)
    if office is not None:
        office.offer()
        office.close()


# --- accounts ------------------------------------------------------------------------------------------
def attending(apply: Apply, _: int, message: Attending) -> None:
    if COUNTS.has(apply, CountsKey(message.user)):
        BOOKED_EVENTS.put(apply, BookedEventKey(message.user, message.event), PRESENT)
    else:
        apply.send(partition_of(message.event), encode(AttendeeGone(message.event, message.user)))


def attendee_gone(apply: Apply, _: int, message: AttendeeGone) -> None:
    event, user = message.event, message.user
    office, key = open_office(apply, event), AttendeeKey(event, user)
    attendee = ATTENDEES.get(apply, key)
    if office is None or attendee is None:
        return
    office.leave(attendee)
    for number in attendee.bookings:
        booking = BOOKINGS.get(apply, BookingKey(event, number))
        assert booking is not None
        office.release(number, booking)
        if booking.state == BOOKED:
            _notify_organiser(apply, event, office.event, "seats_returned", user)
    ATTENDEES.delete(apply, key)
    office.close()
    apply.add_work(encode(OfferSeats(event)))  # a delivery has less room than a command


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    AskForSeats: ask_for_seats,
    GiveSeats: give_seats,
    ConfirmBooking: confirm_booking,
    ReleaseBooking: release_booking,
    LeaveWaitingList: leave_waiting_list,
    CheckIn: check_in,
    EndReservations: end_reservations,
}
MESSAGES: Final[_Functions] = {SeatsNews: seats_news, Attending: attending, AttendeeGone: attendee_gone}
WORK: Final[_Functions] = {OfferSeats: offer_seats}
