"""Suggested posts and people, trends, and the reasons for the order of the ranked feed, as a viewer sees
them."""

from collections.abc import Iterable, Sequence
from struct import Struct
from typing import Final, Literal, NamedTuple

import msgspec

from cluster.clock import now_ms
from node.features.discovery.explore import (
    POSTS_MAX,
    Candidates,
    Circle,
    Reason,
    Suggestion,
    choose_posts,
    reasons_of,
    varied,
)
from node.features.discovery.explorer import Explorer
from node.features.discovery.ranked_feed import RankedFeed, is_own_new
from node.features.discovery.search_views import summary_of
from node.features.discovery.trending import Trending, find_hashtags, unsuggested_hashtags
from node.features.feeds.reader import Feeds
from node.features.posts.views import PostView, decode_post
from node.http.pagination import ListCursors
from node.http.problems import Body
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import people
from node.social.feature_levels import Level
from node.social.people import NOBODY, UserView, rfc3339
from node.social.records import Post
from node.social.visibility import ANY_MEMBER, find_posts, require_visible_post
from storage.rows import Reader

EXPLORE_LIMIT: Final = 24  # posts of a page, if the request does not say otherwise
LIST: Final = "explore"
_ID: Final = Struct(">Q")  # of a post in a cursor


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


class FoundPerson(msgspec.Struct, frozen=True):
    user: UserView
    posts: tuple[PostView, ...]  # up to three
    reason: ReasonView


class HashtagTrendView(msgspec.Struct, frozen=True):
    name: str
    posts: int  # of those in trends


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


class SuggestedPost(NamedTuple):
    id: int
    post: Post
    json: bytes
    reason: Reason


class SuggestedPerson(NamedTuple):
    user: int
    posts: list[bytes]  # as JSON
    reason: Reason


class PostPages:
    """The photos of Explore for one request. The cursor has the posts that follow, so nothing appears
    twice."""

    def __init__(self, node: Node, circle: Circle, candidates: Candidates) -> None:
        self._node = node
        self._circle = circle
        self._candidates = candidates
        self._cursors = ListCursors(node.cursors, LIST, circle.viewer)
        self._post_ids: list[int] = []
        self.is_first = True

    async def open(self, cursor: str | None) -> None:
        """Raises Problem invalid_cursor."""
        rest = self._cursors.position(cursor, bytes)
        self.is_first = rest is None
        if rest is None:
            self._post_ids = await self._node.get(Explorer).ranked_posts(self._circle, self._candidates)
        else:
            self._post_ids = [post for (post,) in _ID.iter_unpack(rest) if post]

    def read(self, rows: Reader, limit: int) -> tuple[list[SuggestedPost], str | None]:
        """Return the posts of the page, and the next cursor."""
        node, circle, candidates, viewer = self._node, self._circle, self._candidates, self._circle.viewer
        ordered = varied(rows, circle, candidates, self._post_ids) if self.is_first else self._post_ids
        posts, rest = choose_posts(rows, circle, ordered, limit)
        reasons = reasons_of(rows, node.hot.values_for(rows), circle, candidates, posts, now_ms())
        bodies = _bodies(node, rows, viewer, list(posts))  # all of them, except in a run that has guessed
        suggested = [
            SuggestedPost(post_id, post, bodies.get(post_id, b""), reasons[post_id])
            for post_id, post in posts.items()
        ]
        position = b"".join(map(_ID.pack, rest))
        # The length would hint at hidden posts. Older nodes would make empty pages of the padding.
        if node.database.level >= Level.VERSION_1_2:
            position = position.ljust(_ID.size * (POSTS_MAX - limit), b"\0")
        return suggested, self._cursors.next(position if rest else None)


def users_by_id(node: Node, rows: Reader, viewer: int, users: Iterable[int]) -> dict[int, UserView]:
    return {int(user.id): user for user in people.user_views(rows, users, viewer, node.avatar_url)}


