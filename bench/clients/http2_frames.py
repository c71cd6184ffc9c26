"""As much of HTTP/2 as a load client needs (RFC 9113), because a library would take more CPU time than the
server. Pure.

Requests are encoded as nghttp2 and Firefox do: with Huffman codes, and with the dynamic table for all fields
but paths, lengths and access tokens. Responses may not use that table, so their headers can stay undecoded.
"""

import struct
from functools import lru_cache
from typing import Final

from hpack import Decoder, Encoder, NeverIndexedHeaderTuple

from bench.clients.exchanges import NO_RESPONSE, Exchange
from node.server.http2 import header_blocks

Field = tuple[bytes, bytes]

HEAD: Final = struct.Struct("!IBI")  # length and kind, flags, stream
SETTING: Final = struct.Struct("!HI")
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
TABLE_SIZE, ENABLE_PUSH, STREAMS, INITIAL_WINDOW = 1, 2, 3, 4
CANCEL: Final = 8
FRAME_BYTES: Final = 16_384
FIRST_WINDOW_BYTES: Final = 65_535
FIRST_STREAMS_MAX: Final = 100  # until the server names its limit
STREAM_WINDOW_BYTES: Final = 6 << 20  # these two as in Chromium
CONNECTION_WINDOW_BYTES: Final = 15 << 20

TABLE_BYTES: Final = 4096
ENTRY_BYTES: Final = 32  # what each entry counts besides its name and value
FIRST_DYNAMIC: Final = 62
ENTRIES_MAX: Final = 127 - FIRST_DYNAMIC  # so that an index has one byte
NEVER_INDEXED: Final = (b":path", b"authorization", b"content-length")
ONLY_HTTP1: Final = (b"host", b"connection", b"upgrade", b"sec-websocket-key")
CACHED_MAX: Final = 8192  # encoded fields, and blocks of a connection


@lru_cache(maxsize=CACHED_MAX)
def _encoded(field: Field, is_added: bool) -> bytes:
    """Return a field without references to the dynamic table."""
    return Encoder().encode([field if is_added else NeverIndexedHeaderTuple(*field)])


def _fields(head: bytes) -> list[Field]:
    """Translate the head of an HTTP/1.1 request, and an upgrade as RFC 8441 says."""
    first, *lines = head.rstrip().split(b"\r\n")
    method, path, _ = first.split()
    headers = {name.lower(): value for name, _, value in (line.partition(b": ") for line in lines)}
    fields = [(b":method", method), (b":scheme", b"https"), (b":authority", headers[b"host"])]
    if b"upgrade" in headers:
        fields = [(b":method", b"CONNECT"), *fields[1:], (b":protocol", headers[b"upgrade"])]
    return [*fields, (b":path", path), *(field for field in headers.items() if field[0] not in ONLY_HTTP1)]


class _Blocks:
    """Encodes the heads of one connection. Fields enter the table until it is full, and never leave it."""

    def __init__(self) -> None:
        self._table: dict[Field, int] = {}  # numbered from the oldest entry
        self._bytes = 0
        self._known: dict[bytes, bytes] = {}  # valid until the table grows

    def encode(self, head: bytes) -> bytes:
        if (block := self._known.get(head)) is None:
            entries = len(self._table)
            block = b"".join(map(self._field, _fields(head)))
            if len(self._table) > entries or len(self._known) >= CACHED_MAX:
                self._known.clear()
            else:
                self._known[head] = block
        return block

    def _field(self, field: Field) -> bytes:
        table, size = self._table, len(field[0]) + len(field[1]) + ENTRY_BYTES
        if field in table:
            return bytes([0x80 | FIRST_DYNAMIC + len(table) - 1 - table[field]])
        has_room = self._bytes + size <= TABLE_BYTES and len(table) < ENTRIES_MAX
        encoded = _encoded(field, has_room and field[0] not in NEVER_INDEXED)
        if encoded[0] & 0xC0 == 0x40:  # the server adds it
            table[field] = len(table)
            self._bytes += size
        return encoded


def _status(block: bytes) -> int:
    block = block.lstrip(b"\x20")  # which confirms that there is no dynamic table
    return _decoded_status(block[: 1 if block[0] & 0x80 else 2 + (block[1] & 0x7F)])


@lru_cache
def _decoded_status(field: bytes) -> int:
    return int(dict(Decoder().decode(field))[":status"])


