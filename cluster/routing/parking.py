"""Counts the requests that are parked: they wait for a commit or for other nodes, and need no processor.

The router says when a request waits, and `node.server.overload` lets others run meanwhile. The more commands
are in progress, the larger are all batches. But more than the node answers in PARKED_S only make all of them
late, until they time out with an unknown outcome.
"""

import math
from collections import deque
from collections.abc import Callable
from typing import Final

import msgspec
import trio

PARKED_MAX: Final = 256  # requests that give up their turn …
PARKED_S: Final = 2.0  # … but not more than were answered in this time
QUICK_S: Final = 0.25  # an answer within this time shows that the cluster as a whole has no backlog


class Parking:
    """The parked requests of one kind. Times are in seconds on any clock."""

    def __init__(self) -> None:
        self.count = 0
        self.quick_at = -math.inf  # when a request was last answered within QUICK_S
        self.on_parked: Callable[[], None] = lambda: None
        self._answered_at: deque[float] = deque(maxlen=PARKED_MAX)

    @property
    def turns_freed(self) -> int:
        return min(self.count, len(self._answered_at))

    @property
    def turns_kept(self) -> int:
        return max(0, self.count - len(self._answered_at))

    def enter(self, now: float) -> None:
        while self._answered_at and self._answered_at[0] < now - PARKED_S:
            self._answered_at.popleft()
        self.count += 1
        self.on_parked()

    def leave(self) -> None:
        self.count -= 1

    def answered(self, parked_at: float, now: float) -> None:
        """Note the end of a request that was first parked at `parked_at`."""
        self._answered_at.append(now)
        if now - parked_at < QUICK_S:
            self.quick_at = now


class Turn(msgspec.Struct):
    """The turn of a request, which is parked while any of its tasks is inside of `with`."""

    parking: Parking | None = None  # None without a turn
    waits: int = 0
    parked_at: float | None = None  # for the first time

    def __enter__(self) -> None:
        self.waits += 1
        if self.waits == 1 and self.parking is not None:
            now = trio.current_time()
            if self.parked_at is None:
                self.parked_at = now
            self.parking.enter(now)

    def __exit__(self, *_: object) -> None:
        self.waits -= 1
        if not self.waits and self.parking is not None:
            self.parking.leave()

    def end(self) -> None:
        """Stop counting, also for tasks that the request leaves running."""
        parking, self.parking = self.parking, None
        if parking is not None and self.parked_at is not None:
            parking.answered(self.parked_at, trio.current_time())
            if self.waits:
                parking.leave()
