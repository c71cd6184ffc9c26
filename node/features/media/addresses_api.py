"""Other addresses of the site, at which clients continue a long upload if this node stops answering."""

import msgspec

from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.node import Node

routes = Routes("site")


class Addresses(msgspec.Struct, frozen=True):
    urls: tuple[str, ...]


@routes.add(
    "GET", "/v1/site/addresses", "URLs of other nodes, for when this one does not answer",
    answers={200: Addresses},
)  # fmt: skip
async def addresses(node: Node, viewer: int) -> Response:
    return render(Addresses(await node.urls.others()))
