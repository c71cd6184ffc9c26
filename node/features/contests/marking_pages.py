"""The page on which judges, voters and organisers mark one entry at a time."""

from collections.abc import Mapping
from functools import partial
from typing import Any, Final
from urllib.parse import urlencode

import msgspec

from cluster.partition.commands import Refused
from node.features.contests.access import ContestAccess
from node.features.contests.judge_links import judge_token
from node.features.contests.marking_actions import save_marks
from node.features.contests.marking_api import FOR_MARKERS, marker_access, parse_judge_id
from node.features.contests.marking_commands import (
    NO_MARK,
    MarkChange,
    off_scale,
    require_marker,
    scale_halves,
)
from node.features.contests.marking_views import MarkSheet, marked_entries, open_sheet
from node.features.contests.page_parts import explain_refusal
from node.features.contests.requests import CONTEST_PAGE, FOR_JUDGES, access_of
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.runtime.problems import CODES, Problem
from node.web.shell import Web, form_fields, private_page
from storage.rows import Reader

routes = Routes(WEB)
MARKING_PAGE: Final = f"{CONTEST_PAGE}/marking"


def chosen_judge(request: Request, access: ContestAccess) -> int:
    """Return the judge for whom an organiser's page types marks: that of the query, or the first."""
    judges = access.contest.judges if access.is_organiser else ()
    return (parse_judge_id(request.query.get("judge_id")) or judges[0].id) if judges else 0


def marker_query(node: ReadNode, access: ContestAccess, judge_id: int, **arguments: object) -> str:
    """Return a query that keeps the marker, with its question mark."""
    token = access.judge and judge_token(node.signer, access.id, access.judge.link)
    arguments = {"judge_token": token, "judge_id": access.is_organiser and judge_id, **arguments}
    query = urlencode({name: value for name, value in arguments.items() if value})
    return query and f"?{query}"


def refusal_page(web: Web, request: Request, access: ContestAccess, error: Refused) -> Response:
    """Say why the viewer cannot mark or project now."""
    t, terms = web.words(request), access.contest.terms
    if error.code == "forbidden" and terms.judging == "judges":
        detail = t("contests_marking_by_judges")
    else:
        detail = explain_refusal(web, request, error)
    back, action = f"/contests/{access.id}", t("contests_marking_back")
    if access.judge:
        back += f"/marking{marker_query(web.node, access, 0)}"
        action = t("contests_marking_again")
    return private_page(
        web, request, "problem.html", CODES[error.code].status, heading=terms.theme, detail=detail, back=back,
        action=action, bare=bool(access.judge),
    )  # fmt: skip


def sheet_values(node: ReadNode, sheet: MarkSheet) -> dict[str, Any]:
    """Return the values that the marking page and the projection share. `setup` is for `contest_marks.js`."""
    access, terms = sheet.access, sheet.access.contest.terms
    setup = {
        "contest": str(access.id),
        "query": marker_query(node, access, 0),
        "linkedJudge": str(access.judge.id) if access.judge else None,
        "chosenJudge": str(sheet.marker) if access.is_organiser and sheet.marker else None,
        "scale": [halves / 2 for halves in scale_halves(terms)],
    }
    query = partial(marker_query, node, access, sheet.marker)
    return {
        "access": access, "terms": terms, "marker": sheet.marker, "setup": setup, "query": query,
        "bare": bool(access.judge),
    }  # fmt: skip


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
        is_saved="saved" in request.query, **sheet_values(web.node, sheet),
    )  # fmt: skip


@routes.add("GET", MARKING_PAGE, "Mark the entries of a contest", **FOR_JUDGES)
def contest_marking_page(node: Node, web: Web, request: Request, rows: Reader, contest_id: int) -> Response:
    return _render(web, request, rows, access_of(node, rows, request, contest_id))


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
            cause, typed = explain_refusal(web, request, error), fields.get("comment")
        return await caller.node.database.with_rows(
            lambda rows: _render(web, request, rows, access, cause, typed)
        )
    place = {"number": request.query.get("number"), "go": fields.get("go"), "show": fields.get("show")}
    return web.redirect(path + marker_query(caller.node, access, judge_id, **place, saved=1))
