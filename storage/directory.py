"""The data directory: all files of a node, its identity, and a lock against a second process.

    node.json           format version, node id, number of shards and partitions, creation time; never changes
    cluster.json        the cluster that the node belongs to or is joining; a single node has none
    boots               how often the node was started; raised durably by each start
    secret.fingerprint  identifies the cluster's secret in keys/
    lock                locked (flock) by the running node; contains its process id
    reserve*            space for deletes and for starts on a full disk, see storage/space.py
    journal.state       what the next start needs if the journal is damaged, see storage/journal_state.py
    crash               why damaged data ended the last run, see node/operations/maintenance/crash_log.py
    origin.json         tells a copy of the directory from the original, see storage/origin.py
    stopped             the last run ended cleanly, see storage/clean_stop.py
    journal/ shards/    the write-ahead log, and the rows
    blobs/ quarantine/  blobs, and files whose bytes no longer match their hash
    cache/              copies of blobs that other nodes store, see storage/blob_cache.py, and other data
                        that the node can rebuild, such as the search index
    staging/ work/      uploads and variants in progress; emptied at start
    picture-search/     the model that the operator installed
    keys/               signing keys, the cluster's secret, the admin token, TLS certificate

If a node is restored from an old copy of its directory, its peers notice: they remember a higher number of
starts. The operating system releases the lock when the process ends, for whatever reason. Child processes do
not inherit the lock (it is closed on exec), because they may live longer.
"""

import fcntl
import json
import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from types import TracebackType

import msgspec

from storage import presence
from storage.file_system_type import NETWORK_TYPES, file_system_type
from storage.ownership import give_back
from storage.space import is_no_space, kept_for_starts, release_reserve
from storage.system_entries import contents

FORMAT_VERSION = 1
START_BYTES = 192 << 20  # free disk space that a start may need: a segment of the journal, and commits
NODE_ID_BYTES = 16
SHARD_COUNT = 2  # with more LMDB environments, commits were slower on two CPU cores
PARTITION_COUNT = 256
PARTITION_COUNT_MAX = 8192  # 13 bits of an id
FOLDERS = ("journal", "shards", "blobs", "staging", "keys", "quarantine", "work", "cache")

_IDENTITY, _BOOTS, _LOCK, _RESERVE, _NEW_SUFFIX = "node.json", "boots", "lock", "reserve", ".new"
_CLUSTER, _FINGERPRINT, JOURNAL_STATE = "cluster.json", "secret.fingerprint", "journal.state"
ORIGIN = "origin.json"
PICTURE_SEARCH = "picture-search"  # a folder, which may exist before the first start
# Files that are written under a new name and then renamed. After a crash, the new name may still exist.
_REPLACED = (_IDENTITY, _BOOTS, _CLUSTER, _FINGERPRINT, JOURNAL_STATE, ORIGIN)
_OURS = {
    *_REPLACED,
    *(name + _NEW_SUFFIX for name in _REPLACED),
    *(_LOCK, _RESERVE, "crash", "stopped", PICTURE_SEARCH),
    *(path.name for path in kept_for_starts(Path(_RESERVE))),
    *FOLDERS,
}
UNFINISHED_RESTORE = "unfinished-restore"  # a folder


class DirectoryInUse(Exception):
    """Another node is running on this directory."""


class DirectoryForeign(Exception):
    """The directory contains something else, or is unsuitable for data. Nothing in it was changed."""


class DirectoryTooNew(Exception):
    """The directory was made by a newer version of the program."""


class DirectoryDamaged(Exception):
    """The file that identifies the directory is missing or unreadable, although there is data in it."""


