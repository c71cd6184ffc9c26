"""What people do with albums. Each action returns when its result can be read, and raises Problem or
Refused."""

from collections.abc import Callable, Sequence
from typing import Any

import msgspec

from cluster.partition.commands import Refused
from node.features.album_access.consent_rows import is_public, reach_of
from node.features.album_access.rows import (
    ALBUMS,
    Album,
    AlbumPhotoMore,
    album_not_found,
    has_photos,
    may_see,
    require_open_album,
    require_own_album,
)
from node.features.albums.commands import (
    ADDED_MAX,
    LIMITED,
    OWN_ALBUMS_MAX,
    PHOTOS_MAX,
    AddAlbumPhotos,
    AddAlbumPhotosForGuests,
    AgreeToReach,
    AlbumChoices,
    ChangeAlbum,
    CreateAlbum,
    DeleteAlbum,
    MoveAlbumPhoto,
    RemoveAlbumPhoto,
    SetContributor,
)
from node.features.albums.consent_request_commands import NoteOwnerPrivacy
from node.features.albums.reads import own_albums, require_room_in_albums, uploads_of_others
from node.features.albums.upload_commands import AddAlbumUpload, AddAlbumUploadForGuests
from node.features.checks.publishing import allowed_text, use_allowance
from node.features.member_groups.actions import before_sharing, chosen_audience
from node.images.probe import VIDEO
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import newcomers
from node.social.album_uses import AlbumKey
from node.social.audiences import (
    AUDIENCES,
    EVERYONE,
    FOLLOWERS,
    ME,
    group_of,
)
from node.social.custody import CUSTODIANS
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION, UserKey
from node.social.records import USERS
from node.social.visibility import account_access, is_limited, require_local, user_not_found
from storage.ids import partition_of


async def create_album(
    caller: Caller,
    choices: AlbumChoices,
    group_id: int | None = None,
    command: Callable[[int, AlbumChoices], CreateAlbum] = CreateAlbum,
) -> int:
    """Without an audience and a group, an album in another one gets those of its parent."""
    choices = msgspec.structs.replace(choices, parent=choices.parent or None)
    choices = _known_choices(caller, choices)
    home = partition_of(choices.parent or caller.user)
    if choices.parent:
        parent = await _require_parent(caller, choices.parent)
        if choices.audience is None and not group_id and (parents_group := group_of(parent.audience)):
            if group_id is None:
                await before_sharing(caller, parents_group, home)
            else:
                choices = msgspec.structs.replace(choices, audience=ME)
    audience = await chosen_audience(caller, choices.audience, group_id, home=home)
    choices = msgspec.structs.replace(choices, audience=audience)
    album_id = await caller.do(home, command(caller.user, choices), int, delivered_to=ALL_DESTINATIONS)
    await caller.node.database.require_visible(home)
    return album_id


async def _require_parent(caller: Caller, parent_id: int) -> Album:
    """Check the parent of a new album, and the limit that only the owner's partition knows."""
    parent = await current_own_album(caller, parent_id)
    if partition_of(parent_id) != caller.home:
        with caller.node.database.read() as rows:
            if sum(1 for _ in CUSTODIANS.scan(rows, caller.user)) >= OWN_ALBUMS_MAX:
                raise Refused("conflict", f"you have {OWN_ALBUMS_MAX} albums; delete some first")
    if parent.custody:
        await check_with_owner(caller, parent_id)
    return parent


async def current_own_album(caller: Caller, album_id: int) -> Album:
    if partition_of(album_id) >= caller.node.partitions:
        raise album_not_found(album_id)
    await caller.node.database.require_current(partition_of(album_id))
    with caller.node.database.read() as rows:
        return require_own_album(rows, album_id, caller.user)


async def change_album(
    caller: Caller, album_id: int, choices: AlbumChoices, group_id: int | None = None
) -> None:
    """`group_id` is 0 for no group. With None, a group's album stays with its group."""
    caller.require_accepted_texts()
    choices = _known_choices(caller, choices)
    if choices.event and partition_of(choices.event) >= caller.node.partitions:
        raise Problem("invalid_field", f"event_id: there is no event {choices.event}")
    if choices.parent:  # The album's partition cannot tell a missing parent from one that is elsewhere.
        await current_own_album(caller, choices.parent)
    if choices.audience is not None or group_id is not None:
        await caller.node.database.require_current(home := partition_of(album_id))
        with caller.node.database.read() as rows:
            present = require_own_album(rows, album_id, caller.user).audience
        audience = await chosen_audience(caller, choices.audience, group_id, present, home=home)
        choices = msgspec.structs.replace(choices, audience=audience)
    narrower = AUDIENCES[AUDIENCES.index(choices.audience) + 1 :] if choices.audience in AUDIENCES else ()
    await before_widening(caller, album_id, lambda album: album.audience in narrower)
    await send_to_album(
        caller, album_id, ChangeAlbum(caller.user, album_id, choices), delivered_to=SITE_PARTITION
    )


