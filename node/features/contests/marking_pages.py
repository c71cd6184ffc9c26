"""The page on which judges, voters and organisers mark one entry at a time."""

from collections.abc import Mapping
from typing import Final

import msgspec

from cluster.partition.commands import Refused
from node.features.contests.access import ContestAccess, shown_description
from node.features.contests.marking_actions import save_marks
from node.features.contests.marking_commands import (
    NO_MARK,
    MarkChange,
    off_scale,
    require_marker,
    scale_halves,
)
from node.features.contests.marking_requests import (
    FOR_MARKERS,
    chosen_judge,
    marker_access,
    marker_query,
    refusal_page,
    sheet_values,
)
from node.features.contests.marking_views import MarkSheet, marked_entries, open_sheet
from node.features.contests.page_parts import explain_refusal
from node.features.contests.requests import CONTEST_PAGE, FOR_JUDGES, access_of
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.shell import Web, form_fields, private_page
from storage.rows import Reader

routes = Routes(WEB)
MARKING_PAGE: Final = f"{CONTEST_PAGE}/marking"


def _shown_number(sheet: MarkSheet, query: Mapping[str, str]) -> int:
    """Return the requested entry, its neighbour among those to `show`, or else the first without a mark."""
    unmarked = [number for number in sheet.numbers if sheet.ballot.halves(number) is None]
    digits = query.get("number", "")[:5]
    if not digits.isdecimal():
        return (unmarked or sheet.numbers)[0]
    step, numbers = {"next": 1, "previous": -1}.get(query.get("go", ""), 0), sheet.numbers
    if step:
        held = [*{*sheet.ballot.held}.intersection(numbers)]
        numbers = {"unmarked": unmarked, "held": held}.get(query.get("show", "")) or numbers
    target = int(digits) + step
    return min(numbers, key=lambda number: (number - target) * (step or 1) % len(sheet.order))


def _render(
    web: Web, request: Request, rows: Reader, access: ContestAccess, error: str = "", typed: str | None = None
) -> Response:
    """`typed` is a comment that was not saved."""
    judge_id = chosen_judge(request, access)
    try:
        require_marker(rows, access, judge_id)
    except Refused as refused:
        return refusal_page(web, request, access, refused)
    sheet, entry = open_sheet(web.node, rows, access, judge_id), None
    if sheet.numbers:
        [entry] = marked_entries(web.node, rows, sheet, [_shown_number(sheet, request.query)])
    return private_page(
        web, request, "contest_marking.html", 422 if error else 200, rows=rows, error=error, typed=typed,
        entry=msgspec.to_builtins(entry), progress=sheet.progress(), show=request.query.get("show"),
        is_saved="saved" in request.query, description=shown_description(rows, access),
        **sheet_values(web.node, sheet),
    )  # fmt: skip


@routes.add("GET", MARKING_PAGE, "Mark the entries of a contest", **FOR_JUDGES)
def contest_marking_page(node: Node, web: Web, request: Request, rows: Reader, contest_id: int) -> Response:
    try:
        access = access_of(node, rows, request, contest_id)
    except Refused as error:
        if error.code != "link_ended":
            raise
        return private_page(web, request, "contest_link_ended.html", 410, contest_id=contest_id, bare=True)
    return _render(web, request, rows, access)


def _form_changes(access: ContestAccess, fields: Mapping[str, str]) -> list[MarkChange]:
    """The comment is a change of its own, so that a forbidden word does not cost the mark."""
    entry_id, terms = checked_id("entry_id", fields.get("entry_id", "")), access.contest.terms
    choices = {None: None, "": NO_MARK} | {f"{halves / 2:g}": halves for halves in scale_halves(terms)}
    if fields.get("mark") not in choices:
        raise off_scale(terms)
    change = MarkChange(entry_id, halves=choices[fields.get("mark")], held="held" in fields)
    return [change, MarkChange(entry_id, comment=fields["comment"])] if "comment" in fields else [change]


@routes.add("POST", MARKING_PAGE, "Save the mark of an entry", limit="marks", **FOR_MARKERS)
async def contest_marking_form(caller: Caller, web: Web, request: Request, contest_id: int) -> Response:
    access, path = marker_access(caller.node, request, contest_id), f"/contests/{contest_id}/marking"
    # Other sites do not know a judge's token, so it also protects against forged requests.
    fields = await (
        form_fields(request) if access.judge else web.session_form(request, path, "contests_marking_title")
    )
    judge_id = chosen_judge(request, access)
    try:
        for change in _form_changes(access, fields):
            await save_marks(caller, access, [change], judge_id)
    except (Refused, Problem) as error:
        if error.code == "not_found":
            cause, typed = web.words(request)("contests_marking_withdrawn"), None
        else:
            cause, typed = explain_refusal(web, request, error).text, fields.get("comment")
        return await caller.node.database.with_rows(
            lambda rows: _render(web, request, rows, access, cause, typed)
        )
    place = {"number": request.query.get("number"), "go": fields.get("go"), "show": fields.get("show")}
    return web.redirect(path + marker_query(caller.node, access, judge_id, **place, saved=1))
