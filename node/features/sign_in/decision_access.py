"""How a person whose account is suspended reads why, and appeals.

Somebody who signs in to a suspended account with its password gets a token instead of a session. It gives
access to the decisions about the account for an hour, and to nothing else. Without the password, the answer
is the same as for any other account.
"""

from typing import Final

from cluster.clock import now_s
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.runtime.tokens import Signer, TokenError
from storage.ids import IdError, parse_id

ACCESS_S: Final = 3600
_PURPOSE: Final = "decisions"


class Suspended(Problem):
    """Somebody entered the right password of a suspended account. `access` is the token."""

    def __init__(self, access: str, site_url: str) -> None:
        # Clients take the second word as the address of the decisions.
        reason = f"GET /v1/decisions?access={access} shows the reason"
        super().__init__("suspended", f"{reason}; to appeal, open {site_url}/sign-in in a browser")
        self.access = access


def suspended(node: ReadNode, user: int) -> Suspended:
    expires = now_s() + ACCESS_S
    access = f"{user}.{expires}.{node.signer.sign(_PURPOSE, (str(user),), expires)}"
    return Suspended(access, node.settings.http.public_url.rstrip("/"))


def user_of(signer: Signer, access: str) -> int:
    """Return the account that a token gives access to. Raises Problem unauthenticated."""
    user, _, rest = access.partition(".")
    expires, _, signature = rest.partition(".")
    try:
        signer.verify(_PURPOSE, (user,), parse_id(expires), signature, now_s())
        return parse_id(user)
    except (TokenError, IdError):
        raise Problem("unauthenticated", "this link has expired: sign in again") from None