class Http2:
    """The client's side of a connection."""

    def __init__(self) -> None:
        self.output: list[bytes | memoryview] = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"]
        self.running: dict[int, Exchange] = {}  # by stream
        self.refused: list[Exchange] = []  # to be repeated on another connection
        self.is_ending = False
        self._blocks = _Blocks()
        self._stream = -1
        self._streams_max = FIRST_STREAMS_MAX
        self._window = self._first_window = FIRST_WINDOW_BYTES
        self._credit = 0
        self._rest = b""  # the beginning of a frame
        settings = {TABLE_SIZE: 0, ENABLE_PUSH: 0, INITIAL_WINDOW: STREAM_WINDOW_BYTES}
        self._send(SETTINGS, 0, 0, b"".join(SETTING.pack(*setting) for setting in settings.items()))
        self._send(WINDOW_UPDATE, 0, 0, (CONNECTION_WINDOW_BYTES - FIRST_WINDOW_BYTES).to_bytes(4))

    @property
    def has_room(self) -> bool:
        return len(self.running) < self._streams_max and not self.is_ending

    @staticmethod
    def header_names(head: bytes) -> list[bytes]:
        return [name for name, _ in header_blocks.Decoder().decode(head)[1:]]  # faster than `hpack`

    def start(self, exchange: Exchange) -> None:
        request = exchange.request
        head = request[: request.index(b"\r\n\r\n") + 4]
        exchange.stream = self._stream = self._stream + 2
        exchange.window, exchange.credit = self._first_window, 0
        exchange.unsent = memoryview(request)[len(head) :] if len(head) < len(request) else b""
        self.running[self._stream] = exchange
        flags = END_HEADERS if exchange.unsent or b"\nupgrade: " in head else END_HEADERS | END_STREAM
        self._send(HEADERS, flags, self._stream, self._blocks.encode(head))
        if exchange.unsent:
            self._send_body(exchange)

    def cancel(self, exchange: Exchange) -> None:
        del self.running[exchange.stream]
        self._send(RST_STREAM, 0, exchange.stream, CANCEL.to_bytes(4))

    def receive(self, data: bytes) -> list[Exchange]:
        """Return the exchanges that `data` ends."""
        data, at, ended = self._rest + data, 0, []
        while at + 9 <= len(data):
            first, flags, stream = HEAD.unpack_from(data, at)
            kind, length = first & 0xFF, first >> 8
            if at + 9 + length > len(data):
                break
            at += 9 + length
            exchange = self.running.get(stream)
            if kind == DATA:
                self._credit += length
            elif kind not in (HEADERS, RST_STREAM):
                self._control(kind, flags, stream, data[at - length : at])
                continue
            if exchange is None:  # it was cancelled
                continue
            if flags & ~END_STREAM != (END_HEADERS if kind == HEADERS else 0):
                raise ValueError("this client reads no padding, priorities or continued headers")
            if kind == DATA:
                exchange.body_bytes += length
                exchange.credit += length
                if exchange.body is not None:
                    exchange.body += data[at - length : at]
                if exchange.credit > STREAM_WINDOW_BYTES // 2 and not flags:
                    self._send(WINDOW_UPDATE, 0, stream, exchange.credit.to_bytes(4))
                    exchange.credit = 0
            elif kind == HEADERS:
                exchange.head = data[at - length : at]
                exchange.status = _status(exchange.head)
            else:
                exchange.status, exchange.unsent = NO_RESPONSE, b""
            if flags & END_STREAM or kind == RST_STREAM:
                ended.append(self.running.pop(stream))
                if exchange.unsent:
                    self._send(RST_STREAM, 0, stream, CANCEL.to_bytes(4))
        self._rest = data[at:]
        if self._credit > CONNECTION_WINDOW_BYTES // 2:
            self._send(WINDOW_UPDATE, 0, 0, self._credit.to_bytes(4))
            self._credit = 0
        return ended

    def _control(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == GOAWAY:
            self.is_ending, last = True, int.from_bytes(payload[:4])
            self.refused += [self.running.pop(number) for number in list(self.running) if number > last]
        elif kind == PING and not flags & ACK:
            self._send(PING, ACK, 0, payload)
        elif kind == SETTINGS and not flags & ACK:
            settings = dict(SETTING.iter_unpack(payload))
            self._streams_max = settings.get(STREAMS, self._streams_max)
            change = settings.get(INITIAL_WINDOW, self._first_window) - self._first_window
            self._first_window += change
            for exchange in self.running.values():
                exchange.window += change
            self._send(SETTINGS, ACK, 0, b"")
        elif kind == WINDOW_UPDATE and not stream:
            self._window += int.from_bytes(payload)
        elif kind == WINDOW_UPDATE and stream in self.running:
            self.running[stream].window += int.from_bytes(payload)
        for exchange in self.running.values():
            self._send_body(exchange)

    def _send_body(self, exchange: Exchange) -> None:
        """Send as much as the windows allow."""
        while (size := min(len(exchange.unsent), exchange.window, self._window, FRAME_BYTES)) > 0:
            part, exchange.unsent = exchange.unsent[:size], exchange.unsent[size:]
            exchange.window -= size
            self._window -= size
            self._send(DATA, 0 if exchange.unsent else END_STREAM, exchange.stream, part)

    def _send(self, kind: int, flags: int, stream: int, payload: bytes | memoryview) -> None:
        self.output += HEAD.pack(len(payload) << 8 | kind, flags, stream), payload
