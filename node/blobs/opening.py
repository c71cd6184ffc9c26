"""Opens a blob for reading, wherever it is stored."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from io import FileIO

import trio

from cluster.blob_replication.fetching import BlobArchived, BlobUnavailable
from cluster.row_cache.fetcher import NoHolder
from node.blobs.blob_index import had
from node.blobs.restores import SITE
from node.blobs.restoring import request_restore
from node.blobs.services import BlobServices
from node.membership.reachability import Reachability
from node.runtime.logs import get_logger
from node.runtime.node import ForMainProcess, Node, ReadNode
from node.runtime.problems import Problem, Restoring
from node.social.blob_references import blob_partition, object_of, part_list, served
from storage.blobs import BlobDamaged, BlobMissing
from storage.shared_files import SharedFile

log = get_logger("media")


async def open_blob(
    node: ReadNode, digest: bytes, reader: Callable[[], int] = lambda: SITE, post: int = 0
) -> FileIO | SharedFile:
    """Return the file from this node, its cache, a bucket or another node. Raises Problem unavailable,
    because its rows exist. An archived blob is requested for the `reader`, as part of the `post`."""
    if not isinstance(node, Node):
        return await _open_in_reader(node, digest)
    try:
        if node.blobs.is_verified(digest):
            return node.blobs.share(digest)
        if node.blob_cache.is_verified(digest):
            return node.blob_cache.share(digest)
    except (BlobMissing, BlobDamaged):
        pass  # another node may have it
    try:
        opened = partial(trio.to_thread.run_sync, _share, node, digest)
        if node.get(BlobServices).fetching.owns_blob(digest):
            return await had(node.get(BlobServices).fetching, digest, opened)
        with suppress(BlobMissing, BlobDamaged):
            return await opened()
        return await node.get(BlobServices).fetching.fetch_cached(digest)
    except BlobArchived:
        raise await request_restore(node.database, digest, reader(), post) from None
    except (BlobMissing, BlobDamaged, BlobUnavailable) as error:
        log.error("blob_not_served", blob=digest.hex(), reason=str(error))
        raise Problem("unavailable", "this file cannot be read now") from None


async def require_restored(node: Node, name: bytes, reader: int, post: int = 0) -> None:
    """Raise the problem of `open_blob` if this file or list of parts is an archived original."""
    with node.database.read() as rows:
        blob = served(rows, name)
        parts = part_list(rows, name, blob) if blob else None
        first = parts.parts[0].hash if parts else name
        row = object_of(rows, first)
    if row is not None and row.object.is_original:
        (await open_blob(node, first, lambda: reader, post)).close()


def _share(node: Node, digest: bytes) -> SharedFile:
    """Read and verify the file. Raises BlobMissing, BlobDamaged."""
    with suppress(BlobMissing):
        return node.blobs.share(digest)
    return node.blob_cache.share(digest)


async def _open_in_reader(node: ReadNode, digest: bytes) -> FileIO:
    """Open a file in a reader process, by its name: such a process does not learn when a file is removed, so
    it keeps none open."""
    try:
        for files in (node.blobs, node.blob_cache):
            if files.is_verified(digest):
                return files.open(digest)
        return await trio.to_thread.run_sync(_open, node, digest)  # reads and verifies all of it
    except (BlobMissing, BlobDamaged):
        raise ForMainProcess from None


def _open(node: ReadNode, digest: bytes) -> FileIO:
    """Raises BlobMissing, BlobDamaged."""
    try:
        return node.blobs.open(digest)
    except BlobMissing:
        return node.blob_cache.open(digest)


async def open_for_task(
    node: Node, missing: Callable[[str], Exception], digest: bytes
) -> FileIO | SharedFile:
    """Like `open_blob`, for a background task, which raises `missing` in place of all but Restoring."""
    try:
        return await open_blob(node, digest)
    except Restoring:
        raise
    except Problem as problem:
        raise missing(problem.detail) from None


async def open_or_postpone(
    node: Node, missing: Callable[[str], Exception], digest: bytes
) -> FileIO | SharedFile:
    """Like `open_for_task`, for a task that would go on without the blob. Raises NoHolder instead while its
    partition or one of its owners is unreachable."""

    def error(detail: str) -> Exception:
        partition = blob_partition(digest)
        owners = node.get(BlobServices).fetching.owners(partition)
        is_certain = node.database.is_reachable(partition) and all(
            map(node.get(Reachability).is_reachable, owners)
        )
        return missing(detail) if is_certain else NoHolder(partition)

    return await open_for_task(node, error, digest)
