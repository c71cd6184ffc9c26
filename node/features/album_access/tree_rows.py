"""Albums in albums: the list of each album's children, and the ways up and down a tree; pure.

The albums of a tree have one owner and one partition. Large trees change in several steps, so an album's
`parent` counts only while that album is outside of the trash and has the same owner. Until the next step,
the child is a top album.
"""

from collections.abc import Callable, Iterator
from itertools import islice, takewhile
from typing import Final

from node.features.album_access.rows import (
    ALBUMS,
    TRASHED_ALBUMS,
    Album,
    TrashedAlbumKey,
    album_links,
    may_see,
)
from node.social.album_uses import ALBUM_ROWS, AlbumKey
from node.social.visibility import GUESTS
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Present, Reader, Table

DEPTH_MAX: Final = 8  # a top album has depth 1; with more, a path would fill a phone's screen


class ChildAlbumKey(Key, kind=0x0D, family=ALBUM_ROWS):
    """An album with an entry of its own in the trash has no row here; the albums in it keep theirs."""

    parent: Id
    child: U64


class TrashedChildrenKey(Key, kind=0x80):
    owner: Id


CHILD_ALBUMS: Final = Table(ChildAlbumKey, Codec(Present))
# The number of a first owner's albums that are in the trash without an entry of their own.
TRASHED_CHILDREN: Final = Table(TrashedChildrenKey, Codec(int))


def children_of(rows: Reader, album_id: int, after: int = 0) -> Iterator[int]:
    """Yield the ids of the albums directly in an album, oldest first."""
    beyond = ChildAlbumKey(album_id, after) if after else None
    return (key.child for key, _ in CHILD_ALBUMS.scan(rows, album_id, beyond=beyond))


def has_children(rows: Reader, album_id: int) -> bool:
    return any(children_of(rows, album_id))


def child_albums(rows: Reader, album_id: int, owner: int, after: int = 0) -> Iterator[tuple[int, Album]]:
    """Yield the children of the owner's album, without those that a step has yet to reach."""
    for child_id in children_of(rows, album_id, after):
        if (child := ALBUMS.get(rows, AlbumKey(child_id))) and child.owner == owner:
            yield child_id, child


def descendants(
    rows: Reader, album_id: int, owner: int, is_included: Callable[[Album], bool] = lambda _: True
) -> Iterator[tuple[int, Album]]:
    """Yield the albums below one, each before its children. Nothing below an excluded album is included."""
    for child_id, child in child_albums(rows, album_id, owner):
        if is_included(child):
            yield child_id, child
            yield from descendants(rows, child_id, owner, is_included)


def included_links(
    rows: Reader, album_id: int, owner: int, link: int, after: int = 0
) -> Iterator[tuple[int, Album, int]]:
    """Yield the children that a guest link to the album includes, each with its own link."""
    for child_id, child in child_albums(rows, album_id, owner, after):
        links = album_links(rows, child_id, child)
        yield from ((child_id, child, inner) for inner, row in links if row.above == link)


def trashed_below(rows: Reader, album_id: int) -> Iterator[tuple[int, Album]]:
    """Yield the albums that were trashed with this one, each before its children."""
    for child_id in children_of(rows, album_id):
        if child := TRASHED_ALBUMS.get(rows, TrashedAlbumKey(child_id)):
            yield child_id, child
            yield from trashed_below(rows, child_id)


def ancestors(rows: Reader, album: Album) -> Iterator[tuple[int, Album]]:
    """Yield the albums above one, its parent first."""
    while album.parent and (above := ALBUMS.get(rows, AlbumKey(album.parent))) and above.owner == album.owner:
        yield album.parent, above
        album = above


def seen_ancestors(rows: Reader, album: Album, viewer: int) -> Iterator[tuple[int, Album]]:
    """For a viewer, a tree ends at a hidden album, so that no gap reveals it. Guests see no trees."""
    above = islice(ancestors(rows, album), 0 if viewer == GUESTS else DEPTH_MAX)
    return takewhile(lambda listed: may_see(rows, listed[1], viewer), above)


def has_more_levels(rows: Reader, album_id: int, levels: int) -> bool:
    """Return whether an album and those below it have more than this number of levels."""
    return levels < 1 or any(
        has_more_levels(rows, child_id, levels - 1) for child_id in children_of(rows, album_id)
    )
