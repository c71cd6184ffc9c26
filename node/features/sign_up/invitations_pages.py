"""The pages on which admins invite people, and members if the admins allow it."""

from collections.abc import Iterable
from typing import Final

from cluster.partition.commands import Refused
from node.features.member_groups.audience_views import parse_group_id
from node.features.sign_up import invitation_commands
from node.features.sign_up.invitation_actions import (
    invite_as_admin,
    invite_as_member,
    revoke_as_admin,
    revoke_as_member,
)
from node.features.sign_up.invitation_commands import NOTE_MAX
from node.features.sign_up.views import (
    InvitationView,
    invitable_groups,
    invitation_views,
    own_invitations_view,
)
from node.http.idempotency import WITHDRAWAL_HEADER
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.public_urls import is_on_this_machine
from node.web.admin_shell import DONE, STALE, admin_mistake, admin_page
from node.web.mistakes import Mistake, mistake_of, typed_number
from node.web.shell import Web

INVITE: Final = "/settings/invitations"

routes = Routes(WEB)
INVITATIONS: Final = "/admin/invitations"
DAYS: Final = (1, 7, 30, 365)  # validities of an invitation that the form offers


@routes.add("GET", INVITE, "Your invitations")
def show_own(node: Node, web: Web, request: Request) -> Response:
    return own_page(node, web, request)


def own_page(
    node: Node, web: Web, request: Request, error: Mistake | None = None, note: str = ""
) -> Response:
    own = own_invitations_view(node, request.viewer, web.base(request))
    if not own.people_max and not own.invitations:
        raise Problem("not_found")
    return web.page(
        request, "own_invitations.html", 422 if error else 200, found=own, error=error, note_max=NOTE_MAX,
        groups=invitable_groups(node, request.viewer), note=note,
    )  # fmt: skip


def _is_revoked(invitations: Iterable[InvitationView], invitation_id: int) -> bool:
    return any(view.id == str(invitation_id) and view.state == "revoked" for view in invitations)


def _offers_group(node: Node, request: Request, fields: dict[str, str]) -> bool:
    """Return False if the user has lost the chosen group since the form was opened."""
    return not fields.get("group") or fields["group"] in invitable_groups(node, request.viewer)


@routes.add("POST", INVITE, "Invite somebody")
async def invite(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, INVITE, "own_invitations", once=caller)
    t, note = web.words(request), fields.get("note", "").strip()
    if not _offers_group(node, request, fields):
        return own_page(node, web, request, Mistake(t("invitation_group_refused")), note)
    try:
        invitation_id = await invite_as_member(caller, note, parse_group_id(fields.get("group")) or 0)
    except (Refused, Problem) as refusal:
        return own_page(node, web, request, mistake_of(t, refusal, fields), note)
    return web.redirect(INVITE).add(WITHDRAWAL_HEADER, f"{INVITE}/{invitation_id}/revoke?do=withdraw")


@routes.add("POST", f"{INVITE}/<id:invitation_id>/revoke", "Revoke one of your invitations")
async def revoke(web: Web, request: Request, caller: Caller, invitation_id: int) -> Response:
    fields = await web.session_form(request, INVITE, "own_invitations")
    if not _is_revoked(own_invitations_view(caller.node, caller.user, "").invitations, invitation_id):
        await revoke_as_member(caller, invitation_id)
    elif fields.get("do") != "withdraw":
        return own_page(caller.node, web, request, Mistake(web.words(request)("refusal_revoked")))
    return web.redirect(INVITE)


@routes.add("GET", INVITATIONS, "Invitations to sign up", admins_only=True)
def show_invitations(node: Node, web: Web, request: Request) -> Response:
    return invitations_page(node, web, request, {})


def invitations_page(
    node: Node, web: Web, request: Request, fields: dict[str, str], error: Mistake | None = None
) -> Response:
    views = invitation_views(node, web.base(request))
    return admin_page(
        web, request, "admin_invitations.html", error, invitations=views, fields=fields, days=DAYS,
        note_max=invitation_commands.NOTE_MAX,
        sign_up=node.site.view().sign_up, only_here=is_on_this_machine(web.base(request)),
        groups=invitable_groups(node, request.viewer),
    )  # fmt: skip


@routes.add("POST", INVITATIONS, "Make an invitation", admins_only=True)
async def make_invitation(node: Node, web: Web, request: Request, caller: Caller) -> Response:
    fields = await web.session_form(request, *STALE, once=caller)
    t, days, note = web.words(request), fields.get("days", ""), fields.get("note", "").strip()
    if not _offers_group(node, request, fields):
        return invitations_page(node, web, request, fields, Mistake(t("invitation_group_refused"), "group"))
    if days not in map(str, DAYS):
        return invitations_page(node, web, request, fields, Mistake(t("field_choose"), "days"))
    try:
        uses = typed_number(t, fields, "uses", 1, invitation_commands.USES_MAX)
        group_id = parse_group_id(fields.get("group")) or 0
        invitation_id = await invite_as_admin(caller, uses, int(days), note, group_id)
    except (Refused, Problem) as refusal:
        error = admin_mistake(t, refusal, fields, conflict="admin_limit_reached")
        return invitations_page(node, web, request, fields, error)
    withdrawal = f"{INVITATIONS}/{invitation_id}/revoke?do=withdraw"
    return web.redirect(f"{INVITATIONS}?{DONE}").add(WITHDRAWAL_HEADER, withdrawal)


@routes.add("POST", f"{INVITATIONS}/<id:invitation_id>/revoke", "Revoke an invitation", admins_only=True)
async def end_invitation(web: Web, request: Request, caller: Caller, invitation_id: int) -> Response:
    fields = await web.session_form(request, *STALE)
    if not _is_revoked(invitation_views(caller.node, ""), invitation_id):
        await revoke_as_admin(caller, invitation_id)
    elif fields.get("do") != "withdraw":
        return invitations_page(caller.node, web, request, {}, Mistake(web.words(request)("refusal_revoked")))
    return web.redirect(INVITATIONS)
