"""Creates, changes and deletes albums, and adds photos to them.

All commands are for the album's partition, except `CreateAlbumPost`, which is for the contributor's.
"""

from collections.abc import Callable, Container, Sequence
from itertools import chain, islice
from typing import Any, ClassVar, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts.mention_rows import bind_mentions, forget_mentions
from node.features.album_access.consent_rows import (
    AGREED,
    EARLIER,
    FULL_SIZES,
    GIVEN,
    LISTINGS,
    AgreedKey,
    Consent,
    FullSizeKey,
    GivenKey,
    ListingKey,
    acknowledged_reach,
    album_readers,
    earlier_consent,
    is_bound,
    photo_readers,
    reach_of,
    version_of,
)
from node.features.album_access.reads import is_guest_upload_in_review
from node.features.album_access.rows import (
    ALBUM_ORDERS,
    ALBUM_PHOTOS,
    ALBUMS,
    ALL_LINKS,
    EVENT_ALBUMS,
    FULL_ORDERS,
    SITE_ALBUMS,
    TRASHED_ALBUMS,
    TRASHED_PHOTOS,
    USER_ALBUMS,
    WAITING_PHOTOS,
    Album,
    AlbumOf,
    AlbumOrderKey,
    AlbumPhoto,
    AlbumPhotoKey,
    EventAlbumKey,
    FullOrderKey,
    SiteAlbumKey,
    TrashedAlbumKey,
    TrashedPhotoKey,
    UserAlbumKey,
    WaitingPhotoKey,
    album_not_found,
    find_link_above,
    has_photos,
    link_holder,
    outlasts_owner,
    pack_order,
    put_album,
    require_album,
    require_open_album,
    require_own_album,
    stored_album,
    stored_order,
    trashed_photo,
)
from node.features.album_access.tree_rows import TRASHED_CHILDREN, TrashedChildrenKey, descendants
from node.features.albums.batch_rows import BATCH_PHOTOS, leave_batch
from node.features.albums.card_commands import add_to_card, delete_cards_piece, remove_from_cards
from node.features.albums.consent_request_commands import end_request, request_consent
from node.features.albums.custody_uploads import make_custodian
from node.features.albums.reads import own_albums
from node.features.albums.shelf_commands import send_label
from node.features.albums.tree_commands import (
    Next,
    Pending,
    move_out,
    release_children,
    relist,
    require_place,
    unlist_trashed,
    walk,
)
from node.features.albums.upload_rows import FOLDER_FILES, FOLDERS
from node.features.albums.use_commands import tell_post
from node.features.media.upload_commands import store
from node.features.member_groups.custody_reads import is_outside, require_in_charge
from node.features.member_groups.sharing_commands import note_audience
from node.features.posts.choices import new_more
from node.features.posts.commands import begin_deletion
from node.social import findings, grids, guest_links, mentions, newcomers, publication, trash_rows
from node.social.album_uses import (
    ALBUM_USES,
    AlbumKey,
    AlbumPhotoGone,
    AlbumUseKey,
)
from node.social.audiences import (
    ME,
    checked_audience,
    group_of,
    is_wider,
    without_group,
)
from node.social.custody import (
    MOVED,
    MovedKey,
    allow_downloads,
    end_custodian,
    end_offer,
    forget_news,
    holder_of,
    is_elsewhere,
    owner_blocks,
)
from node.social.feature_levels import Level
from node.social.former_readers import ONLY_AUTHOR, Readers
from node.social.keys import CountsKey, ImportKey, PostKey
from node.social.library_rows import mark_media
from node.social.media import check_text, has_room, with_more
from node.social.post_kinds import is_album_only
from node.social.post_states import is_gone, is_trashed, why_hidden
from node.social.published_texts import PublishedProse
from node.social.records import COUNTS, IMPORTS, POSTS, PhotoEdit, Post, PostMore, PostOf
from node.social.space_sums import outdate_sums
from node.social.state_machine import encode
from node.social.stored_notifications import Retract, forget, notify, retract, retracted, withdraw
from node.social.upload_marks import MARK_BYTES, marked_medium, upload_mark
from node.social.validation import has_control, is_blank, is_day
from node.social.visibility import is_limited, require_active_user, user_not_found
from storage.ids import partition_of
from storage.keys import after
from storage.rows import PRESENT, Reader

PHOTOS_MAX: Final = 5000  # of an album; their order is one row of 40 KB
OWN_ALBUMS_MAX: Final = 10_000  # of a user: a new one every day for 27 years
ALBUMS_MAX: Final = 500  # below level 13, with invitations
CONTRIBUTORS_MAX: Final = 100  # deleting an album sends two messages for each
ADDED_MAX: Final = 200  # photos of one command; four changes each
DELETED_AT_ONCE: Final = 300  # photos of one piece of work; up to five changes each
TITLE_MAX: Final = 120  # characters
TEXT_MAX: Final = 2000
LIMITED: Final = "your account is limited, so you cannot invite people"

replace = msgspec.structs.replace


