"""Restores photos from a backup into the running cluster.

A restored data directory may contain only rows, so that it fits on one machine and starts soon. The other
machines join it, and then the photos are restored: for each blob that rows refer to, the nodes that should
store it are asked whether they have it. If not, this node stores its own copy, and offers the blob to the
others, which fetch it from here. Blobs for others are read from the backup while they are sent, and need no
space on this node.

Every receiver compares the hash before it stores a blob. Stored blobs are skipped, so an interrupted restore
continues where it ended, and several nodes can restore from copies of the backup at the same time. Each of
them begins with other partitions.
"""

import random
import time
from collections.abc import AsyncGenerator, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.blob_replication.copies import BlobReference, rotated
from cluster.blob_replication.fetching import TRANSFER_TIMEOUT_S, Fetching
from cluster.blob_replication.throttle import Throttle
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import OfferBlob
from cluster.replication.engine import Engine
from node.blobs.blob_index import BlobIndex
from node.buckets.errors import BucketError
from node.operations.backups.backup_format import (
    CHUNK_BYTES,
    MANIFEST,
    Backup,
    BackupError,
    Manifest,
    hash_chunks,
    open_backup,
)
from node.operations.backups.destination import describe
from node.operations.backups.encrypted_files import FileRejected
from node.operations.backups.locations import Location
from node.operations.backups.missing_photos import MissingPhoto, photos_of
from node.operations.backups.parallel import Items, process_some
from storage import presence
from storage.blobs import BlobMismatch, Blobs, BlobsFull, BlobTooLarge
from storage.space import mib

PAGE: Final = 200  # rows read, and blobs asked for, at the same time; this takes about 1 ms
REQUEST_TIMEOUT_S: Final = 10.0
EARLIER_TIMEOUT_S: Final = 10.0  # an interrupted restore ends when the node notices that its client is gone
MISSING_LISTED_MAX: Final = 1000
PEER_ERRORS: Final = (PeerUnreachable, PeerSilent, PeerRefused)


class PhotoProgress(msgspec.Struct, frozen=True, tag="advance"):
    """The progress of a restore, in blobs that were checked."""

    done: int
    total: int
    restored: int
    bytes: int  # restored
    seconds_left: int | None  # None while it cannot be estimated


class PhotosRestored(msgspec.Struct, frozen=True, tag="restored"):
    """All blobs were checked. The restore is complete if `missing_count` and `failed` are 0."""

    restored: int
    bytes: int
    present: int  # were stored already
    missing_count: int  # neither on a node nor intact in the backup
    missing: tuple[MissingPhoto, ...]  # some of the photos to which these belong
    failed: int  # could not be stored, or not be checked
    errors: dict[str, str]  # by the id of the node
    seconds: float


class PhotosFailed(msgspec.Struct, frozen=True, tag="failed"):
    """The restore ended early. Restored blobs stay."""

    reason: str


PhotoLine = PhotoProgress | PhotosRestored | PhotosFailed  # a line of the node's response


@dataclass(frozen=True)
class RestoreTarget:
    """The parts of a running node that a restore uses."""

    me: bytes
    engine: Engine
    blobs: Blobs
    index: BlobIndex
    fetching: Fetching
    throttle: Throttle
    room_bytes: int  # space for blobs on this node


class _Page(NamedTuple):
    partition: int
    references: Sequence[BlobReference]


class _Lacking(NamedTuple):
    """A blob, and the nodes that should store it but do not."""

    reference: BlobReference
    nodes: Sequence[bytes]


async def restore_photos(
    target: RestoreTarget, folder: Location, passphrase: str
) -> AsyncGenerator[PhotoProgress | PhotosRestored]:
    """Restore the photos that the cluster lacks from the backup in `folder`. Iterate to the end, or close the
    generator to stop. Raises one of FAILURES."""
    fetching = target.fetching
    if fetching.has_peers and not target.engine.is_ready():
        raise BackupError("this node is still receiving data from others: try again when it is ready")
    backup = await trio.to_thread.run_sync(open_backup, folder, passphrase)
    with trio.move_on_after(EARLIER_TIMEOUT_S):
        while fetching.send_from_backup is not None:
            await trio.sleep(0.1)
    if fetching.send_from_backup is not None:
        raise BackupError("this node is restoring photos already")
    _check_space(target, backup.manifest)
    restore = _PhotoRestore(target, backup)
    fetching.send_from_backup = restore.send
    try:
        yield restore.progress()
        while await process_some(restore.items, restore.process):
            yield restore.progress()
        yield restore.result()
    finally:
        fetching.send_from_backup = None


