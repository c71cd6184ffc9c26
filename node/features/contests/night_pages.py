"""The projection of a club night, and the form that imports a score sheet."""

from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from typing import Final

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
from node.features.contests.sheet_imports import (
    BadSheet,
    ImportedMarks,
    SheetPlan,
    import_sheet,
    require_presenter,
)
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.file_forms import session_upload
from node.web.shell import Web, private_page
from storage.rows import Reader

IMPORT_BYTES_MAX: Final = MARKS_BYTES_MAX * 3 // 2  # of a form: a sheet in Base64, and the other fields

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
    web: Web, request: Request, access: ContestAccess, judge_id: int = 0, faults: Sequence[str] = (),
    imported: ImportedMarks | None = None,
) -> Response:  # fmt: skip
    return web.page(
        request, "contest_import.html", 422 if faults else 200, access=access, judge_id=judge_id,
        faults=faults, imported=imported,
    )  # fmt: skip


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
    access, judge_id = await current_contest(caller, contest_id, organised=True), 0
    try:
        fields, files = await session_upload(
            web, request, request.path, "contests_sheet_import", files=["sheet", "sent_sheet"],
            bytes_max=IMPORT_BYTES_MAX,
        )  # fmt: skip
        judge_id = parse_judge_id(fields.get("judge_id"))
        sheet = _sheet_in(files)

        def is_agreed(plan: SheetPlan) -> bool:
            return not plan.newer_marks() or fields.get("shown") == plan.newer_digest()

        plan = await import_sheet(
            caller, access, sheet, judge_id, sheet_languages(web, request),
            keeps_newer=fields.get("do") == "keep", is_agreed=is_agreed,
        )  # fmt: skip
        if not is_agreed(plan):
            return private_page(
                web, request, "contest_import_question.html", access=access, plan=plan,
                sent_sheet=b64encode(sheet).decode(),
            )  # fmt: skip
    except BadSheet as error:
        return _import_page(web, request, access, judge_id, error.lines)
    except Refused as error:
        return _import_page(web, request, access, judge_id, [explain_refusal(web, request, error).text])
    except Problem as error:
        if error.code != "too_large":
            raise
        return _import_page(web, request, access, judge_id, [web.words(request)("contests_sheet_bad_size")])
    return _import_page(web, request, access, imported=plan.result())


def _sheet_in(files: Mapping[str, bytes]) -> bytes:
    """Return the chosen file, or the one that a question's form has kept. Raises Problem."""
    try:
        sheet = files.get("sheet") or b64decode(files.get("sent_sheet", b""))
    except ValueError:
        raise Problem("malformed_form", "sent_sheet: want Base64") from None
    if len(sheet) > MARKS_BYTES_MAX:
        raise Problem("too_large", f"the sheet has more than {MARKS_BYTES_MAX} bytes")
    return sheet
