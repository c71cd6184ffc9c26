"""Serves routes with Quart. No other module of the routes knows the web framework.

`mount_endpoints` adds routes to an application. The framework only finds the route of a request: our
`Request` and `Response` pass through it unchanged.
"""

from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from typing import Any

from quart import Quart, has_request_context
from quart import Response as QuartResponse
from quart import request as current_request
from quart.wrappers.response import DataBody
from werkzeug.exceptions import HTTPException

from node.http.problems import FRAMEWORK_CODES, answer
from node.http.request import Request, Response
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.server.endpoints import Endpoint, Fallback

log = get_logger("http")


def mount_endpoints(app: Quart, endpoints: Iterable[Endpoint]) -> None:
    for endpoint in endpoints:
        route, view = endpoint.route, _view(endpoint)
        for path in (route.path, f"{route.path}/") if route.allows_slash else (route.path,):
            app.add_url_rule(path, f"{route.method} {path}", view, methods=[route.method])


def _view(endpoint: Endpoint) -> Callable[..., Any]:
    async def view(**parameters: Any) -> QuartResponse:
        return to_quart(await endpoint.respond(request_of(_request(), parameters)))

    return view


def mount_fallback(app: Quart, fallback: Fallback) -> None:
    """Let `fallback` respond to requests without a route: `not_found`, or `method_not_allowed` with
    `Allow`."""

    async def view(error: HTTPException) -> QuartResponse:
        return to_quart(await fallback(request_of(_request(), {}), problem_of_framework(error)))

    app.register_error_handler(404, view)
    app.register_error_handler(405, view)


def install_problems(app: Quart) -> None:
    """Convert errors that were raised outside of mounted routes to problems."""

    async def on_problem(error: Problem) -> QuartResponse:
        return to_quart(answer(error))

    async def on_framework_error(error: HTTPException) -> Any:
        if error.code is None or error.code < 400:
            return error.get_response()  # a redirect
        return to_quart(answer(problem_of_framework(error)))

    async def on_bug(error: Exception) -> QuartResponse:
        request_id = _request().ours.id if has_request_context() else None
        log.error("request_failed", request_id=request_id, exc_info=error)
        return to_quart(answer(Problem("internal")))

    app.register_error_handler(Problem, on_problem)
    app.register_error_handler(HTTPException, on_framework_error)
    app.register_error_handler(Exception, on_bug)


def problem_of_framework(error: HTTPException) -> Problem:
    """Return the problem for an error of the web framework, with the methods that a 405 allows."""
    allowed = getattr(error, "valid_methods", None)
    headers = {"Allow": ", ".join(sorted(allowed))} if allowed else None
    return Problem(FRAMEWORK_CODES.get(error.code or 0, "malformed_request"), headers=headers)


def _request() -> Any:
    """Return the current request of the framework, without its slow proxy object."""
    return current_request._get_current_object()


def request_of(request: Any, parameters: Mapping[str, Any]) -> Request:
    """Our request behind a request of an `Application`."""
    ours: Request = request.ours
    ours.parameters = parameters
    return ours


class _Response(QuartResponse):
    """Carries our response through the framework."""

    ours: Response


def to_quart(response: Response) -> QuartResponse:
    carrier = _Response(b"", response.status)
    carrier.ours = response
    return carrier


def from_quart(response: Any) -> Response:
    """Our response. The framework itself makes some, such as redirects to a path without a last slash."""
    if isinstance(response, _Response):
        return response.ours
    body = response.response
    content = body.data if isinstance(body, DataBody) else _parts(body)
    return Response(response.status_code, content, list(response.headers.items()))


async def _parts(body: Any) -> AsyncIterator[bytes]:
    async with body as parts:
        async for part in parts:
            yield part
