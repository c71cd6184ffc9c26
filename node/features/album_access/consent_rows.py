"""Who may see the photos that others uploaded to an album.

A *reach* is who sees an album at one moment. Each photo that somebody else adds keeps the reach of that
moment, and its author can *agree* to a later one. The album shows the photo to those who are in both this
reach and the present one. All rows are in the first owner's partition, so their ids and those of follows and
links are in order.

A reach is one of the owner at its time. After a hand-over, the photos of owners need consent, too: the former
one's were added for that one's audience, and the new one's maybe for an earlier reach.

An owner can *declare* that an album is shared with guests. An author who *acknowledges* that, when adding or
agreeing, gives a reach with ALL_LINKS. It covers no link that is made after the declaration has ended, until
the same owner declares it again.
"""

from bisect import bisect
from typing import Final

import msgspec
from blake3 import blake3

from node.features.accounts.opening_rows import last_opening
from node.features.album_access.rows import ALL_LINKS, Album, album_links
from node.features.member_groups.custody_reads import is_outside
from node.features.member_groups.reads import belongs_to
from node.social.album_uses import ALBUM_ROWS
from node.social.audiences import (
    EVERYONE,
    FOLLOWERS,
    ME,
    group_of,
    is_wider,
    without_group,
)
from node.social.custody import former_owner_at, is_elsewhere
from node.social.former_readers import ONLY_AUTHOR, Readers
from node.social.keys import FollowerKey, UserKey
from node.social.records import FOLLOWERS as FOLLOWER_EDGES
from node.social.records import USERS
from node.social.visibility import (
    GUESTS,
    NOBODY,
    is_members_only,
    was_members_only,
)
from storage.keys import U64, Id, Key
from storage.records import Codec, GrownCodec
from storage.rows import Present, Reader, Table

EARLIER: Final = 0  # in place of a medium: all photos that were added below `Level.CONSENT`
VERSION_BYTES: Final = 8


class GivenKey(Key, kind=0x04, family=ALBUM_ROWS):
    """The reach for which a photo was added. That of EARLIER is written before the album first gets wider."""

    album: Id
    media: U64


class AgreedKey(Key, kind=0x05, family=ALBUM_ROWS):
    """The reach to which a user last agreed, for all photos that they had added until then."""

    album: Id
    user: U64


class FullSizeKey(Key, kind=0x06, family=ALBUM_ROWS):
    """A user has agreed to all sizes and to downloads for their uploads that lack `is_full_size`."""

    album: Id
    user: U64


class ListingKey(Key, kind=0x07, family=ALBUM_ROWS):
    """A user has agreed to feeds, mails and the search for their uploads that lack `is_listed`."""

    album: Id
    user: U64


class Reach(msgspec.Struct, array_like=True, frozen=True):
    audience: str
    is_private: bool  # the owner's account, whose followers the owner chooses
    contributors: tuple[int, ...]
    newest_link: int  # for guests; 0: there is none


class Consent(msgspec.Struct, array_like=True, frozen=True):
    id: int  # minted when it was given
    reach: Reach
    # Agreements up to this id leave the photo out, because it was in the trash. Only from level 13 on.
    trashed_until: int = 0


GIVEN: Final = Table(GivenKey, GrownCodec(Consent))
AGREED: Final = Table(AgreedKey, GrownCodec(Consent))
FULL_SIZES: Final = Table(FullSizeKey, Codec(Present))
LISTINGS: Final = Table(ListingKey, Codec(int))  # the day of the agreement, and of their card


def reach_of(rows: Reader, album_id: int, album: Album) -> Reach:
    """Return who sees the album now."""
    if album.custody and is_elsewhere(rows, album.owner):
        is_private = album.custody.is_private
    else:
        is_private = (owner := USERS.get(rows, UserKey(album.owner))) is None or owner.private
    links = [link for link, _ in album_links(rows, album_id, album)]
    return Reach(album.audience, is_private, album.contributors, max(links, default=0))


def album_readers(rows: Reader, album_id: int, album: Album) -> Readers:
    """Return who sees the album now, for the partitions of its photos."""
    reach = reach_of(rows, album_id, album)
    if is_elsewhere(rows, album.owner):  # The owner may be for members only.
        is_for_members = True
    else:
        is_for_members = (owner := USERS.get(rows, UserKey(album.owner))) is None or is_members_only(owner)
    return Readers(
        owner=album.owner, audience=reach.audience, is_private=reach.is_private,
        is_for_members=is_for_members, is_for_guests=album.is_for_guests, contributors=reach.contributors,
        newest_link=reach.newest_link,
    )  # fmt: skip


def photo_readers(rows: Reader, album_id: int, album: Album, media: int, author: int) -> Readers:
    """Return the album's readers, if the photo's author has agreed to all of them."""
    if is_bound(album_id, album, author):
        consent = consent_for(rows, album_id, album, media, author)
        if is_narrower(rows, consent, album, reach_of(rows, album_id, album)):
            return ONLY_AUTHOR
    return album_readers(rows, album_id, album)


def is_bound(album_id: int, album: Album, author: int) -> bool:
    """Return whether the author's uploads keep the reach to which the author has agreed."""
    return author != (album_id if album.custody else album.owner)


