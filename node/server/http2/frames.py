"""The server's side of an HTTP/2 connection (RFC 9113): frames, streams and flow control. Pure.

`receive` takes the client's bytes, and returns the streams that have news. Everything to send is added to
`output`. Priorities are ignored, and nothing is pushed.

Flow control bounds the memory. A client may send STREAM_WINDOW_BYTES of a body before anybody reads them, and
CONNECTION_WINDOW_BYTES of all bodies, so reading from the connection never waits for one slow request.

A trusted proxy carries the requests of many people, so nothing that one of them can cause counts against its
connection: resets, small pieces of a body, large headers or unread bodies.
"""

import struct
from enum import IntEnum
from typing import Final

from node.server.http1_parser import Malformed, RequestHead
from node.server.http2.header_blocks import NO_TABLE, BadBlock, Decoder, field_error
from node.server.http2.request_heads import are_valid_trailers, head_of, is_stream_error, malformed
from node.server.http2.stream_states import NEXT, RECEIVING, SENDING, Event, State

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
HEAD: Final = struct.Struct("!IBI")  # length and kind, flags, stream
SETTING: Final = struct.Struct("!HI")
DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = (
    range(10)
)
END_STREAM, ACK, END_HEADERS, PADDED, HAS_PRIORITY = 1, 1, 4, 8, 32
TABLE_SIZE, ENABLE_PUSH, STREAMS, INITIAL_WINDOW, FRAME_SIZE, HEADER_LIST_SIZE, ENABLE_CONNECT = (
    1,
    2,
    3,
    4,
    5,
    6,
    8,
)
LENGTHS: Final = {PRIORITY: 5, RST_STREAM: 4, PING: 8, WINDOW_UPDATE: 4}  # of the kinds that have a fixed one
NUMBER_MAX: Final = 2**31 - 1  # of a stream, and of a window
FRAME_BYTES: Final = 16_384  # the largest frame that every peer accepts, and that this server accepts
FIRST_WINDOW_BYTES: Final = 65_535
ANSWERED: Final = b"sent"  # and a stream: the PING that follows an answer in place of 100 Continue
PROBE: Final = b"reading?"  # the PING that precedes the first GOAWAY of an idle connection
LEAVING: Final = b"leaving."  # the PING that follows the first GOAWAY

STREAMS_MAX: Final = 100  # concurrent requests
STREAM_WINDOW_BYTES: Final = 2 * 1024 * 1024  # per round trip of one upload: 160 Mbit/s at 100 ms
CONNECTION_WINDOW_BYTES: Final = 4 * 1024 * 1024  # so that an upload that nobody reads leaves room for others
CREDIT_BYTES: Final = 256 * 1024  # a window is enlarged by at least this, unless it is nearly used up
PROXY_WINDOW_BYTES: Final = STREAMS_MAX * STREAM_WINDOW_BYTES + CREDIT_BYTES  # no stream waits for another
PROXY_STREAM_BYTES: Final = 256 * 1024  # so only the streams' windows bound the memory, and they begin small
WIDE_STREAMS_MAX: Final = 4  # of a proxy, which get STREAM_WINDOW_BYTES once their bodies are being read
PROXY_BLOCK_BYTES: Final = 1024 * 1024  # of headers: the most that common proxies accept from their clients
DROPPED_BYTES_MAX: Final = 16 * 1024 * 1024  # of a body after its response: some clients read only afterwards
# Resets are cheap only for clients (CVE-2023-44487), also those that they provoke (CVE-2025-8671).
RESETS_MAX: Final = 2 * STREAMS_MAX
RESETS_PER_S: Final = 50
# Frames that carry no request. Besides these, a client earns some with each request and with data.
OTHER_FRAMES_MAX: Final = 1000
OTHER_FRAMES_PER_S: Final = 100
EARNED_BY_REQUEST: Final = 8
BYTES_PER_EARNED: Final = 256
FIELDS_PER_FRAME: Final = 16  # count as much as one such frame
TINY_DATA_BYTES: Final = 32  # less than this counts as one


