"""Decides which requests run, wait or are rejected when the node gets more of them than it can answer.

All requests share one event loop. If many run at once, each of them is late, until the node works for
clients that have left. So only a few run at once while the loop is busy; the others wait for their turn, in
order. When the queue is longer than the node can answer in WAIT_MAX_S, new requests are rejected before
anything is done for them, which costs a small part of an answer.

Requests that wait for a commit or for other nodes give up their turn, within the limits of
`cluster.routing.parking`. Beyond them, the cluster is the bottleneck, however idle this node is. Then writes
wait here, where they can be rejected without any effect, and reads pass them.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar, copy_context
from functools import partial
from typing import Final

import trio

from cluster.routing.parking import PARKED_MAX, QUICK_S, Parking
from node.runtime.problems import Problem

RUNNING_MAX: Final = 8  # requests that run at once, unless the event loop is idle
STUCK_MIN: Final = 16  # parked writes that an idle loop always allows, so that a few cannot block the others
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
    """The requests that run and wait. Pure: times are seconds of `clock`."""

    def __init__(self, clock: Callable[[], float] = float) -> None:
        self._clock = clock
        self.abandoned = 0  # requests that were not started, because their clients had left
        self.running = 0
        self.parked_reads, self.parked_writes = Parking(), Parking()  # among those that run
        self._waiting: dict[Start, float] = {}  # with the time of arrival
        self._waiting_reads: dict[Start, float] = {}  # among them
        self._write_started_at = 0.0  # the last one of them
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

    def _has_room(self) -> bool:
        if self.running < RUNNING_MAX:
            return True
        reads, writes = self.parked_reads, self.parked_writes
        if self._are_writes_stuck():  # then the room is for reads
            return self.running - writes.count - reads.turns_freed < RUNNING_MAX
        return self.running - min(reads.turns_freed + writes.turns_freed, PARKED_MAX) < RUNNING_MAX

    def _are_writes_stuck(self) -> bool:
        """Return whether more writes would only wait too. While most are quick, the parked ones may just wait
        for one slow partition."""
        writes = self.parked_writes
        if writes.count < STUCK_MIN or writes.turns_kept < RUNNING_MAX:
            return False
        return writes.count >= PARKED_MAX or writes.has_backlog(self._clock())

    def _startable(self) -> dict[Start, float]:
        """Return the requests that an idle event loop may start. Among stuck writes, one is tried now and
        then, to find out whether it is quick."""
        if not self._are_writes_stuck():
            return self._waiting
        is_due = self._clock() - self._write_started_at > WAIT_MAX_S and self.parked_writes.count < PARKED_MAX
        return self._waiting if is_due else self._waiting_reads

    @property
    def has_startable(self) -> bool:
        return bool(self._waiting and self._startable())

    def rejects(self, target: bytes, is_read: bool = False) -> bool:
        """Return whether to reject a new request for `target`."""
        wait_s = len(self._waiting) * self._interval
        if self._waiting and self.parked_writes.turns_kept >= RUNNING_MAX:
            if not is_read:  # without answers, the interval is only a guess
                wait_s = max(wait_s, self._age_s(self._waiting))
            elif self._are_writes_stuck():
                wait_s = self._age_s(self._waiting_reads)
        if self._waiting and not is_read and self.parked_writes.count >= STUCK_MIN:
            # The write will be parked for long too, and its client waits for both.
            wait_s += QUICK_S * self.parked_writes.has_backlog(self._clock())
        return wait_s > WAIT_MAX_S and not is_probe(target)

    def _age_s(self, queue: dict[Start, float]) -> float:
        return self._clock() - next(iter(queue.values())) if queue else 0.0

    def starts_at_once(self) -> bool:
        """Start a request if it need not wait. Then call `end` with STARTED."""
        if self.is_busy or self.running >= RUNNING_MAX:  # `add` knows who may use a freed turn
            return False
        self.running += 1
        return True

    def add(self, start: Start, target: bytes = b"", is_read: bool = False) -> None:
        """Accept a request. `start` is called when it may run, now or later; then call `end` once."""
        if is_probe(target):
            self.running += start()
            return
        self._waiting[start] = now = self._clock()
        if is_read:
            self._waiting_reads[start] = now
        self.start_if_room()

    def start_if_room(self) -> None:
        while self._waiting and self._has_room() and self._startable():
            self.start_next()

    def start_next(self) -> None:
        """Start the request that has waited longest."""
        while startable := self._startable():
            if (start := next(iter(startable))) not in self._waiting_reads:
                self._write_started_at = self._clock()
            self._remove(start)
            if start():
                self.running += 1
                return
            self.abandoned += 1

    def _remove(self, start: Start) -> None:
        del self._waiting[start]
        self._waiting_reads.pop(start, None)

    def end(self, start: Start, now: float) -> None:
        """A request has ended, or does not want to wait any longer."""
        if start in self._waiting:
            self._remove(start)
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
        self.start_if_room()


LOAD: Final = ContextVar[Load | None]("load", default=None)  # of the listener that a task belongs to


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
        self._context = copy_context()  # for the tasks of the requests
        self._token = trio.lowlevel.current_trio_token()

    def before_io_wait(self, timeout: float) -> None:
        if timeout > 0 and self._load.has_startable:
            self._token.run_sync_soon(self._context.run, self._load.start_next)


@contextmanager
def taking_turns(load: Load) -> Iterator[None]:
    """Start the waiting requests of `load` whenever the event loop is idle, or a request of this block's
    tasks is parked."""
    token = LOAD.set(load)
    # The next request must not inherit the context of the parked one.
    load.parked_reads.on_parked = load.parked_writes.on_parked = partial(
        copy_context().run, load.start_if_room
    )
    instrument = IdleInstrument(load)
    trio.lowlevel.add_instrument(instrument)
    try:
        yield
    finally:
        trio.lowlevel.remove_instrument(instrument)
        LOAD.reset(token)
