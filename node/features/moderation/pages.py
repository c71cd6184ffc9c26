"""The pages for moderators: the queue, its cases and the log of decisions. They are forms that work without
scripts; `decision_actions.py` makes and checks the decisions."""

from contextlib import suppress
from typing import Final, NamedTuple

from cluster.partition.commands import Refused
from node.features.booking.reads import find_visible
from node.features.moderation import case_commands, decision_actions, legal_actions
from node.features.moderation.decision_actions import AdminNeeded, Ruling, needs_admin
from node.features.moderation.decision_messages import OF_ACCOUNT, OF_CONTENT, REASON_MAX
from node.features.moderation.groups import members_of
from node.features.moderation.reads import author_of, username
from node.features.moderation.views import (
    HELD_ITEMS_MAX,
    HOLD_DAYS,
    PAGE,
    CaseSummary,
    CaseView,
    HoldView,
    Moderated,
    State,
    view_holds,
)
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.database import NOT_UPGRADED
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.findings import COMMENT, EVENT, POST, USER
from node.social.hiding import DELETE, DISMISS, RESTORE, SENSITIVE
from node.web.admin_shell import DONE, LEGAL, QUEUE, admin_mistake, admin_page
from node.web.i18n import Words
from node.web.mistakes import Mistake
from node.web.shell import Web

DECISIONS: Final = "/admin/decisions"
STATES: Final[tuple[State, ...]] = ("open", "decided")
ITEMS_SHOWN: Final = 100  # of a case; a decision about all of them covers the others, too
CHOSEN: Final = "item-"  # and an id: the name of a checkbox
CASE: Final = "case-"  # the same in the queue
ALL: Final = "shown"  # the ids of all checkboxes, separated by commas
MORE: Final = "more"  # sent if the case has more open items than the page shows
HAS_ALBUM: Final = "albums"  # sent if the case has an open album
# What the form offers: (name of the field, its values).
CHOICES: Final[tuple[tuple[str, tuple[str, ...]], ...]] = (("content", OF_CONTENT), ("account", OF_ACCOUNT))

routes = Routes(WEB)


class Group(NamedTuple):
    by: str  # "network" | "invited"
    account: int  # one that belongs to it, or the inviter


@routes.add("GET", QUEUE, "The queue of the moderators", moderators_only=True)
def show_queue(caller: Caller, web: Web, request: Request) -> Response:
    return queue_page(caller, web, request, {})


def queue_page(
    caller: Caller, web: Web, request: Request, fields: dict[str, str], error: Mistake | None = None
) -> Response:
    """`fields`: of the form that was sent, if it was wrong."""
    state = next((state for state in STATES if state == request.query.get("state")), STATES[0])
    with caller.node.database.read() as rows:
        queue = Moderated(caller, rows).queue(state, request.query.get("after", ""), PAGE)
    return admin_page(
        web, request, "moderation_queue.html", error, queue=queue, state=state, states=STATES,
        choices=CHOICES, reason_max=REASON_MAX, fields=fields,
    )  # fmt: skip


