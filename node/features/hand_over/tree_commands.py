"""Gives an album another owner together with the albums below it, from the top down."""

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.album_access.rows import Album, stored_album
from node.features.albums.commands import CONTRIBUTORS_MAX, agree_as_owner, keep_earlier_consent
from node.features.albums.consent_request_commands import request_consent
from node.features.albums.custody_commands import give_album
from node.features.albums.tree_commands import Next, Pending, leave_to_work, move_out, places_above, walk
from node.features.hand_over.reads import Shared, is_known_to, offered_below, passes_with_parent
from node.social.custody import OFFERS, HandOver, OfferKey
from node.social.feature_levels import Level
from storage.ids import time_of


class GiveDescendants(msgspec.Struct, array_like=True, frozen=True, tag=3144):
    """Work: hand over the albums below one that was handed over. The others move to one of `places`."""

    pending: Pending
    former: int
    change: HandOver
    group: int  # whose leader takes them over; 0: the former owner has offered them
    places: tuple[int, ...]
    offered_ms: int  # Later albums pass only if the new owner sees them.


class GiveNamedDescendants(GiveDescendants, frozen=True, tag=3240):
    """The same for the albums that an offer has named, whatever their age."""

    named: tuple[int, ...]


def give_tree(apply: Apply, album_id: int, album: Album, change: HandOver, group: int) -> None:
    offer = None if group else OFFERS.get(apply, OfferKey(album_id))
    places, offered_ms = places_above(apply, album), offer.made_ms if offer else apply.now
    work = GiveDescendants(((album_id, 0),), album.owner, change, group, places, offered_ms)
    if offer and apply.level >= Level.VERSION_1_4:
        named = tuple(child_id for child_id, _ in offered_below(apply, Shared(album_id, album)))
        work = GiveNamedDescendants(((album_id, 0),), album.owner, change, group, places, offered_ms, named)
    give_album(apply, album_id, album, change, stays_invited=not group, parent=0)
    leave_to_work(apply, give_descendants(apply, work, may_wait=True))


def give_descendants(
    apply: Apply, work: GiveDescendants, *, may_wait: bool = False
) -> GiveDescendants | None:
    named = set(work.named) if isinstance(work, GiveNamedDescendants) else None

    def step(parent_id: int, child_id: int, child: Album) -> Next:
        parent = stored_album(apply, parent_id)
        if parent is None or parent.owner == child.owner:  # A later change has taken care of the child.
            return "pass"
        is_ready = child.owner == work.former and not child.trashed
        if not is_ready and may_wait:
            return "wait"
        if named is None:
            is_offered = time_of(child_id) <= work.offered_ms or is_known_to(apply, child, work.change.to)
        else:
            is_offered = child_id in named
        if is_ready and is_offered and passes_with_parent(apply, child, work.change.to, work.group):
            child = _with_invited(apply, child_id, child, work.change.to)
            give_album(apply, child_id, child, work.change, stays_invited=not work.group, parent=parent_id)
            return "enter"
        move_out(apply, child_id, child, work.places)
        return "pass"

    pending = walk(apply, work.pending, step)
    return replace(work, pending=pending) if pending else None


def _with_invited(apply: Apply, album_id: int, album: Album, user: int) -> Album:
    """The offer counts as an invitation to the albums that its recipient may not see. So the recipient gets
    the former owner's uploads, and those of others when they agree."""
    if is_known_to(apply, album, user) or len(album.contributors) >= CONTRIBUTORS_MAX:
        return album
    keep_earlier_consent(apply, album_id, album)
    request_consent(apply, album_id)
    album = replace(album, contributors=(*album.contributors, user))
    agree_as_owner(apply, album_id, album)
    return album


WORK: Final[dict[type, Callable[..., Any]]] = {
    GiveDescendants: give_descendants,
    GiveNamedDescendants: give_descendants,
}
