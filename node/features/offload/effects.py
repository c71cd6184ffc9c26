"""Carries out the `Effects` of the rules on a running node."""

import os
import secrets
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgspec
import trio
from blake3 import blake3

from cluster.blob_replication.fetching import BlobUnavailable
from cluster.blob_replication.placement import NotEnoughCopies
from cluster.clock import now_ms
from cluster.members import lineages, meta
from cluster.partition.keys import META_PARTITION
from node.blobs.services import BlobServices
from node.buckets.errors import BucketError
from node.features.offload.commands import BATCH_MAX
from node.features.offload.ownership import Ownership
from node.features.offload.rules import Entry, Release
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.records import BucketObject
from storage.blobs import BlobDamaged, BlobMissing, BlobsFull
from storage.shard import Snapshot

if TYPE_CHECKING:
    from node.features.offload.store import ObjectStore

log = get_logger("storage")

PRESSED_BYTES: Final = 1 << 30  # with less room, and less than the data takes, blobs move whatever their age
PAUSE_S: Final = 0.5  # of moves after a failure of the bucket; doubles
PAUSE_S_MAX: Final = 15.0
REST_S: Final = 0.002
AT_ONCE: Final = 8  # blobs of one batch
UPLOADS_AT_ONCE: Final = 12  # of all batches
STAGGER_S: Final = 0.05  # next to clients, an upload waits so long for the one before it
FETCHED_AT_ONCE: Final = 8  # blobs that move, and are not on this node's disk …
FETCHED_BYTES: Final = 2 << 20  # … of which those above this size move one by one


