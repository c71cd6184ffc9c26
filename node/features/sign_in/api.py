"""API routes for signing in with codes and passkeys, and for new passwords."""

from typing import Annotated

from msgspec import Meta

from node.features.mail.address_commands import ADDRESS_MAX
from node.features.sign_in.recovery_actions import AccountRecovery
from node.features.sign_in.second_step_actions import PasskeyAnswer, PasskeyRequest, SecondSteps
from node.features.sign_in.session_actions import Sessions, SignedIn
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.problems import Problem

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


@routes.add(
    "POST", "/v1/sessions/second-step", "Sign in, the second step: a code or a passkey", body=NextStep,
    answers={201: SignedIn}, sign_in="ignored", limit="sign_in",
    problems=("unauthenticated", "wrong_code", "suspended"),
)  # fmt: skip
async def second_step(
    request: Request, sessions: Sessions, second_steps: SecondSteps, body: NextStep
) -> Response:
    if bool(body.code) == (body.passkey is not None):
        raise Problem("invalid_field", "send a code or a passkey")
    if body.passkey is not None:
        token = await second_steps.sign_in_with_passkey(request, body.passkey, body.token)
    else:
        token = await second_steps.sign_in_with_code(request, body.token, body.code)
    return render(await sessions.show(token), 201)


@routes.add(
    "GET", "/v1/sessions/passkey", "What a browser needs to ask for a passkey", answers={200: PasskeyRequest},
    sign_in="ignored", problems=("conflict",),
)  # fmt: skip
def ask_for_passkey(request: Request, second_steps: SecondSteps) -> Response:
    return render(second_steps.ask_for_passkey(request)).add("Cache-Control", "no-store")


@routes.add(
    "POST", "/v1/sessions/passkey", "Sign in with a passkey instead of a password", body=PasskeySignIn,
    answers={201: SignedIn}, sign_in="ignored", limit="sign_in",
    problems=("unauthenticated", "wrong_code", "suspended", "conflict"),
)  # fmt: skip
async def passkey_sign_in(
    request: Request, sessions: Sessions, second_steps: SecondSteps, body: PasskeySignIn
) -> Response:
    token = await second_steps.sign_in_with_passkey(request, body.passkey)
    return render(await sessions.show(token), 201)


@routes.add(
    "POST", "/v1/sessions/forgotten-password", "Mail a link for a new password",
    body=Forgotten, answers={202: None}, sign_in="ignored", limit="sign_in", problems=("conflict",),
)  # fmt: skip
async def forgotten_password(request: Request, recovery: AccountRecovery, body: Forgotten) -> Response:
    await recovery.mail_link(request, body.account)
    return empty(202)


@routes.add(
    "POST", "/v1/sessions/new-password", "Set a new password with a link or a recovery code", body=Recovered,
    answers={204: None}, sign_in="ignored", limit="sign_in",
    problems=("link_ended", "wrong_code", "second_factor_needed", "invalid_password"),
)  # fmt: skip
async def new_password(request: Request, recovery: AccountRecovery, body: Recovered) -> Response:
    if bool(body.link) == bool(body.code):
        raise Problem("invalid_field", "send a link, or a username and a code")
    if body.link:
        await recovery.use_link(request, body.link, body.password)
    else:
        await recovery.use_code(request, body.username, body.code, body.password)
    return empty()


@routes.add(
    "POST", "/v1/sessions/confirmed-address", "Confirm a mail address with the link in the mail",
    body=Confirmation, answers={204: None}, sign_in="ignored", problems=("link_ended",),
)  # fmt: skip
async def confirm_address(request: Request, recovery: AccountRecovery, body: Confirmation) -> Response:
    await recovery.confirm_address(request, body.link)
    return empty()
