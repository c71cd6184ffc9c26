"""Reads what a user has in the trash; pure."""

from collections.abc import Iterator
from heapq import merge
from typing import NamedTuple

from cluster.row_cache.exactness import exactness
from node.features.album_access.rows import Album, stored_order
from node.features.trash.commands import Item, find_trashed
from node.social.custody import with_held
from node.social.records import Post
from node.social.trash_rows import TRASH, TrashEntry, TrashKey
from storage.rows import Reader


class Trashed(NamedTuple):
    stamp: int
    id: int
    row: Post | Album
    size: int  # as in `TrashEntry`
    delay_ms: int  # likewise


def trashed_items(rows: Reader, user: int, after: int | None = None) -> Iterator[Trashed]:
    """Yield the items below the stamp `after`, those trashed last first."""
    lists = [_entries(rows, account, after) for account in with_held(rows, user)]
    for stamp, entry in merge(*lists, key=lambda listed: listed[0], reverse=True):
        if entry.is_album and exactness.attempt:  # Its cover needs the order, which can share this round.
            stored_order(rows, entry.id)
        if row := find_trashed(rows, user, Item(entry.id, entry.is_album)):
            yield Trashed(stamp, entry.id, row, entry.size, entry.delay_ms)


def _entries(rows: Reader, account: int, after: int | None) -> Iterator[tuple[int, TrashEntry]]:
    scan = TRASH.scan(rows, account, beyond=TrashKey(account, after) if after else None)
    return ((key.stamp, entry) for key, entry in scan if not entry.is_withheld)
