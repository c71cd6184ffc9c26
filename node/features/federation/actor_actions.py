"""Finds remote accounts by their ids and keys, and fetches and stores those that are not known.

The methods raise Malformed, Unreachable, Problem and Refused.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final, NamedTuple

import trio
from msgspec.structs import replace

from cluster.clock import now_ms, now_s
from node.features.federation import parsing, policy, signatures
from node.features.federation.actor_commands import StoreActor, handles_of, is_suspended_by_server
from node.features.federation.addresses import host_of, mark_of, registered_domain, same_origin, stored_handle
from node.features.federation.client import SERVERS_MAX, Budget, Client, Unreachable
from node.features.federation.parsing import Actor, Json, Malformed
from node.features.federation.rows import ACTOR, Known, Mark, RemoteAccount, known, remote_account
from node.features.federation.signatures import BadSignature, SignedRequest
from node.features.federation.upkeep_commands import SetStanding
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import Limit, refused
from node.social.feature_levels import Level
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.validation import DAY_MS
from storage.ids import partition_of

KEY_INTERVAL_S: Final = 300.0  # between two fetches of a key that did not match
FIRST_ATTEMPTS: Final = 5  # in that time, for a key that is not known
UNKNOWN_KEYS_PER_MINUTE: Final = 600  # that requests from one address make us fetch
HANDLE_TIMEOUT_S: Final = 4.0  # for confirming a handle, while the sender of an activity waits
# A suspended actor is fetched again no sooner, because caches may still have it without the mark.
SUSPENSION_FRESH_MS: Final = 5 * 60_000

log = get_logger("federation")


class Remote(NamedTuple):
    user: int
    account: RemoteAccount
    is_active: bool

    @property
    def may_have_returned(self) -> bool:
        """Whether its server may have ended a suspension without notifying this site."""
        is_old = self.account.fetched_ms < now_ms() - SUSPENSION_FRESH_MS
        return is_old and is_suspended_by_server(self.account)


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
            remote = await self.stored(url)
            if remote is None or remote.may_have_returned:
                remote = await self.fetch(url, budget)
            elif self._lacks_web_choice(remote):
                remote = await self._refreshed(remote, budget)
        if remote.account.actor != url or not remote.is_active:
            raise Malformed("this is not the id of an active account")
        return remote

    def _lacks_web_choice(self, remote: Remote) -> bool:
        """Return whether the account was last stored below level 12."""
        with self._node.database.read() as rows:
            user = USERS.get(rows, UserKey(remote.user))
        is_known = user and user.more and user.more.on_web
        return not is_known and self._node.database.level >= Level.VERSION_1_2

    async def fetch(self, url: str, budget: Budget) -> Remote:
        return await self.store_fetched(await self._client.fetch(url, budget))

    async def store(self, document: Json) -> Remote:
        """Store an actor from its own `Update`, unless a later one has arrived before."""
        actor = parsing.parse_actor(document, self._own_host)
        new, before = actor.account, await self.stored(actor.account.actor)
        is_unordered = before and before.account.updated_ms and not new.updated_ms
        if before and is_unordered and is_suspended_by_server(new) == is_suspended_by_server(before.account):
            return await self.fetch(new.actor, Budget())
        return await self._store(actor, before, None)

    async def store_fetched(
        self, document: Json, key_document: Json | None = None, handle: str = ""
    ) -> Remote:
        """Store an actor as its server has it now, whatever its date. `handle` has led to it."""
        actor = parsing.parse_actor(document, self._own_host, key_document)
        before = await self.stored(actor.account.actor)
        if before and actor.account.updated_ms < before.account.updated_ms:
            actor = actor._replace(account=replace(actor.account, updated_ms=0))
        return await self._store(actor, before, handle)

    @property
    def _own_host(self) -> str:
        return host_of(self._node.site.view().federation_url)

    async def _store(self, actor: Actor, before: Remote | None, typed: str | None) -> Remote:
        node, url = self._node, actor.account.actor
        self._client.require_allowed(url)
        if before is None:
            verdict = self._new_accounts.take(registered_domain(host_of(url)), now_s())
            if not verdict.allowed:
                raise refused("new_account", verdict)
        account = await self._row_of(actor, before, typed)
        rule = self._client.rule_for_account(account)
        if rule.level == policy.BLOCK:
            raise Malformed(f"this site does not federate with the domain of {account.handle}")
        avatar = "" if rule.rejects_media else actor.avatar
        command = StoreActor(account, "", "", avatar, actor.published_ms, policy.standing_of(rule), None)
        if node.database.level >= Level.VERSION_1_2:
            command = replace(command, on_web=actor.on_web)
        await Caller(node).check(command)  # a rejected handle rejects the account
        with suppress(Problem):  # the account is stored without rejected texts; the check counts them
            command = await Caller(node).check(
                replace(command, display_name=actor.display_name, bio=actor.bio)
            )
        remote = await self._execute(command)
        with node.database.read() as rows:
            standing = policy.standing_of_account(rows, node.site.view(), remote.account)
            user = USERS.get(rows, UserKey(remote.user))
        if user is None or user.more is None or user.more.standing == standing:
            return remote
        await node.database.do(partition_of(remote.user), SetStanding(remote.user, standing), grows=False)
        return await self._execute(command)  # a hidden account has not taken the new profile

    async def _execute(self, command: StoreActor) -> Remote:
        database, account = self._node.database, command.account
        home, indexes = account.marks[0].partition, handles_of(account).values()
        awaited = ALL_DESTINATIONS if account.other_handle else account.handle_partition
        user = await Caller(self._node).do(home, command, int, checked=command, delivered_to=awaited)
        await database.require_visible(home, *indexes)
        remote = self.by_id(user)
        if remote is None:
            raise Unreachable("the account has expired meanwhile")
        return remote

    async def _row_of(self, actor: Actor, before: Remote | None, typed: str | None) -> RemoteAccount:
        node, account = self._node, actor.account
        handle = actor.handle
        marks = tuple(map(self.mark, dict.fromkeys((account.actor, *(key.id for key in account.keys)))))
        if node.database.level < Level.VERSION_1_1:
            account = replace(account, updated_ms=0)
        elif preferred := await self._preferred_handle(actor, before, typed):
            marks += (Mark(node.partition_of_name(handle), self.mark(f"acct:{handle}").digest),)
            account, handle = replace(account, other_handle=handle), preferred
        return replace(
            account, marks=marks, handle=handle, handle_partition=node.partition_of_name(handle),
            updated_ms=min(account.updated_ms, now_ms() + DAY_MS),
        )  # fmt: skip

    # --- handles ---------------------------------------------------------------------------------------
    async def _preferred_handle(self, actor: Actor, before: Remote | None, typed: str | None) -> str:
        """Return the actor's handle if that is not `name@server`, or else "". `typed` is None for an
        `Update`, which keeps the handle unless the name has changed or another account has taken it."""
        kept = ""
        if before and (before.account.other_handle or before.account.handle) == actor.handle:
            with self._node.database.read() as rows:
                is_holder = self._node.find_user(rows, before.account.handle) == before.user
            kept = before.account.handle if is_holder and before.account.other_handle else ""
            if is_holder and (typed is None or is_suspended_by_server(actor.account)):
                return kept
        try:
            with trio.fail_after(HANDLE_TIMEOUT_S):
                return await self._confirmed_handle(actor, typed or kept)
        except (Malformed, Unreachable, trio.TooSlowError) as error:
            log.debug("handle_not_confirmed", reason=str(error))
            return "" if isinstance(error, Malformed) else kept

    async def _confirmed_handle(self, actor: Actor, candidate: str) -> str:
        """The actor's server must name the handle, and the handle's domain must name the actor."""
        url, budget = actor.account.actor, Budget()
        try:
            named, handle = await self._client.webfinger(actor.acct, budget, host_of(url))
        except Malformed:  # some servers answer only for the handle that they prefer
            if candidate in ("", actor.acct):
                raise
            named = handle = ""
        if not handle and candidate not in ("", actor.acct):
            named, handle = await self._client.webfinger(candidate, budget, host_of(url))
        if (
            named != url
            or handle.lower() in ("", actor.acct.lower())
            or handle.endswith(f"@{self._own_host}")
        ):
            return ""
        with self._node.database.read() as rows:
            rule = policy.rule_for_handle(rows, self._node.site.view(), handle)
        # A blocked domain is not asked. Claiming it only gets the actor refused.
        is_confirmed = (
            rule.level == policy.BLOCK or (await self._client.webfinger(handle, budget)).actor == url
        )
        return stored_handle(handle) if is_confirmed else ""

    # --- signatures ------------------------------------------------------------------------------------
    async def signer(self, request: SignedRequest, key_id: str, address: str, budget: Budget) -> Remote:
        """Return the account whose key has signed a request from `address`. Also raises BadSignature."""
        if (remote := await self._holder(key_id)) and _has_signed(remote, request, key_id):
            return await self._refreshed(remote, budget) if remote.may_have_returned else remote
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

    async def _refreshed(self, remote: Remote, budget: Budget) -> Remote:
        if self._later_fetches.take(str(remote.user), now_s()).allowed:
            try:
                current = await self.fetch(remote.account.actor, budget)
                return current if current.user == remote.user else remote
            except (Malformed, Unreachable) as error:
                log.debug("actor_not_refreshed", reason=str(error))
        return remote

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
            return await (
                self.store_fetched(document) if identifier == url else self.fetch(identifier, budget)
            )
        if identifier != key_id or not same_origin(key_id, owner := parsing.owner_of(document)):
            raise Malformed("the key has no owner on its server")
        return await self.store_fetched(await self._client.fetch(owner, budget), document)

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
