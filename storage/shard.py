"""A shard: one LMDB environment with the rows of many partitions.

While the node runs, only the shard's apply thread writes. Any thread may read, each with its own
transactions. A read transaction must end within one synchronous block, or before the next commit. As long as
it is open, LMDB cannot reuse freed pages, and the file grows.

While an environment is open, no other code in the process may open and close its files, because closing them
releases LMDB's locks (see `_allocate_blocks`). So sizes are read with `stat`, and LMDB itself writes copies.
"""

import errno
import fcntl
import os
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

import lmdb
import msgspec

from storage import presence
from storage.keys import KeyDamaged
from storage.read_check import ShardDamaged as ShardDamaged  # imported by users of the shard
from storage.read_check import check_absent, scan_checked
from storage.records import RecordDamaged
from storage.space import (
    CRITICAL_BYTES,
    JUST_RELEASED_BYTES,
    NO_SPACE,
    disable_copy_on_write,
    is_out_of_space,
    measure,
)

# Versions 0.9 and 1.0 cannot read each other's files; an environment stays with the version that made it.
LMDB_ENGINE: Final = 0  # 0.9
# Address space beyond the file, where no setting applies, as in checks and compaction. Some ARM kernels give
# a process only 512 GiB.
GROWTH_BYTES: Final = 1 << 30
# LMDB needs free pages even to delete rows. Writes are rejected when `map_bytes` are in use, and deletes
# continue in this additional address space. If the file is larger than `map_bytes` at the start, the
# additional space begins at its end.
SPARE_MAP_BYTES: Final = 512 << 20
# A transaction begins only if the map has this much space left. A large one, of 20,000 rows, may need that
# much. A transaction that fills the map could only be aborted.
TRANSACTION_BYTES: Final = 128 << 20
READERS_MAX: Final = 1024  # slots of the reader table: about three for each process that reads
_DATA: Final = "data.mdb"  # names given by LMDB
_LOCK: Final = "lock.mdb"
META_PAGES: Final = 2  # at the start of each file
# Near a quota, other writers can take the space again before each retry. After more, the disk is failing.
DOUBTFUL_FAILURES_MAX: Final = 10
IDLE_READS_MAX: Final = 8  # read transactions that LMDB keeps for reuse
READS_END_TIMEOUT_S: Final = 2.0  # before a shard is reopened; other threads wait meanwhile
_READS_POLL_S: Final = 0.002


class ShardFull(Exception):
    """There is no space for a transaction or its commit. Nothing has changed. `WriteTransaction.retry`
    repeats a failed commit."""


class MustReopen(Exception):
    """A shard rejects all transactions, and could not reopen itself (`Shard.reopen_if_stuck`). Its last
    commit is intact, and a restart of the node opens it again."""


# Exceptions of reads and writes if the pages of a file are damaged.
UNREADABLE: Final = (
    *(ShardDamaged, lmdb.CorruptedError, lmdb.InvalidError),
    *(lmdb.PageNotFoundError, lmdb.VersionMismatchError, lmdb.CursorFullError, lmdb.BadTxnError),
)
DAMAGE: Final = (RecordDamaged, KeyDamaged, *UNREADABLE)  # exceptions of reads if the disk has lost data


def check_shards_exist(paths: Iterable[Path], journal: Path) -> None:
    """Raise ShardDamaged if a shard is missing although there is a journal, which is always made after the
    shards. Otherwise a start would continue with an empty shard."""
    if presence.has_match(journal, "*.log"):
        for path in paths:
            if not presence.exists(path / _DATA):
                raise ShardDamaged(f"{path / _DATA} is missing")


