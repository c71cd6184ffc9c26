"""The admins' page for the link of an account."""

from typing import Final
from urllib.parse import quote

from cluster.partition.commands import Refused
from node.features.oidc import admin_actions
from node.features.oidc.views import link_view
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.admin_shell import DONE, STALE, admin_mistake, admin_page
from node.web.mistakes import Mistake
from node.web.shell import Web

PATH: Final = "/admin/sign-in/provider"

routes = Routes(WEB)


@routes.add("GET", PATH, "The link of an account to the identity provider", admins_only=True)
def admin_provider_page(node: Node, web: Web, request: Request) -> Response:
    return _page(node, web, request, request.query.get("username", "").strip().removeprefix("@"))


def _page(
    node: Node, web: Web, request: Request, username: str, url: str = "", error: Mistake | None = None
) -> Response:
    with node.database.read() as rows:
        user = node.find_user(rows, username) if username else None
        link = link_view(node.settings.oidc, rows, user) if user else None
    if username and not user:
        error = Mistake(web.words(request)("admin_no_account"), "username")
    return admin_page(
        web, request, "admin_provider.html", error, username=username, user=user, link=link, url=url
    )


@routes.add("POST", f"{PATH}/<id:user_id>", "Unlink an account, or let its owner link it", admins_only=True)
async def change_provider_link(
    node: Node, web: Web, request: Request, caller: Caller, user_id: int
) -> Response:
    fields = await web.session_form(request, *STALE)
    username = fields.get("username", "")
    try:
        if "unlink" in fields:
            await admin_actions.unlink(caller, user_id)
            return web.redirect(f"{PATH}?username={quote(username, safe='')}&{DONE}")
        path = await admin_actions.make_permit(caller, user_id, removes_factors="factors" in fields)
    except (Refused, Problem) as refusal:
        conflict = "problem_conflict" if "unlink" in fields else "oidc_admin_imported"
        error = admin_mistake(web.words(request), refusal, {}, "username", conflict=conflict)
        return _page(node, web, request, username, error=error)
    return _page(node, web, request, username, url=web.base(request) + path)
