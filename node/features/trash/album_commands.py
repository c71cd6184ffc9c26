"""Moves albums into the trash and back, and keeps the places of trashed photos in albums.

A trashed album or photo has its row in another table, so readers miss it without asking.
"""

from collections import defaultdict
from collections.abc import Callable
from typing import Any, Final

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.album_access.consent_rows import GIVEN, GivenKey, consent_for
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    EVENT_ALBUMS,
    FULL_ORDERS,
    TRASHED_ALBUMS,
    TRASHED_PHOTOS,
    USER_ALBUMS,
    WAITING_PHOTOS,
    Album,
    AlbumOf,
    AlbumPhoto,
    AlbumPhotoKey,
    EventAlbumKey,
    FullOrderKey,
    TrashedAlbumKey,
    TrashedPhoto,
    TrashedPhotoKey,
    UserAlbumKey,
    WaitingPhotoKey,
    link_holder,
    pack_order,
    put_album,
    stored_album,
    stored_order,
    unpack_order,
)
from node.features.albums.batch_rows import join_batch
from node.features.albums.card_commands import RefillCards, day_of
from node.features.albums.commands import (
    AlbumJoined,
    end_waiting,
    forget_trashed_photo,
    keep_earlier_consent,
    put_order,
    take_out,
)
from node.features.albums.custody_commands import PassGuestPhotos
from node.features.albums.shelf_commands import send_label
from node.features.albums.tree_commands import count_trashed_child
from node.features.albums.use_commands import tell_post
from node.features.member_groups.rows import is_member
from node.features.member_groups.sharing_commands import note_audience
from node.social import guest_links, trash_rows
from node.social.album_uses import AlbumKey, AlbumPhotosTrashed
from node.social.audiences import ME, group_of
from node.social.custody import end_offer, owner_blocks
from node.social.library_rows import mark_media
from node.social.media import get as get_medium
from node.social.media import stored_bytes
from node.social.space_sums import outdate_sums
from node.social.state_machine import encode
from node.social.stored_notifications import notify, retract
from node.social.trash_rows import TrashEntry
from storage.ids import ID_MAX, partition_of
from storage.rows import PRESENT, Reader


# --- albums --------------------------------------------------------------------------------------------
def trash_album(apply: Apply, album_id: int, album: Album, parents_stamp: int = 0) -> None:
    """Contributors are notified as of a deletion. Only the photos that wait will be deleted with it. An album
    that follows its parent gets no entry."""
    if stamp := parents_stamp:
        count_trashed_child(apply, album, 1)
    else:
        waiting = WAITING_PHOTOS.scan(apply, album_id)
        size = sum(stored_bytes(get_medium(apply, photo.by, key.media)) for key, photo in list(waiting))
        stamp = trash_rows.add(apply, link_holder(album_id, album), TrashEntry(album_id, True, size))
    ALBUMS.delete(apply, AlbumKey(album_id))
    put_album(apply, album_id, replace(album, trashed=stamp))
    _list(apply, album_id, album, is_listed=False)
    note_audience(apply, "album", album_id, album.owner, album.audience, ME)
    end_offer(apply, "album_offered", album_id, album.owner)
    for user in album.contributors:
        if not owner_blocks(apply, album.owner, user):
            notify(apply, user, "album_deleted", by=album.owner, subject=album_id, text=album.title)


def restore_album(apply: Apply, album_id: int, album: Album, *, with_links: bool) -> None:
    """The album leaves a group that its owner has left, and an event that has another album by now.
    The caller has called `unlist_trashed`."""
    holder = link_holder(album_id, album)
    TRASHED_ALBUMS.delete(apply, TrashedAlbumKey(album_id))
    if (group_id := group_of(album.audience)) and not is_member(apply, group_id, album.owner):
        keep_earlier_consent(apply, album_id, album)
        album, with_links = replace(album, audience=ME), False
    if album.event and not album.custody:
        key = EventAlbumKey(album.owner, album.event)
        of_event = EVENT_ALBUMS.get(apply, key)
        if of_event and ALBUMS.has(apply, AlbumKey(of_event.album)):
            album = replace(album, event=0)
        else:
            EVENT_ALBUMS.put(apply, key, AlbumOf(album_id))
    if not with_links:
        guest_links.stop_links(apply, holder, album_id, holder)
    put_album(apply, album_id, replace(album, trashed=0))
    _list(apply, album_id, album, is_listed=True)
    note_audience(apply, "album", album_id, album.owner, ME, album.audience)
    for user in album.contributors:
        retract(apply, user, "album_deleted", by=0, subject=album_id)


def _list(apply: Apply, album_id: int, album: Album, *, is_listed: bool) -> None:
    """Update the lists of albums. A contributor whose account was deleted meanwhile answers by leaving."""
    send_label(apply, album_id)
    if not album.custody and is_listed:
        USER_ALBUMS.put(apply, UserAlbumKey(album.owner, album_id), PRESENT)
    elif not album.custody:
        USER_ALBUMS.delete(apply, UserAlbumKey(album.owner, album_id))
    for user in (album.owner, *album.contributors) if album.custody else album.contributors:
        apply.send(partition_of(user), encode(AlbumJoined(user, album_id, is_listed)))


# --- photos --------------------------------------------------------------------------------------------
def photos_trashed(apply: Apply, _: int, message: AlbumPhotosTrashed) -> None:
    album_id = message.album
    if (album := stored_album(apply, album_id)) is None:
        return
    full = full_order(apply, album_id)
    if message.is_trashed:
        _set_aside(apply, album, message)
    else:
        _put_back(apply, album, message, full)
    if any(TRASHED_PHOTOS.scan(apply, album_id)):
        FULL_ORDERS.put(apply, FullOrderKey(album_id), pack_order(full))
    else:
        FULL_ORDERS.delete(apply, FullOrderKey(album_id))


