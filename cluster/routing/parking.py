"""Counts the requests that are parked: they wait for a commit or for other nodes, and need no processor.

The router says when a request waits, and `node.server.overload` lets others run meanwhile. The more commands
are in progress, the larger are all batches. But more than the node answers in PARKED_S only make all of them
late, until they time out with an unknown outcome.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Callable
from math import inf
from typing import Final

import msgspec
import trio

PARKED_MAX: Final = 256  # requests that give up their turn …
PARKED_S: Final = 0.8  # … but not more than were answered in this time; clients give up after a second or two
QUICK_S: Final = 0.25  # a request that is parked for longer has met a backlog, or a partition that hangs
SLOW_SHARE_MAX: Final = 1 / 3  # of the recent requests; more show that the cluster as a whole has a backlog
SLOW_MIN: Final = 16  # fewer can exceed that share by chance, so they count only next to late answers
LATE_S: Final = 2.0  # a slower answer may be the timeout of a partition that hangs


class Parking:
    """The parked requests of one kind. Times are in seconds on any clock."""

    def __init__(self) -> None:
        self.count = 0
        self.on_parked: Callable[[], None] = lambda: None
        self._answered_at: deque[float] = deque(maxlen=PARKED_MAX)
        self._quick_at: deque[float] = deque(maxlen=PARKED_MAX)  # of the answers within QUICK_S
        self._late_at = -inf  # of the last answer between QUICK_S and LATE_S
        self._unanswered: list[float] = []  # when they were first parked, in order

    @property
    def turns_freed(self) -> int:
        return min(self.count, len(self._answered_at))

    @property
    def turns_kept(self) -> int:
        return max(0, self.count - len(self._answered_at))

    def has_backlog(self, now: float) -> bool:
        """Return whether too many of the recent requests are slow. That shows in their age, long before their
        answers. Older ones do not count, because a partition that hangs collects them until they time out."""
        slow_until, unanswered = now - QUICK_S, self._unanswered
        slow = bisect_left(unanswered, slow_until) - bisect_left(unanswered, slow_until - PARKED_S)
        quick = len(self._quick_at) - bisect_left(self._quick_at, now - PARKED_S)
        if quick and slow < SLOW_MIN and self._late_at < now - PARKED_S:
            return False
        return slow >= SLOW_SHARE_MAX * (slow + quick)

    def begin(self, now: float) -> None:
        """Note a request that is parked for the first time. Call `answered` at its end."""
        self._unanswered.append(now)

    def enter(self, now: float) -> None:
        while self._answered_at and self._answered_at[0] < now - PARKED_S:
            self._answered_at.popleft()
        self.count += 1
        self.on_parked()

    def leave(self) -> None:
        self.count -= 1

    def answered(self, parked_at: float, now: float) -> None:
        """Note the end of a request that was first parked at `parked_at`."""
        del self._unanswered[bisect_left(self._unanswered, parked_at)]
        self._answered_at.append(now)
        if now - parked_at < QUICK_S:
            self._quick_at.append(now)
        elif now - parked_at < LATE_S:
            self._late_at = now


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
                self.parking.begin(now)
            self.parking.enter(now)

    def __exit__(self, *_: object) -> None:
        self.waits -= 1
        if not self.waits and self.parking is not None:
            self.parking.leave()

    def end(self) -> None:
        """Stop counting, also for tasks that the request leaves running."""
        parking, parked_at = self.parking, self.parked_at
        self.parking = self.parked_at = None
        if parking is not None and parked_at is not None:
            parking.answered(parked_at, trio.current_time())
            if self.waits:
                parking.leave()
