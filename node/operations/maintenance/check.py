"""`heliograph node check`: checks all data of a stopped node without changing anything.

It checks the checksum and type of every record in the journal and the shards, compares counters with rows and
both ends of follows and likes, and compares every referenced blob with its hash. A start resolves some
findings by itself, so they do not count as damage: an incomplete record at the end of the journal, commands
that are not applied yet, and blobs without references.

If other nodes hold some partitions, only the rows and blobs of this node's partitions are checked.
"""

import os
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Final

import msgspec

from cluster.members import layout_rows
from cluster.partition import commands
from cluster.partition.keys import GROUPS, HEADS_PARTITION, META_PARTITION, GroupKey, InstallRow
from cluster.raft.messages import is_configuration
from cluster.snapshots.installing import check_same_state, unfinished_installs
from cluster.snapshots.spool import FOLDER, SpooledState
from cluster.snapshots.state_stream import StateDamaged
from node.operations.backups.backup_format import hash_file
from node.operations.maintenance import check_rows
from node.operations.maintenance.check_rows import Finding
from node.runtime import cluster_secret
from node.social.blob_references import BLOB_PARTITIONS, is_file, is_offloaded
from node.social.keys import PartListKey, PostKey, UserKey
from node.social.records import BLOBS, PART_LISTS, POSTS, USERS
from storage import presence, shard_check
from storage.directory import DataDirectory, DirectoryDamaged
from storage.keys import partition_range
from storage.records import RecordDamaged, RecordTooNew
from storage.segments import (
    CHECKPOINT,
    ENTRY,
    Header,
    JournalDamaged,
    RawRecord,
    Scan,
    find_mark,
    read_header,
)
from storage.shard import Shard, ShardDamaged, Snapshot
from storage.shard_check import CheckFailed
from storage.system_entries import contents

DAMAGE_NAMED_MAX: Final = 1000  # findings listed in a report; further ones are only counted

Progress = Callable[[str, int, int], None]  # what, done, total


class Report(msgspec.Struct, frozen=True):
    """The result. The data is intact if `damage_count` is 0."""

    path: str
    node_id: str
    rows: dict[str, int]  # number of rows by table
    journal_entries: int
    journal_ahead: int  # entries that are not applied yet; the next start applies them
    blobs: int  # referenced blobs
    blob_bytes: int
    at_rest: bool  # no message was being delivered, so rows of different partitions were compared
    damage: tuple[str, ...]
    damage_count: int


class _Check:
    """The state of one check."""

    def __init__(self, directory: DataDirectory, progress: Progress) -> None:
        self.directory = directory
        self.progress = progress
        self.damage: list[str] = []
        self.damage_count = 0
        self.seen: Counter[str] = Counter()
        self.journal_entries = self.journal_ahead = self.blobs = self.blob_bytes = 0
        self.at_rest = True
        self.absent: set[int] = set()  # partitions of which this node has no state

    def add(self, findings: Iterator[Finding]) -> None:
        for finding in findings:
            self.damage_count += 1
            if len(self.damage) < DAMAGE_NAMED_MAX:
                self.damage.append(finding)


def check(data: Path, progress: Progress) -> Report:
    """Check the data of a stopped node. Raises DirectoryInUse if it is running, and the exceptions of opening
    a data directory."""
    if not presence.is_file(data / "node.json"):
        raise DirectoryDamaged(f"{data} is not a data directory: it has no node.json")
    with DataDirectory.open(data, now=0, boot=False) as directory, ExitStack() as opened:
        this = _Check(directory, progress)
        shards: list[Shard] = []
        for number in range(directory.identity.shard_count):
            path = directory.shards / f"{number:02}"
            if not presence.is_file(path / "data.mdb"):
                this.add(iter([f"{path}: the shard is missing"]))
                continue
            try:
                if damage := shard_check.check(path).structure:  # reading it could kill this process
                    this.add(iter([f"{path / 'data.mdb'}: {damage}"]))
                    continue
                shards.append(opened.enter_context(closing(Shard(path))))
            except (ShardDamaged, CheckFailed) as error:
                this.add(iter([str(error)]))
        if len(shards) == directory.identity.shard_count:
            _stores(this, shards)
        else:
            this.at_rest = False  # unknown
        return _report(this)


def _report(this: _Check) -> Report:
    return Report(
        path=str(this.directory.path),
        node_id=this.directory.identity.node_id,
        rows=dict(sorted(this.seen.items())),
        journal_entries=this.journal_entries,
        journal_ahead=this.journal_ahead,
        blobs=this.blobs,
        blob_bytes=this.blob_bytes,
        at_rest=this.at_rest,
        damage=tuple(this.damage),
        damage_count=this.damage_count,
    )


