"""Reads and writes the objects of blobs in the buckets of this node, in a bounded number of threads.

A whole object is in memory while it is transferred, so few large ones are transferred at once. Readers have
other slots than background work. After a bucket was unreachable or silent, reads fail at once for a moment.
"""

from collections import Counter
from collections.abc import Callable
from typing import Final

import trio
from blake3 import blake3

from cluster.blob_replication.copies import name
from cluster.blob_replication.fetching import BlobArchived, BlobUnavailable
from cluster.clock import now_ms
from node.blobs.blob_index import blob_rows
from node.buckets.client import Bucket, split_url
from node.buckets.errors import BucketError
from node.buckets.retries import patiently
from node.buckets.signature import read_key
from node.features.offload.object_format import OVERHEAD_BYTES, ObjectFormat
from node.features.offload.rules import Entry, Policy
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.runtime.settings import SettingsError, Storage
from node.social.blob_references import object_of
from node.social.records import BlobObject, BucketObject

log = get_logger("storage")

LARGE_BYTES: Final = 3 << 19
SMALL_AT_ONCE: Final = 12
LARGE_AT_ONCE: Final = 2
THREADS_MAX: Final = 64  # including those that still wait for a silent bucket after their reader has left
READ_ATTEMPTS: Final = 3
READ_TIMEOUT_S: Final = 4.0  # for a small blob …
SLOW_BYTES_PER_S: Final = 2 << 20  # … and the additional time for larger ones
AVOIDED_S: Final = {"unreachable": 1.0, "slow": 3.0}  # by cause
LOG_INTERVAL_S: Final = 10.0  # between two lines about the same cause
RESTORED_DAYS: Final = 10  # longer than an archive lasts, and than the time between weekly backups
DAY_MS: Final = 24 * 3600 * 1000


def bucket_id(url: str) -> int:
    """Return the number by which rows name a bucket. Raises SettingsError."""
    return int.from_bytes(blake3(" ".join(split_url(url.strip())).encode()).digest(7), "big") or 1


class Slots:
    """Limits the objects that are in memory."""

    def __init__(self) -> None:
        self._small, self._large = trio.Semaphore(SMALL_AT_ONCE), trio.Semaphore(LARGE_AT_ONCE)

    def of(self, size: int) -> trio.Semaphore:
        return self._large if size > LARGE_BYTES else self._small


