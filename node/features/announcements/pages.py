"""The admins' page of announcements, and the button with which members put one away."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.announcements import actions
from node.features.announcements.commands import TEXT_MAX, TITLE_MAX
from node.features.announcements.views import view_announcements
from node.http.idempotency import WITHDRAWAL_HEADER
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.admin_shell import DONE, admin_mistake, admin_page
from node.web.mistakes import Mistake
from node.web.shell import Web

PAGE: Final = "/admin/announcements"

routes = Routes(WEB)


@routes.add("GET", PAGE, "Announcements", admins_only=True)
def announcements_page(node: Node, web: Web, request: Request) -> Response:
    return _page(node, web, request, {})


def _page(
    node: Node, web: Web, request: Request, fields: dict[str, str], error: Mistake | None = None
) -> Response:
    with node.database.read() as rows:
        made = view_announcements(node, rows, request.viewer)
    return admin_page(
        web, request, "admin_announcements.html", error, made=made, fields=fields, title_max=TITLE_MAX,
        text_max=TEXT_MAX,
    )  # fmt: skip


@routes.add("POST", PAGE, "Make an announcement", admins_only=True)
async def make_announcement(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, PAGE, "announcements", once=caller)
    text = fields.get("text", "").replace("\r\n", "\n").strip()
    try:
        announcement_id = await actions.announce(caller, fields.get("title", "").strip(), text)
    except (Refused, Problem) as refusal:
        return _page(
            node,
            web,
            request,
            fields,
            admin_mistake(web.words(request), refusal, fields, conflict="admin_limit_reached"),
        )
    return web.redirect(f"{PAGE}?{DONE}").add(WITHDRAWAL_HEADER, f"{PAGE}/{announcement_id}")


@routes.add("POST", f"{PAGE}/<id:announcement_id>", "Withdraw an announcement", admins_only=True)
async def end_announcement(caller: Caller, web: Web, request: Request, announcement_id: int) -> Response:
    await web.session_form(request, PAGE, "announcements")
    await actions.withdraw(caller, announcement_id)
    return web.redirect(PAGE)


@routes.add("POST", "/notifications/announcements/<id:announcement_id>", "Mark an announcement as read")
async def put_away(caller: Caller, web: Web, request: Request, announcement_id: int) -> Response:
    await web.session_form(request, "/", "home")
    try:
        await actions.mark_read(caller, announcement_id)
    except Problem as problem:
        if problem.code != "not_found":  # otherwise it was withdrawn meanwhile
            raise
    return web.redirect("/")
