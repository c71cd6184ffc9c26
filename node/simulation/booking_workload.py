"""Simulated people who book seats, on the real state machine, and what must be true afterwards.

Few events have few seats, so people compete for them. They ask, confirm, return and wait; requests are sent
again although they had an answer; reservations expire, and some accounts are deleted. Anybody may propose
what leaders do. At the end, the log of each event must explain who has which seats
(`node/features/booking/verification.py`).
"""

from collections.abc import Iterator, Sequence
from hashlib import sha256
from random import Random
from typing import Final

import msgspec

from cluster.partition.commands import Accepted
from cluster.simulation.traffic import Client, Read, Write
from node.features.accounts.commands import SignedUp, SignUp
from node.features.booking.booking_commands import (
    AskForSeats,
    ConfirmBooking,
    EndReservations,
    GiveSeats,
    LeaveWaitingList,
    ReleaseBooking,
)
from node.features.booking.box_office import FREED as FREED_SEATS
from node.features.booking.box_office import GIVEN
from node.features.booking.event_commands import CreateEvent, Seats
from node.features.booking.rows import (
    ATTENDEES,
    BOOKED,
    BOOKINGS,
    FIRST_COME,
    ROUNDS,
    SALES,
    WAITING_LIST,
    Attendee,
    AttendeeKey,
    BookingKey,
    Request,
    SaleKey,
    Terms,
)
from node.features.booking.verification import Replay
from node.features.deletion.commands import DeleteAccount
from node.simulation.generator_client import UNSETTLED, GeneratorClient, Life, retry_scope
from node.simulation.workload import SocialApplication
from node.social.state_machine import encode
from storage.ids import compose, partition_of
from storage.rows import Reader

EVENTS_MAX: Final = 3  # in a history
SEATS_MAX: Final = 6  # of an event
PER_ACCOUNT: Final = 3
HOLD_MS: Final = 3_600_000
JUMP_MS: Final = 2 * HOLD_MS  # beyond the end of every reservation, whatever the clock of the node
FAR_MS: Final = 1 << 41  # Unix; later than any clock in a history
SENT_AGAIN: Final = 0.2  # share of the requests that are repeated although they were answered
EXPIRY_TRIES_MAX: Final = 5  # one command ends a limited number

TWICE: Final = "requests are served once"
EXPIRED: Final = "expired reservations return"
KEPT: Final = "no booking is lost"
LOG: Final = "the log explains who has seats"
FREED: Final = "deleted accounts free their seats"
FIRST: Final = "the waiting list comes first"

Broken = Iterator[tuple[str, str]]
_decode_user = msgspec.msgpack.Decoder(SignedUp).decode
_decode_number = msgspec.msgpack.Decoder(int).decode


class BookingApplication(SocialApplication):
    def traffic(self, random: Random, partitions: int, clients: int) -> BookingTraffic:  # type: ignore[override]
        return BookingTraffic(random, partitions, clients)


