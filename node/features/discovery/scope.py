"""Limits queries of the discovery index to some partitions, so that the answers of several nodes do not
overlap.

Ids contain their partition. Hashtags and places belong to none, so their posts are also counted by partition,
but only from the moment when the layout distributes rows.
"""

import sqlite3
from typing import Final, NamedTuple

from storage.ids import PARTITIONS_MAX, SEQUENCE_BITS, partition_of


def partition_in(column: str) -> str:
    """Return the SQL expression for the partition of an id."""
    return f"({column} >> {SEQUENCE_BITS} & {PARTITIONS_MAX - 1})"


def public(row: str, *, for_visitors: bool) -> str:
    """Return the condition that a row of `search_posts` is for all members, or also for visitors."""
    return f"({row}.public AND {row}.author NOT IN search_members_only)" if for_visitors else f"{row}.public"


class Scope(NamedTuple):
    """The partitions that a query is about. The methods that return text make SQL."""

    partitions: frozenset[int] | None  # None: all

    def contains(self, number: int) -> bool:
        return self.partitions is None or partition_of(number) in self.partitions

    def has(self, column: str) -> str:
        """Return the condition that an id belongs to the partitions."""
        return "true" if self.partitions is None else f"{partition_in(column)} IN ({self._listed()})"

    def posts(self, kind: str, row: str, *, for_visitors: bool = False) -> str:
        """Return the number of public posts of a row of `search_tags` or `search_places`."""
        posts = f"{row}.posts" if self.partitions is None else self._sum(f"shares_{kind}", row)
        return f"({posts} - {self._sum(f'search_members_{kind}', row)})" if for_visitors else posts

    def _sum(self, table: str, row: str) -> str:
        within = "" if self.partitions is None else f"AND +partition IN ({self._listed()})"
        return f"(SELECT coalesce(sum(posts), 0) FROM {table} WHERE number = {row}.id {within})"

    def _listed(self) -> str:
        return ",".join(map(str, sorted(self.partitions or ())))


ALL: Final = Scope(None)

_ADD: Final = "ON CONFLICT DO UPDATE SET posts = posts + excluded.posts"
_NEW, _OLD = partition_in("new.id"), partition_in("old.id")
_TABLE: Final = """
CREATE TABLE shares_{0}(
    number INTEGER, partition INTEGER, posts INTEGER NOT NULL, PRIMARY KEY(number, partition)
) WITHOUT ROWID;
CREATE TRIGGER shares_{0}_deleted AFTER DELETE ON search_{0} BEGIN
    DELETE FROM shares_{0} WHERE number = old.id;
END;
"""
# Invariant of `search_tables.py`: a post gets its hashtags before its row is written, and loses them and its
# place before the row is replaced or deleted.
_SHARES: Final = f"""
{_TABLE.format("tags")}
{_TABLE.format("places")}
INSERT INTO shares_tags SELECT tag, {partition_in("id")}, count(*)
    FROM search_tagged JOIN search_posts ON id = post WHERE public GROUP BY 1, 2;
INSERT INTO shares_places SELECT place, {partition_in("id")}, count(*)
    FROM search_posts WHERE public AND place IS NOT NULL GROUP BY 1, 2;
CREATE TRIGGER shares_added AFTER INSERT ON search_posts WHEN new.public BEGIN
    INSERT INTO shares_tags SELECT tag, {_NEW}, 1 FROM search_tagged WHERE post = new.id {_ADD};
    INSERT INTO shares_places SELECT new.place, {_NEW}, 1 WHERE new.place IS NOT NULL {_ADD};
END;
CREATE TRIGGER shares_changed AFTER UPDATE OF public, place ON search_posts BEGIN
    INSERT INTO shares_tags SELECT tag, {_NEW}, new.public - old.public FROM search_tagged
        WHERE post = new.id {_ADD};
    INSERT INTO shares_places SELECT old.place, {_OLD}, -old.public WHERE old.place IS NOT NULL {_ADD};
    INSERT INTO shares_places SELECT new.place, {_NEW}, new.public WHERE new.place IS NOT NULL {_ADD};
END;
CREATE TRIGGER shares_untagged AFTER DELETE ON search_tagged BEGIN
    UPDATE shares_tags SET posts = posts - (SELECT public FROM search_posts WHERE id = old.post)
        WHERE number = old.tag AND partition = {partition_in("old.post")};
END;
"""


def count_by_partition(tables: sqlite3.Connection) -> None:
    """Add the tables that `Scope.posts` reads, unless they exist. Call it within no transaction."""
    if not tables.execute("SELECT 1 FROM sqlite_master WHERE name = 'shares_tags'").fetchone():
        with tables:
            tables.executescript(f"BEGIN;{_SHARES}")