def _create(path: Path) -> None:
    """Make an empty environment durably. LMDB syncs neither its first pages nor the directory. So without
    this, a power failure could leave a file that LMDB cannot read, or no file, although there were
    commits."""
    new = path / (_DATA + ".new")
    new.unlink(missing_ok=True)
    lmdb.open(os.fspath(new), subdir=False, lock=False, lib_version=LMDB_ENGINE, mode=0o600).close()
    for name in (new, path):
        _sync(name)
    new.rename(path / _DATA)
    for name in (path, path.parent):
        _sync(name)


def _is_no_space(error: lmdb.Error, path: Path) -> bool:
    """Return whether a commit failed for lack of space. LMDB has an exception for ENOSPC and for a full map,
    passes on the system's text for other errors, and reports EIO for a short write.

    A failed sync on a full disk also counts as lack of space. That is safe: `retry` writes every page of the
    transaction again, and earlier pages were synced by their own commits.
    """
    if isinstance(error, lmdb.MapFullError):  # also what binds to a full disk in some versions of lmdb
        return True
    text = str(error)
    if any(text.endswith(os.strerror(number)) for number in NO_SPACE):
        return True
    return text.endswith(os.strerror(errno.EIO)) and is_out_of_space(path, CRITICAL_BYTES)


def _may_have_been_full(error: lmdb.Error, path: Path) -> bool:
    """Return whether a commit may have ended in a short write although there is space now: the node releases
    its reserve at the very moment when the disk is full, and btrfs frees what it had set aside. The free
    space of a disk ignores quotas, so only an allocation shows that there is plenty."""
    if not str(error).endswith(os.strerror(errno.EIO)):
        return False
    return measure(path).free_bytes < JUST_RELEASED_BYTES or is_out_of_space(path, JUST_RELEASED_BYTES)