class AlbumChoices(msgspec.Struct, frozen=True, omit_defaults=True):
    """Fields of `Album`. None leaves one unchanged."""

    title: PublishedProse | None = None
    text: PublishedProse | None = None
    audience: str | None = None
    is_open: bool | None = None
    newest_first: bool | None = None
    cover: int | None = None
    event: int | None = None
    date: str | None = None  # only from level 13 on
    parent: int | None = None  # likewise; 0: none
    is_for_guests: bool | None = None  # likewise


class CreateAlbum(msgspec.Struct, array_like=True, frozen=True, tag=1400):
    """For the partition of the parent, or else of the owner. Returns the album's id. Refused
    `unauthenticated`, `invalid_field`, `conflict`, and for the parent `not_found`, `forbidden`."""

    owner: int
    choices: AlbumChoices

    COUNTS_AS: ClassVar[str] = newcomers.POSTS


class ChangeAlbum(msgspec.Struct, array_like=True, frozen=True, tag=1401):
    """Refused `not_found`, `forbidden`, `invalid_field`, `conflict`."""

    owner: int
    album: int
    choices: AlbumChoices


class DeleteAlbum(msgspec.Struct, array_like=True, frozen=True, tag=1402):
    """The posts stay with their authors, and the children move up. Refused `not_found`, `forbidden`."""

    user: int
    album: int
    as_moderator: bool = False


class SetContributor(msgspec.Struct, array_like=True, frozen=True, tag=1403):
    """The owner invites or removes somebody, or a contributor leaves. Their photos stay. Refused `not_found`,
    `forbidden`, `conflict`."""

    actor: int
    album: int
    user: int
    contributes: bool


class AddAlbumPhotos(msgspec.Struct, array_like=True, frozen=True, tag=1404):
    """Appends photos of the user's posts, without those that the album has. Refused `not_found`, `forbidden`,
    `invalid_field`, `conflict`."""

    user: int
    album: int
    photos: tuple[tuple[int, int], ...]  # post and medium

    FOR_GUESTS: ClassVar[bool] = False


class AddAlbumPhotosForGuests(AddAlbumPhotos, frozen=True, tag=3170):
    """Also acknowledges that the album is shared with guests."""

    FOR_GUESTS: ClassVar[bool] = True


class RemoveAlbumPhoto(msgspec.Struct, array_like=True, frozen=True, tag=1405):
    """By the owner, or by whoever added the photo. Refused `not_found`, `forbidden`."""

    user: int
    album: int
    media: int


class MoveAlbumPhoto(msgspec.Struct, array_like=True, frozen=True, tag=1406):
    """Refused `not_found`, `forbidden`."""

    owner: int
    album: int
    media: int
    position: int  # as shown, from 1; a larger one than there is means the end


class CreateAlbumPost(msgspec.Struct, array_like=True, frozen=True, tag=1407):
    """Makes a post for a stored photo that is `Reference`d under `provisional`. Outside of albums, only its
    author sees it. Returns the post and its medium, also if the file was sent before."""

    author: int
    hash: bytes
    mime: str  # type, detected from the content
    size: int
    provisional: int
    alt: PublishedProse

    COUNTS_AS: ClassVar[str] = newcomers.POSTS


class ForEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    """Marks an upload for a contest. The copy of a post's photo keeps its crop and its cover."""

    edit: PhotoEdit | None = None
    is_covered: bool = False


class MakeAlbumLink(msgspec.Struct, array_like=True, frozen=True, tag=1408):
    """Returns the id of a guest link. Refused `not_found`, `forbidden`, `invalid_field`, `conflict`."""

    owner: int
    album: int
    expires_ms: int  # 0: never
    password_hash: str


class MakeFullAlbumLink(MakeAlbumLink, frozen=True, tag=2450):
    """Like `MakeAlbumLink`, for a link that shows all sizes."""

    may_add: bool
    may_download: bool


class IncludeInAlbumLink(msgspec.Struct, array_like=True, frozen=True, tag=3351):
    """Makes a link to an album that belongs to the link `above`, to its parent, and returns its id. It has
    that one's end, password and downloads, and works only while that one does. Refused as `MakeAlbumLink`."""

    owner: int
    album: int
    above: int


class AgreeToReach(msgspec.Struct, array_like=True, frozen=True, tag=2100):
    """Shows the user's photos to all who see the album now. Refused `not_found`, and `conflict` if `version`
    is given and is not that of the present reach."""

    user: int
    album: int
    version: str

    FOR_GUESTS: ClassVar[bool] = False


class AgreeForGuests(AgreeToReach, frozen=True, tag=3171):
    """Also acknowledges that the album is shared with guests."""

    FOR_GUESTS: ClassVar[bool] = True


class AlbumJoined(msgspec.Struct, array_like=True, frozen=True, tag=1402):
    """Sent to the partition of somebody who became a contributor, or no longer is one."""

    user: int
    album: int
    contributes: bool


class ContributorGone(msgspec.Struct, array_like=True, frozen=True, tag=1403):
    """Sent to the album's partition: the account was deleted."""

    album: int
    user: int


