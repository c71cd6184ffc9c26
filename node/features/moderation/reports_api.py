"""Reports by users, and the decisions of moderators about the user's own account."""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from node.features.moderation import actions, decision_commands, report_commands
from node.features.moderation.reads import is_account_limited
from node.features.moderation.views import (
    Category,
    DecisionNotice,
    ReportView,
    view_notice,
    view_own_decisions,
    view_report,
    view_reports,
)
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.findings import MESSAGE
from node.social.people import is_suspended
from storage.rows import Reader

routes = Routes("reports")

Kind = Literal["post", "comment", "user", "message", "event", "album"]


class NewReport(Body, frozen=True):
    """Moderators also see the messages around a reported one."""

    kind: Kind
    id: str  # of the post, the comment, the user, the message, the event or the album
    category: Category
    text: Annotated[str, Meta(max_length=report_commands.TEXT_MAX)] = ""  # for the moderators
    conversation_id: str | None = None  # of a message
    forward: bool = False  # also to the server of a remote account, without your name


class Reports(msgspec.Struct, frozen=True):
    reports: tuple[ReportView, ...]  # the newest first


class AccessQuery(Body, frozen=True):
    access: str = ""  # from the response to a sign-in, if the account is suspended


class OwnDecisions(msgspec.Struct, frozen=True):
    decisions: tuple[DecisionNotice, ...]  # the newest first
    # Only followers see the account's posts: because of a decision, or while moderators look at many accounts
    # that signed up at the same time.
    limited: bool
    suspended: bool = False


class NewAppeal(Body, frozen=True):
    text: Annotated[str, Meta(min_length=1, max_length=decision_commands.APPEAL_MAX)]


# --- reports -------------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/reports", "Report something or somebody to the moderators", body=NewReport,
    answers={201: ReportView}, problems=("not_found", "invalid_field", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def report(caller: Caller, body: NewReport) -> Response:
    subject = checked_id("id", body.id)
    conversation = checked_id("conversation_id", body.conversation_id or "") if body.kind == MESSAGE else 0
    stored = await actions.report(
        caller, body.kind, subject, body.category, body.text, conversation, forward=body.forward
    )
    return render(view_report(subject, stored), 201)


@routes.add("GET", "/v1/reports", "Your reports, and what became of them", answers={200: Reports})
def list_reports(rows: Reader, viewer: int) -> Response:
    return render(Reports(view_reports(rows, viewer)))


# --- decisions about one's own account -----------------------------------------------------------------
@routes.add(
    "GET", "/v1/decisions", "Decisions of the moderators about your account", query=AccessQuery,
    answers={200: OwnDecisions}, sign_in="optional", for_visitors=True, problems=("unauthenticated",),
)  # fmt: skip
def own_decisions(node: Node, rows: Reader, viewer: int, query: AccessQuery) -> Response:
    user = actions.appellant(node, viewer, query.access)
    decisions = view_own_decisions(node, rows, user)
    return render(OwnDecisions(decisions, is_account_limited(rows, user), is_suspended(rows, user)))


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
    user = actions.appellant(node, viewer, query.access)
    async with idempotency.once(request, msgspec.json.encode(body), str(user)) as retry:
        decision_id, notice = await actions.appeal(
            caller_of(node, request, retry), user, decision_id, body.text
        )
    with node.database.read() as rows:
        return render(view_notice(node, rows, user, decision_id, notice))
