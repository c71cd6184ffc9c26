"""Fetches many blobs from one node in one stream, for repair and moves.

A request and a stream per blob cost more than a small blob itself. Here a node requests up to BLOBS_MAX
blobs at once. It compares the hash of each as it arrives, and stores them in groups, because that needs fewer
syncs. If the stream breaks, the blobs before the break are kept. Both nodes give priority to clients
(`cluster.blob_replication.throttle`).
"""

from collections.abc import AsyncIterator, Callable, Generator, Sequence
from io import FileIO
from typing import Any, Final

import structlog
import trio

from cluster.blob_replication.blob_stream import BlobStreamReader, StreamInvalid, encode_head
from cluster.blob_replication.copies import BlobReference, name
from cluster.blob_replication.fetching import Links
from cluster.blob_replication.throttle import Throttle
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import FetchBlobs
from storage.blobs import DIGEST_BYTES, BlobMissing, Blobs, BlobsFull, Staged

log = structlog.stdlib.get_logger("heliograph.blobs")

BATCH_LEVEL: Final = 4  # the feature level from which on all nodes know the request
BLOBS_MAX: Final = 500  # of one request
BYTES_MAX: Final = 128 << 20  # … unless it is for a single blob
IDLE_TIMEOUT_S: Final = 30.0  # without data; a throttled sender needs up to 0.3 s for a piece
SENDS_MAX: Final = 4  # streams to other nodes at the same time; others wait
PIECE_BYTES: Final = 1 << 20  # read by one call of a worker thread
GROUP_BLOBS: Final = 500  # stored by one call of a worker thread, …
GROUP_BYTES: Final = 8 << 20  # … or as soon as they have so many bytes
DISK_THREADS: Final = 4


class _Incoming:
    """A blob that is arriving. Its first bytes are in `staged` if it is large."""

    __slots__ = ("buffer", "staged")

    def __init__(self) -> None:
        self.buffer = bytearray()
        self.staged: Staged | None = None


class Batches:
    """Fetches and sends blobs of one node in batches. `attach` connects it to the others. `level` returns the
    cluster's feature level."""

    def __init__(self, blobs: Blobs, throttle: Throttle, level: Callable[[], int]) -> None:
        self._blobs = blobs
        self._throttle = throttle
        self._level = level
        self._links: Links | None = None
        self._sends = trio.CapacityLimiter(SENDS_MAX)
        self._disk = trio.CapacityLimiter(DISK_THREADS)

    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        self._links = links
        links.serve_stream(FetchBlobs, self._send)

    @property
    def is_possible(self) -> bool:
        """Whether all nodes can send batches."""
        return self._links is not None and self._level() >= BATCH_LEVEL

    # --- fetching --------------------------------------------------------------------------------------
    async def fetch(
        self, node: bytes, references: Sequence[BlobReference], on_stored: Callable[[BlobReference], None]
    ) -> None:
        """Fetch the blobs from this node. Calls `on_stored` for each one that is durable here. An error ends
        the batch and is logged; the caller fetches the rest in another way. Raises BlobsFailed."""
        receiver = _Receiver(self._blobs, self._disk, references, on_stored)
        request = FetchBlobs(tuple(blob.digest for blob in references))
        try:
            await self._receive(node, request, receiver)
            await receiver.store()
        except (BlobsFull, OSError) as error:
            log.warning("batch_not_stored", reason=str(error))
        finally:
            receiver.abandon()

    async def _receive(self, node: bytes, request: FetchBlobs, receiver: _Receiver) -> None:
        assert self._links is not None
        try:
            async with self._links.stream(node, request, idle_s=IDLE_TIMEOUT_S) as chunks:
                async for chunk in chunks:
                    await receiver.receive(chunk)
                    await self._throttle.receive(len(chunk))
        except (PeerUnreachable, PeerSilent, PeerRefused, StreamInvalid) as error:
            log.info("batch_ended", peer=node.hex(), reason=str(error))

    # --- sending ---------------------------------------------------------------------------------------
    async def _send(self, _: bytes, request: FetchBlobs) -> AsyncIterator[bytes]:
        if len(request.hashes) > BLOBS_MAX:
            raise PeerRefused("invalid", f"{len(request.hashes)} blobs: at most {BLOBS_MAX} in one stream")
        borrower = object()
        await self._sends.acquire_on_behalf_of(borrower)
        pieces = _pieces(self._blobs, request.hashes)
        try:
            while piece := await self._in_thread(next, pieces, b""):
                await self._throttle.use(len(piece))
                yield piece
        finally:
            pieces.close()
            self._sends.release_on_behalf_of(borrower)

    async def _in_thread(self, function: Callable[..., Any], *arguments: Any) -> Any:
        return await trio.to_thread.run_sync(function, *arguments, limiter=self._disk)


