"""The queue of everything that was reported, and decisions about it: for moderators and admins.

Each look at a case is in the audit log, because cases show what private accounts posted. Nobody sees a
case or a logged decision about themselves, because these name reporters and moderators.
"""

from typing import Annotated

from msgspec import Meta

from node.features.moderation import case_commands, decision_actions
from node.features.moderation.decision_actions import Ruling
from node.features.moderation.decision_log_commands import Logged
from node.features.moderation.decision_messages import REASON_MAX
from node.features.moderation.views import (
    PAGE,
    Action,
    Cases,
    CaseView,
    Decisions,
    LoggedDecision,
    Moderated,
    State,
)
from node.http.admin_routes import AdminRoutes
from node.http.pagination import Limit
from node.http.problems import Body, checked_id
from node.http.request import Response, render
from node.runtime.caller import Caller
from node.social.findings import TOPIC
from storage.rows import Reader

routes = AdminRoutes("moderation", moderators=True)


class CasesQuery(Body, frozen=True):
    state: State = "open"
    after: str = ""  # the `next` of the previous page
    limit: Limit = PAGE


class CaseQuery(Body, frozen=True):
    after: str = ""  # the `next` of the previous page of items
    photos_after: str = ""  # the `next` of an album
    limit: Limit = PAGE


class NewDecision(Body, frozen=True):
    """At most one action about content (`hide`, `remove`, `delete`, `sensitive`) and one about the account
    (`warn`, `limit`, `suspend`); or only `dismiss`, or only `restore` to grant an appeal."""

    actions: Annotated[tuple[Action, ...], Meta(min_length=1, max_length=2)]
    reason: Annotated[str, Meta(max_length=REASON_MAX)] = ""  # the person reads it; only `dismiss` needs none


class CaseDecision(NewDecision, frozen=True):
    # Ids of items of the case. None: all that are open. Appeals only count if there is nothing else, or for
    # `restore`.
    items: Annotated[tuple[str, ...], Meta(max_length=case_commands.ITEMS_MAX)] | None = None


class DirectDecision(NewDecision, frozen=True, kw_only=True):
    """Topics can only be deleted, which may be combined with an action about the account."""

    kind: Annotated[str, Meta(pattern="^(post|comment|user|event|topic|album)$")]
    id: str  # of a topic: its name


class DecisionsQuery(Body, frozen=True):
    after: str = ""
    limit: Limit = PAGE


# --- the queue -----------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/admin/cases", "The queue of the moderators", query=CasesQuery, answers={200: Cases},
    problems=("invalid_field",),
)  # fmt: skip
def list_cases(caller: Caller, rows: Reader, query: CasesQuery) -> Response:
    return render(Moderated(caller, rows).queue(query.state, query.after, query.limit))


@routes.add(
    "GET", "/v1/admin/cases/<id:case_id>", "A case with everything that was reported", query=CaseQuery,
    answers={200: CaseView}, problems=("not_found", "invalid_field"), is_logged=True,
)  # fmt: skip
async def show_case(caller: Caller, query: CaseQuery, case_id: int) -> Response:
    with caller.node.database.read() as rows:
        case = Moderated(caller, rows).case(case_id, query.after, query.limit, query.photos_after)
    await decision_actions.log_look(caller, case_id)
    return render(case)


# --- decisions -----------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/admin/cases/<id:case_id>/decide", "Decide about a case, or about some of its items",
    body=CaseDecision, answers={200: LoggedDecision}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def decide_case(caller: Caller, body: CaseDecision, case_id: int) -> Response:
    item_ids = None if body.items is None else [checked_id("items", text) for text in body.items]
    decided = await decision_actions.decide_case(caller, case_id, Ruling(body.actions, body.reason), item_ids)
    return _render_decision(caller, *decided)


@routes.add(
    "POST", "/v1/admin/decisions", "Decide about something that nobody reported",
    body=DirectDecision, answers={200: LoggedDecision}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def decide_directly(caller: Caller, body: DirectDecision) -> Response:
    ruling = Ruling(body.actions, body.reason)
    if body.kind == TOPIC:
        decided = await decision_actions.delete_topic(caller, body.id, ruling)
    else:
        decided = await decision_actions.decide_directly(caller, body.kind, checked_id("id", body.id), ruling)
    return _render_decision(caller, *decided)


@routes.add(
    "POST", "/v1/admin/decisions/<id:decision_id>/undo", "Undo a decision; its case is open again",
    answers={200: LoggedDecision}, problems=("not_found", "conflict"),
)  # fmt: skip
async def undo_decision(caller: Caller, decision_id: int) -> Response:
    return _render_decision(caller, decision_id, await decision_actions.undo_decision(caller, decision_id))


def _render_decision(caller: Caller, decision_id: int, logged: Logged) -> Response:
    with caller.node.database.read() as rows:
        return render(Moderated(caller, rows).logged(decision_id, logged))


@routes.add(
    "GET", "/v1/admin/decisions", "The decisions of the moderators, newest first", query=DecisionsQuery,
    answers={200: Decisions}, problems=("invalid_field",),
)  # fmt: skip
def list_decisions(caller: Caller, rows: Reader, query: DecisionsQuery) -> Response:
    return render(Moderated(caller, rows).log(query.after, query.limit))
