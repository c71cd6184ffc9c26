"""Cases: everything that was reported or found about one account, as one entry in the moderators' queue.

Findings come from all partitions: reports by users, checks before publishing, floods of sign-ups, appeals.
They are sent to SITE_PARTITION, where they join the case of the accused account. There is only one, which new
findings open again. A group of accounts, such as a flood of sign-ups, has one case, too.

    cases.send_finding(apply, Finding(POST, post_id, post.author, "words", "hate", "forbidden word"))

The queue is ordered by the time by which a case should be decided: when its first finding arrived, plus a
time that is shorter for serious categories, and for many reporters whom moderators agreed with before. So no
case waits forever, and no row changes while time passes.
"""

from collections.abc import Callable, Collection, Iterator
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import changes, moderator_news
from node.social.feature_levels import Level
from node.social.findings import (
    ALBUM,
    CATEGORIES,
    DECISION,
    ENTRY,
    EVENT,
    FLOOD,
    GUEST_PHOTO,
    MESSAGE,
    OTHER,
    REPORT,
    SOURCES,
    UNKNOWN,
    Finding,
)
from node.social.keys import SITE_PARTITION, CountsKey
from node.social.legal_rows import HOLDS
from node.social.records import COUNTS
from node.social.state_machine import encode
from storage.ids import ID_MAX, partition_of
from storage.keys import U16, U64, Id, Key, after
from storage.records import Codec
from storage.rows import PRESENT, Present, Reader, Table

ITEMS_MAX: Final = 500  # posts, comments, … of a case: one decision answers them all in one apply
REPORTS_MAX: Final = 1000  # stored per case; further ones are only counted
# A decided case with more items or reports than this is not opened again. A new one replaces it.
REOPENED_ITEMS_MAX: Final = 100
REOPENED_REPORTS_MAX: Final = 500
OPEN_MAX: Final = 10_000  # open cases; beyond that, only a case that is more urgent than the last one opens
DECIDED_MAX: Final = 2000  # decided cases, for undoing and reading; the oldest is deleted
ROWS_PER_PIECE: Final = 1000  # that one piece of work deletes
MEMBERS_PER_PIECE: Final = 500  # two rows each

CASE_ROWS: Final = 0x50  # rows of a case: partition | 0x50 | case | kind | …

_NEVER_IN_GROUP: Final = (GUEST_PHOTO, DECISION, EVENT, ALBUM)  # only the account itself leads to them

HOUR_MS: Final = 3600 * 1000
URGENT_MS: Final = HOUR_MS  # moderators are notified at once of categories that must be decided so soon


SOURCE_MAX: Final = (1 << 16) - 1  # above the number of every source
SOURCE_NAMES: Final = {source.number: name for name, source in SOURCES.items()}

OPEN: Final = "open"
DECIDED: Final = "decided"
_STATES: Final = {OPEN: 0, DECIDED: 1}
ACCOUNT: Final = "account"  # a case about one account; the other kinds are groups

WEIGHT_MIN: Final = 10  # percent: even a reporter who was always wrong can be right
# A new reporter counts as one whose first reports were confirmed, so one mistake does not silence anybody.
TRUST: Final = 2

replace = msgspec.structs.replace


# --- rows ----------------------------------------------------------------------------------------------
class CaseKey(Key, kind=0x01, family=CASE_ROWS):
    case: Id


class CaseItemKey(Key, kind=0x02, family=CASE_ROWS):
    case: Id
    item: U64


class CaseReportKey(Key, kind=0x03, family=CASE_ROWS):
    """One row per reporter and item; of checks, one per source and item."""

    case: Id
    by: U64
    source: U16
    item: U64


class CaseMemberKey(Key, kind=0x04, family=CASE_ROWS):
    """The accounts of a group."""

    case: Id
    account: U64


class QueueKey(Key, kind=0x51):
    """All cases: the open ones by the time by which they should be decided, then the decided ones by the time
    of the decision."""

    partition: U16
    state: U16
    at_ms: U64
    case: U64


class AccusedKey(Key, kind=0x52):
    """The case of an account, or of the group that it belongs to."""

    partition: U16
    account: U64


class ReporterKey(Key, kind=0x53):
    partition: U16
    user: U64


