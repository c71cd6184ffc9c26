"""Requests that a reader receives and the main process answers.

A connection with TLS cannot move to another process, because its keys cannot. So the reader keeps it, and
passes each request that it cannot answer on as HTTP/1.1, over a pair of Unix sockets for this one request.
The main process serves its socket like a client's, with the client's address. The sockets' buffers bound the
memory in both directions, and closing one ends the request on the other side.
"""

import errno
import os
import select
import socket
from collections.abc import AsyncIterable
from contextlib import suppress
from typing import Final

import httptools
import trio

from node.http.request import Response
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.server.client_socket import RECEIVE_BYTES, ClientSocket
from node.server.http1_parser import RequestHead
from node.server.http1_response import BODILESS, LAST_CHUNK
from node.server.outlets import HeldBody, Outlet
from node.server.response_rules import CONNECTION_HEADERS
from node.server.socket_watch import SocketWatch
from node.server.websockets import SWITCHING

CONTINUE: Final = 100
OF_ONE_HOP: Final = frozenset(name.encode() for name in CONNECTION_HEADERS)
NOT_PASSED_BACK: Final = CONNECTION_HEADERS | {"date"}
EVENT_BYTES: Final = 16 * 1024  # read at once

log = get_logger("readers")


class NoResponse(Exception):
    """The main process has closed its socket before the head of a response."""


