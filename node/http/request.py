"""Requests and responses as handlers see them, whatever HTTP server is underneath.

A test can make a `Request` and call a handler with it; no server is needed.
"""

import os
import re
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final
from urllib.parse import parse_qsl

import msgspec

from cluster.routing.footprint import Footprint
from node.runtime.caller import AuditNote
from node.runtime.settings import Http
from node.social.people import NOBODY, Signed

REQUEST_ID_BYTES: Final = 8
REQUEST_IDS_AT_ONCE: Final = 256  # because each call of the system takes longer than an id
JSON: Final = "application/json"
STALE_HEADER: Final = "Heliograph-Stale"  # in responses that may show what has changed since
LENGTH_DIGITS_MAX: Final = 20  # of a body's announced length
DEFAULTS: Final = Http()
STANDARD_PORTS: Final = {"http": ":80", "https": ":443"}
_HOST: Final = re.compile(r"(?:[a-z0-9._~-]+|\[[0-9a-f:.]+\])(?::[0-9]+)?", re.IGNORECASE)
_NO_PARAMETERS: Final[Mapping[str, Any]] = {}


def _random_ids() -> Iterator[str]:
    while True:
        digits = os.urandom(REQUEST_ID_BYTES * REQUEST_IDS_AT_ONCE).hex()
        for at in range(0, len(digits), 2 * REQUEST_ID_BYTES):
            yield digits[at : at + 2 * REQUEST_ID_BYTES]


_ids: Final = _random_ids()


def new_request_id() -> str:
    """16 random hex digits, to find a request in the logs. Not a counter, which would reveal the traffic."""
    return next(_ids)


class Request:
    """A request, and what the checks before the handler found out about its sender."""

    is_socket = False  # whether it is the handshake of a WebSocket, which the response may accept
    form: Mapping[str, str] = _NO_PARAMETERS  # the fields of a form with a key, once it has been read
    form_page: str = ""  # the path of the page that has sent the form

    def __init__(
        self,
        method: str = "GET",
        path: str = "/",
        *,
        query_string: bytes = b"",
        headers: Sequence[tuple[bytes, bytes]] = (),
        parameters: Mapping[str, Any] = _NO_PARAMETERS,
        body: AsyncIterable[bytes] | None = None,
        peer: str = "",
        scheme: str = "http",
        http: Http = DEFAULTS,
        answer_headers: dict[str, str] | None = None,
        end_turn: Callable[[], None] = lambda: None,
    ) -> None:
        self.id = new_request_id()
        self.method = method
        self.path = path  # decoded, without the path of `http.public_url`
        self.query_string = query_string
        self.headers = headers  # names in lower case
        self._by_name = _joined(headers)
        self._query: dict[str, str] | None = None
        self._cookies: dict[str, str] | None = None
        self.parameters = parameters  # of the path, by name
        self.body = _NOTHING if body is None else body
        self.peer = peer  # the address at the other end of the connection: a client or a proxy
        self.scheme = scheme
        self.http = http  # settings of the listener
        self._end_turn = end_turn
        # These are sent with the response, even if the request fails: RateLimit-*, Heliograph-Token.
        self.answer_headers = {} if answer_headers is None else answer_headers
        # Set by the checks (request_checks.py).
        self.signed: Signed | None = None  # the session; None for visitors and for the node's operator
        self.is_operator = False  # the admin listener has checked its token
        self.by_cookie = False  # the session cookie was used, not an access token
        self.is_behind = False  # no leader confirmed that this node has the writes that the client must see
        self.address = ""  # the client's address as a rate limit key
        self.counted: tuple[str, list[str]] | None = None  # a rate limit and its keys
        self.note = AuditNote()
        self.footprint = Footprint()
        # Returns further headers, which are only known when the handler has finished. It gets the request
        # as an argument, because a reference to it would be a cycle.
        self.last_headers: Callable[[Request], list[tuple[str, str]]] | None = None

    def end_turn(self) -> None:
        """Let other requests run while this one waits for something to happen."""
        self.footprint.turn.end()
        self._end_turn()

    @property
    def viewer(self) -> int:
        """The id of the signed-in user, or NOBODY."""
        return self.signed.user if self.signed else NOBODY

    @property
    def session(self) -> Signed:
        """The session, for routes that require one."""
        assert self.signed is not None
        return self.signed

    @property
    def is_form_of_script(self) -> bool:
        """Whether a script has sent a page's form (`plain_forms.js`). It follows redirects itself, and
        explains problems in the form."""
        return self.header("heliograph-form") is not None

    def header(self, name: str) -> str | None:
        """Return the header with this name (in lower case), its lines joined (RFC 9110 §5.3); None if
        absent."""
        value = self._by_name.get(name.encode())
        return None if value is None else value.decode("latin-1")

    @property
    def query(self) -> dict[str, str]:
        """The arguments of the query string. If a name is repeated, its first value counts."""
        if self._query is None:
            self._query = parse_arguments(self.query_string.decode("latin-1")) if self.query_string else {}
        return self._query

    @property
    def cookies(self) -> dict[str, str]:
        """All cookies. If a name is repeated, the first one counts: it has the more specific path."""
        if self._cookies is None:
            self._cookies = {}
            for text in (self.header("cookie") or "").split(";"):
                name, equals, value = text.partition("=")
                if equals:
                    self._cookies.setdefault(name.strip(), value.strip())
        return self._cookies

    # --- what bodies.py needs --------------------------------------------------------------------------
    @property
    def content_type(self) -> str:
        return self.header("content-type") or ""

    @property
    def mimetype(self) -> str:
        """The media type without its parameters, in lower case."""
        return self.content_type.partition(";")[0].strip().lower()

    @property
    def content_length(self) -> int | None:
        """The announced length of the body, if there is one."""
        length = self.header("content-length") or ""
        is_number = length.isascii() and length.isdecimal() and len(length) <= LENGTH_DIGITS_MAX
        return int(length) if is_number else None

    @property
    def host(self) -> str:
        """The `Host` of the request, without a standard port; empty if the header is not valid."""
        host = self.header("host") or ""
        return host.removesuffix(STANDARD_PORTS.get(self.scheme, "")) if _HOST.fullmatch(host) else ""


