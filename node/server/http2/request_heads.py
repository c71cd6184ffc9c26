"""Turns the fields of an HTTP/2 request into the head that HTTP/1.1 would have given (RFC 9113 §8.3). Pure.

The rules are strict, because a reader process passes the request on as HTTP/1.1.
"""

import re
from itertools import chain
from typing import Final

from node.server.http1_parser import HOST, METHOD, WEBSOCKET, Malformed, RequestHead
from node.server.http2.header_blocks import Field, field_error

VERSION: Final = "2"
PSEUDO: Final = frozenset({b":method", b":scheme", b":authority", b":path", b":protocol"})
NOT_ALLOWED: Final = PSEUDO | {
    *(b":status", b"connection", b"keep-alive", b"proxy-connection", b"transfer-encoding", b"upgrade")
}
PATH: Final = re.compile(rb'/[!"$-~]*')
SCHEME: Final = re.compile(rb"[A-Za-z][A-Za-z0-9+.-]*")
MALFORMED: Final = "malformed_request"
NO_TUNNEL: Final = "CONNECT can only open a WebSocket"
LENGTH: Final = re.compile(rb"[0-9]{1,18}")
# A WebSocket over HTTP/2 has no key (RFC 8441 §5). With any key, its handshake is that of HTTP/1.1.
ANY_KEY: Final = (b"sec-websocket-key", b"A" * 22 + b"==")


def malformed(detail: str) -> Malformed:
    return Malformed(MALFORMED, detail)


def is_stream_error(head: Malformed) -> bool:
    """Return whether the request breaks the rules of HTTP/2 (§8.1.1), and is not merely refused."""
    return head.code == MALFORMED and head.detail != NO_TUNNEL


def are_valid_trailers(fields: list[Field]) -> bool:
    return not any(
        name in NOT_ALLOWED or name == b"te" or field_error(name, value) for name, value in {*fields}
    )


def head_of(
    fields: list[Field], has_body: bool, bytes_max: int
) -> tuple[RequestHead | Malformed, int | None]:
    """Return the request with these valid fields, and the announced length of its body."""
    if sum(map(len, chain.from_iterable(fields))) + 4 * len(fields) > bytes_max:
        return Malformed("headers_too_large", f"the request's headers may have {bytes_max} bytes"), None
    count = 0
    for name, _ in fields:
        if name not in PSEUDO:
            break
        count += 1
    pseudo, headers = dict(fields[:count]), fields[count:]
    by_name = dict(headers)
    if (
        len(pseudo) < count
        or not NOT_ALLOWED.isdisjoint(by_name)
        or (b"te" in by_name and {value.lower() for name, value in headers if name == b"te"} != {b"trailers"})
    ):
        return malformed("the request has a header that HTTP/2 does not allow, or not in this place"), None
    method, target = pseudo.get(b":method", b""), pseudo.get(b":path", b"")
    is_tunnel = method == b"CONNECT" and pseudo.keys() == {b":method", b":authority"}
    if is_tunnel and pseudo[b":authority"]:  # valid without a scheme and a path (§8.5)
        return malformed(NO_TUNNEL), None
    is_target = PATH.fullmatch(target) or (method, target) == (b"OPTIONS", b"*")
    if not (METHOD.fullmatch(method) and is_target and SCHEME.fullmatch(pseudo.get(b":scheme", b""))):
        return malformed("the request needs a method, a scheme, and a path in percent-encoding"), None
    host = pseudo.get(b":authority", by_name.get(b"host"))
    if b"host" not in by_name and host is not None:
        headers.append((b"host", host))
    elif [value for name, value in headers if name == b"host"] != [host]:
        host = None
    if not host or not HOST.fullmatch(host):
        return malformed("the request must name one host"), None
    length = None
    if b"content-length" in by_name:
        text = b",".join([value for name, value in headers if name == b"content-length"])
        if not LENGTH.fullmatch(text) or ((length := int(text)) and not has_body):
            return malformed("the body does not have the length that Content-Length says"), None
    if method == b"CONNECT" or b":protocol" in pseudo:
        if method != b"CONNECT" or not pseudo.get(b":protocol") or length is not None:
            return malformed("a WebSocket needs CONNECT, a protocol and no Content-Length"), None
        if pseudo[b":protocol"].lower() != WEBSOCKET:
            return malformed(NO_TUNNEL), None
        return RequestHead(b"GET", target, VERSION, [*headers, ANY_KEY], True, False, False, WEBSOCKET), None
    expects_continue = has_body and by_name.get(b"expect", b"").lower() == b"100-continue"
    return RequestHead(method, target, VERSION, headers, True, has_body, expects_continue, b""), length
