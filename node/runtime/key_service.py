"""Replaces and ends the keys of purposes, and brings them to edge nodes."""

from collections.abc import Sequence
from contextlib import suppress
from itertools import islice
from os import urandom
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.members import meta_rows
from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.links import Links
from cluster.peers.messages import GetKeys, Keys
from cluster.replication.engine import Stopped
from cluster.replication.waiters import Postponed
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.runtime.purpose_keys import API_KEYS, PURPOSES, STORED_ON_EDGES, PurposeSigner
from node.social.api_keys import DeleteApiKey, all_ids
from node.social.feature_levels import Level
from node.social.key_generations import GENERATIONS_MAX, EndKeys, ReplaceKeys, generations
from node.social.keys import SITE_PARTITION
from node.social.records import NAMES
from storage.directory import write_durably
from storage.ids import EPOCH_MS, time_of

log = get_logger("node")

SALT_BYTES: Final = 16
# A generation is in force only after all nodes have had time to learn of it, although their clocks differ.
CLUSTER_DELAY_MS: Final = 2000
SINGLE_DELAY_MS: Final = 250
RETRY_S: Final = 1.0
ANSWER_TIMEOUT_S: Final = 3.0
PEERS_ASKED_MAX: Final = 3
ACCOUNTS_AT_ONCE: Final = 500  # a few milliseconds of reading


