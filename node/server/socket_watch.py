"""Watches many sockets with one task, and calls their owners when they are ready.

That is cheaper than a task for each: in memory while nothing happens, and in time for each event.
"""

import math
import select
from typing import Final, Protocol

import trio

READY_MAX: Final = 64  # sockets per turn of the event loop
PAUSE_S_MIN: Final = 0.005
PAUSE_S_MAX: Final = 0.1
CREDIT_S_MAX: Final = 0.1  # of time in which no socket was read anyway: some turns of a busy event loop


class Watched(Protocol):
    """The owner of a socket. Its methods must not wait."""

    def on_ready(self, events: int) -> None:
        """`events` are those of epoll."""

    def abort(self, error: Exception | None = None) -> None:
        """Stop using the socket: the server ends, or `on_ready` has raised `error`, which this reports."""


class SocketWatch:
    def __init__(self) -> None:
        self._must_pause = False
        self._paid_until = -math.inf  # then all pauses so far have been made
        self._poll = select.epoll()
        self._watched: dict[int, Watched] = {}

    def add(self, descriptor: int, watched: Watched, events: int) -> None:
        self._poll.register(descriptor, events)
        self._watched[descriptor] = watched

    def change(self, descriptor: int, events: int) -> None:
        self._poll.modify(descriptor, events)

    def remove(self, descriptor: int) -> None:
        """Call it before the socket is closed."""
        if self._watched.pop(descriptor, None) is not None:
            self._poll.unregister(descriptor)

    def pause(self, seconds: float) -> None:
        """Let other tasks run before more sockets are read. The time that they got lately counts, because
        in a busy event loop even the shortest pause lasts a whole turn."""
        now = trio.current_time()
        self._paid_until = min(max(self._paid_until, now - CREDIT_S_MAX) + seconds, now + PAUSE_S_MAX)
        self._must_pause = self._paid_until - now >= PAUSE_S_MIN

    async def run(self) -> None:
        """Run until cancelled, then abort all."""
        watched, poll = self._watched, self._poll
        try:
            while True:
                await trio.lowlevel.wait_readable(poll.fileno())
                for descriptor, events in poll.poll(0, READY_MAX):
                    if (owner := watched.get(descriptor)) is not None:
                        try:
                            owner.on_ready(events)
                        except Exception as error:  # noqa: BLE001
                            owner.abort(error)
                    if self._must_pause:
                        self._must_pause = False
                        await trio.sleep_until(self._paid_until)
        finally:
            for owner in list(watched.values()):
                owner.abort()
            watched.clear()
            poll.close()
