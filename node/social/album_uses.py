"""What posts and guest links know of albums (`node/features/albums/`).

The albums that show a post's photos are noted in the post's partition, so that its deletion reaches them.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.keys import POST_ROWS, PostKey
from node.social.post_kinds import is_upload
from node.social.records import POSTS, Post
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.keys import U64, Id, Key
from storage.records import Codec
from storage.rows import Present, Reader, Table

ALBUM_ROWS: Final = 0xA0  # rows of an album: partition | 0xA0 | album | kind | …
FORGOTTEN_AT_ONCE: Final = 100  # three changes each


class AlbumKey(Key, kind=0x01, family=ALBUM_ROWS):
    album: Id


class AlbumUseKey(Key, kind=0xA2):
    post: Id
    album: U64
    media: U64


class UploadGuestKey(Key, kind=0x23, family=POST_ROWS):
    post: Id


ALBUM_USES: Final = Table(AlbumUseKey, Codec(Present))
UPLOAD_GUESTS: Final = Table(UploadGuestKey, Codec(str))  # the name, maybe empty; it outlasts the album


class AlbumPhotoGone(msgspec.Struct, array_like=True, frozen=True, tag=1400):
    """Sent to the album's partition: the post was deleted."""

    album: int
    post: int
    media: int


class AlbumPhotosTrashed(msgspec.Struct, array_like=True, frozen=True, tag=3093):
    """Sent to the album's partition: the posts were trashed or restored. They still name the album."""

    album: int
    photos: tuple[tuple[int, int], ...]  # post and medium
    is_trashed: bool


class ForgetRemovedPhotos(msgspec.Struct, array_like=True, frozen=True, tag=3130):
    """Work: take the photos that a post no longer has out of its albums."""

    post: int
    after: tuple[int, int] = (0, 0)  # the album and medium that were checked last


def has_photo(post: Post, media: int) -> bool:
    return any(entry.media == media for entry in post.media)


def is_upload_in_album(rows: Reader, post_id: int) -> bool:
    post = POSTS.get(rows, PostKey(post_id))
    return post is not None and is_upload(post) and any(ALBUM_USES.scan(rows, post_id))


def guest_of(rows: Reader, post_id: int) -> str | None:
    """Return the name of the guest who sent this upload to an album, or None."""
    return UPLOAD_GUESTS.get(rows, UploadGuestKey(post_id))


def is_album(rows: Reader, id: int) -> bool:
    return rows.get(AlbumKey(id).encode()) is not None


def forget_post(apply: Apply, post: int) -> bool:
    """Remove photos of a deleted post from albums. Returns whether there were none, so that this apply has
    room for something else."""
    uses = [key for key, _ in islice(ALBUM_USES.scan(apply, post), FORGOTTEN_AT_ONCE)]
    for key in uses:
        ALBUM_USES.delete(apply, key)
        apply.send(partition_of(key.album), encode(AlbumPhotoGone(key.album, post, key.media)))
    if guest_of(apply, post) is not None:
        UPLOAD_GUESTS.delete(apply, UploadGuestKey(post))
    return not uses


def forget_removed_photos(apply: Apply, post: int) -> None:
    """Call this when photos have left a post."""
    if apply.level >= Level.VERSION_1_3 and any(ALBUM_USES.scan(apply, post)):
        apply.add_work(encode(ForgetRemovedPhotos(post)))


def continue_forgetting(apply: Apply, work: ForgetRemovedPhotos) -> ForgetRemovedPhotos | None:
    if not apply.has_room(3 * FORGOTTEN_AT_ONCE):
        return work
    post, beyond = POSTS.get(apply, PostKey(work.post)), AlbumUseKey(work.post, *work.after)
    uses = [key for key, _ in islice(ALBUM_USES.scan(apply, work.post, beyond=beyond), FORGOTTEN_AT_ONCE)]
    for key in uses:
        if post is not None and not has_photo(post, key.media):
            ALBUM_USES.delete(apply, key)
            apply.send(partition_of(key.album), encode(AlbumPhotoGone(key.album, key.post, key.media)))
    if len(uses) < FORGOTTEN_AT_ONCE:
        return None
    return ForgetRemovedPhotos(work.post, (uses[-1].album, uses[-1].media))


WORK: Final[dict[type, Callable[..., Any]]] = {ForgetRemovedPhotos: continue_forgetting}
