"""Makes larger sizes and other formats of photos: on the first request, or for new posts while the node is
idle.

`derived_queue.py` decides what is next. A separate worker process with a lower priority makes the files, so
that new uploads never wait for it. The files are stored like variants and added to their medium
(`derived_commands.py`), after which pages name them directly. Any node can make them. If it fails, nothing
is lost: the next smaller size is shown, and a later request tries again.
"""

import os
from collections.abc import AsyncIterator, Callable, Iterable
from pathlib import Path
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.partition.change_stream import StreamRecord
from cluster.partition.commands import Refused
from node.blobs.receiver import UploadReceiver
from node.blobs.worker_files import HINDERED, ORIGINAL, PhotoFiles, join_parts, remove_folder
from node.features.media.derived_commands import AddDerived
from node.features.media.derived_queue import DerivedQueue, Photo, Task
from node.images.jobs import DerivedFile, MakeDerived
from node.images.probe import PHOTO_BYTES_MAX
from node.images.variant_specs import ImageRefused
from node.images.worker_pool import FAILED_TRIES, Pool, PoolSettings
from node.runtime.database import ALL_DESTINATIONS, Database
from node.runtime.logs import get_logger
from node.runtime.supervision import Skipped
from node.social import changes
from node.social import media as media_rows
from node.social.keys import PostKey
from node.social.photo_sizes import exact_size
from node.social.post_states import is_deleted
from node.social.records import POSTS, DerivedBlob, Media
from storage.ids import partition_of, time_of
from storage.part_list import PART_BYTES

log = get_logger("media")

ORIGINAL_BYTES_MAX: Final = PHOTO_BYTES_MAX + (1 << 20)  # an original hardly grows
READ_BYTES: Final = 1 << 20
TASKS_MAX: Final = 2  # at once: while the files of one are stored, the worker makes those of the next
UPLOADS_DELAY_S: Final = 5.0  # how long a task waits for new uploads to be processed, at most
UPLOADS_INTERVAL_S: Final = 0.1
IDLE_INTERVAL_S: Final = 5.0  # between two checks whether the node is idle
IDLE_LOAD: Final = 0.5  # of the processor cores, on average over the last minute
NEW_POST_AGE_MS_MAX: Final = 3600 * 1000  # a node that catches up also receives old posts
# Made for new posts: what browsers choose in feeds and grids, and on large screens.
PREPARED: Final = ("small.avif", "medium.avif", "large.avif", "xlarge.avif")
# One worker, which gives way to requests and new uploads, but also gets its turn on a busy machine. An AVIF
# file of 16 megapixels takes 2 s. The largest file is an original without private data.
DERIVED_POOL: Final = PoolSettings(workers=1, nice=12, cpu_s=60, file_bytes=ORIGINAL_BYTES_MAX)


class DerivedStatistics(msgspec.Struct, frozen=True):
    waiting: int  # photos
    made: int  # files
    failed: int  # tasks


def is_idle() -> bool:
    """Return whether the machine has had little to do for a minute."""
    return os.getloadavg()[0] < IDLE_LOAD * len(os.sched_getaffinity(0))


