"""The queue of everything that was reported, and decisions about it: for moderators and admins.

Each look at a case is in the audit log, because cases show what private accounts posted. Nobody sees a
case or a logged decision about themselves, because these name reporters and moderators.
"""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.partition.commands import Refused
from node.features.moderation import case_commands as cases
from node.features.moderation import decision_commands as decisions
from node.features.moderation import decision_log_commands as decision_log
from node.features.moderation.case_commands import Case
from node.features.moderation.decision_commands import UndoDecision
from node.features.moderation.decision_log_commands import DecideGroup, Logged, UndoLogged
from node.features.moderation.decision_messages import OF_ACCOUNT, REASON_MAX, Decision, Item
from node.features.moderation.removal_actions import send_decision
from node.features.moderation.removal_reads import author_of
from node.features.moderation.views import Action, CaseSummary, CaseView, LoggedDecision, Moderated, State
from node.features.topics.service import Topics
from node.features.topics.state.rows import OWN_TOPICS, OwnTopicKey, find_topic, topic_not_found
from node.features.topics.state.topics import check_name
from node.http.admin_routes import AdminRoutes
from node.http.callers import caller_of
from node.http.consistency import add_token
from node.http.pagination import Limit
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.runtime.caller import AuditNote, is_admin
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.findings import DECISION, EVENT, TOPIC
from node.social.hiding import DELETE, RESTORE
from node.social.keys import SITE_PARTITION, UserKey
from node.social.records import USERS
from storage.ids import IdError, parse_id, partition_of, time_of
from storage.rows import Reader

PAGE: Final = 50
DAY_MS: Final = 24 * 3600 * 1000

routes = AdminRoutes("moderation", moderators=True)


class CasesQuery(Body, frozen=True):
    state: State = "open"
    after: str = ""  # the `next` of the previous page
    limit: Limit = PAGE


class Cases(msgspec.Struct, frozen=True):
    cases: tuple[CaseSummary, ...]  # open ones: the most urgent first; decided ones: the newest first
    open: int  # the number of all open cases
    next: str | None  # the `after` of the next page


class CaseQuery(Body, frozen=True):
    after: str = ""  # the `next` of the previous page of items
    limit: Limit = PAGE


class NewDecision(Body, frozen=True):
    """At most one action about content (`hide`, `remove`, `delete`, `sensitive`) and one about the account
    (`warn`, `limit`, `suspend`); or only `dismiss`, or only `restore` to grant an appeal."""

    actions: Annotated[tuple[Action, ...], Meta(min_length=1, max_length=2)]
    reason: Annotated[str, Meta(max_length=REASON_MAX)] = ""  # the person reads it; only `dismiss` needs none


class CaseDecision(NewDecision, frozen=True):
    # Ids of items of the case. None: all that are open. Appeals only count if there is nothing else, or for
    # `restore`.
    items: Annotated[tuple[str, ...], Meta(max_length=cases.ITEMS_MAX)] | None = None


class DirectDecision(NewDecision, frozen=True, kw_only=True):
    """Events and topics can only be deleted, which may be combined with an action about the account."""

    kind: Annotated[str, Meta(pattern="^(post|comment|user|event|topic)$")]
    id: str  # of a topic: its name


class DecisionsQuery(Body, frozen=True):
    after: str = ""
    limit: Limit = PAGE


class Decisions(msgspec.Struct, frozen=True):
    decisions: tuple[LoggedDecision, ...]  # the newest first
    next: str | None


# --- the queue -----------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/admin/cases", "The queue of the moderators", query=CasesQuery, answers={200: Cases},
    problems=("invalid_field",),
)  # fmt: skip
def list_cases(node: Node, request: Request, rows: Reader, query: CasesQuery) -> Response:
    return render(read_cases(node, request, rows, query))


def read_cases(node: Node, request: Request, rows: Reader, query: CasesQuery) -> Cases:
    beyond = None
    if query.after:
        at_ms, _, case_id = query.after.partition("-")
        beyond = checked_id("after", at_ms), checked_id("after", case_id)
    found = cases.queue(rows, query.state, beyond, query.limit + 1)
    page = found[: query.limit]
    following = None
    if len(found) > query.limit:
        following = "{}-{}".format(*cases.place_in_queue(*page[-1]))
    view = moderated(node, request, rows)
    summaries = tuple(view.summary(*one) for one in page if not cases.is_about(rows, *one, request.viewer))
    return Cases(summaries, cases.count_open(rows, request.viewer), following)


@routes.add(
    "GET", "/v1/admin/cases/<id:case_id>", "A case with everything that was reported", query=CaseQuery,
    answers={200: CaseView}, problems=("not_found", "invalid_field"), is_logged=True,
)  # fmt: skip
def show_case(node: Node, request: Request, rows: Reader, query: CaseQuery, case_id: int) -> Response:
    return render(read_case(node, request, rows, query, case_id))


