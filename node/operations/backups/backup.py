"""Makes encrypted backups of a running node. A backup shows the data of all partitions at one moment.

To get such a consistent cut, all writers pause between two commits while one read transaction per shard is
opened. Blobs are immutable, so they are copied afterwards (`blob_copier.py`): those that this node stores
from its disk, and all others directly from the nodes that have them. Until all are copied, no node collects
blobs. The folder counts as a backup only after everything in it is durable, so a crash leaves a
complete backup or none. `backup_format.py` lists the files.

A node that lacks partitions first gathers all of them in temporary shards (`gathering.py`).

A backup has no journal, because the shards contain all committed data, and not the node's own keys, because a
restored node gets a new identity.

If the destination has unencrypted backups of format 1, they stay. New backups share no blobs with them, so
the first encrypted backup copies all blobs again.
"""

import os
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from io import FileIO
from typing import Final

import msgspec
import trio

from cluster.blob_replication.fetching import Fetching
from cluster.blob_replication.throttle import Throttle
from cluster.partition.keys import HEADS, HEADS_PARTITION, INSTALLS
from cluster.replication.engine import Engine
from cluster.replication.waiters import Postponed
from node.blobs.collection_pause import CollectionPause
from node.operations.backups.backup_format import (
    BLOB_LIST,
    FORMAT_VERSION,
    NAME_LIST,
    BackupError,
    FileEntry,
    Manifest,
    blob_lines,
)
from node.operations.backups.blob_copier import BlobCopier, read_chunks
from node.operations.backups.destination import Destination, backup_label, open_destination
from node.operations.backups.encrypted_files import decrypted
from node.operations.backups.gathering import Gathering
from node.operations.backups.locations import Location
from node.operations.backups.missing_photos import MissingPhoto, photos_of
from node.operations.backups.parallel import process_some
from node.operations.backups.sites import position_in, site_name
from node.runtime.database import Database
from node.social.blob_references import BLOB_PARTITIONS, blob_partition
from node.social.records import BLOBS, PART_LISTS
from storage.blobs import Blobs
from storage.directory import DataDirectory
from storage.keys import after
from storage.part_list import PART_BYTES
from storage.shard import FrozenShard

__all__ = [
    "BackupError",
    "BackupFailed",
    "BackupLine",
    "BackupMade",
    "BackupProgress",
    "BackupSource",
    "check_intact",
    "create",
]

RETURN_TIMEOUT_S: Final = 30.0  # for nodes that are restarting, if they store blobs that are still missing
CLEANUP_TIMEOUT_S: Final = 10.0  # for deleting an incomplete backup, whose disk may have been removed


class BackupProgress(msgspec.Struct, frozen=True, tag="advance"):
    """The progress of a backup."""

    what: str  # "shards" | "blobs"
    done: int
    total: int


class BackupMade(msgspec.Struct, frozen=True, tag="made"):
    """The backup is complete and synced."""

    path: str
    blobs: int
    blobs_new: int
    bytes_new: int  # written by this backup
    missing_count: int
    seconds: float
    unencrypted: int = 0  # older backups in the destination that are not encrypted
    blobs_streamed: int = 0  # from other nodes
    missing: tuple[MissingPhoto, ...] = ()  # some of the photos to which missing blobs belong
    unreachable: tuple[str, ...] = ()  # ids of unreachable nodes that should have missing blobs
    shares_bucket: bool = False  # with the site's photos, so that it is no separate copy
    awaits_restores: bool = False  # missing blobs are in an archive class, and have been requested


class BackupFailed(msgspec.Struct, frozen=True, tag="failed"):
    """The backup failed. Its folder was deleted; copied blobs stay for the next backup."""

    reason: str
    busy: bool = False  # it did not begin, because the destination is in use


BackupLine = BackupProgress | BackupMade | BackupFailed  # a line of the node's response


@dataclass(frozen=True)
class BackupSource:
    """The parts of a running node that a backup reads."""

    engine: Engine
    blobs: Blobs
    fetching: Fetching
    throttle: Throttle
    pause: CollectionPause
    directory: DataDirectory
    secret: bytes  # the cluster's
    gathering: Gathering
    database: Database
    copy: str  # the site's name as a copy; empty for the original
    adopted_copy: str  # its name until it was adopted