class KeyService:
    def __init__(self, signer: PurposeSigner, database: Database) -> None:
        self.signer = signer
        self._database = database
        self._engine = database.router.engine
        self._links: Links | None = None
        self.rotating = trio.Lock()  # for the key of access tokens: a rotation retires all other keys
        self._receiving = trio.Lock()
        self._retry_at = 0.0

    # --- replacing -------------------------------------------------------------------------------------
    async def run(self, is_new_site: bool, task_status: trio.TaskStatus[None]) -> None:
        """Give a site its first separate keys, as soon as all members know them. A single node does so before
        it serves requests."""
        if self._database.is_single_node:
            await self._add_first(0, is_new_site)
        task_status.started()
        while not self.signer.salts():
            await trio.sleep(RETRY_S)
            if self._engine.leads(SITE_PARTITION):
                await self._add_first(self._delay_ms(), is_new_site=False)

    async def _add_first(self, delay_ms: int, is_new_site: bool) -> None:
        if self._database.level >= Level.STRICT and not self.signer.salts():
            try:
                await self._add(tuple(PURPOSES), delay_ms, only_if_first=True, is_new_site=is_new_site)
            except (Postponed, Stopped, Refused) as error:
                log.info("first_keys_postponed", reason=str(error))

    async def replace(self, purposes: Sequence[str]) -> tuple[str, ...]:
        """Replace the keys of these purposes, and return the purposes once the new keys are in force. Without
        purposes, replace all keys, or none if the cluster cannot do that now. Raises Refused."""
        _check(purposes)
        await self._database.require_current(SITE_PARTITION)
        with self._database.read() as rows:
            count = len(generations(rows))
        if not purposes and (self._database.level < Level.STRICT or count >= GENERATIONS_MAX):
            return ()
        replaced = tuple(purpose for purpose in PURPOSES if purpose in purposes or not (purposes and count))
        await self._add(replaced, self._delay_ms())
        await trio.sleep(self._delay_ms() / 1000)
        return replaced

    async def end(self, purposes: Sequence[str]) -> None:
        """End all keys of these purposes but those in force. Raises Refused."""
        _check(purposes)
        await self._database.require_current(SITE_PARTITION)
        if unrotated := [purpose for purpose in purposes if len(self.signer.salts().get(purpose, ())) < 2]:
            detail = f"{', '.join(unrotated)}: there is no earlier key; run `heliograph keys rotate` first"
            raise Refused("conflict", detail)
        if API_KEYS in purposes:
            starts = self.signer.starts_between(PURPOSES[API_KEYS][0], 0, now_ms())
            for partition in set(self._engine.partitions) - {META_PARTITION}:
                await self._delete_api_keys(partition, before_ms=max(starts, default=0))
        await self._database.do(SITE_PARTITION, EndKeys(tuple(purposes)), grows=False)
        await self._database.require_visible(SITE_PARTITION)

    async def _delete_api_keys(self, partition: int, before_ms: int) -> None:
        """Delete the rows of ended keys, because open streams and webhooks last as long as those."""
        await self._database.require_current(partition)
        last = None
        while True:
            with self._database.read() as rows:
                names = list(islice(NAMES.scan(rows, partition, beyond=last), ACCOUNTS_AT_ONCE))
                keys = [(name.user, key) for _, name in names for key in all_ids(rows, name.user)]
            if not names:
                return
            last = names[-1][0]
            for user, key in keys:
                if time_of(key) < before_ms:
                    with suppress(Refused):  # the key or its account was deleted meanwhile
                        await self._database.do(partition, DeleteApiKey(user, key), grows=False)
            await trio.lowlevel.checkpoint()

    def _delay_ms(self) -> int:
        return SINGLE_DELAY_MS if self._database.is_single_node else CLUSTER_DELAY_MS

    async def _add(
        self, purposes: tuple[str, ...], delay_ms: int, only_if_first: bool = False, is_new_site: bool = False
    ) -> None:
        # Ids can be ahead of a clock that was set back, and existing ones must keep their generation.
        engine = self._engine
        await engine.holdings.renew_reports()
        minted = [engine.head(partition).minted_time for partition in engine.partitions]
        after_ms = (
            EPOCH_MS + max(minted + [group.minted_time for group in engine.holdings.reports.values()]) + 1
        )
        command = ReplaceKeys(purposes, urandom(SALT_BYTES), after_ms, delay_ms, only_if_first, is_new_site)
        await self._database.do(SITE_PARTITION, command, grows=False)
        await self._database.require_visible(SITE_PARTITION)

    # --- edge nodes ------------------------------------------------------------------------------------
    def attach(self, links: Links) -> None:
        """Connect to the peers. Only members have links, so a revoked node gets no further keys."""
        self._links = links
        if not self.signer.is_edge:
            links.serve(GetKeys, self._serve)

    async def _serve(self, _node: bytes, _request: GetKeys) -> Keys:
        signer = self.signer
        return Keys(tuple((purpose, salt, signer.key(purpose, salt)) for purpose, salt in signer.needed()))

    def is_incomplete(self) -> bool:
        """Return whether this is an edge node that should call `receive` before it answers a request."""
        return self.signer.lacks_keys() and trio.current_time() >= self._retry_at

    async def receive(self) -> None:
        """Request the keys from peers. If none answers, requests that need a key get 503."""
        async with self._receiving:
            links = self._links
            if links is None or not self.is_incomplete():
                return
            with self._database.read() as rows:
                holders = meta_rows.members(rows).keys() - meta_rows.edges(rows)
            reachable = [node for node in holders if links.reachable(node)]
            for node in reachable[:PEERS_ASKED_MAX]:
                try:
                    await self._receive_from(links, node)
                except (PeerUnreachable, PeerSilent, PeerRefused, OSError) as error:
                    log.info("keys_not_received", reason=str(error))
                if not self.signer.lacks_keys():
                    return
            if reachable:
                self._retry_at = trio.current_time() + RETRY_S

    async def _receive_from(self, links: Links, node: bytes) -> None:
        keys = await links.call(node, GetKeys(), deadline_s=ANSWER_TIMEOUT_S)
        assert isinstance(keys, Keys)
        self.signer.add(keys.entries)
        stored = msgspec.msgpack.encode([entry for entry in keys.entries if entry[0] in STORED_ON_EDGES])
        await trio.to_thread.run_sync(write_durably, self.signer.edge_file, stored)


def _check(purposes: Sequence[str]) -> None:
    if not PURPOSES.keys() >= set(purposes):
        raise Refused("invalid_field", f"purposes: choose from {', '.join(PURPOSES)}")
