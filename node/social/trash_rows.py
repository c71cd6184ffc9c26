"""Lists the posts and albums in the trash (`node/features/trash/`), by account and by age.

Each has a *stamp*, minted when it was trashed, which its own row has too. The account is in the item's
partition, so it may be a custodian (`custody.py`).
"""

from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social.custody import with_held
from node.social.held_uploads import is_held_upload
from node.social.keys import USER_ROWS
from node.social.post_states import REMOVED, trash_stamp, why_hidden
from node.social.records import Post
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


class TrashEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    id: int
    is_album: bool = False
    size: int = 0  # bytes that deleting it frees
    of_guests: int = 0  # those of them that guests have added
    is_withheld: bool = False  # it is kept for moderators: it has no age, and is not in the total


class TrashTotal(msgspec.Struct, frozen=True, omit_defaults=True):
    posts: int = 0
    albums: int = 0
    size: int = 0  # bytes


TRASH: Final = Table(TrashKey, Codec(TrashEntry))
TRASH_TOTALS: Final = Table(TrashTotalKey, Codec(TrashTotal))
TRASH_AGES: Final = Table(TrashAgeKey, Codec(int))  # the account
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
    if not trash_stamp(post):
        return
    key, withholds = TrashKey(post.author, trash_stamp(post)), is_withheld(apply, post_id, post)
    if (entry := TRASH.get(apply, key)) and entry.is_withheld != withholds:
        TRASH.put(apply, key, replace(entry, is_withheld=withholds))
        _count(apply, key, entry, -1 if withholds else 1)


def _count(apply: Apply, key: TrashKey, entry: TrashEntry, change: int) -> None:
    if change > 0:
        TRASH_AGES.put(apply, TrashAgeKey(apply.partition, key.stamp), key.account)
    else:
        TRASH_AGES.delete(apply, TrashAgeKey(apply.partition, key.stamp))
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
