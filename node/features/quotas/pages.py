"""The page that shows what takes a member's space."""

from node.features.quotas.views import view_space
from node.http.problems import STORAGE_PAGE
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import ReadNode
from node.web.shell import Web
from storage.rows import Reader

routes = Routes(WEB)


@routes.add("GET", STORAGE_PAGE, "What takes your space")
def space_page(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    return web.page(request, "own_space.html", rows=rows, space=view_space(node, rows, viewer))
