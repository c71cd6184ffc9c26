"""WebSockets (RFC 6455) that send events, and receive short texts.

A route that answers 101 returns a `SocketBody`. Only the way to the client stays, as for other event streams
(`event_streams.py`), also over HTTP/2 (RFC 8441). Hypercorn speaks the protocol for unusual paths.
"""

from base64 import b64encode
from collections.abc import Callable
from hashlib import sha1
from typing import Any, Final

import trio
from wsproto import events
from wsproto.connection import Connection, ConnectionState, ConnectionType

from node.http.request import Request, Response
from node.runtime.problems import Problem
from node.server import response_rules
from node.server.event_streams import ENDS_TURN, SLOW, WAITING_BYTES_MAX, EventStream, HeldStream
from node.server.outlets import HeldBody, Outlet

SWITCHING: Final = 101
MESSAGE_BYTES_MAX: Final = 4096  # from a client; a longer message ends the connection
PING_S: Final = 20.0  # proxies end connections on which nothing happens for 30 to 60 s
ACCEPT_SUFFIX: Final = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"  # RFC 6455 §1.3
PROTOCOL: Final = "sec-websocket-protocol"
GOING_AWAY: Final = 1001
TOO_LARGE: Final = 1009
MAY_CLOSE: Final = (ConnectionState.OPEN, ConnectionState.REMOTE_CLOSING)

OnText = Callable[[str], None]
Begin = Callable[[EventStream], OnText]  # each `write` to the stream is a message; b"" is a heartbeat


class SocketBody(HeldBody):
    """The body of a response with the status 101."""

    def __init__(self, begin: Begin) -> None:
        self.begin = begin

    def hold(self, outlet: Outlet) -> None:
        stream = HeldSocket(outlet)
        stream.on_text = self.begin(stream)


def accept(request: Request, body: SocketBody) -> Response:
    """Return the response that opens a WebSocket, with the first protocol that the client offers."""
    response = Response(SWITCHING, body, [])
    if protocol := offered_protocol(request):
        response.add(PROTOCOL, protocol)
    return response


def offered_protocol(request: Request) -> str:
    return (request.header(PROTOCOL) or "").partition(",")[0].strip()


def handshake_headers(request_headers: dict[bytes, bytes]) -> list[tuple[str, str]]:
    """Return the headers that complete a handshake. Raises Problem malformed_request."""
    key = request_headers.get(b"sec-websocket-key")
    if not key or request_headers.get(b"sec-websocket-version") != b"13":
        raise Problem("malformed_request", "a WebSocket needs Sec-WebSocket-Key and the version 13")
    digest = b64encode(sha1(key + ACCEPT_SUFFIX, usedforsecurity=False).digest()).decode()
    return [("Upgrade", "websocket"), ("Connection", "Upgrade"), ("Sec-WebSocket-Accept", digest)]


class HeldSocket(HeldStream):
    """A WebSocket without a task."""

    __slots__ = ("_frames", "_text", "on_text")

    def __init__(self, outlet: Outlet) -> None:
        super().__init__(0, 0, outlet)
        self._frames = Connection(ConnectionType.SERVER)
        self._text = ""  # the beginning of a message
        self.on_text: OnText = lambda _: None

    def write(self, data: bytes) -> None:
        self._send(events.TextMessage(data.decode()) if data else events.Ping())

    def receive(self, data: bytes) -> None:
        self._frames.receive_data(data)
        for event in self._frames.events():
            if not self.is_open:
                return
            if isinstance(event, events.CloseConnection):  # also for invalid frames
                self._close(event.response())
            elif isinstance(event, events.Ping):
                self._send(event.response())
            elif isinstance(event, events.TextMessage):
                self._receive_text(event)

    def _receive_text(self, part: events.TextMessage) -> None:
        self._text += part.data
        if len(self._text) > MESSAGE_BYTES_MAX:
            self._close(events.CloseConnection(TOO_LARGE))
        elif part.message_finished:
            text, self._text = self._text, ""
            self.on_text(text)

    def end(self, reason: str = "") -> None:
        self._close(events.CloseConnection(GOING_AWAY), reason)

    def _send(self, event: events.Event) -> None:
        if self.is_open:
            super().write(self._frames.send(event))

    def _close(self, frame: events.CloseConnection, reason: str = "") -> None:
        if self.is_open and not self.is_waiting and self._frames.state in MAY_CLOSE:
            self._outlet.write(self._frames.send(frame))
        self.on_text = lambda _: None  # the receiver refers to this socket, which is a cycle
        super().end(reason)


class QueuedSocket(EventStream):
    """Keeps messages until its task sends them. Hypercorn sends the heartbeats."""

    __slots__ = ("_arrived", "_messages")

    def __init__(self) -> None:
        super().__init__(0, 0)
        self._messages: list[bytes] = []
        self._arrived = trio.Event()

    def write(self, data: bytes) -> None:
        if self._messages and sum(map(len, self._messages)) + len(data) > WAITING_BYTES_MAX:
            self.end(SLOW)
        elif data and self.is_open:
            self._messages.append(data)
            self._arrived.set()

    def end(self, reason: str = "") -> None:
        super().end(reason)
        self._arrived.set()

    async def send_all(self, send: Any) -> None:
        while self.is_open:
            await self._arrived.wait()
            messages, self._messages, self._arrived = self._messages, [], trio.Event()
            for message in messages:
                await send({"type": "websocket.send", "text": message.decode()})


async def answer(request: Request, response: Response, receive: Any, send: Any) -> None:
    """Send the response to a WebSocket's handshake through ASGI, and serve the socket until it ends."""
    body = response.body
    if not isinstance(body, SocketBody):
        response = response_rules.finish(request, response)
        headers = response_rules.encode_headers(response.headers)
        await send({"type": "websocket.http.response.start", "status": response.status, "headers": headers})
        await send({"type": "websocket.http.response.body", "body": response.body})
        return
    await send(
        {"type": "websocket.accept", "subprotocol": offered_protocol(request) or None, ENDS_TURN: True}
    )
    stream = QueuedSocket()
    on_text = body.begin(stream)

    async def read(scope: trio.CancelScope) -> None:
        while not (message := await receive())["type"].endswith(".disconnect"):
            if text := message.get("text"):
                on_text(text)
        scope.cancel()

    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(read, nursery.cancel_scope)
            await stream.send_all(send)
            await send({"type": "websocket.close", "code": GOING_AWAY})
            nursery.cancel_scope.cancel()
    finally:
        stream.end()
