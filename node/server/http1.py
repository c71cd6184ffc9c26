"""Serves HTTP/1.1 on one connection: reads requests, calls their endpoints, and writes responses.

One task does everything for a connection, one request after the other. The application pulls the body from
the socket when it needs it, so a client cannot send more than the node processes, and no queue is needed.
"""

from collections.abc import AsyncIterable, Callable
from contextlib import aclosing, closing
from typing import Any, Final, Protocol

import msgspec
import trio

from node.http.part_files import SpansBody
from node.http.request import Response
from node.http.sendfile import FilePart
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.server.arriving_body import ArrivingBody
from node.server.asgi import App, Ends, scope_of
from node.server.direct_routes import CLIENT_LEFT
from node.server.early_answers import parts_of
from node.server.event_streams import ENDS_TURN
from node.server.http1_parser import END, WEBSOCKET, BodyPart, Malformed, RequestHead, RequestParser
from node.server.http1_response import ResponseWriter, encode_head, encode_text_head
from node.server.http2.frames import PREFACE
from node.server.outlets import HeldBody, Outlet
from node.server.response_rules import encode_headers
from node.server.serving import Serving
from node.server.websockets import SWITCHING

REQUESTS_MAX: Final = 100_000  # per connection. Then the client reconnects, which distributes load again

log = get_logger("http")


class Wire(Protocol):
    """The connection below. It knows sockets, TLS and deadlines."""

    async def receive_request(self) -> bytes:
        """Return the first bytes of a request; b"" if there are none in time."""

    async def receive_head(self, deadline: float) -> bytes:
        """Return more bytes of a request's head; b"" if there are none in time."""

    async def receive_body(self) -> bytes:
        """Return bytes that arrive during a request; b"" if the client has closed its side."""

    async def send(self, data: bytes, rest: bytes = b"") -> None:
        """Send both, without joining them. If that fails, the connection's task is cancelled."""

    async def send_file(self, head: bytes, part: FilePart) -> None:
        """Send a head and a file. Fails like `send`."""

    def end_turn(self) -> None:
        """Let other requests run: this response will take long."""

    def hold(self) -> Outlet:
        """Return the socket, which stays open when the connection's task ends."""


class OtherProtocol(msgspec.Struct, frozen=True):
    """The client speaks HTTP/2 or wants a WebSocket. `data` is everything that it has sent for that."""

    data: bytes
    is_http2: bool


def _has_length(response: Response) -> bool:
    """Return whether the headers say where the body ends. Otherwise it is sent in chunks."""
    return any(name.lower() == "content-length" for name, _ in response.headers)


class Http1:
    """The requests of one connection."""

    def __init__(self, wire: Wire, serving: Serving, ends: Ends, is_stopping: Callable[[], bool]) -> None:
        self._wire = wire
        self._app = serving.app
        self._ends = ends
        self._is_stopping = is_stopping
        self._direct = serving.direct
        self._header_s = serving.settings.header_s
        self._parser = RequestParser(serving.settings.header_bytes_max)
        self._requests = 0
        self.has_read = False  # the last request was a read that was answered without the framework

    async def serve(self) -> OtherProtocol | None:
        """Return when either side ends the connection, or the client changes the protocol."""
        keeps_open = True
        with closing(self._parser):
            while keeps_open:
                head = await self._receive_head()
                if not isinstance(head, RequestHead):
                    return head
                keeps_open = await self._respond(head)
                del head  # thousands of idle connections need not keep their last requests
                if self._parser.events:
                    await trio.lowlevel.checkpoint()  # pipelined requests take turns with other connections
        return None

    async def _respond(self, head: RequestHead) -> bool:
        """Return whether the connection can be used for another request."""
        self._requests += 1
        keeps_open = head.keep_alive and self._requests < REQUESTS_MAX
        matched = self._direct.find(head)
        self.has_read = matched is not None and head.method == b"GET" and not matched.endpoint.route.is_polled
        if matched is None:
            exchange = Exchange(self._wire, self._parser, head, keeps_open, self._is_stopping)
            return await exchange.run(self._app, self._ends)
        body = None
        if head.has_body:
            wire, expects_continue = self._wire, head.expects_continue
            body = ArrivingBody(self._parser, wire.receive_body, wire.send, expects_continue=expects_continue)
        else:
            end = self._parser.events.popleft()
            assert end is END, "the request has no body"
        response, status = None, CLIENT_LEFT
        try:
            response = await self._direct.respond(matched, head, self._ends, body, self._wire.end_turn)
            status = response.status
            if body is not None and not body.is_complete:
                keeps_open = await body.finish() and keeps_open
            return await self._send(response, head, keeps_open and not self._is_stopping())
        finally:
            self._direct.end(matched, status)
            if response is not None:
                response.close()

    async def _send(self, response: Response, request: RequestHead, keeps_open: bool) -> bool:
        """Send a response. Returns whether the connection can be used again."""
        body = response.body
        if not isinstance(body, (bytes, FilePart, HeldBody)) and not (
            isinstance(body, SpansBody) and _has_length(response)
        ):
            return await self._send_parts(response, body, request, keeps_open)
        if isinstance(body, HeldBody):  # the headers of a WebSocket say what becomes of the connection
            keeps_open = response.status == SWITCHING
        first = encode_text_head(response.status, response.headers, request.version, keeps_open=keeps_open)
        if isinstance(body, bytes):
            await self._wire.send(first, body)
        elif isinstance(body, FilePart):
            await self._wire.send_file(first, body)
        elif isinstance(body, HeldBody):
            await self._wire.send(first)
            body.take_over(self._wire.hold())
            return False
        else:
            async with aclosing(body.files()) as files:
                async for file in files:
                    await self._wire.send_file(first, file)
                    first = b""
                    # With a fast client, nothing else here waits, and other requests must run, too.
                    await trio.lowlevel.checkpoint()
        return keeps_open

    async def _send_parts(
        self, response: Response, body: AsyncIterable[bytes], request: RequestHead, keeps_open: bool
    ) -> bool:
        writer = ResponseWriter(request)
        headers = encode_headers(response.headers)
        before = writer.begin(response.status, headers, whole_length=None, keeps_open=keeps_open)
        async for part in body:
            await self._wire.send(before + writer.body(part, is_last=False))
            before = b""
        await self._wire.send(before + writer.body(b"", is_last=True))
        return writer.keeps_open

    async def _receive_head(self) -> RequestHead | OtherProtocol | None:
        """Return the next request; None if there is none."""
        events = self._parser.events
        beginning = unparsed = b""
        is_cut = self._parser.is_begun  # its first bytes arrived with the request before
        deadline = 0.0  # set when a part of the head has arrived
        while not events:
            if is_cut or beginning:
                deadline = deadline or trio.current_time() + self._header_s
                data = await self._wire.receive_head(deadline)
            else:
                data = await self._wire.receive_request()
            if not data:
                return None
            beginning += data
            unparsed += data
            if self._requests == 0:
                if unparsed.startswith(PREFACE):
                    return OtherProtocol(unparsed, is_http2=True)
                if PREFACE.startswith(unparsed):
                    continue  # the rest will show whether it is HTTP/2 or, for example, a POST
            self._parser.feed(unparsed)
            unparsed = b""
        event = events.popleft()
        if isinstance(event, Malformed):
            await reject(self._wire, event)
            return None
        assert isinstance(event, RequestHead), "an exchange takes all events of its request"
        if event.upgrade == WEBSOCKET and beginning and not is_cut and self._direct.find(event) is None:
            return OtherProtocol(beginning, is_http2=False)  # Hypercorn parses the head again
        return event


