"""Changing one's username, and finding an account by its present one."""

from cluster.clock import now_ms
from node.features.accounts.username_commands import (
    CHANGES_MAX,
    NAMES_MAX,
    PERIOD_DAYS,
    TakeUsername,
    next_change_ms,
    usernames_of,
)
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.keys import UserKey
from node.social.people import rfc3339, usernames
from node.social.records import USERS
from node.social.validation import check_username, folded
from storage.ids import partition_of


async def change_username(caller: Caller, username: str) -> None:
    """Raises Problem conflict if a limit is reached, and text_not_allowed; Refused `username_taken`,
    `invalid_field`."""
    node = caller.node
    caller.require_session()
    check_username(username)
    await node.database.require_current(caller.home)
    if not _needs_change(caller, username):
        return
    command = TakeUsername(caller.user, username)
    await caller.do(node.partition_of_name(username), command, delivered_to=caller.home)
    await node.database.require_current(caller.home)
    _needs_change(caller, username)  # another change may have reached a limit first


def _needs_change(caller: Caller, username: str) -> bool:
    """Return whether the account has another name. Raises Problem conflict if it has to keep that."""
    with caller.node.database.read() as rows:
        account = USERS.get(rows, UserKey(caller.user))
        if account is None or account.username == username:
            return False
        own = usernames_of(rows, caller.user, account)
    if (next_ms := next_change_ms(own)) > now_ms():
        limit = f"a username can be changed {CHANGES_MAX} times in {PERIOD_DAYS} days"
        raise Problem("conflict", f"{limit}; try again after {rfc3339(next_ms)}")
    if len({folded(username), *(name for _, name in own.names)}) > NAMES_MAX:
        raise Problem("conflict", f"you have had {NAMES_MAX} usernames; choose one of them")
    return True


async def user_signing_in(node: Node, username: str) -> int:
    """Return the account whose present name this is, or 0, after this node has caught up with its rows.
    Former names do not sign in: attempts are counted by name, so each would allow more guesses."""
    if "@" in username:  # an account of another server
        return 0
    home = node.partition_of_name(username)
    await node.database.require_current(home)
    with node.database.read() as rows:
        user = node.find_user(rows, username) or 0
    if user and partition_of(user) != home:
        await node.database.require_current(partition_of(user))
    with node.database.read() as rows:
        return user if user and folded(usernames(rows, {user}).get(user, "")) == folded(username) else 0
