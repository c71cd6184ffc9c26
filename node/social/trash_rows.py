"""Lists the posts and albums in the trash (`node/features/trash/`), by account and by age.

Each has a *stamp*, minted when it was trashed, which its own row has too. The account is in the item's
partition, so it may be a custodian (`custody.py`). The time in which its owner cannot restore it does not
count towards its age (`absences.py`).
"""

from collections.abc import Iterator
from heapq import merge
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social.custody import with_held
from node.social.feature_levels import Level
from node.social.held_uploads import is_held_upload
from node.social.keys import USER_ROWS
from node.social.post_states import REMOVED, trash_stamp, why_hidden
from node.social.records import Post
from storage.ids import time_of
from storage.keys import U16, U64, Descending, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table


class TrashKey(Key, kind=0x45, family=USER_ROWS):
    account: Id
    stamp: Descending


class TrashTotalKey(Key, kind=0x46, family=USER_ROWS):
    account: Id


class TrashAgeKey(Key, kind=0x8D):
    """The items of a partition that can expire, oldest first."""

    partition: U16
    stamp: U64


class DelayedAgeKey(Key, kind=0x8F):
    """In place of `TrashAgeKey`, for an item with a delay."""

    partition: U16
    since_ms: U64
    stamp: U64


class TrashEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    id: int
    is_album: bool = False
    size: int = 0  # bytes that deleting it frees
    of_guests: int = 0  # those of them that guests have added
    is_withheld: bool = False  # it is kept for moderators: it has no age, and is not in the total
    withheld_ms: int = 0  # since when; 0: unknown. Only from level 14 on, like the next
    delay_ms: int = 0  # for which its clock has stood still


class TrashTotal(msgspec.Struct, frozen=True, omit_defaults=True):
    posts: int = 0
    albums: int = 0
    size: int = 0  # bytes


TRASH: Final = Table(TrashKey, Codec(TrashEntry))
TRASH_TOTALS: Final = Table(TrashTotalKey, Codec(TrashTotal))
TRASH_AGES: Final = Table(TrashAgeKey, Codec(int))  # the account
DELAYED_AGES: Final = Table(DelayedAgeKey, Codec(int))  # likewise
EMPTY: Final = TrashTotal()


def add(apply: Apply, account: int, entry: TrashEntry) -> int:
    """List an item, and return its stamp."""
    key = TrashKey(account, apply.mint())
    TRASH.put(apply, key, entry)
    _count(apply, key, entry, 1)
    return key.stamp


def remove(apply: Apply, account: int, stamp: int) -> None:
    key = TrashKey(account, stamp)
    if entry := TRASH.get(apply, key):
        TRASH.delete(apply, key)
        if not entry.is_withheld:
            _count(apply, key, entry, -1)


def resize(apply: Apply, account: int, stamp: int, own_bytes: int) -> None:
    key = TrashKey(account, stamp)
    if (entry := TRASH.get(apply, key)) and (growth := own_bytes + entry.of_guests - entry.size):
        TRASH.put(apply, key, replace(entry, size=entry.size + growth))
        if not entry.is_withheld:
            total = total_of(apply, account)
            TRASH_TOTALS.put(apply, TrashTotalKey(account), replace(total, size=total.size + growth))


def is_withheld(rows: Reader, post_id: int, post: Post) -> bool:
    """Return whether only moderators may see or delete the post, in the trash as elsewhere."""
    return why_hidden(post) == REMOVED or is_held_upload(rows, post_id, post)


def follow_moderation(apply: Apply, post_id: int, post: Post) -> None:
    """Call this when moderators or checks have changed a post, which may be in the trash."""
    if stamp := trash_stamp(post):
        set_withheld(apply, TrashKey(post.author, stamp), post_id, is_withheld(apply, post_id, post))


def set_withheld(apply: Apply, key: TrashKey, item_id: int, withholds: bool) -> None:
    """Does nothing for an album that was trashed with its parent, whose entry has that stamp."""
    if (entry := TRASH.get(apply, key)) and entry.id == item_id and entry.is_withheld != withholds:
        after = replace(entry, is_withheld=withholds)
        if apply.level >= Level.VERSION_1_4:
            after = after if withholds else _delayed(key, after, entry.withheld_ms, apply.now)
            after = replace(after, withheld_ms=apply.now if withholds else 0)
        TRASH.put(apply, key, after)
        _count(apply, key, after, -1 if withholds else 1)


def move(apply: Apply, stamp: int, former: int, account: int) -> None:
    """Give an item to another account of this partition."""
    if entry := TRASH.get(apply, TrashKey(former, stamp)):
        remove(apply, former, stamp)
        TRASH.put(apply, TrashKey(account, stamp), entry)
        if not entry.is_withheld:
            _count(apply, TrashKey(account, stamp), entry, 1)


def by_age(rows: Reader, partition: int) -> Iterator[tuple[int, TrashKey]]:
    """Yield the items that can expire, each with the time from which its age counts; the oldest first."""
    return merge(
        ((time_of(key.stamp), TrashKey(user, key.stamp)) for key, user in TRASH_AGES.scan(rows, partition)),
        ((key.since_ms, TrashKey(user, key.stamp)) for key, user in DELAYED_AGES.scan(rows, partition)),
        key=lambda item: item[0],
    )


def postpone(apply: Apply, key: TrashKey, entry: TrashEntry, stopped_ms: int, resumed_ms: int) -> None:
    """Take this period out of an item's age."""
    set_expiring(apply, key, entry, expires=False)
    TRASH.put(apply, key, after := _delayed(key, entry, stopped_ms, resumed_ms))
    set_expiring(apply, key, after, expires=True)


def _delayed(key: TrashKey, entry: TrashEntry, stopped_ms: int, resumed_ms: int) -> TrashEntry:
    since_ms = time_of(key.stamp) + entry.delay_ms
    return replace(entry, delay_ms=entry.delay_ms + max(0, resumed_ms - max(stopped_ms, since_ms)))


def set_expiring(apply: Apply, key: TrashKey, entry: TrashEntry, *, expires: bool) -> None:
    table: Table[Any, int] = DELAYED_AGES if entry.delay_ms else TRASH_AGES
    age_key = (
        DelayedAgeKey(apply.partition, time_of(key.stamp) + entry.delay_ms, key.stamp)
        if entry.delay_ms
        else TrashAgeKey(apply.partition, key.stamp)
    )
    if expires:
        table.put(apply, age_key, key.account)
    else:
        table.delete(apply, age_key)


def _count(apply: Apply, key: TrashKey, entry: TrashEntry, change: int) -> None:
    set_expiring(apply, key, entry, expires=change > 0)
    total = total_of(apply, key.account)
    total = TrashTotal(
        posts=total.posts + change * (not entry.is_album),
        albums=total.albums + change * entry.is_album,
        size=total.size + change * entry.size,
    )
    if total == EMPTY:
        TRASH_TOTALS.delete(apply, TrashTotalKey(key.account))
    else:
        TRASH_TOTALS.put(apply, TrashTotalKey(key.account), total)


def total_of(rows: Reader, account: int) -> TrashTotal:
    """Return the total of one account, from its partition."""
    return TRASH_TOTALS.get(rows, TrashTotalKey(account)) or EMPTY


def whole_total(rows: Reader, user: int) -> TrashTotal:
    """Return the total of the user and their custodians."""
    totals = [total_of(rows, account) for account in with_held(rows, user)]
    return TrashTotal(*map(sum, zip(*map(msgspec.structs.astuple, totals), strict=True)))
