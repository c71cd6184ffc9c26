"""The destination of backups: a folder or a bucket that is locked while it changes, and its encrypted files.

What differs between the two is behind `Store`.
"""

import errno
import os
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3

from node.buckets.check import CHECKS
from node.buckets.errors import BucketError
from node.operations.backups.backup_format import (
    BLOBS,
    FORMAT_VERSION,
    MANIFEST,
    MARKER,
    SEALED_MANIFEST,
    SECRET,
    UNFINISHED_SUFFIX,
    BackupError,
    EncryptedBackup,
    FileEntry,
    Manifest,
    PassphraseUnusable,
    SealedManifest,
    backups_in,
    blob_entries,
    label_of,
    lack_of_space,
    listed_names,
    summary_of,
)
from node.operations.backups.backup_keys import KEY_FILES, BackupKey, KeyLost, has_key, make_key, open_key
from node.operations.backups.bucket_lock import LOCKS
from node.operations.backups.bucket_store import BucketStore
from node.operations.backups.encrypted_files import KEY_BYTES, Encryptor, FileRejected, encrypted_size
from node.operations.backups.folder_store import FolderStore
from node.operations.backups.locations import BucketPath, Location, replace_file
from node.operations.backups.seal import WrongPassphrase
from node.operations.backups.store import Store
from storage import presence
from storage.blobs import BlobMismatch
from storage.directory import DataDirectory
from storage.file_system_sync import FileSystemSync
from storage.missing_disks import listed_but_unmounted
from storage.space import is_no_space
from storage.system_entries import is_system_entry

NO_CONTENT: Final = ("lock", LOCKS, CHECKS)  # may be in a new destination
# Errors of a disk that was removed or fails, and of a network file system that has lost its server.
DISCONNECTED: Final = {
    *(errno.EIO, errno.ENODEV, errno.ENXIO, errno.ENOENT, errno.EROFS, errno.ESTALE, errno.ENOTCONN),
    *(errno.EHOSTDOWN, errno.EHOSTUNREACH, errno.ENETDOWN, errno.ENETUNREACH, errno.ETIMEDOUT),
}


def describe(error: Exception, folder: Location | str) -> str:
    """Describe an error in a destination in one line, and say what to do."""
    if isinstance(error, BucketError) and error.cause == "full":
        return f"{error}. `heliograph backup prune {folder} --keep N --without-lock` deletes old backups"
    if not isinstance(error, OSError) or not isinstance(folder, Path):
        return str(error)
    if is_no_space(error):
        return str(lack_of_space(folder))
    if error.errno in DISCONNECTED:
        reason = os.strerror(error.errno or 0)
        return f"{folder} cannot be used any more ({reason}): is its disk or network share still connected?"
    return str(error)


class Destination:
    """A folder or a bucket for backups, locked against other backups."""

    def __init__(self, store: Store, key: BackupKey) -> None:
        self.store = store
        self.path = store.root
        self.key = key
        self.unencrypted = sum(presence.exists(backup / SECRET) for backup in backups_in(self.path))

    def close(self) -> None:
        self.store.close()

    def has_blob(self, digest: bytes, size: int) -> bool:
        """Return whether an earlier backup has copied the blob. Verifying detects later damage."""
        return self.store.has_blob(self.key.name_of(digest), encrypted_size(size))

    def begin(self, node_id: str, now: float, on_progress: Callable[[], None]) -> Location:
        """Return the folder for a new backup, which is none until `finish`."""
        self.replace_lost_summaries()
        self.store.delete_backups(())
        stem = f"{datetime.fromtimestamp(now, UTC):%Y%m%dT%H%M%SZ}-{node_id[:8]}"
        names = [stem, *(f"{stem}-{number}" for number in range(2, 100))]
        return self.store.begin(
            next(name for name in names if not presence.exists(self.path / name)), on_progress
        )

    def encrypt_file(self, folder: Location, name: str, chunks: Iterable[bytes]) -> FileEntry:
        """Write an encrypted file of the backup in `folder`."""
        file = self.store.new_file(folder, name)
        try:
            encryptor, state = Encryptor(self.key.key, backup_label(folder, name), file.write), blake3()
            for chunk in chunks:
                state.update(chunk)
                encryptor.add(chunk)
            encryptor.finish()
            file.finish()
            file.place()
        finally:
            file.abandon()
        return FileEntry(name, encryptor.size, state.hexdigest())

    def finish(self, folder: Location, manifest: Manifest, secret: bytes) -> Location:
        name = folder.name.removesuffix(UNFINISHED_SUFFIX)
        sealed = SealedManifest(name, b64encode(secret).decode(), manifest)
        self.encrypt_file(folder, SEALED_MANIFEST, [msgspec.json.encode(sealed)])
        return self.store.commit(folder, _summary_file(manifest))

    def replace_lost_summaries(self) -> None:
        """Write `manifest.json` again for backups in a bucket that have all their other files."""
        for name in list(self.store.backups()) if isinstance(self.path, BucketPath) else ():
            folder = self.path / name
            if presence.is_file(folder / MANIFEST):
                continue
            try:
                manifest = EncryptedBackup(folder, self.key, has_summary=False).manifest
            except BackupError:  # pruning reports it as skipped
                continue
            try:
                if all(presence.is_file(folder / file.path) for file in manifest.files):
                    replace_file(folder / MANIFEST, _summary_file(manifest))
            except BucketError as error:
                if error.cause != "full":  # pruning must go on, and keeps this backup
                    raise

    # --- pruning ---------------------------------------------------------------------------------------
    def manifest(self, backup: str) -> Manifest | None:
        """Return None for a backup that cannot be opened, or is only linked here."""
        folder = self.path / backup
        opened = None if isinstance(folder, Path) and presence.is_symlink(folder) else self._open(backup)
        return opened.manifest if opened else None

    def _open(self, backup: str) -> EncryptedBackup | None:
        try:
            return EncryptedBackup(self.path / backup, self.key)
        except BackupError:  # pruning reports it as skipped
            return None

    def blob_names(self, backup: str) -> Iterator[str]:
        """Yield the names of the blobs that a backup needs. Raises BackupError, possibly at the end."""
        try:
            if opened := self._open(backup):
                yield from (self.key.name_of(digest) for digest, _ in blob_entries(opened))
            else:
                yield from listed_names(self.path / backup)
        except (FileRejected, OSError) as error:
            raise BackupError(f"its list of files: {error}") from error

    def delete_blob(self, digest: bytes) -> None:
        for blob in list(self.store.blobs(self.key.name_of(digest))):
            self.store.delete_blob(blob)


