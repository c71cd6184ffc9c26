"""The site's record of all decisions: it answers the cases that they belong to, and tells the reporters.

A decision about one account arrives as a message from the account's partition. One about a group of accounts
is a command here, and work sends it to each of them.
"""

from collections.abc import Callable, Collection
from itertools import groupby, islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.moderation import account_group_commands, case_commands
from node.features.moderation.case_commands import (
    CASE_REPORTS,
    REPORTERS,
    SOURCE_MAX,
    CaseReportKey,
    Reporter,
    ReporterKey,
)
from node.features.moderation.decision_messages import (
    Decision,
    DecisionMade,
    DecisionUndone,
    ItemReleased,
    Sentenced,
    SetLimited,
    Unsentenced,
    check,
)
from node.features.moderation.report_commands import ReportAnswered
from node.features.posts.held_comment_commands import ShowComment
from node.social.feature_levels import Level
from node.social.findings import COMMENT, FLOOD, REPORT, SOURCES
from node.social.hiding import DISMISS, LIMIT, RESTORE, REVIEW, SUSPEND, WARN
from node.social.keys import SITE_PARTITION
from node.social.state_machine import encode
from storage.ids import ID_MAX, partition_of
from storage.keys import U16, Descending, Key
from storage.records import Codec
from storage.rows import Reader, Table

LOG_MAX: Final = 10_000  # decisions; the oldest are deleted
MEMBERS_PER_PIECE: Final = 200  # accounts of a group that one piece of work informs
ROWS_PER_ANSWER: Final = 5  # for one reporter: a row and a message


class LoggedKey(Key, kind=0x56):
    partition: U16
    decision: Descending


class Logged(msgspec.Struct, array_like=True, frozen=True):
    """A decision in the log."""

    case: int  # 0 without one
    user: int  # the account; of a group: 0
    accounts: int  # how many it concerned
    actions: tuple[str, ...]
    items: int
    reason: str
    by: int
    at_ms: int
    undone_ms: int  # 0 while it stands
    undone_by: int


LOGGED: Final = Table(LoggedKey, Codec(Logged))


class DecideGroup(msgspec.Struct, array_like=True, frozen=True, tag=310):
    """Sent to SITE_PARTITION: decide about all accounts of a group. Returns the decision's id. Refused
    `not_found`, `invalid_field`, `conflict`."""

    content: Decision
    as_admin: bool


class UndoLogged(msgspec.Struct, array_like=True, frozen=True, tag=311):
    """Sent to SITE_PARTITION: undo a decision about a group, or a dismissal of reports, of which the account
    knows nothing. Refused `not_found`."""

    decision: int
    by: int


class TellReporters(msgspec.Struct, array_like=True, frozen=True, tag=310):
    """Work: tell the reporters after `beyond` what became of their reports."""

    case: int
    decision: int
    upheld: bool
    beyond: int


class TellMembers(msgspec.Struct, array_like=True, frozen=True, tag=311):
    """Work: send a decision about a group, or its end, to the accounts after `beyond`."""

    decision: int
    content: Decision
    as_admin: bool
    undoes: bool
    beyond: int


class ReleaseItems(msgspec.Struct, array_like=True, frozen=True, tag=312):
    """Work: publish what checks held back of the accounts of a flood, because it was dismissed."""

    case: int
    decision: int


# --- decisions about one account -----------------------------------------------------------------------
def decision_made(apply: Apply, _: int, message: DecisionMade) -> None:
    content = message.content
    accused = case_commands.case_of(apply, message.user) or 0
    case = content.case if case_commands.find(apply, content.case) else accused
    _log(apply, message.decision, case, message.user, 1, content)
    if case:
        _answer(apply, case, message.decision, content, {item.id for item in content.items})


def _log(apply: Apply, decision: int, case: int, user: int, accounts: int, content: Decision) -> None:
    logged = Logged(
        case, user, accounts, content.actions, len(content.items), content.reason, content.by, apply.now, 0, 0
    )
    LOGGED.put(apply, LoggedKey(apply.partition, decision), logged)
    known = case_commands.counts(apply)
    if known.logged == LOG_MAX:
        oldest, _ = next(LOGGED.scan(apply, apply.partition, reverse=True))
        LOGGED.delete(apply, oldest)
    else:
        case_commands.put_counts(apply, case_commands.replace(known, logged=known.logged + 1))


def _answer(
    apply: Apply, case: int, decision: int, content: Decision, item_ids: Collection[int] | None
) -> None:
    case_commands.answer(apply, case, item_ids, decision)
    if RESTORE not in content.actions:
        apply.add_work(encode(TellReporters(case, decision, DISMISS not in content.actions, 0)))


