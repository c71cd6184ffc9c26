"""Carries out tasks for videos on this node: runs a worker process, and stores its files as blobs."""

import os
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import trio

from node.blobs.receiver import UploadReceiver
from node.features.video.brake import Brake
from node.features.video.control_video import CONTROL_MIME, CONTROL_MS, CONTROL_SIZE, good_video
from node.features.video.fragments import FragmentedFile, Joined, join, numbered, scan
from node.features.video.jobs import (
    CopySegment,
    CopyStreams,
    EncodePiece,
    Inspected,
    InspectVideo,
    MakePlain,
    MakePreview,
    PlanSegments,
    StreamFiles,
)
from node.features.video.originals import Originals
from node.features.video.parts_file import part_path
from node.images.jobs import R
from node.images.probe import MediaType
from node.images.variant_specs import MIME, ImageRefused
from node.images.worker_pool import PoolSettings, WorkerDied, WorkerHindered
from node.social.blob_references import PART_TYPE
from node.social.records import Rendition

VIDEO_FILE: Final = MediaType("MP4", "video/mp4", "mp4")
SOUND_FILE: Final = MediaType("MP4", "audio/mp4", "m4a")
READ_BYTES: Final = 1 << 20
FILE_BYTES_MAX: Final = 9 << 30  # of a file: more than the largest original
INSPECTIONS_PARALLEL_MAX: Final = 1
STEPS_PARALLEL_MAX: Final = 2  # whole steps, such as copying a video
AWAITED_PARALLEL_MAX: Final = 1  # pieces of short videos of which nothing can be played yet
SEGMENTS_PARALLEL_MAX: Final = 2  # of videos that are watched while they are copied; 0.2 CPU s each
PIECES_PARALLEL_MAX: Final = 1  # a worker that encodes uses several cores
# The limits of workers that encode. A piece of a 4K video at 60 frames per second needs 200 CPU seconds and
# 1 GB.
ENCODING_POOL: Final = PoolSettings(
    workers=PIECES_PARALLEL_MAX,
    still_s=120.0,
    cpu_s=600,
    memory_bytes=2560 << 20,
    file_bytes=64 << 20,
    open_files=64,
    nice=15,
    policy=os.SCHED_BATCH,  # SCHED_IDLE would stand still if other programs use the machine
)
# People wait for everything else: the first look at a video, copying, and the first size of short videos. So
# these workers have a share of the processors' time even on a busy node.
SHORT_POOL: Final = msgspec.structs.replace(
    ENCODING_POOL,
    workers=INSPECTIONS_PARALLEL_MAX + STEPS_PARALLEL_MAX + AWAITED_PARALLEL_MAX + SEGMENTS_PARALLEL_MAX,
    file_bytes=FILE_BYTES_MAX,
    nice=5,
)


class Medium(msgspec.Struct, array_like=True, frozen=True):
    """The video of a task."""

    media: int
    owner: int
    original: bytes
    mime: str


class PieceTask(msgspec.Struct, array_like=True, frozen=True):
    """Encode the pictures from `start_ms` until before `end_ms` in these sizes (width, height). Nodes
    exchange it: a new field needs a default."""

    medium: Medium
    start_ms: int
    end_ms: int
    sizes: tuple[tuple[int, int], ...]
    kbit_s_max: int
    is_awaited: bool = False  # a short video, of which nothing can be played yet
    when_idle: bool = False  # only if the node has nothing else to do
    machine: str = ""  # of the node that asks (`idleness.machine`)


class Finished(NamedTuple):
    """A stored file, and how long it plays."""

    blob: bytes
    duration_ms: int


