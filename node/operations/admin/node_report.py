"""Completes the status report of a node (`node.operations.admin.cluster_admin`) with the state of its disk,
blobs and shards."""

from collections.abc import Callable

import msgspec

from cluster.replication.engine import Engine
from cluster.status import BucketReport, CacheReport, NodeReport
from node.blobs.services import BlobServices
from node.features.copies.state import Copies
from node.membership.departure import Departure
from node.membership.replica_keeper import ReplicaKeeper
from node.operations.maintenance.replica_comparison import ReplicaComparison
from node.operations.maintenance.shard_watch import ShardWatch
from node.runtime.disk_space import DiskSpaceMonitor
from storage.blob_cache import BlobCache
from storage.blobs import Blobs


def complete_report(
    engine: Engine,
    node: BlobServices,
    blobs: Blobs,
    blob_cache: BlobCache,
    disk_space: DiskSpaceMonitor,
    shard_watch: ShardWatch,
    comparison: ReplicaComparison,
    departure: Departure,
    keeper: ReplicaKeeper,
    bucket: Callable[[], BucketReport | None],
    copies: Copies,
    report: NodeReport,
) -> NodeReport:
    """Add the state of the disk, blobs, shards and journal to the node's own report."""
    repaired, scrubbed = node.repair.statistics(), node.scrub.statistics()
    shards = shard_watch.statistics()
    stored, cache = blobs.statistics(), blob_cache.statistics()
    return msgspec.structs.replace(
        report,
        full=disk_space.reason,
        disk_warning=disk_space.warning,
        disk_free_bytes=disk_space.disk.free_bytes,
        room_bytes=disk_space.room_bytes + cache.bytes,  # the cache shrinks when others need the space
        used_bytes=disk_space.used_bytes,
        blobs_wanted=repaired.wanted,
        blobs_unchecked=repaired.is_unchecked,
        blobs_wanted_bytes=repaired.wanted_bytes,
        blobs_lacking=repaired.lacking,
        blobs_absent=repaired.absent,
        blobs_absent_bytes=repaired.absent_bytes,
        received_bytes_s=round(node.throttle.speed),
        last_received_bytes_s=round(node.throttle.last_speed),
        layout=node.owners.version,
        blobs_damaged=stored.damaged,
        blob_bytes=stored.bytes,
        cache=CacheReport(
            cache.bytes,
            round(cache.oldest_s),
            cache.hits,
            cache.misses,
            cache.saved_bytes,
            cache.fetched_bytes,
        ),
        blobs_surplus=node.surplus.statistics().left,
        repairing=repaired.is_running,
        repaired_ms=repaired.last_ended_ms,
        scrubbing=scrubbed.is_running,
        scrubbed_ms=scrubbed.last_ended_ms,
        shard_damage=shards.description,
        shards_repaired=len(shards.repairs),
        journal_damage=engine.statistics().journal.damage,
        differences=comparison.describe(),
        bucket=bucket(),
        is_copied=bool(copies.origin.pending),
        holds_mark=copies.holds_mark,
        is_drained=departure.is_drained(),
        rows_left=keeper.left_to_move(),
        absent=tuple(sorted(engine.holdings.absent)),
        row_bytes=sum(shard.live_bytes for shard in engine.statistics().shards),
    )