def _known_choices(caller: Caller, choices: AlbumChoices) -> AlbumChoices:
    """Return the choices with only the fields that all nodes know. Raises Refused `conflict`."""
    if choices.date is not None or choices.parent is not None or choices.is_for_guests:
        caller.node.database.require_level(Level.VERSION_1_3)
    return choices if has_declarations(caller.node) else msgspec.structs.replace(choices, is_for_guests=None)


def has_declarations(node: Node) -> bool:
    """Return whether albums can be shared with guests. Until then, acknowledgements count for nothing."""
    return node.database.level >= Level.VERSION_1_3


async def delete_album(caller: Caller, album_id: int) -> None:
    await send_to_album(
        caller, album_id, DeleteAlbum(caller.user, album_id), grows=False, delivered_to=SITE_PARTITION
    )


async def take_down_album(caller: Caller, album_id: int) -> None:
    """Delete anybody's album. The posts stay."""
    caller.require_admin(moderators=True)
    await caller.do(
        partition_of(album_id), DeleteAlbum(caller.user, album_id, as_moderator=True), grows=False
    )
    await caller.node.database.require_visible(partition_of(album_id))
    await caller.audit("take_down_album", str(album_id))


async def invite(caller: Caller, album_id: int, user: int) -> None:
    """Make somebody a contributor. For a new account, that counts like a follow."""
    caller.require_accepted_texts()
    database = caller.node.database
    if partition_of(user) < caller.node.partitions:
        await database.require_current(partition_of(user))
    with database.read() as rows:
        if not account_access(rows, user, caller.user).account:
            raise user_not_found(user)
        require_local(rows, [user], "invited to an album")
        account = USERS.get(rows, UserKey(caller.user))
        # The album's partition may be unable to check this.
        if account and is_limited(account) and partition_of(album_id) != caller.home:
            require_own_album(rows, album_id, caller.user)
            raise Refused("forbidden", LIMITED)
    await before_widening(caller, album_id, lambda album: user not in (album.owner, *album.contributors))
    await use_allowance(caller, newcomers.FOLLOWS)
    command = SetContributor(caller.user, album_id, user, True)
    await send_to_album(caller, album_id, command, delivered_to=ALL_DESTINATIONS)


async def remove_contributor(caller: Caller, album_id: int, user: int) -> None:
    await send_to_album(caller, album_id, SetContributor(caller.user, album_id, user, False), grows=False)


def takes_type(node: Node, mime: str) -> bool:
    """Return whether albums can show a medium of this type. Nodes below level 12 expect only photos."""
    return not mime.startswith(VIDEO) or node.database.level >= Level.VERSION_1_2


async def add_photos(
    caller: Caller,
    album_id: int,
    photos: Sequence[tuple[int, int, AlbumPhotoMore | None]],
    *,
    for_guests: bool = False,
) -> None:
    """Append photos of the caller, each with the post that `library/album_actions.py` has chosen. Below level
    11, details are dropped. `for_guests`: the caller acknowledges that the album is shared with guests."""
    with caller.node.database.read() as rows:
        for post_id in {post for post, _, _ in photos}:
            require_room_in_albums(rows, post_id, album_id)
    keeps_details = caller.node.database.level >= Level.VERSION_1_1
    for_guests = for_guests and has_declarations(caller.node)
    add_upload = AddAlbumUploadForGuests if for_guests else AddAlbumUpload
    add_plain = AddAlbumPhotosForGuests if for_guests else AddAlbumPhotos
    commands: list[AddAlbumPhotos | AddAlbumUpload] = []
    for post, media, more in photos:
        last = commands[-1] if commands else None
        if more is not None and keeps_details:
            commands.append(add_upload(caller.user, album_id, post, media, allowed_details(caller, more)))
        elif isinstance(last, AddAlbumPhotos) and len(last.photos) < ADDED_MAX:
            commands[-1] = add_plain(caller.user, album_id, (*last.photos, (post, media)))
        else:
            commands.append(add_plain(caller.user, album_id, ((post, media),)))
    # Others get access to a photo once its post names the album.
    for number, command in enumerate(commands):
        await send_to_album(caller, album_id, command, step=f"photos {number}", delivered_to=caller.home)
    await caller.node.database.require_visible(caller.home)


