"""The web application without its routes: common processing of all requests.

Every request gets an id, metrics, CORS and security headers (`response_rules.py`). `RequestHandler` does this
between the server and Quart, because each of Quart's hooks would take tens of microseconds. Most requests
do not come here at all (`direct_routes.py`).
"""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing, nullcontext
from time import perf_counter
from typing import Any

import trio
from quart.routing import QuartRule
from quart_trio import QuartTrio
from quart_trio.asgi import TrioASGIHTTPConnection
from quart_trio.wrappers.request import TrioRequest
from werkzeug.routing import BaseConverter

from node.http.problems import answer
from node.http.request import Request, Response, size_of
from node.http.routes import Check, OnProblem, Routes
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.runtime.settings import Http
from node.server import response_rules
from node.server.asgi import END_TURN, IS_PACED, PROBLEM, without_body_timeout
from node.server.direct_routes import DirectRoutes, Match
from node.server.early_answers import parts_of
from node.server.endpoints import Observe, answer_problem, check_nothing, endpoints_of
from node.server.event_streams import ENDS_TURN, EventBody
from node.server.quart_adapter import from_quart, install_problems, mount_endpoints, to_quart
from node.server.request_body import LimitedBody
from node.server.request_target import SERVER, in_origin_form, overridden_method

log = get_logger("http")


class LimitedRequest(TrioRequest):
    """A request with a `LimitedBody` and what our code needs of it."""

    body_class = LimitedBody
    ours: Request  # what handlers get


class RequestHandler(TrioASGIHTTPConnection):
    """Processes one request, between the server and Quart."""

    app: Application

    async def __call__(self, receive: Any, send: Any) -> None:
        scope: Any = in_origin_form(self.scope)
        if scope is None:
            problem = Problem("malformed_request", "the request line names no path")
            await self._reject(problem, send)
            return
        if scope is not self.scope:
            scope["path"] = self.app.http.within(scope["path"])
            self.scope = scope
        if method := overridden_method(scope):
            scope = {**scope, "method": method}
            self.scope = scope
        size = size_of(self.scope["headers"])
        bytes_max = self.app.http.header_bytes_max
        if size + len(self.scope["raw_path"]) + len(self.scope["query_string"]) > bytes_max:
            problem = Problem("headers_too_large", f"the request's headers may have {bytes_max} bytes")
            await self._reject(problem, send)
            return
        request: Any = self._create_request_from_scope(send)
        if self._has_no_body():
            # Most requests have no body and a short response, so they need no task that watches the client.
            if (await receive())["type"] == "http.disconnect":
                return
            request.body.set_complete()
            await self.handle_request(None, request, send, receive)
            return
        if self.scope["http_version"] >= "2":
            request.body.unread_max = 0  # flow control limits the unread bytes (http2/frames.py)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.handle_messages, nursery, request, receive)
            nursery.start_soon(self.handle_request, nursery, request, send)

    def _has_no_body(self) -> bool:
        """Return whether the headers rule out a body (RFC 9112 §6.3). On HTTP/2 they cannot."""
        return self.scope["http_version"] < "2" and not any(
            name in (b"content-length", b"transfer-encoding") for name, _ in self.scope["headers"]
        )

    def _waits_for_continue(self) -> bool:
        """Return whether the client waits for `100 Continue` before it sends the body (RFC 9110 §10.1.1)."""
        return self.scope["http_version"] >= "1.1" and any(
            name == b"expect" and value.lower() == b"100-continue" for name, value in self.scope["headers"]
        )

    async def handle_messages(self, nursery: trio.Nursery, request: Any, receive: Any) -> None:  # type: ignore[override]
        body = request.body
        if self._waits_for_continue():
            await body.wanted()  # the first `receive` sends `100 Continue`
        while True:
            message = await receive()
            if message["type"] == "http.disconnect":
                break
            body.append(message.get("body", b""))
            body.problem = message.get(PROBLEM)
            if body.problem is not None or not message.get("more_body", False):
                body.set_complete()
            await body.room()
        nursery.cancel_scope.cancel()

    async def handle_request(  # type: ignore[override]
        self, nursery: trio.Nursery | None, request: Any, send: Any, receive: Any = None
    ) -> None:
        """Run the request. `nursery` runs `handle_messages` for the body; it is None if there is no body."""
        began, took = perf_counter(), None
        request.ours = self._ours(request)
        response: Response | None = None
        status = 499  # the client left before the response
        matched = self.app.direct.match(request.method.encode(), request.path)
        try:
            response = await self._answer(request, matched)
            status = response.status
            if not request.body.complete and (request.body.is_wanted or not self._waits_for_continue()):
                await request.body.drain()
            request.body.discard()
            if isinstance(response.body, EventBody):
                took = perf_counter() - began  # how long the client stays means nothing
            if nursery is None and not isinstance(response.body, bytes):
                await self._send_while_there(send, receive, response)
            else:
                await _send(send, response)
        finally:
            request.routing_exception = None  # its traceback refers to the request, which is a cycle
            rule = request.url_rule
            route = matched[0].route.path if matched else rule.rule if rule else "none"
            seconds = perf_counter() - began if took is None else took
            self.app.observe(route, request.method, status, seconds)
            if response is not None:
                response.close()
        if nursery is not None:
            nursery.cancel_scope.cancel()

    def _ours(self, request: Any) -> Request:
        scope: Any = self.scope
        client = scope.get("client")
        return Request(
            request.method,
            request.path,
            query_string=request.query_string,
            headers=list(self.scope["headers"]),
            body=request.body,
            peer=client[0] if client else "",
            scheme=request.scheme,
            http=without_body_timeout(self.app.http) if scope.get(IS_PACED) else self.app.http,
            end_turn=scope.get(END_TURN, lambda: None),
        )

    async def _send_while_there(self, send: Any, receive: Any, response: Response) -> None:
        """Send a long response, and stop if the client disconnects."""

        async def watch(sending: trio.Nursery) -> None:
            while (await receive())["type"] != "http.disconnect":
                pass
            sending.cancel_scope.cancel()

        async with trio.open_nursery() as sending:
            sending.start_soon(watch, sending)
            await _send(send, response)
            sending.cancel_scope.cancel()

    async def _answer(self, request: Any, matched: Match | None) -> Response:
        ours = request.ours
        if matched is not None:
            endpoint, ours.parameters = matched
            response = await endpoint.respond(ours)
        elif self.scope["path"] == SERVER:
            response = response_rules.server_options()
        elif response_rules.is_preflight(ours):
            response = response_rules.preflight()
        else:
            try:
                response = from_quart(await self.app.handle_request(request))
            except Exception as error:
                log.error("request_failed", request_id=ours.id, exc_info=error)
                response = answer(Problem("internal"))
        return response_rules.finish(ours, response)

    async def _reject(self, problem: Problem, send: Any) -> None:
        """Respond without running a route or reading the body."""
        status, headers, body = parts_of(problem)
        origin = next(
            (value.decode("latin-1") for name, value in self.scope["headers"] if name == b"origin"), None
        )
        cors = response_rules.cors_headers(origin, self.app.http.cors_origins)
        headers += [(name.lower().encode(), value.encode("latin-1")) for name, value in cors.items()]
        self.app.observe("none", self.scope["method"], status, 0.0)
        await send({"type": "http.response.start", "status": status, "headers": headers})
        await send({"type": "http.response.body", "body": body, "more_body": False})


