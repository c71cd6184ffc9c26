"""Runs the rules at the right times, and reports their state.

A node works for the partitions that it leads, and while its disk fills up for all that it owns. It reads all
blobs of a partition when it begins, and again when the oldest waiting one is due. In between it follows
changed rows. Once a week, one node compares the buckets with the rows.
"""

import math
import random
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.members import lineages, meta_rows
from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION
from cluster.replication.waiters import Postponed
from node.blobs.services import BlobServices
from node.features.copies.state import Copies
from node.features.notifications.admin_alerts import AdminAlerts
from node.features.offload import reads
from node.features.offload.commands import DoubtObjects
from node.features.offload.effects import NodeEffects
from node.features.offload.object_format import PREFIXES
from node.features.offload.ownership import Ownership
from node.features.offload.rules import RETRY_MS, ROWS_AT_ONCE, Entry, Move, OffloadRules, Swept
from node.features.offload.store import ObjectStore
from node.runtime.activity import sleep_until_next
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.supervision import Skipped
from node.social.blob_references import HASH_BYTES, blob_partition
from node.social.feature_levels import Level
from node.social.keys import LooseObjectKey

log = get_logger("storage")

PARTITIONS_AT_ONCE: Final = 16
TICK_S: Final = 1.0
DELAY_S: Final = 0.02  # collects changes
NOTED_MAX: Final = 400  # blobs of a partition; above it, all its blobs are read again
SCAN_GAP_MS_MAX: Final = 6 * 3600 * 1000  # a blob moves late by this, or by a tenth of its age, at most
LOST_MAX: Final = 1000  # objects that readers have missed, and that are not in doubt yet
FREEING_S: Final = 15.0  # a full disk from which nothing has left for so long stays full
VERDICT_TIMEOUT_S: Final = 10.0
ALERT_AFTER_S: Final = 30.0
ALERT_INTERVAL_S: Final = 5.0
LISTED: Final = "bucket_listed"  # a setting of the meta group: the lineage at the last listing
LISTING_INTERVAL_MS: Final = 7 * 24 * 3600 * 1000
LISTING_CHECK_S: Final = 3600.0  # on average


class PrefixStatistics(msgspec.Struct, frozen=True):
    bucket: str  # its URL; empty for a bucket that this node's settings do not name
    prefix: str
    objects: int
    bytes: int


class OffloadStatistics(msgspec.Struct, frozen=True):
    """`prefixes` and `is_inheriting` describe the site, all others this node since its start."""

    prefixes: tuple[PrefixStatistics, ...]
    is_inheriting: bool  # some objects are not deleted until an admin adopts them
    backlog: int  # blobs that are due, in the partitions for which this node works, as far as they were read
    backlog_bytes: int
    moved: int
    moved_bytes: int
    released_bytes: int
    deleted: int
    requests: dict[str, int]  # by method
    errors: dict[str, int]  # by cause
    last_error: str
    last_error_ms: int
    is_failing: bool  # the last upload has failed
    last_sweep: Swept | None


@dataclass
class _Work:
    """What is to be done in a partition. Times are Unix ms."""

    scan_at: float = 0
    tidy_at: float = 0
    noted: dict[bytes, int] = field(default_factory=dict)  # hash → when to check it
    sizes: dict[bytes, int] = field(default_factory=dict)  # of the noted blobs that are backlog
    unnoted: tuple[int, int] = (0, 0)  # number and bytes of the backlog that a scan has yet to move
    is_running: bool = False

    def note(self, digest: bytes, at_ms: int) -> bool:
        if digest in self.noted or len(self.noted) < NOTED_MAX:
            self.noted[digest] = min(at_ms, self.noted.get(digest, at_ms))
            return True
        self.scan_at = min(self.scan_at, at_ms + RETRY_MS)
        return False

    @property
    def move_at(self) -> float:
        return min(self.scan_at, min(self.noted.values(), default=math.inf))


