"""The sections of an archive: everything that is stored about a person besides profile and posts.

Each feature names all its tables in its `export.py`, with `section` or `exclude`. A test fails otherwise.

    @section("blocks", BLOCKS)
    def blocks(rows: Reader, user: int) -> Iterator[Any]:
        for key, block in BLOCKS.scan(rows, user):
            yield {"username": username_of(rows, key.other), "since": rfc3339(block.since_ms)}

A section is for answers to requests for a person's data; with `own`, also for the archives that people make
themselves. It never contains the names of people who reported something, or secrets. Of other people, it
shows only what the API shows to the person.
"""

from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

from node.social.entry_photos import EntryTexts
from node.social.people import usernames
from node.social.visibility import account_access
from storage.rows import Reader, Table

Collect = Callable[[Reader, int], Iterator[Any]]
EXPORTED: Final[list[Table[Any, Any]]] = []
EXCLUDED: Final[dict[Table[Any, Any], str]] = {}
# Each takes an author and one of their posts, and returns the texts with which a feature shows it, if any.
POST_TEXTS: Final[list[Callable[[Reader, int, int], EntryTexts | None]]] = []


class Section(NamedTuple):
    name: str  # of the file, without `.json`
    collect: Collect  # yields what JSON can hold; runs in a thread
    is_own: bool


SECTIONS: Final[list[Section]] = []


def section(name: str, *tables: Table[Any, Any], own: bool = False) -> Callable[[Collect], Collect]:
    """Add a section with the rows of these tables."""

    def register(collect: Collect) -> Collect:
        SECTIONS.append(Section(name, collect, own))
        EXPORTED.extend(tables)
        return collect

    return register


def link(post: int) -> str:
    """Return the address of a post, on the site that made the archive."""
    return f"/p/{post}"


def username_of(rows: Reader, user: int) -> str:
    return usernames(rows, {user}).get(user, "")


def is_visible(rows: Reader, other: int, user: int) -> bool:
    return account_access(rows, other, user).account


def exclude(reason: str, *tables: Table[Any, Any]) -> None:
    """Note why archives do not contain the rows of these tables."""
    EXCLUDED.update(dict.fromkeys(tables, reason))
