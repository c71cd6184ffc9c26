"""Links for people without an account, to a post, an album or a whole profile.

Whoever has a link sees posts of private accounts, too: as GUESTS (`visibility.py`). A link works as long as
its row exists and the post is published, until it expires. Its address is a signature made with the cluster's
secret (`node/features/guests/links.py`), so to revoke a link, its row is deleted.

Guests can add photos to a post if its link allows it (`guest_photos.py`).
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.album_uses import is_album
from node.social.entry_photos import require_unlocked
from node.social.keys import USER_ROWS
from node.social.visibility import (
    GUESTS,
    account_access,
    find_post,
    is_addressed,
    require_active_user,
    require_own_post,
)
from storage.ids import partition_of
from storage.keys import Descending, Id, Key
from storage.records import GrownCodec
from storage.rows import Reader, Table

LINKS_MAX: Final = 100  # of an account: its deletion removes them at once


class GuestLinkKey(Key, kind=0x58, family=USER_ROWS):
    """The links that a user made, newest first."""

    user: Id
    link: Descending


class GuestLink(msgspec.Struct, array_like=True, frozen=True):
    post: int  # or an album; 0: the profile
    made_ms: int
    expires_ms: int  # 0: never
    password_hash: str  # Argon2id; "" without a password
    may_add: bool  # guests may add photos to the post or album
    may_download: bool
    reviews: bool  # others see added photos only after the author has accepted them
    api_key: int = 0  # that made the link, which ends with it


GUEST_LINKS: Final = Table(GuestLinkKey, GrownCodec(GuestLink))


class MakeGuestLink(msgspec.Struct, array_like=True, frozen=True, tag=420):
    """Sent to the user's partition. Returns the link's id. Refused `unauthenticated`, `not_found`,
    `forbidden`, `invalid_field`, `conflict`."""

    user: int
    post: int  # 0: the profile
    expires_ms: int  # 0: never
    password_hash: str
    may_add: bool
    may_download: bool
    reviews: bool


class RevokeGuestLink(msgspec.Struct, array_like=True, frozen=True, tag=421):
    """Returns None, also if there is no such link."""

    user: int
    link: int


def make_guest_link(apply: Apply, command: MakeGuestLink, api_key: int = 0) -> int:
    user = command.user
    require_active_user(apply, user)
    if command.post and partition_of(command.post) != apply.partition:
        raise Refused("not_found", f"there is no post {command.post} of yours")
    post = require_own_post(apply, command.post, user) if command.post else None
    if post is not None:
        require_unlocked(apply, command.post)
    if post is not None and not post.published:
        raise Refused("conflict", f"post {command.post} is not published")
    if post is not None and not is_addressed(apply, post, GUESTS):
        raise Refused("conflict", f"only you or your close friends may see post {command.post}")
    if command.may_add and not command.post:
        raise Refused("invalid_field", "may_add: photos can be added to a post only")
    row = GuestLink(
        command.post, apply.now, command.expires_ms, command.password_hash, command.may_add,
        command.may_download, command.reviews, api_key,
    )  # fmt: skip
    return add_link(apply, user, row)


def add_link(apply: Apply, user: int, new: GuestLink) -> int:
    """Write a link and return its id. Raises Refused `invalid_field`, `conflict`."""
    if new.expires_ms and new.expires_ms <= apply.now:
        raise Refused("invalid_field", "a link ends in the future")
    kept = 0
    for link, row in links_of(apply, user):
        if row.expires_ms and row.expires_ms <= apply.now:
            GUEST_LINKS.delete(apply, GuestLinkKey(user, link))
        else:
            kept += 1
    if kept >= LINKS_MAX:
        raise Refused("conflict", f"you have {LINKS_MAX} links: revoke some first")
    link = apply.mint()
    GUEST_LINKS.put(apply, GuestLinkKey(user, link), new)
    return link


def revoke_guest_link(apply: Apply, command: RevokeGuestLink) -> None:
    key = GuestLinkKey(command.user, command.link)
    if GUEST_LINKS.has(apply, key):
        GUEST_LINKS.delete(apply, key)


def forget_post(apply: Apply, user: int, post: int) -> None:
    """Delete the links to a deleted post or album."""
    for link, row in links_of(apply, user):
        if row.post == post:
            GUEST_LINKS.delete(apply, GuestLinkKey(user, link))


def end_with_keys(apply: Apply, user: int, api_keys: tuple[int, ...]) -> None:
    """Delete the links that deleted API keys made."""
    for link, row in links_of(apply, user):
        if row.api_key in api_keys:
            GUEST_LINKS.delete(apply, GuestLinkKey(user, link))


def clear(apply: Apply, user: int) -> None:
    """Delete the links of a deleted account."""
    for link, _ in links_of(apply, user):
        GUEST_LINKS.delete(apply, GuestLinkKey(user, link))


# --- reads -----------------------------------------------------------------------------------------------
def links_of(rows: Reader, user: int) -> list[tuple[int, GuestLink]]:
    """Pairs (id, link), newest first, also expired ones."""
    return [(key.link, row) for key, row in GUEST_LINKS.scan(rows, user)]


def find_link(rows: Reader, user: int, link: int, now: int) -> GuestLink | None:
    """Return the link, if guests can use it now."""
    row = GUEST_LINKS.get(rows, GuestLinkKey(user, link))
    if row is None or (row.expires_ms and row.expires_ms <= now):
        return None
    if row.post and not is_album(rows, row.post):
        return row if find_post(rows, row.post, GUESTS) is not None else None
    return row if account_access(rows, user, GUESTS).posts else None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {MakeGuestLink: make_guest_link, RevokeGuestLink: revoke_guest_link}
