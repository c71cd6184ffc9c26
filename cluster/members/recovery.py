"""Makes a cluster of one node from the data of a stopped node, after the majority was lost for good.

    plan(data)              reports the data and what may be lost; changes nothing that a start would not
    recover(data, …)        makes this node the only member of every group

First, everything in the journal of this node is applied, committed or not, because it may have been
acknowledged. Then each shard is changed in one transaction (`cluster.members.force_new_cluster`). An
interrupted recovery is simply repeated: applied entries stay applied, and groups that already have only this
node are skipped.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Final

import msgspec

from cluster.members import meta_rows
from cluster.members.force_new_cluster import is_sole_member, lagging_cursors, make_sole_member
from cluster.partition import commands
from cluster.partition.apply import Partition, StateMachine
from cluster.partition.commands import Execute
from cluster.partition.keys import GROUPS, HEADS, HEADS_PARTITION, META_PARTITION, GroupRow, Head
from cluster.raft.messages import Configuration, is_configuration
from cluster.raft.ready import Start
from cluster.replication.log_recovery import LogGap, LogRecovery
from cluster.snapshots.installing import unfinished_installs
from cluster.snapshots.spool import FOLDER, finish_installs
from storage import presence
from storage.directory import DataDirectory, DirectoryDamaged
from storage.entries import Entry, Record
from storage.journal import Journal
from storage.rows import Overlay, Reader
from storage.shard import Shard, ShardDamaged, Snapshot, check_shards_exist

SEGMENT_BYTES: Final = 1 << 20  # opening the journal creates a new segment, which stays empty
COMMIT_ROWS: Final = 20_000
MAX_TERM: Final = 2**64

Progress = Callable[[str, int, int], None]  # (what, done, total)


class OtherMember(msgspec.Struct, frozen=True):
    node: str
    address: str
    zone: str


class PartitionState(msgspec.Struct, frozen=True):
    """One partition, as this node has it. Entries after `last` are lost, if other nodes had any."""

    partition: int
    applied: int
    term: int  # of the entry at `applied`
    committed: int  # as far as this node knows
    last: int  # the end of this node's journal; entries after `committed` may have been acknowledged, or not
    last_term: int
    # When the newest command in the journal was proposed (Unix); None if there is none.
    last_at_ms: int | None
    voters: tuple[str, ...]
    learners: tuple[str, ...]
    alone: bool  # this node is the only member, and the rows say so: nothing is lost
    installing: bool  # the installation of a snapshot was interrupted, and is finished first


class RecoveryPlan(msgspec.Struct, frozen=True):
    data: str
    node: str
    others: tuple[OtherMember, ...]  # would be removed permanently
    partitions: tuple[PartitionState, ...]
    last_at_ms: int | None  # the latest of all partitions
    needed: bool  # there are other members, so there is something to recover from
    files: int = 0  # in use; counted by the application, like the next field
    files_lacking: int = 0  # of them, those that this node does not have
    is_standby: bool = False
    lost_partitions: tuple[int, ...] = ()  # that only other nodes have; they would continue empty


class RecoveryResult(msgspec.Struct, frozen=True):
    node: str
    partitions: int  # number of groups that were changed; 0 if all had only this node
    entries: int  # of the journal, applied
    removed: int  # former members
    cursors: int  # pairs of partitions between which messages are lost


def plan(data: Path) -> RecoveryPlan:
    """Report what a recovery would do. Raises DirectoryInUse if a node is running with the data, and the
    errors of a start if they are damaged."""
    with open_stores(data) as (directory, shards, journal):
        partitions, me, mask = _partitions(directory), directory.node_id, len(shards) - 1
        newest: dict[int, int] = {}
        starts = _recover_logs(shards, _note_times(journal.recovered_records(), newest), partitions)
        with Snapshot(shards) as rows:
            others, is_standby = _other_members(rows, me), me in meta_rows.standbys(rows)
        states: list[PartitionState] = []
        for number, shard in enumerate(shards):
            own = [partition for partition in partitions if partition & mask == number]
            states += _partition_states(shard, own, starts, newest, me)
        return RecoveryPlan(
            data=str(data),
            node=me.hex(),
            others=others,
            partitions=tuple(sorted(states, key=lambda state: state.partition)),
            last_at_ms=max(newest.values(), default=None),
            needed=bool(others) or any(set(state.voters + state.learners) - {me.hex()} for state in states),
            is_standby=is_standby,
            lost_partitions=tuple(
                sorted(s.partition for s in states if others and not s.last and not s.installing)
            ),
        )


def recover(
    data: Path,
    machines: Callable[[int], Mapping[int, StateMachine]],
    *,
    now: float,
    report: Progress,
) -> RecoveryResult:
    """Carry out the recovery. `machines` returns the state machine of each partition, given the number of
    partitions. `now` is Unix time in seconds. Raises the errors of `plan`, and those of applying commands."""
    with open_stores(data) as (directory, shards, journal):
        me, mask = directory.node_id, len(shards) - 1
        finish_installs(shards, directory.staging / FOLDER)
        starts = _recover_logs(shards, journal.recovered_records(), _partitions(directory))
        all_machines = machines(directory.identity.partition_count)
        entries = 0
        for number, shard in enumerate(shards):
            report("journal", number, len(shards))
            own = {partition: start for partition, start in starts.items() if partition & mask == number}
            entries += _apply(shard, own, all_machines)
        terms = {
            number: max(start.hard_state.term, _term_at(start, start.last))
            for number, start in starts.items()
        }
        with Snapshot(shards) as rows:
            removed = len(_other_members(rows, me))
        changed, cursors = make_sole_member_of_all(shards, terms, me, now_ms=int(now * 1000), report=report)
        return RecoveryResult(me.hex(), changed, entries, removed, cursors)


def reset_to_single_node(directory: DataDirectory, *, now: float) -> None:
    """Turn the data of a restored backup, under its new identity, into that of a single node. There must be
    no journal yet. Raises ShardDamaged if a snapshot was being installed when the backup was made."""
    paths = [directory.shards / f"{number:02}" for number in range(directory.identity.shard_count)]
    terms = dict.fromkeys(_partitions(directory), 0)
    with ExitStack() as opened:
        shards = [opened.enter_context(closing(Shard(path))) for path in paths]
        for shard in shards:
            with shard.reading() as rows:
                for partition in unfinished_installs(rows):
                    raise ShardDamaged(f"partition {partition} was being replaced by a snapshot")
                terms.update({key.of: head.term for key, head in HEADS.scan(rows, HEADS_PARTITION)})
        make_sole_member_of_all(
            shards, terms, directory.node_id, now_ms=int(now * 1000), report=_ignore_progress
        )


def _ignore_progress(_what: str, _done: int, _total: int) -> None:
    """Ignore reports of progress."""


def make_sole_member_of_all(
    shards: Sequence[Shard], terms: Mapping[int, int], me: bytes, *, now_ms: int, report: Progress
) -> tuple[int, int]:
    """Make `me` the only member of every group that has others. `terms` are the greatest known ones, by
    partition. Returns the numbers of changed groups and of changed inbox cursors."""
    mask = len(shards) - 1
    changed = changed_cursors = 0
    with Snapshot(shards) as rows:
        behind = lagging_cursors(lambda _: rows, sorted(terms))
    for number, shard in enumerate(shards):
        report("shards", number, len(shards))
        transaction = shard.begin()
        overlay = Overlay(transaction)
        try:
            for partition in (p for p in sorted(terms) if p & mask == number):
                if is_sole_member(overlay, partition, me):
                    continue
                cursors = behind.get(partition, {})
                make_sole_member(overlay, partition, me, terms[partition] + 1, cursors, now_ms)
                changed += 1
                changed_cursors += len(cursors)
            overlay.flush()
        except BaseException:
            transaction.abort()
            raise
        transaction.commit()
    return changed, changed_cursors


# --- present state -----------------------------------------------------------------------------------
@contextmanager
def open_stores(data: Path) -> Iterator[tuple[DataDirectory, list[Shard], Journal]]:
    """Open the stores of a stopped node."""
    if not presence.is_file(data / "node.json"):
        raise DirectoryDamaged(f"{data} is not a data directory: it has no node.json")
    with DataDirectory.open(data, now=0, boot=False) as directory, ExitStack() as opened:
        paths = [directory.shards / f"{number:02}" for number in range(directory.identity.shard_count)]
        check_shards_exist(paths, directory.journal)
        shards = [opened.enter_context(closing(Shard(path))) for path in paths]
        journal = opened.enter_context(closing(Journal.open(directory.journal, segment_bytes=SEGMENT_BYTES)))
        yield directory, shards, journal


def _partitions(directory: DataDirectory) -> list[int]:
    return [*range(directory.identity.partition_count), META_PARTITION]


def _recover_logs(
    shards: Sequence[Shard], records: Iterable[Record], partitions: Sequence[int]
) -> dict[int, Start]:
    """Return where each group would continue after a start."""
    heads: dict[int, Head] = {}
    groups: dict[int, GroupRow] = {}
    for shard in shards:
        with shard.reading() as rows:
            heads.update({key.of: head for key, head in HEADS.scan(rows, HEADS_PARTITION)})
            groups.update({key.of: group for key, group in GROUPS.scan(rows, HEADS_PARTITION)})
    starts = LogRecovery(partitions, heads, groups, Configuration(()))
    try:
        for record in records:
            starts.take(record)
        return starts.starts()
    except LogGap as error:
        raise ShardDamaged(str(error)) from error


def _note_times(records: Iterable[Record], newest: dict[int, int]) -> Iterator[Record]:
    """Yield the records, and store in `newest` when the last command of each partition was proposed (Unix
    ms)."""
    for record in records:
        if isinstance(record, Entry) and record.command and not is_configuration(record.command):
            command = commands.decode(record.command)
            if isinstance(command, Execute):
                newest[record.partition] = command.now
        yield record


def _other_members(rows: Reader, me: bytes) -> tuple[OtherMember, ...]:
    return tuple(
        OtherMember(node.hex(), member.address, member.zone)
        for node, member in sorted(meta_rows.members(rows).items())
        if node != me
    )


def _partition_states(
    shard: Shard, partitions: Sequence[int], starts: Mapping[int, Start], newest: Mapping[int, int], me: bytes
) -> Iterator[PartitionState]:
    with shard.reading() as rows:
        unfinished = unfinished_installs(rows)
        for number in partitions:
            start = starts[number]
            yield PartitionState(
                partition=number,
                applied=start.applied,
                term=_term_at(start, start.applied),
                committed=min(max(start.hard_state.commit, start.applied), start.last),
                last=start.last,
                last_term=_term_at(start, start.last),
                last_at_ms=newest.get(number),
                voters=tuple(node.hex() for node in start.configuration.voters),
                learners=tuple(node.hex() for node in start.configuration.learners),
                alone=is_sole_member(rows, number, me),
                installing=number in unfinished,
            )


def _term_at(start: Start, index: int) -> int:
    """Return the term of an entry; 0 before the first."""
    place = bisect_right(start.terms, (index, MAX_TERM))
    return start.terms[place - 1][1] if place else start.base_term


# --- entries that are only in the journal ------------------------------------------------------------
def _apply(shard: Shard, starts: Mapping[int, Start], machines: Mapping[int, StateMachine]) -> int:
    """Apply all remaining entries, and return their number."""
    count = 0
    for number, start in starts.items():
        if not start.recent:
            continue
        count += len(start.recent)
        with shard.reading() as rows:
            replica = Partition.load(number, machines[number], rows)
        remaining = list(enumerate(start.recent, start.applied + 1))
        while remaining:
            remaining = _apply_some(shard, replica, start, remaining)
    return count


def _apply_some(
    shard: Shard, replica: Partition, start: Start, remaining: list[tuple[int, bytes]]
) -> list[tuple[int, bytes]]:
    """Apply some entries in one transaction, and return the remaining ones."""
    transaction = shard.begin()
    overlay = Overlay(transaction)
    try:
        done = 0
        while done < len(remaining) and len(overlay) < COMMIT_ROWS:
            index, entry = remaining[done]
            if not entry or is_configuration(entry):
                replica.skip_entry(index, _term_at(start, index))
            else:
                replica.apply(overlay, index, _term_at(start, index), entry)
            done += 1
        replica.store_head(overlay)
        overlay.flush()
    except BaseException:
        transaction.abort()
        raise
    transaction.commit()
    return remaining[done:]
