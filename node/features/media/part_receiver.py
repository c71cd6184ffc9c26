"""Receives the bodies of resumable uploads, stores them in parts, and makes media of complete uploads.

A body is cut into parts of PART_BYTES while it arrives. Each part is stored like any blob, on a majority, and
then appended to the upload; a few are under way at the same time, but they are appended in order. So any node
can continue at the upload's offset, and memory use does not depend on the size of the file.

    request ── pieces of 1 MiB ──▶ _store ── parts ──▶ _store_part ── AppendPart, or FinishUpload at the end

The task that stores does not belong to the request: if the connection is lost, what has arrived is still
stored, if it is worth a part. A newer request for the same upload ends the older one, whose client has
usually given up on it long before the node notices.
"""

import hashlib
import os
from collections.abc import AsyncIterable, Sequence
from contextlib import suppress
from functools import partial
from io import FileIO
from itertools import accumulate
from pathlib import Path
from typing import Final

import trio

from cluster.blob_replication.fetching import Fetching
from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.replication.engine import Overloaded, Stopped
from cluster.routing.router import StorageFull
from node.blobs.receiver import (
    WRITE_BYTES,
    Chunks,
    UploadReceiver,
    first_error,
    provisional_number,
    write_chunks,
)
from node.features.media import resumable_upload_commands
from node.features.media.accepted_types import AcceptedTypes
from node.features.media.resumable_upload_commands import JoinUploads, Resumable
from node.images.probe import SNIFF_BYTES
from node.runtime.database import CommandResult, Database
from node.runtime.logs import get_logger
from node.runtime.problems import CodedError
from node.social import blob_references
from storage.blobs import READ_BYTES, BlobDamaged, BlobMissing, Blobs, BlobsFull, Staged
from storage.ids import partition_of
from storage.part_list import PART_BYTES, Part, PartList, list_name
from storage.shared_files import SharedFile
from storage.staged_parts import StagedParts

CHECKSUMS: Final = ("sha1", "sha256", "md5")  # algorithms; tus requires SHA-1
BODIES_MAX: Final = 64  # received at the same time: each takes up to 5 MiB of memory
BODIES_PER_USER_MAX: Final = 24  # more than clients send, and few enough to leave room for others
PARTS_UNDER_WAY_MAX: Final = 4  # of one body: written, but not yet stored
KEPT_BYTES_MIN: Final = 1 << 20  # of an interrupted body: fewer bytes are not worth a part
REST_S: Final = 2.0  # for the bytes that are still on their way when a newer request arrives
REST_PAUSE_S: Final = 0.2  # without a byte: then nothing more is coming
INTERRUPTION_S: Final = 15.0  # for storing the last part of an interrupted body

log = get_logger("media")


class ChecksumMismatch(CodedError):
    """The body does not have the checksum that the client sent. Nothing of it is kept."""

    code = "checksum_mismatch"


class Checksum:
    """Compares a body with its checksum."""

    def __init__(self, algorithm: str, expected: bytes) -> None:
        """`algorithm` is one of CHECKSUMS."""
        self._hash = hashlib.new(algorithm, usedforsecurity=False)
        self._expected = expected

    def update(self, piece: Chunks) -> None:
        for chunk in piece:
            self._hash.update(chunk)

    def check(self) -> None:
        """Raises ChecksumMismatch."""
        if self._hash.digest() != self._expected:
            raise ChecksumMismatch(f"the {self._hash.name} of the body is {self._hash.hexdigest()}")


class _Body:
    """The body of a request, while it is received and stored."""

    def __init__(
        self, owner: int, number: int, upload: Resumable, last: Part | None, checksum: Checksum | None
    ) -> None:
        """`last` is a short part with whose bytes the first new one must begin."""
        self.checksum = checksum
        self.verified = trio.Event()  # nothing is appended before
        if checksum is None:
            self.verified.set()
        self.owner = owner
        self.number = number  # of the upload
        self.upload = upload
        self.last = last
        self.start = upload.offset - (last.size if last else 0)  # of the next part
        self.offset = upload.offset  # stored
        self.stored: CommandResult[object] | None = None
        self.to_store, self.pieces = trio.open_memory_channel[Chunks](1)
        self.receiving = trio.CancelScope()
        self.received = 0  # bytes
        self.is_complete = False  # the client has sent all that it wanted to
        self.slots = trio.Semaphore(PARTS_UNDER_WAY_MAX)
        self.appended = trio.Event()  # the part before the next one
        self.appended.set()
        self.ended = trio.Event()
        self.error: Exception | None = Stopped("the node is stopping")  # until the body is stored


