"""Whether an account is for members only. Its owner chooses, unless an admin has locked it."""

from collections.abc import Callable
from typing import Any, Final, Literal

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.social.keys import UserKey
from node.social.media import replace
from node.social.records import USERS, UserMore
from node.social.state_machine import encode
from node.social.visibility import is_known_abroad, require_local
from storage.rows import Reader

CHOSEN: Final = "chosen"
LOCKED: Final = "locked"

# Admins cannot clear the setting, so only its owner makes an account public.
AdminStep = Literal["set", "lock", "unlock"]
Step = Literal[AdminStep, "clear"]
# The next `UserMore.members_only`, by step and present value. A missing pair is refused.
NEXT: Final[dict[Step, dict[str, str]]] = {
    "set": {"": CHOSEN, CHOSEN: CHOSEN, LOCKED: LOCKED},
    "lock": {"": LOCKED, CHOSEN: LOCKED, LOCKED: LOCKED},
    "unlock": {"": "", CHOSEN: CHOSEN, LOCKED: CHOSEN},
    "clear": {"": "", CHOSEN: ""},
}


class SetMembersOnly(msgspec.Struct, array_like=True, frozen=True, tag=2880):
    """Refused `not_found`, `invalid_field` (a remote account), `forbidden` (it is locked)."""

    user: int
    step: Step = "set"


class LeaveFederation(msgspec.Struct, array_like=True, frozen=True, tag=2880):
    """Work, which `federation/account_commands.py` does."""

    user: int


def members_only_of(rows: Reader, user: int) -> str:
    """Return "", CHOSEN or LOCKED."""
    account = USERS.get(rows, UserKey(user))
    return account.more.members_only if account and account.more else ""


def set_members_only(apply: Apply, command: SetMembersOnly) -> None:
    account = accounts.require_account(apply, command.user)
    require_local(apply, [command.user], "for members only")
    more = account.more or UserMore()
    after = NEXT[command.step].get(more.members_only)
    if after is None:
        raise Refused("forbidden", "an admin has locked this account for members only; ask them to unlock it")
    if after == more.members_only:
        return
    if is_known_abroad(account):
        apply.add_work(encode(LeaveFederation(command.user)))
    # An account that becomes public must opt in to federation. Until then, one that never federated keeps
    # None, so that its name is free again after a deletion.
    federates = None if after and more.federates is None else False
    more = replace(more, members_only=after, federates=federates)
    accounts.put(apply, command.user, account, replace(account, more=more))


COMMANDS: Final[dict[type, Callable[..., Any]]] = {SetMembersOnly: set_members_only}
