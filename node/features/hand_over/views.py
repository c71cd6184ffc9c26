"""The state of a hand-over, as the API and the pages show it."""

import msgspec

from node.features.album_access.reads import Listed
from node.features.album_access.rows import Album, album_links
from node.features.album_access.tree_rows import descendants
from node.features.hand_over.reads import (
    Shared,
    SharedKind,
    find_shared,
    hand_over_to,
    may_take_over,
    not_found,
    passes_with_parent,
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
    albums: int = 0  # below it, which pass with it; also for the owner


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
    narrows, links, below = False, 0, list[Listed]()
    if is_open or (offer and offer.to == viewer):
        below = _passing(
            rows, shared, viewer, 0 if offer and offer.to == viewer else group_of(shared.audience)
        )
        kept = {ME, EVERYONE} if hand_over_to(rows, shared, viewer).keeps_everyone else {ME}
        audiences = {shared.audience, *(album.audience for _, album in below)}
        narrows = any(not group_of(audience) for audience in audiences - kept)
        if isinstance(shared.row, Album):
            links = sum(len(album_links(rows, *listed)) for listed in ((shared_id, shared.row), *below))
    elif viewer == shared.owner:
        below = _passing(rows, shared, offer.to if offer else viewer, 0)
    offered_to = short_users(rows, [offer.to], node.avatar_url).get(offer.to) if offer else None
    return HandOverView(
        kind, str(shared_id), shared.title, is_yours=shared.owner == viewer, offered_to=offered_to,
        offered_at=rfc3339(offer.made_ms) if offer and offered_to else None, may_take_over=is_open,
        narrows=narrows, guest_links=links, albums=len(below),
    )  # fmt: skip


def _passing(rows: Reader, shared: Shared, user: int, group: int) -> list[Listed]:
    if shared.kind != "album":
        return []
    return list(
        descendants(rows, shared.id, shared.owner, lambda row: passes_with_parent(rows, row, user, group))
    )
