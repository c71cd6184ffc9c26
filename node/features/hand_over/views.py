"""The state of a hand-over, as the API and the pages show it."""

from collections.abc import Iterable

import msgspec

from node.features.album_access.reads import Listed
from node.features.album_access.rows import Album, album_links
from node.features.hand_over.reads import (
    Shared,
    SharedKind,
    album_of,
    find_shared,
    hand_over_to,
    is_offered,
    may_take_over,
    not_found,
    offered_below,
    passing_below,
)
from node.runtime.node import ReadNode
from node.social.audiences import EVERYONE, ME, group_of
from node.social.custody import OFFERS, Offer, OfferKey
from node.social.people import ShortUser, rfc3339, short_users
from storage.rows import Reader


class SharedView(msgspec.Struct, frozen=True):
    kind: SharedKind
    id: str
    title: str


class IncludedAlbum(msgspec.Struct, frozen=True):
    id: str
    title: str
    private: bool  # it is neither for everyone nor for a group, so the new owner may not have seen it


class HandOverView(SharedView, frozen=True):
    is_yours: bool
    offered_to: ShortUser | None  # only for the owner and that member
    offered_at: str | None
    may_take_over: bool  # you lead its group, and its owner has left
    # The next two only if you can become the owner.
    narrows: bool  # its audience depends on the present owner, so it will be "me" until you choose one
    guest_links: int  # they stop until you renew them
    albums: int = 0  # the number of `included_albums`
    # They pass with it: an event's album, and the albums below an album. Also for the owner.
    included_albums: tuple[IncludedAlbum, ...] = ()
    staying_album: SharedView | None = None  # only for the owner: the event's album, which the offer lacks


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
    takes = is_open or (offer is not None and offer.to == viewer)
    passing = _passing(rows, shared, viewer, offer) if takes or viewer == shared.owner else []
    narrows, links = False, 0
    if takes:
        kept = {ME, EVERYONE} if hand_over_to(rows, shared, viewer).keeps_everyone else {ME}
        audiences = {shared.audience, *(album.audience for _, album in passing)}
        narrows = any(not group_of(audience) for audience in audiences - kept)
        own = [(shared_id, shared.row)] if isinstance(shared.row, Album) else []
        links = sum(len(album_links(rows, *listed)) for listed in (*own, *passing))
    album = album_of(rows, shared) if viewer == shared.owner else None
    stays = album and not passing and album.is_seen_by(rows, viewer)
    offered_to = short_users(rows, [offer.to], node.avatar_url).get(offer.to) if offer else None
    return HandOverView(
        kind, str(shared_id), shared.title, is_yours=shared.owner == viewer, offered_to=offered_to,
        offered_at=rfc3339(offer.made_ms) if offer and offered_to else None, may_take_over=is_open,
        narrows=narrows, guest_links=links, albums=len(passing),
        included_albums=tuple(
            IncludedAlbum(str(album_id), row.title, row.audience != EVERYONE and not group_of(row.audience))
            for album_id, row in passing
        ),
        staying_album=view_shared(album) if album and stays else None,
    )  # fmt: skip


def _passing(rows: Reader, shared: Shared, viewer: int, offer: Offer | None) -> list[Listed]:
    """Return the albums that pass by the offer. Without one, they are those that the owner can offer, or
    that a leader would take over."""
    top = album_of(rows, shared) or shared
    if not isinstance(top.row, Album):
        return []
    below: Iterable[Listed]
    if offer:
        passes, below = is_offered(rows, top, offer.to), offered_below(rows, top)
        passes = passes and (top is shared or top.is_seen_by(rows, offer.to))
    elif viewer == shared.owner:
        passes, below = top.is_seen_by(rows, viewer), passing_below(rows, top, viewer)
    else:
        passes = may_take_over(rows, top, viewer)
        below = passing_below(rows, top, viewer, group_of(top.audience))
    return [*([] if top is shared else [(top.id, top.row)]), *below] if passes else []
