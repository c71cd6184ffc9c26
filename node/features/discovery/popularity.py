"""Computes the popularity of posts by day, week, month and year from their likes; pure.

A like counts with the reputation of its account (`reputation.py`), half as much after each quarter of the
period, and less if the same person also liked the author's posts before: regular fans move little.

The result depends only on the rows and the time. So the index can compute it again whenever something
changes, and a rebuilt index has the same values. It contains *ranks*, which need no update while time passes:
the popularity of all posts falls at the same rate, so their order stays the same.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from itertools import islice
from math import log2
from typing import Final, NamedTuple

from node.features.discovery.reputation import DAY_MS, Reputation, sum_of_groups
from node.social.keys import LikeKey, TimelineKey
from node.social.records import LIKE_LIST, TIMELINES, Post
from storage.ids import time_of
from storage.keys import after
from storage.rows import Reader

PERIODS: Final = {"day": DAY_MS, "week": 7 * DAY_MS, "month": 30 * DAY_MS, "year": 365 * DAY_MS}
HALVINGS: Final = 4  # in a period: a like that is as old as the period counts a sixteenth
# The newest likes of a post that are read. So many worthless likes would hide the real ones before them.
LIKES_READ_MAX: Final = 5000
# The author's posts before this one that tell who is a fan. Somebody who liked all of them counts a sixth.
EARLIER_POSTS: Final = 5
SCANNED_PER_LOOKUP: Final = 8  # scanning so many likes costs as much as proving that one is absent

Reputations = Callable[
    [Reader, Sequence[int]], Mapping[int, Reputation]
]  # of users; without those that count 0


class Popularity(NamedTuple):
    """The ranks of a post: they grow with its popularity, and are comparable with those of other posts that
    were computed at another time. None without likes that count."""

    post: int
    author: int
    published: int  # as in `Post`
    day: float | None
    week: float | None
    month: float | None
    year: float | None


def measure(rows: Reader, post_id: int, post: Post, now_ms: int, reputations: Reputations) -> Popularity:
    """Return the popularity of a published post."""
    ages = _ages(rows, post_id, post.author, now_ms) if post.likes else {}
    known = reputations(rows, list(ages)) if ages else {}
    fans = _fans(rows, post.author, post.published, list(known)) if known else {}
    likes = [
        (reputation.group, reputation.weight(now_ms - ages[user]) / (1 + fans.get(user, 0)), ages[user])
        for user, reputation in known.items()
    ]
    ranks = [
        rank_of(
            sum_of_groups(
                (group, weight * 2 ** (-age * HALVINGS / period_ms)) for group, weight, age in likes
            ),
            period_ms,
            now_ms,
        )
        for period_ms in PERIODS.values()
    ]
    return Popularity(post_id, post.author, post.published, *ranks)


def _ages(rows: Reader, post_id: int, author: int, now_ms: int) -> dict[int, int]:
    """Return the ages of the post's likes by others, in ms."""
    ages: dict[int, int] = {}
    for key, end in islice(LIKE_LIST.scan(rows, post_id), LIKES_READ_MAX):
        age = max(0, now_ms - time_of(key.version))
        if age > PERIODS["year"]:
            break
        if end.user != author:
            ages[end.user] = age
    return ages


def _fans(rows: Reader, author: int, published: int, users: Sequence[int]) -> dict[int, int]:
    """Return how many of the author's posts before this one each user likes."""
    earlier = TIMELINES.scan(rows, author, beyond=TimelineKey(author, published))
    posts = [LikeKey.prefix(entry.post) for _, entry in islice(earlier, EARLIER_POSTS)]
    # There are many keys, and it only matters which ones exist.
    ends = [user.to_bytes(8, "big") for user in users]
    likes_by_user: Counter[bytes] = Counter()
    limit = SCANNED_PER_LOOKUP * len(ends)
    for post in posts:
        keys = [key for key, _ in islice(rows.scan(post, after(post)), limit)]
        if len(keys) == limit:
            keys = list(rows.get_many([post + end for end in ends]))
        likes_by_user.update([key[-8:] for key in keys])
    return {user: likes_by_user[end] for user, end in zip(users, ends, strict=True)}


def rank_of(popularity: float, period_ms: int, now_ms: int) -> float | None:
    """Return the rank that a popularity has at this time."""
    return log2(popularity) + now_ms * HALVINGS / period_ms if popularity > 0 else None


def popularity_of(rank: float | None, period_ms: int, now_ms: int) -> float:
    """Return the popularity that a rank means at this time. One established account that likes a post now
    gives 1."""
    return 0.0 if rank is None else 2 ** min(64.0, rank - now_ms * HALVINGS / period_ms)
