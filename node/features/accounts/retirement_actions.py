"""Retires and reinstates accounts, and says beforehand what that stops."""

from collections.abc import Collection, Sequence
from functools import partial
from itertools import islice
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.accounts.pause_commands import RetireAccount
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.custody import MOVED, MovedKey
from node.social.guest_links import all_own_links, find_link
from node.social.keys import NameKey, UserKey
from node.social.records import NAMES, USERS, User
from node.social.visibility import has_left, is_custodian, is_retired, require_local, user_not_found
from storage.ids import partition_of
from storage.rows import Reader

READ_AT_ONCE: Final = 200  # links or names, between two pauses for requests
LAST_ADMIN: Final = "the last admin cannot be retired; make somebody else an admin first"


class Retirement(msgspec.Struct, frozen=True):
    """An account that is about to be retired."""

    id: str
    username: str
    display_name: str
    retired: bool  # already
    guest_links: int  # that work now, and would stop


async def preview(caller: Caller, users: Sequence[int]) -> list[Retirement]:
    """Return what `retire` would stop. Raises the same errors."""
    caller.require_admin()
    accounts = await _require_retirable(caller.node, users)
    return [
        Retirement(
            str(user), account.username, account.display_name, is_retired(account),
            await count_guest_links(caller.node, user),
        )
        for user, account in accounts.items()
    ]  # fmt: skip


async def retire(caller: Caller, users: Sequence[int]) -> None:
    """Check all accounts, then retire them. Raises Refused `not_found`, `invalid_field` for an account of
    another server, and `conflict` if no admin would remain."""
    caller.require_admin()
    node = caller.node
    for user, account in (await _require_retirable(node, users)).items():
        if is_retired(account):
            continue
        await _mark(caller, user, is_retired=True)
        # Accounts are in different partitions. Of two requests that retire the last two admins at once, at
        # least one sees the other's write here.
        if account.role == "admin":
            try:
                await _require_other_admin(node, [user])
            except Exception:
                await _mark(caller, user, is_retired=False)
                raise
        await caller.audit("retire", account.username)
    caller.note.is_change = False  # also if all were retired before


async def reinstate(caller: Caller, users: Sequence[int]) -> None:
    """Raises Refused `not_found`, `invalid_field`."""
    caller.require_admin()
    for user, account in (await _require_accounts(caller.node, users)).items():
        if is_retired(account):
            await _mark(caller, user, is_retired=False)
            await caller.audit("reinstate", account.username)
    caller.note.is_change = False


async def _mark(caller: Caller, user: int, *, is_retired: bool) -> None:
    command = RetireAccount(user, is_retired)
    await caller.do(partition_of(user), command, grows=False, step=f"retired {user} {is_retired}")
    await caller.node.database.require_visible(partition_of(user))


async def _require_accounts(node: Node, users: Sequence[int]) -> dict[int, User]:
    """Return the accounts in the given order. Raises Refused `not_found`, `invalid_field`."""
    await node.database.require_current(*set(map(partition_of, users)) & set(range(node.partitions)))
    with node.database.read() as rows:
        stored = USERS.get_many(rows, map(UserKey, users))
        require_local(rows, users, "retired")
    for user in users:
        if (
            (account := stored.get(UserKey(user))) is None
            or account.state == "deleted"
            or is_custodian(account)
        ):
            raise user_not_found(user)
    return {user: stored[UserKey(user)] for user in users}


async def _require_retirable(node: Node, users: Sequence[int]) -> dict[int, User]:
    accounts = await _require_accounts(node, users)
    if any(account.role == "admin" and not is_retired(account) for account in accounts.values()):
        await _require_other_admin(node, accounts)
    return accounts


async def _require_other_admin(node: Node, leavers: Collection[int]) -> None:
    """Require an admin who can sign in. Raises Refused `conflict`."""
    await node.database.require_current(*range(node.partitions))

    def step(start: NameKey, rows: Reader) -> tuple[bool, NameKey | None]:
        names = list(islice(NAMES.scan(rows, start.partition, beyond=start), READ_AT_ONCE))
        others = [UserKey(name.user) for _, name in names if name.user and name.user not in leavers]
        accounts = USERS.get_many(rows, others).values()
        has_admin = any(account.role == "admin" and not has_left(account) for account in accounts)
        return has_admin, names[-1][0] if len(names) == READ_AT_ONCE else None

    for partition in range(node.partitions):  # No table lists the admins.
        start: NameKey | None = NameKey(partition, "")
        while start is not None:
            has_admin, start = await node.database.with_rows(partial(step, start))
            if has_admin:
                return
            await trio.lowlevel.checkpoint()
    raise Refused("conflict", LAST_ADMIN)


async def count_guest_links(node: Node, user: int) -> int:
    """Return the number of the user's links that guests can use now."""

    def step(after: int | None, rows: Reader) -> tuple[int, int | None]:
        links = [link for link, _ in islice(all_own_links(rows, user, after), READ_AT_ONCE)]
        holders = {link: MOVED.get(rows, MovedKey(link)) or user for link in links}
        working = sum(find_link(rows, holder, link, now_ms()) is not None for link, holder in holders.items())
        return working, links[-1] if len(links) == READ_AT_ONCE else None

    count, after = await node.database.with_rows(partial(step, None))
    while after is not None:
        await trio.lowlevel.checkpoint()
        working, after = await node.database.with_rows(partial(step, after))
        count += working
    return count
