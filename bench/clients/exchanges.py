"""A request with its response, and as much of HTTP/1.1 as a load client needs. Pure."""

import re
import sys
from typing import Final

NO_RESPONSE: Final = 0  # as a status: none has arrived, or the server has cut it off

_LENGTH: Final = re.compile(rb"\r\ncontent-length: *(\d+)")


class Exchange:
    """A request, written as HTTP/1.1 for every protocol, and what has arrived of its response."""

    __slots__ = (
        *("began", "body", "body_bytes", "credit", "has_ended", "head", "request", "status", "stream"),
        *("unsent", "window"),
    )
    # Only with HTTP/2:
    stream: int
    unsent: bytes | memoryview  # of the request's body
    window: int  # bytes that may be sent
    credit: int  # bytes that were received, and not yet added to the server's window

    def __init__(self, request: bytes, began: float = 0.0, keeps_body: bool = False) -> None:
        self.request = request
        self.began = began
        self.status = NO_RESPONSE
        self.head = b""  # as the protocol encodes it
        self.body = bytearray() if keeps_body else None
        self.body_bytes = 0
        self.has_ended = False


class Http1:
    """The client's side of a connection. A response without a length lasts as long as the connection."""

    def __init__(self) -> None:
        self.output: list[bytes | memoryview] = []
        self.running: dict[int, Exchange] = {}  # at most one
        self.refused: list[Exchange] = []  # always empty
        self.is_ending = False
        self._head = b""
        self._body_left = 0

    @property
    def has_room(self) -> bool:
        return not (self.running or self.is_ending)

    @staticmethod
    def header_names(head: bytes) -> list[bytes]:
        return [line.partition(b":")[0] for line in head.splitlines()[1:]]

    def start(self, exchange: Exchange) -> None:
        self.running[0] = exchange
        self.output.append(exchange.request)

    def cancel(self, _exchange: Exchange) -> None:
        self.running.clear()
        self.is_ending = True

    def receive(self, data: bytes | memoryview) -> list[Exchange]:
        """Return the exchanges that `data` ends."""
        exchange = self.running[0]
        if not exchange.status:
            data = self._head + data
            if (end := data.find(b"\r\n\r\n")) < 0:
                self._head = data
                return []
            head = exchange.head = data[: end + 2].lower()
            exchange.status, self._head, data = int(head[9:12]), b"", memoryview(data)[end + 4 :]
            length = _LENGTH.search(head)
            self._body_left = int(length[1]) if length else 0 if exchange.status == 204 else sys.maxsize
        self._body_left -= len(data)
        exchange.body_bytes += len(data)
        if exchange.body is not None:
            exchange.body += data
        if self._body_left:
            return []
        self.is_ending = b"\r\nconnection: close" in exchange.head
        return [self.running.pop(0)]
