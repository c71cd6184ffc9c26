"""Signing in and out with forms that work without scripts."""

from typing import Final

from node.features.sign_in.entering import device_of, end_session, enter
from node.features.sign_in.forms import SIGNED_OUT, SIGNED_OUT_S, second_step_form, sign_in_form
from node.features.sign_in.second_step_actions import PasskeyAnswer, SecondSteps
from node.features.sign_in.session_actions import Sessions
from node.features.sign_in.waiting_sign_ins import PasswordNeeded
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.refresh_tokens import RefreshToken
from node.web.mistakes import StaleForm
from node.web.shell import Web, form_fields

# Clear-Site-Data deletes the pages in the browser's cache and the service worker, before another user signs
# in.
FORGET: Final = '"cache", "storage"'

routes = Routes(WEB)


# --- signing in ----------------------------------------------------------------------------------------
@routes.add("GET", "/sign-in", "The sign-in form", sign_in="ignored")
def sign_in_page(web: Web, request: Request) -> Response:
    return sign_in_form(web, request, {"next": request.query.get("next", "/")})


@routes.add("POST", "/sign-in", "Sign in", sign_in="ignored", limit="sign_in")
async def sign_in(node: Node, web: Web, request: Request, caller: Caller, sessions: Sessions) -> Response:
    async def open_session(fields: dict[str, str]) -> RefreshToken | Response:
        try:
            return await sessions.sign_in(
                caller, device_of(node, request), fields.get("username", ""), fields.get("password", "")
            )
        except PasswordNeeded as needed:
            return web.redirect(f"/join/{needed.token}")

    return await enter(web, request, caller, open_session, sign_in_form)


@routes.add("POST", "/sign-in/passkey", "Sign in with a passkey", sign_in="ignored", limit="sign_in")
async def passkey_sign_in(
    node: Node, web: Web, request: Request, caller: Caller, second_steps: SecondSteps
) -> Response:
    async def open_session(fields: dict[str, str]) -> RefreshToken:
        return await second_steps.sign_in_with_passkey(
            caller, device_of(node, request), passkey_answer(fields)
        )

    return await enter(web, request, caller, open_session, sign_in_form)


@routes.add(
    "POST", "/sign-in/second-step", "Sign in, the second step: a code or a passkey", sign_in="ignored",
    limit="sign_in",
)  # fmt: skip
async def second_step(
    node: Node, web: Web, request: Request, caller: Caller, second_steps: SecondSteps
) -> Response:
    async def open_session(fields: dict[str, str]) -> RefreshToken:
        token = fields.get("token", "")
        if fields.get("signature"):
            return await second_steps.sign_in_with_passkey(
                caller, device_of(node, request), passkey_answer(fields), token
            )
        return await second_steps.sign_in_with_code(
            caller, device_of(node, request), token, fields.get("code", "")
        )

    return await enter(web, request, caller, open_session, second_step_form)


def passkey_answer(fields: dict[str, str]) -> PasskeyAnswer:
    return PasskeyAnswer(**{name: fields.get(name, "") for name in PasskeyAnswer.__struct_fields__})


# --- signing out ---------------------------------------------------------------------------------------
@routes.add("POST", "/sign-out", "Sign out", sign_in="ignored")
async def sign_out(web: Web, request: Request, caller: Caller) -> Response:
    """Forget the session in this browser, and end it everywhere, if the cluster can be reached."""
    fields, cookies = await form_fields(request), web.cookies
    response = web.redirect("/")
    if not cookies.is_same_origin(request):
        return response  # another site may not sign anybody out
    if (session := cookies.refresh_token(request)) is not None:
        try:
            cookies.check(request, f"session:{session.session}", fields.get("csrf", ""))
        except Problem:
            raise StaleForm("/settings", "settings") from None
        if not await end_session(caller, session):
            t = web.words(request)
            response = web.message(request, t("signed_out_here"), t("signed_out_here_more"))
    response.add("Set-Cookie", cookies.sign_out(request))
    if web.node.settings.oidc.issuer:
        response.add("Set-Cookie", cookies.cookie(request, SIGNED_OUT, "1", SIGNED_OUT_S))
    if not web.pages.root:  # otherwise it would clear other sites of the same host; our scripts clear ours
        response.add("Clear-Site-Data", FORGET)
    return response
