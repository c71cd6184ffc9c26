"""Finds remote accounts by their ids and keys, and fetches and stores those that are not known.

The methods raise Malformed, Unreachable, Problem and Refused.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

import trio
from msgspec.structs import replace

from cluster.clock import now_s
from node.features.checks.publishing import screen_text
from node.features.federation import parsing, policy, signatures
from node.features.federation.actor_commands import StoreActor
from node.features.federation.addresses import host_of, mark_of, registered_domain, same_origin
from node.features.federation.client import SERVERS_MAX, Budget, Client, Unreachable
from node.features.federation.parsing import Json, Malformed
from node.features.federation.rows import ACTOR, Known, Mark, RemoteAccount, known, remote_account
from node.features.federation.signatures import BadSignature, SignedRequest
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import Limit, refused
from node.social.keys import UserKey
from node.social.records import USERS
from storage.ids import partition_of

KEY_INTERVAL_S: Final = 300.0  # between two fetches of a key that did not match
FIRST_ATTEMPTS: Final = 5  # in that time, for a key that is not known
UNKNOWN_KEYS_PER_MINUTE: Final = 600  # that requests from one address make us fetch


class Remote(NamedTuple):
    user: int
    account: RemoteAccount
    is_active: bool


class Actors:
    def __init__(self, node: Node, client: Client) -> None:
        self._node = node
        self._client = client
        self._new_accounts = Limit(node.settings.federation.accounts_per_hour, 3600, SERVERS_MAX)
        self._first_fetches = Limit(FIRST_ATTEMPTS, KEY_INTERVAL_S, SERVERS_MAX)
        self._later_fetches = Limit(1, KEY_INTERVAL_S, SERVERS_MAX)
        self._addresses = Limit(UNKNOWN_KEYS_PER_MINUTE, 60, SERVERS_MAX)
        self._locks: dict[str, trio.Lock] = {}

    def mark(self, url: str) -> Mark:
        return mark_of(url, self._node.name_key, self._node.partitions)

    def caller(self, remote: Remote) -> Caller:
        return Caller.on_behalf_of(self._node, remote.user)

    async def known(self, url: str) -> Known | None:
        """Return what the URL names here. Another node may have stored it a moment ago."""
        mark, database = self.mark(url), self._node.database
        with database.read() as rows:
            entry = known(rows, mark)
        if entry is None:
            await database.require_current(mark.partition)
            with database.read() as rows:
                entry = known(rows, mark)
        return entry

    def by_id(self, user: int) -> Remote | None:
        with self._node.database.read() as rows:
            account, row = remote_account(rows, user), USERS.get(rows, UserKey(user))
        return Remote(user, account, row is not None and row.state == "active") if account else None

    async def stored(self, url: str) -> Remote | None:
        """Return the account with this id, or with a key of this id."""
        entry = await self.known(url)
        if entry is None or entry.kind != ACTOR:
            return None
        if (remote := self.by_id(entry.author)) is None:
            await self._node.database.require_current(partition_of(entry.author))
        return remote or self.by_id(entry.author)

    async def require(self, url: str, budget: Budget) -> Remote:
        """Return the active account with this id."""
        self._client.require_allowed(url)
        async with self._alone(url):
            remote = await self.stored(url) or await self.fetch(url, budget)
        if remote.account.actor != url or not remote.is_active:
            raise Malformed("this is not the id of an active account")
        return remote

    async def fetch(self, url: str, budget: Budget) -> Remote:
        return await self.store(await self._client.fetch(url, budget))

    async def store(self, document: Json, key_document: Json | None = None) -> Remote:
        """Store an actor that has come from its own server."""
        node = self._node
        actor = parsing.parse_actor(document, host_of(node.site.view().federation_url), key_document)
        url = actor.account.actor
        rule = self._client.require_allowed(url)
        if await self.stored(url) is None:
            verdict = self._new_accounts.take(registered_domain(host_of(url)), now_s())
            if not verdict.allowed:
                raise refused("new_account", verdict)
        texts = actor.display_name, actor.bio
        try:
            review = screen_text(node, *texts)
        except Problem:
            texts, review = ("", ""), None
        screen_text(node, actor.handle)
        marks = tuple(map(self.mark, dict.fromkeys((url, *(key.id for key in actor.account.keys)))))
        home = node.partition_of_name(actor.handle)
        command = StoreActor(
            replace(actor.account, marks=marks, handle=actor.handle, handle_partition=home), *texts,
            "" if rule.rejects_media else actor.avatar, actor.published_ms, policy.standing_of(rule), review,
        )  # fmt: skip
        user = (await node.database.do(marks[0].partition, command, int, delivered_to=home)).result
        await node.database.require_visible(marks[0].partition, home)
        remote = self.by_id(user)
        if remote is None:
            raise Unreachable("the account has expired meanwhile")
        return remote

    # --- signatures ------------------------------------------------------------------------------------
    async def signer(self, request: SignedRequest, key_id: str, address: str, budget: Budget) -> Remote:
        """Return the account whose key has signed a request from `address`. Also raises BadSignature."""
        if (remote := await self._holder(key_id)) and _has_signed(remote, request, key_id):
            return remote
        async with self._alone(key_id):
            if (remote := await self._holder(key_id)) and _has_signed(remote, request, key_id):
                return remote
            if not (verdict := self._addresses.take(address, now_s())).allowed:
                raise refused("unverified", verdict)
            is_known = remote is not None and any(key.id == key_id for key in remote.account.keys)
            if (
                not (self._later_fetches if is_known else self._first_fetches)
                .take(self.mark(key_id).digest.hex(), now_s())
                .allowed
            ):
                if not is_known:
                    raise Unreachable("the key could not be fetched a moment ago")
            elif _has_signed(remote := await self._fetch_key(key_id, budget), request, key_id):
                return remote
        raise BadSignature("the signature does not match the key")

    async def _holder(self, key_id: str) -> Remote | None:
        actor = key_id.partition("#")[0]
        return await self.stored(actor) or (await self.stored(key_id) if actor != key_id else None)

    async def _fetch_key(self, key_id: str, budget: Budget) -> Remote:
        """The key's address answers with its actor, a part of that, or a document that names its owner."""
        url, document = await self._client.fetch_any(key_id, budget)
        identifier = parsing.id_of(document)
        if not same_origin(key_id, url, identifier):
            raise Malformed("the key is on another server than its id says")
        if parsing.types(document) & parsing.ACTOR_TYPES:
            return await (self.store(document) if identifier == url else self.fetch(identifier, budget))
        if identifier != key_id or not same_origin(key_id, owner := parsing.owner_of(document)):
            raise Malformed("the key has no owner on its server")
        return await self.store(await self._client.fetch(owner, budget), document)

    @asynccontextmanager
    async def _alone(self, url: str) -> AsyncIterator[None]:
        """Let the activities of a new actor wait for one fetch."""
        lock = self._locks.setdefault(url, trio.Lock())
        try:
            async with lock:
                yield
        finally:
            if not lock.locked():
                self._locks.pop(url, None)


def _has_signed(remote: Remote, request: SignedRequest, key_id: str) -> bool:
    """Some servers name the actor in place of its key."""
    keys = (key for key in remote.account.keys if key_id in (key.id, remote.account.actor))
    return any(signatures.matches(request, key.pem) for key in keys)
