"""Receives uploads: stores the bytes as a referenced blob.

An upload is staged while it is hashed, in constant memory. Then come `Reserve` in partition(hash), the
placement of the file on this node and on enough others that a majority has it, and `Reference`. Only then may
a command name the blob. Every failure on the way is cleaned up later: a staged file is abandoned, a
reservation expires, and a reference that no medium confirms is deleted after a day.

An upload of more than PART_BYTES is stored as parts (`storage/part_list.py`), each in these steps. Then
`ReferenceParts` stores their list and refers to it.
"""

import os
from collections.abc import AsyncIterable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from cluster.blob_replication.placement import Placement
from cluster.clock import now_ms
from cluster.routing.footprint import own_footprint, parked
from cluster.routing.router import StorageFull
from node.blobs.account_quota import AccountQuota
from node.blobs.step_retries import with_retries
from node.images.probe import SNIFF_BYTES, SUPPORTED_TYPES, MediaType, name_of, sniff, sniff_video
from node.runtime.cores import cores
from node.runtime.database import Database
from node.runtime.problems import CodedError
from node.runtime.scheduling import set_policy
from node.social import blob_references
from node.social.blob_references import (
    PROVISIONAL,
    Reference,
    ReferenceParts,
    Reserve,
    Reserved,
    blob_partition,
)
from storage.blobs import Blobs, BlobsFull, BlobTooLarge, Staged
from storage.part_list import PART_BYTES, Part, list_name
from storage.staged_parts import StagedParts

RESERVED_MS: Final = 3600 * 1000  # for placing a staged file: far longer than that takes
WRITE_BYTES: Final = 1 << 20  # collected before a switch to the thread that writes and hashes
SIZED_BYTES: Final = 4 << 20  # the same for uploads of a known size, which need no second buffer
PARTS_PARALLEL_MAX: Final = 4  # of an upload placed at the same time; others get a turn

Chunks = list[bytes]  # as they arrived


class TooLarge(CodedError):
    """The upload exceeds the size limit: the client's fault."""

    code = "too_large"


class Stored(msgspec.Struct, frozen=True):
    """A blob that is durable, in a cluster on a majority of the nodes, and referenced under `media`."""

    hash: bytes  # the blob's name, which is not the hash of its content if it is stored as parts
    size: int
    media: int


class Received(msgspec.Struct, frozen=True):
    """A complete upload that is not stored yet, with its detected type. Store or abandon it."""

    staged: Staged | StagedParts  # parts only if there are several
    hash: bytes  # of the content
    size: int
    type: MediaType | None  # None: not supported
    refusal: str = ""  # in that case: what it is, and which types are supported
    head: bytes = b""  # the first SNIFF_BYTES, for callers that accept more than photos
    name: str = ""  # as the client sent it, if a form has one


