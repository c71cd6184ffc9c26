"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.moderation import case_commands, decision_commands, removal_commands, report_commands
from node.features.moderation.account_group_commands import FLOODS, RECENT_SIGN_UPS
from node.features.moderation.case_commands import ACCUSED, CASE_COUNTS, CASE_MEMBERS, QUEUE, REPORTERS
from node.features.moderation.decision_commands import REMOVED_DUE
from node.features.moderation.decision_log_commands import LOGGED
from node.features.moderation.legal_hold_commands import KEPT_ENTRIES, KEPT_REPORTS
from node.social.entry_photos import REPORTED_ENTRIES
from node.social.findings import ENTRY, REPORT
from node.social.keys import SITE_PARTITION
from node.social.legal_rows import HELD, HOLD_USES, HOLDS, KEPT, KEPT_FILES
from node.social.moderator_news import LAST_ALERTS, MODERATOR_NEWS
from node.social.people import rfc3339
from node.social.sections import exclude, section
from storage.rows import Reader


@section("removed", removal_commands.REMOVALS, own=True)
def removed(rows: Reader, user: int) -> Iterator[Any]:
    """Posts and comments that moderators removed, with the reasons."""
    for _, removal in removal_commands.REMOVALS.scan(rows, user):
        yield {
            "kind": removal.kind,
            "text": removal.text,
            "reason": removal.reason,
            "at": rfc3339(removal.at_ms),
        }


@section("decisions", decision_commands.NOTICES, own=True)
def decisions_about(rows: Reader, user: int) -> Iterator[Any]:
    """Decisions of moderators about the person, without the moderators' names."""
    for _, notice in decision_commands.NOTICES.scan(rows, user):
        yield {
            "actions": notice.actions,
            "reason": notice.reason,
            "texts": [item.text for item in notice.items if item.text],
            "at": rfc3339(notice.at_ms),
            "appeal": notice.appeal,
            "answer": notice.answer,
            "undone_at": rfc3339(notice.undone_ms) if notice.undone_ms else None,
        }


@section("reports_made", report_commands.REPORTS, report_commands.ANSWERS, own=True)
def reports_made(rows: Reader, user: int) -> Iterator[Any]:
    for key, report in report_commands.REPORTS.scan(rows, user):
        answer = report.answer or "open"
        subject = {"kind": report.kind, "subject": str(key.subject), "category": report.category}
        yield {**subject, "answer": answer, "at": rfc3339(report.at_ms)}


@section("reports", case_commands.CASES, case_commands.CASE_ITEMS, case_commands.CASE_REPORTS)
def reports(rows: Reader, user: int) -> Iterator[Any]:
    """Reports about the person, and those that the person made. Nobody else is named, and what others wrote
    is left out, because it could reveal them."""
    about = case_commands.case_of(rows, user)
    for place, _ in case_commands.QUEUE.scan(rows, SITE_PARTITION):
        for by in (user, None):
            if by is None and place.case != about:
                continue
            scan = case_commands.CASE_REPORTS.scan(rows, place.case, *([] if by is None else [by]))
            for key, report in scan:
                if by is None and key.by == user:
                    continue
                source = case_commands.SOURCE_NAMES.get(key.source, REPORT)
                yield {
                    "direction": "about you" if by is None else "by you",
                    "source": source,
                    "category": report.category,
                    "subject": "" if by and source == ENTRY else str(key.item),  # it reveals the author
                    "text": "" if by is None else report.text,
                    "at": rfc3339(report.at_ms),
                }


exclude("belongs to the site or a partition, not to a person", CASE_COUNTS, FLOODS, LAST_ALERTS)
exclude("alerts for moderators that are under way", MODERATOR_NEWS)
exclude("a copy of the texts of a reported entry", REPORTED_ENTRIES)
exclude("an index of accounts", RECENT_SIGN_UPS)
exclude("an index of decisions, which are in the archive", LOGGED, REMOVED_DUE)
exclude("an index of cases, whose reports are in the archive", QUEUE, ACCUSED, CASE_MEMBERS)
exclude(
    "kept for an investigation, which telling could endanger",
    HOLDS,
    HELD,
    KEPT,
    KEPT_FILES,
    HOLD_USES,
    KEPT_REPORTS,
    KEPT_ENTRIES,
)
exclude("how often moderators agreed with a person's reports; telling would help to abuse them", REPORTERS)
