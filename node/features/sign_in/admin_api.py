"""Sign-in for admins: links for people who cannot sign in, the second factor of admins, and the state of
mails."""

from typing import Annotated

import msgspec
from msgspec import Meta

from node.features.mail.address_commands import ADDRESS_MAX
from node.features.mail.mailer import Mailer
from node.features.mail.sender import Sender
from node.features.mail.smtp import Undeliverable
from node.features.sign_in.admin_actions import require_admin_factor
from node.features.sign_in.recovery_actions import AccountRecovery
from node.features.sign_in.views import MailStatus, mail_status
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.runtime.admin_factor import is_required
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.people import rfc3339
from storage.rows import Reader

routes = AdminRoutes("admin_sign_in")


class LostFactors(Body, frozen=True):
    keep_second_factor: bool = False


class RecoveryLink(msgspec.Struct, frozen=True):
    url: str
    expires_at: str


class SignInRules(msgspec.Struct, frozen=True):
    admin_second_factor: bool  # admins and moderators need a second factor


class NewSignInRules(Body, frozen=True):
    admin_second_factor: bool


class TestMail(Body, frozen=True):
    address: Annotated[str, Meta(min_length=1, max_length=ADDRESS_MAX)]


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/recovery", "Make a link with which a user sets a new password",
    body=LostFactors, answers={201: RecoveryLink}, problems=("not_found", "conflict", "provider_needed"),
)  # fmt: skip
async def make_recovery_link(
    node: Node, caller: Caller, recovery: AccountRecovery, body: LostFactors, user_id: int
) -> Response:
    path, until_ms = await recovery.make_link(caller, user_id, removes_factors=not body.keep_second_factor)
    return render(RecoveryLink(node.urls.own + path, rfc3339(until_ms)), 201)


@routes.add("GET", "/v1/admin/sign-in", "The rules for signing in", answers={200: SignInRules})
def show_rules(rows: Reader) -> Response:
    return render(SignInRules(is_required(rows)))


@routes.add(
    "POST", "/v1/admin/sign-in", "Whether admins and moderators need a second factor", body=NewSignInRules,
    answers={200: SignInRules}, problems=("admin_second_factor", "conflict"),
)  # fmt: skip
async def change_rules(caller: Caller, body: NewSignInRules) -> Response:
    await require_admin_factor(caller, is_on=body.admin_second_factor)
    return render(SignInRules(body.admin_second_factor))


# --- mail ----------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/admin/mail", "Waiting mails, and those that could not be delivered", answers={200: MailStatus}
)
def show_mail(node: Node, rows: Reader) -> Response:
    return render(mail_status(node, rows))


@routes.add(
    "POST", "/v1/admin/mail/test", "Send a mail now, and report what the mail server says", body=TestMail,
    answers={204: None}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def test_mail(node: Node, body: TestMail) -> Response:
    if not node.get(Mailer).settings.host:
        raise Problem("conflict", "no mail server is configured: set mail.host")
    address = node.get(Mailer).find_address(body.address)
    if address is None:
        expected = "a mail address such as ada@example.org, with only ASCII before the @"
        raise Problem("invalid_field", f"address: expected {expected}")
    try:
        await node.get(Sender).test(address.text)
    except Undeliverable as error:
        raise Problem("conflict", str(error)) from None
    return empty()
