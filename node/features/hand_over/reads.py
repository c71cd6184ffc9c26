"""Reads albums and events alike, and decides who can become their owner; pure."""

from collections.abc import Container, Iterator
from itertools import islice
from typing import Final, Literal, NamedTuple

from cluster.partition.commands import Refused
from node.features.accounts.opening_rows import last_opening
from node.features.album_access.reads import Listed
from node.features.album_access.rows import ALBUMS, EVENT_ALBUMS, Album, EventAlbumKey, may_see
from node.features.album_access.tree_rows import child_albums
from node.features.booking.rows import BOOKING_EVENTS, Event, EventKey, may_book
from node.features.member_groups.custody_reads import is_outside
from node.features.member_groups.rows import GROUP_ALBUMS, GROUP_EVENTS, find_group, is_member
from node.social.album_uses import AlbumKey
from node.social.audiences import group_of
from node.social.custody import OFFERS, HandOver, OfferKey, has_inherited_block
from node.social.keys import FollowerKey, UserKey
from node.social.records import FOLLOWERS, USERS, UserMore
from node.social.visibility import audiences, has_left, is_closed, is_members_only, user_not_found
from storage.rows import Reader

EXAMINED_MAX: Final = 2000  # albums and events of a group for one page; then it ends short, with a cursor

SharedKind = Literal["album", "event"]


class Shared(NamedTuple):
    """An album or an event."""

    id: int
    row: Album | Event

    @property
    def kind(self) -> SharedKind:
        return "album" if isinstance(self.row, Album) else "event"

    @property
    def owner(self) -> int:
        return self.row.owner if isinstance(self.row, Album) else self.row.organiser

    @property
    def title(self) -> str:
        return self.row.title if isinstance(self.row, Album) else self.row.terms.title

    @property
    def audience(self) -> str:
        return self.row.audience if isinstance(self.row, Album) else self.row.terms.audience

    def is_seen_by(self, rows: Reader, user: int) -> bool:
        return (
            may_see(rows, self.row, user) if isinstance(self.row, Album) else may_book(rows, self.row, user)
        )


def find_shared(rows: Reader, kind: SharedKind, shared_id: int) -> Shared | None:
    row = (
        ALBUMS.get(rows, AlbumKey(shared_id))
        if kind == "album"
        else BOOKING_EVENTS.get(rows, EventKey(shared_id))
    )
    return Shared(shared_id, row) if row else None


def not_found(kind: SharedKind, shared_id: int) -> Refused:
    return Refused("not_found", f"there is no {kind} {shared_id}")


def require_seen(rows: Reader, kind: SharedKind, shared_id: int, user: int) -> Shared:
    """Raises Refused `not_found`."""
    shared = find_shared(rows, kind, shared_id)
    if shared is None or not shared.is_seen_by(rows, user):
        raise not_found(kind, shared_id)
    return shared


def lacks_owner(rows: Reader, shared: Shared) -> bool:
    """Return whether it is a group's, and its owner has left the group or the site. While an account is being
    deleted, it is not decided yet whether its albums and events stay."""
    account = USERS.get(rows, UserKey(shared.owner))
    if shared.row.hidden or not group_of(shared.audience) or account is None or account.state == "deleted":
        return False
    return has_left(account) or is_outside(rows, shared.audience, shared.owner)


def leads(rows: Reader, group_id: int, user: int) -> bool:
    group = find_group(rows, group_id) if group_id else None
    return group is not None and user in group.leaders


def may_take_over(rows: Reader, shared: Shared, user: int) -> bool:
    """A leader may do so even if a suspension or a block hides it from them."""
    return leads(rows, group_of(shared.audience), user) and lacks_owner(rows, shared)


def passes_with_parent(rows: Reader, album: Album, user: int, group: int) -> bool:
    """Return whether the user gets an album with its parent. A leader who takes over for a `group` gets only
    that group's, and nobody gets those of a group to which they do not belong. One that
    moderators hide stays with the account that their decision is about."""
    own_group = group_of(album.audience)
    if album.hidden:
        return False
    if group:
        return own_group == group
    return not has_inherited_block(rows, album.custody, user) and (
        not own_group or is_member(rows, own_group, user)
    )


def is_known_to(rows: Reader, album: Album, user: int) -> bool:
    """Return whether the user needs no invitation to an album that passes with its parent. The album's
    partition may be unable to tell for one that was handed over before."""
    is_invited = bool(group_of(album.audience)) or user in album.contributors
    return is_invited or (not album.custody and may_see(rows, album, user))


