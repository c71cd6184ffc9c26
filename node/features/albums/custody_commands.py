"""Gives an album another owner, and decides what becomes of the albums of a deleted account.

`hand_over/` decides who may do the first. `node/social/custody.py` explains custodians.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts.mention_rows import forget_mentions
from node.features.album_access.consent_rows import AGREED, AgreedKey, Consent, reach_of
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    ALBUMS,
    EVENT_ALBUMS,
    SITE_ALBUMS,
    TRASHED_PHOTOS,
    USER_ALBUMS,
    WAITING_PHOTOS,
    Album,
    AlbumPhoto,
    AlbumPhotoKey,
    EventAlbumKey,
    SiteAlbumKey,
    UserAlbumKey,
    WaitingPhotoKey,
    has_photos,
    link_holder,
    outlasts_owner,
    put_album,
    require_own_album,
    stored_album,
)
from node.features.album_access.tree_rows import has_children
from node.features.albums.commands import (
    CONTRIBUTORS_MAX,
    AlbumJoined,
    ContributorGone,
    EndDescendants,
    EventAlbumSet,
    end_album,
    keep_earlier_consent,
    without_declaration,
)
from node.features.albums.custody_places import pass_photos
from node.features.albums.custody_uploads import (
    find_held,
    give_photo,
    held_uploads,
    make_custodian,
    was_added_later,
)
from node.features.albums.shelf_commands import send_label
from node.features.albums.tree_commands import leave_to_work, release_children, relist
from node.features.member_groups.custody_reads import require_in_charge
from node.features.member_groups.rows import is_member
from node.features.member_groups.sharing_commands import LeftGroup
from node.features.posts.commands import begin_deletion
from node.social import absences, guest_links, trash_rows
from node.social.album_uses import AlbumKey
from node.social.audiences import EVERYONE, group_of
from node.social.custody import (
    OWN_EVENTS,
    HandOver,
    OwnEventKey,
    after_hand_over,
    end_offer,
    holder_of,
    without_owner,
)
from node.social.feature_levels import Level
from node.social.guest_links import GUEST_LINKS, GuestLinkKey
from node.social.keys import PostKey
from node.social.media import MEDIA_PER_PIECE, has_room
from node.social.records import POSTS
from node.social.state_machine import encode
from node.social.stored_notifications import notify, withdraw
from storage.ids import partition_of
from storage.rows import Reader

TOLD_AT_ONCE: Final = 400  # authors; two changes each
GIVEN_ROWS: Final = 500  # changes of `give_album`, with 100 guest links
READ_AT_ONCE: Final = 500  # albums of a partition


class RenewAlbumLink(msgspec.Struct, array_like=True, frozen=True, tag=3081):
    """Lets a stopped guest link work again. Refused `not_found`, `forbidden`."""

    owner: int
    album: int
    link: int


class RevokeAlbumLink(RenewAlbumLink, frozen=True, tag=3082):
    """Deletes a guest link to an album that was handed over. Refused `not_found`, `forbidden`."""


class PassGuestPhotos(msgspec.Struct, array_like=True, frozen=True, tag=3081):
    """Work: give the photos of guests that are stored as the first owner's to the album's custodian."""

    album: int
    first_owner: int


class EmptyHeldTrash(msgspec.Struct, array_like=True, frozen=True, tag=3094):
    """Work: delete the photos that a custodian's deleted holder has trashed; below level 14, those of any
    former holder."""

    custodian: int
    before: int  # a stamp


class KeepRemovedPhotos(msgspec.Struct, array_like=True, frozen=True, tag=3243):
    """Work: move the guests' photos that a former owner has removed from the album to that owner's `keeper`,
    a custodian without an album. If the owner is deleted, so are they."""

    custodian: int
    keeper: int
    posts: tuple[int, ...]


class TellAuthors(msgspec.Struct, array_like=True, frozen=True, tag=3082):
    """Work: notify the authors above `after` that the album goes, unless they are its contributors."""

    album: int
    row: Album
    after: int = 0


# --- another owner -------------------------------------------------------------------------------------
def give_album(
    apply: Apply, album_id: int, album: Album, change: HandOver, *, stays_invited: bool, parent: int = 0
) -> None:
    """`stays_invited`: the former owner goes on seeing the album, unless it is for a group. `parent` is one
    of the new owner. The caller decides about the children."""
    if parent != album.parent:
        relist(apply, album_id, album.parent, parent)
        album = replace(album, parent=parent)
    album = without_declaration(apply, album)
    former, contributors = album.owner, album.contributors
    keep_earlier_consent(apply, album_id, album)
    if not album.custody:
        apply.add_work(encode(PassGuestPhotos(album_id, former)))
        if OWN_EVENTS.has(apply, OwnEventKey(former, album.event)):
            move_event_album(apply, former, album.event)
        elif album.event:  # Any number is accepted as an event, so its partition may not exist.
            EVENT_ALBUMS.delete(apply, EventAlbumKey(former, album.event))
        if not change.is_deletion and has_photos(apply, album_id, former):
            consent = Consent(apply.mint(), reach_of(apply, album_id, album))
            AGREED.put(apply, AgreedKey(album_id, former), consent)
    if change.is_deletion:
        contributors = tuple(user for user in contributors if user != former)
    elif stays_invited and not group_of(album.audience) and len(contributors) < CONTRIBUTORS_MAX:
        contributors = tuple(dict.fromkeys((*contributors, former)))
    if former not in contributors:
        apply.send(partition_of(former), encode(AlbumJoined(former, album_id, False)))
    if not change.is_deletion:
        apply.send(partition_of(change.to), encode(AlbumJoined(change.to, album_id, True)))
    end_offer(apply, "album_offered", album_id, former)
    withdraw(apply, former, album_id)
    removed = _set_removed_apart(apply, album_id, album, change)
    if absences.clock_of(apply, album_id):
        absences.resume_clock(apply, album_id)
    make_custodian(apply, album_id, former, change.to)
    keeps_trash = apply.level >= Level.VERSION_1_4 and not change.is_deletion
    if not keeps_trash and trash_rows.total_of(apply, album_id).posts:
        apply.add_work(encode(EmptyHeldTrash(album_id, apply.mint())))
    guest_links.stop_links(apply, link_holder(album_id, album), album_id, album_id)
    custody, audience = after_hand_over(apply, album_id, album.custody, former, album.audience, change)
    album = replace(album, owner=change.to, audience=audience, contributors=contributors, custody=custody)
    ALBUMS.put(apply, AlbumKey(album_id), album)
    send_label(apply, album_id)
    if removed and not change.is_deletion:  # A deletion may be a message, which has less room.
        removed = keep_removed_photos(apply, removed)
    leave_to_work(apply, removed)


def _set_removed_apart(
    apply: Apply, album_id: int, album: Album, change: HandOver
) -> KeepRemovedPhotos | None:
    """Return the work for the custodian's photos that are not in the album, and so do not pass with it."""
    if apply.level < Level.VERSION_1_4 or not album.custody or album.owner == album_id:
        return None
    passing = {photo.post for _, photo in _all_photos(apply, album_id)}
    passing |= {trashed.photo.post for _, trashed in TRASHED_PHOTOS.scan(apply, album_id)}
    posts = tuple(id for ids in held_uploads(apply, album_id) if passing.isdisjoint(ids) for id in ids)
    if not posts:
        return None
    keeper = apply.mint()
    if not change.is_deletion:
        make_custodian(apply, keeper, album_id, album.owner)
        if (clock := absences.clock_of(apply, album_id)) and not clock.resumed_ms:
            absences.TRASH_CLOCKS.put(apply, absences.TrashClockKey(keeper), clock)
    return KeepRemovedPhotos(album_id, keeper, posts)


