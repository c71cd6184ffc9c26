"""Stores blobs: immutable files named by their BLAKE3 hash, `ab/cd/<hash>.<index>`.

The index is the log index of the `Reserve` command for which the file was stored. A later `Collect` command
removes only files with a lower index than its own. So a blob that is reserved again after it was chosen for
collection stays. The index is part of the name, because a rename changes it atomically, on every file system
and in every backup. An extended attribute or a second file would not have these properties. The cost: if the
index of a blob is not in memory, `Blobs` must list a directory with a few entries.

A file is durable when `place` returns: its bytes are synced, it is renamed from the staging area, and its
directories are synced, including new ones. `open` returns only bytes that this process has read and found to
match their hash.

Thread-safe, blocking. Names are made from 32-byte digests only, so no input can refer to another file.
"""

import errno
import math
import os
import secrets
import shutil
import threading
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import cached_property, partial
from io import FileIO
from itertools import compress, groupby
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple

import msgspec
from blake3 import blake3

from storage import presence
from storage.blob_names import DIGEST_BYTES as DIGEST_BYTES
from storage.blob_names import digest_in, index_in, is_hex, leaf_number, name_of
from storage.file_system_sync import FileSystemSync, can_sync_file_system
from storage.shared_files import SharedFile, SharedFiles
from storage.space import NO_SPACE, is_no_space

READ_BYTES = 1 << 16  # per read while verifying; a larger buffer takes longer than reading a small file
VERIFIED_MAX = 65_536  # digests remembered as verified: about 15 MB
SYNCS_AT_ONCE = 16  # of `Blobs.place_all`; more are not faster
STAGED_AT_ONCE = 200  # open files of `Blobs.store_all`, if it syncs each of them
SYNCED_TOGETHER_MIN = 32  # files for which `Blobs.store_all` syncs the whole file system
LEAVES = 1 << 16  # number of directories ab/cd, which are called leaves
# Errors of link(2) on exFAT and on some network and FUSE file systems, and for a file with too many links.
LINK_UNSUPPORTED = (errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS, errno.EMLINK)
_LOCKS = 256  # shared by all leaves; more than the threads that use blobs at once


class BlobMissing(Exception):
    """This node does not have the blob."""


class BlobDamaged(Exception):
    """The file's bytes did not match its name. It was moved to quarantine; another copy must be fetched."""


class BlobMismatch(Exception):
    """The bytes to be stored do not have the given hash, which is the sender's fault. Nothing was stored."""


class BlobTooLarge(Exception):
    """The upload has more bytes than the limit that `Blobs.stage` was given."""


class BlobsFull(Exception):
    """The disk is full, or a quota of the file system is used up. Nothing was stored."""


class BlobsFailed(Exception):
    """A sync failed, so it is unknown which bytes are on the disk. The process must exit. It stores no more
    blobs."""


class BlobEntry(NamedTuple):
    digest: bytes  # DIGEST_BYTES
    size: int  # bytes
    reserve_index: int


class BlobStatistics(msgspec.Struct, frozen=True):
    blobs: int  # in the leaves that are counted, see `Blobs.count`
    bytes: int
    counted: bool  # whether all leaves are counted
    staged: int  # uploads of this process that are neither placed nor abandoned
    verified: int  # digests remembered as verified
    damaged: int  # files that this process found damaged
    foreign: int  # file names found by this process that are not those of blobs
    refused: int = 0  # uploads, variants and copies that this process rejected for lack of space
    refusal: str = ""  # which kind of space was missing the last time


