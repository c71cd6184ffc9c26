"""Legal holds: posts, comments and accounts whose content is kept, whatever their authors do.

Only admins know of a hold. The site's partition lists the holds, and tells the partitions of the content,
which then keep copies (`social/legal_copies.py`). It also copies what it would forget itself: log entries
with addresses, and reports.

    HoldContent ──▶ held ──EndHold, or its time──▶ the copies are deleted for good
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.moderation.case_commands import CASE_REPORTS, CaseReport, KeepReports
from node.social.audit import AUDIT, STREAMS, AuditEntry, AuditKey
from node.social.feature_levels import Level
from node.social.findings import COMMENT, POST, USER
from node.social.keys import SITE_PARTITION
from node.social.legal_copies import ContentHeld, ContentReleased
from node.social.legal_rows import HOLDS, Hold, HoldKey
from node.social.media import check_text
from node.social.state_machine import encode
from storage.ids import partition_of
from storage.keys import U16, U64, Key
from storage.records import Codec
from storage.rows import Reader, Table

HOLDS_MAX: Final = 200  # of a site: ending one of an account sends a message to each partition
REASON_MAX: Final = 1000  # characters
PARTITIONS_MAX: Final = 900  # a message changes two rows
SCANNED_PER_PIECE: Final = 1000  # log entries that one piece of work reads, and perhaps copies
FORGOTTEN_PER_PIECE: Final = 500
LOGGED_STREAMS: Final = ("sign_ups", "failures")
KINDS: Final = (POST, COMMENT, USER)

replace = msgspec.structs.replace


class KeptReportKey(Key, kind=0x64):
    """Reports of a case that was deleted."""

    partition: U16
    hold: U64
    item: U64
    by: U64
    source: U16


class KeptEntryKey(Key, kind=0x65):
    """Entries of the audit log about sign-ups and failed sign-ins of the author."""

    partition: U16
    hold: U64
    entry: U64


KEPT_REPORTS: Final = Table(KeptReportKey, Codec(CaseReport))
KEPT_ENTRIES: Final = Table(KeptEntryKey, Codec(AuditEntry))


class HoldContent(msgspec.Struct, array_like=True, frozen=True, tag=330):
    """Sent to SITE_PARTITION. Returns the hold's id. For content that is held already, it changes the reason
    and the end of that hold. Refused `invalid_field`, `conflict`."""

    kind: str
    subject: int
    author: int
    username: str
    reason: str
    by: int
    until_ms: int  # 0: until an admin ends it
    partitions: int  # of the cluster


class EndHold(msgspec.Struct, array_like=True, frozen=True, tag=331):
    """Refused `not_found`."""

    hold: int


class EndDueHold(msgspec.Struct, array_like=True, frozen=True, tag=332):
    """Ends a hold whose time is over."""


class KeepEntries(msgspec.Struct, array_like=True, frozen=True, tag=332):
    """Work: copy the log entries about the author, after the entry `beyond` of a stream."""

    hold: int
    stream: int  # a place in LOGGED_STREAMS
    beyond: int


class ForgetRecords(msgspec.Struct, array_like=True, frozen=True, tag=333):
    """Work: delete the copies of reports and log entries of a hold that has ended."""

    hold: int


def hold_content(apply: Apply, command: HoldContent) -> int:
    if apply.level < Level.MODERATION:
        raise Refused("conflict", "a node of this cluster runs an older version: upgrade all nodes first")
    if command.kind not in KINDS or command.partitions > PARTITIONS_MAX:
        raise Refused("invalid_field", f"kind: want one of {', '.join(KINDS)}")
    if not command.reason.strip():
        raise Refused("invalid_field", "reason: empty; other admins read it")
    check_text("reason", command.reason, REASON_MAX)
    known = list_all(apply)
    for hold_id, hold in known:
        if hold.subject == command.subject:
            changed = replace(hold, reason=command.reason, by=command.by, until_ms=command.until_ms)
            HOLDS.put(apply, HoldKey(apply.partition, hold_id), changed)
            return hold_id
    if len(known) >= HOLDS_MAX:
        raise Refused("conflict", f"a site has at most {HOLDS_MAX} legal holds: end one first")
    hold_id = apply.mint()
    hold = Hold(
        command.kind, command.subject, command.author, command.username, command.reason, command.by,
        apply.now, command.until_ms, command.partitions if command.kind == USER else 0,
    )  # fmt: skip
    HOLDS.put(apply, HoldKey(apply.partition, hold_id), hold)
    for home in homes(hold):
        apply.send(home, encode(ContentHeld(hold_id, hold.subject, apply.now)))
    apply.add_work(encode(KeepEntries(hold_id, 0, 0)))
    return hold_id


def end_hold(apply: Apply, command: EndHold) -> None:
    hold = HOLDS.get(apply, HoldKey(apply.partition, command.hold))
    if hold is None:
        raise Refused("not_found", f"there is no legal hold {command.hold}")
    _end(apply, command.hold, hold)


def end_due_hold(apply: Apply, _: EndDueHold) -> None:
    for hold_id, hold in list_all(apply):
        if _is_over(hold, apply.now):
            _end(apply, hold_id, hold)
            return


def _end(apply: Apply, hold_id: int, hold: Hold) -> None:
    HOLDS.delete(apply, HoldKey(apply.partition, hold_id))
    for home in homes(hold):
        apply.send(home, encode(ContentReleased(hold_id, hold.subject)))
    apply.add_work(encode(ForgetRecords(hold_id)))


def _is_over(hold: Hold, now: int) -> bool:
    return 0 < hold.until_ms <= now


# --- copies of what the site's partition would forget --------------------------------------------------
def keep_entries(apply: Apply, work: KeepEntries) -> KeepEntries | None:
    hold = HOLDS.get(apply, HoldKey(apply.partition, work.hold))
    if hold is None:
        return None
    stream = STREAMS[LOGGED_STREAMS[work.stream]]
    beyond = AuditKey(apply.partition, stream, work.beyond) if work.beyond else None
    scanned = list(islice(AUDIT.scan(apply, apply.partition, stream, beyond=beyond), SCANNED_PER_PIECE))
    for key, entry in scanned:
        if is_about(entry, hold):
            KEPT_ENTRIES.put(apply, KeptEntryKey(apply.partition, work.hold, key.entry), entry)
    if len(scanned) == SCANNED_PER_PIECE:
        return replace(work, beyond=scanned[-1][0].entry)
    is_last = work.stream == len(LOGGED_STREAMS) - 1
    return None if is_last else KeepEntries(work.hold, work.stream + 1, 0)


def is_about(entry: AuditEntry, hold: Hold) -> bool:
    """Return whether a sign-up or a failed sign-in concerns the author of the held content."""
    return entry.actor == hold.author or entry.subject.lower() == hold.username.lower()


def keep_reports(apply: Apply, work: KeepReports) -> KeepReports | None:
    """Copy the reports of a case that is being deleted, for one hold at a time."""
    for hold_id, hold in list_all(apply, work.beyond):
        if hold.author == work.account:
            for key, report in list(CASE_REPORTS.scan(apply, work.case)):
                if hold.kind == USER or key.item == hold.subject:
                    kept = KeptReportKey(apply.partition, hold_id, key.item, key.by, key.source)
                    KEPT_REPORTS.put(apply, kept, report)
            return replace(work, beyond=hold_id)
    return None


def forget_records(apply: Apply, work: ForgetRecords) -> ForgetRecords | None:
    reports = [key for key, _ in islice(_reports(apply, work.hold), FORGOTTEN_PER_PIECE)]
    for report in reports:
        KEPT_REPORTS.delete(apply, report)
    entries = [key for key, _ in islice(_entries(apply, work.hold), FORGOTTEN_PER_PIECE)]
    for entry in entries:
        KEPT_ENTRIES.delete(apply, entry)
    return work if reports or entries else None


# --- reads ---------------------------------------------------------------------------------------------
def list_all(rows: Reader, beyond: int = 0) -> list[tuple[int, Hold]]:
    """Pairs (id, hold), the newest first, after the hold `beyond`."""
    key = HoldKey(SITE_PARTITION, beyond) if beyond else None
    return [(key.hold, hold) for key, hold in HOLDS.scan(rows, SITE_PARTITION, beyond=key)]


def find(rows: Reader, hold: int) -> Hold | None:
    return HOLDS.get(rows, HoldKey(SITE_PARTITION, hold))


def is_due(rows: Reader, now: int) -> bool:
    """Return whether `EndDueHold` has something to do."""
    return any(_is_over(hold, now) for _, hold in list_all(rows))


def homes(hold: Hold) -> range:
    """Return the partitions that keep copies."""
    first = partition_of(hold.subject)
    return range(hold.partitions) if hold.partitions else range(first, first + 1)


def kept_reports(rows: Reader, hold: int) -> Iterator[tuple[KeptReportKey, CaseReport]]:
    return _reports(rows, hold)


def kept_entries(rows: Reader, hold: int) -> dict[int, AuditEntry]:
    """Log entries by id."""
    return {key.entry: entry for key, entry in _entries(rows, hold)}


def _reports(rows: Reader, hold: int) -> Iterator[tuple[KeptReportKey, CaseReport]]:
    return KEPT_REPORTS.scan(rows, SITE_PARTITION, hold)


def _entries(rows: Reader, hold: int) -> Iterator[tuple[KeptEntryKey, AuditEntry]]:
    return KEPT_ENTRIES.scan(rows, SITE_PARTITION, hold)


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {HoldContent: hold_content, EndHold: end_hold, EndDueHold: end_due_hold}
WORK: Final[_Functions] = {
    KeepEntries: keep_entries,
    KeepReports: keep_reports,
    ForgetRecords: forget_records,
}
