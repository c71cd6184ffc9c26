"""HTTP/2, based on Hypercorn's class: fast uploads in bounded memory, and errors that only affect one
request.

Flow control bounds the memory. A client may send STREAM_WINDOW_BYTES of a body before the application reads
them, and CONNECTION_WINDOW_BYTES of all bodies of a connection. The windows are only enlarged by what the
application has read, so reading from the connection never waits for one slow request.
"""

from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from math import inf
from typing import Any

import h2.events
import h2.exceptions
import trio
from h2.settings import SettingCodes, Settings
from h2.utilities import HeaderValidationFlags, validate_headers
from hypercorn.events import Closed, Event
from hypercorn.protocol.events import Body, EndBody
from hypercorn.protocol.h2 import H2Protocol
from hypercorn.protocol.http_stream import HTTPStream

from node.runtime.problems import Problem
from node.server.app_tasks import BodyFlow
from node.server.early_answers import parts_of
from node.server.overload import Load, overloaded

STREAM_WINDOW_BYTES = 2 * 1024 * 1024  # per round trip of one upload: 160 Mbit/s at 100 ms
CONNECTION_WINDOW_BYTES = 4 * 1024 * 1024  # so that an upload that nobody reads leaves room for others
FIRST_WINDOW_BYTES = 65_535  # a connection's initial window (RFC 9113 §6.9.2)
RESETS_MAX = 200  # of streams per connection; resets are cheap only for clients (CVE-2023-44487)
ERROR_CHARACTERS_MAX = 200  # of h2's message, which may contain a whole header
HELD_FRAME_BYTES_MAX = 128 * 1024  # two reads of the socket; the largest valid frame has 16 KiB

_OF_REQUEST = HeaderValidationFlags(
    is_client=False, is_trailer=False, is_response_header=False, is_push_promise=False
)


def _find_error(headers: Iterable[tuple[bytes, bytes]]) -> str:
    """Describe what makes a request malformed (RFC 9113 §8.1.1); empty if it is valid."""
    for name, value in headers:
        if name in (b":method", b":path") and not all(0x21 <= byte <= 0x7E for byte in value):
            return f"{name.decode()} has characters that must be percent-encoded"
    try:
        deque(validate_headers(headers, _OF_REQUEST), maxlen=0)
    except h2.exceptions.ProtocolError as error:
        return str(error)[:ERROR_CHARACTERS_MAX]
    return ""


class Window(BodyFlow):
    """Enlarges the window of an upload as the application reads it."""

    queued_max = inf  # the windows bound the bytes

    def __init__(self, protocol: "Http2", stream_id: int, waits_for_continue: bool) -> None:
        self._protocol = protocol
        self._stream_id = stream_id
        self._waits_for_continue = waits_for_continue

    def taken(self, count: int) -> None:
        self._protocol.acknowledge(count, self._stream_id)

    async def wanted(self) -> None:
        if self._waits_for_continue:
            self._waits_for_continue = False
            self._protocol.send_continue(self._stream_id)
        await self._protocol._flush()

    async def ended(self) -> None:
        await self._protocol._flush()


