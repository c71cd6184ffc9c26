"""The projection of a club night, and the form that imports a score sheet."""

from collections.abc import Sequence

from cluster.partition.commands import Refused
from node.features.contests.access import ContestAccess, require_contest
from node.features.contests.actions import current_contest
from node.features.contests.marking_commands import require_marker
from node.features.contests.marking_requests import (
    MARKS_BYTES_MAX,
    chosen_judge,
    parse_judge_id,
    refusal_page,
    sheet_languages,
    sheet_values,
)
from node.features.contests.marking_views import open_sheet
from node.features.contests.page_parts import explain_refusal
from node.features.contests.requests import CONTEST_PAGE, FOR_JUDGES, access_of
from node.features.contests.sheet_imports import BadSheet, ImportedMarks, import_marks, require_presenter
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.file_forms import session_upload
from node.web.shell import Web, private_page
from storage.rows import Reader

routes = Routes(WEB)


@routes.add("GET", f"{CONTEST_PAGE}/projection", "Project the entries of a contest", **FOR_JUDGES)
def contest_projection_page(
    node: Node, web: Web, request: Request, rows: Reader, contest_id: int
) -> Response:
    access = access_of(node, rows, request, contest_id)
    require_presenter(access)
    try:
        sheet = open_sheet(node, rows, access, chosen_judge(request, access))
    except Refused as error:
        return refusal_page(web, request, access, error)
    phases = ["run"]
    if access.contest.terms.judging == "judges":
        phases += ["marks", "held"]
    if access.is_organiser:  # during a vote, this phase only says that the totals are secret
        phases.append("winners")
    return private_page(
        web, request, "contest_projection.html", rows=rows, phases=phases, **sheet_values(node, sheet)
    )


def _import_page(
    web: Web,
    request: Request,
    access: ContestAccess,
    faults: Sequence[str] = (),
    imported: ImportedMarks | None = None,
) -> Response:
    return web.page(
        request,
        "contest_import.html",
        422 if faults else 200,
        access=access,
        faults=faults,
        imported=imported,
    )


@routes.add("GET", f"{CONTEST_PAGE}/import", "The form for a score sheet")
def contest_import_page(node: Node, web: Web, request: Request, rows: Reader, contest_id: int) -> Response:
    access = require_contest(rows, contest_id, request.viewer, organised=True)
    try:
        require_marker(rows, access, chosen_judge(request, access))
    except Refused as error:
        return refusal_page(web, request, access, error)
    return _import_page(web, request, access)


@routes.add("POST", f"{CONTEST_PAGE}/import", "Import the marks of a score sheet")
async def contest_import_form(caller: Caller, web: Web, request: Request, contest_id: int) -> Response:
    access = await current_contest(caller, contest_id, organised=True)
    try:
        fields, files = await session_upload(
            web, request, request.path, "contests_sheet_import", files=["sheet"], bytes_max=MARKS_BYTES_MAX
        )
        judge_id, languages = parse_judge_id(fields.get("judge_id")), sheet_languages(web, request)
        imported = await import_marks(caller, access, files.get("sheet", b""), judge_id, languages)
    except BadSheet as error:
        return _import_page(web, request, access, error.lines)
    except Refused as error:
        return _import_page(web, request, access, [explain_refusal(web, request, error)])
    except Problem as error:
        if error.code != "too_large":
            raise
        return _import_page(web, request, access, [web.words(request)("contests_sheet_bad_size")])
    return _import_page(web, request, access, imported=imported)
