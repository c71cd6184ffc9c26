"""A simulated client whose life is a generator: it yields steps and receives their results.

def live(client: GeneratorClient) -> Life:
    while True:
        outcome = yield Write(partition, encode(command))     # Accepted, Declined or UNSETTLED
"""

from collections.abc import Callable, Generator
from typing import Any, Final

from cluster.partition.commands import Outcome
from cluster.simulation.traffic import Step
from storage.ids import PARTITIONS_MAX, SEQUENCE_BITS

UNSETTLED: Final = object()  # the result of a write that may have taken effect, or may still do so

Life = Generator[Step, Any]


class GeneratorClient:
    """`cluster.simulation.traffic.Client`."""

    note: Any = None  # called with the next result at the moment when it arrives

    def __init__(self, live: Callable[[GeneratorClient], Life]) -> None:
        self.now = 0  # µs since the beginning of the history
        self._life = live(self)
        self._sent: Any = None

    def next(self, now: int) -> Step:
        self.now = now
        step = self._life.send(self._sent)
        self._sent = None
        return step

    def answered(self, step: Step, outcome: Outcome | Any, now: int) -> None:
        self._resume(outcome, now)

    def unsettled(self, step: Step, now: int) -> None:
        self._resume(UNSETTLED, now)

    def _resume(self, value: Any, now: int) -> None:
        """Record a result at the time it arrives; the next step is requested later."""
        self.now = now
        self._sent = value
        note, self.note = self.note, None
        if note is not None:
            note(value)


def retry_scope(user: int, partition: int) -> int:
    """Return the scope with which a partition keeps results for retries of this user's commands."""
    return user & ~((PARTITIONS_MAX - 1) << SEQUENCE_BITS) | partition << SEQUENCE_BITS
