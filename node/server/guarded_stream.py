"""The stream of one connection, with a deadline for everything that a client can delay."""

import errno
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

import trio

from cluster.tls import SEALED_BYTES_MAX
from node.http.sendfile import FilePart, send_file
from node.runtime.logs import get_logger
from node.server.client_socket import RECEIVE_BYTES, ClientSocket

SEND_BYTES: Final = 64 * 1024  # per deadline, so a slow client that still reads is not cut off
STALLED: Final = "the client does not receive its response"
NO_REQUEST: Final = "no request in time"
LINGER_S: Final = 2.0  # how long a connection is read after the last response
LINGER_BYTES_MAX: Final = 16 * 1024 * 1024  # and how much: a whole photo that was rejected at its head

log = get_logger("http")


class GuardedStream:
    """Sends and receives until the connection ends. `reason` says why the server ended it, if it did."""

    def __init__(self, sock: ClientSocket, send_stall_s: float, first: bytes = b"") -> None:
        """`first` was received before."""
        self.socket = sock
        self.first = first  # is empty once it was read
        self.reason = ""
        self.scope = trio.CancelScope()  # to be entered by the connection's task; `abort` cancels it
        self._send_stall_s = send_stall_s
        self._reading: trio.CancelScope | None = None  # around the current read, if it waits
        self._deadline = inf  # of the current read

    def abort(self, reason: str = "") -> None:
        """End the connection at once. `reason` is empty if the client has disconnected."""
        self.reason = self.reason or reason
        self.scope.cancel()

    def take_first(self) -> bytes:
        data, self.first = self.first, b""
        return data

    def stop_reading(self) -> None:
        """Make the current read return b""."""
        self.set_deadline(-inf)

    def set_deadline(self, deadline: float) -> None:
        """Change the deadline of the current read."""
        self._deadline = deadline
        if self._reading is not None:
            self._reading.deadline = deadline

    async def handshake(self, timeout_s: float) -> bool:
        """Establish TLS. Returns False if that fails or takes too long."""
        sock, tls = self.socket, self.socket.tls
        assert tls is not None
        with trio.move_on_after(timeout_s):
            while True:
                data = sock.read()
                with suppress(OSError):  # the next read notices it
                    await self._send_rest(sock.write(b"") if tls.unsent else b"")
                if tls.is_established or data == b"":
                    self.first = data or b""
                    break
                await trio.lowlevel.wait_readable(sock.descriptor)
        self.reason = self.reason if tls.is_established else "no TLS handshake"
        return tls.is_established

    async def receive(self, deadline: float = inf, size: int = RECEIVE_BYTES) -> bytes:
        """Return the next bytes; b"" when the client has closed its side, at the deadline (trio's clock), and
        after `stop_reading`."""
        self._deadline = deadline
        if not self.first:
            # Under load, the bytes have usually arrived, and then nothing has to wait until a deadline.
            await trio.lowlevel.checkpoint()  # other connections take their turns
            if trio.current_time() < self._deadline and (data := self.socket.read(size)) is not None:
                return data
        return await self.receive_with(partial(self._read_later, size), self._deadline)

    async def _read_later(self, size: int) -> bytes:
        while True:
            await trio.lowlevel.wait_readable(self.socket.descriptor)
            if (data := self.socket.read(size)) is not None:
                return data

    async def receive_with(self, read: Callable[[], Awaitable[bytes]], deadline: float) -> bytes:
        """Like `receive`, with a function that waits for the bytes."""
        if self.first:
            return self.take_first()
        self._deadline = deadline
        try:
            with trio.CancelScope(deadline=deadline) as self._reading:
                return await read()
        finally:
            self._reading = None
        if self._deadline > -inf:
            self.reason = self.reason or NO_REQUEST
        return b""

    async def send(self, data: bytes, body: bytes = b"") -> None:
        """Send both. If that fails, this cancels everything that uses the connection."""
        sock = self.socket
        try:
            if sock.tls is None:
                try:
                    sent = os.writev(
                        sock.descriptor, (data, body)
                    )  # usually takes everything, without waiting
                except BlockingIOError:
                    sent = 0
                if sent < len(data) + len(body):
                    await self._send_rest(memoryview(data + body)[sent:])
                return
            whole = memoryview(data + body)
            for at in range(0, len(whole), SEALED_BYTES_MAX):
                if rest := sock.write(whole[at : at + SEALED_BYTES_MAX]):
                    await self._send_rest(rest)
        except OSError:
            await self._give_up()

    async def _send_rest(self, data: bytes | memoryview) -> None:
        """Send what the socket has not taken at once. Raises OSError."""
        rest, descriptor = memoryview(data), self.socket.descriptor
        try:
            while rest:
                goal = max(0, len(rest) - SEND_BYTES)
                with trio.move_on_after(self._send_stall_s):
                    while len(rest) > goal:
                        await trio.lowlevel.wait_writable(descriptor)
                        with suppress(BlockingIOError):
                            rest = rest[os.write(descriptor, rest) :]
                if len(rest) > goal:
                    return await self._give_up(STALLED)
        except trio.Cancelled:
            self.abort()  # nothing can follow a part of a message
            raise

    async def send_file(self, head: bytes, part: FilePart) -> None:
        """Send a head and a file. Fails like `send`."""
        try:
            if self.socket.tls is None:
                return await send_file(self.socket.socket, head, part, self._send_stall_s, SEND_BYTES)
            await self.send(head, await part.read(SEALED_BYTES_MAX - len(head) % SEALED_BYTES_MAX))
            while part.left:
                await trio.lowlevel.checkpoint()
                await self.send(await part.read(SEALED_BYTES_MAX))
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
        self.socket.send_eof()
        descriptor, received = self.socket.descriptor, 0
        with trio.move_on_after(LINGER_S), suppress(OSError):  # the client has left
            while received < LINGER_BYTES_MAX:
                await trio.lowlevel.wait_readable(descriptor)
                with suppress(BlockingIOError):
                    if not (data := os.read(descriptor, RECEIVE_BYTES)):
                        return
                    received += len(data)
