"""Routes that block and unblock users."""

from functools import partial

from node.features.blocks import actions
from node.features.follows import reads as listings
from node.http.pagination import PageQuery, Users, render_people
from node.http.request import Response, empty
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from storage.rows import Reader

routes = Routes("follows")


@routes.add(
    "POST", "/v1/users/<id:user_id>/block", "Block a user: both unfollow and cannot see each other",
    answers={204: None}, problems=("not_found", "invalid_field"), idempotent_by_key=True,
)  # fmt: skip
async def block(caller: Caller, user_id: int) -> Response:
    await actions.block(caller, user_id)
    return empty()


@routes.add("DELETE", "/v1/users/<id:user_id>/block", "Unblock a user", answers={204: None})
async def unblock(caller: Caller, user_id: int) -> Response:
    await actions.unblock(caller, user_id)
    return empty()


@routes.add(
    "GET", "/v1/blocks", "Blocked accounts", query=PageQuery, answers={200: Users},
    problems=("invalid_cursor",),
)  # fmt: skip
def blocked(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    return render_people(node, viewer, query, "blocks", partial(listings.blocks, rows, viewer))