class PartReceiver:
    """Start `run` in the node's nursery."""

    def __init__(
        self,
        database: Database,
        blobs: Blobs,
        uploads: UploadReceiver,
        fetching: Fetching,
        types: AcceptedTypes,
    ) -> None:
        self.types = types
        self._database = database
        self._blobs = blobs
        self._uploads = uploads
        self._fetching = fetching
        self._bodies: dict[int, _Body] = {}  # by upload
        self._nursery: trio.Nursery | None = None

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run until cancelled."""
        async with trio.open_nursery() as self._nursery:
            task_status.started()
            await trio.sleep_forever()

    # --- receiving -------------------------------------------------------------------------------------
    async def receive(
        self,
        owner: int,
        number: int,
        offset: int,
        chunks: AsyncIterable[bytes],
        checksum: Checksum | None = None,
    ) -> CommandResult[object] | None:
        """Store a body that continues the upload `number` at `offset`. Returns the last command, or None for
        an empty body.

        Raises Refused `not_found` and `conflict`, ChecksumMismatch, TypeNotAccepted, TooLarge, Overloaded,
        StorageFull, and what `chunks` raises. Without a checksum, a part of the body may be stored anyway.
        """
        await self._database.require_space()
        await self.interrupt(owner, number)
        body = self._begin(owner, number, offset, checksum)
        try:
            # The resource is broken if the body cannot be stored, for the reason in `error`.
            with body.receiving, suppress(trio.BrokenResourceError):
                await _pass_on(chunks, body)
        finally:
            body.to_store.close()
        await body.ended.wait()
        if body.error is not None:
            raise body.error
        if not body.is_complete:
            raise Refused("conflict", f"another request has continued upload {number}")
        return body.stored

    def _begin(self, owner: int, number: int, offset: int, checksum: Checksum | None) -> _Body:
        """Register a body. Does not wait, so the upload cannot change meanwhile on this node."""
        with self._database.read() as rows:
            upload = resumable_upload_commands.find(rows, owner, number, now_ms())
            parts = list(resumable_upload_commands.stored_parts(rows, owner, number))
        if upload is None:
            raise Refused("not_found", f"there is no upload {number}, or it has expired")
        if upload.offset != offset:
            raise Refused("conflict", f"upload {number} has {upload.offset} bytes, not {offset}")
        mine = sum(body.owner == owner for body in self._bodies.values())
        if len(self._bodies) >= BODIES_MAX or mine >= BODIES_PER_USER_MAX or self._nursery is None:
            raise Overloaded(f"{mine} of your uploads and {len(self._bodies)} in all are being received")
        extends = resumable_upload_commands.must_extend_last(upload.size, parts)
        last = parts[-1] if extends else None
        body = self._bodies[number] = _Body(owner, number, upload, last, checksum)
        self._nursery.start_soon(self._store, body)
        return body

    async def interrupt(self, owner: int, number: int) -> None:
        """End the request that continues this upload, if there is one, and store what it has sent. Raises
        Refused `conflict` if that takes too long."""
        while (body := self._bodies.get(number)) is not None and body.owner == owner:
            await _wait_for_rest(body)
            body.receiving.cancel()
            with trio.move_on_after(INTERRUPTION_S):
                await body.ended.wait()
            if not body.ended.is_set():
                raise Refused("conflict", f"upload {number} is still being stored; try again")
            await self._database.require_visible(partition_of(owner))

    # --- storing ---------------------------------------------------------------------------------------
    async def _store(self, body: _Body) -> None:
        """Store what the request passes on. Never raises: the request gets the error."""
        try:
            async with trio.open_nursery() as storing:
                await self._cut(body, storing)
            body.error = None
        except Exception as error:
            first = first_error(error) if isinstance(error, BaseExceptionGroup) else error
            if not isinstance(first, Exception):
                raise
            body.error = StorageFull(str(first)) if isinstance(first, BlobsFull) else first
            log.info("upload_interrupted", upload=str(body.number), offset=body.offset, reason=str(first))
            body.receiving.cancel()  # the client need not send the rest
        finally:
            body.pieces.close()
            del self._bodies[body.number]
            body.ended.set()

    async def _cut(self, body: _Body, storing: trio.Nursery) -> None:
        """Cut a body into parts, and begin to store each as soon as it is complete."""
        upload = body.upload
        staged = await trio.to_thread.run_sync(
            partial(StagedParts, self._blobs, upload.size, hashes_whole=False)
        )
        received = 0
        rest = body.last.size if body.last else 0  # written, but not in a part yet
        try:
            if body.last is not None:
                await self._copy([body.last], staged)
            async for piece in body.pieces:
                is_first = not received
                size = sum(map(len, piece))
                received, rest = received + size, rest + size
                await trio.to_thread.run_sync(write_chunks, staged, piece)
                if body.checksum is not None:
                    await trio.to_thread.run_sync(body.checksum.update, piece)
                if is_first and body.start == 0 and upload.form == resumable_upload_commands.WHOLE:
                    await self._check_beginning(staged.files[0].path, upload.size)
                for full in staged.take_full():
                    rest -= await self._begin_part(body, full, storing)
            if body.checksum is not None:
                body.checksum.check()
                body.verified.set()
            new = min(received, rest)
            if new >= (1 if body.is_complete else KEPT_BYTES_MIN):
                await self._begin_part(body, staged.files.pop(), storing)
        finally:
            staged.abandon()

    async def _check_beginning(self, path: Path, size: int) -> None:
        """Reject a file that is not accepted, before the rest of it is sent."""
        head = await trio.to_thread.run_sync(_head_of, path)
        if len(head) == min(SNIFF_BYTES, size):
            self.types.check(head, size)

    async def _begin_part(self, body: _Body, staged: Staged, storing: trio.Nursery) -> int:
        """Begin to store a part, and return its size."""
        try:
            await body.slots.acquire()
        except BaseException:
            staged.abandon()
            raise
        part = Part(*staged.seal())
        before, body.appended = body.appended, trio.Event()
        storing.start_soon(self._store_part, body, staged, part, body.start, before, body.appended)
        body.start += part.size
        return part.size

    async def _store_part(
        self, body: _Body, staged: Staged, part: Part, start: int, before: trio.Event, after: trio.Event
    ) -> None:
        """Store a part and append it after the one before it."""
        upload, end = body.upload, start + part.size
        is_end = end == upload.size and upload.form == resumable_upload_commands.WHOLE
        try:
            if not is_end or start:
                await self._uploads.place(
                    staged, part.hash, part.size, blob_references.PART_TYPE, body.owner, upload.number
                )
            body.slots.release()
            await body.verified.wait()
            await before.wait()
            command: resumable_upload_commands.FinishUpload | resumable_upload_commands.AppendPart
            if is_end:
                command = await self._finish(body, staged, part, start)
            else:
                replaces_last = body.last is not None and start < upload.offset
                command = resumable_upload_commands.AppendPart(
                    body.owner, body.number, body.offset, *part, replaces_last
                )
            body.stored = await self._database.do(partition_of(body.owner), command, object)
        finally:
            staged.abandon()
        body.offset = end
        after.set()

    async def _finish(
        self, body: _Body, staged: Staged, last: Part, start: int
    ) -> resumable_upload_commands.FinishUpload:
        """Store the whole file, whose last part is stored already, unless it is the only one."""
        owner, upload = body.owner, body.upload
        if start == 0:
            kind = self.types.check(await trio.to_thread.run_sync(_head_of, staged.path), upload.size)
            await self._uploads.place(staged, last.hash, last.size, kind.mime, owner, body.number)
            return resumable_upload_commands.FinishUpload(
                owner, body.number, body.offset, last.hash, kind.mime
            )
        await self._database.require_visible(partition_of(owner))
        with self._database.read() as rows:
            stored = list(resumable_upload_commands.stored_parts(rows, owner, body.number))
        ends = accumulate(part.size for part in stored)
        parts = [part for part, end in zip(stored, ends, strict=True) if end <= start]
        kind = self.types.check(await self._read_head(parts[0]), upload.size)
        held = ((upload.number, len(parts) + 1),)
        name = await self._store_list([*parts, last], held, owner, body.number, kind.mime)
        return resumable_upload_commands.FinishUpload(owner, body.number, body.offset, name, kind.mime)

    async def _store_list(
        self, parts: Sequence[Part], held: tuple[tuple[int, int], ...], owner: int, media: int, mime: str
    ) -> bytes:
        """Store the list of a large file, and return its name. Raises TooLarge."""
        encoded = PartList(parts).encode()
        name = list_name(encoded)
        command = blob_references.JoinParts(encoded, held, provisional_number(), media, owner, mime)
        await self._database.do(blob_references.blob_partition(name), command)
        return name

    # --- joining ---------------------------------------------------------------------------------------
    async def join(self, owner: int, numbers: tuple[int, ...], metadata: str) -> JoinUploads:
        """Join complete partial uploads, and return the command that makes their medium. Joins lists of
        parts; only a file that is small enough for a single part is copied. Raises as `receive`."""
        for number in numbers:
            await self.interrupt(owner, number)
        with self._database.read() as rows:
            uploads = resumable_upload_commands.joinable(rows, owner, numbers)
            is_joined = resumable_upload_commands.joined_before(rows, owner, uploads, numbers) is not None
            lists = [list(resumable_upload_commands.stored_parts(rows, owner, number)) for number in numbers]
        media, name, mime = provisional_number(), b"", ""
        if not is_joined:
            parts = [part for part_list in lists for part in part_list]
            size = sum(part.size for part in parts)
            mime = self.types.check(await self._read_head(*parts), size).mime
            if size > PART_BYTES:
                held = tuple(
                    (joined_upload.number, len(of)) for joined_upload, of in zip(uploads, lists, strict=True)
                )
                name = await self._store_list(parts, held, owner, media, mime)
            else:
                name = await self._store_small(parts, size, owner, media, mime)
        return JoinUploads(owner, numbers, metadata, name, mime, media)

    async def _store_small(
        self, parts: Sequence[Part], size: int, owner: int, media: int, mime: str
    ) -> bytes:
        try:
            staged = await trio.to_thread.run_sync(self._blobs.stage, PART_BYTES)
            try:
                await self._copy(parts, staged)
                digest, _ = staged.seal()
                await self._uploads.place(staged, digest, size, mime, owner, media)
            finally:
                staged.abandon()
        except BlobsFull as error:
            raise StorageFull(str(error)) from None
        return digest

    # --- reading parts ---------------------------------------------------------------------------------
    async def _copy(self, parts: Sequence[Part], staged: Staged | StagedParts) -> None:
        for part in parts:
            file = await self._open(part.hash)
            try:
                await trio.to_thread.run_sync(_copy, file, part.size, staged)
            finally:
                file.close()

    async def _read_head(self, *parts: Part) -> bytes:
        """Return the first SNIFF_BYTES of these parts."""
        head = b""
        for part in parts:
            if len(head) < SNIFF_BYTES:
                file = await self._open(part.hash)
                head += os.pread(file.fileno(), SNIFF_BYTES - len(head), 0)
                file.close()
        return head

    async def _open(self, digest: bytes) -> FileIO | SharedFile:
        """Return the file of a part, which another node may have received. Raises BlobMissing,
        BlobUnavailable."""
        try:
            return await trio.to_thread.run_sync(self._blobs.open, digest)
        except (BlobMissing, BlobDamaged):
            if not self._fetching.owns_blob(digest):
                return await self._fetching.open_cached(digest)
        await self._fetching.fetch(digest)
        return await trio.to_thread.run_sync(self._blobs.open, digest)


async def _wait_for_rest(body: _Body) -> None:
    """Wait while bytes arrive: a connection that the client has closed may not be read to its end yet."""
    seen = -1
    with trio.move_on_after(REST_S):
        while seen < body.received and not body.ended.is_set():
            seen = body.received
            with trio.move_on_after(REST_PAUSE_S):
                await body.ended.wait()


async def _pass_on(chunks: AsyncIterable[bytes], body: _Body) -> None:
    """Collect chunks to pieces that are worth a switch to a thread."""
    piece, size = list[bytes](), 0
    async for chunk in chunks:
        piece.append(chunk)
        size += len(chunk)
        body.received += len(chunk)
        if size >= WRITE_BYTES:
            await body.to_store.send(piece)
            piece, size = [], 0
    if piece:
        await body.to_store.send(piece)
    body.is_complete = True


def _head_of(path: Path) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.read(SNIFF_BYTES)


def _copy(file: FileIO | SharedFile, size: int, staged: Staged | StagedParts) -> None:
    """Append the whole file."""
    for at in range(0, size, READ_BYTES):
        staged.write(os.pread(file.fileno(), min(READ_BYTES, size - at), at))