class EventAlbumSet(msgspec.Struct, array_like=True, frozen=True, tag=3082):
    """Sent to an event's partition, if the album or the event was handed over. `booking/` receives it."""

    event: int
    album: int
    owner: int  # who must be the event's organiser; 0: that is known


class EmptyAlbum(msgspec.Struct, array_like=True, frozen=True, tag=1400):
    """Work: delete the photos' rows of a deleted album, and the uploads that waited for it."""

    album: int


class EmptySeenAlbum(EmptyAlbum, frozen=True, tag=3262):
    """Also says who saw its owner's photos last."""

    readers: Readers


class EndDescendants(msgspec.Struct, array_like=True, frozen=True, tag=3141):
    """Work: delete the albums that were trashed with a deleted one."""

    pending: Pending
    owner: int


# --- albums --------------------------------------------------------------------------------------------
def create_album(apply: Apply, command: CreateAlbum) -> int:
    owner, choices = command.owner, command.choices
    if not (choices.parent and is_elsewhere(apply, owner)):  # otherwise the proposer has checked the account
        require_active_user(apply, owner)
        require_room_for_album(apply, owner, apply.level)
    album_id, album = apply.mint(), Album(owner, "")
    if choices.parent:
        # The custody lets the owner be in another partition, and has the blocks of an inherited audience.
        parent = require_place(apply, album_id, owner, choices.parent)
        album = replace(album, custody=parent.custody)
        if choices.audience is None:
            album = replace(album, audience=parent.audience)
            note_audience(apply, "album", album_id, owner, ME, album.audience)
    if album.custody:
        make_custodian(apply, album_id, owner, owner)
        allow_downloads(apply, album_id)
    _change(apply, album_id, album, choices)
    if is_elsewhere(apply, owner):
        apply.send(partition_of(owner), encode(AlbumJoined(owner, album_id, True)))
    else:
        USER_ALBUMS.put(apply, UserAlbumKey(owner, album_id), PRESENT)
    SITE_ALBUMS.put(apply, SiteAlbumKey(apply.partition, album_id), PRESENT)
    return album_id


def require_room_for_album(rows: Reader, owner: int, level: int) -> None:
    """Raises Refused `conflict`."""
    prefix = UserAlbumKey.prefix(owner)
    count = len(list(islice(rows.scan(prefix, after(prefix)), max(ALBUMS_MAX, OWN_ALBUMS_MAX))))
    if level < Level.VERSION_1_3 and count >= ALBUMS_MAX:
        raise Refused("conflict", f"you have {ALBUMS_MAX} albums; delete or leave some first")
    trashed = trash_rows.total_of(rows, owner).albums
    trashed += TRASHED_CHILDREN.get(rows, TrashedChildrenKey(owner)) or 0
    if count + trashed >= OWN_ALBUMS_MAX and len(own_albums(rows, owner)) + trashed >= OWN_ALBUMS_MAX:
        advice = "empty your trash" if trashed else "delete some"
        raise Refused("conflict", f"you have {OWN_ALBUMS_MAX} albums; {advice} first")


def change_album(apply: Apply, command: ChangeAlbum) -> None:
    _change(apply, command.album, require_own_album(apply, command.album, command.owner), command.choices)


def _change(apply: Apply, album_id: int, before: Album, choices: AlbumChoices) -> None:
    given = {name: value for name, value in msgspec.structs.asdict(choices).items() if value is not None}
    is_for_guests = given.pop("is_for_guests", before.is_for_guests)
    album = replace(before, **given)
    if is_for_guests and not before.is_for_guests:
        require_in_charge(apply, before.audience, before.owner)
        album = replace(album, guests_until=ALL_LINKS)
    elif not is_for_guests:
        album = without_declaration(apply, album)
    if is_blank(album.title) or len(album.title) > TITLE_MAX or has_control(album.title):
        raise Refused("invalid_field", f"title: want one line with 1 to {TITLE_MAX} characters")
    check_text("text", album.text, TEXT_MAX)
    if album.date and not is_day(album.date):
        raise Refused("invalid_field", "date: want a day, such as 2019-07-12")
    checked_audience(without_group(album.audience) if apply.level >= Level.VERSION_1_2 else album.audience)
    if album.audience != before.audience:
        if outlasts_owner(apply, album_id, before):
            require_in_charge(apply, before.audience, before.owner)
        note_audience(apply, "album", album_id, album.owner, before.audience, album.audience)
        keep_earlier_consent(apply, album_id, before)
        if group_of(album.audience) or is_wider(album.audience, before.audience):
            request_consent(apply, album_id)
    if album.custody and choices.audience is not None:
        album = replace(album, custody=replace(album.custody, inherited=()))
        agree_as_owner(apply, album_id, album)
        allow_downloads(apply, album_id)
    if choices.cover is not None:
        album = _with_cover(apply, album_id, album, choices.cover)
    if album.parent != before.parent:
        if album.parent:
            require_place(apply, album_id, album.owner, album.parent)
        relist(apply, album_id, before.parent, album.parent)
    if album.custody and album.event not in (0, before.event):
        apply.send(partition_of(album.event), encode(EventAlbumSet(album.event, album_id, album.owner)))
    elif not album.custody and album.event != before.event:
        if before.event:
            EVENT_ALBUMS.delete(apply, EventAlbumKey(album.owner, before.event))
        if album.event:
            key = EventAlbumKey(album.owner, album.event)
            if (other := EVENT_ALBUMS.get(apply, key)) and not _is_in_trash(apply, other.album):
                raise Refused("conflict", f"event {album.event} has an album already")
            EVENT_ALBUMS.put(apply, key, AlbumOf(album_id))
    bind_mentions(apply, album_id, before.text, album.text)
    ALBUMS.put(apply, AlbumKey(album_id), album)
    send_label(apply, album_id)


