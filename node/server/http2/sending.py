"""Shares the way to the client among the responses of one HTTP/2 connection.

Large responses take turns, one piece each, and a piece is only written when the socket has taken the one
before. Small responses do not wait for that. So a download delays others by at most one piece, and a
connection holds little more than a piece in memory.
"""

import time
from collections.abc import Callable, Sequence
from functools import lru_cache
from math import inf
from typing import Final, Protocol

import trio

from node.http.request import new_request_id
from node.runtime.problems import Problem
from node.server.client_socket import ClientSocket
from node.server.early_answers import parts_of
from node.server.guarded_stream import SEND_BYTES
from node.server.http1_parser import Malformed, RequestHead
from node.server.http1_response import date_line
from node.server.http2 import header_blocks
from node.server.http2.frames import Code, Frames, Stream
from node.server.http2.request_heads import is_stream_error
from node.server.http2.stream_states import RECEIVING, SENDING
from node.server.outlets import NOBODY, Holder
from node.server.response_rules import cors_headers

SMALL_BYTES: Final = 32 * 1024  # a response that need not wait, and a piece for a slow client
PIECE_BYTES_MAX: Final = 256 * 1024  # pieces double up to this while the socket takes them at once
UNSENT_BYTES_MAX: Final = 2 * PIECE_BYTES_MAX  # then small responses wait too, and no request is read
# Of responses that are in memory and wait for the client; then further requests are postponed. Each counts at
# most one piece, so that large ones do not hold up all others. For a proxy, only STREAMS_MAX bounds them.
WAITING_BYTES_MAX: Final = 32 * PIECE_BYTES_MAX
MESSAGES_BYTES_MAX: Final = 32 * 1024  # that a WebSocket's client may send at once


class Connection(Protocol):
    def on_waiting(self) -> None: ...

    def abort(self) -> None: ...


class Waiter(Protocol):
    """A response that has more to send."""

    @property
    def stream(self) -> Stream: ...

    @property
    def wanted_bytes(self) -> int: ...

    def resume(self) -> bool:
        """Go on sending. Returns True if that happens later, in a task, which then calls `flush`."""


class Sender:
    """Writes the output of `frames`. `due` is the deadline for the client to take more of `unsent`."""

    __slots__ = (
        *("_connection", "_marked", "_piece_bytes", "_socket", "due", "frames", "is_closed", "postponed"),
        *("queued_bytes", "stall_s", "unsent", "waiters", "waiting_bytes", "written_bytes"),
    )

    def __init__(self, frames: Frames, sock: ClientSocket, stall_s: float, connection: Connection) -> None:
        self.frames = frames
        self.stall_s = stall_s
        self.unsent = b""  # as it goes into the socket
        self.due = inf
        self.is_closed = False
        self.queued_bytes = 0  # of bodies, since the last flush
        self.written_bytes = 0
        self.waiters: dict[Waiter, None] = {}  # in the order of their turns
        self.waiting_bytes = 0
        self.postponed: list[Callable[[], None]] = []  # are called when `waiting_bytes` is small again
        self._socket = sock
        self._connection = connection
        self._piece_bytes = 2 * SMALL_BYTES
        self._marked = 0  # `written_bytes` when `due` was set

    @property
    def is_full(self) -> bool:
        return len(self.unsent) > UNSENT_BYTES_MAX

    def room(self, stream: Stream, wanted_bytes: int) -> int:
        """Return how many of these bytes the stream may send now."""
        if self.queued_bytes >= self._piece_bytes:
            self._write()
        if self.unsent and (wanted_bytes > SMALL_BYTES or len(self.unsent) > UNSENT_BYTES_MAX - SMALL_BYTES):
            return 0
        return max(0, min(wanted_bytes, self._piece_bytes, stream.send_window, self.frames.send_window))

    def send(self, stream: Stream, data: bytes | memoryview, *, is_last: bool) -> None:
        """Add data for which there is `room`."""
        self.queued_bytes += len(data)
        self.frames.send_data(stream, data, is_last=is_last)

    def flush(self) -> None:
        """Write all that is ready with one call, and let waiting responses go on."""
        if self.frames.output:
            self._write()
        while self.waiters and self._resume() and self.frames.output:
            self._write()
        if self.waiters and not self.is_closed:
            self._connection.on_waiting()

    def _resume(self) -> bool:
        """Return whether all that could send have done so."""
        for waiter in list(self.waiters):
            if waiter in self.waiters and self.room(waiter.stream, waiter.wanted_bytes):
                del self.waiters[waiter]
                if waiter.resume():
                    if self.frames.output:
                        self._write()
                    return False
        return True

    def _write(self) -> None:
        data = b"".join(self.frames.output)
        self.frames.output.clear()
        self.queued_bytes = 0
        if self.is_closed:
            return
        try:
            if self.unsent:
                self.unsent += self._socket.seal(data)
                return self._connection.on_waiting()
            self.unsent = self._socket.write(data)
        except OSError:
            return self._connection.abort()
        self.written_bytes += len(data) - len(self.unsent)
        if self.unsent:
            self._piece_bytes = max(SMALL_BYTES, min(self._piece_bytes, len(data) - len(self.unsent)))
            self._mark()
        elif len(data) >= self._piece_bytes:
            self._piece_bytes = min(2 * self._piece_bytes, PIECE_BYTES_MAX)
        return None

    def write_unsent(self) -> None:
        """The socket has room again."""
        try:
            rest = self._socket.write_rest(self.unsent)
        except OSError:
            return self._connection.abort()
        self.written_bytes += len(self.unsent) - len(rest)
        self.unsent = rest
        if not rest or self.written_bytes - self._marked >= SEND_BYTES:
            self._mark()
        return self.flush()

    def _mark(self) -> None:
        self.due = trio.current_time() + self.stall_s if self.unsent else inf
        self._marked = self.written_bytes
        self._connection.on_waiting()

    def close(self) -> None:
        """Write nothing more. Without the reference to the connection, both are freed at once."""
        self.is_closed = True
        del self._connection

    def count_waiting(self, change: int) -> None:
        self.waiting_bytes += change
        if self.postponed and self.waiting_bytes < WAITING_BYTES_MAX:
            postponed, self.postponed = self.postponed, []
            for go_on in postponed:
                go_on()


