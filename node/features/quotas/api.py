"""The route that shows what takes the caller's space."""

from node.features.quotas.reads import AccountSpace
from node.features.quotas.views import view_space
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.node import Node

routes = Routes("media")


@routes.add(
    "GET", "/v1/users/me/storage", "What takes your space", answers={200: AccountSpace}, scope="read:statuses"
)
async def own_space(node: Node, viewer: int) -> Response:
    return render(await view_space(node, viewer))
