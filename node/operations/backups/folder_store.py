"""Stores backups in a folder. Files and backups get their names by a rename, after they are synced."""

import fcntl
import os
import re
import shutil
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import IO

from node.operations.backups.backup_format import (
    BACKUP_FILE,
    BACKUP_NAME,
    BLOB_NAME,
    BLOBS,
    DELETED_SUFFIX,
    MANIFEST,
    NAME_LIST,
    SEALED_MANIFEST,
    UNFINISHED_SUFFIX,
    DestinationBusy,
    blob_path,
)
from node.operations.backups.locations import Location
from node.operations.backups.parallel import STREAMS
from node.operations.backups.store import StoredBlob
from storage.directory import sync_directory, write_durably
from storage.system_entries import contents


class FolderStore:
    """A `Store`. Raises DestinationBusy."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._blobs = root / BLOBS
        self._unsynced: set[Path] = set()  # folders; at most 65,795
        self._lock = _private(str(root / "lock"), os.O_RDWR | os.O_CREAT)
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            self.close()
            if isinstance(error, BlockingIOError):
                raise DestinationBusy(
                    f"another backup is being made in {root}, or old ones are being deleted"
                ) from None
            raise

    def close(self) -> None:
        os.close(self._lock)

    def begin(self, backup: str, on_progress: Callable[[], None]) -> Path:
        folder = self.root / (backup + UNFINISHED_SUFFIX)
        self._blobs.mkdir(mode=0o700, exist_ok=True)
        for new in (folder, folder / "shards"):
            new.mkdir(mode=0o700, exist_ok=True)
            self._unsynced.add(new)
        return folder

    def new_file(self, folder: Location, name: str) -> "_NewFile":
        return _NewFile(self.root / folder.name / name)

    def new_blob(self, name: str) -> "_NewFile":
        path = blob_path(self._blobs, name)
        # Not `parents`: if the disk was removed, nothing must be written under its mount point.
        path.parent.parent.mkdir(mode=0o700, exist_ok=True)
        path.parent.mkdir(mode=0o700, exist_ok=True)
        for folder in (path.parent, path.parent.parent, self._blobs):
            self._unsynced.add(folder)
        return _NewFile(path)

    def has_blob(self, name: str, size: int) -> bool:
        try:
            return blob_path(self._blobs, name).stat().st_size == size
        except FileNotFoundError:
            return False

    def local_copy(self, file: Location, scratch: Path) -> IO[bytes]:
        return open(str(file), "rb")

    def commit(self, folder: Location, summary: bytes) -> Path:
        unfinished = self.root / folder.name
        with ThreadPoolExecutor(STREAMS) as threads:
            list(threads.map(sync_directory, sorted(self._unsynced)))
        write_durably(unfinished / MANIFEST, summary)
        final = unfinished.rename(unfinished.with_suffix(""))
        sync_directory(self.root)
        return final

    def discard(self, folder: Location) -> None:
        shutil.rmtree(self.root / folder.name, ignore_errors=True)  # a complete backup has another name

    def backups(self) -> list[str]:
        return [it.name for it in contents(self.root) if not _is_left_over(it) and _has_backup(it)]

    def delete_backups(self, backups: Iterable[str]) -> None:
        self._delete_left_overs()
        for backup in backups:
            (self.root / backup).rename(self.root / (backup + DELETED_SUFFIX))
        sync_directory(self.root)
        self._delete_left_overs()

    def _delete_left_overs(self) -> None:
        for folder in filter(_is_left_over, list(self.root.iterdir())):
            for file in [*folder.glob("shards/*"), *folder.iterdir()]:
                if re.fullmatch(BACKUP_FILE, str(file.relative_to(folder)).removesuffix(UNFINISHED_SUFFIX)):
                    file.unlink()
            for emptied in (folder / "shards", folder):
                if emptied.is_dir() and not contents(emptied):
                    shutil.rmtree(emptied, ignore_errors=True)  # a NAS may protect what it has put there

    def blobs(self, name: str = "") -> Iterator[StoredBlob]:
        for file in self._blobs.glob(f"{name[:2]}/{name[2:4]}/{name}" if name else "*/*/*"):
            is_named = re.fullmatch(BLOB_NAME, file.name.removesuffix(UNFINISHED_SUFFIX))
            if is_named and file == blob_path(self._blobs, file.name) and file.is_file():
                yield StoredBlob(file.name, file.stat().st_size, (str(file.relative_to(self._blobs)),))

    def delete_blob(self, blob: StoredBlob) -> None:
        for file in blob.files:
            (self._blobs / file).unlink(missing_ok=True)


class _NewFile:
    def __init__(self, path: Path) -> None:
        self._path = path
        self._new = path.with_name(path.name + UNFINISHED_SUFFIX)
        self._file = open(self._new, "wb", opener=_private)  # noqa: SIM115

    def write(self, data: bytes, /) -> None:
        self._file.write(data)

    def finish(self) -> None:
        self._file.flush()
        # Begins to write the file to the disk. If several files are finished before they are placed, one sync
        # stores them all, and the others have little left to do.
        os.posix_fadvise(self._file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def place(self) -> None:
        os.fsync(self._file.fileno())
        self._file.close()
        self._new.rename(self._path)

    def abandon(self) -> None:
        if not self._file.closed:
            with suppress(OSError):  # the error that led here is reported
                self._file.close()
            with suppress(OSError):
                self._new.unlink()


def _private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_CLOEXEC, 0o600)


def _is_left_over(folder: Path) -> bool:
    """Return whether this is a backup whose creation or deletion was interrupted."""
    is_named = folder.suffix in (UNFINISHED_SUFFIX, DELETED_SUFFIX) and re.fullmatch(BACKUP_NAME, folder.stem)
    return bool(is_named) and folder.is_dir() and not folder.is_symlink()


def _has_backup(folder: Path) -> bool:
    try:
        return any((folder / name).is_file() for name in (SEALED_MANIFEST, NAME_LIST))
    except PermissionError:  # such as a backup of another user, which must stop the pruning
        return bool(re.match(BACKUP_NAME, folder.name))
