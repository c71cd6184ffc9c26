"""Stores backups in a folder. Files and backups get their names by a rename, after they are synced."""

import fcntl
import os
import re
import shutil
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import IO, Final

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
from node.operations.backups.parallel import in_threads
from node.operations.backups.store import StoredBlob
from storage import presence
from storage.directory import sync_directory, write_durably
from storage.file_system_sync import FileSystemSync, can_sync_file_system
from storage.system_entries import contents

BUFFER_BYTES: Final = 4096


class FolderStore:
    """A `Store`. Raises DestinationBusy."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._blobs = root / BLOBS
        self.group_folder: Path | None = None
        self._file_system: FileSystemSync | None = None  # syncs the folders of all blobs at the end
        self._unsynced: set[str] = set()  # other folders; at most 65,795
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
        if self._file_system is not None:
            self._file_system.close()
        os.close(self._lock)

    def begin(self, backup: str, on_progress: Callable[[], None]) -> Path:
        folder = self.root / (backup + UNFINISHED_SUFFIX)
        self._blobs.mkdir(mode=0o700, exist_ok=True)
        for new in (folder, folder / "shards"):
            new.mkdir(mode=0o700, exist_ok=True)
            self._unsynced.add(str(new))
        if self._file_system is None and can_sync_file_system(self._blobs):
            self.group_folder, self._file_system = self._blobs, FileSystemSync(self._blobs)
        return folder

    def new_file(self, folder: Location, name: str) -> _NewFile:
        return _NewFile(str(self.root / folder.name / name))

    def new_blob(self, name: str, group: FileSystemSync | None = None) -> _NewFile:
        path = self._blob_path(name)
        leaf = os.path.dirname(path)
        if self._file_system is None:
            self._unsynced.update((leaf, leaf[:-3], str(self._blobs)))
        try:
            return _NewFile(path, syncs=group is None)
        except FileNotFoundError:
            # Not all parents: if the disk was removed, nothing must be written under its mount point.
            for folder in (leaf[:-3], leaf):
                with suppress(FileExistsError):
                    os.mkdir(folder, 0o700)
            return _NewFile(path, syncs=group is None)

    def _blob_path(self, name: str) -> str:
        """Like `blob_path`, without a `Path`, which takes longer than a system call."""
        return f"{self._blobs}/{name[:2]}/{name[2:4]}/{name}"

    def has_blob(self, name: str, size: int) -> bool:
        try:
            return os.stat(self._blob_path(name)).st_size == size
        except FileNotFoundError:
            return False

    def local_copy(self, file: Location, scratch: Path) -> IO[bytes]:
        return open(str(file), "rb")

    def commit(self, folder: Location, summary: bytes) -> Path:
        unfinished = self.root / folder.name
        if self._file_system is not None:
            self._file_system.sync()
        for _ in in_threads(sync_directory, map(Path, sorted(self._unsynced))):
            pass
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
                if presence.is_dir(emptied) and not contents(emptied):
                    shutil.rmtree(emptied, ignore_errors=True)  # a NAS may protect what it has put there

    def blobs(self, name: str = "") -> Iterator[StoredBlob]:
        for file in self._blobs.glob(f"{name[:2]}/{name[2:4]}/{name}" if name else "*/*/*"):
            is_named = re.fullmatch(BLOB_NAME, file.name.removesuffix(UNFINISHED_SUFFIX))
            if is_named and file == blob_path(self._blobs, file.name) and presence.is_file(file):
                yield StoredBlob(file.name, file.stat().st_size, (str(file.relative_to(self._blobs)),))

    def delete_blob(self, blob: StoredBlob) -> None:
        for file in blob.files:
            (self._blobs / file).unlink(missing_ok=True)


class _NewFile:
    def __init__(self, path: str, *, syncs: bool = True) -> None:
        self._path = path
        self._syncs = syncs
        self._is_unfinished = True  # until it is placed or abandoned
        # With a given size of the buffer, `open` makes one system call less.
        self._file = open(path + UNFINISHED_SUFFIX, "wb", BUFFER_BYTES, opener=_private)  # noqa: SIM115

    def write(self, data: bytes, /) -> None:
        self._file.write(data)

    def finish(self) -> None:
        if not self._syncs:
            self._file.close()
            return
        self._file.flush()
        # Begins to write the file to the disk. If several files are finished before they are placed, one sync
        # stores them all, and the others have little left to do.
        os.posix_fadvise(self._file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def place(self) -> None:
        if self._syncs:
            os.fsync(self._file.fileno())
            self._file.close()
        os.rename(self._path + UNFINISHED_SUFFIX, self._path)
        self._is_unfinished = False

    def abandon(self) -> None:
        if self._is_unfinished:
            self._is_unfinished = False
            with suppress(OSError):  # the error that led here is reported
                self._file.close()
            with suppress(OSError):
                os.unlink(self._path + UNFINISHED_SUFFIX)


def _private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_CLOEXEC, 0o600)


def _is_left_over(folder: Path) -> bool:
    """Return whether this is a backup whose creation or deletion was interrupted."""
    is_named = folder.suffix in (UNFINISHED_SUFFIX, DELETED_SUFFIX) and re.fullmatch(BACKUP_NAME, folder.stem)
    return bool(is_named) and presence.is_dir(folder) and not presence.is_symlink(folder)


def _has_backup(folder: Path) -> bool:
    try:
        return any(presence.is_file(folder / name) for name in (SEALED_MANIFEST, NAME_LIST))
    except PermissionError:  # such as a backup of another user, which must stop the pruning
        return bool(re.match(BACKUP_NAME, folder.name))
