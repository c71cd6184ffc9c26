"""Hashtags: their posts, those that a user follows, and the rules that moderators set."""

from collections.abc import Collection
from functools import partial
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from cluster.partition.commands import Refused
from node.features.discovery import followed_tag_commands as followed_tags
from node.features.discovery import tag_posts
from node.features.discovery.index import DiscoveryIndex, NotReady
from node.features.discovery.search_api import TagView, visible_posts
from node.features.discovery.tag_posts import Order, Place
from node.features.feeds import tag_rule_commands as tag_rules
from node.features.follows import following_index
from node.features.posts.views import PostList
from node.http.admin_routes import AdminRoutes
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import ListCursors, PageQuery
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import AuditNote
from node.runtime.database import Retry
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.keys import SITE_PARTITION
from node.social.people import NOBODY, rfc3339
from storage.ids import partition_of
from storage.rows import Reader

PAGE: Final = 24
SPARE: Final = 10  # places that are read in case some posts are hidden
READ_MAX: Final = 1000  # places read for one page; then it ends short, with a cursor

routes = Routes("tags")
admin_routes = AdminRoutes("moderation", moderators=True)


class TagDetails(msgspec.Struct, frozen=True):
    """The `tag` of the API."""

    name: str  # without the sign
    post_count: int  # posts that everybody may see
    sensitive: bool  # clients cover its photos until the reader uncovers them
    followed_by_me: bool
    related: tuple[TagView, ...]


class TagQuery(PageQuery, frozen=True):
    sort: Order = "newest"


class FollowedTags(msgspec.Struct, frozen=True):
    tags: tuple[str, ...]


class TagRuleView(msgspec.Struct, frozen=True):
    tag: str
    rule: Literal["quiet", "sensitive", "banned"]
    by: str | None  # the id of the moderator; None: the operator
    at: str


class TagRules(msgspec.Struct, frozen=True):
    rules: tuple[TagRuleView, ...]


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
    return render(await tag_details(node, viewer, require_tag(node, name)))


async def tag_details(node: Node, viewer: int, tag: str) -> TagDetails:
    count = await read_index(node, partial(tag_posts.tag_count, tag=tag))
    related = await read_index(node, partial(tag_posts.related_tags, tag=tag))
    with node.database.read() as rows:
        rules = tag_rules.all_rules(rows)
        follows = viewer != NOBODY and followed_tags.follows(rows, viewer, tag)
    return TagDetails(tag, count, rules.get(tag) == tag_rules.SENSITIVE, follows, shown_tags(related, rules))


def shown_tags(found: Collection[tuple[str, int]], rules: dict[str, str]) -> tuple[TagView, ...]:
    """Hashtags for a list that nobody asked for: without those that have a rule."""
    return tuple(TagView(name, count, False) for name, count in found if name not in rules and count)


@routes.add(
    "GET", "/v1/tags/<name>/posts", "The posts with a hashtag; `sort`: the newest or the most liked first",
    query=TagQuery, answers={200: PostList}, sign_in="optional",
    problems=("not_found", "invalid_cursor", "unavailable"),
)  # fmt: skip
async def posts_of_tag(node: Node, viewer: int, query: TagQuery, name: str) -> Response:
    tag = require_tag(node, name)
    cursors = ListCursors(node.cursors, f"tags/{query.sort}/{tag}", viewer)
    after = cursors.position(query.cursor, Place)
    posts, last = await posts_page(node, viewer, tag, query.sort, after, query.limit or PAGE)
    found: dict[str, Any] = {
        "posts": [msgspec.Raw(post) for post in posts],
        "next_cursor": cursors.next(last),
    }
    return render(found)


