"""Offers, accepts and takes over albums and events. Each action raises Problem or Refused.

They check what the partition of the album or event may be unable to: the rows of both accounts, and the
leaders of the group. An event's album may be in another partition, so it gets a command of its own. That
comes first wherever a repeated request would otherwise miss it.
"""

import msgspec

from cluster.partition.commands import Refused
from node.features.checks.publishing import use_allowance
from node.features.hand_over.commands import (
    DOES_NOT_SEE,
    HAS_OWNER,
    AcceptOffer,
    EndOffer,
    OfferShared,
    TakeOver,
)
from node.features.hand_over.reads import (
    Shared,
    SharedKind,
    album_of,
    find_shared,
    hand_over_to,
    is_offered,
    leads,
    may_take_over,
    not_found,
    require_seen,
)
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.social import newcomers
from node.social.audiences import group_of
from node.social.audit import AuditEntry
from node.social.custody import OFFERS, OfferKey
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION, UserKey
from node.social.people import usernames
from node.social.records import USERS
from node.social.visibility import account_access, has_left, is_limited, is_remote
from storage.ids import partition_of
from storage.rows import Reader


async def offer(caller: Caller, kind: SharedKind, shared_id: int, user: int) -> None:
    """Offer an event with its album, if the user sees that. For a new account, an offer counts like a
    follow."""
    caller.require_session()
    await _catch_up(caller, kind, shared_id, user)
    with caller.node.database.read() as rows:
        shared = require_seen(rows, kind, shared_id, caller.user)
        if shared.owner != caller.user:
            raise Refused("forbidden", f"{kind} {shared_id} is not yours")
        own, other = (USERS.get(rows, UserKey(account)) for account in (caller.user, user))
        if own is None or is_limited(own):
            raise Refused("forbidden", "your account is limited, so you cannot hand anything over")
        is_there = other is not None and not has_left(other) and not is_remote(other)
        if not (
            is_there and account_access(rows, user, caller.user).account and shared.is_seen_by(rows, user)
        ):
            raise Refused("invalid_field", DOES_NOT_SEE)
        album = album_of(rows, shared)
        is_album_seen = album is not None and album.is_seen_by(rows, user)
        was_album_offered = album is not None and _is_offered_with(rows, album, shared)
    await use_allowance(caller, newcomers.FOLLOWS)
    if album and is_album_seen:
        await _send(caller, album.id, OfferShared(caller.user, "album", album.id, user))
    elif album and was_album_offered:
        await _send(caller, album.id, EndOffer(caller.user, "album", album.id), grows=False)
    await _send(caller, shared_id, OfferShared(caller.user, kind, shared_id, user))


async def end_offer(caller: Caller, kind: SharedKind, shared_id: int) -> None:
    """Withdraw or decline an offer."""
    await _catch_up(caller, kind, shared_id)
    with caller.node.database.read() as rows:
        shared = require_seen(rows, kind, shared_id, caller.user)
        album = album_of(rows, shared)
        ends_album = album and _is_offered_with(rows, album, shared) and album.is_seen_by(rows, caller.user)
    if album and ends_album:
        await _send(caller, album.id, EndOffer(caller.user, "album", album.id), grows=False)
    await _send(caller, shared_id, EndOffer(caller.user, kind, shared_id), grows=False)


def _is_offered_with(rows: Reader, album: Shared, event: Shared) -> bool:
    of_event = OFFERS.get(rows, OfferKey(event.id))
    return of_event is not None and is_offered(rows, album, of_event.to)


async def accept(caller: Caller, kind: SharedKind, shared_id: int) -> None:
    caller.require_session()
    caller.require_accepted_texts()
    await _catch_up(caller, kind, shared_id)
    with caller.node.database.read() as rows:
        shared = require_seen(rows, kind, shared_id, caller.user)
        if shared.owner == caller.user:
            return
        change, logged = (
            hand_over_to(rows, shared, caller.user),
            _log_entry(caller, rows, "hand_over", shared),
        )
        album = album_of(rows, shared) if is_offered(rows, shared, caller.user) else None
        takes_album = album and is_offered(rows, album, caller.user) and album.is_seen_by(rows, caller.user)
    if album and takes_album:
        await accept(caller, "album", album.id)
    await _send(caller, shared_id, AcceptOffer(kind, shared_id, shared.owner, change, logged))


async def take_over(caller: Caller, kind: SharedKind, shared_id: int) -> None:
    """Make a group's leader the owner, in place of one who has left."""
    caller.require_session()
    caller.require_accepted_texts()
    await _catch_up(caller, kind, shared_id)
    with caller.node.database.read() as rows:
        shared = find_shared(rows, kind, shared_id)
        if shared is None or not may_take_over(rows, shared, caller.user):
            shared = require_seen(rows, kind, shared_id, caller.user)
            if shared.owner == caller.user:
                return
            is_leader = leads(rows, group_of(shared.audience), caller.user)
            raise Refused(
                "forbidden", HAS_OWNER if is_leader else "only a leader of its group can take it over"
            )
        change, logged = (
            hand_over_to(rows, shared, caller.user),
            _log_entry(caller, rows, "take_over", shared),
        )
        album = album_of(rows, shared)
        takes_album = album and may_take_over(rows, album, caller.user)
    if album and takes_album:
        await take_over(caller, "album", album.id)
    await _send(
        caller, shared_id, TakeOver(kind, shared_id, shared.owner, change, logged, group_of(shared.audience))
    )


async def _catch_up(caller: Caller, kind: SharedKind, shared_id: int, *users: int) -> None:
    database = caller.node.database
    database.require_level(Level.VERSION_1_3)
    if partition_of(shared_id) >= caller.node.partitions:
        raise not_found(kind, shared_id)
    if any(partition_of(user) >= caller.node.partitions for user in users):
        raise Refused("invalid_field", DOES_NOT_SEE)
    await database.require_current(partition_of(shared_id), SITE_PARTITION, *map(partition_of, users))
    with database.read() as rows:
        shared = find_shared(rows, kind, shared_id)
    if shared is not None:
        await database.require_current(partition_of(shared.owner))
        with database.read() as rows:
            album = album_of(rows, shared)
        if album is not None:
            await database.require_current(partition_of(album.id))


async def _send(caller: Caller, shared_id: int, command: msgspec.Struct, *, grows: bool = True) -> None:
    home = partition_of(shared_id)
    await caller.do(home, command, grows=grows, delivered_to=ALL_DESTINATIONS, step=str(shared_id))
    await caller.node.database.require_visible(home)


def _log_entry(caller: Caller, rows: Reader, event: str, shared: Shared) -> AuditEntry:
    """The log has no title, because admins may not see it."""
    names = usernames(rows, {shared.owner, caller.user})
    detail = f"{names.get(shared.owner, '?')} → {names.get(caller.user, '?')}"
    return caller.log_entry(f"{event}_{shared.kind}", str(shared.id), detail)
