"""Defines what a feature must provide to have tables in the discovery index.

The index calls `update` with what has changed since the last call, in the order of the change streams, and
while it builds the tables, with all users, posts and comments. Both times, the feature reads the present rows
of the objects and brings its tables up to date. So it does not matter whether an object comes twice, or late,
and an index that was built again equals one that has followed the streams.
"""

import sqlite3
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

import msgspec

from node.features.discovery.scope import Scope
from node.social.changes import Change
from node.social.keys import PostKey
from node.social.records import POSTS, Post
from storage.rows import Reader


class Batch(msgspec.Struct, frozen=True):
    """Objects of which each may have been deleted since."""

    users: Sequence[int] = ()  # whose account, profile or number of followers may differ
    posts: Sequence[int] = ()  # whose content, visibility or likes may differ
    comments: Sequence[int] = ()
    changes: Sequence[Change] = ()  # the records themselves, in order; none while the tables are built
    is_build: bool = False
    records: Mapping[int, Post] | None = None  # of the posts that exist, if they were read already
    pause: Callable[[], None] = lambda: None  # for parts to call often: it lets requests have their turn
    compared: Sequence[int] = ()  # partitions whose albums or events may differ, which no stream names
    written: Sequence[bytes] = ()  # keys of single albums, events, and uses of photos in albums

    def read_posts(self, rows: Reader) -> Mapping[int, Post]:
        """Return the records of the posts that exist."""
        if self.records is not None:
            return self.records
        return {key.post: post for key, post in POSTS.get_many(rows, map(PostKey, self.posts)).items()}


def note_deleted_words(tables: sqlite3.Connection) -> None:
    """Request `IndexFile.scrub`. Call it in the transaction that deletes words."""
    tables.execute("INSERT OR REPLACE INTO about VALUES ('deleted', 'waiting')")


class Feature(Protocol):
    """Tables in the index. Their names begin with that of the feature, and so do those of SQL indexes."""

    @property
    def name(self) -> str: ...

    @property
    def format(self) -> int:
        """Return a number that is raised when the tables change. Nodes then build the index again."""
        ...

    @property
    def schema(self) -> str:
        """SQL statements that create the tables."""
        ...

    def objects(self, tables: sqlite3.Connection, scope: Scope, limit: int) -> Batch:
        """Return up to `limit` objects of these partitions that the tables contain. The index removes a
        partition by updating them as if they had been deleted."""
        ...

    def update(self, tables: sqlite3.Connection, rows: Reader, batch: Batch) -> None:
        """Bring the tables up to date, within a transaction of the caller. `rows` contain the changes of the
        batch, and perhaps later ones."""
        ...
