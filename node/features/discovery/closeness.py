"""Computes how close a reader is to authors from the reader's likes and comments; pure.

Visits and the time that somebody looks at a photo are not recorded. The result depends only on the rows and
the time, so a rebuilt index has the same values.
"""

from typing import Any, Final, NamedTuple

import msgspec

from cluster.row_cache.read_ahead import first_rows
from node.features.discovery.reputation import DAY_MS
from node.social.keys import LikeGivenKey, PostKey
from node.social.records import COMMENTS_MADE
from storage.ids import time_of
from storage.keys import after
from storage.records import Codec
from storage.rows import Reader

LIKES_READ_MAX: Final = 500  # likes of the newest posts
COMMENTS_READ_MAX: Final = 200  # the newest ones
AUTHORS_MAX: Final = 100  # the closest ones are kept
HALF_LIFE_MS: Final = 30 * DAY_MS
PERIOD_MS: Final = 6 * HALF_LIFE_MS  # older likes and comments count as none
COMMENT_WEIGHT: Final = 2.0  # a comment is more effort than a like


class Closeness(NamedTuple):
    author: int
    likes: int  # of the author's posts, in the period
    comments: int
    strength: float  # their sum, with less weight for older ones


class _AuthorOf(msgspec.Struct, array_like=True, frozen=True):
    """The first field of a `Post`. The others take ten times as long to decode."""

    author: int


_AUTHORS: Final = Codec(_AuthorOf)


def authors_of(rows: Reader, posts: set[int]) -> dict[int, int]:
    """Return the authors of the posts that exist."""
    keys = {PostKey(post).encode(): post for post in posts}
    return {keys[key]: _AUTHORS.decode(key, value).author for key, value in rows.get_many(keys).items()}


def closest(rows: Reader, reader: int, now_ms: int) -> list[Closeness]:
    """Return the authors to whom the reader is closest, the closest first. A like counts by the age of its
    post, which its key contains, because decoding the rows would take most of the time."""
    since_ms = now_ms - PERIOD_MS
    prefix = LikeGivenKey.prefix(reader)
    keys = first_rows(rows.scan(prefix, after(prefix), reverse=True), LIKES_READ_MAX)
    liked = [int.from_bytes(key[-8:], "big") for key, _ in keys]
    likes = [(post, at_ms) for post in liked if (at_ms := time_of(post)) >= since_ms]
    comments = [
        (of.post, time_of(key.comment))
        for key, of in first_rows(COMMENTS_MADE.scan(rows, reader, reverse=True), COMMENTS_READ_MAX)
        if time_of(key.comment) >= since_ms
    ]
    authors = authors_of(rows, {post for post, _ in (*likes, *comments)})
    totals: dict[int, list[Any]] = {}
    for number, entries, weight in ((0, likes, 1.0), (1, comments, COMMENT_WEIGHT)):
        for post, at_ms in entries:
            author = authors.get(post, reader)
            if author == reader:
                continue
            held = totals.setdefault(author, [0, 0, 0.0])
            held[number] += 1
            held[2] += weight * 2 ** (-max(0, now_ms - at_ms) / HALF_LIFE_MS)
    ranked = sorted((Closeness(author, *held) for author, held in totals.items()), key=_order)
    return ranked[:AUTHORS_MAX]


def _order(closeness: Closeness) -> tuple[float, int]:
    return -closeness.strength, closeness.author
