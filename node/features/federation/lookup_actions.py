"""Fetches what members search for, and fills in the posts and replies of what they open."""

import re
from collections import deque
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any, Final
from urllib.parse import unquote

import trio

from cluster.clock import now_ms, now_s
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.federation import parsing, policy
from node.features.federation.actor_actions import Actors
from node.features.federation.addresses import same_origin, stored_handle, typed_handle, typed_url
from node.features.federation.client import SERVERS_MAX, Budget, Client, Unreachable
from node.features.federation.note_actions import Notes
from node.features.federation.parsing import Json, Malformed
from node.features.federation.rows import remote_object
from node.runtime.caller import Caller
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import Limit, refused
from node.runtime.remote_lookup import Resolved
from node.social.people import NOBODY, usernames
from node.social.validation import DAY_MS
from node.social.visibility import account_access, find_post

LOOKUPS_PER_MINUTE: Final = 60  # of one member
LOOKUP_TIMEOUT_S: Final = 15.0
FILL_INTERVAL_S: Final = 300.0  # for one profile or post
FILL_WAIT_S: Final = 3.0  # readers wait so long
FILL_TIMEOUT_S: Final = 60.0
FILLS_MAX: Final = 8  # at once
PAGES_MAX: Final = 4  # of a collection
FILLED_MAX: Final = 60  # posts or replies
FILL_FETCHES: Final = 130  # each reply may need itself and its author
FAILURES: Final = (Malformed, Unreachable, Refused, Postponed, Problem)

log = get_logger("federation")