@routes.add("POST", QUEUE, "Decide about several cases at once", moderators_only=True)
async def decide_cases(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    chosen = [name.removeprefix(CASE) for name in fields if name.startswith(CASE)]
    t = web.words(request)
    if not chosen:
        return queue_page(caller, web, request, fields, Mistake(t("decide_choose"), "actions"))
    for case_id in chosen:
        try:
            ruling, item_ids = ruling_of(fields), chosen_items(fields)
            await decision_actions.decide_case(caller, checked_id("case", case_id), ruling, item_ids)
        except (Refused, Problem) as refusal:
            is_decided = refusal.code in ("conflict", "not_found") and refusal.detail != NOT_UPGRADED
            if not is_decided:  # by somebody else meanwhile
                return queue_page(caller, web, request, fields, _why_undecided(t, refusal, fields))
    return web.redirect(f"{QUEUE}?{DONE}")


@routes.add("GET", f"{QUEUE}/<id:case_id>", "A case with everything that was reported", moderators_only=True)
async def show_case(caller: Caller, web: Web, request: Request, case_id: int) -> Response:
    await caller.node.audit.flush()  # it knows the networks of the newest accounts
    page = case_page(caller, web, request, case_id, {})
    await decision_actions.log_look(caller, case_id)
    return page


def case_page(
    caller: Caller,
    web: Web,
    request: Request,
    case_id: int,
    fields: dict[str, str],
    error: Mistake | None = None,
    hold: dict[str, str] | None = None,
) -> Response:
    """`fields`: of the form that was sent, if it was wrong."""
    node, is_admin = caller.node, decision_actions.acts_as_admin(caller)
    with node.database.read() as rows:
        after, photos_after = request.query.get("after", ""), request.query.get("photos_after", "")
        view = Moderated(caller, rows).case(case_id, after, ITEMS_SHOWN, photos_after)
        user = int(view.case.account.id) if view.case.account else 0
        for_admins = [
            item.id for item in view.items if item.appeal and needs_admin(caller, rows, user, int(item.id))
        ]
    open_items = [item for item in view.items if item.decision_id is None]
    is_appeal = bool(open_items) and all(item.appeal for item in open_items)
    # Among reports, each appeal has a form of its own, because it is answered separately.
    appeals = [item.id for item in open_items if item.appeal and not is_appeal]
    answer = fields if fields.get(ALL) in appeals else {}
    return admin_page(
        web, request, "moderation_case.html", error, view=view, case=view.case, after=after,
        shown=[item.id for item in open_items if item.id not in appeals], fields={} if answer else fields,
        choices=CHOICES, reason_max=REASON_MAX,
        groups=groups_of(node, view.case), keepable=hold_choices(view) if is_admin else [],
        hold_days=HOLD_DAYS, holds=holds_of(node, view) if is_admin else [],
        is_appeal=is_appeal, appeals=appeals, answer=answer, for_admins=for_admins, hold=hold or {},
        here=f"{QUEUE}/{case_id}",
    )  # fmt: skip


def groups_of(node: Node, case: CaseSummary) -> list[tuple[Group, int, str]]:
    """Return the account's groups, each with the number of its accounts and the name of who invited them."""
    if case.account is None:
        return []
    user, invited_by = int(case.account.id), case.account.invited_by
    candidates = [(Group("network", user), ""), (Group("invited", user), case.account.username)]
    groups = []
    with node.database.read() as rows:
        if invited_by and (inviter := node.find_user(rows, invited_by)) is not None:
            candidates.append((Group("invited", inviter), invited_by))
        for group, name in candidates:
            with suppress(Problem, Refused):
                count = len(members_of(rows, *group))
                if count > (group.by == "network"):
                    groups.append((group, count, name))
    return groups


@routes.add("POST", f"{QUEUE}/group", "Open one case about a group of accounts", moderators_only=True)
async def make_group(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    by, _, account = fields.get("group", "").partition("-")
    if by not in ("network", "invited"):
        raise Problem("not_found")
    case_id = await decision_actions.open_group_case(caller, by, checked_id("account", account))
    return web.redirect(f"{QUEUE}/{case_id}")


@routes.add("POST", f"{QUEUE}/<id:case_id>", "Decide about a case", moderators_only=True)
async def decide_case(caller: Caller, web: Web, request: Request, case_id: int) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    try:
        ruling, item_ids = ruling_of(fields), still_open(caller.node, case_id, chosen_items(fields))
        decision_id, _ = await decision_actions.decide_case(caller, case_id, ruling, item_ids)
    except (Refused, Problem) as refusal:
        error = _why_undecided(web.words(request), refusal, fields)
        page = case_page(caller, web, request, case_id, fields, error)
        await decision_actions.log_look(caller, case_id)
        return page
    return web.redirect(f"{QUEUE}?{DONE}={decision_id}")


def _why_undecided(t: Words, refusal: Refused | Problem, fields: dict[str, str]) -> Mistake:
    if refusal.code != "invalid_field":
        forbidden = "suspension_for_admins" if isinstance(refusal, AdminNeeded) else "decide_not_you"
        return admin_mistake(t, refusal, {}, conflict="decide_late", forbidden=forbidden)
    if not refusal.detail.startswith("reason:"):
        key = "decide_choose" if refusal.detail.startswith("items:") else what_is_missing(fields)
        return Mistake(t(key), "reason" if key == "decide_reason_missing" else "actions")
    if fields.get("reason", "").strip():
        return admin_mistake(t, refusal, fields)
    return Mistake(t("decide_reason_missing"), "reason")


def what_is_missing(fields: dict[str, str]) -> str:
    """Return the key of the text that explains why a decision is not valid."""
    if not actions_of(fields):
        return "decide_choose"
    if fields.get("content") == SENSITIVE and fields.get("reason", "").strip():
        return "item_album_sensitive" if HAS_ALBUM in fields else "decide_not_sensitive"
    return "decide_not_group" if fields.get("reason", "").strip() else "decide_reason_missing"


def still_open(node: Node, case_id: int, item_ids: list[int] | None) -> list[int] | None:
    """Leave out what somebody else has decided while the page was open. Raises Problem conflict if that is
    everything."""
    if item_ids is None:
        return None
    with node.database.read() as rows:
        decided = {item_id for item_id, item in case_commands.items(rows, case_id) if item.decision}
    if decided.issuperset(item_ids):
        raise Problem("conflict", "somebody has decided this case already")
    return [item_id for item_id in item_ids if item_id not in decided]


def actions_of(fields: dict[str, str]) -> tuple[str, ...]:
    match fields.get("do"):
        case "dismiss":
            return (DISMISS,)
        case "restore":
            return (RESTORE,)
    return tuple(fields[name] for name, values in CHOICES if fields.get(name) in values)


def ruling_of(fields: dict[str, str]) -> Ruling:
    """Raises Refused invalid_field if no action was chosen."""
    actions = actions_of(fields)
    if not actions:
        raise Refused("invalid_field", "actions: choose at least one")
    return Ruling(actions, fields.get("reason", "").replace("\r\n", "\n").strip())


def chosen_items(fields: dict[str, str]) -> list[int] | None:
    """Return what was chosen of what the page showed, so that a post that was reported meanwhile is not
    decided unseen; None for all items. Raises Problem invalid_field."""
    shown = [text for text in fields.get(ALL, "").split(",") if text]
    chosen = [text for text in shown if CHOSEN + text in fields]
    if shown and not chosen:
        raise Problem("invalid_field", "items: choose at least one")
    is_all = not shown or (MORE in fields and len(chosen) == len(shown))
    return None if is_all else [checked_id("items", text) for text in chosen]


@routes.add("GET", DECISIONS, "The decisions of the moderators, newest first", moderators_only=True)
def show_decisions(caller: Caller, web: Web, request: Request) -> Response:
    return decisions_page(caller, web, request)


def decisions_page(caller: Caller, web: Web, request: Request, error: Mistake | None = None) -> Response:
    with caller.node.database.read() as rows:
        decisions = Moderated(caller, rows).log(request.query.get("after", ""), PAGE)
        for_admins = [
            logged.id
            for logged in decisions.decisions
            if needs_admin(caller, rows, int(logged.user_id or 0), int(logged.id))
        ]
    return admin_page(
        web, request, "moderation_decisions.html", error, decisions=decisions, for_admins=for_admins
    )


@routes.add("POST", f"{DECISIONS}/<id:decision_id>/undo", "Undo a decision", moderators_only=True)
async def undo_decision(caller: Caller, web: Web, request: Request, decision_id: int) -> Response:
    await web.session_form(request, DECISIONS, "decisions")
    try:
        await decision_actions.undo_decision(caller, decision_id)
    except (Refused, Problem) as refusal:
        if refusal.code == "forbidden":
            raise
        final = "decision_final"
        error = admin_mistake(
            web.words(request), refusal, {}, str(decision_id), conflict=final, not_found=final
        )
        return decisions_page(caller, web, request, error)
    return web.redirect(f"{DECISIONS}?{DONE}")


# --- events --------------------------------------------------------------------------------------------
@routes.add("GET", "/admin/remove/event/<id:event_id>", "Delete an event: the form", moderators_only=True)
def event_removal_form(node: Node, web: Web, request: Request, event_id: int) -> Response:
    return event_removal_page(node, web, request, event_id)


def event_removal_page(
    node: Node, web: Web, request: Request, event_id: int, reason: str = "", error: Mistake | None = None
) -> Response:
    """Raises Refused `not_found`."""
    with node.database.read() as rows:
        organiser = username(rows, author_of(rows, EVENT, event_id))
        title = ""
        with suppress(Refused):  # moderators see other people's closed events only if somebody reports them
            title = find_visible(rows, event_id, request.viewer)[0].terms.title
    return admin_page(
        web, request, "admin_remove.html", error, kind=EVENT, author=organiser,
        reason=reason, text=title, reason_max=REASON_MAX,
    )  # fmt: skip


@routes.add("POST", "/admin/remove/event/<id:event_id>", "Delete an event", moderators_only=True)
async def remove_event(caller: Caller, web: Web, request: Request, event_id: int) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    reason, t = fields.get("reason", "").replace("\r\n", "\n").strip(), web.words(request)
    try:
        await decision_actions.decide_directly(caller, EVENT, event_id, Ruling((DELETE,), reason))
    except (Refused, Problem) as refusal:
        return event_removal_page(
            caller.node, web, request, event_id, reason, _why_undecided(t, refusal, fields)
        )
    return web.message(request, t("admin_removed"), t("admin_removed_more"), back="/events")


# --- legal holds ---------------------------------------------------------------------------------------
@routes.add("POST", f"{LEGAL}/holds", "Keep content as evidence", admins_only=True)
async def begin_hold(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, QUEUE, "queue")
    days, reason = fields.get("days", ""), fields.get("reason", "").strip()
    try:
        if days not in map(str, HOLD_DAYS) or not reason:
            raise Refused("invalid_field", "days: want one of the form's" if reason else "reason: empty")
        for subject in fields.get("what", "").split(",")[:HELD_ITEMS_MAX]:
            kind, _, text = subject.partition("-")
            await legal_actions.hold_content(
                caller, kind, checked_id("id", text), reason, float(days) or None
            )
    except (Refused, Problem) as refusal:
        error = admin_mistake(web.words(request), refusal, fields, conflict="admin_limit_reached")
        if not fields.get("case"):
            return queue_page(caller, web, request, {}, error)
        case_id, error = checked_id("case", fields["case"]), error._replace(field="hold")
        page = case_page(caller, web, request, case_id, {}, error, hold=fields)
        await decision_actions.log_look(caller, case_id)
        return page
    return web.redirect(f"{LEGAL}?{DONE}")


def hold_choices(view: CaseView) -> list[tuple[str, str]]:
    """Return what the page of a case offers to keep: pairs (text, value of the field)."""
    if view.case.account is None:
        return []
    choices = [("hold_account", f"{USER}-{view.case.account.id}")]
    items = [item for item in view.items if item.post and item.kind in (POST, COMMENT)]
    if 0 < len(items) <= HELD_ITEMS_MAX and view.next is None:
        choices.insert(0, ("hold_reported", ",".join(f"{item.kind}-{item.id}" for item in items)))
    return choices


def holds_of(node: Node, view: CaseView) -> list[HoldView]:
    """Return the holds of the content of the account that a case is about."""
    if view.case.account is None:
        return []
    with node.database.read() as rows:
        return view_holds(rows, int(view.case.account.id))