def without_declaration(apply: Apply, album: Album) -> Album:
    """Return the album as one that is not shared with guests. Its present links keep their photos."""
    return replace(album, guests_until=apply.mint()) if album.is_for_guests else album


def _with_cover(rows: Reader, album_id: int, album: Album, media: int) -> Album:
    if not media or ALBUM_PHOTOS.has(rows, AlbumPhotoKey(album_id, media)):
        return replace(album, cover=media, inner_cover=None)
    for inner_id, _ in descendants(rows, album_id, album.owner):
        if ALBUM_PHOTOS.has(rows, AlbumPhotoKey(inner_id, media)):
            return replace(album, cover=0, inner_cover=(inner_id, media))
    raise Refused("invalid_field", f"cover_id: the album has no photo {media}")


def is_kept_for_group(rows: Reader, album_id: int, album: Album) -> bool:
    """Return whether the owner has left the album's group, and so may neither delete it nor take it away."""
    return is_outside(rows, album.audience, album.owner) and outlasts_owner(rows, album_id, album)


def _is_in_trash(rows: Reader, album_id: int) -> bool:
    return TRASHED_ALBUMS.has(rows, TrashedAlbumKey(album_id))


def delete_album(apply: Apply, command: DeleteAlbum) -> None:
    album_id = command.album
    if not command.as_moderator:
        album = require_own_album(apply, album_id, command.user)
        if outlasts_owner(apply, album_id, album):
            require_in_charge(apply, album.audience, album.owner)
    elif (reported := stored_album(apply, album_id)) is not None:
        album = reported
        notify(apply, album.owner, "album_taken_down", by=0, text=album.title)
    else:
        raise album_not_found(album_id)
    end_album(apply, album_id, album)
    release_children(apply, album_id, album)


def end_descendants(apply: Apply, work: EndDescendants, *, may_wait: bool = False) -> EndDescendants | None:
    def step(_: int, child_id: int, child: Album) -> Next:
        if child.owner != work.owner and may_wait:
            return "wait"
        if child.owner != work.owner or (not child.trashed and is_kept_for_group(apply, child_id, child)):
            move_out(apply, child_id, child, ())
            return "pass"
        end_album(apply, child_id, child)
        return "enter"

    pending = walk(apply, work.pending, step)
    return replace(work, pending=pending) if pending else None


def end_album(apply: Apply, album_id: int, album: Album) -> None:
    """The caller decides about its children: `release_children` or `EndDescendants`."""
    work = EmptyAlbum(album_id)
    if apply.level >= Level.VERSION_1_4 and not album.custody:
        work = EmptySeenAlbum(album_id, album_readers(apply, album_id, album))
    if album.trashed:
        TRASHED_ALBUMS.delete(apply, TrashedAlbumKey(album_id))
        unlist_trashed(apply, album_id, album)
    else:
        ALBUMS.delete(apply, AlbumKey(album_id))
    relist(apply, album_id, album.parent, 0)
    send_label(apply, album_id)
    note_audience(apply, "album", album_id, album.owner, album.audience, ME)
    forget_mentions(apply, album_id)
    ALBUM_ORDERS.delete(apply, AlbumOrderKey(album_id))
    SITE_ALBUMS.delete(apply, SiteAlbumKey(apply.partition, album_id))
    guest_links.forget_post(apply, link_holder(album_id, album), album_id)
    end_offer(apply, "album_offered", album_id, album.owner)
    if album.custody:
        apply.send(partition_of(album.owner), encode(AlbumJoined(album.owner, album_id, False)))
        withdraw(apply, album.owner, album_id)
        if album.owner == album_id:
            end_custodian(apply, album_id, album_id)
    else:
        USER_ALBUMS.delete(apply, UserAlbumKey(album.owner, album_id))
        event_key = EventAlbumKey(album.owner, album.event)
        if album.event and (not album.trashed or EVENT_ALBUMS.get(apply, event_key) == AlbumOf(album_id)):
            EVENT_ALBUMS.delete(apply, event_key)
        forget(apply, album.owner, ("album_photos",), album_id)
    for user in album.contributors:
        apply.send(partition_of(user), encode(AlbumJoined(user, album_id, False)))
        if not album.trashed and not owner_blocks(apply, album.owner, user):
            notify(apply, user, "album_deleted", by=album.owner, text=album.title)
    apply.add_work(encode(work))


