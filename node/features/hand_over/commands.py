"""Offers an album or event to a member, and changes its owner. All commands are for its partition.

The change is one command. Only lists, the photos of guests and large trees follow, through messages and work.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.rows import Album
from node.features.booking.custody_commands import give_event
from node.features.hand_over.reads import (
    Shared,
    SharedKind,
    find_shared,
    lacks_owner,
    not_found,
    passing_below,
    require_seen,
)
from node.features.hand_over.tree_commands import give_tree
from node.features.member_groups.rows import is_member
from node.social.audiences import group_of
from node.social.audit import AuditEntry, log_action
from node.social.custody import OFFERS, HandOver, Offer, OfferKey, end_offer, is_elsewhere
from node.social.feature_levels import Level
from node.social.stored_notifications import StoredKind, notify

OFFERED: Final[dict[SharedKind, StoredKind]] = {"album": "album_offered", "event": "event_offered"}
ACCEPTED: Final[dict[SharedKind, StoredKind]] = {"album": "album_accepted", "event": "event_accepted"}
DECLINED: Final[dict[SharedKind, StoredKind]] = {"album": "album_declined", "event": "event_declined"}
TAKEN_OVER: Final[dict[SharedKind, StoredKind]] = {"album": "album_taken_over", "event": "event_taken_over"}
DOES_NOT_SEE: Final = "user_id: want another member who sees this"
HAS_OWNER: Final = "its owner is still there, and can hand it over"


class OfferShared(msgspec.Struct, array_like=True, frozen=True, tag=3084):
    """Replaces an earlier offer, and names the albums that are below it now. Refused `not_found`,
    `forbidden`, `invalid_field`."""

    owner: int
    kind: SharedKind
    id: int
    to: int


class EndOffer(msgspec.Struct, array_like=True, frozen=True, tag=3085):
    """The owner withdraws an offer, or its recipient declines it. Refused `not_found`."""

    user: int
    kind: SharedKind
    id: int


class AcceptOffer(msgspec.Struct, array_like=True, frozen=True, tag=3086):
    """Refused `not_found`, and `conflict` if the owner is another one than the proposer has read."""

    kind: SharedKind
    id: int
    owner: int
    change: HandOver
    logged: AuditEntry | None = None


class TakeOver(AcceptOffer, frozen=True, tag=3087):
    """The proposer has checked that the new owner leads the group. Also refused `forbidden`."""

    group: int = 0


def offer_shared(apply: Apply, command: OfferShared) -> None:
    shared = require_seen(apply, command.kind, command.id, command.owner)
    if shared.owner != command.owner:
        raise Refused("forbidden", f"{shared.kind} {shared.id} is not yours")
    if command.to == shared.owner or not shared.is_seen_by(apply, command.to):
        raise Refused("invalid_field", DOES_NOT_SEE)
    named = None
    if apply.level >= Level.VERSION_1_4:
        named = tuple(album_id for album_id, _ in passing_below(apply, shared, command.to))
    earlier = OFFERS.get(apply, OfferKey(shared.id))
    if earlier and earlier.to == command.to and named in (None, earlier.albums):
        return
    end_offer(apply, OFFERED[shared.kind], shared.id, shared.owner)
    OFFERS.put(apply, OfferKey(shared.id), Offer(command.to, apply.now, named))
    notify(apply, command.to, OFFERED[shared.kind], by=shared.owner, subject=shared.id, text=shared.title)


def withdraw_offer(apply: Apply, command: EndOffer) -> None:
    shared = require_seen(apply, command.kind, command.id, command.user)
    if (offer := OFFERS.get(apply, OfferKey(shared.id))) and command.user in (shared.owner, offer.to):
        end_offer(apply, OFFERED[shared.kind], shared.id, shared.owner)
        if command.user == offer.to and apply.level >= Level.VERSION_1_4:
            kind = DECLINED[shared.kind]
            notify(apply, shared.owner, kind, by=offer.to, subject=shared.id, text=shared.title)


def accept_offer(apply: Apply, command: AcceptOffer) -> None:
    user = command.change.to
    shared, offer = (
        require_seen(apply, command.kind, command.id, user),
        OFFERS.get(apply, OfferKey(command.id)),
    )
    if offer is None or offer.to != user:
        raise Refused("not_found", f"nobody offers {shared.kind} {shared.id} to you")
    _give(apply, shared, command)
    notify(apply, shared.owner, ACCEPTED[shared.kind], by=user, subject=shared.id, text=shared.title)


def take_over(apply: Apply, command: TakeOver) -> None:
    shared = find_shared(apply, command.kind, command.id)
    if shared is None or group_of(shared.audience) != command.group:
        raise not_found(command.kind, command.id)
    if not is_member(apply, command.group, command.change.to):
        raise not_found(command.kind, command.id)
    if not is_elsewhere(apply, shared.owner) and not lacks_owner(apply, shared):
        raise Refused("forbidden", HAS_OWNER)
    _give(apply, shared, command, command.group)
    if shared.owner != shared.id:
        notify(apply, shared.owner, TAKEN_OVER[shared.kind], by=0, subject=shared.id, text=shared.title)


def _give(apply: Apply, shared: Shared, command: AcceptOffer, group: int = 0) -> None:
    """`group` is that of a leader who takes it over."""
    if shared.owner != command.owner or shared.owner == command.change.to:
        raise Refused("conflict", f"{shared.kind} {shared.id} has another owner by now")
    if isinstance(shared.row, Album):
        give_tree(apply, shared.id, shared.row, command.change, group)
    else:
        give_event(apply, shared.id, shared.row, command.change)
    log_action(apply, command.logged)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    OfferShared: offer_shared,
    EndOffer: withdraw_offer,
    AcceptOffer: accept_offer,
    TakeOver: take_over,
}
