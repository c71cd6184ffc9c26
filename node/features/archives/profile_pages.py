"""The page that offers a large profile as one ZIP file for each year."""

from node.features.archives.bundle_responses import profile_years
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node
from node.web.lists import user_named
from node.web.shell import Web

routes = Routes(WEB)


@routes.add("GET", "/@<username>/download", "A user's photos, as a ZIP file for each year")
async def profile_downloads(node: Node, web: Web, request: Request, viewer: int, username: str) -> Response:
    user = await node.database.with_rows(lambda rows: user_named(node, rows, viewer, username))
    return web.page(
        request, "profile_downloads.html", years=await profile_years(node, int(user.id), viewer),
        target=f"/v1/users/{user.id}/download", back=f"/@{user.username}",
    )  # fmt: skip
