"""The rows of albums, in the partition of their first owner. Their photos belong to contributors' posts."""

import struct
from collections.abc import Sequence
from typing import Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.member_groups.custody_reads import custody_verdict, is_outside
from node.features.member_groups.reads import is_shared_with
from node.features.member_groups.rows import is_member
from node.social.album_uses import ALBUM_ROWS, AlbumKey
from node.social.audiences import EVERYONE, group_of
from node.social.custody import Custody, is_elsewhere
from node.social.feature_levels import Level
from node.social.guest_links import GuestLink, find_link, links_to
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.post_states import hides_from
from node.social.published_texts import Published
from node.social.records import USERS
from node.social.visibility import NOBODY, account_access, has_left, is_limited
from storage.ids import ID_MAX, partition_of, time_of
from storage.keys import U16, U64, Descending, Id, Key
from storage.records import Codec, GrownCodec
from storage.rows import Present, Reader, Table

ALL_LINKS: Final = ID_MAX  # in place of the newest guest link: also all later ones


class AlbumOrderKey(Key, kind=0x02, family=ALBUM_ROWS):
    album: Id


class AlbumPhotoKey(Key, kind=0x03, family=ALBUM_ROWS):
    album: Id
    media: U64


class WaitingPhotoKey(Key, kind=0x30, family=ALBUM_ROWS):
    """An upload of a guest that the owner has not accepted yet. Its post names the album already."""

    album: Id
    media: U64


class TrashedAlbumKey(Key, kind=0x0A, family=ALBUM_ROWS):
    """In place of `AlbumKey`, while the album is in the trash."""

    album: Id


class TrashedPhotoKey(Key, kind=0x0B, family=ALBUM_ROWS):
    """In place of `AlbumPhotoKey` or `WaitingPhotoKey`, while the photo's post is in the trash."""

    album: Id
    media: U64


class FullOrderKey(Key, kind=0x0C, family=ALBUM_ROWS):
    """The order with the trashed photos, at the time when one last left or returned."""

    album: Id


class UserAlbumKey(Key, kind=0xA1):
    """The albums that a user owns or was invited to, newest first."""

    user: Id
    album: Descending


class SiteAlbumKey(Key, kind=0xA3):
    """All albums of a partition, newest first."""

    partition: U16
    album: Descending


class EventAlbumKey(Key, kind=0xA4):
    """The album that a user made for an event. Only that of the organiser is ever read. After a hand-over of
    either, the event's id stands for the user."""

    owner: Id
    event: U64


class Album(msgspec.Struct, frozen=True, omit_defaults=True):
    owner: int
    title: str
    text: str = ""
    audience: str = EVERYONE  # of the owner (`audiences.py`), or a group; contributors always see it
    contributors: tuple[int, ...] = ()
    is_open: bool = False  # every member who sees it may add photos
    newest_first: bool = False  # its order is shown in reverse
    cover: int = 0  # a medium; 0: the first one
    event: int = 0
    photos: int = 0  # with those that some viewers may not see
    # Guest links from this id on show all sizes; 0: none does. Only from level 11 on.
    full_links_from: int = 0
    date: str = ""  # see `album_date`. Only from level 13 on
    custody: Custody | None = None  # it has had another owner. Only from level 13 on
    trashed: int = 0  # its stamp (`trash_rows.py`), or that of the ancestor with which it was trashed
    parent: int = 0  # see `tree_rows.py`; 0: none. Only from level 13 on
    inner_cover: tuple[int, int] | None = None  # an album below it, and its medium; in place of `cover`
    # The newest guest link that acknowledgements cover (`consent_rows.py`). Only from level 13 on.
    guests_until: int = 0
    hidden: str = ""  # by moderators, as in `post_states.py`. Only from level 14 on

    @property
    def is_for_guests(self) -> bool:
        """Whether its owner declares that it is shared with guests."""
        return self.guests_until == ALL_LINKS


class AlbumPhotoMore(msgspec.Struct, frozen=True, omit_defaults=True):
    """Fields that photos have from level 11 on."""

    name: Published = ""  # of the uploaded file
    is_full_size: bool = False  # its author has uploaded it for all sizes and for downloads
    batch: str = ""  # the uploader's name for files that were chosen together
    rank: int = 0  # orders the files of a batch
    guest: Published | None = None  # the name, maybe empty, of the guest who sent it; its post is the owner's
    is_listed: bool = False  # it was uploaded for feeds, mails and the search, too. Only from level 12 on
    day: int = 0  # of its card, if it is listed; the album's partition sets it
    sender: bytes = b""  # a hash of the key with which its guest can change `guest`. Only from level 14 on


