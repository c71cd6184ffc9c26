"""Makes posts of uploaded files, and puts them into albums in the order in which the files were chosen.

The upload of a guest is a post of the album's owner, and waits until the owner accepts or rejects it.
"""

from collections.abc import Callable
from itertools import islice, takewhile
from typing import Any, ClassVar, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    WAITING_PHOTOS,
    Album,
    AlbumPhoto,
    AlbumPhotoKey,
    AlbumPhotoMore,
    Batch,
    WaitingPhotoKey,
    batch_of,
    count_waiting,
    find_album_link,
    rank_of,
    require_open_album,
    require_own_album,
    stored_order,
)
from node.features.albums.batch_rows import join_batch
from node.features.albums.commands import (
    PHOTOS_MAX,
    CreateAlbumPost,
    ForEntry,
    check_count,
    create_album_post,
    new_consent,
    put_order,
    put_photo,
    reject_waiting,
)
from node.features.albums.name_commands import send_name
from node.features.albums.reads import acceptable_post
from node.features.member_groups.custody_reads import require_in_charge
from node.features.posts.commands import CAPTION_MAX, begin_deletion
from node.social.album_uses import ALBUM_USES, UPLOAD_GUESTS, AlbumKey, AlbumUseKey, UploadGuestKey
from node.social.custody import is_elsewhere
from node.social.entry_photos import ENTERED_POSTS, EnteredPostKey
from node.social.feature_levels import Level
from node.social.guest_links import find_link
from node.social.guest_photos import NAME_MAX
from node.social.keys import PostKey
from node.social.library_rows import mark_media
from node.social.media import check_text, has_room
from node.social.media_jobs import FAILED_UPLOADS, is_failed_upload
from node.social.post_states import is_gone
from node.social.published_texts import Published, PublishedProse
from node.social.records import POSTS
from node.social.space_sums import outdate_sums
from node.social.stored_notifications import STORED_NOTIFICATIONS, notify
from storage.ids import time_of
from storage.rows import PRESENT, Reader

DELETED_MAX: Final = 20  # failed uploads of one command
WAITING_MAX: Final = 1000  # uploads of guests for one album; each new one reads them all
DECIDED_MAX: Final = 100  # of them in one command
QUIET_MS: Final = 3600 * 1000  # between two notifications about one person's uploads to an album


class CreateCaptionedAlbumPost(CreateAlbumPost, frozen=True, tag=2400):
    """Like `CreateAlbumPost`. The post of a file that was sent before keeps its caption."""

    caption: PublishedProse
    hashtags: tuple[str, ...]
    mentions: tuple[int, ...]


class CreateEntryPost(CreateAlbumPost, frozen=True, tag=2953):
    """Like `CreateAlbumPost`, but the post is always a new one, and locked (`entry_photos.py`)."""

    entry: ForEntry


class AddAlbumUpload(msgspec.Struct, array_like=True, frozen=True, tag=2401):
    """Adds an upload next to the others of its batch, or else like `AddAlbumPhotos`. A photo that the album
    has stays as it is. Refused `not_found`, `forbidden`, `conflict`."""

    user: int
    album: int
    post: int
    media: int
    more: AlbumPhotoMore

    FOR_GUESTS: ClassVar[bool] = False


class AddAlbumUploadForGuests(AddAlbumUpload, frozen=True, tag=3172):
    """Also acknowledges that the album is shared with guests."""

    FOR_GUESTS: ClassVar[bool] = True


class DeleteFailedUploads(msgspec.Struct, array_like=True, frozen=True, tag=2402):
    """Proposed by the leader, for uploads whose requests had ended when they failed. Returns their number."""


class AddGuestUpload(CreateAlbumPost, frozen=True, tag=2451):
    """Like `CreateAlbumPost`, for the holder of the link. Refused `link_ended`, `conflict`."""

    link: int
    more: AlbumPhotoMore

    COUNTS_AS: ClassVar[str] = ""  # guests must not use up the posts of the owner


class NameGuestUploads(msgspec.Struct, array_like=True, frozen=True, tag=3400):
    """Changes the guest's name on the waiting uploads of one sender, as far as one apply can. The owner has
    accepted the others with their name. Returns whether all have it. Refused `link_ended`."""

    holder: int  # of the link
    link: int
    sender: bytes  # as in `AlbumPhotoMore`
    name: Published


class DecideGuestUploads(msgspec.Struct, array_like=True, frozen=True, tag=2452):
    """Accepts or deletes those of these photos that wait, as far as one apply can. Returns how many it has
    passed. Refused `not_found`, `forbidden`, `conflict`."""

    owner: int
    album: int
    media: tuple[int, ...]
    accepts: bool


