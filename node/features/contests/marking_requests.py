"""The parts that the routes and pages of judges and voters share."""

from functools import partial
from typing import Annotated, Any, Final
from urllib.parse import urlencode

from msgspec import Meta

from cluster.partition.commands import Refused
from node.features.contests.access import ContestAccess
from node.features.contests.fields import RowId
from node.features.contests.judge_links import judge_token
from node.features.contests.marking_commands import scale_halves
from node.features.contests.marking_views import MarkSheet
from node.features.contests.page_parts import explain_refusal
from node.features.contests.requests import FOR_JUDGES, ORGANISED, access_of
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.runtime.node import Node, ReadNode
from node.runtime.problems import CODES, Problem
from node.web.i18n import Words
from node.web.shell import Web, private_page
from storage.ids import partition_of

MARKS_BYTES_MAX: Final = 1 << 20  # of a request, so that its command stays below COMMAND_BYTES_MAX
MARKED: Final = (*ORGANISED, "link_ended")  # problems of markers' routes

JudgeId = Annotated[RowId, Meta(description="For organisers: the judge, if there are several")]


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


def sheet_languages(web: Web, request: Request) -> list[Words]:
    return [web.words(request), *web.pages.catalogue.languages.values()]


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
        detail = explain_refusal(web, request, error).text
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
