"""Stops the access of an account's owner. Sessions, keys and subscriptions stay, and work again later.

The identity provider pauses an account, and an admin retires it. Each has its own mark, so neither undoes the
other.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.accounts import commands as accounts
from node.social.records import UserMore
from node.social.visibility import require_local


class RetireAccount(msgspec.Struct, array_like=True, frozen=True, tag=3031):
    """Retires or reinstates. Refused `not_found`, `invalid_field` (a remote account)."""

    user: int
    is_retired: bool


def set_paused(apply: Apply, user: int, *, is_paused: bool) -> None:
    account = accounts.require_account(apply, user)
    more = account.more or UserMore()
    if more.paused != is_paused:
        accounts.put(apply, user, account, replace(account, more=replace(more, paused=is_paused)))


def retire_account(apply: Apply, command: RetireAccount) -> None:
    account = accounts.require_account(apply, command.user)
    require_local(apply, [command.user], "retired")
    more = account.more or UserMore()
    if more.retired != command.is_retired:
        after = replace(account, more=replace(more, retired=command.is_retired))
        accounts.put(apply, command.user, account, after)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {RetireAccount: retire_account}
