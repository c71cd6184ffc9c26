"""Makes posts of uploaded files, and puts them into albums in the order in which the files were chosen."""

from collections.abc import Callable
from itertools import islice, takewhile
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    AlbumPhoto,
    AlbumPhotoKey,
    AlbumPhotoMore,
    require_open_album,
    stored_order,
)
from node.features.albums.commands import (
    CreateAlbumPost,
    check_count,
    create_album_post,
    new_consent,
    put_order,
    put_photo,
)
from node.features.posts.commands import CAPTION_MAX, begin_deletion
from node.social.keys import PostKey
from node.social.media import check_text, has_room
from node.social.media_jobs import FAILED_UPLOADS, is_failed_upload
from node.social.records import POSTS
from node.social.stored_notifications import STORED_NOTIFICATIONS, notify
from storage.ids import time_of
from storage.rows import Reader

DELETED_MAX: Final = 20  # failed uploads of one command
QUIET_MS: Final = 3600 * 1000  # between two notifications about one person's uploads to an album


class CreateCaptionedAlbumPost(CreateAlbumPost, frozen=True, tag=2400):
    """Like `CreateAlbumPost`. The post of a file that was sent before keeps its caption."""

    caption: str
    hashtags: tuple[str, ...]
    mentions: tuple[int, ...]


class AddAlbumUpload(msgspec.Struct, array_like=True, frozen=True, tag=2401):
    """Adds an upload next to the others of its batch, or else like `AddAlbumPhotos`. A photo that the album
    has stays as it is. Refused `not_found`, `forbidden`, `conflict`."""

    user: int
    album: int
    post: int
    media: int
    more: AlbumPhotoMore


class DeleteFailedUploads(msgspec.Struct, array_like=True, frozen=True, tag=2402):
    """Proposed by the leader, for uploads whose requests had ended when they failed. Returns their number."""


def create_captioned_album_post(apply: Apply, command: CreateCaptionedAlbumPost) -> tuple[int, int]:
    check_text("caption", command.caption, CAPTION_MAX)
    return create_album_post(apply, command, command.caption, command.hashtags, command.mentions)


def add_album_upload(apply: Apply, command: AddAlbumUpload) -> None:
    album_id, user = command.album, command.user
    album, key = require_open_album(apply, album_id, user), AlbumPhotoKey(album_id, command.media)
    if ALBUM_PHOTOS.has(apply, key):
        return
    order = stored_order(apply, album_id)
    order.insert(_place(apply, command, order, -1 if album.newest_first else 1), command.media)
    check_count(order)
    put_photo(
        apply, key, AlbumPhoto(command.post, user, command.more), new_consent(apply, album_id, album, user)
    )
    put_order(apply, album_id, album, order)
    if user != album.owner and not _was_notified(apply, album.owner, user, album_id):
        notify(apply, album.owner, "album_photos", by=user, subject=album_id, text=album.title)


def _place(apply: Apply, command: AddAlbumUpload, order: list[int], step: int) -> int:
    """Return the upload's index in the stored order, which is shown in the direction `step`."""
    if not command.more.batch:
        return len(order)
    batch = [
        (step * photo.more.rank, key.media)
        for key, photo in ALBUM_PHOTOS.scan(apply, command.album)
        if photo.by == command.user and photo.more and photo.more.batch == command.more.batch
    ]
    if earlier := [entry for entry in batch if entry[0] <= step * command.more.rank]:
        return order.index(max(earlier)[1]) + 1
    return order.index(min(batch)[1]) if batch else len(order)


def _was_notified(apply: Apply, owner: int, user: int, album_id: int) -> bool:
    since_ms = apply.now - QUIET_MS
    recent = takewhile(
        lambda row: time_of(row[0].notification) > since_ms, STORED_NOTIFICATIONS.scan(apply, owner)
    )
    return any((row.kind, row.by, row.subject) == ("album_photos", user, album_id) for _, row in recent)


def next_failed_ms(rows: Reader, partition: int) -> int | None:
    return next((key.due_ms for key, _ in FAILED_UPLOADS.scan(rows, partition)), None)


def delete_failed_uploads(apply: Apply, _: DeleteFailedUploads) -> int:
    deleted = 0
    for key, _present in list(islice(FAILED_UPLOADS.scan(apply, apply.partition), DELETED_MAX)):
        if key.due_ms > apply.now or not has_room(apply):
            break
        FAILED_UPLOADS.delete(apply, key)
        post = POSTS.get(apply, PostKey(key.post))
        if post is not None and is_failed_upload(post):
            begin_deletion(apply, key.post, post)
            deleted += 1
    return deleted


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    CreateCaptionedAlbumPost: create_captioned_album_post,
    AddAlbumUpload: add_album_upload,
    DeleteFailedUploads: delete_failed_uploads,
}
