"""Decides which requests run, wait or are rejected when the node gets more of them than it can answer.

All requests share one event loop. If many run at once, each of them is late, until the node works for
clients that have left. So only a few run at once while the loop is busy; the others wait for their turn, in
order. When the queue is longer than the node can answer in WAIT_MAX_S, new requests are rejected before
anything is done for them, which costs a small part of an answer.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

import trio

from node.runtime.problems import Problem

RUNNING_MAX: Final = 8  # requests that run at once, unless the event loop is idle
WAIT_MAX_S: Final = 0.5  # clients give up after a second or two
FIRST_INTERVAL_S: Final = 0.0005  # between two responses, until measured; accepts bursts of 1000 requests
FIRST_WEIGHT: Final = 16  # of that guess, in responses
MEMORY_S: Final = 0.5  # of the mean interval. Writes end in batches, so a few intervals say little
CALM_S: Final = 1.0  # without waiting requests; then the next burst is judged by its own speed
ALWAYS_ANSWERED: Final = (b"/healthz", b"/readyz")  # or a load balancer would take a busy node for a dead one
RETRY_AFTER_S: Final = 2  # what rejected clients are asked to wait

# Starts a request, or returns False because its client has left.
Start = Callable[[], bool]
STARTED: Final[Start] = bool  # stands for a request that never waited


class Load:
    """The requests that run and wait. Pure: times are parameters, in seconds on any clock."""

    def __init__(self) -> None:
        self.abandoned = 0  # requests that were not started, because their clients had left
        self.running = 0
        self._waiting: dict[Start, None] = {}
        self._interval = FIRST_INTERVAL_S
        self._weight: float = FIRST_WEIGHT
        self._ended_at: float | None = None  # when the last request ended, if others waited then
        self._busy_at = 0.0  # when a request last ended while others waited

    @property
    def waiting(self) -> int:
        """Requests that wait for their turn."""
        return len(self._waiting)

    @property
    def is_busy(self) -> bool:
        """Whether requests wait for each other."""
        return bool(self._waiting)

    def rejects(self, target: bytes) -> bool:
        """Return whether to reject a new request for `target`."""
        return self.waiting * self._interval > WAIT_MAX_S and not is_probe(target)

    def starts_at_once(self) -> bool:
        """Start a request if it need not wait. Then call `end` with STARTED."""
        if self.is_busy or self.running >= RUNNING_MAX:
            return False
        self.running += 1
        return True

    def add(self, start: Start, target: bytes = b"") -> None:
        """Accept a request. `start` is called when it may run, now or later; then call `end` once."""
        if is_probe(target):
            self.running += start()
            return
        self._waiting[start] = None
        if self.running < RUNNING_MAX:
            self.start_next()

    def start_next(self) -> None:
        """Start the request that has waited longest."""
        while self._waiting:
            start = next(iter(self._waiting))
            del self._waiting[start]
            if start():
                self.running += 1
                return
            self.abandoned += 1

    def end(self, start: Start, now: float) -> None:
        """A request has ended, or does not want to wait any longer."""
        if start in self._waiting:
            del self._waiting[start]
            return
        self.running -= 1
        if not self._waiting:
            self._ended_at = None
            if now - self._busy_at > CALM_S:
                self._interval, self._weight = FIRST_INTERVAL_S, FIRST_WEIGHT
            return
        # Only while requests wait do the intervals show how fast the node is.
        if self._ended_at is not None:
            interval = now - self._ended_at
            self._weight = 1 + self._weight * MEMORY_S / (MEMORY_S + interval)
            self._interval += (interval - self._interval) / self._weight
        self._ended_at = self._busy_at = now
        if self.running < RUNNING_MAX:
            self.start_next()


def is_probe(target: bytes) -> bool:
    return target.partition(b"?")[0].endswith(ALWAYS_ANSWERED)


def overloaded() -> Problem:
    """Return the answer to rejected requests."""
    detail = f"this node has more requests than it can answer; try again in {RETRY_AFTER_S} s"
    return Problem("unavailable", detail, {"Retry-After": str(RETRY_AFTER_S)})


class IdleInstrument(trio.abc.Instrument):
    """Starts waiting requests whenever the event loop has nothing to do: those that run wait for a disk or a
    slow client, not for the processor."""

    def __init__(self, load: Load) -> None:
        self._load = load
        self._token = trio.lowlevel.current_trio_token()

    def before_io_wait(self, timeout: float) -> None:
        if timeout > 0 and self._load.is_busy:
            self._token.run_sync_soon(self._load.start_next)


@contextmanager
def starting_when_idle(load: Load) -> Iterator[None]:
    """Start the waiting requests of `load` whenever the event loop is idle."""
    instrument = IdleInstrument(load)
    trio.lowlevel.add_instrument(instrument)
    try:
        yield
    finally:
        trio.lowlevel.remove_instrument(instrument)
