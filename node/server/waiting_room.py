"""Watches connections without a running request while the node is overloaded, and rejects requests cheaply.

Waking a connection's own task costs more than the rejection itself, and that cost would keep the node busy.
So one task watches all these connections with its own epoll instance. It reads each new request and either
rejects it at once or passes it to the connection. New connections get a task only then.
"""

import select
import time
from collections.abc import Callable
from functools import lru_cache, partial
from itertools import islice
from typing import Final

import trio

from cluster.connection_errors import ConnectionErrors
from node.http.request import new_request_id
from node.server.client_socket import ClientSocket
from node.server.early_answers import http1_answer, is_read, is_whole, origin_of, target_of, wants_close
from node.server.overload import Load, overloaded

READS_MAX: Final = 16  # per turn of the event loop, so that running requests get most of its time
POLL_INTERVAL_S: Final = 0.5  # between checks whether the overload is over
TASKLESS_MAX_S: Final = 5.0  # then a new connection gets a task, which applies timeouts and limits

# Gets the first bytes of a request, no bytes if the client has left, or None if it has sent nothing yet.
Leave = Callable[[bytes | None], None]
Observe = Callable[[str, str, int, float], None]  # route, method, status, seconds


class WaitingRoom:
    """The connections of one listener that wait for a request during overload."""

    def __init__(
        self, load: Load, cors_origins: tuple[str, ...], observe: Observe, errors: ConnectionErrors
    ) -> None:
        self.load = load
        self._errors = errors
        self._cors_origins = cors_origins
        self._observe = observe
        self._waiting: dict[int, tuple[ClientSocket, Leave]] = {}  # by file descriptor
        self._new: dict[int, float] = {}  # when connections without a task entered, in this order
        self._poll = select.epoll()
        self._is_open = False
        self._entered = trio.Event()

    @property
    def new(self) -> int:
        """The number of connections without a task."""
        return len(self._new)

    def is_needed(self) -> bool:
        """Return whether connections should wait here instead of in their own tasks."""
        return self._is_open and self.load.is_busy

    async def receive(self, sock: ClientSocket, queue: Callable[[bytes, trio.Event], None]) -> bytes:
        """Wait for the next request that is not rejected, and for its turn. Returns its first bytes, or
        nothing at the end of the connection.

        `queue` gets the request when it has arrived, and sets the event when it may run. So the connection's
        task wakes once for both.
        """
        arrived, received = trio.Event(), [b""]

        def leave(data: bytes | None) -> None:
            if data:
                received[0] = data
                queue(data, arrived)
            else:
                arrived.set()

        self._enter(sock, leave)
        try:
            await arrived.wait()
        finally:
            self._forget(sock.descriptor)
        return received[0]

    def enter_new(self, sock: ClientSocket, leave: Leave) -> None:
        """Add a new connection. `leave` is called when it needs a task: for a request, after TASKLESS_MAX_S,
        or when the overload ends."""
        self._new[sock.descriptor] = trio.current_time()
        self._enter(sock, leave)

    def release_new(self) -> None:
        """For shutdown: give all new connections their tasks."""
        for descriptor in list(self._new):
            self._release(descriptor, None)

    def reject(self, request: bytes, *, closes: bool = False) -> tuple[bytes, bool]:
        """Count a rejected request. Returns the response, and whether to close the connection after it."""
        closes = closes or not is_whole(request) or wants_close(request)
        method = request[:16].partition(b" ")[0]
        self._observe("none", method.decode("latin-1"), 503, 0.0)
        origin = origin_of(request) if self._cors_origins else b""
        before, after = _answer(method == b"HEAD", origin, self._cors_origins, closes, int(time.time()))
        return before + new_request_id().encode() + after, closes

    async def run(self) -> None:
        """Watch the connections until cancelled, then close those without a request."""
        self._is_open = True
        try:
            while True:
                with trio.move_on_after(POLL_INTERVAL_S):
                    await trio.lowlevel.wait_readable(self._poll.fileno())
                is_over = not self._read_some() and not self.load.is_busy
                due = trio.current_time() - TASKLESS_MAX_S
                for descriptor, entered in list(islice(self._new.items(), READS_MAX)):
                    if is_over or entered < due:
                        self._release(descriptor, None)
                while not self._waiting:
                    self._entered = trio.Event()
                    await self._entered.wait()
        finally:
            self._is_open = False
            for descriptor in list(self._waiting):
                self._release(descriptor, b"")
            self._poll.close()

    def _read_some(self) -> int:
        """Read from connections that have data or were closed. Returns their number."""
        ready = self._poll.poll(0, READS_MAX)
        for descriptor, events in ready:
            with self._errors.contained(partial(self._drop, descriptor)):
                self._read(descriptor, events)
        return len(ready)

    def _drop(self, descriptor: int) -> None:
        if descriptor in self._waiting:
            self._release(descriptor, b"")

    def _enter(self, sock: ClientSocket, leave: Leave) -> None:
        self._waiting[sock.descriptor] = sock, leave
        self._entered.set()
        self._poll.register(sock.descriptor, select.EPOLLIN | select.EPOLLRDHUP)

    def _forget(self, descriptor: int) -> None:
        if self._waiting.pop(descriptor, None) is not None:
            self._new.pop(descriptor, None)
            self._poll.unregister(descriptor)

    def _read(self, descriptor: int, events: int) -> None:
        sock = self._waiting[descriptor][0]
        if (data := sock.read()) is None:
            return
        if data and events & select.EPOLLRDHUP:  # the client sent a request and left
            self.load.abandoned += 1
            data = b""
        if self.load.rejects(target_of(data), is_read(data)) and is_whole(data):
            answer, closes = self.reject(data)
            try:
                closes = bool(sock.write(answer)) or closes
            except OSError:
                closes = True  # the client has left, or does not read its responses
            if not closes:
                return
            data = b""
        self._release(descriptor, data)

    def _release(self, descriptor: int, data: bytes | None) -> None:
        leave = self._waiting[descriptor][1]
        self._forget(descriptor)
        with self._errors.contained(partial(leave, b"")):
            leave(data)


@lru_cache(maxsize=64)
def _answer(
    is_head: bool, origin: bytes, cors_origins: tuple[str, ...], closes: bool, _second: int
) -> tuple[bytes, bytes]:
    """The response to a rejected request, without its request id: the parts before and after it.
    `_second` keeps its date current."""
    answer = http1_answer(overloaded(), origin, cors_origins, closes=closes, is_head=is_head)
    before, name, rest = answer.partition(b"x-request-id: ")
    return before + name, rest[rest.index(b"\r\n") :]
