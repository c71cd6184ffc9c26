"""The files of a backup, and one interface for reading both formats.

Format 2 is encrypted. A destination has many backups, and stores each blob once for all of them:

    DEST/heliograph-backups.json       marks the folder as a destination of backups
    DEST/keys.json, keys.copy.json     the key, encrypted with each passphrase (`backup_keys.py`)
    DEST/encrypted/ab/cd/<name>        blobs, shared by all backups; named by a keyed hash of their bytes
    DEST/<time>-<node>/manifest.json   time, size, site and position of the backup, for `backup list`
                       sealed          the manifest: all files with sizes and hashes, and the cluster's secret
                       shards/00.mdb   a compacted copy of each shard
                       blobs.txt       hash and size of each referenced blob, one per line
                       names.txt       the blobs' file names, for verifying without the passphrase

All files except the JSON files and `names.txt` are encrypted (`encrypted_files.py`). The label of a file, its
backup and path, is authenticated, so that files cannot be exchanged. Format 1 of earlier versions has the
same files in plain text: `blobs/` with plain hashes as names, the manifest in `manifest.json`, and the
encrypted secret in `cluster.secret`.

A bucket has the same files (`locations.py`).
"""

import re
from base64 import b64decode
from collections.abc import Iterable, Iterator
from contextlib import closing
from typing import Final, Protocol, cast

import msgspec
from blake3 import blake3
from msgspec.structs import replace

from node.buckets.errors import BucketError
from node.operations.backups.backup_keys import BackupKey, KeyLost, open_key
from node.operations.backups.encrypted_files import FileRejected, decrypted, find_damage
from node.operations.backups.locations import Location, open_file
from node.operations.backups.parallel import in_threads
from node.operations.backups.seal import Sealed, WrongPassphrase, unseal
from storage import presence

FORMAT_VERSION: Final = 2
PLAIN_FORMAT: Final = 1
MARKER: Final = "heliograph-backups.json"
MANIFEST: Final = "manifest.json"
SEALED_MANIFEST: Final = "sealed"
BLOB_LIST: Final = "blobs.txt"
NAME_LIST: Final = "names.txt"
SECRET: Final = "cluster.secret"
BLOBS: Final = "encrypted"
# Only files with such names are ever deleted.
BACKUP_NAME: Final = r"[0-9]{8}T[0-9]{6}Z-[0-9a-f]{8}(-[0-9]+)?"
BACKUP_FILE: Final = r"(manifest\.json|sealed|blobs\.txt|names\.txt|shards/[0-9]{2}\.mdb)"
BLOB_NAME: Final = "[0-9a-f]{64}"
UNFINISHED_SUFFIX: Final = ".new"  # of a backup, or a blob, that is being written
DELETED_SUFFIX: Final = ".deleted"  # of a backup that is being deleted
CHUNK_BYTES: Final = 1 << 20
MANIFEST_BYTES_MAX: Final = 16 << 20  # a manifest has at most 100 KB

Position = tuple[int, int]  # among the backups of a site, see `order.py`


class BackupError(Exception):
    """An error that the operator can solve: an unusable destination, a damaged backup, a wrong passphrase."""


class PassphraseUnusable(BackupError):
    """The passphrase is wrong or cannot be read."""


class DestinationBusy(BackupError):
    """Another backup or a pruning has locked the destination."""


FAILURES: Final = (BackupError, BucketError, OSError)  # all that work on backups raises without a bug


def lack_of_space(folder: Location) -> BackupError:
    """Return the error for a full disk. The operating system's message does not say which one is full."""
    return BackupError(f"there is not enough space in {folder}: free some, or choose another disk")


class FileEntry(msgspec.Struct, frozen=True):
    path: str  # within the backup's folder
    size: int  # size and hash are those of the plain text
    blake3: str


class Manifest(msgspec.Struct, frozen=True):
    format: int
    node_id: str
    cluster: str  # identifies the cluster, without revealing its secret
    began: str  # RFC 3339, UTC
    ended: str
    shard_count: int
    partition_count: int
    applied: dict[str, int]  # partition → index of the last command in the cut
    blobs: int
    blob_bytes: int
    missing: tuple[str, ...]  # referenced blobs of which no node had an intact copy
    missing_count: int
    files: tuple[FileEntry, ...]
    site: str = ""  # `cluster`, and for a copy of the site the copy's name; empty in older backups
    former_site: str = ""  # what `site` was before an admin adopted the copy
    position: Position | None = None  # None in older backups
    is_scheduled: bool = False  # False if it was made by hand, or by a version that did not record this


class Summary(msgspec.Struct, frozen=True):
    """The fields of `manifest.json` that both formats have. In format 2, the file has no others."""

    format: int
    node_id: str
    began: str
    blobs: int
    blob_bytes: int
    missing_count: int
    shard_count: int
    site: str = ""
    former_site: str = ""
    position: Position | None = None


