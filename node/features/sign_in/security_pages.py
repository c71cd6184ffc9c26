"""The page /settings/security, and its forms."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.sign_in.security_actions import AccountSecurity
from node.features.sign_in.session_actions import Sessions
from node.features.sign_in.views import list_keys, list_sessions, new_key_view, security_view
from node.http.idempotency import WITHDRAWAL_HEADER
from node.http.problem_mapping import problem_of
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller, is_recent
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.api_keys import ALL, TOPICS
from node.web.mistakes import Mistake, mistake_of
from node.web.qr_code import qr_code
from node.web.shell import Web, private_page
from storage.ids import partition_of

PATH: Final = "/settings/security"
DONE: Final = "done"  # in the query after a form was saved
STALE: Final = (PATH, "security")  # where a stale form leads

routes = Routes(WEB)


@routes.add("GET", PATH, "Second factor, passkeys, recovery codes, mail address and sessions")
async def show_security(node: Node, web: Web, request: Request) -> Response:
    return await security_page(node, web, request)


async def security_page(
    node: Node,
    web: Web,
    request: Request,
    error: Mistake | None = None,
    status: int = 200,
    typed: dict[str, str] | None = None,
) -> Response:
    await node.database.visible(partition_of(request.viewer))
    with node.database.read() as rows:
        view = security_view(node, rows, request.viewer)
        sessions = list(list_sessions(rows, request.session))
        api_keys = list_keys(rows, request.viewer)
    return web.page(
        request, "security.html", status, view=view, sessions=sessions, api_keys=api_keys, error=error,
        is_recent=is_recent(node, request.session), done=DONE in request.query, typed=typed or {},
    )  # fmt: skip


def saved(web: Web) -> Response:
    return web.redirect(f"{PATH}?{DONE}")


# --- authenticator app and recovery codes --------------------------------------------------------------
@routes.add("GET", f"{PATH}/app", "Set up an authenticator app")
def app_page(web: Web, request: Request, caller: Caller) -> Response:
    return app_form(web, request, caller)


def app_form(
    web: Web, request: Request, caller: Caller, setup: str = "", error: str = "", status: int = 200
) -> Response:
    app = caller.node.get(AccountSecurity).new_app(caller, setup)
    return private_page(web, request, "security_app.html", status, app=app, qr=qr_code(app.uri), error=error)


@routes.add("POST", f"{PATH}/app", "Use an authenticator app")
async def set_app(web: Web, request: Request, caller: Caller, security: AccountSecurity) -> Response:
    fields = await web.session_form(request, *STALE)
    setup = fields.get("setup", "")
    try:
        codes = await security.set_app(caller, setup, fields.get("code", ""))
    except Problem as problem:
        if problem.code != "wrong_code":
            raise
        return app_form(web, request, caller, setup, web.words(request)("wrong_code"), problem.status)
    return private_page(web, request, "security_codes.html", codes=codes) if codes else saved(web)


@routes.add("POST", f"{PATH}/app/remove", "Remove the authenticator app")
async def remove_app(web: Web, request: Request, caller: Caller, security: AccountSecurity) -> Response:
    await web.session_form(request, *STALE)
    await security.remove_app(caller)
    return saved(web)


@routes.add("POST", f"{PATH}/codes", "Make new recovery codes")
async def new_codes(web: Web, request: Request, caller: Caller, security: AccountSecurity) -> Response:
    await web.session_form(request, *STALE)
    codes = await security.new_codes(caller)
    return private_page(web, request, "security_codes.html", codes=codes)


# --- passkeys ------------------------------------------------------------------------------------------
@routes.add("POST", f"{PATH}/passkeys", "Whether a passkey is required after the password")
async def ask_for_passkey(web: Web, request: Request, caller: Caller, security: AccountSecurity) -> Response:
    fields = await web.session_form(request, *STALE)
    await security.ask_for_passkey(caller, is_required="required" in fields)
    return saved(web)


@routes.add("POST", f"{PATH}/passkeys/<id:passkey_id>/remove", "Remove a passkey")
async def remove_passkey(
    web: Web, request: Request, caller: Caller, security: AccountSecurity, passkey_id: int
) -> Response:
    await web.session_form(request, *STALE)
    await security.remove_passkey(caller, passkey_id)
    return saved(web)


# --- mail address --------------------------------------------------------------------------------------
@routes.add("POST", f"{PATH}/address", "Set the mail address")
async def set_address(
    node: Node, web: Web, request: Request, caller: Caller, security: AccountSecurity
) -> Response:
    fields, t = await web.session_form(request, *STALE), web.words(request)
    try:
        await security.set_address(caller, fields.get("address", ""), t.language)
    except Exception as error:
        problem = problem_of(error)
        texts = {"invalid_field": t("address_wrong"), "rate_limited": t("rate_limited")}
        if problem is None or problem.code not in texts:
            raise
        return await security_page(
            node, web, request, Mistake(texts[problem.code], "address"), problem.status, fields
        )
    return saved(web)


@routes.add("POST", f"{PATH}/address/remove", "Remove the mail address")
async def remove_address(web: Web, request: Request, caller: Caller, security: AccountSecurity) -> Response:
    await web.session_form(request, *STALE)
    await security.remove_address(caller)
    return saved(web)


# --- sessions ------------------------------------------------------------------------------------------
@routes.add("POST", f"{PATH}/sessions", "End all other sessions")
async def end_others(web: Web, request: Request, caller: Caller, sessions: Sessions) -> Response:
    await web.session_form(request, *STALE)
    await sessions.end_others(caller)
    return saved(web)


@routes.add("POST", f"{PATH}/sessions/<id:session_id>", "End a session")
async def end_session(
    web: Web, request: Request, caller: Caller, sessions: Sessions, session_id: int
) -> Response:
    await web.session_form(request, *STALE)
    await sessions.end(caller, caller.user, session_id)
    return saved(web)


# --- API keys ------------------------------------------------------------------------------------------
@routes.add("POST", f"{PATH}/keys", "Make an API key")
async def make_api_key(
    node: Node, web: Web, request: Request, caller: Caller, viewer: int, security: AccountSecurity
) -> Response:
    fields = await web.session_form(request, *STALE, once=caller)
    name, scope = fields.get("name", "").strip(), ALL if "all" in fields else TOPICS
    try:
        key = await security.make_api_key(caller, name, scope)
    except Refused as refusal:
        error = mistake_of(web.words(request), refusal, fields, conflict="api_keys_full")
        return await security_page(node, web, request, error._replace(field="name"), 422, fields)
    return private_page(
        web, request, "security_key.html", made=new_key_view(node.signer, viewer, name, scope, key)
    ).add(WITHDRAWAL_HEADER, f"{PATH}/keys/{key.key}/remove")


@routes.add("POST", f"{PATH}/keys/<id:key_id>/remove", "Delete an API key")
async def remove_api_key(
    web: Web, request: Request, caller: Caller, security: AccountSecurity, key_id: int
) -> Response:
    await web.session_form(request, *STALE)
    await security.delete_api_key(caller, key_id)
    return saved(web)
