"""The pages for admins: the site, removal of posts and comments, the audit log.

They are plain forms that work without scripts.
"""

from typing import Final

from cluster.partition.commands import Refused
from node.features.moderation import removal_commands
from node.features.moderation.decision_actions import remove_content
from node.features.moderation.reads import author_name, visible_text
from node.features.site.actions import change_settings
from node.features.site.log_lines import log_line
from node.features.site.views import LogStream, log_page
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import MEMBERS_ONLY, MODES, NAME_MAX, QUESTION_MAX, READERS, SiteChanges
from node.social.feature_levels import Level
from node.social.validation import INVITATIONS_EACH_MAX
from node.web.admin_shell import DONE, SITE, STALE, admin_mistake, admin_page
from node.web.mistakes import Mistake, typed_number
from node.web.shell import Web

LOG: Final = "/admin/log"
STREAMS: Final[tuple[LogStream, ...]] = ("", "admin", "reports", "sign_ups", "failures")
STALE_REMOVAL: Final = ("/admin/queue", "queue")  # the same for moderators

routes = Routes(WEB)


# --- the site ------------------------------------------------------------------------------------------
@routes.add("GET", SITE, "The site's name and rules, and who may sign up", admins_only=True)
def show_site(web: Web, request: Request) -> Response:
    return site_page(web, request, {})


def site_page(web: Web, request: Request, fields: dict[str, str], error: Mistake | None = None) -> Response:
    """Return the form, with `fields` that could not be saved."""
    site = web.node.site.view()
    present = {
        "name": site.name, "sign_up": site.sign_up, "question": site.question,
        "invitations_each": site.invitations_each, "readers": site.readers,
        "search_engines": site.search_engines, "new_accounts": site.new_accounts, "embedding": site.embedding,
    }  # fmt: skip
    return admin_page(
        web, request, "admin_site.html", error, fields={**present, **fields}, modes=MODES, name_max=NAME_MAX,
        readers=READERS, question_max=QUESTION_MAX,
        has_embedding=web.node.get(Node).database.level >= Level.VERSION_1_3,
    )  # fmt: skip


@routes.add("POST", SITE, "Change the site", admins_only=True)
async def save_site(web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, *STALE)
    t, each = web.words(request), None
    try:
        if "invitations_each" in fields:
            each = typed_number(t, fields, "invitations_each", 0, INVITATIONS_EACH_MAX)
        changes = SiteChanges(
            name=fields.get("name"), rules=fields.get("rules"), sign_up=fields.get("sign_up"),
            question=fields.get("question"), readers=fields.get("readers"), embedding=fields.get("embedding"),
            search_engines=fields.get("search_engines"), new_accounts=fields.get("new_accounts"),
            invitations_each=each,
        )  # fmt: skip
        await change_settings(caller, changes)
    except (Refused, Problem) as refusal:
        if fields.get("new_accounts") == MEMBERS_ONLY and caller.node.database.level < Level.VERSION_1_2:
            return site_page(web, request, fields, Mistake(t("members_only_upgrade"), "new_accounts"))
        return site_page(web, request, fields, admin_mistake(t, refusal, fields))
    return web.redirect(f"{SITE}?{DONE}")


# --- removals ------------------------------------------------------------------------------------------
@routes.add("GET", "/admin/remove/post/<id:post_id>", "Remove a post: the form", moderators_only=True)
def post_removal_form(node: Node, web: Web, request: Request, post_id: int) -> Response:
    return removal_page(node, web, request, removal_commands.POST, post_id)


@routes.add("POST", "/admin/remove/post/<id:post_id>", "Remove a post", moderators_only=True)
async def remove_post(web: Web, request: Request, caller: Caller, post_id: int) -> Response:
    return await remove(caller, web, request, removal_commands.POST, post_id)


@routes.add(
    "GET", "/admin/remove/comment/<id:comment_id>", "Remove a comment: the form", moderators_only=True
)
def comment_removal_form(node: Node, web: Web, request: Request, comment_id: int) -> Response:
    return removal_page(node, web, request, removal_commands.COMMENT, comment_id)


@routes.add("POST", "/admin/remove/comment/<id:comment_id>", "Remove a comment", moderators_only=True)
async def remove_comment(web: Web, request: Request, caller: Caller, comment_id: int) -> Response:
    return await remove(caller, web, request, removal_commands.COMMENT, comment_id)


def removal_page(
    node: Node,
    web: Web,
    request: Request,
    kind: str,
    subject: int,
    reason: str = "",
    error: Mistake | None = None,
) -> Response:
    with node.database.read() as rows:
        author = author_name(rows, kind, subject)
        text = visible_text(rows, request.viewer, kind, subject)
    if not author:
        raise Problem("not_found")
    return admin_page(
        web, request, "admin_remove.html", error, kind=kind, author=author, reason=reason,
        text=text, reason_max=removal_commands.REASON_MAX,
    )  # fmt: skip


async def remove(caller: Caller, web: Web, request: Request, kind: str, subject: int) -> Response:
    fields = await web.session_form(request, *STALE_REMOVAL)
    reason = fields.get("reason", "").replace("\r\n", "\n").strip()
    try:
        await remove_content(caller, kind, subject, reason)
    except (Refused, Problem) as refusal:
        if refusal.code == "not_found":
            raise
        error = admin_mistake(web.words(request), refusal, fields, forbidden="decide_not_you")
        return removal_page(caller.node, web, request, kind, subject, reason, error)
    t = web.words(request)
    return web.message(request, t("admin_removed"), t("admin_removed_more"))


# --- the audit log -------------------------------------------------------------------------------------
@routes.add("GET", LOG, "The audit log: sign-ups, failed sign-ins and admin actions", admins_only=True)
def show_log(node: Node, web: Web, request: Request) -> Response:
    stream = next((known for known in STREAMS if known == request.query.get("stream")), STREAMS[0])
    log = log_page(node, stream, request.query.get("after", ""))
    lines = [(entry, log_line(web.words(request), entry)) for entry in log.entries]
    return admin_page(
        web, request, "admin_log.html", lines=lines, following=log.next, stream=stream, streams=STREAMS
    )
