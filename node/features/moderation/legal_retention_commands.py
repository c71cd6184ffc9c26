"""Deletes log entries and decisions that the site no longer wants to keep, and the addresses in the log.

The site's settings say how long (`node/runtime/site_settings.py`). The leader of the site's partition
proposes `ApplyRetention` with these times while something is due, because apply functions read no settings.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.moderation import case_commands, legal_hold_commands
from node.features.moderation.decision_commands import NOTICES, NoticeKey
from node.features.moderation.decision_log_commands import LOGGED, Logged, LoggedKey
from node.social import audit
from node.social.audit import Periods
from node.social.feature_levels import Level
from node.social.hiding import LIMIT, SUSPEND
from node.social.keys import SITE_PARTITION
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.rows import Reader

DECISIONS_PER_COMMAND: Final = 100
CASES_PER_COMMAND: Final = 20
DECISIONS_SCANNED_MAX: Final = 2000  # the oldest ones, below level 13; from it on, only LOG_MAX bounds a scan


class ApplyRetention(msgspec.Struct, array_like=True, frozen=True, tag=333):
    """Sent to SITE_PARTITION. Deletes a limited number of everything that is older than these periods."""

    addresses_ms: int
    log_ms: int
    decisions_ms: int


class DecisionExpired(msgspec.Struct, array_like=True, frozen=True, tag=332):
    """Sent to the account's partition, which deletes its notice of the decision."""

    user: int
    decision: int


def apply_retention(apply: Apply, command: ApplyRetention) -> None:
    if audit.forget_old_addresses(apply, command.addresses_ms):
        return  # the next command continues, because both together could change too many rows
    if command.log_ms and audit.delete_old_entries(apply, apply.now - command.log_ms):
        return
    if command.decisions_ms:
        before_ms = apply.now - command.decisions_ms
        due = list(islice(_due_decisions(apply, before_ms, apply.level), DECISIONS_PER_COMMAND))
        for key, logged in due:
            LOGGED.delete(apply, key)
            if logged.user:
                apply.send(partition_of(logged.user), encode(DecisionExpired(logged.user, key.decision)))
        if due:
            known = case_commands.counts(apply)
            case_commands.put_counts(apply, case_commands.replace(known, logged=known.logged - len(due)))
        for case_id in list(islice(case_commands.decided_before(apply, before_ms), CASES_PER_COMMAND)):
            case_commands.forget(apply, case_id)


def decision_expired(apply: Apply, _: int, message: DecisionExpired) -> None:
    notice = NOTICES.get(apply, NoticeKey(message.user, message.decision))
    if notice is not None and not notice.delete_at_ms:  # otherwise removed posts wait for their deletion
        NOTICES.delete(apply, NoticeKey(message.user, message.decision))


def _due_decisions(rows: Reader, before_ms: int, level: int) -> Iterator[tuple[LoggedKey, Logged]]:
    """Old decisions, without those that still limit or suspend an account, or are about one with held
    content."""
    held = {hold.author for _, hold in legal_hold_commands.list_all(rows)}
    oldest = LOGGED.scan(rows, SITE_PARTITION, reverse=True)
    for key, logged in oldest if level >= Level.VERSION_1_3 else islice(oldest, DECISIONS_SCANNED_MAX):
        if logged.at_ms > before_ms:
            return
        is_in_force = not logged.undone_ms and {LIMIT, SUSPEND} & set(logged.actions)
        if not is_in_force and logged.user not in held:
            yield key, logged


def is_due(rows: Reader, periods: Periods, now: int, level: int) -> bool:
    """Return whether `ApplyRetention` has something to do."""
    if audit.addresses_due(rows, now, periods.addresses):
        return True
    if periods.log and audit.has_entries_before(rows, now - periods.log):
        return True
    if not periods.decisions:
        return False
    before_ms = now - periods.decisions
    firsts = _due_decisions(rows, before_ms, level), case_commands.decided_before(rows, before_ms)
    return any(next(scan, None) is not None for scan in firsts)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {ApplyRetention: apply_retention}
MESSAGES: Final[_Functions] = {DecisionExpired: decision_expired}