def _stores(this: _Check, shards: Sequence[Shard]) -> None:
    partitions = [*range(this.directory.identity.partition_count), META_PARTITION]
    installs: dict[int, InstallRow] = {}
    with Snapshot(shards) as rows:
        this.add(_guarded("installs", _installs(this, shards, installs)))
        this.add(_guarded("shards", _rows(this, rows, shards, partitions, installs)))
        applied: dict[int, int] = {}
        head_indexes = dict.fromkeys(partitions, 0)
        this.add(_guarded("heads", _heads(this, rows, shards, installs, head_indexes, applied)))
        if applied:
            this.add(_guarded("journal", _journal(this, rows, applied)))
        else:
            this.at_rest = False  # unknown
        this.add(_guarded("keys", _keys(this, rows)))
        this.add(_guarded("blobs", _blobs(this, rows)))
        if this.at_rest and not this.journal_ahead and not this.absent:
            this.add(_guarded("ends", _ends(this, rows, partitions)))
        else:
            this.at_rest = False


def _guarded(what: str, findings: Iterator[Finding]) -> Iterator[Finding]:
    """Turn exceptions into findings, so that the check continues. Damaged pages can cause an error of LMDB at
    any read."""
    try:
        yield from findings
    except (RecordDamaged, RecordTooNew, JournalDamaged) as error:
        yield str(error)
    except Exception as error:  # noqa: BLE001  # of LMDB, or caused by a row on a damaged page
        yield f"{what}: the rest is unreadable: {type(error).__name__}: {error}"


# --- rows ----------------------------------------------------------------------------------------------
def _installs(this: _Check, shards: Sequence[Shard], installs: dict[int, InstallRow]) -> Iterator[Finding]:
    """Check partitions whose rows were being replaced by a snapshot. The next start completes that, which
    needs the snapshot."""
    for shard in shards:
        with shard.reading() as rows:
            installs.update(unfinished_installs(rows))
    this.at_rest = not installs
    for partition, row in installs.items():
        try:
            check_same_state(SpooledState.open(this.directory.staging / FOLDER / row.spool, partition), row)
        except (FileNotFoundError, StateDamaged) as error:
            yield f"partition {partition}: its partly installed snapshot is missing or damaged: {error}"


def _rows(
    this: _Check,
    rows: Snapshot,
    shards: Sequence[Shard],
    partitions: Sequence[int],
    installs: Mapping[int, InstallRow],
) -> Iterator[Finding]:
    kinds = check_rows.every_kind()
    counted = 0
    for done, partition in enumerate(partitions):
        this.progress("rows", done, len(partitions))
        # It has rows of two states, which do not match, or the rest of a replica that the next start deletes.
        if partition in installs or _is_dropped(rows, partition):
            counted += sum(1 for _ in rows.scan(*partition_range(partition)))
        else:
            yield from check_rows.check_partition(rows, kinds, partition, this.seen)
    for shard in shards:
        with shard.reading() as own:
            yield from check_rows.check_partition(own, kinds, HEADS_PARTITION, this.seen)
    counted += sum(this.seen.values())
    there = sum(shard.statistics().entries for shard in shards)
    if there != counted:
        yield f"{there - counted} rows belong to no partition of this node"


def _is_dropped(rows: Snapshot, partition: int) -> bool:
    group = GROUPS.get(rows.shard_of(partition), GroupKey(HEADS_PARTITION, partition))
    return group is not None and group.is_dropped


def _heads(
    this: _Check,
    all_rows: Snapshot,
    shards: Sequence[Shard],
    installs: Mapping[int, InstallRow],
    head_indexes: dict[int, int],
    applied: dict[int, int],
) -> Iterator[Finding]:
    """Check the heads of all partitions. If all of them are readable, put the last applied index of each
    partition into `applied`. `head_indexes` has the default of partitions without a head."""
    for shard in shards:
        with shard.reading() as rows:
            for partition, head in check_rows.heads(rows).items():
                head_indexes[partition] = head.applied
                if partition in installs:
                    continue
                if head.work_rows or (head.outbox_rows and check_rows.under_way(all_rows, partition)):
                    this.at_rest = False
                yield from check_rows.undamaged(check_rows.check_head(rows, partition, head))
    head_indexes.update({partition: row.index for partition, row in installs.items()})
    applied.update(head_indexes)


def _ends(this: _Check, rows: Snapshot, partitions: Sequence[int]) -> Iterator[Finding]:
    kinds = check_rows.every_kind()
    for done, partition in enumerate(partitions):
        this.progress("ends", done, len(partitions))
        if partition in (META_PARTITION, HEADS_PARTITION):
            continue
        for key, _ in rows.scan(*partition_range(partition)):
            table = kinds.of(key)
            if table is USERS:
                yield from check_rows.undamaged(check_rows.check_ends(rows, UserKey.decode(key).user))
            elif table is POSTS:
                post = PostKey.decode(key).post
                yield from check_rows.undamaged(check_rows.check_ends_of_post(rows, post))
            elif table is PART_LISTS:
                name = PartListKey.decode(key).hash
                yield from check_rows.undamaged(check_rows.check_ends_of_list(rows, name))


