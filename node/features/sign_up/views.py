"""Invitations as the API shows them."""

from typing import Literal

import msgspec

from cluster.clock import now_ms
from node.features.sign_up import invitation_commands as invitations
from node.features.sign_up.invitation_commands import SignUpInvitation
from node.features.sign_up.invitations import SiteInvitations
from node.runtime.node import Node
from node.social.people import rfc3339


class InvitationView(msgspec.Struct, frozen=True):
    id: str
    url: str  # the link; empty once it cannot be used any more
    state: Literal["valid", "used", "expired", "revoked"]
    uses: int
    used: int  # accounts made with it
    note: str
    created_by: str  # a username; empty for the operator
    created_at: str
    expires_at: str | None


def invitation_view(node: Node, base: str, invitation: int, row: SignUpInvitation, by: str) -> InvitationView:
    ended = invitations.why_ended(row, now_ms())
    states: dict[str, Literal["valid", "used", "expired", "revoked"]] = {
        "": "valid",
        "invitation_used": "used",
        "invitation_expired": "expired",
        "invitation_unknown": "revoked",
    }
    return InvitationView(
        id=str(invitation),
        url="" if ended else f"{base}/join/{node.get(SiteInvitations).token(invitation)}",
        state=states[ended],
        uses=row.uses,
        used=row.used,
        note=row.note,
        created_by=by,
        created_at=rfc3339(row.made_ms),
        expires_at=rfc3339(row.expires_ms) if row.expires_ms else None,
    )
