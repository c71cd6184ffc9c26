"""The setting of the weekly mail, and the page behind the mail's link for unsubscribing."""

from node.features.mail.mailer import Mailer
from node.features.weekly_mail import actions
from node.features.weekly_mail.unsubscribe_links import SETTINGS, UNSUBSCRIBE, user_of
from node.features.weekly_mail.views import view_weekly_mail
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.web.shell import Web, private_page
from storage.rows import Reader

routes = Routes(WEB)


@routes.add("GET", SETTINGS, "The weekly mail")
def weekly_mail_page(node: Node, web: Web, request: Request, rows: Reader, mailer: Mailer) -> Response:
    view = view_weekly_mail(rows, mailer, request.viewer)
    is_upgraded = node.database.level >= Level.VERSION_1_2
    return web.page(request, "weekly_mail.html", rows=rows, view=view, is_upgraded=is_upgraded)


@routes.add("POST", SETTINGS, "Turn the weekly mail on or off")
async def save_weekly_mail(web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, SETTINGS, "weekly_title")
    await actions.choose(caller, enabled="enabled" in fields, language=web.words(request).language)
    return web.redirect(SETTINGS)


@routes.add("GET", f"{UNSUBSCRIBE}/<token>", "Unsubscribe from the weekly mail: the form", sign_in="ignored")
def weekly_mail_off_page(node: Node, web: Web, request: Request, token: str) -> Response:
    """A form, because programs that check mails open the links in them."""
    user_of(node.signer, token)
    return private_page(web, request, "weekly_mail_off.html", is_done=False, bare=True)


@routes.add("POST", f"{UNSUBSCRIBE}/<token>", "Unsubscribe from the weekly mail", sign_in="ignored")
async def turn_weekly_mail_off(web: Web, request: Request, caller: Caller, token: str) -> Response:
    """Mail providers send no cookies and follow no redirect (RFC 8058). The body adds nothing to the token,
    so it may have any encoding."""
    await actions.unsubscribe(caller, token)
    return private_page(web, request, "weekly_mail_off.html", is_done=True, bare=True)