class Lookups:
    def __init__(self, node: Node, client: Client, actors: Actors, notes: Notes) -> None:
        self._node, self._client, self._actors, self._notes = node, client, actors, notes
        self._members = Limit(LOOKUPS_PER_MINUTE, 60, SERVERS_MAX)
        self._filled = Limit(1, FILL_INTERVAL_S, SERVERS_MAX)
        self._filling: dict[int, trio.Event] = {}
        self._send, self._receive = trio.open_memory_channel[int](FILLS_MAX)

    async def run(self) -> None:
        async with trio.open_nursery() as nursery:
            async for subject in self._receive:
                nursery.start_soon(self._fill, subject)

    async def resolve(self, caller: Caller, text: str) -> Resolved:
        text, addresses = text.strip(), policy.addresses_of(self._node.site.view())
        if addresses.is_own(url := typed_url(text)):
            text = re.split("[?#]", url)[0].rstrip("/")
            if text.startswith(profiles := f"{addresses.base}/@"):
                name = unquote(text.removeprefix(profiles))
                text = name if "@" in name else f"{name}@{addresses.host}"
        is_handle = bool(handle := typed_handle(text))
        if not (text := handle or typed_url(text)):
            return Resolved()
        if stored := await self._stored(text, is_handle=is_handle):
            return stored
        if caller.user == NOBODY or addresses.is_own(text) or text.lower().endswith(f"@{addresses.host}"):
            return Resolved()
        if not (verdict := self._members.take(str(caller.user), now_s())).allowed:
            raise refused("lookup", verdict)
        try:
            with trio.fail_after(LOOKUP_TIMEOUT_S):
                return await self._fetch(text, is_handle=is_handle)
        except (*FAILURES, trio.TooSlowError) as error:
            log.info("lookup_failed", reason=str(error))
            return Resolved()

    async def _stored(self, text: str, *, is_handle: bool) -> Resolved | None:
        addresses = policy.addresses_of(self._node.site.view())
        if is_handle:
            name = stored_handle(text).lower().removesuffix(f"@{addresses.host}")
            with self._node.database.read() as rows:
                user = self._node.find_user(rows, name) or 0
                if not user or not usernames(rows, {user}):
                    return None  # another actor may have the name by now
            remote = self._actors.by_id(user)
            return None if remote and remote.may_have_returned else Resolved(user=user)
        if (own := addresses.parse(text)) is not None:
            return await self._notes.find(text) if own.kind == "comment" else Resolved(**{own.kind: own.id})
        if remote := await self._actors.stored(text):
            return None if remote.may_have_returned else Resolved(user=remote.user)
        item = await self._notes.find(text)
        return item if item.post else None

    async def _fetch(self, text: str, *, is_handle: bool) -> Resolved:
        budget = Budget()
        url = (await self._client.webfinger(text, budget)).actor if is_handle else text
        document = await self._client.discover(url, budget)
        if parsing.types(document) & parsing.ACTOR_TYPES:
            remote = await self._actors.store_fetched(document, handle=text if is_handle else "")
            return Resolved(user=remote.user)
        return Resolved() if is_handle else await self._notes.store(document, budget, is_wanted=True)

    # --- filling in ------------------------------------------------------------------------------------
    async def fill(self, caller: Caller, *, user: int = 0, post: int = 0) -> None:
        subject = user or post
        if caller.user == NOBODY:
            return
        if subject not in self._filling:
            with self._node.database.read() as rows:
                is_shown = (
                    account_access(rows, user, caller.user).account
                    if user
                    else find_post(rows, post, caller.user)
                )
                is_remote = self._actors.by_id(user) if user else remote_object(rows, post)
            if not is_shown or not is_remote or len(self._filling) >= FILLS_MAX:
                return
            if not (
                self._filled.allows(str(subject), now_s())
                and self._members.take(str(caller.user), now_s()).allowed
            ):
                return
            self._filled.take(str(subject), now_s())
            self._filling[subject] = trio.Event()
            self._send.send_nowait(subject)
        with trio.move_on_after(FILL_WAIT_S):
            await self._filling[subject].wait()

    async def _fill(self, subject: int) -> None:
        try:
            with trio.move_on_after(FILL_TIMEOUT_S):
                budget = Budget(FILL_FETCHES)
                if not self._actors.by_id(subject):
                    await self._fill_replies(subject, budget)
                elif collection := await self._collection_of(subject, budget):
                    # Apps order posts by their ids, and an outbox begins with the newest.
                    for entry in reversed(await self._entries(collection, budget)):
                        await self._store_entry(entry, collection, budget)
        except FAILURES as error:
            log.info("fill_failed", subject=subject, reason=str(error))
        finally:
            self._filling.pop(subject).set()

    async def _fill_replies(self, post_id: int, budget: Budget) -> None:
        """Most servers list only direct replies, so those of the comments are read too, level by level."""
        pending, visited, room = deque([post_id]), {""}, FILLED_MAX
        while pending and room and budget.fetches > 0:
            if (collection := await self._collection_of(pending.popleft(), budget)) in visited:
                continue
            visited.add(collection)
            entries = (await self._entries(collection, budget))[:room]
            room -= len(entries)
            for entry in entries:
                stored = await self._store_entry(entry, collection, budget)
                if stored.comment and stored.post == post_id:
                    pending.append(stored.comment)

    async def _entries(self, collection: str, budget: Budget) -> list[Any]:
        """Return the entries up to the first page that fails."""
        entries = []
        try:
            async with aclosing(self._items(collection, budget)) as items:
                async for entry in items:
                    entries.append(entry)  # noqa: PERF401  # a comprehension would lose them in a failure
        except FAILURES as error:
            log.info("collection_not_read", reason=str(error))
        return entries

    async def _collection_of(self, subject: int, budget: Budget) -> str:
        if remote := self._actors.by_id(subject):
            if remote.account.fetched_ms < now_ms() - DAY_MS:
                remote = await self._actors.fetch(remote.account.actor, budget)
            return remote.account.outbox
        with self._node.database.read() as rows:
            origin = remote_object(rows, subject)
        return origin.replies if origin else ""

    async def _items(self, collection: str, budget: Budget) -> AsyncGenerator[Any]:
        """Yield the first entries. Pages are embedded or linked, and must be on the collection's server."""
        reference: Any = collection
        count = 0
        for _ in range(PAGES_MAX + 1):
            page: Json = parsing.first_object(reference)
            if not page.keys() & {"items", "orderedItems", "first", "next"}:
                if not same_origin(parsing.id_of(reference), collection):
                    return
                url, page = await self._client.fetch_any(parsing.id_of(reference), budget)
                if not same_origin(url, collection):
                    return
                if parsing.id_of(page.get("replies")) == collection:  # its id is a fragment of its note
                    page = parsing.first_object(page["replies"])
            for entry in parsing.items(page):
                if (count := count + 1) > FILLED_MAX:
                    return
                yield entry
            reference = page.get("next") or (None if parsing.items(page) else page.get("first"))

    async def _store_entry(self, entry: Any, collection: str, budget: Budget) -> Resolved:
        """Only an entry of the collection's own server is believed; all others are fetched."""
        try:
            if isinstance(entry, dict) and "Create" in parsing.types(entry):
                entry = entry.get("object")
            document, url = parsing.first_object(entry), parsing.id_of(entry)
            if parsing.types(document) and not parsing.types(document) & parsing.NOTE_TYPES:
                return Resolved()
            if parsing.types(document) and same_origin(url, collection):
                return await self._notes.store(document, budget, is_wanted=True, parents=0)
            return await self._notes.fetch(url, budget, parents=0)
        except FAILURES as error:
            log.debug("entry_not_stored", reason=str(error))
            return Resolved()