class Http2(H2Protocol):
    """HTTP/2 that accepts uploads and resets after the response was sent."""

    _resets = 0

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self._response_ended = trio.lowlevel.ParkingLot()
        ours = {SettingCodes(code): value for code, value in self.connection.local_settings.items()}
        ours[SettingCodes.INITIAL_WINDOW_SIZE] = STREAM_WINDOW_BYTES
        self.connection.local_settings = Settings(client=False, initial_values=ours)
        # h2 would close the connection because of one malformed request. `_create_stream` checks them.
        self.connection.config.validate_inbound_headers = False

    async def initiate(self, *args: Any) -> None:
        await super().initiate(*args)
        self.connection.increment_flow_control_window(CONNECTION_WINDOW_BYTES - FIRST_WINDOW_BYTES)
        await self._flush()

    async def handle(self, event: Event) -> None:
        await super().handle(event)
        if self.closed:
            self._response_ended.unpark_all()
        # h2 checks the length of a frame only once it is complete, and a frame may announce 16 MiB.
        if len(self.connection.incoming_buffer._data) > HELD_FRAME_BYTES_MAX:
            await self.send(Closed())

    async def stream_send(self, event: Any) -> None:
        await super().stream_send(event)
        # Hypercorn returns before the last frame is sent, which a server that stops would then never send.
        while isinstance(event, EndBody) and event.stream_id in self.stream_buffers and not self.closed:
            await self._response_ended.park()

    async def _send_data(self, stream_id: int) -> None:
        await super()._send_data(stream_id)
        if stream_id not in self.stream_buffers:
            self._response_ended.unpark_all()

    def has_answered_all(self) -> bool:
        """Return whether there have been requests, and all their responses are sent."""
        return (
            bool(self.connection.highest_inbound_stream_id) and not self.streams and not self.stream_buffers
        )

    async def go_away(self) -> None:
        """Tell the client to send all further requests on a new connection, also those that are on their way
        (RFC 9113 §6.8)."""
        self.connection.close_connection()
        await self._flush()

    def acknowledge(self, count: int, stream_id: int) -> None:
        """Enlarge the windows by `count` bytes. Sent with the next flush."""
        if count and not self.closed:
            with suppress(h2.exceptions.ProtocolError):  # the connection is closing
                self.connection.acknowledge_received_data(count, stream_id)

    def send_continue(self, stream_id: int) -> None:
        """Tell a client that waits for it to send its body. Sent with the next flush."""
        with suppress(h2.exceptions.ProtocolError):  # the client has left, or already sends its body
            self.connection.send_headers(stream_id, [(b":status", b"100")])

    async def _handle_events(self, events: list[h2.events.Event]) -> None:
        for event in events:
            if isinstance(event, h2.events.DataReceived):
                await self._take(event)
            elif isinstance(event, h2.events.StreamReset):
                self._resets += 1
                await super()._handle_events([event])
                if self._resets > RESETS_MAX:
                    await self.send(Closed())
                    return
            else:
                await super()._handle_events([event])
        await self._flush()

    async def _take(self, event: h2.events.DataReceived) -> None:
        """Pass a part of a body to its request, or drop it if the response was already sent."""
        stream = self.streams.get(event.stream_id)
        held = 0
        if stream is not None:
            # Data is acknowledged when the application reads it; padding and WebSocket data at once.
            held = len(event.data) if isinstance(stream, HTTPStream) else 0
            await stream.handle(Body(stream_id=event.stream_id, data=event.data))
        self.acknowledge(event.flow_controlled_length - held, event.stream_id)

    async def _create_stream(self, request: h2.events.RequestReceived) -> None:
        """Reject requests that are too many or malformed."""
        load: Load = self.task_group.load  # type: ignore[attr-defined]
        headers = dict(request.headers)
        if load.rejects(headers.get(b":path", b"")):
            observe = getattr(getattr(self.app, "app", None), "observe", None)
            if observe is not None:
                observe("none", headers.get(b":method", b"").decode("latin-1"), 503, 0.0)
            await self._reject(request.stream_id, overloaded())
            return
        if error := _find_error(request.headers):
            await self._reject(request.stream_id, Problem("malformed_request", error))
            return
        if (b":method", b"CONNECT") not in request.headers:
            waits = (b"expect", b"100-continue") in request.headers
            self.task_group.flow = Window(self, request.stream_id, waits)  # type: ignore[attr-defined]
        await super()._create_stream(request)

    async def _reject(self, stream_id: int, problem: Problem) -> None:
        """Respond to a request without running the application."""
        status, headers, body = parts_of(problem)
        head = [(b":status", b"%d" % status), *headers, *self.config.response_headers("h2")]
        if self.connection.local_flow_control_window(stream_id) < len(body):
            head, body = [line for line in head if line[0] != b"content-length"], b""
        self.connection.send_headers(stream_id, head, end_stream=not body)
        if body:
            self.connection.send_data(stream_id, body, end_stream=True)
        await self._flush()