def create_captioned_album_post(apply: Apply, command: CreateCaptionedAlbumPost) -> tuple[int, int]:
    check_text("caption", command.caption, CAPTION_MAX)
    return create_album_post(apply, command, command.caption, command.hashtags, command.mentions)


def create_entry_post(apply: Apply, command: CreateEntryPost) -> tuple[int, int]:
    post, media = create_album_post(apply, command, entry=command.entry)
    ENTERED_POSTS.put(apply, EnteredPostKey(post), 0)
    return post, media


def add_album_upload(apply: Apply, command: AddAlbumUpload) -> None:
    album_id, user = command.album, command.user
    album, key = require_open_album(apply, album_id, user), AlbumPhotoKey(album_id, command.media)
    if ALBUM_PHOTOS.has(apply, key):
        return
    is_news = _is_news(apply, album_id, album, user)
    photo = AlbumPhoto(command.post, user, command.more)
    _insert(apply, album_id, album, {command.media: photo}, for_guests=command.FOR_GUESTS)
    send_name(apply, command.media, photo)
    if user == album.owner and command.more.guest is not None and not album.custody:  # as after an import
        _credit_guest(apply, command.post, command.more)
    if is_news:
        notify(apply, album.owner, "album_photos", by=user, subject=album_id, text=album.title)


def _is_news(apply: Apply, album_id: int, album: Album, user: int) -> bool:
    return user != album.owner and not _was_notified(apply, album.owner, user, album_id)


def add_many(
    apply: Apply, album_id: int, album: Album, user: int, photos: dict[int, AlbumPhoto], *, for_guests: bool
) -> None:
    """Append up to DECIDED_MAX photos of the user, by their media."""
    is_news = _is_news(apply, album_id, album, user)
    _insert(apply, album_id, album, photos, for_guests=for_guests)
    if is_news:
        notify(apply, album.owner, "album_photos", by=user, subject=album_id, text=album.title)


def _credit_guest(apply: Apply, post_id: int, more: AlbumPhotoMore) -> bool:
    """Store the guest's name with a post of this partition. Returns False if the post is deleted."""
    post = POSTS.get(apply, PostKey(post_id))
    if post is None or is_gone(post):
        return False
    UPLOAD_GUESTS.put(apply, UploadGuestKey(post_id), more.guest or "")
    return True


def _insert(
    apply: Apply, album_id: int, album: Album, uploads: dict[int, AlbumPhoto], *, for_guests: bool = False
) -> None:
    """Put each upload next to the others of its batch, or else at the end."""
    order, step = stored_order(apply, album_id), -1 if album.newest_first else 1
    batches: dict[Batch | None, list[tuple[int, int]]] = {
        batch: [] for photo in uploads.values() if (batch := batch_of(photo))
    }
    has_batch_rows = apply.level >= Level.VERSION_1_3
    for key, photo in ALBUM_PHOTOS.scan(apply, album_id) if batches and not has_batch_rows else ():
        batches.get(batch_of(photo), []).append((step * rank_of(photo), key.media))
    for media, photo in uploads.items():
        others, rank = batches.get(batch_of(photo), []), step * rank_of(photo)
        if has_batch_rows:
            neighbours = join_batch(apply, AlbumPhotoKey(album_id, media), photo)
            others = [(step * other_rank, other) for other_rank, other in neighbours]
        order.insert(_place(order, others, rank), media)
        others.append((rank, media))
        consent = new_consent(apply, album_id, album, photo.by, for_guests=for_guests)
        put_photo(apply, AlbumPhotoKey(album_id, media), photo, consent)
    check_count(apply, album_id, order)
    put_order(apply, album_id, album, order)


def _place(order: list[int], batch: list[tuple[int, int]], rank: int) -> int:
    """Return an upload's index in the stored order. `batch` has the ranks and media of the others."""
    if earlier := [entry for entry in batch if entry[0] <= rank]:
        return order.index(max(earlier)[1]) + 1
    return order.index(min(batch)[1]) if batch else len(order)


def _was_notified(apply: Apply, owner: int, user: int, album_id: int) -> bool:
    since_ms = apply.now - QUIET_MS
    if is_elsewhere(apply, owner):
        photos = ALBUM_PHOTOS.scan(apply, album_id, reverse=True)
        return any(
            photo.by == user for _, photo in takewhile(lambda row: time_of(row[0].media) > since_ms, photos)
        )
    recent = takewhile(
        lambda row: time_of(row[0].notification) > since_ms, STORED_NOTIFICATIONS.scan(apply, owner)
    )
    return any((row.kind, row.by, row.subject) == ("album_photos", user, album_id) for _, row in recent)


