"""The node's write-ahead log, shared by all partitions. A command is durable once the journal has synced it.

A batch of records is written in one piece and synced once (group commit). The journal is a sequence of files,
called segments. `release` deletes the oldest ones when all shards have applied their entries.

**Recovery.** Each batch begins with a *mark*: a record which states that everything before it is synced. If
start-up finds a bad record, marks show what it is. If a mark follows, synced data is damaged, and start-up
stops (`JournalDamaged`). If none follows, the record belongs to an unfinished write, and the rest of the file
is cut off. `close` writes a last mark. Each start begins a new segment, whose header marks the end of the
previous one. So each file is written by one run only, and bytes that were cut off cannot come back.

**Space.** The disk space of a segment is allocated before the segment is used, and then overwritten in place.
Some file systems cannot do this (ZFS), and quotas may interfere. There a write may fail for lack of space.
Then its incomplete records are removed, and it can be repeated. After a failed sync, however, the process
must exit. If the disk has too little space for a normal segment, a smaller one is made.

**Reuse.** Up to `SPARES_MAX` released segments are kept and overwritten later. Syncing blocks that were
written before takes half as long as syncing new ones (on ext4, 130 µs instead of 250 µs for 80 KB).

All calls may block. One thread owns the journal; only `statistics` may be called from other threads.
"""

import errno
import os
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

import msgspec

from storage import journal_state
from storage.entries import Entry as Entry  # imported by users of the journal
from storage.entries import HardState as HardState
from storage.entries import JournalFull as JournalFull
from storage.entries import LogState
from storage.entries import Record as Record
from storage.entries import Truncation as Truncation
from storage.entry_offsets import EntryOffsets, find_entries
from storage.journal_encoding import VOTE_BYTES as VOTE_BYTES
from storage.journal_encoding import check_record as check_record
from storage.journal_encoding import checkpoint_states, encode_checkpoint, encode_records
from storage.journal_repair import (
    repair_record,
    skip_records,
    store_file_size,
    stored_file_size,
)
from storage.journal_state import JournalState
from storage.segment_files import ENTRY_READ_BYTES as ENTRY_READ_BYTES
from storage.segment_files import SUFFIX, Segment, entry_at, open_file, raw_records, read_segment
from storage.segments import (
    CHECKPOINT,
    ENTRY,
    HARD_STATE,
    HEADER_BYTES,
    MARK,
    PREFIX_BYTES,
    SALT_BYTES,
    TRUNCATION,
    Header,
    Scan,
    encode_record,
    find_mark,
)
from storage.segments import JournalDamaged as JournalDamaged  # imported by users of the journal
from storage.space import NO_SPACE, disable_copy_on_write, is_no_space
from storage.system_entries import contents

SEGMENT_BYTES = 64 << 20  # about 200,000 commands; a start reads a few segments
# Kept free at the end of a segment, so that `release` can write a checkpoint on a full disk: 8,192 hard
# states.
CHECKPOINT_BYTES = 512 << 10
SMALL_SEGMENT_BYTES = 4 << 20  # used if a normal segment does not fit: a few thousand deletes
LEFT_FREE_BYTES_MAX = 16 << 20  # disk space that a new segment leaves free for commits of shards, at most
SPARES_MAX = 2  # released segments kept for reuse
_MARK_BYTES = PREFIX_BYTES + SALT_BYTES
_NEW_SUFFIX, _SPARE_SUFFIX = ".new", ".spare"


class JournalFailed(Exception):
    """A write or sync failed, so it is unknown which bytes are on the disk. The process must exit. All
    further calls raise this error."""


class JournalStatistics(msgspec.Struct, frozen=True):
    segments: int
    bytes: int  # size of all segments without spares
    spares: int
    records: int  # written by this run
    written_bytes: int  # by this run, including marks
    syncs: int  # of batches, by this run
    last_sync_s: float
    sync_s_total: float
    damage: int = 0  # damaged places that the start found, and repaired or skipped