class Response(msgspec.Struct):
    """A response. Each header is a pair, because `Set-Cookie` may be repeated."""

    status: int = 200
    body: bytes | AsyncIterable[bytes] = b""  # a FilePart (sendfile.py) is sent without copying it
    headers: list[tuple[str, str]] = []

    def close(self) -> None:
        """Close the file that the body is read from, if there is one."""
        close = getattr(self.body, "close", None)
        if close is not None:
            close()

    def add(self, name: str, value: str) -> Response:
        self.headers.append((name, value))
        return self


def render(value: Any, status: int = 200) -> Response:
    """Return a JSON response from a msgspec type."""
    return Response(status, msgspec.json.encode(value), [("Content-Type", JSON)])


def empty(status: int = 204) -> Response:
    """Return a response without a body."""
    return Response(status)


def parse_arguments(query: str) -> dict[str, str]:
    """Return the arguments of a query string. If a name is repeated, its first value counts."""
    arguments: dict[str, str] = {}
    for name, value in parse_qsl(query, keep_blank_values=True):
        arguments.setdefault(name, value)
    return arguments


def _joined(headers: Sequence[tuple[bytes, bytes]]) -> dict[bytes, bytes]:
    """Return the headers by name. Lines with the same name are joined (RFC 9110 §5.3; RFC 9113 §8.2.3)."""
    by_name = dict(headers)
    if len(by_name) == len(headers):
        return by_name
    by_name = {}
    for name, value in headers:
        if name in by_name:
            value = by_name[name] + (b"; " if name == b"cookie" else b", ") + value
        by_name[name] = value
    return by_name


def size_of(headers: Iterable[tuple[bytes, bytes]]) -> int:
    """Return the size of the headers in an HTTP/1.1 request."""
    return sum([len(name) + len(value) + 4 for name, value in headers])


class _Nothing:
    async def __aiter__(self) -> AsyncIterator[bytes]:
        yield b""


_NOTHING: Final = _Nothing()


class ArrivedBody:
    """A request body that can tell whether it has arrived whole. The server's bodies derive from it."""

    def take_whole(self) -> bytes | None:
        raise NotImplementedError
