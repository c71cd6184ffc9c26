"""The pages for moderators: the queue, its cases and the log of decisions. They are forms that work without
scripts; `api.py` makes and checks the decisions."""

from contextlib import suppress
from typing import Final

import msgspec

from cluster.partition.commands import Refused
from node.features.booking.reads import find_visible
from node.features.moderation import api as moderation
from node.features.moderation import case_commands as cases
from node.features.moderation.api import CaseDecision, CaseQuery, CasesQuery, DecisionsQuery, DirectDecision
from node.features.moderation.decision_messages import OF_ACCOUNT, OF_CONTENT, REASON_MAX
from node.features.moderation.groups_api import GroupQuery, open_group, read_group
from node.features.moderation.legal_pages import DAYS as HOLD_DAYS
from node.features.moderation.legal_pages import choices_of, holds_of
from node.features.moderation.removal_reads import author_of
from node.features.moderation.views import Action, CaseSummary, State
from node.http.admin_routes import log_action
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import AuditNote
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.findings import EVENT
from node.social.hiding import DELETE, DISMISS, RESTORE
from node.social.keys import UserKey
from node.social.records import USERS
from node.web.admin_shell import DONE, QUEUE, admin_page
from node.web.shell import Web

DECISIONS: Final = "/admin/decisions"
STATES: Final[tuple[State, ...]] = ("open", "decided")
ITEMS_SHOWN: Final = 100  # of a case; a decision about all of them covers the others, too
CHOSEN: Final = "item-"  # and an id: the name of a checkbox
CASE: Final = "case-"  # the same in the queue
ALL: Final = "shown"  # the ids of all checkboxes, separated by commas
MORE: Final = "more"  # sent if the case has more open items than the page shows
# What the form offers: (name of the field, its values).
CHOICES: Final[tuple[tuple[str, tuple[str, ...]], ...]] = (("content", OF_CONTENT), ("account", OF_ACCOUNT))

routes = Routes(WEB)


@routes.add("GET", QUEUE, "The queue of the moderators", moderators_only=True)
def show_queue(node: Node, web: Web, request: Request) -> Response:
    return queue_page(node, web, request, {})


def queue_page(node: Node, web: Web, request: Request, fields: dict[str, str], error: str = "") -> Response:
    """`fields`: of the form that was sent, if it was wrong."""
    state = next((one for one in STATES if one == request.query.get("state")), STATES[0])
    query = CasesQuery(state=state, after=request.query.get("after", ""))
    with node.database.read() as rows:
        found = moderation.read_cases(node, request, rows, query)
    return admin_page(
        web, request, "moderation_queue.html", error, found=found, state=state, states=STATES,
        choices=CHOICES, reason_max=REASON_MAX, fields=fields,
    )  # fmt: skip


