"""The table of popular and new posts in the discovery index.

It has the posts of the last weeks, and older ones that people still like. So it stays small, however many
posts there are. Each row is computed from the likes of its post (`popularity.py`), whenever one of them
changes.
"""

import sqlite3
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import trio

from cluster.clock import now_ms
from cluster.routing.router import Unavailable
from node.features.discovery.index_part import Batch
from node.features.discovery.popularity import PERIODS, measure, rank_of
from node.features.discovery.reputation import DAY_MS, NO_REPUTATION, Reputation, reputation_of
from node.features.discovery.scope import Scope
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.social.keys import CountsKey, PostKey, TimelineHeadKey, UserKey
from node.social.people import post_count
from node.social.post_kinds import is_album_only
from node.social.post_states import is_for_readers
from node.social.records import COUNTS, POSTS, TIMELINE_HEADS, USERS, Post
from node.social.visibility import remote_among
from storage.ids import EPOCH_MS, compose, partition_of, time_of
from storage.rows import Reader

NEW_MS: Final = 30 * DAY_MS  # so long posts are kept without likes
POPULARITY_MIN: Final = 0.05  # this year's; older posts below it are deleted
ROWS_MAX: Final = 200_000  # about 15 MB; the least popular posts are deleted first
LIKES_SHARE: Final = 50  # a post is measured again after a fiftieth of its likes is new
CLEANED_EVERY: Final = 2000  # measured posts
CLEANED_EVERY_BUILT: Final = 50_000  # … while the table is built; cleaning reads all of it
REPUTATIONS_MAX: Final = 50_000  # about 8 MB
REPUTATION_MS: Final = 3600 * 1000  # how long a reputation is used; it changes slowly
RETRY_MS: Final = 10_000  # after accounts were unreachable; the search does not wait for them meanwhile
RETRIED_MAX: Final = 200  # posts in one batch
UNMEASURED: Final = -1  # in place of the likes, while the accounts of some are unreachable

_UNKNOWN: Final = (0, NO_REPUTATION)

log = get_logger("discovery")

ReadReputations = Callable[[Reader, Sequence[int]], dict[int, Reputation]]


def read_reputations(rows: Reader, users: Sequence[int]) -> dict[int, Reputation]:
    accounts = USERS.get_many(rows, [UserKey(user) for user in users])
    counts = COUNTS.get_many(rows, [CountsKey(user) for user in users])
    heads = TIMELINE_HEADS.get_many(rows, [TimelineHeadKey(user) for user in users])
    reputations = {}
    for key, account in accounts.items():
        numbers = counts.get(CountsKey(key.user))
        posts = post_count(heads.get(TimelineHeadKey(key.user)), numbers) if numbers else 0
        reputations[key.user] = reputation_of(key.user, account, numbers, posts)
    return reputations


def reputations_for_thread(database: Database, rows: Reader, users: Sequence[int]) -> dict[int, Reputation]:
    """The same in a thread of trio. The event loop reads for it if other nodes hold some of the accounts.
    Raises NoHolder."""
    if database.router.holdings.absent.isdisjoint(map(partition_of, users)):
        return read_reputations(rows, users)
    return trio.from_thread.run(database.with_rows, partial(read_reputations, users=users))


class Reputations:
    """The reputation of accounts, remembered for a while."""

    def __init__(self, read: ReadReputations = read_reputations) -> None:
        self._read = read
        self._known: dict[int, tuple[int, Reputation]] = {}  # when it was computed, and the reputation

    def forget(self, users: Sequence[int]) -> None:
        for user in users:
            self._known.pop(user, None)

    def read(self, rows: Reader, users: Sequence[int], at_ms: int) -> dict[int, Reputation]:
        """Return those that count at all."""
        known = self._known
        new = [user for user in users if known.get(user, _UNKNOWN)[0] < at_ms - REPUTATION_MS]
        if new:
            if len(known) + len(new) > REPUTATIONS_MAX:
                known.clear()
                new = list(users)
            known.update((user, (at_ms, reputation)) for user, reputation in self._read(rows, new).items())
        reputations = ((user, known.get(user, _UNKNOWN)[1]) for user in users)
        return {user: reputation for user, reputation in reputations if reputation.activity}


