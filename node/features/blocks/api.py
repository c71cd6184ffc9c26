"""Routes that block and unblock users."""

from functools import partial

from node.features.blocks import commands as blocks
from node.features.follows import reads as listings
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PageQuery, Users, render_people
from node.http.request import Request, Response, empty
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.social import visibility
from storage.ids import partition_of
from storage.rows import Reader

routes = Routes("follows")


@routes.add(
    "POST", "/v1/users/<id:user_id>/block", "Block a user: both unfollow and cannot see each other",
    answers={204: None}, problems=("not_found", "invalid_field"), idempotent_by_key=True,
)  # fmt: skip
async def block(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, user_id: int
) -> Response:
    async with idempotency.once(request) as retry:
        home, other = partition_of(viewer), partition_of(user_id)
        if not is_blockable(node, viewer, user_id):
            if other < node.partitions:  # another node may have signed this user up a moment ago
                await node.database.require_current(other)
            if not is_blockable(node, viewer, user_id):
                raise visibility.user_not_found(user_id)
        command = blocks.BlockUser(viewer, user_id)
        done = await node.database.do(home, command, by=viewer, retry=retry, delivered_to=other)
        add_token(request, done)
    return empty()


def is_blockable(node: Node, viewer: int, user: int) -> bool:
    with node.database.read() as rows:
        return visibility.is_blockable(rows, user, viewer)


@routes.add("DELETE", "/v1/users/<id:user_id>/block", "Unblock a user", answers={204: None})
async def unblock(node: Node, request: Request, viewer: int, user_id: int) -> Response:
    command = blocks.UnblockUser(viewer, user_id)
    done = await node.database.do(
        partition_of(viewer), command, grows=False, delivered_to=partition_of(user_id)
    )
    add_token(request, done)
    return empty()


@routes.add(
    "GET", "/v1/blocks", "Blocked accounts", query=PageQuery, answers={200: Users},
    problems=("invalid_cursor",),
)  # fmt: skip
def blocked(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    return render_people(node, viewer, query, "blocks", partial(listings.blocks, rows, viewer))
