"""Pages for everybody: reporting something to the moderators, and their decisions about one's own account."""

from typing import Final, get_args

from cluster.partition.commands import Refused
from node.features.moderation import actions, report_commands
from node.features.moderation.decision_commands import APPEAL_MAX
from node.features.moderation.decision_messages import ALONE
from node.features.moderation.views import Category, view_own_decisions, view_reports
from node.http.problems import checked_id
from node.http.problems import text as checked_text
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import findings
from node.social.findings import APPEAL, FLOOD
from node.social.people import is_suspended
from node.web.lists import user_named
from node.web.mistakes import Mistake, mistake_of
from node.web.shell import Web, form_fields
from storage.rows import Reader

CATEGORIES: Final[tuple[str, ...]] = tuple(
    name for name in findings.CATEGORIES if name not in (APPEAL, FLOOD)
)
OWN_DECISIONS: Final = "/settings/decisions"
DONE: Final = "done"  # in the query after an appeal

routes = Routes(WEB)


# --- reporting -----------------------------------------------------------------------------------------
@routes.add("GET", "/p/<id:post_id>/report", "Report a post or one of its comments: the form")
def report_post_form(web: Web, request: Request, post_id: int) -> Response:
    return report_page(web, request, f"/p/{post_id}")


@routes.add("POST", "/p/<id:post_id>/report", "Report a post or one of its comments")
async def report_post(caller: Caller, web: Web, request: Request, post_id: int) -> Response:
    comment = request.query.get("comment")
    kind, subject = ("comment", comment) if comment else ("post", str(post_id))
    return await report(caller, web, request, kind, subject, f"/p/{post_id}")


@routes.add("GET", "/@<username>/report", "Report a user: the form")
def report_user_form(web: Web, request: Request, username: str) -> Response:
    return report_page(web, request, f"/@{username}")


@routes.add("POST", "/@<username>/report", "Report a user")
async def report_user(node: Node, caller: Caller, web: Web, request: Request, username: str) -> Response:
    with node.database.read() as rows:
        user = user_named(node, rows, request.viewer, username)
    return await report(caller, web, request, "user", user.id, f"/@{user.username}")


@routes.add("GET", "/messages/<id:conversation_id>/report", "Report a message: the form")
def report_message_form(web: Web, request: Request, conversation_id: int) -> Response:
    return report_page(web, request, f"/messages/{conversation_id}")


@routes.add("POST", "/messages/<id:conversation_id>/report", "Report a message")
async def report_message(caller: Caller, web: Web, request: Request, conversation_id: int) -> Response:
    message, back = request.query.get("message", ""), f"/messages/{conversation_id}"
    return await report(caller, web, request, "message", message, back, conversation_id)


@routes.add("GET", "/events/<id:event_id>/report", "Report an event: the form")
def report_event_form(web: Web, request: Request, event_id: int) -> Response:
    return report_page(web, request, f"/events/{event_id}")


@routes.add("POST", "/events/<id:event_id>/report", "Report an event")
async def report_event(caller: Caller, web: Web, request: Request, event_id: int) -> Response:
    return await report(caller, web, request, "event", str(event_id), f"/events/{event_id}")


@routes.add("GET", "/albums/<id:album_id>/report", "Report an album: the form")
def report_album_form(web: Web, request: Request, album_id: int) -> Response:
    return report_page(web, request, f"/albums/{album_id}")


@routes.add("POST", "/albums/<id:album_id>/report", "Report an album")
async def report_album(caller: Caller, web: Web, request: Request, album_id: int) -> Response:
    return await report(caller, web, request, "album", str(album_id), f"/albums/{album_id}")


def report_page(
    web: Web, request: Request, back: str, fields: dict[str, str] | None = None, error: Mistake | None = None
) -> Response:
    pages = {"/@": "user", "/messages/": "message", "/events/": "event", "/albums/": "album"}
    kind = next((page_kind for start, page_kind in pages.items() if back.startswith(start)), "post")
    query = f"?message={request.query.get('message', '')}" if kind == "message" else ""
    if kind == "post" and "comment" in request.query:
        kind, query = "comment", f"?comment={request.query['comment']}"
    return web.page(
        request, "report.html", 422 if error else 200, kind=kind, categories=CATEGORIES, fields=fields or {},
        error=error, back=back, query=query, text_max=report_commands.TEXT_MAX,
    )  # fmt: skip


