"""What albums and events share once they have had another owner.

Their rows stay in the partition of the first owner. So apply functions may be unable to read the present
owner's rows (`is_elsewhere`), and the proposing node checks that owner's followers and blocks.

Guest links and guests' photos must be in the album's partition, too. They belong to a *custodian*: an account
with the id of the album, which has no name and to which nobody can sign in. Its *holder* is the album's
owner, whose space it uses. A custodian also owns an album or event whose owner was deleted, until somebody
takes it over; it then holds itself.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social import stored_notifications
from node.social.audiences import EVERYONE, ME, group_of
from node.social.feature_levels import Level
from node.social.keys import USER_ROWS, BlockKey, CountsKey, PostKey, UserKey
from node.social.records import BLOCKS, COUNTS, NO_COUNTS_MORE, POSTS, USERS, Counts, User, UserMore
from node.social.state_machine import encode
from node.social.stored_notifications import StoredKind
from node.social.visibility import hidden_between
from storage.ids import partition_of, time_of
from storage.keys import U64, Descending, Id, Key
from storage.records import Codec, GrownCodec
from storage.rows import Present, Reader, Table

FORMER_MAX: Final = 12  # owners that a row remembers; older ones count like deleted ones
UNLIMITED_BYTES: Final = 1 << 60
# The display names of a custodian without a holder, and with one. Pages translate the first.
FORMER_MEMBER: Final = "Former member"
OF_GUESTS: Final = "Guest"


class OfferKey(Key, kind=0x82):
    shared: Id  # an album or an event


class OwnEventKey(Key, kind=0x07, family=USER_ROWS):
    """The events that somebody organises, newest first."""

    organiser: Id
    event: Descending


class CustodianKey(Key, kind=0x44, family=USER_ROWS):
    """The custodians that a user holds."""

    user: Id
    custodian: U64


class MovedKey(Key, kind=0x83):
    """A custodian's guest link, or a medium that has passed to it."""

    id: Id


class Offer(msgspec.Struct, array_like=True, frozen=True):
    to: int
    made_ms: int
    albums: tuple[int, ...] | None = None  # below the offered one; None: it is from below level 14


class FormerOwner(msgspec.Struct, array_like=True, frozen=True):
    user: int  # the custodian, in place of a deleted account
    until: int  # minted at the hand-over
    members_only_switches: tuple[int, ...]  # as in `UserMore`
    successor: int = 0
    # Those of this owner to which the successor belonged. Its deletion ends the follow, but not these.
    successor_audiences: tuple[str, ...] = ()

    def has_shown(self, audience: str, viewer: int) -> bool:
        return viewer == self.successor and audience in self.successor_audiences


class Custody(msgspec.Struct, frozen=True, omit_defaults=True):
    former: tuple[FormerOwner, ...]  # the first one first
    # The former owners since the audience was last chosen. Their earlier blocks still apply.
    inherited: tuple[int, ...] = ()
    is_private: bool = False  # the owner's account, as the last proposer read it


class HandOver(msgspec.Struct, array_like=True, frozen=True):
    """The new owner, and what the proposer has read of both accounts."""

    to: int
    is_private: bool  # the new owner
    keeps_everyone: bool  # "everyone" of the new owner has nobody whom that of the former one lacks
    former_switches: tuple[int, ...]  # as in `FormerOwner`
    is_deletion: bool = False
    audiences: tuple[str, ...] = ()  # of the former owner, to which the new one belongs


OWN_EVENTS: Final = Table(OwnEventKey, Codec(Present))
OFFERS: Final = Table(OfferKey, GrownCodec(Offer))
CUSTODIANS: Final = Table(CustodianKey, Codec(int))  # its bytes, which are part of the user's count
MOVED: Final = Table(MovedKey, Codec(int))  # its custodian


class CustodianSize(msgspec.Struct, array_like=True, frozen=True, tag=3080):
    """Sent to the holder's partition."""

    user: int
    custodian: int
    size: int | None  # bytes; None: the user no longer holds it


class EndCustodian(msgspec.Struct, array_like=True, frozen=True, tag=3081):
    """Sent to the custodian's partition: delete it with its photos, unless it has another holder by now."""

    custodian: int
    holder: int


# --- the owner's rows ----------------------------------------------------------------------------------
def is_elsewhere(rows: Reader, user: int) -> bool:
    """Return whether this is an apply function that cannot read the user's rows."""
    return isinstance(rows, Apply) and rows.partition != partition_of(user)


def owner_blocks(rows: Reader, owner: int, user: int) -> bool:
    """Return `hidden_between`, or False for an owner who `is_elsewhere`."""
    return not is_elsewhere(rows, owner) and hidden_between(rows, owner, user)


def has_inherited_block(rows: Reader, custody: Custody | None, user: int) -> bool:
    """Return whether the user and an `inherited` owner have a block from before that one's hand-over. It
    does not count against somebody who has become an owner since."""
    if custody is None:
        return False
    spares_owners = not isinstance(rows, Apply) or rows.level >= Level.VERSION_1_4
    for former in reversed(custody.former):
        if spares_owners and former.successor == user:
            return False
        if former.user in custody.inherited and not is_elsewhere(rows, former.user):
            block = BLOCKS.get(rows, BlockKey(former.user, user))
            if block is not None and block.since_ms <= time_of(former.until):
                return True
    return False


def former_owner_at(custody: Custody | None, minted: int) -> FormerOwner | None:
    """Return the owner at the time of an id, unless that is the present one."""
    return next((former for former in custody.former if minted < former.until), None) if custody else None


def without_owner(shared_id: int) -> HandOver:
    """Return the hand-over to the custodian. It is unknown when the deleted account was for members only."""
    return HandOver(shared_id, True, False, (0,), is_deletion=True)