class UploadReceiver:
    def __init__(
        self, database: Database, blobs: Blobs, placement: Placement, account_bytes_max: int = 0
    ) -> None:
        """`account_bytes_max` limits the originals of an account; 0: no limit."""
        self.quota = AccountQuota(database, account_bytes_max)
        self._database = database
        self._blobs = blobs
        self._placement = placement
        # Imports send as fast as the node can write and hash. One core stays free for the event loop.
        self._import_writers = trio.CapacityLimiter(max(1, cores() - 1))

    async def receive(self, chunks: AsyncIterable[bytes], bytes_max: int) -> Received:
        """Stage and hash an upload. Raises TooLarge, StorageFull, and what `chunks` raises; then nothing is
        left behind."""
        await self._database.require_space()
        try:
            staged = await trio.to_thread.run_sync(StagedParts, self._blobs, bytes_max)
            try:
                return await self._receive(staged, chunks)
            except BaseException:
                # The file must be deleted even after a cancellation; deleting one file does not block for
                # long.
                staged.abandon()
                raise
        except BlobTooLarge as error:
            raise TooLarge(str(error)) from None
        except BlobsFull as error:
            raise StorageFull(str(error)) from None

    async def receive_sized(self, chunks: AsyncIterable[bytes], size: int) -> Received:
        """Like `receive`, for an upload of this size. One of at most PART_BYTES is hashed once, and most need
        a single switch to a thread: each can take longer than the work itself if other programs need the
        processors."""
        if size > PART_BYTES:
            return await self.receive(chunks, size)
        await self._database.require_space()
        staged: Staged | None = None
        writers = self._import_writers
        head, piece, held = b"", list[bytes](), 0
        try:
            async for chunk in chunks:
                if len(head) < SNIFF_BYTES:
                    head += chunk[: SNIFF_BYTES - len(head)]
                piece.append(chunk)
                held += len(chunk)
                if held >= SIZED_BYTES:
                    staged = await _in_background(self._append, staged, piece, size, limiter=writers)
                    piece, held = [], 0
            whole, digest, written = await _in_background(
                self._complete, staged, piece, size, limiter=writers
            )
        except BaseException as error:
            if staged is not None:
                staged.abandon()
            if isinstance(error, BlobTooLarge):
                raise TooLarge(str(error)) from None
            if isinstance(error, BlobsFull):
                raise StorageFull(str(error)) from None
            raise
        return _received(whole, digest, written, head)

    def _append(self, staged: Staged | None, piece: Chunks, bytes_max: int) -> Staged:
        """Write a piece of an upload, which begins if there is no file yet."""
        into = staged or self._blobs.stage(bytes_max)
        try:
            write_chunks(into, piece)
        except BaseException:
            into.abandon()
            raise
        return into

    def _complete(self, staged: Staged | None, piece: Chunks, bytes_max: int) -> tuple[Staged, bytes, int]:
        """Write the last piece. The file is synced when it is placed."""
        whole = self._append(staged, piece, bytes_max)
        return whole, *whole.seal()

    async def _receive(self, staged: Staged | StagedParts, chunks: AsyncIterable[bytes]) -> Received:
        try:
            async with trio.open_nursery() as nursery:
                to_file, pieces = trio.open_memory_channel[Chunks](0)
                nursery.start_soon(_write, staged, pieces)
                head = await _gather(chunks, to_file)
        except BaseExceptionGroup as failures:
            raise first_error(failures) from None
        digest, size = await trio.to_thread.run_sync(staged.finish)
        if isinstance(staged, StagedParts) and len(staged.files) == 1:
            staged = staged.files[0]
        return _received(staged, digest, size, head)

    async def store(
        self, received: Received, owner: int, media: int = 0, *, is_original: bool = True
    ) -> Stored:
        """Place a received upload as a file of `owner`. Without a `media` id the reference carries a
        provisional number, which the command that creates the medium must name. Only originals and uploaded
        captions (`is_original`) count against the limit of an account.

        Raises StorageFull, Refused, cluster.blob_replication.placement.NotEnoughCopies; then the upload is
        abandoned.
        """
        assert received.type is not None
        media = media or provisional_number()
        staged, mime = received.staged, received.type.mime
        try:
            is_file = not isinstance(staged, StagedParts) or self._is_file(received.hash)
            if is_original:
                name = received.hash
                if isinstance(staged, StagedParts) and not is_file:
                    name = list_name(staged.part_list().encode())
                await self.quota.claim(owner, {name: received.size})
            if isinstance(staged, StagedParts) and is_file:
                staged = await self._join(staged)
            if isinstance(staged, StagedParts):
                name = await self._place_parts(staged, mime, owner, media)
            else:
                name = received.hash
                await self.place(staged, name, received.size, mime, owner, media)
        except BaseException:
            received.staged.abandon()
            if isinstance(staged, Staged):
                staged.abandon()
            raise
        return Stored(name, received.size, media)

    async def store_all(self, photos: Sequence[Received], owner: int) -> list[Stored]:
        """Like `store` for several photos of at most PART_BYTES, but with much less work for each: all are
        synced together, and so are the commands. Raises the same exceptions. The caller abandons what was
        not stored."""
        await self.quota.claim(owner, {photo.hash: photo.size for photo in photos})
        first = {photo.hash: photo for photo in reversed(photos)}  # of equal ones
        files = {digest: photo.staged for digest, photo in first.items() if isinstance(photo.staged, Staged)}
        indexes: dict[bytes, int] = {}

        async def reserve(digest: bytes) -> None:
            command = Reserve(digest, now_ms() + RESERVED_MS)
            indexes[digest] = (await self._prepare(blob_partition(digest), command, Reserved)).index

        async def refer(photo: Received, number: int) -> None:
            assert photo.type is not None
            digest, index, size = photo.hash, indexes[photo.hash], photo.size
            with parked():
                await self._placement.place(digest, size, index)
            command = Reference(digest, index, number, owner, size, photo.type.mime)
            await self._prepare(blob_partition(digest), command)

        stored = {digest: Stored(digest, photo.size, provisional_number()) for digest, photo in first.items()}
        try:
            async with trio.open_nursery() as nursery:
                for digest in files:
                    nursery.start_soon(reserve, digest)
            uploads = [(staged, digest, indexes[digest]) for digest, staged in files.items()]
            await _in_background(self._blobs.place_all, uploads)
            async with trio.open_nursery() as nursery:
                for digest, photo in first.items():
                    nursery.start_soon(refer, photo, stored[digest].media)
        except BaseExceptionGroup as failures:
            raise first_error(failures) from failures
        except BlobsFull as error:
            raise StorageFull(str(error)) from None
        return [
            stored[photo.hash] if first[photo.hash] is photo else await self.store(photo, owner)
            for photo in photos
        ]

    def _is_file(self, digest: bytes) -> bool:
        """Return whether media refer to a file with this content. It was stored before large blobs were
        stored as parts, and is shared with new uploads."""
        with self._database.read() as rows:
            return blob_references.served(rows, digest) is not None

    async def _join(self, staged: StagedParts) -> Staged:
        try:
            return await trio.to_thread.run_sync(staged.join)
        except BlobsFull as error:
            raise StorageFull(str(error)) from None

    async def _place_parts(self, staged: StagedParts, mime: str, owner: int, media: int) -> bytes:
        """Store the parts of an upload and their list. Returns the name of the whole."""
        listed, number = staged.part_list(), provisional_number()
        encoded = listed.encode()
        name = list_name(encoded)
        list_owner = blob_references.owner_of_parts(name)
        limiter = trio.CapacityLimiter(PARTS_PARALLEL_MAX)

        async def place(file: Staged, part: Part) -> None:
            async with limiter:
                await self.place(file, part.hash, part.size, blob_references.PART_TYPE, list_owner, number)

        try:
            async with trio.open_nursery() as nursery:
                for file, part in zip(staged.files, listed.parts, strict=True):
                    nursery.start_soon(place, file, part)
        except BaseExceptionGroup as failures:
            raise first_error(failures) from failures
        await self._prepare(blob_partition(name), ReferenceParts(encoded, number, media, owner, mime))
        return name

    async def place(
        self,
        source: Staged | Path,
        digest: bytes,
        size: int,
        mime: str,
        owner: int,
        media: int,
        retries: int = 0,
    ) -> None:
        """Reserve, place and reference the file of an upload, or of a variant that a worker wrote.
        `retries`: of each of these steps."""
        home = blob_partition(digest)
        try:
            async with trio.open_nursery() as nursery:
                if isinstance(source, Staged):
                    nursery.start_soon(_sync, source)  # takes as long as the command
                reserve = Reserve(digest, now_ms() + RESERVED_MS)
                index = (await with_retries(retries, partial(self._prepare, home, reserve, Reserved))).index
        except BaseExceptionGroup as failures:
            raise first_error(failures) from failures
        try:
            await trio.to_thread.run_sync(self._blobs.place, source, digest, index)
        except BlobsFull as error:
            raise StorageFull(str(error)) from None
        with parked():
            await with_retries(retries, partial(self._placement.place, digest, size, index))
        reference = Reference(digest, index, media, owner, size, mime)
        await with_retries(retries, partial(self._prepare, home, reference))

    async def _prepare(self, partition: int, command: msgspec.Struct, result: Any = None) -> Any:
        """Execute a command that nobody notices until a later one uses the blob."""
        with own_footprint():
            return (await self._database.do(partition, command, result)).result


