"""Hashtags: their posts, those that a user follows, and the rules that moderators set."""

from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from node.features.discovery import actions, followed_tag_commands
from node.features.discovery.tag_posts import Order
from node.features.discovery.tag_views import (
    PAGE,
    TagCursor,
    TagDetails,
    TagRules,
    read_rules,
    require_tag,
    sorted_page,
    tag_details,
)
from node.features.posts.views import PostList
from node.http.admin_routes import AdminRoutes
from node.http.pagination import ListCursors, PageQuery
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from storage.rows import Reader

routes = Routes("tags")
admin_routes = AdminRoutes("moderation", moderators=True)


class TagQuery(PageQuery, frozen=True):
    sort: Order = "newest"


class FollowedTags(msgspec.Struct, frozen=True):
    tags: tuple[str, ...]


class NewTagRule(Body, frozen=True):
    """`quiet`: in no trends; `sensitive`: its photos are covered, too; `banned`: it cannot be found."""

    tag: Annotated[str, Meta(min_length=1, max_length=100)]
    rule: Literal["quiet", "sensitive", "banned"] | None  # None removes the rule


# --- pages of hashtags ---------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/tags/<name>", "A hashtag with its number of posts and related ones",
    answers={200: TagDetails}, sign_in="optional", problems=("not_found", "unavailable"),
)  # fmt: skip
async def tag(node: Node, viewer: int, name: str) -> Response:
    details, _ = await tag_details(node, viewer, require_tag(node, name))
    return render(details)


@routes.add(
    "GET", "/v1/tags/<name>/posts", "The posts with a hashtag; `sort`: the newest or the most liked first",
    query=TagQuery, answers={200: PostList}, sign_in="optional",
    problems=("not_found", "invalid_cursor", "unavailable"),
)  # fmt: skip
async def posts_of_tag(node: Node, viewer: int, query: TagQuery, name: str) -> Response:
    tag = require_tag(node, name)
    cursors = ListCursors(node.cursors, f"tags/{query.sort}/{tag}", viewer)
    after = cursors.position(query.cursor, TagCursor)
    posts, last = await sorted_page(node, viewer, tag, query.sort, after, query.limit or PAGE)
    answer: dict[str, Any] = {
        "posts": [msgspec.Raw(post) for post in posts],
        "next_cursor": cursors.next(last),
    }
    return render(answer)


# --- following -----------------------------------------------------------------------------------------
@routes.add("GET", "/v1/tags", "The hashtags that you follow", answers={200: FollowedTags})
def list_followed(node: Node, rows: Reader, viewer: int) -> Response:
    return render(FollowedTags(tuple(followed_tag_commands.read(rows, viewer))))


@routes.add(
    "POST", "/v1/tags/<name>/follow", "Follow a hashtag: public posts with it appear in your feed",
    answers={204: None}, problems=("not_found", "invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def follow_tag(caller: Caller, name: str) -> Response:
    await actions.follow_tag(caller, name)
    return empty()


@routes.add(
    "DELETE", "/v1/tags/<name>/follow", "Stop following a hashtag", answers={204: None},
    problems=("not_found", "conflict"),
)  # fmt: skip
async def unfollow_tag(caller: Caller, name: str) -> Response:
    await actions.unfollow_tag(caller, name)
    return empty()


# --- moderation ----------------------------------------------------------------------------------------
@admin_routes.add("GET", "/v1/admin/tags", "Hashtags with a rule", answers={200: TagRules})
def list_rules(node: Node, rows: Reader) -> Response:
    return render(read_rules(rows))


@admin_routes.add(
    "POST", "/v1/admin/tags", "Keep a hashtag out of trends, mark it as sensitive or ban it",
    body=NewTagRule, answers={204: None}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def set_tag_rule(caller: Caller, body: NewTagRule) -> Response:
    await actions.set_tag_rule(caller, body.tag, body.rule or "")
    return empty()