def _require_guest_album(rows: Reader, owner: int, link: int, now_ms: int) -> tuple[int, Album]:
    row = find_link(rows, owner, link, now_ms)
    album = ALBUMS.get(rows, AlbumKey(row.post)) if row and row.may_add else None
    if row is None or album is None or not find_album_link(rows, row.post, album, link, now_ms):
        raise Refused("link_ended", "nobody can add photos to an album with this link")
    return row.post, album


def is_full_for_guests(rows: Reader, album_id: int, album: Album) -> bool:
    return count_waiting(rows, album_id) >= min(WAITING_MAX, PHOTOS_MAX - album.photos)


def require_room_for_guest(rows: Reader, owner: int, link: int, now_ms: int) -> tuple[int, Album]:
    """Return the album to which the link can add a photo. Raises Refused `link_ended`, `conflict`."""
    album_id, album = _require_guest_album(rows, owner, link, now_ms)
    if is_full_for_guests(rows, album_id, album):
        raise Refused("conflict", f"the album is full, or {WAITING_MAX} photos wait for its owner")
    return album_id, album


def add_guest_upload(apply: Apply, command: AddGuestUpload) -> tuple[int, int]:
    owner = command.author
    album_id, album = require_room_for_guest(apply, owner, command.link, apply.now)
    check_text("name", command.more.guest or "", NAME_MAX)
    post, media = create_album_post(apply, command, guests_of=album_id)
    is_repeated = ALBUM_USES.has(apply, AlbumUseKey(post, album_id, media))
    if not is_repeated and _credit_guest(apply, post, command.more):
        newest = next(WAITING_PHOTOS.scan(apply, album_id, reverse=True), None)
        if newest is None or time_of(newest[0].media) <= apply.now - QUIET_MS:
            notify(apply, album.owner, "album_guest_photos", by=0, subject=album_id, text=album.title)
        WAITING_PHOTOS.put(apply, WaitingPhotoKey(album_id, media), AlbumPhoto(post, owner, command.more))
        outdate_sums(apply, owner, [media])  # the file may have been sent before
        mark_media(apply, owner, [media])
        send_name(apply, media, AlbumPhoto(post, owner, command.more))
        ALBUM_USES.put(apply, AlbumUseKey(post, album_id, media), PRESENT)
    return post, media


def name_guest_uploads(apply: Apply, command: NameGuestUploads) -> bool:
    album_id, _ = _require_guest_album(apply, command.holder, command.link, apply.now)
    check_text("name", command.name, NAME_MAX)
    for key, photo in list(WAITING_PHOTOS.scan(apply, album_id)):
        is_own = photo.more and command.sender and photo.more.sender == command.sender
        if not (photo.more and is_own and photo.by == command.holder) or photo.guest == command.name:
            continue
        if not has_room(apply):
            return False
        more = msgspec.structs.replace(photo.more, guest=command.name)
        if _credit_guest(apply, photo.post, more):
            WAITING_PHOTOS.put(apply, key, msgspec.structs.replace(photo, more=more))
    return True


def decide_guest_uploads(apply: Apply, command: DecideGuestUploads) -> int:
    album = require_own_album(apply, command.album, command.owner)
    require_in_charge(apply, album.audience, album.owner)
    if command.accepts:
        require_open_album(apply, command.album, command.owner)
    accepted, passed = dict[int, AlbumPhoto](), 0
    for media in takewhile(lambda _: has_room(apply), command.media[:DECIDED_MAX]):
        key, passed = WaitingPhotoKey(command.album, media), passed + 1
        if (photo := WAITING_PHOTOS.get(apply, key)) is None:
            continue
        if not command.accepts:
            reject_waiting(apply, key, photo)
        elif acceptable_post(apply, photo):
            accepted[media] = photo
    if accepted:
        _insert(apply, command.album, album, accepted)
    return passed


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
    CreateEntryPost: create_entry_post,
    AddAlbumUpload: add_album_upload,
    AddAlbumUploadForGuests: add_album_upload,
    AddGuestUpload: add_guest_upload,
    NameGuestUploads: name_guest_uploads,
    DecideGuestUploads: decide_guest_uploads,
    DeleteFailedUploads: delete_failed_uploads,
}
