"""Sign-up, sign-in, tokens and passwords."""

import msgspec

from cluster.partition.commands import Refused
from node.features.mail.mailer import Mailer
from node.features.sign_in.new_passwords import check_password
from node.features.sign_in.passwords import Passwords
from node.features.sign_in.session_actions import Sessions, SignedIn
from node.features.sign_up.actions import NewUser, Requested, SignUps
from node.http.cookies import Cookies
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.refresh_tokens import RefreshToken, Tokens
from node.social import people
from node.social.validation import folded

NEVER_MS = -1  # a time at which no password was changed

routes = Routes("accounts")


class SignIn(Body, frozen=True):
    username: str
    password: str


class Refresh(Body, frozen=True):
    refresh_token: str


class NewPassword(Body, frozen=True):
    current: str
    new: str


@routes.add(
    "POST", "/v1/users", "Sign up", body=NewUser, answers={201: SignedIn, 202: Requested}, sign_in="ignored",
    limit="sign_up",
    problems=(
        "username_taken", "invalid_field", "invalid_password", "forbidden", "sign_up_closed",
        "invitation_needed", "invitation_unknown", "invitation_expired", "invitation_used", "answer_needed",
        "texts_not_accepted",
    ),
    idempotent_by_key=True,
)  # fmt: skip
async def sign_up(
    request: Request, sessions: Sessions, sign_ups: SignUps, idempotency: IdempotencyKeys, body: NewUser
) -> Response:
    checked = await sign_ups.check(request, body)
    async with idempotency.once(request, msgspec.json.encode(body), folded(body.username)) as retry:
        token = await sign_ups.sign_up(request, body, checked, retry)
    if token is None:
        return render(Requested(body.username, "waiting"), 202)
    return render(await sessions.show(token), 201)


@routes.add(
    "POST", "/v1/sessions", "Sign in", body=SignIn, answers={201: SignedIn}, sign_in="ignored",
    limit="sign_in",
    problems=("wrong_credentials", "suspended", "waiting", "application_rejected", "password_needed"),
)  # fmt: skip
async def sign_in(request: Request, sessions: Sessions, body: SignIn) -> Response:
    token = await sessions.sign_in(request, body.username, body.password)
    return render(await sessions.show(token), 201)


@routes.add(
    "POST", "/v1/sessions/refresh", "Exchange a refresh token for a new pair of tokens", body=Refresh,
    answers={200: Tokens}, sign_in="ignored", problems=("unauthenticated", "suspended"),
)  # fmt: skip
async def refresh_session(node: Node, request: Request, sessions: Sessions, body: Refresh) -> Response:
    old = RefreshToken.parse(body.refresh_token, node.signer)
    return render(sessions.tokens(await sessions.refresh(request, old)))


@routes.add("DELETE", "/v1/sessions", "Sign out", answers={204: None}, needs_session=True)
async def end_session(request: Request, sessions: Sessions) -> Response:
    await sessions.end(request, request.session)
    return empty()


@routes.add(
    "POST", "/v1/users/me/password", "Change the password and end all other sessions", body=NewPassword,
    answers={204: None}, limit="sign_in", problems=("wrong_credentials", "invalid_password"),
    idempotent_by_key=True, needs_session=True,
)  # fmt: skip
async def change_password(
    node: Node,
    request: Request,
    sessions: Sessions,
    cookies: Cookies,
    idempotency: IdempotencyKeys,
    body: NewPassword,
) -> Response:
    with node.database.read() as rows:
        user = people.user_view(rows, request.viewer, request.viewer, node.avatar_url)
    site = node.site.view().name
    await check_password(body.new, user.username, user.display_name, site)
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        try:
            changed_ms = await sessions.confirm_password(request, body.current)
        except Problem as problem:
            # A retry after a success names a password that is not the current one any more. The remembered
            # result answers it; if there is none, the command is rejected.
            if retry is None or problem.code != "wrong_credentials":
                raise
            changed_ms = NEVER_MS
        password_hash = await node.get(Passwords).hash(body.new)
        try:
            token = await sessions.change_password(request, changed_ms, password_hash, retry)
        except Refused as refusal:
            if refusal.code == "unauthenticated":  # the password was changed during the check
                raise Problem("wrong_credentials") from None
            raise
    await node.get(Mailer).notify(request.viewer, "password_changed")
    if token is not None:
        cookies.replace(request, token)
    return empty()