class Code(IntEnum):
    """The reasons for ending a stream or the connection (§7)."""

    NO_ERROR = 0
    PROTOCOL_ERROR = 1
    INTERNAL_ERROR = 2
    FLOW_CONTROL_ERROR = 3
    STREAM_CLOSED = 5
    FRAME_SIZE_ERROR = 6
    REFUSED_STREAM = 7
    CANCEL = 8
    COMPRESSION_ERROR = 9
    ENHANCE_YOUR_CALM = 11


class ClientFault(Exception):
    """The client has broken a rule, and the connection must end."""

    def __init__(self, code: Code, detail: str) -> None:
        super().__init__(detail)
        self.code = code


class Stream:
    """One request and its response. Only `Frames` changes its state."""

    __slots__ = (
        *("body", "credit", "dropped", "head", "length_left"),
        *("number", "receive_window", "send_window", "state"),
    )

    def __init__(
        self, number: int, state: State, head: RequestHead | Malformed, length: int | None, send_window: int
    ) -> None:
        self.number = number
        self.state = state
        self.head: RequestHead | Malformed | None = head  # until the shell has taken it
        self.body = bytearray()  # has arrived, and is not taken yet
        self.length_left = length  # of the body, if it was announced
        self.send_window = send_window
        self.receive_window = STREAM_WINDOW_BYTES
        self.credit = 0  # bytes that were taken, and not yet added to the window
        self.dropped = 0