async def _send(send: Any, response: Response) -> None:
    """Send a response through ASGI."""
    body, headers = response.body, response_rules.encode_headers(response.headers)
    start: dict[str, Any] = {"type": "http.response.start", "status": response.status, "headers": headers}
    if isinstance(body, EventBody):
        start[ENDS_TURN] = True
    await send(start)
    if isinstance(body, bytes):
        await send({"type": "http.response.body", "body": body, "more_body": False})
        return
    async with aclosing(body) if isinstance(body, AsyncGenerator) else nullcontext(body) as parts:
        async for part in parts:
            await send({"type": "http.response.body", "body": part, "more_body": True})
    await send({"type": "http.response.body", "body": b"", "more_body": False})


class IdConverter(BaseConverter):
    """An id in a path: a decimal number of up to 64 bits. Anything else is not found (404), like an unknown
    id.

    Only the pattern may reject a value. If `to_python` did, werkzeug could report a wrong method instead.
    """

    regex = "(?:0|[1-9][0-9]{0,18})"

    def to_python(self, value: str) -> int:
        return int(value)


class MatchingRule(QuartRule):
    """A rule that only matches paths. Compiling the code that builds URLs would take a third of a start."""

    def _compile_builder(self, append_unknown: bool = True) -> Any:
        return lambda *_, **__: None


class Application(QuartTrio):
    """A QuartTrio that uses `RequestHandler` and responds to every error with a problem."""

    request_class = LimitedRequest
    url_rule_class: Any = MatchingRule
    asgi_http_class = RequestHandler

    def __init__(self, name: str, http: Http, observe: Observe) -> None:
        super().__init__(name, static_folder=None)
        self.http = http
        self.observe = observe
        self.direct = DirectRoutes(http, observe)
        # The routes limit bodies (http/bodies.py), and connections have timeouts for sending
        # (connections.py).
        self.config.update(MAX_CONTENT_LENGTH=None, BODY_TIMEOUT=None, RESPONSE_TIMEOUT=None)
        self.config["PROVIDE_AUTOMATIC_OPTIONS"] = True
        self.url_map.merge_slashes = False
        self.url_map.converters["id"] = IdConverter
        install_problems(self)

    def serve(
        self,
        routes: Routes,
        given: Mapping[type, Any],
        check: Check = check_nothing,
        on_problem: OnProblem = answer_problem,
    ) -> None:
        """Serve `routes`. The parameters are those of `endpoints_of`."""
        endpoints = endpoints_of(routes, given, check, on_problem)
        mount_endpoints(self, endpoints)
        for endpoint in endpoints:
            self.direct.add(endpoint)

    async def make_response(self, result: Any) -> Any:
        """Convert what a view returned, which may be our `Response`, to Quart's response."""
        return await super().make_response(to_quart(result) if isinstance(result, Response) else result)

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        if self.http.path and "path" in scope:
            scope = {**scope, "path": self.http.within(scope["path"])}
        await super().__call__(scope, receive, send)


def make_application(http: Http, observe: Observe | None = None) -> Application:
    """Return an application without routes. `observe` is called for every request (Metrics.observe)."""
    return Application("heliograph", http, observe or (lambda _route, _method, _status, _seconds: None))
