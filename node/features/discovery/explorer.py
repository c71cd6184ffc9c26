"""Chooses what Explore shows on this node, and notes what it has shown.

Choosing reads some thousand rows, so it happens in a thread, unless other nodes hold some of them. What was
shown is collected for a few seconds and then stored with the user's rows, where every node finds it. If that
fails, something appears once more.
"""

import sqlite3
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from heapq import nlargest
from itertools import chain
from typing import Final, TypeVar

import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.discovery import followed_tag_commands, reader_commands
from node.features.discovery.explore import Circle, Suggestion, choose_posts, circle_of, suggest_people
from node.features.discovery.index import NotReady
from node.features.discovery.reader_commands import NoteShown
from node.features.discovery.scope import ALL, Scope
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.discovery.trend_watch import TrendWatch
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.social.people import NOBODY
from storage.ids import partition_of
from storage.rows import Reader

STORE_INTERVAL_S: Final = 5.0
READERS_MAX: Final = 10_000  # whose marks wait to be stored; those of others are lost
TAGGED_MAX: Final = 200  # newest posts with followed hashtags

T = TypeVar("T")
log = get_logger("discovery")


class Explorer:
    def __init__(self, index: SiteIndex, database: Database, trends: TrendWatch) -> None:
        self.trends = trends
        self._index = index
        self._database = database
        self._shown: dict[int, dict[int, None]] = {}  # by reader: posts and people
        self._has_shown = trio.Event()

    async def posts(self, viewer: int) -> list[int]:
        """Posts for the viewer, the best first."""
        trending = await self.trends.recent()
        with self._database.read() as rows:
            hashtags = followed_tag_commands.read(rows, viewer)
        tagged = await self._tagged(hashtags)
        return await self._choose(
            viewer, lambda rows, circle: choose_posts(rows, circle, trending, tagged, now_ms())
        )

    async def people(self, viewer: int) -> list[Suggestion]:
        """People for the viewer, the best first."""
        trending = await self.trends.recent()
        newest = list(dict.fromkeys(author for _, author in trending.newest))
        return await self._choose(
            viewer, lambda rows, circle: suggest_people(rows, circle, trending, newest, now_ms())
        )

    def suggest(self, rows: Reader, viewer: int, newest: Sequence[int]) -> list[Suggestion]:
        """People for somebody who follows nobody, which needs few rows. `newest`: authors of the newest
        posts, as the index may lack them."""
        trending = self.trends.trending
        authors = list(dict.fromkeys((*newest, *(author for _, author in trending.newest))))
        return suggest_people(rows, self.circle(rows, viewer), trending, authors, now_ms())

    def circle(self, rows: Reader, viewer: int) -> Circle:
        return circle_of(rows, viewer, now_ms())

    async def _choose(self, viewer: int, choose: Callable[[Reader, Circle], T]) -> T:
        if self._database.holdings.absent:  # threads cannot wait for rows
            return await self._database.with_rows(lambda rows: choose(rows, self.circle(rows, viewer)))

        def run() -> T:
            with self._database.router.read() as rows:
                return choose(rows, self.circle(rows, viewer))

        return await trio.to_thread.run_sync(run)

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