def passing_below(
    rows: Reader, shared: Shared, user: int, group: int = 0, named: Container[int] | None = None
) -> Iterator[Listed]:
    """Yield the albums that the user would get with this one, each before its children."""
    for child_id, child in child_albums(rows, shared.id, shared.owner) if shared.kind == "album" else ():
        if (named is None or child_id in named) and passes_with_parent(rows, child, user, group):
            yield child_id, child
            yield from passing_below(rows, Shared(child_id, child), user, group, named)


def offered_below(rows: Reader, shared: Shared) -> list[Listed]:
    """Return the albums that pass if the offer of this one is accepted now. An offer from below level 14
    names none, so it has only those that its recipient sees."""
    if (offer := OFFERS.get(rows, OfferKey(shared.id))) is None:
        return []
    if (named := offer.albums) is None:
        below = passing_below(rows, shared, offer.to)
        named = tuple(album_id for album_id, album in below if is_known_to(rows, album, offer.to))
    return list(passing_below(rows, shared, offer.to, named=set(named)))


def is_offered(rows: Reader, shared: Shared, user: int) -> bool:
    offer = OFFERS.get(rows, OfferKey(shared.id))
    return offer is not None and offer.to == user


def album_of(rows: Reader, shared: Shared) -> Shared | None:
    """Return the album of an event, if both have the same owner."""
    for maker in (shared.owner, shared.id) if shared.kind == "event" else ():
        of_event = EVENT_ALBUMS.get(rows, EventAlbumKey(maker, shared.id))
        album = ALBUMS.get(rows, AlbumKey(of_event.album)) if of_event else None
        if of_event and album and (album.event, album.owner) == (shared.id, shared.owner):
            return Shared(of_event.album, album)
    return None


def hand_over_to(rows: Reader, shared: Shared, user: int) -> HandOver:
    """Raises Refused `not_found` if one of the accounts was deleted."""
    former, new = (USERS.get(rows, UserKey(account)) for account in (shared.owner, user))
    if former is None or new is None:
        raise user_not_found(shared.owner if former is None else user)
    keeps_everyone = not is_closed(former) and (is_members_only(new) or not is_members_only(former))
    switches = (former.more or UserMore()).members_only_switches
    if is_members_only(former) and len(switches) % 2 == 0:  # It has been since it was made.
        switches = (*switches, 0)
    # Somebody who began to follow after the account was opened may be outside of earlier consents.
    edge, opening = FOLLOWERS.get(rows, FollowerKey(shared.owner, user)), last_opening(rows, shared.owner)
    is_inside = edge is not None and not shared.id < opening < edge.version
    belongs_to = audiences(rows, shared.owner, user) if is_inside else ()
    return HandOver(user, new.private, keeps_everyone, switches, audiences=belongs_to)


def without_owner_page(
    rows: Reader, group_id: int, after: int | None, limit: int
) -> tuple[list[Shared], int | None]:
    """Return what the group's leaders can take over, newest first, and where the next page begins."""
    listed = sorted(_of_group(rows, group_id, after), reverse=True)
    album_ids = [shared_id for shared_id, kind in listed[:EXAMINED_MAX] if kind == "album"]
    event_ids = [shared_id for shared_id, kind in listed[:EXAMINED_MAX] if kind == "event"]
    stored = [
        *(Shared(key.album, row) for key, row in ALBUMS.get_many(rows, map(AlbumKey, album_ids)).items()),
        *(
            Shared(key.event, row)
            for key, row in BOOKING_EVENTS.get_many(rows, map(EventKey, event_ids)).items()
        ),
    ]
    page = [
        shared for shared in stored if group_of(shared.audience) == group_id and lacks_owner(rows, shared)
    ]
    page.sort(key=lambda shared: shared.id, reverse=True)
    if page[limit:]:
        return page[:limit], page[limit - 1].id
    return page, listed[EXAMINED_MAX - 1][0] if listed[EXAMINED_MAX:] else None


def _of_group(rows: Reader, group_id: int, after: int | None) -> Iterator[tuple[int, SharedKind]]:
    albums = GROUP_ALBUMS.scan(rows, group_id, beyond=GROUP_ALBUMS.key(group_id, after) if after else None)
    yield from ((key.album, "album") for key, _ in islice(albums, EXAMINED_MAX + 1))
    events = GROUP_EVENTS.scan(rows, group_id, beyond=GROUP_EVENTS.key(group_id, after) if after else None)
    yield from ((key.event, "event") for key, _ in islice(events, EXAMINED_MAX + 1))
