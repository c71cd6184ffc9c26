"""Deletes expired uploads and unreferenced blobs, partition by partition.

Every round reads the rows first and proposes commands only if there is something to do, so an idle node
writes nothing. Only the partition's leader does this, since one node is enough. The state machine decides
what may be deleted when it applies the command, never this module.

Each node deletes files according to its own rows (`node.blobs.blob_index`), without proposing commands. It
checks a blob soon after a commit that touched its entry in the list of idle blobs, which every `Collect`
does. It checks all files after the start, after a snapshot replaced rows, and now and then, to find blobs
that were collected while the node was offline or busy.

While any node makes a backup, no node proposes to collect blobs (`node.blobs.collection_pause`). The backup's
own node also keeps all files.

If disk space is short, deleting must help at once. The node then checks every few seconds, and collects blobs
that have been unreferenced for some seconds instead of a day, in all partitions, because their leaders may
have enough space. The shorter wait deletes no bytes that are needed: a blob that is being uploaded, or was
uploaded for a later post, is protected by a reservation or a reference, which `CollectSoon` respects as
`Collect` does.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from itertools import compress, islice
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.blobs.blob_index import BlobIndex
from node.blobs.collection_pause import CollectionPause
from node.runtime.database import Database
from node.runtime.leader_tasks import NextTime
from node.runtime.logs import get_logger
from node.social import blob_references
from node.social.keys import IdleBlobKey
from storage.blobs import Blobs, BlobsFull
from storage.rows import Reader
from storage.shard import DAMAGE

log = get_logger("media")

ROUND_INTERVAL_S: Final = 60.0  # upload promises are short-lived; checking the rest as often costs nothing
SHORT_ROUND_INTERVAL_S: Final = 5.0  # while space is short
SHORT_STAGING_KEPT_S: Final = 3600.0  # an upload without a write for this long is abandoned
COLLECT_PARALLEL_MAX: Final = 32  # commands under way: they share the journal's syncs
# After the check for backups. `CollectSoon` requires that a blob has been unreferenced for longer than this,
# so a blob that was in use when a backup began cannot be collected because of an earlier check.
COLLECT_WITHIN_S: Final = blob_references.COLLECT_SOON_AFTER_MS / 2000
ROUNDS_PER_PARTITION_MAX: Final = 50  # commands in one round; the next round continues
STAGING_KEPT_S: Final = 24 * 3600.0
FILE_CHECK_INTERVAL_S: Final = 6 * 3600.0  # between two checks of all files
FILES_PER_BATCH: Final = 500  # checked between two pauses
FILES_PAUSE_S: Final = 0.02  # not urgent: a million files take a minute
TOUCHED_MAX: Final = 100_000  # blobs remembered for a check: 10 MB; beyond that, all files are checked
COLLECTING: Final = (blob_references.Collect, blob_references.CollectSoon)
_IDLE: Final = IdleBlobKey.KIND  # the third byte of such a key; its last bytes are the hash
_HASH_BYTES: Final = blob_references.HASH_BYTES


IsDue = Callable[[Reader, int, int], bool]  # of the rows, a partition and the time in ms


class GarbageCollectorStatistics(msgspec.Struct, frozen=True):
    rounds: int
    collected: int  # files deleted on this node


class GarbageCollector:
    """Deletes expired data. Start `run` in the node's nursery; `rows_changed` receives the engine's
    commits."""

    def __init__(
        self,
        database: Database,
        files: Blobs,
        index: BlobIndex,
        pause: CollectionPause,
        is_short: Callable[[], bool] = lambda: False,
    ) -> None:
        """`is_short` returns whether this node is short of disk space."""
        self._database = database
        self._is_short = is_short
        self._files = files
        self._index = index
        self._pause = pause
        self._collect_until = 0.0
        self._leads = database.router.engine.leads
        self._touched: set[bytes] = set()
        self._next_file_check = 0.0  # the next check of all files
        self._rounds = self._collected = 0
        self._expiries: list[tuple[IsDue, msgspec.Struct]] = []
        self.executed: Counter[type] = Counter()  # commands, since the start

    def expire(self, is_due: IsDue, command: msgspec.Struct) -> None:
        """In each round, propose the command in the partitions in which it is due."""
        self._expiries.append((is_due, command))

    def statistics(self) -> GarbageCollectorStatistics:
        return GarbageCollectorStatistics(self._rounds, self._collected)

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Note the blobs whose rows a commit wrote or removed: they became idle, were referenced again, or
        deleted."""
        self._touched.update([key[-_HASH_BYTES:] for key in keys if key[2] == _IDLE])
        if len(self._touched) > TOUCHED_MAX:
            self._touched.clear()
            self.check_files_soon()

    def check_files_soon(self) -> None:
        """Check all files soon, because rows arrived without a commit."""
        self._next_file_check = 0.0

    async def run(self, partitions: Iterable[int]) -> None:
        """Run until cancelled."""
        partitions = tuple(partitions)
        while True:
            if trio.current_time() >= self._next_file_check:
                self._next_file_check = trio.current_time() + FILE_CHECK_INTERVAL_S
                await self.check_files()
            for partition in partitions:
                await self.round(partition)
                # Lets requests run first if nothing was due and nothing was awaited.
                await trio.lowlevel.checkpoint()
            await self.remove_collected()
            self._rounds += 1
            before = now_ms() / 1000 - (SHORT_STAGING_KEPT_S if self._is_short() else STAGING_KEPT_S)
            await trio.to_thread.run_sync(partial(self._files.sweep_staging, before=before))
            await self._rest()

    async def _rest(self) -> None:
        ends = trio.current_time() + ROUND_INTERVAL_S
        while trio.current_time() < ends:
            await trio.sleep(SHORT_ROUND_INTERVAL_S)
            if self._is_short():
                break

    # --- files -----------------------------------------------------------------------------------------
    async def check_files(self) -> None:
        """Delete the files that no row protects."""
        digests = self._files.digests()
        while batch := await trio.to_thread.run_sync(lambda: list(islice(digests, FILES_PER_BATCH))):
            for digest in await self._remove(batch):
                log.warning("blob_without_a_row", blob=digest.hex())
            await trio.sleep(FILES_PAUSE_S)

    async def remove_collected(self) -> None:
        """Delete the files whose blobs recent commits have collected."""
        touched, self._touched = list(self._touched), set()
        for start in range(0, len(touched), FILES_PER_BATCH):
            digests = touched[start : start + FILES_PER_BATCH]
            if self._database.holdings.absent:  # most are files of other nodes, whose rows are not fetched
                indexes = await trio.to_thread.run_sync(self._files.indexes, digests)
                digests = list(compress(digests, indexes))
            await self._remove(digests)

    async def _remove(self, digests: Iterable[bytes]) -> list[bytes]:
        """Delete those of the files that this node's rows do not protect; return their hashes. Undecided ones
        are checked again later."""
        collected, open_ = self._index.collected(digests)
        self._touched.update(open_)
        removed: list[bytes] = []
        for blob in collected:
            if self._pause.is_local:
                self._touched.add(blob.digest)
                continue
            try:
                if await trio.to_thread.run_sync(self._files.unlink, blob.digest, blob.below):
                    self._collected += 1
                    removed.append(blob.digest)
            except BlobsFull as error:  # some file systems need space to delete a file
                self._touched.add(blob.digest)
                log.warning("blob_not_removed", blob=blob.digest.hex(), reason=str(error))
        return removed

    # --- rows ------------------------------------------------------------------------------------------
    async def round(self, partition: int, *, is_hurried: bool = False) -> None:
        """Carry out everything that is due in one partition, bounded, if this node leads it. If this node is
        short of disk space, or an admin hurries it, also free blobs in partitions that it does not lead."""
        if not self._database.is_reachable(partition):
            return
        try:
            for _ in range(ROUNDS_PER_PARTITION_MAX):
                due: list[msgspec.Struct] = []
                with self._database.read() as rows:
                    if self._leads(partition):
                        due += self._due(rows, partition)
                    if (is_hurried or self._is_short()) and not self._pause.is_local:
                        due += _collectable_soon(rows, partition)
                if any(isinstance(command, COLLECTING) for command in due):
                    self._collect_until = trio.current_time() + COLLECT_WITHIN_S
                    if await self._pause.is_active():
                        due = [command for command in due if not isinstance(command, COLLECTING)]
                if not due:
                    break
                await self._carry_out_all(partition, due)
                await self._database.visible(partition)  # otherwise the next read would find the same work
            else:
                log.info("collection_goes_on", partition=partition)
        except (Postponed, *DAMAGE) as error:
            log.info("collection_postponed", partition=partition, reason=str(error))

    def _due(self, rows: Reader, partition: int) -> list[msgspec.Struct]:
        now = now_ms()
        due = [command for is_due, command in self._expiries if is_due(rows, partition, now)]
        reservations = blob_references.expired_reservations(rows, partition, now)
        if reservations:
            due.append(blob_references.ExpireReservations(tuple(reservations)))
        unconfirmed = blob_references.unconfirmed_since(rows, partition)
        if unconfirmed is not None and unconfirmed <= now - blob_references.SWEEP_AFTER_MS:
            due.append(blob_references.SweepReferences())
        if not self._pause.is_local:
            due += [
                blob_references.Collect(blob) for blob in blob_references.collectable(rows, partition, now)
            ]
        return due

    async def _carry_out_all(self, partition: int, due: list[msgspec.Struct]) -> None:
        """Propose the commands. Raises the first of Overloaded, StorageFull and Unavailable, after all have
        ended."""
        limiter = trio.CapacityLimiter(COLLECT_PARALLEL_MAX)
        failures: list[Exception] = []

        async def one(command: msgspec.Struct) -> None:
            async with limiter:
                if failures:
                    return
                try:
                    await self._carry_out(partition, command)
                except Postponed as failure:
                    failures.append(failure)

        async with trio.open_nursery() as nursery:
            for command in due:
                nursery.start_soon(one, command)
        if failures:
            raise failures[0]

    async def _carry_out(self, partition: int, command: msgspec.Struct) -> None:
        try:
            is_late = trio.current_time() > self._collect_until
            if isinstance(command, COLLECTING) and (is_late or self._pause.is_local):
                return
            await self._database.do(partition, command, object, grows=False)
            self.executed[type(command)] += 1
        except Refused as refusal:  # the blob was referenced again since the rows were read
            log.debug("collection_refused", partition=partition, code=refusal.code)


def _collectable_soon(rows: Reader, partition: int) -> list[msgspec.Struct]:
    digests = blob_references.collectable(
        rows, partition, now_ms(), after_ms=blob_references.COLLECT_SOON_AFTER_MS
    )
    return [blob_references.CollectSoon(blob) for blob in digests]


def has_come(next_ms: NextTime) -> IsDue:
    """Return a function that tells whether the time has come that `next_ms` reads from a partition."""
    return lambda rows, partition, now: (at_ms := next_ms(rows, partition)) is not None and at_ms <= now
