"""The destination of backups: a folder that is locked while a backup is made, and its encrypted files."""

import errno
import fcntl
import os
import shutil
from base64 import b64encode
from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import msgspec
from blake3 import blake3

from node.operations.backups.backup_format import (
    FORMAT_VERSION,
    MANIFEST,
    MARKER,
    PLAIN_FORMAT,
    SEALED_MANIFEST,
    BackupError,
    FileEntry,
    Manifest,
    SealedManifest,
    backups_in,
    blob_path,
    label_of,
    lack_of_space,
    read_summary,
    summary_of,
)
from node.operations.backups.backup_keys import BackupKey, KeyLost, has_key, make_key, open_key
from node.operations.backups.encrypted_files import KEY_BYTES, Encryptor, Write
from node.operations.backups.seal import WrongPassphrase
from storage.blobs import BlobMismatch
from storage.directory import DataDirectory, sync_directory, write_durably
from storage.space import is_no_space

UNFINISHED_SUFFIX: Final = ".new"  # suffix of a backup, or a blob, that is being written
# Errors of a disk that was removed or fails, and of a network file system that has lost its server.
DISCONNECTED: Final = {
    *(errno.EIO, errno.ENODEV, errno.ENXIO, errno.ENOENT, errno.EROFS, errno.ESTALE, errno.ENOTCONN),
    *(errno.EHOSTDOWN, errno.EHOSTUNREACH, errno.ENETDOWN, errno.ENETUNREACH, errno.ETIMEDOUT),
}


def describe(error: OSError, folder: Path) -> str:
    """Describe an error in a folder of backups in one line, and say what to do."""
    if is_no_space(error):
        return str(lack_of_space(folder))
    if error.errno in DISCONNECTED:
        reason = os.strerror(error.errno or 0)
        return f"{folder} cannot be used any more ({reason}): is its disk or network share still connected?"
    return str(error)


class Destination:
    """A folder for backups, locked against other backups."""

    def __init__(self, path: Path, lock: int, key: BackupKey) -> None:
        self.path = path
        self.blobs = path / "encrypted"
        self.key = key
        self.unencrypted = sum(read_summary(backup).format == PLAIN_FORMAT for backup in backups_in(path))
        self._lock = lock

    def close(self) -> None:
        os.close(self._lock)

    def path_of(self, digest: bytes) -> Path:
        """Return the file of a blob."""
        return blob_path(self.blobs, self.key.name_of(digest))

    def begin(self, node_id: str, now: float) -> Path:
        """Create the folder of a new backup, with a temporary name."""
        for left_over in self.path.glob("*" + UNFINISHED_SUFFIX):
            if left_over.is_dir():
                shutil.rmtree(left_over)
        stem = f"{datetime.fromtimestamp(now, UTC):%Y%m%dT%H%M%SZ}-{node_id[:8]}"
        names = [stem, *(f"{stem}-{number}" for number in range(2, 100))]
        name = next(name for name in names if not (self.path / name).exists())
        folder = self.path / (name + UNFINISHED_SUFFIX)
        (folder / "shards").mkdir(mode=0o700, parents=True)
        folder.chmod(0o700)
        return folder

    def finish(self, folder: Path, manifest: Manifest, secret: bytes) -> Path:
        final = folder.with_name(folder.name.removesuffix(UNFINISHED_SUFFIX))
        sealed = SealedManifest(final.name, b64encode(secret).decode(), manifest)
        encrypt_file(self.key, folder, SEALED_MANIFEST, [msgspec.json.encode(sealed)])
        sync_directory(folder / "shards")
        summary = msgspec.json.encode(summary_of(manifest))
        write_durably(folder / MANIFEST, msgspec.json.format(summary) + b"\n")
        folder.rename(final)
        sync_directory(self.path)
        return final


