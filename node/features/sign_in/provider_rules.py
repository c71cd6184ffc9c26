"""The limits of passwords and passkeys on a site with an identity provider."""

from typing import Final

import msgspec

from node.features.accounts.provider_rows import current_link, find_link
from node.features.accounts.session_commands import check_not_retired
from node.features.sign_in.sealed_values import seal
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import is_paused

PERMIT_S: Final = 600  # after a local sign-in


class LinkPermit(msgspec.Struct, array_like=True, frozen=True):
    """The right to link an account. It ends when the account is linked, unlinked or gets a new password."""

    user: int
    changed_ms: int  # of its credential
    has_second_factor: bool = False  # the holder has just proved one
    is_from_admin: bool = False  # it replaces any link, also that of a paused account
    removes_factors: bool = False


class LinkNeeded(Problem):
    """The owner of an unlinked account has signed in locally. `permit` is a sealed `LinkPermit`."""

    def __init__(self, node: ReadNode, permit: LinkPermit) -> None:
        detail = f"sign in with a browser, and link this account to {node.settings.oidc.name}"
        super().__init__("provider_needed", detail)
        self.user = permit.user
        self.permit = seal(node.signer, permit, PERMIT_S)


def needs_provider(node: ReadNode, user: int) -> bool:
    """Return whether `oidc.provider_only` applies to the account. It spares admins who were made here."""
    if not node.settings.oidc.provider_only:
        return False
    with node.database.read() as rows:
        account, link = USERS.get(rows, UserKey(user)), find_link(rows, user)
    return account is None or (link.given_role if link else account.role) != "admin"


def check_may_set_password(node: ReadNode, user: int) -> None:
    """Raises Problem provider_needed."""
    if needs_provider(node, user):
        detail = f"this site signs in with {node.settings.oidc.name}; an admin can make a link for linking"
        raise Problem("provider_needed", detail)


def check_local_sign_in(node: ReadNode, user: int) -> None:
    """Reject the password or passkey of an account that must use its link. Call it only after either was
    verified. Suspended people pass, to read why. Raises Problem provider_needed, Refused `retired`."""
    is_required = needs_provider(node, user)
    with node.database.read() as rows:
        account = USERS.get(rows, UserKey(user))
        is_refused = is_paused(account) or (is_required and current_link(rows, user) is not None)
    if account is None or account.state != "active":
        return
    check_not_retired(account)
    if is_refused:
        raise Problem("provider_needed", "sign in at this site's identity provider, with a browser")
