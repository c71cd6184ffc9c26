"""Follows, follow requests and blocks."""

from functools import partial
from typing import Final

import msgspec

from node.features.checks.publishing import count_use
from node.features.follows import commands as follows
from node.features.follows import reads as listings
from node.features.follows.repeated_commands import NoteRequest
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PageQuery, Users, render_people
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.database import Retry
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import people
from node.social.keys import CountsKey
from node.social.newcomers import FOLLOWS
from node.social.people import FOLLOWS_MAX
from node.social.records import COUNTS
from storage.ids import IdError, parse_id, partition_of
from storage.rows import Reader

# So close to the limit, follows that are still on their way may exceed it.
NEAR_LIMIT_FOLLOWS: Final = 500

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
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, body: NewFollow
) -> Response:
    try:
        author = parse_id(body.followed_id)
    except IdError as error:
        raise Problem("invalid_field", f"followed_id: {error}") from None
    async with idempotency.once(request, body.followed_id.encode()) as retry:
        if retry:
            # The author's partition remembers the follow; the viewer's remembers which author the key is for.
            await node.database.do(partition_of(viewer), NoteRequest(viewer), by=viewer, retry=retry)
        return await follow(node, request, author, retry)


@routes.add(
    "POST", "/v1/users/<id:user_id>/follow", "Follow a user, or ask to follow a private account",
    answers={200: FollowStatus},
    problems=("not_found", "too_many_follows", "invalid_field", "new_account_limit"),
    idempotent_by_key=True,
)  # fmt: skip
async def follow_user(node: Node, request: Request, idempotency: IdempotencyKeys, user_id: int) -> Response:
    async with idempotency.once(request) as retry:
        return await follow(node, request, user_id, retry)


async def follow(node: Node, request: Request, author: int, retry: Retry | None) -> Response:
    viewer, database = request.viewer, node.database
    check_follow_limit(node, viewer, author)
    await count_use(node, viewer, retry, FOLLOWS)
    done = await database.do(
        partition_of(author), follows.Follow(author, viewer), follows.Followed,
        by=viewer, retry=retry, delivered_to=partition_of(viewer),
    )  # fmt: skip
    add_token(request, done)
    if not done.undelivered:
        await database.visible(partition_of(viewer))
        check_follow_limit(node, viewer, author)  # the viewer's partition may have declined the follow
    elif _is_near_limit(node, viewer):
        raise Problem("unavailable", "the follow is not confirmed yet; try again in a moment")
    return render(FollowStatus("SUCCESS" if done.result.granted else "REQUESTED"))


def _is_near_limit(node: Node, viewer: int) -> bool:
    with node.database.read() as rows:
        counts = COUNTS.get(rows, CountsKey(viewer))
    return counts is not None and counts.following + counts.requested >= FOLLOWS_MAX - NEAR_LIMIT_FOLLOWS


def check_follow_limit(node: Node, viewer: int, author: int) -> None:
    with node.database.read() as rows:
        is_full = not people.may_follow_more(rows, viewer)
        if is_full and people.following_edge(rows, viewer, author) is None:
            raise Problem("too_many_follows", f"you can follow at most {FOLLOWS_MAX} accounts")


@routes.add(
    "DELETE", "/v1/follows/<id:followed_id>", "Unfollow a user, or withdraw a follow request",
    answers={204: None},
)  # fmt: skip
async def unfollow_named(node: Node, request: Request, followed_id: int) -> Response:
    return await unfollow(node, request, followed_id)


@routes.add(
    "DELETE", "/v1/users/<id:user_id>/follow", "Unfollow a user, or withdraw a follow request",
    answers={204: None},
)  # fmt: skip
async def unfollow_user(node: Node, request: Request, user_id: int) -> Response:
    return await unfollow(node, request, user_id)


async def unfollow(node: Node, request: Request, author: int) -> Response:
    viewer = request.viewer
    command = follows.Unfollow(author, viewer)
    done = await node.database.do(
        partition_of(author), command, grows=False, delivered_to=partition_of(viewer)
    )
    add_token(request, done)
    return empty()


# --- lists ---------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/users/<id:user_id>/followers", "A user's followers, newest first", query=PageQuery,
    answers={200: Users}, sign_in="optional", problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def followers(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, user_id: int) -> Response:
    page_of = partial(listings.followers, rows, user_id, viewer)
    return render_people(node, viewer, query, f"followers/{user_id}", page_of)


@routes.add(
    "GET", "/v1/users/<id:user_id>/following", "The accounts that a user follows, newest first",
    query=PageQuery, answers={200: Users}, sign_in="optional",
    problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def following(node: ReadNode, rows: Reader, viewer: int, query: PageQuery, user_id: int) -> Response:
    page_of = partial(listings.following, rows, user_id, viewer)
    return render_people(node, viewer, query, f"following/{user_id}", page_of)


@routes.add("DELETE", "/v1/followers/<id:user_id>", "Remove a follower", answers={204: None})
async def remove_follower(node: Node, request: Request, viewer: int, user_id: int) -> Response:
    command = follows.RemoveFollower(viewer, user_id)
    add_token(request, await node.database.do(partition_of(viewer), command, grows=False))
    return empty()


# --- requests ------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/follow-requests", "Pending follow requests", query=PageQuery, answers={200: Users},
    problems=("invalid_cursor",),
)  # fmt: skip
def requests(node: ReadNode, rows: Reader, viewer: int, query: PageQuery) -> Response:
    page_of = partial(listings.follow_requests, rows, viewer)
    return render_people(node, viewer, query, "follow-requests", page_of)


@routes.add(
    "POST", "/v1/follow-requests/<id:user_id>/accept", "Accept a follow request", answers={204: None},
    problems=("not_found",), idempotent_by_key=True,
)  # fmt: skip
async def accept(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, user_id: int
) -> Response:
    async with idempotency.once(request) as retry:
        command = follows.Accept(viewer, user_id)
        done = await node.database.do(partition_of(viewer), command, by=viewer, retry=retry)
        add_token(request, done)
    return empty()


@routes.add(
    "POST", "/v1/follow-requests/<id:user_id>/reject", "Decline a follow request", answers={204: None},
    problems=("not_found",), idempotent_by_key=True,
)  # fmt: skip
async def reject(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, user_id: int
) -> Response:
    async with idempotency.once(request) as retry:
        command = follows.Reject(viewer, user_id)
        home = partition_of(viewer)
        add_token(request, await node.database.do(home, command, by=viewer, retry=retry, grows=False))
    return empty()


# --- blocks --------------------------------------------------------------------------------------------
