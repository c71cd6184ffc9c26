"""`heliograph node compact`: frees disk space that the data of a stopped node no longer needs.

LMDB keeps the pages of deleted rows for reuse; a compacted copy has only pages in use. Journal segments that
all shards have applied are deleted, and so are segments kept for reuse. Each shard is replaced with one
rename, so after a crash it is either unchanged or compacted.
"""

import os
import shutil
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Final

import msgspec

from cluster.members.meta import MetaMachine
from cluster.partition.apply import StateMachine
from cluster.partition.keys import META_PARTITION
from cluster.replication.engine import Engine
from cluster.snapshots.spool import FOLDER, finish_installs
from node.features.state_machine import social_machine
from storage import origin, presence
from storage.directory import DataDirectory, DirectoryDamaged, sync_directory
from storage.journal import Journal
from storage.shard import Shard, check_shards_exist
from storage.space import measure, mib

COMPACTING: Final = "compact.new"  # a folder in the shard's folder
SEGMENT_BYTES: Final = 1 << 20  # size of the journal's new segment, which only contains a checkpoint
SLACK_BYTES: Final = 64 << 20  # disk space that must stay free next to the copy of the largest shard

Progress = Callable[[str, int, int], None]  # what, done, total


class NoRoom(Exception):
    """There is no disk space for the copy of a shard."""


class Compacted(msgspec.Struct, frozen=True):
    path: str
    shards_before: int  # bytes on disk
    shards_after: int
    journal_before: int
    journal_after: int


def compact(data: Path, progress: Progress) -> Compacted:
    """Compact the data of a stopped node. Raises DirectoryInUse, NoRoom, and the exceptions of a start with
    damaged data."""
    if not presence.is_file(data / "node.json"):
        raise DirectoryDamaged(f"{data} is not a data directory: it has no node.json")
    with DataDirectory.open(data, now=0, boot=False) as directory:
        paths = [directory.shards / f"{number:02}" for number in range(directory.identity.shard_count)]
        check_shards_exist(paths, directory.journal)
        origin.load(directory.path)
        shards_before, journal_before = _allocated(directory.shards), _allocated(directory.journal)
        _check_free_space(data, paths)
        progress("journal", 0, 1)
        _apply_journal(directory, paths)
        for number, path in enumerate(paths):
            progress("shards", number, len(paths))
            _compact_shard(path)
        return Compacted(
            str(data),
            shards_before,
            _allocated(directory.shards),
            journal_before,
            _allocated(directory.journal),
        )


def _check_free_space(data: Path, paths: list[Path]) -> None:
    largest = max((_allocated(path) for path in paths), default=0)
    free = measure(data).free_bytes
    if free < largest + SLACK_BYTES:
        raise NoRoom(
            f"{mib(free)} free on the disk, but a shard's copy may need {mib(largest + SLACK_BYTES)}"
        )


def _apply_journal(directory: DataDirectory, paths: list[Path]) -> None:
    """Apply the rest of the journal to the shards, as a start does. Then no segment is needed any longer."""
    machine = social_machine()
    machines: dict[int, StateMachine] = dict.fromkeys(range(directory.identity.partition_count), machine)
    machines[META_PARTITION] = MetaMachine()
    with ExitStack() as opened:
        shards = [opened.enter_context(closing(Shard(path))) for path in paths]
        finish_installs(shards, directory.staging / FOLDER)
        journal = opened.enter_context(closing(Journal.open(directory.journal, segment_bytes=SEGMENT_BYTES)))
        engine = Engine(journal, shards, machines, me=directory.node_id, boot=directory.boots)
        engine.recover()
        engine.settle()
    for spare in directory.journal.glob("*.spare"):
        spare.unlink()
    sync_directory(directory.journal)


def _compact_shard(path: Path) -> None:
    copy = path / COMPACTING
    if presence.exists(copy):  # left by a compaction that was killed
        shutil.rmtree(copy)
    copy.mkdir(mode=0o700)
    try:
        with closing(Shard(path)) as shard:
            shard.compact_into(copy)
        fd = os.open(copy / "data.mdb", os.O_RDWR | os.O_CLOEXEC)
        try:
            os.fchmod(fd, 0o600)
            os.fsync(fd)
        finally:
            os.close(fd)
        (copy / "data.mdb").rename(path / "data.mdb")
        sync_directory(path)
    finally:
        shutil.rmtree(copy)


def _allocated(folder: Path) -> int:
    """Return the disk space that the files in a folder occupy, which differs from their length if they are
    sparse or preallocated."""
    return sum(path.stat().st_blocks * 512 for path in folder.rglob("*") if presence.is_file(path))
