"""The marks of a judge or a voter."""

from bisect import bisect_left
from typing import Annotated

from msgspec import UNSET, Meta, UnsetType

from node.features.checks.publishing import CHECKED
from node.features.contests.fields import EntryNote, RowId
from node.features.contests.marking_actions import halves_of, save_marks
from node.features.contests.marking_commands import MarkChange
from node.features.contests.marking_requests import (
    FOR_MARKERS,
    MARKED,
    MARKS_BYTES_MAX,
    JudgeId,
    marker_access,
    parse_judge_id,
)
from node.features.contests.marking_views import MarkedEntryList, marked_entries, open_sheet
from node.features.contests.requests import (
    CONTEST_API,
    FOR_JUDGES,
    JudgeQuery,
    JudgeToken,
    access_of,
)
from node.features.contests.rows import ENTRIES_MAX
from node.http.bodies import LargeBody
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from storage.rows import Reader

routes = Routes("contests")


class MarksQuery(PageQuery, frozen=True):
    judge_token: JudgeToken | None = None
    judge_id: JudgeId | None = None


class EntryMark(Body, frozen=True):
    """Absent fields stay unchanged."""

    entry_id: RowId
    mark: Annotated[float | None, Meta(description="Points; null clears the mark")] | UnsetType = UNSET
    comment: EntryNote | None = None
    held: bool | None = None


class EntryMarks(Body, frozen=True):
    marks: Annotated[list[EntryMark], Meta(min_length=1, max_length=ENTRIES_MAX)]
    judge_id: JudgeId | None = None


@routes.add(
    "GET", f"{CONTEST_API}/marks", "The entries to mark, without authors, and with your own marks",
    query=MarksQuery, answers={200: MarkedEntryList}, problems=(*MARKED, "invalid_cursor"), **FOR_JUDGES,
)  # fmt: skip
def list_contest_marks(
    node: Node, rows: Reader, request: Request, query: MarksQuery, page: Page, contest_id: int
) -> Response:
    sheet = open_sheet(node, rows, access_of(node, rows, request, contest_id), parse_judge_id(query.judge_id))
    start = bisect_left(sheet.numbers, page.open(f"marks/{contest_id}", int) or 0, key=sheet.position)
    end = start + page.limit
    entries = marked_entries(node, rows, sheet, sheet.numbers[start:end])
    following = sheet.position(sheet.numbers[end]) if end < len(sheet.numbers) else None
    return render(MarkedEntryList(tuple(entries), sheet.progress(), page.seal(following)))


@routes.add(
    "PUT", f"{CONTEST_API}/marks", "Mark entries, comment on them or hold them back: all changes or none",
    query=JudgeQuery, body=EntryMarks, large_body=LargeBody(MARKS_BYTES_MAX, "send fewer marks at a time"),
    answers={204: None}, problems=(*MARKED, *CHECKED), limit="marks", **FOR_MARKERS,
)  # fmt: skip
async def set_contest_marks(
    caller: Caller, request: Request, query: JudgeQuery, body: EntryMarks, contest_id: int
) -> Response:
    access = marker_access(caller.node, request, contest_id)
    changes = [
        MarkChange(
            checked_id("entry_id", line.entry_id),
            halves=None if line.mark is UNSET else halves_of(access.contest.terms, line.mark),
            comment=line.comment,
            held=line.held,
        )
        for line in body.marks
    ]
    await save_marks(caller, access, changes, parse_judge_id(body.judge_id))
    return empty()
