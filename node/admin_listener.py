"""The admin listener: metrics, backups, and the admin routes for the CLI.

It is protected by the address that it listens on (by default only this machine) and by a token in the data
directory, which only the node's user can read.
"""

import hmac

from node.features.installation import App
from node.http.request import Request
from node.http.routes import Route
from node.operations.admin import backups_api
from node.runtime.key_files import admin_token
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.server.listener_routes import ListenerRoutes
from node.server.server import Server


def make_admin(node: Node, public: Server) -> ListenerRoutes:
    app = ListenerRoutes(node.settings.http)
    expected = admin_token(node.directory.keys).encode()

    async def check(route: Route, request: Request) -> None:
        given = (request.header("authorization") or "").removeprefix("Bearer ").encode()
        request.is_operator = hmac.compare_digest(given, expected)
        if route.sign_in == "required" and not request.is_operator:
            raise Problem("unauthenticated", "send the token in keys/admin.token of the data directory")

    node.metrics.watch_server(public.statistics, "http")
    for routes in (
        backups_api.routes,
        *(routes for routes in node.get(App).routes if routes.is_for_operator),
    ):
        app.serve(routes, node.services, check)
    return app
