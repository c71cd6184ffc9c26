"""Explore: photos and people to follow, trends, and why a post is at its place in the ranked feed."""

from typing import Literal

import msgspec

from cluster.row_cache.exactness import exactness
from node.features.discovery import actions, reader_commands
from node.features.discovery.explore_views import (
    EXPLORE_LIMIT,
    FeedReasons,
    FoundPerson,
    FoundPost,
    HashtagTrendView,
    PostPages,
    explain,
    suggested_people,
    suggested_posts,
    users_by_id,
    view_hashtags,
    view_reason,
)
from node.features.discovery.explorer import Explorer
from node.features.discovery.feed_orders import NEWEST, RANKED, Order
from node.features.posts.views import PostView
from node.http.pagination import PAGE_LIMIT, ListCursors, PageQuery
from node.http.problems import Body
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from storage.rows import Reader

Period = Literal["day", "week", "month", "year"]

routes = Routes("explore")


class FoundPosts(msgspec.Struct, frozen=True):
    posts: tuple[FoundPost, ...]
    next_cursor: str | None


class FoundPeople(msgspec.Struct, frozen=True):
    people: tuple[FoundPerson, ...]


class TrendsQuery(PageQuery, frozen=True):
    period: Period = "week"


class Trends(msgspec.Struct, frozen=True):
    posts: tuple[PostView, ...]
    hashtags: tuple[HashtagTrendView, ...]
    next_cursor: str | None


class FeedOrder(Body, frozen=True):
    order: Order


# --- explore -------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/explore", "Photos of people whom you do not follow yet, each with a reason", query=PageQuery,
    answers={200: FoundPosts}, sign_in="optional", problems=("invalid_cursor",),
)  # fmt: skip
async def explore(node: Node, viewer: int, query: PageQuery) -> Response:
    explorer = node.get(Explorer)
    pages = PostPages(node, await explorer.circle(viewer), await explorer.candidates())
    await pages.open(query.cursor)

    def page(rows: Reader) -> Response:
        posts, cursor = pages.read(rows, query.limit or EXPLORE_LIMIT)
        users = users_by_id(node, rows, viewer, {photo.post.author for photo in posts})
        exactness.stop_if_guessed()
        explorer.note_shown(viewer, [photo.id for photo in posts])
        entries = [
            {"post": msgspec.Raw(raw), "user": users[post.author], "reason": view_reason(reason)}
            for _, post, raw, reason in posts
            if post.author in users
        ]
        return render({"posts": entries, "next_cursor": cursor})

    return await node.database.with_rows(page)


@routes.add(
    "GET", "/v1/explore/people", "People whom you do not follow yet, with some of their photos",
    answers={200: FoundPeople}, sign_in="optional",
)  # fmt: skip
async def explore_people(node: Node, viewer: int) -> Response:
    explorer = node.get(Explorer)
    choose = explorer.people_chooser(await explorer.circle(viewer), await explorer.candidates())

    def page(rows: Reader) -> Response:
        people = suggested_people(node, rows, viewer, choose(rows))
        users = users_by_id(node, rows, viewer, [person.user for person in people])
        exactness.stop_if_guessed()
        explorer.note_shown(viewer, users)
        entries = [
            {"user": users[user], "posts": [*map(msgspec.Raw, posts)], "reason": view_reason(reason)}
            for user, posts, reason in people
            if user in users
        ]
        return render({"people": entries})

    return await node.database.with_rows(page)


@routes.add(
    "GET", "/v1/trends", "The photos and hashtags that many people like, by day, week, month or year",
    query=TrendsQuery, answers={200: Trends}, sign_in="optional", problems=("invalid_cursor",),
)  # fmt: skip
async def trends(node: Node, viewer: int, query: TrendsQuery) -> Response:
    cursors = ListCursors(node.cursors, f"trends/{query.period}", viewer)
    start, limit = cursors.position(query.cursor, int) or 0, query.limit or PAGE_LIMIT
    trending = await node.get(Explorer).trends.current()
    post_ids = [trend.post for trend in trending.posts[query.period]]
    page = post_ids[start : start + limit]
    posts = await node.database.with_rows(lambda rows: suggested_posts(node, rows, viewer, page))
    with node.database.read() as rows:
        hashtags = view_hashtags(node, rows, trending, query.period, viewer)
    following = start + limit if start + limit < len(post_ids) else None
    return render(
        {"posts": [*map(msgspec.Raw, posts)], "hashtags": hashtags, "next_cursor": cursors.next(following)}
    )


# --- the ranked feed -----------------------------------------------------------------------------------
@routes.add("GET", "/v1/feed/order", "The order that you chose for your feed", answers={200: FeedOrder})
def feed_order(rows: Reader, viewer: int) -> Response:
    return render(FeedOrder(RANKED if reader_commands.read(rows, viewer).is_ranked else NEWEST))


@routes.add(
    "PUT", "/v1/feed/order", "Choose the order of your feed, for all your devices", body=FeedOrder,
    answers={200: FeedOrder},
)  # fmt: skip
async def choose_feed_order(caller: Caller, body: FeedOrder) -> Response:
    await actions.choose_feed_order(caller, is_ranked=body.order == RANKED)
    return render(body)


@routes.add(
    "GET", "/v1/feed/<id:post_id>/reasons", "Why a post is at its place in your ranked feed",
    answers={200: FeedReasons}, problems=("not_found",),
)  # fmt: skip
def feed_reasons(node: Node, rows: Reader, viewer: int, post_id: int) -> Response:
    return render(explain(node, rows, viewer, post_id))