class Identity(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Values that are fixed when a data directory is made."""

    format: int
    node_id: str  # NODE_ID_BYTES in hex
    shard_count: int
    partition_count: int
    created: str  # RFC 3339, UTC


class DataDirectory:
    """A locked data directory, made by `open`. `close` releases the lock. Also a context manager."""

    def __init__(self, path: Path, identity: Identity, boots: int | None, lock: int) -> None:
        self.path = path
        self.identity = identity
        self.boots = boots or 0  # number of starts, including this one
        self.boots_missing = boots is None  # the file is missing or damaged: call `restore_boots`
        self.journal, self.shards, self.blobs, self.staging = (path / folder for folder in FOLDERS[:4])
        self.keys, self.quarantine, self.work, self.cache = (path / folder for folder in FOLDERS[4:])
        self.reserve = path / _RESERVE
        self.cluster_file = path / _CLUSTER
        self.secret_fingerprint = path / _FINGERPRINT
        self._lock = lock

    @property
    def node_id(self) -> bytes:
        return bytes.fromhex(self.identity.node_id)

    @classmethod
    def open(
        cls,
        path: Path,
        *,
        now: float,
        shard_count: int = SHARD_COUNT,
        partition_count: int = PARTITION_COUNT,
        boot: bool = True,
        cluster: bytes = b"",
    ) -> DataDirectory:
        """Lock the directory at `path`. If it is missing or empty, make it first.

        `now` is Unix time in seconds. The counts apply only to a new directory; an existing one keeps its
        own. `cluster` is the content of cluster.json in a new directory, written before anything else, so
        that a directory made for a cluster is never mistaken for that of a single node. `boot` raises the
        boot count; offline work on a stopped node's data passes False. Raises DirectoryInUse,
        DirectoryForeign, DirectoryTooNew or DirectoryDamaged.
        """
        path = path.absolute()  # worker processes have another working directory
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        require_data_directory(path)
        lock = _lock(path)
        try:
            release_reserve(path / _RESERVE, START_BYTES)
            _write_process_id(lock)
            identity = _read_identity(path)
            if identity is None:
                check_file_system(path)
                if cluster:
                    write_durably(path / _CLUSTER, cluster)
                _write_boots(path, 0)
                identity = _create(path, now, shard_count, partition_count)
            boots = _read_boots(path)
            if boot and boots is not None:
                boots += 1
                _write_boots(path, boots)
            _create_folders(path)
        except BaseException:
            os.close(lock)
            raise
        return cls(path, identity, boots, lock)

    def undo_boot(self) -> None:
        """Do not count this start, because the peers rejected it. Otherwise an old copy of the directory
        would reach the number that they remember after enough starts, and be accepted."""
        self.boots -= 1
        _write_boots(self.path, self.boots)

    def restore_boots(self, after: int) -> None:
        """Restore the missing number of starts. `after` is the last start that the node's own rows contain,
        and this one follows it."""
        self.boots = after + 1
        self.boots_missing = False
        _write_boots(self.path, self.boots)

    def close(self) -> None:
        """Release the lock. May be called twice."""
        if self._lock >= 0:
            with suppress(FileNotFoundError):  # it was moved or deleted
                give_back(self.path, self.path.stat())
            os.close(self._lock)
            self._lock = -1

    def __enter__(self) -> DataDirectory:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


def require_data_directory(path: Path) -> None:
    """Raise DirectoryForeign unless the folder is a data directory, or can become one. Takes no lock."""
    foreign = sorted({entry.name for entry in contents(path)} - _OURS)
    if foreign and not presence.exists(path / _IDENTITY):
        if UNFINISHED_RESTORE in foreign:
            raise DirectoryForeign(f"the restore into {path} has not finished: repeat its command")
        raise DirectoryForeign(f"{path} is not a data directory: it contains {', '.join(foreign[:5])}")


def check_file_system(path: Path) -> None:
    """Raise DirectoryForeign if the file system is unsuitable for data."""
    kind = file_system_type(path)
    if kind in NETWORK_TYPES:
        raise DirectoryForeign(
            f"{path} is on a network file system ({kind}), which loses data when its connection breaks; "
            "use a disk of this machine"
        )


def has_identity(path: Path) -> bool:
    """Return whether there is a data directory at `path`. Takes no lock and changes nothing."""
    return presence.exists(path / _IDENTITY)


def is_own(name: str) -> bool:
    """Return whether a data directory has a file or folder with this name."""
    return name in _OURS


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Keep other processes that lock this folder out of it. Raises DirectoryInUse."""
    lock = _lock(folder)
    try:
        yield
    finally:
        os.close(lock)


def cluster_file(path: Path) -> bytes:
    """Return the content of cluster.json; empty if there is none. Takes no lock."""
    try:
        return (path / _CLUSTER).read_bytes()
    except FileNotFoundError:
        return b""


def write_durably(path: Path, data: bytes, *, mode: int = 0o600) -> None:
    """Replace the content of a file atomically and durably. After a crash during the call, the file has
    either the old content or `data`."""
    new = path.with_name(path.name + _NEW_SUFFIX)
    fd = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, mode)
    try:
        with os.fdopen(fd, "wb") as file:
            os.fchmod(fd, mode)
            file.write(data)
            file.flush()
            os.fsync(fd)
        new.rename(path)
    except OSError:
        with suppress(OSError):
            new.unlink()
        raise
    sync_directory(path.parent)