class Relay:
    """One request. It is also the body of its response, if that does not arrive with the head."""

    def __init__(self, sock: socket.socket, head: RequestHead) -> None:
        """Sends the head at once, so that it is there when the main process gets its socket."""
        self._socket: ClientSocket | None = ClientSocket(sock)
        self._descriptor = sock.fileno()
        self._head = head
        self._is_chunked = head.has_body and b"content-length" not in dict(head.headers)
        self._unsent = self._socket.write(self._request_head())
        self._wanted = trio.Event()
        self._parser = httptools.HttpResponseParser(self)
        self._parts: list[bytes] = []
        self._is_complete = False
        self._too_slow: Problem | None = None

    def _request_head(self) -> bytes:
        head = self._head
        lines = [b"%b: %b" % line for line in head.headers if line[0] not in OF_ONE_HOP]
        if b"host" not in dict(head.headers):  # in HTTP/1.0
            lines.append(b"host: ")
        if self._is_chunked:
            lines.append(b"transfer-encoding: chunked")
        lines += (
            (b"connection: upgrade", b"upgrade: " + head.upgrade) if head.upgrade else (b"connection: close",)
        )
        return b"\r\n".join((b"%b %b HTTP/1.1" % (head.method, head.target), *lines, b"\r\n"))

    async def response(self, body: AsyncIterable[bytes] | None, events: RelayedEvents) -> Response:
        """Send the rest of the request, and return the response. Raises NoResponse, Problem too_slow."""
        if body is None and not self._unsent:
            received = await self._receive_head()
        else:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._send_rest, body)
                received = await self._receive_head()
                nursery.cancel_scope.cancel()
        head, end, rest = received.partition(b"\r\n\r\n")
        if self._too_slow is not None and (not end or head.startswith(b"HTTP/1.1 400 ")):
            raise self._too_slow  # the main process saw only that the body was cut off
        if not end:
            raise NoResponse
        first, *lines = head.decode("latin-1").split("\r\n")
        status, fields = int(first[9:12]), [line.partition(": ")[::2] for line in lines]
        dropped = {"date"} if status == SWITCHING else NOT_PASSED_BACK
        headers = [field for field in fields if field[0] not in dropped]
        if self._head.method == b"HEAD" or status in BODILESS:
            return Response(status, b"", headers)
        if {"content-length", "transfer-encoding"}.isdisjoint(dict(fields)):
            return Response(status, _OpenResponse(self, rest, events), headers)
        self._parser.feed_data(received)
        is_whole = self._is_complete and "content-length" in dict(fields)
        return Response(status, b"".join(self._parts) if is_whole else self, headers)

    async def _send_rest(self, body: AsyncIterable[bytes] | None) -> None:
        assert self._socket is not None
        try:
            await self._send(self._unsent)
            if body is None:
                return
            if self._head.expects_continue:
                await self._wanted.wait()  # the first read of the body asks the client for it
            async for part in body:
                await self._send(b"%x\r\n%b\r\n" % (len(part), part) if self._is_chunked and part else part)
            await self._send(LAST_CHUNK if self._is_chunked else b"")
        except (Problem, OSError) as error:  # the client has left, or the main process wants no more
            if isinstance(error, Problem) and error.code == "too_slow":
                self._too_slow = error
            self._socket.send_eof()

    async def _send(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            with suppress(BlockingIOError):
                rest = rest[os.write(self._descriptor, rest) :]
            if rest:
                await trio.lowlevel.wait_writable(self._descriptor)

    async def _receive_head(self) -> bytes:
        """Return all that has arrived with the head of the final response."""
        received = b""
        while data := await self._receive():
            received += data
            if received.startswith(b"HTTP/1.1 %d " % CONTINUE) and b"\r\n\r\n" in received:
                received = received.partition(b"\r\n\r\n")[2]
                self._wanted.set()
            if b"\r\n\r\n" in received:
                break
        return received

    async def _receive(self) -> bytes:
        assert self._socket is not None
        while True:
            await trio.lowlevel.wait_readable(self._descriptor)
            if (data := self._socket.read(RECEIVE_BYTES)) is not None:
                return data

    def __aiter__(self) -> Relay:
        return self

    async def __anext__(self) -> bytes:
        while not self._parts:
            if self._is_complete:
                raise StopAsyncIteration
            if not (data := await self._receive()):
                raise OSError(errno.EPIPE, "the main process has cut the response off")
            self._parser.feed_data(data)
        parts, self._parts = self._parts, []
        return b"".join(parts)

    def on_body(self, data: bytes) -> None:
        self._parts.append(data)

    def on_message_complete(self) -> None:
        self._is_complete = True

    def detach(self) -> ClientSocket:
        """Hand the socket over."""
        sock, self._socket = self._socket, None
        del self._parser  # it refers to this object
        assert sock is not None
        return sock

    def close(self) -> None:
        if self._socket is not None:
            self.detach().close()


class RelayedEvents:
    """The event streams and WebSockets that a reader passes through."""

    def __init__(self, watch: SocketWatch) -> None:
        self.watch = watch
        self.open: set[_Passage] = set()
        self.has_ended = False

    def end_all(self) -> None:
        """End them in order, also later ones. Their clients continue by themselves."""
        self.has_ended = True
        for passage in list(self.open):
            passage.end()


class _OpenResponse(HeldBody):
    def __init__(self, relay: Relay, first: bytes, events: RelayedEvents) -> None:
        self.close = relay.close
        self._relay, self._first, self._events = relay, first, events

    def hold(self, outlet: Outlet) -> None:
        passage = outlet.holder = _Passage(self._relay.detach(), outlet, self._events)
        passage.forward(self._first)
        if self._events.has_ended:
            passage.end()


class _Passage:
    """Copies bytes between the main process and the client, without a task."""

    __slots__ = ("_events", "_outlet", "_socket")

    def __init__(self, sock: ClientSocket, outlet: Outlet, events: RelayedEvents) -> None:
        self._socket, self._outlet, self._events = sock, outlet, events
        events.open.add(self)
        events.watch.add(sock.descriptor, self, select.EPOLLIN)

    def on_ready(self, _events: int) -> None:
        # While bytes wait, only the end of the socket is reported: the main process has given the client up.
        data = b"" if self._outlet.waiting_bytes else self._socket.read(EVENT_BYTES)
        if data == b"":
            self.end()
        elif data:
            self.forward(data)

    def forward(self, data: bytes) -> None:
        self._outlet.write(data)
        if self._outlet.waiting_bytes and self in self._events.open:
            self._events.watch.change(self._socket.descriptor, 0)

    def drained(self) -> None:
        self._events.watch.change(self._socket.descriptor, select.EPOLLIN)

    def receive(self, data: bytes) -> None:
        with suppress(OSError):
            if not self._socket.write(data):
                return
        self.end()

    def end(self, reason: str = "") -> None:
        if self in self._events.open:
            self._events.open.remove(self)
            self._events.watch.remove(self._socket.descriptor)
            self._socket.close()
            self._outlet.close()

    def abort(self, error: Exception | None = None) -> None:
        if error is not None:
            log.warning("an event stream failed and was closed", exc_info=error)
        self.end()
