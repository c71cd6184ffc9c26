"""The socket of a client, with or without TLS. No call waits, so tasks and callbacks can both use it."""

import os
import select
import socket
import ssl
import sys
from contextlib import suppress
from typing import Final

from cluster.tls import Tls

RECEIVE_BYTES: Final = 64 * 1024
# The kernel queues this much besides the bytes in flight. More would hold up small responses of HTTP/2.
KERNEL_UNSENT_BYTES: Final = 16 * 1024
UNANSWERED_MS_MAX: Final = 45_000  # then the kernel ends the connection of a client that has vanished
TCP_NOTSENT_LOWAT: Final = 25  # of Linux; some builds of Python lack the name, such as those of conda-forge
LAST_DATA_AT: Final = 52  # the offset of `tcpi_last_data_recv` in Linux's `struct tcp_info`


def has_left(descriptor: int) -> bool:
    """Return whether the client has closed the connection, or its side of it."""
    poll = select.poll()
    poll.register(descriptor, select.POLLRDHUP)
    return bool(poll.poll(0))


class ClientSocket:
    """Owns a socket that does not block."""

    __slots__ = ("descriptor", "socket", "tls")

    def __init__(self, sock: socket.socket, tls: ssl.SSLContext | None = None) -> None:
        sock.setblocking(False)
        self.socket = sock
        self.descriptor = sock.fileno()
        self.tls = None if tls is None else Tls(tls, server_side=True)
        with suppress(OSError):  # a socket between two processes
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.setsockopt(socket.IPPROTO_TCP, TCP_NOTSENT_LOWAT, KERNEL_UNSENT_BYTES)

    @property
    def has_ended(self) -> bool:
        """Whether the client has ended TLS. The socket need not become readable again to say so."""
        return self.tls is not None and self.tls.has_ended

    def read(self, size: int = RECEIVE_BYTES) -> bytes | None:
        """Return what has arrived: None if there is nothing yet, and b"" if there will be no more. With TLS,
        that may be one record more than `size`."""
        tls = self.tls
        try:
            if tls is None:
                return os.read(self.descriptor, size)
            if tls.has_ended or not (data := os.read(self.descriptor, size)):
                return b""
            return tls.decrypt(data) or (b"" if tls.has_ended else None)
        except BlockingIOError:
            return None
        except OSError:  # also for invalid records
            return b""

    def seal(self, data: bytes) -> bytes:
        """Return what goes into the socket for `data`. Raises OSError."""
        return data if self.tls is None else self.tls.encrypt(data)

    def write(self, data: bytes | memoryview) -> bytes:
        """Send what the socket takes, and return the rest, which `write_rest` must send before anything else.
        Raises OSError if the client has left."""
        return self.write_rest(data if self.tls is None else self.tls.encrypt(data))

    def write_rest(self, rest: bytes | memoryview) -> bytes:
        try:
            return bytes(rest[os.write(self.descriptor, rest) :])
        except BlockingIOError:
            return bytes(rest)

    def silence_s(self) -> float:
        """Return for how long nothing has arrived, which is also how long the newest bytes were unread."""
        info = self.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, LAST_DATA_AT + 4)
        return int.from_bytes(info[LAST_DATA_AT:], sys.byteorder) / 1000

    def expect_silence(self) -> None:
        """Prepare for hours without requests, in which the client may vanish."""
        with suppress(OSError):  # the client has left, or is another process
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNANSWERED_MS_MAX)

    def send_eof(self, *, is_whole: bool = True) -> None:
        """Close our side. If all was sent (`is_whole`), TLS says so (RFC 9112 §9.8)."""
        with suppress(OSError):  # the client has left
            if self.tls is not None and is_whole:
                self.write_rest(self.tls.closure_alert())
            self.socket.shutdown(socket.SHUT_WR)

    def close(self) -> None:
        """Can be called several times."""
        self.descriptor = -1  # the number will belong to another client
        self.socket.close()