# --- the journal ---------------------------------------------------------------------------------------
def _journal(this: _Check, rows: Snapshot, applied: dict[int, int]) -> Iterator[Finding]:
    """Check the journal by the rules of a start (storage/journal.py), without its repairs."""
    if layout_rows.applied(rows) is not None:  # only a layout takes partitions away from a node
        this.absent = {partition for partition, index in applied.items() if not index}
    paths = contents(this.directory.journal, "*.log")
    headers: list[Header] = []
    for path in paths:
        with open(path, "rb") as file:
            headers.append(read_header(file.fileno(), str(path)))
    following = dict(applied)
    oldest = max((header.oldest for header in headers), default=1)
    for place, (path, header) in enumerate(zip(paths, headers, strict=True)):
        this.progress("journal", place, len(paths))
        after = headers[place + 1] if place + 1 < len(headers) else None
        if after is not None and after.sequence != header.sequence + 1:
            yield f"{this.directory.journal}: a gap from {path.name} to {paths[place + 1].name}"
        segment = _Segment(path, header, after)
        yield from segment.read(this, following)
        oldest = max(oldest, segment.oldest)
    if headers and headers[0].sequence > oldest:
        yield f"{this.directory.journal}: segment {oldest} is missing"


class _Segment:
    """One file of the journal. `after` is the header of the next one, which has the synced length of this
    one."""

    def __init__(self, path: Path, header: Header, after: Header | None) -> None:
        self.path = path
        self.oldest = 0  # the oldest segment that is still needed, according to its last checkpoint
        self._header = header
        self._after = after

    def read(self, this: _Check, last: dict[int, int]) -> Iterator[Finding]:
        """Check all records. `last` has the last applied or checked index of each partition, and is
        updated."""
        header, after = self._header, self._after
        with open(self.path, "rb") as file:
            descriptor, size = file.fileno(), os.fstat(file.fileno()).st_size
            synced = after.previous_end if after else 0
            scan = Scan(descriptor, header.seed, end=synced or size)
            for row in scan:
                if row.kind == CHECKPOINT:
                    self.oldest = row.a
                elif row.kind == ENTRY:
                    this.journal_entries += 1
                    yield from self._entry(this, row, last)
            if after is None:
                synced = find_mark(descriptor, header, start=scan.position, end=size) or 0
            if synced > scan.position:
                reason = f"{scan.finding or 'the file ends'}, although {synced} bytes were synced"
                yield f"{self.path}, offset {scan.position}: {reason}"

    def _entry(self, this: _Check, row: RawRecord, last: dict[int, int]) -> Iterator[Finding]:
        where = f"{self.path}, offset {row.offset}"
        try:
            if row.tail and not is_configuration(row.tail):  # configurations are entries of Raft
                commands.decode(row.tail)
        except msgspec.DecodeError as error:
            yield f"{where}: the command cannot be read: {error}"
        if row.partition not in last:
            yield f"{where}: a command for partition {row.partition}, which does not exist"
        elif row.partition in this.absent:
            return  # of a former log
        elif row.b == last[row.partition] + 1:
            last[row.partition] = row.b
            this.journal_ahead += 1
        elif row.b > last[row.partition]:
            yield f"{where}: entry {row.b} of partition {row.partition} after a gap"
            last[row.partition] = row.b


# --- keys ----------------------------------------------------------------------------------------------
def _keys(this: _Check, rows: Snapshot) -> Iterator[Finding]:
    """Check the cluster's secret, without which no username is found. A start can restore all other files in
    keys/."""
    if problem := cluster_secret.find_problem(this.directory, rows):
        yield problem


# --- blobs ---------------------------------------------------------------------------------------------
def _blobs(this: _Check, rows: Snapshot) -> Iterator[Finding]:
    """Check that every referenced blob that this node should store exists and matches its hash."""
    owned = _owned_partitions(rows, this.directory.node_id)
    total = sum(1 for partition in range(BLOB_PARTITIONS) for _ in BLOBS.scan(rows, partition))
    done = 0
    for partition in range(BLOB_PARTITIONS):
        for key, blob in BLOBS.scan(rows, partition):
            this.progress("blobs", done, total)
            done += 1
            if not blob.references or not is_file(rows, key.hash, blob):
                continue
            this.blobs += 1
            path = _file_of(this.directory.blobs, key.hash)
            if path is None:
                if (owned is None or partition in owned) and not is_offloaded(rows, key.hash):
                    yield f"blob {key.hash.hex()}: {blob.references} media refer to it, but it is missing"
                continue
            digest, size = hash_file(path)
            this.blob_bytes += size
            if digest != key.hash:
                yield f"{path}: its {size} bytes have the hash {digest.hex()}"


def _owned_partitions(rows: Snapshot, node: bytes) -> set[int] | None:
    """Return the partitions whose blobs the node should store; None if it should store all."""
    applied = layout_rows.applied(rows)
    if applied is None:
        return None
    _, layout = applied
    return {partition for partition, owners in enumerate(layout.owners) if node in layout.named(owners)}


def _file_of(root: Path, digest: bytes) -> Path | None:
    name = digest.hex()
    return max((root / name[:2] / name[2:4]).glob(name + ".*"), default=None)
