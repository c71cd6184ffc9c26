"""Keeps the trends of this node current while somebody uses them.

They are the same for all readers, so they are computed once in a while, in threads, and kept in memory. Feeds
and pages then use them without waiting.
"""

import sqlite3
from functools import partial
from typing import Final

import trio

from cluster.clock import now_ms
from node.features.discovery.index import DiscoveryIndex, NotReady, pauses
from node.features.discovery.popular_posts import Reputations
from node.features.discovery.popularity import PERIODS, popularity_of
from node.features.discovery.trending import CANDIDATES_MAX, NOTHING, Trending, find_hashtags, find_trends
from node.runtime.database import Database
from node.runtime.logs import get_logger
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
    def __init__(self, index: DiscoveryIndex, database: Database) -> None:
        self._index = index
        self._database = database
        self._reputations = Reputations()  # one thread at a time uses it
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
        """Return the same, but waits for a moment if nobody has used them for a while."""
        self._wanted.set()
        if trio.current_time() - self._at_s > MAX_AGE_S:
            with trio.move_on_after(PATIENCE_S):
                await self._updated.wait()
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
                self._at_s = trio.current_time()
                self._refresh_s = self._at_s - began
                self._updated.set()
                self._updated = trio.Event()
            except (NotReady, *DAMAGE) as error:  # `shard_watch` has damaged rows repaired
                log.debug("trends_postponed", reason=str(error))
                await trio.sleep(RETRY_DELAY_S)
                continue
            await trio.sleep(min(PAUSE_S_MAX, max(PAUSE_S_MIN, PAUSE_TIMES * self._refresh_s)))
            await self._wanted.wait()
            self._wanted = trio.Event()

    async def refresh(self) -> None:
        """Raises NotReady."""
        at_ms = now_ms()
        candidates, popularity, newest = await self._index.read(partial(find_candidates, at_ms=at_ms))

        def find() -> Trending:
            with self._database.read() as rows:
                reputations = partial(self._reputations.read, at_ms=at_ms)
                posts = find_trends(rows, candidates, at_ms, reputations, pauses())
                hashtags = {period: find_hashtags(rows, trends) for period, trends in posts.items()}
            return Trending(posts, hashtags, popularity, newest)

        self._trending = await trio.to_thread.run_sync(find)


def find_candidates(
    tables: sqlite3.Connection, at_ms: int
) -> tuple[dict[str, list[int]], dict[int, float], list[tuple[int, int]]]:
    """Return the posts with the highest ranks of each period, the popularity of this week's, and the newest
    ones."""
    find = "SELECT post, {0} FROM popular WHERE {0} IS NOT NULL ORDER BY {0} DESC LIMIT ?"
    ranked = {
        period: tables.execute(
            find.format(period), (POPULAR_MAX if period == "week" else CANDIDATES_MAX,)
        ).fetchall()
        for period in PERIODS
    }
    candidates = {period: [post for post, _ in posts[:CANDIDATES_MAX]] for period, posts in ranked.items()}
    popularity = {post: popularity_of(rank, PERIODS["week"], at_ms) for post, rank in ranked["week"]}
    newest = tables.execute(
        "SELECT post, author FROM popular ORDER BY published DESC LIMIT ?", (NEWEST_MAX,)
    ).fetchall()
    return candidates, popularity, newest
