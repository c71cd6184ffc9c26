"""Invitations to sign up that admins make.

Their links are not stored: they are signatures, so every node can compute them again. A new site also has an
invitation for its first admin, whose link is shown only to the operator.
"""

from typing import Final

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from cluster.row_cache.exactness import exactness
from node.features.sign_up import invitation_commands
from node.features.sign_up.invitation_commands import SignUpInvitation
from node.runtime.account_links import last_part
from node.runtime.database import Retry
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.site_settings import DAY_MS
from node.runtime.tokens import TokenError
from node.social.keys import SITE_PARTITION
from storage.ids import time_of

_PURPOSE: Final = "sign-up invitation"
# A token begins with the invitation's id in hexadecimal, of this length. The signature follows.
_ID_CHARACTERS: Final = 16
log = get_logger("site")


class SiteInvitations:
    def __init__(self, node: Node) -> None:
        self._database, self._signer, self._site = node.database, node.signer, node.site
        self._is_admin_first = node.settings.accounts.admin_first
        self._is_set_up = False

    def first_admin_invitation(self) -> int | None:
        """Return the id of the invitation for the first admin; None if it has been used or revoked."""
        now = now_ms()
        with self._database.read() as rows:
            for id, row in invitation_commands.list_all(rows):
                if row.role == "admin" and not invitation_commands.why_ended(row, now):
                    return id
        return None

    def find_invitation(self, token: str) -> int:
        """Return the id of the invitation that a token or a link stands for. Raises Refused
        `invitation_unknown`."""
        token = last_part(token)
        id, signature = token[:_ID_CHARACTERS], token[_ID_CHARACTERS:]
        try:
            self._signer.verify(_PURPOSE, (id,), 0, signature, -1, time_of(int(id, 16)))
            return int(id, 16)
        except TokenError, ValueError:
            raise Refused("invitation_unknown", "this is not an invitation to this site") from None

    def token(self, invitation: int) -> str:
        """Return the last part of an invitation's link."""
        id = f"{invitation:0{_ID_CHARACTERS}x}"
        return id + self._signer.sign(_PURPOSE, (id,), 0, time_of(int(id, 16)))

    async def invite(
        self, by: int, uses: int, days: float, note: str, group_id: int = 0, retry: Retry | None = None
    ) -> int:
        """Create an invitation and return its id. Raises Refused `invalid_field`, `conflict`."""
        return await self._invite(by, uses, now_ms() + int(days * DAY_MS), note, "user", group_id, retry)

    async def _invite(
        self, by: int, uses: int, expires_ms: int, note: str, role: str, group_id: int = 0,
        retry: Retry | None = None,
    ) -> int:  # fmt: skip
        plain = invitation_commands.MakeInvitation(by, uses, expires_ms, note, role)
        command = invitation_commands.InviteToGroup(plain, group_id) if group_id else plain
        # On a full disk, users cannot be invited. The first admin can, because a new node must start.
        grows = role == "user"
        created = await self._database.do(
            SITE_PARTITION, command, invitation_commands.Made, by=by, retry=retry, grows=grows
        )
        await self._database.visible(SITE_PARTITION)
        return created.result.invitation

    async def revoke(self, invitation: int) -> None:
        """Raises Refused `not_found`."""
        command = invitation_commands.RevokeInvitation(invitation)
        await self._database.do(SITE_PARTITION, command, grows=False)
        await self._database.visible(SITE_PARTITION)

    def invitations(self) -> list[tuple[int, SignUpInvitation]]:
        """All invitations except the one for the first admin, newest first."""
        with self._database.read() as rows:
            return [(id, row) for id, row in invitation_commands.list_all(rows) if row.role == "user"]

    # --- the first admin -------------------------------------------------------------------------------
    def awaits_admin(self) -> bool:
        """Return whether `accounts.admin_first` still keeps people from signing up."""
        if not self._is_admin_first:
            return False
        with self._database.read() as rows:
            has_invitations = bool(invitation_commands.list_all(rows))
        # A new node serves for a moment before it has created the first admin's invitation.
        return self.first_admin_invitation() is not None or not (has_invitations or self._site.has_accounts())

    def is_set_up(self) -> bool:
        """Return the opposite of `awaits_admin`, and remember a yes, because each page for visitors asks."""
        if not self._is_set_up and self.awaits_admin():
            return False
        self._is_set_up |= exactness.is_exact
        return True

    async def prepare_setup(self) -> int | None:
        """Return the id of the invitation for the first admin; None if the site has been set up. A single
        node creates the invitation if no account exists yet."""
        invitation = self.first_admin_invitation()
        if invitation is not None or not self._database.is_single_node or self._site.has_accounts():
            return invitation
        with self._database.read() as rows:
            if invitation_commands.list_all(rows):
                return None  # the site was set up, and all its accounts have been deleted
        return await self._invite(0, 1, 0, "", "admin")

    async def end_setup(self) -> None:
        """Revoke the invitation for the first admin, so that nobody else can become admin with its link."""
        if (invitation := self.first_admin_invitation()) is not None:
            await self.revoke(invitation)


def setup_url(node: Node, invitation: int) -> str:
    """Return the link with which the first admin signs up."""
    return f"{node.urls.own}/setup/{node.get(SiteInvitations).token(invitation)}"


async def first_admin_url(node: Node) -> str:
    """Return the link to set up a new site; empty if there is an admin."""
    try:
        invitation = await node.get(SiteInvitations).prepare_setup()
    except (Refused, Postponed) as error:
        log.warning("setup_postponed", reason=str(error))  # until the next start
        return ""
    return setup_url(node, invitation) if invitation is not None else ""