class BookingTraffic:
    """`cluster.simulation.traffic.Traffic`, and what its clients know."""

    def __init__(self, random: Random, partitions: int, clients: int) -> None:
        self.random = random
        self.partitions = partitions
        self.events: list[int] = []
        self.asked: dict[int, int] = {}  # event: the newest batch that somebody knows
        self.seen: dict[tuple[int, int], int] = {}  # booking: when somebody saw its reservation
        self.confirmed: dict[tuple[int, int], int] = {}  # booking: its owner
        self.returning: set[tuple[int, int]] = set()  # may be returned at any time
        self.expired: dict[int, int] = {}  # partition: earlier reservations have ended
        self.gone: set[int] = set()  # users whose accounts may be deleted
        self.deleted: set[int] = set()
        self.clients: Sequence[Client] = [self._client(number) for number in range(clients)]

    def _client(self, number: int) -> Client:
        return GeneratorClient(lambda client: _Life(self, number, client).live())

    # --- the end -------------------------------------------------------------------------------------------
    def wrong(self, rows: Reader, partitions: int) -> Broken:
        for event in self.events:
            yield from _explained(rows, event)
            yield from self._counted(rows, event)
        for (event, number), owner in self.confirmed.items():
            booking = BOOKINGS.get(rows, BookingKey(event, number))
            is_kept = booking is not None and (booking.user, booking.state) == (owner, BOOKED)
            if not is_kept and (event, number) not in self.returning and owner not in self.gone:
                yield KEPT, f"booking {number} of {owner} at {event}: {booking}"
        for (event, number), at in self.seen.items():
            booking = BOOKINGS.get(rows, BookingKey(event, number))
            is_over = at < self.expired.get(partition_of(event), 0)
            # Those without a mark were offered, and may have begun in the future, when others expired.
            if booking is not None and booking.mark and booking.state != BOOKED and is_over:
                yield EXPIRED, f"booking {number} at {event}: {booking}"

    def _counted(self, rows: Reader, event: int) -> Broken:
        sale = SALES.get(rows, SaleKey(event))
        bookings = [booking for _, booking in BOOKINGS.scan(rows, event)]
        sizes = [key.size for key, _ in WAITING_LIST.scan(rows, event)]
        if sale is None:
            yield KEPT, f"event {event}"
            return
        used = sum(len(booking.seats) for booking in bookings)
        if sale.used != used or sum(sale.waiting) != len(sizes):
            yield "exactly once", f"event {event}: {sale}, but {used} seats are used, and {sizes} are wanted"
        if any(size <= sale.free for size in sizes):
            yield FIRST, f"event {event} has {sale.free} free seats, and people wait for {sizes}"
        for user in self.deleted:
            if ATTENDEES.has(rows, AttendeeKey(event, user)):
                yield FREED, f"{user} was deleted, and has seats at {event}"
        marks = [(booking.user, booking.mark) for booking in bookings if booking.mark]
        if len(marks) != len(set(marks)):
            yield TWICE, f"event {event}: {bookings}"


def _explained(rows: Reader, event: int) -> Broken:
    replay = Replay()
    given: dict[int, tuple[int, int]] = {}  # booking: the person and the time of the request
    for key, row in ROUNDS.scan(rows, event):
        replay.add(key.number, row.arrived, row.outcomes)
        for outcome in row.outcomes:
            request = outcome.entry, outcome.place_us
            if outcome.what == GIVEN and request in given.values():
                yield TWICE, f"event {event}: {outcome}"
            if outcome.what == GIVEN:
                given[outcome.booking] = request
            elif outcome.what == FREED_SEATS:
                given.pop(outcome.booking, None)
    for problem in replay.problems:
        yield LOG, f"event {event}, {problem}"
    held = {seat: key.number for key, booking in BOOKINGS.scan(rows, event) for seat in booking.seats}
    if held != replay.taken:
        yield LOG, f"event {event}: {held} are taken, by the log {replay.taken}"


