"""The sheet of a judge or a voter: anonymous entries with the marks of one ballot."""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

import msgspec
from blake3 import blake3
from msgspec.structs import asdict, replace

from node.features.contests.access import ContestAccess, ShownEntry, shown_entries
from node.features.contests.entry_views import AnonymousEntry, anonymous_entries
from node.features.contests.marking_commands import require_marker
from node.features.contests.rows import (
    Ballot,
    Judge,
    ballot_of,
    comments_on,
    entries_with_ids,
    own_entry_ids,
    running_order,
)
from node.features.contests.scoring import marks_needed
from node.runtime.node import ReadNode
from node.social.visibility import NOBODY
from storage.rows import Reader

ENTRY_BYTES: Final = 700  # in memory, with a short description


class MarkedEntry(AnonymousEntry, frozen=True):
    mark: float | None
    comment: str
    held: bool


class MarkingProgress(msgspec.Struct, frozen=True):
    entry_count: int
    mark_count: int
    marks_needed: int | None  # for a voter's ballot to count


class MarkedEntryList(msgspec.Struct, frozen=True):
    entries: tuple[MarkedEntry, ...]
    progress: MarkingProgress
    next_cursor: str | None


class MarkSheet(NamedTuple):
    access: ContestAccess
    marker: int  # 0: the sheet is blank
    ballot: Ballot
    order: tuple[int, ...]  # the running order
    entries: Mapping[int, ShownEntry]  # that compete, by id
    first: int  # the number with which this marker begins
    numbers: list[int]  # of the entries to mark, from the first one

    def position(self, number: int) -> int:
        """Return a number's distance from the first one. Withdrawals do not change it."""
        return (number - self.first) % max(len(self.order), 1)

    def progress(self) -> MarkingProgress:
        terms, marks, count = self.access.contest.terms, self.ballot.marks, len(self.numbers)
        marked = sum(1 for number in self.numbers if marks[number - 1]) if marks else 0
        is_vote = self.marker and terms.judging == "members"
        return MarkingProgress(count, marked, marks_needed(terms, count) if is_vote else None)


def open_sheet(node: ReadNode, rows: Reader, access: ContestAccess, judge_id: int = 0) -> MarkSheet:
    """Organisers get a blank sheet in a members' vote, and for a panel unless they choose a judge.
    Raises Refused like `require_marker`."""
    contest = access.contest
    if contest.state == "open" or judge_id or not (access.judge or access.is_organiser):
        marker = require_marker(rows, access, judge_id)
    else:
        judges = (access.judge,) if access.judge else contest.judges
        marker = judges[0].id if len(judges) == 1 else 0
    order, entries = running_order(rows, access.id), _competing(node, rows, access)
    first, own = 1, set[int]()
    if marker and order and contest.terms.judging == "members":
        # Voters begin at different entries, so that partial ballots cover them all.
        first += int.from_bytes(blake3(f"{access.id} {marker}".encode()).digest(4)) % len(order)
        own.update(own_entry_ids(rows, access.id, marker))
    numbered = list(enumerate(order, 1))
    numbers = [
        number
        for number, entry_id in numbered[first - 1 :] + numbered[: first - 1]
        if entry_id in entries and entry_id not in own
    ]
    return MarkSheet(access, marker, ballot_of(rows, access.id, marker), order, entries, first, numbers)


def _competing(node: ReadNode, rows: Reader, access: ContestAccess) -> dict[int, ShownEntry]:
    """Return the entries as any judge sees them, so that all markers share the value."""

    def read(rows: Reader) -> dict[int, ShownEntry]:
        judged = access._replace(
            contest=replace(access.contest, state="judging"), user=NOBODY, judge=Judge(0)
        )
        # A scan would depend on all rows of the contest, so each mark would discard the value.
        return shown_entries(rows, judged, entries_with_ids(rows, access.id, running_order(rows, access.id)))

    name = "competing entries", access.id
    return node.hot.values_for(rows).get(rows, name, read, size=lambda entries: ENTRY_BYTES * len(entries))


def marked_entries(
    node: ReadNode, rows: Reader, sheet: MarkSheet, numbers: Iterable[int]
) -> list[MarkedEntry]:
    """`numbers` are some of the sheet's."""
    access, by_id = sheet.access, {sheet.order[number - 1]: number for number in numbers}
    shown = {entry_id: sheet.entries[entry_id] for entry_id in by_id}
    views = []
    for entry_id, anonymous in anonymous_entries(node, rows, access, shown).items():
        halves = sheet.ballot.halves(by_id[entry_id])
        comments = comments_on(rows, access.id, entry_id) if access.contest.judges else {}
        views.append(
            MarkedEntry(
                **asdict(anonymous),
                mark=None if halves is None else halves / 2,
                comment=comments.get(sheet.marker, ""),
                held=by_id[entry_id] in sheet.ballot.held,
            )
        )
    return views
