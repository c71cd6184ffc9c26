"""Limits for new accounts: how much they may post, comment, follow and link in a day.

The counts are rows of the account, so they are the same whichever node receives a request. Before a new
account acts, its own partition counts that (`UseAllowance`), because a comment or a follow is a command to
another partition. The limits are settings, which the command contains.

Accounts made with an invitation have no such limits, and neither do moderators and admins: somebody knows
them.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.keys import USER_ROWS
from node.social.records import User
from node.social.visibility import require_active_user
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

DAY_MS: Final = 24 * 3600 * 1000
HOUR_MS: Final = 3600 * 1000

POSTS: Final = "posts"
COMMENTS: Final = "comments"
FOLLOWS: Final = "follows"
LINKS: Final = "links"
KINDS: Final = (POSTS, COMMENTS, FOLLOWS, LINKS)


class AllowanceKey(Key, kind=0x4C, family=USER_ROWS):
    user: Id


class Allowance(msgspec.Struct, array_like=True, frozen=True):
    since_ms: int  # when the day began in which these were counted
    used: tuple[int, ...]  # in the order of KINDS


ALLOWANCES: Final = Table(AllowanceKey, Codec(Allowance))


class Use(msgspec.Struct, array_like=True, frozen=True):
    kind: str  # one of KINDS
    count: int
    most: int  # in a day


class UseAllowance(msgspec.Struct, array_like=True, frozen=True, tag=356):
    """Counts what a new account is about to do. Refused `new_account_limit`, `unauthenticated`."""

    user: int
    new_ms: int  # how long an account is new
    uses: tuple[Use, ...]


def is_new(user: User, now: int, new_ms: int) -> bool:
    """Return whether the limits apply to the account."""
    is_known = user.role != "user" or (user.more is not None and bool(user.more.invitation))
    return not is_known and now < user.created_ms + new_ms


def use_allowance(apply: Apply, command: UseAllowance) -> None:
    if not is_new(require_active_user(apply, command.user), apply.now, command.new_ms):
        return
    ALLOWANCES.put(apply, AllowanceKey(command.user), allowance_after(apply, command, apply.now))


def allowance_after(rows: Reader, command: UseAllowance, now: int) -> Allowance:
    """Raises Refused `new_account_limit`."""
    held = ALLOWANCES.get(rows, AllowanceKey(command.user))
    if held is None or held.since_ms + DAY_MS <= now:
        held = Allowance(now, (0,) * len(KINDS))
    used = dict(zip(KINDS, held.used, strict=False))
    for use in command.uses:
        if use.kind not in used or use.count < 0:
            raise Refused("invalid_field", f"uses: want some of {', '.join(KINDS)}")
        used[use.kind] += use.count
        if use.count and used[use.kind] > use.most:
            hours = (held.since_ms + DAY_MS - now) // HOUR_MS + 1
            detail = f"{use.kind}: a new account can make {use.most} in a day; try again in {hours} h"
            raise Refused("new_account_limit", detail)
    return Allowance(held.since_ms, tuple(used.values()))


def clear(apply: Apply, user: int) -> None:
    """Delete the counts of a deleted account."""
    if ALLOWANCES.has(apply, AllowanceKey(user)):
        ALLOWANCES.delete(apply, AllowanceKey(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {UseAllowance: use_allowance}
