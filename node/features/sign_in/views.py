"""Sessions, second factors, API keys and the state of mails, as the API and the pages show them."""

from collections.abc import Iterator
from itertools import chain
from typing import Final

import msgspec

from cluster.clock import now_ms
from node.features.accounts import second_factor_commands
from node.features.mail import address_commands, queue_commands
from node.features.mail.mailer import Mailer
from node.features.mail.sender import Sender
from node.runtime.api_key_format import key_text
from node.runtime.node import Node
from node.runtime.tokens import Signer
from node.social import api_keys, session_details
from node.social.keys import UserKey
from node.social.people import Signed, rfc3339
from node.social.records import SESSIONS, USERS
from storage.ids import partition_of
from storage.rows import Reader

WAITING_COUNTED_MAX: Final = 1000  # per partition
FAILED_SHOWN_MAX: Final = 100


class PasskeyView(msgspec.Struct, frozen=True):
    id: str
    name: str
    added_at: str
    used_at: str | None


class SecurityView(msgspec.Struct, frozen=True):
    authenticator_app: bool
    passkeys: tuple[PasskeyView, ...]
    passkey_after_password: bool  # a passkey is a second factor
    recovery_codes: int  # that are left
    address: str | None  # a confirmed mail address
    unconfirmed_address: str | None
    site_sends_mail: bool


class SessionView(msgspec.Struct, frozen=True):
    id: str
    device: str  # such as "Firefox · Linux"; empty if unknown
    signed_in_at: str
    # Accurate to the life of an access token, `accounts.access_token_s`: later requests write nothing.
    used_at: str
    second_factor: bool  # opened with more than the password
    current: bool


class SessionList(msgspec.Struct, frozen=True):
    sessions: tuple[SessionView, ...]


class ApiKeyView(msgspec.Struct, frozen=True):
    id: str
    name: str
    scope: str
    created_at: str


class MadeApiKey(msgspec.Struct, frozen=True):
    id: str
    name: str
    scope: str
    created_at: str
    key: str  # shown only once


class FailedMail(msgspec.Struct, frozen=True):
    at: str
    username: str
    subject: str
    reason: str


class MailStatus(msgspec.Struct, frozen=True):
    configured: bool  # on this node
    waiting: int  # on all nodes together
    sent: int  # by this node since its start, like the next two
    postponed: int
    rejected: int
    failed: tuple[FailedMail, ...]  # the newest first


def security_view(node: Node, rows: Reader, user: int) -> SecurityView:
    factors, address = second_factor_commands.read(rows, user), address_commands.read(rows, user)
    now = now_ms()
    views = tuple(
        PasskeyView(
            str(id),
            passkey.name,
            rfc3339(passkey.made_ms),
            rfc3339(passkey.used_ms) if passkey.used_ms else None,
        )
        for id, passkey in second_factor_commands.passkeys(rows, user).items()
    )
    is_waiting = address.wanted is not None and address.until_ms > now
    return SecurityView(
        authenticator_app=bool(factors.app),
        passkeys=views,
        passkey_after_password=factors.asks_passkey,
        recovery_codes=len(factors.codes),
        address=address.confirmed.text if address.confirmed else None,
        unconfirmed_address=address.wanted.text if address.wanted and is_waiting else None,
        site_sends_mail=node.get(Mailer).is_configured,
    )


def list_sessions(rows: Reader, signed: Signed) -> Iterator[SessionView]:
    now = now_ms()
    open_sessions = [(key, row) for key, row in SESSIONS.scan(rows, signed.user) if row.expires_ms > now]
    for key, row in sorted(open_sessions, key=lambda entry: entry[1].rotated_ms, reverse=True):
        details = session_details.read(rows, signed.user, key.session)
        yield SessionView(
            str(key.session), details.device, rfc3339(row.opened_ms), rfc3339(row.rotated_ms),
            details.second_factor, key.session == signed.session,
        )  # fmt: skip


def list_keys(rows: Reader, user: int) -> tuple[ApiKeyView, ...]:
    return tuple(
        ApiKeyView(str(id), key.name, key.scope, rfc3339(key.made_ms))
        for id, key in api_keys.keys_of(rows, user).items()
    )


def new_key_view(signer: Signer, user: int, name: str, scope: str, key: api_keys.Made) -> MadeApiKey:
    return MadeApiKey(str(key.key), name, scope, rfc3339(key.at_ms), key_text(signer, user, key.key))


async def current_security_view(node: Node, user: int) -> SecurityView:
    """Return the view after a change."""
    await node.database.require_visible(partition_of(user))
    with node.database.read() as rows:
        return security_view(node, rows, user)


def mail_status(node: Node, rows: Reader) -> MailStatus:
    partitions = range(node.partitions)
    failed = chain.from_iterable(queue_commands.failed_mails(rows, partition) for partition in partitions)
    newest = sorted(failed, key=lambda mail: mail.at_ms, reverse=True)[:FAILED_SHOWN_MAX]
    accounts = USERS.get_many(rows, [UserKey(mail.user) for mail in newest])
    names = {key.user: account.username for key, account in accounts.items()}
    counts = node.get(Sender).statistics()
    return MailStatus(
        configured=node.get(Mailer).is_configured,
        waiting=sum(
            queue_commands.count_waiting(rows, partition, WAITING_COUNTED_MAX) for partition in partitions
        ),
        sent=counts.sent,
        postponed=counts.postponed,
        rejected=counts.failed,
        failed=tuple(
            FailedMail(rfc3339(mail.at_ms), names.get(mail.user, ""), mail.subject, mail.reason)
            for mail in newest
        ),
    )