def version_of(reach: Reach) -> str:
    """Return a text that changes with the reach, so that nobody agrees to one that they have not seen."""
    return blake3(msgspec.msgpack.encode(reach)).hexdigest(length=VERSION_BYTES)


def earlier_consent(rows: Reader, album_id: int, album: Album) -> Consent:
    """Return the consent for photos without one of their own. It is the present reach, if that was not
    widened yet; but the owner may have opened their account, which changes no album."""
    if noted := GIVEN.get(rows, GivenKey(album_id, EARLIER)):
        return noted
    reach, opening = reach_of(rows, album_id, album), _last_opening(rows, album.owner)
    if opening > album_id:
        return Consent(opening - 1, msgspec.structs.replace(reach, is_private=True))
    return Consent(max(album_id, reach.newest_link), reach)


def consent_for(rows: Reader, album_id: int, album: Album, media: int, author: int) -> Consent:
    given = GIVEN.get(rows, GivenKey(album_id, media))
    agreed = AGREED.get(rows, AgreedKey(album_id, author))
    if agreed is not None and (given is None or agreed.id > max(given.id, given.trashed_until)):
        consent = _within_declaration(agreed, album)
        if given is None or given.reach.newest_link != ALL_LINKS:
            return consent
        # An agreement without the acknowledgement does not end that of the photo.
        acknowledged = _within_declaration(given, album).reach.newest_link
        return _with_links(consent, max(consent.reach.newest_link, acknowledged))
    return _within_declaration(given, album) if given else earlier_consent(rows, album_id, album)


def acknowledged_reach(rows: Reader, album_id: int, album: Album, *, for_guests: bool) -> Reach:
    """Return the reach that an author gives now. `for_guests` counts only while the album is declared."""
    reach = reach_of(rows, album_id, album)
    return (
        msgspec.structs.replace(reach, newest_link=ALL_LINKS) if for_guests and album.is_for_guests else reach
    )


def _within_declaration(consent: Consent, album: Album) -> Consent:
    if consent.reach.newest_link != ALL_LINKS:
        return consent
    former = former_owner_at(album.custody, consent.id)
    return _with_links(consent, min(album.guests_until, former.until if former else ALL_LINKS))


def _with_links(consent: Consent, newest_link: int) -> Consent:
    return msgspec.structs.replace(
        consent, reach=msgspec.structs.replace(consent.reach, newest_link=newest_link)
    )


def is_public(reach: Reach) -> bool:
    return reach.audience == EVERYONE and not reach.is_private


def includes(rows: Reader, consent: Consent, album: Album, viewer: int, link: int) -> bool:
    """Return whether the consent covers the viewer. `link` is that of a guest."""
    reach, former = consent.reach, former_owner_at(album.custody, consent.id)
    owner = former.user if former else album.owner
    if viewer == NOBODY and was_for_members(rows, album, consent.id):
        return False
    if is_public(reach) or (viewer == owner and not group_of(reach.audience)) or viewer in reach.contributors:
        return True
    if viewer in (
        GUESTS,
        NOBODY,
    ):  # An owner who has left the group may have given the album another audience.
        return 0 < link <= reach.newest_link and not is_outside(rows, reach.audience, album.owner)
    if former and former.has_shown(_audience(reach), viewer):
        return True
    if not belongs_to(rows, _audience(reach), owner, viewer):
        return False
    if not reach.is_private or group_of(reach.audience) or last_opening(rows, owner) < consent.id:
        return True
    # Since then, anybody could become a follower.
    edge = FOLLOWER_EDGES.get(rows, FollowerKey(owner, viewer))
    return edge is not None and edge.version < consent.id


def is_narrower(rows: Reader, consent: Consent, album: Album, present: Reach) -> bool:
    """Return whether somebody in the present reach may be outside of the consent."""
    given, former = consent.reach, former_owner_at(album.custody, consent.id)
    if is_public(given):
        return is_public(present) and was_for_members(rows, album, consent.id)
    known = {*given.contributors, *([former.user] if former and not group_of(given.audience) else [])}
    if present.newest_link > given.newest_link or not {*present.contributors} <= known:
        return True
    if is_public(present) or is_wider(_audience(present), _audience(given)):
        return True
    is_for_followers = without_group(present.audience) != ME
    if former:  # Those are other people now.
        return is_for_followers
    return given.is_private and is_for_followers and _last_opening(rows, album.owner) > consent.id


def _last_opening(rows: Reader, owner: int) -> int:
    return 0 if is_elsewhere(rows, owner) else last_opening(rows, owner)


def was_for_members(rows: Reader, album: Album, minted: int) -> bool:
    """Return whether the album's owner was for members only when an id was minted, and the present one is
    not."""
    owner = None if is_elsewhere(rows, album.owner) else USERS.get(rows, UserKey(album.owner))
    if former := former_owner_at(album.custody, minted):
        return bisect(former.members_only_switches, minted) % 2 == 1 and not (
            owner and is_members_only(owner)
        )
    return was_members_only(owner, minted)


def _audience(reach: Reach) -> str:
    """Everyone who sees a private account is a follower."""
    return reach.audience or FOLLOWERS
