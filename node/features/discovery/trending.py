"""Trends: the posts and hashtags that many people like at the moment; pure.

The index proposes the posts with the highest ranks. Each is measured again here, because the reputation of
those who like it may have changed: likes of accounts that were limited meanwhile count no more.

A post is in trends only if it has a share of the popularity of the year's best one. So a few new accounts are
not a trend on a quiet day, while the first posts of a new site are.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from node.features.discovery.popularity import PERIODS, Reputations, measure, popularity_of
from node.features.feeds import tag_rule_commands
from node.social.post_states import is_for_readers
from node.social.visibility import ANY_MEMBER, find_post
from storage.rows import Reader

CANDIDATES_MAX: Final = 150  # of each period
SHARE_MIN: Final = 0.02  # of the popularity of the year's most popular post
HASHTAGS_MAX: Final = 30
AUTHORS_MIN: Final = 2  # of a hashtag in trends


class Trend(NamedTuple):
    """A post that every member may see."""

    post: int
    author: int
    published: int  # as in `Post`
    popularity: float
    hashtags: tuple[str, ...]


class HashtagTrend(NamedTuple):
    name: str
    posts: int  # in trends
    popularity: float


class Trending(msgspec.Struct, frozen=True):
    posts: Mapping[str, Sequence[Trend]]  # by period, the most popular first
    popularity: Mapping[int, float]  # this week's, of all posts that have one
    newest: Sequence[tuple[int, int]] = ()  # posts with their authors, the newest first


NOTHING: Final = Trending(dict.fromkeys(PERIODS, ()), {})


def find_trends(
    rows: Reader,
    candidates: Mapping[str, Sequence[int]],
    now_ms: int,
    reputations: Reputations,
    pause: Callable[[], None] = lambda: None,
) -> dict[str, list[Trend]]:
    """Return the trends of each period among these posts. `pause` is called before each post."""
    post_ids = {post for posts in candidates.values() for post in posts}
    return select_trends([measure_posts(rows, post_ids, now_ms, reputations, pause)])


def measure_posts(
    rows: Reader, post_ids: Iterable[int], now_ms: int, reputations: Reputations, pause: Callable[[], None]
) -> dict[str, list[Trend]]:
    """Return those of the posts that may be in trends, with their popularity in each period."""
    unwanted = unsuggested_hashtags(rows)
    measured: dict[str, list[Trend]] = {period: [] for period in PERIODS}
    for post_id in post_ids:
        pause()
        post = find_post(rows, post_id, ANY_MEMBER)
        if not is_for_readers(post) or not unwanted.isdisjoint(post.hashtags):
            continue
        ranks = measure(rows, post_id, post, now_ms, reputations)[3:]
        for (period, length_ms), rank in zip(PERIODS.items(), ranks, strict=True):
            popularity = popularity_of(rank, length_ms, now_ms)
            measured[period].append(Trend(post_id, post.author, post.published, popularity, post.hashtags))
    return measured


def select_trends(parts: Sequence[Mapping[str, Sequence[Trend]]]) -> dict[str, list[Trend]]:
    """Return the trends of each period among results of `measure_posts`."""
    measured = {period: [trend for part in parts for trend in part[period]] for period in PERIODS}
    least = SHARE_MIN * max((trend.popularity for trend in measured["year"]), default=0.0)
    return {
        period: sorted(
            (trend for trend in trends if trend.popularity > 0 and trend.popularity >= least),
            key=lambda trend: (-trend.popularity, -trend.post),
        )
        for period, trends in measured.items()
    }


def unsuggested_hashtags(rows: Reader) -> set[str]:
    """Posts with these hashtags are neither in trends nor in Explore."""
    return {
        name for name, rule in tag_rule_commands.all_rules(rows).items() if rule != tag_rule_commands.QUIET
    }


def find_hashtags(rows: Reader, trends: Sequence[Trend]) -> list[HashtagTrend]:
    """Return the hashtags of these posts, without those that moderators keep out of trends. Each author
    counts once for a hashtag, with the most popular post."""
    rules = tag_rule_commands.all_rules(rows)
    authors: dict[str, dict[int, float]] = {}
    posts: dict[str, int] = {}
    for trend in trends:
        for name in trend.hashtags:
            best = authors.setdefault(name, {})
            best[trend.author] = max(trend.popularity, best.get(trend.author, 0.0))
            posts[name] = posts.get(name, 0) + 1
    hashtag_trends = [
        HashtagTrend(name, posts[name], sum(best.values()))
        for name, best in authors.items()
        if len(best) >= AUTHORS_MIN and name not in rules
    ]
    return sorted(hashtag_trends, key=lambda trend: (-trend.popularity, trend.name))[:HASHTAGS_MAX]