@routes.add("POST", QUEUE, "Decide about several cases at once", moderators_only=True)
async def decide_cases(node: Node, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    chosen = [name.removeprefix(CASE) for name in fields if name.startswith(CASE)]
    t = web.words(request)
    if not chosen:
        return queue_page(node, web, request, fields, t("decide_choose"))
    for case_id in chosen:
        try:
            await moderation.decide(node, request, checked_id("case", case_id), decision_of(fields))
        except (Refused, Problem) as refusal:
            if refusal.code == "conflict" and node.engine.level < Level.MODERATION:
                return queue_page(node, web, request, fields, t("admin_old_nodes"))
            if refusal.code == "invalid_field":
                return queue_page(node, web, request, fields, t(what_is_missing(fields)))
            if refusal.code not in ("conflict", "not_found"):  # somebody else has decided it meanwhile
                raise
        else:
            await log_action(node, request, "decide_case", request.note)
    return web.redirect(f"{QUEUE}?{DONE}")


@routes.add("GET", f"{QUEUE}/<id:case_id>", "A case with everything that was reported", moderators_only=True)
async def show_case(node: Node, web: Web, request: Request, case_id: int) -> Response:
    await node.audit.flush()  # it knows the networks of the newest accounts
    page = case_page(node, web, request, case_id)
    await log_action(node, request, "show_case", request.note)
    return page


def case_page(
    node: Node, web: Web, request: Request, case_id: int, fields: dict[str, str] | None = None,
    error: str = "",
) -> Response:  # fmt: skip
    """`fields`: of the form that was sent, if it was wrong."""
    query = CaseQuery(after=request.query.get("after", ""), limit=ITEMS_SHOWN)
    with node.database.read() as rows:
        found = moderation.read_case(node, request, rows, query, case_id)
    shown = [one.id for one in found.items if one.decision_id is None]
    is_admin = moderation.as_admin(request)
    return admin_page(
        web, request, "moderation_case.html", error, found=found, case=found.case, shown=shown,
        fields=fields or {}, choices=CHOICES, reason_max=REASON_MAX,
        groups=groups_of(node, request, found.case),
        keepable=choices_of(found) if is_admin else [], hold_days=HOLD_DAYS,
        holds=holds_of(node, found) if is_admin else [],
        is_appeal=bool(shown) and all(one.appeal for one in found.items if one.decision_id is None),
    )  # fmt: skip


def groups_of(node: Node, request: Request, case: CaseSummary) -> list[tuple[GroupQuery, int, str]]:
    """Groups that the account belongs to, with the number of accounts and the name of who invited them."""
    if case.account is None:
        return []
    inviter = None
    if case.account.invited_by:
        with node.database.read() as rows:
            inviter = node.find_user(rows, case.account.invited_by)
    found = []
    for by, account, name in (
        ("network", case.account.id, ""),
        ("invited", case.account.id, case.account.username),
        ("invited", str(inviter), case.account.invited_by),
    ):
        query = GroupQuery(by=by, account=account)  # type: ignore[arg-type]
        with suppress(Problem, Refused), node.database.read() as rows:
            count = read_group(node, request, rows, query).accounts
            if count > (by == "network"):
                found.append((query, count, name))
    return found


@routes.add("POST", f"{QUEUE}/group", "Open one case about a group of accounts", moderators_only=True)
async def make_group(node: Node, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    by, _, account = fields.get("group", "").partition("-")
    if by not in ("network", "invited"):
        raise Problem("not_found")
    made = await open_group(node, request, GroupQuery(by=by, account=account))  # type: ignore[arg-type]
    await log_action(node, request, "make_group", request.note)
    return web.redirect(f"{QUEUE}/{made.id}")


@routes.add("POST", f"{QUEUE}/<id:case_id>", "Decide about a case", moderators_only=True)
async def decide_case(node: Node, web: Web, request: Request, case_id: int) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    try:
        wanted = still_open(node, case_id, decision_of(fields))
        made = await moderation.decide(node, request, case_id, wanted)
    except (Refused, Problem) as refusal:
        texts = {
            "invalid_field": what_is_missing(fields),
            "conflict": "decide_late" if node.engine.level >= Level.MODERATION else "admin_old_nodes",
            "forbidden": "decide_not_you",
        }
        if refusal.code not in texts:
            raise
        error = web.words(request)(texts[refusal.code])
        page = case_page(node, web, request, case_id, fields, error)
        await log_action(node, request, "show_case", request.note)
        return page
    await log_action(node, request, "decide_case", request.note)
    return web.redirect(f"{QUEUE}?{DONE}={made.id}")


def what_is_missing(fields: dict[str, str]) -> str:
    """The key of the text that explains why a decision is not valid."""
    if not actions_of(fields):
        return "decide_choose"
    return "decide_not_group" if fields.get("reason", "").strip() else "decide_reason_missing"


def still_open(node: Node, case_id: int, wanted: CaseDecision) -> CaseDecision:
    """Leave out what somebody else has decided while the page was open. Raises Problem conflict if that is
    everything."""
    if wanted.items is None:
        return wanted
    with node.database.read() as rows:
        decided = {str(item_id) for item_id, item in cases.items(rows, case_id) if item.decision}
    items = tuple(one for one in wanted.items if one not in decided)
    if not items:
        raise Problem("conflict", "somebody has decided this case already")
    return msgspec.structs.replace(wanted, items=items)


def actions_of(fields: dict[str, str]) -> tuple[Action, ...]:
    match fields.get("do"):
        case "dismiss":
            return (DISMISS,)
        case "restore":
            return (RESTORE,)
    chosen = [fields.get(name, "") for name, values in CHOICES if fields.get(name) in values]
    return tuple(chosen)  # type: ignore[arg-type]


def decision_of(fields: dict[str, str]) -> CaseDecision:
    """What was chosen of what the page showed: a post that was reported meanwhile is not decided unseen.
    Raises Refused invalid_field if nothing was chosen."""
    actions = actions_of(fields)
    if not actions:
        raise Refused("invalid_field", "actions: choose at least one")
    shown = [one for one in fields.get(ALL, "").split(",") if one]
    chosen = tuple(one for one in shown if CHOSEN + one in fields)
    if shown and not chosen:
        raise Refused("invalid_field", "items: choose at least one")
    reason = fields.get("reason", "").replace("\r\n", "\n").strip()
    is_all = not shown or (MORE in fields and len(chosen) == len(shown))
    return CaseDecision(actions=actions, reason=reason, items=None if is_all else chosen)


@routes.add("GET", DECISIONS, "The decisions of the moderators, newest first", moderators_only=True)
def show_decisions(node: Node, web: Web, request: Request) -> Response:
    with node.database.read() as rows:
        query = DecisionsQuery(after=request.query.get("after", ""))
        found = moderation.read_decisions(node, request, rows, query)
    return admin_page(web, request, "moderation_decisions.html", found=found)


@routes.add("POST", f"{DECISIONS}/<id:decision_id>/undo", "Undo a decision", moderators_only=True)
async def undo_decision(node: Node, web: Web, request: Request, decision_id: int) -> Response:
    await web.session_form(request, DECISIONS, "decisions")
    request.note = AuditNote(str(decision_id))
    await moderation.undo(node, request, decision_id)
    await log_action(node, request, "undo_decision", request.note)
    return web.redirect(f"{DECISIONS}?{DONE}")


# --- events --------------------------------------------------------------------------------------------
@routes.add("GET", "/admin/remove/event/<id:event_id>", "Delete an event: the form", moderators_only=True)
def event_removal_form(node: Node, web: Web, request: Request, event_id: int) -> Response:
    return event_removal_page(node, web, request, event_id)


def event_removal_page(
    node: Node, web: Web, request: Request, event_id: int, reason: str = "", error: str = ""
) -> Response:
    """Raises Refused `not_found`."""
    with node.database.read() as rows:
        organiser = USERS.get(rows, UserKey(author_of(rows, EVENT, event_id)))
        title = ""
        with suppress(Refused):  # moderators see other people's closed events only if somebody reports them
            title = find_visible(rows, event_id, request.viewer)[0].terms.title
    return admin_page(
        web, request, "admin_remove.html", error, kind=EVENT, author=organiser.username if organiser else "",
        reason=reason, text=title, reason_max=REASON_MAX,
    )  # fmt: skip


@routes.add("POST", "/admin/remove/event/<id:event_id>", "Delete an event", moderators_only=True)
async def remove_event(node: Node, web: Web, request: Request, event_id: int) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    reason, t = fields.get("reason", "").replace("\r\n", "\n").strip(), web.words(request)
    try:
        wanted = DirectDecision(kind=EVENT, id=str(event_id), actions=(DELETE,), reason=reason)
        await moderation.delete_by_decision(node, request, wanted)
    except Refused as refusal:
        if refusal.code not in ("invalid_field", "forbidden", "conflict"):
            raise
        texts = {"invalid_field": "decide_reason_missing", "forbidden": "decide_not_you"}
        error = t(texts.get(refusal.code, "admin_old_nodes"))
        return event_removal_page(node, web, request, event_id, reason, error)
    await log_action(node, request, "decide_directly", request.note)
    return web.message(request, t("admin_removed"), t("admin_removed_more"), back="/events")
