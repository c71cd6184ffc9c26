"""Rules of HTTP that apply to the responses of all routes: conditional requests, CORS, forbidden headers.

`finish` applies them to each response of a handler, whichever way the request took.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from isal import isal_zlib

from node.http.app_paths import APP_CORS, FOR_ALL_ORIGINS
from node.http.conditions import SAFE, precondition_status
from node.http.negotiation import accepts
from node.http.problems import answer
from node.http.request import JSON, STALE_HEADER, Request, Response
from node.runtime.problems import Problem

CORS_METHODS: Final = "GET, HEAD, POST, PUT, PATCH, DELETE"
CORS_HEADERS: Final = (
    "Authorization, Content-Type, Idempotency-Key, Heliograph-Token, Heliograph-Device, Range, If-Match, "
    "If-None-Match, If-Range, Last-Event-ID, Tus-Resumable, Upload-Length, Upload-Offset, Upload-Metadata, "
    "Upload-Concat, Upload-Checksum, X-HTTP-Method-Override, X-Request-ID, X-Requested-With, "
    "Heliograph-Consistency"
)
CORS_EXPOSED: Final = (
    "X-Request-Id, Heliograph-Token, Heliograph-Stale, Heliograph-Device, Retry-After, RateLimit-Limit, "
    "RateLimit-Remaining, RateLimit-Reset, RateLimit-Policy, ETag, Content-Range, Location, Tus-Resumable, "
    "Tus-Version, Tus-Extension, Tus-Max-Size, Tus-Checksum-Algorithm, Upload-Length, Upload-Offset, "
    "Upload-Metadata, Upload-Concat, Upload-Expires"
)
CORS_MAX_AGE_S: Final = 3600  # how long browsers may cache the response to a preflight request
BODILESS: Final = (204, 304)  # statuses of responses that describe no content
# The server decides about the connection, and HTTP/2 forbids these headers (RFC 9113 §8.2.2).
CONNECTION_HEADERS: Final = frozenset({"connection", "keep-alive", "transfer-encoding", "upgrade"})
CONTENT_HEADERS: Final = (
    *("content-length", "content-type", "content-encoding", "content-range", "accept-ranges"),
)
ONLY_JSON: Final = [("Content-Type", JSON)]  # the headers of responses that have no ETag and are not cached
COMPRESSED_BYTES: Final = range(1400, 1 << 20)  # less fits a packet, and more would delay other requests
GZIP_LEVEL: Final = 1
GZIP_WINDOW_BITS: Final = 31  # 32 KiB, with the header of gzip


def finish(request: Request, response: Response) -> Response:
    """Return the response as it is sent: with the headers that all responses have, or 304 or 412 instead."""
    if response.status == 200 and request.method in SAFE:
        response = _apply_conditions(request, response)
    status, body = response.status, response.body
    headers = [*response.headers]
    present = {name.lower() for name, _ in headers}
    add = headers.append
    add(("X-Request-Id", request.id))
    if "x-content-type-options" not in present:
        add(("X-Content-Type-Options", "nosniff"))
    if request.last_headers is not None:  # first, because it may change `answer_headers`
        headers += request.last_headers(request)
    if request.answer_headers:
        headers += [line for line in request.answer_headers.items() if line[0].lower() not in present]
    if STALE_HEADER in request.answer_headers:  # the content may have been deleted or made private since
        headers = [line for line in headers if line[0].lower() != "cache-control"]
        headers.append(("Cache-Control", "no-store"))
    elif "cache-control" not in present:
        # Responses depend on the user, and a photo that is missing now may exist later.
        add(("Cache-Control", "no-store"))
    is_streamed = not isinstance(body, bytes) or "accept-ranges" in present  # also for HEAD
    if is_streamed and "x-accel-buffering" not in present:
        # nginx would store the body in a file of at most 1 GiB, and then read no more until a timeout.
        headers.append(("X-Accel-Buffering", "no"))
    allowed = request.http.cors_origins
    if request.path.startswith(FOR_ALL_ORIGINS) and "access-control-allow-origin" not in present:
        headers += APP_CORS
    elif allowed and "access-control-allow-origin" not in present:
        headers += cors_headers(request.header("origin"), allowed).items()
    if status in BODILESS:
        return Response(status, body, [line for line in headers if line[0].lower() not in CONTENT_HEADERS])
    if not present.isdisjoint(CONNECTION_HEADERS):
        headers = [line for line in headers if line[0].lower() not in CONNECTION_HEADERS]
    if isinstance(body, bytes) and "content-length" not in present:  # a HEAD may have one
        if response.headers == ONLY_JSON and len(body) in COMPRESSED_BYTES and _wants_gzip(request):
            body = isal_zlib.compress(body, GZIP_LEVEL, GZIP_WINDOW_BITS)
            headers += (("Content-Encoding", "gzip"), ("Vary", "Accept-Encoding"))
        headers.append(("Content-Length", str(len(body))))
    return Response(status, body, headers)


def _wants_gzip(request: Request) -> bool:
    """Return whether to compress JSON. The size of a compressed text reveals secrets next to words that an
    attacker chose (BREACH). So responses to writes, which contain tokens, are never compressed, and neither
    are those to requests that another site made a browser send."""
    accepted = request.header("accept-encoding")
    if accepted is None or request.method not in SAFE:
        return False
    is_forced = request.by_cookie and request.header("sec-fetch-site") not in ("same-origin", "none")
    return not is_forced and accepts(accepted, "gzip")


def is_preflight(request: Request) -> bool:
    """Return whether a browser asks if a script of another site may send a request."""
    return (
        request.method == "OPTIONS"
        and bool(request.header("origin"))
        and request.header("access-control-request-method") is not None
    )


def preflight() -> Response:
    """Return the response to a CORS preflight: which requests scripts of other sites may send."""
    return Response(
        204,
        headers=[
            ("Access-Control-Allow-Methods", CORS_METHODS),
            ("Access-Control-Allow-Headers", CORS_HEADERS),
            ("Access-Control-Max-Age", str(CORS_MAX_AGE_S)),
        ],
    )


def server_options() -> Response:
    """Return the response to `OPTIONS *`: the methods that the server supports."""
    return Response(204, headers=[("Allow", f"{CORS_METHODS}, OPTIONS")])


def _apply_conditions(request: Request, response: Response) -> Response:
    """Apply If-Match and If-None-Match. Returns the response itself, or 304 or 412 instead."""
    if_match, if_none_match = request.header("if-match"), request.header("if-none-match")
    if if_match is None and if_none_match is None:
        return response
    etag = next((value for name, value in response.headers if name.lower() == "etag"), None)
    status = precondition_status(request.method, etag, if_match, if_none_match)
    if status is None:
        return response
    response.close()
    if status == 412:
        return answer(Problem("precondition_failed"))
    return Response(304, headers=response.headers)


def cors_headers(origin: str | None, allowed: Sequence[str]) -> dict[str, str]:
    """Return the CORS headers, which let scripts of allowed origins read the response.

    A cache may use one response for several requests: for an `<img>`, which sends no origin, and for a
    script, which sends one. Therefore `Vary: Origin` is also sent if the request has no origin. If all
    origins are allowed, the headers are the same for all requests.
    """
    if not allowed:
        return {}
    exposed = {"Access-Control-Expose-Headers": CORS_EXPOSED}
    if "*" in allowed:
        return {"Access-Control-Allow-Origin": "*", **exposed}
    if origin is None or origin not in allowed:
        return {"Vary": "Origin"}
    return {"Vary": "Origin", "Access-Control-Allow-Origin": origin, **exposed}


def encode_headers(headers: Iterable[tuple[str, str]]) -> list[tuple[bytes, bytes]]:
    """Return the headers as ASGI and HTTP/2 want them."""
    return [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers]
