"""Finds people in the directory of accounts."""

from typing import Final

from node.features.follows import reads as listings
from node.runtime.node import ReadNode
from node.social.people import PeoplePage
from storage.rows import Reader

SEARCH_MAX: Final = 60  # characters; the longest names have as many


def list_name(search: str) -> str:
    """Return the name of the list for cursors: each search is a list of its own."""
    return f"directory/{search}" if search else "directory"


def find_people(
    node: ReadNode, rows: Reader, viewer: int, search: str, after: int | None, limit: int
) -> PeoplePage:
    """Return a page of the directory; with a `search`, of the users in whose names it occurs."""
    search = search.strip().removeprefix("@")
    terms = listings.Search(search, node.find_user(rows, search) or 0) if search else None
    return listings.directory(rows, node.partitions, viewer, after, limit, node.avatar_url, terms)