async def posts_page(
    node: Node, viewer: int, tag: str, order: Order, after: Place | None, limit: int
) -> tuple[list[bytes], Place | None]:
    """Up to `limit` posts that the viewer may see, as JSON, and the cursor for the next page."""
    with node.database.read() as rows:
        follows = {viewer, *following_index.read(rows, viewer)} if viewer != NOBODY else set()
    shown: list[bytes] = []
    last: Place | None = None
    places_read = 0
    while True:
        wanted = limit + 1 - len(shown) + SPARE
        query = partial(tag_posts.tag_posts, tag=tag, order=order, after=after, follows=follows, most=wanted)
        places = await read_index(node, query)
        with node.database.read() as rows:
            visible = visible_posts(node, rows, viewer, [place.post for place in places])
        for place in places:
            if place.post in visible:
                if len(shown) == limit:
                    return shown, last
                shown.append(visible[place.post])
                last = place
        if len(places) < wanted:
            return shown, None
        after = places[-1]
        places_read += len(places)
        if places_read >= READ_MAX:
            return shown, after


def require_tag(node: Node, name: str) -> str:
    """The hashtag that a path names. Raises Problem not_found for one that is banned."""
    found = tag_rules.tag_named(name)
    with node.database.read() as rows:
        if not found or tag_rules.rule_of(rows, found) == tag_rules.BANNED:
            raise Problem("not_found", "there is no such hashtag")
    return found


async def read_index(node: Node, query: Any) -> Any:
    """Raises Problem unavailable."""
    try:
        return await node.get(DiscoveryIndex).read(query)
    except NotReady as error:
        raise Problem("unavailable", str(error)) from None


# --- following -----------------------------------------------------------------------------------------
@routes.add("GET", "/v1/tags", "The hashtags that you follow", answers={200: FollowedTags})
def list_followed(node: Node, rows: Reader, viewer: int) -> Response:
    return render(FollowedTags(tuple(followed_tags.read(rows, viewer))))


@routes.add(
    "POST", "/v1/tags/<name>/follow", "Follow a hashtag: public posts with it appear in your feed",
    answers={204: None}, problems=("not_found", "invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def follow_tag(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, name: str
) -> Response:
    async with idempotency.once(request) as retry:
        command = followed_tags.FollowTag(viewer, require_tag(node, name))
        await change_follow(node, request, command, retry)
    return empty()


@routes.add(
    "DELETE", "/v1/tags/<name>/follow", "Stop following a hashtag", answers={204: None},
    problems=("not_found", "conflict"),
)  # fmt: skip
async def unfollow_tag(node: Node, request: Request, viewer: int, name: str) -> Response:
    tag = tag_rules.tag_named(name)
    if not tag:
        raise Problem("not_found", "there is no such hashtag")
    await change_follow(node, request, followed_tags.UnfollowTag(viewer, tag))
    return empty()


async def change_follow(
    node: Node,
    request: Request,
    command: followed_tags.FollowTag | followed_tags.UnfollowTag,
    retry: Retry | None = None,
) -> None:
    home = partition_of(command.user)
    done = await node.database.do(home, command, by=command.user, retry=retry, grows=False)
    add_token(request, done)
    await node.database.visible(home)


# --- moderation ----------------------------------------------------------------------------------------
@admin_routes.add("GET", "/v1/admin/tags", "Hashtags with a rule", answers={200: TagRules})
def list_rules(node: Node, rows: Reader) -> Response:
    return render(read_rules(rows))


def read_rules(rows: Reader) -> TagRules:
    found = tag_rules.TAG_RULES.scan(rows, SITE_PARTITION)
    return TagRules(
        tuple(
            TagRuleView(key.tag, rule.rule, str(rule.by) if rule.by else None, rfc3339(rule.at_ms))  # type: ignore[arg-type]
            for key, rule in found
        )
    )


@admin_routes.add(
    "POST", "/v1/admin/tags", "Keep a hashtag out of trends, mark it as sensitive or ban it",
    body=NewTagRule, answers={204: None}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def set_tag_rule(node: Node, request: Request, body: NewTagRule) -> Response:
    await change_rule(node, request, body.tag, body.rule or "")
    return empty()


async def change_rule(node: Node, request: Request, name: str, rule: str) -> None:
    """Raises Refused invalid_field, conflict."""
    tag = tag_rules.tag_named(name)
    if not tag:
        raise Refused("invalid_field", "tag: want one hashtag")
    request.note = AuditNote(f"#{tag}", rule or "no rule")
    await node.database.do(SITE_PARTITION, tag_rules.SetTagRule(request.viewer, tag, rule), grows=False)
    await node.database.visible(SITE_PARTITION)