class _Receiver:
    """Stores the blobs of one stream."""

    def __init__(
        self,
        blobs: Blobs,
        disk: trio.CapacityLimiter,
        wanted: Sequence[BlobReference],
        on_stored: Callable[[BlobReference], None],
    ) -> None:
        self._blobs = blobs
        self._disk = disk
        self._wanted = {blob.digest: blob for blob in wanted}
        self._on_stored = on_stored
        self._reader = BlobStreamReader({blob.digest: blob.size for blob in wanted})
        self._present = _Incoming()
        self._group: list[tuple[BlobReference, _Incoming]] = []  # complete, but not stored yet
        self._group_bytes = 0

    async def receive(self, chunk: bytes) -> None:
        """Process the next bytes. Raises StreamInvalid, BlobsFull, BlobsFailed."""
        for blob, data, is_last in self._reader.feed(chunk):
            present = self._present
            present.buffer += data
            if is_last:
                # The sender may have a higher index, if the blob was reserved again a moment ago.
                index = max(blob.index, self._wanted[blob.digest].index)
                self._group.append((blob._replace(index=index), present))
                self._group_bytes += len(present.buffer)
                self._present = _Incoming()
            elif len(present.buffer) >= GROUP_BYTES:
                await trio.to_thread.run_sync(_write, self._blobs, blob.size, present, limiter=self._disk)
            if len(self._group) >= GROUP_BLOBS or self._group_bytes >= GROUP_BYTES:
                await self.store()

    async def store(self) -> None:
        """Store the blobs that have arrived completely. Raises BlobsFull, BlobsFailed."""
        group, self._group, self._group_bytes = self._group, [], 0
        if not group:
            return
        matches = await trio.to_thread.run_sync(_store, self._blobs, group, limiter=self._disk)
        for (blob, _), matched in zip(group, matches, strict=True):
            if matched:
                self._on_stored(blob)
            else:
                log.warning("blob_damaged_on_the_way", blob=name(blob.digest))

    def abandon(self) -> None:
        """Discard what is not stored."""
        for incoming in (self._present, *(incoming for _, incoming in self._group)):
            if incoming.staged is not None:
                incoming.staged.abandon()
        self._present, self._group = _Incoming(), []


def _write(blobs: Blobs, size: int, incoming: _Incoming) -> None:
    """Write the buffered bytes to the staged file."""
    if incoming.staged is None:
        incoming.staged = blobs.stage(size)
    incoming.staged.write(incoming.buffer)
    incoming.buffer = bytearray()


def _store(blobs: Blobs, group: Sequence[tuple[BlobReference, _Incoming]]) -> list[bool]:
    """Store complete blobs durably. Returns for each whether its hash was right."""
    uploads: list[tuple[Staged, bytes, int]] = []
    contents: list[tuple[bytes, bytes, int]] = []
    try:
        for blob, incoming in group:
            if incoming.staged is None:
                contents.append((bytes(incoming.buffer), blob.digest, blob.index))
                incoming.buffer.clear()
            else:
                _write(blobs, blob.size, incoming)
                uploads.append((incoming.staged, blob.digest, blob.index))
        stored, placed = iter(blobs.store_all(contents)), iter(blobs.place_all(uploads))
        return [next(stored if incoming.staged is None else placed) for _, incoming in group]
    except BaseException:
        for _, incoming in group:
            if incoming.staged is not None:
                incoming.staged.abandon()
        raise


def _pieces(blobs: Blobs, hashes: Sequence[bytes]) -> Generator[bytes]:
    """Read the blobs in the format of `blob_stream`, in pieces of about PIECE_BYTES."""
    piece = bytearray()
    hashes = [digest for digest in hashes if len(digest) == DIGEST_BYTES]
    for digest, index in zip(hashes, blobs.indexes(hashes), strict=True):
        try:
            file, entry = blobs.open_unverified(digest, index)
        except BlobMissing:
            continue
        with file:
            piece += encode_head(BlobReference(*entry))
            left = entry.size
            while left:
                data = _read(file, min(left, PIECE_BYTES))
                piece += data
                left -= len(data)
                if len(piece) >= PIECE_BYTES:
                    yield bytes(piece)
                    piece.clear()
    if piece:
        yield bytes(piece)


def _read(file: FileIO, count: int) -> bytes:
    """Read up to `count` bytes. Unreadable ones become zeros, so the receiver finds the damage and fetches
    the blob in another way, which moves this file to quarantine."""
    try:
        return file.read(count) or bytes(count)
    except OSError:
        return bytes(count)
