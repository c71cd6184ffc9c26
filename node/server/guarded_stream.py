"""The stream of one connection, with a deadline for everything that a client can delay."""

import errno
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any, Final

import trio

from node.http.sendfile import FilePart, send_file
from node.runtime.logs import get_logger

RECEIVE_BYTES: Final = 64 * 1024
SEND_BYTES: Final = 64 * 1024  # per deadline, so a slow client that still reads is not cut off
STALLED: Final = "the client does not receive its response"
LINGER_S: Final = 2.0  # how long a connection is read after the last response
LINGER_BYTES_MAX: Final = 16 * 1024 * 1024  # and how much: a whole photo that was rejected at its head

log = get_logger("http")


class GuardedStream:
    """Sends and receives until the connection ends. `reason` says why the server ended it, if it did."""

    def __init__(self, stream: Any, send_stall_s: float, first: bytes = b"") -> None:
        """`first` was received before."""
        self.stream = stream
        self._first = first
        self.reason = ""
        self._send_stall_s = send_stall_s
        self._reading = trio.CancelScope()  # around the current read, or the last one
        self._deadline = inf  # of the current read
        self._is_stopped = False  # the current read
        self._all = trio.CancelScope()  # around everything that uses the connection
        # Of a connection without TLS: its bytes can be written directly.
        self.descriptor = stream.socket.fileno() if isinstance(stream, trio.SocketStream) else None

    @property
    def has_first(self) -> bool:
        """Whether the bytes that were received before are still unread."""
        return bool(self._first)

    @property
    def scope(self) -> trio.CancelScope:
        """To be entered by the connection's task; `abort` cancels it."""
        return self._all

    def abort(self, reason: str = "") -> None:
        """End the connection at once. `reason` is empty if the client has disconnected."""
        self.reason = self.reason or reason
        self._all.cancel()

    def stop_reading(self) -> None:
        """Make the current read return b""."""
        self._is_stopped = True
        self._reading.cancel()

    def set_deadline(self, deadline: float) -> None:
        """Change the deadline of the current read."""
        self._deadline = self._reading.deadline = deadline

    async def receive(self, deadline: float = inf, size: int = RECEIVE_BYTES) -> bytes:
        """Return the next bytes; b"" when the client has closed its side, at the deadline (trio's clock), and
        after `stop_reading`."""
        if self.descriptor is None or self._first:
            return await self.receive_with(partial(self.stream.receive_some, size), deadline)
        # Under load, the bytes have usually arrived, and then nothing has to wait until a deadline.
        self._deadline, self._is_stopped = deadline, False
        await trio.lowlevel.checkpoint()  # other connections take their turns
        if not self._is_stopped and trio.current_time() < self._deadline:
            try:
                return os.read(self.descriptor, size)
            except BlockingIOError:
                pass
            except OSError:
                return b""
        self._reading = trio.CancelScope(deadline=self._deadline)
        if self._is_stopped:
            self._reading.cancel()
        return await self._wait(partial(self._read_later, self.descriptor, size))

    @staticmethod
    async def _read_later(descriptor: int, size: int) -> bytes:
        while True:
            await trio.lowlevel.wait_readable(descriptor)
            try:
                return os.read(descriptor, size)
            except BlockingIOError:
                continue
            except OSError:
                return b""

    async def receive_with(self, read: Callable[[], Awaitable[bytes]], deadline: float) -> bytes:
        """Like `receive`, with a function that waits for the bytes."""
        if self._first:
            data, self._first = self._first, b""
            return data
        self._reading = trio.CancelScope(deadline=deadline)
        return await self._wait(read)

    async def _wait(self, read: Callable[[], Awaitable[bytes]]) -> bytes:
        """Return what `read` returns; b"" if `_reading` is cancelled before."""
        with self._reading:
            try:
                return bytes(await read())
            except (trio.BrokenResourceError, trio.ClosedResourceError):
                return b""
        if self._reading.deadline <= trio.current_time():
            self.reason = self.reason or "no request in time"
        return b""

    async def send(self, data: bytes, body: bytes = b"") -> None:
        """Send both. If that fails, this cancels everything that uses the connection."""
        sent = 0
        if self.descriptor is not None:
            try:
                sent = os.writev(self.descriptor, (data, body))  # usually takes everything, without waiting
            except BlockingIOError:
                pass
            except OSError:
                await self._give_up()
                return
            if sent == len(data) + len(body):
                return
        data += body
        rest = memoryview(data)
        for at in range(sent, len(data), SEND_BYTES):
            try:
                with trio.fail_after(self._send_stall_s):
                    await self.stream.send_all(rest[at : at + SEND_BYTES])
            except trio.TooSlowError:
                await self._give_up(STALLED)
                return
            except (trio.BrokenResourceError, trio.ClosedResourceError):
                await self._give_up()
                return
            except trio.Cancelled:
                self.abort()  # nothing can follow a part of a message
                raise

    async def send_file(self, head: bytes, part: FilePart) -> None:
        """Send a head and a file on a connection without TLS. Fails like `send`."""
        try:
            await send_file(self.stream.socket, head, part, self._send_stall_s, SEND_BYTES)
        except trio.TooSlowError:
            await self._give_up(STALLED)
        except OSError as error:
            if error.errno == errno.EIO:
                log.error("file_not_sent", reason=str(error))
            await self._give_up()

    async def _give_up(self, reason: str = "") -> None:
        """End the connection, because the client does not receive the response."""
        self.abort(reason)
        await trio.lowlevel.checkpoint()  # raises Cancelled, unless the caller is shielded

    async def linger(self) -> None:
        """Close our side, and read the rest for a moment. Closing with unread bytes would reset the
        connection, and a reset destroys a response that the client has not read yet (RFC 9112 §9.6)."""
        with trio.move_on_after(LINGER_S):
            below = self.stream
            if isinstance(below, trio.SSLStream):
                below = below.transport_stream
                with suppress(trio.BrokenResourceError):  # the client has left or still sends a body
                    await self.stream.unwrap()  # sends the closure alert (RFC 9112 §9.8)
            with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
                await below.send_eof()
                received = 0
                while received < LINGER_BYTES_MAX:
                    data = await below.receive_some(RECEIVE_BYTES)
                    if not data:
                        return
                    received += len(data)
