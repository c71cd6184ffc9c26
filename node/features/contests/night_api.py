"""The files of a club night: photos with a slideshow, score sheets, and results."""

from typing import Annotated, Final

from msgspec import Meta

from node.features.archives.album_downloads import safe_name
from node.features.archives.bundle import Bundle
from node.features.archives.bundle_checksums import Checksums
from node.features.archives.bundle_responses import attachment_headers, send_bundle
from node.features.archives.downloads import ZIP
from node.features.booking.guest_list import Form, usual_form
from node.features.checks.publishing import CHECKED
from node.features.contests.access import ContestAccess, require_contest
from node.features.contests.actions import current_contest
from node.features.contests.entry_views import results_page
from node.features.contests.marking_requests import (
    FOR_MARKERS,
    MARKED,
    MARKS_BYTES_MAX,
    JudgeId,
    marker_access,
    parse_judge_id,
    sheet_languages,
)
from node.features.contests.night_files import PART_BYTES_MAX, author_files, night_files
from node.features.contests.photo_files import anonymous_outages
from node.features.contests.requests import CONTEST_API, FOR_JUDGES, ORGANISED, JudgeQuery
from node.features.contests.rows import ENTRIES_MAX
from node.features.contests.score_sheets import write_results, write_score_sheet
from node.features.contests.sheet_imports import ImportedMarks, import_sheet, whole_sheet
from node.http.bodies import read_whole
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.web.i18n import Words
from node.web.shell import Web
from storage.rows import Reader

CSV: Final = "text/csv"
SHEET_API: Final = f"{CONTEST_API}/score-sheet.csv"

Separator = Annotated[
    Form, Meta(description="By default, what spreadsheets expect in the request's language")
]

routes = Routes("contests")


class NightQuery(JudgeQuery, frozen=True):
    separator: Separator | None = None


class ScoreSheetQuery(NightQuery, frozen=True):
    judge_id: JudgeId | None = None


class SheetImportQuery(JudgeQuery, frozen=True):
    judge_id: JudgeId | None = None
    dry_run: Annotated[bool, Meta(description="Answer as usual, but save nothing")] = False
    keep_newer: Annotated[bool, Meta(description="Replace nothing that is `unknown_to_sheet`")] = False


class ResultsFileQuery(Body, frozen=True):
    preview: Annotated[bool, Meta(description="The results if they were published now")] = False
    separator: Separator | None = None


def _style(web: Web, request: Request, separator: Form | None) -> tuple[Words, Form]:
    t = web.words(request)
    return t, separator or usual_form(t.language)


def _file_name(access: ContestAccess, ending: str) -> str:
    return f"{safe_name(access.contest.terms.theme, PART_BYTES_MAX) or access.id}-{ending}"


def _send_table(access: ContestAccess, ending: str, table: bytes, form: Form) -> Response:
    media_type = f"{CSV}; charset={'utf-16' if form == 'tab' else 'utf-8'}"
    return Response(200, table, attachment_headers(_file_name(access, ending), media_type))


@routes.add(
    "GET", f"{CONTEST_API}/night.zip", "The numbered photos, a slideshow and score sheets, without authors",
    query=NightQuery, answers={200: ZIP, 206: ZIP}, problems=MARKED, **FOR_JUDGES,
)  # fmt: skip
async def download_contest_night(
    node: Node, web: Web, checksums: Checksums, request: Request, query: NightQuery, contest_id: int
) -> Response:
    access = marker_access(node, request, contest_id)
    with anonymous_outages():
        bundle = Bundle(await night_files(node, web.pages, access, *_style(web, request, query.separator)))
        return await send_bundle(node, request, checksums, bundle, access.user, _file_name(access, "night"))


@routes.add(
    "GET", f"{CONTEST_API}/authors.zip", "For organisers: the photos as Author/01_Title.jpg",
    answers={200: ZIP, 206: ZIP}, problems=ORGANISED,
)  # fmt: skip
async def download_contest_authors(
    node: Node, caller: Caller, checksums: Checksums, request: Request, contest_id: int
) -> Response:
    access = await current_contest(caller, contest_id, organised=True)
    bundle = Bundle(await author_files(node, access))
    return await send_bundle(node, request, checksums, bundle, access.user, _file_name(access, "authors"))


@routes.add(
    "GET", SHEET_API, "A judge's score sheet, with the marks so far", query=ScoreSheetQuery,
    answers={200: CSV}, problems=MARKED, **FOR_JUDGES,
)  # fmt: skip
async def download_score_sheet(
    node: Node, web: Web, request: Request, query: ScoreSheetQuery, contest_id: int
) -> Response:
    access = marker_access(node, request, contest_id)
    sheet, entries = await whole_sheet(node, access, parse_judge_id(query.judge_id))
    t, form = _style(web, request, query.separator)
    return _send_table(access, "score-sheet.csv", write_score_sheet(sheet, entries, t, form), form)


@routes.add(
    "PUT", SHEET_API, "Import a judge's score sheet: all lines or none", query=SheetImportQuery, upload=CSV,
    answers={200: ImportedMarks}, problems=(*MARKED, *CHECKED), **FOR_MARKERS,
)  # fmt: skip
async def import_score_sheet(
    caller: Caller, web: Web, request: Request, query: SheetImportQuery, contest_id: int
) -> Response:
    data, judge_id = await read_whole(request, MARKS_BYTES_MAX), parse_judge_id(query.judge_id)
    access = marker_access(caller.node, request, contest_id)
    plan = await import_sheet(
        caller, access, data, judge_id, sheet_languages(web, request), keeps_newer=query.keep_newer,
        is_agreed=lambda _: not query.dry_run,
    )  # fmt: skip
    return render(plan.result())


@routes.add(
    "GET", f"{CONTEST_API}/results.csv", "For organisers: the results, with authors and comments",
    query=ResultsFileQuery, answers={200: CSV}, problems=ORGANISED,
)  # fmt: skip
def download_contest_results(
    node: Node, web: Web, request: Request, rows: Reader, query: ResultsFileQuery, contest_id: int
) -> Response:
    access = require_contest(rows, contest_id, request.viewer, organised=True)
    entries, _ = results_page(node, rows, access, 0, ENTRIES_MAX, preview=query.preview)
    t, form = _style(web, request, query.separator)
    return _send_table(access, "results.csv", write_results(entries, t, form), form)
