"""Events in the network of the state machine's tests."""

from hashlib import sha256

from node.features.booking.booking_commands import AskForSeats, EndReservations, GiveSeats
from node.features.booking.event_commands import CreateEvent, Seats
from node.features.booking.rows import (
    ATTENDEES,
    BOOKINGS,
    DRAWING,
    FIRST_COME,
    ROUNDS,
    SALES,
    WAITING_LIST,
    AttendeeKey,
    Request,
    SaleKey,
    Terms,
)
from node.features.booking.verification import Replay
from storage.ids import partition_of

HOUR_MS = 3600 * 1000
SECRET = b"s" * 32


def terms(now, **changes):
    values = {
        "title": "Night walk", "text": "", "place": "Harbour", "starts_ms": now + 48 * HOUR_MS,
        "opens_ms": now - HOUR_MS, "closes_ms": now + 47 * HOUR_MS, "per_account": 4, "hold_ms": HOUR_MS,
        "offer_ms": 2 * HOUR_MS, "sale": FIRST_COME, "audience": "", "post": 0,
    }  # fmt: skip
    return Terms(**{**values, **changes})


class Box:
    """An event with short names for what people do."""

    def __init__(self, network, organiser, seats=10, plan=(), **changes):
        self.network, self.organiser = network, organiser
        command = CreateEvent(
            organiser, terms(network.now, **changes), Seats(seats, plan), b"n" * 16, sha256(SECRET).digest()
        )
        self.id = network.run(organiser, command, int)

    @property
    def sale(self):
        return SALES.get(self.network.rows, SaleKey(self.id))

    def request(self, user, count=1, *, at_us=None, seats=(), **more):
        at_us = self.network.now * 1000 if at_us is None else at_us
        plan = self.sale.plan if seats else 0
        return Request(user, user % 2**63, at_us, at_us, count or len(seats), tuple(seats), plan, **more)

    def ask(self, *requests):
        """Send a batch, without serving it."""
        return self.network.run(self.id, AskForSeats(self.id, requests), int)

    def give(self, through=10**6):
        """Serve the requests, and return their outcomes."""
        before = self.sale.next_round
        self.network.run(self.id, GiveSeats(self.id, through))
        return [one for key, row in ROUNDS.scan(self.network.rows, self.id) if key.number >= before
                for one in row.outcomes]  # fmt: skip

    def reserve(self, user, count=1, **how):
        """Ask for seats, and return the outcome."""
        self.ask(self.request(user, count, **how))
        return self.give()[-1]

    def run(self, command, result=None):
        return self.network.run(self.id, command, result)

    def expire(self):
        return self.network.run_in(partition_of(self.id), EndReservations(), int)

    def attendee(self, user):
        return ATTENDEES.get(self.network.rows, AttendeeKey(self.id, user))

    def verify(self):
        """Replay the log, which must explain who has seats."""
        replay = Replay(self.sale.secret)
        for key, row in ROUNDS.scan(self.network.rows, self.id):
            replay.add(key.number, row.arrived, row.outcomes)
        held = {seat for _, booking in BOOKINGS.scan(self.network.rows, self.id) for seat in booking.seats}
        assert replay.problems == [] and replay.taken.keys() == held
        return replay

    def check(self):
        """Check that all rows of the event agree, and that nobody waits for seats that are free."""
        self.verify()
        rows, sale = self.network.rows, self.sale
        held = [seat for _, booking in BOOKINGS.scan(rows, self.id) for seat in booking.seats]
        assert len(set(held)) == len(held) == sale.used <= max(sale.capacity, sale.used)
        taken = int.from_bytes(sale.taken, "little")
        assert all(taken >> seat & 1 for seat in held)
        waiting = [key.size for key, _ in WAITING_LIST.scan(rows, self.id)]
        assert sorted(waiting) == sorted(
            size for size, people in enumerate(sale.waiting, 1) for _ in range(people)
        )
        if sale.draw != DRAWING:
            assert not any(count <= sale.free for count in waiting)
        for key, one in ATTENDEES.scan(rows, self.id):
            own = [b for number, b in BOOKINGS.scan(rows, self.id) if b.user == key.user]
            assert one.seats == sum(len(booking.seats) for booking in own)
            assert len(one.bookings) == len(own)
