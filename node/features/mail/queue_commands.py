"""Mails that wait for the mail server.

A node claims a mail before it sends it, and then reports the result. So two nodes do not send the same mail,
and a mail whose node is killed is sent by another node after CLAIM_MS. It may then arrive twice: the mail
server had accepted it, but no report was stored. Both copies have the same Message-ID.

    waiting ──ClaimMail──▶ claimed ──ReportMail──▶ sent (deleted), waiting again, or failed

Addresses are only in the rows of their user, and are deleted with the account.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social.keys import USER_ROWS, UserKey
from node.social.media import check_text
from node.social.records import USERS
from storage.keys import U16, U64, Descending, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

MAILS_PER_USER_MAX: Final = 20  # waiting; the oldest are dropped
SUBJECT_MAX: Final = 200  # characters
TEXT_MAX: Final = 8000
CLAIM_MS: Final = 300_000  # longer than sending takes (`node/features/mail/smtp.py`)
RETRY_MS: Final = 60_000  # before the second attempt; doubles with each further one
RETRY_MS_MAX: Final = 4 * 3_600_000
ATTEMPTS_MAX: Final = 14  # within a day: a mail server may be down over night
FAILED_MAX: Final = 20  # per partition, for the operator; the oldest are deleted
REASON_MAX: Final = 300


class MailKey(Key, kind=0x5F, family=USER_ROWS):
    user: Id
    mail: U64


class MailDueKey(Key, kind=0x88):
    """Waiting mails, ordered by the time of their next attempt."""

    partition: U16
    due_ms: U64
    mail: U64


class FailedMailKey(Key, kind=0x89):
    """Mails that could not be sent, newest first."""

    partition: U16
    mail: Descending


class Letter(msgspec.Struct, array_like=True, frozen=True):
    """The text of a mail. `{link}` in it is replaced when it is sent, so that no row contains a valid
    link."""

    subject: str
    text: str


class Mail(msgspec.Struct, array_like=True, frozen=True):
    to: str  # an address
    letter: Letter
    link: str  # what the link is for: a purpose of `node.runtime.account_links`; empty: there is none
    number: int  # of the link
    until_ms: int  # afterwards it is of no use, and is not sent any more
    attempts: int
    due_ms: int


class MailOf(msgspec.Struct, array_like=True, frozen=True):
    user: int


class FailedMail(msgspec.Struct, array_like=True, frozen=True):
    user: int
    subject: str
    reason: str
    at_ms: int


MAILS: Final = Table(MailKey, Codec(Mail))
MAILS_DUE: Final = Table(MailDueKey, Codec(MailOf))
FAILED_MAILS: Final = Table(FailedMailKey, Codec(FailedMail))


class QueueMail(msgspec.Struct, array_like=True, frozen=True, tag=458):
    """Returns None, also if the account has been deleted. Refused `invalid_field`."""

    user: int
    to: str
    letter: Letter
    life_ms: int


class ClaimMail(msgspec.Struct, array_like=True, frozen=True, tag=459):
    """Returns `Claimed`."""

    user: int
    mail: int
    due_ms: int  # as the proposer has read it: somebody else may have claimed the mail since


class Claimed(msgspec.Struct, array_like=True, frozen=True):
    attempt: int  # 0: not claimed


class ReportMail(msgspec.Struct, array_like=True, frozen=True, tag=460):
    """Reports the result of an attempt; the report of an older one changes nothing. Returns None."""

    user: int
    mail: int
    attempt: int
    outcome: str  # "sent" | "retry" | "failed"
    reason: str = ""  # without the address


def add(
    apply: Apply, user: int, to: str, letter: Letter, life_ms: int, link: str = "", number: int = 0
) -> None:
    """Queue a mail. Raises Refused `invalid_field`."""
    check_text("subject", letter.subject, SUBJECT_MAX)
    check_text("text", letter.text, TEXT_MAX)
    waiting = list(MAILS.scan(apply, user))
    for key, mail in waiting[: max(0, len(waiting) + 1 - MAILS_PER_USER_MAX)]:
        _delete(apply, key, mail)
    mail = Mail(to, letter, link, number, apply.now + life_ms, 0, apply.now)
    _put(apply, MailKey(user, apply.mint()), mail)


def queue_mail(apply: Apply, command: QueueMail) -> None:
    account = USERS.get(apply, UserKey(command.user))
    if account is not None and account.state != "deleted":
        add(apply, command.user, command.to, command.letter, command.life_ms)


def _put(apply: Apply, key: MailKey, mail: Mail) -> None:
    MAILS.put(apply, key, mail)
    MAILS_DUE.put(apply, MailDueKey(apply.partition, mail.due_ms, key.mail), MailOf(key.user))


def _delete(apply: Apply, key: MailKey, mail: Mail) -> None:
    MAILS.delete(apply, key)
    MAILS_DUE.delete(apply, MailDueKey(apply.partition, mail.due_ms, key.mail))


def claim_mail(apply: Apply, command: ClaimMail) -> Claimed:
    key = MailKey(command.user, command.mail)
    mail = MAILS.get(apply, key)
    if mail is None or mail.due_ms != command.due_ms or mail.due_ms > apply.now:
        return Claimed(0)
    _delete(apply, key, mail)
    if mail.until_ms <= apply.now:
        _fail(apply, key, mail, "the mail server could not be reached before the mail became useless")
        return Claimed(0)
    claimed = msgspec.structs.replace(mail, attempts=mail.attempts + 1, due_ms=apply.now + CLAIM_MS)
    _put(apply, key, claimed)
    return Claimed(claimed.attempts)


def report_mail(apply: Apply, command: ReportMail) -> None:
    key = MailKey(command.user, command.mail)
    mail = MAILS.get(apply, key)
    if mail is None or mail.attempts != command.attempt:
        return
    _delete(apply, key, mail)
    if command.outcome == "retry" and mail.attempts < ATTEMPTS_MAX:
        due_ms = apply.now + min(RETRY_MS << (mail.attempts - 1), RETRY_MS_MAX)
        _put(apply, key, msgspec.structs.replace(mail, due_ms=due_ms))
    elif command.outcome != "sent":
        _fail(apply, key, mail, command.reason)


def _fail(apply: Apply, key: MailKey, mail: Mail, reason: str) -> None:
    kept = [failed_key for failed_key, _ in FAILED_MAILS.scan(apply, apply.partition)]
    for oldest_key in kept[FAILED_MAX - 1 :]:
        FAILED_MAILS.delete(apply, oldest_key)
    failed = FailedMail(key.user, mail.letter.subject, reason[:REASON_MAX], apply.now)
    FAILED_MAILS.put(apply, FailedMailKey(apply.partition, key.mail), failed)


def clear(apply: Apply, user: int) -> None:
    """Delete the mails of a deleted account."""
    for key, mail in list(MAILS.scan(apply, user)):
        _delete(apply, key, mail)
    for failed, row in list(FAILED_MAILS.scan(apply, apply.partition)):
        if row.user == user:
            FAILED_MAILS.delete(apply, failed)


# --- reads ---------------------------------------------------------------------------------------------
def due(rows: Reader, partition: int, now: int, limit: int) -> list[tuple[int, int, Mail]]:
    """Up to `limit` mails that may be sent now: (user, id, mail)."""
    mails = []
    for key, of in islice(MAILS_DUE.scan(rows, partition), limit):
        if key.due_ms > now:
            break
        mail = MAILS.get(rows, MailKey(of.user, key.mail))
        if mail is not None:
            mails.append((of.user, key.mail, mail))
    return mails


def count_waiting(rows: Reader, partition: int, limit: int) -> int:
    return sum(1 for _ in islice(MAILS_DUE.scan(rows, partition), limit))


def failed_mails(rows: Reader, partition: int) -> list[FailedMail]:
    return [row for _, row in FAILED_MAILS.scan(rows, partition)]


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {QueueMail: queue_mail, ClaimMail: claim_mail, ReportMail: report_mail}