class CaseCountsKey(Key, kind=0x54):
    partition: U16


class Case(msgspec.Struct, array_like=True, frozen=True):
    kind: str  # "account" | "flood" | "network" | "invited"
    account: int  # the accused one; of a group: who stands for it, or 0
    state: str  # "open" | "decided"
    opened_ms: int
    due_ms: int  # by when it should be decided
    decided_ms: int  # 0 while it is open
    items: int  # all, also answered ones
    open_items: int
    reports: int  # all, also those above REPORTS_MAX, which have no rows
    reporters: int  # different users
    members: int  # accounts of a group
    categories: tuple[str, ...]  # the most serious first


class CaseItem(msgspec.Struct, array_like=True, frozen=True):
    kind: str  # "post" | "comment" | "user" | "message" | "guest_photo" | "decision"
    since_ms: int
    patience_ms: int  # of its most serious report
    weight: int  # of its reporters, in percent
    decision: int  # that answered it; 0 while it is open


class CaseReport(msgspec.Struct, array_like=True, frozen=True):
    category: str
    text: str
    at_ms: int


class Reporter(msgspec.Struct, array_like=True, frozen=True):
    upheld: int  # decisions that agreed with reports of this user
    rejected: int


class AccusedIn(msgspec.Struct, array_like=True, frozen=True):
    case: int


class CaseCounts(msgspec.Struct, array_like=True, frozen=True):
    open: int
    decided: int
    logged: int  # decisions in the log


CASES: Final = Table(CaseKey, Codec(Case))
CASE_ITEMS: Final = Table(CaseItemKey, Codec(CaseItem))
CASE_REPORTS: Final = Table(CaseReportKey, Codec(CaseReport))
CASE_MEMBERS: Final = Table(CaseMemberKey, Codec(Present))
QUEUE: Final = Table(QueueKey, Codec(Present))
ACCUSED: Final = Table(AccusedKey, Codec(AccusedIn))
REPORTERS: Final = Table(ReporterKey, Codec(Reporter))
CASE_COUNTS: Final = Table(CaseCountsKey, Codec(CaseCounts))

_NEW_REPORTER: Final = Reporter(0, 0)


# --- messages and work ---------------------------------------------------------------------------------


class CaseOpened(msgspec.Struct, array_like=True, frozen=True, tag=301):
    """Sent to the partition of the accused account, which answers with `AccountGone` if it is deleted."""

    account: int


class AccountGone(msgspec.Struct, array_like=True, frozen=True, tag=302):
    """Sent to SITE_PARTITION when an account is deleted: deletes its case."""

    account: int


class ReportGone(msgspec.Struct, array_like=True, frozen=True, tag=308):
    """Sent to the reporter's partition: what was reported does not exist any more, or not for this user."""

    user: int
    subject: int
    forgets: bool  # nothing may name the subject any more


class ForgetReportedMessage(msgspec.Struct, array_like=True, frozen=True, tag=822):
    """Sent to the partition of a message when its case is deleted (`message_report_commands.py`)."""

    message: int


class KeepReports(msgspec.Struct, array_like=True, frozen=True, tag=331):
    """Work: copy the reports of a case for legal holds, before `ForgetCase` deletes them
    (`legal_hold_commands.py`)."""

    case: int
    account: int
    beyond: int = 0  # the last hold that is done


class ForgetCase(msgspec.Struct, array_like=True, frozen=True, tag=300):
    """Work: delete all rows of a case that is in no list any more."""

    case: int
    account: int = 0  # deleted: the reporters' own records of the reports are deleted, too


def account_deleted(apply: Apply, account: int) -> None:
    """Delete the account's case. Called when an account is deleted."""
    if apply.level >= Level.MODERATION:
        apply.send(SITE_PARTITION, encode(AccountGone(account)))


def case_opened(apply: Apply, _: int, message: CaseOpened) -> None:
    if not COUNTS.has(apply, CountsKey(message.account)):
        account_deleted(apply, message.account)