def keep_removed_photos(apply: Apply, work: KeepRemovedPhotos) -> KeepRemovedPhotos | None:
    for number, post_id in enumerate(work.posts):
        held = find_held(apply, post_id, work.custodian)
        if not apply.has_room(GIVEN_ROWS):
            return replace(work, posts=work.posts[number:])
        if held and holder_of(apply, work.keeper):
            give_photo(apply, *held, work.keeper)
        elif held:
            begin_deletion(apply, post_id, held[0])
    return None


def move_event_album(apply: Apply, user: int, event: int) -> None:
    """Let the event's partition name the album that its organiser, who gives one of the two away, made."""
    if of := EVENT_ALBUMS.get(apply, EventAlbumKey(user, event)):
        EVENT_ALBUMS.delete(apply, EventAlbumKey(user, event))
        apply.send(partition_of(event), encode(EventAlbumSet(event, of.album, 0)))


def _all_photos(rows: Reader, album_id: int) -> Iterator[tuple[AlbumPhotoKey | WaitingPhotoKey, AlbumPhoto]]:
    yield from ALBUM_PHOTOS.scan(rows, album_id)
    yield from WAITING_PHOTOS.scan(rows, album_id)


def pass_guest_photos(apply: Apply, work: PassGuestPhotos) -> PassGuestPhotos | None:
    if not holder_of(apply, work.album):  # The custodian was deleted meanwhile.
        return None
    photos = _all_photos(apply, work.album)
    own = {key: photo for key, photo in photos if photo.by == work.first_owner and photo.guest is not None}
    if apply.level >= Level.VERSION_1_4:
        own = {key: photo for key, photo in own.items() if not was_added_later(apply, key)}
    return None if pass_photos(apply, work.album, own) else work