def empty_album(apply: Apply, work: EmptyAlbum) -> EmptyAlbum | None:
    readers = work.readers if isinstance(work, EmptySeenAlbum) else ONLY_AUTHOR
    if not delete_cards_piece(apply, work.album):
        return work
    if waiting := list(islice(WAITING_PHOTOS.scan(apply, work.album), DELETED_AT_ONCE)):
        for waiting_key, photo in waiting:
            if has_room(apply):
                reject_waiting(apply, waiting_key, photo)
        return work
    if trashed := list(islice(TRASHED_PHOTOS.scan(apply, work.album), DELETED_AT_ONCE)):
        for trashed_key, row in trashed:
            forget_trashed_photo(apply, key := AlbumPhotoKey(*trashed_key))
            tell_post(apply, key, row.photo, is_used=False)
        return work
    photos = list(islice(ALBUM_PHOTOS.scan(apply, work.album), DELETED_AT_ONCE))
    for key, photo in photos:
        ALBUM_PHOTOS.delete(apply, key)
        tell_post(apply, key, photo, readers if photo.by == readers.owner else ONLY_AUTHOR, is_used=False)
    for author in sorted({photo.by for _, photo in photos}):
        end_request(apply, work.album, author)
    if len(photos) == DELETED_AT_ONCE:
        return work
    consents = list(
        islice(
            chain(
                GIVEN.scan(apply, work.album),
                AGREED.scan(apply, work.album),
                FULL_SIZES.scan(apply, work.album),
                LISTINGS.scan(apply, work.album),
                BATCH_PHOTOS.scan(apply, work.album),
                FOLDERS.scan(apply, work.album),
                FOLDER_FILES.scan(apply, work.album),
            ),
            DELETED_AT_ONCE,
        )
    )
    for consent_key, _ in consents:
        apply.delete(consent_key.encode())
    return work if len(consents) == DELETED_AT_ONCE else None


def make_album_link(
    apply: Apply, command: MakeAlbumLink, *, may_add: bool = False, may_download: bool = False, above: int = 0
) -> int:
    if partition_of(command.album) != apply.partition:
        raise album_not_found(command.album)
    album = require_own_album(apply, command.album, command.owner)
    require_in_charge(apply, album.audience, album.owner)
    keep_earlier_consent(apply, command.album, album)
    request_consent(apply, command.album)
    link = guest_links.GuestLink(
        command.album,
        apply.now,
        command.expires_ms,
        command.password_hash,
        may_add,
        may_download,
        may_add,
        above=above,
    )
    link_id = guest_links.add_link(apply, link_holder(command.album, album), link)
    if album.custody:
        MOVED.put(apply, MovedKey(link_id), command.album)
    agree_as_owner(apply, command.album, album)
    return link_id


def make_full_album_link(apply: Apply, command: MakeFullAlbumLink, above: int = 0) -> int:
    link = make_album_link(
        apply, command, may_add=command.may_add, may_download=command.may_download, above=above
    )
    album = require_own_album(apply, command.album, command.owner)
    if not album.full_links_from:
        ALBUMS.put(apply, AlbumKey(command.album), replace(album, full_links_from=link))
    return link


def include_in_album_link(apply: Apply, command: IncludeInAlbumLink) -> int:
    if partition_of(command.album) != apply.partition:
        raise album_not_found(command.album)
    album = require_own_album(apply, command.album, command.owner)
    above = find_link_above(apply, album, command.above, apply.now)
    if above is None or album.hidden:
        raise album_not_found(command.album)
    link = MakeFullAlbumLink(
        command.owner, command.album, above.expires_ms, above.password_hash, may_add=False,
        may_download=above.may_download,
    )  # fmt: skip
    return make_full_album_link(apply, link, command.above)


# --- contributors --------------------------------------------------------------------------------------
def set_contributor(apply: Apply, command: SetContributor) -> None:
    album_id, user = command.album, command.user
    leaves = command.actor == user and not command.contributes
    album = stored_album(apply, album_id) if leaves and apply.level >= Level.VERSION_1_4 else None
    if album is None or user not in album.contributors:
        album = (require_album if leaves else require_own_album)(apply, album_id, command.actor)
    if user == album.owner or (user in album.contributors) == command.contributes:
        return
    contributors = tuple(other for other in album.contributors if other != user)
    if command.contributes:
        if owner_blocks(apply, album.owner, user):
            raise user_not_found(user)
        require_in_charge(apply, album.audience, album.owner)
        if not is_elsewhere(apply, album.owner) and is_limited(require_active_user(apply, album.owner)):
            raise Refused("forbidden", LIMITED)
        if len(contributors) >= CONTRIBUTORS_MAX:
            raise Refused("conflict", f"an album has at most {CONTRIBUTORS_MAX} contributors")
        keep_earlier_consent(apply, album_id, album)
        request_consent(apply, album_id)
        contributors += (user,)
        agree_as_owner(apply, album_id, replace(album, contributors=contributors))
        notify(apply, user, "album_invited", by=album.owner, subject=album_id, text=album.title)
    elif not leaves and not owner_blocks(apply, album.owner, user):
        notify(apply, user, "album_uninvited", by=album.owner, subject=album_id, text=album.title)
    put_album(apply, album_id, replace(album, contributors=contributors))
    send_label(apply, album_id)
    apply.send(partition_of(user), encode(AlbumJoined(user, album_id, command.contributes)))


