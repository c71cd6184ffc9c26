"""Photos that guests added to a post.

Each has a row of its own in the partition of the post, whose row feeds read. Its medium belongs to the author
of the post, counts against the author's quota, and names the post (`MediaMore.album`). Its files are never
public: pages sign their URLs. `guests/commands.py` adds the photos.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import checked_media, legal_copies, media
from node.social.feature_levels import Level
from node.social.hiding import DELETE, DISMISS, HIDE, REMOVE
from node.social.keys import POST_ROWS, PostKey
from node.social.post_states import is_deleted
from node.social.records import POSTS
from node.social.visibility import require_own_post
from storage.keys import U64, Id, Key
from storage.records import GrownCodec
from storage.rows import Reader, Table

PHOTOS_MAX: Final = 500  # of a post: its page shows them all
NAME_MAX: Final = 60  # characters

SHOWN: Final = "shown"
WAITING: Final = "waiting"  # until the author accepts it
HELD: Final = "held"  # it is on a list of forbidden pictures: only moderators see it


class GuestPhotoKey(Key, kind=0x58, family=POST_ROWS):
    """The photos in the order in which they were added."""

    post: Id
    media: U64


class GuestPhoto(msgspec.Struct, array_like=True, frozen=True):
    name: str  # as the guest typed it
    original: bytes  # the hash of the file: the same photo is added once
    added_ms: int
    state: str  # SHOWN | WAITING | HELD
    before: str = ""  # the state of a held photo before a check has found it
    reach: str = ""  # for whom it was added (`posts/guest_consent_rows.py`)


GUEST_PHOTOS: Final = Table(GuestPhotoKey, GrownCodec(GuestPhoto))


class AcceptGuestPhoto(msgspec.Struct, array_like=True, frozen=True, tag=423):
    """Shows a photo that waits. Refused `not_found`, `forbidden`, `in_review`."""

    user: int
    post: int
    media: int


class RemoveGuestPhoto(msgspec.Struct, array_like=True, frozen=True, tag=424):
    """Refused `not_found`, `forbidden`, `in_review`. Removing a photo twice changes nothing."""

    user: int
    post: int
    media: int
    as_moderator: bool = False  # by a node that checked the role: the post is somebody else's


def accept_guest_photo(apply: Apply, command: AcceptGuestPhoto) -> None:
    require_own_post(apply, command.post, command.user)
    key = GuestPhotoKey(command.post, command.media)
    photo = GUEST_PHOTOS.get(apply, key)
    if photo is None:
        raise Refused("not_found", f"post {command.post} has no photo {command.media} by a guest")
    if photo.state == HELD:
        raise Refused("in_review", f"photo {command.media} is on a list of forbidden pictures")
    GUEST_PHOTOS.put(apply, key, msgspec.structs.replace(photo, state=SHOWN))


def remove_guest_photo(apply: Apply, command: RemoveGuestPhoto) -> None:
    if command.as_moderator:
        row = POSTS.get(apply, PostKey(command.post))
        if row is None or is_deleted(row):
            raise Refused("not_found", f"there is no post {command.post}")
        post = row
    else:
        post = require_own_post(apply, command.post, command.user)
    key = GuestPhotoKey(command.post, command.media)
    if (photo := GUEST_PHOTOS.get(apply, key)) is None:
        return
    if photo.state == HELD and not command.as_moderator and apply.level >= Level.VERSION_1_2:
        raise Refused("in_review", f"photo {command.media}: a moderator must see it first")
    _delete(apply, post.author, key)


def hold(apply: Apply, post: int, media_id: int) -> None:
    """Hide a photo that a check has found, also from the author."""
    key = GuestPhotoKey(post, media_id)
    photo = GUEST_PHOTOS.get(apply, key)
    if photo is not None and photo.state != HELD:
        GUEST_PHOTOS.put(apply, key, msgspec.structs.replace(photo, state=HELD, before=photo.state))


def decide(apply: Apply, author: int, media_id: int, actions: tuple[str, ...]) -> None:
    """Carry out what moderators decided about a photo. A held one is released, or deleted."""
    medium = media.get(apply, author, media_id)
    key = GuestPhotoKey(media.album_of(medium) if medium else 0, media_id)
    photo = GUEST_PHOTOS.get(apply, key)
    if photo is None:
        return
    if DISMISS in actions:
        if photo.state == HELD:
            GUEST_PHOTOS.put(apply, key, msgspec.structs.replace(photo, state=photo.before, before=""))
            checked_media.clear_listed(apply, media_id)
    elif photo.state == HELD or {HIDE, REMOVE, DELETE} & set(actions):
        _delete(apply, author, key)


def end_photos(apply: Apply, post: int, author: int) -> bool:
    """Delete photos of a deleted post, as many as one apply may; True when there was none."""
    keys = [key for key, _ in islice(GUEST_PHOTOS.scan(apply, post), media.MEDIA_PER_PIECE)]
    for key in keys:
        if not media.has_room(apply):
            break
        _delete(apply, author, key)
    return not keys


def _delete(apply: Apply, author: int, key: GuestPhotoKey) -> None:
    photo = GUEST_PHOTOS.get(apply, key)
    if photo is not None:
        legal_copies.keep_guest_photo(apply, key.post, author, key.media, photo.name)
    GUEST_PHOTOS.delete(apply, key)
    medium = media.get(apply, author, key.media)
    if medium is not None:  # the deletion of an account may have been faster
        media.delete_medium(apply, author, key.media, medium)


def photos_of(rows: Reader, post: int) -> list[tuple[int, GuestPhoto]]:
    """Pairs (medium, photo) in the order in which they were added, whatever their state."""
    return [(key.media, photo) for key, photo in GUEST_PHOTOS.scan(rows, post)]


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    AcceptGuestPhoto: accept_guest_photo,
    RemoveGuestPhoto: remove_guest_photo,
}