class _Life:
    def __init__(self, traffic: BookingTraffic, number: int, client: GeneratorClient) -> None:
        self._traffic = traffic
        self._random = traffic.random
        self._client = client
        self._number = number
        self._user = 0
        self._accounts = 0

    def live(self) -> Life:
        yield from self._sign_up()
        kinds = (*(self._ask,) * 8, *(self._look,) * 4, self._return, self._leave, self._expire)
        while True:
            if len(self._traffic.events) < EVENTS_MAX:
                yield from self._create()
            yield from self._random.choice(kinds)()
            if self._number % 4 == 3 and self._random.random() < 0.02:
                yield from self._delete()

    def _sign_up(self) -> Life:
        home = self._number % self._traffic.partitions
        self._accounts += 1
        name = f"user{self._number}x{self._accounts}"
        scope = compose(self._number * 1000 + self._accounts, home, 0)
        outcome = yield Write(home, encode(SignUp(name, name, "hash", b"", 0)), scope, "sign up")
        self._user = _decode_user(outcome.result).user

    def _create(self) -> Life:
        terms = Terms(
            "Walk", "", "", FAR_MS, 1, FAR_MS, PER_ACCOUNT, HOLD_MS, HOLD_MS, FIRST_COME, "", 0
        )  # fmt: skip
        seats = Seats(self._random.randint(1, SEATS_MAX))
        command = CreateEvent(self._user, terms, seats, bytes(16), sha256(b"").digest())
        home = partition_of(self._user)
        outcome = yield Write(home, encode(command), retry_scope(self._user, home), "create event")
        if isinstance(outcome, Accepted) and self._number % 4 != 3:  # those accounts may be deleted
            self._traffic.events.append(_decode_number(outcome.result))

    def _event(self) -> int | None:
        return self._random.choice(self._traffic.events) if self._traffic.events else None

    # --- asking --------------------------------------------------------------------------------------------
    def _ask(self) -> Life:
        """Ask for seats, and let the requests be served after a while, by this client or others."""
        event = self._event()
        if event is None:
            return
        at_us = self._client.now + self._random.randint(-500_000, 500_000) + 10**7  # clocks differ
        request = Request(
            self._user, self._user, at_us, at_us, self._random.randint(1, PER_ACCOUNT),
            waits=self._random.random() < 0.5,
        )  # fmt: skip
        home, command = partition_of(event), AskForSeats(event, (request,))
        while True:
            outcome = yield Write(home, encode(command), 0, f"ask for {request.count}")
            if isinstance(outcome, Accepted):
                number = _decode_number(outcome.result)
                self._traffic.asked[event] = max(number, self._traffic.asked.get(event, 0))
            if outcome is not UNSETTLED and self._random.random() > SENT_AGAIN:
                break
        if self._random.random() < 0.6:
            through = self._traffic.asked.get(event, 1)
            yield Write(home, encode(GiveSeats(event, through)), 0, f"give seats of {event}")
        yield from self._look()

    def _look(self) -> Life:
        """Read what this person has, and confirm some of it."""
        event = self._event()
        if event is None:
            return
        key, traffic = AttendeeKey(event, self._user), self._traffic
        home = partition_of(event)
        attendee: Attendee | None = yield Read(home, lambda rows: ATTENDEES.get(rows, key), "look")
        for number in attendee.bookings if attendee else ():
            if (event, number) not in traffic.confirmed:
                traffic.seen.setdefault((event, number), self._client.now)
                if self._random.random() < 0.6:
                    yield from self._confirm(event, number)

    def _confirm(self, event: int, number: int) -> Life:
        home, user = partition_of(event), self._user
        command = ConfirmBooking(user, event, number)
        outcome = yield Write(home, encode(command), retry_scope(user, home), f"confirm {number}")
        if isinstance(outcome, Accepted):
            self._traffic.confirmed[event, number] = user

    # --- returning -----------------------------------------------------------------------------------------
    def _return(self) -> Life:
        own = [key for key, user in self._traffic.confirmed.items() if user == self._user]
        if own:
            event, number = self._random.choice(own)
            self._traffic.returning.add((event, number))
            command = ReleaseBooking(self._user, event, number)
            yield Write(partition_of(event), encode(command), 0, f"return {number}")

    def _leave(self) -> Life:
        event = self._event()
        if event is not None:
            yield Write(partition_of(event), encode(LeaveWaitingList(self._user, event)), 0, "leave")

    def _expire(self) -> Life:
        """End all reservations of a partition, as its leader does when their time is over."""
        event = self._event()
        if event is None:
            return
        home, begun = partition_of(event), self._client.now
        for _ in range(EXPIRY_TRIES_MAX):
            outcome = yield Write(home, encode(EndReservations()), 0, "expire", JUMP_MS)
            if not isinstance(outcome, Accepted):
                return
            if not _decode_number(outcome.result):
                self._traffic.expired[home] = max(begun, self._traffic.expired.get(home, 0))
                return

    def _delete(self) -> Life:
        """Delete the account, and come back as somebody else."""
        home, user = partition_of(self._user), self._user
        self._traffic.gone.add(user)
        command = DeleteAccount(user)
        outcome = yield Write(home, encode(command), retry_scope(user, home), "delete account")
        if isinstance(outcome, Accepted):
            self._traffic.deleted.add(user)
        yield from self._sign_up()
