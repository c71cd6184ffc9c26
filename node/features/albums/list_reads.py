"""Reads the lists of albums for a viewer, newest first or by their dates; pure."""

import heapq
import struct
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import cached_property
from operator import itemgetter
from typing import Any, Final

from cluster.row_cache.exactness import exactness
from node.features.album_access.reads import Listed
from node.features.album_access.rows import ALBUMS, SITE_ALBUMS, USER_ALBUMS, Album, UserAlbumKey, may_see
from node.features.albums.reads import find_cover
from node.features.albums.shelf_commands import (
    ALL_GROUPS,
    BY_ID,
    SHARED,
    SHELVES,
    ShelfKey,
    Viewers,
    are_shelves_filled,
    day_number,
    viewers_of,
)
from node.features.albums.tree_reads import top_test
from node.features.follows import following_index
from node.features.member_groups.reads import is_shared_with
from node.features.member_groups.rows import GROUP_ALBUMS, is_member, joined_or_requested
from node.social.album_uses import AlbumKey
from node.social.audiences import EVERYONE, ME, group_of
from node.social.keys import SITE_PARTITION
from node.social.visibility import NOBODY, account_access, muted
from storage.ids import ID_MAX
from storage.rows import Reader

READ_MAX: Final = 10_000  # rows of shelves for one page; then it ends short, with a cursor
MERGED_MAX: Final = 100  # shelves of groups; for a member of more, filtering ALL_GROUPS costs less
GUESSED_FACTOR: Final = 8  # a round fetches so many albums more for each owner who has proved hidden

Place = tuple[int, int]  # the day or BY_ID, and the album; larger ones come first
AlbumCursor = int | Place  # the last album passed, with its day in a list by dates
CURSOR: Final[Any] = AlbumCursor  # for functions that take a class
AlbumPage = tuple[list[Listed], AlbumCursor | None]
_Entry = tuple[Place, Viewers | None]
_unpack_place: Final = struct.Struct(">11xQQ").unpack


def year_start(year: int | None) -> AlbumCursor | None:
    """Return the cursor at which the albums of this year and of earlier ones begin."""
    return ((year + 1) * 10_000, 0) if year else None


class Sieve:
    """Sorts out most albums that `may_see` hides from a viewer, without reading their rows. It reads the rows
    of each owner once, and none for other people's groups."""

    def __init__(self, rows: Reader, viewer: int, *, drops_muted: bool) -> None:
        self._rows, self._viewer, self._drops_muted = rows, viewer, drops_muted
        self._verdicts: dict[tuple[int, str], bool] = {}
        self.lookups = 0  # of owners

    @cached_property
    def groups(self) -> frozenset[int]:
        """With those that the viewer has only asked to join."""
        return frozenset(joined_or_requested(self._rows, self._viewer) if self._viewer != NOBODY else ())

    @cached_property
    def followed(self) -> frozenset[int]:
        return frozenset(following_index.read(self._rows, self._viewer) if self._viewer != NOBODY else ())

    def passes(self, viewers: Viewers) -> bool:
        if self._viewer == viewers.owner or self._viewer in viewers.contributors:
            return True
        key = viewers.owner, viewers.audience
        if (verdict := self._verdicts.get(key)) is None:
            verdict = self._verdicts[key] = self._is_in_audience(*key)
        return verdict

    def is_muted(self, owner: int) -> bool:
        return self._drops_muted and bool(muted(self._rows, self._viewer, [owner]))

    def _is_in_audience(self, owner: int, audience: str) -> bool:
        rows, viewer, guesses = self._rows, self._viewer, exactness.guesses
        if group_id := group_of(audience):
            if group_id not in self.groups:
                return False
        elif audience != EVERYONE and (audience == ME or owner not in self.followed):
            return False
        self.lookups += 1
        is_muted = self.is_muted(owner)
        is_shared = is_shared_with(rows, audience, owner, viewer, account_access(rows, owner, viewer))
        return (is_shared and not is_muted) or exactness.guesses > guesses


def site_albums(
    rows: Reader, partitions: Iterable[int], viewer: int, after: AlbumCursor | None, limit: int,
    *, tops: bool = False,
) -> AlbumPage:  # fmt: skip
    """Return the albums that the viewer may see, without those of muted people. `tops` leaves out those whose
    parent is in the list."""
    sieve = Sieve(rows, viewer, drops_muted=True)
    if are_shelves_filled(rows):
        of_groups = sieve.groups if len(sieve.groups) <= MERGED_MAX else (ALL_GROUPS,)
        lists = [_shelf(rows, shelf, after) for shelf in (SHARED, *of_groups)]
        lists += [] if viewer == NOBODY else [_of_user(rows, viewer, viewer, after)]
    else:
        ids = [key.album for partition in partitions for key, _ in SITE_ALBUMS.scan(rows, partition)]
        lists = [_without_shelves(rows, ids, after)]
    entries = heapq.merge(*lists, key=itemgetter(0), reverse=True)
    return _page(
        rows, entries, viewer, sieve, limit, 0, top_test(rows, viewer, of_own=False) if tops else None
    )