class SealedManifest(msgspec.Struct, frozen=True):
    """The content of the file `sealed`."""

    name: str  # of the backup's folder, so that renaming cannot make an old backup look new
    secret: str  # the cluster's, base64
    manifest: Manifest


class Backup(Protocol):
    """One backup, opened for reading."""

    folder: Location
    manifest: Manifest
    secret: bytes

    def file(self, name: str) -> Iterator[bytes]:
        """Return the bytes of a file in the backup's folder. Raises FileRejected, OSError."""
        ...

    def blob(self, digest: bytes) -> Iterator[bytes]:
        """Return the bytes of a blob. Raises FileRejected, OSError."""
        ...


class PlainBackup:
    """Format 1."""

    def __init__(self, folder: Location, passphrase: str | None) -> None:
        self.folder = folder
        try:
            self.manifest = msgspec.json.decode((folder / MANIFEST).read_bytes(), type=Manifest)
            self.secret = b""
            if passphrase is not None:
                sealed = msgspec.json.decode((folder / SECRET).read_bytes(), type=Sealed)
                self.secret = unseal(sealed, passphrase)
        except (msgspec.DecodeError, OSError) as error:
            raise BackupError(f"{folder} cannot be read: {error}") from error
        except (WrongPassphrase, ValueError) as error:
            raise BackupError(str(error)) from error

    def file(self, name: str) -> Iterator[bytes]:
        return _plain(self.folder / name)

    def blob(self, digest: bytes) -> Iterator[bytes]:
        return _plain(blob_path(self.folder.parent / "blobs", digest.hex()))


class EncryptedBackup:
    """Format 2."""

    def __init__(
        self, folder: Location, secret: str | BackupKey, *, strict: bool = False, has_summary: bool = True
    ) -> None:
        """`secret`: the passphrase, or the key that it has opened. `strict`: as for `decrypted`."""
        self._strict = strict
        self.folder = folder
        try:
            self._key = open_key(folder.parent, secret) if isinstance(secret, str) else secret
            data = bytearray()
            for part in self.file(SEALED_MANIFEST):
                data += part
                if len(data) > MANIFEST_BYTES_MAX:
                    raise BackupError(f"{folder / SEALED_MANIFEST} is too large for a manifest")
            sealed = msgspec.json.decode(data, type=SealedManifest)
        except (WrongPassphrase, KeyLost) as error:
            raise BackupError(str(error)) from error
        except (FileRejected, OSError, msgspec.DecodeError) as error:
            raise BackupError(
                f"{folder / SEALED_MANIFEST}: {error}. If the folder was renamed, restore its old name"
            ) from error
        self.manifest = sealed.manifest
        self.secret = b64decode(sealed.secret)
        summary = summary_of(self.manifest)
        # An earlier version that replaces a lost summary leaves the position out.
        if has_summary and read_summary(folder) not in (summary, replace(summary, position=None)):
            raise BackupError(f"{folder / MANIFEST} has been changed: it differs from the encrypted manifest")

    def file(self, name: str) -> Iterator[bytes]:
        return decrypted_file(self.folder / name, self._key, label_of(self.folder.name, name), self._strict)

    def name_of(self, digest: bytes) -> str:
        return self._key.name_of(digest)

    def blob(self, digest: bytes) -> Iterator[bytes]:
        name = self.name_of(digest)
        return decrypted_file(
            blob_path(self.folder.parent / BLOBS, name), self._key, label_of("", name), self._strict
        )

    def name_list_damage(self) -> str:
        """Compare `names.txt` with the list of blobs. Describes the damage; empty if there is none."""
        try:
            listed = sum(int(name, 16) for name in listed_names(self.folder))
            needed = sum(int(self._key.name_of(digest), 16) for digest, _ in blob_entries(self))
        except FileNotFoundError:
            return "it is missing"
        except (BackupError, FileRejected, OSError) as error:
            return f"it cannot be read: {error}"
        return "" if listed == needed or self.manifest.missing_count else "its names have changed"


def open_backup(folder: Location, passphrase: str | None, *, strict: bool = False) -> Backup:
    """Open a backup of either format. In format 1, the passphrase is only needed for the cluster's secret.
    Raises BackupError."""
    if read_summary(folder).format == PLAIN_FORMAT:
        return PlainBackup(folder, passphrase)
    if passphrase is None:
        raise BackupError(f"{folder} is encrypted: it needs the passphrase")
    return EncryptedBackup(folder, passphrase, strict=strict)


def read_secret(folder: Location, passphrase: str) -> bytes:
    """Return the cluster's secret. Raises BackupError."""
    return open_backup(folder, passphrase).secret


