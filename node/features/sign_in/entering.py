"""What the routes and forms that open a session share."""

from collections.abc import Awaitable, Callable
from math import ceil
from typing import Final, Protocol

from node.features.sign_in.decision_access import Suspended
from node.features.sign_in.forms import link_form, second_step_form
from node.features.sign_in.known_devices import DEVICE_S, Device
from node.features.sign_in.provider_rules import LinkNeeded
from node.features.sign_in.second_factor_needed import SecondFactorNeeded
from node.features.sign_in.session_actions import Sessions
from node.http.cookies import DEVICE_COOKIE
from node.http.forwarded import is_over_tls
from node.http.problem_mapping import problem_of
from node.http.request import Request, Response
from node.runtime.caller import Caller
from node.runtime.logs import get_logger
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.runtime.refresh_tokens import RefreshToken
from node.web.shell import Web, form_fields, safe_path

DEVICE_HEADER: Final = "Heliograph-Device"
log = get_logger("web")
# Problems that a form explains, with texts of their own. Others are shown as a page.
EXPLAINED: Final = (
    "wrong_credentials", "username_taken", "invalid_password", "invalid_field", "rate_limited", "suspended",
    "unavailable", "outcome_unknown", "sign_up_closed", "invitation_needed", "invitation_unknown",
    "invitation_expired", "invitation_used", "answer_needed", "waiting", "application_rejected",
    "texts_not_accepted", "wrong_code", "text_not_allowed", "provider_needed", "retired",
)  # fmt: skip
SHORT_WAIT_S: Final = 30  # a longer one is shown in minutes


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


def device_of(node: ReadNode, request: Request) -> Device:
    """Return the client of the request. Its marks are in a header, or in a browser's cookie under either of
    its names."""
    http, cookies = node.settings.http, request.cookies
    marks = (
        request.header(DEVICE_HEADER.lower())
        or cookies.get("__Host-" + DEVICE_COOKIE)
        or cookies.get(DEVICE_COOKIE, "")
    )
    origin = http.public_url.removesuffix(http.path).rstrip("/")
    if not origin:
        is_secure = bool(http.tls_cert) or is_over_tls(node, request)
        origin = f"{'https' if is_secure else request.scheme}://{request.host}"

    def keep_marks(new_marks: str) -> None:
        request.answer_headers[DEVICE_HEADER] = new_marks

    return Device(request.header("user-agent") or "", marks, origin, keep_marks)


async def enter(
    web: Web,
    request: Request,
    caller: Caller,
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
    return await try_to_enter(web, request, caller, fields, open_session, form)


async def try_to_enter(
    web: Web,
    request: Request,
    caller: Caller,
    fields: dict[str, str],
    open_session: Callable[[dict[str, str]], Awaitable[RefreshToken | Response]],
    form: FormPage,
) -> Response:
    """Like `enter`, for a request that is known to come from this browser's user."""
    cookies = web.cookies
    try:
        token = await open_session(fields)
    except SecondFactorNeeded as needed:
        return second_step_form(web, request, {**fields, "token": needed.step.token})
    except LinkNeeded as needed:
        return link_form(web, request, needed.user, needed.permit, safe_path(fields.get("next", "/")))
    except Suspended as problem:  # the page shows why, and lets the person appeal
        return web.redirect(f"/settings/decisions?access={problem.access}")
    except Exception as error:
        expected = problem_of(error)
        if expected is None or expected.code not in EXPLAINED:
            raise
        return _explain(web, request, fields, expected, form)
    if isinstance(token, Response):
        return token
    previous = cookies.refresh_token(request)
    if previous is not None and previous.session != token.session:
        await end_session(caller, previous)  # the browser will not use it again
    response = web.redirect(safe_path(fields.get("next", "/")))
    response.add("Set-Cookie", cookies.sign_in(request, token))
    return response.add(
        "Set-Cookie", cookies.device(request, request.answer_headers[DEVICE_HEADER], DEVICE_S)
    )


def _explain(
    web: Web, request: Request, fields: dict[str, str], problem: Problem, form: FormPage
) -> Response:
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
    csrf = fields.get("csrf", "") if problem.status == 503 else ""
    response = form(web, request, fields, error, problem.status, csrf)
    response.headers += problem.headers.items()
    return response


async def end_session(caller: Caller, session: RefreshToken) -> bool:
    """End a session on all nodes. Returns False if the cluster cannot be reached."""
    try:
        await caller.node.get(Sessions).end(caller, session.user, session.session)
    except Exception as error:
        problem = problem_of(error)
        if problem is None:
            raise
        log.warning("session_not_ended", reason=problem.detail)
        return False
    return True
