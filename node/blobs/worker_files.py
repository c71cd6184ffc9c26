"""Gives worker processes the originals of photos, as files in the folder of a job.

An original that is stored as parts becomes one file once a worker is free, so that only jobs with a worker
take space on the disk.
"""

import errno
import os
import shutil
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Final

import trio

from cluster.blob_replication.fetching import BlobUnavailable, Fetching
from cluster.blob_replication.placement import NotEnoughCopies
from cluster.replication.waiters import Postponed
from cluster.routing.router import StorageFull
from node.blobs.receiver import UploadReceiver, first_error
from node.blobs.restores import SITE
from node.blobs.restoring import request_restore
from node.blobs.step_retries import JOB_RETRIES
from node.images.variant_specs import MIME, RECIPES, Processed
from node.images.worker_pool import PoolFull, WorkerHindered
from node.runtime.database import Database
from node.runtime.problems import Problem
from node.social import blob_references
from node.social.records import VariantPair
from storage import presence
from storage.blobs import BlobDamaged, BlobMissing, Blobs
from storage.part_list import PartList
from storage.shared_files import SharedFile
from storage.system_entries import contents

ORIGINAL: Final = "original"  # the file in the folder of a job
PARTS: Final = "parts"  # the folder with the parts of a job's original, in order of their names
COPY_BYTES: Final = 1 << 20  # at a time, when parts are joined
# Errors that delay a job and are no fault of its image. Blobs: this replica may not know an existing one yet,
# and it may be unavailable on all nodes for now. OSError: a file, or a worker that does not start, because
# memory or descriptors are short.
CLUSTER_ERRORS: Final = (Postponed, PoolFull, NotEnoughCopies)
FETCHES_MAX: Final = 4  # originals at once


class PhotoFiles:
    """`fetches_max`: originals that are fetched from other nodes at the same time; others wait."""

    def __init__(self, database: Database, blobs: Blobs, fetching: Fetching, fetches_max: int) -> None:
        self._database = database
        self._blobs = blobs
        self._fetching = fetching
        self._fetches = trio.CapacityLimiter(fetches_max)

    async def bring(self, original: bytes, folder: Path) -> None:
        """Put an original into a folder, as a file or as numbered parts. Call `join_parts` before it is read.

        Raises StorageFull, BlobMissing, BlobDamaged, cluster.blob_replication.fetching.BlobUnavailable.
        """
        parts = await self._parts_of(original)
        if parts is None:
            await self._lend(original, folder / ORIGINAL)
            return
        for number, part in enumerate(parts.parts):
            await self._lend(part.hash, folder / PARTS / f"{number:04}")

    async def request_restore(self, original: bytes, reader: int = SITE) -> Problem:
        """Call this after BlobArchived. Returns the answer to the reader."""
        return await request_restore(self._database, original, reader)

    async def _parts_of(self, original: bytes) -> PartList | None:
        """Return the parts of an original; None if it is a file. This node may have applied the photo's post
        before the rows of its original, which are in another partition."""
        for _ in range(2):
            with self._database.read() as rows:
                blob = blob_references.served(rows, original)
                if blob is not None:
                    return blob_references.part_list(rows, original, blob)
            if not await self._database.catch_up(None, (blob_references.blob_partition(original),)):
                raise BlobUnavailable(f"blob {original.hex()}: this node may not know it yet")
        return None

    async def _lend(self, digest: bytes, target: Path) -> None:
        try:
            await lend_blob(self._blobs, self._fetching, digest, target, self._fetches)
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise StorageFull(str(error)) from error
            raise


async def lend_blob(
    blobs: Blobs, fetching: Fetching, digest: bytes, target: Path, fetches: trio.CapacityLimiter | None = None
) -> None:
    """Give a blob a second name for a worker; fetch it if it is missing here. Raises BlobMissing,
    BlobDamaged, BlobUnavailable, OSError."""
    link = partial(trio.to_thread.run_sync, _link, blobs, digest, target)
    try:
        await link()
    except (BlobMissing, BlobDamaged):
        async with fetches or nullcontext():
            if fetching.is_offloaded(digest):
                await trio.to_thread.run_sync(_copy, await fetching.open_cached(digest), target)
                return
            await fetching.fetch(digest)
        await link()


def _link(blobs: Blobs, digest: bytes, target: Path) -> None:
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    target.unlink(missing_ok=True)
    blobs.link(digest, target)


def _copy(file: SharedFile, target: Path) -> None:
    """Copy a file of the cache, which may have lost its name already."""
    with target.open("wb") as copy:
        for start in range(0, file.size, COPY_BYTES):
            copy.write(os.pread(file.fileno(), COPY_BYTES, start))


def join_parts(folder: Path) -> None:
    """Copy the parts of an original, if it has any, into the file that a worker reads. Raises StorageFull."""
    parts = folder / PARTS
    if not presence.exists(parts):
        return
    try:
        with open(folder / ORIGINAL, "wb") as whole:
            for part in contents(parts):
                with open(part, "rb") as file:
                    shutil.copyfileobj(file, whole, COPY_BYTES)
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise StorageFull(str(error)) from error
        raise


def remove_folder(folder: Path) -> None:
    """Remove the folder of a job."""
    if presence.exists(folder):
        shutil.rmtree(folder)


HINDERED: Final = (*CLUSTER_ERRORS, BlobUnavailable, BlobMissing, BlobDamaged, WorkerHindered, OSError)


async def store_variants(
    receiver: UploadReceiver, media: int, owner: int, processed: Processed, retries: int = JOB_RETRIES
) -> tuple[VariantPair, ...]:
    """Store the files of a worker as blobs, and refer to them."""
    try:
        async with trio.open_nursery() as nursery:
            for file in processed.variants:
                mime = MIME[file.format]
                nursery.start_soon(
                    receiver.place, file.path, file.digest, file.size, mime, owner, media, retries
                )
    except BaseExceptionGroup as group:
        raise first_error(group) from group
    by_name = {(file.name, file.format): file for file in processed.variants}
    pairs = []
    for recipe in RECIPES:
        webp, jpeg = by_name[recipe.name, "webp"], by_name[recipe.name, "jpeg"]
        pairs.append(VariantPair(webp.digest, jpeg.digest, webp.width, webp.height))
    return tuple(pairs)
