"""The marks of a judge or a voter."""

from bisect import bisect_left
from typing import Annotated, Any, Final

from msgspec import UNSET, Meta, UnsetType

from node.features.checks.publishing import CHECKED
from node.features.contests.access import ContestAccess
from node.features.contests.fields import EntryNote, RowId
from node.features.contests.marking_actions import halves_of, save_marks
from node.features.contests.marking_commands import MarkChange
from node.features.contests.marking_views import MarkedEntryList, marked_entries, open_sheet
from node.features.contests.requests import (
    CONTEST_API,
    FOR_JUDGES,
    ORGANISED,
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
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from storage.ids import partition_of
from storage.rows import Reader

MARKS_BYTES_MAX: Final = 1 << 20  # of a request, so that its command stays below COMMAND_BYTES_MAX
MARKED: Final = (*ORGANISED, "link_ended")  # problems of markers' routes

JudgeId = Annotated[RowId, Meta(description="For organisers: the judge, if there are several")]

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


def parse_judge_id(text: str | None) -> int:
    return checked_id("judge_id", text) if text else 0


def marker_access(node: ReadNode, request: Request, contest_id: int) -> ContestAccess:
    """Like `access_of`, for handlers that wait. Visitors must always sign in."""
    with node.database.read() as rows:
        access = access_of(node, rows, request, contest_id)
    if not (access.user or access.judge):
        raise Problem("unauthenticated", "sign in, or use a judge's link")
    return access


async def _admit(node: ReadNode, request: Request) -> None:
    """Reject strangers before their body is read."""
    contest_id = request.parameters["contest_id"]
    await node.get(Node).database.require_current(partition_of(contest_id))
    marker_access(node, request, contest_id)


FOR_MARKERS: Final[dict[str, Any]] = {**FOR_JUDGES, "before": _admit}  # describes a route that saves marks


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
