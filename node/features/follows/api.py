"""Follows and follow requests."""

from functools import partial

import msgspec

from node.features.follows import actions, reads
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PageQuery, Users, render_people
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from storage.ids import IdError, parse_id
from storage.rows import Reader

routes = Routes("follows")


class NewFollow(Body, frozen=True):
    followed_id: str


class FollowStatus(msgspec.Struct, frozen=True):
    status: str  # "SUCCESS" | "REQUESTED"


# --- following -----------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/follows", "Follow a user, or ask to follow a private account", body=NewFollow,
    answers={200: FollowStatus},
    problems=("not_found", "too_many_follows", "invalid_field", "new_account_limit"),
    idempotent_by_key=True,
)  # fmt: skip
async def follow_named(
    node: Node, request: Request, idempotency: IdempotencyKeys, body: NewFollow
) -> Response:
    try:
        author = parse_id(body.followed_id)
    except IdError as error:
        raise Problem("invalid_field", f"followed_id: {error}") from None
    async with idempotency.once(request, body.followed_id.encode()) as retry:
        caller = caller_of(node, request, retry)
        await actions.reserve_retry_key(caller)
        return await follow_user(caller, author)


@routes.add(
    "POST", "/v1/users/<id:user_id>/follow", "Follow a user, or ask to follow a private account",
    answers={200: FollowStatus},
    problems=("not_found", "too_many_follows", "invalid_field", "new_account_limit"),
    idempotent_by_key=True,
)  # fmt: skip
async def follow_user(caller: Caller, user_id: int) -> Response:
    is_granted = await actions.follow(caller, user_id)
    return render(FollowStatus("SUCCESS" if is_granted else "REQUESTED"))


@routes.add(
    "DELETE", "/v1/follows/<id:followed_id>", "Unfollow a user, or withdraw a follow request",
    answers={204: None},
)  # fmt: skip
async def unfollow_named(caller: Caller, followed_id: int) -> Response:
    await actions.unfollow(caller, followed_id)
    return empty()


@routes.add(
    "DELETE", "/v1/users/<id:user_id>/follow", "Unfollow a user, or withdraw a follow request",
    answers={204: None},
)  # fmt: skip
async def unfollow_user(caller: Caller, user_id: int) -> Response:
    await actions.unfollow(caller, user_id)
    return empty()


# --- lists ---------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/users/<id:user_id>/followers", "A user's followers, newest first", query=PageQuery,
    answers={200: Users}, sign_in="optional", problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def followers(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, user_id: int) -> Response:
    page_of = partial(reads.followers, rows, user_id, viewer)
    return render_people(node, viewer, query, f"followers/{user_id}", page_of)


@routes.add(
    "GET", "/v1/users/<id:user_id>/following", "The accounts that a user follows, newest first",
    query=PageQuery, answers={200: Users}, sign_in="optional",
    problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def following(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, user_id: int) -> Response:
    page_of = partial(reads.following, rows, user_id, viewer)
    return render_people(node, viewer, query, f"following/{user_id}", page_of)


@routes.add("DELETE", "/v1/followers/<id:user_id>", "Remove a follower", answers={204: None})
async def remove_follower(caller: Caller, user_id: int) -> Response:
    await actions.remove_follower(caller, user_id)
    return empty()


# --- requests ------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/follow-requests", "Pending follow requests", query=PageQuery, answers={200: Users},
    problems=("invalid_cursor",),
)  # fmt: skip
def requests(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    page_of = partial(reads.follow_requests, rows, viewer)
    return render_people(node, viewer, query, "follow-requests", page_of)


@routes.add(
    "POST", "/v1/follow-requests/<id:user_id>/accept", "Accept a follow request", answers={204: None},
    problems=("not_found",), idempotent_by_key=True,
)  # fmt: skip
async def accept(caller: Caller, user_id: int) -> Response:
    await actions.accept_request(caller, user_id)
    return empty()


@routes.add(
    "POST", "/v1/follow-requests/<id:user_id>/reject", "Decline a follow request", answers={204: None},
    problems=("not_found",), idempotent_by_key=True,
)  # fmt: skip
async def reject(caller: Caller, user_id: int) -> Response:
    await actions.reject_request(caller, user_id)
    return empty()
