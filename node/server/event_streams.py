"""The open event streams of clients. Besides TLS, each costs about a kilobyte while nothing happens.

After the head of the response, only the way to the client stays (`HeldStream`, `outlets.py`). A response that
passes through the web framework reads from a queue instead (`QueuedStream`).

A client that does not read its events fills its bounded queue and is disconnected. It then continues after
the last event that it got."""

from collections.abc import AsyncIterator, Callable
from math import inf
from typing import Final, Protocol

import trio

from node.server.outlets import HeldBody, Outlet

WAITING_BYTES_MAX: Final = 64 * 1024  # some 50 events that a client has not read yet
# In the first ASGI message of a response that takes hours: other requests may run meanwhile.
ENDS_TURN: Final = "ends_turn"
SLOW: Final = "the client does not read its events"


class EventStream:
    """One client. `begins`: the number of the first live event that it gets; inf while older ones are
    missing. `ahead`: partitions of which the client has seen more than this node, with their next offsets."""

    __slots__ = (
        "ahead",
        "beats",
        "beats_at",
        "begins",
        "is_open",
        "on_end",
        "on_room",
        "session",
        "user",
        "was_live",
    )
    GETS_EVENTS = True  # False: it has events of another protocol, and only needs heartbeats and checks

    def __init__(self, user: int, session: int) -> None:
        self.user = user
        self.session = session
        self.begins: float = inf
        self.was_live = False  # `begins` has been finite
        self.ahead: dict[int, int] | None = None
        self.beats = 0  # heartbeats since the last id
        self.beats_at = 0.0  # when the next one is due
        self.is_open = True
        self.on_end: Callable[[EventStream, str], None] | None = None
        self.on_room: Callable[[], None] | None = None  # the client has read everything, or has left

    @property
    def is_waiting(self) -> bool:
        """Whether the client has not read everything yet."""
        return False

    def write(self, data: bytes) -> None:
        """Send without waiting, or end the stream of a client that is too slow."""
        raise NotImplementedError

    def end(self, reason: str = "") -> None:
        """End the stream. `reason` is empty if the client has left, or if the stream ends as planned."""
        if self.is_open:
            self.is_open = False
            on_end, self.on_end = self.on_end, None  # its owner refers to this stream, which is a cycle
            if on_end is not None:
                on_end(self, reason)
            if self.on_room is not None:
                self.on_room()


class HeldStream(EventStream):
    """Writes to a client that has no task."""

    __slots__ = ("_outlet",)

    def __init__(self, user: int, session: int, outlet: Outlet) -> None:
        super().__init__(user, session)
        self._outlet = outlet
        outlet.holder = self

    @property
    def is_waiting(self) -> bool:
        return bool(self._outlet.waiting_bytes)

    def write(self, data: bytes) -> None:
        if (waiting := self._outlet.waiting_bytes) and waiting + len(data) > WAITING_BYTES_MAX:
            self.end(SLOW)
        else:
            self._outlet.write(data)

    def receive(self, data: bytes) -> None:
        self.end("the client sends data on an event stream")

    def drained(self) -> None:
        if self.on_room is not None:
            self.on_room()

    def end(self, reason: str = "") -> None:
        self._outlet.close()
        super().end(reason)


class QueuedStream(EventStream):
    """Keeps events until the response sends them."""

    __slots__ = ("_arrived", "_waiting")

    def __init__(self, user: int, session: int) -> None:
        super().__init__(user, session)
        self._waiting = b""
        self._arrived = trio.Event()

    @property
    def is_waiting(self) -> bool:
        return bool(self._waiting)

    def write(self, data: bytes) -> None:
        if self._waiting and len(self._waiting) + len(data) > WAITING_BYTES_MAX:
            self.end(SLOW)
        else:
            self._waiting += data
            self._arrived.set()

    def end(self, reason: str = "") -> None:
        super().end(reason)
        self._arrived.set()

    async def next(self) -> bytes:
        """Wait for events; b"" at the end."""
        await self._arrived.wait()
        data, self._waiting = self._waiting, b""
        if self.is_open:
            self._arrived = trio.Event()
        if self.on_room is not None:
            self.on_room()
        return data


class Events(Protocol):
    """The source of the streams' events: `live_events.LiveEvents`."""

    def begin(self, stream: EventStream, last_id: str) -> None: ...


class EventBody(HeldBody):
    """The body of the response to `GET /v1/events`. The server sends its head, then either calls `hold` or
    iterates."""

    def __init__(self, events: Events, user: int, session: int, last_id: str) -> None:
        self._events = events
        self._user = user
        self._session = session
        self._last_id = last_id
        self._stream: QueuedStream | None = None

    def hold(self, outlet: Outlet) -> None:
        self._events.begin(HeldStream(self._user, self._session, outlet), self._last_id)

    def __aiter__(self) -> AsyncIterator[bytes]:
        self._stream = QueuedStream(self._user, self._session)
        self._events.begin(self._stream, self._last_id)
        return self

    async def __anext__(self) -> bytes:
        assert self._stream is not None
        if data := await self._stream.next():
            return data
        raise StopAsyncIteration

    def close(self) -> None:
        """The response has ended."""
        if self._stream is not None:
            self._stream.end()
