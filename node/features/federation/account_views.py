"""A user's choices about federation, as the API and the page show them."""

import msgspec

from node.features.federation import policy
from node.features.federation.rows import local_actor
from node.runtime.node import Node
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import stays_here


class OwnFederation(msgspec.Struct, frozen=True):
    federates: bool
    handle: str  # `name@host`
    actor: str  # the id by which other servers know the account
    aliases: tuple[str, ...]  # ids of the actors that may move to this one
    moved_to: str | None
    name_refused: bool  # by Mastodon, because it begins or ends with a dot
    members_only: bool = False  # the account cannot opt in meanwhile


class PostFederation(msgspec.Struct, frozen=True):
    """Other servers may keep what an edit or a crop removes, unless the post is resent afterwards."""

    may_have_left: bool


def own_federation(node: Node, user: int) -> OwnFederation:
    site = node.site.view()
    with node.database.read() as rows:
        account, actor = USERS.get(rows, UserKey(user)), local_actor(rows, user)
    name = account.username if account else ""
    addresses = policy.addresses_of(site)
    return OwnFederation(
        account is not None and policy.has_opted_in(site, account),
        f"{name}@{addresses.host}",
        addresses.actor(user),
        actor.aliases,
        actor.moved_to or None,
        name != name.strip("."),
        stays_here(account),
    )
