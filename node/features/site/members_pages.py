"""The pages on which admins find members, and change their roles, states and quotas."""

import re
from typing import Final, get_args

from cluster.partition.commands import Refused
from node.features.accounts.members_only_commands import AdminStep
from node.features.moderation import suspension_actions
from node.features.moderation.case_commands import case_of
from node.features.moderation.decision_messages import REASON_MAX
from node.features.moderation.suspension_commands import find_suspension
from node.features.moderation.views import view_notice
from node.features.site import account_actions, roster
from node.features.site.views import read_account
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social import validation
from node.web.admin_shell import DONE, admin_page
from node.web.shell import Web
from storage.ids import partition_of
from storage.rows import Reader

PATH: Final = "/admin/members"
PAGE: Final = 50
NAME_MAX: Final = 60
GIGABYTE: Final = 10**9
_GIGABYTES: Final = re.compile(r"([0-9]{1,6}(?:\.[0-9]{1,3})?) ?(?:GB)?", re.IGNORECASE)
_STEPS: Final[dict[str, AdminStep]] = {f"{step}_members_only": step for step in get_args(AdminStep)}

routes = Routes(WEB)


@routes.add("GET", PATH, "The members, with a search", admins_only=True)
async def members_page(node: Node, web: Web, request: Request) -> Response:
    query = request.query
    name = query.get("name", "").strip().removeprefix("@")[:NAME_MAX]
    role, state = query.get("role", ""), query.get("state", "")
    after = validation.folded(query.get("after", "")[:NAME_MAX])
    page = await roster.find_accounts(node, after, PAGE, name=name, role=role, state=state)

    def render(rows: Reader) -> Response:
        return admin_page(
            web, request, "admin_members.html", rows=rows, name=name, role=role, state=state,
            after=page.after, members=page.read(rows), roles=get_args(roster.Role),
        )  # fmt: skip

    return await node.database.with_rows(render)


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
