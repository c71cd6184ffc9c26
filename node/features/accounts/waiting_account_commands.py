"""Accounts that wait: nobody else can see them, they have no sessions, and they are deleted after a while.

On a site where moderators approve new accounts, a sign-up creates one with the applicant's answer. A list of
people (`sign_up/imported_account_commands.py`) creates one for each person, who must then choose a password.

Their rows are in the partition of the account, so that its state and these rows change together. Each
partition bounds its applicants: a flood of sign-ups fills the queue, but no disk. `deletion/commands.py`
deletes the accounts that have waited long enough.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import card_rows
from node.features.accounts import commands as accounts
from node.social.keys import WaitingKey, WaitingUntilKey
from node.social.media import check_text
from node.social.records import WAITING, WAITING_UNTIL, Waiting
from node.social.stored_notifications import notify
from storage.rows import PRESENT, Reader

APPLIED: Final = "applied"
IMPORTED: Final = card_rows.IMPORTED
ANSWER_MAX: Final = 1000  # characters
EMAIL_MAX: Final = 254  # RFC 5321 allows no longer address
REASON_MAX: Final = 1000
APPLICANTS_MAX: Final = 40  # undecided ones of a partition: 10,240 of a site
APPLIED_MS: Final = 30 * 24 * 3600 * 1000  # an application that nobody decides ends after this time
REJECTED_MS: Final = 30 * 24 * 3600 * 1000  # how long a rejected applicant can read why


class DecideApplication(msgspec.Struct, array_like=True, frozen=True, tag=371):
    """Sent by a moderator. Refused `not_found`, `conflict` (already rejected), `invalid_field`."""

    user: int
    approve: bool
    reason: str = ""  # for a rejected applicant
    notifies: bool = False  # older logs have commands that notified nobody


def begin(apply: Apply, user: int, waiting: Waiting) -> None:
    """Store why a new account waits."""
    WAITING.put(apply, WaitingKey(user), waiting)
    WAITING_UNTIL.put(apply, WaitingUntilKey(apply.partition, waiting.until_ms, user), PRESENT)


def end(apply: Apply, user: int) -> None:
    """Delete the rows of `begin`, if there are any."""
    if (waiting := WAITING.get(apply, WaitingKey(user))) is not None:
        WAITING.delete(apply, WaitingKey(user))
        WAITING_UNTIL.delete(apply, WaitingUntilKey(apply.partition, waiting.until_ms, user))


def check_application(apply: Apply, answer: str, email: str) -> None:
    """Raises Refused `invalid_field`, or `unavailable` if too many people wait for a decision."""
    check_text("answer", answer, ANSWER_MAX)
    check_text("email", email, EMAIL_MAX)
    waiting = sum(1 for _ in islice(undecided(apply, apply.partition), APPLICANTS_MAX))
    if waiting >= APPLICANTS_MAX:
        raise Refused("unavailable", "too many people wait for a decision; try again in a few days")


def decide_application(apply: Apply, command: DecideApplication) -> None:
    waiting = WAITING.get(apply, WaitingKey(command.user))
    if waiting is None or waiting.kind != APPLIED:
        raise Refused("not_found", f"user {command.user} does not wait for a decision")
    if command.approve:
        end(apply, command.user)
        account = accounts.require_account(apply, command.user)
        if account.state == "waiting":
            accounts.put(apply, command.user, account, msgspec.structs.replace(account, state="active"))
        if command.notifies:
            notify(apply, command.user, "application_approved", by=0)
        return
    check_text("reason", command.reason, REASON_MAX)
    if waiting.rejected_ms:
        raise Refused("conflict", "this application is rejected already")
    end(apply, command.user)
    until_ms = apply.now + REJECTED_MS
    rejected = msgspec.structs.replace(
        waiting, until_ms=until_ms, rejected_ms=apply.now, reason=command.reason
    )
    begin(apply, command.user, rejected)


# --- reads -----------------------------------------------------------------------------------------------
def find(rows: Reader, user: int) -> Waiting | None:
    return WAITING.get(rows, WaitingKey(user))


def is_declined(rows: Reader, user: int) -> bool:
    waiting = find(rows, user)
    return waiting is not None and bool(waiting.rejected_ms)


def undecided(rows: Reader, partition: int) -> Iterator[tuple[int, Waiting]]:
    """The applicants of a partition for whom nobody has decided, the oldest first."""
    return ((user, row) for user, row in _all(rows, partition) if row.kind == APPLIED and not row.rejected_ms)


def count_undecided(rows: Reader, partitions: int) -> int:
    return sum(1 for partition in range(partitions) for _ in undecided(rows, partition))


def imported(rows: Reader, partition: int) -> Iterator[tuple[int, Waiting]]:
    """Return the people of imported lists who have not chosen a password yet."""
    return ((user, row) for user, row in _all(rows, partition) if row.kind == IMPORTED)


def _all(rows: Reader, partition: int) -> Iterator[tuple[int, Waiting]]:
    users = [key.user for key, _ in WAITING_UNTIL.scan(rows, partition)]
    waiting = WAITING.get_many(rows, [WaitingKey(user) for user in users])
    return ((user, waiting[WaitingKey(user)]) for user in users)


def is_due(rows: Reader, partition: int, now: int) -> bool:
    """Return whether `account_deletion.SweepWaiting` has something to do."""
    first = next(WAITING_UNTIL.scan(rows, partition), None)
    return first is not None and first[0].until_ms <= now


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {DecideApplication: decide_application}
