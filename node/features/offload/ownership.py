"""Notices that another node with this one's identity uses the bucket, before anything is deleted there.

Each node keeps a random *mark* in the object `owners/SITE/NODE`, and its last marks in its data directory. It
replaces the mark at each start, after uploads, and every few minutes. Of a node and its clone, the one that
does so second finds a mark that it has not written, and its site becomes a copy. A site that is adopted
replaces the marks of all nodes that are not its members, so the original notices that too.

Earlier versions write no marks. So before the first one, the bucket is searched for objects that the rows do
not know, which only another site with the same lineage can have uploaded. That site may also upload
later. So the lineage ends, its unknown objects are never deleted, and each sweep searches for them again.
"""

import math
import secrets
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

import trio
from blake3 import blake3

from cluster.members import lineages, meta_rows
from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION
from cluster.replication.waiters import Postponed
from node.blobs.services import BlobServices
from node.buckets.errors import BucketError
from node.buckets.retries import patiently
from node.features.copies.state import Copies
from node.features.offload.rules import OffloadRules
from node.runtime.logs import get_logger
from node.runtime.node import Node

if TYPE_CHECKING:
    from node.buckets.client import Bucket
    from node.features.offload.store import ObjectStore

log = get_logger("storage")

OWNERS: Final = "owners/"
MARKS_KEPT: Final = 4  # a request that has failed may still be carried out later
MARK_BYTES: Final = 32  # random hex digits, before the checksum
TICK_S: Final = 5.0
READY_POLL_S: Final = 0.1
RENEWAL_S: Final = 300.0  # without uploads
TRUSTED_S: Final = 2.0  # after the mark was read, for further deletions
FIRST_CHECK_S_MAX: Final = 60.0  # for which mail and the like wait after a start