def after_hand_over(
    apply: Apply, shared_id: int, custody: Custody | None, owner: int, audience: str, change: HandOver
) -> tuple[Custody, str]:
    """Return the custody and the audience. An audience that depends on the former owner becomes ME."""
    custody = custody or Custody(())
    user = shared_id if change.is_deletion else owner
    former = FormerOwner(user, apply.mint(), change.former_switches, change.to, change.audiences)
    owners = (*custody.former, former)
    if len(owners) > FORMER_MAX:
        owners = (FormerOwner(shared_id, owners[1].until, (0,)), *owners[2:])
    inherited = tuple(dict.fromkeys((*custody.inherited, former.user)))[-FORMER_MAX:]
    is_kept = group_of(audience) or (audience == EVERYONE and change.keeps_everyone)
    return Custody(owners, inherited, change.is_private), audience if is_kept else ME


def forget_news(apply: Apply, owner: int, kinds: tuple[StoredKind, ...], subject: int) -> None:
    """Delete the owner's impersonal notifications about an album or event."""
    if not is_elsewhere(apply, owner):
        return stored_notifications.forget(apply, owner, kinds, subject)
    for kind in kinds:
        stored_notifications.retract(apply, owner, kind, by=0, subject=subject)


def end_offer(apply: Apply, kind: StoredKind, shared_id: int, owner: int) -> None:
    if offer := OFFERS.get(apply, OfferKey(shared_id)):
        OFFERS.delete(apply, OfferKey(shared_id))
        stored_notifications.retract(apply, offer.to, kind, by=owner, subject=shared_id)


# --- custodians ----------------------------------------------------------------------------------------
def holder_of(rows: Reader, user: int) -> int:
    """Return the holder of a custodian; 0 for other accounts."""
    counts = COUNTS.get(rows, CountsKey(user))
    return counts.more.holder if counts and counts.more else 0


def custodians_of(rows: Reader, user: int) -> list[int]:
    return [key.custodian for key, _ in CUSTODIANS.scan(rows, user)]


def with_held(rows: Reader, user: int) -> list[int]:
    """Return the user and their custodians. The list of these lags, so each one's row is checked."""
    return [
        user,
        *(custodian for custodian in custodians_of(rows, user) if holder_of(rows, custodian) == user),
    ]


def acting_author(rows: Reader, post_id: int, user: int) -> int:
    """Return the custodian that stores the post for the user, or else the user."""
    post = POSTS.get(rows, PostKey(post_id))
    is_held = post and user not in (0, post.author) and holder_of(rows, post.author) == user  # 0: no holder
    return post.author if post and is_held else user


def put_custodian(apply: Apply, custodian: int, holder: int, downloads: str = "offered") -> None:
    """Make a custodian, or give it another holder. `downloads` is the setting of a new one."""
    account, counts = USERS.get(apply, UserKey(custodian)), COUNTS.get(apply, CountsKey(custodian))
    if account is None or counts is None:
        # The holder's quota applies in place of its own.
        more = UserMore(
            downloads=downloads, quota_bytes=UNLIMITED_BYTES, federates=False, retired=True, is_custodian=True
        )
        account, counts = (
            User("", "", "", None, True, "user", "active", apply.now, more),
            Counts(0, 0, 0, 0, 0),
        )
    name = FORMER_MEMBER if holder == custodian else OF_GUESTS
    USERS.put(apply, UserKey(custodian), replace(account, display_name=name))
    release_custodian(apply, custodian)
    counts = replace(counts, more=replace(counts.more or NO_COUNTS_MORE, holder=holder))
    COUNTS.put(apply, CountsKey(custodian), counts)
    send_size(apply, custodian, holder, counts.uploads)


def allow_downloads(apply: Apply, custodian: int) -> None:
    """Leave it to the holder's setting whether others may download the custodian's photos."""
    if (account := USERS.get(apply, UserKey(custodian))) and account.more:
        more = replace(account.more, downloads=UserMore().downloads)
        USERS.put(apply, UserKey(custodian), replace(account, more=more))


def release_custodian(apply: Apply, custodian: int) -> None:
    if holder := holder_of(apply, custodian):
        send_size(apply, custodian, holder, None)


def send_size(apply: Apply, custodian: int, holder: int, size: int | None) -> None:
    if holder != custodian:
        apply.send(partition_of(holder), encode(CustodianSize(holder, custodian, size)))


def end_custodian(apply: Apply, custodian: int, holder: int) -> None:
    apply.send(partition_of(custodian), encode(EndCustodian(custodian, holder)))


def note_size(apply: Apply, _: int, message: CustodianSize) -> None:
    key, counts = CustodianKey(message.user, message.custodian), COUNTS.get(apply, CountsKey(message.user))
    growth = (message.size or 0) - (CUSTODIANS.get(apply, key) or 0)
    if message.size is None:
        CUSTODIANS.delete(apply, key)
    elif counts is not None:
        CUSTODIANS.put(apply, key, message.size)
    elif not CUSTODIANS.has(apply, key):  # Otherwise the deletion ends it, after it has left the album.
        end_custodian(apply, message.custodian, message.user)
    if counts is not None and growth:
        COUNTS.put(apply, CountsKey(message.user), replace(counts, uploads=counts.uploads + growth))


def end_custodians_piece(apply: Apply, user: int) -> bool:
    """End a custodian of a deleted account. Returns whether there was none."""
    first = next(CUSTODIANS.scan(apply, user), None)
    if first is not None:
        CUSTODIANS.delete(apply, first[0])
        end_custodian(apply, first[0].custodian, user)
    return first is None


MESSAGES: Final[dict[type, Callable[..., Any]]] = {CustodianSize: note_size}
