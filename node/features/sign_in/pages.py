"""Signing in and out with forms that work without scripts.

`enter` handles every form that opens a session in this browser; sign-up (`sign_up/pages.py`) uses it, too.
"""

from collections.abc import Awaitable, Callable
from math import ceil
from typing import Final, Protocol

from node.features.sign_in.decision_access import Suspended
from node.features.sign_in.known_devices import DEVICE_HEADER
from node.features.sign_in.second_factor_needed import SecondFactorNeeded, describe, read_token
from node.features.sign_in.second_step_actions import PasskeyAnswer, SecondSteps
from node.features.sign_in.session_actions import Sessions
from node.features.sign_in.waiting_sign_ins import PasswordNeeded
from node.http.problem_mapping import problem_of
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.runtime.refresh_tokens import RefreshToken
from node.web.shell import StaleForm, Web, form_fields, safe_path

# Problems that a form explains, with texts of their own. Others are shown as a page.
EXPLAINED: Final = (
    "wrong_credentials", "username_taken", "invalid_password", "invalid_field", "rate_limited", "suspended",
    "unavailable", "outcome_unknown", "sign_up_closed", "invitation_needed", "invitation_unknown",
    "invitation_expired", "invitation_used", "answer_needed", "waiting", "application_rejected",
    "texts_not_accepted", "wrong_code", "text_not_allowed",
)  # fmt: skip
SHORT_WAIT_S: Final = 30  # a longer one is shown in minutes
# Clear-Site-Data deletes the pages in the browser's cache and the service worker, before another user signs
# in.
FORGET: Final = '"cache", "storage"'

log = get_logger("web")
routes = Routes(WEB)


class FormPage(Protocol):
    """Renders a form. `error` says what was wrong with the last attempt; with its `csrf` token, the form
    counts as the same one."""

    def __call__(
        self,
        web: Web,
        request: Request,
        fields: dict[str, str],
        error: str = "",
        status: int = 200,
        csrf: str = "",
    ) -> Response: ...


# --- signing in ----------------------------------------------------------------------------------------
@routes.add("GET", "/sign-in", "The sign-in form", sign_in="ignored")
def sign_in_page(web: Web, request: Request) -> Response:
    return sign_in_form(web, request, {"next": request.query.get("next", "/")})


@routes.add("POST", "/sign-in", "Sign in", sign_in="ignored", limit="sign_in")
async def sign_in(web: Web, request: Request, sessions: Sessions) -> Response:
    async def open_session(fields: dict[str, str]) -> RefreshToken | Response:
        try:
            return await sessions.sign_in(request, fields.get("username", ""), fields.get("password", ""))
        except PasswordNeeded as needed:
            return web.redirect(f"/join/{needed.token}")
        except SecondFactorNeeded as needed:
            return second_step_form(web, request, {**fields, "token": needed.step.token})

    return await enter(web, request, sessions, open_session, sign_in_form)


@routes.add("POST", "/sign-in/passkey", "Sign in with a passkey", sign_in="ignored", limit="sign_in")
async def passkey_sign_in(
    web: Web, request: Request, sessions: Sessions, second_steps: SecondSteps
) -> Response:
    async def open_session(fields: dict[str, str]) -> RefreshToken:
        return await second_steps.sign_in_with_passkey(request, passkey_answer(fields))

    return await enter(web, request, sessions, open_session, sign_in_form)


@routes.add(
    "POST", "/sign-in/second-step", "Sign in, the second step: a code or a passkey", sign_in="ignored",
    limit="sign_in",
)  # fmt: skip
async def second_step(web: Web, request: Request, sessions: Sessions, second_steps: SecondSteps) -> Response:
    async def open_session(fields: dict[str, str]) -> RefreshToken:
        token = fields.get("token", "")
        if fields.get("signature"):
            return await second_steps.sign_in_with_passkey(request, passkey_answer(fields), token)
        return await second_steps.sign_in_with_code(request, token, fields.get("code", ""))

    return await enter(web, request, sessions, open_session, second_step_form)


def passkey_answer(fields: dict[str, str]) -> PasskeyAnswer:
    return PasskeyAnswer(**{name: fields.get(name, "") for name in PasskeyAnswer.__struct_fields__})


