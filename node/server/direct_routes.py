"""Requests that a connection answers itself, without the web framework, whose routing and objects take longer
than a cached page of a feed.

These are requests with an ordinary path, if they have no body or a JSON body. Their endpoints, checks and
response headers are the same as for all other requests. Uploads and forms pass through ASGI, but are routed
here as well. The framework routes the rest: HEAD, OPTIONS, and unusual or unknown paths.
"""

import re
from collections.abc import AsyncIterable, Callable
from functools import cache
from time import perf_counter
from typing import Any, Final

import msgspec

from node.http.request import Request, Response, size_of
from node.http.routes import PARAMETER
from node.runtime.problems import Problem
from node.runtime.settings import Http
from node.server import response_rules
from node.server.asgi import Ends, without_body_timeout
from node.server.endpoints import Endpoint, Observe
from node.server.http1_parser import WEBSOCKET, RequestHead
from node.server.request_target import OVERRIDE
from node.server.websockets import SWITCHING, handshake_headers

# Characters that mean themselves in a path. Slashes are not doubled.
ORDINARY: Final = re.compile(r"(?:/[A-Za-z0-9._~@!$&'()*+,;=:-]+)+/?|/")
METHODS: Final = frozenset({"GET", "POST", "PUT", "PATCH", "DELETE"})  # not OPTIONS, because of CORS
RECENT_PATHS_MAX: Final = 1000  # of each method: thousands of people ask for the same event or post
RECENT_PATH_MAX: Final = 200  # characters
CONVERTERS: Final = {"": "([^/]+)", "id": "(0|[1-9][0-9]{0,18})"}  # as in application.py
CLIENT_LEFT: Final = 499  # the status in metrics if there was no response

Match = tuple[Endpoint, dict[str, Any]]  # with the parameters in the path


class Found(msgspec.Struct):
    """The endpoint of a request, and the parameters in its path."""

    endpoint: Endpoint
    path: str
    query_string: bytes
    parameters: dict[str, Any]
    began: float  # perf_counter


class Paths:
    """The endpoints for one method, by path."""

    def __init__(self) -> None:
        self._fixed: dict[str, Endpoint] = {}  # without parameters
        self._named: dict[int, tuple[Endpoint, list[tuple[str, str]]]] = {}  # by group in the pattern
        self._groups = 1
        self._pattern: re.Pattern[str] | None = None  # of all paths with parameters; made when first needed
        self._recent: dict[str, Match] = {}  # found by the pattern

    def add(self, endpoint: Endpoint, names: list[tuple[str, str]]) -> None:
        route = endpoint.route
        if not names:
            self._fixed[route.path] = endpoint
            return
        self._named[self._groups] = endpoint, names
        self._groups += 1 + len(names)
        self._pattern = None
        self._recent.clear()

    def find(self, path: str) -> Match | None:
        """Return the endpoint of a path, and its parameters."""
        endpoint = self._fixed.get(path)
        if endpoint is not None:
            return endpoint, {}
        recent = self._recent.get(path)
        if recent is not None:
            return recent
        if not self._named or not ORDINARY.fullmatch(path):
            return None
        if self._pattern is None:
            self._pattern = re.compile("|".join(_pattern_of(e.route.path) for e, _ in self._named.values()))
        match = self._pattern.fullmatch(path)
        if match is None or match.lastindex is None:
            return None
        endpoint, names = self._named[match.lastindex]
        texts = match.groups()[match.lastindex :]
        values = zip(names, texts, strict=False)
        matched = (
            endpoint,
            {name: int(text) if converter == "id" else text for (converter, name), text in values},
        )
        if len(path) <= RECENT_PATH_MAX:
            if len(self._recent) >= RECENT_PATHS_MAX:
                self._recent.clear()
            self._recent[path] = matched
        return matched