def empty_held_trash(apply: Apply, work: EmptyHeldTrash) -> EmptyHeldTrash | None:
    scan = trash_rows.TRASH.scan(
        apply, work.custodian, beyond=trash_rows.TrashKey(work.custodian, work.before)
    )
    post_ids = (entry.id for _, entry in scan if not (entry.is_album or entry.is_withheld))
    piece = list(islice(post_ids, MEDIA_PER_PIECE))
    for post_id in piece:
        if has_room(apply) and (post := POSTS.get(apply, PostKey(post_id))):
            trash_rows.follow_moderation(apply, post_id, post)
            if not trash_rows.is_withheld(apply, post_id, post):
                begin_deletion(apply, post_id, post)
    return work if piece else None


# --- guest links ---------------------------------------------------------------------------------------
def renew_album_link(apply: Apply, command: RenewAlbumLink) -> None:
    album = require_own_album(apply, command.album, command.owner)
    require_in_charge(apply, album.audience, album.owner)
    key = GuestLinkKey(link_holder(command.album, album), command.link)
    row = GUEST_LINKS.get(apply, key)
    if row is None or row.post != command.album:
        raise Refused("not_found", "this link was revoked")
    if row.made_ms == guest_links.STOPPED:
        GUEST_LINKS.put(apply, key, replace(row, made_ms=apply.now))


def revoke_album_link(apply: Apply, command: RevokeAlbumLink) -> None:
    require_own_album(apply, command.album, command.owner)
    guest_links.revoke_guest_link(apply, guest_links.RevokeGuestLink(command.album, command.link))


def left_group(apply: Apply, work: LeftGroup) -> LeftGroup | None:
    """Stop the links to the group's albums that these users own, also for the case that they return."""
    beyond = SiteAlbumKey(apply.partition, work.after) if work.after else None
    keys = [key for key, _ in islice(SITE_ALBUMS.scan(apply, apply.partition, beyond=beyond), READ_AT_ONCE)]
    for key in keys:
        album = stored_album(apply, key.album)
        if album and album.owner in work.users and group_of(album.audience) == work.group:
            holder = link_holder(key.album, album)
            guest_links.stop_links(apply, holder, key.album, holder)
            if not has_room(apply):
                return replace(work, after=key.album)
    return replace(work, after=keys[-1].album) if len(keys) == READ_AT_ONCE else None


