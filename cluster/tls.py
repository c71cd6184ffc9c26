"""TLS over memory, for HTTP, for the links between nodes and for Kafka.

`trio.SSLStream` takes locks and several turns of the event loop for each call, which costs more than the
encryption. Here a read never writes and a write never reads, so no lock is needed. That rules out
renegotiation, which TLS 1.3 has removed and HTTP/2 forbids.
"""

import os
import ssl
import threading
from contextlib import suppress
from typing import Final

import trio

RECORD_BYTES: Final = 16 * 1024
RECEIVE_BYTES: Final = 96 * 1024  # below the size from which malloc asks the kernel for each buffer
SEALED_BYTES_MAX: Final = 256 * 1024  # encrypted at once
UNSENT_BYTES_MAX: Final = 64 * 1024  # of replies to the peer's TLS messages; a long chain has 10 KB


class _Buffers(threading.local):
    """OpenSSL's buffers never shrink, so all connections of a thread share one pair.

    Invariant: both are empty between two calls of `Tls`. OpenSSL keeps the beginning of a record itself.
    """

    def __init__(self) -> None:
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()


_BUFFERS: Final = _Buffers()


class Tls:
    """One side of a connection, without I/O. Only the thread that made it may use it."""

    __slots__ = ("_incoming", "_outgoing", "has_ended", "is_established", "session", "unsent")

    def __init__(self, context: ssl.SSLContext, *, server_side: bool) -> None:
        self._incoming, self._outgoing = _BUFFERS.incoming, _BUFFERS.outgoing
        self.session = context.wrap_bio(self._incoming, self._outgoing, server_side)
        self.is_established = False
        self.has_ended = False  # the peer has sent the closure alert
        self.unsent = b""  # messages of TLS itself, which the next result of `encrypt` begins with

    def decrypt(self, data: bytes) -> bytes:
        """Return the content of all records that `data` completes, and advance the handshake. Raises
        ssl.SSLError; then `unsent` has the alert for the peer."""
        incoming, parts = self._incoming, []
        try:
            incoming.write(data)
            if not self.is_established:
                self.session.do_handshake()
                self.is_established = True
            read = self.session.read
            while incoming.pending and not self.has_ended:
                parts.append(part := read(RECORD_BYTES))
                self.has_ended = not part
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            self.has_ended = True
        finally:
            if incoming.pending:
                incoming.read()
            if self._outgoing.pending:
                self.unsent += self._outgoing.read()
        if len(self.unsent) > UNSENT_BYTES_MAX:
            raise ssl.SSLError("the peer sends too many messages of TLS")
        return b"".join(parts)

    def encrypt(self, data: bytes | memoryview) -> bytes:
        """Return the bytes to send for `data`, which may be empty. Raises ssl.SSLError."""
        try:
            if data:
                self.session.write(data)
        finally:
            sealed = self._outgoing.read()
        if self.unsent:
            sealed, self.unsent = self.unsent + sealed, b""
        return sealed

    def closure_alert(self) -> bytes:
        """Return the bytes that tell the peer that nothing was cut off (RFC 8446 §6.1)."""
        with suppress(ssl.SSLError):  # it would wait for the peer's alert
            self.session.unwrap()
        return self.encrypt(b"")


class TlsStream(trio.abc.Stream):
    """TLS on a socket, or on any other stream. One task may receive while another one sends.

    Call `do_handshake` first. Errors are those of trio's streams, with OpenSSL's error as their cause. An end
    without the closure alert is an ordinary end, so the protocol above must notice what is cut off.
    """

    def __init__(self, transport: trio.abc.Stream, context: ssl.SSLContext, *, server_side: bool) -> None:
        self.transport_stream = transport
        self._socket = transport.socket if isinstance(transport, trio.SocketStream) else None
        self._tls = Tls(context, server_side=server_side)
        self.session = self._tls.session
        self._received = b""
        self._is_whole = True  # no record has been sent in part

    async def do_handshake(self) -> None:
        data = b""
        while True:
            try:
                self._received = self._decrypt(data)
            except trio.BrokenResourceError:
                self._send_last(self._tls.encrypt(b""))
                raise
            await self._send(self._tls.encrypt(b""))
            if self._tls.is_established:
                return
            if not (data := await self._receive()):
                raise trio.BrokenResourceError from ssl.SSLEOFError("the connection ended")

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        if self._received or self._tls.has_ended:
            await trio.lowlevel.checkpoint()
        while not self._received and not self._tls.has_ended and (data := await self._receive()):
            self._received = self._decrypt(data)
        data = self._received[:max_bytes]
        self._received = self._received[len(data) :]
        return data

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Lets other tasks run only if it must wait, or after SEALED_BYTES_MAX."""
        await trio.lowlevel.checkpoint_if_cancelled()
        if not self._is_whole:
            raise trio.BrokenResourceError("an earlier send was cancelled, or is still running")
        self._is_whole, view = False, memoryview(data)
        for at in range(0, len(view), SEALED_BYTES_MAX):
            try:
                sealed = self._tls.encrypt(view[at : at + SEALED_BYTES_MAX])
            except ssl.SSLError as error:
                raise trio.BrokenResourceError from error
            await self._send(sealed)
            if len(sealed) > SEALED_BYTES_MAX:
                await trio.lowlevel.cancel_shielded_checkpoint()
        self._is_whole = True

    async def wait_send_all_might_not_block(self) -> None:
        await self.transport_stream.wait_send_all_might_not_block()

    async def aclose(self) -> None:
        if self._is_whole and self._tls.is_established:
            self._is_whole = False
            self._send_last(self._tls.closure_alert())
        await self.transport_stream.aclose()

    def _decrypt(self, data: bytes) -> bytes:
        try:
            return self._tls.decrypt(data)
        except ssl.SSLError as error:
            raise trio.BrokenResourceError from error

    def _descriptor(self) -> int:
        assert self._socket is not None
        if (descriptor := self._socket.fileno()) < 0:
            raise trio.ClosedResourceError("the stream was closed")
        return descriptor

    async def _receive(self) -> bytes:
        if self._socket is None:
            return bytes(await self.transport_stream.receive_some(RECEIVE_BYTES))
        while True:
            await trio.lowlevel.wait_readable(self._descriptor())
            try:
                return os.read(self._descriptor(), RECEIVE_BYTES)
            except BlockingIOError:
                continue
            except OSError as error:
                raise trio.BrokenResourceError from error

    async def _send(self, data: bytes) -> None:
        if self._socket is None:
            return await self.transport_stream.send_all(data)
        rest = memoryview(data)
        while rest:
            try:
                rest = rest[os.write(self._descriptor(), rest) :]
            except BlockingIOError:
                pass
            except OSError as error:
                raise trio.BrokenResourceError from error
            if rest:
                await trio.lowlevel.wait_writable(self._descriptor())

    def _send_last(self, alert: bytes) -> None:
        """Send an alert if that is possible without waiting."""
        if self._socket is not None:
            with suppress(OSError):  # the peer has left, or does not read
                os.write(self._socket.fileno(), alert)
