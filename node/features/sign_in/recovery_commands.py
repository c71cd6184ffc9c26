"""New passwords for people who forgot theirs: with a link that works once, or with a recovery code.

The link comes by mail, or from an admin. Only an admin's link can also remove the second factor: whoever
reads somebody's mails must not get past it. A recovery code replaces the password only on accounts without a
second factor, because with one it is the second factor.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import card_rows, second_factor_commands, session_commands
from node.features.mail import address_commands, queue_commands, throttle
from node.features.mail.address_commands import RECOVER
from node.features.mail.queue_commands import Letter
from node.features.sign_in import second_step_commands
from node.social.keys import USER_ROWS, CredentialKey, UserKey
from node.social.records import CREDENTIALS, USERS
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

MAILED_LINK_MS: Final = 3_600_000
ADMIN_LINK_MS: Final = 24 * 3_600_000
# Anybody can ask for a link for any account, so its owner gets few mails.
MAIL_MS: Final = 20 * 60_000
MAILS_MAX: Final = 3


class RecoveryKey(Key, kind=0x61, family=USER_ROWS):
    user: Id


class Link(msgspec.Struct, array_like=True, frozen=True):
    """Ends with the password that the user had when it was made; a mailed one also with the address."""

    number: int
    until_ms: int
    password_ms: int  # the `changed_ms` of that password
    removes_factors: bool


class Recovery(msgspec.Struct, frozen=True, omit_defaults=True):
    """Stored as a map, so that fields can be added. There is one link of each kind: anybody can ask for a
    mailed one, which must not replace that of an admin."""

    mailed: Link | None = None
    by_admin: Link | None = None
    mails_due_ms: int = 0  # limits mails (`mail/throttle.py`)


RECOVERIES: Final = Table(RecoveryKey, Codec(Recovery))


class MailRecoveryLink(msgspec.Struct, array_like=True, frozen=True, tag=455):
    """Returns None. Refused `not_found` (no confirmed address), `rate_limited`."""

    user: int
    letter: Letter


class MakeRecoveryLink(msgspec.Struct, array_like=True, frozen=True, tag=456):
    """Sent by an admin. Returns `Made`. Refused `not_found`."""

    user: int
    removes_factors: bool


class Made(msgspec.Struct, array_like=True, frozen=True):
    link: int
    until_ms: int


class UseRecoveryLink(msgspec.Struct, array_like=True, frozen=True, tag=457):
    """Sets a new password and ends all sessions. Refused `link_ended`."""

    user: int
    link: int
    password_hash: str


class UseRecoveryCode(msgspec.Struct, array_like=True, frozen=True, tag=461):
    """Sets a new password and ends all sessions. Refused `wrong_code`, and `second_factor_needed` if the
    account has a second factor."""

    user: int
    code: bytes  # its digest
    password_hash: str


def mail_recovery_link(apply: Apply, command: MailRecoveryLink) -> None:
    user = command.user
    address, before = address_commands.read(apply, user).confirmed, _read(apply, user)
    if address is None:
        raise Refused("not_found", "this account has no confirmed address")
    mails_due_ms = throttle.spend(before.mails_due_ms, apply.now, MAIL_MS, MAILS_MAX)
    if mails_due_ms is None:
        raise Refused("rate_limited", "this account got several links already")
    link = _new_link(apply, user, MAILED_LINK_MS, removes_factors=False)
    row = msgspec.structs.replace(before, mailed=link, mails_due_ms=mails_due_ms)
    RECOVERIES.put(apply, RecoveryKey(user), row)
    queue_commands.add(apply, user, address.text, command.letter, MAILED_LINK_MS, RECOVER, link.number)


def make_recovery_link(apply: Apply, command: MakeRecoveryLink) -> Made:
    user = command.user
    _require_credential(apply, user, "not_found", f"there is no user {user}")
    link = _new_link(apply, user, ADMIN_LINK_MS, removes_factors=command.removes_factors)
    RECOVERIES.put(apply, RecoveryKey(user), msgspec.structs.replace(_read(apply, user), by_admin=link))
    card_rows.end_card(apply, user)
    return Made(link.number, link.until_ms)


def _new_link(apply: Apply, user: int, life_ms: int, *, removes_factors: bool) -> Link:
    return Link(apply.mint(), apply.now + life_ms, _password_ms(apply, user), removes_factors)


def _password_ms(rows: Reader, user: int) -> int:
    credential = CREDENTIALS.get(rows, CredentialKey(user))
    return credential.changed_ms if credential else 0


def require_link(rows: Reader, user: int, number: int, now: int) -> Link:
    """Return a link that can still be used. Raises Refused link_ended."""
    row = _read(rows, user)
    is_current = row.mailed is not None and row.mailed.number > address_commands.read(rows, user).since
    links = [
        link
        for link in (row.mailed if is_current else None, row.by_admin)
        if link is not None and link.number == number
    ]
    if not links or links[0].until_ms <= now or links[0].password_ms != _password_ms(rows, user):
        raise Refused("link_ended", "this link was used, replaced or has expired: ask for a new one")
    return links[0]


def use_recovery_link(apply: Apply, command: UseRecoveryLink) -> None:
    user, row = command.user, _read(apply, command.user)
    link = require_link(apply, user, command.link, apply.now)
    _reset(apply, user, command.password_hash)
    RECOVERIES.put(apply, RecoveryKey(user), Recovery(mails_due_ms=row.mails_due_ms))
    if link.removes_factors:
        second_factor_commands.clear(apply, user)


def use_recovery_code(apply: Apply, command: UseRecoveryCode) -> None:
    user = command.user
    if not second_step_commands.use_recovery_code(apply, user, command.code):
        raise Refused("wrong_code", "wrong username or recovery code")
    if second_factor_commands.is_needed(apply, user):
        raise Refused("second_factor_needed", "here, recovery codes replace only the second factor")
    _reset(apply, user, command.password_hash)


def _reset(apply: Apply, user: int, password_hash: str) -> None:
    _require_credential(apply, user, "link_ended", "this account was deleted")
    session_commands.reset_password(apply, session_commands.ResetPassword(user, password_hash))


def _require_credential(apply: Apply, user: int, code: str, detail: str) -> None:
    if not USERS.has(apply, UserKey(user)) or not CREDENTIALS.has(apply, CredentialKey(user)):
        raise Refused(code, detail)


def _read(rows: Reader, user: int) -> Recovery:
    return RECOVERIES.get(rows, RecoveryKey(user)) or Recovery()


def clear(apply: Apply, user: int) -> None:
    if RECOVERIES.has(apply, RecoveryKey(user)):
        RECOVERIES.delete(apply, RecoveryKey(user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    MailRecoveryLink: mail_recovery_link,
    MakeRecoveryLink: make_recovery_link,
    UseRecoveryLink: use_recovery_link,
    UseRecoveryCode: use_recovery_code,
}
