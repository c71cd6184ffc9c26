"""Sorting an album, and moving or removing many of its photos. Each action raises Problem or Refused."""

from collections.abc import Sequence
from typing import Final

import trio

from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    TRASHED_PHOTOS,
    AlbumPhotoKey,
    album_not_found,
    require_album,
    require_own_album,
    stored_album,
)
from node.features.albums.actions import send_to_album
from node.features.albums.order_commands import (
    REMOVED_MAX,
    MoveAlbumPhotos,
    RemoveAlbumPhotos,
    SortAlbumPhotos,
)
from node.features.albums.order_reads import Sortable, SortedBy, sort_keys, sortable
from node.features.albums.reads import shown_order
from node.runtime.caller import Caller
from storage.ids import partition_of

READ_AT_ONCE: Final = 100  # photos; then other requests get a turn


async def sort_photos(caller: Caller, album_id: int, by: SortedBy, *, descending: bool = False) -> None:
    """Photos without a time or name keep their order, at the end. So do those that the owner may not see."""
    database = caller.node.database
    await _require_current(caller, album_id)
    with database.read() as rows:
        listed = album_id, require_own_album(rows, album_id, caller.user)
        order = shown_order(rows, listed)
        homes = {partition_of(photo.by) for _, photo in ALBUM_PHOTOS.scan(rows, album_id)}
    for home in homes:
        await database.require_current(home)
    photos: dict[int, Sortable] = {}
    for start in range(0, len(order), READ_AT_ONCE):
        with database.read() as rows:
            for media in order[start : start + READ_AT_ONCE]:
                if photo := sortable(rows, listed, media, by):
                    photos[media] = photo
        await trio.lowlevel.checkpoint()
    keys = sort_keys(photos)
    known = sorted(keys, key=keys.__getitem__, reverse=descending)
    unknown = [media for media in order if media not in keys]
    await send_to_album(caller, album_id, SortAlbumPhotos(caller.user, album_id, (*known, *unknown)))


async def move_photos(caller: Caller, album_id: int, media: Sequence[int], position: int) -> None:
    await send_to_album(caller, album_id, MoveAlbumPhotos(caller.user, album_id, tuple(media), position))


async def remove_photos(caller: Caller, album_id: int, media: Sequence[int]) -> None:
    """Remove none if the caller may not remove all. Each author is notified once."""
    await _require_current(caller, album_id)
    with caller.node.database.read() as rows:
        photos = ALBUM_PHOTOS.get_many(rows, [AlbumPhotoKey(album_id, medium) for medium in media])
        for key, trashed in TRASHED_PHOTOS.scan(rows, album_id):
            if key.media in media:
                photos[AlbumPhotoKey(*key)] = trashed.photo
        if not photos:
            require_album(rows, album_id, caller.user)
        elif any(photo.by != caller.user for photo in photos.values()):
            album = stored_album(rows, album_id)
            if not (album and album.trashed and album.owner == caller.user):
                require_own_album(rows, album_id, caller.user)
    home, present, notified = partition_of(album_id), {key.media for key in photos}, set[int]()
    for start in range(0, len(media), REMOVED_MAX):  # a retry must have the same steps
        if part := tuple(medium for medium in media[start : start + REMOVED_MAX] if medium in present):
            present.difference_update(part)
            command = RemoveAlbumPhotos(caller.user, album_id, part, tuple(notified))
            notified.update(await caller.do(home, command, list[int], grows=False, step=f"remove {start}"))
    await caller.node.database.require_visible(home)


async def _require_current(caller: Caller, album_id: int) -> None:
    if partition_of(album_id) >= caller.node.partitions:
        raise album_not_found(album_id)
    await caller.node.database.require_current(partition_of(album_id))
