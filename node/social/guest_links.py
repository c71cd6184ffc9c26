"""Links for people without an account, to a post, an album or a whole profile.

Whoever has a link sees posts of private accounts, too: as GUESTS (`visibility.py`). A link works as long as
its row exists and the post is published, until it expires. Its address is a signature made with the cluster's
secret (`node/features/guests/links.py`), so to revoke a link, its row is deleted.

Guests can add photos to a post if its link allows it (`guest_photos.py`).
"""

from collections.abc import Callable, Iterator
from heapq import merge
from itertools import islice
from operator import itemgetter
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.album_uses import is_album
from node.social.custody import MOVED, MovedKey, holder_of, with_held
from node.social.entry_photos import require_unlocked
from node.social.feature_levels import Level
from node.social.keys import USER_ROWS, ApiKeyKey, UserKey
from node.social.records import USERS
from node.social.state_machine import encode
from node.social.visibility import (
    GUESTS,
    account_access,
    find_post,
    is_addressed,
    is_custodian,
    is_retired,
    require_active_user,
    require_own_post,
)
from storage.ids import partition_of
from storage.keys import U64, Descending, Id, Key
from storage.records import Codec, GrownCodec
from storage.rows import Reader, Table

LINKS_MAX: Final = 100  # to one post, album or profile, whose deletion removes them at once
ACCOUNT_LINKS_MAX: Final = 20_000  # two for each album; below level 13, an account has LINKS_MAX
ENDED_AT_ONCE: Final = 50  # links of deleted keys or accounts; two changes each
STOPPED: Final = 0  # only links to albums, from level 13 on


class GuestLinkKey(Key, kind=0x58, family=USER_ROWS):
    """The links that a user made, newest first."""

    user: Id
    link: Descending


class LinksToKey(Key, kind=0x3A, family=USER_ROWS):
    user: Id
    shared: U64  # as `GuestLink.post`


class LinkCountKey(Key, kind=0x3B, family=USER_ROWS):
    """Exists, with the rows of `LinksToKey`, once the user has made a link at level 13."""

    user: Id


class GuestLink(msgspec.Struct, array_like=True, frozen=True):
    post: int  # or an album; 0: the profile
    made_ms: int  # STOPPED while it waits to be renewed
    expires_ms: int  # 0: never
    password_hash: str  # Argon2id; "" without a password
    may_add: bool  # guests may add photos to the post or album
    may_download: bool
    reviews: bool  # others see added photos only after the author has accepted them
    api_key: int = 0  # that made the link, which ends with it
    above: int = 0  # the link to the parent album that includes this one. Only from level 14 on


GUEST_LINKS: Final = Table(GuestLinkKey, GrownCodec(GuestLink, times=2))
LINKS_TO: Final = Table(LinksToKey, Codec(tuple[int, ...]))  # newest first
LINK_COUNTS: Final = Table(LinkCountKey, Codec(int))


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


class EndGuestLinks(msgspec.Struct, array_like=True, frozen=True, tag=3007):
    """Work: delete the user's links that are older than `after`."""

    user: int
    api_keys: tuple[int, ...] | None  # that made them; None: all links
    after: int | None = None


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
    _delete_expired(apply, user, new.post)
    count = LINK_COUNTS.get(apply, LinkCountKey(user))
    if count is None and apply.level < Level.VERSION_1_3:
        if len(list(links_of(apply, user))) >= LINKS_MAX:
            raise Refused("conflict", f"you have {LINKS_MAX} links: revoke some first")
    elif len(links_to(apply, user, new.post)) >= LINKS_MAX:
        raise Refused("conflict", f"you have {LINKS_MAX} links to this: revoke some first")
    elif count is not None and count >= ACCOUNT_LINKS_MAX:
        raise Refused("conflict", f"you have {ACCOUNT_LINKS_MAX} links: revoke some first")
    link = apply.mint()
    GUEST_LINKS.put(apply, GuestLinkKey(user, link), new)
    if count is not None or apply.level >= Level.VERSION_1_3:
        unlisted = list(links_of(apply, user)) if count is None else [(link, new)]
        for unlisted_id, row in reversed(unlisted):
            key = LinksToKey(user, row.post)
            LINKS_TO.put(apply, key, (unlisted_id, *(LINKS_TO.get(apply, key) or ())))
        LINK_COUNTS.put(apply, LinkCountKey(user), (count or 0) + len(unlisted))
    return link


def _delete_expired(apply: Apply, user: int, shared_id: int) -> None:
    """Look among the newest links, and among those that count against a limit."""
    is_full = (LINK_COUNTS.get(apply, LinkCountKey(user)) or 0) >= ACCOUNT_LINKS_MAX
    links = dict(links_to(apply, user, shared_id))
    links.update(islice(links_of(apply, user), None if is_full else LINKS_MAX))
    expired = [(link, row) for link, row in links.items() if 0 < row.expires_ms <= apply.now]
    _delete(apply, user, expired[:LINKS_MAX])


def _delete(apply: Apply, user: int, links: list[tuple[int, GuestLink]]) -> None:
    for link, _ in links:
        GUEST_LINKS.delete(apply, GuestLinkKey(user, link))
        if MOVED.get(apply, MovedKey(link)) == user:
            MOVED.delete(apply, MovedKey(link))
    if not links or (count := LINK_COUNTS.get(apply, LinkCountKey(user))) is None:
        return
    deleted = dict(links)
    for key in sorted({LinksToKey(user, row.post) for row in deleted.values()}):
        if rest := tuple(link for link in LINKS_TO.get(apply, key) or () if link not in deleted):
            LINKS_TO.put(apply, key, rest)
        else:
            LINKS_TO.delete(apply, key)
    if count > len(links):
        LINK_COUNTS.put(apply, LinkCountKey(user), count - len(links))
    else:
        LINK_COUNTS.delete(apply, LinkCountKey(user))


