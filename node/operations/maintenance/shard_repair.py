"""Checks all shards before a node opens them, and repairs the damaged ones.

There are three ways, in this order:

1. If all records are readable, the shard is rewritten from them.
2. If the previous commit is intact, the shard returns to it (`storage.shard_meta`); the journal has the rest.
3. A member of a cluster gets the shard's partitions from the others
(`node.operations.maintenance.shard_rebuild`).

A single node that cannot repair a shard serves it if reads are certain to detect the damage: requests for
damaged records fail, all others work. Otherwise it does not start.
"""

import shutil
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path
from typing import Final

import msgspec
import trio

from cluster.replication import shard_digests
from cluster.replication.shard_digests import PartitionDigest, parse_digests
from node.operations.maintenance import shard_rebuild
from node.runtime.logs import get_logger
from node.runtime.settings import Settings
from storage import presence, shard_check
from storage.directory import DataDirectory, sync_directory
from storage.shard import Shard, ShardDamaged
from storage.shard_check import CheckFailed, CheckResult, copy_rows
from storage.shard_meta import replace_meta_page

log = get_logger("node")

CHECK_TIMEOUT_S: Final = (
    5.0  # of the check at a start; if it takes longer, it is repeated while the node serves
)
REWRITTEN: Final = "rewriting"  # a folder in the shard's folder
ITSELF, META_PAGE, OTHERS = "its own records", "its other meta page", "the other members"


class ShardRepair(msgspec.Struct, frozen=True):
    """A shard that was repaired at this start."""

    shard: int
    finding: str
    source: str  # ITSELF | META_PAGE | OTHERS


class StartCheck(msgspec.Struct, frozen=True):
    """The result of the check at a start."""

    repairs: tuple[ShardRepair, ...] = ()
    damaged: dict[int, CheckResult] = {}  # shards that are served although they are damaged
    is_complete: bool = False  # all shards were checked


async def check_and_repair(
    directory: DataDirectory,
    settings: Settings,
    *,
    is_suspect: bool,
    report: Callable[[str], None] = lambda _: None,
) -> StartCheck:
    """Check all shards and repair them. `is_suspect`: the last run has met damage, so the start waits for the
    complete check. `report` receives the progress of repairs. Raises ShardDamaged if a shard can neither be
    repaired nor served, and the exceptions of `shard_rebuild.rebuild`."""
    paths = {number: directory.shards / f"{number:02}" for number in range(directory.identity.shard_count)}
    if not presence.has_match(directory.journal, "*.log"):
        paths = {number: path for number, path in paths.items() if presence.exists(path / "data.mdb")}
    lost = {number: finding for number, path in paths.items() if (finding := shard_rebuild.resume(path))}
    checked: dict[int, CheckResult] = {}
    if is_suspect or lost:
        report("all shards are being checked")
    with trio.move_on_after(float("inf") if is_suspect or lost else CHECK_TIMEOUT_S):
        async with trio.open_nursery() as nursery:
            for number in paths.keys() - lost.keys():
                nursery.start_soon(_check, number, paths[number], checked)
    repairs: list[ShardRepair] = []
    damaged: dict[int, CheckResult] = {}
    for number, result in checked.items():
        if not result.finding:
            continue
        log.error("shard_damaged", shard=number, finding=result.finding)
        report(f"shard {number:02}: {result.finding}")
        if source := await trio.to_thread.run_sync(_repair_locally, paths[number], result):
            repairs.append(ShardRepair(number, result.finding, source))
        else:
            damaged[number] = result
    if lost or damaged:
        lost |= {number: result.finding for number, result in damaged.items()}
        if await shard_rebuild.rebuild(directory, settings, lost, report):
            repairs += [ShardRepair(number, finding, OTHERS) for number, finding in lost.items()]
            damaged = {}
        else:
            _check_usable(paths, damaged)
    for repair in repairs:
        log.warning("shard_repaired", shard=repair.shard, source=repair.source)
    return StartCheck(tuple(repairs), damaged, len(checked) + len(lost) >= len(paths))


async def _check(number: int, path: Path, checked: dict[int, CheckResult]) -> None:
    try:
        checked[number], _ = await check(path)
    except CheckFailed as error:
        log.warning("shard_not_checked", shard=number, reason=str(error))


async def check(path: Path) -> tuple[CheckResult, list[PartitionDigest]]:
    """Check a shard in a process of its own. Raises CheckFailed."""
    try:
        done = await trio.run_process(
            shard_check.command(path, shard_digests.PROGRAM),
            cwd=shard_check.PACKAGES,
            capture_stdout=True,
            capture_stderr=True,
            check=False,
        )
    except OSError as error:
        raise CheckFailed(str(error)) from error
    return shard_check.parse_result(done.returncode, done.stdout, done.stderr), parse_digests(done.stdout)


def _repair_locally(path: Path, result: CheckResult) -> str:
    """Repair a shard from its own file. Return the source of the repair; empty if that is impossible.
    Blocking."""
    if result.is_complete:
        rewrite(path)
        return ITSELF
    if not result.is_usable and replace_meta_page(path, lambda: _is_intact(path)):
        return META_PAGE
    return ""


def _is_intact(path: Path) -> bool:
    try:
        return not shard_check.check(path).finding
    except CheckFailed:
        return False


def _check_usable(paths: Mapping[int, Path], damaged: Mapping[int, CheckResult]) -> None:
    for number, result in damaged.items():
        if not result.is_usable:
            raise ShardDamaged(f"{paths[number]}: {result.finding}")


def rewrite(path: Path) -> None:
    """Write the records of a closed shard into a new file, which replaces the old one. Blocking."""
    copy = path / REWRITTEN
    if presence.exists(copy):  # left by a start that was killed
        shutil.rmtree(copy)
    with closing(Shard(copy)) as new:
        copy_rows(path, new)
    (copy / "data.mdb").rename(path / "data.mdb")
    sync_directory(path)
    shutil.rmtree(copy)
