"""What the link of an invitation stands for: an invitation to sign up, or the account of somebody in an
imported list, who must choose a password.

The personal links and the one-time passwords of such accounts are computed from the cluster's secret, so
nothing is stored for them. They work until the account has a password, or an admin makes a password link.
"""

from typing import Final

import msgspec

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.member_groups.commands import inviting_actor, open_to_invitees
from node.features.sign_in.waiting_accounts import ID_CHARACTERS, LINK, card_name, why_claimed
from node.features.sign_up import invitation_commands
from node.features.sign_up.invitation_commands import SignUpInvitation
from node.features.sign_up.invitations import SiteInvitations
from node.runtime.account_links import last_part
from node.runtime.node import ReadNode
from node.runtime.tokens import TokenError
from node.social.keys import UserKey
from node.social.records import USERS, User
from node.social.visibility import is_locked_out
from storage.ids import partition_of, time_of
from storage.rows import Reader


class FoundInvitation(msgspec.Struct, frozen=True):
    """An invitation that belongs to this site. `ended` is the problem code that says why it cannot be used;
    empty if it can."""

    ended: str
    id: int = 0  # of an ordinary invitation
    row: SignUpInvitation | None = None
    account: int = 0  # of a personal link

    @property
    def is_for_first_admin(self) -> bool:
        return self.row is not None and self.row.role == "admin"

    def group_name(self, rows: Reader) -> str:
        """Return the name of the group that a new account would join now, or an empty text."""
        if self.row is None or not self.row.group:
            return ""
        group = open_to_invitees(rows, self.row.group, inviting_actor(rows, self.row.by))
        return group.name if group else ""

    def personal_account(self, rows: Reader) -> User | None:
        """Return the account that a personal link is for."""
        return USERS.get(rows, UserKey(self.account)) if self.account else None


UNKNOWN: Final = FoundInvitation("invitation_unknown")


def partition_of_link(link: str) -> int | None:
    """Return the partition with the rows of an invitation; None if this is no link."""
    try:
        return partition_of(int(last_part(link)[:ID_CHARACTERS], 16))
    except ValueError:
        return None


def read_invitation(node: ReadNode, rows: Reader, link: str) -> FoundInvitation:
    if account := _account_of(node, rows, last_part(link)):
        return FoundInvitation(why_claimed(rows, account), account=account)
    try:
        id = node.get(SiteInvitations).find_invitation(link)
    except Refused:
        return UNKNOWN
    row = invitation_commands.find(rows, id)
    if row is None:
        return msgspec.structs.replace(UNKNOWN, id=id)
    maker = USERS.get(rows, UserKey(row.by)) if row.by else None
    is_barred = maker is not None and (maker.state == "suspended" or is_locked_out(maker))
    ended = invitation_commands.why_ended(row, now_ms()) or (UNKNOWN.ended if is_barred else "")
    return FoundInvitation(ended, id, row)


# --- people of an imported list ------------------------------------------------------------------------


def _account_of(node: ReadNode, rows: Reader, token: str) -> int:
    """Return the account of a personal link; 0 for any other text."""
    id, signature = token[:ID_CHARACTERS], token[ID_CHARACTERS:]
    try:
        account = int(id, 16)
        node.signer.verify(LINK, (id, card_name(rows, account)), 0, signature, -1, time_of(account))
    except (TokenError, ValueError):
        return 0
    return account