def second_step_form(
    web: Web, request: Request, fields: dict[str, str], error: str = "", status: int = 200, csrf: str = ""
) -> Response:
    """Raises Problem unauthenticated if the first step was too long ago."""
    token, (subject, _) = fields.get("token", ""), web.cookies.visit(request)
    first = read_token(web.node.signer, token)
    with web.node.database.read() as rows:
        step = describe(rows, first.user, token)
    return web.page(
        request, "second_step.html", status, csrf=csrf or web.cookies.token(subject), error=error, step=step,
        next=safe_path(fields.get("next", "/")),
    )  # fmt: skip


def sign_in_form(
    web: Web, request: Request, fields: dict[str, str], error: str = "", status: int = 200, csrf: str = ""
) -> Response:
    subject, set_cookie = web.cookies.visit(request)
    response = web.page(
        request, "sign_in.html", status, csrf=csrf or web.cookies.token(subject), error=error,
        next=safe_path(fields.get("next", "/")), username=fields.get("username", ""),
    )  # fmt: skip
    return response.add("Set-Cookie", set_cookie) if set_cookie else response


async def enter(
    web: Web,
    request: Request,
    sessions: Sessions,
    open_session: Callable[[dict[str, str]], Awaitable[RefreshToken | Response]],
    form: FormPage,
) -> Response:
    """Handle a visitor's form that opens a session, and lead to the next page. After an error, show `form`
    again. If there is no session yet, `open_session` returns the response."""
    fields, cookies, t = await form_fields(request), web.cookies, web.words(request)
    subject, first_cookie = cookies.visit(request)
    if first_cookie is not None:  # the browser did not return the cookie of the form's page
        return form(web, request, fields, t("no_cookie", address=web.base(request)), 403)
    try:
        cookies.check(request, subject, fields.get("csrf", ""))
    except Problem as problem:
        return form(web, request, fields, t("stale_form"), problem.status)
    try:
        token = await open_session(fields)
    except Suspended as problem:  # the page shows why, and lets the person appeal
        return web.redirect(f"/settings/decisions?access={problem.access}")
    except Exception as error:
        found = problem_of(error)
        if found is None or found.code not in EXPLAINED:
            raise
        return explain(web, request, fields, found, form)
    if isinstance(token, Response):
        return token
    previous = cookies.refresh_token(request)
    if previous is not None and previous.session != token.session:
        await end_session(request, sessions, previous)  # the browser will not use it again
    response = web.redirect(safe_path(fields.get("next", "/")))
    response.add("Set-Cookie", cookies.sign_in(request, token))
    return response.add("Set-Cookie", cookies.device(request, request.answer_headers[DEVICE_HEADER]))


def explain(web: Web, request: Request, fields: dict[str, str], problem: Problem, form: FormPage) -> Response:
    """Show the form again with an error. The fields keep their values, except the password."""
    wait_s = int(problem.headers.get("Retry-After", 0))
    t = web.words(request)
    if problem.status == 503:
        error = t("problem_more")
    elif problem.code == "rate_limited" and wait_s > SHORT_WAIT_S:
        error = t("rate_limited_for", count=ceil(wait_s / 60))
    elif problem.code == "application_rejected" and problem.detail != problem.kind.title:
        error = f"{t(problem.code)} {problem.detail}"  # a moderator's reason
    else:
        error = t(problem.code)
    # If the outcome is unknown, the next attempt has to be the same form, so that it makes one account.
    csrf = fields["csrf"] if problem.status == 503 else ""
    response = form(web, request, fields, error, problem.status, csrf)
    response.headers += problem.headers.items()
    return response


# --- signing out ---------------------------------------------------------------------------------------
@routes.add("POST", "/sign-out", "Sign out", sign_in="ignored")
async def sign_out(web: Web, request: Request, sessions: Sessions) -> Response:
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
        if not await end_session(request, sessions, session):
            t = web.words(request)
            response = web.message(request, t("signed_out_here"), t("signed_out_here_more"))
    response.add("Set-Cookie", cookies.sign_out(request))
    if not web.pages.root:  # otherwise it would clear other sites of the same host; our scripts clear ours
        response.add("Clear-Site-Data", FORGET)
    return response


async def end_session(request: Request, sessions: Sessions, session: RefreshToken) -> bool:
    """End a session on all nodes. Returns False if the cluster cannot be reached."""
    try:
        await sessions.end(request, session)
    except Exception as error:
        problem = problem_of(error)
        if problem is None:
            raise
        log.warning("session_not_ended", reason=problem.detail)
        return False
    return True