def album_joined(apply: Apply, _: int, message: AlbumJoined) -> None:
    key = UserAlbumKey(message.user, message.album)
    if not message.contributes:
        USER_ALBUMS.delete(apply, key)
        forget(apply, message.user, ("album_invited",), message.album)
    elif COUNTS.has(apply, CountsKey(message.user)):
        USER_ALBUMS.put(apply, key, PRESENT)
    else:
        apply.send(partition_of(message.album), encode(ContributorGone(message.album, message.user)))


# --- photos --------------------------------------------------------------------------------------------
def create_album_post(
    apply: Apply,
    command: CreateAlbumPost,
    caption: str = "",
    hashtags: tuple[str, ...] = (),
    mentioned: tuple[int, ...] = (),
    *,
    guests_of: int = 0,
    entry: ForEntry | None = None,
) -> tuple[int, int]:
    author, mark = command.author, upload_mark(apply.random(MARK_BYTES) if entry else command.hash, guests_of)
    user = require_active_user(apply, author)
    known = IMPORTS.get(apply, ImportKey(author, mark))
    if known is not None and (post := POSTS.get(apply, PostKey(known.post))) is not None:
        earlier = post.media[0].media
        if apply.level >= Level.VERSION_1_4:
            # The owner may have given a guest's photo texts for other people, since it has left the album.
            has_left = guests_of and not (
                why_hidden(post) or any(ALBUM_USES.scan(apply, known.post, guests_of))
            )
            earlier = 0 if has_left else marked_medium(post, guests_of)
        if earlier and is_repeatable(apply, known.post, post):
            return known.post, earlier
        _give_up_mark(apply, known.post, post)
    media_id, medium = store(apply, author, command.hash, command.mime, command.size, command.alt)
    if entry and entry.edit:
        medium = with_more(medium, edit=entry.edit, edition=1)
    media: publication.Album = {media_id: (None, medium)}
    more = replace(PostMore() if guests_of else new_more(apply, author, None), audience=ME, imported=mark)
    if entry and entry.is_covered:
        more = replace(more, sensitive=True)
    new = publication.pending_post(
        author=author, caption=caption, hashtags=hashtags, created_ms=apply.now, more=more
    )
    grids.start(apply)
    post_id = apply.mint()
    IMPORTS.put(apply, ImportKey(author, mark), PostOf(post_id))
    if mentioned:
        mentions.set_mentions(apply, post_id, mentioned)
    why = findings.reasons(apply, None, media)
    publication.add_post(apply, user, post_id, findings.in_review(new) if why else new, media)
    publication.write_media(apply, author, media, command.provisional)
    findings.hold_post(apply, post_id, why)
    return post_id, media_id


def is_repeatable(rows: Reader, post_id: int, post: Post) -> bool:
    """Return whether sending the file of this upload again gives the same post. One in the trash stays there,
    with its comments and albums, and the file becomes a new upload."""
    return not is_trashed(post) or trash_rows.is_withheld(rows, post_id, post)


def _give_up_mark(apply: Apply, post_id: int, post: Post) -> None:
    """Give an upload a mark that no file has. It needs one, because its account's deletion finds it so."""
    assert post.more is not None
    mark = upload_mark(apply.random(MARK_BYTES))
    POSTS.put(apply, PostKey(post_id), replace(post, more=replace(post.more, imported=mark)))
    IMPORTS.put(apply, ImportKey(post.author, mark), PostOf(post_id))


def add_album_photos(apply: Apply, command: AddAlbumPhotos) -> None:
    album_id, user = command.album, command.user
    album = require_open_album(apply, album_id, user)
    if len(command.photos) > ADDED_MAX:
        raise Refused("invalid_field", f"post_ids: want posts with at most {ADDED_MAX} photos in all")
    order = stored_order(apply, album_id)
    consent = new_consent(apply, album_id, album, user, for_guests=command.FOR_GUESTS)
    for post, media in command.photos:
        key = AlbumPhotoKey(album_id, media)
        if not ALBUM_PHOTOS.has(apply, key):
            order.append(media)
            put_photo(apply, key, AlbumPhoto(post, user), consent)
    check_count(apply, album_id, order)
    if len(order) > album.photos:
        put_order(apply, album_id, album, order)
        notify(apply, album.owner, "album_photos", by=user, subject=album_id, text=album.title)