def read_case(node: Node, request: Request, rows: Reader, query: CaseQuery, case_id: int) -> CaseView:
    """Raises Problem not_found. The caller logs the look."""
    case = require_case(rows, case_id)
    if cases.is_about(rows, case_id, case, request.viewer):
        raise Problem("not_found", f"there is no case {case_id}")
    after = checked_id("after", query.after) if query.after else 0
    found = moderated(node, request, rows).case(case_id, case, after, query.limit)
    request.note = AuditNote(name_of(found.case), f"case {case_id}")
    return found


def name_of(case: CaseSummary) -> str:
    """How the audit log names a case."""
    return case.account.username if case.account else f"{case.accounts} accounts ({case.kind})"


# --- decisions -----------------------------------------------------------------------------------------
@routes.add(
    "POST", "/v1/admin/cases/<id:case_id>/decide", "Decide about a case, or about some of its items",
    body=CaseDecision, answers={200: LoggedDecision}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def decide_case(node: Node, request: Request, body: CaseDecision, case_id: int) -> Response:
    return render(await decide(node, request, case_id, body))


async def decide(node: Node, request: Request, case_id: int, wanted: CaseDecision) -> LoggedDecision:
    """Raises Problem not_found, invalid_field; Refused as `Decide` does."""
    with node.database.read() as rows:
        case = require_case(rows, case_id)
        if cases.is_about(rows, case_id, case, request.viewer):
            raise Refused("forbidden", "nobody decides about their own account")
        items = choose_items(rows, case_id, wanted)
        request.note = AuditNote(name_of(moderated(node, request, rows).summary(case_id, case)))
    if case.state == cases.DECIDED and not items and case.kind == cases.ACCOUNT:
        raise Problem("conflict", "somebody has decided this case already")
    content = decision_of(node, request, wanted, items, case_id)
    if case.kind == cases.ACCOUNT:
        return await decide_account(node, request, case.account, content)
    request.note.detail = " ".join(content.actions)
    require_level(node)
    command = DecideGroup(content, as_admin(request))
    done = await node.database.do(SITE_PARTITION, command, int, grows=False, delivered_to=ALL_DESTINATIONS)
    add_token(request, done)
    return await show_decision(node, request, done.result, 0, content, case.members)


def choose_items(rows: Reader, case_id: int, wanted: CaseDecision) -> tuple[Item, ...]:
    """The items that the decision is about. Appeals are answered separately: only `restore` grants them, and
    other actions answer them if there is nothing else. Raises Problem invalid_field."""
    known = dict(cases.items(rows, case_id))
    if wanted.items is None:
        ids = [id for id, item in known.items() if not item.decision]
    else:
        ids = [checked_id("items", text) for text in wanted.items]
        if missing := [one for one in ids if one not in known]:
            raise Problem("invalid_field", f"items: {missing[0]} is not in this case")
    chosen = [Item(known[one].kind, one) for one in dict.fromkeys(ids)]
    appeals = tuple(item for item in chosen if item.kind == DECISION)
    if RESTORE in wanted.actions:
        if not appeals:
            raise Problem("invalid_field", "actions: there is no appeal that restore could grant")
        return appeals
    return tuple(item for item in chosen if item.kind != DECISION) or appeals


@routes.add(
    "POST", "/v1/admin/decisions", "Decide about something that nobody reported",
    body=DirectDecision, answers={200: LoggedDecision}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def decide_directly(node: Node, request: Request, body: DirectDecision) -> Response:
    if body.kind in (EVENT, TOPIC):
        return render(await delete_by_decision(node, request, body))
    subject = checked_id("id", body.id)
    with node.database.read() as rows:
        author = author_of(rows, body.kind, subject)
    content = decision_of(node, request, body, (Item(body.kind, subject),), 0)
    return render(await decide_account(node, request, author, content))


async def delete_by_decision(node: Node, request: Request, wanted: DirectDecision) -> LoggedDecision:
    """Delete an event or a topic. Raises Refused not_found, invalid_field, forbidden."""
    if not set(wanted.actions) <= {DELETE, *OF_ACCOUNT}:
        raise Refused("invalid_field", f"actions: an event or a topic can only be deleted, with {DELETE}")
    with node.database.read() as rows:
        if wanted.kind == TOPIC:
            subject, author = topic_named(node, rows, wanted.id)
        else:
            subject = checked_id("id", wanted.id)
            author = author_of(rows, wanted.kind, subject)
    content = decision_of(node, request, wanted, (Item(wanted.kind, subject),), 0)
    made = await decide_account(node, request, author, content)
    request.note.detail += f" {wanted.kind} {wanted.id}"  # nothing else names it any more
    return made


def topic_named(node: Node, rows: Reader, name: str) -> tuple[int, int]:
    """The id of a topic, and its owner, whoever may read it. Raises Refused not_found, invalid_field, and
    conflict for built-in topics."""
    check_name(name)
    topic_id, topic = find_topic(rows, node.get(Topics).home(name), name) or (0, None)
    if topic is None or not OWN_TOPICS.has(rows, OwnTopicKey(topic.owner, topic_id)):
        raise topic_not_found(name)
    return topic_id, topic.owner


def decision_of(
    node: Node, request: Request, wanted: NewDecision, items: tuple[Item, ...], case: int
) -> Decision:
    appeal_ms = int(node.settings.moderation.appeal_days * DAY_MS)
    return Decision(wanted.actions, items, wanted.reason.strip(), request.viewer, case, appeal_ms)


async def decide_account(node: Node, request: Request, user: int, content: Decision) -> LoggedDecision:
    """Decide about one account and its content. When this returns, posts are hidden and the queue is up to
    date."""
    with node.database.read() as rows:
        account = USERS.get(rows, UserKey(user))
    request.note = AuditNote(account.username if account else str(user), " ".join(content.actions))
    require_level(node)
    decision = await send_decision(caller_of(node, request), user, content)
    return await show_decision(node, request, decision, user, content, 1)


async def show_decision(
    node: Node, request: Request, decision: int, user: int, content: Decision, accounts: int
) -> LoggedDecision:
    await node.database.visible(SITE_PARTITION)
    with node.database.read() as rows:
        logged = decision_log.find(rows, decision) or Logged(  # its message may still be on its way
            content.case, user, accounts, content.actions, len(content.items), content.reason, content.by,
            time_of(decision), 0, 0,
        )  # fmt: skip
        return moderated(node, request, rows).logged(decision, logged)


@routes.add(
    "POST", "/v1/admin/decisions/<id:decision_id>/undo", "Undo a decision; its case is open again",
    answers={200: LoggedDecision}, problems=("not_found", "conflict"),
)  # fmt: skip
async def undo_decision(node: Node, request: Request, decision_id: int) -> Response:
    return render(await undo(node, request, decision_id))


async def undo(node: Node, request: Request, decision: int) -> LoggedDecision:
    with node.database.read() as rows:
        logged = decision_log.find(rows, decision)
        if logged is None:
            raise Problem("not_found", f"there is no decision {decision}")
        if _concerns(rows, logged, request.viewer):
            raise Refused("forbidden", "nobody decides about their own account")
        request.note = AuditNote(moderated(node, request, rows).username(logged.user), str(decision))
        notice = decisions.find_notice(rows, logged.user, decision) if logged.user else None
    command: msgspec.Struct
    require_level(node)
    if notice is not None or (logged.actions != ("dismiss",) and logged.user):
        home = partition_of(logged.user)
        command = UndoDecision(logged.user, decision, request.viewer, as_admin(request))
    else:
        home, command = SITE_PARTITION, UndoLogged(decision, request.viewer)
    done = await node.database.do(home, command, grows=False, delivered_to=ALL_DESTINATIONS)
    add_token(request, done)
    await node.database.visible(SITE_PARTITION)
    with node.database.read() as rows:
        return moderated(node, request, rows).logged(decision, decision_log.find(rows, decision) or logged)


@routes.add(
    "GET", "/v1/admin/decisions", "The decisions of the moderators, newest first", query=DecisionsQuery,
    answers={200: Decisions}, problems=("invalid_field",),
)  # fmt: skip
def list_decisions(node: Node, request: Request, rows: Reader, query: DecisionsQuery) -> Response:
    return render(read_decisions(node, request, rows, query))


def read_decisions(node: Node, request: Request, rows: Reader, query: DecisionsQuery) -> Decisions:
    after = checked_id("after", query.after) if query.after else None
    found = decision_log.log(rows, after, query.limit + 1)
    view = moderated(node, request, rows)
    page = found[: query.limit]
    shown = tuple(view.logged(*one) for one in page if not _concerns(rows, one[1], request.viewer))
    return Decisions(shown, str(page[-1][0]) if len(found) > query.limit else None)


def _concerns(rows: Reader, logged: Logged, user: int) -> bool:
    """Return whether the decision is about the user, or about a group with the user."""
    if logged.user:
        return logged.user == user
    return cases.CASE_MEMBERS.has(rows, cases.CaseMemberKey(logged.case, user))


# --- shared with the web app ---------------------------------------------------------------------------
def require_level(node: Node) -> None:
    """Called before a new command is proposed, which older nodes could not apply. Raises Refused conflict."""
    if node.engine.level < Level.MODERATION:
        raise Refused("conflict", "a node of this cluster runs an older version: upgrade all nodes first")


def as_admin(request: Request) -> bool:
    """Whether the sender is an admin, or the operator on the node's own machine."""
    return request.signed is None or is_admin(request.signed)


def moderated(node: Node, request: Request, rows: Reader) -> Moderated:
    return Moderated(node, rows, request.viewer, is_admin=as_admin(request))


def require_case(rows: Reader, case_id: int) -> Case:
    case = cases.find(rows, case_id)
    if case is None:
        raise Problem("not_found", f"there is no case {case_id}")
    return case


def checked_id(field: str, text: str) -> int:
    """Raises Problem invalid_field."""
    try:
        return parse_id(text)
    except IdError as error:
        raise Problem("invalid_field", f"{field}: {error}") from None
