"""Imports the marks of a score sheet."""

from collections.abc import Iterable, Iterator, Sequence

import msgspec
import trio

from node.features.checks.site_checks import SiteChecks
from node.features.contests.access import ContestAccess
from node.features.contests.marking_actions import save_marks
from node.features.contests.marking_commands import MarkChange, require_marker
from node.features.contests.marking_requests import MARKS_BYTES_MAX
from node.features.contests.marking_views import MarkedEntry, MarkSheet, marked_entries, open_sheet
from node.features.contests.score_sheets import SheetFault, read_score_sheet
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.published_texts import marked_texts
from node.web.i18n import Words
from storage.rows import Reader


class ReplacedMark(msgspec.Struct, frozen=True):
    """The earlier values that a sheet has overwritten, so that they can be restored if it was outdated."""

    number: int | None
    mark: float | None
    comment: str


class ImportedMarks(msgspec.Struct, frozen=True):
    entry_count: int
    skipped_numbers: tuple[int, ...]  # of entries that were withdrawn, dropped, disqualified or hidden
    replaced: tuple[ReplacedMark, ...]


class BadSheet(Problem):
    """Its detail has a line for each fault."""

    def __init__(self, faults: Iterable[SheetFault], t: Words) -> None:
        self.lines = [fault.text(t) for fault in sorted(faults, key=lambda fault: fault.line)]
        super().__init__("invalid_field", "\n".join(self.lines))


def require_presenter(access: ContestAccess) -> None:
    if not (access.judge or access.is_organiser):
        raise Problem("forbidden", "only the contest's organisers and judges can do this")


async def whole_sheet(
    node: Node, access: ContestAccess, judge_id: int = 0
) -> tuple[MarkSheet, list[MarkedEntry]]:
    """For organisers and judges. Raises Problem forbidden, and Refused like `open_sheet`."""
    require_presenter(access)

    def read(rows: Reader) -> tuple[MarkSheet, list[MarkedEntry]]:
        sheet = open_sheet(node, rows, access, judge_id)
        return sheet, marked_entries(node, rows, sheet, sheet.numbers)

    return await node.database.with_rows(read)


async def import_marks(
    caller: Caller, access: ContestAccess, data: bytes, judge_id: int, languages: Sequence[Words]
) -> ImportedMarks:
    """Save all lines or none. Raises BadSheet in the first of the `languages`, and like `save_marks`."""
    sheet, entries = await whole_sheet(caller.node, access, judge_id)
    with caller.node.database.read() as rows:
        require_marker(rows, access, judge_id)
    changes, skipped, faults = await trio.to_thread.run_sync(
        read_score_sheet, data, sheet, entries, languages
    )
    for line, change in changes.items():  # the command's own check would not name the line
        await trio.lowlevel.checkpoint()
        try:
            await caller.node.get(SiteChecks).texts.check(marked_texts(change), can_wait=False)
        except Problem:
            faults.append(SheetFault(line, "word"))
    if len(msgspec.msgpack.encode(changes)) > MARKS_BYTES_MAX:  # older encodings grow in UTF-8
        faults.append(SheetFault(0, "size"))
    if faults:
        raise BadSheet(faults, languages[0])
    await save_marks(caller, access, changes.values(), sheet.marker)
    return ImportedMarks(len(changes), tuple(sorted(skipped)), tuple(_replaced(entries, changes.values())))


def _replaced(entries: Iterable[MarkedEntry], changes: Iterable[MarkChange]) -> Iterator[ReplacedMark]:
    by_id = {int(entry.id): entry for entry in entries}
    for change in changes:
        entry = by_id[change.entry]
        mark = None if change.halves is None or change.halves / 2 == entry.mark else entry.mark
        comment = "" if change.comment in (None, entry.comment) else entry.comment
        if mark is not None or comment:
            yield ReplacedMark(entry.number, mark, comment)
