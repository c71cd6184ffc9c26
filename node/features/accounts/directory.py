"""Finds people in the directory of accounts."""

from typing import Final

from cluster.row_cache.exactness import exactness
from node.features.follows import reads as listings
from node.runtime.node import ReadNode
from node.social.people import PeoplePage
from storage.rows import Reader

SEARCH_MAX: Final = 60  # characters; the longest names have as many


class DirectoryHead:
    """Keeps the newest accounts of the directory until a row of the directory is written. They are only
    candidates: each page checks them for its viewer."""

    def __init__(self, partitions: int) -> None:
        self._partitions = partitions
        self._users: list[int] | None = None

    def clear(self, _changed: object) -> None:
        self._users = None

    def read(self, rows: Reader) -> list[int]:
        """Return nothing if the rows may be older than the last change, or if their reads are watched."""
        if self._users is None and exactness.is_exact:
            users = listings.directory_head(rows, self._partitions)
            exactness.stop_if_guessed()
            if exactness.is_exact:
                self._users = users
        return self._users if self._users and exactness.is_current else []


def list_name(search: str) -> str:
    """Return the name of the list for cursors: each search is a list of its own."""
    return f"directory/{search}" if search else "directory"


def find_people(
    node: ReadNode, rows: Reader, viewer: int, search: str, after: int | None, limit: int
) -> PeoplePage:
    """Return a page of the directory; with a `search`, of the users in whose names it occurs."""
    search = search.strip().removeprefix("@")
    terms = listings.Search(search, node.find_user(rows, search) or 0) if search else None
    kept = node.services.get(DirectoryHead)  # reader processes have none
    head = kept.read(rows) if kept else ()
    return listings.directory(rows, node.partitions, viewer, after, limit, node.avatar_url, terms, head)
