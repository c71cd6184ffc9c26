"""Copies blobs to a backup's destination: from this node, or streamed from the nodes that store them.

Streamed blobs are encrypted and written as they arrive, so they need no space on this node. Their bytes are
hashed on the way. If a node fails in the middle, the next one sends the blob again. Blobs that no reachable
node could send are tried once more at the end, because a node may have been restarted meanwhile.
"""

import os
import threading
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import ExitStack, closing, nullcontext
from functools import partial
from io import FileIO
from typing import Final

import trio

from cluster.blob_replication.fetching import BLOB_IDLE_TIMEOUT_S, BlobArchived, BlobUnavailable, Fetching
from cluster.blob_replication.throttle import Throttle
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import FetchBlob
from node.buckets.retries import PATIENCE_S, patiently
from node.operations.backups.backup_format import CHUNK_BYTES
from node.operations.backups.destination import Destination, NewBlob
from node.operations.backups.encrypted_files import encrypted_size
from node.operations.backups.parallel import Items
from node.operations.backups.portions import (
    LOCAL_BLOBS_MAX,
    REMOTE_BLOBS_MAX,
    ListedBlob,
    Portion,
    in_portions,
    is_tiny,
)
from node.operations.backups.store import NewFile
from node.runtime.logs import get_logger
from node.social.blob_references import blob_partition
from storage.blobs import READ_BYTES, BlobDamaged, BlobMismatch, BlobMissing, Blobs
from storage.file_system_sync import FileSystemSync

log = get_logger("backups")

POSTPONED_MAX: Final = 100_000  # blobs remembered for a second attempt: 15 MB
MISSING_LISTED_MAX: Final = 1000  # hashes of missing blobs in the manifest; more are only counted