def _summary_file(manifest: Manifest) -> bytes:
    return msgspec.json.format(msgspec.json.encode(summary_of(manifest))) + b"\n"


def open_destination(path: Location, directory: DataDirectory, passphrase: str) -> Destination:
    """Open a destination, or make a new one. Raises one of FAILURES."""
    if isinstance(path, Path):
        if not path.is_absolute():
            raise BackupError(f"{path}: the destination must be an absolute path, or a bucket's URL")
        if path.resolve().is_relative_to(directory.path.resolve()):
            raise BackupError(
                f"{path} lies in the node's data directory: choose another folder, or another disk"
            )
        if point := listed_but_unmounted(path):
            raise BackupError(f"{path}: the disk that /etc/fstab names for {point} is not mounted")
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
    elif path.name:
        raise BackupError(f"{path} is the name of one backup: use {path.parent}")
    names = (entry.name for entry in path.iterdir())
    other_files = sorted(name for name in names if name not in NO_CONTENT and not is_system_entry(name))
    if other_files and MARKER not in other_files and not set(KEY_FILES) <= set(other_files):
        raise BackupError(f"{path} holds {other_files[0]} and no backups: choose an empty folder")
    return _lock(path, passphrase)


def open_existing(path: Location, passphrase: str, *, locks: bool = True) -> Destination:
    """Open a destination that has encrypted backups. Without `locks`, nothing is written to a bucket. Raises
    one of FAILURES."""
    if not has_key(path):
        raise BackupError(f"{path} is no destination of encrypted backups")
    if not locks and isinstance(path, BucketPath):
        return Destination(BucketStore(path, locks=False), _destination_key(path, passphrase))
    return _lock(path, passphrase)


def _lock(path: Location, passphrase: str) -> Destination:
    store: Store = FolderStore(path) if isinstance(path, Path) else BucketStore(path)
    try:
        if not presence.exists(store.root / MARKER):
            replace_file(store.root / MARKER, msgspec.json.encode({"format": FORMAT_VERSION}) + b"\n")
        return Destination(store, _destination_key(store.root, passphrase))
    except BaseException:
        store.close()
        raise


def _destination_key(path: Location, passphrase: str) -> BackupKey:
    """Return the destination's key, which the first encrypted backup creates."""
    try:
        if has_key(path) or presence.exists(path / BLOBS):
            return open_key(path, passphrase)
        return make_key(path, os.urandom(KEY_BYTES), passphrase)
    except WrongPassphrase:
        raise PassphraseUnusable(
            f"wrong passphrase for the backups in {path}; `heliograph backup passphrase` changes it"
        ) from None
    except (KeyLost, ValueError) as error:
        raise BackupError(str(error)) from error


def backup_label(folder: Location, name: str) -> str:
    return label_of(folder.name.removesuffix(UNFINISHED_SUFFIX), name)


class NewBlob:
    """A blob that is being written to the destination. It gets its name when it is complete, synced, and
    found to match its hash. Blocking; only one thread at a time may use it."""

    def __init__(self, target: Destination, digest: bytes, group: FileSystemSync | None = None) -> None:
        name = target.key.name_of(digest)
        self._digest = digest
        self._file = target.store.new_blob(name, group)
        self._hash = blake3()
        self._encryptor = Encryptor(target.key.key, label_of("", name), self._file.write)

    def write(self, data: bytes | bytearray) -> None:
        self._hash.update(data)
        self._encryptor.add(bytes(data))

    def finish(self) -> None:
        """End the file after the last bytes. Raises BlobMismatch."""
        if self._hash.digest() != self._digest:
            raise BlobMismatch(f"the bytes have the hash {self._hash.hexdigest()}, not {self._digest.hex()}")
        self._encryptor.finish()
        del self._encryptor, self._hash  # thousands of finished blobs may wait for their sync
        self._file.finish()

    def place(self) -> None:
        self._file.place()

    def abandon(self) -> None:
        """Give up an incomplete file. Does nothing after `place`."""
        self._file.abandon()