class Ownership:
    def __init__(self, node: Node, store: "ObjectStore", rules: OffloadRules) -> None:
        self._node = node
        self._copies = node.get(Copies)
        self._store = store
        self._rules = rules
        self._folder = f"{OWNERS}{store.format.site}/"
        self._name = self._folder + node.directory.identity.node_id
        self._checking = trio.Lock()
        self._searched: set[int] = set()
        self._trusted_until = -math.inf
        self._copies.await_bucket(True)

    async def run(self) -> None:
        """Run until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._end_waiting)
            renew_at, state = -math.inf, None
            while True:
                while self._copies.origin.pending or not self._node.database.ready:
                    await trio.sleep(READY_POLL_S)
                now = self._store.uploads, self._copies.standing()
                if (now != state or trio.current_time() >= renew_at) and await self.confirm(renews=True):
                    renew_at, state = trio.current_time() + RENEWAL_S, now
                self._copies.await_bucket(False)
                await trio.sleep(TICK_S)

    async def _end_waiting(self) -> None:
        await trio.sleep(FIRST_CHECK_S_MAX)
        self._copies.await_bucket(False)

    async def confirm(self, *, renews: bool = False, searches: bool = False) -> bool:
        """Return whether the rows now say truly which objects are this site's; False if that is unknown."""
        async with self._checking:
            if self._copies.origin.pending:
                return False
            if not (renews or searches) and trio.current_time() < self._trusted_until:
                return True
            try:
                # Peers refuse the copy of a single member, which must leave the member's mark alone.
                await self._node.database.require_current(META_PARTITION)
                adoption = self._copies.standing().adoption
                is_adopted = adoption != self._copies.origin.adoption
                results = [await self._check_bucket(it, renews, is_adopted) for it in self._store.buckets]
                if is_adopted and all(results):
                    await self._copies.note(adoption=adoption)
                if searches and not adoption:
                    await self._search()
            except (BucketError, Refused, Postponed) as error:
                log.info("bucket_owner_unknown", reason=str(error))
                return False
            self._trusted_until = trio.current_time() + TRUSTED_S
            return True

    async def _check_bucket(self, number: int, renews: bool, is_adopted: bool) -> bool:
        """Return whether the mark was renewed."""
        copies, bucket = self._copies, self._store.buckets[number]
        if copies.standing().copy:  # it owns only what it has uploaded itself
            return False
        mark = await patiently(partial(self._store.call, number, partial(self._read, bucket)))
        # One bucket may have two URLs, so the marks of all count.
        is_own = any(mark in marks for marks in copies.origin.marks.values())
        if not (is_adopted or is_own or (not mark and await self._is_unused(number))):
            await self._give_way(number)
            return False
        try:
            return renews and await self._renew(number, mark, is_adopted)
        except BucketError as error:  # deleting must go on in a full bucket
            log.info("bucket_mark_not_written", reason=str(error))
            return False

    async def _renew(self, number: int, mark: str, is_adopted: bool) -> bool:
        bucket, marks = self._store.buckets[number], self._copies.origin.marks
        current = marks.get(self._store.policy.bucket, ())
        if number == self._store.policy.old_bucket:  # it is to be empty in the end
            if mark and mark not in current:
                await self._store.call(number, partial(bucket.delete, self._name))
            return True
        new = _with_checksum(secrets.token_hex(MARK_BYTES // 2))
        kept = (*(earlier for earlier in current if earlier != mark), *filter(None, (mark, new)))
        if not await self._copies.note(marks=marks | {number: kept[-MARKS_KEPT:]}):
            return False
        with self._node.database.read() as rows:
            members = {self._folder + member.hex() for member in meta_rows.members(rows)}
        others = set(await self._marks(number) if is_adopted else ()) - members
        for name in {self._name, *others}:
            await self._store.call(number, partial(bucket.put, name, new.encode()))
        return True

    def _read(self, bucket: "Bucket") -> str:
        """Return this node's mark; empty if it is missing or damaged, which is no sign of a clone."""
        try:
            mark = bucket.get(self._name, 2 * MARK_BYTES).decode("ascii", "ignore")
        except BucketError as error:
            if error.cause not in ("missing", "damaged"):
                raise
            return ""
        return mark if mark == _with_checksum(mark[:MARK_BYTES]) else ""

    async def _marks(self, number: int) -> list[str]:
        bucket = self._store.buckets[number]
        return await patiently(partial(self._store.call, number, lambda: list(bucket.children(self._folder))))

    async def _is_unused(self, number: int) -> bool:
        """Return whether no other copy seems to have used a bucket in which this node has no mark."""
        known = self._lineages()
        if known.owned and number not in self._searched and not await self._marks(number):
            if await self._has_strangers(number, known.owned):
                return False
            if not self._copies.origin.marks:
                await self._copies.set_lineages(known.owned, lineages.UNMARKED)
        self._searched.add(number)
        return True

    def _lineages(self) -> lineages.Lineages:
        with self._node.database.read() as rows:
            return lineages.read(rows)

    async def _search(self) -> None:
        for number in self._store.buckets:
            unmarked = self._lineages().unmarked
            if unmarked and await self._has_strangers(number, unmarked):
                await self._give_way(number)
                with suppress(BucketError):  # or the original would become a copy when it is upgraded
                    await self._store.call(number, partial(self._store.buckets[number].delete, self._name))

    async def _has_strangers(self, number: int, among: frozenset[int]) -> bool:
        for partition in range(self._node.get(BlobServices).index.partitions):
            has_strangers = await self._rules.has_strangers(number, partition, among)
            if has_strangers is None:
                raise Refused("unavailable", str(self._store.last_error))
            if has_strangers:
                return True
        return False

    async def _give_way(self, number: int) -> None:
        url = self._store.buckets[number].url
        await self._copies.become_copy(f"another copy of it has used the bucket {url}")


def _with_checksum(text: str) -> str:
    return text + blake3(text.encode()).hexdigest(8)
