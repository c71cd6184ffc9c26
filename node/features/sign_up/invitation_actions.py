"""Makes and revokes invitations. Each action returns when its result can be read."""

from typing import Final

from cluster.clock import now_ms
from node.features.member_groups.actions import before_inviting
from node.features.sign_up.invitation_commands import InviteAsMember, InviteToGroup, Made, RevokeOwnInvitation
from node.features.sign_up.invitations import SiteInvitations
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.site_settings import DAY_MS

MEMBER_DAYS: Final = 14  # validity of a member's invitation: long enough for somebody who is on holiday


async def invite_as_member(caller: Caller, note: str, group_id: int = 0) -> int:
    """Create an invitation for one person and return its id. Raises Problem and Refused too_many_invitations,
    Refused invalid_field, and for a group not_found, forbidden, conflict."""
    limit = (await caller.node.site.current_view()).invitations_each
    if not limit:
        raise Problem("too_many_invitations", "on this site, only admins invite people")
    if group_id:
        await before_inviting(caller, group_id)
    command = InviteAsMember(caller.user, now_ms() + MEMBER_DAYS * DAY_MS, note, limit)
    created = await caller.do(caller.home, InviteToGroup(command, group_id) if group_id else command, Made)
    await caller.node.database.require_visible(caller.home)
    return created.invitation


async def revoke_as_member(caller: Caller, invitation: int) -> None:
    """Revoke one of the caller's invitations. Raises Refused not_found."""
    await caller.do(caller.home, RevokeOwnInvitation(caller.user, invitation), grows=False)
    await caller.node.database.visible(caller.home)


async def invite_as_admin(caller: Caller, uses: int, days: float, note: str, group_id: int = 0) -> int:
    """Create an invitation and return its id. Raises Refused invalid_field, conflict, not_found."""
    caller.require_admin()
    if group_id:
        await before_inviting(caller, group_id)
    invitations = caller.node.get(SiteInvitations)
    invitation = await invitations.invite(caller.user, uses, days, note, group_id, caller.retry)
    await caller.audit("invite", str(invitation), note)
    return invitation


async def revoke_as_admin(caller: Caller, invitation: int) -> None:
    """Revoke an invitation of the site. Raises Refused not_found."""
    caller.require_admin()
    await caller.node.get(SiteInvitations).revoke(invitation)
    await caller.audit("revoke_invitation", str(invitation))