class Staged:
    """An upload in progress. It counts and hashes the bytes while it writes them. Only one thread at a time
    may use it."""

    def __init__(self, blobs: Blobs, path: Path, bytes_max: int) -> None:
        self.path = path
        self._blobs = blobs
        self._bytes_max = bytes_max
        self._hash = blake3()
        self._size = 0
        self._digest: bytes | None = None
        self._file: FileIO | None = FileIO(
            os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600), "w"
        )

    def write(self, chunk: bytes | bytearray | memoryview) -> int:
        """Append a chunk and return the size so far. Raises BlobTooLarge or BlobsFull; then call
        `abandon`."""
        if self._file is None:
            raise ValueError("the upload is finished or abandoned")
        if self._size + len(chunk) > self._bytes_max:
            raise BlobTooLarge(f"more than {self._bytes_max} bytes")
        view = memoryview(chunk)
        with self._blobs.space():
            while view:
                view = view[self._file.write(view) :]
        self._hash.update(chunk)
        self._size += len(chunk)
        return self._size

    def hasher(self) -> blake3:
        """Return the state of the hash, to continue it with further bytes."""
        return self._hash.copy()

    def seal(self) -> tuple[bytes, int]:
        """End the upload, and return digest and size. `finish` or `Blobs.place` syncs it later."""
        self._blobs._keep_staged(self.path)
        return self._digest or self._hash.digest(), self._size

    def finish(self) -> tuple[bytes, int]:
        """Sync all bytes, after the last chunk. Returns digest and size; further calls return the same.

        Raises BlobsFull, after which the upload cannot be used any more, or BlobsFailed.
        """
        if self._file is not None:
            file, self._file = self._file, None
            with file:
                self._blobs._sync_file(file, self.path)
            self._digest = self._hash.digest()
        if self._digest is None:
            raise ValueError("the upload was abandoned")
        return self._digest, self._size

    def abandon(self) -> None:
        """Discard the upload and its bytes. Does nothing once it was placed. May be called again."""
        if self._file is not None:
            self._file.close()
            self._file = None
        self._digest = None
        self._blobs._forget_staged(self.path)