class Exchange:
    """One request and its response, between the connection and the application."""

    def __init__(
        self,
        wire: Wire,
        parser: RequestParser,
        head: RequestHead,
        keeps_open: bool,
        is_stopping: Callable[[], bool],
    ) -> None:
        self._wire = wire
        self._parser = parser
        self._events = parser.events
        self._head = head
        self._keeps_open = keeps_open
        self._is_stopping = is_stopping
        self._must_continue = head.expects_continue
        self._is_received = False  # the application was given the end of the request
        self._malformed: Malformed | None = None  # an invalid body
        self._start: Any = None  # the application's status and headers, until they are sent
        self._writer: ResponseWriter | None = None  # once the response has begun
        self._is_sent = False  # the response is complete

    async def run(self, app: App, ends: Ends) -> bool:
        """Call the application. Return whether the connection can be used for another request."""
        try:
            await app(scope_of(self._head, ends, self._wire.end_turn), self.receive, self.send)
        except Exception as error:
            log.error("request_failed", exc_info=error)
            if self._writer is None:
                await reject(self._wire, Malformed("internal", "", self._head.method == b"HEAD"))
            return False
        if self._malformed is not None and self._writer is None:
            await reject(self._wire, self._malformed)
        if not self._is_sent or self._writer is None:
            return False
        self._take()
        return self._writer.keeps_open and self._is_received

    # --- the request -----------------------------------------------------------------------------------
    async def receive(self) -> dict[str, Any]:
        """ASGI's `receive`: return the next part of the body; after the last one, wait until cancelled.

        A client that closes its side after the request may still read the response, as `nc` does. If it has
        disconnected, sending fails.
        """
        if self._is_received:
            await trio.sleep_forever()
        if self._must_continue and not self._events and self._writer is None:
            await self._wire.send(b"HTTP/1.1 100 Continue\r\n\r\n")
        self._must_continue = False
        while not self._events:
            data = await self._wire.receive_body()
            if not data:
                return {"type": "http.disconnect"}
            self._parser.feed(data)
        return self._take()

    def _take(self) -> dict[str, Any]:
        """Take all of the body that has arrived. Small chunks would cost the application a call each."""
        parts = []
        while self._events and not self._is_received:
            event = self._events.popleft()
            if isinstance(event, Malformed):
                self._malformed = event
                return {"type": "http.disconnect"}
            if isinstance(event, BodyPart):
                parts.append(event.data)
            self._is_received = event is END
        return {"type": "http.request", "body": b"".join(parts), "more_body": not self._is_received}

    # --- the response ----------------------------------------------------------------------------------
    async def send(self, message: dict[str, Any]) -> None:
        """ASGI's `send`. The head is sent with the first part of the body."""
        if message["type"] == "http.response.start":
            self._start = message
            if message.get(ENDS_TURN):
                self._wire.end_turn()
            return
        body, is_last = message.get("body", b""), not message.get("more_body", False)
        data = b""
        if self._writer is None:
            self._writer = ResponseWriter(self._head)
            data = self._writer.begin(
                self._start["status"],
                self._start["headers"],
                whole_length=len(body) if is_last else None,
                keeps_open=self._keeps_open and self._has_arrived() and not self._is_stopping(),
            )
        data += self._writer.body(body, is_last=is_last)
        if data:
            await self._wire.send(data)
        self._is_sent = is_last

    def _has_arrived(self) -> bool:
        """Return whether the client has sent all of the request. If it has not, it may never do so, and the
        connection must end after the response."""
        return self._is_received or END in self._events


async def reject(wire: Wire, event: Malformed) -> None:
    """Answer a request that cannot be read."""
    status, headers, body = parts_of(Problem(event.code, event.detail))
    await wire.send(encode_head(status, headers, keeps_open=False) + (b"" if event.is_head else body))