class ObjectStore:
    """Implements `cluster.blob_replication.fetching.Buckets`. Raises SettingsError for wrong settings."""

    def __init__(self, settings: Storage, secret: bytes, database: Database) -> None:
        self.format = ObjectFormat(secret)
        self.buckets: dict[int, Bucket] = {}
        new = self._open("bucket", settings.bucket_url, settings.bucket_region, settings.bucket_key_file)
        old = self._open(
            "old_bucket",
            settings.old_bucket_url,
            settings.old_bucket_region or settings.bucket_region,
            settings.old_bucket_key_file or settings.bucket_key_file,
        )
        if new == old:
            raise SettingsError("storage.old_bucket_url must be another bucket than storage.bucket_url")
        self.policy = Policy(new, old, int(settings.bucket_after_days * DAY_MS))
        self.ids = self.policy.buckets
        self.on_lost: Callable[[Entry], None] = lambda _: None
        self.errors: Counter[str] = Counter()  # by cause
        self.last_error: BucketError | None = None
        self.last_error_ms = 0
        self.uploads = 0
        self._database = database
        self._urgent, self._background = Slots(), Slots()
        self._threads = trio.CapacityLimiter(THREADS_MAX)
        self._avoided: dict[int, tuple[float, BucketError]] = {}  # by bucket: until when, and why
        self._logged_at: dict[str, float] = {}

    def _open(self, setting: str, url: str, region: str, key_file: str) -> int:
        if not url:
            return 0
        if not key_file:
            raise SettingsError(f"storage.{setting}_url needs storage.{setting}_key_file")
        self.buckets[bucket_id(url)] = Bucket(url, region, read_key(key_file))
        return bucket_id(url)

    async def close(self) -> None:
        for bucket in self.buckets.values():
            bucket.close()

    # --- reading ---------------------------------------------------------------------------------------
    def has(self, digest: bytes) -> bool:
        return self._row(digest) is not None

    def _row(self, digest: bytes) -> BlobObject | None:
        with blob_rows(self._database.read) as rows:
            return object_of(rows, digest)

    async def read[T](self, digest: bytes, use: Callable[[bytes], T], *, is_urgent: bool = True) -> T:
        """Call `use` with the verified bytes, in a thread. Raises BlobUnavailable, from a BucketError."""
        row = self._row(digest)
        if row is None:
            raise BlobUnavailable(f"blob {name(digest)}… has just left its bucket")
        stored, failures = row.object, []
        async with (self._urgent if is_urgent else self._background).of(stored.size):
            # The other buckets are tried too, because an operator may have copied or renamed a bucket.
            for bucket in sorted(self.buckets, key=lambda bucket: bucket != stored.bucket):
                try:
                    return await self._read_from(bucket, (digest, stored), use, is_urgent)
                except BucketError as error:
                    failures.append(error)
        if (newer := self._row(digest)) is not None and newer.object != stored:
            return await self.read(digest, use, is_urgent=is_urgent)
        if archived := next((error for error in failures if error.cause == "archived"), None):
            raise BlobArchived(f"blob {name(digest)}…: {archived}") from archived
        reason = str(failures[0])
        if stored.bucket not in self.buckets:
            reason += "; it was stored in another bucket, which storage.old_bucket_url should name"
        elif failures[0].cause in ("missing", "damaged") and row.verified:
            self.on_lost((digest, stored))
        raise BlobUnavailable(f"blob {name(digest)}…: {reason}") from failures[0]

    async def _read_from[T](self, bucket: int, entry: Entry, use: Callable[[bytes], T], is_urgent: bool) -> T:
        if (avoided := self._avoided.get(bucket)) and trio.current_time() < avoided[0]:
            raise BucketError(self.buckets[bucket].url, avoided[1].cause, str(avoided[1]).partition(": ")[2])
        timeout_s = READ_TIMEOUT_S + entry[1].size / SLOW_BYTES_PER_S if is_urgent else float("inf")
        with trio.move_on_after(timeout_s):
            return await self.call(bucket, lambda: use(self._get(bucket, *entry)))
        error = BucketError(
            self.buckets[bucket].url, "slow", f"it has not sent an object in {timeout_s:.0f} s"
        )
        self._note(bucket, error)
        raise error

    def _get(self, number: int, digest: bytes, stored: BucketObject) -> bytes:
        bucket = self.buckets[number]
        body = bucket.get(
            self.format.name(digest, stored), stored.size + OVERHEAD_BYTES, attempts=READ_ATTEMPTS
        )
        data = self.format.decrypt(digest, body)
        if data is None:
            raise BucketError(bucket.url, "damaged", "it returns other bytes than were stored")
        return data

    # --- background work; raises BucketError -----------------------------------------------------------
    async def write(self, digest: bytes, stored: BucketObject, load: Callable[[], bytes]) -> None:
        """Upload what `load` returns in a thread, read it back, and compare the hash."""

        def write() -> None:
            bucket = self.buckets[stored.bucket]
            bucket.put(self.format.name(digest, stored), self.format.encrypt(digest, load()))
            self._get(stored.bucket, digest, stored)

        async with self._background.of(stored.size):
            await self.call(stored.bucket, write)
        self.uploads += 1

    async def restore(self, digest: bytes) -> bool:
        """Return whether the blob can be read. If not, have its object restored, unless that has begun."""
        row = self._row(digest)
        if row is None:
            return True
        number = row.object.bucket if row.object.bucket in self.buckets else self.ids[0]
        bucket, key = self.buckets[number], self.format.name(digest, row.object)

        def restore() -> bool:
            if state := bucket.request("HEAD", key).headers.get("x-amz-restore"):
                return 'ongoing-request="false"' in state
            try:
                self._get(number, digest, row.object)  # only this tells on all servers whether it is archived
            except BucketError as error:
                if error.cause != "archived":
                    raise
                bucket.restore(key, RESTORED_DAYS)
                return False
            return True

        async with self._background.of(row.object.size):
            return await self.call(number, restore)

    async def delete(self, digest: bytes, stored: BucketObject) -> None:
        bucket = self.buckets[stored.bucket]
        async with self._background.of(0):
            await self.call(stored.bucket, lambda: bucket.delete(self.format.name(digest, stored)))

    async def listing(self, bucket: int, partition: int) -> list[Entry]:
        def entries() -> list[Entry]:
            return [
                (parsed[0], BucketObject(bucket, *parsed[1:], is_original, listed.size - OVERHEAD_BYTES))
                for is_original in (True, False)
                for listed in self.buckets[bucket].list(self.format.folder(partition, is_original))
                if (parsed := self.format.parse(listed.name))
            ]

        return await patiently(lambda: self.call(bucket, entries))

    async def call[T](self, bucket: int, request: Callable[[], T]) -> T:
        """Run a request in a thread, and note its failure."""
        try:
            result = await trio.to_thread.run_sync(request, limiter=self._threads, abandon_on_cancel=True)
        except BucketError as error:
            self._note(bucket, error)
            raise
        self._avoided.pop(bucket, None)
        return result

    def _note(self, bucket: int, error: BucketError) -> None:
        if error.cause == "archived":  # the bucket works as it should
            return
        now = trio.current_time()
        self.errors[error.cause] += 1
        self.last_error, self.last_error_ms = error, now_ms()
        if error.cause in AVOIDED_S:
            self._avoided[bucket] = now + AVOIDED_S[error.cause], error
        if now >= self._logged_at.get(error.cause, now - LOG_INTERVAL_S) + LOG_INTERVAL_S - 1e-3:
            self._logged_at[error.cause] = now
            log.warning("bucket_failed", cause=error.cause, reason=str(error))