def read_summary(folder: Location) -> Summary:
    """Read `manifest.json`. Raises BackupError if the folder is not a backup of a known format."""
    try:
        summary = msgspec.json.decode((folder / MANIFEST).read_bytes(), type=Summary)
    except FileNotFoundError:
        raise BackupError(f"{folder} is not a backup: it has no {MANIFEST}") from None
    except (OSError, msgspec.DecodeError) as error:
        raise BackupError(f"{folder / MANIFEST} cannot be read: {error}") from error
    if summary.format > FORMAT_VERSION:
        raise BackupError(f"{folder} has format {summary.format}; this program knows up to {FORMAT_VERSION}")
    return summary


def summary_of(manifest: Manifest) -> Summary:
    return msgspec.convert(msgspec.to_builtins(manifest), Summary)


def backups_in(destination: Location) -> list[Location]:
    """Return the folders of all complete backups in a destination, sorted by name."""
    folders = [destination / name for name in sorted(entry.name for entry in destination.iterdir())]
    return [it for it in folders if it.suffix not in (UNFINISHED_SUFFIX, DELETED_SUFFIX) and _is_backup(it)]


def _is_backup(folder: Location) -> bool:
    try:
        return presence.is_file(folder / MANIFEST)
    except PermissionError:  # such as lost+found
        return False


def listed_names(folder: Location) -> Iterator[str]:
    """Yield the names in a backup's `names.txt`. Raises BackupError, OSError."""
    for line in _lines(_plain(folder / NAME_LIST)):
        name = line.strip().decode("ascii", "replace")
        if not re.fullmatch(BLOB_NAME, name):
            raise BackupError(f"{NAME_LIST} is damaged")
        yield name


def blob_entries(backup: Backup) -> Iterator[tuple[bytes, int]]:
    """Hash and size of each blob of a backup. Raises BackupError, FileRejected, OSError."""
    return blob_lines(backup.file(BLOB_LIST))


def blob_lines(chunks: Iterable[bytes]) -> Iterator[tuple[bytes, int]]:
    """Hash and size of each line of a list of blobs. Raises BackupError."""
    for line in _lines(chunks):
        name, _, size = line.strip().partition(b" ")
        try:
            digest, count = bytes.fromhex(name.decode("ascii")), int(size)
        except ValueError:
            digest, count = b"", 0
        if len(digest) != 32 or count < 0:
            raise BackupError(f"{BLOB_LIST}: {line[:80]!r} is not a hash and a size")
        yield digest, count


def find_damage_without_key(folder: Location) -> Iterator[tuple[str, str]]:
    """Check all files of an encrypted backup without its passphrase. Yields each file's name and a
    description of its damage, which is empty for an intact file."""
    summary = read_summary(folder)
    shards = [f"shards/{number:02}.mdb" for number in range(summary.shard_count)]
    files = (SEALED_MANIFEST, BLOB_LIST, *shards)
    yield from in_threads(lambda name: (name, _find_damage(folder / name)), files)
    blobs, count = folder.parent / BLOBS, 0
    try:
        for finding in in_threads(
            lambda name: (f"blob {name}", _find_damage(blob_path(blobs, name))), listed_names(folder)
        ):
            yield finding
            count += 1
        yield NAME_LIST, "" if count == summary.blobs else f"it has {count} names, not {summary.blobs}"
    except BackupError:
        yield NAME_LIST, "its names have changed"
    except OSError as error:
        yield NAME_LIST, f"it cannot be read: {error.strerror}"


def blob_path[L: Location](blobs: L, name: str) -> L:
    return cast(L, blobs / f"{name[:2]}/{name[2:4]}/{name}")


def label_of(backup: str, name: str) -> str:
    """Return the label of an encrypted file. `backup` is empty for blobs, which all backups share."""
    return f"{backup}/{name}"


def hash_chunks(chunks: Iterable[bytes]) -> tuple[bytes, int]:
    """BLAKE3 and size."""
    state, size = blake3(), 0
    for chunk in chunks:
        state.update(chunk)
        size += len(chunk)
    return state.digest(), size


def hash_file(path: Location) -> tuple[bytes, int]:
    """BLAKE3 and size. Raises OSError."""
    return hash_chunks(_plain(path))


def _plain(path: Location) -> Iterator[bytes]:
    with closing(open_file(path)) as file:
        while chunk := file.read(CHUNK_BYTES):
            yield chunk


def decrypted_file(path: Location, key: BackupKey, label: str, strict: bool) -> Iterator[bytes]:
    """Yield the plain text of a file, as from `encrypted_files.decrypted`."""
    with closing(open_file(path)) as file:
        yield from decrypted(file, key.key, label, strict=strict)


def _find_damage(path: Location) -> str:
    try:
        with closing(open_file(path)) as file:
            return find_damage(file)
    except FileNotFoundError:
        return "it is missing"
    except OSError as error:
        return f"it cannot be read: {error.strerror}"


def _lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    rest = b""
    for chunk in chunks:
        *whole, rest = (rest + chunk).split(b"\n")
        yield from whole
    if rest:
        yield rest
