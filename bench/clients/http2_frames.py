"""As much of HTTP/2 as a load client needs that sends one GET at a time on each connection (RFC 9113).

A library would take more CPU time than the server.
"""

import struct
from functools import lru_cache
from typing import Final

from hpack import Encoder, NeverIndexedHeaderTuple

DATA, HEADERS, RESET, SETTINGS, GO_AWAY, WINDOW_UPDATE = 0, 1, 3, 4, 7, 8
END_STREAM, END_HEADERS, ACKNOWLEDGED = 1, 4, 1
HEAD_BYTES: Final = 9
INITIAL_WINDOW_SIZE: Final = 4
WINDOW_BYTES: Final = 2**31 - 1 - 65_535  # more than a connection receives in a round
STATUS_200: Final = 0x88  # its index in the static table of HPACK


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return struct.pack("!IBI", len(payload) << 8 | kind, flags, stream) + payload


PREFACE: Final = (
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
    + frame(SETTINGS, 0, 0, struct.pack("!HI", INITIAL_WINDOW_SIZE, WINDOW_BYTES))
    + frame(WINDOW_UPDATE, 0, 0, struct.pack("!I", WINDOW_BYTES))
)


@lru_cache(maxsize=4096)
def header_block(request: bytes) -> bytes:
    """Translate a request of HTTP/1.1 into a block that is valid on any connection."""
    first, _host, *lines = request.rstrip().split(b"\r\n")
    method, path, _ = first.split()
    fields = [(b":method", method), (b":scheme", b"https"), (b":authority", b"127.0.0.1"), (b":path", path)]
    fields += [line.partition(b": ")[::2] for line in lines]
    return Encoder().encode([NeverIndexedHeaderTuple(*field) for field in fields], huffman=False)


class Exchanges:
    """The requests of one connection."""

    def __init__(self) -> None:
        self.status = 0  # 200, or 0 for any other
        self.body_bytes = 0
        self._stream = -1
        self._unsent = PREFACE
        self._received = b""

    def request(self, request: bytes) -> bytes:
        """Return the bytes that send a request."""
        self._stream += 2
        before, self._unsent, self.body_bytes = self._unsent, b"", 0
        return before + frame(HEADERS, END_STREAM | END_HEADERS, self._stream, header_block(request))

    def receive(self, data: bytes) -> bool:
        """Return whether the response is complete. Raises ConnectionError if the server ends the
        connection."""
        data, at, is_complete = self._received + data, 0, False
        while at + HEAD_BYTES <= len(data):
            length, kind, flags = int.from_bytes(data[at : at + 3], "big"), data[at + 3], data[at + 4]
            if at + HEAD_BYTES + length > len(data):
                break
            if kind in (GO_AWAY, RESET):
                raise ConnectionError("the server ends the connection")
            if kind == SETTINGS and not flags & ACKNOWLEDGED:
                self._unsent += frame(SETTINGS, ACKNOWLEDGED, 0)
            elif kind == HEADERS:
                self.status = 200 if data[at + HEAD_BYTES] == STATUS_200 else 0
            elif kind == DATA:
                self.body_bytes += length
            is_complete = is_complete or (kind in (HEADERS, DATA) and bool(flags & END_STREAM))
            at += HEAD_BYTES + length
        self._received = data[at:]
        return is_complete
