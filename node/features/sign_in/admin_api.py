"""Sign-in for admins: links for people who cannot sign in, the second factor of admins, and the state of
mails."""

from itertools import chain
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from node.features.mail import queue_commands as mail_queue
from node.features.mail.address_commands import ADDRESS_MAX
from node.features.mail.mailer import Mailer
from node.features.mail.sender import Sender
from node.features.mail.smtp import Undeliverable
from node.features.sign_in.recovery_actions import AccountRecovery
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.runtime.admin_factor import is_required, require
from node.runtime.caller import AuditNote
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from storage.rows import Reader

WAITING_COUNTED_MAX: Final = 1000  # per partition
FAILED_SHOWN_MAX: Final = 100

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


class FailedMail(msgspec.Struct, frozen=True):
    at: str
    username: str
    subject: str
    reason: str


class MailStatus(msgspec.Struct, frozen=True):
    configured: bool  # on this node
    waiting: int  # on all nodes together
    sent: int  # by this node since its start, like the next two
    postponed: int
    rejected: int
    failed: tuple[FailedMail, ...]  # the newest first


class TestMail(Body, frozen=True):
    address: Annotated[str, Meta(min_length=1, max_length=ADDRESS_MAX)]


@routes.add(
    "POST", "/v1/admin/accounts/<id:user_id>/recovery", "Make a link with which a user sets a new password",
    body=LostFactors, answers={201: RecoveryLink}, problems=("not_found", "conflict"),
)  # fmt: skip
async def make_recovery_link(node: Node, request: Request, body: LostFactors, user_id: int) -> Response:
    request.note.detail = "" if body.keep_second_factor else "removes the second factor"
    path, until_ms = await AccountRecovery(node).make_link(
        user_id, removes_factors=not body.keep_second_factor
    )
    return render(RecoveryLink(node.urls.own + path, rfc3339(until_ms)), 201)


@routes.add("GET", "/v1/admin/sign-in", "The rules for signing in", answers={200: SignInRules})
def show_rules(rows: Reader) -> Response:
    return render(SignInRules(is_required(rows)))


@routes.add(
    "POST", "/v1/admin/sign-in", "Whether admins and moderators need a second factor", body=NewSignInRules,
    answers={200: SignInRules}, problems=("admin_second_factor", "conflict"),
)  # fmt: skip
async def change_rules(node: Node, request: Request, body: NewSignInRules) -> Response:
    await require(node, request.signed, is_on=body.admin_second_factor)
    request.note = AuditNote("admin_second_factor", "on" if body.admin_second_factor else "off")
    return render(SignInRules(body.admin_second_factor))


# --- mail ----------------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/admin/mail", "Waiting mails, and those that could not be delivered", answers={200: MailStatus}
)
def show_mail(node: Node, rows: Reader) -> Response:
    return render(mail_status(node, rows))


def mail_status(node: Node, rows: Reader) -> MailStatus:
    partitions = range(node.partitions)
    failed = chain.from_iterable(mail_queue.failed_mails(rows, one) for one in partitions)
    newest = sorted(failed, key=lambda one: one.at_ms, reverse=True)[:FAILED_SHOWN_MAX]
    accounts = USERS.get_many(rows, [UserKey(one.user) for one in newest])
    names = {key.user: account.username for key, account in accounts.items()}
    counts = node.get(Sender).statistics()
    return MailStatus(
        configured=node.get(Mailer).is_configured,
        waiting=sum(mail_queue.count_waiting(rows, one, WAITING_COUNTED_MAX) for one in partitions),
        sent=counts.sent,
        postponed=counts.postponed,
        rejected=counts.failed,
        failed=tuple(
            FailedMail(rfc3339(one.at_ms), names.get(one.user, ""), one.subject, one.reason) for one in newest
        ),
    )


@routes.add(
    "POST", "/v1/admin/mail/test", "Send a mail now, and report what the mail server says", body=TestMail,
    answers={204: None}, problems=("invalid_field", "conflict"),
)  # fmt: skip
async def test_mail(node: Node, request: Request, body: TestMail) -> Response:
    if not node.get(Mailer).settings.host:
        raise Problem("conflict", "no mail server is configured: set mail.host")
    address = node.get(Mailer).find_address(body.address)
    if address is None:
        raise Problem("invalid_field", "address: expected a mail address such as ada@example.org")
    try:
        await node.get(Sender).test(address.text)
    except Undeliverable as error:
        raise Problem("conflict", str(error)) from None
    return empty()