def tell_reporters(apply: Apply, work: TellReporters) -> TellReporters | None:
    answered = {
        item_id for item_id, item in case_commands.items(apply, work.case) if item.decision == work.decision
    }
    after = CaseReportKey(work.case, work.beyond, SOURCE_MAX, ID_MAX)
    source = SOURCES[REPORT].number
    report_keys = [
        key for key, _ in CASE_REPORTS.scan(apply, work.case, beyond=after) if key.source == source
    ]
    for by, keys in groupby(report_keys, key=lambda key: key.by):
        subjects = tuple(key.item for key in keys if key.item in answered)
        if not subjects:
            continue
        if not apply.has_room(ROWS_PER_ANSWER):
            return case_commands.replace(work, beyond=by - 1)
        known = REPORTERS.get(apply, ReporterKey(apply.partition, by)) or Reporter(0, 0)
        now = Reporter(known.upheld + work.upheld, known.rejected + (not work.upheld))
        REPORTERS.put(apply, ReporterKey(apply.partition, by), now)
        apply.send(partition_of(by), encode(ReportAnswered(by, work.decision, subjects, work.upheld)))
    return None


def decision_undone(apply: Apply, _: int, message: DecisionUndone) -> None:
    logged = LOGGED.get(apply, LoggedKey(apply.partition, message.decision))
    if logged is None or logged.undone_ms:
        return
    if not logged.user and not message.reopens:  # one account of a group has won its appeal
        return
    undone = case_commands.replace(logged, undone_ms=apply.now, undone_by=message.by)
    LOGGED.put(apply, LoggedKey(apply.partition, message.decision), undone)
    if message.reopens and logged.case:
        case_commands.reopen(apply, logged.case, message.decision)


# --- decisions about groups ----------------------------------------------------------------------------
def decide_group(apply: Apply, command: DecideGroup) -> int:
    content = command.content
    if apply.level < Level.MODERATION:
        raise Refused("conflict", "a node of this cluster runs an older version: upgrade all nodes first")
    check(content, apply.level)
    case = case_commands.find(apply, content.case)
    if case is None or case.kind == case_commands.ACCOUNT:
        raise Refused("not_found", f"there is no group {content.case}")
    if not set(content.actions) <= {WARN, LIMIT, SUSPEND, DISMISS}:
        raise Refused("invalid_field", f"actions: a group can get {WARN}, {LIMIT}, {SUSPEND} or {DISMISS}")
    decision = apply.mint()
    _log(apply, decision, content.case, 0, case.members, content)
    _answer(apply, content.case, decision, content, None)
    if DISMISS in content.actions and case.kind == FLOOD:
        account_group_commands.released(apply)
        apply.add_work(encode(ReleaseItems(content.case, decision)))
    apply.add_work(encode(TellMembers(decision, content, command.as_admin, False, 0)))
    return decision


def undo_logged(apply: Apply, command: UndoLogged) -> None:
    logged = LOGGED.get(apply, LoggedKey(apply.partition, command.decision))
    if logged is None or (logged.user and logged.actions != (DISMISS,)):
        raise Refused("not_found", f"there is no decision {command.decision} that can be undone here")
    if logged.undone_ms:
        return
    decision_undone(apply, 0, DecisionUndone(command.decision, command.by, True))
    if not logged.user:
        content = Decision(logged.actions, (), logged.reason, logged.by, logged.case, 0)
        apply.add_work(encode(TellMembers(command.decision, content, False, True, 0)))


def tell_members(apply: Apply, work: TellMembers) -> TellMembers | None:
    case = case_commands.find(apply, work.content.case)
    accounts = case_commands.members(apply, work.content.case, work.beyond, MEMBERS_PER_PIECE)
    for account in accounts:
        message: msgspec.Struct
        if DISMISS in work.content.actions:
            if case is None or case.kind != FLOOD:
                continue  # only the accounts of a flood were limited without a decision
            message = SetLimited(account, work.undoes)
        elif work.undoes:
            message = Unsentenced(work.decision, account)
        else:
            message = Sentenced(work.decision, account, work.content, work.as_admin)
        apply.send(partition_of(account), encode(message))
    return case_commands.replace(work, beyond=accounts[-1]) if len(accounts) == MEMBERS_PER_PIECE else None


def release_items(apply: Apply, work: ReleaseItems) -> None:
    for item_id, item in case_commands.items(apply, work.case):  # up to ITEMS_MAX
        if item.decision == work.decision:
            is_comment = item.kind == COMMENT
            shown = ShowComment(item_id, 0, REVIEW) if is_comment else ItemReleased(item.kind, item_id)
            apply.send(partition_of(item_id), encode(shown))


# --- reads ---------------------------------------------------------------------------------------------
def log(rows: Reader, after: int | None, limit: int) -> list[tuple[int, Logged]]:
    """Pairs (id, decision), newest first, after the decision `after`."""
    beyond = None if after is None else LoggedKey(SITE_PARTITION, after)
    entries = islice(LOGGED.scan(rows, SITE_PARTITION, beyond=beyond), limit)
    return [(key.decision, logged) for key, logged in entries]


def find(rows: Reader, decision: int) -> Logged | None:
    return LOGGED.get(rows, LoggedKey(SITE_PARTITION, decision))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {DecideGroup: decide_group, UndoLogged: undo_logged}
MESSAGES: Final[_Functions] = {DecisionMade: decision_made, DecisionUndone: decision_undone}
WORK: Final[_Functions] = {
    TellReporters: tell_reporters,
    TellMembers: tell_members,
    ReleaseItems: release_items,
}