async def create(
    source: BackupSource, destination: Location, passphrase: str, *, is_scheduled: bool = False
) -> AsyncGenerator[BackupProgress | BackupMade]:
    """Make a backup in `destination`. Iterate to the end, or close the generator to cancel the backup.

    Memory use is constant, apart from 16 bytes for each blob in a bucket. Raises one of FAILURES.
    """
    began = time.time()
    identity, pause = source.directory.identity, source.pause
    async with AsyncExitStack() as cleanup:
        target = await _open(destination, source.directory, passphrase)
        cleanup.push_async_callback(_clean_up, target.close)
        folder = await trio.to_thread.run_sync(
            target.begin, identity.node_id, began, trio.from_thread.check_cancelled
        )
        cleanup.push_async_callback(_clean_up, target.store.discard, folder)
        cleanup.callback(pause.end)
        await pause.begin()
        peers = await _peers_ahead(source)
        async with _frozen(source) as frozen:
            check_intact(frozen)
            files = []
            for number, shard in enumerate(frozen):
                yield BackupProgress("shards", number, len(frozen))
                files.append(
                    await trio.to_thread.run_sync(
                        _copy_shard, target, shard, folder, number, pause.progressed
                    )
                )
            applied = await trio.to_thread.run_sync(_applied, frozen)
            blob_list, total = await trio.to_thread.run_sync(_list_blobs, target, frozen, folder)
            files.append(blob_list)
        list_file = cleanup.enter_context(
            await trio.to_thread.run_sync(
                target.store.local_copy, folder / BLOB_LIST, source.directory.staging
            )
        )
        listed = blob_lines(decrypted(list_file, target.key.key, backup_label(folder, BLOB_LIST)))
        names = await trio.to_thread.run_sync(target.store.new_file, folder, NAME_LIST)
        cleanup.push_async_callback(_clean_up, names.abandon)
        copier = BlobCopier(target, names, source.blobs, source.fetching, source.throttle, listed)
        yield BackupProgress("blobs", 0, total)
        while await process_some(copier.items, copier.copy):
            pause.progressed()
            yield BackupProgress("blobs", copier.count, total)
        if copier.postponed:
            with trio.move_on_after(RETURN_TIMEOUT_S):
                while _unreachable_owners(source.fetching, copier.postponed):
                    await trio.sleep(1)
            postponed = copier.take_postponed()
            while await process_some(postponed, copier.copy_again):
                pause.progressed()
                yield BackupProgress("blobs", copier.count, total)
        await trio.to_thread.run_sync(copier.sync)
        position = await trio.to_thread.run_sync(
            position_in, target.path, source.secret, sum(applied.values()), peers
        )
        manifest = Manifest(
            format=FORMAT_VERSION,
            node_id=identity.node_id,
            cluster=site_name(source.secret, source.copy),  # version 1.0 prunes by this field
            began=_rfc3339(began),
            ended=_rfc3339(time.time()),
            shard_count=identity.shard_count,
            partition_count=identity.partition_count,
            applied={str(partition): index for partition, index in sorted(applied.items())},
            blobs=copier.count,
            blob_bytes=copier.bytes,
            missing=tuple(digest.hex() for digest in copier.missing),
            missing_count=copier.missing_count,
            files=tuple(files),
            site=site_name(source.secret, source.copy),
            former_site=site_name(source.secret, source.adopted_copy) if source.adopted_copy else "",
            position=position,
            is_scheduled=is_scheduled,
        )
        final = await trio.to_thread.run_sync(target.finish, folder, manifest, source.secret)
        with source.database.read() as rows:
            missing = photos_of(rows, copier.missing)
        yield BackupMade(
            str(final),
            manifest.blobs,
            copier.new,
            copier.bytes_new + sum(file.size for file in files),
            copier.missing_count,
            time.time() - began,
            target.unencrypted,
            copier.streamed,
            missing,
            tuple(node.hex() for node in _unreachable_owners(source.fetching, copier.missing)),
            awaits_restores=copier.awaits_restores and copier.missing_count > 0,
        )


async def _peers_ahead(source: BackupSource) -> list[str]:
    """Catch up with the cluster. If that fails, return the ids of the peers, which may have more data."""
    engine = source.engine
    try:
        if not engine.holdings.absent:  # otherwise the rows come from the leaders
            await source.database.require_current(*engine.partitions)
    except Postponed:
        return [peer.hex() for peer in engine.peers]
    return []


async def _open(destination: Location, directory: DataDirectory, passphrase: str) -> Destination:
    """Open the destination. A cancellation does not wait for one that is silent; it is closed later."""
    opened = Future[Destination]()

    def work() -> None:
        opened.set_result(open_destination(destination, directory, passphrase))

    try:
        await trio.to_thread.run_sync(work, abandon_on_cancel=True)
    except trio.Cancelled:
        opened.add_done_callback(lambda it: it.result().close())
        raise
    return opened.result()


