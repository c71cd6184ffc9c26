"""Repairs follows about which two servers disagree (FEP-8fcf).

The receiving server decides who reads a post for followers. So such a post carries a digest of its author's
followers on that server. If the receiver's differs, it fetches their list, and corrects its own follows.
"""

import re
from collections.abc import Iterable
from functools import reduce
from hashlib import sha256
from operator import xor
from typing import Any, Final

from cluster.clock import now_s
from node.features.federation import parsing, policy
from node.features.federation.addresses import Addresses, same_origin
from node.features.federation.client import SERVERS_MAX, Budget, Client, Unreachable
from node.features.federation.delivery_commands import DisownFollow
from node.features.federation.order_actions import Incoming
from node.features.federation.parsing import Malformed
from node.features.follows import actions as follows
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.rate_limits import Limit
from node.social.feature_levels import Level
from node.social.records import FOLLOW_REQUESTS, FOLLOWERS
from storage.ids import partition_of

HEADER: Final = "Collection-Synchronization"
HEADER_MAX: Final = 5000  # characters
REPAIRS_PER_MINUTE: Final = 6  # for one account
DISOWNED_MAX: Final = 20  # follows in one repair; the next post continues it
_PARAMETER: Final = re.compile(r'([A-Za-z]{1,20})="([^"]*)"')

log = get_logger("federation")


def digest_of(actors: Iterable[str]) -> int:
    return reduce(xor, (int.from_bytes(sha256(actor.encode()).digest()) for actor in actors), 0)


def list_url(addresses: Addresses, user: int) -> str:
    return f"{addresses.followers(user)}_synchronization"


def header_of(addresses: Addresses, user: int, digest: int) -> dict[str, str]:
    followers, url = addresses.followers(user), list_url(addresses, user)
    return {HEADER: f'collectionId="{followers}", digest="{digest:064x}", url="{url}"'}


class FollowerSync:
    def __init__(self, node: Node, client: Client) -> None:
        self._node, self._client = node, client
        self._repairs = Limit(REPAIRS_PER_MINUTE, 60, SERVERS_MAX)

    async def compare(self, incoming: Incoming, header: str) -> None:
        """Correct the sender's followers, before its post is stored for them."""
        given = dict(_PARAMETER.findall(header[:HEADER_MAX]))
        account, caller, url = incoming.sender.account, incoming.caller, given.get("url", "")
        is_own = same_origin(url, account.actor) or same_origin(url, account.followers)
        if given.get("collectionId") != account.followers or not is_own:
            return
        addresses, digest = policy.addresses_of(self._node.site.view()), given.get("digest", "").lower()
        await self._node.database.require_current(caller.home)
        with self._node.database.read() as rows:
            granted = {key.viewer for key, _ in FOLLOWERS.scan(rows, caller.user)}
            requested = {key.viewer for key, _ in FOLLOW_REQUESTS.scan(rows, caller.user)}
        is_equal = f"{digest_of(map(addresses.actor, granted)):064x}" == digest
        if is_equal or not self._repairs.take(str(caller.user), now_s()).allowed:
            return
        try:
            actors = await self._listed(url)
        except (Malformed, Unreachable) as error:
            log.info("followers_not_fetched", reason=str(error))
            return
        listed = {own.id for own in map(addresses.parse, actors) if own and own.kind == "user"}
        if f"{digest_of(actors):064x}" == digest:  # otherwise the list may be incomplete
            for user in granted - listed:
                await follows.remove_follower(caller, user)
        for user in requested & listed:
            await follows.accept_request(caller, user)
        strangers = [
            user for user in listed - granted - requested if partition_of(user) < self._node.partitions
        ]
        if self._node.database.level >= Level.VERSION_1_1:
            for user in strangers[:DISOWNED_MAX]:
                await caller.do(caller.home, DisownFollow(caller.user, user), grows=False)

    async def _listed(self, url: str) -> set[str]:
        """Return the entries of all pages. The budget bounds their number."""
        actors, budget = set[str](), Budget()
        reference: Any = url
        while reference:
            page = parsing.first_object(reference)
            if not page.keys() & {"items", "orderedItems", "first", "next"}:
                final = parsing.id_of(reference)
                if same_origin(final, url):
                    final, page = await self._client.fetch_any(final, budget)
                if not same_origin(final, url):
                    raise Malformed("a page of followers is on another server")
            entries = page.get("orderedItems") or page.get("items") or []
            actors.update(map(parsing.id_of, entries if isinstance(entries, list) else [entries]))
            reference = page.get("next") or (None if entries else page.get("first"))
        return actors
