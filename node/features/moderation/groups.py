"""Finds the accounts that signed up from one network, or with the invitations of one person."""

from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Final

from cluster.clock import now_ms
from node.features.moderation import account_group_commands
from node.features.sign_up import invitation_commands
from node.runtime.problems import Problem
from node.runtime.site_settings import retention
from node.social import audit
from node.social.keys import SITE_PARTITION, UserKey
from node.social.records import USERS
from node.social.visibility import user_not_found
from storage.rows import Reader

PREFIXES: Final = {4: 24, 6: 48}  # what counts as one network: usually one customer or office


def members_of(rows: Reader, kind: str, account: int) -> list[int]:
    """Return the accounts of a group that still exist, without moderators and admins. Raises Refused
    not_found, Problem not_found."""
    if not USERS.has(rows, UserKey(account)):
        raise user_not_found(account)
    users = (
        _signed_up_near(rows, account)
        if kind == account_group_commands.NETWORK
        else invitation_commands.people_invited_by(rows, account)
    )
    accounts = USERS.get_many(rows, [UserKey(user) for user in users])
    kept = {
        key.user for key, member in accounts.items() if member.state != "deleted" and member.role == "user"
    }
    return sorted(kept)[: account_group_commands.GROUP_MAX]


def _signed_up_near(rows: Reader, account: int) -> list[int]:
    """Accounts that signed up from the network of this one. Addresses are known as long as the site keeps
    them."""
    networks = {}
    known_since_ms = now_ms() - retention(rows).addresses
    for _, entry in audit.AUDIT.scan(rows, SITE_PARTITION, audit.STREAMS["sign_ups"]):
        if entry.at_ms < known_since_ms:
            break  # older ones have no address any more
        if entry.address:
            networks[entry.actor] = _network(entry.address)
    own = networks.get(account)
    if own is None:
        raise Problem("not_found", "the address of this sign-up is not known any more")
    return [user for user, network in networks.items() if network == own]


def _network(address: str) -> IPv4Network | IPv6Network | None:
    try:
        network = ip_network(address, strict=False)
    except ValueError:
        return None
    prefix = PREFIXES[network.version]
    return network if network.prefixlen <= prefix else network.supernet(new_prefix=prefix)