async def _clean_up(work: Callable[..., None], *arguments: object) -> None:
    """Run a step even after a cancellation, but do not wait long for a destination that does not answer."""
    with trio.move_on_after(CLEANUP_TIMEOUT_S, shield=True):
        await trio.to_thread.run_sync(work, *arguments, abandon_on_cancel=True)


def _unreachable_owners(fetching: Fetching, blobs: Sequence[bytes]) -> list[bytes]:
    """Return the unreachable nodes that should store at least one of these blobs."""
    links = fetching.links
    if links is None:
        return []
    partitions = {blob_partition(digest) for digest in blobs}
    owners = {node for partition in partitions for node in fetching.owners(partition)}
    return sorted(node for node in owners if not links.reachable(node))


# --- shards --------------------------------------------------------------------------------------------
@asynccontextmanager
async def _frozen(source: BackupSource) -> AsyncIterator[Sequence[FrozenShard]]:
    """Return shards with all partitions at one moment."""
    holdings = source.engine.holdings
    if not holdings.absent:
        frozen = await source.engine.freeze()
        try:
            if not holdings.absent:  # a new layout may have taken effect meanwhile
                yield frozen
                return
        finally:
            for shard in frozen:
                shard.close()
    async with source.gathering.gathered(source.pause.progressed) as frozen:
        yield frozen


def _copy_shard(
    target: Destination, shard: FrozenShard, folder: Location, number: int, on_progress: Callable[[], None]
) -> FileEntry:
    """Copy a shard. LMDB writes into a pipe, so that no plain text is written to disk."""
    reading, writing = os.pipe()

    def copy() -> None:
        try:
            shard.copy_to(writing)
        finally:
            os.close(writing)

    def chunks(source: FileIO) -> Iterator[bytes]:
        for chunk in read_chunks(source):
            on_progress()
            yield chunk

    with ThreadPoolExecutor(1) as thread:
        copying = thread.submit(copy)
        # If encrypting fails, the pipe is closed, LMDB's next write fails, and the thread ends.
        with FileIO(reading) as source:
            entry = target.encrypt_file(folder, f"shards/{number:02}.mdb", chunks(source))
        copying.result()
    return entry


def check_intact(frozen: Sequence[FrozenShard]) -> None:
    """Raises BackupError while a snapshot is replacing the rows of a partition, because the cut would contain
    only some of them."""
    prefix = INSTALLS.key.prefix(HEADS_PARTITION)
    for shard in frozen:
        for key, _ in shard.scan(prefix, after(prefix)):
            number = INSTALLS.key.decode(key).of
            raise BackupError(
                f"partition {number} is getting its state from another node: try again in a few minutes"
            )


def _applied(frozen: Sequence[FrozenShard]) -> dict[int, int]:
    """Return the index of each partition's last command in the cut."""
    prefix = HEADS.key.prefix(HEADS_PARTITION)
    return {
        HEADS.key.decode(key).of: HEADS.codec.decode(key, value).applied
        for shard in frozen
        for key, value in shard.scan(prefix, after(prefix))
    }


def _list_blobs(
    target: Destination, frozen: Sequence[FrozenShard], folder: Location
) -> tuple[FileEntry, int]:
    """Write the list of all referenced files. Returns the file and the number of blobs. The blobs are copied
    after the read transactions have been closed, because long transactions make LMDB's files grow."""
    count = 0

    def lines() -> Iterator[bytes]:
        nonlocal count
        for partition in range(BLOB_PARTITIONS):
            prefix = BLOBS.key.prefix(partition)
            shard = frozen[partition & (len(frozen) - 1)]
            for row, value in shard.scan(prefix, after(prefix)):
                blob, digest = BLOBS.codec.decode(row, value), BLOBS.key.decode(row).hash
                if blob.references and not (blob.size > PART_BYTES and _is_list(shard, partition, digest)):
                    yield f"{digest.hex()} {blob.size}\n".encode()
                    count += 1

    return target.encrypt_file(folder, BLOB_LIST, lines()), count


def _is_list(shard: FrozenShard, partition: int, digest: bytes) -> bool:
    """Return whether the blob is a list of parts, which are listed themselves."""
    key = PART_LISTS.key(partition, digest).encode()
    return next(shard.scan(key, after(key)), None) is not None


def _rfc3339(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
