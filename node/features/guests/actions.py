"""Makes and revokes guest links, and adds, accepts and removes the photos of guests.

Guests have no account. Their actions take a caller without a session, and the link that they have opened.
"""

import re
from collections.abc import Collection, Sequence
from typing import Final

import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.blobs.receiver import Received, UploadReceiver
from node.features.album_access.rows import AlbumPhotoMore, album_not_found
from node.features.album_access.tree_rows import child_albums, included_links
from node.features.albums.actions import before_widening, check_with_owner
from node.features.albums.commands import IncludeInAlbumLink, MakeAlbumLink, MakeFullAlbumLink
from node.features.albums.custody_commands import RenewAlbumLink, RevokeAlbumLink
from node.features.albums.upload_actions import GuestSender, Upload, UploadPost, store_upload
from node.features.albums.upload_commands import DECIDED_MAX, DecideGuestUploads, NameGuestUploads
from node.features.guests.commands import AddGuestPhoto
from node.features.guests.links import Guest
from node.features.media.actions import wait_for_variants
from node.features.media.job_runner import JobRunner
from node.features.sign_in.passwords import PASSWORD_MAX, Match, Passwords
from node.runtime.attempts import Attempts
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import refused
from node.runtime.text_input import cut
from node.social.api_keys import MakeGuestLinkWithKey
from node.social.feature_levels import Level
from node.social.guest_links import STOPPED, GuestLink, MakeGuestLink, RevokeGuestLink, find_own_link
from node.social.guest_photos import NAME_MAX, AcceptGuestPhoto, RemoveGuestPhoto
from node.social.newcomers import DAY_MS
from node.social.validation import has_control
from storage.ids import partition_of

PASSWORD_MIN: Final = 6  # characters; attempts are limited, and one needs the link to make any
DIRECTION_MARKS: Final = re.compile("[\u202a-\u202e\u2066-\u2069]")  # could reverse "(guest)" after a name


async def make_link(
    caller: Caller,
    post: int,
    *,
    days: float | None,
    password: str | None,
    may_add: bool,
    may_download: bool,
    review: bool,
) -> int:
    """Make a link to a post, or to the profile if `post` is 0, and return its id. Raises Problem, Refused."""
    caller.require_accepted_texts()
    database, signed = caller.node.database, caller.session
    password_hash = await caller.node.get(Passwords).hash(password) if password else ""
    expires_ms = now_ms() + int(days * DAY_MS) if days else 0
    command = MakeGuestLink(caller.user, post, expires_ms, password_hash, may_add, may_download, review)
    is_tracked = signed.key_scope and database.level >= Level.STRICT
    sent = MakeGuestLinkWithKey(signed.session, command) if is_tracked else command
    link = await caller.do(caller.home, sent, int)
    await database.require_visible(caller.home)
    return link


async def make_album_link(
    caller: Caller,
    album: int,
    *,
    days: float | None,
    password: str | None,
    may_add: bool,
    may_download: bool,
    with_albums_below: bool = False,
) -> int:
    """Make a link with which guests see an album, and return its id. Raises Problem, Refused."""
    if with_albums_below:
        caller.node.database.require_level(Level.VERSION_1_4)
    caller.require_session()  # links must end with the API key that made them
    caller.require_accepted_texts()
    password_hash = await caller.node.get(Passwords).hash(password) if password else ""
    expires_ms = now_ms() + int(days * DAY_MS) if days else 0
    await before_widening(caller, album, lambda _: True)
    command = MakeAlbumLink(caller.user, album, expires_ms, password_hash)
    if may_add or may_download or caller.node.database.level >= Level.VERSION_1_1:
        caller.node.database.require_level(Level.VERSION_1_1)
        command = MakeFullAlbumLink(caller.user, album, expires_ms, password_hash, may_add, may_download)
    await check_with_owner(caller, album)
    link = await caller.do(partition_of(album), command, int)
    await caller.node.database.require_visible(partition_of(album))
    if with_albums_below:
        await _include_children(caller, album, link)
        await caller.node.database.require_visible(partition_of(album))
    return link


async def _include_children(caller: Caller, album_id: int, link: int) -> None:
    """Give each album below a link of its own, so that the rules of links and consent apply to each. Albums
    that come later are not included."""
    with caller.node.database.read() as rows:
        child_ids = [child_id for child_id, _ in child_albums(rows, album_id, caller.user)]
    for child_id in child_ids:
        command = IncludeInAlbumLink(caller.user, child_id, link)
        try:
            await check_with_owner(caller, child_id)
            inner = await caller.do(partition_of(child_id), command, int, step=f"include {child_id}")
        except Refused as refusal:
            if refusal.code not in ("not_found", "forbidden", "conflict"):  # It could have no link by itself.
                raise
        else:
            await _include_children(caller, child_id, inner)


async def revoke_link(caller: Caller, link: int) -> bool:
    """Return whether the link existed. The links that it includes stop with it, and are deleted after it."""
    holder, row = await _own_link(caller, link) or (caller.user, None)
    command = (
        RevokeGuestLink(holder, link) if holder == caller.user else RevokeAlbumLink(caller.user, holder, link)
    )
    await caller.do(partition_of(holder), command, grows=False, step=f"revoke {link}")
    await caller.node.database.visible(partition_of(holder))
    with caller.node.database.read() as rows:
        included = list(included_links(rows, row.post, caller.user, link)) if row and row.post else []
    for _, _, inner in included:
        await revoke_link(caller, inner)
    return row is not None


