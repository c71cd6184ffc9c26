"""What admins do with dead letters, and the record of the last backup. The services of this package, such as
`ClusterAdmin` and `LayoutAdmin`, are the actions for the cluster."""

from collections.abc import Callable
from contextlib import suppress
from os import urandom
from typing import Final

import trio

from cluster.clock import now_ms
from cluster.members import meta
from cluster.members.meta_rows import SETTINGS, SettingKey
from cluster.partition.commands import FEATURE_LEVEL, Declined, DropDeadLetter, Refused, RetryDeadLetter
from cluster.partition.keys import META_PARTITION
from cluster.replication.waiters import Postponed
from node.blobs.services import BlobServices
from node.features.copies.state import Copies
from node.features.media.job_runner import JobRunner
from node.operations.backups.backup import BackupError, BackupSource
from node.operations.backups.gathering import Gathering
from node.runtime import cluster_secret
from node.runtime.caller import Caller
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import EDGE_SECRET_BYTES
from node.social.media_jobs import DropFailed, RetryFailed
from storage.ids import partition_of
from storage.rows import Reader

log = get_logger("admin")
LAST_BACKUP: Final = "backup.last"  # a cluster setting: when the last backup of any node succeeded, in ms
VERIFIED_BACKUPS: Final = "backup.verified"  # another one: their number, which chooses the photos to verify


async def retry_medium(caller: Caller, media_id: int) -> None:
    """Start a failed media job again. Raises Refused not_found."""
    caller.require_admin()
    home = partition_of(media_id)
    await caller.do(home, RetryFailed(media_id), grows=False)
    await caller.node.database.visible(home)
    caller.node.get(JobRunner).wake(media_id)


async def drop_medium(caller: Caller, media_id: int) -> None:
    """Discard a failed media job, and keep its medium. Raises Refused not_found."""
    caller.require_admin()
    await caller.do(partition_of(media_id), DropFailed(media_id), grows=False)


async def retry_letter(node: Node, partition: int, number: int) -> None:
    """Apply a rejected message again. Raises Problem not_found, and conflict if it is rejected again."""
    await _settle(node, partition, RetryDeadLetter(now_ms(), FEATURE_LEVEL, urandom(16), number))


async def drop_letter(node: Node, partition: int, number: int) -> None:
    """Discard a rejected message. Raises Problem not_found."""
    await _settle(node, partition, DropDeadLetter(number))


async def _settle(node: Node, partition: int, command: RetryDeadLetter | DropDeadLetter) -> None:
    if partition not in node.engine.partitions:
        raise Problem("not_found", f"there is no partition {partition}")
    outcome = await node.database.router.execute_repeatable(partition, command)
    if isinstance(outcome, Declined):
        if outcome.code == "not_found" and "dead letter" in outcome.detail:
            raise Problem("not_found", outcome.detail)
        raise Problem("conflict", f"rejected again: {outcome.code}: {outcome.detail}")


def backup_source(node: Node) -> BackupSource:
    """Return what a backup of this node reads. Raises BackupError."""
    try:
        with node.database.read() as rows:
            secret = cluster_secret.load(node.directory, rows)
    except (cluster_secret.SecretLost, OSError) as error:
        raise BackupError(str(error)) from error
    if len(secret) == EDGE_SECRET_BYTES:
        raise BackupError(
            "an edge node does not have the cluster's secret, which a restore needs; use another node"
        )
    blobs, copies = node.get(BlobServices), node.get(Copies)
    standing = copies.standing()
    return BackupSource(
        node.engine,
        node.blobs,
        blobs.fetching,
        blobs.throttle,
        blobs.collection_pause,
        node.directory,
        secret,
        node.get(Gathering),
        node.database,
        standing.copy or (node.directory.identity.node_id[:8] if copies.evidence else ""),
        standing.adopted_copy,
    )


def abandonment(node: Node) -> Callable[[], bool]:
    """Return a function that tells a thread that waits for a bucket to give up."""

    def is_abandoned() -> bool:
        with suppress(RuntimeError):  # a thread of a thread has no task
            trio.from_thread.check_cancelled()
        return node.stopping.is_set()

    return is_abandoned


def last_backup_ms(rows: Reader) -> int:
    """Return when the last backup of any node succeeded, or 0."""
    return _number(rows, LAST_BACKUP)


def verified_backups(rows: Reader) -> int:
    return _number(rows, VERIFIED_BACKUPS)


async def remember_backup(node: Node, *, is_verified: bool = False) -> None:
    """Store the time of a successful backup, for all nodes. The backup is complete even if that fails."""
    with node.database.read() as rows:
        counted = {VERIFIED_BACKUPS: verified_backups(rows) + 1} if is_verified else {}
    try:
        for name, number in {LAST_BACKUP: now_ms(), **counted}.items():
            command = meta.encode(meta.SetSetting(name, str(number)))
            await node.database.router.execute(META_PARTITION, command, grows=False)
    except (Refused, Postponed) as error:
        log.warning("backup_time_not_stored", reason=str(error))


def _number(rows: Reader, name: str) -> int:
    setting = SETTINGS.get(rows, SettingKey(META_PARTITION, name))
    return int(setting.value) if setting else 0
