"""Lists albums in the site's partition by who may see them, so that no list passes other groups' albums.

A *shelf* has the albums of one group, those of ALL_GROUPS, those that one user owns or was invited to, or
(SHARED) all albums for everyone, followers and close friends. It lists each album twice: by its id, and by
its date. Shelves only name candidates: readers check each album.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.album_access.rows import ALBUMS, Album, SiteAlbumKey, album_date
from node.features.albums.card_rows import CARDS
from node.social.album_uses import AlbumKey
from node.social.audiences import ME, group_of
from node.social.index_fills import IndexFill
from node.social.keys import SITE_PARTITION
from node.social.state_machine import encode
from storage.keys import U16, U64, Descending, Key
from storage.records import Codec
from storage.rows import PRESENT, Present, Reader, Table

SHARED: Final = 0  # in place of a group or a user
ALL_GROUPS: Final = 1  # likewise
BY_ID: Final = 0  # in place of a day


class ShelfKey(Key, kind=0x85):
    partition: U16
    shelf: U64
    day: Descending  # such as 20190712
    album: Descending


class AlbumLabelKey(Key, kind=0x86):
    partition: U16
    album: U64


class ShelvesFilledKey(Key, kind=0x87):
    partition: U16


class Viewers(msgspec.Struct, array_like=True, frozen=True):
    """The fields of an album that decide who sees it."""

    owner: int
    audience: str
    contributors: tuple[int, ...]


class AlbumLabel(msgspec.Struct, array_like=True, frozen=True):
    """What the site's partition knows of an album. Unlike the album's row, it stays when photos are added."""

    viewers: Viewers
    day: int
    authors: tuple[int, ...]  # on its cards, without the owner; none for the album of a group


SHELVES: Final = Table(ShelfKey, Codec(Viewers))
ALBUM_LABELS: Final = Table(AlbumLabelKey, Codec(AlbumLabel))
SHELVES_FILLED: Final = Table(ShelvesFilledKey, Codec(Present))


class AlbumLabelled(msgspec.Struct, array_like=True, frozen=True, tag=3003):
    """Sent to the site's partition when an album's label may have changed."""

    album: int
    label: AlbumLabel | None  # None: the album is deleted


class FillShelves(msgspec.Struct, array_like=True, frozen=True, tag=3003):
    """Command and work: send the labels of a partition's albums from below level 13."""


class OpenShelves(msgspec.Struct, array_like=True, frozen=True, tag=3004):
    """Proposed in the site's partition once it has the labels of all partitions."""


def day_number(album_id: int, album: Album) -> int:
    return int(album_date(album_id, album).replace("-", ""))


def viewers_of(album: Album) -> Viewers:
    return Viewers(album.owner, album.audience, album.contributors)


def label_of(rows: Reader, album_id: int) -> AlbumLabel | None:
    """Compute an album's label from the rows of its partition."""
    album = ALBUMS.get(rows, AlbumKey(album_id))
    if album is None:
        return None
    cards = () if group_of(album.audience) else CARDS.scan(rows, album_id)
    authors = {photo.by for _, card in cards for photo in card.photos} - {album.owner}
    return AlbumLabel(viewers_of(album), day_number(album_id, album), tuple(sorted(authors)))


def shelves_of(viewers: Viewers) -> set[int]:
    group_id = group_of(viewers.audience)
    of_audience = (group_id, ALL_GROUPS) if group_id else () if viewers.audience == ME else (SHARED,)
    return {viewers.owner, *viewers.contributors, *of_audience}


def are_shelves_filled(rows: Reader) -> bool:
    return SHELVES_FILLED.has(rows, ShelvesFilledKey(SITE_PARTITION))


def send_label(apply: Apply, album_id: int) -> None:
    """Call this after a change of an album or of its cards. It makes up to three changes."""
    if SHELVES_FILL.is_kept(apply):
        apply.send(SITE_PARTITION, encode(AlbumLabelled(album_id, label_of(apply, album_id))))


def album_labelled(apply: Apply, _: int, message: AlbumLabelled) -> None:
    key = AlbumLabelKey(SITE_PARTITION, message.album)
    earlier = ALBUM_LABELS.get(apply, key)
    if earlier == message.label:
        return
    before, after = (_shelf_rows(message.album, label) for label in (earlier, message.label))
    for shelf_key in before.keys() - after.keys():
        SHELVES.delete(apply, shelf_key)
    for shelf_key, viewers in after.items():
        if before.get(shelf_key) != viewers:
            SHELVES.put(apply, shelf_key, viewers)
    if message.label is None:
        ALBUM_LABELS.delete(apply, key)
    else:
        ALBUM_LABELS.put(apply, key, message.label)


def _shelf_rows(album_id: int, label: AlbumLabel | None) -> dict[ShelfKey, Viewers]:
    """Only the owner's shelf names all contributors, so that an invitation changes few rows."""
    if label is None:
        return {}
    owner, audience, contributors = msgspec.structs.astuple(label.viewers)
    return {
        ShelfKey(SITE_PARTITION, shelf, day, album_id): Viewers(
            owner, audience, tuple(user for user in contributors if shelf in (owner, user))
        )
        for shelf in shelves_of(label.viewers)
        for day in (BY_ID, label.day)
    }


def open_shelves(apply: Apply, _: OpenShelves) -> None:
    SHELVES_FILLED.put(apply, ShelvesFilledKey(apply.partition), PRESENT)


def _send_earlier_label(apply: Apply, key: bytes, _: bytes) -> None:
    send_label(apply, SiteAlbumKey.decode(key).album)


SHELVES_FILL: Final = IndexFill(2, SiteAlbumKey.prefix, _send_earlier_label, changes_per_row=2)

_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {FillShelves: SHELVES_FILL.begin, OpenShelves: open_shelves}
MESSAGES: Final[_Functions] = {AlbumLabelled: album_labelled}
WORK: Final[_Functions] = {FillShelves: SHELVES_FILL.go_on}
