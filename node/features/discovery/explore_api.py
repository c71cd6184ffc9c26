"""Explore: photos and people to follow, trends, and why a post is at its place in the ranked feed."""

from collections.abc import Iterable, Sequence
from typing import Final, Literal

import msgspec

from cluster.clock import now_ms
from node.features.discovery import reader_commands as reading
from node.features.discovery.explore import Reason, Suggestion, reason_of
from node.features.discovery.explorer import Explorer
from node.features.discovery.feed_orders import NEWEST, RANKED, Order
from node.features.discovery.ranked_feed import RankedFeed, is_own_new
from node.features.discovery.reader_commands import ChooseFeedOrder
from node.features.discovery.trending import HashtagTrend, unsuggested_hashtags
from node.features.feeds.reader import Feeds
from node.features.feeds.tag_rule_commands import all_rules
from node.features.posts.views import PostView
from node.http.consistency import add_token
from node.http.pagination import PAGE_LIMIT, ListCursors, PageQuery
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import people
from node.social.feature_levels import Level
from node.social.people import UserView, rfc3339
from node.social.visibility import require_visible_post
from storage.ids import partition_of
from storage.rows import Reader

EXPLORE_LIMIT: Final = 24  # posts of a page, if the request does not say otherwise
LIST: Final = "explore"

Period = Literal["day", "week", "month", "year"]

routes = Routes("explore")


class ReasonView(msgspec.Struct, frozen=True, omit_defaults=True):
    """The reason for a suggestion."""

    type: Literal["friends", "hashtag", "popular", "newcomer", "recent"]
    friends: int = 0  # how many of the people whom the reader follows like the post, or follow the person
    hashtag: str = ""  # the one that the reader follows
    period: str = ""  # in which it is popular


class FoundPost(msgspec.Struct, frozen=True):
    post: PostView
    user: UserView
    reason: ReasonView


class FoundPosts(msgspec.Struct, frozen=True):
    posts: tuple[FoundPost, ...]
    next_cursor: str | None


class FoundPerson(msgspec.Struct, frozen=True):
    user: UserView
    posts: tuple[PostView, ...]  # up to three
    reason: ReasonView


class FoundPeople(msgspec.Struct, frozen=True):
    people: tuple[FoundPerson, ...]


class TrendsQuery(PageQuery, frozen=True):
    period: Period = "week"


class HashtagTrendView(msgspec.Struct, frozen=True):
    name: str
    posts: int  # of those in trends


class Trends(msgspec.Struct, frozen=True):
    posts: tuple[PostView, ...]
    hashtags: tuple[HashtagTrendView, ...]
    next_cursor: str | None


class FeedOrder(Body, frozen=True):
    order: Order


class FeedReasons(Body, frozen=True):
    """The ranked feed is ordered by time, and some posts count as newer than they are."""

    position: int | None  # from 1 on; None if the post comes later, among those that are newest first
    published_at: str
    counts_as: str  # the time by which the post is ordered
    closeness_s: int  # so many seconds newer, because the reader likes and comments on the author's posts
    popularity_s: int  # newer, because many people like it
    series_s: int  # older, because other posts of the author come first
    likes: int  # the reader's, of the author's posts in the last months
    comments: int
    own_and_new: bool = False  # the reader's own posts come first for an hour


# --- explore -------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/explore", "Photos of people whom you do not follow yet, each with a reason", query=PageQuery,
    answers={200: FoundPosts}, sign_in="optional", problems=("invalid_cursor",),
)  # fmt: skip
async def explore(node: Node, viewer: int, query: PageQuery) -> Response:
    posts, cursor = await find_posts(node, viewer, query.cursor, query.limit or EXPLORE_LIMIT)
    return render(FoundPosts(tuple(posts), cursor))


async def find_posts(
    node: Node, viewer: int, cursor: str | None, limit: int
) -> tuple[list[FoundPost], str | None]:
    """A page of Explore. The cursor has the posts that follow, so nothing appears twice. Raises Problem
    invalid_cursor."""
    cursors = ListCursors(node.cursors, LIST, viewer)
    rest = cursors.position(cursor, bytes)
    if rest is None:
        ids = await node.get(Explorer).posts(viewer)
    else:
        ids = [int.from_bytes(rest[at : at + 8], "big") for at in range(0, len(rest), 8)]
    page, following = ids[:limit], b"".join(post.to_bytes(8, "big") for post in ids[limit:])
    node.get(Explorer).note_shown(viewer, page)
    with node.database.read() as rows:
        return view_found(node, rows, viewer, page), cursors.next(following or None)


def view_found(node: Node, rows: Reader, viewer: int, ids: Sequence[int]) -> list[FoundPost]:
    """Those of the posts that the viewer may see, with their authors and reasons."""
    posts = view_posts(node, rows, viewer, ids)
    authors = {post.user.id: int(post.user.id) for post in posts}
    users = {one.id: one for one in people.user_views(rows, authors.values(), viewer, node.avatar_url)}
    circle, trending = node.get(Explorer).circle(rows, viewer), node.get(Explorer).trends.trending
    return [
        FoundPost(
            post,
            users[post.user.id],
            view_reason(reason_of(rows, circle, trending, int(post.id), now_ms())),
        )
        for post in posts
        if post.user.id in users
    ]


