"""The numbers of accounts and posts that apps show about the site."""

import sqlite3
from functools import partial
from typing import Final

import trio

from cluster.replication.waiters import Postponed
from node.features.discovery.index import NotReady
from node.features.discovery.scope import ALL, Scope
from node.features.discovery.search_tables import REMOTE
from node.features.discovery.site_index import SiteIndex, index_query
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.site_settings import EVERYONE

COUNTED_FOR_S: Final = 600.0  # counting reads the whole search index

log = get_logger("mastodon")


class SiteNumbers:
    """Counts the accounts and the public posts, at most every few minutes."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._counts = 0, 0
        self._valid_until = -1.0

    async def stats(self) -> dict[str, int]:
        if self._valid_until < trio.current_time():
            self._valid_until = trio.current_time() + COUNTED_FOR_S
            try:
                parts = await self._node.get(SiteIndex).gather(partial(_count))
                self._counts = sum(part[0] for part in parts), sum(part[1] for part in parts)
            except (NotReady, Postponed) as error:  # an app must start anyway
                self._valid_until = -1.0
                log.info("site_not_counted", reason=str(error))
        users, posts = self._counts if self._node.site.view().readers == EVERYONE else (0, 0)
        return {"user_count": users, "status_count": posts, "domain_count": 0}


@index_query("site_numbers")
def _count(tables: sqlite3.Connection, scope: Scope = ALL) -> tuple[int, int]:
    users = tables.execute(
        f"SELECT count(*) FROM search_people WHERE closed < {REMOTE} AND {scope.has('id')}"
    ).fetchone()[0]
    posts = tables.execute(
        f"SELECT count(*) FROM search_posts WHERE public AND {scope.has('id')}"
    ).fetchone()[0]
    return users, posts
