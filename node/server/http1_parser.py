"""Turns the bytes that a client sends over HTTP/1.1 into requests. Pure: it does no I/O.

llhttp, the parser of Node.js, does the work through httptools, in its strict mode. It rejects requests that
another server or proxy could read differently (RFC 9112 §11.2), such as two lengths for one body. This module
adds the rules that llhttp leaves to its users: the Host header, limits, and transfer codings in HTTP/1.0.
"""

import re
from collections import deque
from enum import Enum
from typing import Final

import httptools
import msgspec

METHOD: Final = re.compile(rb"[!#$%&'*+.^_`|~0-9A-Za-z-]{1,40}")  # a token of RFC 9110 §5.6.2
HOST: Final = re.compile(rb"[A-Za-z0-9._~%!$&'()*+,;=:\[\]-]*")  # a host and port (RFC 3986 §3.2)
WEBSOCKET: Final = b"websocket"


class RequestHead(msgspec.Struct, frozen=True):
    """The head of a request. Names of headers are in lower case."""

    method: bytes
    target: bytes
    version: str  # "1.0" or "1.1"
    headers: list[tuple[bytes, bytes]]
    keep_alive: bool  # whether the client wants to send another request
    has_body: bool  # whether a body may follow
    expects_continue: bool  # whether the client waits for `100 Continue` before it sends the body
    upgrade: bytes  # the protocol that the client would like to switch to, in lower case


class BodyPart(msgspec.Struct, frozen=True):
    """Bytes of the body, as they arrived."""

    data: bytes


class EndOfRequest(Enum):
    """All of the request has arrived."""

    END = 0


END: Final = EndOfRequest.END


class Malformed(msgspec.Struct, frozen=True):
    """The client sent something that is not a valid request. Nothing after it can be understood."""

    code: str  # of a problem
    detail: str
    is_head: bool = False  # the method, as far as it is known


Event = RequestHead | BodyPart | EndOfRequest | Malformed