class PopularPosts:
    """Implements `feature.Feature`."""

    name: Final = "popular"
    format: Final = 1
    schema: Final = """
CREATE TABLE popular(
    post INTEGER PRIMARY KEY, author INTEGER NOT NULL, published INTEGER NOT NULL,
    likes INTEGER NOT NULL,  -- when it was measured
    day REAL, week REAL, month REAL, year REAL  -- ranks, as popularity.py explains
);
"""

    def __init__(self, now: Callable[[], int] = now_ms, read: ReadReputations = read_reputations) -> None:
        self._now = now
        self._reputations = Reputations(read)
        self._measured = 0
        self._retry_ms = 0
        self._has_unmeasured = True  # perhaps, from before the start

    def objects(self, tables: sqlite3.Connection, scope: Scope, limit: int) -> Batch:
        find = f"SELECT post FROM popular WHERE {scope.has('post')} LIMIT ?"
        return Batch(posts=[post for (post,) in tables.execute(find, (limit,))])

    def update(self, tables: sqlite3.Connection, rows: Reader, batch: Batch) -> None:
        at_ms = self._now()
        self._reputations.forget(batch.users)
        posts = batch.read_posts(rows)
        remote = remote_among(rows, {post.author for post in posts.values()})
        shown = {
            post_id: post
            for post_id, post in posts.items()
            if is_for_readers(post) and post.author not in remote
            if not is_album_only(post)  # it would crowd out new posts, and show who has entered a contest
        }
        kept = [
            self._row(rows, post_id, post, at_ms, batch.pause)
            for post_id, post in shown.items()
            if (post.likes or time_of(post.published) > at_ms - NEW_MS)
            and (batch.is_build or has_changed(tables, post_id, post.likes))
        ]
        if not batch.is_build:
            gone = [(post,) for post in batch.posts if post not in shown]
            tables.executemany("DELETE FROM popular WHERE post = ?", gone)
        tables.executemany("INSERT OR REPLACE INTO popular VALUES (?, ?, ?, ?, ?, ?, ?, ?)", kept)
        if self._has_unmeasured and at_ms >= self._retry_ms:
            self._measure_again(tables, rows, at_ms, batch.pause)
        self._measured += len(kept)
        if self._measured >= (CLEANED_EVERY_BUILT if batch.is_build else CLEANED_EVERY):
            self._measured = 0
            clean(tables, at_ms)

    def _measure_again(
        self, tables: sqlite3.Connection, rows: Reader, at_ms: int, pause: Callable[[], None]
    ) -> None:
        find = f"SELECT post FROM popular WHERE likes = {UNMEASURED} LIMIT {RETRIED_MAX}"
        keys = [PostKey(post) for (post,) in tables.execute(find)]
        self._has_unmeasured = len(keys) == RETRIED_MAX
        posts = POSTS.get_many(rows, keys)
        measured = [
            self._row(rows, key.post, post, at_ms, pause)
            for key, post in posts.items()
            if is_for_readers(post)
        ]
        tables.executemany("INSERT OR REPLACE INTO popular VALUES (?, ?, ?, ?, ?, ?, ?, ?)", measured)

    def _row(
        self, rows: Reader, post_id: int, post: Post, at_ms: int, pause: Callable[[], None]
    ) -> tuple[float | None, ...]:
        if not post.likes:
            return post_id, post.author, post.published, 0, None, None, None, None
        pause()
        if at_ms >= self._retry_ms:
            try:
                measured = measure(rows, post_id, post, at_ms, partial(self._reputations.read, at_ms=at_ms))
                return (*measured[:3], post.likes, *measured[3:])
            except Unavailable as error:
                log.info("popularity_postponed", reason=str(error))
                self._retry_ms = self._now() + RETRY_MS
        self._has_unmeasured = True
        return post_id, post.author, post.published, UNMEASURED, None, None, None, None


def has_changed(tables: sqlite3.Connection, post: int, likes: int) -> bool:
    """Return whether a post must be measured. One more of many likes changes little, and all would be read
    again."""
    known = tables.execute("SELECT likes FROM popular WHERE post = ?", (post,)).fetchone()
    return known is None or LIKES_SHARE * abs(known[0] - likes) >= likes


def clean(tables: sqlite3.Connection, at_ms: int) -> None:
    """Delete what has become old or is too much."""
    oldest = compose(at_ms - NEW_MS - EPOCH_MS, 0, 0)
    year = rank_of(POPULARITY_MIN, PERIODS["year"], at_ms)
    tables.execute(
        "DELETE FROM popular WHERE published < ? AND (year IS NULL OR year < ?) AND likes >= 0",
        (oldest, year),
    )
    (count,) = tables.execute("SELECT count(*) FROM popular").fetchone()
    if count > ROWS_MAX:
        least = "SELECT post FROM popular ORDER BY year, published LIMIT ?"
        tables.execute(f"DELETE FROM popular WHERE post IN ({least})", (count - ROWS_MAX * 9 // 10,))
