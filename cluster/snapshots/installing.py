"""Replaces the rows of a partition with those of a snapshot, in small steps; pure.

    for changed in install_steps(shard.begin, spool): …      # in the apply thread of the shard

Each step is one short transaction, so that other partitions of the shard wait only a few milliseconds. Old
and new rows are compared in key order, and only differences are written, because a follower that was offline
for an hour already has most rows.

The first transaction also writes an `InstallRow`, which contains the name of the spool. The last one deletes
that row, and writes head and members. In between, the rows are a mixture of two states, and nothing may be
applied to them or read from them. If the node stops in between, its next start finds the `InstallRow`
(`unfinished_installs`) and repeats the installation. The result is the same, however often it is interrupted.
An installation that fits into one transaction needs no such row.

A dropped replica is deleted in such steps too. The first one removes the head and marks the `GroupRow`, so
the next start can delete the rest.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import islice
from typing import Final, Protocol

from cluster.partition.keys import (
    GROUPS,
    HEADS_PARTITION,
    INSTALLS,
    GroupKey,
    GroupRow,
    HeadKey,
    InstallKey,
    InstallRow,
)
from cluster.snapshots.state_stream import Begin, Piece, Rows, StateDamaged, read_state
from storage.keys import partition_range
from storage.rows import BulkWriter, Reader

INSTALL_ROWS: Final = 4000  # old and new rows per transaction: about 5 ms
INSTALL_BYTES: Final = 1 << 20  # of new rows per transaction, plus at most one piece of the stream


class Transaction(BulkWriter, Protocol):
    """The common methods of `storage.shard.WriteTransaction` and `storage.memory_rows.MemoryRows`."""

    def commit(self) -> None: ...

    def abort(self) -> None: ...


class ReceivedState(Protocol):
    """A complete, durable state: `cluster.snapshots.spool.SpooledState`, or `MemoryState` below."""

    @property
    def name(self) -> str:
        """The name in the `InstallRow`."""
        ...

    @property
    def begin(self) -> Begin: ...

    def pieces(self) -> Iterator[Piece]:
        """Iterate over all pieces. Raises StateDamaged."""
        ...

    def remove(self) -> None: ...


class MemoryState:
    """A received state in memory, for simulations and tests."""

    def __init__(self, name: str, partition: int, data: list[bytes]) -> None:
        """Raises StateDamaged if the data are not a complete state of the partition."""
        self.name = name
        self._partition = partition
        self._data = data
        (self.begin,) = (piece for piece in self.pieces() if isinstance(piece, Begin))

    def pieces(self) -> Iterator[Piece]:
        return read_state(self._partition, self._data)

    def remove(self) -> None:
        self._data = []


def unfinished_installs(rows: Reader) -> dict[int, InstallRow]:
    """Return the interrupted installations of a shard, by partition."""
    return {key.of: row for key, row in INSTALLS.scan(rows, HEADS_PARTITION)}


def install_steps[T: Transaction](
    begin: Callable[[], T],
    state: ReceivedState,
    commit: Callable[[T], bool] | None = None,
    rows_max: int | None = None,
) -> Iterator[list[bytes]]:
    """Return the steps of an installation. Each one commits a transaction and yields the keys of the changed
    rows. After the last one, the received state is removed.

    `begin` opens a write transaction. `commit` commits it, by default with its own `commit`; it returns False
    if the disk is full, and then the next step repeats the same changes. `rows_max` replaces INSTALL_ROWS.
    Raises StateDamaged.
    """
    partition = state.begin.partition
    install = InstallKey(HEADS_PARTITION, partition).encode()
    started, finished = _started(install, state), _finished(install, state.begin)
    merge = _Merge(partition, state.pieces(), rows_max or INSTALL_ROWS)
    is_last = False
    while not is_last:
        merge.gather()
        with _aborted_on_error(begin()) as transaction:
            changed, is_last = merge.step(transaction)
            rows = dict(changed)
            if is_last:
                rows.update(finished)
            elif transaction.get(install) is None:
                rows.update(started)
            transaction.write(rows)
        while not _committed(transaction, commit):
            yield []
            # Other transactions may have changed other partitions, but not these rows.
            with _aborted_on_error(begin()) as transaction:
                transaction.write(rows)
        if is_last:
            state.remove()
        yield list(changed)


def dropped_replicas(rows: Reader) -> dict[int, GroupRow]:
    """Return the partitions of a shard whose rows were deleted because other nodes hold them."""
    return {key.of: row for key, row in GROUPS.scan(rows, HEADS_PARTITION) if row.is_dropped}


def drop_steps[T: Transaction](
    begin: Callable[[], T], partition: int, term: int, last: int, commit: Callable[[T], bool] | None = None
) -> Iterator[list[bytes]]:
    """Return the steps that delete a replica whose log ends with this entry, like `install_steps`."""
    group = GroupKey(HEADS_PARTITION, partition).encode()
    marks = {
        HeadKey(HEADS_PARTITION, partition).encode(): None,
        group: GROUPS.codec.encode(group, GroupRow((), (), 0, last, term)),
    }
    while True:
        with _aborted_on_error(begin()) as transaction:
            keys = [key for key, _ in islice(transaction.scan(*partition_range(partition)), INSTALL_ROWS)]
            transaction.write(dict.fromkeys(keys) | marks)
        is_committed = _committed(transaction, commit)
        yield keys if is_committed else []
        if is_committed and len(keys) < INSTALL_ROWS:
            return


@contextmanager
def _aborted_on_error[T: Transaction](transaction: T) -> Iterator[T]:
    try:
        yield transaction
    except BaseException:
        transaction.abort()
        raise


def _committed[T: Transaction](transaction: T, commit: Callable[[T], bool] | None) -> bool:
    if commit is not None:
        return commit(transaction)
    transaction.commit()
    return True


def _started(key: bytes, state: ReceivedState) -> dict[bytes, bytes]:
    begin = state.begin
    row = InstallRow(state.name, begin.index, begin.term, begin.voters, begin.learners)
    return {key: INSTALLS.codec.encode(key, row)}


def _finished(key: bytes, state: Begin) -> dict[bytes, bytes | None]:
    group = GroupKey(HEADS_PARTITION, state.partition).encode()
    row = GroupRow(state.voters, state.learners, state.members_since, state.index, state.term)
    return {
        HeadKey(HEADS_PARTITION, state.partition).encode(): state.head,
        group: GROUPS.codec.encode(group, row),
        key: None,
    }


class _Merge:
    """Compares old and new rows in key order."""

    def __init__(self, partition: int, pieces: Iterator[Piece], rows_max: int) -> None:
        self._pieces = pieces
        self._rows_max = rows_max
        self._lower, self._end = partition_range(partition)
        self._new: list[tuple[bytes, bytes]] = []  # read but not written yet
        self._bytes = 0
        self._all_read = False

    def gather(self) -> None:
        """Read the new rows of one step, before its transaction begins."""
        while not self._all_read and len(self._new) < self._rows_max and self._bytes < INSTALL_BYTES:
            piece = next(self._pieces, None)
            if piece is None:
                self._all_read = True
            elif isinstance(piece, Rows):
                self._new += zip(piece.flat[::2], piece.flat[1::2], strict=True)
                self._bytes += sum(map(len, piece.flat))

    def step(self, old_rows: Reader) -> tuple[dict[bytes, bytes | None], bool]:
        """Return the differences in the next range of keys (values to write, None to delete), and whether it
        was the last range."""
        if len(self._new) > self._rows_max:
            upper = self._new[self._rows_max][0]
        elif self._all_read:
            upper = self._end
        else:
            upper = self._new[-1][0] + b"\x00"
        piece = list(islice(old_rows.scan(self._lower, upper), self._rows_max + 1))
        if len(piece) > self._rows_max:
            upper = piece.pop()[0]
        place = bisect_left(self._new, (upper,))
        new, self._new = self._new[:place], self._new[place:]
        self._bytes = sum(len(key) + len(value) for key, value in self._new)
        old = dict(piece)
        changed: dict[bytes, bytes | None] = {key: value for key, value in new if old.pop(key, None) != value}
        changed.update(dict.fromkeys(old))
        self._lower = upper
        return changed, upper == self._end


def check_same_state(state: ReceivedState, row: InstallRow) -> None:
    """Raise StateDamaged unless the state is the one whose installation was interrupted."""
    if (state.begin.index, state.begin.term) != (row.index, row.term):
        raise StateDamaged(
            f"{state.name} has index {state.begin.index}, but the installation began with {row.index}"
        )