def user_albums(
    rows: Reader, user: int, viewer: int, after: AlbumCursor | None, limit: int, *, tops: bool = False
) -> AlbumPage:
    """Return the albums that a user owns; for the user also those that they were invited to."""
    sieve, owner = Sieve(rows, viewer, drops_muted=False), 0 if user == viewer else user
    is_top = top_test(rows, viewer, of_own=user == viewer) if tops else None
    return _page(rows, _of_user(rows, user, viewer, after), viewer, sieve, limit, owner, is_top)


def group_albums(
    rows: Reader, group_id: int, viewer: int, after: AlbumCursor | None, limit: int
) -> AlbumPage:
    """Return the albums of a group, if the viewer is a member."""
    if not is_member(rows, group_id, viewer):
        return [], None
    if are_shelves_filled(rows):
        entries = _shelf(rows, group_id, after)
    else:
        entries = _without_shelves(rows, [key.album for key, _ in GROUP_ALBUMS.scan(rows, group_id)], after)
    albums, last = _page(rows, entries, viewer, Sieve(rows, viewer, drops_muted=False), limit)
    return [listed for listed in albums if group_of(listed[1].audience) == group_id], last


def albums_titled(rows: Reader, user: int, text: str) -> Iterator[Listed]:
    """Yield the albums that the user owns or was invited to, newest first, if their titles have the text."""
    folded = text.casefold()
    for key, _ in USER_ALBUMS.scan(rows, user):
        album = ALBUMS.get(rows, AlbumKey(key.album))
        is_own = album and album.owner == user and not album.hidden
        if album and folded in album.title.casefold() and (is_own or may_see(rows, album, user)):
            yield key.album, album


def _of_user(rows: Reader, user: int, viewer: int, after: AlbumCursor | None) -> Iterator[_Entry]:
    """One's newest albums are read from one's own partition, which shows a new one at once on every node."""
    if user == viewer and not isinstance(after, tuple):
        scan = USER_ALBUMS.scan(rows, user, beyond=UserAlbumKey(user, after) if after else None)
        return (((BY_ID, key.album), None) for key, _ in scan)
    if are_shelves_filled(rows):
        return _shelf(rows, user, after)
    return _without_shelves(rows, [key.album for key, _ in USER_ALBUMS.scan(rows, user)], after)


def _place(after: AlbumCursor | None) -> Place:
    return after if isinstance(after, tuple) else (BY_ID, after or ID_MAX)


def _shelf(rows: Reader, shelf: int, after: AlbumCursor | None) -> Iterator[_Entry]:
    start = ShelfKey(SITE_PARTITION, shelf, *_place(after)).encode() + b"\0"
    stop = ShelfKey(SITE_PARTITION, shelf, BY_ID, ID_MAX if isinstance(after, tuple) else 0).encode()
    decode = SHELVES.codec.decode
    for key, value in rows.scan(start, stop):
        day, album_id = _unpack_place(key)
        yield (ID_MAX - day, ID_MAX - album_id), decode(key, value)


def _without_shelves(rows: Reader, album_ids: Collection[int], after: AlbumCursor | None) -> Iterator[_Entry]:
    """Read and sort all these albums. That is needed only until an upgrade to level 13 is complete."""
    entries = [
        ((day_number(key.album, album) if isinstance(after, tuple) else BY_ID, key.album), viewers_of(album))
        for key, album in ALBUMS.get_many(rows, [AlbumKey(album_id) for album_id in album_ids]).items()
    ]
    start = _place(after)
    return (entry for entry in sorted(entries, key=itemgetter(0), reverse=True) if entry[0] < start)


def _page(
    rows: Reader, entries: Iterator[_Entry], viewer: int, sieve: Sieve, limit: int, owner: int = 0,
    is_top: Callable[[Album], bool] | None = None,
) -> AlbumPage:  # fmt: skip
    """An album may have several entries in a row. With `owner`, only that user's albums count."""
    page: list[Listed] = []
    last = end = BY_ID, ID_MAX  # the places of the last entry, and of the last album of the page
    checked, guessed, guesses = 0, 0, exactness.guesses
    read_max = 2 * READ_MAX if is_top else READ_MAX  # The owner of a tree meets its albums on two shelves.
    for count, (place, viewers) in enumerate(entries):
        if count >= read_max and place != last:
            return page, _cursor(last)
        album_id, last = place[1], place
        if album_id == checked or (viewers and not (owner in (0, viewers.owner) and sieve.passes(viewers))):
            continue
        checked, album = album_id, ALBUMS.get(rows, AlbumKey(album_id))
        if album and is_top and not is_top(album):
            continue
        if album and not sieve.is_muted(album.owner) and may_see(rows, album, viewer):
            if len(page) == limit:
                return page, _cursor(end)
            page.append((album_id, album))
            end = place
        elif exactness.guesses > guesses:
            if album:  # The rows of the cover share the round of the owner.
                find_cover(rows, (album_id, album), viewer)
            guessed += 1
            if guessed > limit + GUESSED_FACTOR * max(0, sieve.lookups - guessed - len(page)):
                break
    return page, None


def _cursor(place: Place) -> AlbumCursor:
    return place[1] if place[0] == BY_ID else place