def view_posts(node: Node, rows: Reader, viewer: int, ids: Sequence[int]) -> list[PostView]:
    """Those of the posts that may be suggested to the viewer. Moderators may have decided about a hashtag
    since the posts were chosen."""
    decode, unwanted = msgspec.json.Decoder(PostView).decode, unsuggested_hashtags(rows)
    found = map(decode, node.get(Feeds).visible(rows, viewer, ids, now_ms(), suggested=True))
    return [post for post in found if unwanted.isdisjoint(post.hashtags)]


def view_hashtags(rows: Reader, trends: Iterable[HashtagTrend]) -> tuple[HashtagTrendView, ...]:
    """Without those for which moderators have set a rule since."""
    rules = all_rules(rows)
    return tuple(HashtagTrendView(one.name, one.posts) for one in trends if one.name not in rules)


def view_reason(reason: Reason) -> ReasonView:
    return ReasonView(**reason._asdict())


@routes.add(
    "GET", "/v1/explore/people", "People whom you do not follow yet, with some of their photos",
    answers={200: FoundPeople}, sign_in="optional",
)  # fmt: skip
async def explore_people(node: Node, viewer: int) -> Response:
    found = await node.get(Explorer).people(viewer)
    node.get(Explorer).note_shown(viewer, [one.user for one in found])
    with node.database.read() as rows:
        return render(FoundPeople(tuple(view_people(node, rows, viewer, found))))


def view_people(node: Node, rows: Reader, viewer: int, found: Iterable[Suggestion]) -> list[FoundPerson]:
    suggestions = {str(one.user): one for one in found}
    users = people.user_views(rows, map(int, suggestions), viewer, node.avatar_url)
    return [
        FoundPerson(
            user,
            tuple(view_posts(node, rows, viewer, suggestions[user.id].posts)),
            view_reason(suggestions[user.id].reason),
        )
        for user in users
    ]


@routes.add(
    "GET", "/v1/trends", "The photos and hashtags that many people like, by day, week, month or year",
    query=TrendsQuery, answers={200: Trends}, sign_in="optional", problems=("invalid_cursor",),
)  # fmt: skip
async def trends(node: Node, viewer: int, query: TrendsQuery) -> Response:
    cursors = ListCursors(node.cursors, f"trends/{query.period}", viewer)
    start, limit = cursors.position(query.cursor, int) or 0, query.limit or PAGE_LIMIT
    trending = await node.get(Explorer).trends.current()
    found = [trend.post for trend in trending.posts[query.period]]
    with node.database.read() as rows:
        posts = view_posts(node, rows, viewer, found[start : start + limit])
        hashtags = view_hashtags(rows, trending.hashtags[query.period])
    following = start + limit if start + limit < len(found) else None
    return render(Trends(tuple(posts), hashtags, cursors.next(following)))


# --- the ranked feed -----------------------------------------------------------------------------------
@routes.add("GET", "/v1/feed/order", "The order that you chose for your feed", answers={200: FeedOrder})
def feed_order(rows: Reader, viewer: int) -> Response:
    return render(FeedOrder(RANKED if reading.read(rows, viewer).is_ranked else NEWEST))


@routes.add(
    "PUT", "/v1/feed/order", "Choose the order of your feed, for all your devices", body=FeedOrder,
    answers={200: FeedOrder},
)  # fmt: skip
async def choose_feed_order(node: Node, request: Request, viewer: int, body: FeedOrder) -> Response:
    await save_order(node, request, viewer, body.order == RANKED)
    return render(body)


async def save_order(node: Node, request: Request, viewer: int, is_ranked: bool) -> None:
    """Raises Problem unavailable."""
    if node.engine.level < Level.CONVERSATIONS:
        raise Problem("unavailable", "all nodes of the cluster must be upgraded first")
    home = partition_of(viewer)
    add_token(request, await node.database.do(home, ChooseFeedOrder(viewer, is_ranked)))
    await node.database.require_visible(home)


@routes.add(
    "GET", "/v1/feed/<id:post_id>/reasons", "Why a post is at its place in your ranked feed",
    answers={200: FeedReasons}, problems=("not_found",),
)  # fmt: skip
def feed_reasons(node: Node, rows: Reader, viewer: int, post_id: int) -> Response:
    return render(explain(node, rows, viewer, post_id))


def explain(node: Node, rows: Reader, viewer: int, post_id: int) -> FeedReasons:
    """Raises Refused not_found, Problem not_found."""
    require_visible_post(rows, post_id, viewer)
    feed = RankedFeed(node.get(Feeds), node.get(Explorer).trends.trending)
    found = feed.explain(rows, viewer, post_id, now_ms())
    if found is None:
        raise Problem("not_found")
    place, close = found.ranked, found.closeness
    return FeedReasons(
        position=found.position,
        published_at=rfc3339(place.published_ms),
        counts_as=rfc3339(place.counts_as_ms),
        closeness_s=place.closeness_ms // 1000,
        popularity_s=place.popularity_ms // 1000,
        series_s=place.series_ms // 1000,
        likes=close.likes if close else 0,
        comments=close.comments if close else 0,
        own_and_new=is_own_new(place, viewer, now_ms()),
    )