def _check_space(target: RestoreTarget, manifest: Manifest) -> None:
    """Raise BackupError if this node should store more photos than it can. The others are not asked: their
    disks are often equal, and a node without space rejects photos later."""
    partitions, stored = target.index.partitions, target.blobs.statistics()
    owned = sum(map(target.fetching.owns, range(partitions)))
    needed = manifest.blob_bytes * owned // partitions - stored.bytes
    if stored.counted and needed > target.room_bytes:
        raise BackupError(
            f"this node should store {mib(needed)} more photos, but has space for {mib(target.room_bytes)}. "
            "Let more machines join, then distribute the photos: `heliograph cluster layout plan`"
        )


class _PhotoRestore:
    def __init__(self, target: RestoreTarget, backup: Backup) -> None:
        self.items: Items[_Page | _Lacking] = Items(self._pages())
        self._target = target
        self._backup = backup
        self._links = target.fetching.links
        self._began = time.monotonic()
        self._checked = self._checked_bytes = self._restored = self._bytes = self._present = 0
        self._failed = self._missing_count = 0
        self._missing: list[bytes] = []  # at most MISSING_LISTED_MAX
        self._errors: dict[str, str] = {}

    def progress(self) -> PhotoProgress:
        manifest = self._backup.manifest
        bytes_left = max(0, manifest.blob_bytes - self._checked_bytes)
        rate = self._bytes / max(time.monotonic() - self._began, 0.001)
        return PhotoProgress(
            self._checked,
            max(manifest.blobs, self._checked),
            self._restored,
            self._bytes,
            int(bytes_left / rate) if rate else None,
        )

    def result(self) -> PhotosRestored:
        with self._target.index.read() as rows:
            missing = photos_of(rows, self._missing)
        return PhotosRestored(
            self._restored,
            self._bytes,
            self._present,
            self._missing_count,
            missing,
            self._failed,
            self._errors,
            time.monotonic() - self._began,
        )

    # --- what is lacking -------------------------------------------------------------------------------
    def _pages(self) -> Iterator[_Page]:
        """Yield all referenced blobs. Each node begins with its own share of the partitions, and continues in
        random order, so that nodes that restore at the same time rarely restore the same blobs."""

        def place(partition: int) -> tuple[int, float]:
            nodes = rotated(self._target.fetching.owners(partition), partition)
            me = self._target.me
            return nodes.index(me) if me in nodes else len(nodes), random.random()

        buckets = self._target.fetching.buckets
        readable = buckets.ids if buckets else ()  # blobs in other buckets are restored to the disks
        for partition in sorted(range(self._target.index.partitions), key=place):
            beyond = b""
            while page := self._target.index.referenced(partition, beyond, PAGE, readable):
                beyond = page[-1].digest
                yield _Page(partition, page)

    async def process(self, item: _Page | _Lacking) -> None:
        """Find out which blobs of a page are lacking, or restore a blob. Raises BackupError if the backup
        cannot be read any more."""
        if isinstance(item, _Page):
            self.items.add(await self._lacking(item))
        else:
            await self._restore(item)
            self._note_checked(item.reference)

    async def _lacking(self, page: _Page) -> list[_Lacking]:
        """Return the blobs that are not on all reachable nodes that should store them."""
        held = await self._held(*page)
        lacking = []
        for number, reference in enumerate(page.references):
            nodes = [node for node, indexes in held.items() if not indexes[number]]
            if nodes:
                lacking.append(_Lacking(reference, nodes))
                continue
            self._note_checked(reference)
            if held:
                self._present += 1
            else:
                self._failed += 1
        return lacking

    def _note_checked(self, reference: BlobReference) -> None:
        self._checked += 1
        self._checked_bytes += reference.size

    async def _held(self, partition: int, page: Sequence[BlobReference]) -> dict[bytes, Sequence[int]]:
        """Return for each reachable owner which of the blobs it has, as `Fetching.request_indexes` does."""
        held: dict[bytes, Sequence[int]] = {}
        for node in self._target.fetching.owners(partition):
            if node == self._target.me:
                digests = [reference.digest for reference in page]
                held[node] = await trio.to_thread.run_sync(self._target.blobs.indexes, digests)
                continue
            try:
                indexes = await self._target.fetching.request_indexes(node, page, REQUEST_TIMEOUT_S)
            except PEER_ERRORS as error:
                self._errors[node.hex()] = str(error)
            else:
                if len(indexes) == len(page):
                    held[node] = indexes
        return held

    # --- restoring -------------------------------------------------------------------------------------
    async def _restore(self, lacking: _Lacking) -> None:
        """Restore a blob on all nodes that lack it."""
        reference, nodes = lacking
        is_readable = partial(trio.to_thread.run_sync, self._is_readable, reference.digest)
        if self._target.me not in nodes and not await is_readable():
            await self._note_missing(reference)
            return
        stored = 0
        if self._target.me in nodes:
            try:
                await trio.to_thread.run_sync(self._store, reference)
                stored += 1
            except BlobsFull as error:
                self._errors[self._target.me.hex()] = f"there is no space left: {error}"
            except (FileRejected, BlobMismatch, BlobTooLarge):
                await self._note_missing(reference)
                return
            except OSError:
                if await is_readable():
                    raise
                await self._note_missing(reference)
                return
        for node in nodes:
            if node != self._target.me:
                stored += await self._offer(node, reference)
        if stored:
            self._restored += 1
            self._bytes += reference.size
            await self._target.throttle.use(reference.size * stored)
        elif await trio.to_thread.run_sync(self._is_damaged, reference.digest):
            await self._note_missing(reference)
        else:
            self._failed += 1

    async def _offer(self, node: bytes, reference: BlobReference) -> bool:
        assert self._links is not None
        offer = OfferBlob(reference.digest, reference.size, reference.index)
        try:
            await self._links.call(node, offer, deadline_s=TRANSFER_TIMEOUT_S)
        except PEER_ERRORS as error:
            self._errors[node.hex()] = str(error)
            return False
        return True

    async def _note_missing(self, reference: BlobReference) -> None:
        """Count a blob that the backup lacks. It may have been uploaded later, and still be on its way to
        some nodes, or be stored on other nodes while photos are moved."""
        if await self._is_anywhere(reference):
            self._present += 1
            return
        self._missing_count += 1
        if len(self._missing) < MISSING_LISTED_MAX:
            self._missing.append(reference.digest)

    async def _is_anywhere(self, reference: BlobReference) -> bool:
        if any(await trio.to_thread.run_sync(self._target.blobs.indexes, [reference.digest])):
            return True
        fetching = self._target.fetching
        for node in fetching.others(self._target.index.home(reference.digest)):
            try:
                if any(await fetching.request_indexes(node, [reference], REQUEST_TIMEOUT_S)):
                    return True
            except PEER_ERRORS as error:
                self._errors[node.hex()] = str(error)
        return False

    def _is_readable(self, digest: bytes) -> bool:
        """Return whether the backup has the blob, and its beginning is intact."""
        try:
            next(self._backup.blob(digest), b"")
        except FileRejected:
            return False
        except OSError as error:
            if isinstance(error, FileNotFoundError) and presence.is_file(self._backup.folder / MANIFEST):
                return False
            raise BackupError(describe(error, self._backup.folder)) from error
        return True

    def _is_damaged(self, digest: bytes) -> bool:
        """Read the whole blob in the backup."""
        try:
            return hash_chunks(self._backup.blob(digest))[0] != digest
        except (FileRejected, FileNotFoundError):
            return True

    def _store(self, reference: BlobReference) -> None:
        staged = self._target.blobs.stage(reference.size)
        try:
            for chunk in self._backup.blob(reference.digest):
                staged.write(chunk)
            self._target.blobs.place(staged, reference.digest, reference.index)
        except BaseException:
            staged.abandon()
            raise

    async def send(self, digest: bytes) -> AsyncGenerator[bytes]:
        """Send a blob of the backup to another node. Raises PeerRefused."""
        chunks = self._backup.blob(digest)
        try:
            while data := await trio.to_thread.run_sync(_read, chunks):
                yield data
        except FileNotFoundError:
            raise PeerRefused("not_found", "the backup does not have this blob") from None
        except (FileRejected, OSError, BucketError) as error:
            raise PeerRefused("unavailable", f"the backup cannot be read: {error}") from None


def _read(chunks: Iterator[bytes]) -> bytes:
    """Read about CHUNK_BYTES; nothing at the end."""
    data = bytearray()
    for chunk in chunks:
        data += chunk
        if len(data) >= CHUNK_BYTES:
            break
    return bytes(data)
