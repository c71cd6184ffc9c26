"""Imports the marks of a score sheet."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec
import trio
from blake3 import blake3

from cluster.partition.commands import Refused
from node.features.checks.site_checks import SiteChecks
from node.features.contests.access import ContestAccess, require_contest
from node.features.contests.marking_actions import save_marks
from node.features.contests.marking_commands import MarkChange, MarkValues, marks_digest, require_marker
from node.features.contests.marking_requests import MARKS_BYTES_MAX
from node.features.contests.marking_views import MarkedEntry, MarkSheet, marked_entries, open_sheet
from node.features.contests.refusals import REFUSALS
from node.features.contests.score_sheets import SheetFault, read_score_sheet, set_in_version, version_of
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.published_texts import marked_texts
from node.web.i18n import Words
from storage.ids import partition_of
from storage.rows import Reader

PLANS_MAX: Final = 3  # of one import, so that a judge who keeps marking cannot hold up its request


class ReplacedMark(msgspec.Struct, frozen=True):
    """The earlier values that a sheet overwrites, and the sheet's. Those that it leaves are null or empty,
    as are earlier ones that were cleared after the download."""

    number: int | None
    mark: float | None
    comment: str
    title: str
    new_mark: float | None
    new_comment: str
    restores_hold: bool
    releases_hold: bool  # one that the sheet does not know
    unknown_to_sheet: bool  # the marks changed after the download, or the sheet has no version for it


class ImportedMarks(msgspec.Struct, frozen=True):
    entry_count: int
    skipped_numbers: tuple[int, ...]  # of entries that were withdrawn, dropped, disqualified or hidden
    replaced: tuple[ReplacedMark, ...]


class SheetPlan(NamedTuple):
    """What the import of a sheet would do."""

    marker: int
    changes: tuple[MarkChange, ...]
    skipped_numbers: tuple[int, ...]
    replaced: Mapping[int, ReplacedMark]  # by entry
    seen: Mapping[int, MarkValues]  # by entry: the stored values on which the plan rests

    def result(self) -> ImportedMarks:
        return ImportedMarks(len(self.changes), self.skipped_numbers, tuple(self.replaced.values()))

    def newer_marks(self) -> list[ReplacedMark]:
        return [old for old in self.replaced.values() if old.unknown_to_sheet]

    def newer_digest(self) -> str:
        """Identify the newer marks, so that an agreement covers only those that a page has shown."""
        return blake3(msgspec.msgpack.encode(self.newer_marks())).hexdigest()

    def keeping_newer(self) -> SheetPlan:
        """Return the plan that leaves the newer marks, comments and holds, and does everything else."""
        changes = []
        for change in self.changes:
            if (old := self.replaced.get(change.entry)) and old.unknown_to_sheet:
                change = MarkChange(
                    change.entry,
                    halves=change.halves if old.new_mark is None else None,
                    comment=None if old.new_comment else change.comment,
                    held=None if old.restores_hold or old.releases_hold else change.held,
                )
            if change != MarkChange(change.entry):
                changes.append(change)
        replaced = {entry_id: old for entry_id, old in self.replaced.items() if not old.unknown_to_sheet}
        return self._replace(changes=tuple(changes), replaced=replaced)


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


async def plan_import(
    caller: Caller, access: ContestAccess, data: bytes, judge_id: int, languages: Sequence[Words]
) -> SheetPlan:
    """Check a sheet. Raises BadSheet in the first of the `languages`, and Refused like `require_marker`."""
    sheet, entries = await whole_sheet(caller.node, access, judge_id)
    with caller.node.database.read() as rows:
        require_marker(rows, access, judge_id)
    changes, skipped, faults, versions = await trio.to_thread.run_sync(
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
    # The checks take time, in which somebody may have saved marks.
    if not sheet.marker:  # the first mark adds a judge
        with caller.node.database.read() as rows:
            access = require_contest(rows, access.id, access.user)
    _, latest = await whole_sheet(caller.node, access, judge_id)
    by_id = {int(entry.id): entry for entry in entries + latest}
    replaced = {
        change.entry: old
        for change in changes.values()
        if (old := _replaced(by_id[change.entry], change, versions[change.entry]))
    }
    seen = {
        entry_id: (None if entry.mark is None else int(2 * entry.mark), entry.comment, entry.held)
        for entry_id, entry in by_id.items()
    }
    return SheetPlan(sheet.marker, tuple(changes.values()), tuple(sorted(skipped)), replaced, seen)


def _replaced(entry: MarkedEntry, change: MarkChange, version: str) -> ReplacedMark | None:
    had_mark, had_comment, was_held = set_in_version(version)
    mark = None if change.halves is None else change.halves / 2
    replaces_mark = mark not in (None, entry.mark) and (had_mark or entry.mark is not None)
    replaces_comment = change.comment not in (None, entry.comment) and (had_comment or bool(entry.comment))
    restores_hold = was_held and bool(change.held) and not entry.held
    releases_hold = not was_held and change.held is False and entry.held
    if not (replaces_mark or replaces_comment or restores_hold or releases_hold):
        return None
    old_mark, new_mark = (entry.mark, mark) if replaces_mark else (None, None)
    old_comment, new_comment = (entry.comment, change.comment or "") if replaces_comment else ("", "")
    return ReplacedMark(
        entry.number, old_mark, old_comment, entry.title, new_mark, new_comment, restores_hold, releases_hold,
        unknown_to_sheet=version_of(entry) != version,
    )  # fmt: skip


async def import_sheet(
    caller: Caller, access: ContestAccess, data: bytes, judge_id: int, languages: Sequence[Words], *,
    keeps_newer: bool, is_agreed: Callable[[SheetPlan], bool],
) -> SheetPlan:  # fmt: skip
    """Plan an import, and save all its lines if the plan `is_agreed`. A plan that other marks overtake is
    made again. Returns the last plan. Raises like `plan_import` and `save_marks`."""
    plans_left = PLANS_MAX
    while True:
        plan, plans_left = await plan_import(caller, access, data, judge_id, languages), plans_left - 1
        if keeps_newer:
            plan = plan.keeping_newer()
        try:
            if plan.changes and is_agreed(plan):
                seen = marks_digest(plan.seen[change.entry] for change in plan.changes)
                await save_marks(caller, access, plan.changes, plan.marker, seen)
            return plan
        except Refused as error:
            if (error.code, error.detail) != REFUSALS["changed"] or not plans_left:
                raise
        await caller.node.database.require_current(partition_of(access.id))
