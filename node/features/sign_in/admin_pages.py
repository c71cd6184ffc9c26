"""The admins' page for sign-in: links for people who cannot sign in, the second factor of admins, and
mails."""

from typing import Final
from urllib.parse import quote

from cluster.partition.commands import Refused
from node.features.sign_in.admin_actions import require_admin_factor
from node.features.sign_in.provider_rules import needs_provider
from node.features.sign_in.recovery_actions import AccountRecovery
from node.features.sign_in.views import mail_status
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.admin_factor import is_required
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.admin_shell import DONE, STALE, admin_mistake, admin_page
from node.web.mistakes import Mistake
from node.web.shell import Web

PATH: Final = "/admin/sign-in"

routes = Routes(WEB)


@routes.add("GET", PATH, "Sign-in, for admins", admins_only=True)
def show(node: Node, web: Web, request: Request) -> Response:
    return sign_in_page(node, web, request)


def sign_in_page(
    node: Node,
    web: Web,
    request: Request,
    error: Mistake | None = None,
    username: str = "",
    link: str = "",
    *,
    removes_factors: bool = False,
) -> Response:
    with node.database.read() as rows:
        mail, required = mail_status(node, rows), is_required(rows)
    return admin_page(
        web, request, "admin_sign_in.html", error, mail=mail, required=required, username=username,
        link=link, removes_factors=removes_factors,
    )  # fmt: skip


@routes.add("POST", PATH, "Whether admins need a second factor", admins_only=True)
async def change_rules(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, *STALE)
    is_on = "required" in fields
    try:
        await require_admin_factor(caller, is_on=is_on)
    except Problem as problem:
        if problem.code != "admin_second_factor":
            raise
        return sign_in_page(node, web, request, Mistake(web.words(request)("admin_factor_self"), "required"))
    return web.redirect(f"{PATH}?{DONE}")


@routes.add("POST", f"{PATH}/link", "Make a link for somebody who cannot sign in", admins_only=True)
async def make_link(
    node: Node, web: Web, request: Request, caller: Caller, recovery: AccountRecovery
) -> Response:
    fields = await web.session_form(request, *STALE)
    username, removes_factors = fields.get("username", "").strip().removeprefix("@"), "factors" in fields
    with node.database.read() as rows:
        user = node.find_user(rows, username)
    if user is None:
        error = Mistake(web.words(request)("admin_no_account"), "username")
        return sign_in_page(node, web, request, error, username, removes_factors=removes_factors)
    if needs_provider(node, user):
        return web.redirect(f"{PATH}/provider?username={quote(username)}")
    try:
        path, _ = await recovery.make_link(caller, user, removes_factors=removes_factors)
    except Refused as refusal:
        error = admin_mistake(web.words(request), refusal, {}, "username", not_found="admin_no_password")
        return sign_in_page(node, web, request, error, username, removes_factors=removes_factors)
    return sign_in_page(node, web, request, None, username, link=web.base(request) + path)