async def require_room(caller: Caller, album_id: int, count: int = 1) -> None:
    """Refuse an upload before its file is read, if it could not be added."""
    database = caller.node.database
    if partition_of(album_id) < caller.node.partitions:
        await database.require_current(partition_of(album_id))
    with database.read() as rows:
        if require_open_album(rows, album_id, caller.user).photos + count > PHOTOS_MAX:
            raise Problem("conflict", f"an album has at most {PHOTOS_MAX} photos")


async def before_widening(caller: Caller, album_id: int, widens: Callable[[Album], bool]) -> None:
    """Refuse to show the uploads of others to more people while the cluster cannot record their consent."""
    database = caller.node.database
    if database.level >= Level.CONSENT or partition_of(album_id) != caller.home:
        return
    await database.require_current(caller.home)
    with database.read() as rows:
        album = require_own_album(rows, album_id, caller.user)
        is_wider = widens(album) and not is_public(reach_of(rows, album_id, album))
        if is_wider and any(uploads_of_others(rows, (album_id, album))):
            raise Problem(
                "conflict",
                f"album {album_id} has photos of others; to show it to more people, upgrade all nodes first",
            )


async def before_opening(caller: Caller) -> None:
    """Call `before_widening` for the albums that get wider if the caller's account becomes public."""
    database = caller.node.database
    if database.level >= Level.CONSENT:
        return
    await database.require_current(caller.home)
    with database.read() as rows:
        account = USERS.get(rows, UserKey(caller.user))
        albums = own_albums(rows, caller.user) if account and account.private else []
    for album_id, _ in albums:
        await before_widening(caller, album_id, lambda album: album.audience in (EVERYONE, FOLLOWERS))


async def remove_photo(caller: Caller, album_id: int, media: int) -> None:
    await send_to_album(caller, album_id, RemoveAlbumPhoto(caller.user, album_id, media), grows=False)


async def move_photo(caller: Caller, album_id: int, media: int, position: int) -> None:
    await send_to_album(caller, album_id, MoveAlbumPhoto(caller.user, album_id, media, position))


def allowed_details(caller: Caller, more: AlbumPhotoMore) -> AlbumPhotoMore:
    """Drop the name of the file or the guest if it has forbidden words, so that the photo is not lost."""
    name, guest = allowed_text(caller.node, more.name), more.guest and allowed_text(caller.node, more.guest)
    return msgspec.structs.replace(more, name=name, guest=guest)


async def send_to_album(caller: Caller, album_id: int, command: msgspec.Struct, **options: Any) -> None:
    home = partition_of(album_id)
    if home >= caller.node.partitions:
        raise album_not_found(album_id)
    await check_with_owner(
        caller, album_id, must_see=isinstance(command, AddAlbumPhotos | AddAlbumUpload | AgreeToReach)
    )
    await caller.do(home, command, **options)
    await caller.node.database.require_visible(home)


async def check_with_owner(caller: Caller, album_id: int, *, must_see: bool = False) -> None:
    """Before a command for an album that was handed over, check what its partition may lack: the owner's
    followers, blocks and privacy. Former contributors can still decide about their photos."""
    database, home = caller.node.database, partition_of(album_id)
    if database.level < Level.VERSION_1_3 or home >= caller.node.partitions:
        return
    await database.require_current(home)
    with database.read() as rows:
        album = ALBUMS.get(rows, AlbumKey(album_id))
    if album is None or album.custody is None:
        return
    await database.require_current(partition_of(album.owner))
    with database.read() as rows:
        if not may_see(rows, album, caller.user) and (
            must_see or not has_photos(rows, album_id, caller.user)
        ):
            raise album_not_found(album_id)
        is_private = reach_of(rows, album_id, album).is_private
    if is_private != album.custody.is_private:
        await caller.do(home, NoteOwnerPrivacy(album_id, album.owner, is_private), retry=None, grows=False)
