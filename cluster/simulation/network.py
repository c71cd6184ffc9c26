"""The simulated network: delay, loss, reordering, duplicates, and cuts in one direction or both.

Raft frames can be lost, duplicated and reordered. Real links (TCP) do none of this, but Raft must tolerate
it. Requests and responses are never duplicated. They are lost in situations in which a real link would break.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from cluster.simulation.scheduler import MS, Scheduler

STRAGGLER_MS_MAX: Final = 1_500


class Weather(NamedTuple):
    delay: tuple[int, int] = (200, 1_200)  # µs, one way: minimum and maximum
    loss: float = 0.0
    duplicates: float = 0.0
    stragglers: float = 0.002  # delayed by up to STRAGGLER_MS_MAX more


FAIR: Final = Weather()
WEATHERS: Final = (
    FAIR,
    FAIR,
    Weather((1 * MS, 12 * MS), 0.01, 0.01, 0.005),
    Weather((5 * MS, 60 * MS), 0.0, 0.02, 0.02),
    Weather((300, 3 * MS), 0.15, 0.05, 0.02),
    Weather((2 * MS, 25 * MS), 0.35, 0.1, 0.05),
)


class Network:
    """Carries frames and requests between nodes, which are identified by their numbers."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self.weather = FAIR
        self.cuts: set[tuple[int, int]] = set()  # disconnected (sender, receiver)
        self.sent = self.lost = 0

    def is_open(self, sender: int, to: int) -> bool:
        return (sender, to) not in self.cuts

    def connected(self, first: int, other: int) -> bool:
        return self.is_open(first, other) and self.is_open(other, first)

    def delay(self) -> int:
        scheduler, weather = self._scheduler, self.weather
        delay = scheduler.between(*weather.delay)
        if scheduler.chance(weather.stragglers):
            delay += scheduler.between(0, STRAGGLER_MS_MAX * MS)
        return delay

    def send(self, sender: int, to: int, deliver: Callable[..., None], *arguments: Any) -> None:
        """Send a frame that may be lost or duplicated. It also gets lost if the connection is cut on
        arrival."""
        scheduler, weather = self._scheduler, self.weather
        self.sent += 1
        if (sender, to) in self.cuts or (weather.loss and scheduler.chance(weather.loss)):
            self.lost += 1
            return
        scheduler.after(self.delay(), self._arrive, sender, to, deliver, arguments)
        if weather.duplicates and scheduler.chance(weather.duplicates):
            scheduler.after(self.delay(), self._arrive, sender, to, deliver, arguments)

    def call(self, sender: int, to: int, deliver: Callable[..., None], *arguments: Any) -> bool:
        """Deliver a request or a response at most once. Returns False if it is lost immediately."""
        self.sent += 1
        if (sender, to) in self.cuts or self._scheduler.chance(self.weather.loss / 4):
            self.lost += 1
            return False
        self._scheduler.after(self.delay(), self._arrive, sender, to, deliver, arguments)
        return True

    def _arrive(self, sender: int, to: int, deliver: Callable[..., None], arguments: tuple[Any, ...]) -> None:
        if (sender, to) in self.cuts:
            self.lost += 1
            return
        deliver(*arguments)
