"""Segments of videos that are still being copied, made when a player requests them.

Copying a long video takes minutes, and copying one segment of it a fifth of a second. So a player gets any
segment at once, wherever it begins, and nothing more is stored: a deleted or private video, a lost node, a
backup and a check need nothing special. The last segments are kept for other viewers. They are deleted files,
which exist as long as they are open.
"""

from collections import OrderedDict
from collections.abc import Awaitable, Callable
from contextlib import suppress
from io import FileIO
from pathlib import Path
from typing import Final, NamedTuple

import trio

from node.blobs.worker_files import HINDERED
from node.features.video.fragments import HEAD_BYTES, Index, InvalidFragments, read_index, scan
from node.features.video.jobs import OutputFile
from node.features.video.tasks import SEGMENTS_PARALLEL_MAX, Medium, VideoTasks
from node.images.variant_specs import ImageRefused
from node.images.worker_pool import FAILED_TRIES
from node.runtime.logs import get_logger
from storage.shared_files import SharedFile

PLANS_MAX: Final = 64  # kept; of six hours, one has 150 KB
SEGMENTS_MAX: Final = 64  # kept, with a file for each track
SEGMENTS_BYTES_MAX: Final = 512 << 20  # … and as much space on the disk
REQUESTED_MAX: Final = 64  # segments that are being made, or wait for it
KEPT_S: Final = 300.0  # without a request; then their space is free again
TIMEOUT_S: Final = 8.0  # players give up after 10 s or more without a byte; the work goes on for the next try

log = get_logger("video")


class NotReady(Exception):
    """The segment cannot be made now, or is not ready in time. Retry later."""


class NotPossible(Exception):
    """The video has no such segment, or cannot be copied."""


class Track(NamedTuple):
    start: bytes  # what precedes the fragments
    head: Index


class Plan(NamedTuple):
    """All segments of a video. Both tracks have them at the same times."""

    video: Track
    sound: Track | None


class Fragments(NamedTuple):
    """The bytes of a segment: `length` from `start` of an open file."""

    file: SharedFile
    start: int
    length: int


class Segment(NamedTuple):
    video: Fragments | None  # None: nothing of this track
    sound: Fragments | None


class _Made(NamedTuple):
    ready: trio.Event
    errors: list[Exception]


Key = tuple[bytes, int]  # an original and the number of its segment; PLAN: all of them
PLAN: Final = -1


