"""Creates a data directory from a backup. Blocks, and needs no running node.

A restored data directory has a new identity, and none of the Raft votes of the node that was backed up. The
node is the only member of its cluster, even if the cluster had others when the backup was made. Its journal
starts empty. The heads of the partitions are restored, so log indexes and ids continue above those in the
backup.

All work is done in a folder inside the target, which may be a mount point. No node starts on a directory with
that folder and no `node.json`, which is moved out of it last. The next restore of the same backup continues
with the files that it finds there.
"""

import errno
import os
import shutil
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

import msgspec

from cluster.members.recovery import reset_to_single_node
from node.operations.backups.backup_format import (
    BLOB_LIST,
    MANIFEST,
    Backup,
    BackupError,
    blob_entries,
    hash_file,
    lack_of_space,
    open_backup,
)
from node.operations.backups.blob_restore import restore_blobs, write_file
from node.operations.backups.locations import Location
from node.operations.backups.verification import OnProgress, Problems, compare
from storage import origin, presence
from storage.blobs import Blobs, BlobsFull
from storage.directory import (
    PICTURE_SEARCH,
    UNFINISHED_RESTORE,
    DataDirectory,
    DirectoryInUse,
    has_identity,
    is_own,
    locked,
    sync_directory,
    write_durably,
)
from storage.ownership import give_back
from storage.shard import ShardDamaged, ShardFull
from storage.space import is_no_space, measure, mib
from storage.system_entries import contents

IDENTITY: Final = "node.json"


class Restored(msgspec.Struct, frozen=True):
    data: str
    node_id: str
    blobs: int
    bytes: int
    missing: tuple[str, ...]  # blobs that are missing or damaged in the backup
    missing_count: int


def restore(
    backup: Location,
    data: Path,
    passphrase: str,
    *,
    now: float,
    on_progress: OnProgress,
    with_photos: bool = True,
    adopts: bool = False,
) -> Restored:
    """Create the data directory `data`, which must be absent or empty, from a backup. `now` is in seconds
    since 1970. Without photos, `photo_restore` can add them while the node runs. The site is a copy, unless
    it `adopts` the role of the original.

    Blobs that are missing or damaged in the backup are no error; they are counted. Raises one of FAILURES.
    """
    opened = open_backup(backup, passphrase)
    work, existed = data / UNFINISHED_RESTORE, presence.exists(data)
    is_continued = presence.is_dir(work) and not presence.is_symlink(work) and not has_identity(data)
    if (
        existed
        and not is_continued
        and (not presence.is_dir(data) or _entries(data) or presence.is_symlink(work))
    ):
        held = (
            "".join(f" (it has {path.name})" for path in _entries(data)[:1]) if presence.is_dir(data) else ""
        )
        raise BackupError(
            f"{data} is not empty{held}: restore into a new directory, or move its contents away"
        )
    data.mkdir(mode=0o700, parents=True, exist_ok=True)
    work.mkdir(mode=0o700, exist_ok=True)
    owner = (data if existed else data.absolute().parent).stat()
    if not existed:
        give_back(data, owner)
        sync_directory(data.absolute().parent)
    try:
        with locked(work):
            partial = _prepare(opened, data)
            _check_space(opened, partial, with_photos)
            restored = _fill(opened, partial, now, on_progress, with_photos)
            origin.save(partial, origin.Origin(pending=origin.ADOPTED if adopts else origin.RESTORED))
            _move_up(partial, data, owner)
    except DirectoryInUse:
        raise BackupError(f"another restore into {data} is running") from None
    except BaseException as error:
        is_full = is_no_space(error) or isinstance(error, BlobsFull | ShardFull)
        if not is_continued and (is_full or isinstance(error, BackupError)):  # repeating it would not help
            shutil.rmtree(work if existed else data, ignore_errors=True)
        if is_full:
            raise lack_of_space(data) from error
        raise
    shutil.rmtree(work, ignore_errors=True)  # a NAS may have put files of its own there
    return msgspec.structs.replace(restored, data=str(data))


def _entries(folder: Path) -> list[Path]:
    return [path for path in contents(folder) if path.name not in (UNFINISHED_RESTORE, PICTURE_SEARCH)]