class Journal:
    """The journal of one node, made by `open`."""

    def __init__(self, path: Path, segment_bytes: int) -> None:
        self._path = path
        self._segment_bytes = segment_bytes
        self._room = min(CHECKPOINT_BYTES, segment_bytes // 8)  # kept free for a checkpoint
        self._segments: list[Segment] = []
        # Segment and offset of the last checkpoint found at the start.
        self._checkpoint: tuple[int, int] | None = None
        self._directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        self._fd = -1  # the last segment
        self._failed = ""
        self._marked = True  # nothing was written since the last mark
        self._spares: list[Path] = []
        self.repaired_bits = 0  # flipped bits in records that the start found and corrected
        self.skipped: list[str] = []  # damage that the start found in records that are no longer needed
        self._state: JournalState | None = None
        self._is_applied = False  # whether the shards have applied everything up to the saved position
        self._records = self._written_bytes = self._syncs = 0
        self._last_sync_s = self._sync_s_total = 0.0

    @classmethod
    def open(
        cls,
        path: Path,
        *,
        segment_bytes: int = SEGMENT_BYTES,
        state: JournalState | None = None,
        is_applied: bool = False,
    ) -> Journal:
        """Recover the journal in the directory `path`, or make one if there is none.

        Reads and checks every record, cuts off an unfinished write, and syncs the rest. Raises JournalDamaged
        if synced records are missing or damaged, JournalFull if there is no space for a segment.

        `state` was saved next to this journal. It proves that the journal reached a position. `is_applied`:
        the shards have applied everything up to there, so damage before this position is skipped, and listed
        in `skipped`.
        """
        if segment_bytes < 2 * HEADER_BYTES:
            raise ValueError(f"segments of {segment_bytes} bytes: expected at least {2 * HEADER_BYTES}")
        path.mkdir(mode=0o700, exist_ok=True)
        with open_file(path.parent) as parent:
            os.fsync(parent)
        journal = cls(path, segment_bytes)
        journal._state, journal._is_applied = state, is_applied
        try:
            journal._recover()
            journal._add_segment(0)
        except BaseException:
            journal._close_files()
            raise
        return journal

    def recovered_records(self) -> Iterator[Record]:
        """Return the hard states of the last checkpoint, and then all records that the start found, in order.

        Hard states before that checkpoint are left out. So the last one of each partition is its current one.
        Call this once, before the first write. The iterator reads the files again.
        """
        segments = list(self._segments[:-1])
        checkpoint = self._checkpoint or (0, 0)
        for segment in segments:
            if segment.header.sequence == checkpoint[0]:
                with open_file(segment.path) as fd:
                    row = next(iter(Scan(fd, segment.header.seed, start=checkpoint[1], end=segment.end)))
                yield from checkpoint_states(row)
        for segment in segments:
            for row in raw_records(segment):
                if row.kind == ENTRY:
                    yield Entry(row.partition, row.a, row.b, row.tail)
                elif row.kind == TRUNCATION:
                    yield Truncation(row.partition, row.a)
                elif row.kind == HARD_STATE and (segment.header.sequence, row.offset) > checkpoint:
                    yield HardState(row.partition, row.a, row.tail, row.b)

    def write(self, records: Sequence[Record]) -> int:
        """Append the records in one piece and sync them. Returns the number of bytes written.

        Raises JournalFull, before anything is written, if a new segment is needed and there is no space for
        it; JournalFailed if the write or the sync failed, or an earlier one did.
        """
        written = self._append(lambda seed: encode_records(records, seed))
        self._marked = False
        segment = self._segments[-1]
        segment.places.add(records, segment.end - written + _MARK_BYTES)
        self._records += len(records)
        return written

    def make_room(self, records: int, size: int) -> None:
        """Make sure that there is space for one batch of up to `records` records with `size` bytes of
        commands. Call this before commands enter the Raft logs, because they must be written then.

        Raises JournalFull, and nothing has changed; JournalFailed.
        """
        self._check_open()
        if not self.has_room(records, size):
            self._add_segment(HEADER_BYTES + self._needed(records, size))

    def has_room(self, records: int, size: int) -> bool:
        """Return whether `make_room` would touch no file."""
        segment = self._segments[-1]
        return segment.end + self._needed(records, size) <= segment.size

    def _needed(self, records: int, size: int) -> int:
        return _MARK_BYTES + records * (PREFIX_BYTES + VOTE_BYTES) + size + self._room

    def mark(self) -> int:
        """Write a mark after the last batch. Without it, start-up would mistake damage to this batch for an
        unfinished write. The next batch would contain a mark too, so call this only when the node has become
        idle.

        Returns the number of bytes written: 0 if nothing was written since the last mark.
        """
        if self._marked:
            return 0
        written = self._append(lambda seed: b"", room=0)
        self._marked = True
        return written

    def read(self, partition: int, first: int, last: int, *, bytes_max: int | None = None) -> list[Entry]:
        """Return the entries of a partition from index `first` to `last` that the journal still has.

        The result ends before the first gap, so it is empty if `first` is missing. It also ends before more
        than `bytes_max` bytes of commands, except that the first entry is always returned.
        """
        entries: list[Entry] = []
        size = 0
        places = [segment.places for segment in self._segments]
        with ExitStack() as opened:
            files: dict[int, int] = {}
            for number, offset in find_entries(places, partition, first, last):
                segment = self._segments[number]
                if number not in files:
                    files[number] = opened.enter_context(open_file(segment.path))
                entry = entry_at(segment, files[number], offset)
                size += len(entry.command)
                if entries and bytes_max is not None and size > bytes_max:
                    break
                entries.append(entry)
        return entries

    def release(
        self, applied: Callable[[int], int], hard_states: Iterable[HardState], *, keep: int = 0
    ) -> dict[int, int]:
        """Remove the oldest segments whose entries all have an index of at most `applied(partition)`.

        Before that, `hard_states` (those of all partitions) are written and synced as a checkpoint. The
        current segment stays, and the newest `keep` of the others. Returns the partitions that had entries in
        the removed segments, each with its greatest index.
        """
        count, released = 0, dict[int, int]()
        for segment in self._segments[: -1 - keep]:
            greatest = segment.places.last_indexes()
            if any(index > applied(partition) for partition, index in greatest.items()):
                break
            count += 1
            for partition, index in greatest.items():
                released[partition] = max(index, released.get(partition, index))
        if not count:
            return {}
        oldest = self._segments[count].header.sequence
        states, tail = encode_checkpoint(hard_states)
        self._append(lambda seed: encode_record(seed, CHECKPOINT, 0, oldest, states, tail), room=0)
        self._marked = False
        try:
            for segment in self._segments[:count]:
                self._remove(segment)
            os.fsync(self._directory)
        except OSError as error:
            raise self._fail(f"{self._path}: {error}") from error
        del self._segments[:count]
        return released

    def drop_spares(self) -> int:
        """Delete the segments kept for reuse, and return their number."""
        spares, self._spares = self._spares, []
        for spare in spares:
            spare.unlink()
        return len(spares)

    @property
    def position(self) -> tuple[int, int]:
        """Sequence number of the current segment, and the end of its records."""
        segment = self._segments[-1]
        return segment.header.sequence, segment.end

    @property
    def lost_logs(self) -> tuple[LogState, ...]:
        """The saved states of all logs, if the start has skipped damaged records; otherwise empty."""
        return self._state.logs if self._state is not None and self.skipped else ()

    def save_state(
        self, logs: tuple[LogState, ...], *, is_closed: bool = False, durable: bool = False
    ) -> None:
        """Save the states of all logs as of the last write, in a file next to the journal. The next start
        needs them if the journal is damaged. If the disk is full, the file is removed, because its old
        content would be outdated."""
        state = JournalState(*self.position, is_closed, logs)
        try:
            journal_state.save(self._path.parent, state, durable=durable)
        except OSError as error:
            if not is_no_space(error):
                raise self._fail(f"{self._path.parent}: {error}") from error
            journal_state.remove(self._path.parent)

    def statistics(self) -> JournalStatistics:
        segments = list(self._segments)
        return JournalStatistics(
            segments=len(segments),
            bytes=sum(segment.size for segment in segments),
            spares=len(self._spares),
            records=self._records,
            written_bytes=self._written_bytes,
            syncs=self._syncs,
            last_sync_s=self._last_sync_s,
            sync_s_total=self._sync_s_total,
            damage=self.repaired_bits + len(self.skipped),
        )

    def close(self) -> None:
        """Write a last mark, unless the journal has failed, and close it. May be called twice."""
        try:
            if self._fd >= 0 and not self._failed:
                # There is not even space for the mark. Damage to the last batch would look like an unfinished
                # write.
                with suppress(JournalFull):
                    self.mark()
        finally:
            self._close_files()

    # --- writing ---

    def _append(self, encode: Callable[[int], bytes], *, room: int | None = None) -> int:
        """Write and sync one batch: a mark, and the records that `encode` makes with the segment's seed.

        Begins a new segment if less than `room` bytes would be left in this one.
        """
        room = self._room if room is None else room
        self._check_open()
        segment = self._segments[-1]
        batch = self._encode_mark(segment) + encode(segment.header.seed)
        if segment.end + len(batch) + room > segment.size:
            segment = self._add_segment(HEADER_BYTES + len(batch) + room)
            batch = self._encode_mark(segment) + encode(segment.header.seed)
        try:
            self._write_whole(batch, segment)
            started = time.perf_counter()
            os.fdatasync(self._fd)
        except OSError as error:
            raise self._fail(f"{segment.path}, offset {segment.end}: {error}") from error
        self._last_sync_s = time.perf_counter() - started
        self._sync_s_total += self._last_sync_s
        self._syncs += 1
        segment.end += len(batch)
        self._written_bytes += len(batch)
        return len(batch)

    def _write_whole(self, batch: bytes, segment: Segment) -> None:
        """Write the batch. Raises JournalFull, and the segment is unchanged; OSError for anything else."""
        try:
            written = os.pwrite(self._fd, batch, segment.end)
            if written == len(batch):
                return
            # The error that explains the short write is only raised by the next one.
            if os.pwrite(self._fd, batch[written:], segment.end + written) == len(batch) - written:
                return
            reason = NO_SPACE[errno.ENOSPC]
        except OSError as error:
            if not is_no_space(error):
                raise
            reason = NO_SPACE[error.errno or errno.ENOSPC]
        # Remove the part that was written. Otherwise a crash after a shorter batch could leave some of its
        # records after that batch.
        os.ftruncate(self._fd, segment.end)
        os.ftruncate(self._fd, segment.size)
        raise JournalFull(f"{segment.path}: {reason}")

    def _check_open(self) -> None:
        if self._failed or self._fd < 0:
            raise JournalFailed(self._failed or "the journal is closed")

    def _encode_mark(self, segment: Segment) -> bytes:
        return encode_record(segment.header.seed, MARK, 0, segment.end, self._syncs, segment.header.salt)

    def _add_segment(self, needed: int) -> Segment:
        """Make the next segment and write there from now on. It has the normal size or `needed` bytes,
        whichever is more. If there is no space for that, it is smaller. Raises JournalFull."""
        normal, small = (max(size, needed) for size in (self._segment_bytes, SMALL_SEGMENT_BYTES))
        try:
            return self._make_segment(normal)
        except JournalFull:
            if small >= normal:
                raise
            return self._make_segment(small)

    def _make_segment(self, size: int) -> Segment:
        previous = self._segments[-1] if self._segments else None
        sequence = previous.header.sequence + 1 if previous else 1
        oldest = self._segments[0].header.sequence if previous else 1
        header = Header(sequence, os.urandom(SALT_BYTES), oldest, previous.end if previous else 0)
        path = self._path / f"{sequence:012d}{SUFFIX}"
        spare = self._spares.pop() if self._spares and size == self._segment_bytes else None
        blank = spare or path.with_suffix(_NEW_SUFFIX)
        fd = -1
        if spare is None:
            self._check_free_space(size)
        try:
            fd = os.open(blank, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
            # The flag needs an empty file. Spares of earlier versions have content and lack the flag.
            if not disable_copy_on_write(fd):
                os.ftruncate(fd, 0)
                disable_copy_on_write(fd)
            os.posix_fallocate(fd, 0, size)
            os.pwrite(fd, header.encode(), 0)
            store_file_size(fd, size)
            os.fsync(fd)  # a failure is harmless, because nothing depends on this file yet
            os.rename(blank, path)
        except OSError as error:
            if fd >= 0:
                os.close(fd)
            blank.unlink(missing_ok=True)
            if is_no_space(error):
                reason = NO_SPACE[error.errno or errno.ENOSPC]
                raise JournalFull(
                    f"no space for a segment of {size} bytes in {self._path}: {reason}"
                ) from error
            raise self._fail(f"{path}: {error}") from error
        try:
            os.fsync(self._directory)
        except OSError as error:
            os.close(fd)
            raise self._fail(f"{path}: {error}") from error
        if self._fd >= 0:
            os.close(self._fd)
        self._fd = fd
        segment = Segment(path, header, HEADER_BYTES, size)
        self._segments.append(segment)
        return segment

    def _check_free_space(self, size: int) -> None:
        """Check the free space before an allocation. One that fails uses up all space for a moment, and other
        writes fail.

        Raises JournalFull.
        """
        disk = os.statvfs(self._directory)
        needed = size + min(LEFT_FREE_BYTES_MAX, size // 4)
        free = disk.f_bavail * disk.f_frsize
        if free < needed:
            raise JournalFull(
                f"{free} bytes free: no space for a segment of {size} bytes in {self._path} and for commits"
            )

    def _remove(self, segment: Segment) -> None:
        """Remove a segment from the journal. If it has the normal size, its blocks are kept for reuse."""
        if segment.size == self._segment_bytes and len(self._spares) < SPARES_MAX:
            spare = segment.path.with_suffix(_SPARE_SUFFIX)
            segment.path.rename(spare)
            self._spares.append(spare)
        else:
            segment.path.unlink()

    def _fail(self, why: str) -> JournalFailed:
        self._failed = f"the journal failed and the process must exit: {why}"
        return JournalFailed(self._failed)

    def _close_files(self) -> None:
        for fd in (self._fd, self._directory):
            if fd >= 0:
                os.close(fd)
        self._fd = self._directory = -1

    # --- starting ---

    def _recover(self) -> None:
        for unfinished in self._path.glob("*" + _NEW_SUFFIX):
            unfinished.unlink()
        self._spares = contents(self._path, "*" + _SPARE_SUFFIX)
        self._segments = [read_segment(path) for path in contents(self._path, "*" + SUFFIX)]
        for position in reversed(range(1, len(self._segments))):
            before, after = self._segments[position - 1 : position + 1]
            if after.header.sequence != before.header.sequence + 1:
                gap = f"{self._path}: a gap from {before.path.name} to {after.path.name}"
                self._skip_or_raise(gap, (after.header.sequence, 0))
                for segment in self._segments[:position]:  # older segments are not needed either
                    segment.path.unlink()
                del self._segments[:position]
                break
        oldest = max((segment.header.oldest for segment in self._segments), default=1)
        for position, segment in enumerate(self._segments):
            followed_by = self._segments[position + 1] if position + 1 < len(self._segments) else None
            oldest = max(oldest, self._check(segment, followed_by))
        if self._segments:
            if (first := self._segments[0].header.sequence) > oldest:
                self._skip_or_raise(f"{self._path}: segment {oldest} is missing", (first, 0))
            self._check_end()
            self._cut_tail(self._segments[-1])
            self._finish_release(oldest)
        else:
            self._check_end()

    def _check_end(self) -> None:
        """Raise JournalDamaged if synced records are missing at the end and may be needed."""
        if self._state is None or (self.skipped and self._state.is_closed):
            return
        position = (self._segments[-1].header.sequence, self._segments[-1].end) if self._segments else (0, 0)
        if position < self._state.position:
            (sequence, end), (known, offset) = position, self._state.position
            self._skip_or_raise(
                f"{self._path}: the journal ends in segment {sequence} at {end}, but had been synced up to "
                f"segment {known}, offset {offset}"
            )

    def _skip_or_raise(self, damage: str, end: tuple[int, int] | None = None) -> None:
        """Note the damage in `skipped` if the shards have applied all records that it may concern: those
        before the position `end`, or up to the end of the journal. Otherwise raise JournalDamaged."""
        state = self._state
        if state is None or not self._is_applied or not (end <= state.position if end else state.is_closed):
            raise JournalDamaged(damage)
        self.skipped.append(damage)

    def _was_closed_before(self, position: tuple[int, int]) -> bool:
        """Return whether the node stopped in this segment, before this position. Then no records follow, and
        the unused rest of the segment need not be searched for marks, which takes a tenth of a second."""
        state = self._state
        return bool(
            state and state.is_closed and state.sequence == position[0] and state.position <= position
        )

    def _check(self, segment: Segment, followed_by: Segment | None) -> int:
        """Read a whole segment, and set its end and its entry offsets. Raises JournalDamaged.

        If the segment contains a checkpoint, returns the number of the oldest segment that was still needed
        after the last one; otherwise 0.
        """
        oldest = 0
        synced_end = followed_by.header.previous_end if followed_by else 0
        with open_file(segment.path) as fd:
            scan = Scan(fd, segment.header.seed, end=synced_end or segment.size)
            for row in scan:
                if row.kind == ENTRY:
                    segment.places.add((Entry(row.partition, row.a, row.b, b""),), row.offset)
                elif row.kind == TRUNCATION:
                    segment.places.add((Truncation(row.partition, row.a),), row.offset)
                elif row.kind == CHECKPOINT:
                    self._checkpoint = (segment.header.sequence, row.offset)
                    oldest = row.a
            segment.end = scan.position
            if not followed_by:
                if not self._was_closed_before((segment.header.sequence, scan.position)):
                    synced_end = find_mark(fd, segment.header, start=scan.position, end=segment.size) or 0
                sequence, offset = self._state.position if self._state else (0, 0)
                if sequence == segment.header.sequence and offset <= segment.size:
                    synced_end = max(synced_end, offset)
                stored = stored_file_size(fd)
                if segment.size < stored and (scan.ran_out or scan.position == segment.size):
                    self._skip_or_raise(
                        f"{segment.path}: the file was cut to {segment.size} of {stored} bytes, "
                        "in the middle of its records"
                    )
        if synced_end > scan.position:
            with open_file(segment.path, os.O_RDWR) as fd:
                if repair_record(fd, segment.header.seed, scan.position, synced_end):
                    self.repaired_bits += 1
                    segment.places = EntryOffsets()
                    return self._check(segment, followed_by)
                next_batch = scan.position + PREFIX_BYTES
                end = find_mark(fd, segment.header, start=next_batch, end=synced_end) or synced_end
                self._skip_or_raise(
                    f"{segment.path}, offset {scan.position}: {scan.finding or 'the file ends'}, "
                    f"although everything before offset {synced_end} was synced",
                    (segment.header.sequence, end),
                )
                if not skip_records(fd, segment.header.seed, scan.position, end):
                    raise JournalDamaged(self.skipped[-1])
            segment.size = max(segment.size, end)
            segment.places = EntryOffsets()
            return self._check(segment, followed_by)
        return oldest

    def _finish_release(self, oldest: int) -> None:
        """Finish a release that a crash interrupted after its checkpoint: remove the segments before
        `oldest`."""
        while self._segments and self._segments[0].header.sequence < oldest:
            self._remove(self._segments.pop(0))
        os.fsync(self._directory)

    def _cut_tail(self, last: Segment) -> None:
        """Cut the last segment off after its last complete record. A segment without records is replaced."""
        if last.end == HEADER_BYTES:
            self._segments.pop()
            return
        with open_file(last.path, os.O_RDWR) as fd:
            store_file_size(fd, last.end)
            os.fsync(fd)  # before the cut: a shorter file is damaged
            os.ftruncate(fd, last.end)
            os.fsync(fd)
        last.size = last.end
