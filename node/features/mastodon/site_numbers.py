"""The numbers of accounts and posts that apps show about the site and its hashtags."""

import sqlite3
from collections import Counter
from collections.abc import Sequence
from functools import partial
from itertools import chain
from typing import Final, NamedTuple

import trio

from cluster.clock import now_ms
from cluster.replication.waiters import Postponed
from node.features.discovery.index import NotReady
from node.features.discovery.scope import ALL, Scope, public
from node.features.discovery.search_tables import REMOTE
from node.features.discovery.site_index import SiteIndex, index_query
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.site_settings import DAY_MS, EVERYONE, OFF
from node.social.people import usernames
from storage.ids import EPOCH_MS, compose

COUNTED_FOR_S: Final = 600.0  # counting reads the whole search index
MONTH_MS: Final = 28 * DAY_MS  # as in Mastodon
REMOTE_ACCOUNTS_MAX: Final = 2000  # the most followed ones, whose servers are counted
HISTORY_DAYS: Final = 7  # apps read the first and the last, and divide by the steps between them
USES_COUNTED_MAX: Final = 5000  # of a hashtag on one day, so that a common one costs a few milliseconds

log = get_logger("mastodon")


class Numbers(NamedTuple):
    users: int = 0
    posts: int = 0  # public ones
    active_users: int = 0  # who have published a public post within a month
    servers: int = 0


class SiteNumbers:
    """Counts the accounts and the public posts, at most every few minutes."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._numbers = Numbers()
        self._valid_until = -1.0

    async def stats(self) -> Numbers:
        """A site for members publishes no numbers."""
        if self._valid_until < trio.current_time():
            self._valid_until = trio.current_time() + COUNTED_FOR_S
            try:
                await self._recount()
            except (NotReady, Postponed) as error:  # an app must start anyway
                if not self._numbers.users:
                    self._valid_until = -1.0
                log.info("site_not_counted", reason=str(error))
        return self._numbers if self._node.site.view().readers == EVERYONE else Numbers()

    async def _recount(self) -> None:
        index = self._node.get(SiteIndex)
        users, posts = map(sum, zip(*await index.gather(partial(_count)), strict=True))
        self._numbers = self._numbers._replace(users=users, posts=posts)  # older nodes answer only this
        parts = await index.gather(partial(_activity, since_ms=now_ms() - MONTH_MS))
        remote = set() if self._node.site.view().federation == OFF else set(chain(*(ids for _, ids in parts)))
        names = await self._node.database.with_rows(lambda rows: usernames(rows, remote))
        servers = {name.partition("@")[2] for name in names.values() if "@" in name}
        self._numbers = Numbers(users, posts, sum(active for active, _ in parts), len(servers))


async def tag_histories(
    node: Node, names: Sequence[str], *, for_visitors: bool
) -> dict[str, list[dict[str, str]]]:
    """Return the public posts of each hashtag and their authors, by day in UTC, today first. While the index
    cannot answer, nothing is counted."""
    today = now_ms() // DAY_MS
    days = [(today - age) * DAY_MS for age in range(HISTORY_DAYS)]
    uses: Counter[tuple[str, int]] = Counter()
    authors: Counter[tuple[str, int]] = Counter()
    query = partial(_tag_days, names=names, days=days)
    try:
        parts = await node.get(SiteIndex).gather(query, for_visitors=for_visitors) if names else []
    except (NotReady, Postponed) as error:
        parts = []
        log.info("hashtags_not_counted", reason=str(error))
    for name, day, posts, people in chain(*parts):  # all posts of an author are in one part
        uses[name, day] += posts
        authors[name, day] += people
    return {
        name: [
            {"day": str(day // 1000), "uses": str(uses[name, day]), "accounts": str(authors[name, day])}
            for day in days
        ]
        for name in names
    }


@index_query("site_numbers")
def _count(tables: sqlite3.Connection, scope: Scope = ALL) -> tuple[int, int]:
    users = tables.execute(
        f"SELECT count(*) FROM search_people WHERE closed < {REMOTE} AND {scope.has('id')}"
    ).fetchone()[0]
    posts = tables.execute(
        f"SELECT count(*) FROM search_posts WHERE public AND {scope.has('id')}"
    ).fetchone()[0]
    return users, posts


@index_query("site_activity")
def _activity(tables: sqlite3.Connection, since_ms: int, scope: Scope = ALL) -> tuple[int, list[int]]:
    """Return the number of recent authors, and accounts of other servers."""
    authors = f"""
        SELECT count(DISTINCT author) FROM search_posts WHERE public AND published >= ? AND {scope.has("id")}
    """
    remote = f"""
        SELECT id FROM search_people WHERE closed >= {REMOTE} AND {scope.has("id")}
        ORDER BY followers DESC LIMIT {REMOTE_ACCOUNTS_MAX}
    """
    active = tables.execute(authors, (_first_id(since_ms),)).fetchone()[0]
    return active, [user for (user,) in tables.execute(remote)]


@index_query("tag_days")
def _tag_days(
    tables: sqlite3.Connection,
    names: Sequence[str],
    days: list[int],
    scope: Scope = ALL,
    *,
    for_visitors: bool = False,
) -> list[tuple[str, int, int, int]]:
    """Return each hashtag and day with its numbers of posts and authors."""
    count = f"""
        SELECT count(*), count(DISTINCT author) FROM (
            SELECT p.author FROM search_tags AS this CROSS JOIN search_tagged AS t ON t.tag = this.id
            CROSS JOIN search_posts AS p ON p.id = t.post
            WHERE this.name = ? AND t.published >= ? AND t.published < ?
            AND {public("p", for_visitors=for_visitors)} AND {scope.has("t.post")} LIMIT {USES_COUNTED_MAX}
        )
    """
    return [
        (name, day, posts, authors)
        for name in names
        for day in days
        for posts, authors in tables.execute(count, (name, _first_id(day), _first_id(day + DAY_MS)))
    ]


def _first_id(at_ms: int) -> int:
    return compose(max(0, at_ms - EPOCH_MS), 0, 0)
