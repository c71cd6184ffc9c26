"""Keeps the partition of a post informed of the albums that show its photos (`node/social/album_uses.py`),
and lets an album show a photo through another upload."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.rows import ALBUM_PHOTOS, AlbumPhoto, AlbumPhotoKey, stored_album
from node.features.albums.card_commands import remove_from_cards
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
from node.social.upload_claims import end_claim
from storage.ids import partition_of
from storage.rows import PRESENT


class ReplaceAlbumUpload(msgspec.Struct, array_like=True, frozen=True, tag=3266):
    """For the album's partition. The photo keeps its place and its consent. Refused `conflict`."""

    user: int
    album: int
    media: int
    before: int
    after: int


class AlbumPhotoUsed(msgspec.Struct, array_like=True, frozen=True, tag=1401):
    """Sent to the post's partition when a photo is added or removed."""

    post: int
    album: int
    media: int
    is_used: bool


class AlbumPhotoUsedBy(AlbumPhotoUsed, frozen=True, tag=3261):
    """Also says who sees the photo there, or saw it last."""

    readers: Readers


def replace_album_upload(apply: Apply, command: ReplaceAlbumUpload) -> None:
    key = AlbumPhotoKey(command.album, command.media)
    album, photo = stored_album(apply, key.album), ALBUM_PHOTOS.get(apply, key)
    if album is None or photo is None or (photo.post, photo.by) != (command.before, command.user):
        raise Refused("conflict", "this photo has changed meanwhile; try again")
    remove_from_cards(apply, key.album, {key: photo})
    ALBUM_PHOTOS.put(apply, key, replaced := msgspec.structs.replace(photo, post=command.after))
    tell_post(apply, key, photo, is_used=False)
    tell_post(apply, key, replaced, is_used=True)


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
    if message.is_used:
        end_claim(apply, message.post)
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
    alt = next((entry.alt for entry in upload.media if entry.media == media_id), "")
    if alt and (medium := media_rows.get(apply, upload.author, media_id)):
        shown = shown_to(apply, audience_for(upload.author, readers), medium, alt)
        media_rows.put(apply, upload.author, media_id, medium, shown)


def audience_for(author: int, readers: Readers) -> str:
    """Return an audience of the author's that has only such readers."""
    is_open = readers.audience == EVERYONE and not readers.is_private
    return readers.audience if is_open or readers.owner == author else ME


COMMANDS: Final[dict[type, Callable[..., Any]]] = {ReplaceAlbumUpload: replace_album_upload}
MESSAGES: Final[dict[type, Callable[..., Any]]] = {
    AlbumPhotoUsed: album_photo_used,
    AlbumPhotoUsedBy: album_photo_used,
}
