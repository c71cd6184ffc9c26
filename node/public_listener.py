"""The public listener: all routes of the API and the web app."""

from collections.abc import Sequence
from functools import partial
from importlib.metadata import version

from node.features.installation import App
from node.http import forwarded, openapi
from node.http.request_checks import WEB, RequestChecks
from node.http.routes import Routes
from node.runtime.node import Node
from node.server.application import Application, make_application
from node.server.quart_adapter import mount_fallback
from node.web.asset_pages import make_fallback
from node.web.shell import Web


def make_api(node: Node, other_routes: Sequence[Routes] = ()) -> Application:
    """Return the application of the public listener, with `other_routes` routes."""
    http, web, installed = node.settings.http, node.get(Web), node.get(App).routes
    listener = make_application(http, node.metrics.observe)
    check = RequestChecks(node, web.cookies).check
    for routes in (*installed, *other_routes):
        answer_problem = partial(routes.on_problem or forwarded.answer_problem, node)
        listener.serve(routes, node.services, check, web.problem if routes.tag == WEB else answer_problem)
    mount_fallback(listener, make_fallback(web, check))
    described = [route for routes in installed if routes.tag != WEB for route, _ in routes.handlers]
    listener.serve(
        openapi.docs(lambda: described, version=version("heliograph"), root=http.path), node.services
    )
    return listener
