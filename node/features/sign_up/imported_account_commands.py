"""Accounts that an admin creates for the people of a list, such as a school's classes.

Such an account waits until its owner chooses a password, with a personal link or a one-time password. Both
are computed from the cluster's secret, so nothing is stored or hashed for them, and 2,000 accounts cost 2,000
small commands.

The account keeps a digest of the person's line in the list. When the same list is imported again, the person
is recognised, and no second account is created.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import card_rows, session_commands, waiting_account_commands
from node.features.accounts import commands as accounts
from node.features.accounts.commands import SignedUp, SignUp
from node.features.accounts.members_only_commands import AdminStep, SetMembersOnly, set_members_only
from node.social import site_texts, validation
from node.social.keys import USER_ROWS, CredentialKey, NameKey, UserKey
from node.social.media import check_text
from node.social.records import CREDENTIALS, NAMES, USERS, Credential, UserMore, Waiting
from node.social.visibility import is_retired
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

PERSON_BYTES: Final = 16
GROUP_MAX: Final = 60  # characters
LIFE_MS_MAX: Final = 366 * 24 * 3600 * 1000  # as for invitations

NEW: Final = "new"
WAITING: Final = "waiting"  # known from an earlier import; has not signed in yet
JOINED: Final = "joined"


class ImportedKey(Key, kind=0x52, family=USER_ROWS):
    user: Id


class Imported(msgspec.Struct, array_like=True, frozen=True):
    person: bytes  # a keyed digest of what identifies the person in the list
    group: str  # such as a class


IMPORTED: Final = Table(ImportedKey, Codec(Imported))


class ImportAccount(msgspec.Struct, array_like=True, frozen=True, tag=375):
    """Sent to the partition of the name's keyed hash. Returns `ImportedAccount`. Refused `username_taken` if
    the name belongs to another person, `invalid_field`."""

    username: str
    display_name: str
    person: bytes
    group: str
    by: int  # the admin; 0: the operator
    until_ms: int  # the account is deleted then, unless its owner has chosen a password


class ImportMembersOnlyAccount(msgspec.Struct, array_like=True, frozen=True, tag=2882):
    """Works like `ImportAccount`. It is one command, so that no link ever leads to a public account."""

    account: ImportAccount
    step: AdminStep


class ImportedAccount(msgspec.Struct, array_like=True, frozen=True):
    user: int
    state: str  # NEW | WAITING | JOINED


class ClaimAccount(msgspec.Struct, array_like=True, frozen=True, tag=376):
    """Sent when the owner has chosen a password. Returns `SignedUp`. Refused `invitation_used`,
    `invitation_expired`."""

    user: int
    password_hash: str
    accepted_texts: int
    refresh_hash: bytes  # of the first session's token
    expires_ms: int


class ReplaceCard(msgspec.Struct, array_like=True, frozen=True, tag=3350):
    """Sent by an admin. Ends the account's link and one-time password, which gives it new ones. Refused
    `conflict` if the account has no card."""

    user: int
    until_ms: int  # the account waits at least until then


def import_account(apply: Apply, command: ImportAccount) -> ImportedAccount:
    check_text("group", command.group, GROUP_MAX)
    if len(command.person) != PERSON_BYTES:
        raise Refused("invalid_field", f"person: want {PERSON_BYTES} bytes")
    if not apply.now < command.until_ms <= apply.now + LIFE_MS_MAX:
        raise Refused("invalid_field", "an invitation ends in the future, and within a year")
    record = Imported(command.person, command.group)
    name = NAMES.get(apply, NameKey(apply.partition, validation.folded(command.username)))
    if name is not None and not name.rests_until_ms:
        known = IMPORTED.get(apply, ImportedKey(name.user))
        if known is not None and known.person == command.person:
            if known != record:
                IMPORTED.put(apply, ImportedKey(name.user), record)
            return ImportedAccount(name.user, _extend(apply, name.user, command.until_ms))
    more = UserMore(invited_by=command.by) if command.by else None
    sign_up = SignUp(command.username, command.display_name, "", b"", 0)
    user = accounts.sign_up(apply, sign_up, more, "waiting").user
    IMPORTED.put(apply, ImportedKey(user), record)
    waiting_account_commands.begin(
        apply, user, Waiting(waiting_account_commands.IMPORTED, apply.now, command.until_ms)
    )
    return ImportedAccount(user, NEW)


def import_members_only_account(apply: Apply, command: ImportMembersOnlyAccount) -> ImportedAccount:
    imported = import_account(apply, command.account)
    set_members_only(apply, SetMembersOnly(imported.user, command.step))
    return imported


def _extend(apply: Apply, user: int, until_ms: int) -> str:
    """Let an account from an earlier import wait longer. Returns its state."""
    waiting = waiting_account_commands.find(apply, user)
    if waiting is None:
        return JOINED
    if until_ms > waiting.until_ms:
        waiting_account_commands.end(apply, user)
        waiting_account_commands.begin(apply, user, msgspec.structs.replace(waiting, until_ms=until_ms))
    return WAITING


def has_card(rows: Reader, user: int) -> bool:
    waiting = waiting_account_commands.find(rows, user)
    is_imported = waiting is not None and waiting.kind == waiting_account_commands.IMPORTED
    return is_imported and not is_retired(USERS.get(rows, UserKey(user)))


def replace_card(apply: Apply, command: ReplaceCard) -> None:
    if not has_card(apply, command.user):
        raise Refused("conflict", "this account has no unused card; make a password link instead")
    card_rows.end_card(apply, command.user)
    _extend(apply, command.user, min(command.until_ms, apply.now + LIFE_MS_MAX))


def claim_account(apply: Apply, command: ClaimAccount) -> SignedUp:
    user = command.user
    waiting = waiting_account_commands.find(apply, user)
    if waiting is None or waiting.kind != waiting_account_commands.IMPORTED:
        raise Refused("invitation_used", "this account has a password already")
    account = accounts.require_account(apply, user)
    if account.state != "waiting" or waiting.until_ms <= apply.now or is_retired(account):
        raise Refused("invitation_expired", "this invitation has expired")
    waiting_account_commands.end(apply, user)
    CREDENTIALS.put(apply, CredentialKey(user), Credential(command.password_hash, apply.now))
    more = msgspec.structs.replace(account.more or UserMore(), accepted_terms=command.accepted_texts)
    active = msgspec.structs.replace(account, state="active", more=more if more != UserMore() else None)
    accounts.put(apply, user, account, active)
    site_texts.note_acceptance(apply, user, command.accepted_texts)
    return SignedUp(user, session_commands.begin(apply, user, command.refresh_hash, command.expires_ms))


def forget(apply: Apply, user: int) -> None:
    """Delete the row of a deleted account."""
    if IMPORTED.has(apply, ImportedKey(user)):
        IMPORTED.delete(apply, ImportedKey(user))


def find(rows: Reader, user: int) -> Imported | None:
    return IMPORTED.get(rows, ImportedKey(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    ImportAccount: import_account,
    ImportMembersOnlyAccount: import_members_only_account,
    ClaimAccount: claim_account,
    ReplaceCard: replace_card,
}
