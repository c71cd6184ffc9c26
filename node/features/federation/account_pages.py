"""The page on which users opt in to federation, and move their account."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.federation.account_commands import ALIASES_MAX, WITHDRAWN_MAX
from node.features.federation.account_views import own_federation
from node.features.federation.activation import Activation
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.shell import Web

PAGE: Final = "/settings/federation"
WHY: Final = {  # by the form and the problem's code
    ("add_alias", "not_found"): "fediverse_unknown",
    ("add_alias", "invalid_field"): "fediverse_aliases_full",
    ("move", "not_found"): "fediverse_unknown",
    ("move", "unavailable"): "fediverse_unknown",
    ("move", "invalid_field"): "fediverse_no_alias",
    ("move", "conflict"): "fediverse_too_soon",
    ("move", "wrong_credentials"): "fediverse_password",
    ("move", "session_too_old"): "fediverse_password",
}

routes = Routes(WEB)


@routes.add("GET", PAGE, "Your account on other servers")
async def federation_settings(node: Node, activation: Activation, web: Web, request: Request) -> Response:
    await activation.require_on()
    return _page(node, web, request)


def _page(node: Node, web: Web, request: Request, why: str = "", form: str = "", typed: str = "") -> Response:
    return web.page(
        request, "own_federation.html", 422 if why else 200, own=own_federation(node, request.viewer),
        why=why, form=form, typed=typed, aliases_max=ALIASES_MAX, withdrawn_max=WITHDRAWN_MAX,
    )  # fmt: skip


@routes.add("POST", PAGE, "Opt in or out, change aliases, or move the account")
async def change_federation_settings(
    node: Node, activation: Activation, caller: Caller, web: Web, request: Request
) -> Response:
    fields = await web.session_form(request, PAGE, "fediverse")
    accounts, aliases = (await activation.require_on()).accounts, own_federation(node, caller.user).aliases
    form, typed = fields.get("do", ""), fields.get("account", "").strip()
    try:
        match form:
            case "join" | "leave":
                await accounts.choose(caller, form == "join", None)
            case "add_alias":
                await accounts.choose(caller, None, [*aliases, typed])
            case "remove_alias":
                await accounts.choose(caller, None, [alias for alias in aliases if alias != typed])
            case "move":
                await accounts.move(caller, typed, fields.get("password") or None)
            case "stay":
                await accounts.cancel_move(caller)
            case _:
                raise Problem("invalid_field", "do: want join, leave, add_alias, remove_alias, move or stay")
    except (Problem, Refused) as error:
        if (form, error.code) not in WHY:
            raise
        return _page(node, web, request, WHY[form, error.code], form, typed)
    return web.redirect(PAGE)