# --- deleted accounts ----------------------------------------------------------------------------------
def leave_albums_piece(apply: Apply, user: int) -> bool:
    """Delete or leave one album of a deleted account. Returns whether there was none, so that this apply has
    room for something else. The user's photos leave other albums with their posts."""
    first = next(USER_ALBUMS.scan(apply, user), None)
    if first is None:
        return _end_trashed_album(apply, user)
    key = first[0]
    album = ALBUMS.get(apply, AlbumKey(key.album)) if partition_of(key.album) == apply.partition else None
    if album is None or album.owner != user:
        USER_ALBUMS.delete(apply, key)
        apply.send(partition_of(key.album), encode(ContributorGone(key.album, user)))
    else:
        lose_owner(apply, key.album, album)
    return False


def _end_trashed_album(apply: Apply, user: int) -> bool:
    """Return whether the user had none. One that the user took over ends with its custodian."""
    album_id = next((entry.id for _, entry in trash_rows.TRASH.scan(apply, user) if entry.is_album), 0)
    if album := album_id and stored_album(apply, album_id):
        lose_owner(apply, album_id, album)
    return not album


def lose_owner(apply: Apply, album_id: int, album: Album) -> None:
    """Delete the album of a deleted account, or leave it to its custodian. For a first owner, call this
    until it has done so: the photos of guests must pass on before the account's posts are deleted.

    Each album of a tree stays or goes by itself. One that stays has its custodian as its owner, so it leaves
    the tree."""
    owner, is_known = album.owner, apply.level >= Level.VERSION_1_3 or album.custody is not None
    if not is_known or album.trashed or album.hidden or not outlasts_owner(apply, album_id, album):
        if is_known and album.photos and not album.trashed:
            apply.add_work(encode(TellAuthors(album_id, replace(album, text=""))))
        end_album(apply, album_id, album)
    else:
        if not album.custody:
            make_custodian(apply, album_id, owner, album_id)
            if pass_guest_photos(apply, PassGuestPhotos(album_id, owner)) or not apply.has_room(GIVEN_ROWS):
                return
            album = stored_album(apply, album_id) or album  # A copy may be its cover now.
        forget_mentions(apply, album_id)
        give_album(apply, album_id, replace(album, text=""), without_owner(album_id), stays_invited=False)
    if not album.trashed:
        release_children(apply, album_id, album)
    elif has_children(apply, album_id):  # as work, because a message has less room than a command
        apply.add_work(encode(EndDescendants(((album_id, 0),), owner)))
    key = UserAlbumKey(owner, album_id)
    if partition_of(owner) == apply.partition and USER_ALBUMS.has(apply, key):
        USER_ALBUMS.delete(apply, key)


def contributor_gone(apply: Apply, _: int, message: ContributorGone) -> None:
    album = stored_album(apply, message.album)
    if album is not None and album.custody and album.owner == message.user:
        lose_owner(apply, message.album, album)
    elif album is not None:
        rest = tuple(user for user in album.contributors if user != message.user)
        put_album(apply, message.album, replace(album, contributors=rest))
        send_label(apply, message.album)


def tell_authors(apply: Apply, work: TellAuthors) -> TellAuthors | None:
    album, group_id = work.row, group_of(work.row.audience)
    others = {photo.by for _, photo in ALBUM_PHOTOS.scan(apply, work.album) if photo.by > work.after}
    authors = sorted(others - {work.album, album.owner, *album.contributors})
    for author in authors[:TOLD_AT_ONCE]:
        knows_title = is_member(apply, group_id, author) if group_id else album.audience == EVERYONE
        notify(apply, author, "album_deleted", by=0, text=album.title if knows_title else "")
    return replace(work, after=authors[TOLD_AT_ONCE - 1]) if authors[TOLD_AT_ONCE:] else None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {RenewAlbumLink: renew_album_link, RevokeAlbumLink: revoke_album_link}
MESSAGES: Final[_Functions] = {ContributorGone: contributor_gone}
WORK: Final[_Functions] = {
    PassGuestPhotos: pass_guest_photos,
    EmptyHeldTrash: empty_held_trash,
    KeepRemovedPhotos: keep_removed_photos,
    TellAuthors: tell_authors,
    LeftGroup: left_group,
}
