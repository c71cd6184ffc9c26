"""Follows an account whose owner is suspended, retired or paused, or returns. Only from level 14 on.

The clock of an absent member's trash stands still, because nobody can restore anything from it. The member's
custodians may be in other partitions, so each has a clock of its own. While a clock is stopped, the expiry
takes due items out of its index. When it resumes, work makes each item younger, and indexes it again.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social import trash_rows
from node.social.custody import CUSTODIANS, CustodianKey, holder_of, is_elsewhere
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION, USER_ROWS, UserKey
from node.social.moderator_news import MemberAbsent
from node.social.records import USERS, User
from node.social.state_machine import encode
from node.social.trash_rows import TRASH, TrashKey
from node.social.visibility import is_custodian, is_locked_out, is_remote
from storage.ids import partition_of
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Table

ITEMS_AT_ONCE: Final = 400  # of a trash, with three changes each; or custodians, with two


class TrashClockKey(Key, kind=0x4A, family=USER_ROWS):
    """Exists from the stop of a trash that has items until all of them are indexed again."""

    account: Id


class TrashClock(msgspec.Struct, array_like=True, frozen=True):
    stopped_ms: int  # 0: unknown, because that was below level 14
    resumed_ms: int = 0


TRASH_CLOCKS: Final = Table(TrashClockKey, Codec(TrashClock))


class HolderChanged(msgspec.Struct, array_like=True, frozen=True, tag=3241):
    """Sent to a custodian's partition: its holder is absent now, or has returned."""

    custodian: int
    holder: int
    is_absent: bool


class TellCustodians(msgspec.Struct, array_like=True, frozen=True, tag=3241):
    """Work: send `HolderChanged` to the user's custodians above `after`."""

    user: int
    is_absent: bool
    after: int = 0


class ResumeTrash(msgspec.Struct, array_like=True, frozen=True, tag=3242):
    """Work: give the items below the stamp `before` the time for which their clock stood still."""

    account: int
    clock: TrashClock
    before: int


def is_absent(account: User | None) -> bool:
    if account is None or is_custodian(account) or is_remote(account):
        return False
    return account.state == "suspended" or is_locked_out(account)


def follow_account(apply: Apply, user: int, before: User, after: User) -> None:
    """Call this after each change of an account."""
    if apply.level < Level.VERSION_1_4:
        return
    if after.state == "deleted":
        if TRASH_CLOCKS.has(apply, TrashClockKey(user)):
            TRASH_CLOCKS.delete(apply, TrashClockKey(user))
    elif (leaves := is_absent(after)) != is_absent(before):
        (stop_clock if leaves else resume_clock)(apply, user)
        if any(CUSTODIANS.scan(apply, user)):
            apply.add_work(encode(TellCustodians(user, leaves)))
        if leaves:
            apply.send(SITE_PARTITION, encode(MemberAbsent(user)))


def tell_custodians(apply: Apply, work: TellCustodians) -> TellCustodians | None:
    scan = CUSTODIANS.scan(apply, work.user, beyond=CustodianKey(work.user, work.after))
    custodians = [key.custodian for key, _ in islice(scan, ITEMS_AT_ONCE)]
    for custodian in custodians:
        apply.send(partition_of(custodian), encode(HolderChanged(custodian, work.user, work.is_absent)))
    return replace(work, after=custodians[-1]) if len(custodians) == ITEMS_AT_ONCE else None


def holder_changed(apply: Apply, _: int, message: HolderChanged) -> None:
    if holder_of(apply, message.custodian) == message.holder:
        (stop_clock if message.is_absent else resume_clock)(apply, message.custodian)


# --- the clock of a trash ------------------------------------------------------------------------------
def clock_of(apply: Apply, account: int) -> TrashClock | None:
    """Return None while the clock runs, and all items are indexed."""
    if apply.level < Level.VERSION_1_4:
        return None
    if clock := TRASH_CLOCKS.get(apply, TrashClockKey(account)):
        return clock
    user = holder_of(apply, account) or account
    owner = None if is_elsewhere(apply, user) else USERS.get(apply, UserKey(user))
    return TrashClock(0) if is_absent(owner) else None


def stop_clock(apply: Apply, account: int) -> None:
    if any(TRASH.scan(apply, account)):
        TRASH_CLOCKS.put(apply, TrashClockKey(account), TrashClock(apply.now))


def resume_clock(apply: Apply, account: int) -> None:
    """Without a known stop, each item gets its whole time again."""
    stopped = TRASH_CLOCKS.get(apply, TrashClockKey(account))
    if (stopped and not stopped.resumed_ms) or (not stopped and any(TRASH.scan(apply, account))):
        clock = TrashClock(stopped.stopped_ms if stopped else 0, apply.now)
        TRASH_CLOCKS.put(apply, TrashClockKey(account), clock)
        apply.add_work(encode(ResumeTrash(account, clock, apply.mint())))


def resume_trash(apply: Apply, work: ResumeTrash) -> ResumeTrash | None:
    scan = TRASH.scan(apply, work.account, beyond=TrashKey(work.account, work.before))
    entries = list(islice(scan, ITEMS_AT_ONCE))
    for key, entry in entries:
        if not entry.is_withheld:  # Its clock goes on standing still.
            trash_rows.postpone(apply, key, entry, work.clock.stopped_ms, work.clock.resumed_ms)
    if len(entries) == ITEMS_AT_ONCE:
        return replace(work, before=entries[-1][0].stamp)
    if TRASH_CLOCKS.get(apply, TrashClockKey(work.account)) == work.clock:
        TRASH_CLOCKS.delete(apply, TrashClockKey(work.account))
    return None


_Functions = dict[type, Callable[..., Any]]
MESSAGES: Final[_Functions] = {HolderChanged: holder_changed}
WORK: Final[_Functions] = {TellCustodians: tell_custodians, ResumeTrash: resume_trash}