def sync_directory(path: Path) -> None:
    """Make the names in a directory durable."""
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def _lock(path: Path) -> int:
    fd = os.open(path / _LOCK, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        holder = os.pread(fd, 20, 0).decode("ascii", "replace").strip() or "unknown"
        os.close(fd)
        raise DirectoryInUse(f"{path} is in use by the node with process id {holder}") from None
    return fd


def _write_process_id(lock: int) -> None:
    """Write this process's id into the lock file, for error messages. If the disk is full, the file stays
    unchanged."""
    text = b"%d\n" % os.getpid()
    try:
        os.pwrite(lock, text, 0)
        os.ftruncate(lock, len(text))
    except OSError as error:
        if not is_no_space(error):
            raise


def _read_identity(path: Path) -> Identity | None:
    """Return the identity; None if the directory is new. It may contain empty folders, which an interrupted
    first start leaves."""
    try:
        raw = (path / _IDENTITY).read_bytes()
    except FileNotFoundError:
        filled = [folder for folder in FOLDERS if presence.is_dir(path / folder) and contents(path / folder)]
        if filled:
            raise DirectoryDamaged(f"{path} has data in {filled[0]}/ but no {_IDENTITY}") from None
        return None
    try:
        fields = json.loads(raw)
        version = fields["format"]
        if isinstance(version, int) and version > FORMAT_VERSION:
            raise DirectoryTooNew(
                f"{path} has format {version}; this program supports formats up to {FORMAT_VERSION}"
            )
        identity = msgspec.convert(fields, Identity)
        is_valid = identity.format == FORMAT_VERSION and len(bytes.fromhex(identity.node_id)) == NODE_ID_BYTES
    except (ValueError, KeyError, TypeError) as error:
        raise DirectoryDamaged(f"{path / _IDENTITY} cannot be read: {error!r}") from error
    if not is_valid:
        raise DirectoryDamaged(
            f"{path / _IDENTITY} has format {identity.format}, node id {identity.node_id!r}"
        )
    return identity


def _read_boots(path: Path) -> int | None:
    """Return the number of starts; None if the file is missing, cut short or does not contain a number."""
    try:
        text = (path / _BOOTS).read_text("ascii")
    except (FileNotFoundError, UnicodeDecodeError):
        return None
    number = text.removesuffix("\n")
    return int(number) if number != text and number.isdecimal() else None


def _write_boots(path: Path, boots: int) -> None:
    """Write the boot count. If there is no space for another file, the old one is overwritten: its few bytes
    are in one sector, which a disk writes completely or not at all."""
    text = b"%d\n" % boots
    try:
        write_durably(path / _BOOTS, text)
    except OSError as error:
        if not is_no_space(error) or not presence.exists(path / _BOOTS):
            raise
        fd = os.open(path / _BOOTS, os.O_WRONLY | os.O_CLOEXEC)
        try:
            os.pwrite(fd, text, 0)
            os.ftruncate(fd, len(text))
            os.fsync(fd)
        finally:
            os.close(fd)


def _create(path: Path, now: float, shard_count: int, partition_count: int) -> Identity:
    if not 1 <= shard_count <= partition_count <= PARTITION_COUNT_MAX:
        raise ValueError(
            f"{shard_count} shards, {partition_count} partitions: 1 <= shards <= partitions <= 8192"
        )
    os.chmod(path, 0o700)
    _create_folders(path)
    identity = Identity(
        FORMAT_VERSION,
        secrets.token_hex(NODE_ID_BYTES),
        shard_count,
        partition_count,
        datetime.fromtimestamp(now, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z"),
    )
    write_durably(path / _IDENTITY, msgspec.json.format(msgspec.json.encode(identity)) + b"\n")
    sync_directory(path.parent)
    return identity


def _create_folders(path: Path) -> None:
    for folder in FOLDERS:
        with suppress(FileExistsError):
            (path / folder).mkdir(mode=0o700)
    sync_directory(path)
