"""Makes the variants of an edited photo, and the uncropped one that its owner edits, while the owner
waits."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

import trio

from cluster.blob_replication.fetching import BlobArchived
from node.blobs.receiver import UploadReceiver
from node.blobs.worker_files import HINDERED, ORIGINAL, PhotoFiles, join_parts, remove_folder, store_variants
from node.features.checks.picture_lists import PictureLists
from node.features.media.edit_commands import EditPhoto
from node.images.jobs import MakeDerived, MakeOutline, MakeVariants, Outline
from node.images.variant_specs import CENTRE, UNEDITED, ImageRefused, Processed
from node.images.worker_pool import FAILED_TRIES, Pool
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.social.records import Media, PhotoEdit

PARALLEL_MAX: Final = 2  # each may have a copy of its original on the disk
WAITING_MAX: Final = 32

log = get_logger("media")


class PhotoEditor:
    """Its methods raise Problem `unavailable` and `invalid_media`."""

    def __init__(
        self, receiver: UploadReceiver, photos: PhotoFiles, pool: Pool, lists: PictureLists, folder: Path
    ) -> None:
        self._receiver = receiver
        self._photos = photos
        self._pool = pool
        self._lists = lists
        self._folder = folder
        self._slots = trio.CapacityLimiter(PARALLEL_MAX)
        self._number = 0

    async def edited(
        self, owner: int, media: int, medium: Media, edit: PhotoEdit, focus: tuple[int, int] | None
    ) -> EditPhoto:
        """Store the variants, and return the command that shows them. They are compared with the lists again,
        because a border hides a forbidden picture."""
        async with self._original(medium, owner) as folder:
            lists = await self._lists.current()
            job = MakeVariants(
                folder / ORIGINAL, folder / "made", focus or CENTRE, self._lists.files(lists), edit
            )
            made = await self._pool.run(job)
            variants = await store_variants(self._receiver, media, owner, made, retries=0)  # a client waits
        checks = self._lists.result(lists, made.listed)
        size = made.width, made.height
        return EditPhoto(owner, media, edit, focus, *size, made.placeholder, variants, checks)

    async def unedited(self, owner: int, medium: Media) -> bytes:
        """Return the whole photo as a JPEG file. It is not stored, so it has no URL that others could get."""
        async with self._original(medium, owner) as folder:
            result = await self._pool.run(MakeDerived(folder / ORIGINAL, folder / "made", (UNEDITED,)))
            return await trio.to_thread.run_sync(result.made[0].path.read_bytes)

    async def outline(self, owner: int, medium: Media) -> Outline:
        async with self._original(medium, owner) as folder:
            return await self._pool.run(MakeOutline(folder / ORIGINAL, folder / "made"))

    async def read_again(self, owner: int, medium: Media) -> Processed:
        """Return what a worker finds in the original. The files of the result do not exist any more."""
        async with self._original(medium, owner) as folder:
            return await self._pool.run(MakeVariants(folder / ORIGINAL, folder / "made"))

    @asynccontextmanager
    async def _original(self, medium: Media, owner: int) -> AsyncIterator[Path]:
        """Yield a folder with the original."""
        busy = Problem("unavailable", "the photo cannot be processed now; try again", {"Retry-After": "5"})
        if self._slots.statistics().tasks_waiting >= WAITING_MAX:
            raise busy
        self._number += 1
        folder = self._folder / f"edit-{self._number}"
        async with self._slots:
            try:
                await self._photos.bring(medium.original, folder)
                await trio.to_thread.run_sync(join_parts, folder)
                yield folder
            except (ImageRefused, *FAILED_TRIES) as error:
                log.warning("edit_failed", reason=str(error))
                raise Problem("invalid_media", "this photo cannot be edited; upload a smaller one") from error
            except BlobArchived:
                raise await self._photos.request_restore(medium.original, owner) from None
            except HINDERED as error:
                log.warning("edit_hindered", reason=f"{type(error).__name__}: {error}")
                raise busy from error
            finally:
                with trio.CancelScope(shield=True):
                    await trio.to_thread.run_sync(remove_folder, folder)
