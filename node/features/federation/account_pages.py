"""The pages on which users opt in to federation, move their account, and arrive from other servers."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.accounts.provider_rows import has_password
from node.features.federation.account_commands import ALIASES_MAX, WITHDRAWN_MAX
from node.features.federation.account_views import own_federation
from node.features.federation.activation import Activation
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.remote_lookup import Resolved
from node.social.feature_levels import Level
from node.social.people import usernames
from node.social.visibility import account_access, find_post, withheld_comments
from node.web.shell import Web
from storage.ids import partition_of
from storage.rows import Reader

PAGE: Final = "/settings/federation"
WHY: Final = {  # by the form and the problem's code
    ("add_alias", "not_found"): "fediverse_unknown",
    ("add_alias", "invalid_field"): "fediverse_aliases_full",
    ("join", "conflict"): "members_only_on",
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
    with node.database.read() as rows:
        asks_password = has_password(rows, request.viewer)
    return web.page(
        request, "own_federation.html", 422 if why else 200, own=own_federation(node, request.viewer),
        why=why, form=form, typed=typed, aliases_max=ALIASES_MAX, withdrawn_max=WITHDRAWN_MAX,
        asks_password=asks_password, withdraws_all=node.database.level >= Level.VERSION_1_3,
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


@routes.add("GET", "/authorize_interaction", "Open the account or post that another server's page names")
async def authorize_interaction(
    node: Node, activation: Activation, caller: Caller, web: Web, request: Request
) -> Response:
    """Any site can link here, so this follows nobody."""
    resolved = await activation.resolve(caller, request.query.get("uri", ""))
    if all(partition_of(subject) < node.partitions for subject in resolved):
        with node.database.read() as rows:
            if path := _path_of(rows, resolved, caller.user):
                return web.redirect(path)
    t = web.words(request)
    detail = t("fediverse_not_found") if activation.is_on else t("fediverse_off")
    return web.message(request, t("fediverse"), detail, 404)


def _path_of(rows: Reader, resolved: Resolved, viewer: int) -> str:
    """Return the page that shows something to the viewer, or ""."""
    user, post, comment = resolved
    if user:
        return f"/@{usernames(rows, {user})[user]}" if account_access(rows, user, viewer).account else ""
    if not post or find_post(rows, post, viewer) is None:
        return ""
    if comment and withheld_comments(rows, post, [comment], viewer):
        return ""
    return f"/p/{post}#comment-{comment}" if comment else f"/p/{post}"
