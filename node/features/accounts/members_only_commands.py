"""Whether an account is for members only. Its owner chooses, unless an admin has locked it. The
opening of the site changes nothing for those who wrote while it was closed (`node/social/closed_site.py`)."""

from collections.abc import Callable
from typing import Any, Final, Literal

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.social.closed_site import FIRST_WRITES, FirstWriteKey, KeepForMembers, NoteFirstWrite
from node.social.keys import UserKey
from node.social.media import replace
from node.social.records import USERS, UserMore
from node.social.state_machine import encode
from node.social.stored_notifications import notify
from node.social.visibility import KEPT, is_custodian, is_known_abroad, is_remote, require_local
from storage.ids import compose, partition_of
from storage.keys import after as after_prefix
from storage.rows import Reader

CHOSEN: Final = "chosen"
LOCKED: Final = "locked"
ID_BYTES: Final = 8
STEP_ACCOUNTS: Final = 100  # that one `KeepForMembers` reads
ACCOUNT_CHANGES_MAX: Final = 50  # rows that hiding one account changes, with room to spare

# Admins cannot clear the setting, so only its owner makes an account public.
AdminStep = Literal["set", "lock", "unlock"]
Step = Literal[AdminStep, "clear"]
# The next `UserMore.members_only`, by step and present value. A missing pair is refused.
NEXT: Final[dict[Step, dict[str, str]]] = {
    "set": {"": CHOSEN, KEPT: CHOSEN, CHOSEN: CHOSEN, LOCKED: LOCKED},
    "lock": {"": LOCKED, KEPT: LOCKED, CHOSEN: LOCKED, LOCKED: LOCKED},
    "unlock": {"": "", KEPT: KEPT, CHOSEN: CHOSEN, LOCKED: CHOSEN},
    "clear": {"": "", KEPT: "", CHOSEN: ""},
}


class SetMembersOnly(msgspec.Struct, array_like=True, frozen=True, tag=2880):
    """Refused `not_found`, `invalid_field` (a remote account), `forbidden` (it is locked)."""

    user: int
    step: Step = "set"


class LeaveFederation(msgspec.Struct, array_like=True, frozen=True, tag=2880):
    """Work, which `federation/account_commands.py` does."""

    user: int


def members_only_of(rows: Reader, user: int) -> str:
    """Return "", KEPT, CHOSEN or LOCKED."""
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
    if (more.members_only, after) == (KEPT, ""):  # It has never left federation.
        accounts.put(apply, command.user, account, replace(account, more=replace(more, members_only="")))
        return
    if is_known_abroad(account):
        apply.add_work(encode(LeaveFederation(command.user)))
    # An account that becomes public must opt in to federation. Until then, one that never federated keeps
    # None, so that its name is free again after a deletion.
    federates = None if after and more.federates is None else False
    more = replace(more, members_only=after, federates=federates)
    accounts.put(apply, command.user, account, replace(account, more=more))


def note_first_write(apply: Apply, command: NoteFirstWrite) -> None:
    key, account = FirstWriteKey(command.user), USERS.get(apply, UserKey(command.user))
    # A remote account gets the row too, so that its later writes need no second command.
    is_person = account is not None and account.state != "deleted" and not is_custodian(account)
    if is_person and not FIRST_WRITES.has(apply, key):
        FIRST_WRITES.put(apply, key, apply.mint())


def keep_for_members(apply: Apply, command: KeepForMembers) -> int:
    family = UserKey(compose(0, apply.partition, 0)).encode()[: -ID_BYTES - 1]
    user = command.after
    for _ in range(STEP_ACCOUNTS):
        if not apply.has_room(ACCOUNT_CHANGES_MAX):
            break
        # All rows of a user lie together, so each scan begins behind them.
        start = after_prefix(family + user.to_bytes(ID_BYTES))
        key = next((key for key, _ in apply.scan(start, after_prefix(family))), None)
        if key is None:
            return 0
        user = int.from_bytes(key[len(family) :][:ID_BYTES])
        if partition_of(user) == apply.partition:
            _keep(apply, user, command.closed_ms)
    return user


def _keep(apply: Apply, user: int, closed_ms: int) -> None:
    account, since = USERS.get(apply, UserKey(user)), FIRST_WRITES.get(apply, FirstWriteKey(user))
    if since is not None:
        FIRST_WRITES.delete(apply, FirstWriteKey(user))
    if account is None or account.state == "deleted" or is_remote(account) or is_custodian(account):
        return
    if account.created_ms >= closed_ms:
        since = 0
    more = account.more or UserMore()
    if since is None or more.members_only:
        return
    kept = replace(account, more=replace(more, members_only=KEPT))
    accounts.put(apply, user, account, kept, members_only_since=since)
    notify(apply, user, "site_opened", by=0)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    SetMembersOnly: set_members_only,
    NoteFirstWrite: note_first_write,
    KeepForMembers: keep_for_members,
}
