"""Reports of entries. The reporter's rows name only the entry, and the moderators get its post."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.moderation.report_commands import record
from node.social.entry_photos import REPORTED_ENTRIES, EntryTexts, ReportedEntry, ReportedEntryKey
from node.social.findings import ENTRY, POST, Finding, send_finding
from node.social.keys import PostKey
from node.social.post_states import is_deleted
from node.social.records import POSTS
from node.social.state_machine import encode
from storage.ids import partition_of

JUDGE_REPORTS_MAX: Final = 20  # of one entry; judges have no account whose reports could be limited


class EntryReported(msgspec.Struct, array_like=True, frozen=True, tag=2954):
    """Sent to the author's partition."""

    by: int
    is_judge: bool
    post: int
    texts: EntryTexts
    category: str
    text: str


class ReportEntry(msgspec.Struct, array_like=True, frozen=True, tag=2955):
    """Sent to the partition of the member or the judge, after a check that they see the entry. Refused like
    `MakeReport`."""

    entry: int
    report: EntryReported


def report_entry(apply: Apply, command: ReportEntry) -> None:
    report = command.report
    if report.is_judge or record(apply, report.by, ENTRY, command.entry, report.category, report.text):
        apply.send(partition_of(report.post), encode(report))


def entry_reported(apply: Apply, _: int, report: EntryReported) -> None:
    post, key = POSTS.get(apply, PostKey(report.post)), ReportedEntryKey(report.post)
    if post is None or is_deleted(post):
        return
    judges = earlier.judges if (earlier := REPORTED_ENTRIES.get(apply, key)) else ()
    if report.is_judge:
        if (report.by, report.category) in judges or len(judges) >= JUDGE_REPORTS_MAX:
            return
        judges = (*judges, (report.by, report.category))
    REPORTED_ENTRIES.put(apply, key, ReportedEntry(report.texts, judges))
    send_finding(
        apply, Finding(POST, report.post, post.author, ENTRY, report.category, report.text, report.by)
    )


COMMANDS: Final[dict[type, Callable[..., Any]]] = {ReportEntry: report_entry}
MESSAGES: Final[dict[type, Callable[..., Any]]] = {EntryReported: entry_reported}