class AlbumPhoto(msgspec.Struct, array_like=True, frozen=True):
    post: int
    by: int  # the author of the post
    more: AlbumPhotoMore | None = None

    @property
    def guest(self) -> str | None:
        return self.more.guest if self.more else None


class TrashedPhoto(msgspec.Struct, frozen=True, omit_defaults=True):
    photo: AlbumPhoto
    was_waiting: bool = False
    was_cover: bool = False
    was_invited: bool = False  # its author was a contributor or the owner
    group: int = 0  # the album's, if its author was a member
    had_custody: bool = False  # the album


class AlbumOf(msgspec.Struct, array_like=True, frozen=True):
    album: int


ALBUMS: Final = Table(AlbumKey, Codec(Album))
ALBUM_ORDERS: Final = Table(AlbumOrderKey, Codec(bytes))  # 8-byte big-endian ids of media
ALBUM_PHOTOS: Final = Table(AlbumPhotoKey, GrownCodec(AlbumPhoto))
WAITING_PHOTOS: Final = Table(WaitingPhotoKey, GrownCodec(AlbumPhoto))
TRASHED_ALBUMS: Final = Table(TrashedAlbumKey, Codec(Album))
TRASHED_PHOTOS: Final = Table(TrashedPhotoKey, Codec(TrashedPhoto))
FULL_ORDERS: Final = Table(FullOrderKey, Codec(bytes))  # like ALBUM_ORDERS
USER_ALBUMS: Final = Table(UserAlbumKey, Codec(Present))
SITE_ALBUMS: Final = Table(SiteAlbumKey, Codec(Present))
EVENT_ALBUMS: Final = Table(EventAlbumKey, Codec(AlbumOf))


Batch = tuple[int, str | None, str]  # the author, the guest, and their name for it


def album_date(album_id: int, album: Album) -> str:
    """Return the day that the owner chose, or else that on which the album was made in UTC: `2019-07-12`."""
    return album.date or rfc3339(time_of(album_id))[:10]


def batch_of(photo: AlbumPhoto) -> Batch | None:
    return (photo.by, photo.guest, photo.more.batch) if photo.more and photo.more.batch else None


def rank_of(photo: AlbumPhoto) -> int:
    return photo.more.rank if photo.more else 0


def stored_album(rows: Reader, album_id: int) -> Album | None:
    """Return an album even if it is in the trash: for moderators, and for code that keeps rows current."""
    return ALBUMS.get(rows, AlbumKey(album_id)) or TRASHED_ALBUMS.get(rows, TrashedAlbumKey(album_id))


def put_album(apply: Apply, album_id: int, album: Album) -> None:
    """Write a result of `stored_album`."""
    if album.trashed:
        TRASHED_ALBUMS.put(apply, TrashedAlbumKey(album_id), album)
    else:
        ALBUMS.put(apply, AlbumKey(album_id), album)


def stored_order(rows: Reader, album: int) -> list[int]:
    return unpack_order(ALBUM_ORDERS.get(rows, AlbumOrderKey(album)))


def unpack_order(packed: bytes | None) -> list[int]:
    return list(struct.unpack(f">{len(packed) // 8}Q", packed)) if packed else []


def pack_order(media: Sequence[int]) -> bytes:
    return struct.pack(f">{len(media)}Q", *media)


def is_waiting(rows: Reader, album_id: int, media_id: int) -> bool:
    """Return whether a guest's upload has yet to be accepted. Reads only the medium's partition."""
    if partition_of(album_id) != partition_of(media_id):  # Guests upload to the album's partition.
        return False
    if WAITING_PHOTOS.has(rows, WaitingPhotoKey(album_id, media_id)):
        return True
    trashed = TRASHED_PHOTOS.get(rows, TrashedPhotoKey(album_id, media_id))
    return trashed is not None and trashed.was_waiting


def has_photos(rows: Reader, album: int, user: int) -> bool:
    """Photos in the trash count, because they need the user's consents when they return."""
    return any(photo.by == user for _, photo in ALBUM_PHOTOS.scan(rows, album)) or any(
        trashed.photo.by == user for _, trashed in TRASHED_PHOTOS.scan(rows, album)
    )


def trashed_photo(rows: Reader, key: AlbumPhotoKey) -> AlbumPhoto | None:
    trashed = TRASHED_PHOTOS.get(rows, TrashedPhotoKey(key.album, key.media))
    return trashed.photo if trashed else None