class DerivedFiles:
    """Start `run` in the node's nursery; `changed` receives the engine's change streams. `uploads_running`
    returns the number of new photos that are being processed."""

    def __init__(
        self,
        database: Database,
        receiver: UploadReceiver,
        photos: PhotoFiles,
        pool: Pool,
        folder: Path,
        uploads_running: Callable[[], int],
    ) -> None:
        self._database = database
        self._receiver = receiver
        self._photos = photos
        self._pool = pool
        self._folder = folder
        self._uploads_running = uploads_running
        self._queue = DerivedQueue()
        self._resting = trio.lowlevel.ParkingLot()  # tasks that wait for a request
        self._waiters: dict[tuple[Photo, str], trio.Event] = {}
        self._number = self._made = self._failed = 0

    def statistics(self) -> DerivedStatistics:
        return DerivedStatistics(len(self._queue), self._made, self._failed)

    def request(self, photo: Photo, name: str) -> bool:
        """Have a file made. Call this only for readers who may see it. Returns False if it cannot be made
        now."""
        if not self._queue.request(photo, name, trio.current_time()):
            return False
        self._resting.unpark()
        return True

    async def wait(self, photo: Photo, name: str, timeout_s: float) -> None:
        """Wait until the attempt at a requested file has ended."""
        event = self._waiters.setdefault((photo, name), trio.Event())
        try:
            with trio.move_on_after(timeout_s):
                await event.wait()
        finally:  # the queue may have dropped the request
            is_last = not event.statistics().tasks_waiting
            if is_last and self._waiters.get((photo, name)) is event:
                del self._waiters[photo, name]

    def changed(self, records: Iterable[StreamRecord]) -> None:
        """Note new posts whose partitions this node leads, so that one node makes their files."""
        leads, oldest = self._database.router.engine.leads, now_ms() - NEW_POST_AGE_MS_MAX
        for record in records:
            change = changes.decode(record.body)
            if not isinstance(change, changes.Published) or time_of(change.published) < oldest:
                continue
            if leads(partition_of(change.post)):
                self._queue.add_post(change.post, trio.current_time())

    async def run(self) -> None:
        """Run until cancelled."""
        async with trio.open_nursery() as nursery:
            for _ in range(TASKS_MAX):
                nursery.start_soon(self._work)
            nursery.start_soon(self._prepare_posts)

    async def _work(self) -> None:
        while True:
            task = self._queue.take()
            if task is None:
                await self._resting.park()
                continue
            with trio.move_on_after(UPLOADS_DELAY_S):
                while self._uploads_running():
                    await trio.sleep(UPLOADS_INTERVAL_S)
            await self._carry_out(task)

    async def _prepare_posts(self) -> None:
        """Request the files of new posts while the node is idle."""
        while True:
            await trio.sleep(IDLE_INTERVAL_S)
            if len(self._queue) or self._uploads_running() or not is_idle():
                continue
            post = self._queue.take_post(trio.current_time())
            if post is not None:
                with Skipped("derived files").if_unavailable(
                    partition_of(post)
                ):  # a request makes them later
                    for photo, name in self._files_of(post):
                        self.request(photo, name)

    def _files_of(self, post_id: int) -> list[tuple[Photo, str]]:
        with self._database.read() as rows:
            post = POSTS.get(rows, PostKey(post_id))
        if post is None or is_deleted(post):
            return []
        files = []
        for entry in post.media:
            for name in PREPARED:
                size, _, form = name.partition(".")
                exact = exact_size(size, entry.width, entry.height)
                files.append((Photo(post.author, entry.media), f"{exact}.{form}"))
        return files

    async def _carry_out(self, task: Task) -> None:
        failed_at = None
        self._number += 1
        folder = self._folder / f"derived-{self._number}"
        try:
            self._made += await self._make(task, folder)
        except Refused as refusal:  # the photo was deleted
            log.debug("derived_passed", media=str(task.photo.media), code=refusal.code)
        except (ImageRefused, *FAILED_TRIES, *HINDERED) as error:
            self._failed += 1
            if not isinstance(error, HINDERED):  # the photo is at fault
                failed_at = trio.current_time()
            reason = f"{type(error).__name__}: {error}"
            log.warning("derived_failed", media=str(task.photo.media), names=task.names, reason=reason)
        finally:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(remove_folder, folder)
            self._queue.finish(task, failed_at)
            for name in task.names:
                if (event := self._waiters.pop((task.photo, name), None)) is not None:
                    event.set()

    async def _make(self, task: Task, folder: Path) -> int:
        """Make the missing files of a task and report them. Returns their number."""
        owner, media = task.photo
        medium = self._medium(task.photo)
        if medium is None:
            return 0
        held = media_rows.derived_blobs(medium)
        names = tuple(name for name in task.names if name not in held)
        if not names:
            return 0
        await self._photos.bring(medium.original, folder)
        await trio.to_thread.run_sync(join_parts, folder)
        result = await self._pool.run(
            MakeDerived(
                folder / ORIGINAL,
                folder / "made",
                names,
                media_rows.focus_of(medium),
                media_rows.edit_of(medium),
            )
        )
        files = [DerivedBlob(file.name, await self._store(file, task.photo)) for file in result.made]
        command = AddDerived(owner, media, media_rows.source_of(medium), tuple(files))
        await self._database.do(partition_of(media), command, delivered_to=ALL_DESTINATIONS)
        return len(files)

    def _medium(self, photo: Photo) -> Media | None:
        """Return the medium, if it is a photo of this site and ready."""
        with self._database.read() as rows:
            medium = media_rows.get(rows, photo.owner, photo.media)
        if medium is None or medium.state != media_rows.READY or not media_rows.is_photo(medium):
            return None
        return None if media_rows.remote_file(medium) else medium

    async def _store(self, file: DerivedFile, photo: Photo) -> bytes:
        """Store a file and refer to it. Returns the name of its blob."""
        if file.size > PART_BYTES:
            received = await self._receiver.receive(_chunks(file.path), ORIGINAL_BYTES_MAX)
            stored = await self._receiver.store(received, photo.owner, photo.media, is_original=False)
            return stored.hash
        await self._receiver.place(file.path, file.digest, file.size, file.type, photo.owner, photo.media)
        return file.digest


async def _chunks(path: Path) -> AsyncIterator[bytes]:
    with path.open("rb") as file:
        while chunk := await trio.to_thread.run_sync(file.read, READ_BYTES):
            yield chunk