class BlobCopier:
    """Copies blobs that the destination does not have yet, and counts them."""

    def __init__(
        self,
        target: Destination,
        names: NewFile,
        blobs: Blobs,
        fetching: Fetching,
        throttle: Throttle,
        listed: Iterable[tuple[bytes, int]],
    ) -> None:
        """`listed`: hash and size of each blob. `names`: the backup's new `names.txt`."""
        blobs_max = LOCAL_BLOBS_MAX if target.store.group_folder else REMOTE_BLOBS_MAX
        self.items: Items[Portion | ListedBlob] = Items(in_portions(listed, blobs_max))
        self._turn = threading.Lock()  # for portions of tiny blobs
        self._target = target
        self._blobs = blobs
        self._fetching = fetching
        self._throttle = throttle
        self._names = names
        self._lock = threading.Lock()  # protects the fields above and below
        self.count = self.bytes = self.new = self.bytes_new = self.streamed = self.missing_count = 0
        self.awaits_restores = False
        self._is_patient = True
        self.missing: list[bytes] = []  # at most MISSING_LISTED_MAX
        self._postponed: list[ListedBlob] = []  # at most POSTPONED_MAX

    async def copy(self, item: Portion | ListedBlob) -> None:
        """Copy a portion from this node, or a blob from another one. Raises OSError if the destination
        fails."""
        if not isinstance(item, ListedBlob):
            absent, copied_bytes = await trio.to_thread.run_sync(self._copy_own, item)
            self.items.add(absent)
            await self._throttle.use(copied_bytes)
        elif await self._stream(item):
            await self._throttle.use(item.size)
        elif len(self._postponed) < POSTPONED_MAX:
            self._postponed.append(item)
        else:
            self._add_missing(item)

    @property
    def postponed(self) -> list[bytes]:
        """The hashes of the blobs that no reachable node could send."""
        return [blob.digest for blob in self._postponed]

    def take_postponed(self) -> Items[ListedBlob]:
        """Return the postponed blobs for `copy_again`."""
        postponed, self._postponed = self._postponed, []
        return Items(postponed)

    async def copy_again(self, blob: ListedBlob) -> None:
        absent, _ = await trio.to_thread.run_sync(self._copy_own, [blob])
        if absent and not await self._stream(blob):
            self._add_missing(blob)

    def sync(self) -> None:
        self._names.finish()
        self._names.place()

    # --- this node's blobs -----------------------------------------------------------------------------
    def _copy_own(self, portion: Portion) -> tuple[list[ListedBlob], int]:
        """Copy blobs that this node has. Returns those that are missing or damaged here, and the size of the
        copied ones."""
        absent: list[ListedBlob] = []
        finished: list[tuple[ListedBlob, NewBlob]] = []
        turn = self._turn if is_tiny(portion) else nullcontext()
        with ExitStack() as cleanup:
            with turn:
                lacking = self._lacking(portion)
                group, folder = None, self._target.store.group_folder
                if folder and len(lacking) > REMOTE_BLOBS_MAX:
                    group = cleanup.enter_context(closing(FileSystemSync(folder)))
                indexes = self._blobs.indexes([blob.digest for blob in lacking])
                for blob, index in zip(lacking, indexes, strict=True):
                    try:
                        new = self._read(blob.digest, index, group)
                    except (BlobMissing, BlobDamaged):
                        absent.append(blob)
                    else:
                        cleanup.callback(new.abandon)
                        finished.append((blob, new))
            if group is not None and finished:
                group.sync()
            with turn if group is not None else nullcontext():
                for blob, new in finished:
                    new.place()
                    self._add(blob, is_new=True)
        return absent, sum(blob.size for blob, _ in finished)

    def _lacking(self, portion: Portion) -> list[ListedBlob]:
        """Return the blobs that the destination lacks, and count the others."""
        lacking: list[ListedBlob] = []
        for blob in portion:
            if self._target.has_blob(blob.digest, blob.size):
                self._add(blob, is_new=False)
            else:
                lacking.append(blob)
        return lacking

    def _read(self, digest: bytes, index: int, group: FileSystemSync | None) -> NewBlob:
        """Copy a blob of this node to a file that is not placed yet. Its hash is compared on the way."""
        with self._blobs.open_unverified(digest, index)[0] as source:
            new = NewBlob(self._target, digest, group)
            try:
                for chunk in read_chunks(source, READ_BYTES):
                    new.write(chunk)
                new.finish()
            except BaseException as error:
                new.abandon()
                if isinstance(error, BlobMismatch | OSError):
                    self._blobs.verify(digest)  # quarantines the file if the fault is its own
                if isinstance(error, BlobMismatch):
                    raise BlobDamaged(f"blob {digest.hex()} changed while it was read") from error
                raise
        return new

    # --- blobs of other nodes --------------------------------------------------------------------------
    async def _stream(self, blob: ListedBlob) -> bool:
        """Copy a blob from its bucket or from another node. Returns whether one had it."""
        if await self._copy_offloaded(blob):
            return True
        links = self._fetching.links
        for node in self._fetching.others(blob_partition(blob.digest)):
            if links is None or not links.reachable(node):
                continue
            try:
                await self._stream_from(node, blob)
            except (PeerUnreachable, PeerSilent, PeerRefused, BlobMismatch) as error:
                log.info("blob_not_streamed", blob=blob.digest.hex(), peer=node.hex(), reason=str(error))
            else:
                self._add(blob, is_new=True)
                self.streamed += 1
                return True
        return False

    async def _copy_offloaded(self, blob: ListedBlob) -> bool:
        """Copy a blob from its bucket, without displacing others from the cache, or else from the cache."""
        fetching = self._fetching
        if fetching.buckets is None or not fetching.buckets.has(blob.digest):
            return False
        try:
            try:
                data = await self._read_offloaded(
                    partial(fetching.buckets.read, blob.digest, bytes, is_urgent=False)
                )
            except BlobUnavailable:
                if not fetching.is_cached(blob.digest):
                    raise
                file = await fetching.open_cached(blob.digest)
                data = await trio.to_thread.run_sync(os.pread, file.fileno(), file.size, 0)
        except (BlobMissing, BlobUnavailable) as error:
            log.warning("blob_not_streamed", blob=blob.digest.hex(), reason=str(error))
            await fetching.restore_if_archived(blob.digest, error)
            self.awaits_restores |= isinstance(error, BlobArchived)
            return False
        await trio.to_thread.run_sync(self._store, blob, data)
        self._add(blob, is_new=True)
        self.streamed += 1
        return True

    async def _read_offloaded(self, read: Callable[[], Awaitable[bytes]]) -> bytes:
        """After one blob has waited in vain, the others do not, or a backup would take days."""
        began = trio.current_time()
        try:
            return await (patiently(read) if self._is_patient else read())
        except BlobUnavailable:
            self._is_patient &= trio.current_time() - began < PATIENCE_S / 2
            raise

    def _store(self, blob: ListedBlob, data: bytes) -> None:
        new = self._write(None, blob.digest, bytearray(data))
        try:
            new.finish()
            new.place()
        finally:
            new.abandon()

    async def _stream_from(self, node: bytes, blob: ListedBlob) -> None:
        links = self._fetching.links
        assert links is not None
        new: NewBlob | None = None
        buffer = bytearray()
        try:
            async with links.stream(node, FetchBlob(blob.digest), idle_s=BLOB_IDLE_TIMEOUT_S) as chunks:
                async for chunk in chunks:
                    buffer += chunk
                    if len(buffer) >= CHUNK_BYTES:
                        new = await trio.to_thread.run_sync(self._write, new, blob.digest, buffer)
                        buffer = bytearray()
            new = await trio.to_thread.run_sync(self._write, new, blob.digest, buffer)
            await trio.to_thread.run_sync(new.finish)
            await trio.to_thread.run_sync(new.place)
        finally:
            if new is not None:
                with trio.CancelScope(shield=True):
                    await trio.to_thread.run_sync(new.abandon)

    def _write(self, new: NewBlob | None, digest: bytes, data: bytearray) -> NewBlob:
        new = new or NewBlob(self._target, digest)
        try:
            new.write(data)
        except BaseException:
            new.abandon()
            raise
        return new

    # --- results ---------------------------------------------------------------------------------------
    def _add(self, blob: ListedBlob, is_new: bool) -> None:
        with self._lock:
            self._names.write(f"{self._target.key.name_of(blob.digest)}\n".encode())
            self.bytes += blob.size
            self.count += 1
            if is_new:
                self.new += 1
                self.bytes_new += encrypted_size(blob.size)

    def _add_missing(self, blob: ListedBlob) -> None:
        self.missing_count += 1
        if len(self.missing) < MISSING_LISTED_MAX:
            self.missing.append(blob.digest)


def read_chunks(file: FileIO, chunk_bytes: int = CHUNK_BYTES) -> Iterator[bytes]:
    while chunk := file.read(chunk_bytes):
        yield chunk
