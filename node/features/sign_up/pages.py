"""Signing up with forms that work without scripts: for everybody, with an invitation, by application, with a
personal link, and as the first admin of a new site."""

from typing import Any

from blake3 import blake3

from node.features.accounts.mention_reads import in_site_text
from node.features.accounts.waiting_account_commands import ANSWER_MAX
from node.features.mail.mailer import Mailer
from node.features.sign_in.entering import device_of, enter
from node.features.sign_in.session_actions import BROWSER_REUSE_S
from node.features.sign_up.actions import NewUser, SignUps
from node.features.sign_up.invitations import SiteInvitations
from node.features.sign_up.invited import FoundInvitation, read_invitation
from node.http.callers import caller_of
from node.http.idempotency import FINGERPRINT_BYTES
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.database import Retry
from node.runtime.node import Node
from node.runtime.refresh_tokens import RefreshToken
from node.runtime.site_settings import (
    APPROVAL,
    CLOSED,
    EVERYONE,
    INVITATION,
    MODES,
    OPEN,
    SiteChanges,
    SiteView,
)
from node.social.site_texts import ACCEPTED, RULES
from node.web.shell import Web, safe_path, version_in

routes = Routes(WEB)


@routes.add("GET", "/sign-up", "The sign-up form", sign_in="ignored")
def sign_up_page(web: Web, request: Request) -> Response:
    return sign_up_form(web, request, {"next": request.query.get("next", "/")})


@routes.add("GET", "/join/<token>", "The sign-up form for an invitation", sign_in="ignored")
def join_page(web: Web, request: Request, token: str) -> Response:
    return sign_up_form(web, request, {"invitation": token})


@routes.add("GET", "/setup/<token>", "The form that sets up a new site", sign_in="ignored")
def setup_page(web: Web, request: Request, token: str) -> Response:
    return sign_up_form(web, request, {"invitation": token, "setup": "1"})


@routes.add("POST", "/sign-up", "Sign up", sign_in="ignored", limit="sign_up")
async def sign_up(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    async def open_session(fields: dict[str, str]) -> RefreshToken | Response:
        token = await make_account(node, web, request, fields)
        if token is not None:
            return token
        t = web.words(request)
        return web.message(request, t("applied"), t("applied_more", name=fields.get("username", "")))

    return await enter(web, request, caller, open_session, sign_up_form)


async def make_account(node: Node, web: Web, request: Request, fields: dict[str, str]) -> RefreshToken | None:
    """Create an account; None if a moderator must approve it. If a form is sent twice, after a double click
    or a lost response, it creates only one."""
    new_user = NewUser(
        username=fields.get("username", ""), password=fields.get("password", ""),
        display_name=fields.get("display_name", "").strip(), invitation=fields.get("invitation", ""),
        accepted_texts=version_in(fields),
        answer=fields.get("answer", "").replace("\r\n", "\n").strip()[:ANSWER_MAX] or None,
        email=fields.get("email", "").strip(),
    )  # fmt: skip
    # Each page has a CSRF token of its own, so the token identifies the form.
    form = "\0".join((fields["csrf"], new_user.username, new_user.password, new_user.display_name))
    key = blake3(form.encode(), key=node.retry_key).digest()
    caller, device = caller_of(node, request, Retry(key, key[:FINGERPRINT_BYTES])), device_of(node, request)
    sign_ups, language = node.get(SignUps), web.words(request).language
    if "setup" in fields:
        changes = SiteChanges(
            name=fields.get("site_name", ""), rules=fields.get("site_rules", ""),
            sign_up=fields.get("site_sign_up", OPEN), readers=fields.get("site_readers", EVERYONE),
        )  # fmt: skip
        return await sign_ups.set_up_site(caller, device, new_user, changes, language)
    checked = await sign_ups.check(caller, new_user)
    return await sign_ups.sign_up(caller, device, new_user, checked, language, BROWSER_REUSE_S)


def sign_up_form(
    web: Web, request: Request, fields: dict[str, str], error: str = "", status: int = 200, csrf: str = ""
) -> Response:
    """Return the form for signing up. `error` says what was wrong with the last attempt; with its `csrf`
    token, the form counts as the same one."""
    subject, set_cookie = web.cookies.visit(request)
    site, link, t = web.node.site.view(), fields.get("invitation", ""), web.words(request)
    invitation, username, display_name = None, fields.get("username", ""), fields.get("display_name", "")
    if link:
        with web.node.database.read() as rows:
            invitation = read_invitation(web.node, rows, link)
            account = invitation.personal_account(rows)
        if account is not None:
            username, display_name = account.username, account.display_name
    heading, closed = why_closed(web, request, site, invitation)
    is_setup = "setup" in fields and not closed
    if invitation and not heading:
        heading = t("setup" if is_setup else "invited")
    is_application = site.sign_up == APPROVAL and invitation is None
    values: dict[str, Any] = {
        "csrf": csrf or web.cookies.token(subject),
        "next": safe_path(fields.get("next", "/")),
        "error": "" if closed else error,
        "username": username,
        "display_name": display_name,
        "heading": heading,
        "closed": closed,
        "invitation": link,
        "personal": invitation is not None and invitation.account != 0,
        "question": (site.question or t("application_question")) if is_application else "",
        "answer": fields.get("answer", ""),
        "email": fields.get("email", ""),
        "sends_mail": isinstance(web.node, Node) and web.node.get(Mailer).is_configured,
        "answer_max": ANSWER_MAX,
        "accepted": [name for name in ACCEPTED if name in site.texts],
        "setup": is_setup,
        "modes": MODES,
        "site_name": fields.get("site_name", site.name),
        "site_rules": fields.get("site_rules", site.rules),
        "site_sign_up": fields.get("site_sign_up", site.sign_up),
        "site_readers": fields.get("site_readers", site.readers),
    }
    with web.node.database.read() as rows:
        values["unlinked_in_rules"] = in_site_text(rows, web.node.find_user, RULES, site.rules)
    response = web.page(request, "sign_up.html", 403 if closed else status, **values)
    return response.add("Set-Cookie", set_cookie) if set_cookie else response


def why_closed(
    web: Web, request: Request, site: SiteView, invitation: FoundInvitation | None
) -> tuple[str, str]:
    """Return why nobody can sign up with this invitation (or without one), and what to do; empty if it is
    possible."""
    t = web.words(request)
    if invitation is not None and invitation.ended and invitation.is_for_first_admin:
        return t("setup_used"), t("setup_used_more")
    if invitation is not None and invitation.ended:
        return t(invitation.ended), t("invitation_ended_more")
    if invitation is None and web.node.get(SiteInvitations).awaits_admin():
        return t("sign_up_closed"), t("setup_new")
    if site.sign_up == CLOSED and not (invitation and (invitation.is_for_first_admin or invitation.account)):
        return t("sign_up_closed"), t("sign_up_closed_more")
    if site.sign_up == INVITATION and invitation is None:
        return t("invitation_needed"), t("invitation_needed_more")
    return "", ""
