"""Close friends and muted people. Only the signed-in user sees these lists, and nobody is notified."""

from functools import partial

import msgspec

from node.features.follows import reads as listings
from node.features.follows.close_friend_commands import AddCloseFriend, RemoveCloseFriend
from node.features.follows.mute_commands import MuteUser, UnmuteUser
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PageQuery, Users, render_people
from node.http.request import Request, Response, empty
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import visibility
from node.social.feature_levels import Level
from storage.ids import partition_of
from storage.rows import Reader

routes = Routes("follows")


@routes.add(
    "GET", "/v1/close-friends", "Your close friends", query=PageQuery, answers={200: Users},
    problems=("invalid_cursor",),
)  # fmt: skip
def close_friends(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    page_of = partial(listings.close_friends, rows, viewer)
    return render_people(node, viewer, query, "close-friends", page_of)


@routes.add(
    "POST", "/v1/users/<id:user_id>/close-friend",
    "Add a follower to your close friends, who see posts for this audience", answers={204: None},
    problems=("not_found", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def add_close_friend(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, user_id: int
) -> Response:
    async with idempotency.once(request):  # adding somebody twice changes nothing
        await change(node, request, AddCloseFriend(viewer, user_id))
    return empty()


@routes.add(
    "DELETE", "/v1/users/<id:user_id>/close-friend", "Remove somebody from your close friends",
    answers={204: None},
)  # fmt: skip
async def remove_close_friend(node: Node, request: Request, viewer: int, user_id: int) -> Response:
    await change(node, request, RemoveCloseFriend(viewer, user_id))
    return empty()


@routes.add(
    "GET", "/v1/mutes", "The people whom you muted", query=PageQuery, answers={200: Users},
    problems=("invalid_cursor",),
)  # fmt: skip
def muted(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    return render_people(node, viewer, query, "mutes", partial(listings.mutes, rows, viewer))


@routes.add(
    "POST", "/v1/users/<id:user_id>/mute",
    "Mute a user: see nothing of them in your feed, notifications and suggestions", answers={204: None},
    problems=("not_found", "invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def mute(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, user_id: int
) -> Response:
    async with idempotency.once(request):  # muting somebody twice changes nothing
        await change(node, request, MuteUser(viewer, user_id))
    return empty()


@routes.add("DELETE", "/v1/users/<id:user_id>/mute", "Unmute a user", answers={204: None})
async def unmute(node: Node, request: Request, viewer: int, user_id: int) -> Response:
    await change(node, request, UnmuteUser(viewer, user_id))
    return empty()


# --- shared with the web app ---------------------------------------------------------------------------
def check_level(node: Node) -> None:
    """Raises Problem unavailable while some nodes of the cluster are older."""
    if node.engine.level < Level.CONVERSATIONS:
        raise Problem("unavailable", "all nodes of the cluster must be upgraded first")


async def change(node: Node, request: Request, command: msgspec.Struct) -> None:
    """Carry out a command about another user. Raises Problem, Refused."""
    check_level(node)
    if isinstance(command, MuteUser | AddCloseFriend):
        await _check_user(node, request.viewer, command.other)
    home = partition_of(request.viewer)
    add_token(request, await node.database.do(home, command))
    await node.database.visible(home)


async def _check_user(node: Node, viewer: int, other: int) -> None:
    """Raises Refused `not_found` if the viewer may not see the user."""
    if not _is_visible(node, viewer, other):
        home = partition_of(other)
        if home < node.partitions:  # another node may have signed this user up a moment ago
            await node.database.require_current(home)
        if not _is_visible(node, viewer, other):
            raise visibility.user_not_found(other)


def _is_visible(node: Node, viewer: int, other: int) -> bool:
    with node.database.read() as rows:
        return visibility.account_access(rows, other, viewer).account
