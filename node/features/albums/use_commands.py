"""Keeps the partition of a post informed of the albums that show its photos (`node/social/album_uses.py`)."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.album_access.rows import AlbumPhoto, AlbumPhotoKey
from node.social import media as media_rows
from node.social import mentions
from node.social.album_uses import ALBUM_USES, AlbumPhotoGone, AlbumPhotosTrashed, AlbumUseKey, has_photo
from node.social.alt_texts import shown_to
from node.social.audiences import EVERYONE, ME
from node.social.feature_levels import Level
from node.social.former_readers import ONLY_AUTHOR, Readers, note_readers
from node.social.keys import PostKey
from node.social.library_rows import mark_media
from node.social.post_kinds import is_upload, kind_of
from node.social.post_states import is_deleted, is_trashed
from node.social.records import POSTS, Post
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import PRESENT


class AlbumPhotoUsed(msgspec.Struct, array_like=True, frozen=True, tag=1401):
    """Sent to the post's partition when a photo is added or removed."""

    post: int
    album: int
    media: int
    is_used: bool


class AlbumPhotoUsedBy(AlbumPhotoUsed, frozen=True, tag=3261):
    """Also says who sees the photo there, or saw it last."""

    readers: Readers


def tell_post(
    apply: Apply, key: AlbumPhotoKey, photo: AlbumPhoto, readers: Readers = ONLY_AUTHOR, *, is_used: bool
) -> None:
    use = photo.post, key.album, key.media, is_used
    message = AlbumPhotoUsedBy(*use, readers) if apply.level >= Level.VERSION_1_4 else AlbumPhotoUsed(*use)
    apply.send(partition_of(photo.post), encode(message))


def album_photo_used(apply: Apply, _: int, message: AlbumPhotoUsed) -> None:
    key, post = (
        AlbumUseKey(message.post, message.album, message.media),
        POSTS.get(apply, PostKey(message.post)),
    )
    if post is not None:
        mark_media(apply, post.author, [message.media])
    if post is not None and isinstance(message, AlbumPhotoUsedBy) and is_upload(post):
        if message.is_used:
            _show_alt(apply, post, message.media, message.readers)
        else:
            note_readers(apply, message.post, post, message.readers, message.album)
    if not message.is_used:
        ALBUM_USES.delete(apply, key)
    elif post is not None and apply.level >= Level.VERSION_1_3 and not has_photo(post, key.media):
        apply.send(partition_of(key.album), encode(AlbumPhotoGone(key.album, key.post, key.media)))
    elif post is not None and not is_deleted(post) and (kind := kind_of(apply, key.post, post)) != "entry":
        ALBUM_USES.put(apply, key, PRESENT)
        if is_trashed(post):
            trashed = AlbumPhotosTrashed(key.album, ((key.post, key.media),), is_trashed=True)
            apply.send(partition_of(key.album), encode(trashed))
        elif apply.level >= Level.VERSION_1_1 and kind == "upload" and post.caption:
            mentions.notify_mentioned(apply, key.post, post.author)
    else:
        apply.send(partition_of(key.album), encode(AlbumPhotoGone(key.album, key.post, key.media)))


def _show_alt(apply: Apply, upload: Post, media_id: int, readers: Readers) -> None:
    """Note who gets the alt text, as an audience of the author's."""
    alt = next((entry.alt for entry in upload.media if entry.media == media_id), "")
    if alt and (medium := media_rows.get(apply, upload.author, media_id)):
        is_open = readers.audience == EVERYONE and not readers.is_private
        audience = readers.audience if is_open or readers.owner == upload.author else ME
        media_rows.put(apply, upload.author, media_id, medium, shown_to(apply, audience, medium, alt))


MESSAGES: Final[dict[type, Callable[..., Any]]] = {
    AlbumPhotoUsed: album_photo_used,
    AlbumPhotoUsedBy: album_photo_used,
}