class StreamOutlet:
    """A stream as an `outlets.Outlet`."""

    __slots__ = ("_on_close", "_sender", "_waiting", "holder", "stream")

    def __init__(self, sender: Sender, stream: Stream, on_close: Callable[[Stream], None]) -> None:
        self.holder: Holder = NOBODY
        self.stream = stream
        self._sender = sender
        self._waiting = b""
        self._on_close: Callable[[Stream], None] | None = on_close

    @property
    def waiting_bytes(self) -> int:
        return len(self._waiting)

    wanted_bytes = waiting_bytes

    def write(self, data: bytes) -> None:
        if self.stream.state in SENDING and data:
            was_waiting, self._waiting = self._waiting, self._waiting + data
            if not was_waiting:
                self._send()
                self._sender.flush()

    def resume(self) -> bool:
        if self.stream.state in SENDING:
            self._send()
            if not self._waiting:
                self.holder.drained()
        return False

    def _send(self) -> None:
        if room := self._sender.room(self.stream, len(self._waiting)):
            self._sender.send(self.stream, self._waiting[:room], is_last=False)
            self._waiting = self._waiting[room:]
        if self._waiting:
            self._sender.waiters[self] = None

    def notice(self) -> None:
        """The client has sent data, or has ended its side or the stream."""
        stream = self.stream
        if len(stream.body) > MESSAGES_BYTES_MAX:
            self._sender.frames.reset(stream, Code.ENHANCE_YOUR_CALM)
        elif stream.body:
            self.holder.receive(self._sender.frames.take(stream))
        if stream.state not in RECEIVING:
            holder = self.holder
            self.close()
            holder.end()

    def close(self) -> None:
        on_close, self._on_close, self.holder = self._on_close, None, NOBODY
        if on_close is None:
            return
        sender, stream = self._sender, self.stream
        sender.waiters.pop(self, None)
        if self._waiting:
            sender.frames.reset(stream, Code.CANCEL)
        elif stream.state in SENDING:
            sender.send(stream, b"", is_last=True)
        on_close(stream)
        sender.flush()


def send_head(
    frames: Frames, stream: Stream, status: int, headers: Sequence[tuple[str, str]], *, is_last: bool
) -> None:
    block = header_blocks.encode(status, headers) + _date_field(int(time.time()))
    frames.send_headers(stream, block, is_last=is_last)


@lru_cache(maxsize=1)
def _date_field(second: int) -> bytes:
    return header_blocks.encode(200, [("date", date_line(second).removeprefix("date: "))])[1:]


def send_problem(
    frames: Frames,
    stream: Stream,
    problem: Problem,
    head: RequestHead | Malformed,
    cors_origins: tuple[str, ...],
) -> None:
    """Respond without running a handler or waiting. A client whose windows are closed gets no body."""
    if isinstance(head, Malformed):
        origin, is_head, is_error = b"", head.is_head, is_stream_error(head)
    else:
        origin = dict(head.headers).get(b"origin", b"") if cors_origins else b""
        is_head, is_error = head.method == b"HEAD", False
    before, after, body = _problem_parts(problem, origin, cors_origins)
    if is_head or len(body) > min(stream.send_window, frames.send_window):
        body = b""
    block = before + new_request_id().encode() + after + _date_field(int(time.time()))
    frames.send_headers(stream, block, is_last=not (body or is_error))
    if body:
        frames.send_data(stream, body, is_last=not is_error)
    if is_error:  # END_STREAM could have closed the stream, and then no reset may follow (§5.1)
        frames.reset(stream, Code.PROTOCOL_ERROR)


@lru_cache(maxsize=16)
def _problem_parts(
    problem: Problem, origin: bytes, cors_origins: tuple[str, ...]
) -> tuple[bytes, bytes, bytes]:
    """Return the block of a response before and after its request id, and its body."""
    status, lines, body = parts_of(problem)
    headers = [(name.decode(), value.decode("latin-1")) for name, value in lines if name != b"content-length"]
    headers += cors_headers(origin.decode("latin-1") or None, cors_origins).items()
    before, _, after = header_blocks.encode(status, headers).partition(dict(lines)[b"x-request-id"])
    return before, after, body
