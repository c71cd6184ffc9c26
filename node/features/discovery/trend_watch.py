"""Keeps the trends of this node current while somebody uses them.

They are the same for all readers, so they are computed once in a while, in threads, and kept in memory. Feeds
and pages then use them without waiting. Posts are measured by nodes that hold their likes.
"""

import sqlite3
from collections.abc import Sequence
from functools import partial
from heapq import nlargest
from itertools import chain
from typing import Final, NamedTuple

import trio

from cluster.clock import now_ms
from cluster.replication.waiters import Postponed
from cluster.routing.router import Unavailable
from node.features.discovery.index import NotReady, pauses
from node.features.discovery.popular_posts import Reputations, reputations_for_thread
from node.features.discovery.popularity import PERIODS, popularity_of
from node.features.discovery.scope import ALL, Scope
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.discovery.trending import (
    CANDIDATES_MAX,
    NOTHING,
    Trend,
    Trending,
    measure_posts,
    select_trends,
)
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.shard import DAMAGE

# The pause after a refresh is so many times its duration, within limits: small sites are current at once, and
# large ones spend little on it.
PAUSE_TIMES: Final = 50
PAUSE_S_MIN: Final = 1.0
PAUSE_S_MAX: Final = 20.0
RETRY_DELAY_S: Final = 1.0  # while the index is not ready, or rows are damaged
MAX_AGE_S: Final = 30.0  # of trends for which nobody waits
PATIENCE_S: Final = 2.0
QUICK_S: Final = 0.1  # suggestions do not wait for a longer refresh …
RECENT_S: Final = 3600.0  # … unless the trends are older than this
POPULAR_MAX: Final = 20_000  # this week's posts whose popularity is in memory: 2 MB
NEWEST_MAX: Final = 500

log = get_logger("discovery")


class TrendWatch:
    def __init__(self, index: SiteIndex, database: Database) -> None:
        self._index = index
        self._database = database
        self._reputations = Reputations(partial(reputations_for_thread, database))
        self._measuring = trio.CapacityLimiter(1)  # one thread at a time uses the reputations
        self._lacks_holder = False  # the last refresh failed for that reason
        self._trending = NOTHING
        self._wanted = trio.Event()
        self._updated = trio.Event()
        self._at_s = -MAX_AGE_S
        self._refresh_s = 0.0

    @property
    def trending(self) -> Trending:
        """Return the present state. Reading it keeps it current."""
        self._wanted.set()
        return self._trending

    async def current(self) -> Trending:
        """Return the same, but waits for a moment if nobody has used them for a while. Raises Problem
        unavailable if they are old because nodes are unreachable."""
        self._wanted.set()
        if trio.current_time() - self._at_s > MAX_AGE_S:
            with trio.move_on_after(PATIENCE_S):
                await self._updated.wait()
            if self._lacks_holder:
                raise Problem("unavailable", "the trends need nodes that do not answer; try again later")
        return self._trending

    async def recent(self) -> Trending:
        """Return the same, but without waiting if a refresh is slow and the last one is not long ago."""
        if self._refresh_s > QUICK_S and trio.current_time() - self._at_s < RECENT_S:
            return self.trending
        return await self.current()

    async def run(self) -> None:
        """Compute the trends at the start, then again and again while they are used."""
        while True:
            began = trio.current_time()
            try:
                await self.refresh()
                self._at_s, self._lacks_holder = trio.current_time(), False
                self._refresh_s = self._at_s - began
                self._updated.set()
                self._updated = trio.Event()
            except (NotReady, Postponed, *DAMAGE) as error:  # `shard_watch` repairs damage
                self._lacks_holder = isinstance(error, Unavailable)
                log.debug("trends_postponed", reason=str(error))
                await trio.sleep(RETRY_DELAY_S)
                continue
            await trio.sleep(min(PAUSE_S_MAX, max(PAUSE_S_MIN, PAUSE_TIMES * self._refresh_s)))
            await self._wanted.wait()
            self._wanted = trio.Event()

    async def refresh(self) -> None:
        """Raises NotReady, NoHolder."""
        at_ms = now_ms()
        parts = await self._index.gather(partial(_read_ranks))
        candidates, popularity, newest = await trio.to_thread.run_sync(merge_candidates, parts, at_ms)
        post_ids = sorted(set(chain(*candidates.values())))
        posts = select_trends(await self._index.gather_slowly(partial(_measure, posts=post_ids, at_ms=at_ms)))
        self._trending = Trending(posts, popularity, newest)

    async def measure(self, posts: Sequence[int], at_ms: int) -> dict[str, list[Trend]]:
        """Measure posts that this node holds."""

        def run() -> dict[str, list[Trend]]:
            with self._database.router.read() as rows:
                return measure_posts(
                    rows, posts, at_ms, partial(self._reputations.read, at_ms=at_ms), pauses()
                )

        return await trio.to_thread.run_sync(run, limiter=self._measuring)


@index_query("measure_posts")
async def _measure(node: Node, posts: list[int], at_ms: int, scope: Scope = ALL) -> dict[str, list[Trend]]:
    return await node.get(TrendWatch).measure([*filter(scope.contains, posts)], at_ms)


class Ranks(NamedTuple):
    best: dict[str, list[tuple[float, int]]]  # by period: ranks with their posts, the highest first
    newest: list[tuple[int, int, int]]  # `published`, post and author


# The posts with the highest ranks of each period, the popularity of this week's, and the newest ones.
Candidates = tuple[dict[str, list[int]], dict[int, float], list[tuple[int, int]]]
_LIMITS: Final = {**dict.fromkeys(PERIODS, CANDIDATES_MAX), "week": POPULAR_MAX}


@index_query("ranks")
def _read_ranks(tables: sqlite3.Connection, scope: Scope = ALL) -> Ranks:
    within = scope.has("post")
    find = "SELECT {0}, post FROM popular WHERE {0} IS NOT NULL AND {1} ORDER BY 1 DESC, 2 DESC LIMIT ?"
    newest = f"SELECT published, post, author FROM popular WHERE {within} ORDER BY published DESC LIMIT ?"
    best = {
        period: tables.execute(find.format(period, within), (limit,)).fetchall()
        for period, limit in _LIMITS.items()
    }
    return Ranks(best, tables.execute(newest, (NEWEST_MAX,)).fetchall())


def merge_candidates(parts: Sequence[Ranks], at_ms: int) -> Candidates:
    best = {
        period: sorted(chain(*(part.best[period] for part in parts)), reverse=True)[:limit]
        for period, limit in _LIMITS.items()
    }
    candidates = {period: [post for _, post in posts[:CANDIDATES_MAX]] for period, posts in best.items()}
    popularity = {post: popularity_of(rank, PERIODS["week"], at_ms) for rank, post in best["week"]}
    newest = nlargest(NEWEST_MAX, chain(*(part.newest for part in parts)))
    return candidates, popularity, [(post, author) for _, post, author in newest]


def find_candidates(tables: sqlite3.Connection, at_ms: int) -> Candidates:
    """Return the candidates of a single index."""
    return merge_candidates([_read_ranks(tables)], at_ms)
