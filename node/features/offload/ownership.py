"""Notices that another node with this one's identity uses the bucket, before anything is deleted there.

Each node keeps a random *mark* in the object `owners/SITE/NODE`, and its last marks in its data directory. It
replaces the mark at each start, after uploads, and every minute. Of a node and its clone, the one that
does so second finds a mark that it has not written, and its site becomes a copy. A site that is adopted
replaces the marks of all nodes that are not its members, so the original notices that too.

A recent snapshot of a running node still has the current mark, and must not be the first to replace it. So a
node that was not stopped cleanly deletes nothing and leaves the mark alone until a roll call (`roll_call.py`)
has had no answer.

Version 1.0 writes no marks. So before the first one, the bucket is searched for objects that the rows do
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
from node.features.copies.state import DOUBT, DOUBT_ADVICE, Copies
from node.features.offload.roll_call import RollCall, read_text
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
RENEWAL_S: Final = 60.0  # without uploads; an older snapshot is noticed before it sends anything
ANSWER_POLL_S: Final = 4.0  # of a running node, for a question
QUESTION_POLL_S: Final = 1.0  # of a starting node, for the answer
# Three chances to answer. Counting polls, not seconds, lets a slow or failing bucket extend the wait.
SILENT_POLLS: Final = 12
EARLIER_SILENT_POLLS: Final = 320  # earlier versions do not answer, but replace the mark every five minutes
ROLL_CALL_TIMEOUT_S: Final = 30.0  # for which a sweep waits
EARLIER_ROLL_CALL_TIMEOUT_S: Final = 420.0
TRUSTED_S: Final = 2.0  # after the mark was read, for further deletions
FIRST_CHECK_S_MAX: Final = 60.0  # for which mail and the like wait after a start


class Ownership:
    def __init__(self, node: Node, store: ObjectStore, rules: OffloadRules) -> None:
        self._node = node
        self._copies = node.get(Copies)
        self._store = store
        self._rules = rules
        self._folder = f"{OWNERS}{store.format.site}/"
        self._name = self._folder + node.directory.identity.node_id
        self._checking = trio.Lock()
        self._searched: set[int] = set()
        self._trusted_until = -math.inf
        self._roll_calls = {number: RollCall(store, number, self._roll_call_name) for number in store.buckets}
        self._adoption_at_start = self._copies.standing().adoption
        self._copies.await_bucket(True)
        self._copies.roll_call_ended = trio.Event()

    def _roll_call_name(self) -> str:
        site = "-".join(filter(None, (self._store.format.site, self._copies.standing().copy)))
        return f"{OWNERS}roll-calls/{site}/{self._node.directory.identity.node_id}"

    async def run(self) -> None:
        """Run until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._end_waiting)
            await self._call_roll()
            for roll_call in self._roll_calls.values():
                nursery.start_soon(self._answer, roll_call)
            renew_at, state = -math.inf, None
            while True:
                await self._until_ready()
                now = self._store.uploads, self._copies.standing()
                if (now != state or trio.current_time() >= renew_at) and await self.confirm(renews=True):
                    renew_at, state = trio.current_time() + RENEWAL_S, now
                self._copies.await_bucket(False)
                await trio.sleep(TICK_S)

    async def _end_waiting(self) -> None:
        await trio.sleep(FIRST_CHECK_S_MAX)
        self._copies.await_bucket(False)
        self._copies.roll_call_ended.set()
        if self.waits_long:
            await trio.sleep(EARLIER_ROLL_CALL_TIMEOUT_S)
        self._copies.is_roll_call_overdue = self._copies.origin.may_be_snapshot

    async def _until_ready(self) -> None:
        while self._copies.origin.pending or not self._node.database.ready:
            await trio.sleep(READY_POLL_S)

    # --- roll calls ------------------------------------------------------------------------------------
    @property
    def waits_long(self) -> bool:
        """Whether this node may be a snapshot of a version that answers no roll call."""
        return self._copies.origin.may_be_snapshot and not self._copies.origin.answers

    async def _call_roll(self) -> None:
        """Return when this node is no snapshot of a running one, or its site has become a copy."""
        copies = self._copies
        await self._until_ready()
        has_used_bucket = copies.origin.marks or (copies.standing().copy and self._lineages().owned)
        if self.waits_long and has_used_bucket:
            reason = "an earlier version was not stopped cleanly, so deletions in the bucket wait six minutes"
            log.info("roll_call", reason=reason)
        while copies.origin.may_be_snapshot and has_used_bucket:
            is_checked = await self._check()
            copies.await_bucket(False)  # an original that restarts sends its mail at once
            if is_checked and (not copies.origin.may_be_snapshot or await self._poll()):
                break
            await trio.sleep(QUESTION_POLL_S)
        self._trusted_until = -math.inf  # another node of the same roll call may just have taken the mark
        await copies.note(may_be_snapshot=False, answers=True)
        copies.roll_call_ended.set()
        copies.is_roll_call_overdue = False

    async def _poll(self) -> bool:
        """Return whether the roll call has a result."""
        polls_needed = EARLIER_SILENT_POLLS if self.waits_long else SILENT_POLLS
        try:
            for number, roll_call in self._roll_calls.items():
                if await roll_call.poll():
                    await self._give_way(number)
                    return True
            if any(roll_call.silent_polls < polls_needed for roll_call in self._roll_calls.values()):
                return False
        except (BucketError, Refused, Postponed) as error:
            log.debug("roll_call_postponed", reason=str(error))
            return False
        for roll_call in self._roll_calls.values():
            with suppress(BucketError):  # the store reports it
                await roll_call.end()
        return True

    async def _answer(self, roll_call: RollCall) -> None:
        while True:
            await trio.sleep(ANSWER_POLL_S)
            with suppress(BucketError):  # the store reports it
                # A node that its peers or an adoption have replaced must not turn its successor into a copy.
                if await roll_call.is_open() and await self.confirm(renews=True):
                    await roll_call.answer()

    # --- marks -----------------------------------------------------------------------------------------
    async def require_known(self) -> None:
        """Like `confirm`, but thorough, and waits for a roll call. Raises Refused `unavailable`."""
        copies = self._copies
        with trio.move_on_after(EARLIER_ROLL_CALL_TIMEOUT_S if self.waits_long else ROLL_CALL_TIMEOUT_S):
            while copies.origin.may_be_snapshot:
                await copies.changed.wait()
        if await self.confirm(renews=True, searches=True):
            return
        reason = str(self._store.last_error or "")
        if copies.origin.may_be_snapshot:
            reason = "; ".join(filter(None, (DOUBT, reason, DOUBT_ADVICE)))
        reason = reason or "too few nodes are reachable"
        raise Refused("unavailable", f"it is unknown whether the bucket belongs to this site: {reason}")

    async def confirm(self, *, renews: bool = False, searches: bool = False) -> bool:
        """Return whether the rows now say truly which objects are this site's; False if that is unknown."""
        return not self._copies.origin.may_be_snapshot and await self._check(renews=renews, searches=searches)

    async def _check(self, *, renews: bool = False, searches: bool = False) -> bool:
        async with self._checking:
            if self._copies.origin.pending:
                return False
            if not (renews or searches) and trio.current_time() < self._trusted_until:
                return True
            try:
                # A copy of a single member that the peers refuse must leave the member's mark alone.
                await self._node.database.require_current(META_PARTITION)
                adoption = self._copies.standing().adoption
                is_adopted = adoption != self._copies.origin.adoption
                # An earlier adoption may be that of the original, just before the snapshot was made.
                if adoption != self._adoption_at_start and self._copies.origin.may_be_snapshot:
                    await self._copies.note(may_be_snapshot=False)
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
        if mark and not (is_adopted or is_own or copies.holds_mark) and await copies.majority_holds_marks():
            is_own = True  # only this member was set back, and its peers have accepted it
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
        self._copies.holds_mark = True
        return True

    def _read(self, bucket: Bucket) -> str:
        """Return this node's mark; empty if it is missing or damaged, which is no sign of a clone."""
        mark = read_text(bucket, self._name)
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