def new_consent(apply: Apply, album_id: int, album: Album, user: int, *, for_guests: bool) -> Consent | None:
    """Return what the user agrees to by adding photos now."""
    if not is_bound(album_id, album, user) or apply.level < Level.CONSENT:
        return None
    return Consent(apply.mint(), acknowledged_reach(apply, album_id, album, for_guests=for_guests))


def put_photo(apply: Apply, key: AlbumPhotoKey, photo: AlbumPhoto, consent: Consent | None) -> None:
    waiting_key = WaitingPhotoKey(key.album, key.media)
    if waiting := WAITING_PHOTOS.get(apply, waiting_key):  # adding its post accepts it, too
        photo = waiting
        end_waiting(apply, waiting_key, waiting)
    if trashed := trashed_photo(apply, key):  # Another post shows the same medium.
        forget_trashed_photo(apply, key)
        tell_post(apply, key, trashed, is_used=False)
    ALBUM_PHOTOS.put(apply, key, add_to_card(apply, key, photo))
    if consent is not None:
        GIVEN.put(apply, GivenKey(key.album, key.media), consent)
    album = stored_album(apply, key.album) if apply.level >= Level.VERSION_1_4 else None
    readers = replace(album_readers(apply, key.album, album), contributors=()) if album else ONLY_AUTHOR
    tell_post(apply, key, photo, readers, is_used=True)


def reject_waiting(apply: Apply, key: WaitingPhotoKey, photo: AlbumPhoto) -> None:
    """Delete a guest's upload. Its post stays if the owner shows it elsewhere, or moderators need it."""
    end_waiting(apply, key, photo)
    ALBUM_USES.delete(apply, AlbumUseKey(photo.post, key.album, key.media))
    post = POSTS.get(apply, PostKey(photo.post))
    if (
        post
        and not is_gone(post)
        and is_album_only(post)
        and not any(ALBUM_USES.scan(apply, photo.post))
        and not is_guest_upload_in_review(apply, photo.post)
    ):
        begin_deletion(apply, photo.post, post)


def end_waiting(apply: Apply, key: WaitingPhotoKey, photo: AlbumPhoto) -> None:
    WAITING_PHOTOS.delete(apply, key)
    outdate_sums(apply, photo.by, [key.media])
    mark_media(apply, photo.by, [key.media])
    if not any(WAITING_PHOTOS.scan(apply, key.album)):
        owner = holder_of(apply, photo.by) or photo.by
        forget_news(apply, owner, ("album_guest_photos",), key.album)


def check_count(rows: Reader, album_id: int, order: list[int]) -> None:
    """Trashed photos keep their places, so that each one can return."""
    prefix = TrashedPhotoKey.prefix(album_id)
    trashed = sum(1 for _ in rows.scan(prefix, after(prefix)))
    if len(order) + trashed > PHOTOS_MAX:
        reason = ", with those that are in a trash" if trashed else ""
        raise Refused("conflict", f"an album has at most {PHOTOS_MAX} photos{reason}")


def forget_trashed_photo(apply: Apply, key: AlbumPhotoKey) -> None:
    if trashed_photo(apply, key):
        TRASHED_PHOTOS.delete(apply, TrashedPhotoKey(key.album, key.media))
        if not any(TRASHED_PHOTOS.scan(apply, key.album)):
            FULL_ORDERS.delete(apply, FullOrderKey(key.album))


def remove_album_photo(apply: Apply, command: RemoveAlbumPhoto) -> None:
    remove_photos(apply, command.user, command.album, (command.media,))


def remove_photos(
    apply: Apply, user: int, album_id: int, media: Sequence[int], notified: Container[int] = ()
) -> list[int]:
    """Return the authors of the removed photos, and notify those who are not `notified` yet."""
    album, keys = ALBUMS.get(apply, AlbumKey(album_id)), [AlbumPhotoKey(album_id, medium) for medium in media]
    if apply.level >= Level.VERSION_1_4:  # Authors need not wait until the album is restored.
        album = stored_album(apply, album_id)
    photos = {
        key: photo for key in keys if (photo := ALBUM_PHOTOS.get(apply, key) or trashed_photo(apply, key))
    }
    authors = sorted({photo.by for photo in photos.values()})
    if album is None or authors != [user]:  # former contributors can remove theirs, too
        if not (album and album.trashed and album.owner == user and photos):
            album = require_own_album(apply, album_id, user)
        require_in_charge(apply, album.audience, user)
    readers = {key: photo_readers(apply, album_id, album, key.media, photos[key].by) for key in photos}
    for key in photos:
        forget_trashed_photo(apply, key)
    if photos:
        take_out(apply, album_id, album, photos)
    for key, photo in photos.items():
        tell_post(apply, key, photo, readers[key], is_used=False)
    for author in authors:
        if (
            author not in (user, album_id)
            and author not in notified
            and not owner_blocks(apply, user, author)
        ):
            notify(apply, author, "album_photo_removed", by=0, subject=album_id, text=album.title)
    return authors