class EarlyCopies:
    """Start `run` in the node's nursery."""

    def __init__(self, tasks: VideoTasks) -> None:
        self._tasks = tasks
        self._plans: OrderedDict[bytes, Plan] = OrderedDict()
        self._segments: OrderedDict[Key, Segment] = OrderedDict()
        self._under_way: dict[Key, _Made] = {}
        self._slots = trio.CapacityLimiter(SEGMENTS_PARALLEL_MAX)  # the other workers are for new videos
        self._used_at = 0.0
        self._nursery: trio.Nursery | None = None

    async def run(self) -> None:
        """Run until cancelled. What is made belongs to no request, so others can have it."""
        async with trio.open_nursery() as self._nursery:
            try:
                while True:
                    await trio.sleep(KEPT_S)
                    if trio.current_time() >= self._used_at + KEPT_S:
                        self._segments.clear()
            finally:
                self._nursery = None

    def prepare(self, medium: Medium, duration_ms: int) -> None:
        """Make the first segment of a video that will be published in a moment."""
        if self._nursery is not None:
            self._nursery.start_soon(self._prepare, medium, duration_ms)

    async def _prepare(self, medium: Medium, duration_ms: int) -> None:
        with suppress(NotReady, NotPossible):  # players try again
            await self.segment(medium, duration_ms, 0)

    async def plan(self, medium: Medium, duration_ms: int) -> Plan:
        """Raises NotReady, NotPossible."""
        if medium.original not in self._plans:
            await self._make((medium.original, PLAN), lambda: self._plan(medium, duration_ms))
        cached = self._plans.get(medium.original)
        if cached is None:  # others were made meanwhile
            raise NotReady
        self._plans.move_to_end(medium.original)
        return cached

    async def segment(self, medium: Medium, duration_ms: int, number: int) -> Segment:
        """Raises NotReady, NotPossible."""
        fragments = (await self.plan(medium, duration_ms)).video.head.fragments
        if not 0 <= number < len(fragments):
            raise NotPossible(f"segment {number} of {len(fragments)}")
        end = fragments[number + 1].start if number + 1 < len(fragments) else None
        key = medium.original, number
        if key not in self._segments:
            await self._make(key, lambda: self._copy(key, medium, fragments[number].start, end))
        cached = self._segments.get(key)
        if cached is None:
            raise NotReady
        self._segments.move_to_end(key)
        self._used_at = trio.current_time()
        return cached

    # --- making ----------------------------------------------------------------------------------------
    async def _make(self, key: Key, make: Callable[[], Awaitable[None]]) -> None:
        """Wait until `make` has ended, for this request or an earlier one."""
        making = self._under_way.get(key)
        if making is None:
            if self._nursery is None or len(self._under_way) >= REQUESTED_MAX:
                raise NotReady
            making = self._under_way[key] = _Made(trio.Event(), [])
            self._nursery.start_soon(self._carry_out, key, making, make)
        with trio.move_on_after(TIMEOUT_S):
            await making.ready.wait()
        if not making.ready.is_set():
            raise NotReady
        for error in making.errors:
            if isinstance(error, HINDERED):
                raise NotReady from error
            raise NotPossible(str(error)) from error

    async def _carry_out(self, key: Key, making: _Made, make: Callable[[], Awaitable[None]]) -> None:
        try:
            async with self._slots:
                await make()
        except (ImageRefused, InvalidFragments, *FAILED_TRIES, *HINDERED) as error:
            log.warning("segment_not_copied", number=key[1], reason=f"{type(error).__name__}: {error}")
            making.errors.append(error)
        finally:
            del self._under_way[key]
            making.ready.set()

    async def _plan(self, medium: Medium, duration_ms: int) -> None:
        async with self._tasks.planned_segments(medium, duration_ms) as files:
            video = await trio.to_thread.run_sync(_track, files.video)
            sound = await trio.to_thread.run_sync(_track, files.sound)
        if video is None:
            raise InvalidFragments("no pictures")
        self._plans[medium.original] = Plan(video, sound)
        if len(self._plans) > PLANS_MAX:
            self._plans.popitem(last=False)

    async def _copy(self, key: Key, medium: Medium, start_us: int, end_us: int | None) -> None:
        async with self._tasks.copied_segment(medium, start_us, end_us) as files:
            video = await trio.to_thread.run_sync(_fragments, files.video)
            sound = await trio.to_thread.run_sync(_fragments, files.sound)
        self._segments[key] = Segment(video, sound)
        while len(self._segments) > 1 and self._is_full():
            self._segments.popitem(last=False)

    def _is_full(self) -> bool:
        sizes = [
            track.length for segment in self._segments.values() for track in segment if track is not None
        ]
        return len(self._segments) > SEGMENTS_MAX or sum(sizes) > SEGMENTS_BYTES_MAX


def _track(file: OutputFile) -> Track | None:
    """Raises InvalidFragments."""
    if not file.size:
        return None
    if file.size > HEAD_BYTES:
        raise InvalidFragments(f"a head of {file.size} bytes")
    data = file.path.read_bytes()
    index = read_index(data)
    return Track(data[: index.head_size], index)


def _fragments(file: OutputFile) -> Fragments | None:
    """Raises InvalidFragments."""
    if not file.size:
        return None
    shared = SharedFile(FileIO(file.path))
    fragments = scan(_reader(file.path), file.size).fragments
    if not fragments:
        return None
    return Fragments(shared, fragments[0].offset, file.size - fragments[0].offset)


def _reader(path: Path) -> Callable[[int, int], bytes]:
    def read(offset: int, size: int) -> bytes:
        with path.open("rb", buffering=0) as file:
            file.seek(offset)
            return file.read(size)

    return read
