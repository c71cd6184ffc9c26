"""What posts and guest links know of albums (`node/features/albums/`).

The albums that show a post's photos are noted in the post's partition, so that its deletion reaches them.
"""

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social.feature_levels import Level
from node.social.former_places import FORMER_PLACES, FormerPlaceKey
from node.social.former_readers import FORMER_READERS, FormerReadersKey, former_of, note_readers
from node.social.keys import POST_ROWS, MediaKey, PostKey
from node.social.post_kinds import is_album_only, is_upload
from node.social.post_states import is_draft, is_gone, is_trashed
from node.social.records import MEDIA, POSTS, Post
from node.social.state_machine import encode
from node.social.upload_claims import end_claim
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
    """Work: let the albums of a post follow its photos, which have left it or returned."""

    post: int
    after: tuple[int, int] = (0, 0)  # the album and medium that were checked last


def has_photo(post: Post, media: int) -> bool:
    return any(entry.media == media for entry in post.media)


def is_upload_in_album(rows: Reader, post_id: int) -> bool:
    post = POSTS.get(rows, PostKey(post_id))
    return post is not None and is_upload(post) and any(ALBUM_USES.scan(rows, post_id))


def is_unused(rows: Reader, post_id: int, post: Post) -> bool:
    """Return whether the post is an upload of one photo that only the library has."""
    is_single = is_album_only(post) and len(post.media) == 1 and not is_draft(post)
    return is_single and not any(ALBUM_USES.scan(rows, post_id))


def note_edit(apply: Apply, post_id: int, before: Post, after: Post) -> None:
    """Keep an unused upload's texts out of albums, if they were written for its own audience, or while the
    photo was used elsewhere."""
    if apply.level < Level.VERSION_1_4 or not is_unused(apply, post_id, after):
        return
    medium = MEDIA.get(apply, MediaKey(after.author, after.media[0].media))
    others = POSTS.get_many(apply, [PostKey(other) for other in medium.posts] if medium else [])
    is_used = any(not (is_gone(post) or is_unused(apply, key.post, post)) for key, post in others.items())
    if is_used or not is_album_only(before):
        former = former_of(apply, post_id)
        was_post = not is_album_only(before) or (former is not None and former.was_post)
        note_readers(apply, post_id, after, was_post=was_post)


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
    if FORMER_READERS.has(apply, FormerReadersKey(post)):
        FORMER_READERS.delete(apply, FormerReadersKey(post))
    end_claim(apply, post)
    places = [key for key, _ in islice(FORMER_PLACES.scan(apply, post), FORGOTTEN_AT_ONCE)]
    for place in places:
        FORMER_PLACES.delete(apply, place)
    return not (uses or places)


def follow_photos(apply: Apply, post: int, added: Iterable[int] = ()) -> None:
    """Call this when photos have left a post, or were `added` to it."""
    for key in (FormerPlaceKey(post, media) for media in added):
        if FORMER_PLACES.has(apply, key):
            FORMER_PLACES.delete(apply, key)
    if apply.level >= Level.VERSION_1_3 and any(ALBUM_USES.scan(apply, post)):
        work = ForgetRemovedPhotos(post)
        is_at_once = apply.level >= Level.VERSION_1_4 and apply.has_room(6 * FORGOTTEN_AT_ONCE)
        if rest := continue_forgetting(apply, work) if is_at_once else work:
            apply.add_work(encode(rest))


def give_up_place(apply: Apply, upload_id: int, upload: Post) -> None:
    """Call this when a post leaves the trash. If it has a photo of another post, that one loses its place."""
    if upload.more and upload.more.taken_from:
        key = FormerPlaceKey(upload.more.taken_from, upload.media[0].media)
        if (place := FORMER_PLACES.get(apply, key)) and place.upload == upload_id:
            FORMER_PLACES.delete(apply, key)
            apply.add_work(encode(ForgetRemovedPhotos(key.post)))


def is_in_trash(post: Post, media: int) -> bool:
    """Return whether albums must set aside a photo that they have from this post."""
    return is_trashed(post) or not has_photo(post, media)


def continue_forgetting(apply: Apply, work: ForgetRemovedPhotos) -> ForgetRemovedPhotos | None:
    if not apply.has_room(3 * FORGOTTEN_AT_ONCE):
        return work
    post, beyond = POSTS.get(apply, PostKey(work.post)), AlbumUseKey(work.post, *work.after)
    uses = [key for key, _ in islice(ALBUM_USES.scan(apply, work.post, beyond=beyond), FORGOTTEN_AT_ONCE)]
    for key in uses:
        if post is None:
            break
        has_place = FORMER_PLACES.has(apply, FormerPlaceKey(key.post, key.media))
        if not (has_photo(post, key.media) or has_place):
            ALBUM_USES.delete(apply, key)
            note_readers(apply, key.post, post)
            apply.send(partition_of(key.album), encode(AlbumPhotoGone(key.album, key.post, key.media)))
        elif apply.level >= Level.VERSION_1_4:
            state = AlbumPhotosTrashed(key.album, ((key.post, key.media),), is_in_trash(post, key.media))
            apply.send(partition_of(key.album), encode(state))
    if len(uses) < FORGOTTEN_AT_ONCE:
        return None
    return ForgetRemovedPhotos(work.post, (uses[-1].album, uses[-1].media))


WORK: Final[dict[type, Callable[..., Any]]] = {ForgetRemovedPhotos: continue_forgetting}
