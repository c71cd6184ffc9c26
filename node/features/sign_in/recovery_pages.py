"""Pages for people who cannot sign in: links by mail, recovery codes, new passwords. They work without
scripts."""

from typing import Any, Final

from node.features.mail.address_commands import CONFIRM, RECOVER
from node.features.mail.mailer import Mailer
from node.features.sign_in.recovery_actions import AccountRecovery
from node.http.problem_mapping import problem_of
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.people import usernames
from node.web.mistakes import StaleForm
from node.web.shell import Web, form_fields

FORGOTTEN: Final = "/sign-in/forgotten"
# Problems that the forms explain, with the keys of their texts.
EXPLAINED: Final = {
    "wrong_code": "wrong_code", "invalid_password": "invalid_password", "rate_limited": "rate_limited",
    "second_factor_needed": "recovery_code_factor", "provider_needed": "provider_needed",
}  # fmt: skip

routes = Routes(WEB)


def visitor_page(web: Web, request: Request, template: str, status: int = 200, **values: Any) -> Response:
    """Return a page with a form for people who are not signed in."""
    subject, set_cookie = web.cookies.visit(request)
    response = web.page(request, template, status, csrf=web.cookies.token(subject), **values)
    return response.add("Set-Cookie", set_cookie) if set_cookie else response


async def visitor_form(web: Web, request: Request, back: str) -> dict[str, str]:
    """Return the fields of such a form. Raises StaleForm for one from another page."""
    fields = await form_fields(request)
    try:
        web.cookies.check(request, web.cookies.visit(request)[0], fields.get("csrf", ""))
    except Problem:
        raise StaleForm(back, "forgot_password") from None
    return fields


def explained(web: Web, request: Request, error: Exception) -> tuple[str, int]:
    """Return the text and status of an expected problem; an empty text for any other error."""
    problem = problem_of(error)
    if problem is None or problem.code not in EXPLAINED:
        return "", 500
    return web.words(request)(EXPLAINED[problem.code]), problem.status


# --- forgotten passwords -------------------------------------------------------------------------------
@routes.add("GET", FORGOTTEN, "Ways to get a new password", sign_in="ignored")
def forgotten_page(node: Node, web: Web, request: Request) -> Response:
    return show_ways(node, web, request)


def show_ways(
    node: Node, web: Web, request: Request, error: str = "", status: int = 200, username: str = ""
) -> Response:
    return visitor_page(
        web, request, "forgotten.html", status, error=error, username=username,
        sends_mail=node.get(Mailer).is_configured,
    )  # fmt: skip


@routes.add("POST", FORGOTTEN, "Mail a link for a new password", sign_in="ignored", limit="sign_in")
async def mail_link(
    node: Node, web: Web, request: Request, caller: Caller, recovery: AccountRecovery
) -> Response:
    fields = await visitor_form(web, request, FORGOTTEN)
    try:
        await recovery.mail_link(caller, fields.get("account", ""))
    except Exception as error:
        text, status = explained(web, request, error)
        if not text:
            raise
        return show_ways(node, web, request, text, status)
    t = web.words(request)
    return web.message(request, t("forgot_sent"), t("forgot_sent_more"))


@routes.add(
    "POST", "/sign-in/recovery-code", "Set a new password with a recovery code", sign_in="ignored",
    limit="sign_in",
)  # fmt: skip
async def use_code(
    node: Node, web: Web, request: Request, caller: Caller, recovery: AccountRecovery
) -> Response:
    fields = await visitor_form(web, request, FORGOTTEN)
    username = fields.get("username", "")
    try:
        await recovery.use_code(caller, username, fields.get("code", ""), fields.get("password", ""))
    except Exception as error:
        text, status = explained(web, request, error)
        if not text:
            raise
        return show_ways(node, web, request, text, status, username)
    return changed(web, request)


def changed(web: Web, request: Request) -> Response:
    t = web.words(request)
    return web.message(
        request, t("new_password_done"), t("new_password_done_more"), back="/sign-in", action=t("sign_in")
    )


# --- links ---------------------------------------------------------------------------------------------
@routes.add("GET", "/sign-in/new-password/<token>", "The form behind a link", sign_in="ignored")
async def new_password_page(
    node: Node, web: Web, request: Request, recovery: AccountRecovery, token: str
) -> Response:
    await recovery.check_link(RECOVER, token)
    return new_password_form(node, web, request, recovery, token)


def new_password_form(
    node: Node,
    web: Web,
    request: Request,
    recovery: AccountRecovery,
    link: str,
    error: str = "",
    status: int = 200,
) -> Response:
    """Shows the username, so that browsers store the password with it."""
    user, _ = recovery.find_link(RECOVER, link)
    with node.database.read() as rows:
        username = usernames(rows, {user}).get(user, "")
    return visitor_page(
        web, request, "new_password.html", status, link=link, error=error,
        username=username,
    )  # fmt: skip


@routes.add(
    "POST", "/sign-in/new-password", "Set a new password with a link", sign_in="ignored", limit="sign_in"
)
async def set_password(
    node: Node, web: Web, request: Request, caller: Caller, recovery: AccountRecovery
) -> Response:
    fields = await visitor_form(web, request, FORGOTTEN)
    link = fields.get("link", "")
    try:
        await recovery.use_link(caller, link, fields.get("password", ""))
    except Exception as error:
        text, status = explained(web, request, error)
        if not text:
            raise
        return new_password_form(node, web, request, recovery, link, text, status)
    return changed(web, request)


@routes.add("GET", "/sign-in/address/<token>", "Confirm a mail address: the form", sign_in="ignored")
async def confirm_page(web: Web, request: Request, recovery: AccountRecovery, token: str) -> Response:
    """A form, because programs that check mails open the links in them."""
    await recovery.check_link(CONFIRM, token)
    return visitor_page(web, request, "confirm_address.html", link=token)


@routes.add("POST", "/sign-in/address", "Confirm a mail address", sign_in="ignored")
async def confirm(web: Web, request: Request, caller: Caller, recovery: AccountRecovery) -> Response:
    fields = await visitor_form(web, request, "/settings/security")
    await recovery.confirm_address(caller, fields.get("link", ""))
    return web.message(request, web.words(request)("address_confirmed"), "")