def move_album_photo(apply: Apply, command: MoveAlbumPhoto) -> None:
    album = require_own_album(apply, command.album, command.owner)
    step = -1 if album.newest_first else 1
    shown = stored_order(apply, command.album)[::step]
    if command.media not in shown:
        raise Refused("not_found", f"the album has no photo {command.media}")
    shown.remove(command.media)
    shown.insert(min(max(command.position - 1, 0), len(shown)), command.media)
    put_order(apply, command.album, album, shown[::step])


def album_photo_gone(apply: Apply, _: int, message: AlbumPhotoGone) -> None:
    key = AlbumPhotoKey(message.album, message.media)
    album, photo = stored_album(apply, key.album), ALBUM_PHOTOS.get(apply, key) or trashed_photo(apply, key)
    if album is not None and photo is not None and photo.post == message.post:
        forget_trashed_photo(apply, key)
        take_out(apply, key.album, album, {key: photo})
    waiting_key = WaitingPhotoKey(key.album, key.media)
    if (waiting := WAITING_PHOTOS.get(apply, waiting_key)) and waiting.post == message.post:
        end_waiting(apply, waiting_key, waiting)


def take_out(apply: Apply, album_id: int, album: Album, photos: dict[AlbumPhotoKey, AlbumPhoto]) -> None:
    """Remove photos from the album. Those that have a row in TRASHED_PHOTOS keep their consents."""
    remove_from_cards(apply, album_id, photos)
    for key, photo in photos.items():
        ALBUM_PHOTOS.delete(apply, key)
        leave_batch(apply, key, photo)
        if GIVEN.has(apply, GivenKey(album_id, key.media)) and not trashed_photo(apply, key):
            GIVEN.delete(apply, GivenKey(album_id, key.media))
    for author in sorted({photo.by for photo in photos.values()}):
        if is_elsewhere(apply, album.owner):
            retract(apply, album.owner, "album_photos", by=author, subject=album_id)
        else:
            retracted(apply, apply.partition, Retract(album.owner, "album_photos", author, album_id))
        for kind in (AgreedKey, FullSizeKey, ListingKey):
            agreement = kind(album_id, author).encode()
            if apply.get(agreement) is not None and not has_photos(apply, album_id, author):
                apply.delete(agreement)
    removed = {key.media for key in photos}
    order = [media for media in stored_order(apply, album_id) if media not in removed]
    put_order(apply, album_id, replace(album, cover=0) if album.cover in removed else album, order)


def put_order(apply: Apply, album_id: int, album: Album, order: list[int]) -> None:
    ALBUM_ORDERS.put(apply, AlbumOrderKey(album_id), pack_order(order))
    put_album(apply, album_id, replace(album, photos=len(order)))


# --- consent -------------------------------------------------------------------------------------------
def agree_to_reach(apply: Apply, command: AgreeToReach) -> None:
    album_id, user = command.album, command.user
    album = require_album(apply, album_id, user)
    if command.version not in ("", version_of(reach_of(apply, album_id, album))):
        raise Refused("conflict", "who sees the album has changed again; look at it before you agree")
    if is_bound(album_id, album, user) and has_photos(apply, album_id, user):
        reach = acknowledged_reach(apply, album_id, album, for_guests=command.FOR_GUESTS)
        AGREED.put(apply, AgreedKey(album_id, user), Consent(apply.mint(), reach))
        end_request(apply, album_id, user)


def agree_as_owner(apply: Apply, album_id: int, album: Album) -> None:
    """Let the photos of an owner who took the album over follow a choice of that owner."""
    if album.custody and has_photos(apply, album_id, album.owner):
        consent = Consent(apply.mint(), reach_of(apply, album_id, album))
        AGREED.put(apply, AgreedKey(album_id, album.owner), consent)


def keep_earlier_consent(apply: Apply, album_id: int, album: Album) -> None:
    """Call this before an album gets wider."""
    key = GivenKey(album_id, EARLIER)
    if apply.level >= Level.CONSENT and album.photos and not GIVEN.has(apply, key):
        consent = earlier_consent(apply, album_id, album)
        is_opened = consent.reach != reach_of(apply, album_id, album)
        GIVEN.put(apply, key, consent if is_opened else replace(consent, id=apply.mint()))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    CreateAlbum: create_album,
    ChangeAlbum: change_album,
    DeleteAlbum: delete_album,
    SetContributor: set_contributor,
    AddAlbumPhotos: add_album_photos,
    AddAlbumPhotosForGuests: add_album_photos,
    RemoveAlbumPhoto: remove_album_photo,
    MoveAlbumPhoto: move_album_photo,
    CreateAlbumPost: create_album_post,
    MakeAlbumLink: make_album_link,
    MakeFullAlbumLink: make_full_album_link,
    IncludeInAlbumLink: include_in_album_link,
    AgreeToReach: agree_to_reach,
    AgreeForGuests: agree_to_reach,
}
MESSAGES: Final[_Functions] = {AlbumPhotoGone: album_photo_gone, AlbumJoined: album_joined}
WORK: Final[_Functions] = {
    EmptyAlbum: empty_album,
    EmptySeenAlbum: empty_album,
    EndDescendants: end_descendants,
}
