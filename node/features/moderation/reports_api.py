"""Reports by users, and the decisions of moderators about the user's own account."""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.moderation import case_commands as cases
from node.features.moderation import decision_commands as decisions
from node.features.moderation import message_report_commands as message_reports
from node.features.moderation import report_commands as reports
from node.features.moderation.api import require_level
from node.features.moderation.decision_commands import Appeal
from node.features.moderation.message_report_commands import ReportMessage
from node.features.moderation.report_commands import MakeReport, Report
from node.features.moderation.views import DecisionNotice, view_notice
from node.features.sign_in import decision_access
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.database import ALL_DESTINATIONS, Retry
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.conversation_rows import MESSAGES_SENT, MessageKey
from node.social.findings import APPEAL, DECISION, MESSAGE, REPORT, Finding
from node.social.keys import UserKey
from node.social.people import NOBODY, rfc3339
from node.social.records import USERS
from node.social.visibility import is_limited
from storage.ids import IdError, parse_id, partition_of
from storage.rows import Reader

routes = Routes("reports")

Category = Literal[
    "child_safety", "self_harm", "violence", "illegal", "hate", "harassment", "privacy", "nudity",
    "impersonation", "copyright", "spam", "other",
]  # fmt: skip
Kind = Literal["post", "comment", "user", "message", "event"]


class NewReport(Body, frozen=True):
    """Moderators also see the messages around a reported one."""

    kind: Kind
    id: str  # of the post, the comment, the user, the message or the event
    category: Category
    text: Annotated[str, Meta(max_length=reports.TEXT_MAX)] = ""  # for the moderators
    conversation_id: str | None = None  # of a message


class ReportView(msgspec.Struct, frozen=True):
    kind: str
    id: str
    category: str
    at: str
    # What became of it: "" while nobody decided; "gone" if it does not exist any more.
    answer: Literal["", "upheld", "rejected", "gone"]


class Reports(msgspec.Struct, frozen=True):
    reports: tuple[ReportView, ...]  # the newest first


class AccessQuery(Body, frozen=True):
    access: str = ""  # from the response to a sign-in, if the account is suspended


class OwnDecisions(msgspec.Struct, frozen=True):
    decisions: tuple[DecisionNotice, ...]  # the newest first
    # Only followers see the account's posts: because of a decision, or while moderators look at many accounts
    # that signed up at the same time.
    limited: bool


class NewAppeal(Body, frozen=True):
    text: Annotated[str, Meta(min_length=1, max_length=decisions.APPEAL_MAX)]


# --- reports -------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/reports", "Report something or somebody to the moderators", body=NewReport,
    answers={201: ReportView}, problems=("not_found", "invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def report(
    node: Node, request: Request, idempotency: IdempotencyKeys, viewer: int, body: NewReport
) -> Response:
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        return await make_report(node, request, viewer, body, retry)


async def make_report(
    node: Node, request: Request, viewer: int, body: NewReport, retry: Retry | None = None
) -> Response:
    """A second report of the same thing by the same user changes nothing."""
    try:
        subject = parse_id(body.id)
    except IdError as error:
        raise Problem("invalid_field", f"id: {error}") from None
    if body.kind == MESSAGE:
        return await report_message(node, request, viewer, subject, body, retry)
    home = partition_of(subject)
    with node.database.read() as rows:
        author = reports.reportable_author(rows, body.kind, subject, viewer)
    if author is None and home < node.partitions:  # it may be new on another node
        await node.database.require_current(home)
        with node.database.read() as rows:
            author = reports.reportable_author(rows, body.kind, subject, viewer)
    if author is None:
        raise Refused("not_found", f"there is no {body.kind} {subject} of somebody else")
    require_level(node)
    _check_room(node, viewer, body, subject, author)
    command = MakeReport(viewer, body.kind, subject, body.category, body.text)
    return await send_report(node, request, viewer, subject, command, retry)


async def report_message(
    node: Node, request: Request, viewer: int, message: int, body: NewReport, retry: Retry | None
) -> Response:
    conversation = checked_id("conversation_id", body.conversation_id or "")
    with node.database.read() as rows:
        known = any(subject == message for subject, _ in reports.reports_of(rows, viewer))
        if not known and not message_reports.is_reportable(rows, conversation, message, viewer):
            raise Refused("not_found", f"there is no message {message} of somebody else")
        reported = MESSAGES_SENT.get(rows, MessageKey(conversation, message))
    if reported is not None:
        _check_room(node, viewer, body, message, reported.sender)
    command = ReportMessage(viewer, conversation, message, body.category, body.text)
    return await send_report(node, request, viewer, message, command, retry)


