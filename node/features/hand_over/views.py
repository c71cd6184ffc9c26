"""The state of a hand-over, as the API and the pages show it."""

import msgspec

from node.features.album_access.rows import Album, album_links
from node.features.hand_over.reads import (
    Shared,
    SharedKind,
    find_shared,
    hand_over_to,
    may_take_over,
    not_found,
)
from node.runtime.node import ReadNode
from node.social.audiences import EVERYONE, ME, group_of
from node.social.custody import OFFERS, OfferKey
from node.social.people import ShortUser, rfc3339, short_users
from storage.rows import Reader


class SharedView(msgspec.Struct, frozen=True):
    kind: SharedKind
    id: str
    title: str


class HandOverView(SharedView, frozen=True):
    is_yours: bool
    offered_to: ShortUser | None  # only for the owner and that member
    offered_at: str | None
    may_take_over: bool  # you lead its group, and its owner has left
    # The next two only if you can become the owner.
    narrows: bool  # its audience depends on the present owner, so it will be "me" until you choose one
    guest_links: int  # they stop until you renew them


class SharedList(msgspec.Struct, frozen=True):
    items: tuple[SharedView, ...]
    next_cursor: str | None


def view_shared(shared: Shared) -> SharedView:
    return SharedView(shared.kind, str(shared.id), shared.title)


def view_hand_over(
    node: ReadNode, rows: Reader, kind: SharedKind, shared_id: int, viewer: int
) -> HandOverView:
    """Raises Refused `not_found`."""
    shared = find_shared(rows, kind, shared_id)
    is_open = shared is not None and may_take_over(rows, shared, viewer)
    if shared is None or not (is_open or shared.is_seen_by(rows, viewer)):
        raise not_found(kind, shared_id)
    offer = OFFERS.get(rows, OfferKey(shared_id))
    if offer and viewer not in (shared.owner, offer.to):
        offer = None
    narrows, links = False, 0
    if is_open or (offer and offer.to == viewer):
        is_kept = shared.audience == EVERYONE and hand_over_to(rows, shared, viewer).keeps_everyone
        narrows = not (is_kept or shared.audience == ME or group_of(shared.audience))
        links = len(album_links(rows, shared_id, shared.row)) if isinstance(shared.row, Album) else 0
    offered_to = short_users(rows, [offer.to], node.avatar_url).get(offer.to) if offer else None
    return HandOverView(
        kind, str(shared_id), shared.title, is_yours=shared.owner == viewer, offered_to=offered_to,
        offered_at=rfc3339(offer.made_ms) if offer and offered_to else None, may_take_over=is_open,
        narrows=narrows, guest_links=links,
    )  # fmt: skip