@cache
def _pattern_of(path: str) -> str:
    """Return a regular expression with one group for the whole path, and one for each parameter."""
    first, *rest = PARAMETER.split(path)
    pattern = re.escape(first)
    for converter, literal in zip(rest[0::3], rest[2::3], strict=True):
        pattern += CONVERTERS[converter or ""] + re.escape(literal)
    return f"({pattern})"


class DirectRoutes:
    """The endpoints of one listener that can be called directly."""

    def __init__(self, http: Http, observe: Observe) -> None:
        self._http = http
        self._paced_http = without_body_timeout(http)
        self._observe = observe
        self._paths: dict[bytes, Paths] = {}  # by method

    def add(self, endpoint: Endpoint) -> None:
        """Add the endpoint if its parameters are known here."""
        route = endpoint.route
        names = PARAMETER.findall(route.path)
        is_known = all(converter in CONVERTERS for converter, _ in names)
        if route.method in METHODS and is_known:
            self._paths.setdefault(route.method.encode(), Paths()).add(endpoint, names)

    def match(self, method: bytes, path: str) -> Match | None:
        """Return the endpoint for a decoded path; None if the web framework must route it."""
        paths = self._paths.get(method)
        return None if paths is None else paths.find(path)

    def find(self, head: RequestHead) -> Found | None:
        """Return the endpoint that answers a request; None if it must pass through ASGI."""
        began = perf_counter()
        paths = self._paths.get(head.method)
        if paths is None or (head.has_body and head.method == b"GET"):
            return None
        if head.method == b"POST" and OVERRIDE in dict(head.headers):
            return None
        if size_of(head.headers) + len(head.target) > self._http.header_bytes_max:
            return None
        target, _, query = head.target.partition(b"?")
        path = self._http.within(target.decode("latin-1"))
        matched = paths.find(path)
        if matched is None:
            return None
        route = matched[0].route
        if head.upgrade and not (head.upgrade == WEBSOCKET and SWITCHING in route.answers):
            return None
        has_form = route.method != "GET" and (route.tag == "web" or route.upload is not None or route.form)
        return None if has_form else Found(matched[0], path, query, matched[1], began)

    async def respond(
        self,
        matched: Found,
        head: RequestHead,
        ends: Ends,
        body: AsyncIterable[bytes] | None = None,
        end_turn: Callable[[], None] = lambda: None,
    ) -> Response:
        """Call the endpoint. Returns the response as it is sent."""
        request = Request(
            matched.endpoint.route.method,
            matched.path,
            query_string=matched.query_string,
            headers=head.headers,
            parameters=matched.parameters,
            body=body,
            peer=ends.client[0],
            scheme=ends.scheme,
            http=self._paced_http if ends.is_paced else self._http,
            end_turn=end_turn,
        )
        if head.upgrade:
            return await self._upgrade(matched.endpoint, request)
        return response_rules.finish(request, await self.answer(matched.endpoint, request))

    async def _upgrade(self, endpoint: Endpoint, request: Request) -> Response:
        """Answer the handshake of a WebSocket."""
        try:
            headers = handshake_headers(dict(request.headers))
        except Problem as problem:
            return response_rules.finish(request, endpoint.on_problem(request, problem))
        request.is_socket = True
        response = await self.answer(endpoint, request)
        if response.status != SWITCHING:
            return response_rules.finish(request, response)
        response.headers += headers
        return response

    async def answer(self, endpoint: Endpoint, request: Request) -> Response:
        """Call the endpoint. Reader processes override this."""
        return await endpoint.respond(request)

    def count_rejection(self) -> None:
        """Count a read that was rejected because of overload."""
        self._observe("none", "GET", 503, 0.0)

    def end(self, matched: Found, status: int) -> None:
        """Count the request, whose response was sent. `status` is CLIENT_LEFT if the client left before."""
        self._observe(
            matched.endpoint.route.path, matched.endpoint.route.method, status, perf_counter() - matched.began
        )
