"""The forms with which members enter, change and withdraw photos, and with which entries are reported."""

from typing import Final
from urllib.parse import urlencode

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.albums.upload_actions import admitted
from node.features.albums.upload_types import FileTooLarge
from node.features.contests import entry_actions
from node.features.contests.access import require_contest
from node.features.contests.entry_commands import require_room
from node.features.contests.entry_forms import EntryChanges, changes_in_form, entry_form, stored_form
from node.features.contests.entry_views import named_entries
from node.features.contests.page_parts import explain_refusal
from node.features.contests.photo_files import requested_entry
from node.features.contests.reads import open_contests
from node.features.contests.report_actions import report_entry, require_reporter
from node.features.contests.requests import CONTEST_PAGE, FOR_JUDGES
from node.features.contests.rows import (
    NOTE_MAX,
    TITLE_MAX,
)
from node.features.library.forms import chosen_ids
from node.features.moderation.report_commands import USER_CATEGORIES
from node.features.posts.commands import ALBUM_MAX
from node.features.reuse.views import Picked, view_chosen
from node.http.idempotency import KEY_FIELD, form_retry
from node.http.problems import checked_id
from node.http.problems import text as checked_text
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.findings import TEXT_MAX
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web, form_fields
from storage.rows import Reader

ENTRY_PAGE: Final = f"{CONTEST_PAGE}/entries/<id:entry_id>"
# Browsers send a line break as two characters. `EntryChanges` has the exact limits.
TEXTS_MAX: Final = dict.fromkeys(("csrf", KEY_FIELD, *EntryChanges.__struct_fields__), 2 * NOTE_MAX)

routes = Routes(WEB)


