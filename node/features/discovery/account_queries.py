"""Finds accounts in the search index, by a part of their names or by their newest public post."""

import sqlite3
from collections.abc import Sequence
from functools import partial
from itertools import chain
from typing import Final

import msgspec

from node.features.accounts.directory import AccountIndex
from node.features.discovery.index import NotReady
from node.features.discovery.scope import ALL, Scope, public
from node.features.discovery.search_tables import ONLY_AUTHOR
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.follows.reads import NEWEST, Candidates, plain_name
from node.runtime.logs import get_logger
from node.social.feature_levels import Level

log = get_logger("discovery")

# These queries run in the event loop. After so many names or matches, a page ends with a cursor.
NAMES_COMPARED_MAX: Final = 100_000  # about 10 ms
NAMED_MAX: Final = 1000
POSTS_READ_MAX: Final = 20_000  # the newest public ones, among which authors are ranked


class IndexedAccounts(AccountIndex):
    def __init__(self, index: SiteIndex) -> None:
        self._index = index

    def named(self, text: str, after: int | None, *, for_visitors: bool) -> Candidates | None:
        query = partial(_named, part=plain_name(text), before=after or NEWEST, for_visitors=for_visitors)
        if (answers := self._gather(query)) is None:
            return None
        end = max((answer.end for answer in answers), default=0)
        return Candidates([user for answer in answers for user in answer.users if user >= end], end)

    def named_among(self, text: str, users: Sequence[int]) -> list[int]:
        answers = self._gather(partial(_named_among, part=plain_name(text), users=list(users)))
        return sorted(chain(*answers or ()), reverse=True)

    def latest_authors(self, count: int, *, for_visitors: bool) -> list[int] | None:
        answers = self._gather(partial(_latest_authors, count=count, for_visitors=for_visitors))
        if answers is None:
            return None
        return [author for _, author in sorted(chain(*answers), reverse=True)[:count]]

    def _gather[T](self, query: partial[T]) -> list[T] | None:
        try:
            return self._index.gather_now(query) if self._index.answers_from(Level.VERSION_1_3) else None
        except NotReady as error:
            log.debug("accounts_not_queried", reason=str(error))
            return None


@index_query("accounts_named")
def _named(
    tables: sqlite3.Connection, part: str, before: int, for_visitors: bool, scope: Scope = ALL
) -> Candidates:
    listed = "SELECT id FROM search_people INDEXED BY search_people_names WHERE NOT closed AND id < ?"
    last = f"{listed} ORDER BY id DESC LIMIT 1 OFFSET {NAMES_COMPARED_MAX - 1}"
    (end,) = tables.execute(last, (before,)).fetchone() or (0,)
    find = f"""
        {listed} AND id >= ? AND instr(names, ?) AND {scope.has("id")}
        {"AND id NOT IN search_members_only" if for_visitors else ""} ORDER BY id DESC LIMIT {NAMED_MAX}
    """
    users = _ids(tables, find, before, end, part)
    return Candidates(users, min(users) if len(users) == NAMED_MAX else end)


@index_query("accounts_named_among")
def _named_among(tables: sqlite3.Connection, part: str, users: list[int], scope: Scope = ALL) -> list[int]:
    find = f"""
        SELECT p.id FROM json_each(?) CROSS JOIN search_people AS p ON p.id = value
        WHERE instr(names, ?) AND {scope.has("p.id")}
    """
    return _ids(tables, find, msgspec.json.encode(users).decode(), part)


def _ids(tables: sqlite3.Connection, query: str, *values: object) -> list[int]:
    (ids,) = tables.execute(f"SELECT json_group_array(id) FROM ({query})", values).fetchone()
    return msgspec.json.decode(ids, type=list[int])


@index_query("latest_authors")
def _latest_authors(
    tables: sqlite3.Connection, count: int, for_visitors: bool, scope: Scope = ALL
) -> list[tuple[int, int]]:
    """Return when authors last published, and their ids. Imported posts are older than their ids."""
    find = f"""
        SELECT max(published), author FROM (
            SELECT published, author FROM search_posts AS p
            WHERE closed != {ONLY_AUTHOR} AND {public("p", for_visitors=for_visitors)} AND published > id
            AND {scope.has("id")} ORDER BY published DESC LIMIT ?
        ) GROUP BY author ORDER BY 1 DESC LIMIT ?
    """
    authors = tables.execute(find, (POSTS_READ_MAX // 20, count)).fetchall()  # These usually suffice.
    return authors if len(authors) == count else tables.execute(find, (POSTS_READ_MAX, count)).fetchall()
