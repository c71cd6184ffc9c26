"""The first page for admins."""

from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.operations.admin.overview import read_overview
from node.runtime.node import Node
from node.web.admin_shell import admin_page
from node.web.shell import Web

routes = Routes(WEB)


@routes.add("GET", "/admin", "The state of the site at a glance", admins_only=True)
async def overview_page(node: Node, web: Web, request: Request, viewer: int) -> Response:
    return admin_page(web, request, "admin_overview.html", overview=await read_overview(node, viewer))
