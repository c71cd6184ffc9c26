"""The pages on which admins find members, and change their roles, states and quotas."""

import re
from collections.abc import Mapping, Sequence
from decimal import Decimal
from types import MappingProxyType
from typing import Final, get_args
from urllib.parse import urlencode

from cluster.partition.commands import Refused
from node.features.accounts import retirement_actions
from node.features.accounts.members_only_commands import AdminStep
from node.features.member_groups.actions import add_members, remove_members
from node.features.member_groups.reads import all_groups
from node.features.moderation import suspension_actions
from node.features.moderation.case_commands import case_of
from node.features.moderation.decision_messages import REASON_MAX
from node.features.moderation.suspension_commands import find_suspension
from node.features.moderation.views import view_notice
from node.features.sign_up.imported_account_commands import has_card
from node.features.site import account_actions, roster
from node.features.site.views import read_account
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import validation
from node.web.admin_shell import CARDS, DONE, admin_mistake, admin_page
from node.web.i18n import Words
from node.web.mistakes import Mistake, WrongNumber
from node.web.numbers import read_number
from node.web.shell import Web
from storage.ids import partition_of
from storage.rows import Reader

PATH: Final = "/admin/members"
PAGE: Final = 50
NAME_MAX: Final = 60
FILTERS: Final = ("name", "role", "state", "group", "absent_since", "after")
TICKED: Final = "user-"  # and an id: the name of a checkbox
GIGABYTE: Final = 10**9
QUOTA_GB_MIN, QUOTA_GB_MAX = Decimal("0.001"), 1_000_000
_UNIT: Final = re.compile(r"G[Bo]$", re.IGNORECASE)
# The texts for a conflict, by the button of a member's page.
_CONFLICTS: Final = {
    "suspend": "member_suspended_already", "unsuspend": "member_not_suspended", "card": "member_no_card",
}  # fmt: skip
_STEPS: Final[dict[str, AdminStep]] = {f"{step}_members_only": step for step in get_args(AdminStep)}

routes = Routes(WEB)


@routes.add("GET", PATH, "The members, with a search", admins_only=True)
async def members_page(node: Node, web: Web, request: Request) -> Response:
    return await list_page(node, web, request)


def _filters(request: Request) -> dict[str, str]:
    """Return what the address says about the list. Its forms keep that."""
    return {field: request.query.get(field, "").strip()[:NAME_MAX] for field in FILTERS}


def _query(filters: dict[str, str]) -> str:
    return urlencode({field: value for field, value in filters.items() if value})


async def list_page(
    node: Node,
    web: Web,
    request: Request,
    error: Mistake | None = None,
    selected: Sequence[int] = (),
    group: str = "",
) -> Response:
    filters = _filters(request)
    try:
        absent_since_ms = roster.day_ms("absent_since", filters["absent_since"])
    except Problem:
        absent_since_ms, error = None, Mistake(web.words(request)("field_date"), "absent_since")
    chosen = roster.AccountFilter(
        name=filters["name"].removeprefix("@"), role=filters["role"],
        state="undecided" if filters["state"] == "waiting" else filters["state"],
        group_id=checked_id("group", filters["group"]) if filters["group"] else 0,
        absent_since_ms=absent_since_ms,
    )  # fmt: skip
    page = await roster.find_accounts(node, validation.folded(filters["after"]), PAGE, chosen)

    def render(rows: Reader) -> Response:
        return admin_page(
            web, request, "admin_members.html", error, rows=rows, filters=filters, query=_query(filters),
            next_query=_query(filters | {"after": page.after}) if page.after else "",
            members=page.read(rows), roles=get_args(roster.Role), groups=all_groups(rows),
            selected=set(map(str, page.users if "all" in request.query else selected)), chosen_group=group,
        )  # fmt: skip

    return await node.database.with_rows(render)


