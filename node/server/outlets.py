"""Keeps responses open for hours, such as event streams, without a task, a request or a parser.

A body that is a `HeldBody` gets an `Outlet` after the head of its response: the socket of an HTTP/1.1
connection, or a stream of HTTP/2. So its code is the same for all protocols.
"""

import select
import socket
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final, Protocol

from node.runtime.logs import get_logger
from node.server.client_socket import ClientSocket
from node.server.socket_watch import SocketWatch

KERNEL_BYTES: Final = 32 * 1024  # of the socket's send buffer; the kernel would allow a slow client megabytes
READ_BYTES: Final = 4096  # at once: clients send only short messages
WATCHED: Final = select.EPOLLIN | select.EPOLLRDHUP

log = get_logger("http")


class Holder(Protocol):
    """The writer of an outlet. Its methods must not wait."""

    def receive(self, data: bytes) -> None:
        """The client has sent `data`."""

    def drained(self) -> None:
        """The bytes that were waiting have been sent."""

    def end(self, reason: str = "") -> None:
        """Close the outlet. `reason` is empty if the client has left."""


class _Nobody:
    """The holder of an outlet that is new, or closed: then it and its holder need no garbage collector."""

    def receive(self, data: bytes) -> None: ...

    def drained(self) -> None: ...

    def end(self, reason: str = "") -> None: ...


NOBODY: Final = _Nobody()


class Outlet(Protocol):
    """An open response. No method waits."""

    holder: Holder

    @property
    def waiting_bytes(self) -> int:
        """The bytes that the client has not taken yet. The holder must bound them."""

    def write(self, data: bytes) -> None: ...

    def close(self) -> None:
        """End the response: in order, unless bytes are waiting. Can be called several times."""


class HeldBody:
    """The body of a response that stays open."""

    def hold(self, outlet: Outlet) -> None:
        """Give the outlet a holder."""
        raise NotImplementedError

    def take_over(self, outlet: Outlet) -> None:
        """Call `hold`, and close the outlet if that fails."""
        try:
            self.hold(outlet)
        except BaseException:
            outlet.holder.end()
            outlet.close()
            raise

    def __aiter__(self) -> AsyncIterator[bytes]:
        raise TypeError("this body needs an outlet")


class SocketOutlet:
    """A connection of HTTP/1.1, whose end is the end of the body."""

    __slots__ = ("_socket", "_waiting", "_watch", "holder")

    def __init__(self, sock: ClientSocket, watch: SocketWatch) -> None:
        """Takes over the socket."""
        self.holder: Holder = NOBODY
        self._socket = sock
        self._watch = watch
        self._waiting = b""  # as they go into the socket
        with suppress(OSError):  # the client has left
            sock.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, KERNEL_BYTES)
        sock.expect_silence()
        watch.add(sock.descriptor, self, WATCHED)

    @property
    def waiting_bytes(self) -> int:
        return len(self._waiting)

    def write(self, data: bytes) -> None:
        sock = self._socket
        if sock.descriptor < 0:
            return
        try:
            if self._waiting:
                self._waiting += sock.seal(data)
            elif rest := sock.write(data):
                self._waiting = rest
                self._watch.change(sock.descriptor, WATCHED | select.EPOLLOUT)
        except OSError:
            self.abort()

    def close(self) -> None:
        self.holder = NOBODY
        if self._socket.descriptor >= 0:
            self._watch.remove(self._socket.descriptor)
            self._socket.send_eof(is_whole=not self._waiting)
            self._socket.close()

    def on_ready(self, events: int) -> None:
        sock = self._socket
        if events & select.EPOLLIN and (data := sock.read(READ_BYTES)) is not None:
            if data:
                self.holder.receive(data)
            if not data or sock.has_ended:
                self.abort()
        if events & ~(select.EPOLLIN | select.EPOLLOUT):
            self.abort()
        elif events & select.EPOLLOUT and sock.descriptor >= 0:
            try:
                self._waiting = sock.write_rest(self._waiting)
            except OSError:
                return self.abort()
            if not self._waiting:
                self._watch.change(sock.descriptor, WATCHED)
                self.holder.drained()

    def abort(self, error: Exception | None = None) -> None:
        if error is not None:
            log.warning("an event stream failed and was closed", exc_info=error)
        holder = self.holder
        self.close()
        holder.end()
