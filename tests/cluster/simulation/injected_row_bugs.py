"""Bugs injected into nodes that hold only some partitions."""

import msgspec

from cluster.routing.forwarding_state import Event
from cluster.row_cache.copies import Copies
from cluster.row_cache.reading import Reading
from cluster.simulation.options import Options
from cluster.simulation.partial_nodes import WITH_PARTIAL_NODES, PartialService
from node.simulation.workload import SocialApplication
from tests.cluster.simulation.injected_bugs import INJECTED_BUGS, InjectedBug

BUSY = Options(nodes=6, seconds=12, settle_seconds=30, partitions=3, pause_ms=60, faults="transfers")


def injected_into(part, *expected):
    def take(cls):
        build = msgspec.structs.replace(WITH_PARTIAL_NODES, **{part: cls})
        INJECTED_BUGS[cls.__name__] = InjectedBug(build, expected, BUSY, SocialApplication)
        return cls

    return take


@injected_into("row_copies", "exact copies")
class CachesOvertakenAnswers(Copies):
    def add(self, wanted, found):
        if wanted.partition in self:
            super().add(wanted, msgspec.structs.replace(found, index=self[wanted.partition].index))


@injected_into("reading", "one moment")
class GoesOnAtALaterMoment(Reading):
    def add(self, wanted, found):
        self.begin_again()
        super().add(wanted, found)


@injected_into("service", "exactly once")
class TakesEveryUnansweredCommandForLost(PartialService):
    def outcome(self, request):
        return Event.LOST
