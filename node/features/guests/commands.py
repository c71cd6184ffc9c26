"""Adds photos of guests to a post (`social/guest_photos.py` has their rows)."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.media import upload_commands
from node.features.posts.guest_consent_rows import FOR_EVERYONE, reach_of
from node.social import guest_links, media
from node.social.album_uses import is_album
from node.social.feature_levels import Level
from node.social.guest_photos import (
    GUEST_PHOTOS,
    NAME_MAX,
    PHOTOS_MAX,
    SHOWN,
    WAITING,
    GuestPhoto,
    GuestPhotoKey,
    photos_of,
)
from node.social.media import check_text
from node.social.published_texts import Published
from node.social.stored_notifications import notify
from node.social.visibility import require_own_post


class AddGuestPhoto(msgspec.Struct, array_like=True, frozen=True, tag=422):
    """Sent to the partition of the link's maker. The photo is stored, and `Reference`d under `provisional`.
    Returns its medium; if the post has the same photo already, that one. Refused `link_ended`, `conflict`."""

    user: int  # who made the link
    link: int
    name: Published  # of the guest
    hash: bytes
    mime: str  # type, detected from the content
    size: int
    provisional: int
    notifies: bool = False  # older logs have commands that notified nobody


def add_guest_photo(apply: Apply, command: AddGuestPhoto) -> int:
    user = command.user
    link = guest_links.find_link(apply, user, command.link, apply.now)
    if link is None or not link.may_add or is_album(apply, link.post):
        raise Refused("link_ended", "nobody can add photos with this link any more")
    check_text("name", command.name, NAME_MAX)
    known = photos_of(apply, link.post)
    reach = reach_of(apply, require_own_post(apply, link.post, user)) if apply.level >= Level.CONSENT else ""
    for media_id, photo in known:
        if photo.original == command.hash:
            if reach == FOR_EVERYONE:  # a guest has no other way to agree
                GUEST_PHOTOS.put(apply, GuestPhotoKey(link.post, media_id), media.replace(photo, reach=reach))
            return media_id
    if len(known) >= PHOTOS_MAX:
        raise Refused("conflict", f"guests have added {PHOTOS_MAX} photos, the most that a post can have")
    media_id, medium = upload_commands.store(apply, user, command.hash, command.mime, command.size, "")
    medium = media.with_more(medium, album=link.post)
    media.put(apply, user, media_id, None, medium, command.provisional)
    state = WAITING if link.reviews else SHOWN
    added = GuestPhoto(command.name, command.hash, apply.now, state, reach=reach)
    GUEST_PHOTOS.put(apply, GuestPhotoKey(link.post, media_id), added)
    if command.notifies:
        notify(apply, user, "guest_photos", by=0, post=link.post, subject=link.post, text=command.name)
    return media_id


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {AddGuestPhoto: add_guest_photo}