async def renew_link(caller: Caller, link: int) -> None:
    """Let a link to an album work again that a hand-over has stopped, or its owner's leaving the group."""
    caller.require_session()
    caller.require_accepted_texts()
    if (own := await _own_link(caller, link)) is None:
        raise Problem("not_found", "this link was revoked")
    if own[1].made_ms == STOPPED:
        await caller.do(partition_of(link), RenewAlbumLink(caller.user, own[1].post, link))
        await caller.node.database.require_visible(partition_of(link))


async def _own_link(caller: Caller, link: int) -> tuple[int, GuestLink] | None:
    if partition_of(link) >= caller.node.partitions:
        return None
    await caller.node.database.require_current(partition_of(link))
    with caller.node.database.read() as rows:
        return find_own_link(rows, caller.user, link)


async def accept_photo(caller: Caller, post: int, photo: int) -> None:
    """Let others see a photo that a guest has added to the caller's post. Raises Problem, Refused."""
    caller.require_accepted_texts()
    await caller.do(partition_of(post), AcceptGuestPhoto(caller.user, post, photo), grows=False)


async def remove_photo(caller: Caller, post: int, photo: int) -> None:
    """Remove a photo that a guest has added to the caller's post. Raises Refused."""
    await caller.do(partition_of(post), RemoveGuestPhoto(caller.user, post, photo), grows=False)


async def remove_as_moderator(caller: Caller, post: int, photo: int) -> None:
    """Remove a guest's photo from anybody's post. Raises Refused not_found."""
    caller.require_admin(moderators=True)
    command = RemoveGuestPhoto(caller.user, post, photo, as_moderator=True)
    await caller.do(partition_of(post), command, grows=False)
    await caller.node.database.visible(partition_of(post))
    await caller.audit("remove_guest_photo", f"{post} {photo}")


async def try_password(caller: Caller, guest: Guest, password: str) -> bool:
    """Return whether the password opens the link. Attempts are counted for the link, on all nodes together.
    Raises Problem if there were too many."""
    verdict = await caller.node.get(Attempts).take("sign_in_wide", f"guest-link:{guest.id}")
    if not verdict.allowed:
        raise refused("sign_in_wide", verdict)
    encoded, passwords = guest.link.password_hash, caller.node.get(Passwords)
    return not encoded or await passwords.check(encoded, password[:PASSWORD_MAX]) is not Match.NONE


async def checked_name(caller: Caller, text: str) -> str:
    """Return a guest's name as it is stored. Raises Problem text_not_allowed, also for a text that a
    moderator would have to read first."""
    name = cut(" ".join(DIRECTION_MARKS.sub("", text).split()), NAME_MAX)
    if has_control(name):
        raise Problem("text_not_allowed", "name: choose another one")
    await caller.check(AlbumPhotoMore(guest=name))  # before a file is stored
    return name


async def add_photo(caller: Caller, guest: Guest, received: Received, name: str) -> int:
    """Add a photo to the post of the link, and return its medium. `name` is a result of `checked_name`.
    Raises Refused, and then deletes the file."""
    assert received.type is not None
    receiver, owner = caller.node.get(UploadReceiver), guest.user
    try:
        stored = await receiver.store(received, owner)
        command = AddGuestPhoto(
            owner, guest.id, name, stored.hash, received.type.mime, stored.size, stored.media, notifies=True
        )
        media_id = await caller.do(partition_of(owner), receiver.quota.limited(owner, command), int)
    except BaseException:
        received.staged.abandon()
        raise
    caller.node.get(JobRunner).wake(media_id)
    return media_id


async def wait_for_photos(node: Node, guest: Guest, media: Collection[int]) -> None:
    """Wait briefly for added photos, so that the next page shows them."""
    await node.database.visible(partition_of(guest.user))
    async with trio.open_nursery() as nursery:
        for media_id in media:
            nursery.start_soon(wait_for_variants, node, media_id)


async def upload_to_album(owner: Caller, sender: GuestSender, upload: Upload) -> UploadPost:
    """Let a guest's file wait for the album's owner, within `admitted`. Raises Problem, Refused."""
    named = upload._replace(guest_name=await checked_name(owner, upload.guest_name))
    try:
        return await store_upload(owner, named, sender)
    except Refused as refusal:
        if refusal.code in ("quota_reached", "conflict"):  # their details are for the owner alone
            raise Problem("conflict", "there is no room for more photos of guests") from None
        raise


async def name_uploads(owner: Caller, sender: GuestSender, guest_key: str, name: str) -> None:
    """Change the name on the files that a guest has sent with this key. Raises Problem, Refused."""
    command = NameGuestUploads(
        owner.user, sender.link, sender.hash_of(guest_key), await checked_name(owner, name)
    )
    while not await owner.do(owner.home, command, bool, checked=command, retry=None):
        pass
    await owner.node.database.visible(owner.home)


async def decide_uploads(caller: Caller, album: int, media: Sequence[int], *, accepts: bool) -> None:
    """Accept or delete those of the photos that wait for the caller's album. Raises Problem, Refused."""
    if accepts:
        caller.require_accepted_texts()
    caller.node.database.require_level(Level.VERSION_1_1)
    home, rest = partition_of(album), tuple(media)
    if home >= caller.node.partitions:
        raise album_not_found(album)
    await check_with_owner(caller, album)
    while rest:
        command = DecideGuestUploads(caller.user, album, rest[:DECIDED_MAX], accepts)
        rest = rest[await caller.do(home, command, int, grows=accepts, step=str(len(rest))) :]
    await caller.node.database.require_visible(home)
