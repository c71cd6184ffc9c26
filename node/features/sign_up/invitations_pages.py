"""The page on which members invite people, if the admins allow it."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.sign_up import invitations_api as own_invitations
from node.features.sign_up.invitation_commands import NOTE_MAX
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.shell import Web

INVITE: Final = "/settings/invitations"

routes = Routes(WEB)


@routes.add("GET", INVITE, "Your invitations")
def show_own(node: Node, web: Web, request: Request) -> Response:
    return own_page(node, web, request)


def own_page(node: Node, web: Web, request: Request, error: str = "") -> Response:
    found = own_invitations.read_own(node, request.viewer, web.base(request))
    if not found.people_max and not found.invitations:
        raise Problem("not_found")
    return web.page(
        request, "own_invitations.html", 422 if error else 200, found=found, error=error, note_max=NOTE_MAX
    )


@routes.add("POST", INVITE, "Invite somebody")
async def invite(node: Node, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, INVITE, "own_invitations")
    try:
        await own_invitations.invite(node, request, fields.get("note", "").strip())
    except Refused as refusal:
        key = "invitations_none_left" if refusal.code == "too_many_invitations" else "admin_invalid"
        return own_page(node, web, request, web.words(request)(key))
    return web.redirect(INVITE)


@routes.add("POST", f"{INVITE}/<id:invitation_id>/revoke", "Revoke one of your invitations")
async def revoke(node: Node, web: Web, request: Request, invitation_id: int) -> Response:
    await web.session_form(request, INVITE, "own_invitations")
    await own_invitations.revoke(node, request, invitation_id)
    return web.redirect(INVITE)