def full_order(rows: Reader, album_id: int) -> list[int]:
    """Return the order with the trashed photos. Each follows the nearest photo that was before it and is
    still there, so the album may be changed meanwhile, and photos may return in any order."""
    order = stored_order(rows, album_id)
    present, trashed = set(order), {key.media for key, _ in TRASHED_PHOTOS.scan(rows, album_id)}
    following, previous = defaultdict[int, list[int]](list), 0
    for media in unpack_order(FULL_ORDERS.get(rows, FullOrderKey(album_id))):
        if media in present:
            previous = media
        elif media in trashed:
            following[previous].append(media)
    return [*following[0], *(each for media in order for each in (media, *following.get(media, ())))]


def _is_invited(album: Album, user: int) -> bool:
    return user == album.owner or user in album.contributors


def _group_with(rows: Reader, album: Album, user: int) -> int:
    """Return the album's group if the user is a member, or else 0."""
    group_id = group_of(album.audience)
    return group_id if group_id and is_member(rows, group_id, user) else 0


def _is_excluded(rows: Reader, album: Album, trashed: TrashedPhoto) -> bool:
    """Return whether the author has left the album or its group since. Nobody could remove the photo then."""
    if _group_with(rows, album, trashed.photo.by):
        return False
    has_left_group = trashed.group != 0 and trashed.group == group_of(album.audience)
    return has_left_group or (trashed.was_invited and not _is_invited(album, trashed.photo.by))


def _set_aside(apply: Apply, album: Album, message: AlbumPhotosTrashed) -> None:
    album_id, shown = message.album, dict[AlbumPhotoKey, AlbumPhoto]()
    keep_earlier_consent(apply, album_id, album)  # It is not kept for an album that looks empty.
    for post_id, media in message.photos:
        key, waiting_key = AlbumPhotoKey(album_id, media), WaitingPhotoKey(album_id, media)
        waiting = WAITING_PHOTOS.get(apply, waiting_key)
        if (photo := waiting or ALBUM_PHOTOS.get(apply, key)) is None or photo.post != post_id:
            continue
        is_of_guest = photo.guest is not None and photo.by == album.owner  # It stays if the owner leaves.
        trashed = TrashedPhoto(
            photo,
            was_waiting=bool(waiting),
            was_cover=album.cover == media,
            was_invited=not is_of_guest and _is_invited(album, photo.by),
            group=0 if is_of_guest else _group_with(apply, album, photo.by),
            had_custody=bool(album.custody),
        )
        TRASHED_PHOTOS.put(apply, TrashedPhotoKey(album_id, media), trashed)
        if waiting:
            end_waiting(apply, waiting_key, photo)
            continue
        shown[key] = photo
        if photo.by not in (album.owner, album_id):
            consent = consent_for(apply, album_id, album, media, photo.by)
            GIVEN.put(apply, GivenKey(album_id, media), replace(consent, trashed_until=ID_MAX))
    if shown:
        take_out(apply, album_id, album, shown)


def _put_back(apply: Apply, album: Album, message: AlbumPhotosTrashed, full: list[int]) -> None:
    album_id, returned, excluded = message.album, dict[int, AlbumPhoto](), dict[AlbumPhotoKey, AlbumPhoto]()
    has_missed_hand_over = False
    for post_id, media in message.photos:
        key = AlbumPhotoKey(album_id, media)
        trashed = TRASHED_PHOTOS.get(apply, TrashedPhotoKey(album_id, media))
        if trashed is None or (photo := trashed.photo).post != post_id:
            continue
        forget_trashed_photo(apply, key)
        if _is_excluded(apply, album, trashed):
            excluded[key] = photo
            tell_post(apply, key, photo, is_used=False)
            continue
        has_missed_hand_over |= photo.guest is not None and not trashed.had_custody
        if trashed.was_waiting:
            WAITING_PHOTOS.put(apply, WaitingPhotoKey(album_id, media), photo)
            outdate_sums(apply, photo.by, [media])
            mark_media(apply, photo.by, [media])
        else:
            returned[media] = photo
            _show_again(apply, key, photo)
            album = replace(album, cover=album.cover or (media if trashed.was_cover else 0))
    if returned:
        present = {*stored_order(apply, album_id), *returned}
        put_order(apply, album_id, album, [media for media in full if media in present])
    if days := {day_of(apply, album_id, photo) for photo in returned.values()} - {0}:
        apply.add_work(encode(RefillCards(album_id, tuple(sorted(days)))))
    if excluded:
        take_out(apply, album_id, album, excluded)
    if has_missed_hand_over and album.custody and (first_owner := album.custody.former[0].user) != album_id:
        apply.add_work(encode(PassGuestPhotos(album_id, first_owner)))


def _show_again(apply: Apply, key: AlbumPhotoKey, photo: AlbumPhoto) -> None:
    ALBUM_PHOTOS.put(apply, key, photo)
    join_batch(apply, key, photo)
    if (given := GIVEN.get(apply, GivenKey(*key))) and given.trashed_until:
        GIVEN.put(apply, GivenKey(*key), replace(given, trashed_until=apply.mint()))


MESSAGES: Final[dict[type, Callable[..., Any]]] = {AlbumPhotosTrashed: photos_trashed}
