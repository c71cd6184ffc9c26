"""Received snapshots as files: `staging/snapshots/<partition>-<random>`.

A spool is checked while it is written, and synced before it is used. If an installation is interrupted, the
next start of the node finishes it with the spool. All other spools are deleted then. The functions block.
"""

import errno
import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from cluster.partition.keys import InstallRow
from cluster.snapshots.installing import (
    check_same_state,
    drop_steps,
    dropped_replicas,
    install_steps,
    unfinished_installs,
)
from cluster.snapshots.state_stream import STATE_BYTES_MAX, Begin, Piece, StateCheck, StateDamaged, read_state
from storage import presence
from storage.directory import sync_directory
from storage.keys import partition_range
from storage.shard import Shard, ShardDamaged
from storage.system_entries import contents

FOLDER: Final = "snapshots"  # under staging/
READ_BYTES: Final = 1 << 20  # per read from a spool
RESERVED_BYTES: Final = 64 << 20  # disk space that is reserved for the journal and for commits
_FULL: Final = (errno.ENOSPC, errno.EDQUOT)


class SpoolFull(Exception):
    """There is no disk space for the state."""


class Spool:
    """A state that is being received. Use it from one thread at a time, and call `finish` or `abandon` at the
    end."""

    def __init__(self, folder: Path, partition: int, *, bytes_max: int = STATE_BYTES_MAX) -> None:
        """Creates `folder` if it does not exist. Raises OSError."""
        folder.mkdir(mode=0o700, exist_ok=True)
        self._path = folder / f"{partition:05}-{os.urandom(8).hex()}"
        self._check = StateCheck(partition, bytes_max=bytes_max)
        self._fd = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)

    @property
    def begin(self) -> Begin | None:
        """The beginning of the state, once it is received."""
        return self._check.begin

    @property
    def received_bytes(self) -> int:
        return self._check.received_bytes

    def write(self, data: bytes) -> None:
        """Raises StateDamaged, StateTooLarge, StateTooNew, SpoolFull; then only `abandon` may follow."""
        self._check.feed(data)
        view = memoryview(data)
        try:
            disk = os.fstatvfs(self._fd)
            if (free := disk.f_bavail * disk.f_frsize) < RESERVED_BYTES + len(data):
                raise SpoolFull(
                    f"{free} bytes free: no space for a snapshot of over {self.received_bytes} bytes"
                )
            while view:
                view = view[os.write(self._fd, view) :]
        except OSError as error:
            raise _as_spool_full(error) from error

    def finish(self) -> SpooledState:
        """Make the complete state durable. Raises StateDamaged, SpoolFull."""
        begin = self._check.finish()
        try:
            os.fsync(self._fd)
        except OSError as error:
            raise _as_spool_full(error) from error
        os.close(self._fd)
        self._fd = -1
        sync_directory(self._path.parent)
        return SpooledState(self._path, begin)

    def abandon(self) -> None:
        """Remove the file, unless it is finished. May be called twice."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1
            self._path.unlink()


def _as_spool_full(error: OSError) -> Exception:
    return SpoolFull(f"no space for a snapshot: {error}") if error.errno in _FULL else error


class SpooledState:
    """A complete state in a file (`cluster.snapshots.installing.ReceivedState`)."""

    def __init__(self, path: Path, begin: Begin) -> None:
        self.path = path
        self.begin = begin

    @classmethod
    def open(cls, path: Path, partition: int) -> SpooledState:
        """Open a spool, and check all of it. Raises FileNotFoundError, StateDamaged."""
        begin: Begin | None = None
        for piece in read_state(partition, _portions(path)):
            begin = piece if isinstance(piece, Begin) else begin
        if begin is None:
            raise StateDamaged(f"{path} is empty")
        return cls(path, begin)

    @property
    def name(self) -> str:
        return self.path.name

    def pieces(self) -> Iterator[Piece]:
        return read_state(self.begin.partition, _portions(self.path))

    def remove(self) -> None:
        self.path.unlink(missing_ok=True)


def _portions(path: Path) -> Iterator[bytes]:
    with open(path, "rb", buffering=0) as file:
        while data := file.read(READ_BYTES):
            yield data


def finish_installs(shards: Iterable[Shard], folder: Path) -> list[int]:
    """Finish interrupted installations, and delete all spools. Called at the start of a node, before anything
    is applied. Returns the partitions. Raises ShardDamaged if a spool is missing or damaged. The rows of that
    partition are then a mixture of two states, so the node must join again with an empty directory."""
    finished = []
    for shard in shards:
        with shard.reading() as rows:
            unfinished = unfinished_installs(rows)
        for partition, row in sorted(unfinished.items()):
            state = _open_needed(folder / row.spool, partition, row, shard)
            for _ in install_steps(shard.begin, state):
                continue
            finished.append(partition)
        _finish_drops(shard)
    if presence.is_dir(folder):
        for path in contents(folder):
            path.unlink()
    return finished


def _finish_drops(shard: Shard) -> None:
    with shard.reading() as rows:
        dropped = dropped_replicas(rows).items()
        unfinished = [(number, row) for number, row in dropped if any(rows.scan(*partition_range(number)))]
    for partition, row in unfinished:
        for _ in drop_steps(shard.begin, partition, row.base_term, row.base):
            continue


def _open_needed(path: Path, partition: int, row: InstallRow, shard: Shard) -> SpooledState:
    try:
        state = SpooledState.open(path, partition)
        check_same_state(state, row)
    except (FileNotFoundError, StateDamaged) as error:
        raise ShardDamaged(
            f"{shard.path}: the rows of partition {partition} were being replaced by those of a snapshot, "
            f"which is missing or damaged: {error}"
        ) from error
    return state