class RequestParser:
    """Parses the requests of one connection. `feed` adds to `events`, in the order of their bytes.

    `events` holds at most what one call of `feed` contained, if the caller empties it before the next one.
    """

    def __init__(self, header_bytes_max: int) -> None:
        self.events: deque[Event] = deque()
        self._header_bytes_max = header_bytes_max
        self._parser = httptools.HttpRequestParser(self)
        self._url = b""
        self.is_begun = False  # a part of a request has arrived, and its end has not
        self._unlisted_method = b""  # of the current request, if llhttp does not know it
        self._headers: list[tuple[bytes, bytes]] = []
        self._in_trailers = False
        self._without_upgrade = b""  # the current head, if it must be parsed again
        self._keep_alive = True
        self._body_left = 0  # bytes of the current body that have not arrived, if its length was announced
        self._unfinished_bytes = 0  # fed since the last event: a part of a head, chunk line or trailer
        self._broken_rule = ""  # one of ours, and not llhttp's
        self._is_over = False  # no further request is expected

    def close(self) -> None:
        """Stop parsing. llhttp's callbacks refer to this object, and a busy node seldom frees old cycles."""
        self._is_over = True
        del self._parser

    def feed(self, data: bytes) -> None:
        """Parse the next bytes of the client. Errors become the event `Malformed`."""
        count, was_begun = len(self.events), self.is_begun
        rest = memoryview(self._take_body(data) if self._body_left else data)
        while rest and not self._is_over:
            try:
                self._parser.feed_data(rest)
                rest = rest[len(rest) :]
            except httptools.HttpParserUpgrade as upgrade:
                # llhttp would hand the rest to the new protocol. The server decides, and may ignore the wish.
                rest = rest[upgrade.args[0] :]
                if self._without_upgrade:
                    rest = memoryview(self._without_upgrade + rest)
                    self._without_upgrade = b""
            except httptools.HttpParserInvalidMethodError:
                method, space, tail = bytes(rest).partition(b" ")
                is_whole = bool(space) and not was_begun and not self.events
                if not is_whole or not METHOD.fullmatch(method):
                    self.is_begun = False  # llhttp still has the method of the request before
                    self._fail("malformed_request", "the HTTP request has no valid method")
                    return
                # llhttp knows a fixed list of methods. The application decides about the others.
                self._parser = httptools.HttpRequestParser(self)
                self._unlisted_method = method
                rest = memoryview(b"PATCH " + tail)
            except httptools.HttpParserError as error:
                self._fail(
                    "malformed_request", f"the HTTP request is malformed: {self._broken_rule or error}"
                )
        if len(self.events) > count:
            self._unfinished_bytes = 0
            return
        self._unfinished_bytes += len(data)
        if self._unfinished_bytes > self._header_bytes_max and not self._is_over:
            self._fail("headers_too_large", f"the request's headers may have {self._header_bytes_max} bytes")

    def _take_body(self, data: bytes) -> bytes:
        """Take the rest of a body with an announced length, and return what follows it.

        These bytes have no structure, and llhttp would copy them. It never sees the end of this body, so the
        next request gets a new parser.
        """
        rest = data[self._body_left :]
        self.on_body(data[: self._body_left])  # the same object, if all of it is body
        if not self._body_left:
            self.on_message_complete()
            self._parser = httptools.HttpRequestParser(self)
        return rest

    def _fail(self, code: str, detail: str) -> None:
        if not self._is_over:  # else llhttp complains about bytes after a request with `Connection: close`
            self._is_over = True
            is_head = self.is_begun and self._parser.get_method() == b"HEAD"
            self.events.append(Malformed(code, detail, is_head))

    # --- called by httptools ---------------------------------------------------------------------------
    def on_message_begin(self) -> None:
        self.is_begun = True
        self._url, self._headers, self._in_trailers = b"", [], False

    def on_url(self, url: bytes) -> None:
        self._url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self._in_trailers:  # nothing uses trailers, so they are dropped (RFC 9110 §6.5.1)
            self._headers.append((name.lower(), value.strip(b" \t")))

    def on_headers_complete(self) -> None:
        self._in_trailers = True
        parser, headers = self._parser, self._headers
        version = parser.get_http_version()
        upgrade, has_body, expects_continue = b"", False, False
        length = 0
        hosts: list[bytes] = []
        codings: list[bytes] = []
        for name, value in headers:
            if name == b"host":
                hosts.append(value)
            elif name == b"content-length":
                has_body = has_body or value != b"0"
                length = int(value)  # llhttp has checked that it has only digits
            elif name == b"transfer-encoding":
                has_body = True
                codings.append(value.lower())
            elif name == b"expect":
                expects_continue = value.lower() == b"100-continue"
            elif name == b"upgrade":
                upgrade = value.lower()
        if version not in ("1.0", "1.1"):
            self._broken_rule = f"HTTP/{version} requests have another form"
        elif len(hosts) > 1 or (not hosts and version == "1.1"):
            self._broken_rule = "there must be one Host header"
        elif hosts and not HOST.fullmatch(hosts[0]):
            self._broken_rule = "the Host header names no host"
        elif version == "1.0" and codings:
            self._broken_rule = "HTTP/1.0 has no transfer codings"
        elif codings not in ([], [b"chunked"]):
            self._broken_rule = "the only supported transfer coding is chunked"
        if self._broken_rule:
            raise ValueError(self._broken_rule)  # httptools stops, and reports an error
        method = parser.get_method()
        if has_body and parser.should_upgrade() and method != b"CONNECT":
            # httptools would take the body for the new protocol, and so for the next request. No protocol
            # that the server switches to begins with a body, so the wish is ignored (RFC 9110 §7.8).
            lines = [b"%b: %b\r\n" % line for line in headers if line[0] != b"upgrade"]
            request_line = b"%b %b HTTP/%b\r\n" % (method, self._url, version.encode())
            self._without_upgrade = request_line + b"".join(lines) + b"\r\n"
            return
        # What follows CONNECT would belong to a tunnel, and is no request.
        self._keep_alive = parser.should_keep_alive() and method != b"CONNECT"
        self._body_left = length
        self.events.append(
            RequestHead(
                self._unlisted_method or method,
                self._url,
                version,
                headers,
                self._keep_alive,
                has_body,
                expects_continue and has_body and version == "1.1",
                upgrade if parser.should_upgrade() else b"",
            )
        )

    def on_body(self, data: bytes) -> None:
        if self._body_left:
            self._body_left -= len(data)
        self.events.append(BodyPart(data))

    def on_message_complete(self) -> None:
        if self._without_upgrade:
            return
        self.is_begun = False
        self._body_left = 0
        self._url, self._headers = b"", []
        self.events.append(END)
        self._unlisted_method = b""
        self._is_over = not self._keep_alive  # the client announced that it sends nothing more
