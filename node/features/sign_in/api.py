"""API routes for signing in and out, for tokens, and for new passwords."""

from typing import Annotated

from msgspec import Meta

from node.features.mail.address_commands import ADDRESS_MAX
from node.features.sign_in.entering import device_of
from node.features.sign_in.recovery_actions import AccountRecovery
from node.features.sign_in.second_step_actions import PasskeyAnswer, PasskeyRequest, SecondSteps
from node.features.sign_in.session_actions import Sessions, SignedIn
from node.http.cookies import Cookies
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.current_keys import parse_refresh_token
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.refresh_tokens import Tokens

routes = Routes("accounts")


class NextStep(Body, frozen=True):
    """Either a code or a passkey."""

    token: str  # of the problem `second_factor_needed`
    code: Annotated[str, Meta(max_length=64)] = ""  # of the authenticator app, or a recovery code
    passkey: PasskeyAnswer | None = None


class PasskeySignIn(Body, frozen=True):
    passkey: PasskeyAnswer


class Forgotten(Body, frozen=True):
    account: Annotated[str, Meta(min_length=1, max_length=ADDRESS_MAX)]  # a username or a mail address


class Recovered(Body, frozen=True):
    """Either a link, or a username and a recovery code."""

    password: str
    link: Annotated[str, Meta(max_length=1000)] = ""  # or its last part
    username: Annotated[str, Meta(max_length=64)] = ""
    code: Annotated[str, Meta(max_length=64)] = ""


class Confirmation(Body, frozen=True):
    link: Annotated[str, Meta(max_length=1000)]  # or its last part


class SignIn(Body, frozen=True):
    username: str
    password: str


class Refresh(Body, frozen=True):
    refresh_token: str


class NewPassword(Body, frozen=True):
    new: str
    current: str = ""  # an account without a password needs a recent sign-in instead
    keep_keys: bool = False  # API keys and apps go on working


@routes.add(
    "POST", "/v1/sessions/second-step", "Sign in, the second step: a code or a passkey", body=NextStep,
    answers={201: SignedIn}, sign_in="ignored", limit="sign_in",
    problems=("unauthenticated", "wrong_code", "suspended", "provider_needed", "retired"),
)  # fmt: skip
async def second_step(
    node: Node,
    request: Request,
    caller: Caller,
    sessions: Sessions,
    second_steps: SecondSteps,
    body: NextStep,
) -> Response:
    if bool(body.code) == (body.passkey is not None):
        raise Problem("invalid_field", "send a code or a passkey")
    if body.passkey is not None:
        token = await second_steps.sign_in_with_passkey(
            caller, device_of(node, request), body.passkey, body.token
        )
    else:
        token = await second_steps.sign_in_with_code(caller, device_of(node, request), body.token, body.code)
    return render(await sessions.show(token), 201)


@routes.add(
    "GET", "/v1/sessions/passkey", "What a browser needs to ask for a passkey", answers={200: PasskeyRequest},
    sign_in="ignored", problems=("conflict",),
)  # fmt: skip
def ask_for_passkey(node: Node, request: Request, second_steps: SecondSteps) -> Response:
    return render(second_steps.ask_for_passkey(device_of(node, request))).add("Cache-Control", "no-store")


@routes.add(
    "POST", "/v1/sessions/passkey", "Sign in with a passkey instead of a password", body=PasskeySignIn,
    answers={201: SignedIn}, sign_in="ignored", limit="sign_in",
    problems=("unauthenticated", "wrong_code", "suspended", "conflict", "provider_needed", "retired"),
)  # fmt: skip
async def passkey_sign_in(
    node: Node,
    request: Request,
    caller: Caller,
    sessions: Sessions,
    second_steps: SecondSteps,
    body: PasskeySignIn,
) -> Response:
    token = await second_steps.sign_in_with_passkey(caller, device_of(node, request), body.passkey)
    return render(await sessions.show(token), 201)


@routes.add(
    "POST", "/v1/sessions/forgotten-password", "Mail a link for a new password",
    body=Forgotten, answers={202: None}, sign_in="ignored", limit="sign_in", problems=("conflict",),
)  # fmt: skip
async def forgotten_password(caller: Caller, recovery: AccountRecovery, body: Forgotten) -> Response:
    await recovery.mail_link(caller, body.account)
    return empty(202)


@routes.add(
    "POST", "/v1/sessions/new-password", "Set a new password with a link or a recovery code", body=Recovered,
    answers={204: None}, sign_in="ignored", limit="sign_in",
    problems=("link_ended", "wrong_code", "second_factor_needed", "invalid_password", "provider_needed"),
)  # fmt: skip
async def new_password(caller: Caller, recovery: AccountRecovery, body: Recovered) -> Response:
    if bool(body.link) == bool(body.code):
        raise Problem("invalid_field", "send a link, or a username and a code")
    if body.link:
        await recovery.use_link(caller, body.link, body.password)
    else:
        await recovery.use_code(caller, body.username, body.code, body.password)
    return empty()


@routes.add(
    "POST", "/v1/sessions/confirmed-address", "Confirm a mail address with the link in the mail",
    body=Confirmation, answers={204: None}, sign_in="ignored", problems=("link_ended",),
)  # fmt: skip
async def confirm_address(caller: Caller, recovery: AccountRecovery, body: Confirmation) -> Response:
    await recovery.confirm_address(caller, body.link)
    return empty()


@routes.add(
    "POST", "/v1/sessions", "Sign in", body=SignIn, answers={201: SignedIn}, sign_in="ignored",
    limit="sign_in",
    problems=(
        "wrong_credentials", "suspended", "waiting", "application_rejected", "password_needed",
        "provider_needed", "retired",
    ),
)  # fmt: skip
async def sign_in(node: Node, request: Request, caller: Caller, sessions: Sessions, body: SignIn) -> Response:
    token = await sessions.sign_in(caller, device_of(node, request), body.username, body.password)
    return render(await sessions.show(token), 201)


@routes.add(
    "POST", "/v1/sessions/refresh", "Exchange a refresh token for a new pair of tokens", body=Refresh,
    answers={200: Tokens}, sign_in="ignored", problems=("unauthenticated", "suspended", "provider_needed"),
)  # fmt: skip
async def refresh_session(
    node: Node, request: Request, caller: Caller, sessions: Sessions, body: Refresh
) -> Response:
    old = await parse_refresh_token(node, body.refresh_token)
    return render(sessions.tokens(await sessions.refresh(caller, device_of(node, request), old)))


@routes.add("DELETE", "/v1/sessions", "Sign out", answers={204: None}, needs_session=True)
async def end_session(caller: Caller, sessions: Sessions) -> Response:
    await sessions.end(caller, caller.user, caller.session.session)
    return empty()


@routes.add(
    "POST", "/v1/users/me/password", "Change the password; end all other sessions, API keys and apps",
    body=NewPassword, answers={204: None}, limit="sign_in", idempotent_by_key=True, needs_session=True,
    problems=("wrong_credentials", "invalid_password", "session_too_old", "provider_needed"),
)  # fmt: skip
async def change_password(
    request: Request, caller: Caller, sessions: Sessions, cookies: Cookies, body: NewPassword
) -> Response:
    token = await sessions.change_password(
        caller, body.current, body.new, replaces_session=request.by_cookie, keeps_keys=body.keep_keys
    )
    if token is not None:
        cookies.replace(request, token)
    return empty()