def _bodies(node: Node, rows: Reader, viewer: int, posts: Sequence[int]) -> dict[int, bytes]:
    return {int(summary_of(raw).id): raw for raw in node.get(Feeds).render(rows, viewer, posts, now_ms())}


def suggested_people(
    node: Node, rows: Reader, viewer: int, suggestions: Sequence[Suggestion], *, with_likes: bool = True
) -> list[SuggestedPerson]:
    """Render suggestions that were chosen from the same `rows`. Without likes, their public photos are the
    same for all viewers."""
    post_ids = [post for suggestion in suggestions for post in suggestion.posts]
    bodies = _bodies(node, rows, viewer if with_likes else NOBODY, post_ids)
    return [
        SuggestedPerson(user, [bodies[post] for post in posts if post in bodies], reason)
        for user, reason, posts in suggestions
    ]


def suggested_posts(node: Node, rows: Reader, viewer: int, ids: Sequence[int]) -> list[bytes]:
    """Return those of the posts that may be suggested to the viewer, as JSON. Moderators may have decided
    about a hashtag since the posts were chosen."""
    unwanted = unsuggested_hashtags(rows)
    posts = node.get(Feeds).visible(rows, viewer, ids, now_ms(), suggested=True)
    return [raw for raw in posts if not unwanted or unwanted.isdisjoint(summary_of(raw).written_hashtags())]


def view_posts(node: Node, rows: Reader, viewer: int, ids: Sequence[int]) -> list[PostView]:
    return [*map(decode_post, suggested_posts(node, rows, viewer, ids))]


def view_hashtags(
    node: Node, rows: Reader, trending: Trending, period: str, viewer: int
) -> tuple[HashtagTrendView, ...]:
    """The trends may be seconds old, so only those posts count that all members, or for a visitor everybody,
    can see now, with the hashtags that they have now."""
    trends, reader = tuple(trending.posts[period]), NOBODY if viewer == NOBODY else ANY_MEMBER

    def read(rows: Reader) -> tuple[HashtagTrendView, ...]:
        posts = find_posts(rows, [trend.post for trend in trends if trend.hashtags], reader)
        unwanted = unsuggested_hashtags(rows)
        current = [
            trend._replace(hashtags=post.hashtags)
            for trend in trends
            if (post := posts.get(trend.post)) and unwanted.isdisjoint(post.hashtags)
        ]
        return tuple(HashtagTrendView(trend.name, trend.posts) for trend in find_hashtags(rows, current))

    return node.hot.values_for(rows).get(rows, ("trending hashtags", period, reader), read, stamp=trends)


def view_reason(reason: Reason) -> ReasonView:
    return ReasonView(**reason._asdict())


def view_people(
    node: Node, rows: Reader, viewer: int, suggestions: Sequence[Suggestion]
) -> list[FoundPerson]:
    """Return views for templates. The suggestions must be from the same `rows`, because only making them
    checks the access to their posts."""
    users = users_by_id(node, rows, viewer, [suggestion.user for suggestion in suggestions])
    return [
        FoundPerson(users[user], tuple(map(decode_post, posts)), view_reason(reason))
        for user, posts, reason in suggested_people(node, rows, viewer, suggestions)
        if user in users
    ]


def explain(node: Node, rows: Reader, viewer: int, post_id: int) -> FeedReasons:
    """Raises Refused not_found, Problem not_found."""
    require_visible_post(rows, post_id, viewer)
    feed = RankedFeed(node.get(Feeds), node.get(Explorer).trends.trending)
    reasons = feed.explain(rows, viewer, post_id, now_ms())
    if reasons is None:
        raise Problem("not_found")
    place, close = reasons.ranked, reasons.closeness
    return FeedReasons(
        position=reasons.position,
        published_at=rfc3339(place.published_ms),
        counts_as=rfc3339(place.counts_as_ms),
        closeness_s=place.closeness_ms // 1000,
        popularity_s=place.popularity_ms // 1000,
        series_s=place.series_ms // 1000,
        likes=close.likes if close else 0,
        comments=close.comments if close else 0,
        own_and_new=is_own_new(place, viewer, now_ms()),
    )