def revoke_guest_link(apply: Apply, command: RevokeGuestLink) -> None:
    if row := GUEST_LINKS.get(apply, GuestLinkKey(command.user, command.link)):
        _delete(apply, command.user, [(command.link, row)])


def forget_post(apply: Apply, user: int, post: int) -> None:
    """Delete the links to a deleted post or album."""
    _delete(apply, user, links_to(apply, user, post))


def stop_links(apply: Apply, user: int, album_id: int, custodian: int) -> None:
    """Stop the user's links to an album. They move to `custodian`, unless that is the user."""
    links = dict(links_to(apply, user, album_id))
    if links and custodian != user:
        _delete(apply, user, list(links.items()))
        LINKS_TO.put(apply, LinksToKey(custodian, album_id), tuple(links))
        LINK_COUNTS.put(apply, LinkCountKey(custodian), len(links))
        for link in links:
            MOVED.put(apply, MovedKey(link), custodian)
    for link, row in links.items():
        GUEST_LINKS.put(apply, GuestLinkKey(custodian, link), msgspec.structs.replace(row, made_ms=STOPPED))


def end_with_keys(apply: Apply, user: int, api_keys: tuple[int, ...] | None) -> None:
    """Delete the links that deleted API keys made."""
    if api_keys != () and (rest := end_links(apply, EndGuestLinks(user, api_keys))):
        apply.add_work(encode(rest))


def clear(apply: Apply, user: int) -> None:
    """Delete the links of a deleted account."""
    end_with_keys(apply, user, None)


def end_links(apply: Apply, work: EndGuestLinks) -> EndGuestLinks | None:
    limit = ENDED_AT_ONCE if LINK_COUNTS.has(apply, LinkCountKey(work.user)) else None
    links = links_of(apply, work.user, work.after)
    meant = ((link, row) for link, row in links if work.api_keys is None or row.api_key in work.api_keys)
    ended = list(islice(meant, limit))
    _delete(apply, work.user, ended)
    return EndGuestLinks(work.user, work.api_keys, ended[-1][0]) if len(ended) == limit else None


# --- reads -----------------------------------------------------------------------------------------------
def links_of(rows: Reader, user: int, after: int | None = None) -> Iterator[tuple[int, GuestLink]]:
    """Pairs (id, link), newest first, also expired ones."""
    scan = GUEST_LINKS.scan(rows, user, beyond=GuestLinkKey(user, after) if after else None)
    return ((key.link, row) for key, row in scan)


def links_to(rows: Reader, user: int, shared_id: int) -> list[tuple[int, GuestLink]]:
    """Return those of `links_of` that lead to one post or album, or with 0 to the profile."""
    link_ids = LINKS_TO.get(rows, LinksToKey(user, shared_id))
    if not LINK_COUNTS.has(rows, LinkCountKey(user)):
        return [(link, row) for link, row in links_of(rows, user) if row.post == shared_id]
    return [
        (link, row) for link in link_ids or () if (row := GUEST_LINKS.get(rows, GuestLinkKey(user, link)))
    ]


def find_own_link(rows: Reader, user: int, link: int) -> tuple[int, GuestLink] | None:
    """Return the link after the account that holds it."""
    if row := GUEST_LINKS.get(rows, GuestLinkKey(user, link)):
        return user, row
    custodian = MOVED.get(rows, MovedKey(link))
    row = GUEST_LINKS.get(rows, GuestLinkKey(custodian, link)) if custodian else None
    return (custodian, row) if custodian and row and holder_of(rows, custodian) == user else None


def all_own_links(rows: Reader, user: int, after: int | None = None) -> Iterator[tuple[int, GuestLink]]:
    """Yield the links of the user and of their custodians, newest first."""
    lists = [links_of(rows, holder, after) for holder in with_held(rows, user)]
    return merge(*lists, key=itemgetter(0), reverse=True)


def own_links_to(rows: Reader, user: int, shared_id: int) -> list[tuple[int, GuestLink]]:
    return links_to(rows, shared_id if holder_of(rows, shared_id) == user else user, shared_id)


def find_link(rows: Reader, user: int, link: int, now: int) -> GuestLink | None:
    """Return the link, if guests can use it now. For an album, call `find_album_link`."""
    row = GUEST_LINKS.get(rows, GuestLinkKey(user, link))
    if row is None or row.made_ms == STOPPED or (row.expires_ms and row.expires_ms <= now):
        return None
    account = USERS.get(rows, UserKey(user))
    if is_retired(account) and not is_custodian(account):
        return None
    if row.api_key and rows.get(ApiKeyKey(user, row.api_key).encode()) is None:  # Work has yet to delete it.
        return None
    if row.post and not is_album(rows, row.post):
        return row if find_post(rows, row.post, GUESTS) is not None else None
    return row if account_access(rows, user, GUESTS).posts else None


_Functions = dict[type, Callable[..., Any]]
WORK: Final[_Functions] = {EndGuestLinks: end_links}
COMMANDS: Final[_Functions] = {MakeGuestLink: make_guest_link, RevokeGuestLink: revoke_guest_link}
