"""One connection of a client in a reader process.

The reader looks at a request in the socket's buffer, and takes it out only when its response is complete and
can be sent. Until then the main process could continue with the same socket, because a reader cannot answer
every request and can be killed at any time.
"""

import socket
import time
from collections.abc import Callable
from contextlib import closing
from typing import Final

import trio

from node.http.request import Response
from node.http.sendfile import FilePart
from node.runtime.node import ForMainProcess
from node.runtime.settings import Http
from node.server.client_socket import RECEIVE_BYTES, ClientSocket, has_left
from node.server.connections import REJECTED_PAUSE_S, ends_of
from node.server.direct_routes import DirectRoutes
from node.server.early_answers import http1_answer, is_lone_read, is_whole, origin_of
from node.server.guarded_stream import GuardedStream
from node.server.http1_parser import END, RequestHead, RequestParser
from node.server.http1_response import encode_text_head
from node.server.overload import WAIT_MAX_S, is_probe, overloaded

LEFT_AFTER_S: Final = 0.05  # a client that waited longer than this may have left


class LoopTimes(trio.abc.Instrument):
    """Knows how long the requests that the event loop found together have waited for their turn."""

    def __init__(self) -> None:
        self._found_at = time.monotonic()

    def after_io_wait(self, timeout: float) -> None:
        self._found_at = time.monotonic()

    def waited_s(self) -> float:
        return time.monotonic() - self._found_at


class ReaderConnection:
    """Answers the requests of one connection."""

    def __init__(
        self,
        sock: socket.socket,
        reads: DirectRoutes,
        settings: Http,
        times: LoopTimes,
        set_answering: Callable[[bool], None],
    ) -> None:
        """`set_answering` tells the main process whether a request was taken and not fully answered."""
        self._times = times
        self._socket = sock
        self._reads = reads
        self._settings = settings
        self._set_answering = set_answering
        self._stream = GuardedStream(ClientSocket(sock), settings.send_stall_s)
        self._parser = RequestParser(settings.header_bytes_max)
        self._is_idle = False
        self._must_leave = False
        self._ends = ends_of(sock, "http")

    @property
    def reason(self) -> str:
        """Why the server ended the connection, if the client did not want it."""
        return self._stream.reason

    def leave(self) -> None:
        """Let `run` return as soon as no request is running."""
        self._must_leave = True
        if self._is_idle:
            self._stream.stop_reading()

    async def run(self) -> bool:
        """Answer requests. Returns True if the main process must continue with the connection, and False if
        it has ended."""
        with closing(self._parser), self._stream.scope:
            while True:
                request = await self._next_request()
                if request is None:
                    return self._must_leave
                data, head = request
                if (waited_s := self._times.waited_s()) > LEFT_AFTER_S:
                    if has_left(self._socket.fileno()):
                        return False
                    if waited_s > WAIT_MAX_S and head is not None and not is_probe(head.target):
                        if await self._reject(data, head):
                            return False
                        await trio.sleep(REJECTED_PAUSE_S)
                        continue
                matched = self._reads.find(head) if head is not None else None
                if head is None or matched is None:
                    return True
                try:
                    response = await self._reads.respond(matched, head, self._ends)
                except ForMainProcess:
                    return True
                status = 499  # the client left before the response
                keeps_open = head.keep_alive and not self._must_leave
                try:
                    self._set_answering(True)
                    self._socket.recv(len(data))
                    await self._send(response, head.version, keeps_open)
                    self._set_answering(False)
                    status = response.status
                finally:
                    self._reads.end(matched, status)
                    response.close()
                if not keeps_open:
                    await self._stream.linger()
                    return False
        return False  # the client has left, or does not receive its response

    async def _next_request(self) -> tuple[bytes, RequestHead | None] | None:
        """Return the bytes of the next request, and its head if it may be a read; None if there is no
        request."""
        await trio.lowlevel.checkpoint()  # a client that sends at once must not keep others waiting
        if self._must_leave:
            return None
        data = self._peek()  # under load the request has usually arrived, and then needs no deadline
        if data is None:
            self._is_idle = True
            data = await self._stream.receive_with(
                self._peek_later, trio.current_time() + self._settings.idle_s
            )
            self._is_idle = False
        if not data:
            return None
        if not is_lone_read(data):
            return data, None
        self._parser.feed(data)
        head, *rest = self._parser.events
        self._parser.events.clear()
        return data, head if isinstance(head, RequestHead) and rest == [END] else None

    def _peek(self) -> bytes | None:
        """Return the bytes in the socket's buffer, and leave them there. None: there are none yet."""
        try:
            return self._socket.recv(RECEIVE_BYTES, socket.MSG_PEEK)
        except BlockingIOError:
            return None
        except OSError:
            return b""

    async def _peek_later(self) -> bytes:
        while True:
            await trio.lowlevel.wait_readable(self._socket)
            if (data := self._peek()) is not None:
                return data

    async def _reject(self, data: bytes, head: RequestHead) -> bool:
        """Tell a client that this node has more requests than it can answer. Returns whether that ends the
        connection."""
        self._set_answering(True)
        self._socket.recv(len(data))
        self._reads.count_rejection()
        origins, closes = self._settings.cors_origins, not (is_whole(data) and head.keep_alive)
        await self._stream.send(http1_answer(overloaded(), origin_of(data), origins, closes=closes))
        self._set_answering(False)
        return closes

    async def _send(self, response: Response, version: str, keeps_open: bool) -> None:
        head = encode_text_head(response.status, response.headers, version, keeps_open=keeps_open)
        if isinstance(response.body, FilePart):
            await self._stream.send_file(head, response.body)
        else:
            assert isinstance(response.body, bytes), "no read sends a body of unknown length"
            await self._stream.send(head, response.body)
