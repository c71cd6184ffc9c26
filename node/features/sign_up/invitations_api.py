"""Invitations that members make, if the admins allow it."""

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from node.features.sign_up import invitation_commands as invitations
from node.features.sign_up.invitation_commands import InviteAsMember, Made, RevokeOwnInvitation
from node.features.sign_up.views import InvitationView, invitation_view
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.database import Retry
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import DAY_MS
from node.social.feature_levels import Level
from storage.ids import partition_of

DAYS: Final = 14  # validity of an invitation: long enough for somebody who is on holiday

routes = Routes("accounts")


class NewOwnInvitation(Body, frozen=True):
    note: Annotated[str, Meta(max_length=invitations.NOTE_MAX)] = ""  # only its maker and admins see it


class OwnInvitations(msgspec.Struct, frozen=True):
    invitations: tuple[InvitationView, ...]  # the newest first
    people_max: int  # whom you may invite in total; 0 if only admins invite
    people_left: int


@routes.add("GET", "/v1/invitations", "Your invitations", answers={200: OwnInvitations})
def own_invitations(node: Node, viewer: int) -> Response:
    return render(read_own(node, viewer, node.urls.own))


@routes.add(
    "POST", "/v1/invitations", "Invite somebody", body=NewOwnInvitation, answers={201: InvitationView},
    problems=("too_many_invitations", "conflict"), idempotent_by_key=True,
)  # fmt: skip
async def invite_somebody(
    node: Node, request: Request, viewer: int, idempotency: IdempotencyKeys, body: NewOwnInvitation
) -> Response:
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        made = await invite(node, request, body.note, retry)
    views = read_own(node, viewer, node.urls.own).invitations
    return render(next(view for view in views if view.id == str(made)), 201)


@routes.add(
    "DELETE", "/v1/invitations/<id:invitation_id>", "Revoke one of your invitations", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def revoke_own(node: Node, request: Request, invitation_id: int) -> Response:
    await revoke(node, request, invitation_id)
    return empty()


# --- shared with the web app ---------------------------------------------------------------------------
def read_own(node: Node, user: int, base: str) -> OwnInvitations:
    with node.database.read() as rows:
        found = invitations.made_by(rows, user)
    most, now = node.site.view().invitations_each, now_ms()
    taken = sum(row.used or not invitations.why_ended(row, now) for _, row in found)
    views = tuple(invitation_view(node, base, id, row, "") for id, row in found)
    return OwnInvitations(views, most, max(0, most - taken))


async def invite(node: Node, request: Request, note: str, retry: Retry | None = None) -> int:
    """Raises Refused too_many_invitations, invalid_field, conflict."""
    node.site.check_level(Level.MODERATION)
    most = (await node.site.current_view()).invitations_each
    if not most:
        raise Problem("too_many_invitations", "on this site, only admins invite people")
    home = partition_of(request.viewer)
    command = InviteAsMember(request.viewer, now_ms() + DAYS * DAY_MS, note, most)
    done = await node.database.do(home, command, Made, by=request.viewer, retry=retry)
    add_token(request, done)
    await node.database.require_visible(home)
    return done.result.invitation


async def revoke(node: Node, request: Request, invitation: int) -> None:
    """Raises Refused not_found."""
    node.site.check_level(Level.MODERATION)
    home = partition_of(request.viewer)
    command = RevokeOwnInvitation(request.viewer, invitation)
    add_token(request, await node.database.do(home, command, grows=False))
    await node.database.visible(home)
