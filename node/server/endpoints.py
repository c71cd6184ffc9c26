"""A route as the server calls it: with the checks before its handler, and its errors as problems."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

import msgspec

from cluster.routing.footprint import FOOTPRINT
from node.http.conditions import SAFE
from node.http.problem_mapping import after_write, problem_of
from node.http.problems import answer
from node.http.request import Request, Response
from node.http.routes import Answer, Check, OnProblem, Route, Routes
from node.runtime.database import BEHIND
from node.runtime.logs import get_logger
from node.runtime.node import ForMainProcess
from node.runtime.problems import Problem
from node.server.overload import LOAD

log = get_logger("http")

Observe = Callable[[str, str, int, float], None]  # route, method, status, seconds
Fallback = Callable[[Request, Problem], Awaitable[Response]]  # for requests without a route


async def check_nothing(_route: Route, _request: Request) -> None:
    """The check of listeners whose routes need no sign-in and have no rate limits."""


def answer_problem(_request: Request, problem: Problem) -> Response:
    return answer(problem)


class Endpoint(msgspec.Struct, frozen=True):
    """One route of a listener."""

    route: Route
    handle: Answer
    check: Check = check_nothing
    on_problem: OnProblem = answer_problem

    async def respond(self, request: Request) -> Response:
        """Run the checks and the handler."""
        footprint = request.footprint
        token = FOOTPRINT.set(footprint)
        footprint.is_write = request.method not in SAFE
        if (load := LOAD.get()) is not None:
            footprint.turn.parking = load.parked_writes if footprint.is_write else load.parked_reads
        try:
            await self.check(self.route, request)
            footprint.has_written = False  # renewing a session's cookie is not what the client asked for
            response = await self.handle(request)
            if response.status == 303 and request.is_form_of_script:
                response.status = 204  # browsers hide redirects from scripts
            return response
        except ForMainProcess:
            raise
        except Exception as error:
            problem = problem_of(error)
            if problem is None:
                log.error("request_failed", request_id=request.id, exc_info=error)
                problem = Problem("internal")
            elif problem.code == "not_found" and request.is_behind and request.method not in SAFE:
                # Clients give up after a 404, and only responses to reads can be marked as stale.
                problem = Problem("unavailable", BEHIND)
            if footprint.has_written and request.method not in SAFE:
                problem = after_write(problem)
            return self.on_problem(request, problem)
        finally:
            footprint.is_watched = False  # for tasks that the handler has left running
            footprint.side_reads = None  # they refer to the request, which would be a cycle
            problem = None  # likewise: its traceback refers to this frame
            footprint.turn.end()
            FOOTPRINT.reset(token)


def endpoints_of(
    routes: Routes, given: Mapping[type, Any], check: Check, on_problem: OnProblem
) -> list[Endpoint]:
    """`given` are the parameters that handlers can take besides those of the request."""
    return [
        Endpoint(route, routes.answer(route, handler, given), check, on_problem)
        for route, handler in routes.handlers
    ]