class Blobs:
    """The blobs of one node. `root`, `staging` and `quarantine` must exist, on one file system."""

    def __init__(
        self,
        root: Path,
        staging: Path,
        quarantine: Path,
        *,
        reads_only: bool = False,
        is_durable: bool = True,
    ) -> None:
        """Removes the staged files of an earlier process, unless `reads_only`: then another process stores
        blobs now, and this one changes no files. Without `is_durable`, nothing is synced: a power cut may
        damage files, which `open` detects."""
        self._root = root
        self._reads_only = reads_only
        self._is_durable = is_durable
        # Used to open blobs, because making a Path takes as long as opening the file.
        self._root_name = str(root)
        self._staging = staging
        self._quarantine = quarantine
        self._locks = tuple(threading.Lock() for _ in range(_LOCKS))
        # For work on many small files. Threads that do it at once mostly pass the interpreter's lock around.
        self.turn = threading.Lock()
        self._state = threading.Lock()  # protects the fields below; never held during disk access
        self._durable_leaves = bytearray(LEAVES)  # 1: the directory ab, which names the leaf, is synced
        self._durable_parents = bytearray(256)  # 1: the root, which names the directory ab, is synced
        self._counted_leaves = bytearray(LEAVES)  # 1: the statistics include this leaf
        self._verified: OrderedDict[bytes, int] = OrderedDict()  # digest → index of the file
        self._shared = SharedFiles()  # of verified blobs
        self._staged: dict[Path, bool] = {}  # uploads of this process → whether they are sealed
        self._blobs = self._bytes = self._damaged = self._foreign = self._refused = 0
        self._refusal = ""
        self._counted = False
        self._failed = ""
        if not reads_only:
            self.sweep_staging(before=math.inf)

    # --- storing ---

    def stage(self, bytes_max: int) -> Staged:
        """Begin an upload of at most `bytes_max` bytes. Raises BlobsFull."""
        path = self._staging / secrets.token_hex(16)
        with self.space():
            staged = Staged(self, path, bytes_max)
        with self._state:
            self._staged[path] = False
        return staged

    def sweep_staging(self, *, before: float) -> int:
        """Remove staged files that were last written before `before` (Unix time in seconds), and return their
        number. Sealed ones stay, because they may be parts of an upload that still arrives. Folders stay,
        because other modules make and remove them."""
        swept = 0
        for entry in [entry for entry in os.scandir(self._staging) if not entry.is_dir()]:
            with self._state:
                is_sealed = self._staged.get(Path(entry.path), False)
            if is_sealed:
                continue
            # Placed or abandoned meanwhile, or the next call deletes it.
            with suppress(FileNotFoundError, BlobsFull), self.space():
                if entry.stat(follow_symlinks=False).st_mtime < before:
                    os.unlink(entry.path)
                    swept += 1
        return swept

    def place(self, source: Staged | Path, digest: bytes, reserve_index: int) -> int:
        """Store bytes durably for the `Reserve` at the given index. Returns their size.

        `source` is consumed: an upload, or a file on the same file system that is no longer written to. If an
        intact blob exists, its index is raised to `reserve_index` if that is higher; a damaged one is
        quarantined first. Raises BlobMismatch, BlobsFull, BlobsFailed.
        """
        path = source.path if isinstance(source, Staged) else source
        actual, size = source.finish() if isinstance(source, Staged) else self._hash_and_sync(source)
        if actual != digest:
            raise BlobMismatch(f"the bytes have the hash {actual.hex()}, not {digest.hex()}")
        intact = self._intact(digest)
        with self._locked(digest):
            leaf = self._make_leaf(digest)
            self._move_into(leaf, path, BlobEntry(digest, size, reserve_index), intact)
            self._sync_directory(leaf)
        self._forget_staged(path)
        return size

    def place_all(self, uploads: Sequence[tuple[Staged, bytes, int]]) -> list[bool]:
        """Like `place` for many uploads with their digests and indexes, but quicker: it syncs each directory
        once, and many files at the same time, for which file systems need few writes. Returns for each
        whether its bytes had the right hash; if not, it is abandoned. Raises BlobsFull, BlobsFailed."""
        with ThreadPoolExecutor(SYNCS_AT_ONCE) as threads:
            finishing = threads.map(Staged.finish, [staged for staged, _, _ in uploads])
            # At the same time, because each round of syncs waits for the disk.
            self._make_leaves([digest for _, digest, _ in uploads], threads)
            finished = list(finishing)
            self._place_finished(uploads, finished, threads)
        for staged, _, _ in uploads:
            staged.abandon()
        return [actual == digest for (actual, _), (_, digest, _) in zip(finished, uploads, strict=True)]

    def _place_finished(
        self,
        uploads: Sequence[tuple[Staged, bytes, int]],
        finished: Sequence[tuple[bytes, int]],
        threads: ThreadPoolExecutor,
    ) -> None:
        sound = [
            (staged.path, BlobEntry(digest, size, index))
            for (staged, digest, index), (actual, size) in zip(uploads, finished, strict=True)
            if actual == digest
        ]
        for path, blob in sound:
            intact = bool(self._files_of(blob.digest)) and self._intact(blob.digest)
            with self._locked(blob.digest):
                self._move_into(self._leaf(blob.digest), path, blob, intact)
        list(threads.map(self._sync_directory, {self._leaf(blob.digest) for _, blob in sound}))

    def store_all(self, contents: Sequence[tuple[bytes, bytes, int]]) -> list[bool]:
        """Like `place_all` for blobs in memory: the bytes, the digest and the index of each. Many of them
        need only two syncs, if the file system allows that. After an error, some may be stored."""
        if len(contents) < SYNCED_TOGETHER_MIN or not self._can_sync_together:
            return [
                matches
                for start in range(0, len(contents), STAGED_AT_ONCE)
                for matches in self._stage_and_place(contents[start : start + STAGED_AT_ONCE])
            ]
        matches = [blake3(data).digest() == digest for data, digest, _ in contents]
        staged: dict[str, BlobEntry] = {}  # by path, until it is renamed
        prefix = f"{self._staging}/{secrets.token_hex(16)}"
        try:
            with closing(FileSystemSync(self._root)) as file_system:
                with self.turn, self.space():
                    for number, (data, digest, index) in enumerate(compress(contents, matches)):
                        staged[path := f"{prefix}-{number}"] = BlobEntry(digest, len(data), index)
                        _write_new(path, data)
                self._sync(file_system.sync)
                with self.turn:
                    self._move_all(staged)
                self._sync(file_system.sync)
        finally:
            for path in staged:
                self._forget_staged(Path(path))
        return matches

    @cached_property
    def _can_sync_together(self) -> bool:
        return can_sync_file_system(self._root)

    def _stage_and_place(self, contents: Sequence[tuple[bytes, bytes, int]]) -> list[bool]:
        uploads: list[tuple[Staged, bytes, int]] = []
        with ExitStack() as stack:
            for data, digest, index in contents:
                staged = self.stage(len(data))
                stack.callback(staged.abandon)
                staged.write(data)
                uploads.append((staged, digest, index))
            return self.place_all(uploads)

    def _move_all(self, staged: dict[str, BlobEntry]) -> None:
        """Rename synced files to blobs, leaf by leaf, and remove them from `staged`. Syncs nothing."""
        by_digest = sorted(staged.items(), key=itemgetter(1))
        for start, files in groupby(by_digest, lambda item: item[1].digest[:2]):
            leaf, known = self._leaf_name(start), []
            with self._locked(start), self.space():
                taken = {name.partition(".")[0] for name in self._list_or_make(start)}
                for path, blob in files:
                    if blob.digest.hex() in taken:
                        known.append((path, blob))
                        continue
                    os.rename(path, f"{leaf}/{name_of(blob.digest, blob.reserve_index)}")
                    del staged[path]
                    taken.add(blob.digest.hex())
                    self._count_change(blob.digest, 1, blob.size)
            for path, blob in known:
                intact = self._intact(blob.digest)
                with self._locked(start):
                    self._move_into(Path(leaf), Path(path), blob, intact)

    def _list_or_make(self, start: bytes) -> list[str]:
        """Return the names in a leaf, which is made if it is missing. The caller holds its lock."""
        leaf = self._leaf_name(start)
        try:
            return os.listdir(leaf)
        except FileNotFoundError:
            self._counted_leaves[leaf_number(start)] = 1  # it is empty, and every later change is counted
            for folder in (leaf[:-3], leaf):
                with suppress(FileExistsError):
                    os.mkdir(folder, 0o700)
            return []

    def _move_into(self, leaf: Path, path: Path, blob: BlobEntry, intact: bool) -> None:
        """Rename the synced bytes at `path` to a blob. If there is an intact one, only raise its index. The
        caller holds the lock of the leaf, and syncs it."""
        digest, size, reserve_index = blob
        existing = self._files_of(digest)
        index = max([reserve_index, *map(index_in, existing)])
        target = leaf / name_of(digest, index)
        if existing and intact:
            max(existing, key=index_in).rename(target)
            return
        sizes = [other.stat().st_size for other in existing]
        with self.space():
            path.rename(target)
        for other in existing:  # stored by another thread since `_intact`; replaced by verified bytes
            if other != target:
                other.unlink()
        self._count_change(digest, 1 - len(existing), size - sum(sizes))

    def raise_index(self, digest: bytes, reserve_index: int) -> bool:
        """Return whether an intact blob exists. If so, its index is now at least `reserve_index`, durably, as
        if it had been stored again. Raises BlobsFull, BlobsFailed."""
        if not self._intact(digest):
            return False
        with self._locked(digest):
            path = self._find(digest)
            if path is None:
                return False
            leaf = self._make_leaf(digest)
            if index_in(path) < reserve_index:
                with self.space():
                    path.rename(leaf / name_of(digest, reserve_index))
            # Also without a rename: an earlier process may have died before its sync.
            self._sync_directory(leaf)
        return True

    def _hash_and_sync(self, path: Path) -> tuple[bytes, int]:
        with _open_for_reading(path) as file:
            self._sync_file(file, path)
            return _hash(file)

    def _intact(self, digest: bytes) -> bool:
        """Return whether an intact blob exists. A damaged one is quarantined."""
        try:
            self.open(digest).close()
        except (BlobMissing, BlobDamaged):
            return False
        return True

    def _make_leaf(self, digest: bytes) -> Path:
        """Make the directory ab/cd if it is missing, and make its name durable. An earlier process may have
        made it without a sync."""
        self._make_leaves([digest])
        return self._leaf(digest)

    def _make_leaves(self, digests: Sequence[bytes], threads: ThreadPoolExecutor | None = None) -> None:
        """Make the directories of these blobs, and sync each of their parents once."""
        new = {leaf_number(digest): digest for digest in digests}
        new = {number: digest for number, digest in new.items() if not self._durable_leaves[number]}
        with self.space():
            for number, digest in new.items():
                leaf = self._leaf(digest)
                leaf.parent.mkdir(mode=0o700, exist_ok=True)
                if not presence.is_dir(leaf):
                    self._counted_leaves[number] = 1  # it is empty, and every later change is counted
                    leaf.mkdir(mode=0o700, exist_ok=True)
        parents = {digest[0]: self._leaf(digest).parent for digest in new.values()}
        list((threads.map if threads else map)(self._sync_directory, parents.values()))
        if not all(self._durable_parents[first] for first in parents):
            self._sync_directory(self._root)
        for first in parents:
            self._durable_parents[first] = 1
        for number in new:
            self._durable_leaves[number] = 1

    def _keep_staged(self, path: Path) -> None:
        """Note that an upload is sealed."""
        with self._state:
            self._staged[path] = True

    def _forget_staged(self, path: Path) -> None:
        # Placed, or swept, or `sweep_staging` deletes it later.
        with suppress(FileNotFoundError, BlobsFull), self.space():
            path.unlink()
        with self._state:
            self._staged.pop(path, None)

    # --- reading ---

    def open(self, digest: bytes) -> FileIO:
        """Return the blob's file, at its start, verified by this process. The caller closes it.

        The first open of a blob reads all of it (1.5 ms for 8 MB). Raises BlobMissing, or BlobDamaged after
        moving the file to quarantine.
        """
        file = self._open_remembered(digest)
        if file is not None:
            return file
        file, index = self._open_unverified(digest)
        try:
            with self._state:
                known = digest in self._verified
                if known:
                    self._verified[digest] = index
            if not known:
                self._verify_open(digest, file, index)
                file.seek(0)
        except BaseException:
            file.close()
            raise
        return file

    def share(self, digest: bytes) -> SharedFile:
        """Like `open`, for a file that is read at any position, by several readers. It is kept open for the
        next ones, until the blob is removed or quarantined."""
        file = self._shared.get(digest)
        if file is None or not file.is_on_disk():
            file = SharedFile(self.open(digest))
            with self._state:
                if digest in self._verified:  # else it was removed meanwhile
                    self._shared.add(digest, file)
        return file

    def _open_remembered(self, digest: bytes) -> FileIO | None:
        """Open the file by the name that it had when it was verified; None if there is no such file any more.
        No lock or search is needed, because only correct bytes get this name."""
        with self._state:
            index = self._verified.get(digest)
            if index is None:
                return None
            self._verified.move_to_end(digest)
        try:
            return _open_for_reading(self._path_name(digest, index))
        except FileNotFoundError:  # its index was raised since, or it was removed
            return None

    def is_verified(self, digest: bytes) -> bool:
        """Return whether this process has verified the bytes, so that `open` and `share` do not read them
        again."""
        with self._state:
            return digest in self._verified

    def link(self, digest: bytes, target: Path) -> None:
        """Give the verified blob a second name, `target`, for a process that reads it by path. On file
        systems without hard links, that is a copy. The caller unlinks it. Raises BlobMissing, or BlobDamaged
        after moving the file to quarantine."""
        self.open(digest).close()
        with self._locked(digest):
            path = self._find(digest)
            if path is None:
                raise BlobMissing(f"blob {digest.hex()} is not on this node")
            try:
                os.link(path, target)
            except OSError as error:
                if error.errno not in LINK_UNSUPPORTED:
                    raise
                try:
                    shutil.copyfile(path, target)
                except OSError:
                    target.unlink(missing_ok=True)
                    raise

    def open_unverified(self, digest: bytes, index: int = 0) -> tuple[FileIO, BlobEntry]:
        """Return the blob's file without comparing its hash, for a receiver that does so. A known `index`
        saves listing its directory, and may be outdated. Raises BlobMissing."""
        file, index = self._open_unverified(digest, index)
        return file, BlobEntry(digest, os.fstat(file.fileno()).st_size, index)

    def size(self, digest: bytes) -> int:
        """Return the size in bytes. Raises BlobMissing."""
        with self._open_unverified(digest)[0] as file:
            return os.fstat(file.fileno()).st_size

    def reserve_index(self, digest: bytes) -> int:
        """Return the index of the file. Raises BlobMissing."""
        with self._locked(digest):
            path = self._find(digest)
        if path is None:
            raise BlobMissing(f"blob {digest.hex()} is not on this node")
        return index_in(path)

    def verify(self, digest: bytes, index: int = 0) -> int:
        """Read the blob again, even if it was verified before, and return its size in bytes. The scrub uses
        this. The blob is not remembered as verified, because it would displace blobs that clients read.

        `index` is as for `open_unverified`. Raises BlobMissing, or BlobDamaged after moving the file to
        quarantine.
        """
        file, _ = self._open_unverified(digest, index)
        with file:
            return self._check_file(digest, file)

    def _open_unverified(self, digest: bytes, index: int = 0) -> tuple[FileIO, int]:
        """Return the file and its index. Raises BlobMissing."""
        if index:
            with suppress(FileNotFoundError):  # its index was raised since, or it was removed
                return _open_for_reading(self._path_name(digest, index)), index
        with self._locked(digest):
            path = self._find(digest)
            if path is None:
                raise BlobMissing(f"blob {digest.hex()} is not on this node")
            return _open_for_reading(path), index_in(path)

    def _verify_open(self, digest: bytes, file: FileIO, index: int) -> None:
        self._check_file(digest, file)
        with self._state:
            self._verified[digest] = index
            self._verified.move_to_end(digest)
            if len(self._verified) > VERIFIED_MAX:
                self._verified.popitem(last=False)

    def _check_file(self, digest: bytes, file: FileIO) -> int:
        """Read the whole file and return its size. Raises BlobDamaged after moving it to quarantine."""
        try:
            actual, size = _hash(file)
            damage = f"its {size} bytes have the hash {actual.hex()}"
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            actual, damage = b"", f"it cannot be read: {error}"  # the disk has lost a part of it
        if actual != digest:
            with self._state:
                self._damaged += 1
            if not self._reads_only:
                with suppress(BlobMissing, BlobsFull):  # another thread has quarantined it, or will
                    self._quarantine_file(digest, os.fstat(file.fileno()).st_ino)
            raise BlobDamaged(f"blob {digest.hex()}: {damage}")
        return size

    # --- removing ---

    def quarantine(self, digest: bytes) -> Path:
        """Move the file out of service, for inspection, and return its new path. Raises BlobMissing,
        BlobsFull."""
        return self._quarantine_file(digest, None)

    def _quarantine_file(self, digest: bytes, inode: int | None) -> Path:
        with self._locked(digest):
            path = self._find(digest)
            if path is None or inode not in (None, path.stat().st_ino):
                raise BlobMissing(f"blob {digest.hex()} is missing, or another file has replaced it")
            target = self._quarantine / f"{path.name}.{secrets.token_hex(4)}"
            size = path.stat().st_size
            self._forget_verified(digest)
            with self.space():
                path.rename(target)
            self._count_change(digest, -1, -size)
            self._sync_directory(self._quarantine)
            self._sync_directory(path.parent)
        return target

    def unlink(self, digest: bytes, collect_index: int, *, written_before: float = math.inf) -> bool:
        """Remove the blob if its index is below `collect_index`, that of the `Collect`, and if its bytes were
        written before this Unix time. Returns whether it did. Raises BlobsFull, because some file systems
        need space to delete a file."""
        with self._locked(digest):
            path = self._find(digest)
            if path is None or index_in(path) >= collect_index:
                return False
            if written_before < math.inf and path.stat().st_mtime >= written_before:
                return False
            size = path.stat().st_size
            self._forget_verified(digest)
            with self.space():
                path.unlink()
            self._count_change(digest, -1, -size)
            self._sync_directory(path.parent)
        return True

    # --- listing ---

    def iterate(
        self, after: bytes = b"", wants: Callable[[bytes], bool] = lambda _: True
    ) -> Iterator[BlobEntry]:
        """Iterate over all blobs with a digest above `after`, in order. Blobs that are stored during the
        iteration may be missed. `wants` is called with the first two bytes of digests, and returns whether
        to list the directory of these blobs."""
        for leaf in self._leaves(after, wants):
            entries: dict[bytes, BlobEntry] = {}
            for entry in os.scandir(leaf):
                digest = digest_in(entry.name)
                if digest is None:
                    with self._state:
                        self._foreign += 1
                elif digest > after:
                    blob: BlobEntry | None
                    try:
                        blob = BlobEntry(digest, entry.stat().st_size, index_in(entry))
                    except FileNotFoundError:  # renamed or deleted since it was listed
                        blob = self._entry(digest)
                    known = entries.get(digest)
                    if blob and (known is None or blob.reserve_index > known.reserve_index):
                        entries[digest] = blob
            for digest in sorted(entries):
                yield entries[digest]

    def indexes(self, digests: Sequence[bytes]) -> list[int]:
        """Return the index of each of these blobs, 0 for missing ones. Sort the digests, so that each
        directory is listed only once. A blob that is stored or raised during the call may be missed."""
        highest = dict.fromkeys(map(bytes.hex, digests), 0)
        for leaf, _ in groupby(self._leaf_name(_checked(digest)) for digest in digests):
            with suppress(FileNotFoundError):
                for name in os.listdir(leaf):
                    digest_name, _, index = name.partition(".")
                    if digest_name in highest and digest_in(name):
                        highest[digest_name] = max(highest[digest_name], int(index, 16))
        return [highest[digest.hex()] for digest in digests]

    def digests(self) -> Iterator[bytes]:
        """Like `iterate` for the digests alone, which is quicker. They are not sorted."""
        for leaf in self._leaves(b""):
            digests = [digest_in(name) for name in os.listdir(leaf)]
            with self._state:
                self._foreign += digests.count(None)
            yield from filter(None, digests)

    def _entry(self, digest: bytes) -> BlobEntry | None:
        with self._locked(digest):
            path = self._find(digest)
            return BlobEntry(digest, path.stat().st_size, index_in(path)) if path else None

    def count(self) -> None:
        """Count the files on the disk for `statistics`. This lists all directories, so run it in a thread
        after the start."""
        for leaf in self._leaves(b""):
            prefix = bytes.fromhex(leaf[-5:-3] + leaf[-2:])
            with self._locked(prefix):
                sizes = [entry.stat().st_size for entry in os.scandir(leaf) if digest_in(entry.name)]
                with self._state:
                    if not self._counted_leaves[leaf_number(prefix)]:
                        self._counted_leaves[leaf_number(prefix)] = 1
                        self._blobs += len(sizes)
                        self._bytes += sum(sizes)
        self._counted = True

    def statistics(self) -> BlobStatistics:
        with self._state:
            return BlobStatistics(
                blobs=self._blobs,
                bytes=self._bytes,
                counted=self._counted,
                staged=len(self._staged),
                verified=len(self._verified),
                damaged=self._damaged,
                foreign=self._foreign,
                refused=self._refused,
                refusal=self._refusal,
            )

    def _count_change(self, digest: bytes, blobs: int, size: int) -> None:
        with self._state:
            if self._counted_leaves[leaf_number(digest)]:
                self._blobs += blobs
                self._bytes += size

    def _forget_verified(self, digest: bytes) -> None:
        with self._state:
            self._verified.pop(digest, None)
            self._shared.forget(digest)

    # --- paths ---

    def _leaf(self, digest: bytes) -> Path:
        return Path(self._leaf_name(_checked(digest)))

    def _leaf_name(self, start: bytes) -> str:
        return f"{self._root_name}/{start[:2].hex('/')}"

    def _path_name(self, digest: bytes, index: int) -> str:
        return f"{self._leaf_name(digest)}/{name_of(digest, index)}"

    def _files_of(self, digest: bytes) -> list[Path]:
        start = digest.hex() + "."
        try:
            return [
                Path(entry.path) for entry in os.scandir(self._leaf(digest)) if entry.name.startswith(start)
            ]
        except FileNotFoundError:
            return []

    def _find(self, digest: bytes) -> Path | None:
        """Return the blob's file. The caller holds the lock of its leaf."""
        return max(self._files_of(digest), key=index_in, default=None)

    def _leaves(self, after: bytes, wants: Callable[[bytes], bool] = lambda _: True) -> Iterator[str]:
        first = after.hex()
        for middle in sorted(os.listdir(self._root)):
            if is_hex(middle, 2) and middle >= first[:2]:
                for leaf in sorted(os.listdir(self._root / middle)):
                    if is_hex(leaf, 2) and middle + leaf >= first[:4] and wants(bytes.fromhex(middle + leaf)):
                        yield f"{self._root_name}/{middle}/{leaf}"

    def _locked(self, digest: bytes) -> threading.Lock:
        return self._locks[leaf_number(digest) % _LOCKS]

    @contextmanager
    def space(self) -> Iterator[None]:
        """Raise BlobsFull if an operation in the block fails for lack of any kind of space."""
        try:
            yield
        except OSError as error:
            if is_no_space(error):
                with self._state:
                    self._refused += 1
                    self._refusal = NO_SPACE[error.errno or 0]
                raise BlobsFull(str(error)) from error
            raise

    # --- syncing ---------------------------------------------------------------------------------------
    # After a failed sync the next one may report success, so the first failure is final. A sync that fails
    # for lack of space is different: the file is deleted, and nothing relies on it.

    def _sync_file(self, file: FileIO, path: Path) -> None:
        try:
            self._sync(partial(os.fsync, file.fileno()))
        except BlobsFull:  # the operating system may have dropped some of its bytes
            with suppress(BlobsFull), self.space():
                path.unlink()
            raise

    def _sync_directory(self, path: Path) -> None:
        fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            self._sync(partial(os.fsync, fd))
        finally:
            os.close(fd)

    def check(self) -> None:
        """Raise BlobsFailed if a sync has failed."""
        if self._failed:
            raise BlobsFailed(self._failed)

    def _sync(self, sync: Callable[[], None]) -> None:
        if not self._is_durable:
            return
        self.check()
        try:
            with self.space():
                sync()
        except OSError as error:
            self._failed = f"a sync of blobs failed and the process must exit: {error}"
            raise BlobsFailed(self._failed) from error


def _checked(digest: bytes) -> bytes:
    if len(digest) != DIGEST_BYTES:
        raise ValueError(f"a digest of {len(digest)} bytes instead of {DIGEST_BYTES}")
    return digest


def _hash(file: FileIO) -> tuple[bytes, int]:
    digest, size = blake3(), 0
    while chunk := file.read(READ_BYTES):
        digest.update(chunk)
        size += len(chunk)
    return digest.digest(), size


def _write_new(path: str, data: bytes) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    try:
        view = memoryview(data)
        while view:
            view = view[os.write(descriptor, view) :]
    finally:
        os.close(descriptor)


def _open_for_reading(path: Path | str) -> FileIO:
    return FileIO(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC), "r")