# --- findings join cases -------------------------------------------------------------------------------
def add_finding(apply: Apply, _: int, finding: Finding) -> None:
    patience_ms = CATEGORIES.get(finding.category, CATEGORIES[OTHER]) * HOUR_MS
    source = SOURCES.get(finding.source, SOURCES[UNKNOWN])
    is_report = finding.by and finding.source in (REPORT, ENTRY)
    weight = reporter_weight(apply, finding.by) if is_report else source.weight
    due_ms = apply.now + patience_ms * 100 // weight
    alone = finding.kind in _NEVER_IN_GROUP
    opened = _open_case(apply, finding.author, due_ms, alone=alone, is_acknowledged=bool(finding.by))
    if opened is None:
        _forget_message(apply, finding.kind, finding.subject)
        return
    case_id, case = opened
    key = CaseReportKey(case_id, finding.by, source.number, finding.subject)
    item = CASE_ITEMS.get(apply, CaseItemKey(case_id, finding.subject))
    is_known = CASE_REPORTS.has(apply, key)
    if is_known and item is not None and not item.decision:
        if patience_ms >= item.patience_ms or apply.level < Level.VERSION_1_2:
            return
        weight = 0  # the same reporter has only made it more urgent
    was_urgent = item is not None and not item.decision and item.patience_ms <= URGENT_MS
    is_urgent = patience_ms <= URGENT_MS and not was_urgent
    moderator_news.add(apply, "urgent_report" if is_urgent else "new_reports", case_id)
    after = replace(case, categories=_with_category(case.categories, finding.category))
    if not is_known:
        is_new_reporter = finding.by and next(CASE_REPORTS.scan(apply, case_id, finding.by), None) is None
        after = replace(after, reports=case.reports + 1, reporters=case.reporters + bool(is_new_reporter))
    if item is None and case.items >= ITEMS_MAX:
        put(apply, case_id, case, after)
        _forget_message(apply, finding.kind, finding.subject)
        return
    if is_known or case.reports < REPORTS_MAX:
        CASE_REPORTS.put(apply, key, CaseReport(finding.category, finding.text, apply.now))
    if item is None or item.decision:  # what was answered before is open again
        after = replace(after, items=after.items + (item is None), open_items=after.open_items + 1)
        item = CaseItem(finding.kind, apply.now, patience_ms, weight, 0)
    else:
        patience_ms = min(patience_ms, item.patience_ms)
        item = replace(item, patience_ms=patience_ms, weight=item.weight + weight)
    CASE_ITEMS.put(apply, CaseItemKey(case_id, finding.subject), item)
    put(apply, case_id, case, replace(after, due_ms=min(case.due_ms, _due_ms(item))))
    changes.announce(apply, changes.Reported(case_id, finding.by, source.number, finding.subject))


def check_room(rows: Reader, report: Finding, now_ms: int) -> None:
    """Raise Refused `conflict` if `add_finding` would drop a user's report or appeal."""
    case_id = case_of(rows, report.author)
    case = find(rows, case_id) if case_id else None
    if (
        case_id
        and case
        and case.state == OPEN
        and (case.kind == ACCOUNT or report.kind not in _NEVER_IN_GROUP)
    ):
        if case.items >= ITEMS_MAX and not CASE_ITEMS.has(rows, CaseItemKey(case_id, report.subject)):
            raise Refused("conflict", "the moderators cannot accept more reports now; try again later")
    elif counts(rows).open >= OPEN_MAX:
        last, _ = next(QUEUE.scan(rows, SITE_PARTITION, _STATES[OPEN], reverse=True))
        patience_ms = CATEGORIES[report.category] * HOUR_MS
        weight = (
            reporter_weight(rows, report.by) if report.source == REPORT else SOURCES[report.source].weight
        )
        if last.at_ms <= now_ms + patience_ms * 100 // weight:
            raise Refused("conflict", "the moderators cannot accept more reports now; try again later")


def _forget_message(apply: Apply, kind: str, subject: int) -> None:
    """Delete the copy of a reported message that no case has any more."""
    if kind == MESSAGE:
        apply.send(partition_of(subject), encode(ForgetReportedMessage(subject)))


def _due_ms(item: CaseItem) -> int:
    return item.since_ms + item.patience_ms * 100 // item.weight


def _with_category(known: tuple[str, ...], new: str) -> tuple[str, ...]:
    return tuple(category for category in CATEGORIES if category in known or category == new)