def _make_lock_file(path: Path) -> None:
    """Make LMDB's lock file so that a copy-on-write file system overwrites it in place. LMDB writes to the
    file through a memory map. If such a write needs a new block and the disk is full, the process is killed
    by SIGBUS.

    This cannot be set for a file with content, so an existing file is replaced. If another process such as
    `mdb_stat` uses it, the next start replaces it. Call this before the environment is opened.
    """
    lock = path / _LOCK
    descriptor = os.open(lock, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        if disable_copy_on_write(descriptor):
            return
        fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        lock.unlink()
        new = os.open(lock, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        disable_copy_on_write(new)
        os.close(new)
    except BlockingIOError:
        return
    finally:
        os.close(descriptor)


def _allocate_blocks(path: Path) -> int:
    """Allocate all blocks of a file, so that LMDB's writes through the memory map need no new ones (see
    `_make_lock_file`).

    Returns the open descriptor, which must stay open until LMDB has closed the environment: when a process
    closes any descriptor of a file, it loses all its POSIX locks on that file. If LMDB's locks were lost and
    another process opened the environment, that process would remove the readers of this one from the table.
    Then the writer would reuse pages that are still being read.
    """
    descriptor = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    try:
        os.posix_fallocate(descriptor, 0, os.fstat(descriptor).st_size)
    except BaseException:
        os.close(descriptor)
        raise
    return descriptor


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _wait_for_reads(environment: Any) -> bool:
    """Wait until this process has no read transaction. Returns False after READS_END_TIMEOUT_S."""
    deadline, process = time.monotonic() + READS_END_TIMEOUT_S, str(os.getpid())
    while time.monotonic() < deadline:
        slots = map(str.split, environment.readers().splitlines())  # process, thread, and commit or "-"
        if not any(slot[0] == process and slot[-1] != "-" for slot in slots):
            return True
        time.sleep(_READS_POLL_S)
    return False


class ShardStatistics(msgspec.Struct, frozen=True):
    map_bytes: int  # the setting: writes are rejected when `live_bytes` reaches it
    used_bytes: int  # pages ever used, times the page size
    entries: int
    commits: int
    live_bytes: int = 0  # size of pages that hold rows; the others are reused


class Shard:
    """One LMDB environment. If LMDB fails, methods raise lmdb.Error. Then the apply thread must stop, because
    it may not skip a command."""

    def __init__(self, path: Path, *, map_bytes: int = 0, checks_reads: bool = False) -> None:
        """Open the environment, or make one if there is none. `checks_reads`: if a read does not find a row,
        it proves that the row does not exist (`storage.read_check`). This requires that all values are
        records. Raises ShardDamaged."""
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not presence.exists(path / _DATA):
            _create(path)
        elif not (path / _DATA).stat().st_size:  # LMDB would start an empty environment in it
            raise ShardDamaged(f"{path / _DATA} is empty")
        self.path = path
        self._map_bytes = map_bytes = map_bytes or size_with_growth(path)
        self._write_type = _CheckedWrite if checks_reads else WriteTransaction
        self._read_type = _CheckedRead if checks_reads else _ReadTransaction
        _make_lock_file(path)
        self._map_size = _map_size(path, map_bytes)  # never grows, because reader processes cannot follow
        self.committing = threading.Lock()  # held until a commit is over, and the environment usable again
        # These listeners end reads that are kept open. Any thread calls them before it waits for a reopening.
        self.reopening_listeners: list[Callable[[], None]] = []
        self._is_stuck = False
        try:
            self._environment = self._open()
        except UNREADABLE as error:
            raise ShardDamaged(str(error)) from error
        try:
            self._check_length()
        except ShardDamaged:
            self._environment.close()
            raise
        try:
            self._lock_file = _allocate_blocks(path / _LOCK)
        except OSError:
            self._environment.close()
            raise
        self._environment.reader_check()  # frees slots of a process that was killed
        self.commits = 0
        self.doubtful_failures = 0  # of commits in a row, which may have lacked space

    def _open(self) -> Any:
        return lmdb.open(
            os.fspath(self.path),
            map_size=self._map_size,
            max_readers=READERS_MAX,
            readahead=False,
            meminit=False,
            max_spare_txns=IDLE_READS_MAX,
            lib_version=LMDB_ENGINE,
            mode=0o600,
        )

    def reopen_if_stuck(self, failed_commit: int) -> None:
        """Open the environment again if necessary, after a commit lacked space. Call this with `committing`
        held.

        A commit ends by overwriting a meta page. On a full btrfs or ZFS even that can fail, and then LMDB
        rejects all transactions until the environment is opened again, which needs no space.

        Raises MustReopen if LMDB could not undo its write, or if a read does not end in time: that of a copy
        or a long scan, or one whose thread waits in another read.
        """
        try:
            self._environment.begin().abort()
        except lmdb.PanicError:
            self._is_stuck = True
            self._end_kept_reads()
            if self.last_commit != failed_commit and _wait_for_reads(self._environment):
                self._environment.close()
                try:
                    self._environment = self._open()
                except lmdb.Error as error:
                    raise MustReopen(str(error)) from error
                self._is_stuck = False
            self._check_not_stuck()

    def _end_kept_reads(self) -> None:
        for listener in self.reopening_listeners:
            listener()

    def _check_not_stuck(self) -> None:
        if self._is_stuck:
            raise MustReopen(f"{self.path}: there was no space to complete a commit")

    def _use[Answer](self, operation: Callable[[Any], Answer]) -> Answer:
        """Call `operation` with the environment, in any thread. Waits if the shard is being reopened."""
        try:
            return operation(self._environment)
        except lmdb.Error:
            self._end_kept_reads()
            with self.committing:
                self._check_not_stuck()
                return operation(self._environment)

    def _check_length(self) -> None:
        """Raise ShardDamaged if the file is too short for the pages in use, because reading beyond its end
        causes SIGBUS. The file may be shorter than the map's last page number suggests, because LMDB does not
        write free pages at the end."""
        live = _live_bytes(self._environment.stat())
        size = (self.path / _DATA).stat().st_size
        if size < live:
            raise ShardDamaged(f"{self.path / _DATA} is cut short: {size} bytes, {live} are in use")

    def check_map_space(self) -> None:
        """Raise ShardFull if the map has no space for a large transaction. Call this before `begin`."""
        info, stat = self._environment.info(), self._environment.stat()
        left: int = info["map_size"] - _live_bytes(stat)
        if left < TRANSACTION_BYTES:
            raise ShardFull(f"{self.path}: the map has only {left} bytes left. Raise storage.map_bytes")

    def begin(self) -> WriteTransaction:
        return self._write_type(self, self._environment.begin(write=True))

    @contextmanager
    def reading(self) -> Iterator[_ReadTransaction]:
        """Read the last commit, within one synchronous block."""
        read = self.read()
        try:
            yield read
        finally:
            read.close()

    def read(self) -> _ReadTransaction:
        try:  # `_use` would add two calls to every read
            return self._read_type(self._environment.begin())
        except lmdb.Error:
            return self._read_type(self._use(lambda environment: environment.begin()))

    @property
    def last_commit(self) -> int:
        """The number of the last commit. Only the thread that writes may rely on it."""
        number: int = self._environment.info()["last_txnid"]
        return number

    def free_readers(self) -> None:
        """Free the slots of processes that ended while they read. Until then, LMDB cannot reuse the pages
        that they saw."""
        self._use(lambda environment: environment.reader_check())

    def freeze(self) -> FrozenShard:
        """Begin a read transaction that stays open while another thread copies the shard for a backup."""
        return self._use(lambda environment: FrozenShard(environment, environment.begin()))

    def statistics(self) -> ShardStatistics:
        info, stat = self._use(lambda environment: (environment.info(), environment.stat()))
        used = (info["last_pgno"] + 1) * stat["psize"]
        return ShardStatistics(self._map_bytes, used, stat["entries"], self.commits, _live_bytes(stat))

    def compact_into(self, path: Path) -> None:
        """Write a copy without free pages into `path`, an existing empty folder."""
        self._environment.copy(os.fspath(path), compact=True)

    def close(self) -> None:
        """May be called twice."""
        self._environment.close()
        if self._lock_file >= 0:
            os.close(self._lock_file)
            self._lock_file = -1


class ReadOnlyShard:
    """A shard that another process writes."""

    def __init__(self, path: Path, map_bytes: int) -> None:
        self._environment = lmdb.open(
            os.fspath(path),
            map_size=_map_size(path, map_bytes),
            max_readers=READERS_MAX,
            readahead=False,
            max_spare_txns=IDLE_READS_MAX,
            lib_version=LMDB_ENGINE,
            readonly=True,
            create=False,
        )
        self._rows = self._environment.open_db(None, create=False)

    def read(self) -> _ReadTransaction:
        """Begin to read the last commit."""
        return _CheckedRead(self._environment.begin(db=self._rows))

    def close(self) -> None:
        self._environment.close()


def size_with_growth(path: Path) -> int:
    return (path / _DATA).stat().st_size + GROWTH_BYTES


def _map_size(path: Path, map_bytes: int) -> int:
    return max(map_bytes, (path / _DATA).stat().st_size) + SPARE_MAP_BYTES


def _live_bytes(stat: Mapping[str, Any]) -> int:
    """Return the size of the pages that hold rows, and of LMDB's own two pages."""
    pages = META_PAGES + stat["branch_pages"] + stat["leaf_pages"] + stat["overflow_pages"]
    size: int = pages * stat["psize"]
    return size


class WriteTransaction:
    """A write transaction, to which an overlay usually writes. It changes nothing until it is committed."""

    __slots__ = ("_shard", "_transaction", "_written", "get")

    def __init__(self, shard: Shard, transaction: Any) -> None:
        self._shard = shard
        self._transaction = transaction
        self._written: dict[bytes, bytes | None] = {}  # kept for `retry`
        self.get = transaction.get

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        with self._transaction.cursor() as cursor:
            return dict(cursor.getmulti(keys))

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return _scan(self._transaction, start, stop, reverse)

    def write(self, rows: dict[bytes, bytes | None]) -> None:
        """Write the rows in key order, which is faster because neighbours are on the same page. Raises
        ShardFull; then the transaction can only be aborted."""
        self._written.update(rows)
        try:
            self._put(rows)
        except lmdb.MapFullError as error:
            raise ShardFull(f"{self._shard.path}: {error}") from error

    def _put(self, rows: dict[bytes, bytes | None]) -> None:
        puts = []
        for key in sorted(rows):
            value = rows[key]
            if value is None:
                self._transaction.delete(key)
            else:
                puts.append((key, value))
        if puts:
            with self._transaction.cursor() as cursor:
                cursor.putmulti(puts)

    def commit(self) -> None:
        """Raises ShardFull if there is no space; MustReopen or lmdb.Error for any other failure,
        after which the shard must stop."""
        shard, number = self._shard, self._transaction.id()
        with shard.committing:
            try:
                self._transaction.commit()
            except lmdb.Error as error:
                if not _is_no_space(error, shard.path):
                    if shard.doubtful_failures == DOUBTFUL_FAILURES_MAX or not _may_have_been_full(
                        error, shard.path
                    ):
                        raise
                    shard.doubtful_failures += 1
                shard.reopen_if_stuck(number)
                raise ShardFull(f"{shard.path}: {error}") from error
        shard.doubtful_failures = 0
        shard.commits += 1

    def retry(self) -> WriteTransaction:
        """Begin a new transaction with all rows of this one, whose commit raised ShardFull."""
        renewed = self._shard.begin()
        renewed.write(self._written)
        return renewed

    def abort(self) -> None:
        self._transaction.abort()


class _ReadTransaction:
    """A read transaction with its cursor; see `Reader` in storage/rows.py."""

    __slots__ = ("_cursor", "_transaction", "get")

    def __init__(self, transaction: Any) -> None:
        self._transaction = transaction
        self._cursor: Any = None
        self.get = transaction.get

    @property
    def commit(self) -> int:
        """The number of the commit that this transaction shows."""
        number: int = self._transaction.id()
        return number

    def close(self) -> None:
        if self._cursor is not None:
            self._cursor.close()
        self._transaction.abort()

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        return dict(self.pairs(keys))

    def pairs(self, keys: Iterable[bytes]) -> list[tuple[bytes, bytes]]:
        """Return the existing rows in the order of the keys. Sorted keys are found a third faster."""
        if self._cursor is None:
            self._cursor = self._transaction.cursor()
        pairs: list[tuple[bytes, bytes]] = self._cursor.getmulti(keys)
        return pairs

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return _scan(self._transaction, start, stop, reverse)


def read_through(transaction: Any) -> _ReadTransaction:
    """Return a Reader of a read transaction that LMDB has begun."""
    return _ReadTransaction(transaction)


class _CheckedWrite(WriteTransaction):
    """Raises ShardDamaged if a row that it does not find may exist."""

    __slots__ = ()

    def __init__(self, shard: Shard, transaction: Any) -> None:
        super().__init__(shard, transaction)
        self.get = partial(_get_checked, transaction)

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        keys = list(keys)
        values = super().get_many(keys)
        if len(values) < len(keys):
            check_absent(self._transaction, (key for key in keys if key not in values))
        return values

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return scan_checked(self._transaction, start, stop, reverse=reverse)


class _CheckedRead(_ReadTransaction):
    """Raises ShardDamaged if a row that it does not find may exist."""

    __slots__ = ()

    def __init__(self, transaction: Any) -> None:
        super().__init__(transaction)
        self.get = partial(_get_checked, transaction)

    def pairs(self, keys: Iterable[bytes]) -> list[tuple[bytes, bytes]]:
        keys = list(keys)
        pairs = super().pairs(keys)
        if len(pairs) < len(keys):
            present = {key for key, _ in pairs}
            check_absent(self._transaction, (key for key in keys if key not in present))
        return pairs

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return scan_checked(self._transaction, start, stop, reverse=reverse)


def _get_checked(transaction: Any, key: bytes) -> bytes | None:
    value: bytes | None = transaction.get(key)
    if value is None:
        check_absent(transaction, (key,))
    return value


def _scan(transaction: Any, start: bytes, stop: bytes, reverse: bool) -> Iterator[tuple[bytes, bytes]]:
    with transaction.cursor() as cursor:
        if not reverse:
            if cursor.set_range(start):
                for key, value in cursor.iternext():
                    if key >= stop:
                        return
                    yield key, value
            return
        has_row = cursor.prev() if cursor.set_range(stop) else cursor.last()
        if has_row:
            for key, value in cursor.iterprev():
                if key < start:
                    return
                yield key, value


class FrozenShard:
    """The rows of a shard as of one commit, which stay readable until `close`."""

    def __init__(self, environment: Any, transaction: Any) -> None:
        self._environment = environment
        self._transaction = transaction

    def copy_to(self, descriptor: int) -> None:
        self._environment.copyfd(descriptor, compact=True, txn=self._transaction)

    def get(self, key: bytes) -> bytes | None:
        value: bytes | None = self._transaction.get(key)
        return value

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        with self._transaction.cursor() as cursor:
            return dict(cursor.getmulti(keys))

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return _scan(self._transaction, start, stop, reverse)

    def close(self) -> None:
        self._transaction.abort()


class Snapshot:
    """Reads from all shards of a node; the partition of a key determines its shard.

    The number of shards is a power of two, so the low byte of the partition decides. Each shard shows one
    commit; shards commit independently of each other, as partitions do. Use it as a context manager for one
    synchronous block, without an await.
    """

    __slots__ = ("_mask", "_on_damage", "_reads", "_shards")

    def __init__(
        self,
        shards: Sequence[Shard | ReadOnlyShard],
        on_damage: Iterable[Callable[[BaseException], None]] = (),
    ) -> None:
        """`on_damage`: functions that get the error if the block ends because damage was read."""
        self._shards = shards
        self._on_damage = on_damage
        self._mask = len(shards) - 1
        self._reads: list[_ReadTransaction | None] = [None] * len(shards)

    def __enter__(self) -> Snapshot:
        return self

    def __exit__(self, _: object, error: BaseException | None, _trace: object) -> None:
        self.close()
        if isinstance(error, DAMAGE):
            for listener in self._on_damage:
                listener(error)

    def commits(self) -> list[int]:
        """Return the number of the commit that is shown of each shard."""
        return [self._read_shard(number).commit for number in range(self._mask + 1)]

    def shard_of(self, partition: int) -> _ReadTransaction:
        """Return the shard with a partition's rows, and with its head, whose key does not show the shard."""
        return self._read_shard(partition & self._mask)

    def _read(self, key: bytes) -> _ReadTransaction:
        return self._read_shard(key[1] & self._mask)

    def _read_shard(self, number: int) -> _ReadTransaction:
        read = self._reads[number]
        if read is None:
            read = self._reads[number] = self._shards[number].read()
        return read

    def get(self, key: bytes) -> bytes | None:
        value: bytes | None = self._read(key).get(key)
        return value

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        mask = self._mask
        keys = list(keys)
        pairs: list[tuple[bytes, bytes]] = []
        for number in range(mask + 1):
            part = [key for key in keys if key[1] & mask == number] if mask else keys
            if part:
                pairs += self._read(part[0]).pairs(part)
        return dict(pairs)

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        return self._read(start).scan(start, stop, reverse=reverse)

    def close(self) -> None:
        for read in self._reads:
            if read is not None:
                read.close()
        self._reads = [None] * len(self._shards)