def outlasts_owner(rows: Reader, album_id: int, album: Album) -> bool:
    """Return whether the album stays if its owner leaves: it is a group's, with photos of others."""
    photos = (photo for table in (ALBUM_PHOTOS, WAITING_PHOTOS) for _, photo in table.scan(rows, album_id))
    trashed = (row.photo for _, row in TRASHED_PHOTOS.scan(rows, album_id))
    return bool(group_of(album.audience)) and (
        any(photo.by != album.owner or photo.guest is not None for photo in photos)
        or any(photo.by not in (album.owner, album_id) for photo in trashed)
    )


def count_waiting(rows: Reader, album: int) -> int:
    return sum(1 for _ in WAITING_PHOTOS.scan(rows, album))


def may_see(rows: Reader, album: Album, viewer: int) -> bool:
    """Return whether the viewer may open the album. Apply functions of its partition may call this."""
    if album.hidden and hides_from(album.hidden, album.owner, viewer):
        return False
    if album.custody:
        is_invited = viewer in album.contributors
        verdict = custody_verdict(
            rows, album.custody, album.owner, album.audience, viewer, is_invited=is_invited
        )
        if verdict is not None:
            return verdict
    access = account_access(rows, album.owner, viewer)
    if viewer in album.contributors:
        return access.account
    return is_shared_with(rows, album.audience, album.owner, viewer, access)


def may_add(rows: Reader, album: Album, viewer: int) -> bool:
    """Return whether the viewer, who may see the album, may add photos."""
    if group_id := group_of(album.audience):
        if isinstance(rows, Apply) and rows.level < Level.VERSION_1_3:
            return is_member(rows, group_id, album.owner)
        return viewer != album.owner or is_member(rows, group_id, viewer)
    return viewer == album.owner or viewer in album.contributors or (album.is_open and viewer != NOBODY)


def link_holder(album_id: int, album: Album) -> int:
    """Return the account that has the album's guest links, and stores the photos of guests."""
    return album_id if album.custody else album.owner


def album_links(rows: Reader, album_id: int, album: Album) -> list[tuple[int, GuestLink]]:
    """Return the album's guest links, also those that have stopped or expired."""
    return links_to(rows, link_holder(album_id, album), album_id)


def find_album_link(rows: Reader, album_id: int, album: Album, link: int, now_ms: int) -> GuestLink | None:
    """Return a link to the album, if guests can use it now."""
    row = find_link(rows, link_holder(album_id, album), link, now_ms)
    if row is None or album.hidden or is_outside(rows, album.audience, album.owner):
        return None
    if row.above and find_link_above(rows, album, row.above, now_ms) is None:
        return None
    if album.custody and not is_elsewhere(rows, album.owner):
        owner = USERS.get(rows, UserKey(album.owner))
        return None if owner is None or has_left(owner) or is_limited(owner) else row
    return row


def find_link_above(rows: Reader, album: Album, link: int, now_ms: int) -> GuestLink | None:
    """Return a link to the album's present parent, if guests can use it now."""
    parent = ALBUMS.get(rows, AlbumKey(album.parent)) if album.parent else None
    if parent is None or parent.owner != album.owner:
        return None
    row = find_album_link(rows, album.parent, parent, link, now_ms)
    return row if row is not None and row.post == album.parent else None


def require_album(rows: Reader, album_id: int, viewer: int) -> Album:
    """Raises Refused `not_found` if the album is absent or hidden from the viewer."""
    album = ALBUMS.get(rows, AlbumKey(album_id))
    if album is None or not may_see(rows, album, viewer):
        raise album_not_found(album_id)
    return album


def require_own_album(rows: Reader, album_id: int, user: int) -> Album:
    """Raises Refused `not_found`, or `forbidden` for a visible album of somebody else."""
    album = require_album(rows, album_id, user)
    if album.owner != user:
        raise Refused("forbidden", f"album {album_id} is not yours")
    return album


def require_open_album(rows: Reader, album_id: int, user: int) -> Album:
    """Return an album to which the user may add photos. Raises Refused `not_found`, `forbidden`."""
    album = require_album(rows, album_id, user)
    if not may_add(rows, album, user):
        if group_of(album.audience):
            raise Refused("forbidden", "this album takes no photos, because its owner has left its group")
        raise Refused("forbidden", "only contributors can add photos to this album; ask its owner")
    return album


def album_not_found(album_id: int) -> Refused:
    return Refused("not_found", f"there is no album {album_id}")