async def report(
    caller: Caller, web: Web, request: Request, kind: str, subject: str, back: str, conversation: int = 0
) -> Response:
    fields, t = await web.session_form(request, back, "go_back"), web.words(request)
    category, text = fields.get("category", ""), fields.get("text", "").replace("\r\n", "\n").strip()
    if category not in get_args(Category):
        return report_page(web, request, back, fields, Mistake(t("report_choose")))
    try:
        checked_text(text, "text", report_commands.TEXT_MAX)
        await actions.report(
            caller, kind, checked_id("id", subject), category, text, conversation, forward="forward" in fields
        )
    except (Refused, Problem) as refusal:
        return report_page(web, request, back, fields, mistake_of(t, refusal, fields))
    return web.message(request, t("report_sent"), t("report_sent_more"), back=back, action=t("go_back"))


# --- decisions about one's own account -----------------------------------------------------------------
@routes.add(
    "GET",
    OWN_DECISIONS,
    "The moderators' decisions about your account, and your reports",
    sign_in="optional",
    for_visitors=True,
)
def show_own_decisions(node: Node, web: Web, request: Request, rows: Reader) -> Response:
    return own_decisions_page(node, web, request, rows)


def own_decisions_page(
    node: Node,
    web: Web,
    request: Request,
    rows: Reader,
    error: Mistake | None = None,
    appealed: int = 0,
    typed: str = "",
) -> Response:
    """`access` in the query is for people who are suspended and cannot sign in. `typed` is an appeal
    against the decision `appealed` that was not accepted."""
    access = request.query.get("access", "")
    user = actions.appellant(node, request.viewer, access)
    decisions = view_own_decisions(node, rows, user)
    answers = {
        item.id: decision
        for decision in reversed(decisions)
        for item in decision.items
        if item.kind == findings.DECISION and decision.actions[0] in ALONE and not decision.undone_at
    }
    return web.page(
        request, "own_decisions.html", 422 if error else 200, rows=rows, decisions=decisions, access=access,
        reports=view_reports(rows, user), appeal_max=APPEAL_MAX, answers=answers, user_id=str(user),
        suspended=is_suspended(rows, user), done=DONE in request.query, error=error, appealed=str(appealed),
        typed=typed,
    )  # fmt: skip


@routes.add(
    "POST", f"{OWN_DECISIONS}/<id:decision_id>", "Appeal a decision", sign_in="optional", for_visitors=True
)
async def appeal(node: Node, caller: Caller, web: Web, request: Request, decision_id: int) -> Response:
    access = request.query.get("access", "")
    if access:  # a suspended person has no session, and so no CSRF token; nobody else knows this address
        fields = await form_fields(request)
    else:
        fields = await web.session_form(request, OWN_DECISIONS, "own_decisions")
    user = actions.appellant(node, request.viewer, access)
    text = fields.get("text", "").replace("\r\n", "\n").strip()
    query = f"access={access}&" if access else ""
    t = web.words(request)
    error = Mistake(t("appeal_missing"), str(decision_id))
    if text:
        try:
            await actions.appeal(caller, user, decision_id, checked_text(text, "text", APPEAL_MAX))
            return web.redirect(f"{OWN_DECISIONS}?{query}{DONE}")
        except (Refused, Problem) as refusal:
            reason = mistake_of(t, refusal, {"text": text})
            error = Mistake(t("appeal_refused", reason=reason), str(decision_id))
    with node.database.read() as rows:
        return own_decisions_page(node, web, request, rows, error, decision_id, text)


@routes.add("GET", "/stories/<id:story_id>/report", "Report a story: the form")
def story_report_form(web: Web, request: Request, story_id: int) -> Response:
    return report_page(web, request, f"/stories/{story_id}")


@routes.add("POST", "/stories/<id:story_id>/report", "Report a story")
async def report_story(caller: Caller, web: Web, request: Request, story_id: int) -> Response:
    return await report(caller, web, request, "post", str(story_id), f"/stories/{story_id}")
