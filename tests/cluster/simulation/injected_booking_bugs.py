"""Bugs injected into the sale of seats."""

from functools import partial
from unittest.mock import patch

import msgspec

from cluster.simulation.options import Options
from node.features.booking.booking_commands import AskForSeats, EndReservations, GiveSeats
from node.features.booking.box_office import BoxOffice
from node.features.booking.event_commands import AttendeeGone
from node.features.booking.rows import REQUEST_BATCHES, SALES, RequestBatchKey, SaleKey
from node.simulation.booking_workload import BookingApplication
from node.social.state_machine import encode
from tests.cluster.simulation.injected_bugs import injected_into
from tests.cluster.simulation.injected_story_bugs import _Machine, is_a

OPTIONS = Options(nodes=3, seconds=20, settle_seconds=15, partitions=3, clients=10, pause_ms=60)
injected = partial(injected_into, options=OPTIONS, application=BookingApplication)
LOG = "the log explains who has seats"


@injected("machine", LOG)
class ForgetsWhichSeatsAreTaken(_Machine):
    def execute(self, apply, body):
        if is_a(body, GiveSeats):
            key = SaleKey(msgspec.msgpack.decode(body, type=GiveSeats).event)
            sale = SALES.get(apply, key)
            if sale is not None:
                SALES.put(apply, key, msgspec.structs.replace(sale, taken=b""))
        return self._machine.execute(apply, body)


@injected("machine", LOG)
class ServesRequestsAsTheyArrive(_Machine):
    """Whatever their tokens say. The later ones are hidden meanwhile."""

    def execute(self, apply, body):
        if not is_a(body, GiveSeats):
            return self._machine.execute(apply, body)
        command = msgspec.msgpack.decode(body, type=GiveSeats)
        waiting = list(REQUEST_BATCHES.scan(apply, command.event))
        for key, _ in waiting[1:]:
            REQUEST_BATCHES.delete(apply, key)
        last = waiting[-1][0].number if waiting else 0
        with patch.object(BoxOffice, "arrived", property(lambda _: last, lambda *_: None), create=True):
            result = self._machine.execute(apply, body)
        for key, batch in waiting[1:]:
            REQUEST_BATCHES.put(apply, RequestBatchKey(key.event, key.number), batch)
        return result


@injected("machine", "the waiting list comes first", LOG)
class GivesExpiredSeatsToNewcomers(_Machine):
    def execute(self, apply, body):
        if not is_a(body, EndReservations):
            return self._machine.execute(apply, body)
        with patch.object(BoxOffice, "offer", lambda _: None):
            return self._machine.execute(apply, body)


@injected("machine", "expired reservations return")
class KeepsExpiredReservations(_Machine):
    def execute(self, apply, body):
        return encode_nothing() if is_a(body, EndReservations) else self._machine.execute(apply, body)


def encode_nothing():
    return msgspec.msgpack.encode(0)


@injected("machine", LOG)
class IgnoresTheLimitOfAnAccount(_Machine):
    def execute(self, apply, body):
        with patch.object(BoxOffice, "_refusal", lambda *_: ""):
            return self._machine.execute(apply, body)


@injected("machine", LOG)
class GivesSomeOfTheSeats(_Machine):
    """If there are too few, the request gets what is there."""

    def execute(self, apply, body):
        find = BoxOffice._find

        def find_some(office, request):
            return find(office, request) or (office._choose(office.sale.free) if office.sale.free else ())

        with patch.object(BoxOffice, "_find", find_some):
            return self._machine.execute(apply, body)


@injected("machine", "requests are served once", LOG)
class ServesRepeatedRequestsAgain(_Machine):
    def execute(self, apply, body):
        if is_a(body, AskForSeats):
            command = msgspec.msgpack.decode(body, type=AskForSeats)
            marked = tuple(msgspec.structs.replace(one, mark=apply.index) for one in command.requests)
            body = encode(msgspec.structs.replace(command, requests=marked))
        return self._machine.execute(apply, body)


@injected("machine", "deleted accounts free their seats")
class KeepsTheSeatsOfDeletedAccounts(_Machine):
    def receive(self, apply, source, body):
        if not is_a(body, AttendeeGone):
            self._machine.receive(apply, source, body)
