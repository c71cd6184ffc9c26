"""Lets an album show guests' photos as those of its custodian, in their places."""

from collections.abc import Mapping

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.album_access.reads import has_full_size, is_listed
from node.features.album_access.rows import (
    ALBUM_ORDERS,
    ALBUM_PHOTOS,
    FULL_ORDERS,
    WAITING_PHOTOS,
    AlbumOrderKey,
    AlbumPhoto,
    AlbumPhotoKey,
    FullOrderKey,
    WaitingPhotoKey,
    pack_order,
    put_album,
    stored_album,
    stored_order,
    unpack_order,
)
from node.features.album_access.tree_rows import ancestors
from node.features.albums.batch_rows import join_batch, leave_batch
from node.features.albums.card_commands import day_of, remove_from_cards
from node.features.albums.custody_uploads import PASSING_ROWS, held_places, pass_upload
from node.social.album_uses import ALBUM_USES, AlbumUseKey, guest_of
from node.social.feature_levels import Level
from node.social.guest_photos import end_photos
from node.social.keys import CountsKey, PostKey
from node.social.media import RESERVED_ROWS
from node.social.records import COUNTS, POSTS, Post
from storage.rows import PRESENT

type PlaceKey = AlbumPhotoKey | WaitingPhotoKey


def pass_photos(apply: Apply, album_id: int, photos: Mapping[PlaceKey, AlbumPhoto]) -> bool:
    """Give the album's custodian those photos that can pass. Returns False if the apply is full."""
    room = PASSING_ROWS if apply.level >= Level.VERSION_1_4 else RESERVED_ROWS
    passed, copies, is_done = dict[AlbumPhotoKey, AlbumPhoto](), dict[int, int](), True
    for key, photo in photos.items():
        if not (is_done := apply.has_room(room) and _end_added_photos(apply, photo.post)):
            break
        if shown := pass_upload(apply, album_id, key.media, photo):
            _note_passed(apply, key, photo, *shown)
            if isinstance(key, AlbumPhotoKey):
                passed[key] = photo
            if shown[1] != key.media:
                copies[key.media] = shown[1]
    remove_from_cards(apply, album_id, passed)
    if copies:
        _show_copies(apply, album_id, copies)
    return is_done


def _end_added_photos(apply: Apply, post_id: int) -> bool:
    """Delete the photos that guests have added to a deleted account's upload, so that it can pass.
    Returns whether there were none."""
    post = POSTS.get(apply, PostKey(post_id)) if apply.level >= Level.VERSION_1_4 else None
    return not post or COUNTS.has(apply, CountsKey(post.author)) or end_photos(apply, post_id, post.author)


def _note_passed(apply: Apply, key: PlaceKey, photo: AlbumPhoto, post_id: int, media_id: int) -> None:
    album_id = key.album
    if media_id != key.media:
        apply.delete(key.encode())
        ALBUM_USES.delete(apply, AlbumUseKey(photo.post, album_id, key.media))
        ALBUM_USES.put(apply, AlbumUseKey(post_id, album_id, media_id), PRESENT)
    if isinstance(key, WaitingPhotoKey):
        WAITING_PHOTOS.put(
            apply, WaitingPhotoKey(album_id, media_id), AlbumPhoto(post_id, album_id, photo.more)
        )
        return
    assert photo.more is not None
    more = replace(
        photo.more, is_full_size=has_full_size(apply, album_id, photo),
        is_listed=is_listed(apply, album_id, photo), day=day_of(apply, album_id, photo),
    )  # fmt: skip
    leave_batch(apply, key, photo)
    ALBUM_PHOTOS.put(
        apply, key := AlbumPhotoKey(album_id, media_id), after := AlbumPhoto(post_id, album_id, more)
    )
    join_batch(apply, key, after)


def _show_copies(apply: Apply, album_id: int, copies: Mapping[int, int]) -> None:
    """Put the copies in place of their media, in the orders and as covers."""
    order = [copies.get(media, media) for media in stored_order(apply, album_id)]
    ALBUM_ORDERS.put(apply, AlbumOrderKey(album_id), pack_order(order))
    if order := unpack_order(FULL_ORDERS.get(apply, FullOrderKey(album_id))):
        FULL_ORDERS.put(
            apply, FullOrderKey(album_id), pack_order([copies.get(media, media) for media in order])
        )
    album = stored_album(apply, album_id)
    if album and album.cover in copies:
        put_album(apply, album_id, replace(album, cover=copies[album.cover]))
    for above_id, above in list(ancestors(apply, album)) if album else ():
        if above.inner_cover and above.inner_cover[0] == album_id and above.inner_cover[1] in copies:
            put_album(apply, above_id, replace(above, inner_cover=(album_id, copies[above.inner_cover[1]])))


def pass_before_deletion(apply: Apply, post_id: int, post: Post) -> bool:
    """Leave a guest's photo of a deleted account to one of the albums that were handed over without it.
    Returns whether the caller must leave the account's posts alone for this apply."""
    if apply.level < Level.VERSION_1_4 or guest_of(apply, post_id) is None:
        return False
    for key, photo in held_places(apply, post_id, post).items():
        is_full = not pass_photos(apply, key.album, {key: photo})
        if is_full or (POSTS.get(apply, PostKey(post_id)), ALBUM_PHOTOS.get(apply, key)) != (post, photo):
            return True
    return False