class Mover:
    def __init__(self, node: Node, store: ObjectStore, effects: NodeEffects, rules: OffloadRules) -> None:
        self.store = store
        self._node = node
        self._services = node.get(BlobServices)
        self._effects = effects
        self._rules = rules
        self._partitions = range(self._services.index.partitions)
        self._work: dict[int, _Work] = {}  # the one that has waited longest first
        self._running = 0
        self._was_pressed = False
        self._released_bytes, self._freeing_until = 0, trio.current_time() + FREEING_S
        self._changed = trio.Event()
        self._sweeping = trio.Lock()
        self._lost: set[Entry] = set()
        self._last_sweep: Swept | None = None
        store.on_lost = self._note_lost

    def statistics(self, *, with_prefixes: bool = True) -> OffloadStatistics:
        """There are no prefixes while no holder of a partition answers."""
        store, effects = self.store, self._effects
        try:
            with effects.read() as rows:
                totals = reads.totals(rows, self._partitions if with_prefixes else range(0))
        except Postponed as error:
            log.info("objects_not_counted", reason=str(error))
            totals = {}
        urls = {number: bucket.url for number, bucket in store.buckets.items()}
        return OffloadStatistics(
            prefixes=tuple(
                PrefixStatistics(urls.get(bucket, ""), PREFIXES[is_original], total.objects, total.bytes)
                for (bucket, is_original), total in sorted(totals.items())
            ),
            is_inheriting=bool(effects.lineages().inherited),
            backlog=sum(len(work.sizes) + work.unnoted[0] for work in self._work.values()),
            backlog_bytes=sum(sum(work.sizes.values()) + work.unnoted[1] for work in self._work.values()),
            moved=effects.moved,
            moved_bytes=effects.moved_bytes,
            released_bytes=effects.released_bytes,
            deleted=effects.deleted,
            requests=dict(sum((bucket.requests.copy() for bucket in store.buckets.values()), Counter[str]())),
            errors=dict(store.errors),
            last_error=str(store.last_error or ""),
            last_error_ms=store.last_error_ms,
            is_failing=effects.failing_since is not None,
            last_sweep=self._last_sweep,
        )

    # --- events ----------------------------------------------------------------------------------------
    def rows_changed(self, keys: Iterable[bytes]) -> None:
        now = now_ms()
        for key in keys:
            if (work := self._work.get(int.from_bytes(key[:2], "big"))) is None:
                continue
            if key[2] == LooseObjectKey.KIND:
                work.tidy_at = 0
            else:
                work.note(key[-HASH_BYTES:], now)
            self._changed.set()

    def hurry(self) -> None:
        self._changed.set()

    def _note_lost(self, entry: Entry) -> None:
        if len(self._lost) < LOST_MAX:
            self._lost.add(entry)
            self._changed.set()

    # --- moving ----------------------------------------------------------------------------------------
    async def run(self) -> None:
        """Run until cancelled."""
        self._work, self._running = {}, 0
        async with trio.open_nursery() as nursery:
            while True:
                self._changed = trio.Event()
                if self._is_possible():
                    self._note_progress()
                    self._choose_partitions()
                    self._start_due(nursery)
                    while self._lost:
                        nursery.start_soon(self._doubt, self._lost.pop())
                with trio.move_on_after(TICK_S):
                    await self._changed.wait()
                    await trio.sleep(DELAY_S)

    def is_freeing_space(self) -> bool:
        """Return whether a full disk will probably have space again in a moment."""
        is_working = bool(self.store.policy.bucket) and self._effects.failing_since is None
        return is_working and trio.current_time() < self._freeing_until

    def _note_progress(self) -> None:
        before, self._released_bytes = self._released_bytes, self._effects.released_bytes
        if self._released_bytes > before or not self._node.disk_space.full():
            self._freeing_until = trio.current_time() + FREEING_S

    def _is_possible(self) -> bool:
        database = self._node.database
        return database.ready and database.level >= Level.STRICT and self._node.get(Copies).is_decided

    def _choose_partitions(self) -> None:
        is_pressed = bool(self.store.policy.bucket) and self._effects.is_pressed()
        leads, owns = self._node.engine.leads, self._services.fetching.owns
        for partition in self._partitions:
            work = self._work.get(partition)
            if not (leads(partition) or (is_pressed and owns(partition))):
                if work is not None and not work.is_running:
                    del self._work[partition]
            elif work is None:
                self._work[partition] = _Work()
            elif is_pressed and not self._was_pressed and self.store.policy.after_ms:
                work.scan_at = 0
        self._was_pressed = is_pressed

    def _start_due(self, nursery: trio.Nursery) -> None:
        now, effects = now_ms(), self._effects
        is_failing = effects.failing_since is not None
        may_move = effects.batch_max() > 0
        for partition, work in list(self._work.items()):
            if self._running >= PARTITIONS_AT_ONCE:
                return
            if work.is_running:
                continue
            moves = may_move and work.move_at <= now
            if moves or work.tidy_at <= now:
                may_move = may_move and not (moves and is_failing)  # one upload tests a failing bucket
                work.is_running = True
                self._running += 1
                self._work[partition] = self._work.pop(partition)
                nursery.start_soon(self._work_on, partition, work, moves)

    async def _work_on(self, partition: int, work: _Work, moves: bool) -> None:
        try:
            if moves:
                await self._move_noted(partition, work)
                if work.scan_at <= now_ms():
                    await self._scan(partition, work)
            if work.tidy_at <= now_ms():
                work.tidy_at = math.inf
                _, again_ms = await self._rules.tidy(partition)
                work.tidy_at = min(work.tidy_at, again_ms or math.inf)
        except (Postponed, Refused) as error:
            log.info("offload_postponed", partition=partition, reason=str(error))
            work.scan_at = work.tidy_at = now_ms() + TICK_S * 1000
        finally:
            work.is_running = False
            self._running -= 1
            self._changed.set()

    async def _move_noted(self, partition: int, work: _Work) -> None:
        now = now_ms()
        due = [digest for digest, at_ms in work.noted.items() if at_ms <= now]
        for start in range(0, len(due), ROWS_AT_ONCE):
            digests = due[start : start + ROWS_AT_ONCE]
            for digest in digests:
                del work.noted[digest]
                work.sizes.pop(digest, None)
            await self._move(partition, work, digests)

    async def _scan(self, partition: int, work: _Work) -> None:
        """Count the backlog of a partition, and then move it."""
        work.scan_at, work.unnoted = math.inf, (0, 0)
        beyond, starts = b"", []
        while digests := self._rules.blobs(partition, beyond):
            moves = self._rules.plan(digests)
            self._postpone(work, [move for move in moves if move.is_young])
            if sizes := [move.size for move in moves if not move.is_young and move.digest not in work.sizes]:
                starts.append((beyond, digests[-1], len(sizes), sum(sizes)))
                work.unnoted = work.unnoted[0] + len(sizes), work.unnoted[1] + sum(sizes)
            beyond = digests[-1]
            await self._effects.rest()
        for beyond, last, count, size in starts:
            if not self._effects.batch_max():
                work.scan_at = min(work.scan_at, now_ms() + RETRY_MS)
                return
            while beyond < last and (digests := self._rules.blobs(partition, beyond)):
                beyond = digests[-1]
                await self._move(partition, work, [digest for digest in digests if digest <= last])
            work.unnoted = work.unnoted[0] - count, work.unnoted[1] - size

    async def _move(self, partition: int, work: _Work, digests: list[bytes]) -> None:
        moves = self._rules.plan(digests)
        left = await self._rules.move(partition, moves)
        for digest in {move.digest for move in left}.intersection(work.noted):
            del work.noted[digest]  # its own commands must not bring a failed move forward
        self._postpone(work, left)
        await self._effects.rest()

    def _postpone(self, work: _Work, moves: list[Move]) -> None:
        earliest_ms = now_ms() + min(SCAN_GAP_MS_MAX, self.store.policy.after_ms // 10)
        for move in moves:
            if move.is_young:
                work.scan_at = min(work.scan_at, max(move.at_ms, earliest_ms))
            elif work.note(move.digest, move.at_ms):
                work.sizes[move.digest] = move.size

    async def _doubt(self, entry: Entry) -> None:
        try:
            await self._effects.execute(blob_partition(entry[0]), DoubtObjects((entry,)))
        except (Postponed, Refused) as error:  # the next reader reports it again
            log.info("offload_postponed", reason=str(error))
        await self._alert_lost(entry[1].bucket)

    # --- sweeping --------------------------------------------------------------------------------------
    async def sweep(self, *, adopts: bool = False) -> Swept:
        """Collect deleted blobs without the usual delay, delete their objects, and compare the buckets with
        the rows. Raises Refused `unavailable` if a bucket fails, and the router's errors."""
        copies = self._node.get(Copies)
        with trio.move_on_after(VERDICT_TIMEOUT_S):
            while copies.origin.pending:
                await copies.changed.wait()
        if adopts:
            await copies.adopt()
            await self._effects.require_current(META_PARTITION)
            known = self._effects.lineages()
            for lineage in known.inherited | known.unmarked:
                await self._effects.set(lineages.setting(lineage), lineages.ADOPTED)
        ownership, before, withheld = self._node.get(Ownership), self._effects.deleted, self._effects.withheld
        # Only a sweep that has something to delete waits for minutes.
        swept = await self._collect_and_compare() if ownership.waits_long else None
        if swept is None or self._effects.withheld > withheld:
            await ownership.require_known()
            swept = await self._collect_and_compare()
        swept.deleted = self._effects.deleted - before
        return swept

    async def _collect_and_compare(self) -> Swept:
        for _ in range(2):  # a large blob, and then its parts
            for partition in self._partitions:
                await self._services.garbage_collector.round(partition, is_hurried=True)
            await trio.sleep(10 * DELAY_S)
        for partition in self._partitions:
            await self._rules.tidy(partition)
        return await self._compare()

    async def _compare(self) -> Swept:
        async with self._sweeping:
            swept, skipped = Swept(), Skipped("bucket listing")
            for bucket in self.store.buckets:
                missing = swept.missing
                for partition in self._partitions:
                    with skipped.if_unavailable(partition):
                        if not await self._rules.compare(bucket, partition, swept):
                            raise Refused("unavailable", str(self.store.last_error))
                if swept.missing > missing:
                    await self._alert_lost(bucket)
            if skipped:
                raise Refused("unavailable", f"{len(skipped)} partitions are unreachable, and were left out")
            await self._effects.set(LISTED, f"{await self._effects.lineage():x}")
            self._last_sweep = swept
            log.info("bucket_listed", **msgspec.structs.asdict(swept))
            return swept

    async def list_weekly(self) -> None:
        """Run until cancelled."""
        while True:
            while not self._is_possible() or self._node.get(Copies).origin.may_be_snapshot:
                await trio.sleep(TICK_S)
            try:
                if self._is_listing_due() and (await self._compare()).kept:
                    await self._node.get(Ownership).confirm(searches=True)
            except (Postponed, Refused) as error:
                log.warning("bucket_not_listed", reason=str(error))
            await trio.sleep(random.uniform(0.5, 1.5) * LISTING_CHECK_S)

    def _is_listing_due(self) -> bool:
        """Return whether a week has passed, or the site was restored since."""
        with self._effects.read() as rows:
            known, stored = lineages.read(rows), meta_rows.settings(rows)
        last = stored.get(LISTED)
        if last is None or int(last.value, 16) not in known.owned:
            if known.inherited:
                return True
            last = stored.get(lineages.setting(known.current or max(known.unmarked, default=0)))
        return last is not None and now_ms() - last.at_ms >= LISTING_INTERVAL_MS

    # --- alerts ----------------------------------------------------------------------------------------
    async def watch(self) -> None:
        """Alert the admins of lasting failures, until cancelled."""
        store, errors, since = self.store, 0, math.inf
        while True:
            await sleep_until_next(ALERT_INTERVAL_S)
            now = trio.current_time()
            if store.errors.total() > errors:
                errors, since = store.errors.total(), min(since, now)
                if store.last_error is not None and now - since >= ALERT_AFTER_S:
                    detail = f"{store.last_error}. New photos stay on the disks until it works again"
                    await self._alert(detail, store.last_error.cause)
            elif now_ms() - store.last_error_ms > ALERT_AFTER_S * 1000:
                since = math.inf
            if known := self._effects.lineages().inherited:
                detail = (
                    "This site was copied, restored or recovered, so it deletes no earlier objects from its "
                    "bucket. If the original site no longer runs, use `heliograph storage sweep --adopt`"
                )
                await self._alert(detail, f"inherited {max(known)}")

    async def _alert_lost(self, bucket: int) -> None:
        detail = (
            f"bucket {self.store.buckets[bucket].url}: objects are missing or damaged. Copies on nodes "
            "replace them. `heliograph storage sweep` counts the rest, which a backup can restore"
        )
        log.error("objects_lost", reason=detail)
        await self._alert(detail, "lost")

    async def _alert(self, detail: str, cause: str) -> None:
        await self._node.get(AdminAlerts).tell("bucket", detail, cause=cause)