def _check_room(node: Node, viewer: int, body: NewReport, subject: int, author: int) -> None:
    """Raises Refused `conflict` if the queue of the moderators has no room for a new report."""
    finding = Finding(body.kind, subject, author, REPORT, body.category, by=viewer)
    with node.database.read() as rows:
        if not reports.REPORTS.has(rows, reports.ReportKey(viewer, subject)):
            cases.check_room(rows, finding, now_ms())


async def send_report(
    node: Node,
    request: Request,
    viewer: int,
    subject: int,
    command: MakeReport | ReportMessage,
    retry: Retry | None,
) -> Response:
    # The subject's partition checks the report again, and people often block or unfollow right afterwards.
    done = await node.database.do(
        partition_of(viewer), command, by=viewer, retry=retry, delivered_to=ALL_DESTINATIONS
    )
    add_token(request, done)
    await node.database.require_visible(partition_of(viewer))
    with node.database.read() as rows:
        found = dict(reports.reports_of(rows, viewer))
    return render(view_report(subject, found[subject]), 201)


@routes.add("GET", "/v1/reports", "Your reports, and what became of them", answers={200: Reports})
def list_reports(rows: Reader, viewer: int) -> Response:
    found = sorted(reports.reports_of(rows, viewer), key=lambda one: -one[1].at_ms)
    return render(Reports(tuple(view_report(subject, report) for subject, report in found)))


def view_report(subject: int, report: Report) -> ReportView:
    answer = msgspec.convert(report.answer, Literal["", "upheld", "rejected", "gone"])
    return ReportView(report.kind, str(subject), report.category, rfc3339(report.at_ms), answer)


# --- decisions about one's own account -----------------------------------------------------------------
@routes.add(
    "GET", "/v1/decisions", "Decisions of the moderators about your account", query=AccessQuery,
    answers={200: OwnDecisions}, sign_in="optional", for_visitors=True, problems=("unauthenticated",),
)  # fmt: skip
def own_decisions(node: Node, rows: Reader, viewer: int, query: AccessQuery) -> Response:
    user = owner_of(node, viewer, query.access)
    account = USERS.get(rows, UserKey(user))
    is_now = account is not None and is_limited(account)
    return render(OwnDecisions(read_own_decisions(node, rows, user), is_now))


def read_own_decisions(node: Node, rows: Reader, user: int) -> tuple[DecisionNotice, ...]:
    return tuple(
        view_notice(node, rows, user, decision, notice) for decision, notice in decisions.notices(rows, user)
    )


def owner_of(node: Node, viewer: int, access: str) -> int:
    """The account whose decisions the sender may see. Raises Problem unauthenticated."""
    if access:
        return decision_access.user_of(node.signer, access)
    if viewer == NOBODY:
        raise Problem("unauthenticated", "sign in first")
    return viewer


@routes.add(
    "POST", "/v1/decisions/<id:decision_id>/appeal", "Appeal a decision, once", body=NewAppeal,
    query=AccessQuery, answers={200: DecisionNotice}, sign_in="optional", for_visitors=True,
    problems=("unauthenticated", "not_found", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def make_appeal(
    node: Node,
    request: Request,
    idempotency: IdempotencyKeys,
    viewer: int,
    query: AccessQuery,
    body: NewAppeal,
    decision_id: int,
) -> Response:
    user = owner_of(node, viewer, query.access)
    async with idempotency.once(request, msgspec.json.encode(body), str(user)) as retry:
        return render(await appeal(node, request, user, decision_id, body.text, retry))


async def appeal(
    node: Node, request: Request, user: int, decision: int, text: str, retry: Retry | None = None
) -> DecisionNotice:
    """Raises Refused as `Appeal` does."""
    require_level(node)
    with node.database.read() as rows:
        notice = decisions.find_notice(rows, user, decision)
        if notice is not None and not notice.appealed_ms:  # the only appeal must not be dropped
            finding = Finding(DECISION, decision, user, APPEAL, APPEAL, by=user)
            cases.check_room(rows, finding, now_ms())
    home = partition_of(user)
    done = await node.database.do(
        home, Appeal(user, decision, text), by=user, retry=retry, delivered_to=ALL_DESTINATIONS
    )
    add_token(request, done)
    await node.database.require_visible(home)
    with node.database.read() as rows:
        notice = decisions.find_notice(rows, user, decision)
        if notice is None:
            raise Problem("not_found", f"there is no decision {decision}")
        return view_notice(node, rows, user, decision, notice)