class NodeEffects:
    def __init__(self, node: Node, store: ObjectStore | None) -> None:
        """Without a store, only `release` of the rules may be used."""
        self._node = node
        self._database = node.database
        self._services = node.get(BlobServices)
        self._optional_store = store
        self._resting, self._beginning = trio.Lock(), trio.Lock()
        self._fetched, self._fetched_large = trio.Semaphore(FETCHED_AT_ONCE), trio.Semaphore(1)
        self._uploads, self._starting = trio.Semaphore(UPLOADS_AT_ONCE), trio.Lock()
        self._last_written = trio.Event()
        self._last_written.set()
        self._pause_s = self._paused_until = 0.0
        self.failing_since: float | None = None  # when uploads began to fail
        self.moved = self.moved_bytes = self.deleted = self.released_bytes = 0
        self.withheld = 0  # deletions, while it was unknown whose the bucket is

    @property
    def _store(self) -> ObjectStore:
        assert self._optional_store is not None
        return self._optional_store

    def now_ms(self) -> int:
        return now_ms()

    def read(self) -> Snapshot:
        return self._database.read()

    def is_pressed(self) -> bool:
        space, cached = self._node.disk_space, self._node.blob_cache.statistics().bytes
        return space.is_short() or space.room_bytes < min(PRESSED_BYTES, space.used_bytes - cached)

    def batch_max(self) -> int:
        if self.failing_since is None:
            return BATCH_MAX
        return int(trio.current_time() >= self._paused_until)

    async def rest(self) -> None:
        async with self._resting:
            await trio.sleep(REST_S)

    # --- rows ------------------------------------------------------------------------------------------
    async def execute(self, partition: int, command: msgspec.Struct, result: Any = None) -> Any:
        done = await self._database.do(partition, command, result, grows=False)
        await self._database.require_visible(partition)
        return done.result

    async def require_current(self, partition: int) -> None:
        await self._database.require_current(partition, META_PARTITION)

    async def set(self, setting: str, value: str) -> None:
        """Change a setting of the meta group."""
        command = meta.encode(meta.SetSetting(setting, value))
        await self._database.router.execute(META_PARTITION, command, grows=False)
        await self._database.require_visible(META_PARTITION)

    def lineages(self) -> lineages.Lineages:
        with self.read() as rows:
            return lineages.read(rows)

    async def lineage(self) -> int:
        async with self._beginning:
            if not self.lineages().current:
                await self.require_current(META_PARTITION)
            if not self.lineages().current:
                await self.set(lineages.setting(secrets.randbits(62) + 1), lineages.CURRENT)
            return self.lineages().current

    # --- buckets ---------------------------------------------------------------------------------------
    async def upload(self, objects: Sequence[Entry]) -> Sequence[Entry]:
        return await self._each(objects, self._upload)

    async def _upload(self, digest: bytes, stored: BucketObject) -> None:
        # Only blobs that can start ask the throttle, or all that wait would pass at an outdated rate.
        async with self._uploads:
            async with self._starting:
                await self._throttle(stored.size)
                if self._services.throttle.has_clients and not self.is_pressed():
                    with trio.move_on_after(STAGGER_S):
                        await self._last_written.wait()
                written = self._last_written = trio.Event()
            try:
                await self._write(digest, stored)
            finally:
                written.set()

    async def _write(self, digest: bytes, stored: BucketObject) -> None:
        try:
            try:
                await self._store.write(digest, stored, partial(self._load, digest))
            except (BlobMissing, BlobDamaged):
                async with self._fetched_large if stored.size > FETCHED_BYTES else self._fetched:
                    await self._store.write(digest, stored, await self._fetch(digest))
        except BucketError:
            self._pause()
            raise
        self.failing_since, self._pause_s = None, 0.0
        self.moved += 1
        self.moved_bytes += stored.size

    def _load(self, digest: bytes) -> bytes:
        """Read a file, without displacing those that clients read from the verified ones."""
        with self._node.blobs.open_unverified(digest)[0] as file:
            data = file.readall()
        if blake3(data).digest() != digest:
            self._node.blobs.verify(digest)  # moves it to quarantine
            raise BlobDamaged(f"blob {digest.hex()} changed while it was read")
        return data

    async def _fetch(self, digest: bytes) -> Callable[[], bytes]:
        """Find a blob in its bucket, in the cache or on another node. Return a function that reads it."""
        fetching = self._services.fetching
        if self._store.has(digest) and not fetching.is_cached(digest):
            with suppress(BlobUnavailable):  # the next attempt reports it
                data = await self._store.read(digest, bytes, is_urgent=False)
                return lambda: data
        try:
            file = await fetching.open_cached(digest)
        except BlobUnavailable as error:
            await fetching.restore_if_archived(digest, error)
            raise
        return lambda: os.pread(file.fileno(), file.size, 0)

    async def _throttle(self, size: int) -> None:
        if not self.is_pressed():  # else clients would soon be rejected
            await self._services.throttle.use(size)

    def _pause(self) -> None:
        now = trio.current_time()
        if self.failing_since is None:
            self.failing_since = now
        if now >= self._paused_until:
            self._pause_s = min(PAUSE_S_MAX, 2 * self._pause_s or PAUSE_S)
            self._paused_until = now + self._pause_s

    async def delete(self, objects: Sequence[Entry]) -> Sequence[Entry]:
        if not await self._node.get(Ownership).confirm():
            self.withheld += len(objects)
            return ()
        owned = self.lineages().owned  # none, if the site has just turned out to be a copy
        deleted = await self._each([it for it in objects if it[1].lineage in owned], self._store.delete)
        self.deleted += len(deleted)
        return deleted

    async def listing(self, bucket: int, partition: int) -> Sequence[Entry] | None:
        try:
            return await self._store.listing(bucket, partition)
        except BucketError:  # the store reports it
            return None

    async def bring_back(self, objects: Sequence[Entry]) -> Sequence[Entry]:
        return await self._each(objects, self._bring_back)

    async def _bring_back(self, digest: bytes, stored: BucketObject) -> None:
        services, blobs = self._services, self._node.blobs
        async with self._fetched_large if stored.size > FETCHED_BYTES else self._fetched:
            await self._throttle(stored.size)
            reference = services.index.reference(digest)
            if reference is None:
                raise BlobMissing(f"blob {digest.hex()} was deleted")
            if self._node.disk_space.is_short():
                raise BlobsFull("this node has too little space to take photos back from the bucket")
            hold = partial(trio.to_thread.run_sync, blobs.raise_index, digest, reference.index)
            if not await hold():
                await services.fetching.fetch(digest)
                if not await hold():
                    raise BlobMissing(f"blob {digest.hex()} was removed while it was fetched")
            await services.placement.place(digest, stored.size, reference.index)
        self.moved += 1
        self.moved_bytes += stored.size

    async def _each(
        self, objects: Sequence[Entry], step: Callable[[bytes, BucketObject], Awaitable[None]]
    ) -> list[Entry]:
        """Return the objects for which the step succeeds. A bucket that fails is not tried again."""
        rest, done, failed = iter(objects), list[Entry](), set[int]()

        async def work() -> None:
            for digest, stored in rest:
                if stored.bucket in failed:
                    continue
                try:
                    await step(digest, stored)
                except BucketError:  # the store reports it
                    failed.add(stored.bucket)
                except (
                    BlobMissing,
                    BlobDamaged,
                    BlobUnavailable,
                    BlobsFull,
                    NotEnoughCopies,
                    OSError,
                ) as error:
                    log.warning("blob_not_moved", blob=digest.hex(), reason=str(error))
                else:
                    done.append((digest, stored))

        async with trio.open_nursery() as nursery:
            for _ in objects[:AT_ONCE]:
                nursery.start_soon(work)
        return done

    # --- files -----------------------------------------------------------------------------------------
    async def release(self, files: Sequence[Release]) -> None:
        caches = not self.is_pressed()
        async with trio.open_nursery() as nursery:  # each deletion waits for a sync
            for first in range(min(AT_ONCE, len(files))):
                nursery.start_soon(self._release_some, files[first::AT_ONCE], caches)

    async def _release_some(self, files: Sequence[Release], caches: bool) -> None:
        sizes = await trio.to_thread.run_sync(lambda: [self._release(file, caches) for file in files])
        self.released_bytes += sum(sizes)

    def _release(self, file: Release, caches: bool) -> int:
        """Delete a file, and return its size. What pages show stays in the cache, if there is space."""
        blobs = self._node.blobs
        try:
            size = blobs.size(file.digest)
            if caches and not file.is_original:
                with suppress(BlobsFull, OSError):  # the cache is optional
                    self._node.blob_cache.take_over(blobs, file.digest, file.below)
            return size if blobs.unlink(file.digest, file.below) else 0
        except (BlobMissing, BlobDamaged, BlobsFull, OSError) as error:
            log.info("blob_not_removed", blob=file.digest.hex(), reason=str(error))
            return 0
