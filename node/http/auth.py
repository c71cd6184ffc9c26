"""Authentication: the session that a request belongs to, by its access token, API key or session cookie.

What a user may do with a certain post or account is decided by the state machine, in the partition that owns
it.
"""

from functools import partial
from typing import Final

from cluster.clock import now_s
from node.http.app_paths import APP_API
from node.http.cookies import Cookies
from node.http.known_sessions import find_known
from node.http.problem_mapping import MAJORITY_RETRY_AFTER_S
from node.http.request import Request
from node.membership.clock_check import clock_problem
from node.runtime import api_key_format
from node.runtime.current_keys import with_current_keys
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.runtime.tokens import Claims, Expired, NotYetValid, TokenError, UnknownKey
from node.social.keys import UserKey
from node.social.people import Signed
from node.social.records import USERS
from node.social.visibility import RETIRED, is_paused, is_retired

SIGNED_OUT: Final = ("unauthenticated", "suspended")  # codes of a session that is not valid any more


async def read_claims(
    node: ReadNode, cookies: Cookies, request: Request, *, required: bool, checks_csrf: bool
) -> Claims | None:
    """Return the verified claims of a request; None for a visitor, unless a session is `required`. Raises
    Problem."""
    scheme, _, credentials = (request.header("authorization") or "").partition(" ")
    # Browsers also send the password of a proxy in front of this site, with another scheme.
    if scheme.lower() == "bearer":
        token = credentials.strip()
        try:
            try:
                claims = _verify(node, token)
            except UnknownKey:
                claims = await with_current_keys(node, partial(_verify, node, token))
        except TokenError as error:
            raise _rejection(node, error) from None
        if claims is None and required:
            raise Problem("forbidden", "this token belongs to no account; let a user sign in to the app")
        return claims
    if cookies.has_session(request) and not request.path.startswith(APP_API):
        request.by_cookie = True
        return await cookies.claims(request, checks_csrf=checks_csrf)
    if required:
        raise Problem("unauthenticated", "send an access token: `Authorization: Bearer …`")
    return None


def _verify(node: ReadNode, token: str) -> Claims | None:
    """Return None for the token of an app without a user. Raises TokenError."""
    if token.startswith(api_key_format.APP_PREFIX):
        api_key_format.client_id_in(node.signer, token)
        return None
    if token.startswith(api_key_format.PREFIX):
        return Claims(*api_key_format.parse(node.signer, token), 0, 0, "")
    return node.keyring.verify(token, now_s())


def _rejection(node: ReadNode, error: TokenError) -> Problem:
    # Only tokens that this cluster signed are worth a look at the data.
    is_signed = isinstance(error, Expired | NotYetValid)
    trouble = clock_problem(node) if is_signed and isinstance(node, Node) else None
    return Problem("unavailable", trouble) if trouble else Problem("unauthenticated", str(error))


def find_session(node: ReadNode, claims: Claims, *, is_current: bool) -> Signed:
    """Return the session of verified claims. `is_current`: this node has all changes of the user's partition.
    Raises Problem unauthenticated, suspended, unavailable."""
    with node.database.read() as rows:
        signed = find_known(node.hot, rows, claims)
        if signed is not None:
            return signed
        account = USERS.get(rows, UserKey(claims.user_id))
    if account is not None and account.state == "suspended":
        raise Problem("suspended", "This account is suspended. Sign in to read why and to appeal.")
    if not is_current:
        wait = {"Retry-After": MAJORITY_RETRY_AFTER_S}
        raise Problem("unavailable", "this node does not know this session, and no leader is reachable", wait)
    if is_retired(account):
        raise Problem("unauthenticated", RETIRED)
    if is_paused(account):
        raise Problem("unauthenticated", "this account is paused; sign in at the site's identity provider")
    raise Problem("unauthenticated", "this session or API key has ended; sign in again")