def reporter_weight(rows: Reader, user: int) -> int:
    """Return how much a report of the user counts, in percent of one by a new reporter. The accounts of a
    flood count least, because they could report somebody together."""
    accused = ACCUSED.get(rows, AccusedKey(SITE_PARTITION, user))
    group = CASES.get(rows, CaseKey(accused.case)) if accused else None
    if group is not None and group.kind == FLOOD and group.state == OPEN:
        return WEIGHT_MIN
    known = REPORTERS.get(rows, ReporterKey(SITE_PARTITION, user)) or _NEW_REPORTER
    confirmed = TRUST + known.upheld
    return max(WEIGHT_MIN, 100 * confirmed // (confirmed + known.rejected))


def _open_case(
    apply: Apply, account: int, due_ms: int, *, alone: bool, is_acknowledged: bool
) -> tuple[int, Case] | None:
    """Return the case of an account, which is opened; None if too many more urgent cases are open. `alone`:
    not that of its group."""
    accused = ACCUSED.get(apply, AccusedKey(apply.partition, account))
    known = CASES.get(apply, CaseKey(accused.case)) if accused else None
    if accused and known and known.state == OPEN and not (alone and known.kind != ACCOUNT):
        return accused.case, known
    is_promised = is_acknowledged and apply.level >= Level.STRICT  # `check_room` ran before the answer
    if not is_promised and not make_room(apply, due_ms):
        return None
    if accused is not None and known is not None and known.kind == ACCOUNT:
        if known.items <= REOPENED_ITEMS_MAX and known.reports <= REOPENED_REPORTS_MAX:
            opened = replace(
                known,
                state=OPEN,
                opened_ms=apply.now,
                due_ms=due_ms,
                decided_ms=0,
                reporters=0,
                categories=(),
            )
            put(apply, accused.case, known, opened)
            return accused.case, opened
        forget(apply, accused.case)
    case_id = apply.mint()
    case = Case(ACCOUNT, account, OPEN, apply.now, due_ms, 0, 0, 0, 0, 0, 0, ())
    put(apply, case_id, None, case)
    ACCUSED.put(apply, AccusedKey(apply.partition, account), AccusedIn(case_id))
    apply.send(partition_of(account), encode(CaseOpened(account)))
    return case_id, case


def make_room(apply: Apply, due_ms: int) -> bool:
    """Return whether there is room for another open case that is due at this time."""
    if counts(apply).open < OPEN_MAX:
        return True
    last, _ = next(QUEUE.scan(apply, apply.partition, _STATES[OPEN], reverse=True))
    if last.at_ms <= due_ms:
        return False
    if apply.level < Level.STRICT:
        forget(apply, last.case)
    return True


# --- writing cases -------------------------------------------------------------------------------------
def put(apply: Apply, case_id: int, before: Case | None, after: Case | None) -> None:
    """Write a case and its place in the queue; None: it does not exist."""
    old, new = (_place(apply.partition, case_id, version) if version else None for version in (before, after))
    if old != new:
        if old is not None:
            QUEUE.delete(apply, old)
        if new is not None:
            QUEUE.put(apply, new, PRESENT)
        known = counts(apply)
        states = [version.state if version else "" for version in (before, after)]
        if states[0] != states[1]:
            change = {state: (states[1] == state) - (states[0] == state) for state in _STATES}
            changed = replace(known, open=known.open + change[OPEN], decided=known.decided + change[DECIDED])
            put_counts(apply, changed)
    if after is not None:
        CASES.put(apply, CaseKey(case_id), after)


def put_counts(apply: Apply, after: CaseCounts) -> None:
    CASE_COUNTS.put(apply, CaseCountsKey(apply.partition), after)


def answer(apply: Apply, case_id: int, item_ids: Collection[int] | None, decision: int) -> None:
    """Close these items of a case; None: all, because the whole group was decided. The case of an account is
    decided when none of its items is open."""
    case = CASES.get(apply, CaseKey(case_id))
    if case is None or case.state != OPEN:
        return
    rest = []
    for item_id, item in list(items(apply, case_id)):
        if item.decision:
            continue
        if item_ids is None or item_id in item_ids:
            CASE_ITEMS.put(apply, CaseItemKey(case_id, item_id), replace(item, decision=decision))
        else:
            rest.append(_due_ms(item))
    if rest or (item_ids is not None and case.kind != ACCOUNT):
        due_ms = min(rest) if case.kind == ACCOUNT else case.due_ms
        put(apply, case_id, case, replace(case, open_items=len(rest), due_ms=due_ms))
        return
    put(apply, case_id, case, replace(case, open_items=0, state=DECIDED, decided_ms=apply.now))
    if counts(apply).decided > DECIDED_MAX:
        oldest, _ = next(QUEUE.scan(apply, apply.partition, _STATES[DECIDED]))
        forget(apply, oldest.case)


def reopen(apply: Apply, case_id: int, decision: int) -> None:
    """Open the items again that a decision has closed, because it was undone."""
    case = CASES.get(apply, CaseKey(case_id))
    if case is None:
        return
    again = [(item_id, item) for item_id, item in items(apply, case_id) if item.decision == decision]
    for item_id, item in again:
        CASE_ITEMS.put(apply, CaseItemKey(case_id, item_id), replace(item, decision=0))
    if again or case.kind != ACCOUNT:
        opened = replace(case, state=OPEN, decided_ms=0, open_items=case.open_items + len(again))
        put(apply, case_id, case, opened)


def _place(partition: int, case_id: int, case: Case) -> QueueKey:
    at_ms = case.due_ms if case.state == OPEN else case.decided_ms
    return QueueKey(partition, _STATES[case.state], at_ms, case_id)


def forget(apply: Apply, case_id: int, deleted_account: int = 0) -> None:
    """Take a case out of all lists; work deletes its rows."""
    case = CASES.get(apply, CaseKey(case_id))
    if case is None:
        return
    put(apply, case_id, case, None)
    if case.kind == ACCOUNT:
        accused = AccusedKey(apply.partition, case.account)
        if ACCUSED.get(apply, accused) == AccusedIn(case_id):
            ACCUSED.delete(apply, accused)
    CASES.delete(apply, CaseKey(case_id))
    moderator_news.forget(apply, case_id)
    if next(HOLDS.scan(apply, apply.partition), None) is not None:
        apply.add_work(encode(KeepReports(case_id, case.account)))
    apply.add_work(encode(ForgetCase(case_id, deleted_account)))


def forget_piece(apply: Apply, work: ForgetCase) -> ForgetCase | None:
    accounts = members(apply, work.case, 0, MEMBERS_PER_PIECE)
    for account in accounts:
        accused = AccusedKey(apply.partition, account)
        if ACCUSED.get(apply, accused) == AccusedIn(work.case):
            ACCUSED.delete(apply, accused)
        CASE_MEMBERS.delete(apply, CaseMemberKey(work.case, account))
    if accounts:
        return work
    if work.account:
        by_users = list(
            islice(CASE_REPORTS.scan(apply, work.case, beyond=_after_checks(work.case)), MEMBERS_PER_PIECE)
        )
        for key, _ in by_users:
            CASE_REPORTS.delete(apply, key)
            apply.send(partition_of(key.by), encode(ReportGone(key.by, key.item, True)))
        if by_users:
            return work
    reported = [key for key, item in CASE_ITEMS.scan(apply, work.case) if item.kind == MESSAGE]
    for item_key in reported:
        CASE_ITEMS.delete(apply, item_key)
        _forget_message(apply, MESSAGE, item_key.item)
    if reported:
        return work
    start = CaseKey(work.case).encode()[:-1]  # without the kind: all rows of the case
    raw_keys = [key for key, _ in islice(apply.scan(start, after(start)), ROWS_PER_PIECE)]
    for raw in raw_keys:
        apply.delete(raw)
    return work if len(raw_keys) == ROWS_PER_PIECE else None


def _after_checks(case_id: int) -> CaseReportKey:
    """Return the place after all findings of checks, which have no reporter."""
    return CaseReportKey(case_id, 0, SOURCE_MAX, ID_MAX)


def account_gone(apply: Apply, _: int, message: AccountGone) -> None:
    REPORTERS.delete(apply, ReporterKey(apply.partition, message.account))
    moderator_news.forget(apply, message.account)
    accused = AccusedKey(apply.partition, message.account)
    accusation = ACCUSED.get(apply, accused)
    if accusation is None:
        return
    ACCUSED.delete(apply, accused)
    case = CASES.get(apply, CaseKey(accusation.case))
    if case is None:
        return
    if case.kind != ACCOUNT and case.members > 1:
        CASE_MEMBERS.delete(apply, CaseMemberKey(accusation.case, message.account))
        put(apply, accusation.case, case, replace(case, members=case.members - 1))
    else:
        forget(apply, accusation.case, message.account)


# --- reads ---------------------------------------------------------------------------------------------
def counts(rows: Reader) -> CaseCounts:
    return CASE_COUNTS.get(rows, CaseCountsKey(SITE_PARTITION)) or CaseCounts(0, 0, 0)


def find(rows: Reader, case_id: int) -> Case | None:
    """Return the case with this id, which may be any number."""
    return CASES.get(rows, CaseKey(case_id)) if partition_of(case_id) == SITE_PARTITION else None


def case_of(rows: Reader, account: int) -> int | None:
    """Return the id of the case about an account, or about its group, whatever its state."""
    accused = ACCUSED.get(rows, AccusedKey(SITE_PARTITION, account))
    return accused.case if accused else None


def has_open_item(rows: Reader, account: int, subjects: Collection[int]) -> bool:
    """Return whether one of these posts or comments waits for a decision in the account's case."""
    case_id = case_of(rows, account)
    found = CASE_ITEMS.get_many(rows, [CaseItemKey(case_id, one) for one in subjects]) if case_id else {}
    return any(not item.decision for item in found.values())


def is_about(rows: Reader, case_id: int, case: Case, user: int) -> bool:
    """Return whether the user is the accused account of the case, or a member of its group."""
    if case.kind == ACCOUNT:
        return case.account == user
    return CASE_MEMBERS.has(rows, CaseMemberKey(case_id, user))


def count_open(rows: Reader, moderator: int) -> int:
    """Return the number of open cases, without the one about the moderator."""
    case_id = case_of(rows, moderator)
    own = find(rows, case_id) if case_id else None
    return counts(rows).open - (own is not None and own.state == OPEN)


def queue(rows: Reader, state: str, beyond: tuple[int, int] | None, limit: int) -> list[tuple[int, Case]]:
    """Open cases, the most urgent first; or decided ones, the newest first. `beyond`: the `place_in_queue` of
    the last one seen."""
    key = None if beyond is None else QueueKey(SITE_PARTITION, _STATES[state], *beyond)
    scan = QUEUE.scan(rows, SITE_PARTITION, _STATES[state], beyond=key, reverse=state == DECIDED)
    places = [place.case for place, _ in islice(scan, limit)]
    cases = CASES.get_many(rows, [CaseKey(case_id) for case_id in places])
    return [(case_id, cases[CaseKey(case_id)]) for case_id in places if CaseKey(case_id) in cases]


def decided_before(rows: Reader, at_ms: int) -> Iterator[int]:
    """Ids of cases that were decided before this time, the oldest first."""
    for place, _ in QUEUE.scan(rows, SITE_PARTITION, _STATES[DECIDED]):
        if place.at_ms > at_ms:
            return
        yield place.case


def place_in_queue(case_id: int, case: Case) -> tuple[int, int]:
    return (case.due_ms if case.state == OPEN else case.decided_ms), case_id


def items(rows: Reader, case_id: int) -> Iterator[tuple[int, CaseItem]]:
    for key, item in CASE_ITEMS.scan(rows, case_id):
        yield key.item, item


def reports(rows: Reader, case_id: int) -> list[tuple[CaseReportKey, CaseReport]]:
    return list(CASE_REPORTS.scan(rows, case_id))


def members(rows: Reader, case_id: int, beyond: int, limit: int) -> list[int]:
    """Accounts of a group with ids above `beyond`, which are ordered by the time of their sign-up."""
    scan = CASE_MEMBERS.scan(rows, case_id, beyond=CaseMemberKey(case_id, beyond))
    return [key.account for key, _ in islice(scan, limit)]


_Functions = dict[type, Callable[..., Any]]
MESSAGES: Final[_Functions] = {
    Finding: add_finding,
    CaseOpened: case_opened,
    AccountGone: account_gone,
}
WORK: Final[_Functions] = {ForgetCase: forget_piece}
