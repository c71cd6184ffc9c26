"""Close friends and muted people. Only the signed-in user sees these lists, and nobody is notified."""

from functools import partial

from node.features.follows import actions, reads
from node.http.pagination import PageQuery, Users, render_people
from node.http.request import Response, empty
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from storage.rows import Reader

routes = Routes("follows")


@routes.add(
    "GET", "/v1/close-friends", "Your close friends", query=PageQuery, answers={200: Users},
    problems=("invalid_cursor",),
)  # fmt: skip
def close_friends(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    page_of = partial(reads.close_friends, rows, viewer)
    return render_people(node, viewer, query, "close-friends", page_of)


@routes.add(
    "POST", "/v1/users/<id:user_id>/close-friend",
    "Add a follower to your close friends, who see posts for this audience", answers={204: None},
    problems=("not_found", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def add_close_friend(caller: Caller, user_id: int) -> Response:
    await actions.add_close_friend(caller, user_id)
    return empty()


@routes.add(
    "DELETE", "/v1/users/<id:user_id>/close-friend", "Remove somebody from your close friends",
    answers={204: None},
)  # fmt: skip
async def remove_close_friend(caller: Caller, user_id: int) -> Response:
    await actions.remove_close_friend(caller, user_id)
    return empty()


@routes.add(
    "GET", "/v1/mutes", "The people whom you muted", query=PageQuery, answers={200: Users},
    problems=("invalid_cursor",),
)  # fmt: skip
def muted(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    return render_people(node, viewer, query, "mutes", partial(reads.mutes, rows, viewer))


@routes.add(
    "POST", "/v1/users/<id:user_id>/mute",
    "Mute a user: see nothing of them in your feed, notifications and suggestions", answers={204: None},
    problems=("not_found", "invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def mute(caller: Caller, user_id: int) -> Response:
    await actions.mute(caller, user_id)
    return empty()


@routes.add("DELETE", "/v1/users/<id:user_id>/mute", "Unmute a user", answers={204: None})
async def unmute(caller: Caller, user_id: int) -> Response:
    await actions.unmute(caller, user_id)
    return empty()
