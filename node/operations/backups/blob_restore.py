"""Stores the blobs of a backup in a new data directory.

Small blobs from a local disk are read into memory and stored in portions, which share their syncs. All others
are streamed one by one, and so are those whose first read has failed.
"""

import os
from collections.abc import Generator, Iterable, Iterator
from contextlib import closing, nullcontext, suppress
from functools import partial
from itertools import compress
from pathlib import Path

from node.operations.backups.backup_format import Backup
from node.operations.backups.encrypted_files import FileRejected
from node.operations.backups.parallel import in_threads
from node.operations.backups.portions import (
    LOCAL_BLOBS_MAX,
    SMALL_BYTES_MAX,
    ListedBlob,
    Portion,
    in_portions,
    is_tiny,
)
from node.operations.backups.verification import READ_ATTEMPTS
from node.social.blob_references import blob_partition
from storage.blobs import BlobMismatch, Blobs
from storage.file_system_sync import FileSystemSync, can_sync_file_system

Result = tuple[bytes, int | None]  # the hash, and the size unless the blob is missing or damaged


def restore_blobs(
    backup: Backup, store: Blobs, staging: Path, entries: Iterable[tuple[bytes, int]]
) -> Generator[Result]:
    """Store the blobs with these hashes and sizes, unless they exist. All are durable at the end."""
    is_local = isinstance(backup.folder, Path) and can_sync_file_system(backup.folder)
    portions = in_portions(entries, LOCAL_BLOBS_MAX if is_local else 1)
    with closing(in_threads(partial(_restore_portion, backup, store, staging), portions)) as done:
        for results in done:
            yield from results
    if can_sync_file_system(staging):  # an interrupted attempt may have named files without a sync
        with closing(FileSystemSync(staging)) as file_system:
            file_system.sync()


def _restore_portion(backup: Backup, store: Blobs, staging: Path, portion: Portion) -> list[Result]:
    contents: list[tuple[bytes, bytes, int]] = []
    with store.turn if is_tiny(portion) else nullcontext():
        stored = set(compress(portion, store.indexes([blob.digest for blob in portion])))
        small = [blob for blob in portion if blob.size <= SMALL_BYTES_MAX and blob not in stored]
        for blob in small if len(portion) > 1 else ():
            with suppress(FileNotFoundError, FileRejected):
                contents.append((_read(backup, blob), blob.digest, _index(backup, blob.digest)))
    sizes = {digest: len(data) for data, digest, _ in compress(contents, store.store_all(contents))}
    sizes.update(stored)
    return [
        (digest, sizes[digest] if digest in sizes else _stream(backup, store, staging, digest))
        for digest, _ in portion
    ]


def _read(backup: Backup, blob: ListedBlob) -> bytes:
    data = b""
    for chunk in backup.blob(blob.digest):
        data += chunk
        if len(data) > blob.size:
            raise FileRejected(f"it has more than {blob.size} bytes")
    return data


def _stream(backup: Backup, store: Blobs, staging: Path, digest: bytes) -> int | None:
    staged = staging / digest.hex()
    for _attempt in range(READ_ATTEMPTS):
        try:
            for _ in write_file(backup.blob(digest), staged):
                pass
            return store.place(staged, digest, _index(backup, digest))
        except (FileNotFoundError, FileRejected, BlobMismatch):
            staged.unlink(missing_ok=True)
    return None


def _index(backup: Backup, digest: bytes) -> int:
    """Any index up to that of the backup works: the new node's `Collect` commands have higher ones."""
    return backup.manifest.applied.get(str(blob_partition(digest)), 0)


def write_file(chunks: Iterable[bytes], target: Path) -> Iterator[bytes]:
    """Write the chunks to a new file, which is synced after the last one, and yield each of them."""
    with open(target, "xb") as file:
        os.fchmod(file.fileno(), 0o600)
        for chunk in chunks:
            file.write(chunk)
            yield chunk
        file.flush()
        os.fsync(file.fileno())