class VideoTasks:
    """Several tasks may run at the same time; the pool limits the number of workers. All methods raise
    ImageRefused, TooLarge and WorkerDied if the video is at fault, and the errors of `job_runner.HINDERED`
    otherwise."""

    def __init__(
        self,
        originals: Originals,
        receiver: UploadReceiver,
        short: Brake,
        encoding: Brake,
        folder: Path,
    ) -> None:
        self._originals = originals
        self._receiver = receiver
        self._short = short  # of SHORT_POOL
        self._encoding = encoding  # of ENCODING_POOL
        self._folder = folder
        self._number = 0

    async def inspect(
        self,
        original: bytes,
        mime: str,
        folder: Path,
        *,
        lists: tuple[Path, ...] = (),
    ) -> Inspected:
        """Return the first look at a video. The files are in `folder`, which is the caller's. `lists`: of
        forbidden pictures."""
        async with self._originals.lent(original, folder / "original") as sizes:
            job = InspectVideo(folder / "original", folder / "into", sizes, mime, lists)

            async def run() -> Inspected:
                try:
                    return await self._short.run(job)
                except ImageRefused:
                    # A refusal is permanent, so it must come from a worker that no earlier video can have
                    # corrupted.
                    return await self._short.run(job, alone=True)

            return await self._checked(run)

    async def inspect_file(self, source: Path, into: Path, mime: str, lists: tuple[Path, ...]) -> Inspected:
        """Like `inspect`, for a file that is no blob. It must have the name of a first part."""
        return await self._short.run(InspectVideo(source.parent, into, (source.stat().st_size,), mime, lists))

    async def encode_piece(
        self, task: PieceTask, when_encoded: Callable[[], None] = lambda: None
    ) -> tuple[bytes, ...]:
        """Store the piece in each size. Returns the blobs; empty ones if the video ends before the piece.
        `when_encoded` is called when the worker is free again, before anything is stored."""
        medium = task.medium
        async with self._work_folder() as folder:
            async with self._originals.lent(medium.original, folder / "original") as parts:
                source, into = folder / "original", folder / "into"
                job = EncodePiece(
                    source, into, parts, medium.mime, task.start_ms, task.end_ms, task.sizes, task.kbit_s_max
                )
                brake = self._short if task.is_awaited else self._encoding
                encoded = await self._checked(lambda: brake.run(job))
            when_encoded()
            for file in encoded.sizes:
                if file.size:
                    await self._receiver.place(
                        file.path, file.digest, file.size, PART_TYPE, medium.owner, medium.media
                    )
        return tuple(file.digest if file.size else b"" for file in encoded.sizes)

    async def copy_streams(
        self, medium: Medium, *, copies_video: bool, is_short: bool
    ) -> tuple[Finished | None, Finished | None, bytes]:
        """Store the pictures, if they can be copied, the sound, and an ordinary file of a short video."""
        async with self._work_folder() as folder:
            async with self._originals.lent(medium.original, folder / "original") as parts:
                job = CopyStreams(folder / "original", folder / "into", parts, medium.mime, copies_video)
                copied = await self._checked(lambda: self._short.run(job))
            video = await self._finish([copied.video.path], medium, VIDEO_FILE) if copied.video.size else None
            sound = await self._finish([copied.sound.path], medium, SOUND_FILE) if copied.sound.size else None
            plain = b""
            if is_short and video is not None:
                plain = await self._make_plain(medium, [file.blob for file in (video, sound) if file], folder)
        return video, sound, plain

    @asynccontextmanager
    async def planned_segments(self, medium: Medium, duration_ms: int) -> AsyncIterator[StreamFiles]:
        """Yield the segments of a video that is copied (`segments.py`). The files exist during the block."""
        async with self._work_folder() as folder:
            async with self._originals.lent(medium.original, folder / "original") as parts:
                job = PlanSegments(folder / "original", folder / "into", parts, medium.mime, duration_ms)
                plan = await self._short.run(job)
            yield plan

    @asynccontextmanager
    async def copied_segment(
        self, medium: Medium, start_us: int, end_us: int | None
    ) -> AsyncIterator[StreamFiles]:
        """Yield one of these segments. The files exist during the block."""
        async with self._work_folder() as folder:
            async with self._originals.lent(medium.original, folder / "original") as parts:
                source, into = folder / "original", folder / "into"
                job = CopySegment(source, into, parts, medium.mime, start_us, end_us)
                segment = await self._short.run(job)
            yield segment

    async def join_pieces(
        self, medium: Medium, sizes: Sequence[tuple[int, int]], pieces: Sequence[tuple[bytes, ...]]
    ) -> tuple[tuple[Rendition, ...], int]:
        """Make one file for each size from its pieces. Returns them with the duration of the video. Raises
        fragments.InvalidFragments if the pieces do not fit together."""
        if not any(map(any, pieces)):
            raise ImageRefused("This video cannot be decoded.")
        renditions, duration_ms = [], 0
        for number, (width, height) in enumerate(sizes):
            async with self._work_folder() as folder:
                paths = []
                for piece, blobs in enumerate(pieces):
                    if blobs[number]:
                        paths.append(part_path(folder, piece))
                        await self._originals.lend(blobs[number], paths[-1])
                finished = await self._finish(paths, medium, VIDEO_FILE)
            renditions.append(Rendition(finished.blob, width, height))
            duration_ms = finished.duration_ms
        return tuple(renditions), duration_ms

    async def make_preview(
        self, medium: Medium, source: bytes, mime: str, size: tuple[int, int], duration_ms: int
    ) -> bytes:
        """Store the preview of a video with this upright size. `source`: the original, or a finished size."""
        async with self._work_folder() as folder:
            async with self._originals.lent(source, folder / "original") as parts:
                job = MakePreview(folder / "original", folder / "into", parts, mime, *size, duration_ms)
                preview = (await self._checked(lambda: self._short.run(job))).file
            await self._receiver.place(
                preview.path, preview.digest, preview.size, MIME["avif"], medium.owner, medium.media
            )
        return preview.digest

    async def make_plain(self, medium: Medium, files: Sequence[bytes]) -> bytes:
        """Store an ordinary MP4 file made of these finished files: of one size, and of the sound."""
        async with self._work_folder() as folder:
            return await self._make_plain(medium, files, folder)

    async def _make_plain(self, medium: Medium, files: Sequence[bytes], folder: Path) -> bytes:
        sources = []
        for number, blob in enumerate(files):
            parts = await self._originals.parts_of(blob)
            for part, (digest, _) in enumerate(parts):
                await self._originals.lend(digest, part_path(folder / str(number), part))
            sources.append((str(number), tuple(part.size for part in parts)))
        job = MakePlain(folder, folder / "plain", tuple(sources))
        plain = await self._checked(lambda: self._short.run(job))
        return await self._store(_whole(plain.file.path), medium, VIDEO_FILE)

    async def _checked(self, run: Callable[[], Awaitable[R]]) -> R:
        """Run a worker. If it fails, test the workers with a good video. Raises WorkerHindered if they fail
        with that, too: then this node is at fault, and not the video."""
        try:
            return await run()
        except (ImageRefused, WorkerDied) as error:
            try:
                await self._encode_good_video()
            except (ImageRefused, WorkerDied) as also:
                raise WorkerHindered(f"{error}; and with a good video: {also}") from error
            raise

    async def _encode_good_video(self) -> None:
        async with self._work_folder() as folder:
            source, data = folder / "original", good_video()
            await trio.to_thread.run_sync(source.mkdir)
            await trio.to_thread.run_sync(part_path(source, 0).write_bytes, data)
            job = EncodePiece(
                source, folder / "into", (len(data),), CONTROL_MIME, 0, CONTROL_MS, (CONTROL_SIZE,)
            )
            encoded = await self._short.run(job, alone=True)
            if not encoded.sizes[0].size:
                raise WorkerDied("no pictures")

    async def _finish(self, paths: Sequence[Path], medium: Medium, kind: MediaType) -> Finished:
        """Join the files of workers to one with an index, and store it."""
        plan = await trio.to_thread.run_sync(_plan, paths)
        return Finished(await self._store(_joined(paths, plan), medium, kind), plan.duration_ms)

    async def _store(self, chunks: AsyncIterator[bytes], medium: Medium, kind: MediaType) -> bytes:
        received = await self._receiver.receive(chunks, FILE_BYTES_MAX)
        known = msgspec.structs.replace(received, type=kind, refusal="")
        stored = await self._receiver.store(known, medium.owner, medium.media, is_original=False)
        return stored.hash

    @asynccontextmanager
    async def _work_folder(self) -> AsyncIterator[Path]:
        """Yield a folder that exists during the block."""
        self._number += 1
        folder = self._folder / f"video-{self._number}"
        try:
            await trio.to_thread.run_sync(lambda: folder.mkdir(mode=0o700, parents=True))
            yield folder
        finally:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(lambda: shutil.rmtree(folder, ignore_errors=True))


def _plan(paths: Sequence[Path]) -> Joined:
    """Raises fragments.InvalidFragments."""
    files: list[FragmentedFile] = []
    for path in paths:
        with path.open("rb", buffering=0) as file:

            def read(offset: int, size: int, source: int = file.fileno()) -> bytes:
                return os.pread(source, size, offset)

            files.append(scan(read, path.stat().st_size))
    return join(files)


async def _joined(paths: Sequence[Path], plan: Joined) -> AsyncIterator[bytes]:
    yield plan.head
    for number, piece in enumerate(plan.pieces, 1):
        at, end = piece.offset, piece.offset + piece.size
        while at < end:
            size = min(READ_BYTES, end - at)
            chunk = await trio.to_thread.run_sync(_read, paths[piece.file], at, size)
            if at == piece.offset:
                chunk = numbered(chunk, number)
            yield chunk
            at += size


async def _whole(path: Path) -> AsyncIterator[bytes]:
    at = 0
    while chunk := await trio.to_thread.run_sync(_read, path, at, READ_BYTES):
        yield chunk
        at += len(chunk)


def _read(path: Path, offset: int, size: int) -> bytes:
    with path.open("rb", buffering=0) as file:
        return os.pread(file.fileno(), size, offset)