class Frames:
    """The state of one connection."""

    __slots__ = (
        *("_block", "_block_of", "_credit", "_decoder", "_earned", "_first_window", "_greeting", "_news"),
        *("_header_bytes_max", "_newest", "_other_frames", "_own_resets", "_receive_window", "_refilled_at"),
        *("_resets", "_rest", "_table_update", "last_accepted", "output", "send_window", "streams"),
        *("_uploaded", "_wide", "has_announced", "is_leaving", "is_proxy", "is_reading", "unwanted"),
    )

    def __init__(self, header_bytes_max: int, now: float, *, is_proxy: bool = False) -> None:
        self.is_proxy = is_proxy
        self.streams: dict[int, Stream] = {}  # that are not closed
        self.unwanted: dict[Stream, int] = {}  # are answered and still receive; `dropped` at the last check
        self.send_window = self._first_window = FIRST_WINDOW_BYTES
        self.is_leaving = False  # then the end of the last open stream announces that of the connection
        self.has_announced = False
        self.is_reading = is_proxy  # the client is known to read while it is idle
        self.last_accepted = NUMBER_MAX  # later streams are ignored, after GOAWAY
        self.output: list[bytes | memoryview] = []
        self._header_bytes_max = header_bytes_max
        self._decoder = Decoder(PROXY_BLOCK_BYTES) if is_proxy else Decoder()
        self._greeting = 2  # the preface and the first SETTINGS are still to come
        self._rest = b""  # the beginning of a frame
        self._block: bytearray | None = None  # headers that will be continued
        self._block_of = 0, 0, False  # the first arguments of `_headers`
        self._table_update = b""  # for the next block of a response
        self._uploaded = 0
        self._wide: tuple[Stream, ...] = ()  # see WIDE_STREAMS_MAX
        self._newest = 0  # stream
        self._own_resets: tuple[int, ...] = ()  # the latest ones, for which frames may still be on their way
        self._news: dict[Stream, None] = {}
        self._receive_window, self._credit = PROXY_WINDOW_BYTES if is_proxy else CONNECTION_WINDOW_BYTES, 0
        self._resets: float = RESETS_MAX
        self._other_frames: float = OTHER_FRAMES_MAX
        self._earned, self._refilled_at = 0, now
        settings = {
            STREAMS: STREAMS_MAX,
            INITIAL_WINDOW: PROXY_STREAM_BYTES if is_proxy else STREAM_WINDOW_BYTES,
            HEADER_LIST_SIZE: header_bytes_max,
            ENABLE_CONNECT: 1,
        }
        self._send(SETTINGS, 0, 0, b"".join(SETTING.pack(*setting) for setting in settings.items()))
        self._send(WINDOW_UPDATE, 0, 0, (self._receive_window - FIRST_WINDOW_BYTES).to_bytes(4))

    @property
    def unfinished_head(self) -> int:
        """The stream whose headers have arrived in part, or 0."""
        if self._block is not None:
            return self._block_of[0]
        return int.from_bytes(self._rest[5:9]) if len(self._rest) >= 9 and self._rest[3] == HEADERS else 0

    @property
    def uploaded_bytes(self) -> int:
        """The bytes of all bodies so far, with those of a frame that is still arriving."""
        return self._uploaded + (len(self._rest) - 9 if len(self._rest) > 9 and self._rest[3] == DATA else 0)

    @property
    def is_window_full(self) -> bool:
        """Whether unread bodies keep the client from sending others."""
        return self._receive_window < FRAME_BYTES

    # --- from the client -------------------------------------------------------------------------------
    def receive(self, data: bytes, now: float) -> list[Stream]:
        """Return the streams that are new, have more of their body, or were reset. Raises ClientFault."""
        if now - self._refilled_at >= 1 / RESETS_PER_S:
            seconds, self._refilled_at = now - self._refilled_at, now
            self._resets = min(RESETS_MAX, self._resets + seconds * RESETS_PER_S)
            self._other_frames = min(OTHER_FRAMES_MAX, self._other_frames + seconds * OTHER_FRAMES_PER_S)
        data, at = self._rest + data, 0
        if self._greeting == 2:
            if not PREFACE.startswith(data[: len(PREFACE)]):
                raise ClientFault(Code.PROTOCOL_ERROR, "the connection does not begin with HTTP/2's preface")
            if len(data) >= len(PREFACE):
                self._greeting, at = 1, len(PREFACE)
        view, size = memoryview(data), len(data) if self._greeting < 2 else 0
        while at + 9 <= size:
            first, flags, number = HEAD.unpack_from(data, at)
            if first >> 8 > FRAME_BYTES:
                raise ClientFault(Code.FRAME_SIZE_ERROR, f"a frame has more than {FRAME_BYTES} bytes")
            if (end := at + 9 + (first >> 8)) > size:
                break
            self._frame(first & 0xFF, flags, number & NUMBER_MAX, view[at + 9 : end])
            at = end
        self._rest = data[at:]
        news = [*self._news]
        self._news.clear()
        return news

    def _frame(self, kind: int, flags: int, number: int, payload: memoryview) -> None:
        is_in_block = self._block is not None
        if is_in_block != (kind == CONTINUATION) or (self._greeting and (kind != SETTINGS or flags & ACK)):
            raise ClientFault(Code.PROTOCOL_ERROR, f"a frame of the kind {kind} is out of order")
        if kind == HEADERS:
            block = _unpadded(payload, flags, 5 if flags & HAS_PRIORITY else 0)
            is_circular = bool(flags & HAS_PRIORITY) and _dependency(_unpadded(payload, flags)) == number
            if flags & END_HEADERS:
                return self._headers(number, flags, is_circular, bytes(block))
            self._block, self._block_of = bytearray(block), (number, flags, is_circular)
            return None
        if kind == DATA:
            return self._data(flags, number, payload)
        if len(payload) != LENGTHS.get(kind, len(payload)) or (kind == GOAWAY and len(payload) < 8):
            raise ClientFault(Code.FRAME_SIZE_ERROR, f"a frame of the kind {kind} has the wrong length")
        if kind == PUSH_PROMISE or (
            number if kind in (SETTINGS, PING, GOAWAY) else kind == PRIORITY and not number
        ):
            raise ClientFault(Code.PROTOCOL_ERROR, f"a frame of the kind {kind} on the stream {number}")
        if not (self.is_proxy and kind == CONTINUATION and payload):
            self._count_other_frame()
        if kind == WINDOW_UPDATE:
            self._window_update(number, int.from_bytes(payload) & NUMBER_MAX)
        elif kind == RST_STREAM:
            self._count_reset()
            if (stream := self._stream(number)) is not None:
                self._transition(stream, Event.RESET)
                self._news[stream] = None
        elif kind == SETTINGS:
            self._settings(flags, payload)
        elif kind == PING and not flags & ACK:
            self._send(PING, ACK, 0, bytes(payload))
        elif kind == PING:
            self._ping_answered(bytes(payload))
        elif kind == PRIORITY and _dependency(payload) == number:
            self._reject(number, Code.PROTOCOL_ERROR)
        elif kind == CONTINUATION:
            self._continuation(flags, number, payload)
        return None

    def _ping_answered(self, payload: bytes) -> None:
        if payload == PROBE:
            self.is_reading = True
        elif payload == LEAVING and self.has_announced:
            self.go_away()
        elif payload.startswith(ANSWERED):
            stream = self.streams.get(int.from_bytes(payload[4:]))
            if stream is not None and stream.state is State.DECLINED:  # no body will come (§8.1)
                self.reset(stream, Code.NO_ERROR)

    def _stream(self, number: int) -> Stream | None:
        """Return a stream; None if it is closed."""
        if not number & 1 or number > self._newest:
            raise ClientFault(Code.PROTOCOL_ERROR, f"the stream {number} has not been opened")
        return self.streams.get(number)

    def _continuation(self, flags: int, number: int, payload: memoryview) -> None:
        assert self._block is not None
        self._block += payload
        if number != self._block_of[0]:
            raise ClientFault(Code.PROTOCOL_ERROR, "headers are continued on another stream")
        spare_bytes = PROXY_BLOCK_BYTES if self.is_proxy else FRAME_BYTES
        if len(self._block) > 2 * self._header_bytes_max + spare_bytes:  # smaller ones get 431
            raise ClientFault(Code.ENHANCE_YOUR_CALM, "the headers of a request are far too large")
        if flags & END_HEADERS:
            block, self._block = bytes(self._block), None
            self._headers(*self._block_of, block)

    def _headers(self, number: int, flags: int, is_circular: bool, block: bytes) -> None:
        """`is_circular`: the stream depends on itself (RFC 7540 §5.3.1)."""
        try:
            fields = self._decoder.decode(block)
        except BadBlock as error:
            raise ClientFault(Code.COMPRESSION_ERROR, f"invalid headers: {error}") from None
        if len(fields) > 2 * FIELDS_PER_FRAME and not self.is_proxy:
            self._count_other_frame(len(fields) // FIELDS_PER_FRAME)
        if number <= self._newest or not number & 1:
            is_valid = bool(flags & END_STREAM) and not is_circular and are_valid_trailers(fields)
            return self._trailers(number, is_valid)
        self._newest = number
        self._earned += EARNED_BY_REQUEST
        if number > self.last_accepted:
            return self._count_reset()
        if is_circular:
            return self._reject(number, Code.PROTOCOL_ERROR)
        if len(self.streams) >= STREAMS_MAX:
            return self._reject(number, Code.REFUSED_STREAM)
        head, length = head_of(fields, not flags & END_STREAM, self._header_bytes_max)
        if self._decoder.has_invalid_field and isinstance(head, RequestHead):
            head = next((malformed(text) for field in fields if (text := field_error(*field))), head)
        if isinstance(head, Malformed):
            head = Malformed(head.code, head.detail, (b":method", b"HEAD") in fields)
            is_expecting = (b"expect", b"100-continue") in fields
            if is_stream_error(head):  # the shell resets the stream, after it has said why
                self._count_reset()
        else:
            is_expecting = head.expects_continue
        state = State.RECEIVED if flags & END_STREAM else State.EXPECTING if is_expecting else State.OPEN
        stream = self.streams[number] = Stream(number, state, head, length, self._first_window)
        if self.is_proxy:
            stream.receive_window = PROXY_STREAM_BYTES
        self._news[stream] = None
        return None

    def _trailers(self, number: int, is_valid: bool) -> None:
        """End a body. Nothing uses trailers, so they are dropped (RFC 9110 §6.5.1)."""
        stream = self._stream(number)
        self._count_other_frame()
        if stream is None:
            if number not in self._own_resets and number <= self.last_accepted and not self.is_proxy:
                raise ClientFault(Code.PROTOCOL_ERROR, f"the stream {number} is closed")
        elif stream.state is State.RECEIVED:
            self._reject(number, Code.STREAM_CLOSED)
        elif not is_valid:
            self._reject(number, Code.PROTOCOL_ERROR)
        else:
            self._end_body(stream)

    def _data(self, flags: int, number: int, payload: memoryview) -> None:
        stream, data = self._stream(number), _unpadded(payload, flags)
        if len(data) < TINY_DATA_BYTES and not (self.is_proxy and data):
            self._count_other_frame()
        self._earned += len(data) // BYTES_PER_EARNED
        self._uploaded += len(payload)
        self._receive_window -= len(payload)
        if self._receive_window < 0:
            raise ClientFault(Code.FLOW_CONTROL_ERROR, "more data than the connection's window allows")
        if stream is None or stream.state is State.RECEIVED:
            self._acknowledge(None, len(payload))
            if number not in self._own_resets and number <= self.last_accepted:
                self._reject(number, Code.STREAM_CLOSED)
            return
        stream.body += data
        self.begin_body(stream)
        stream.receive_window -= len(payload)
        self._news[stream] = None
        if len(data) < len(payload):
            self._acknowledge(stream, len(payload) - len(data))
        if stream.length_left is not None:
            stream.length_left -= len(data)
        if stream.receive_window < 0 or (stream.length_left or 0) < 0:
            self._reject(
                number, Code.FLOW_CONTROL_ERROR if stream.receive_window < 0 else Code.PROTOCOL_ERROR
            )
        elif flags & END_STREAM:
            self._end_body(stream)
        elif stream.state is State.ANSWERED:
            stream.dropped += len(self.take(stream))
            if stream.dropped > DROPPED_BYTES_MAX:
                self.reset(stream, Code.NO_ERROR)

    def _end_body(self, stream: Stream) -> None:
        # After the response, clients may cut the body short.
        if stream.length_left and stream.state in SENDING:
            return self._reject(stream.number, Code.PROTOCOL_ERROR)
        self._news[stream] = None
        return self._transition(stream, Event.REQUEST_ENDS)

    def _window_update(self, number: int, increment: int) -> None:
        owner = self._stream(number) if number else self
        if owner is None:
            return
        owner.send_window += increment
        if not increment or owner.send_window > NUMBER_MAX:
            code = Code.FLOW_CONTROL_ERROR if increment else Code.PROTOCOL_ERROR
            if not number:
                raise ClientFault(code, "an invalid window")
            self._reject(number, code)

    def _settings(self, flags: int, payload: memoryview) -> None:
        if len(payload) % SETTING.size or (flags & ACK and payload):
            raise ClientFault(Code.FRAME_SIZE_ERROR, "settings have the wrong length")
        if flags & ACK:
            return
        self._greeting = 0
        self._count_other_frame(len(payload) // 64)
        window = self._first_window
        for name, value in SETTING.iter_unpack(payload):
            if (name == ENABLE_PUSH and value > 1) or (
                name == FRAME_SIZE and not FRAME_BYTES <= value < 2**24
            ):
                raise ClientFault(Code.PROTOCOL_ERROR, f"the setting {name} has an invalid value")
            if name == INITIAL_WINDOW and (window := value) > NUMBER_MAX:
                break
            if name == TABLE_SIZE:
                self._table_update = NO_TABLE
        for stream in self.streams.values():
            stream.send_window += window - self._first_window
        if max([window, *(stream.send_window for stream in self.streams.values())]) > NUMBER_MAX:
            raise ClientFault(Code.FLOW_CONTROL_ERROR, "an invalid window")
        self._first_window = window
        self._send(SETTINGS, ACK, 0, b"")

    def _reject(self, number: int, code: Code) -> None:
        """Reset a stream because of its client."""
        self._count_reset()
        self._send_reset(number, code)
        if (stream := self.streams.get(number)) is not None:
            self._transition(stream, Event.RESET)
            self._news[stream] = None

    def _count_reset(self) -> None:
        self._resets -= 1
        if self._resets < 0 and not self.is_proxy:
            raise ClientFault(Code.ENHANCE_YOUR_CALM, "too many streams were reset")

    def _count_other_frame(self, count: int = 1) -> None:
        if self._earned >= count:
            self._earned -= count
            return
        self._other_frames -= count
        if self._other_frames < 0:
            raise ClientFault(Code.ENHANCE_YOUR_CALM, "too many frames without a request")

    # --- from the server -------------------------------------------------------------------------------
    def begin_body(self, stream: Stream) -> None:
        """Record that the handler has requested the body, or that some of it has arrived."""
        if stream.state in (State.EXPECTING, State.DECLINED):
            self._transition(stream, Event.BODY_BEGINS)

    def take(self, stream: Stream) -> bytes:
        """Return what has arrived of a body, and let the client send as much again."""
        data = bytes(stream.body)
        stream.body.clear()
        self._acknowledge(stream, len(data))
        return data

    def _acknowledge(self, stream: Stream | None, count: int) -> None:
        self._credit += count
        if self._credit >= CREDIT_BYTES or self._credit > self._receive_window:
            self._send(WINDOW_UPDATE, 0, 0, self._credit.to_bytes(4))
            self._receive_window, self._credit = self._receive_window + self._credit, 0
        if stream is not None and stream.state in RECEIVING:
            stream.credit += count
            if stream.credit >= (PROXY_STREAM_BYTES // 2 if self.is_proxy else CREDIT_BYTES):
                if self.is_proxy and stream not in self._wide and len(self._wide) < WIDE_STREAMS_MAX:
                    self._wide += (stream,)
                    stream.credit += STREAM_WINDOW_BYTES - PROXY_STREAM_BYTES
                self._send(WINDOW_UPDATE, 0, stream.number, stream.credit.to_bytes(4))
                stream.receive_window, stream.credit = stream.receive_window + stream.credit, 0

    def send_headers(self, stream: Stream, block: bytes, *, is_last: bool) -> None:
        assert stream.state in SENDING
        if self._table_update:
            block, self._table_update = self._table_update + block, b""
        kind, flags = HEADERS, END_STREAM if is_last else 0
        while len(block) > FRAME_BYTES:
            self._send(kind, flags, stream.number, block[:FRAME_BYTES])
            kind, flags, block = CONTINUATION, 0, block[FRAME_BYTES:]
        self._send(kind, flags | END_HEADERS, stream.number, block)
        if is_last:
            self._transition(stream, Event.RESPONSE_ENDS)

    def send_data(self, stream: Stream, data: bytes | memoryview, *, is_last: bool) -> None:
        """Send data for which the stream's and the connection's windows have room."""
        size, number, output = len(data), stream.number, self.output
        assert stream.state in SENDING and (not size or size <= min(stream.send_window, self.send_window))
        stream.send_window -= size
        self.send_window -= size
        self._earned += 2 + size // BYTES_PER_EARNED
        if size > FRAME_BYTES:
            data, full = memoryview(data), HEAD.pack(FRAME_BYTES << 8 | DATA, 0, number)
            while len(data) > FRAME_BYTES:
                output += full, data[:FRAME_BYTES]
                data = data[FRAME_BYTES:]
        output += HEAD.pack(len(data) << 8 | DATA, END_STREAM if is_last else 0, number), data
        if is_last:
            self._transition(stream, Event.RESPONSE_ENDS)

    def reset(self, stream: Stream, code: Code) -> None:
        """End a stream at once, unless it is closed."""
        if stream.number in self.streams:
            self._send_reset(stream.number, code)
            self._transition(stream, Event.RESET)

    def end_unwanted(self, bytes_min: float) -> None:
        """Close the answered streams on which less than this has arrived since the last call (§8.1)."""
        for stream, dropped in list(self.unwanted.items()):
            self.unwanted[stream] = stream.dropped
            if stream.dropped - dropped < bytes_min:
                self.reset(stream, Code.NO_ERROR)

    def probe(self) -> None:
        """Find out whether the client `is_reading`."""
        self._send(PING, 0, 0, PROBE)

    def announce_end(self) -> None:
        """Ask the client to open no further streams, but accept those that are on their way (§6.8)."""
        if not self.has_announced:
            self.has_announced = True
            self._send(GOAWAY, 0, 0, struct.pack("!II", NUMBER_MAX, Code.NO_ERROR))

    def confirm_end(self) -> None:
        """Call `go_away` after a round trip, when all of those streams have arrived."""
        self._send(PING, 0, 0, LEAVING)

    def go_away(self, code: Code = Code.NO_ERROR, detail: str = "") -> None:
        """Accept no further streams, and name the last one. Only an error is sent again."""
        if code or self.last_accepted == NUMBER_MAX:
            self.has_announced, self.last_accepted = True, min(self.last_accepted, self._newest)
            self._send(GOAWAY, 0, 0, struct.pack("!II", self.last_accepted, code) + detail.encode())

    def _transition(self, stream: Stream, event: Event) -> None:
        state = stream.state = NEXT[stream.state, event]
        if state is State.CLOSED or state is State.RESET:
            self._close(stream)
        elif event is Event.RESPONSE_ENDS:  # before the request
            if state is State.DECLINED:  # curl loses an answer that arrives together with the reset
                self._send(PING, 0, 0, ANSWERED + stream.number.to_bytes(4))
            self.unwanted[stream] = -NUMBER_MAX  # so it passes the first check, however soon that is
            self.take(stream)

    def _close(self, stream: Stream) -> None:
        del self.streams[stream.number]
        self.unwanted.pop(stream, None)
        if stream in self._wide:
            self._wide = tuple(other for other in self._wide if other is not stream)
        if stream.body:
            self.take(stream)
        if self.is_leaving and not self.streams:
            self.announce_end()

    def _send_reset(self, number: int, code: Code) -> None:
        self._own_resets = (*self._own_resets[-RESETS_MAX:], number)
        self._send(RST_STREAM, 0, number, code.to_bytes(4))

    def _send(self, kind: int, flags: int, number: int, payload: bytes) -> None:
        self.output += HEAD.pack(len(payload) << 8 | kind, flags, number), payload


def _dependency(priority: memoryview) -> int:
    return int.from_bytes(priority[:4]) & NUMBER_MAX


def _unpadded(payload: memoryview, flags: int, skipped: int = 0) -> memoryview:
    """Return the content of a frame, without its padding and the first `skipped` bytes."""
    start, end = skipped, len(payload)
    if flags & PADDED:
        start, end = start + 1, end - (payload[0] if payload else 0)
    if start > end:
        raise ClientFault(Code.PROTOCOL_ERROR, "a frame is shorter than its padding")
    return payload[start:end]
