"""The public listener: all routes of the API and the web app."""

from collections.abc import Sequence
from functools import partial

from node.features.installation import App
from node.http import forwarded, openapi
from node.http.app_paths import APP_TAG, SERVER_TAG
from node.http.request import Request, Response
from node.http.request_checks import WEB, RequestChecks
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.version import VERSION
from node.server.listener_routes import ListenerRoutes
from node.web.asset_pages import make_fallback
from node.web.shell import Web


def _answer_problem(node: Node, web: Web, routes: Routes, request: Request, problem: Problem) -> Response:
    if routes.on_problem:
        return routes.on_problem(node, request, problem)
    return forwarded.answer_problem(node, request, web.worded(request, problem))


def make_api(node: Node, other_routes: Sequence[Routes] = ()) -> ListenerRoutes:
    """Return the application of the public listener, with `other_routes` routes."""
    http, web, installed = node.settings.http, node.get(Web), node.get(App).routes
    check = RequestChecks(node, web.cookies, web.read_header).check
    listener = ListenerRoutes(http, node.metrics.observe, make_fallback(web, check))
    for routes in (*installed, *other_routes):
        answer_problem = partial(_answer_problem, node, web, routes)
        has_error_pages = routes.tag == WEB and routes.on_problem is None
        listener.serve(routes, node.services, check, web.problem if has_error_pages else answer_problem)
    described = [
        route
        for routes in installed
        if routes.tag not in (WEB, APP_TAG, SERVER_TAG)
        for route, _ in routes.handlers
    ]
    listener.serve(openapi.docs(lambda: described, version=VERSION, root=http.path), node.services)
    return listener
