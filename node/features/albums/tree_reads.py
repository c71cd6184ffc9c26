"""Reads trees of albums for a viewer: children, covers from below, and what a new audience changes; pure."""

from collections.abc import Callable, Iterator
from functools import cache
from itertools import islice
from typing import Final, NamedTuple

import msgspec
from blake3 import blake3

from cluster.row_cache.exactness import exactness
from node.features.album_access.consent_rows import VERSION_BYTES
from node.features.album_access.reads import Listed
from node.features.album_access.rows import ALBUMS, Album, may_see, require_own_album
from node.features.album_access.tree_rows import child_albums, descendants, seen_ancestors
from node.features.albums.commands import is_kept_for_group
from node.features.albums.reads import SeenPhoto, find_cover
from node.social.album_uses import AlbumKey
from node.social.audiences import ME, is_wider
from node.social.visibility import GUESTS
from storage.rows import Reader

COVER_ALBUMS_READ_MAX: Final = 40  # below an album, among which a cover is looked for
COVER_ALBUMS_TRIED_MAX: Final = 3  # those of them whose photos are read


class AudiencePlan(NamedTuple):
    """The effects of giving a tree one audience."""

    audience: str
    changed: list[Listed]  # each before its children
    kept: list[Listed]  # They stay with a group that the owner has left.
    unchanged: int

    @property
    def version(self) -> str:
        albums = [(album_id, album.audience) for album_id, album in self.changed]
        return blake3(msgspec.msgpack.encode((self.audience, albums))).hexdigest(length=VERSION_BYTES)

    def widens(self, album: Album) -> bool:
        return is_wider(self.audience, album.audience) or (_has_inherited(album) and self.audience != ME)


def sight_of(rows: Reader, viewer: int) -> Callable[[Album], bool]:
    """Return `may_see` for a viewer, which decides only once about albums that have the same viewers."""
    verdicts: dict[object, bool] = {}

    def is_seen(album: Album) -> bool:
        key = album.owner, album.audience, viewer in album.contributors, album.custody, album.hidden
        if key not in verdicts:
            verdicts[key] = may_see(rows, album, viewer)
        return verdicts[key]

    return is_seen


def children_page(
    rows: Reader, listed: Listed, viewer: int, after: int | None, limit: int
) -> tuple[list[Listed], int | None]:
    """Return the children that the viewer may see, oldest first. Hidden ones take no place."""
    is_seen, children = sight_of(rows, viewer), child_albums(rows, listed[0], listed[1].owner, after or 0)
    page = list(islice((child for child in children if is_seen(child[1])), limit + 1))
    return page[:limit], page[limit - 1][0] if page[limit:] else None


def top_test(rows: Reader, viewer: int, *, of_own: bool) -> Callable[[Album], bool]:
    """Return a function that tells whether an album is in no other one of the viewer's list. The list
    `of_own` has only the albums that the viewer owns or was invited to."""

    @cache
    def is_listed(parent_id: int, owner: int) -> bool:
        parent = ALBUMS.get(rows, AlbumKey(parent_id))
        if parent is None or parent.owner != owner or not may_see(rows, parent, viewer):
            return False
        return not of_own or viewer == owner or viewer in parent.contributors

    return lambda album: not (album.parent and is_listed(album.parent, album.owner))


# --- covers --------------------------------------------------------------------------------------------
def tree_cover(rows: Reader, listed: Listed, viewer: int) -> tuple[int, SeenPhoto] | None:
    """Return a cover that the viewer may see, and the album that has it: the chosen one, one of the album's
    own, or one from a sample of the albums below it. A guest link covers one album."""
    if chosen := _chosen_below(rows, listed, viewer):
        return chosen
    if cover := find_cover(rows, listed, viewer):
        return listed[0], cover
    if viewer == GUESTS:
        return None
    is_seen, read = sight_of(rows, viewer), iter(range(COVER_ALBUMS_READ_MAX))
    guesses = exactness.guesses

    def seen_below(album_id: int) -> Iterator[Listed]:
        for child, _ in zip(child_albums(rows, album_id, listed[1].owner), read, strict=False):
            if is_seen(child[1]):
                yield child
                yield from seen_below(child[0])

    candidates = (below for below in seen_below(listed[0]) if below[1].photos or below[1].inner_cover)
    for below in islice(candidates, COVER_ALBUMS_TRIED_MAX):
        if chosen := _chosen_below(rows, below, viewer):
            return chosen
        if cover := find_cover(rows, below, viewer):
            return below[0], cover
        if exactness.guesses > guesses:  # Missing rows pass for hidden photos.
            break
    return None


def _chosen_below(rows: Reader, listed: Listed, viewer: int) -> tuple[int, SeenPhoto] | None:
    """The choice counts while the photo is in an album that the viewer finds below this one."""
    if listed[1].inner_cover is None:
        return None
    inner_id, media = listed[1].inner_cover
    inner = ALBUMS.get(rows, AlbumKey(inner_id))
    if inner is None or listed[0] not in dict(seen_ancestors(rows, inner, viewer)):
        return None
    cover = find_cover(rows, (inner_id, inner), viewer, media) if may_see(rows, inner, viewer) else None
    return (inner_id, cover) if cover and cover.media == media else None


# --- audiences -----------------------------------------------------------------------------------------
def plan_audience(rows: Reader, album_id: int, owner: int, audience: str | None) -> AudiencePlan:
    """None is the audience of the album itself. Raises Refused `not_found`, `forbidden`."""
    top = require_own_album(rows, album_id, owner)
    audience = top.audience if audience is None else audience
    tree = [(album_id, top), *descendants(rows, album_id, owner)]
    changed, kept = list[Listed](), list[Listed]()
    for listed in tree:
        if listed[1].audience != audience or _has_inherited(listed[1]):
            (kept if is_kept_for_group(rows, *listed) else changed).append(listed)
    return AudiencePlan(audience, changed, kept, len(tree) - len(changed) - len(kept))


def _has_inherited(album: Album) -> bool:
    """Choosing an audience, even the same one, ends the blocks of former owners."""
    return bool(album.custody and album.custody.inherited)