@routes.add("GET", "/contests/enter", "Choose a contest for a photo of your library")
def contest_choice_page(node: Node, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    return web.page(
        request, "contest_choice.html", rows=rows, contests=open_contests(rows, viewer, now_ms()),
        photos=_chosen_photos(node, rows, viewer, chosen_ids(request)[:ALBUM_MAX]),
    )  # fmt: skip


@routes.add("GET", f"{CONTEST_PAGE}/enter", "Enter a contest: the form")
def new_entry_form(node: Node, web: Web, request: Request, rows: Reader, contest_id: int) -> Response:
    if accept := web.accept_page(request):
        return web.redirect(accept)
    return _entry_page(node, web, request, rows, contest_id, None)


@routes.add("POST", f"{CONTEST_PAGE}/enter", "Enter a contest", limit="album_uploads", publishes=True)
async def submit_new_entry(caller: Caller, web: Web, request: Request, contest_id: int) -> Response:
    return await _submit(caller, web, request, contest_id, None)


@routes.add("GET", f"{ENTRY_PAGE}/edit", "Change your entry: the form")
def own_entry_form(
    node: Node, web: Web, request: Request, rows: Reader, contest_id: int, entry_id: int
) -> Response:
    return _entry_page(node, web, request, rows, contest_id, entry_id)


@routes.add("POST", f"{ENTRY_PAGE}/edit", "Change your entry", limit="album_uploads", publishes=True)
async def submit_own_entry(
    caller: Caller, web: Web, request: Request, contest_id: int, entry_id: int
) -> Response:
    return await _submit(caller, web, request, contest_id, entry_id)


@routes.add("POST", f"{ENTRY_PAGE}/consent", "Choose whether visitors may see your entry")
async def submit_entry_consent(
    caller: Caller, web: Web, request: Request, contest_id: int, entry_id: int
) -> Response:
    fields = await web.session_form(request, f"/contests/{contest_id}", "go_back")
    await entry_actions.set_consent(caller, contest_id, entry_id, is_public="public" in fields)
    return web.redirect(f"/contests/{contest_id}")


@routes.add("POST", f"{ENTRY_PAGE}/withdraw", "Withdraw your entry")
async def submit_entry_withdrawal(
    caller: Caller, web: Web, request: Request, contest_id: int, entry_id: int
) -> Response:
    await web.session_form(request, f"/contests/{contest_id}", "go_back")
    await entry_actions.withdraw(caller, contest_id, entry_id)
    return web.redirect(f"/contests/{contest_id}")


async def _submit(
    caller: Caller, web: Web, request: Request, contest_id: int, entry_id: int | None
) -> Response:
    """The file is the form's last field, so that the texts are known when it is refused."""
    node, t, back = caller.node, web.words(request), f"/contests/{contest_id}"
    fields: dict[str, str] = {}
    try:
        with admitted(caller):
            async with entry_form(node, request, TEXTS_MAX, fields) as upload:
                web.check_form(request, fields, back, "go_back")
                chosen = upload if upload and (upload.name or upload.file.size) else None
                caller.retry = form_retry(
                    node.retry_key, request, fields, chosen.file.hash if chosen else b""
                )
                changes = changes_in_form({"public": "false", **fields})
                photo = chosen or changes.source()
                await entry_actions.save_entry(caller, contest_id, entry_id, changes.fields(), photo)
        return web.redirect(back)
    except FileTooLarge as refusal:
        error = Mistake(t("albums_file_large", megabytes=refusal.bytes_max // 10**6))
    except (Refused, Problem) as refusal:
        error = explain_refusal(web, request, refusal, fields)
    with node.database.read() as rows:
        return _entry_page(node, web, request, rows, contest_id, entry_id, fields, error)


def _entry_page(
    node: Node, web: Web, request: Request, rows: Reader, contest_id: int, entry_id: int | None,
    typed: dict[str, str] | None = None, error: Mistake | None = None,
) -> Response:  # fmt: skip
    viewer, obstacle = request.viewer, ""
    access = require_contest(rows, contest_id, viewer)
    form, choices = stored_form(rows, access, entry_id)
    try:
        require_room(rows, contest_id, viewer, entry_id or 0, now_ms())
    except Refused as refusal:
        obstacle = explain_refusal(web, request, refusal).text
    up = f"/contests/{contest_id}", access.contest.terms.theme
    form = typed or form
    media_ids = [checked_id("media_id", form["media_id"])] if form.get("media_id") else chosen_ids(request)
    return web.page(
        request, "contest_entry_form.html", 422 if error else 200, rows=rows, up=up, form=form, error=error,
        obstacle=obstacle, terms=access.contest.terms, is_for_group=bool(access.season.audience),
        entry_id=entry_id, shown=named_entries(node, rows, access, [entry_id] if entry_id else []),
        photos=_chosen_photos(node, rows, viewer, media_ids[:1]), title_max=TITLE_MAX, note_max=NOTE_MAX,
        has_library=node.database.level >= Level.VERSION_1_3, bytes_max=node.settings.media.photo_bytes_max,
        **choices,
    )  # fmt: skip


def _chosen_photos(node: Node, rows: Reader, viewer: int, media_ids: list[int]) -> list[Picked]:
    return [photo for photo in view_chosen(node, rows, viewer, media_ids) if photo["kind"] == "photo"]


# --- reports -------------------------------------------------------------------------------------------
def _report_addresses(request: Request, contest_id: int) -> tuple[str, str]:
    """Return the page from which the reporter came, and the query with a judge's token."""
    if token := request.query.get("judge_token"):
        query = f"?{urlencode({'judge_token': token})}"
        return f"/contests/{contest_id}/marking{query}", query
    return f"/contests/{contest_id}", ""


def _report_page(
    web: Web, request: Request, contest_id: int, fields: dict[str, str], error: Mistake | None = None
) -> Response:
    back, query = _report_addresses(request, contest_id)
    return web.page(
        request, "report.html", 422 if error else 200, kind="entry", categories=USER_CATEGORIES,
        fields=fields, error=error, back=back, query=query, text_max=TEXT_MAX,
    )  # fmt: skip


@routes.add("GET", f"{ENTRY_PAGE}/report", "Report an entry: the form", **FOR_JUDGES)
async def entry_report_form(
    node: Node, web: Web, request: Request, contest_id: int, entry_id: int
) -> Response:
    require_reporter(*await requested_entry(node, request, contest_id, entry_id))
    return _report_page(web, request, contest_id, {})


@routes.add("POST", f"{ENTRY_PAGE}/report", "Report an entry", **FOR_JUDGES)
async def submit_entry_report(
    caller: Caller, web: Web, request: Request, contest_id: int, entry_id: int
) -> Response:
    """A judge has no session, and so no CSRF token; nobody else knows the address."""
    access, entry = await requested_entry(caller.node, request, contest_id, entry_id)
    t, (back, _) = web.words(request), _report_addresses(request, contest_id)
    fields = await (form_fields(request) if access.judge else web.session_form(request, back, "go_back"))
    category, text = fields.get("category", ""), fields.get("text", "").replace("\r\n", "\n").strip()
    if category not in USER_CATEGORIES:
        return _report_page(web, request, contest_id, fields, Mistake(t("report_choose")))
    try:
        await report_entry(caller, access, entry_id, entry, category, checked_text(text, "text", TEXT_MAX))
    except (Refused, Problem) as refusal:
        return _report_page(web, request, contest_id, fields, mistake_of(t, refusal, fields))
    return web.message(
        request, t("report_sent"), t("contests_entry_reported"), back=back, action=t("go_back")
    )
