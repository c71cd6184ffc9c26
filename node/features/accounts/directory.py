"""Finds people in the directory of accounts.

The newest accounts are read from the rows, so they are found at once. The search index names the older ones.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import Final

from cluster.row_cache.exactness import exactness
from node.features.follows import following_index
from node.features.follows import reads as listings
from node.runtime.node import ReadNode
from node.social.keys import UserKey
from node.social.people import NOBODY, PeoplePage, UserView, user_views
from node.social.records import USERS
from node.social.visibility import is_closed, retired_among
from storage.rows import Reader

SEARCH_MAX: Final = 60  # characters; the longest names have as many


class AccountIndex(ABC):
    """The queries that the feature `discovery`, which comes later, provides. None means that the index cannot
    answer, because it is unreadable or other nodes are too old. The caller checks the rows."""

    @abstractmethod
    def named(self, text: str, after: int | None, *, for_visitors: bool) -> listings.Candidates | None:
        """Return the accounts of the directory in whose names the text occurs."""

    @abstractmethod
    def named_among(self, text: str, users: Sequence[int]) -> list[int]:
        """Return those of the users in whose names the text occurs, also private ones."""

    @abstractmethod
    def latest_authors(self, count: int, *, for_visitors: bool) -> list[int] | None:
        """Return the authors of the newest public posts."""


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
    if not search:
        head = _kept_head(node, rows)
        return listings.directory(rows, node.partitions, viewer, after, limit, node.avatar_url, None, head)
    exact, head, candidates = node.find_user(rows, search) or 0, _head(node, rows), None
    if len(head) == listings.HEAD_MAX:
        candidates = node.get(AccountIndex).named(search, after, for_visitors=viewer == NOBODY)
    terms = listings.Search(search, exact, candidates)
    return listings.directory(rows, node.partitions, viewer, after, limit, node.avatar_url, terms, head)


def find_followed(node: ReadNode, rows: Reader, viewer: int, search: str, limit: int) -> list[UserView]:
    """Return people whom the viewer follows and in whose names `search` occurs, the latest follows first."""
    part = listings.plain_name(search.strip().removeprefix("@"))
    size = listings.LIMIT_MAX if part else limit
    latest = listings.following(rows, viewer, viewer, None, size, node.avatar_url, with_retired=False)
    users = list(latest.users)
    if part and latest.after is not None:
        earlier = set(following_index.read(rows, viewer)) - {int(user.id) for user in users}
        named = node.get(AccountIndex).named_among(part, sorted(earlier))
        retired = retired_among(rows, named)
        present = [user for user in named if user not in retired]
        users += user_views(rows, present[:limit], viewer, node.avatar_url)
    names = [listings.plain_name(f"{user.username}\n{user.display_name}") for user in users]
    return [user for user, name in zip(users, names, strict=True) if part in name][:limit]


def latest_authors(node: ReadNode, rows: Reader, count: int, *, for_visitors: bool) -> list[int]:
    """Return the public accounts that have posted last."""
    among = _head(node, rows)
    if len(among) == listings.HEAD_MAX:
        indexed = node.get(AccountIndex).latest_authors(count, for_visitors=for_visitors)
        if indexed is None:
            return listings.latest_authors(rows, node.partitions, count, for_visitors=for_visitors)
        accounts = USERS.get_many(rows, map(UserKey, indexed))
        among = [*among, *(key.user for key, account in accounts.items() if not is_closed(account))]
    return listings.latest_authors(rows, node.partitions, count, for_visitors=for_visitors, among=set(among))


def _kept_head(node: ReadNode, rows: Reader) -> list[int]:
    kept = node.services.get(DirectoryHead)  # reader processes have none
    return kept.read(rows) if kept else []


def _head(node: ReadNode, rows: Reader) -> list[int]:
    return _kept_head(node, rows) or listings.directory_head(rows, node.partitions)
