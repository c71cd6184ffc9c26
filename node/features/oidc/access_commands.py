"""The access of a linked account: the provider renews it, sets its role, and can end its sessions."""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.accounts import commands as accounts
from node.features.accounts.pause_commands import set_paused
from node.features.accounts.provider_rows import (
    PROVIDER_LINKS,
    ProviderLink,
    ProviderLinkKey,
    find_link,
    require_link,
)
from node.features.accounts.session_commands import EndSession, end_session
from node.features.mail import address_commands, queue_commands
from node.features.mail.queue_commands import Letter
from node.features.oidc.rows import ACCESS_DEADLINES, PAUSE, REMINDER, DeadlineKey
from node.social import session_details, stored_notifications
from node.social.records import SESSIONS
from node.social.visibility import is_retired
from storage.rows import PRESENT, Reader

PAUSED_AT_ONCE: Final = 100  # accounts; a few changes each
REMINDER_MAIL_MS: Final = 3 * 86_400_000  # for the mail server to accept it


class Confirmation(msgspec.Struct, array_like=True, frozen=True):
    """The provider's statement about an admitted person."""

    at_ms: int
    role: str
    provider_session: bytes  # the digest of the `sid`, or empty
    email: str
    language: str
    has_auth_time: bool


class RenewAccess(msgspec.Struct, array_like=True, frozen=True, tag=2888):
    """Refused `unauthenticated` if the account does not belong to the identity."""

    user: int
    identity: bytes
    confirmation: Confirmation
    session: int = 0  # which goes on, and from now on ends with the provider's session


class WithdrawAccess(msgspec.Struct, array_like=True, frozen=True, tag=2889):
    """Pauses an account whose owner is no longer admitted. Refused like `RenewAccess`."""

    user: int
    identity: bytes


class PauseLeavers(msgspec.Struct, array_like=True, frozen=True, tag=2890):
    """Returns the number of accounts that were paused."""

    access_ms: int


class RemindToRenew(msgspec.Struct, array_like=True, frozen=True, tag=2891):
    """Takes effect once for each period."""

    user: int
    confirmed_ms: int
    letter: Letter | None


class EndProviderSessions(msgspec.Struct, array_like=True, frozen=True, tag=2892):
    user: int
    provider_session: bytes  # empty: all sessions of the account


def renew_access(apply: Apply, command: RenewAccess) -> None:
    user, confirmation = command.user, command.confirmation
    link = require_link(apply, user, command.identity)
    clear_deadline(apply, user, link)
    link = replace(
        link, confirmed_ms=confirmation.at_ms, email=confirmation.email, language=confirmation.language,
        has_auth_time=link.has_auth_time or confirmation.has_auth_time,
    )  # fmt: skip
    PROVIDER_LINKS.put(apply, ProviderLinkKey(user), link)
    for step in (REMINDER, PAUSE):
        ACCESS_DEADLINES.put(apply, DeadlineKey(apply.partition, step, link.confirmed_ms, user), PRESENT)
    set_paused(apply, user, is_paused=False)
    accounts.put_role(apply, user, max(link.given_role, confirmation.role, key=accounts.ROLES.index))
    session_details.change(apply, user, command.session, provider_session=confirmation.provider_session)


def clear_deadline(apply: Apply, user: int, link: ProviderLink) -> None:
    for step in (REMINDER, PAUSE):
        if ACCESS_DEADLINES.has(apply, key := DeadlineKey(apply.partition, step, link.confirmed_ms, user)):
            ACCESS_DEADLINES.delete(apply, key)
        elif step == REMINDER and link.confirmed_ms:
            stored_notifications.retract(apply, user, "access_ending", by=0, subject=0)


def withdraw_access(apply: Apply, command: WithdrawAccess) -> None:
    _pause(apply, command.user, require_link(apply, command.user, command.identity))


def _pause(apply: Apply, user: int, link: ProviderLink) -> None:
    clear_deadline(apply, user, link)
    set_paused(apply, user, is_paused=True)
    accounts.put_role(apply, user, link.given_role, notifies=False)


def next_pause_ms(access_ms: int, rows: Reader, partition: int) -> int | None:
    first = next(ACCESS_DEADLINES.scan(rows, partition, PAUSE), None)
    return first[0].confirmed_ms + access_ms if first else None


def pause_leavers(apply: Apply, command: PauseLeavers) -> int:
    oldest = islice(ACCESS_DEADLINES.scan(apply, apply.partition, PAUSE), PAUSED_AT_ONCE)
    leavers = [key.user for key, _ in oldest if key.confirmed_ms + command.access_ms <= apply.now]
    for user in leavers:
        if link := find_link(apply, user):
            _pause(apply, user, link)
    return len(leavers)


def remind_to_renew(apply: Apply, command: RemindToRenew) -> None:
    user, link = command.user, find_link(apply, command.user)
    key = DeadlineKey(apply.partition, REMINDER, command.confirmed_ms, user)
    if link is None or not ACCESS_DEADLINES.has(apply, key):
        return
    ACCESS_DEADLINES.delete(apply, key)
    if (account := accounts.require_account(apply, user)).state != "active" or is_retired(account):
        return
    stored_notifications.notify(apply, user, "access_ending", by=0)
    confirmed = address_commands.read(apply, user).confirmed
    if command.letter and (address := confirmed.text if confirmed else link.email):
        queue_commands.add(apply, user, address, command.letter, REMINDER_MAIL_MS)


def end_provider_sessions(apply: Apply, command: EndProviderSessions) -> None:
    for key, _ in list(SESSIONS.scan(apply, command.user)):
        details = session_details.read(apply, key.user, key.session)
        if command.provider_session in (b"", details.provider_session):
            end_session(apply, EndSession(key.user, key.session))


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    RenewAccess: renew_access,
    WithdrawAccess: withdraw_access,
    PauseLeavers: pause_leavers,
    RemindToRenew: remind_to_renew,
    EndProviderSessions: end_provider_sessions,
}
