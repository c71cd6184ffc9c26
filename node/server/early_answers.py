"""Responses that a connection sends without running the application, to requests that are malformed or too
many.

For speed, requests to an overloaded node are not parsed. The functions here find what the response depends
on.
"""

import re
from collections.abc import Sequence

from node.http.problems import MEDIA_TYPE, RETRY_AFTER_S, document
from node.http.request import new_request_id
from node.runtime.problems import Problem
from node.server.http1_response import encode_head
from node.server.response_rules import cors_headers

ORIGIN = re.compile(rb"\r\norigin:[ \t]*([^\r\n]*)", re.IGNORECASE)
# Whatever may say where a request ends, however it is spelled.
FRAMING = re.compile(rb"content-length|transfer-encoding|\nupgrade[ \t]*:|\nexpect[ \t]*:", re.IGNORECASE)
LENGTH = re.compile(rb"\r\ncontent-length:[ \t]*([0-9]{1,9})[ \t]*(?:\r\n|$)", re.IGNORECASE)
CLOSE = re.compile(rb"\r\nconnection:[^\r\n]*\bclose\b", re.IGNORECASE)


def parts_of(problem: Problem) -> tuple[int, list[tuple[bytes, bytes]], bytes]:
    """Status, headers (names in lower case) and body of the response to a problem."""
    body = document(problem)
    headers = [
        (b"content-type", MEDIA_TYPE.encode()),
        (b"content-length", str(len(body)).encode()),
        (b"cache-control", b"no-store"),
        (b"x-content-type-options", b"nosniff"),
        (b"x-request-id", new_request_id().encode()),
    ]
    headers += [(name.lower().encode(), value.encode()) for name, value in problem.headers.items()]
    if problem.status == 503 and "Retry-After" not in problem.headers:
        headers.append((b"retry-after", RETRY_AFTER_S.encode()))
    return problem.status, headers, body


def is_whole(data: bytes) -> bool:
    """Return whether `data` is exactly one HTTP/1.1 request, so that the connection can be used again after
    it.

    In doubt it is not: bytes of a body must never be read as the next request.
    """
    head, end, body = data.partition(b"\r\n\r\n")
    if not end or not head.partition(b"\r\n")[0].endswith(b" HTTP/1.1"):
        return False
    framing = FRAMING.findall(head)
    if not framing:
        return not body
    length = LENGTH.search(head)
    return len(framing) == 1 and length is not None and len(body) == int(length[1])


def is_lone_read(data: bytes) -> bool:
    """Return whether `data` is exactly one GET request over HTTP/1, without a body."""
    return data.startswith(b"GET ") and data.find(b"\r\n\r\n") == len(data) - 4 and not FRAMING.search(data)


def wants_close(request: bytes) -> bool:
    """Return whether the client asks to close the connection after the response."""
    return CLOSE.search(request) is not None


def target_of(request: bytes) -> bytes:
    """Return the target in the request line."""
    return request[:2048].partition(b"\r\n")[0].partition(b" ")[2].partition(b" ")[0]


def is_read(request: bytes) -> bool:
    """Return whether a request, or its method alone, only reads."""
    return request.startswith((b"GET", b"HEAD"))


def origin_of(request: bytes) -> bytes:
    """Return the value of the `Origin` header, or nothing."""
    match = ORIGIN.search(request)
    return match[1] if match else b""


def http1_answer(
    problem: Problem, origin: bytes, cors_origins: Sequence[str], *, closes: bool, is_head: bool = False
) -> bytes:
    """Return a complete HTTP/1.1 response. `origin` is the request's `Origin` header, or nothing."""
    status, headers, body = parts_of(problem)
    of_origin = cors_headers(origin.decode("latin-1") or None, cors_origins)
    headers += [(name.lower().encode(), value.encode("latin-1")) for name, value in of_origin.items()]
    return encode_head(status, headers, keeps_open=not closes) + (b"" if is_head else body)
