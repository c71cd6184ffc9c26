"""Groups for moderators: all accounts that signed up from one network, or with the invitations of one person.

A preview shows how many there are. Making the group opens a case, which is decided like any other one.
"""

from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from node.features.moderation import account_group_commands as groups
from node.features.moderation.account_group_commands import MakeGroup
from node.features.moderation.api import checked_id, moderated, require_case, require_level
from node.features.moderation.views import Accused, CaseSummary
from node.features.sign_up import invitation_commands as invitations
from node.http.admin_routes import AdminRoutes
from node.http.consistency import add_token
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.runtime.caller import AuditNote
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import retention
from node.social import audit
from node.social.keys import SITE_PARTITION, UserKey
from node.social.records import USERS
from node.social.visibility import user_not_found
from storage.rows import Reader

SHOWN_MAX: Final = 20  # accounts that a preview shows
PREFIXES: Final = {4: 24, 6: 48}  # what counts as one network: usually one customer or office

GroupKind = Literal["network", "invited"]
routes = AdminRoutes("moderation", moderators=True)


class GroupQuery(Body, frozen=True):
    by: GroupKind
    account: Annotated[str, Meta(max_length=20)]  # the id of an account that belongs to it, or of the inviter


class GroupPreview(msgspec.Struct, frozen=True):
    by: GroupKind
    accounts: int
    first: tuple[Accused, ...]


@routes.add(
    "GET", "/v1/admin/groups", "How many accounts signed up from one network, or were invited by one person",
    query=GroupQuery, answers={200: GroupPreview}, problems=("not_found", "invalid_field"),
)  # fmt: skip
def preview_group(node: Node, request: Request, rows: Reader, query: GroupQuery) -> Response:
    return render(read_group(node, request, rows, query))


def read_group(node: Node, request: Request, rows: Reader, query: GroupQuery) -> GroupPreview:
    found = members_of(rows, query.by, checked_id("account", query.account))
    view = moderated(node, request, rows)
    first = tuple(one for user in found[:SHOWN_MAX] if (one := view.accused(user)) is not None)
    return GroupPreview(query.by, len(found), first)


@routes.add(
    "POST", "/v1/admin/groups", "Open one case about all of them", body=GroupQuery,
    answers={201: CaseSummary}, problems=("not_found", "invalid_field", "conflict"),
)  # fmt: skip
async def make_group(node: Node, request: Request, body: GroupQuery) -> Response:
    return render(await open_group(node, request, body), 201)


async def open_group(node: Node, request: Request, wanted: GroupQuery) -> CaseSummary:
    account = checked_id("account", wanted.account)
    with node.database.read() as rows:
        found = members_of(rows, wanted.by, account)
        named = USERS.get(rows, UserKey(account))
    if not found:
        raise Problem("not_found", "there are no such accounts")
    require_level(node)
    case_id = 0
    for at in range(0, len(found), groups.ADDED_MAX):
        part = tuple(found[at : at + groups.ADDED_MAX])
        command = MakeGroup(wanted.by, account, part, case_id)
        done = await node.database.do(SITE_PARTITION, command, int, grows=False)
        case_id = done.result
        add_token(request, done)
    request.note = AuditNote(named.username if named else "", f"{wanted.by}: {len(found)} accounts")
    await node.database.require_visible(SITE_PARTITION)
    with node.database.read() as rows:
        return moderated(node, request, rows).summary(case_id, require_case(rows, case_id))


def members_of(rows: Reader, kind: str, account: int) -> list[int]:
    """The accounts of a group that still exist, without moderators and admins. Raises Refused not_found,
    Problem not_found."""
    if not USERS.has(rows, UserKey(account)):
        raise user_not_found(account)
    found = (
        _signed_up_near(rows, account)
        if kind == groups.NETWORK
        else invitations.people_invited_by(rows, account)
    )
    accounts = USERS.get_many(rows, [UserKey(user) for user in found])
    kept = {key.user for key, one in accounts.items() if one.state != "deleted" and one.role == "user"}
    return sorted(kept)[: groups.GROUP_MAX]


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
        found = ip_network(address, strict=False)
    except ValueError:
        return None
    prefix = PREFIXES[found.version]
    return found if found.prefixlen <= prefix else found.supernet(new_prefix=prefix)
