"""Keeps a node that lags from rejecting a valid token, which would make its client sign out."""

from collections.abc import Callable
from typing import Final

from cluster.members import meta_rows
from cluster.partition.keys import META_PARTITION
from node.runtime.node import ForMainProcess, Node, ReadNode
from node.runtime.problems import Problem
from node.runtime.refresh_tokens import RefreshToken, invalid_token
from node.runtime.tokens import TokenError, UnknownKey
from node.social.keys import SITE_PARTITION

RETRY_AFTER_S: Final = "2"


async def with_current_keys[T](node: ReadNode, verify: Callable[[], T]) -> T:
    """Return the result of `verify`. If it raises UnknownKey, repeat it once this node has all keys of the
    cluster. Raises its errors, and Problem unavailable."""
    try:
        return verify()
    except UnknownKey as unknown:
        if not isinstance(node, Node):
            raise ForMainProcess from None
        if node.database.is_single_node:
            raise
        issuer = unknown.issuer
    if not await node.database.catch_up(None, (META_PARTITION, SITE_PARTITION)) or _is_joining(node, issuer):
        detail = "this node has yet to learn the key of this token; try again, or ask another node"
        raise Problem("unavailable", detail, {"Retry-After": RETRY_AFTER_S})
    node.keyring.learn(node.database.version(META_PARTITION))
    return verify()


def _is_joining(node: Node, issuer: str) -> bool:
    """Return whether the issuer is a member that has published no key so far."""
    with node.database.read() as rows:
        keyless = meta_rows.members(rows).keys() - {key.node for key in meta_rows.public_keys(rows).values()}
    return any(member.hex() == issuer for member in keyless)


async def parse_refresh_token(node: ReadNode, text: str) -> RefreshToken:
    """Raises Problem unauthenticated, unavailable."""
    try:
        return await with_current_keys(node, lambda: RefreshToken.verified(text, node.signer))
    except TokenError:
        raise invalid_token() from None