def _prepare(backup: Backup, data: Path) -> Path:
    """Return the folder for this backup's files, with all that an earlier attempt has left of them."""
    work = data / UNFINISHED_RESTORE
    partial = work / f"{backup.manifest.cluster}-{backup.manifest.began}".replace("/", "")
    for earlier in filter(presence.is_dir, contents(work)):
        for path in _entries(data):  # it was interrupted while it moved them
            if is_own(path.name):
                path.rename(earlier / path.name)
        if earlier != partial:
            shutil.rmtree(earlier)
    partial.mkdir(mode=0o700, exist_ok=True)
    return partial


def _move_up(partial: Path, data: Path, owner: os.stat_result) -> None:
    with suppress(PermissionError):  # a volume may belong to somebody else
        data.chmod(0o700)
    give_back(data, owner)
    for path in contents(partial):
        if path.name != IDENTITY:
            path.rename(data / path.name)
    sync_directory(data)
    (partial / IDENTITY).rename(data / IDENTITY)
    sync_directory(data)


def _check_space(backup: Backup, partial: Path, with_photos: bool) -> None:
    """Raise BackupError if the backup cannot fit, before hours are spent on it."""
    rows = sum(file.size for file in backup.manifest.files)
    needed = rows + (backup.manifest.blob_bytes if with_photos else 0)
    used = sum(Path(folder, name).stat().st_size for folder, _, names in os.walk(partial) for name in names)
    free = measure(partial).free_bytes + used
    if needed > free:
        advice = "choose another disk"
        if with_photos and rows <= free:
            advice += ", or restore --without-photos and distribute the photos over several machines"
        data = partial.parent.parent
        raise BackupError(f"the data needs {mib(needed)}, but {data} has only {mib(free)} free: {advice}")


def _fill(backup: Backup, partial: Path, now: float, on_progress: OnProgress, with_photos: bool) -> Restored:
    manifest = backup.manifest
    problems, blobs, size = Problems(), 0, 0
    with DataDirectory.open(
        partial,
        now=now,
        shard_count=manifest.shard_count,
        partition_count=manifest.partition_count,
        boot=False,
    ) as directory:
        hashes = {file.path: bytes.fromhex(file.blake3) for file in manifest.files}
        for number in range(manifest.shard_count):
            on_progress("shards", number, manifest.shard_count)
            name = f"shards/{number:02}.mdb"
            _restore_shard(backup, name, hashes.get(name, b""), directory.shards / f"{number:02}")
        if problem := compare(backup.file(BLOB_LIST), hashes.get(BLOB_LIST, b"")):
            raise BackupError(f"{backup.folder / BLOB_LIST}: {problem}")
        store = Blobs(directory.blobs, directory.staging, directory.quarantine)
        entries = blob_entries(backup) if with_photos else ()
        with closing(restore_blobs(backup, store, directory.staging, entries)) as results:
            for digest, stored in results:
                if blobs % 16 == 0:
                    on_progress("blobs", blobs, manifest.blobs)
                if stored is None:
                    problems.add(digest.hex())
                else:
                    blobs += 1
                    size += stored
        if problems.count and not presence.is_file(backup.folder / MANIFEST):
            raise FileNotFoundError(errno.ENOENT, "the backup was deleted or unmounted", str(backup.folder))
        try:
            reset_to_single_node(directory, now=now)
        except ShardDamaged as error:
            raise BackupError(f"{backup.folder}: {error}") from error
        write_durably(directory.keys / "cluster.secret", backup.secret)
        sync_directory(directory.shards)
        node_id = directory.identity.node_id
    return Restored(str(partial), node_id, blobs, size, tuple(problems.listed), problems.count)


def _restore_shard(backup: Backup, name: str, digest: bytes, folder: Path) -> None:
    file = folder / "data.mdb"
    if presence.exists(file) and hash_file(file)[0] == digest:
        with file.open("rb") as kept:
            os.fsync(kept.fileno())
    else:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(mode=0o700)
        if problem := compare(write_file(backup.file(name), file), digest):
            raise BackupError(f"{backup.folder / name}: {problem}")
    sync_directory(folder)
