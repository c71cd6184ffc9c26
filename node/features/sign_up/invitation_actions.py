"""Makes and revokes invitations. Each action returns when its result can be read."""

from typing import Final

from cluster.clock import now_ms
from node.features.sign_up.invitation_commands import InviteAsMember, Made, RevokeOwnInvitation
from node.features.sign_up.invitations import SiteInvitations
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.site_settings import DAY_MS

MEMBER_DAYS: Final = 14  # validity of a member's invitation: long enough for somebody who is on holiday


async def invite_as_member(caller: Caller, note: str) -> int:
    """Create an invitation for one person and return its id. Raises Problem and Refused too_many_invitations,
    and Refused invalid_field."""
    limit = (await caller.node.site.current_view()).invitations_each
    if not limit:
        raise Problem("too_many_invitations", "on this site, only admins invite people")
    command = InviteAsMember(caller.user, now_ms() + MEMBER_DAYS * DAY_MS, note, limit)
    created = await caller.do(caller.home, command, Made)
    await caller.node.database.require_visible(caller.home)
    return created.invitation


async def revoke_as_member(caller: Caller, invitation: int) -> None:
    """Revoke one of the caller's invitations. Raises Refused not_found."""
    await caller.do(caller.home, RevokeOwnInvitation(caller.user, invitation), grows=False)
    await caller.node.database.visible(caller.home)


async def invite_as_admin(caller: Caller, uses: int, days: float, note: str) -> int:
    """Create an invitation and return its id. Raises Refused invalid_field, conflict."""
    caller.require_admin()
    invitation = await caller.node.get(SiteInvitations).invite(caller.user, uses, days, note)
    await caller.audit("invite", str(invitation), note)
    return invitation


async def revoke_as_admin(caller: Caller, invitation: int) -> None:
    """Revoke an invitation of the site. Raises Refused not_found."""
    caller.require_admin()
    await caller.node.get(SiteInvitations).revoke(invitation)
    await caller.audit("revoke_invitation", str(invitation))
