"""The page that shows what takes a member's space."""

from node.features.quotas.views import view_space
from node.http.problems import STORAGE_PAGE
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node
from node.web.shell import Web

routes = Routes(WEB)


@routes.add("GET", STORAGE_PAGE, "What takes your space")
async def space_page(node: Node, web: Web, request: Request, viewer: int) -> Response:
    space = await view_space(node, viewer)
    return await node.database.with_rows(
        lambda rows: web.page(request, "own_space.html", rows=rows, space=space)
    )
