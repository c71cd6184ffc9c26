"""Turns responses of the application into the bytes of HTTP/1.1 (RFC 9112). Pure."""

import time
from collections.abc import Sequence
from email.utils import formatdate
from functools import lru_cache
from http import HTTPStatus
from typing import Final

from node.server.http1_parser import RequestHead

BODILESS: Final = (204, 304)  # responses with these statuses end with their head
LAST_CHUNK: Final = b"0\r\n\r\n"

Headers = list[tuple[bytes, bytes]]


class WrongLength(Exception):
    """The body has another length than the response announced. This is a bug, and ends the connection."""


class ResponseWriter:
    """Writes one response. Call `begin` once, then `body` for each part."""

    def __init__(self, request: RequestHead) -> None:
        self._is_head = request.method == b"HEAD"
        self._version = request.version
        self._has_body = True
        self._left: int | None = None  # bytes of the body that are still missing; None if it is not known
        self._is_chunked = False
        self.keeps_open = False  # whether the connection can be used again after this response

    def begin(self, status: int, headers: Headers, *, whole_length: int | None, keeps_open: bool) -> bytes:
        """Return the head. `whole_length` is the length of the body if all of it is known."""
        lines = [(name, value) for name, value in headers if name.lower() != b"connection"]
        announced = next((int(value) for name, value in lines if name.lower() == b"content-length"), None)
        self._has_body = not self._is_head and status not in BODILESS
        if self._has_body:
            if announced is None and whole_length is not None:
                announced = whole_length
                lines.append((b"content-length", b"%d" % whole_length))
            self._left = announced
            if announced is None and self._version == "1.1":
                self._is_chunked = True
                lines.append((b"transfer-encoding", b"chunked"))
            elif announced is None:
                keeps_open = False  # the end of the connection is the end of the body
        self.keeps_open = keeps_open
        return encode_head(status, lines, self._version, keeps_open=keeps_open)

    def body(self, data: bytes, *, is_last: bool) -> bytes:
        """Return the bytes for one part of the body. Raises WrongLength."""
        if not self._has_body:
            return b""
        if self._is_chunked:
            chunk = b"%x\r\n%b\r\n" % (len(data), data) if data else b""
            return chunk + LAST_CHUNK if is_last else chunk
        if self._left is not None:
            self._left -= len(data)
            if self._left < 0 or (is_last and self._left):
                raise WrongLength(f"Content-Length minus the length of the body is {self._left}")
        return data


def encode_head(status: int, headers: Headers, version: str = "1.1", *, keeps_open: bool) -> bytes:
    """Return the status line and the headers. Raises ValueError if one of them contains a line break."""
    texts = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in headers]
    return encode_text_head(status, texts, version, keeps_open=keeps_open)


def encode_text_head(
    status: int, headers: Sequence[tuple[str, str]], version: str = "1.1", *, keeps_open: bool
) -> bytes:
    """Like `encode_head`, for headers that are texts."""
    lines = [f"{name.lower()}: {value}" for name, value in headers]
    whole = "".join(lines)
    if "\n" in whole or "\r" in whole or "\0" in whole:
        raise ValueError("a header of the response contains a line break or NUL")
    lines.append(date_line(int(time.time())))
    if not keeps_open or version != "1.1":
        lines.append("connection: keep-alive" if keeps_open else "connection: close")
    return "\r\n".join((status_line(status), *lines, "\r\n")).encode("latin-1")


@lru_cache(maxsize=100)
def status_line(status: int) -> str:
    """For example `HTTP/1.1 200 OK`."""
    try:
        phrase = HTTPStatus(status).phrase
    except ValueError:
        phrase = ""
    return f"HTTP/1.1 {status} {phrase}"


@lru_cache(maxsize=1)
def date_line(second: int) -> str:
    """The Date header for a Unix time. It changes once a second."""
    return "date: " + formatdate(second, usegmt=True)
