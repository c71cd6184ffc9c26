"""The pages on which admins find members, and change their roles, states and quotas."""

import re
from collections.abc import Sequence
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
from node.web.admin_shell import DONE, admin_page
from node.web.shell import Web
from storage.ids import partition_of
from storage.rows import Reader

PATH: Final = "/admin/members"
PAGE: Final = 50
NAME_MAX: Final = 60
FILTERS: Final = ("name", "role", "state", "group", "absent_since", "after")
TICKED: Final = "user-"  # and an id: the name of a checkbox
GIGABYTE: Final = 10**9
_GIGABYTES: Final = re.compile(r"([0-9]{1,6}(?:\.[0-9]{1,3})?) ?(?:GB)?", re.IGNORECASE)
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
    node: Node, web: Web, request: Request, error: str = "", selected: Sequence[int] = ()
) -> Response:
    filters = _filters(request)
    chosen = roster.AccountFilter(
        name=filters["name"].removeprefix("@"), role=filters["role"], state=filters["state"],
        group_id=checked_id("group", filters["group"]) if filters["group"] else 0,
        absent_since_ms=roster.day_ms("absent_since", filters["absent_since"]),
    )  # fmt: skip
    page = await roster.find_accounts(node, validation.folded(filters["after"]), PAGE, chosen)

    def render(rows: Reader) -> Response:
        return admin_page(
            web, request, "admin_members.html", error, rows=rows, filters=filters, query=_query(filters),
            next_query=_query(filters | {"after": page.after}) if page.after else "",
            members=page.read(rows), roles=get_args(roster.Role), groups=all_groups(rows),
            selected=set(map(str, page.users if "all" in request.query else selected)),
        )  # fmt: skip

    return await node.database.with_rows(render)


@routes.add("POST", PATH, "Retire or reinstate selected members, or change their groups", admins_only=True)
async def change_selected(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields, t = await web.session_form(request, PATH, "members"), web.words(request)
    users = [checked_id("user", name[len(TICKED) :]) for name in fields if name.startswith(TICKED)]
    wish, query = fields.get("do"), _query(_filters(request))
    if not 0 < len(users) <= PAGE:
        return await list_page(node, web, request, t("members_select_some", count=PAGE))
    if wish in ("add", "remove") and not fields.get("group"):
        return await list_page(node, web, request, t("members_select_group"), users)
    if wish in ("preview", "retire") and request.viewer in users:
        return await list_page(node, web, request, t("member_retire_not_yourself"), users)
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
    except Refused as refusal:
        return await list_page(node, web, request, t("member_refused", reason=refusal.detail), users)
    return web.redirect(f"{PATH}?{query}&{DONE}" if query else f"{PATH}?{DONE}")


@routes.add("GET", f"{PATH}/<id:user_id>", "A member", admins_only=True)
def show_member(node: Node, web: Web, request: Request, user_id: int) -> Response:
    return member_page(node, web, request, user_id)


def member_page(
    node: Node,
    web: Web,
    request: Request,
    user: int,
    error: str = "",
    typed: str | None = None,
    reason: str = "",
) -> Response:
    with node.database.read() as rows:
        member = read_account(rows, user)
        standing = find_suspension(rows, user)
        suspension = view_notice(node, rows, user, *standing) if standing else None
        case_id = case_of(rows, user) if suspension and suspension.appealed_at else None
    own = f"{member.quota_bytes / GIGABYTE:g}" if member.quota_bytes else ""
    return admin_page(
        web, request, "admin_member.html", error, member=member, roles=get_args(roster.Role),
        quota=own if typed is None else typed, usual_quota=node.settings.media.account_bytes_max,
        suspension=suspension, case_id=case_id, reason=reason, reason_max=REASON_MAX,
    )  # fmt: skip


@routes.add("POST", f"{PATH}/<id:user_id>", "Change a member's role, state or quota", admins_only=True)
async def change_member(node: Node, web: Web, request: Request, caller: Caller, user_id: int) -> Response:
    page, t = f"{PATH}/{user_id}", web.words(request)
    fields = await web.session_form(request, page, "members")
    typed, wish = fields.get("quota", "").strip(), fields.get("do")
    size = _GIGABYTES.fullmatch(typed.replace(",", "."))
    if typed and size is None:
        return member_page(node, web, request, user_id, t("member_quota_wrong"), typed)
    with node.database.read() as rows:
        member = read_account(rows, user_id)
    role = fields.get("role", member.role)
    if user_id == request.viewer and (wish == "suspend" or role != member.role):
        return member_page(node, web, request, user_id, t("member_not_yourself"), fields.get("quota"))
    reason = fields.get("reason", "").replace("\r\n", "\n").strip()
    if wish == "suspend" and not reason:
        return member_page(node, web, request, user_id, t("decide_reason_missing"))
    quota = round(float(size[1]) * GIGABYTE) if size else 0
    try:
        if wish == "suspend":
            await suspension_actions.suspend_account(caller, user_id, reason)
        elif wish == "unsuspend":
            await suspension_actions.unsuspend_account(caller, user_id)
        elif wish == "reinstate":
            await retirement_actions.reinstate(caller, [user_id])
        elif wish in _STEPS:
            await account_actions.restrict_to_members(caller, user_id, _STEPS[wish])
        else:
            if role != member.role:
                await account_actions.change_role(caller, user_id, role)
            if quota != member.quota_bytes:
                await account_actions.set_quota(caller, user_id, quota)
    except Refused as refusal:
        error = t("member_refused", reason=refusal.detail)
        return member_page(node, web, request, user_id, error, fields.get("quota"), reason)
    await node.database.visible(partition_of(user_id))
    return web.redirect(f"{page}?{DONE}")
