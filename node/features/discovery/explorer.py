"""Chooses what Explore shows on this node, and notes what it has shown.

The candidates are computed once for each state of the trends. Shown ids are collected for a few seconds
and then stored with the user's rows, where every node finds them. If that fails, they appear once more.
"""

import sqlite3
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from heapq import nlargest
from itertools import chain
from typing import Final

import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.discovery import reader_commands
from node.features.discovery.explore import (
    Candidates,
    Circle,
    Suggestion,
    candidates_of,
    choose_people,
    circle_of,
    rank_people,
    rank_posts,
)
from node.features.discovery.index import NotReady
from node.features.discovery.reader_commands import NoteShown
from node.features.discovery.scope import ALL, Scope
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.discovery.trend_watch import TrendWatch
from node.features.discovery.trending import NOTHING, Trending
from node.runtime.database import Database
from node.runtime.hot_rows import HotRows
from node.runtime.logs import get_logger
from node.social.people import NOBODY
from storage.ids import partition_of
from storage.rows import Reader

STORE_INTERVAL_S: Final = 5.0
READERS_MAX: Final = 10_000  # whose marks wait to be stored; those of others are lost
TAGGED_MAX: Final = 200  # newest posts with followed hashtags

log = get_logger("discovery")


class Explorer:
    def __init__(self, index: SiteIndex, database: Database, hot: HotRows, trends: TrendWatch) -> None:
        self.trends = trends
        self._index = index
        self._database = database
        self._hot = hot
        self._candidates = NOTHING, candidates_of(NOTHING)
        self._shown: dict[int, dict[int, None]] = {}  # by reader: posts and people
        self._has_shown = trio.Event()

    async def circle(self, viewer: int) -> Circle:
        return await self._database.with_rows(
            lambda rows: circle_of(rows, self._hot.values_for(rows), viewer, now_ms())
        )

    async def candidates(self) -> Candidates:
        return self._candidates_of(await self.trends.recent())

    def _candidates_of(self, trending: Trending) -> Candidates:
        if self._candidates[0] is not trending:
            self._candidates = trending, candidates_of(trending)
        return self._candidates[1]

    async def ranked_posts(self, circle: Circle, candidates: Candidates) -> list[int]:
        """Posts for the viewer, the best first, visible or not."""
        return rank_posts(circle, candidates, await self._tagged(circle.hashtags), now_ms())

    async def people(self, viewer: int) -> list[Suggestion]:
        """People for the viewer, the best first."""
        choose = self.people_chooser(await self.circle(viewer), await self.candidates())
        return await self._database.with_rows(choose)

    def people_chooser(self, circle: Circle, candidates: Candidates) -> Callable[[Reader], list[Suggestion]]:
        """Rank people once, and return the function that checks the best ones in each run of a read."""
        ranked, values_for = rank_people(circle, candidates), self._hot.values_for
        return lambda rows: choose_people(rows, values_for(rows), circle, candidates, ranked, now_ms())

    def suggest(self, rows: Reader, viewer: int, newest: Sequence[int]) -> list[Suggestion]:
        """People for somebody who follows nobody, which needs few rows. `newest`: authors of the newest
        posts, as the index may lack them."""
        candidates = self._candidates_of(self.trends.trending)
        candidates = candidates._replace(newest_people=[*dict.fromkeys((*newest, *candidates.newest_people))])
        circle = circle_of(rows, self._hot.values_for(rows), viewer, now_ms())
        return self.people_chooser(circle, candidates)(rows)

    async def _tagged(self, hashtags: Sequence[str]) -> list[int]:
        """Return the newest posts with these hashtags."""
        if not hashtags:
            return []
        try:
            answers = await self._index.gather(partial(_find_tagged, names=hashtags))
        except NotReady:
            return []
        return [post for _, post in nlargest(TAGGED_MAX, chain(*answers))]

    # --- what was shown --------------------------------------------------------------------------------
    def note_shown(self, viewer: int, shown: Iterable[int]) -> None:
        """Remember posts and people that a viewer has just got."""
        new = dict.fromkeys(shown)
        if new and viewer != NOBODY and (viewer in self._shown or len(self._shown) < READERS_MAX):
            self._shown.setdefault(viewer, {}).update(new)
            self._has_shown.set()

    async def run(self) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.trends.run)
            nursery.start_soon(self._store_shown)

    async def _store_shown(self) -> None:
        while True:
            await self._has_shown.wait()
            self._has_shown = trio.Event()
            await trio.sleep(STORE_INTERVAL_S)
            waiting, self._shown = self._shown, {}
            for viewer, shown in waiting.items():
                if not self._database.is_reachable(partition_of(viewer)):
                    continue
                marks = reader_commands.marks(shown)[: reader_commands.NOTED_MAX * reader_commands.MARK_BYTES]
                try:
                    await self._database.do(partition_of(viewer), NoteShown(viewer, marks))
                except (Refused, Postponed) as error:
                    log.info("shown_posts_not_stored", reason=str(error))


@index_query("explore_tagged")
def _find_tagged(
    tables: sqlite3.Connection, names: Sequence[str], scope: Scope = ALL
) -> list[tuple[int, int]]:
    """Return when posts were published, and their ids. Only the newest posts of each hashtag are read,
    however many it has."""
    find = f"""
        SELECT published, post FROM search_tags CROSS JOIN search_tagged ON tag = id
        WHERE name = ? AND {scope.has("post")} ORDER BY published DESC LIMIT {TAGGED_MAX}
    """
    return nlargest(TAGGED_MAX, {row for name in names for row in tables.execute(find, (name,))})