@routes.add("POST", PATH, "Retire or reinstate selected members, or change their groups", admins_only=True)
async def change_selected(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields, t = await web.session_form(request, PATH, "members"), web.words(request)
    users = [checked_id("user", name[len(TICKED) :]) for name in fields if name.startswith(TICKED)]
    wish, group, query = fields.get("do"), fields.get("group", ""), _query(_filters(request))
    if not 0 < len(users) <= PAGE:
        return await list_page(
            node, web, request, Mistake(t("members_select_some", count=PAGE), "users"), users, group
        )
    if wish in ("add", "remove") and not group:
        return await list_page(node, web, request, Mistake(t("members_select_group"), "group"), users)
    if wish in ("preview", "retire") and request.viewer in users:
        return await list_page(
            node, web, request, Mistake(t("member_retire_not_yourself"), "users"), users, group
        )
    try:
        match wish:
            case "preview":
                leavers = await retirement_actions.preview(caller, users)
                return admin_page(web, request, "admin_retire.html", leavers=leavers, query=query)
            case "retire":
                await retirement_actions.retire(caller, users)
            case "reinstate":
                await retirement_actions.reinstate(caller, users)
            case "add":
                await add_members(caller, checked_id("group", fields["group"]), users)
            case "remove":
                await remove_members(caller, checked_id("group", fields["group"]), users)
            case _:
                raise Problem("invalid_field", "do: want preview, retire, reinstate, add or remove")
    except (Refused, Problem) as refusal:
        if refusal.detail == retirement_actions.LAST_ADMIN:
            error = Mistake(t("member_last_admin"), "users")
        elif wish in ("add", "remove"):
            error = admin_mistake(
                t, refusal, {}, "group", conflict="members_group_refused", group="members_group_refused"
            )
        else:
            error = admin_mistake(t, refusal, {}, "users")
        return await list_page(node, web, request, error, users, group)
    return web.redirect(f"{PATH}?{query}&{DONE}" if query else f"{PATH}?{DONE}")


@routes.add("GET", f"{PATH}/<id:user_id>", "A member", admins_only=True)
def show_member(node: Node, web: Web, request: Request, user_id: int) -> Response:
    return member_page(node, web, request, user_id)


def member_page(
    node: Node, web: Web, request: Request, user: int, error: Mistake | None = None,
    fields: Mapping[str, str] = MappingProxyType({}),
) -> Response:  # fmt: skip
    """`fields`: of the form that was sent, if it was wrong."""
    with node.database.read() as rows:
        member, is_unclaimed = read_account(rows, user), has_card(rows, user)
        standing = find_suspension(rows, user)
        suspension = view_notice(node, rows, user, *standing) if standing else None
        case_id = case_of(rows, user) if suspension and suspension.appealed_at else None
    return admin_page(
        web, request, "admin_member.html", error, member=member, roles=get_args(roster.Role),
        quota=fields.get("quota", _gigabytes(web.words(request), member.quota_bytes)),
        role=fields.get("role", member.role), usual_quota=node.settings.media.account_bytes_max,
        suspension=suspension, case_id=case_id, reason=fields.get("reason", ""), reason_max=REASON_MAX,
        has_card=is_unclaimed,
    )  # fmt: skip


def _gigabytes(t: Words, size: int) -> str:
    """Return a quota as its field shows it."""
    return f"{Decimal(size) / GIGABYTE:f}".replace(".", t("space_decimal_mark")) if size else ""


def _typed_quota(t: Words, typed: str | None, present: int) -> int:
    """Return bytes, or 0 for the site's limit. Raises WrongNumber."""
    if typed is None or typed == _gigabytes(t, present):
        return present
    if not typed.strip():
        return 0
    number = read_number(_UNIT.sub("", typed.strip()), t("space_decimal_mark"))
    if number is None or not QUOTA_GB_MIN <= number <= QUOTA_GB_MAX:
        raise WrongNumber(Mistake(t("member_quota_zero" if number == 0 else "member_quota_wrong"), "quota"))
    return round(number * GIGABYTE)


@routes.add("POST", f"{PATH}/<id:user_id>", "Change a member's role, state or quota", admins_only=True)
async def change_member(node: Node, web: Web, request: Request, caller: Caller, user_id: int) -> Response:
    page, t = f"{PATH}/{user_id}", web.words(request)
    fields = await web.session_form(request, page, "members")
    with node.database.read() as rows:
        member = read_account(rows, user_id)
    wish, role = fields.get("do", ""), fields.get("role", member.role)
    if user_id == request.viewer and (wish == "suspend" or role != member.role):
        return member_page(node, web, request, user_id, Mistake(t("member_not_yourself"), "role"), fields)
    reason = fields.get("reason", "").replace("\r\n", "\n").strip()
    if wish == "suspend" and not reason:
        return member_page(node, web, request, user_id, Mistake(t("decide_reason_missing"), "reason"), fields)
    try:
        if wish == "suspend":
            await suspension_actions.suspend_account(caller, user_id, reason)
        elif wish == "unsuspend":
            await suspension_actions.unsuspend_account(caller, user_id)
        elif wish == "reinstate":
            await retirement_actions.reinstate(caller, [user_id])
        elif wish == "card":
            await account_actions.replace_card(caller, user_id)
            return web.redirect(f"{CARDS}?{urlencode({'replaced': member.username})}")
        elif wish in _STEPS:
            await account_actions.restrict_to_members(caller, user_id, _STEPS[wish])
        else:
            quota = _typed_quota(t, fields.get("quota"), member.quota_bytes)
            if role != member.role:
                await account_actions.change_role(caller, user_id, role)
            if quota != member.quota_bytes:
                await account_actions.set_quota(caller, user_id, quota)
    except (Refused, Problem) as refusal:
        error = admin_mistake(t, refusal, fields, conflict=_CONFLICTS.get(wish, "problem_conflict"))
        return member_page(node, web, request, user_id, error, fields)
    await node.database.visible(partition_of(user_id))
    return web.redirect(f"{page}?{DONE}")
