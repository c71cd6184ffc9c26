"""Counts what the deletion of an account would delete, and what would stay for others; pure.

Each function reads one step, and returns where the next one begins. They use the rules of apply.
"""

from itertools import islice
from typing import Final, NamedTuple

from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    USER_ALBUMS,
    WAITING_PHOTOS,
    AlbumPhotoKey,
    UserAlbumKey,
    WaitingPhotoKey,
    outlasts_owner,
)
from node.features.albums.custody_uploads import held_places, passing_medium
from node.features.booking.rows import BOOKING_EVENTS, EventKey, outlasts_organiser
from node.features.contests.leaving_reads import count_entries
from node.features.hand_over.reads import Shared
from node.social import media
from node.social.album_uses import ALBUM_USES, AlbumKey, guest_of
from node.social.conversation_rows import MEMBERSHIPS
from node.social.custody import OWN_EVENTS, OwnEventKey
from node.social.keys import MediaKey, PostKey
from node.social.records import MEDIA, POSTS
from storage.rows import Reader

SHARED_AT_ONCE: Final = 20  # albums or events; one may need all its photos
MEDIA_AT_ONCE: Final = 200


class Owned(NamedTuple):
    shared: Shared
    stays: bool


class Photos(NamedTuple):
    own: int
    of_guests: int  # that are deleted
    staying: int  # of guests, too


def albums_step(rows: Reader, user: int, after: int | None) -> tuple[list[Owned], int | None]:
    scan = USER_ALBUMS.scan(rows, user, beyond=UserAlbumKey(user, after) if after else None)
    keys = [AlbumKey(key.album) for key, _ in islice(scan, SHARED_AT_ONCE)]
    owned = [
        Owned(Shared(key.album, album), not album.hidden and outlasts_owner(rows, key.album, album))
        for key, album in ALBUMS.get_many(rows, keys).items()
        if album.owner == user
    ]
    return owned, keys[-1].album if len(keys) == SHARED_AT_ONCE else None


def events_step(rows: Reader, user: int, after: int | None) -> tuple[list[Owned], int | None]:
    scan = OWN_EVENTS.scan(rows, user, beyond=OwnEventKey(user, after) if after else None)
    keys = [EventKey(key.event) for key, _ in islice(scan, SHARED_AT_ONCE)]
    owned = [
        Owned(Shared(key.event, event), not event.hidden and outlasts_organiser(rows, key.event, event))
        for key, event in BOOKING_EVENTS.get_many(rows, keys).items()
        if event.organiser == user
    ]
    return owned, keys[-1].event if len(keys) == SHARED_AT_ONCE else None


def photos_step(
    rows: Reader, account: int, after: int | None, staying: set[int]
) -> tuple[list[Photos], int | None]:
    """`account` is the user or one of their custodians, and `staying` has the albums that stay."""
    stored = list(islice(MEDIA.scan(rows, account, beyond=MediaKey(account, after or 0)), MEDIA_AT_ONCE))
    own = of_guests = kept = 0
    for key, medium in stored:
        post_id = medium.posts[0] if medium.posts else 0
        if not post_id or guest_of(rows, post_id) is None:
            of_guests += bool(media.album_of(medium))
            own += bool(post_id)
        elif _stays_in(rows, account, key.media, staying) or _passes_on(rows, medium.posts, staying):
            kept += 1
        else:
            of_guests += 1
    return [Photos(own, of_guests, kept)], stored[-1][0].media if len(stored) == MEDIA_AT_ONCE else None


def further_counts(rows: Reader, user: int) -> dict[str, int]:
    """Count, in one step, what only the account's owner learns. Left group chats count too."""
    return {
        "conversations": sum(1 for _ in MEMBERSHIPS.scan(rows, user)),
        "entries": count_entries(rows, user),
    }


def _stays_in(rows: Reader, custodian: int, media_id: int, staying: set[int]) -> bool:
    """A custodian has its album's id. Its photos that were removed or trashed go with the account."""
    return custodian in staying and (
        ALBUM_PHOTOS.has(rows, AlbumPhotoKey(custodian, media_id))
        or WAITING_PHOTOS.has(rows, WaitingPhotoKey(custodian, media_id))
    )


def _passes_on(rows: Reader, post_ids: tuple[int, ...], staying: set[int]) -> bool:
    for key, post in POSTS.get_many(rows, map(PostKey, post_ids)).items():
        albums = {use.album for use, _ in ALBUM_USES.scan(rows, key.post)} - {post.author}
        if (albums & staying or held_places(rows, key.post, post)) and passing_medium(rows, key.post, post):
            return True
    return False