def open_destination(path: Path, directory: DataDirectory, passphrase: str) -> Destination:
    """Raises BackupError, OSError."""
    if not path.is_absolute():
        raise BackupError(f"{path}: the destination must be an absolute path")
    if path.resolve().is_relative_to(directory.path.resolve()):
        raise BackupError(f"{path} lies in the node's data directory: choose another folder, or another disk")
    path.mkdir(mode=0o700, parents=True, exist_ok=True)
    marker = path / MARKER
    if not marker.exists():
        other_files = sorted(
            entry.name for entry in path.iterdir() if entry.name not in ("lock", "lost+found")
        )
        if other_files:
            raise BackupError(f"{path} holds {other_files[0]} and no backups: choose an empty folder")
    lock = os.open(path / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if not marker.exists():
            write_durably(marker, msgspec.json.encode({"format": FORMAT_VERSION}) + b"\n")
        key = _destination_key(path, passphrase)
        (path / "encrypted").mkdir(mode=0o700, exist_ok=True)
        return Destination(path, lock, key)
    except BlockingIOError:
        os.close(lock)
        raise BackupError(f"another backup is being made in {path}") from None
    except BaseException:
        os.close(lock)
        raise


def _destination_key(path: Path, passphrase: str) -> BackupKey:
    """Return the destination's key, which the first encrypted backup creates. Raises BackupError, OSError."""
    try:
        if has_key(path) or (path / "encrypted").exists():
            return open_key(path, passphrase)
        return make_key(path, os.urandom(KEY_BYTES), passphrase)
    except WrongPassphrase:
        raise BackupError(
            f"wrong passphrase for the backups in {path}; `heliograph backup passphrase` changes it"
        ) from None
    except (KeyLost, ValueError) as error:
        raise BackupError(str(error)) from error


# --- files ---------------------------------------------------------------------------------------------
def encrypt_file(key: BackupKey, folder: Path, name: str, chunks: Iterable[bytes]) -> FileEntry:
    """Write an encrypted file of the backup in `folder`."""
    with open(folder / name, "xb", opener=private) as file:
        digest, size = _encrypt(key, backup_label(folder, name), chunks, file.write)
        file.flush()
        os.fsync(file.fileno())
    return FileEntry(name, size, digest.hex())


def _encrypt(key: BackupKey, label: str, chunks: Iterable[bytes], write: Write) -> tuple[bytes, int]:
    """Encrypt the chunks. Returns the hash and size of the plain text."""
    encryptor, state = Encryptor(key.key, label, write), blake3()
    for chunk in chunks:
        state.update(chunk)
        encryptor.add(chunk)
    encryptor.finish()
    return state.digest(), encryptor.size


def backup_label(folder: Path, name: str) -> str:
    return label_of(folder.name.removesuffix(UNFINISHED_SUFFIX), name)


def private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_CLOEXEC, 0o600)


# --- blobs ---------------------------------------------------------------------------------------------
class NewBlob:
    """A blob that is being written to the destination. It gets its name when it is complete, synced, and
    found to match its hash. Blocking; only one thread at a time may use it."""

    def __init__(self, target: Destination, digest: bytes) -> None:
        self._path = target.path_of(digest)
        self._digest = digest
        # Not `parents`: if the disk was removed, nothing must be written under its mount point.
        self._path.parent.parent.mkdir(mode=0o700, exist_ok=True)
        self._path.parent.mkdir(mode=0o700, exist_ok=True)
        self._new = self._path.with_name(self._path.name + UNFINISHED_SUFFIX)
        self._file = open(self._new, "wb", opener=private)  # noqa: SIM115
        self._hash = blake3()
        self._encryptor = Encryptor(target.key.key, label_of("", self._path.name), self._file.write)

    def write(self, data: bytes | bytearray) -> None:
        self._hash.update(data)
        self._encryptor.add(bytes(data))

    def finish(self) -> None:
        """End the file after the last bytes. Raises BlobMismatch."""
        if self._hash.digest() != self._digest:
            raise BlobMismatch(f"the bytes have the hash {self._hash.hexdigest()}, not {self._digest.hex()}")
        self._encryptor.finish()
        self._file.flush()
        # Begins to write the file to the disk. If several files are finished before they are placed, one sync
        # stores them all, and the others have little left to do.
        os.posix_fadvise(self._file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def place(self) -> Path:
        """Sync the finished file, and give it its name. Returns its path. Its folders are not synced yet."""
        os.fsync(self._file.fileno())
        self._file.close()
        self._new.rename(self._path)
        return self._path

    def abandon(self) -> None:
        """Delete an incomplete file. Does nothing after `place`."""
        if not self._file.closed:
            with suppress(OSError):  # the error that led here is reported
                self._file.close()
            with suppress(OSError):
                self._new.unlink()