async def _in_background[Result](
    function: Callable[..., Result], *arguments: Any, limiter: trio.CapacityLimiter | None = None
) -> Result:
    """Run work in a thread that has its usual share of the processors, but takes no core from the event loop
    when it wakes up (SCHED_BATCH in sched(7)). Threads that it starts inherit that."""

    def run() -> Result:
        policy = os.sched_getscheduler(0)
        set_policy(os.SCHED_BATCH if policy == os.SCHED_OTHER else policy)
        try:
            return function(*arguments)
        finally:
            set_policy(policy)  # trio uses the thread again

    return await trio.to_thread.run_sync(run, limiter=limiter)


def _received(staged: Staged | StagedParts, digest: bytes, size: int, head: bytes) -> Received:
    """Return a finished upload, which begins with `head`."""
    kind = sniff(head)
    wrong = f"this is {name_of(head)}; send an image in one of these formats: {SUPPORTED_TYPES}"
    if sniff_video(head):
        wrong += ". Videos for posts are uploaded with POST /v1/media/upload, or with tus at /v1/uploads"
    return Received(staged, digest, size, kind, "" if kind else wrong, head)


async def _sync(staged: Staged) -> None:
    """Raises StorageFull."""
    try:
        await trio.to_thread.run_sync(staged.finish)
    except BlobsFull as error:
        raise StorageFull(str(error)) from None


def provisional_number() -> int:
    """Return a number for a reference whose medium or list does not exist yet."""
    return PROVISIONAL | int.from_bytes(os.urandom(7), "big")


def first_error(group: BaseExceptionGroup[BaseException]) -> BaseException:
    """Return the most informative of several failures: the first that is not a cancellation."""
    rest = group.split(trio.Cancelled)[1]
    if rest is None:
        return group
    first: BaseException = rest
    while isinstance(first, BaseExceptionGroup):
        first = first.exceptions[0]
    return first


async def _gather(chunks: AsyncIterable[bytes], to_file: trio.MemorySendChannel[Chunks]) -> bytes:
    """Collect chunks to pieces that are worth a switch to a thread. Returns the first bytes of the upload."""
    head, piece, size = b"", list[bytes](), 0
    with to_file:
        async for chunk in chunks:
            if len(head) < SNIFF_BYTES:
                head += chunk[: SNIFF_BYTES - len(head)]
            piece.append(chunk)
            size += len(chunk)
            if size >= WRITE_BYTES:
                await to_file.send(piece)
                piece, size = [], 0
        if piece:
            await to_file.send(piece)
    return head


async def _write(staged: Staged | StagedParts, pieces: trio.MemoryReceiveChannel[Chunks]) -> None:
    """Write and hash one piece while the next is received; there is never more than one of each."""
    async for piece in pieces:
        await trio.to_thread.run_sync(write_chunks, staged, piece)


def write_chunks(staged: Staged | StagedParts, piece: Chunks) -> None:
    """Runs in a thread. Chunks are not joined, because copying them takes as long as hashing them."""
    for chunk in piece:
        staged.write(chunk)
